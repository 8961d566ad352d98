//! Turns choices into the `forward` directives of a server block.

use std::cmp::Reverse;
use std::net::{Ipv4Addr, SocketAddr};

use portolan_corefile::position::{Located, SourcePosition};
use portolan_proto::{Name, Rcode};

use super::{Provider, ServerList, UpstreamChoice, UpstreamOrigin, UpstreamZone};
use crate::config::DNS_PORT;
use crate::{ForwardConfig, MAX_UPSTREAMS, UpstreamConfig, UpstreamSelectionPolicy};

/// The reason why a choice has no effect on a host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChoiceOverride {
    /// No `forward` directive has the property `settings`.
    NotAsked,
    /// The variable `UPSTREAMS` names the servers for public names.
    Variable,
    /// The line at this position names the zone.
    Line(SourcePosition),
}

/// The domains of the usual time servers. A host must resolve them while its clock is wrong, when
/// TLS and DNSSEC validation fail.
pub const TIME_SERVERS: [&str; 6] = [
    "pool.ntp.org",
    "ntp.ubuntu.com",
    "ntp-bootstrap.ubuntu.com",
    "time.cloudflare.com",
    "time.google.com",
    "time1.google.com",
];

/// Returns the directives of a block with `choices` in effect. None of these may be [overridden](overriding_line).
///
/// A new directive has the position of the one with `settings`, whose access rules it has.
pub fn apply_choices(
    written: &[Located<ForwardConfig>],
    choices: &[&UpstreamChoice],
) -> Vec<Located<ForwardConfig>> {
    let mut lines = written.to_vec();
    let Some(template) = written.iter().find(|line| line.origin.takes_settings()) else {
        return lines;
    };

    let (public, zones): (Vec<&UpstreamChoice>, Vec<_>) = choices
        .iter()
        .partition(|choice| choice.zone == UpstreamZone::Public);
    if let Some(public) = public.first() {
        replace_public_servers(&mut lines, &public.servers);
    }

    // The first directive that matches a name gets it, so the narrowest zones come first.
    let first_root = written
        .iter()
        .take_while(|line| !line.from.is_root())
        .count();
    let mut added: Vec<_> = zones
        .into_iter()
        .map(|choice| ForwardConfig {
            except: zones_named_below(&choice.zone, &written[first_root..]),
            ..stanza_for_choice(template, choice)
        })
        .map(|stanza| Located::new(stanza, &template.position))
        .collect();
    added.sort_by_key(|stanza| (Reverse(stanza.from.label_count()), stanza.merged.len()));
    lines.splice(first_root..first_root, added);
    lines
}

/// Returns the directive for one choice. `template` is the directive with `settings`.
pub fn stanza_for_choice(
    template: &Located<ForwardConfig>,
    choice: &UpstreamChoice,
) -> ForwardConfig {
    if choice.zone == UpstreamZone::Public {
        return with_servers(template.value.clone(), &choice.servers);
    }

    let mut names = choice.zone.names();
    names.sort();
    let mut names = names.into_iter();
    let stanza = ForwardConfig {
        from: names.next().unwrap_or_else(Name::root),
        merged: names
            .map(|name| Located::new(name, &template.position))
            .collect(),
        // A router has all types of names in its own domain.
        only_device_questions: choice.is_router && !matches!(choice.zone, UpstreamZone::Domain(_)),
        allow_from: template.allow_from.clone(),
        local_zones: template.local_zones.clone(),
        private_zones: template.private_zones.clone(),
        private_zones_none: template.private_zones_none,
        policy: template.policy,
        expire: template.expire,
        tls: template.tls.clone(),
        resolver: template.resolver.clone(),
        ..ForwardConfig::default()
    };
    with_servers(stanza, &choice.servers)
}

/// Returns the position of the `forward` directive that decides where all names in `zone` go, if there is one.
pub fn overriding_line<'l>(
    written: &'l [Located<ForwardConfig>],
    zone: &Name,
) -> Option<&'l SourcePosition> {
    let has_zone = |zones: &[Name]| zones.iter().any(|named| zone.is_within(named));
    let decides = |line: &&Located<ForwardConfig>| {
        if line.from.is_root() {
            return has_zone(&line.except) || has_zone(&line.local_zones);
        }
        let is_named = zone.is_within(&line.from) || line.merged_zone_of(zone).is_some();
        is_named && !has_zone(&line.except)
    };
    written.iter().find(decides).map(|line| &line.position)
}

/// Gives `servers` to the directives with `settings`, and lets the host find a time server without them.
///
/// The first such directive takes the public names, and leaves those of time servers to a second one, which
/// ends with an unencrypted address.
fn replace_public_servers(lines: &mut Vec<Located<ForwardConfig>>, servers: &ServerList) {
    let replaced: Vec<usize> = (0..lines.len())
        .filter(|index| lines[*index].origin.takes_settings())
        .collect();
    let Some((&first, later)) = replaced.split_first() else {
        return;
    };
    let written = replaced.iter().flat_map(|index| &lines[*index].upstreams);
    let fallback = plain_fallback(&servers.upstreams(), written);
    for &index in &replaced {
        lines[index].value = with_servers(lines[index].value.clone(), servers);
    }

    let Some(fallback) = fallback else {
        return;
    };
    // With `next`, other names would reach the unencrypted address too.
    if lines[first].may_fall_through() {
        return;
    }
    let second = match later.first() {
        Some(&second) if is_time_server_line(&lines[second], &lines[first]) => second,
        _ => {
            add_time_server_line(lines, first);
            first + 1
        }
    };
    append_upstream(&mut lines[second], fallback);
}

