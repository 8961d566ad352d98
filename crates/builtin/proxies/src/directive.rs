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

use crate::environment::EnvVariables;
use crate::findings::is_variable_character;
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
        let property = arguments.current().text.as_str();
        match property {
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
            "domain" | "env" | "address" => {
                let values = arguments
                    .expect_rest()?
                    .iter()
                    .map(|token| token.text.as_str());
                let result = match property {
                    "domain" => self.add_domains(values),
                    "env" => self.add_variables(values),
                    _ => self.set_address(values),
                };
                result.map_err(|error| arguments.error(error))?;
            }
            _ => return Err(arguments.unknown_property()),
        }
        arguments.end()
    }

    /// Fills in the settings that are not written.
    fn read_variables(&mut self, scope: &mut DirectiveParseContext<'_>, position: &SourcePosition) {
        let mut read =
            |name: &str, is_written: bool, apply: &mut dyn FnMut(&str) -> Result<(), String>| {
                if let Some(value) = scope.variable(name)
                    && !is_written
                    && let Err(error) = apply(&value)
                {
                    scope.error_in(position, format!("invalid {name} env var: {error}"));
                }
            };
        read("PROXY_DOMAIN", !self.domains.is_empty(), &mut |value| {
            self.add_domains(words(value))
        });
        read("PROXY_ENV", !self.variables.is_empty(), &mut |value| {
            self.add_variables(words(value))
        });
        read("PROXY_ADDRESS", self.address.is_some(), &mut |value| {
            self.set_address(words(value))
        });
    }

    fn add_domains<'a>(&mut self, texts: impl Iterator<Item = &'a str>) -> Result<(), String> {
        for text in texts {
            match Name::from_host(text) {
                Ok(domain) if !domain.is_wildcard() => self.domains.push(domain),
                _ => return Err(format!("'{text}' is not a domain such as example.org")),
            }
        }
        Ok(())
    }

    fn add_variables<'a>(&mut self, texts: impl Iterator<Item = &'a str>) -> Result<(), String> {
        for text in texts {
            match text.split_once('=') {
                Some((name, value))
                    if !name.is_empty() && name.chars().all(is_variable_character) =>
                {
                    self.variables
                        .insert(name.to_owned(), unquoted(value).to_owned());
                }
                _ => return Err("write each variable as NAME=VALUE, without spaces".to_owned()),
            }
        }
        Ok(())
    }

    fn set_address<'a>(&mut self, texts: impl Iterator<Item = &'a str>) -> Result<(), String> {
        let address = HostAddresses::parse(texts)
            .map_err(|text| format!("'{text}' is not an IPv4 or IPv6 address"))?;
        self.address = Some(address);
        Ok(())
    }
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
