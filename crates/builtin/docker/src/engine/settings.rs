//! Determines the engine endpoints of a `docker-cluster` directive.

use std::path::PathBuf;
use std::sync::Arc;

use crate::directive::DockerSettings;
use crate::engine::endpoint::{EndpointError, EngineEndpoint};

/// An invalid engine address. The message names the setting that it comes from.
#[derive(Debug, thiserror::Error)]
#[error("{setting}")]
pub struct EngineSettingError {
    setting: String,
    source: EndpointError,
}

/// The engine that is watched if none is configured.
pub(crate) const DEFAULT_ENDPOINT: &str = "unix:///var/run/docker.sock";

impl DockerSettings {
    /// Returns the engines to watch, each with its display name: the configured ones, otherwise
    /// `DOCKER_HOST`, otherwise the default socket.
    pub fn engines(&self) -> Result<Vec<(Arc<str>, EngineEndpoint)>, EngineSettingError> {
        if self.is_engine_off {
            return Ok(Vec::new());
        }
        let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
        let cert_path = variable("DOCKER_CERT_PATH").map(PathBuf::from);
        if !self.endpoints.is_empty() {
            return self
                .endpoints
                .iter()
                .map(|endpoint| {
                    let url = endpoint.as_str();
                    let parsed = EngineEndpoint::parse(url, cert_path.as_deref())
                        .map_err(in_setting(format!("docker_socket {url}")))?;
                    Ok((Arc::from(url), parsed))
                })
                .collect();
        }
        let host = variable("DOCKER_HOST");
        let verify = variable("DOCKER_TLS_VERIFY");
        let cert_path = cert_path.map(|path| path.to_string_lossy().into_owned());
        let from_env =
            EngineEndpoint::from_env(host.as_deref(), verify.as_deref(), cert_path.as_deref())
                .map_err(in_setting("DOCKER_HOST"))?;
        match (from_env, host) {
            (Some(endpoint), Some(host)) => Ok(vec![(Arc::from(host), endpoint)]),
            _ => {
                let endpoint = EngineEndpoint::parse(DEFAULT_ENDPOINT, None)
                    .map_err(in_setting("the default Docker socket"))?;
                Ok(vec![(Arc::from(DEFAULT_ENDPOINT), endpoint)])
            }
        }
    }

    /// Returns the paths of the Unix sockets among the engines.
    pub fn sockets(&self) -> Vec<PathBuf> {
        let engines = self.engines().unwrap_or_default();
        let paths = engines.iter().filter_map(|(url, _)| {
            let path = url.strip_prefix("unix://")?;
            Some(PathBuf::from(path))
        });
        paths.collect()
    }
}

fn in_setting(setting: impl Into<String>) -> impl FnOnce(EndpointError) -> EngineSettingError {
    |source| EngineSettingError {
        setting: setting.into(),
        source,
    }
}
