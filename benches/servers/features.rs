//! The features that a caching forwarder is measured with, in the configuration language of each
//! server. Only those of `dns64` and `template` apply to the cached names.

use std::net::SocketAddr;

use serde_json::json;

use super::engine::HOST_ADDRESS;
use crate::names::{self, CONTAINER, HOME_LIST_NAMES, ZONE};

/// A feature that is added to the configuration of a caching forwarder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ForwarderFeature {
    /// One `acl` rule, one `rewrite` and one `template`.
    Rules,
    /// 1,000 of each of those rules.
    ManyRules,
    /// A line in a file for each query.
    Log,
    /// This many forwarded zones in one server block.
    ForwardLines(u32),
    /// This many forwarded zones, each in its own server block.
    ForwardBlocks(u32),
    /// A block list with this many names.
    Blocklist(u32),
    /// The searchable history of queries, which is also stored.
    QueryHistory,
    /// One blocked name, for all clients.
    DenyForAll,
    /// One blocked name, for clients with a certain name.
    DenyForNamedClients,
    /// A list of [`HOUSEHOLD_NAMES`] names, the query history, [`service_catalog`] and
    /// [`household_commands`].
    Household,
    /// The Corefile of `deploy/home`, with a block list and a container. Peers get the list and the name.
    Home,
    /// IPv6 addresses that are made from IPv4 addresses.
    Dns64,
    /// Addresses that are made from a part of the name.
    Template,
    /// One address for all names that match a regular expression.
    FixedTemplate,
    /// An upstream that is chosen in the settings.
    ChosenUpstream,
}

