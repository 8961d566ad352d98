//! Parses the `forward` directive, which forwards queries to upstream servers.

mod property;
pub(crate) mod upstream;

use std::net::IpAddr;

use portolan_corefile::diagnostic::{ConfigError, IgnoredDirectiveExtent};
use portolan_corefile::form::{
    ArgumentSyntax, DirectiveSyntax, DirectiveTomlShape, TomlArgumentFallback,
};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::RawDirective;
use portolan_corefile::words::ArgumentCursor;
use portolan_corefile::zone::parse_zones;
use portolan_proto::Name;
pub use property::read_allow_from;

use super::merge::merge_lines;
use crate::config::{ForwardConfig, MAX_UPSTREAMS, UpstreamConfig};
use crate::{Provider, TOTAL_BUDGET, UpstreamOrigin, choice};

/// The syntax of `forward`.
pub const FORM: DirectiveSyntax = DirectiveSyntax::new("forward FROM TO...")
    .shaped(DirectiveTomlShape::Tables)
    .arguments(&[
        ArgumentSyntax::word("from").or(TomlArgumentFallback::Warn(".")),
        ArgumentSyntax::words("to"),
    ])
    .properties(property::PROPERTIES);

/// The word in front of the first upstream that is a backup.
pub(crate) const BACKUP_PREFIX: &str = "backup=";

/// The variable that wins over the setting for public names.
const UPSTREAMS_VARIABLE: &str = "UPSTREAMS";

/// Parses the `forward` directives of a server block, in the order in which they are tried.
pub fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Vec<Located<ForwardConfig>> {
    let lines = written
        .iter()
        .filter_map(|directive| setup_one(scope, directive));
    let mut stanzas = merge_lines(lines.collect());
    stanzas.shrink_to_fit();
    stanzas
}

fn setup_one(
    scope: &mut DirectiveParseContext<'_>,
    directive: &RawDirective,
) -> Option<Located<ForwardConfig>> {
    let mut words = ArgumentCursor::arguments(scope.plugin, directive);
    let zones = read_from(&mut words, scope);
    let zones = scope.sink.ok_or_record(zones).unwrap_or_default();
    let mut forward = ForwardConfig {
        from: zones.first().cloned().unwrap_or_else(Name::root),
        origin: origin_of(scope, directive),
        ..ForwardConfig::default()
    };
    let read = read_upstreams(&mut words, scope, &mut forward);
    scope.sink.ok_or_record(read);
    let mut has_tls = false;
    scope.properties(directive, |words, scope| {
        let is_tls = words.current().text == "tls";
        property::read(words, scope.root, &mut forward)?;
        has_tls |= is_tls;
        Ok(())
    });
    for rcodes in [&mut forward.next, &mut forward.failover] {
        rcodes.sort_unstable();
        rcodes.dedup();
    }
    check(scope, directive, &forward, has_tls);
    let position = &directive.name.position;
    let mut others = zones.get(1..)?.to_vec();
    others.sort();
    forward.merged = others
        .into_iter()
        .map(|zone| Located::new(zone, position))
        .collect();
    Some(Located::new(forward, position))
}

/// Returns where the upstreams of a directive come from.
fn origin_of(scope: &DirectiveParseContext<'_>, directive: &RawDirective) -> UpstreamOrigin {
    let mut properties = directive.block.iter().flatten();
    if !properties.any(|property| property.name.text == property::SETTINGS) {
        return UpstreamOrigin::Corefile;
    }

    // The variable is expanded by now, and may be set although this line does not use it.
    let variable = scope.variable(UPSTREAMS_VARIABLE).unwrap_or_default();
    let is_used = choice::words(&variable).next().is_some_and(|first| {
        // A word that was written in the file is not literal, unless it has quotes.
        let mut expanded = directive.arguments.iter().filter(|token| token.literal);
        expanded.any(|token| token.text == first)
    });
    if is_used {
        UpstreamOrigin::Variable
    } else {
        UpstreamOrigin::Default
    }
}

/// Parses the `FROM` argument of `forward`: a zone, or an address range with its reverse zones.
fn read_from(
    words: &mut ArgumentCursor<'_>,
    scope: &mut DirectiveParseContext<'_>,
) -> Result<Vec<Name>, ConfigError> {
    let token = words.expect()?;
    if let Ok(address) = token.text.parse::<IpAddr>() {
        let message = format!(
            "'{address}' is read as the zone to forward, not as an upstream: to forward all names, \
             write 'forward . {address}'"
        );
        scope.sink.warn(&token.position, message);
    }
    parse_zones(&token.text)
        .map_err(|error| words.error(format!("unable to normalize '{}': {error}", token.text)))
}

