//! The HTTP proxy that `HTTPS_PROXY` and `NO_PROXY` choose for a server.
//!
//! `HTTP_PROXY` is ignored. A server without TLS is on the local network, often in the next
//! container, and a proxy would see the token of each request.

use std::net::IpAddr;
use std::time::Duration;

use hyper::Uri;
use hyper::header::HeaderValue;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::proxy::matcher::Matcher;
use hyper_util::rt::TokioIo;
use tokio::time::timeout;
use tower_service::Service as _;

use crate::address::{ByteStream, HostPort, ServerEndpoint};
use crate::tcp::Prepared;

/// An HTTP proxy. Its credentials appear neither in errors nor in its `Debug` output.
#[derive(Clone, Debug)]
pub struct HttpProxy {
    address: HostPort,
    /// The value of `Proxy-Authorization`, which is marked as sensitive.
    authorization: Option<HeaderValue>,
}

/// The reason why a request cannot pass the proxy.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ProxyError {
    /// The variable of this name is not the URL of an HTTP proxy.
    #[error(
        "{0} is not a usable proxy URL: write http://HOST:PORT or http://USER:PASSWORD@HOST:PORT, \
         and percent-encode special characters in USER and PASSWORD"
    )]
    InvalidUrl(&'static str),
    /// The proxy cannot be reached, or does not pass the request on.
    #[error("the proxy {0} {1}")]
    Failed(HostPort, String),
}

/// The time that a proxy has to connect to the server.
const TUNNEL_TIMEOUT: Duration = Duration::from_secs(10);

impl HttpProxy {
    /// Returns the proxy that the environment specifies for an HTTPS server, if any.
    ///
    /// # Errors
    ///
    /// Fails if the variable that applies is not the URL of an HTTP proxy.
    pub fn from_environment(server: &HostPort) -> Result<Option<Self>, ProxyError> {
        Self::choose(server, |name| {
            std::env::var_os(name).map(|value| value.to_string_lossy().into_owned())
        })
    }

