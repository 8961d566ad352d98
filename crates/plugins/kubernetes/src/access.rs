//! Locates the API server and loads the credentials for it.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use hyper::header::HeaderValue;
use portolan_client::{
    CertificateError, CertificateKeyPaths, HostPort, ServerEndpoint, client_config_with,
    parse_authorities, system_authorities,
};

use crate::kubeconfig::{
    KubeconfigContext, {self},
};

/// The source of an API server's address and credentials. Its files are read again for each
/// request, because tokens and certificates are rotated; the context name stays fixed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApiCredentialSource {
    /// The path of the kubeconfig, or `None` for the in-cluster service account.
    kubeconfig: Option<PathBuf>,
    /// The name of the kubeconfig context.
    pub(crate) cluster: Arc<str>,
}

/// An error in locating an API server or loading its credentials.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct ApiCredentialError(String);

/// The address and credentials for one request to the API server.
pub(crate) struct ApiEndpoint {
    pub(crate) address: ServerEndpoint,
    /// The path prefix of the server's URL.
    pub(crate) prefix: String,
    /// The value of the `Authorization` header.
    pub(crate) authorization: Option<HeaderValue>,
}

/// The directory in which a pod finds the files of its service account.
const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

impl ApiCredentialSource {
    /// Opens the context `name` of a kubeconfig or, without one, the pod's service account. Sends
    /// no request.
    ///
    /// # Errors
    ///
    /// Fails if there is no kubeconfig and the process is not in a pod, or if a file is unreadable
    /// or invalid.
    pub fn open(kubeconfig: Option<&Path>, name: Option<&str>) -> Result<Self, ApiCredentialError> {
        let context = context(kubeconfig, name)?;
        let cluster = context.name.as_str().into();
        endpoint(context)?;
        Ok(Self {
            kubeconfig: kubeconfig.map(Path::to_owned),
            cluster,
        })
    }

    /// Reads the files again and returns the current address and credentials.
    pub(crate) fn endpoint(&self) -> Result<ApiEndpoint, ApiCredentialError> {
        endpoint(context(self.kubeconfig.as_deref(), Some(&self.cluster))?)
    }
}

impl From<CertificateError> for ApiCredentialError {
    fn from(error: CertificateError) -> Self {
        Self(error.to_string())
    }
}

impl From<&str> for ApiCredentialError {
    fn from(text: &str) -> Self {
        Self(text.to_owned())
    }
}

/// Loads a context from a kubeconfig or, without one, from the pod's service account.
fn context(
    kubeconfig: Option<&Path>,
    name: Option<&str>,
) -> Result<KubeconfigContext, ApiCredentialError> {
    if let Some(path) = kubeconfig {
        return kubeconfig::read(path, name).map_err(ApiCredentialError);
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
            ApiCredentialError(format!("{it}: set automountServiceAccountToken: true"))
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

/// Builds the address, TLS configuration and credentials for the server of a context.
fn endpoint(context: KubeconfigContext) -> Result<ApiEndpoint, ApiCredentialError> {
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
        // Never send credentials over plain HTTP.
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
        CertificateKeyPaths {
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