/// Parses the `TO…` arguments of `forward`, which list the upstreams.
fn read_upstreams(
    words: &mut ArgumentCursor<'_>,
    scope: &mut DirectiveParseContext<'_>,
    forward: &mut ForwardConfig,
) -> Result<(), ConfigError> {
    let tokens = words.expect_rest()?;
    let mut count = 0;
    // The later upstreams are backups too, so that `backup=A,B` does not make B a main one.
    let main_count = tokens
        .iter()
        .take_while(|token| !token.text.starts_with(BACKUP_PREFIX))
        .count();
    if main_count == 0 {
        return Err(words.error(format!(
            "all upstreams are backups; write at least one before '{BACKUP_PREFIX}'"
        )));
    }
    for (index, token) in tokens.iter().enumerate() {
        if token.text == "backup" && index + 1 < main_count {
            let message = format!(
                "'backup' is read as a host name; to make the next upstream a backup, write \
                 '{BACKUP_PREFIX}ADDRESS' without a space"
            );
            scope.sink.warn(&token.position, message);
        }
        let upstreams = parse_argument(token.text.trim_prefix(BACKUP_PREFIX), forward.origin)
            .map_err(|message| words.error_at(token, message));
        let Some(upstreams) = scope.sink.ok_or_record(upstreams) else {
            // It has its own error, and counts so that no second one says that there are none.
            count += 1;
            continue;
        };
        for upstream in upstreams {
            count += upstream::count(&upstream, &token.position, scope.sink);
            forward.backup_count += usize::from(index >= main_count);
            forward.upstreams.push(upstream);
        }
    }
    if count == 0 {
        return Err(words.error("no valid upstream addresses found"));
    }
    if count > MAX_UPSTREAMS {
        return Err(words.error(format!(
            "more than {MAX_UPSTREAMS} TOs configured: {count} (a 'forward' directive can have at \
             most {MAX_UPSTREAMS} upstreams)"
        )));
    }
    Ok(())
}

/// Parses one `TO` argument. Without `settings`, the name of a provider is a host name, as in CoreDNS.
fn parse_argument(text: &str, origin: UpstreamOrigin) -> Result<Vec<UpstreamConfig>, String> {
    match Provider::named(text) {
        Some(provider) if origin.takes_settings() => Ok(provider.upstreams()),
        _ => Ok(vec![upstream::parse(text)?]),
    }
}

/// Returns why a directive with `settings` could not take any servers that are chosen.
fn obstacle_to_settings(forward: &ForwardConfig) -> Option<&'static str> {
    if !forward.from.is_root() {
        Some("'settings' belongs in the directive for all names, 'forward .'")
    } else if forward.tls.server_name.is_some() {
        Some(
            "tls_servername would apply to the servers of the settings too; write tls://ADDRESS%NAME",
        )
    } else if forward.max_fails == 0 {
        Some(
            "'settings' depends on the health tests, which 'max_fails 0' turns off; remove one of the two",
        )
    } else {
        None
    }
}

/// Checks the constraints that span several properties of a `forward` directive. `has_tls` is
/// whether it has the `tls` property.
fn check(
    scope: &mut DirectiveParseContext<'_>,
    directive: &RawDirective,
    forward: &ForwardConfig,
    has_tls: bool,
) {
    if forward.origin.takes_settings()
        && let Some(message) = obstacle_to_settings(forward)
    {
        scope.error_at(&directive.name, message);
    }
    if let Some(age) = forward.max_age
        && age < forward.expire
    {
        scope.error_at(
            &directive.name,
            format!(
                "max_age ({age:?}) must not be less than expire ({:?})",
                forward.expire
            ),
        );
    }
    if forward.backup_count > 0 && forward.max_fails == 0 {
        scope.error_at(
            &directive.name,
            "a backup depends on the health tests, which 'max_fails 0' turns off; remove one of the two",
        );
    }
    if forward.read_timeout > TOTAL_BUDGET {
        let message = format!(
            "read_timeout ({:?}) is longer than the {TOTAL_BUDGET:?} after which a client gets \
             SERVFAIL; shorten it, or remove it",
            forward.read_timeout
        );
        scope.sink.warn(&directive.name.position, message);
    }
    let named = forward.upstreams.iter().any(|it| {
        matches!(
            it,
            UpstreamConfig::Encrypted {
                server_name: Some(_),
                ..
            }
        )
    });
    if named && forward.tls.server_name.is_some() {
        scope.error_at(
            &directive.name,
            "both forward ('tls_servername') and proxy level ('%name' of an upstream) \
             TLS servernames are set",
        );
    }
    let may_encrypt = forward.origin.takes_settings()
        || forward.upstreams.iter().any(UpstreamConfig::is_encrypted);
    if !may_encrypt && (has_tls || forward.tls.server_name.is_some()) {
        scope.warn_ignored(
            &directive.name,
            IgnoredDirectiveExtent::Part,
            "tls and tls_servername have no effect: no upstream is tls:// or https://",
        );
    }
}
