//! The properties `endpoint`, `credentials` and `tls`, which say how to reach etcd.

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use portolan_client::{
    CertificateKeyPaths, HostPort, authorities, client_config, system_authorities,
};
use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::form::{ArgumentSyntax, PropertySyntax};
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::Token;
use portolan_corefile::words::ArgumentCursor;
use tokio_rustls::rustls::ClientConfig;

use crate::error::EtcdError;

const DEFAULT_PORT: u16 = 2379;

/// The settings for connecting to an etcd cluster. The default is `http://localhost:2379`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConnectionSettings {
    /// The configured endpoints, or none for the default.
    endpoints: Vec<WrittenEndpoint>,
    pub(crate) credentials: Option<Credentials>,
    tls: Option<TlsFiles>,
}

/// An endpoint as it is configured.
#[derive(Clone, Debug, PartialEq, Eq)]
struct WrittenEndpoint {
    server: HostPort,
    /// Whether the scheme is `https`, or `None` if there is no scheme.
    is_https: Option<bool>,
}

/// The address of one member of the cluster.
#[derive(Clone, Debug)]
pub(crate) struct Endpoint {
    pub(crate) server: HostPort,
    pub(crate) uses_tls: bool,
}

/// A user of etcd. The `Debug` output leaves the password out.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Credentials {
    pub(crate) user: String,
    pub(crate) password: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct TlsFiles {
    /// The client certificate and its key.
    identity: Option<(PathBuf, PathBuf)>,
    authority: Option<PathBuf>,
}

impl ConnectionSettings {
    /// The syntax of the property `endpoint`.
    pub const ENDPOINT: PropertySyntax = PropertySyntax::words("endpoint URL...").single();
    /// The syntax of the property `credentials`.
    pub const CREDENTIALS: PropertySyntax = PropertySyntax::table(
        "credentials USER PASSWORD",
        &[
            ArgumentSyntax::word("user"),
            ArgumentSyntax::word("password"),
        ],
    );
    /// The syntax of the property `tls`. In TOML, it is a list of files or `true`.
    pub const TLS: PropertySyntax = PropertySyntax::zones("tls [CA | CERT KEY [CA]]").single();

    /// Parses the property whose name is the current token of `words`.
    ///
    /// # Errors
    ///
    /// Fails if the arguments are invalid, or if the property is not `endpoint`, `credentials` or
    /// `tls`. A directive can therefore call this for all properties that it does not know.
    pub fn read_property(
        &mut self,
        words: &mut ArgumentCursor<'_>,
        scope: &DirectiveParseContext<'_>,
    ) -> Result<(), ConfigError> {
        let name = words.current();
        match name.text.as_str() {
            "endpoint" => {
                self.endpoints = words
                    .expect_rest()?
                    .iter()
                    .map(|token| {
                        // Otherwise, the password after it would be looked up as a host name.
                        if matches!(&*token.text, "credentials" | "tls") {
                            let message = format!("put '{}' on a line of its own", token.text);
                            return Err(words.error_at(token, message));
                        }
                        parse_endpoint(&token.text)
                            .map_err(|message| words.error_at(token, message))
                    })
                    .collect::<Result<_, _>>()?;
            }
            "credentials" => {
                // The usual error for wrong arguments quotes one, which may be the password.
                let [user, password] = words.rest() else {
                    let message = "credentials requires a user and a password; \
                                   put a password that contains spaces in quotes";
                    return Err(words.error_at(name, message));
                };
                self.credentials = Some(Credentials {
                    user: user.text.clone(),
                    password: password.text.clone(),
                });
            }
            "tls" => {
                let path = |token: &Token| scope.path(&token.text);
                let (identity, authority) = match words.rest() {
                    [] => (None, None),
                    [ca] => (None, Some(path(ca))),
                    [cert, key] => (Some((path(cert), path(key))), None),
                    [cert, key, ca] => (Some((path(cert), path(key))), Some(path(ca))),
                    _ => return Err(words.argument_error()),
                };
                self.tls = Some(TlsFiles {
                    identity,
                    authority,
                });
            }
            _ => return Err(words.unknown_property()),
        }
        Ok(())
    }

    /// Creates the settings for the given URLs, without credentials or certificate files.
    #[cfg(test)]
    pub(crate) fn from_urls(urls: &[impl AsRef<str>]) -> Result<Self, String> {
        let endpoints = urls.iter().map(|url| parse_endpoint(url.as_ref()));
        Ok(Self {
            endpoints: endpoints.collect::<Result<_, _>>()?,
            ..Self::default()
        })
    }

    /// Returns the URLs of the endpoints. They contain no password.
    pub fn urls(&self) -> Vec<String> {
        self.endpoints().iter().map(Endpoint::to_string).collect()
    }

    /// Returns the paths of the configured certificate and key files.
    pub fn files(&self) -> Vec<PathBuf> {
        let files = self.tls.clone().unwrap_or_default();
        files
            .identity
            .into_iter()
            .flat_map(<[PathBuf; 2]>::from)
            .chain(files.authority)
            .collect()
    }

