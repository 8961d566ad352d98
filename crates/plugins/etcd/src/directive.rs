//! Parses the `etcd` directive.

use portolan_config::{ConfigWarning, Directive, DirectiveEffects, DirectivePlace, ServerBlock};
use portolan_corefile::diagnostic::{ConfigError, Diagnostics};
use portolan_corefile::fallthrough::Fallthrough;
use portolan_corefile::form::{
    ArgumentSyntax, DirectiveSyntax, DirectiveTomlShape, PropertySyntax,
};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::RawDirective;
use portolan_corefile::words::{ArgumentCursor, parse_integer};
use portolan_etcd_client::ConnectionSettings;
use portolan_proto::{Name, Qname};

use crate::value::MAX_TTL;

/// The name of the directive.
pub const PLUGIN: &str = "etcd";

/// The syntax of `etcd`.
pub(crate) const FORM: DirectiveSyntax = DirectiveSyntax::new("etcd [ZONES...]")
    .shaped(DirectiveTomlShape::Tables)
    .arguments(&[ArgumentSyntax::words("zones")])
    .properties(&[
        PropertySyntax::word("path PATH"),
        ConnectionSettings::ENDPOINT,
        ConnectionSettings::CREDENTIALS,
        ConnectionSettings::TLS,
        PropertySyntax::zones("fallthrough [ZONES...]"),
        PropertySyntax::word("min-lease-ttl DURATION"),
        PropertySyntax::word("max-lease-ttl DURATION"),
        PropertySyntax::flag("exact"),
    ]);

/// One `etcd` directive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EtcdDirective {
    /// The zones whose names are answered from etcd.
    pub zones: Vec<Name>,
    /// The common prefix of all keys, which begins and ends with a slash.
    pub prefix: String,
    /// The settings for connecting to etcd.
    pub connection: ConnectionSettings,
    /// The zones in which names without keys are passed to the next stage.
    pub fallthrough: Option<Fallthrough>,
    /// Whether each key belongs to only one name, and its records become part of a zone.
    pub is_exact: bool,
    pub(crate) lease_ttl: LeaseTtlLimits,
}

/// The limits of the TTL of leased keys, in seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LeaseTtlLimits {
    pub(crate) min: u32,
    pub(crate) max: u32,
}

impl Directive for EtcdDirective {
    const SYNTAX: &'static DirectiveSyntax = &FORM;
    const PLACE: DirectivePlace = DirectivePlace::AfterZones;

    fn parse(scope: &mut DirectiveParseContext<'_>, raw: &[&RawDirective]) -> Vec<Located<Self>> {
        let directives = raw.iter().map(|directive| {
            let etcd = read(scope, directive);
            check(scope, directive, &etcd);
            Located::new(etcd, &directive.name.position)
        });
        directives.collect()
    }

    fn effects(&self) -> DirectiveEffects<'_> {
        let advice = "add 'exact' to 'etcd', which makes a zone of its keys";
        DirectiveEffects {
            zones: &self.zones,
            provides_zones: self.is_exact,
            zone_advice: (!self.is_exact).then_some(advice),
            fallthrough: self.fallthrough.as_ref(),
            etcd_prefix: Some(&self.prefix),
            ..DirectiveEffects::default()
        }
    }

    fn validate(blocks: &[Located<ServerBlock>], sink: &mut Diagnostics) {
        for block in blocks {
            crate::validate::validate(block, sink);
        }
    }

    fn check(directive: &Located<Self>) -> Vec<ConfigWarning> {
        let Err(error) = directive.connection.check_files() else {
            return Vec::new();
        };
        vec![ConfigWarning {
            position: directive.position.clone(),
            message: error.to_string(),
        }]
    }
}

impl EtcdDirective {
    /// Creates a directive with the default settings.
    pub(crate) fn new(zones: Vec<Name>) -> Self {
        Self {
            zones,
            prefix: "/skydns/".to_owned(),
            connection: ConnectionSettings::default(),
            fallthrough: None,
            is_exact: false,
            lease_ttl: LeaseTtlLimits {
                min: 30,
                max: 86_400,
            },
        }
    }

