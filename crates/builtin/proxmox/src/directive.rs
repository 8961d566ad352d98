//! Parses the directive `proxmox`.
//!
//! Only a directive without URLs reads the variables, so that their token goes to no other cluster.

use std::path::Path;

use portolan_client::{HostPort, authorities};
use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::form::{
    ArgumentSyntax, DirectiveSyntax, DirectiveTomlShape, PropertySyntax,
};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::RawDirective;
use portolan_corefile::values::read_ttl;
use portolan_corefile::words::ArgumentCursor;
use portolan_source::machines::{MachineNaming, MachinePattern};
use portolan_text::{unquoted, words};
use tokio_rustls::rustls::pki_types::TrustAnchor;

use crate::token::ApiToken;
use crate::trust::Fingerprint;

/// The settings of one `proxmox` directive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proxmox {
    /// Some nodes of one cluster. There is at least one.
    pub(crate) servers: Vec<HostPort>,
    /// Whether those come from the variable.
    pub(crate) reads_variables: bool,
    pub(crate) token: ApiToken,
    pub(crate) fingerprints: Vec<Fingerprint>,
    /// The CAs of `ca_file`.
    pub(crate) authorities: Vec<TrustAnchor<'static>>,
    pub(crate) naming: MachineNaming,
    pub(crate) exclude_tag: String,
}

/// The settings while they are read.
#[derive(Default)]
struct PartialSettings {
    servers: Vec<HostPort>,
    token: Option<ApiToken>,
    fingerprints: Vec<Fingerprint>,
    authorities: Vec<TrustAnchor<'static>>,
    patterns: Vec<MachinePattern>,
    exclude_tag: Option<String>,
    ttl: Option<u32>,
    /// Whether an error has been reported.
    is_invalid: bool,
}

pub(crate) const PLUGIN: &str = "proxmox";

pub(crate) const FORM: DirectiveSyntax = DirectiveSyntax::new("proxmox [URL...]")
    .shaped(DirectiveTomlShape::Tables)
    .arguments(&[ArgumentSyntax::words("urls")])
    .properties(&[
        PropertySyntax::word("token_file PATH"),
        PropertySyntax::words("fingerprint FINGERPRINT..."),
        PropertySyntax::word("ca_file PATH"),
        PropertySyntax::words("names PATTERN..."),
        PropertySyntax::word("exclude_tag TAG"),
        PropertySyntax::word("ttl SECONDS"),
    ]);

/// The variable with the URLs for a directive without arguments.
pub(crate) const URL_VARIABLE: &str = "PROXMOX_URL";

const TOKEN_VARIABLE: &str = "PROXMOX_TOKEN";
const TOKEN_FILE_VARIABLE: &str = "PROXMOX_TOKEN_FILE";

const PLACEHOLDERS: [&str; 3] = ["{name}", "{node}", "{id}"];
const DEFAULT_PORT: u16 = 8006;
const DEFAULT_EXCLUDE_TAG: &str = "no-dns";
const MAX_SERVERS: usize = 16;

/// Parses one directive. Returns `None` if it has no URL, so that the shipped Corefiles can always have it.
pub(crate) fn setup(
    scope: &mut DirectiveParseContext<'_>,
    raw: &RawDirective,
) -> Option<Located<Proxmox>> {
    let position = &raw.name.position;
    let mut settings = PartialSettings::default();
    for token in &raw.arguments {
        match parse_url(&token.text) {
            Ok(server) => settings.servers.push(server),
            Err(message) => {
                scope.error_at(token, message);
                settings.is_invalid = true;
            }
        }
    }
    scope.properties(raw, |arguments, scope| {
        settings
            .read_property(arguments, scope)
            .inspect_err(|_| settings.is_invalid = true)
    });
    if raw.arguments.is_empty()
        && let Err(message) = settings.read_variables(scope)
    {
        scope.error_in(position, message);
        return None;
    }
    if settings.is_invalid {
        return None;
    }
    if settings.servers.is_empty() {
        if let Some(name) = [TOKEN_VARIABLE, TOKEN_FILE_VARIABLE]
            .into_iter()
            .find(|name| scope.variable(name).is_some())
        {
            let message = format!(
                "{name} has no effect without {URL_VARIABLE}: set that to the URL of a node"
            );
            scope.sink.warn(position, message);
        }
        return None;
    }
    match settings.finish(raw.arguments.is_empty()) {
        Ok(proxmox) => Some(Located::new(proxmox, position)),
        Err(message) => {
            scope.error_in(position, message);
            None
        }
    }
}

