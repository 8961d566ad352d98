//! `proxy-names`: serves the names of the sites in the files of reverse proxies.
//!
//! Each variable supplies the default of a setting. It does not override what is written, because the directives
//! of one block may read different proxies.

use std::path::PathBuf;

use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::form::{
    ArgumentSyntax, DirectiveSyntax, DirectiveTomlShape, PropertySyntax,
};
use portolan_corefile::host_ip::{HostAddresses, host_of_environment};
use portolan_corefile::position::{Located, SourcePosition};
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::RawDirective;
use portolan_corefile::values::read_ttl;
use portolan_corefile::words::ArgumentCursor;
use portolan_proto::Name;
use portolan_text::{unquoted, words};

use crate::environment::{EnvVariables, is_variable_character};
use crate::site::Proxy;

pub(crate) const FORM: DirectiveSyntax = DirectiveSyntax::new("proxy-names [PATH...]")
    .shaped(DirectiveTomlShape::Tables)
    .arguments(&[ArgumentSyntax::words("paths")])
    .properties(&[
        PropertySyntax::word("proxy nginx|caddy|traefik"),
        PropertySyntax::words("domain DOMAIN..."),
        PropertySyntax::words("env NAME=VALUE..."),
        PropertySyntax::words("env_file PATH..."),
        PropertySyntax::words("address ADDRESS...").single(),
        PropertySyntax::word("ttl SECONDS"),
    ]);

/// The variable with the paths for a directive without arguments.
pub(crate) const PATHS_VARIABLE: &str = "PROXY_FILES";

/// The settings of one `proxy-names` directive.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProxyNames {
    /// The files and directories. There is at least one.
    pub(crate) paths: Vec<PathBuf>,
    /// The proxy of all paths, unless it is detected.
    pub(crate) proxy: Option<Proxy>,
    /// The domains that complete names such as `jellyfin.*`.
    pub(crate) domains: Vec<Name>,
    /// The variables of the proxy. Those of this process are not used: they have other values, and secrets.
    pub(crate) variables: EnvVariables,
    pub(crate) env_files: Vec<PathBuf>,
    /// The addresses of the proxy, if they are not those of this host.
    pub(crate) address: Option<HostAddresses>,
    /// The addresses in `HOSTIP`, for a block that does not say where containers are.
    pub(crate) host: Option<HostAddresses>,
    pub(crate) ttl: Option<u32>,
}

/// A parser of the values of a property or a variable, whose error is a message.
type ValueParser<T> = fn(&[&str]) -> Result<T, String>;

/// Parses one directive. Returns `None` if it has no paths, so that the shipped Corefiles can always have it.
pub(crate) fn setup(
    scope: &mut DirectiveParseContext<'_>,
    raw: &RawDirective,
) -> Option<Located<ProxyNames>> {
    let position = &raw.name.position;
    let mut settings = ProxyNames::default();
    scope.properties(raw, |arguments, scope| {
        settings.read_property(arguments, scope)
    });
    settings.paths = if raw.arguments.is_empty() {
        paths(unquoted(&scope.variable(PATHS_VARIABLE)?)).collect()
    } else {
        raw.arguments
            .iter()
            .map(|token| scope.path(&token.text))
            .collect()
    };
    settings.host = host_of_environment(scope, position);
    settings.read_variables(scope, position);
    (!settings.paths.is_empty()).then(|| Located::new(settings, position))
}

/// Splits a comma-separated list of paths.
pub(crate) fn paths(text: &str) -> impl Iterator<Item = PathBuf> {
    text.split(',')
        .map(str::trim)
        .filter(|path| !path.is_empty())
        .map(PathBuf::from)
}

