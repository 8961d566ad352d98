//! Turns a kubeconfig context into the address, TLS configuration and headers of a request.

use std::future::ready;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures_util::FutureExt as _;
use hyper::{HeaderMap, Request, Response, Uri};
use kube_client::Config;
use kube_client::client::ConfigExt as _;
use kube_client::config::AuthInfo;
use portolan_client::{
    CertificateError, CertificateKeyPaths, HostPort, HttpProxy, ServerEndpoint, client_config_with,
    parse_authorities, system_authorities,
};
use tokio::time::Instant;
use tower::{BoxError, ServiceBuilder, ServiceExt as _};

use crate::exec::CredentialPlugin;
use crate::kubeconfig::{self, ApiCredentialError, KubeconfigContext, non_empty};
use crate::retry::ApiRequestError;

/// The source of an API server's address and credentials. Its files are read again for each
/// request, because tokens and certificates are rotated; the context name stays fixed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApiCredentialSource {
    /// The path of the kubeconfig, or `None` for the in-cluster service account.
    kubeconfig: Option<PathBuf>,
    /// The name of the kubeconfig context.
    pub(crate) cluster: Arc<str>,
    /// The URL that the context had when it was opened. Many clusters have a context `default`.
    pub(crate) server: String,
}

/// The address and credentials for one request to the API server.
pub(crate) struct ApiEndpoint {
    pub(crate) address: ServerEndpoint,
    pub(crate) proxy: Option<HttpProxy>,
    /// The path prefix of the server's URL.
    pub(crate) prefix: String,
    /// The headers for authentication and impersonation.
    pub(crate) headers: HeaderMap,
}

/// The parsed `server` of a kubeconfig.
struct ApiServerUrl {
    is_tls: bool,
    address: HostPort,
    prefix: String,
}

impl ApiCredentialSource {
    /// Opens the context `name` of a kubeconfig or, without one, the pod's service account. Sends
    /// no request and runs no credential plugin.
    ///
    /// # Errors
    ///
    /// Fails if there is no kubeconfig and the process is not in a pod, or if a file is unreadable
    /// or invalid.
    pub fn open(kubeconfig: Option<&Path>, name: Option<&str>) -> Result<Self, ApiCredentialError> {
        let (url, context) = context(kubeconfig, name)?;
        let cluster = context.name.as_str().into();
        let server = context.cluster.server.clone().unwrap_or_default();
        endpoint(url, context)?;
        Ok(Self {
            kubeconfig: kubeconfig.map(Path::to_owned),
            cluster,
            server,
        })
    }

    /// Reads the files again and returns the current address and credentials. `refused` is the
    /// start of a request that has just got a 401.
    pub(crate) async fn endpoint(
        &self,
        plugin: &CredentialPlugin,
        refused: Option<Instant>,
    ) -> Result<ApiEndpoint, ApiRequestError> {
        let (url, mut context) = context(self.kubeconfig.as_deref(), Some(&self.cluster))?;
        if let Some(settings) = &context.plugin {
            let credentials = plugin
                .credentials(settings, refused)
                .await
                .map_err(ApiRequestError::Plugin)?;
            context.user.token = credentials.token;
            context.identity = credentials.identity;
        }
        Ok(endpoint(url, context)?)
    }
}

impl ApiServerUrl {
    fn parse(text: &str) -> Option<Self> {
        let (scheme, rest) = text.split_once("://").unwrap_or(("https", text));
        let (host, prefix) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let (is_tls, port) = match scheme {
            "https" => (true, 443),
            "http" => (false, 80),
            _ => return None,
        };
        Some(Self {
            is_tls,
            address: HostPort::parse(host, port)?,
            prefix: prefix.trim_end_matches('/').to_owned(),
        })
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
) -> Result<(ApiServerUrl, KubeconfigContext), ApiCredentialError> {
    let mut context = kubeconfig
        .map_or_else(kubeconfig::in_cluster, |path| kubeconfig::read(path, name))
        .map_err(ApiCredentialError)?;
    let url = ApiServerUrl::parse(context.cluster.server.as_deref().unwrap_or_default())
        .ok_or("'server' in the kubeconfig is not a URL: use one such as https://192.0.2.1:6443")?;
    if !url.is_tls {
        // Never send credentials over plain HTTP.
        context.user.token = None;
        context.user.username = None;
        context.plugin = None;
    }
    Ok((url, context))
}

/// Builds the address, TLS configuration and headers for the server of a context.
fn endpoint(
    url: ApiServerUrl,
    context: KubeconfigContext,
) -> Result<ApiEndpoint, ApiCredentialError> {
    let address = if url.is_tls {
        tls_endpoint(url.address, &context)?
    } else {
        ServerEndpoint::Tcp(url.address)
    };
    let proxy = non_empty(context.cluster.proxy_url).map(|url| {
        HttpProxy::parse(&url).ok_or(
            "'proxy-url' is not the URL of an HTTP proxy: write http://HOST:PORT or \
             http://USER:PASSWORD@HOST:PORT, and percent-encode special characters",
        )
    });
    Ok(ApiEndpoint {
        address,
        proxy: proxy.transpose()?,
        prefix: url.prefix,
        headers: headers(context.user)
            .ok_or("'as', 'as-uid', 'as-groups' and 'as-user-extra' have to be single lines")?,
    })
}

/// Sets up TLS here rather than with kube-client, which refuses X.509 version 1 certificates.
fn tls_endpoint(
    server: HostPort,
    context: &KubeconfigContext,
) -> Result<ServerEndpoint, ApiCredentialError> {
    let authorities = match &context.authority {
        Some(file) => parse_authorities(&file.path, &file.text)?,
        None => system_authorities()?.ok_or("the kubeconfig needs a 'certificate-authority'")?,
    };
    let key = context.identity.as_ref().map(|(chain, key)| {
        CertificateKeyPaths {
            certificate: &chain.path,
            key: &key.path,
        }
        .parse_client(&chain.text, &key.text)
    });
    let tls = Arc::new(client_config_with(authorities, key.transpose()?));
    let name = non_empty(context.cluster.tls_server_name.as_ref()).unwrap_or(&server.host);
    let name = name.clone();
    Ok(ServerEndpoint::TlsWithName(server, tls, name))
}

/// Returns the headers that kube-client's layers add to a request of `user`, or `None` if a value
/// does not fit in a header. The layers do no I/O, because `user` names no file and no program.
fn headers(user: AuthInfo) -> Option<HeaderMap> {
    let mut config = Config::new(Uri::default());
    config.auth_info = user;
    let echo = |request: Request<String>| ready(Ok::<_, BoxError>(Response::new(request)));
    let service = ServiceBuilder::new()
        .option_layer(config.auth_layer().ok()?)
        .layer(config.extra_headers_layer().ok()?)
        .service_fn(echo);
    let response = service.oneshot(Request::default()).now_or_never()?.ok()?;
    Some(response.into_body().into_parts().0.headers)
}