impl PartialSettings {
    fn read_property(
        &mut self,
        arguments: &mut ArgumentCursor<'_>,
        scope: &DirectiveParseContext<'_>,
    ) -> Result<(), ConfigError> {
        match arguments.current().text.as_str() {
            "token_file" => {
                let path = scope.path(&arguments.expect()?.text);
                self.token = Some(ApiToken::read(&path).map_err(|cause| arguments.error(cause))?);
            }
            "fingerprint" => {
                for token in arguments.expect_rest()? {
                    let fingerprint = token
                        .text
                        .parse()
                        .map_err(|cause: String| arguments.error_at(token, cause))?;
                    self.fingerprints.push(fingerprint);
                }
            }
            "ca_file" => {
                let path = scope.path(&arguments.expect()?.text);
                self.authorities =
                    read_authorities(&path).map_err(|cause| arguments.error(cause))?;
            }
            "names" => {
                for token in arguments.expect_rest()? {
                    let pattern = MachinePattern::parse(&token.text, &PLACEHOLDERS)
                        .map_err(|cause| arguments.error_at(token, cause))?;
                    self.patterns.push(pattern);
                }
            }
            "exclude_tag" => self.exclude_tag = Some(arguments.expect()?.text.clone()),
            "ttl" => self.ttl = Some(read_ttl(arguments)?),
            _ => return Err(arguments.unknown_property()),
        }
        arguments.end()
    }

    /// Fills in the settings that are not written, if there is a URL.
    fn read_variables(&mut self, scope: &DirectiveParseContext<'_>) -> Result<(), String> {
        let parse_urls = |text: &str| words(text).map(parse_url).collect();
        let Some(servers) = read_variable(scope, URL_VARIABLE, parse_urls)? else {
            return Ok(());
        };
        self.servers = servers;
        if self.token.is_none() {
            let read = |path: &str| ApiToken::read(&scope.path(path));
            self.token = read_variable(scope, TOKEN_FILE_VARIABLE, read)?;
        }
        if self.token.is_none() {
            self.token = read_variable(scope, TOKEN_VARIABLE, ApiToken::parse)?;
        }
        if self.fingerprints.is_empty() {
            let parse = |text: &str| words(text).map(str::parse).collect();
            self.fingerprints =
                read_variable(scope, "PROXMOX_FINGERPRINT", parse)?.unwrap_or_default();
        }
        if self.authorities.is_empty() {
            let read = |path: &str| read_authorities(&scope.path(path));
            self.authorities = read_variable(scope, "PROXMOX_CA_FILE", read)?.unwrap_or_default();
        }
        Ok(())
    }

    fn finish(self, reads_variables: bool) -> Result<Proxmox, String> {
        if self.servers.len() > MAX_SERVERS {
            return Err(format!(
                "too many URLs: write at most {MAX_SERVERS} nodes of the cluster"
            ));
        }
        let missing_token = if reads_variables {
            "the token is missing: set PROXMOX_TOKEN or PROXMOX_TOKEN_FILE"
        } else {
            "the token is missing: add 'token_file PATH'; a directive with URLs reads no variables"
        };
        Ok(Proxmox {
            servers: self.servers,
            reads_variables,
            token: self.token.ok_or(missing_token)?,
            fingerprints: self.fingerprints,
            authorities: self.authorities,
            naming: MachineNaming::new(self.patterns, self.ttl)?,
            exclude_tag: self
                .exclude_tag
                .unwrap_or_else(|| DEFAULT_EXCLUDE_TAG.to_owned()),
        })
    }
}

/// Parses a variable. Returns `None` if it is unset.
fn read_variable<T>(
    scope: &DirectiveParseContext<'_>,
    name: &str,
    parse: impl FnOnce(&str) -> Result<T, String>,
) -> Result<Option<T>, String> {
    scope
        .variable(name)
        .map(|text| parse(unquoted(text.trim())))
        .transpose()
        .map_err(|cause| format!("invalid {name} env var: {cause}"))
}

fn read_authorities(path: &Path) -> Result<Vec<TrustAnchor<'static>>, String> {
    authorities(path)
        .map(|store| store.roots)
        .map_err(|error| error.to_string())
}

/// Parses a URL, also as it is copied from a browser. The error does not quote it, because it may be a misplaced token.
fn parse_url(text: &str) -> Result<HostPort, String> {
    if text.starts_with("http://") {
        return Err("the token is sent only over TLS: begin the URL with https://".to_owned());
    }
    let address = text.trim_prefix("https://");
    let authority = address
        .split_once('#')
        .map_or(address, |(before, _)| before)
        .trim_suffix('/')
        .trim_suffix("/api2/json");
    HostPort::parse(authority, DEFAULT_PORT)
        .ok_or_else(|| "expected the URL of a node, such as https://192.168.1.21:8006".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_may_be_copied_from_a_browser_or_another_program() {
        for (text, expected) in [
            ("pve.lan", Some("pve.lan:8006")),
            ("https://pve.lan:443/", Some("pve.lan:443")),
            ("https://[fd00::1]:8006/api2/json/", Some("[fd00::1]:8006")),
            (
                "https://pve.lan:8006/#v1:0:=lxc%2F104",
                Some("pve.lan:8006"),
            ),
            ("http://pve.lan:8006", None),
            ("https://pve.lan/other", None),
            ("https://root@pve.lan", None),
        ] {
            let server = parse_url(text).ok().map(|server| server.to_string());
            assert_eq!(server.as_deref(), expected, "{text}");
        }
    }
}