    fn choose(
        server: &HostPort,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Option<Self>, ProxyError> {
        let first_set = |names: [&'static str; 2]| {
            names
                .into_iter()
                .filter_map(|name| Some((name, variable(name)?)))
                .find(|(_, value)| !value.is_empty())
        };
        let Some((name, url)) = first_set(["HTTPS_PROXY", "https_proxy"]) else {
            return Ok(None);
        };
        let (_, exceptions) = first_set(["NO_PROXY", "no_proxy"]).unwrap_or_default();
        if is_exempt(server, &exceptions) {
            return Ok(None);
        }
        // With an invalid URL, the request must not go out directly.
        Self::parse(&url)
            .map(Some)
            .ok_or(ProxyError::InvalidUrl(name))
    }

    /// Parses `http://[USER:PASSWORD@]HOST[:PORT]`. Returns `None` for any other URL.
    pub fn parse(url: &str) -> Option<Self> {
        // After one of these characters, a part of the password would be taken for the host.
        let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
        let credentials = rest.rsplit_once('@').map_or("", |(before, _)| before);
        if credentials.contains(['/', '?', '#', '@']) {
            return None;
        }
        let matcher = Matcher::builder().all(url).build_strict().ok()?;
        let proxy = matcher.intercept(&Uri::from_static("http://server"))?;
        let uri = Some(proxy.uri()).filter(|uri| uri.scheme_str() == Some("http"))?;
        Some(Self {
            address: HostPort::parse(uri.authority()?.as_str(), 80)?,
            authorization: proxy.basic_auth().cloned(),
        })
    }

    /// Connects to the proxy itself.
    async fn connect(&self) -> Result<Box<dyn ByteStream>, ProxyError> {
        ServerEndpoint::Tcp(self.address.clone())
            .connect()
            .await
            .map_err(|error| self.failed(format!("cannot be reached: {error}")))
    }

    /// Opens a tunnel to `server` (RFC 9110 §9.3.6). The proxy resolves the server's name.
    pub(crate) async fn tunnel(
        &self,
        server: &HostPort,
    ) -> Result<Box<dyn ByteStream>, ProxyError> {
        let failed = |reason: &str| self.failed(format!("did not connect to {server}: {reason}"));
        let target = uri(server).ok_or_else(|| failed("the name is not valid in a URL"))?;
        let stream = TokioIo::new(self.connect().await?);
        let mut tunnel = Tunnel::new(Uri::default(), Prepared(Some(stream)));
        if let Some(authorization) = &self.authorization {
            tunnel = tunnel.with_auth(authorization.clone());
        }
        match timeout(TUNNEL_TIMEOUT, tunnel.call(target)).await {
            Ok(Ok(stream)) => Ok(stream.into_inner()),
            Ok(Err(error)) => Err(failed(&error.to_string())),
            Err(_) => Err(failed("timed out")),
        }
    }

    /// Returns an error for what the proxy did, which is given as a verb phrase.
    fn failed(&self, symptom: String) -> ProxyError {
        ProxyError::Failed(self.address.clone(), symptom)
    }
}

/// Returns whether `server` is on this host, or matches the value of `NO_PROXY`.
fn is_exempt(server: &HostPort, exceptions: &str) -> bool {
    // The matcher applies `*` only to names.
    let is_address = server.host.parse::<IpAddr>().is_ok();
    if is_address && exceptions.split(',').any(|it| it.trim() == "*") {
        return true;
    }
    // Go and many manuals write `*.lan` for `.lan`.
    let exceptions = exceptions.replace("*.", ".");
    let exceptions = format!("localhost,127.0.0.0/8,::1,{exceptions}");
    let matcher = Matcher::builder().all("proxy").no(exceptions).build_lossy();
    uri(server).is_some_and(|uri| matcher.intercept(&uri).is_none())
}

fn uri(server: &HostPort) -> Option<Uri> {
    format!("http://{server}").parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_variables_for_https_apply() {
        let both = [("HTTPS_PROXY", "a:1"), ("https_proxy", "http://b:2")];
        assert_eq!(choose("api.test", &both), "a:1");
        let lower = [("HTTPS_PROXY", ""), ("https_proxy", "http://[fd00::1]/")];
        assert_eq!(choose("api.test", &lower), "[fd00::1]:80");
        let all = [("ALL_PROXY", "socks5://a:1"), ("HTTP_PROXY", "http://b:2")];
        assert_eq!(choose("api.test", &all), "direct");
    }

    #[test]
    fn this_host_and_the_exceptions_are_reached_directly() {
        for (host, exceptions, expected) in [
            ("localhost", "", "direct"),
            ("127.0.0.9", "", "direct"),
            ("[::1]", "", "direct"),
            ("api.lan", "example.org, .lan", "direct"),
            ("api.lan", "*.lan", "direct"),
            ("api.example.org", "example.org", "direct"),
            ("badexample.org", "example.org", "a:1"),
            ("192.0.2.1", "192.0.2.0/24", "direct"),
            ("198.51.100.1", "192.0.2.0/24", "a:1"),
            ("api.test", "*", "direct"),
            ("192.0.2.1", "*", "direct"),
        ] {
            let variables = [("HTTPS_PROXY", "http://a:1"), ("no_proxy", exceptions)];
            assert_eq!(choose(host, &variables), expected, "{host}");
        }
    }

    #[test]
    fn an_unusable_url_is_an_error_that_does_not_quote_it() {
        let expected = ProxyError::InvalidUrl("HTTPS_PROXY").to_string();
        for url in [
            "socks5://user:secret@a:1",
            "https://a:1",
            "ftp://a:1",
            "http://a:99999",
            "http://user:secret",
            "http://user:sec ret@a:1",
            "http://user:sec@ret@a:1",
            "http://user:1234/secret@a:1",
            "http://user:1234#secret@a:1",
        ] {
            assert_eq!(choose("api.test", &[("HTTPS_PROXY", url)]), expected);
        }
    }

    #[test]
    fn credentials_are_decoded_and_hidden() {
        let proxy = HttpProxy::parse("http://user:se%40cret@a:1").unwrap();
        let debug = format!("{proxy:?}");
        assert!(
            !debug.contains("cret") && !debug.contains("dXNl"),
            "{debug}"
        );
        assert_eq!(proxy.authorization.unwrap(), "Basic dXNlcjpzZUBjcmV0");
    }

    /// Returns the address of the proxy for `host`, `direct`, or the error.
    fn choose(host: &str, variables: &[(&str, &str)]) -> String {
        let server = HostPort::parse(host, 443).unwrap();
        let chosen = HttpProxy::choose(&server, |wanted| {
            let (_, value) = variables.iter().find(|(name, _)| *name == wanted)?;
            Some((*value).to_owned())
        });
        match chosen {
            Ok(Some(proxy)) => proxy.address.to_string(),
            Ok(None) => "direct".to_owned(),
            Err(error) => error.to_string(),
        }
    }
}