/// Returns whether `first` leaves the time servers to `second`, and that asks its last upstream last.
fn is_time_server_line(second: &ForwardConfig, first: &ForwardConfig) -> bool {
    second.policy == UpstreamSelectionPolicy::Sequential
        && time_servers().any(|name| first.except.contains(&name))
}

fn time_servers() -> impl Iterator<Item = Name> {
    TIME_SERVERS.iter().flat_map(|name| name.parse())
}

/// Makes the directive at `index` leave the time servers to a copy of itself that asks its upstreams in order.
fn add_time_server_line(lines: &mut Vec<Located<ForwardConfig>>, index: usize) {
    let mut copy = lines[index].clone();
    copy.policy = UpstreamSelectionPolicy::Sequential;
    copy.failover = vec![Rcode::SERVFAIL, Rcode::REFUSED];
    copy.failover_none = false;

    lines[index].except.extend(time_servers());
    lines.insert(index + 1, copy);
}

/// Returns a server that needs neither the date nor a lookup, unless one of the `chosen` is such a server.
/// One on this host may validate, and has the same clock.
fn plain_fallback<'u>(
    chosen: &[UpstreamConfig],
    written: impl DoubleEndedIterator<Item = &'u UpstreamConfig>,
) -> Option<UpstreamConfig> {
    let is_independent = |upstream: &UpstreamConfig| match upstream {
        UpstreamConfig::Addr(address) => !address.ip().is_loopback(),
        UpstreamConfig::Scoped { .. } => true,
        _ => false,
    };
    if chosen.iter().any(is_independent) {
        return None;
    }

    let of_provider = chosen.iter().find_map(|upstream| {
        let UpstreamConfig::Encrypted { host, .. } = upstream else {
            return None;
        };
        let address: Ipv4Addr = host.parse().ok()?;
        Provider::any_has(address).then_some(SocketAddr::from((address, DNS_PORT)))
    });
    match of_provider {
        Some(address) => Some(UpstreamConfig::Addr(address)),
        None => written
            .rev()
            .find(|upstream| is_independent(upstream))
            .cloned(),
    }
}

fn append_upstream(stanza: &mut ForwardConfig, upstream: UpstreamConfig) {
    if stanza.upstreams.len() == MAX_UPSTREAMS {
        stanza.upstreams.pop();
    } else if stanza.backup_count > 0 {
        stanza.backup_count += 1;
    }
    stanza.upstreams.push(upstream);
}

fn with_servers(stanza: ForwardConfig, servers: &ServerList) -> ForwardConfig {
    ForwardConfig {
        upstreams: servers.upstreams(),
        backup_count: servers.backup_count(),
        origin: UpstreamOrigin::Setting,
        ..stanza
    }
}

