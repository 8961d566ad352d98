//! Where the API server is, and who we are there.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use hyper::header::HeaderValue;
use portolan_transport::{
    CertificateError, HostPort, IdentityPaths, ServerEndpoint, client_config_with,
    parse_authorities, system_authorities,
};

use crate::kubeconfig::{self, KubeconfigContext};

/// How an API server is reached. Its files are read for each request, because tokens and
/// certificates are renewed; the context stays the one that it was opened with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterAccess {
    /// The kubeconfig; none within a cluster.
    kubeconfig: Option<PathBuf>,
    /// The name of the context.
    pub(crate) cluster: Arc<str>,
}

/// Why an API server cannot be asked.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct ClusterAccessError(String);

/// What one request needs.
pub(crate) struct ApiEndpoint {
    /// Where the server listens.
    pub(crate) address: ServerEndpoint,
    /// What stands before each path.
    pub(crate) prefix: String,
    /// The `Authorization` field.
    pub(crate) authorization: Option<HeaderValue>,
}

/// Where a pod has the files of its ServiceAccount.
const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

// === impl Access ===

impl ClusterAccess {
    /// That of a kubeconfig, or else of the pod that this process runs in. Sends nothing.
    ///
    /// # Errors
    ///
    /// If there is neither, or a file cannot be used.
    pub fn open(kubeconfig: Option<&Path>, name: Option<&str>) -> Result<Self, ClusterAccessError> {
        let context = context(kubeconfig, name)?;
        let cluster = context.name.as_str().into();
        endpoint(context)?;
        Ok(Self {
            kubeconfig: kubeconfig.map(Path::to_owned),
            cluster,
        })
    }

    /// What the files say now.
    pub(crate) fn endpoint(&self) -> Result<ApiEndpoint, ClusterAccessError> {
        endpoint(context(self.kubeconfig.as_deref(), Some(&self.cluster))?)
    }
}

// === impl AccessError ===

impl From<CertificateError> for ClusterAccessError {
    fn from(error: CertificateError) -> Self {
        Self(error.to_string())
    }
}

impl From<&str> for ClusterAccessError {
    fn from(text: &str) -> Self {
        Self(text.to_owned())
    }
}

/// A context of a kubeconfig, or else that of this pod.
fn context(
    kubeconfig: Option<&Path>,
    name: Option<&str>,
) -> Result<KubeconfigContext, ClusterAccessError> {
    if let Some(path) = kubeconfig {
        return kubeconfig::read(path, name).map_err(ClusterAccessError);
    }
    let variable = |name| std::env::var(name).ok().filter(|it| !it.is_empty());
    let host = variable("KUBERNETES_SERVICE_HOST").ok_or(
        "not running in a Kubernetes cluster (KUBERNETES_SERVICE_HOST is not set): add \
             'kubeconfig PATH'",
    )?;
    let port = variable("KUBERNETES_SERVICE_PORT")
        .and_then(|it| it.parse().ok())
        .unwrap_or(443);
    let file = |name| {
        kubeconfig::file(Path::new(SERVICE_ACCOUNT).join(name)).map_err(|it| {
            ClusterAccessError(format!("{it}: set automountServiceAccountToken: true"))
        })
    };
    Ok(KubeconfigContext {
        name: "in-cluster".to_owned(),
        server: format!("https://{}", HostPort { host, port }),
        authority: Some(file("ca.crt")?),
        token: Some(file("token")?.text),
        ..KubeconfigContext::default()
    })
}

/// How the server of a context is asked.
fn endpoint(context: KubeconfigContext) -> Result<ApiEndpoint, ClusterAccessError> {
    let no_url = "'server' in the kubeconfig is not a URL: use one such as https://192.0.2.1:6443";
    let (scheme, rest) = context
        .server
        .split_once("://")
        .unwrap_or(("https", &context.server));
    let (host, prefix) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let port = match scheme {
        "https" => 443,
        "http" => 80,
        _ => return Err(no_url.into()),
    };
    let server = HostPort::parse(host, port).ok_or(no_url)?;
    let prefix = prefix.trim_end_matches('/').to_owned();
    if scheme == "http" {
        // No credentials travel in the clear.
        return Ok(ApiEndpoint {
            address: ServerEndpoint::Tcp(server),
            prefix,
            authorization: None,
        });
    }
    let authorities = match &context.authority {
        Some(file) => parse_authorities(&file.path, &file.text)?,
        None => system_authorities()?.ok_or("the kubeconfig needs a 'certificate-authority'")?,
    };
    let key = context.identity.as_ref().map(|(chain, key)| {
        IdentityPaths {
            certificate: &chain.path,
            key: &key.path,
        }
        .parse(&chain.text, &key.text)
    });
    let tls = Arc::new(client_config_with(authorities, key.transpose()?));
    let name = context.server_name.unwrap_or_else(|| server.host.clone());
    let token = context
        .token
        .map(|token| HeaderValue::from_bytes(&[b"Bearer ", token.trim_ascii()].concat()));
    Ok(ApiEndpoint {
        address: ServerEndpoint::TlsWithName(server, tls, name),
        prefix,
        authorization: token
            .transpose()
            .map_err(|_| "the token has to be one line of text")?,
    })
}