    /// Returns the closest zone of the directive that contains `name`.
    pub fn zone_of(&self, name: &Name) -> Option<&Name> {
        self.zones
            .iter()
            .filter(|zone| name.is_within(zone))
            .max_by_key(|zone| zone.as_wire().len())
    }

    /// Returns the closest zone of the directive that contains the name of a query.
    pub(crate) fn zone_of_query(&self, qname: &Qname) -> Option<&Name> {
        self.zones
            .iter()
            .filter(|zone| qname.is_within(zone))
            .max_by_key(|zone| zone.as_wire().len())
    }
}

fn read(scope: &mut DirectiveParseContext<'_>, directive: &RawDirective) -> EtcdDirective {
    let mut words = ArgumentCursor::arguments(scope.plugin, directive);
    let tokens = words.rest();
    let zones = scope.zones_or_own(&words, tokens);
    let mut etcd = EtcdDirective::new(scope.sink.ok_or_record(zones).unwrap_or_default());
    etcd.zones.sort();
    etcd.zones.dedup();
    let mut min = None;
    let mut max = None;
    scope.properties(directive, |words, scope| {
        match words.current().text.as_str() {
            "path" => etcd.prefix = prefix_of(&words.expect()?.text),
            "fallthrough" => Fallthrough::read_into(words, &mut etcd.fallthrough)?,
            "min-lease-ttl" => min = Some(read_ttl(words)?),
            "max-lease-ttl" => max = Some(read_ttl(words)?),
            "exact" => etcd.is_exact = true,
            // CoreDNS also accepts these without any effect.
            "stubzones" | "debug" => {}
            "upstream" => _ = words.rest(),
            _ => etcd.connection.read_property(words, scope)?,
        }
        Ok(())
    });
    // If only one limit is set, the default of the other is adjusted so that min <= max.
    let defaults = etcd.lease_ttl;
    etcd.lease_ttl = LeaseTtlLimits {
        min: min.unwrap_or_else(|| defaults.min.min(max.unwrap_or(MAX_TTL))),
        max: max.unwrap_or_else(|| defaults.max.max(min.unwrap_or(0))),
    };
    etcd
}

/// Reports properties that contradict each other.
fn check(scope: &mut DirectiveParseContext<'_>, directive: &RawDirective, etcd: &EtcdDirective) {
    let LeaseTtlLimits { min, max } = etcd.lease_ttl;
    if min > max {
        let message = format!("min-lease-ttl ({min} s) must not exceed max-lease-ttl ({max} s)");
        scope.error_at(&directive.name, message);
    }
    if etcd.is_exact && etcd.fallthrough.is_some() {
        let message = "'exact' builds a zone, which answers for all of its names: remove \
                       'fallthrough' or 'exact'";
        scope.error_at(&directive.name, message);
    }
    if etcd.is_exact && etcd.zones.iter().any(Name::is_root) {
        let message = "'exact' builds a zone, which cannot be the root: write 'etcd ZONE'";
        scope.error_at(&directive.name, message);
    }
    if let Some(warning) = etcd.connection.warning() {
        scope.sink.warn(&directive.name.position, warning);
    }
}

/// Normalizes a path as CoreDNS does, so that `skydns` and `/skydns/` mean the same.
fn prefix_of(path: &str) -> String {
    let mut prefix = "/".to_owned();
    for segment in path.split('/').filter(|it| !matches!(*it, "" | ".")) {
        prefix.push_str(segment);
        prefix.push('/');
    }
    prefix
}

/// Reads a number of seconds or a duration.
fn read_ttl(words: &mut ArgumentCursor<'_>) -> Result<u32, ConfigError> {
    let property = &words.current().text;
    let token = words.expect()?;
    let seconds = match parse_integer(&token.text) {
        Some(seconds) => u32::try_from(seconds),
        None => u32::try_from(words.duration_of(token, property)?.as_secs()),
    };
    seconds.ok().filter(|it| *it <= MAX_TTL).ok_or_else(|| {
        let text = &token.text;
        words.error(format!(
            "{property} must be from 0 to {MAX_TTL} seconds: {text}"
        ))
    })
}