    /// Checks that the certificate and key files can be loaded, if an endpoint uses TLS.
    ///
    /// # Errors
    ///
    /// Fails with [`EtcdError::Certificates`] if they cannot.
    pub fn check_files(&self) -> Result<(), EtcdError> {
        if self.endpoints().iter().any(|endpoint| endpoint.uses_tls) {
            self.load_tls()?;
        }
        Ok(())
    }

    /// Returns a warning if `tls` is set but an endpoint is not encrypted.
    pub fn warning(&self) -> Option<String> {
        self.tls.as_ref()?;
        let plain = self.endpoints().into_iter().find(|it| !it.uses_tls)?;
        Some(format!(
            "'tls' has no effect on {plain}; write https://{} to encrypt the connection",
            plain.server
        ))
    }

    /// Returns at least one endpoint. One without a scheme uses TLS if `tls` is set.
    pub(crate) fn endpoints(&self) -> Vec<Endpoint> {
        let default = [WrittenEndpoint {
            server: HostPort {
                host: "localhost".to_owned(),
                port: DEFAULT_PORT,
            },
            is_https: None,
        }];
        let written: &[_] = if self.endpoints.is_empty() {
            &default
        } else {
            &self.endpoints
        };
        let resolve = |endpoint: &WrittenEndpoint| Endpoint {
            server: endpoint.server.clone(),
            uses_tls: endpoint.is_https.unwrap_or_else(|| self.tls.is_some()),
        };
        written.iter().map(resolve).collect()
    }

    /// Reads the certificate files.
    pub(crate) fn load_tls(&self) -> Result<Arc<ClientConfig>, EtcdError> {
        let failed = |error| EtcdError::Certificates(format!("{error}"));
        let files = self.tls.clone().unwrap_or_default();
        let roots = match &files.authority {
            Some(path) => authorities(path).map_err(failed)?,
            None => system_authorities().map_err(failed)?.ok_or_else(|| {
                let message = "the system has no certificate authorities; name a CA file in 'tls'";
                EtcdError::Certificates(message.to_owned())
            })?,
        };
        let identity = files
            .identity
            .as_ref()
            .map(|(certificate, key)| CertificateKeyPaths { certificate, key });
        let mut config = client_config(roots, identity).map_err(failed)?;
        // RFC 9113 §3.2: HTTP/2 over TLS is negotiated with ALPN.
        config.alpn_protocols = vec![b"h2".to_vec()];
        Ok(Arc::new(config))
    }
}

fn parse_endpoint(text: &str) -> Result<WrittenEndpoint, String> {
    if text.contains('@') {
        return Err("an endpoint cannot contain a user or password; use 'credentials'".to_owned());
    }
    let invalid =
        || format!("invalid endpoint '{text}'; expected a URL like http://192.0.2.1:2379");
    let (is_https, address) = match text.split_once("://") {
        Some(("http", address)) => (Some(false), address),
        Some(("https", address)) => (Some(true), address),
        Some(_) => return Err(invalid()),
        None => (None, text),
    };
    let server = HostPort::parse(address.trim_end_matches('/'), DEFAULT_PORT);
    Ok(WrittenEndpoint {
        server: server.ok_or_else(invalid)?,
        is_https,
    })
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.uses_tls { "https" } else { "http" };
        write!(f, "{scheme}://{}", self.server)
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials")
            .field("user", &self.user)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoints_get_a_default_scheme_and_port() {
        assert_eq!(
            ConnectionSettings::default().urls(),
            ["http://localhost:2379"]
        );
        let mut settings = ConnectionSettings::from_urls(&["a", "https://[::1]:1/"]).unwrap();
        assert_eq!(settings.urls(), ["http://a:2379", "https://[::1]:1"]);
        settings.tls = Some(TlsFiles::default());
        assert_eq!(settings.urls(), ["https://a:2379", "https://[::1]:1"]);
        assert_eq!(settings.warning(), None);
    }

    #[test]
    fn tls_beside_an_http_endpoint_gets_a_warning() {
        let mut settings = ConnectionSettings::from_urls(&["http://a"]).unwrap();
        settings.tls = Some(TlsFiles::default());
        assert!(settings.warning().unwrap().contains("https://a:2379"));
    }

    #[test]
    fn invalid_endpoints_are_refused() {
        for text in ["", "unix:///run/etcd", "http://a/v3", "http://a:0", "a:b"] {
            assert!(parse_endpoint(text).is_err(), "{text}");
        }
    }

    #[test]
    fn passwords_are_not_printed() {
        let error = parse_endpoint("http://root:hunter2@a").unwrap_err();
        assert!(!error.contains("hunter2"), "{error}");
        let credentials = Credentials {
            user: "root".to_owned(),
            password: "hunter2".to_owned(),
        };
        assert!(!format!("{credentials:?}").contains("hunter2"));
    }
}