impl ForwarderFeature {
    /// Returns the text that follows the server's name in reports.
    pub(super) fn label(self) -> &'static str {
        match self {
            Self::Rules => "3 rules",
            Self::ManyRules => "3,000 rules",
            Self::Log => "log",
            Self::ForwardLines(_) => "zones",
            Self::ForwardBlocks(_) => "zones as blocks",
            Self::Blocklist(_) => "list",
            Self::QueryHistory => "querylog",
            Self::DenyForAll => "deny for all",
            Self::DenyForNamedClients => "deny by client name",
            Self::Household => "household",
            Self::Home => "home",
            Self::Dns64 => "dns64",
            Self::Template | Self::FixedTemplate => "template",
            Self::ChosenUpstream => "settings",
        }
    }

    /// Returns the directives for the main server block of a Corefile.
    pub(crate) fn directives(self, upstream: u16) -> String {
        match self {
            Self::Rules => rules(1),
            Self::ManyRules => rules(1000),
            Self::Log => "log\n".to_owned(),
            Self::ForwardLines(count) => lines(count, |number| {
                format!("forward {} 127.0.0.1:{upstream}", names::listed(number))
            }),
            Self::ForwardBlocks(_) | Self::Home | Self::ChosenUpstream => String::new(),
            Self::Dns64 => "dns64 {\n allow_ipv4\n}\n".to_owned(),
            Self::Template => format!(
                "template IN A {ZONE} {{\n match ^host[0-9]*([0-9])[.]bench[.]example[.]org[.]$\n \
                 answer \"{{{{ .Name }}}} 60 IN A 10.0.0.{{{{ index .Match 1 }}}}\"\n}}\n"
            ),
            Self::FixedTemplate => format!(
                "template IN A {ZONE} {{\n match ^host[0-9]+[.]\n \
                 answer \"{{{{ .Name }}}} 60 IN A {}\"\n}}\n",
                names::address(1)
            ),
            // The other servers block with NXDOMAIN too.
            Self::Blocklist(_) => {
                format!("blocklist {LIST_FILE} {{\n block_response nxdomain\n}}\n")
            }
            Self::QueryHistory => format!("querylog {{\n store {HISTORY_DIRECTORY}\n}}\n"),
            Self::Household => {
                let history = Self::QueryHistory.directives(upstream);
                format!(
                    "blocklist {LIST_FILE} {{\n block_response nxdomain\n services {SERVICES_FILE}\n}}\n{history}"
                )
            }
            Self::DenyForAll => "blocklist {\n deny ads.example.net\n}\n".to_owned(),
            Self::DenyForNamedClients => "clients {\n name kids-tablet 127.0.0.1\n}\n\
                 blocklist {\n deny ads.example.net\n clients kids-*\n}\n"
                .to_owned(),
        }
    }

    /// Returns the further server blocks of a Corefile for a server that listens on `address`.
    pub(crate) fn blocks(self, address: SocketAddr, upstream: u16) -> String {
        let Self::ForwardBlocks(count) = self else {
            return String::new();
        };
        let ip = address.ip();
        let port = address.port();
        lines(count, |number| {
            let zone = names::listed(number);
            format!("{zone}:{port} {{\n bind {ip}\n forward . 127.0.0.1:{upstream}\n}}")
        })
    }

    /// Returns the lines for the configuration file of dnsmasq.
    pub(crate) fn for_dnsmasq(self, upstream: u16) -> String {
        match self {
            Self::Log => "log-queries\n".to_owned(),
            Self::ForwardLines(count) => lines(count, |number| {
                format!("server=/{}/127.0.0.1#{upstream}", names::listed(number))
            }),
            Self::Blocklist(count) => {
                lines(count, |number| format!("local=/{}/", names::listed(number)))
            }
            _ => String::new(),
        }
    }

    /// Returns the clauses for the configuration file of Unbound.
    pub(crate) fn for_unbound(self, upstream: u16) -> String {
        match self {
            Self::ForwardLines(count) => lines(count, |number| {
                let zone = names::listed(number);
                format!("forward-zone:\n  name: {zone}\n  forward-addr: 127.0.0.1@{upstream}")
            }),
            Self::Blocklist(count) => {
                let zones = lines(count, |number| {
                    format!("  local-zone: {} always_nxdomain", names::listed(number))
                });
                format!("server:\n{zones}")
            }
            Self::Home => {
                let zones = lines(HOME_LIST_NAMES, |number| {
                    format!("  local-zone: {} always_null", names::listed(number))
                });
                format!("server:\n  local-data: \"{CONTAINER} A {HOST_ADDRESS}\"\n{zones}")
            }
            Self::Dns64 => "server:\n  module-config: \"dns64 iterator\"\n".to_owned(),
            _ => String::new(),
        }
    }

    /// Returns the statements for the configuration file of dnsdist. It has no DNS64.
    pub(crate) fn for_dnsdist(self) -> String {
        match self {
            Self::Home => {
                let listed = lines(HOME_LIST_NAMES, names::listed);
                format!(
                    "listed = newSuffixMatchNode()\n\
                     for name in string.gmatch([[{listed}]], '%S+') do listed:add(name) end\n\
                     addAction(SuffixMatchNodeRule(listed), SpoofAction('0.0.0.0'))\n\
                     addAction(QNameRule('{CONTAINER}'), SpoofAction('{HOST_ADDRESS}'))\n"
                )
            }
            Self::Template => "addAction(QTypeRule(DNSQType.A), LuaAction(function(query)\n\
                 local digit = query.qname:toString():match('^host%d*(%d)%.bench%.example%.org%.$')\n\
                 if digit then return DNSAction.Spoof, '10.0.0.' .. digit end\n\
                 return DNSAction.None\n\
                 end))\n"
                .to_owned(),
            Self::FixedTemplate => format!(
                "addAction(RE2Rule('host[0-9]+[.].*'), SpoofAction('{}'))\n",
                names::address(1)
            ),
            _ => String::new(),
        }
    }
}

/// Returns a block list with the first `count` listed names and their subdomains.
pub(crate) fn block_list(count: u32) -> String {
    lines(count, |number| format!("||{}^", names::listed(number)))
}

