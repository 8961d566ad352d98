//! Server blocks as written to server blocks as meant.

use std::collections::BTreeMap;

use portolan_proto::Name;

use crate::catalog;
use crate::diagnostic::ConfigError;
use crate::diagnostic::Sink;
use crate::directive::ServerBlock;
use crate::directive::dnssec;
use crate::directive::k8s_gateway;
use crate::directive::log;
use crate::directive::root;
use crate::directive::zone;
use crate::env::Env;
use crate::key;
use crate::misfiled;
use crate::position::Located;
use crate::position::Position;
use crate::scope::Scope;
use crate::suggestion::suggestion;
use crate::token::Directive;
use crate::token::RawBlock;
use crate::words::is_true;

/// Gives a server block its meaning. Mistakes are noted; the result counts
/// only if there were none.
pub(crate) fn build(
    raw: &RawBlock,
    default_port: u16,
    env: Env<'_>,
    sink: &mut Sink,
) -> Located<ServerBlock> {
    let keys: Vec<_> = raw
        .keys
        .iter()
        .filter_map(|token| key::read(token, default_port, sink))
        .collect();
    let zones: Vec<Name> = keys.iter().flat_map(|key| key.zones.clone()).collect();
    let mut setup = Setup {
        raw,
        zones: &zones,
        env,
        sink,
    };
    let mut block = ServerBlock::read(keys, &mut setup);
    apply_environment(&mut block, raw, env);
    dnssec::review(&block, sink);
    zone::review(&block, sink);
    k8s_gateway::review(&block, sink);
    Located::new(block, &raw.position)
}

/// Turns on the logs that the variables of Joyride 1 ask for.
fn apply_environment(block: &mut ServerBlock, raw: &RawBlock, env: Env<'_>) {
    let asked = |name: &str| env.value(name).is_some_and(|value| is_true(&value));
    if asked("JOYRIDE_LOG_QUERIES") && block.log.is_empty() {
        block.log = vec![Located::new(log::everything(), &raw.position)];
    }
    if asked("JOYRIDE_LOG_DEBUG") && block.debug.is_none() {
        block.debug = Some(Located::new((), &raw.position));
    }
}

/// What every setup of a block shares.
pub(crate) struct Setup<'a> {
    /// The block as written.
    raw: &'a RawBlock,
    /// Its zones.
    zones: &'a [Name],
    /// The environment.
    env: Env<'a>,
    /// Takes what is wrong.
    sink: &'a mut Sink,
}

// === impl Setup ===

impl Setup<'_> {
    /// Runs the setup of one directive over its occurrences.
    pub(crate) fn run<T>(
        &mut self,
        name: &'static str,
        setup: impl FnOnce(&mut Scope<'_>, &[&Directive]) -> T,
    ) -> T {
        let written: Vec<&Directive> = self
            .raw
            .directives
            .iter()
            .filter(|directive| directive.name.text == name)
            .collect();
        let mut scope = Scope {
            plugin: name,
            zones: self.zones,
            root: root::of(&self.raw.directives),
            env: self.env,
            sink: &mut *self.sink,
        };
        setup(&mut scope, &written)
    }
}

/// Notes every directive that this server does not have, once each.
pub(crate) fn refuse_unknown(blocks: &[RawBlock], sink: &mut Sink) {
    let mut uses: BTreeMap<&str, Vec<(&Directive, &[Directive])>> = BTreeMap::new();
    for RawBlock { directives, .. } in blocks {
        for (index, directive) in directives.iter().enumerate() {
            let name = directive.name.text.as_str();
            if !catalog::is_supported(name) {
                let before = directives.get(..index).unwrap_or_default();
                uses.entry(name).or_default().push((directive, before));
            }
        }
    }
    for (name, uses) in uses {
        let Some(((first, before), others)) = uses.split_first() else {
            continue;
        };
        let mut message = unknown(name, before);
        // A snippet that is imported several times has one place.
        let mut places: Vec<&Position> = others
            .iter()
            .map(|(other, _)| &other.name.position)
            .collect();
        places.dedup();
        places.retain(|place| **place != first.name.position);
        let shown = places.iter().take(MAX_PLACES).map(ToString::to_string);
        let shown = shown.collect::<Vec<_>>().join(", ");
        if !shown.is_empty() {
            let more = if places.len() > MAX_PLACES {
                ", ..."
            } else {
                ""
            };
            message.push_str(&format!("; also at {shown}{more}"));
        }
        message.push_str(&catalog::successor_of_docker(first));
        sink.error(ConfigError::parsing(&first.name.position, message));
    }
}

/// What is to be said of a directive that this server does not have, and that stands behind
/// others of its block.
fn unknown(name: &str, before: &[Directive]) -> String {
    if let Some(instead) = catalog::instead_of(name) {
        let mut message =
            format!("directive '{name}' is a CoreDNS plugin this server does not support");
        if !instead.is_empty() {
            message.push_str(": ");
            message.push_str(instead);
        }
        return message;
    }
    if let Some(instead) = catalog::ours(name) {
        return format!("Unknown directive '{name}' (write '{instead}')");
    }
    if name.contains(['{', '}']) {
        return format!("Unknown directive '{name}' (a brace needs space around it)");
    }
    if let Some(home) = misfiled::home_of(name, before) {
        return format!("Unknown directive '{name}': {home}");
    }
    let known = catalog::directive_names().into_iter().chain(["import"]);
    let suggestion = suggestion(name, known);
    format!("Unknown directive '{name}'{suggestion}")
}

/// So many further places of an unknown directive are told.
const MAX_PLACES: usize = 3;
