//! Determines the engine endpoints of a `docker-cluster` directive.

use std::path::PathBuf;
use std::sync::Arc;

use anyhow::Context as _;
use portolan_config as config;
use portolan_docker as docker;

/// The engine that is watched if none is configured.
const DEFAULT_ENDPOINT: &str = "unix:///var/run/docker.sock";

/// Returns the directive's engines, each with its display name: the configured ones, otherwise
/// `DOCKER_HOST`, otherwise the default socket.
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

/// Returns the paths of the Unix sockets among the directive's engines.
pub(super) fn sockets(directive: &config::DockerCluster) -> Vec<PathBuf> {
    let engines = endpoints(directive).unwrap_or_default();
    let paths = engines.iter().filter_map(|(url, _)| {
        let path = url.strip_prefix("unix://")?;
        Some(PathBuf::from(path))
    });
    paths.collect()
}
