//! `traefik-externals`: serves the host names found in the rules of Traefik's configuration files.
//!
//! As in Joyride, environment variables override the settings in the file.

use std::path::PathBuf;
use std::time::Duration;

use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::fallthrough::Fallthrough;
use portolan_corefile::form::{DirectiveSyntax, PropertySyntax};
use portolan_corefile::host_ip::{HostAddresses, host_of_environment, read_host};
use portolan_corefile::position::{Located, SourcePosition};
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::RawDirective;
use portolan_corefile::values::{parse_ttl, read_ttl};
use portolan_corefile::words::ArgumentCursor;

use crate::directive::paths;

/// The syntax of the directive.
pub(super) const FORM: DirectiveSyntax = DirectiveSyntax::new("traefik-externals").properties(&[
    PropertySyntax::word("directory PATH"),
    PropertySyntax::words("env_file PATH..."),
    PropertySyntax::words("host_ip ADDRESS...").single(),
    PropertySyntax::word("ttl SECONDS"),
    PropertySyntax::zones("fallthrough [ZONES...]"),
]);

/// The settings of the `traefik-externals` directive, which serves host names from Traefik's
/// configuration files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TraefikExternals {
    /// Whether the directive is enabled (`TRAEFIK_EXTERNALS_ENABLED`).
    pub enabled: bool,
    /// The directory of Traefik's files. Defaults to `/etc/traefik/external-enabled`.
    pub directory: PathBuf,
    /// The paths or patterns of files with variables for templates. Later files override earlier
    /// ones. They need not exist yet.
    pub env_files: Vec<PathBuf>,
    /// The addresses that the names resolve to.
    pub host: HostAddresses,
    /// TTL in seconds, 0..=2147483647. Default 60.
    pub ttl: u32,
    /// The polling interval, which applies even without change notifications. Only tests change
    /// the default of 5 s.
    pub reload: Duration,
    /// The zones in which queries for unknown names are passed to the next directive, or `None` to
    /// pass on none.
    pub fallthrough: Option<Fallthrough>,
}

impl Default for TraefikExternals {
    fn default() -> Self {
        Self {
            enabled: true,
            directory: PathBuf::from("/etc/traefik/external-enabled"),
            env_files: Vec::new(),
            host: HostAddresses::detected(),
            ttl: 60,
            reload: Duration::from_secs(5),
            fallthrough: None,
        }
    }
}

/// Parses and merges the `traefik-externals` directives of a server block.
pub(super) fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Option<Located<TraefikExternals>> {
    let position = &written.first()?.name.position;
    let mut traefik = TraefikExternals::default();
    for directive in written {
        scope.warn_of_arguments(directive);
    }
    scope.merged_properties(written, |words, _| read_property(words, &mut traefik));
    apply_environment(scope, position, &mut traefik);
    if !traefik.enabled {
        scope.sink.warn(
            position,
            "TRAEFIK_EXTERNALS_ENABLED is off: 'traefik-externals' has no effect",
        );
    }
    Some(Located::new(traefik, position))
}

fn read_property(
    words: &mut ArgumentCursor<'_>,
    traefik: &mut TraefikExternals,
) -> Result<(), ConfigError> {
    match words.current().text.as_str() {
        "directory" => traefik.directory = PathBuf::from(&words.expect()?.text),
        "env_file" => {
            let files = words.expect_rest()?.iter();
            traefik
                .env_files
                .extend(files.flat_map(|token| paths(&token.text)));
        }
        "host_ip" => traefik.host = read_host(words)?,
        "ttl" => traefik.ttl = read_ttl(words)?,
        "fallthrough" => Fallthrough::read_into(words, &mut traefik.fallthrough)?,
        _ => {
            return Err(words.unknown_property());
        }
    }
    words.end()
}

/// Applies environment variables, which override the configuration file.
fn apply_environment(
    scope: &mut DirectiveParseContext<'_>,
    position: &SourcePosition,
    traefik: &mut TraefikExternals,
) {
    if let Some(host) = host_of_environment(scope, position) {
        traefik.host = host;
    }
    if let Some(value) = scope.variable("TRAEFIK_EXTERNALS_ENABLED") {
        let off = ["false", "no", "0"]
            .iter()
            .any(|no| value.eq_ignore_ascii_case(no));
        traefik.enabled = !off;
    }
    if let Some(value) = scope.variable("TRAEFIK_EXTERNALS_DIRECTORY") {
        traefik.directory = PathBuf::from(value);
    }
    if let Some(value) = scope.variable("TRAEFIK_EXTERNALS_ENV_FILE") {
        traefik.env_files = paths(&value).collect();
    }
    if let Some(value) = scope.variable("TRAEFIK_EXTERNALS_TTL") {
        match parse_ttl(&value) {
            Some(ttl) => traefik.ttl = ttl,
            // Only a warning: Joyride ignores an invalid value, so working setups may contain one.
            None => scope.sink.warn(
                position,
                format!("invalid TRAEFIK_EXTERNALS_TTL env var: {value}: it has no effect"),
            ),
        }
    }
}