impl ProxyNames {
    fn read_property(
        &mut self,
        arguments: &mut ArgumentCursor<'_>,
        scope: &DirectiveParseContext<'_>,
    ) -> Result<(), ConfigError> {
        match arguments.current().text.as_str() {
            "proxy" => {
                let word = &arguments.expect()?.text;
                self.proxy = Some(parse_proxy(word).map_err(|error| arguments.error(error))?);
            }
            "env_file" => {
                let files = arguments.expect_rest()?.iter();
                self.env_files
                    .extend(files.map(|token| scope.path(&token.text)));
            }
            "ttl" => self.ttl = Some(read_ttl(arguments)?),
            "domain" => self.domains.extend(read_values(arguments, parse_domains)?),
            "env" => self
                .variables
                .extend(read_values(arguments, parse_variables)?),
            "address" => self.address = Some(read_values(arguments, parse_address)?),
            _ => return Err(arguments.unknown_property()),
        }
        arguments.end()
    }

    /// Fills in the settings that are not written.
    fn read_variables(&mut self, scope: &mut DirectiveParseContext<'_>, position: &SourcePosition) {
        if self.domains.is_empty() {
            self.domains =
                read_variable(scope, position, "PROXY_DOMAIN", parse_domains).unwrap_or_default();
        }
        if self.address.is_none() {
            self.address = read_variable(scope, position, "PROXY_ADDRESS", parse_address);
        }
        let variables = read_variable(scope, position, "PROXY_ENV", parse_variable_list);
        for (name, value) in variables.unwrap_or_default() {
            self.variables.entry(name).or_insert(value);
        }
    }
}

/// Parses the remaining arguments of a property.
fn read_values<T>(
    arguments: &mut ArgumentCursor<'_>,
    parse: ValueParser<T>,
) -> Result<T, ConfigError> {
    let values: Vec<_> = arguments
        .expect_rest()?
        .iter()
        .map(|token| token.text.as_str())
        .collect();
    parse(&values).map_err(|error| arguments.error(error))
}

/// Parses the values in an environment variable. Returns `None` if it is unset or invalid.
fn read_variable<T>(
    scope: &mut DirectiveParseContext<'_>,
    position: &SourcePosition,
    name: &str,
    parse: ValueParser<T>,
) -> Option<T> {
    let text = scope.variable(name)?;
    let values: Vec<_> = words(&text).collect();
    parse(&values)
        .inspect_err(|error| scope.error_in(position, format!("invalid {name} env var: {error}")))
        .ok()
}

fn parse_domains(texts: &[&str]) -> Result<Vec<Name>, String> {
    let parse = |text: &&str| match Name::from_host(text) {
        Ok(domain) if !domain.is_wildcard() => Ok(domain),
        _ => Err(format!("'{text}' is not a domain such as example.org")),
    };
    texts.iter().map(parse).collect()
}

fn parse_variables(texts: &[&str]) -> Result<EnvVariables, String> {
    let parse = |text: &&str| match text.split_once('=') {
        Some((name, value)) if !name.is_empty() && name.chars().all(is_variable_character) => {
            Ok((name.to_owned(), unquoted(value).to_owned()))
        }
        _ => Err("write each variable as NAME=VALUE, without spaces".to_owned()),
    };
    texts.iter().map(parse).collect()
}

/// Parses the words of `PROXY_ENV`. One without `=` continues the value before it, which may be a list of names.
fn parse_variable_list(words: &[&str]) -> Result<EnvVariables, String> {
    let assignments: Vec<_> = words
        .chunk_by(|_, next| !next.contains('='))
        .map(|words| words.join(" "))
        .collect();
    let texts: Vec<_> = assignments.iter().map(String::as_str).collect();
    parse_variables(&texts)
}

fn parse_address(texts: &[&str]) -> Result<HostAddresses, String> {
    HostAddresses::parse(texts.iter().copied())
        .map_err(|text| format!("'{text}' is not an IPv4 or IPv6 address"))
}

fn parse_proxy(word: &str) -> Result<Proxy, String> {
    match word.to_ascii_lowercase().as_str() {
        "nginx" => Ok(Proxy::Nginx),
        "caddy" => Ok(Proxy::Caddy),
        "traefik" => Ok(Proxy::Traefik),
        _ => Err(format!(
            "unknown proxy '{word}': write caddy, traefik or nginx, which includes Nginx Proxy \
             Manager and SWAG"
        )),
    }
}
