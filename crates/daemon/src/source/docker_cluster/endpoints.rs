//! Where the engines of a directive are.

use std::path::PathBuf;
use std::sync::Arc;

use anyhow::Context as _;
use portolan_config as config;
use portolan_docker as docker;

/// The engine that is watched when nothing else is said.
const DEFAULT_ENDPOINT: &str = "unix:///var/run/docker.sock";

/// The engines of a directive: its own, else `DOCKER_HOST`, else the usual
/// socket. Each has the name that provenance shows.
pub(super) fn endpoints(
    directive: &config::DockerCluster,
) -> anyhow::Result<Vec<(Arc<str>, docker::EngineEndpoint)>> {
    let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
    let cert_path = variable("DOCKER_CERT_PATH").map(PathBuf::from);
    if !directive.endpoints.is_empty() {
        return directive
            .endpoints
            .iter()
            .map(|endpoint| {
                let url = endpoint.as_str();
                let parsed = docker::EngineEndpoint::parse(url, cert_path.as_deref())
                    .with_context(|| format!("docker_socket {url}"))?;
                Ok((Arc::from(url), parsed))
            })
            .collect();
    }
    let host = variable("DOCKER_HOST");
    let verify = variable("DOCKER_TLS_VERIFY");
    let cert_path = cert_path.map(|path| path.to_string_lossy().into_owned());
    let from_env =
        docker::EngineEndpoint::from_env(host.as_deref(), verify.as_deref(), cert_path.as_deref())
            .context("DOCKER_HOST")?;
    match (from_env, host) {
        (Some(endpoint), Some(host)) => Ok(vec![(Arc::from(host), endpoint)]),
        _ => {
            let endpoint = docker::EngineEndpoint::parse(DEFAULT_ENDPOINT, None)
                .context("the default Docker socket")?;
            Ok(vec![(Arc::from(DEFAULT_ENDPOINT), endpoint)])
        }
    }
}

/// The sockets on this machine at which a directive's engines are.
pub(super) fn sockets(directive: &config::DockerCluster) -> Vec<PathBuf> {
    let engines = endpoints(directive).unwrap_or_default();
    let paths = engines.iter().filter_map(|(url, _)| {
        let path = url.strip_prefix("unix://")?;
        Some(PathBuf::from(path))
    });
    paths.collect()
}