/// Returns a catalog of the size of AdGuard's: 140 services with 2,410 rules, of which 30 have wildcards.
pub(crate) fn service_catalog() -> String {
    let services: Vec<_> = (0..140)
        .map(|service| {
            let domains = (0..RULES_PER_SERVICE).map(|rule| service_name(service, rule));
            let wildcard = match service {
                0..20 => Some(format!(
                    "cdn{service}-*.{}",
                    service_name(service, RULES_PER_SERVICE)
                )),
                20..30 => Some(format!("service{service}.*")),
                _ => None,
            };
            let rules: Vec<_> = domains
                .chain(wildcard)
                .map(|name| format!("||{name}^"))
                .collect();
            json!({
                "id": format!("service{service}"),
                "name": format!("Service {service}"),
                "group": "streaming",
                "rules": rules,
            })
        })
        .collect();
    json!({"blocked_services": services}).to_string()
}

/// Returns a name of a service in [`service_catalog`]. The household's list does not have it.
pub(crate) fn service_name(service: u32, rule: u32) -> String {
    names::listed(HOUSEHOLD_NAMES + service * (RULES_PER_SERVICE + 1) + rule)
}

/// Returns the commands that set up 50 clients in 5 groups, with a schedule, safe search, 500 lasting
/// rules, 100 rules with a time and 30 blocked services. The benchmark's client is in the group that has
/// those services, and nothing changes for it within a day.
pub(crate) fn household_commands() -> Vec<String> {
    // The first day of Unix time was a Thursday.
    let days = portolan_runtime::clock::unix_time().as_secs() / 86_400;
    let yesterday = ["wed", "thu", "fri", "sat", "sun", "mon", "tue"][(days % 7) as usize];
    let groups = (0..5).map(|group| {
        format!(
            "group set group{group} --safe-search on --offline {yesterday}01:00-07:00 \
             --time-zone UTC"
        )
    });
    let clients =
        (1..=50).map(|it| format!("client set device{it} 127.0.0.{it} --group group{}", it % 5));
    let rules = (0..500).map(|it| {
        let action = ["allow", "deny"][it % 2];
        match it % 50 {
            0 => format!(r"block {action} /^game{it}[0-9]*\./"),
            1..10 => format!(
                "block {action} site{it}.example.net --group group{}",
                it % 5
            ),
            _ => format!("block {action} site{it}.example.net"),
        }
    });
    let timed = (0..100).map(|number| {
        let action = ["allow", "deny"][number % 2];
        let group = number % 5;
        let time = match number {
            0..50 => format!("--during {yesterday}13:00-18:00"),
            _ => "--for 24h".to_owned(),
        };
        format!("block {action} timed{number}.example.net --group group{group} {time}")
    });
    let services =
        (0..30).map(|number| format!("block deny service:service{number} --group group1"));
    groups
        .chain(clients)
        .chain(rules)
        .chain(timed)
        .chain(services)
        .collect()
}

/// Returns `count` each of `acl` rules, rewrites and templates.
fn rules(count: u32) -> String {
    let networks = lines(count, |number| {
        format!(" block net 10.{}.{}.0/24", number / 256, number % 256)
    });
    let others = lines(count, |number| {
        format!(
            "rewrite name suffix .old{number}.example.net .new{number}.example.net\n\
             template IN A lab{number}.example.net {{\n \
             answer \"{{{{ .Name }}}} 60 IN A 192.0.2.9\"\n}}"
        )
    });
    format!("acl {{\n{networks}}}\n{others}")
}

fn lines(count: u32, line: impl Fn(u32) -> String) -> String {
    (0..count).map(|number| line(number) + "\n").collect()
}

/// The file of Portolan's block list, in the server's directory.
pub(crate) const LIST_FILE: &str = "list.txt";

/// The file of Portolan's catalog of services, in the server's directory.
pub(crate) const SERVICES_FILE: &str = "services.json";

/// The number of rules without a wildcard that each service has.
const RULES_PER_SERVICE: u32 = 17;

/// The file that a server logs queries to, in its directory.
pub(crate) const LOG_FILE: &str = "queries.log";

/// The directory of Portolan's query history, in the server's directory.
pub(crate) const HISTORY_DIRECTORY: &str = "history";

/// The number of listed names in a full household.
pub(crate) const HOUSEHOLD_NAMES: u32 = 500_000;
