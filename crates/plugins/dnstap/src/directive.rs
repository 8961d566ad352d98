//! The `dnstap` directive: sends queries and responses to a collector.

use std::fmt;
use std::path::PathBuf;

use portolan_config::{ConfigWarning, Directive, DirectivePlace};
use portolan_corefile::address::ListenAddress;
use portolan_corefile::diagnostic::{ConfigError, IgnoredDirectiveExtent};
use portolan_corefile::form::{
    ArgumentSyntax, DirectiveSyntax, DirectiveTomlShape, PropertySyntax, TomlArgumentFallback,
};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::RawDirective;
use portolan_corefile::words::{ArgumentCursor, parse_integer};
use portolan_daemon::WOULD_NOT_START;

/// The syntax of the `dnstap` directive.
pub(crate) const FORM: DirectiveSyntax =
    DirectiveSyntax::new("dnstap ENDPOINT [full] [BUFFER [QUEUE]]")
        .shaped(DirectiveTomlShape::Tables)
        .arguments(&[
            ArgumentSyntax::word("endpoint"),
            ArgumentSyntax::flag("full"),
            ArgumentSyntax::word("buffer").or(TomlArgumentFallback::Default("1")),
            ArgumentSyntax::word("queue"),
        ])
        .properties(&[
            PropertySyntax::word("identity TEXT"),
            PropertySyntax::word("version TEXT"),
            PropertySyntax::word("extra TEXT"),
        ]);

/// The settings of a `dnstap` directive: the destination and the content of its messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DnstapSettings {
    /// The destination of the messages.
    pub endpoint: DnstapEndpoint,
    /// Whether the messages include the full queries and responses.
    pub full: bool,
    /// The maximum number of octets queued for the destination. Default 1 MiB.
    pub buffer: usize,
    /// The server identity in the messages, or `None` for the host name.
    pub identity: Option<String>,
    /// The server version in the messages, or `None` for the real version.
    pub version: Option<String>,
    /// Free text for the `extra` field of the messages.
    pub extra: String,
}

/// The destination of dnstap messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DnstapEndpoint {
    /// A Unix socket.
    Unix(PathBuf),
    /// A collector reached over TCP.
    Tcp(ListenAddress),
    /// A collector reached over TLS.
    Tls(ListenAddress),
    /// A file.
    File(PathBuf),
}

impl Directive for DnstapSettings {
    const SYNTAX: &'static DirectiveSyntax = &FORM;
    const PLACE: DirectivePlace = DirectivePlace::QueryLogs;

    fn parse(scope: &mut DirectiveParseContext<'_>, raw: &[&RawDirective]) -> Vec<Located<Self>> {
        raw.iter()
            .filter_map(|directive| read(scope, directive))
            .collect()
    }

    fn note(&self) -> String {
        format!("logs queries to {}", self.endpoint)
    }

    fn check(directive: &Located<Self>) -> Vec<ConfigWarning> {
        let Err(error) = crate::logger::check(directive) else {
            return Vec::new();
        };
        vec![ConfigWarning {
            position: directive.position.clone(),
            message: format!("{WOULD_NOT_START}: {error:#}"),
        }]
    }
}

impl fmt::Display for DnstapEndpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unix(path) => write!(f, "unix://{}", path.display()),
            Self::Tcp(address) => write!(f, "tcp://{address}"),
            Self::Tls(address) => write!(f, "tls://{address}"),
            Self::File(path) => write!(f, "file://{}", path.display()),
        }
    }
}

fn read(
    scope: &mut DirectiveParseContext<'_>,
    directive: &RawDirective,
) -> Option<Located<DnstapSettings>> {
    let mut words = ArgumentCursor::arguments(scope.plugin, directive);
    let first = scope.sink.ok_or_record(words.expect())?;
    let endpoint = match read_endpoint(&first.text, scope) {
        Ok(endpoint) => endpoint,
        Err(reason) => {
            let message = format!("{reason}; this 'dnstap' is ignored");
            scope.warn_ignored(first, IgnoredDirectiveExtent::Whole, message);
            return None;
        }
    };
    let mut dnstap = scope
        .sink
        .ok_or_record(read_arguments(&mut words, endpoint))?;
    scope.properties(directive, |words, scope| {
        match words.current().text.as_str() {
            "identity" => dnstap.identity = Some(words.expect()?.text.clone()),
            "version" => dnstap.version = Some(words.expect()?.text.clone()),
            "extra" => dnstap.extra.clone_from(&words.expect()?.text),
            "skipverify" | "tls" => {
                scope.warn_ignored(
                    words.current(),
                    IgnoredDirectiveExtent::Part,
                    TLS_PROPERTY_WARNING,
                );
                words.rest();
            }
            _ => scope.ignore_property(words),
        }
        Ok(())
    });
    Some(Located::new(dnstap, &directive.name.position))
}

/// Reads the arguments after the endpoint.
fn read_arguments(
    words: &mut ArgumentCursor<'_>,
    endpoint: DnstapEndpoint,
) -> Result<DnstapSettings, ConfigError> {
    let full = words.peek().is_some_and(|it| it.text == "full") && words.take().is_some();
    let mut number = || {
        let Some(token) = words.take() else {
            return Ok(1);
        };
        let number = parse_integer(&token.text).and_then(|it| usize::try_from(it).ok());
        let wrong = || {
            words.error(format!(
                "'{}' is neither 'full' nor a number from 1 to 4096",
                token.text
            ))
        };
        number
            .filter(|it| (1..=4096).contains(it))
            .ok_or_else(wrong)
    };
    // CoreDNS has a queue in front of its buffer. Here the buffer is the only limit.
    let mebibytes = number()?;
    let _queue = number()?;
    words.end()?;
    Ok(DnstapSettings {
        endpoint,
        full,
        buffer: mebibytes << 20,
        identity: None,
        version: None,
        extra: String::new(),
    })
}

fn read_endpoint(text: &str, scope: &DirectiveParseContext<'_>) -> Result<DnstapEndpoint, String> {
    let address = |text| ListenAddress::parse(text).map_err(|error| error.to_string());
    match text.split_once("://").unwrap_or(("unix", text)) {
        _ if text == "listen" => Err(
            "'listen' is not supported: let the collector listen, and name its socket".to_owned(),
        ),
        ("unix", path) if !path.is_empty() => Ok(DnstapEndpoint::Unix(scope.path(path))),
        ("file", path) if !path.is_empty() => Ok(DnstapEndpoint::File(scope.path(path))),
        ("tcp", rest) => address(rest).map(DnstapEndpoint::Tcp),
        ("tls", rest) => address(rest).map(DnstapEndpoint::Tls),
        _ => Err(format!(
            "'{text}' is not a valid endpoint: use unix://PATH, tcp://HOST:PORT, tls://HOST:PORT \
             or file://PATH"
        )),
    }
}

/// The warning for the TLS properties of CoreDNS, which are ignored.
const TLS_PROPERTY_WARNING: &str = "this line is ignored: the collector is always verified with the system's CA certificates; \
     set SSL_CERT_FILE to use a private CA";