/// Returns the parts of `zone` that `later` directives name, and that must therefore get past its directive.
fn zones_named_below(zone: &UpstreamZone, later: &[Located<ForwardConfig>]) -> Vec<Name> {
    let names = zone.names();
    later
        .iter()
        .flat_map(|line| line.zones().chain(&line.except))
        .filter(|named| names.iter().any(|name| named.is_within(name)))
        .cloned()
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::AllowFrom;

    /// Returns a directive. The one for `.` has `settings`.
    fn line(from: &str, servers: &str) -> Located<ForwardConfig> {
        let servers: ServerList = servers.parse().unwrap();
        let origin = match from {
            "." => UpstreamOrigin::Default,
            _ => UpstreamOrigin::Corefile,
        };
        let config = ForwardConfig {
            from: from.parse().unwrap(),
            upstreams: servers.upstreams(),
            origin,
            ..ForwardConfig::default()
        };
        Located::new(config, &SourcePosition::start_of("Corefile"))
    }

    fn applied(
        written: &[Located<ForwardConfig>],
        choices: &[(&str, &str)],
    ) -> Vec<Located<ForwardConfig>> {
        let choices: Vec<_> = choices
            .iter()
            .map(|(zone, servers)| UpstreamChoice {
                zone: zone.parse().unwrap(),
                servers: servers.parse().unwrap(),
                is_router: false,
            })
            .collect();
        apply_choices(written, &choices.iter().collect::<Vec<_>>())
    }

    /// Returns the upstreams of the first directive that takes `name`.
    fn servers_for(lines: &[Located<ForwardConfig>], name: &str) -> String {
        let name = name.parse().unwrap();
        let line = lines.iter().find(|line| line.covers(&name)).unwrap();
        let servers: Vec<_> = line.upstreams.iter().map(ToString::to_string).collect();
        servers.join(" ")
    }

    #[test]
    fn the_narrowest_zone_gets_a_name() {
        let lines = applied(
            &[line(".", "192.0.2.1")],
            &[
                ("10.0.0.0/22", "192.0.2.2"),
                ("10.0.1.0/24", "192.0.2.3"),
                ("example.org", "192.0.2.4"),
                ("corp.example.org", "192.0.2.5"),
                ("single-label", "192.0.2.6"),
            ],
        );
        for (name, expected) in [
            ("example.com", "192.0.2.1"),
            ("9.3.0.10.in-addr.arpa", "192.0.2.2"),
            ("9.1.0.10.in-addr.arpa", "192.0.2.3"),
            ("www.example.org", "192.0.2.4"),
            ("a.corp.example.org", "192.0.2.5"),
            ("laptop", "192.0.2.6"),
        ] {
            assert_eq!(servers_for(&lines, name), expected, "{name}");
        }
    }

    #[test]
    fn a_part_of_a_zone_that_the_corefile_names_stays_with_its_line() {
        let mut written = [
            line("a.example.org", "192.0.2.2"),
            line(".", "192.0.2.1"),
            line("b.example.org", "192.0.2.3"),
        ];
        written[1].except = vec!["b.example.org".parse().unwrap()];
        let lines = applied(&written, &[("example.org", "192.0.2.4")]);
        assert_eq!(servers_for(&lines, "x.a.example.org"), "192.0.2.2");
        assert_eq!(servers_for(&lines, "x.b.example.org"), "192.0.2.3");
        assert_eq!(servers_for(&lines, "x.c.example.org"), "192.0.2.4");

        let is_overridden =
            |zone: &str| overriding_line(&written, &zone.parse().unwrap()).is_some();
        assert!(is_overridden("x.a.example.org") && is_overridden("b.example.org"));
        assert!(!is_overridden("example.org"));
    }

    #[test]
    fn a_zone_has_the_access_rules_of_the_line_with_settings() {
        let mut written = [line(".", "192.0.2.1")];
        written[0].allow_from = Some(AllowFrom::Networks(vec!["10.0.0.0/8".parse().unwrap()]));
        let lines = applied(&written, &[("lan", "10.0.0.1")]);
        assert_eq!(lines.len(), 2);
        assert_eq!(lines[0].allow_from, written[0].allow_from);
    }

    #[test]
    fn only_time_servers_reach_an_unencrypted_address() {
        let written = [line(".", "192.0.2.1 192.0.2.2")];
        for (chosen, fallback) in [
            ("cloudflare", " 1.1.1.1"),
            ("tls://dns.example.org", " 192.0.2.2"),
            ("127.0.0.1:5335", " 192.0.2.2"),
            ("tls://dns.example.org 192.0.2.9", ""),
        ] {
            let lines = applied(&written, &[(".", chosen)]);
            let public = servers_for(&lines, "example.com");
            assert_eq!(public, servers_for(&[line(".", chosen)], "example.com"));
            assert_eq!(
                servers_for(&lines, "2.debian.pool.ntp.org"),
                format!("{public}{fallback}")
            );
        }
    }

    #[test]
    fn the_line_for_time_servers_keeps_none_of_the_replaced_providers() {
        let mut written = [line(".", "quad9"), line(".", "quad9 9.9.9.9")];
        written[0].except = ["pool.ntp.org", "ntp.example.org"]
            .map(|name| name.parse().unwrap())
            .into();
        written[1].policy = UpstreamSelectionPolicy::Sequential;
        let lines = applied(&written, &[(".", "google")]);
        assert_eq!(lines.len(), 2);
        assert_eq!(
            servers_for(&lines, "ntp.example.org"),
            "tls://8.8.8.8%dns.google tls://8.8.4.4%dns.google 8.8.8.8"
        );
    }

    #[test]
    fn a_second_line_for_other_names_gets_no_unencrypted_address() {
        let mut written = [line(".", "192.0.2.1"), line(".", "192.0.2.2")];
        written[0].except = vec!["corp.example.org".parse().unwrap()];
        let lines = applied(&written, &[(".", "google")]);
        assert!(servers_for(&lines, "corp.example.org").ends_with("%dns.google"));
        assert!(servers_for(&lines, "pool.ntp.org").ends_with(" 8.8.8.8"));
    }

    #[test]
    fn next_leads_to_no_unencrypted_address() {
        let mut written = [line(".", "192.0.2.1")];
        written[0].next = vec![Rcode::SERVFAIL];
        let lines = applied(&written, &[(".", "quad9")]);
        assert_eq!(lines.len(), 1);
        assert!(lines[0].upstreams.iter().all(UpstreamConfig::is_encrypted));
    }

    #[test]
    fn the_longest_list_leaves_room_for_the_unencrypted_address() {
        let servers: Vec<_> = (1..=MAX_UPSTREAMS)
            .map(|host| format!("tls://192.0.2.{host}"))
            .collect();
        let lines = applied(&[line(".", "192.0.2.99")], &[(".", &servers.join(" "))]);
        assert_eq!(lines[1].upstreams.len(), MAX_UPSTREAMS);
        assert!(servers_for(&lines, "pool.ntp.org").ends_with(" 192.0.2.99"));
    }
}
