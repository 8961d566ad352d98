//! Parses the `forward` directive, which forwards queries to upstream servers.

mod property;
mod upstream;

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
use crate::TOTAL_BUDGET;
use crate::config::{ForwardConfig, MAX_UPSTREAMS, UpstreamConfig};

/// The syntax of `forward`.
pub const FORM: DirectiveSyntax = DirectiveSyntax::new("forward FROM TO...")
    .shaped(DirectiveTomlShape::Tables)
    .arguments(&[
        ArgumentSyntax::word("from").or(TomlArgumentFallback::Warn(".")),
        ArgumentSyntax::words("to"),
    ])
    .properties(property::PROPERTIES);

/// The word in front of the first upstream that is a backup.
const BACKUP_PREFIX: &str = "backup=";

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
    forward.backup_count = tokens.len() - main_count;
    for (index, token) in tokens.iter().enumerate() {
        if token.text == "backup" && index + 1 < main_count {
            let message = format!(
                "'backup' is read as a host name; to make the next upstream a backup, write \
                 '{BACKUP_PREFIX}ADDRESS' without a space"
            );
            scope.sink.warn(&token.position, message);
        }
        let upstream = upstream::parse(token.text.trim_prefix(BACKUP_PREFIX))
            .map_err(|message| words.error_at(token, message));
        let Some(upstream) = scope.sink.ok_or_record(upstream) else {
            // It has its own error, and counts so that no second one says that there are none.
            count += 1;
            continue;
        };
        count += upstream::count(&upstream, &token.position, scope.sink);
        forward.upstreams.push(upstream);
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

/// Checks the constraints that span several properties of a `forward` directive. `has_tls` is
/// whether it has the `tls` property.
fn check(
    scope: &mut DirectiveParseContext<'_>,
    directive: &RawDirective,
    forward: &ForwardConfig,
    has_tls: bool,
) {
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
    let encrypted = forward.upstreams.iter().any(UpstreamConfig::is_encrypted);
    if !encrypted && (has_tls || forward.tls.server_name.is_some()) {
        scope.warn_ignored(
            &directive.name,
            IgnoredDirectiveExtent::Part,
            "tls and tls_servername have no effect: no upstream is tls:// or https://",
        );
    }
}
