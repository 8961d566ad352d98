//! The `tls` directive: server certificates and client authentication.

use std::net::IpAddr;
use std::path::PathBuf;

use portolan_certificates::CertificateSource;
use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::form::{ArgumentSyntax, DirectiveSyntax, PropertySyntax};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::{RawDirective, Token};
use portolan_corefile::words::ArgumentCursor;
use portolan_proto::Name;

/// The syntax of the `tls` directive.
pub const FORM: DirectiveSyntax =
    DirectiveSyntax::new("tls [CERTIFICATE KEY [AUTHORITIES] | self | off]")
        .negated("off")
        .arguments(&[
            ArgumentSyntax::word("certificate"),
            ArgumentSyntax::word("key"),
            ArgumentSyntax::word("authorities"),
        ])
        .properties(&[
            PropertySyntax::tables(
                "file CERTIFICATE KEY",
                &[
                    ArgumentSyntax::word("certificate"),
                    ArgumentSyntax::word("key"),
                ],
            ),
            PropertySyntax::words("traefik FILE..."),
            PropertySyntax::words("caddy DIRECTORY..."),
            PropertySyntax::words("designated off | [always] [NAME [ADDRESS...]]").single(),
            PropertySyntax::word("client_auth MODE"),
            PropertySyntax::word("client_ca FILE"),
            PropertySyntax::word("keylog FILE"),
        ]);

/// The settings of the `tls` directive: server certificates and client authentication. If several
/// blocks share an address, the first one with `tls` applies.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsDirective {
    /// The certificate sources: plain files first, then the certificate stores of reverse proxies.
    /// Empty if a proxy terminates TLS.
    pub certificates: Vec<CertificateSource>,
    /// The CA file for verifying client certificates, or `None` for the system roots.
    pub authorities: Option<PathBuf>,
    /// Whether clients must present a certificate. Not requested by default.
    pub client_auth: ClientAuth,
    /// The way encrypted listeners are advertised to plain DNS clients (RFC 9462).
    pub designated: DdrSettings,
    /// The file that TLS session secrets are logged to, for debugging.
    pub keylog: Option<PathBuf>,
}

/// The settings for Discovery of Designated Resolvers (RFC 9462), which advertises encrypted
/// listeners to plain DNS clients.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DdrSettings {
    /// The condition under which listeners are advertised.
    pub policy: DdrPolicy,
    /// The server name to advertise, or `None` for the name in the certificate.
    pub name: Option<Name>,
    /// The addresses to advertise. If empty, the address that the client queried is used.
    pub addresses: Vec<IpAddr>,
}

/// The condition under which an encrypted listener is advertised to clients (RFC 9462).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DdrPolicy {
    /// Never advertise the listener.
    Off,
    /// Advertise the listener only if its certificate includes its IP address.
    #[default]
    Verifiable,
    /// Advertise the listener regardless of its certificate.
    Always,
}

/// The policy for TLS client certificates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum ClientAuth {
    /// No certificate is requested.
    #[default]
    No,
    /// A certificate is optional, but must be valid if presented.
    IfGiven,
    /// A valid certificate is required.
    Required,
}

/// Parses the `tls` directive of a server block.
pub fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Option<Located<TlsDirective>> {
    let directive = scope.once(written)?;
    let mut tls = TlsDirective::default();
    let mut has_reported_error = false;
    match directive.arguments.as_slice() {
        [] => {}
        [word] if word.text == "off" => {
            scope.properties(directive, |words, _| {
                Err(words.error("'tls off' has no properties: remove 'off', or this line"))
            });
            return Some(Located::new(tls, &directive.name.position));
        }
        [word] if word.text == "self" => tls.certificates.push(CertificateSource::SelfSigned),
        [chain, key, authorities @ ..] if authorities.len() < 2 => {
            tls.certificates.push(certificate_files(scope, chain, key));
            tls.authorities = authorities.first().map(|file| scope.path(&file.text));
        }
        [first, ..] => {
            has_reported_error = true;
            scope.error_at(first, USAGE);
        }
    }
    let mut client_ca = None;
    scope.properties(directive, |words, scope| {
        if words.current().text == "client_ca" {
            client_ca = Some(words.current().clone());
        }
        read_property(&mut tls, words, scope).inspect_err(|_| has_reported_error = true)
    });
    if let ([_, _, argument], Some(property)) = (directive.arguments.as_slice(), client_ca)
        && tls.authorities != Some(scope.path(&argument.text))
    {
        scope.warn_replaced(argument, &property, "the 'client_ca'");
    }
    if tls.certificates.is_empty() {
        if !has_reported_error {
            scope.error_at(&directive.name, USAGE);
        }
        // The configuration is rejected anyway. This placeholder keeps later checks from treating
        // it as `tls off`.
        tls.certificates.push(CertificateSource::SelfSigned);
    }
    if tls.client_auth != ClientAuth::No && tls.authorities.is_none() {
        scope
            .sink
            .warn(&directive.name.position, PUBLIC_CA_WARNING.to_owned());
    }
    if tls.client_auth == ClientAuth::No && tls.authorities.is_some() {
        let message = "client certificates are not requested: write 'client_auth \
                       require_and_verify', or remove the CA file";
        scope
            .sink
            .warn(&directive.name.position, message.to_owned());
    }
    // TOML keys are unordered, so impose a fixed order.
    tls.certificates
        .sort_by_key(|certificate| match certificate {
            CertificateSource::Files { .. } => 0,
            CertificateSource::Traefik(_) => 1,
            CertificateSource::Caddy(_) => 2,
            CertificateSource::SelfSigned => 3,
        });
    Some(Located::new(tls, &directive.name.position))
}

impl TlsDirective {
    /// Returns whether the directive is `tls off`, meaning that a proxy terminates TLS.
    pub fn is_off(&self) -> bool {
        self.certificates.is_empty()
    }
}

fn read_property(
    tls: &mut TlsDirective,
    words: &mut ArgumentCursor<'_>,
    scope: &mut DirectiveParseContext<'_>,
) -> Result<(), ConfigError> {
    let path = |token: &Token| scope.path(&token.text);
    let certificates = &mut tls.certificates;
    match words.current().text.as_str() {
        "file" => certificates.push(certificate_files(scope, words.expect()?, words.expect()?)),
        "traefik" => certificates.extend(
            words
                .expect_rest()?
                .iter()
                .map(path)
                .map(CertificateSource::Traefik),
        ),
        "caddy" => certificates.extend(
            words
                .expect_rest()?
                .iter()
                .map(path)
                .map(CertificateSource::Caddy),
        ),
        "designated" => tls.designated = read_designated(words)?,
        "client_auth" => tls.client_auth = read_client_auth(words, scope)?,
        "client_ca" => tls.authorities = Some(path(words.expect()?)),
        "keylog" => {
            let file = words.expect()?;
            tls.keylog = Some(path(file));
            let message = "any user who can read this file can decrypt all queries: remove keylog \
                           after debugging";
            scope.sink.warn(&file.position, message.to_owned());
        }
        "acme" | "email" | "ca" | "storage" | "ca_root" | "resolver" => {
            return Err(words.error(ACME_UNSUPPORTED_ERROR));
        }
        _ => return Err(words.unknown_property()),
    }
    words.end()
}

fn certificate_files(
    scope: &DirectiveParseContext<'_>,
    chain: &Token,
    key: &Token,
) -> CertificateSource {
    CertificateSource::Files {
        chain: scope.path(&chain.text),
        key: scope.path(&key.text),
    }
}

/// Reads `off | [always] [NAME [ADDRESS...]]`.
fn read_designated(words: &mut ArgumentCursor<'_>) -> Result<DdrSettings, ConfigError> {
    let (policy, rest) = match words.expect_rest()? {
        [first, rest @ ..] if first.text == "off" => (DdrPolicy::Off, rest),
        [first, rest @ ..] if first.text == "always" => (DdrPolicy::Always, rest),
        all => (DdrPolicy::Verifiable, all),
    };
    let wrong = |token: &Token, what| {
        let text = &token.text;
        words.error_at(
            token,
            format!(
                "'{text}' is not a valid {what}: write 'designated dns.example.org 192.0.2.10'"
            ),
        )
    };
    let name = rest
        .first()
        .map(|token| {
            // RFC 9462 §4: the target is neither the root nor `resolver.arpa`.
            let is_fit = |name: &Name| {
                !name.is_root() && !name.is_wildcard() && name.to_string() != "resolver.arpa."
            };
            let is_address = token.text.parse::<IpAddr>().is_ok();
            match Name::from_ascii_or_idn(&token.text) {
                Ok(name) if is_fit(&name) && !is_address => Ok(name),
                _ => Err(wrong(token, "server name")),
            }
        })
        .transpose()?;
    let addresses = rest
        .iter()
        .skip(1)
        .map(|token| token.text.parse().map_err(|_| wrong(token, "address")))
        .collect::<Result<_, _>>()?;
    Ok(DdrSettings {
        policy,
        name,
        addresses,
    })
}

/// Parses a `client_auth` mode, using CoreDNS's keywords.
fn read_client_auth(
    words: &mut ArgumentCursor<'_>,
    scope: &mut DirectiveParseContext<'_>,
) -> Result<ClientAuth, ConfigError> {
    let token = words.expect()?;
    match token.text.as_str() {
        "nocert" => Ok(ClientAuth::No),
        "verify_if_given" => Ok(ClientAuth::IfGiven),
        "require_and_verify" => Ok(ClientAuth::Required),
        "request" => {
            let message = "client_auth request admits every client, and is read as nocert: to \
                           check certificates, write verify_if_given or require_and_verify";
            scope.warn_at(token, message);
            Ok(ClientAuth::No)
        }
        "require" => Err(words.error(format!(
            "client_auth {} accepts certificates without verifying them: write verify_if_given or \
             require_and_verify",
            token.text
        ))),
        other => Err(words.error(format!(
            "unknown client_auth '{other}': nocert, verify_if_given or require_and_verify"
        ))),
    }
}

/// The advice for a `tls` directive that is malformed or missing.
pub const USAGE: &str = "write 'tls CERTIFICATE KEY' with two files, 'tls self' for clients that do not verify \
     certificates, 'traefik FILE' or 'caddy DIRECTORY' in the braces of 'tls', or 'tls off' \
     behind a proxy that terminates TLS";

const PUBLIC_CA_WARNING: &str = "client_auth admits any client with a certificate from a public CA: write 'client_ca FILE' \
     with your own CA";

const ACME_UNSUPPORTED_ERROR: &str = "this server does not obtain certificates itself, but reads those of other programs: write \
     'traefik FILE', 'caddy DIRECTORY' or 'file CERTIFICATE KEY'";
