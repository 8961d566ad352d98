//! The Corefile of the ready set-up, with the changes that the old server's settings ask for.
//!
//! Only parsed values are written, so no text of the input can become a directive.

mod cache;
mod forward;
mod upstream;
mod writer;

use std::collections::BTreeSet;
use std::fmt::Display;
use std::net::IpAddr;
use std::time::Duration;

use ipnet::{IpNet, Ipv6Net};
use portolan_clients::ClientPattern;
use portolan_household::rule::dotted;
use portolan_proto::Name;

use self::cache::CacheDraft;
use self::forward::ForwardDraft;
pub(super) use self::forward::PRIVATE_NETWORKS;
use self::writer::{CorefileWriter, duration_text, joined, word_lines};
use super::notes::{ImportNotes, Importance};

/// The parts of the Corefile. The default gives `deploy/home/Corefile`.
#[derive(Default)]
pub(super) struct CorefileDraft {
    port: Option<u16>,
    /// The addresses to listen on, unless this is empty.
    pub(super) addresses: BTreeSet<IpAddr>,
    pub(super) localises_queries: bool,
    pub(super) blocking: BlockingDraft,
    pub(super) query_log: QueryLogDraft,
    pub(super) access: AccessDraft,
    pub(super) refuses_any: bool,
    /// The prefix of `dns64`, if it is on.
    pub(super) dns64_prefix: Option<Ipv6Net>,
    pub(super) forward: ForwardDraft,
    pub(super) cache: CacheDraft,
    pub(super) console: ConsoleDraft,
}

/// The properties of `blocklist`.
#[derive(Default)]
pub(super) struct BlockingDraft {
    pub(super) response: Option<&'static str>,
    pub(super) refresh: Option<Duration>,
    pub(super) allows_firefox_bypass: bool,
    pub(super) allows_private_relay: bool,
    pub(super) prevents_rebinding: bool,
    /// The domains whose names may have private addresses nevertheless.
    pub(super) rebinding_exceptions: BTreeSet<Name>,
}

/// The properties of `querylog`.
#[derive(Default)]
pub(super) struct QueryLogDraft {
    /// Whether every query is excluded.
    pub(super) is_off: bool,
    /// Whether only the statistics are kept.
    pub(super) is_history_off: bool,
    pub(super) stays_in_memory: bool,
    pub(super) max_age: Option<Duration>,
    pub(super) except: BTreeSet<Name>,
    pub(super) except_clients: BTreeSet<ClientPattern>,
}

/// The rules of `acl`.
#[derive(Default)]
pub(super) struct AccessDraft {
    /// The zones whose AAAA queries get no records.
    pub(super) without_ipv6: BTreeSet<Name>,
    /// The only clients that are served, unless all are.
    pub(super) allowed: Option<BTreeSet<IpNet>>,
    pub(super) blocked: BTreeSet<IpNet>,
}

/// The clients of the console.
#[derive(Default)]
pub(super) struct ConsoleDraft {
    pub(super) is_off: bool,
    is_on_loopback: bool,
    /// The only networks that may read it, unless this is empty.
    pub(super) networks: BTreeSet<IpNet>,
}

const FIREFOX_CANARY: &str = "use-application-dns.net";
const PRIVATE_RELAY_NAMES: &str = "mask.icloud.com mask-h2.icloud.com";

/// The addresses from which a reverse proxy on the same host, or in one of its containers, connects.
pub(super) const PROXY_NETWORKS: &str = "127.0.0.0/8 ::1 172.16.0.0/12";

const HEADER: &str = "\
# The DNS server of a home network. Lists, rules, clients, groups, records and upstreams
# are settings: change them in the console or with the `portolan` command.";

const CONTAINER_NAMES: [&str; 8] = [
    "names {container}.{$HOME_DOMAIN:home.arpa} {service}.{project}.{$HOME_DOMAIN:home.arpa}",
    "# This name tells apart containers that are called the same on two hosts.",
    "names {container}.{node}.{$HOME_DOMAIN:home.arpa}",
    "# The host has a name too, unless a container or a record takes it.",
    "host_name {node}.{$HOME_DOMAIN:home.arpa}",
    "# A cluster starts only with a secret, in CLUSTER_SECRET or else in this file.",
    "cluster_secret_file cluster.secret",
    "fallthrough",
];

const MACHINE_NAME: &str = "{name}.{$HOME_DOMAIN:home.arpa}";

/// Without the directive, the server's log, `status` and `top` would still show names.
const NO_QUERY_LOG: [&str; 4] = [
    "# Record no query, and show no queried name anywhere.",
    "except .",
    "history off",
    "store off",
];

const ERRORS_WITHOUT_NAMES: [&str; 2] = [
    "# Log only the number of failed queries, because their names must stay off the disk.",
    "consolidate 1m .*",
];

impl CorefileDraft {
    pub(super) fn render(&self) -> String {
        let mut file = CorefileWriter::default();
        file.line("# Beside systemd-resolved, set BIND to an interface or address, such as `eth0 127.0.0.1`.");
        let addresses = if self.addresses.is_empty() {
            "0.0.0.0 ::".to_owned()
        } else {
            joined(&self.addresses)
        };
        file.line(format_args!("bind {{$BIND:{addresses}}}"));
        file.gap();
        self.access.write(&mut file);
        if self.refuses_any {
            file.line("any");
        }
        if let Some(prefix) = self.dns64_prefix {
            // A router may forward the queries of IPv6-only devices over IPv4.
            file.directive(format_args!("dns64 {prefix}"), ["allow_ipv4"]);
        }
        file.gap();
        file.line("# Answer the records that you add, and the names of containers.");
        file.directive(
            "custom-records",
            self.localises_queries.then_some("localise_queries"),
        );
        file.directive("docker-cluster", CONTAINER_NAMES);
        file.line(
            "# Answer the sites of a reverse proxy, if PROXY_FILES has the path of its files.",
        );
        file.line("proxy-names");
        file.line(
            "# Answer the guests and nodes of Proxmox, if PROXMOX_URL and its token are set.",
        );
        file.directive("proxmox", [format!("names {MACHINE_NAME}")]);
        file.line(
            "# Answer the devices that you name with `portolan client set` or on the Clients page.",
        );
        file.line(format_args!("device-names {MACHINE_NAME}"));
        file.gap();
        self.blocking.write(&mut file);
        self.query_log.write(&mut file);
        file.gap();
        self.forward.write(&mut file);
        self.cache.write(&mut file);
        file.gap();
        self.console.write(&mut file, self.access.allowed.is_some());
        if self.query_log.stores_names() {
            file.line("errors");
        } else {
            file.directive("errors", ERRORS_WITHOUT_NAMES);
        }
        file.line("reload");
        format!(
            "{HEADER}\n.:{{$DNS_PORT:{}}} {{\n{}}}",
            self.port.unwrap_or(53),
            file.into_text()
        )
    }

    /// Takes over the old server's port for DNS.
    pub(super) fn set_port(&mut self, port: u16, notes: &mut ImportNotes) {
        match port {
            53 => {}
            0 => notes.differs(
                Importance::Exposure,
                "dns.port",
                "the old server did not listen for plain DNS, but the Corefile does, on port 53; \
                 to prevent that, follow the manual's page on encrypted DNS",
            ),
            _ => {
                self.port = Some(port);
                let advice = format_args!(
                    "the Corefile keeps port {port}, but devices ask port 53; unless another DNS \
                     server forwards to Portolan, set DNS_PORT=53"
                );
                notes.differs(Importance::Outage, "dns.port", advice);
            }
        }
    }
}

impl BlockingDraft {
    /// Iterates over the names with which browsers and Apple devices are told not to bypass the server.
    pub(super) fn denied_names(&self) -> impl Iterator<Item = Name> {
        self.denials()
            .flat_map(str::split_whitespace)
            .filter_map(|name| name.parse().ok())
    }

    fn denials(&self) -> impl Iterator<Item = &'static str> {
        let firefox = (!self.allows_firefox_bypass).then_some(FIREFOX_CANARY);
        firefox
            .into_iter()
            .chain((!self.allows_private_relay).then_some(PRIVATE_RELAY_NAMES))
    }

    fn write(&self, file: &mut CorefileWriter) {
        let mut properties = Vec::new();
        if let Some(response) = self.response {
            properties.push(format!("block_response {response}"));
        }
        properties.extend(
            self.refresh
                .map(|interval| format!("refresh {}", duration_text(interval))),
        );
        if self.prevents_rebinding {
            let exceptions = joined(self.rebinding_exceptions.iter().map(dotted));
            properties.push(
                format!("rebind_protection {exceptions}")
                    .trim_end()
                    .to_owned(),
            );
        }
        let addressees = match (self.allows_firefox_bypass, self.allows_private_relay) {
            (false, false) => {
                Some("Firefox and Apple devices not to bypass this server with their")
            }
            (false, true) => Some("Firefox not to bypass this server with its"),
            (true, false) => Some("Apple devices not to bypass this server with their"),
            (true, true) => None,
        };
        properties
            .extend(addressees.map(|addressees| format!("# Tell {addressees} own encrypted DNS.")));
        properties.extend(self.denials().map(|names| format!("deny {names}")));
        file.directive("blocklist", properties);
    }
}

impl QueryLogDraft {
    /// Returns whether the old server wrote single queries to its disk.
    fn stores_names(&self) -> bool {
        !(self.is_off || self.is_history_off || self.stays_in_memory)
    }

    fn write(&self, file: &mut CorefileWriter) {
        if self.is_off {
            return file.directive("querylog", NO_QUERY_LOG);
        }

        let mut properties = Vec::new();
        if self.is_history_off {
            properties.push("history off".to_owned());
        }
        if self.stays_in_memory {
            properties.push("store off".to_owned());
        }
        if let Some(age) = self.max_age {
            let age = age.max(Duration::from_mins(1));
            properties.push(format!("max_age {}", duration_text(age)));
        }
        properties.extend(word_lines("except", self.except.iter().map(dotted)));
        properties.extend(word_lines("except_clients", &self.except_clients));
        file.directive("querylog", properties);
    }
}

impl AccessDraft {
    fn write(&self, file: &mut CorefileWriter) {
        // A client that is allowed skips the later directives, so the filters come first.
        for head in word_lines("acl", &self.without_ipv6) {
            file.directive(head, ["filter type AAAA"]);
        }
        if self.allowed.is_some() || !self.blocked.is_empty() {
            let mut rules = word_lines("block net", &self.blocked);
            rules.extend(word_lines("allow net", self.allowed.iter().flatten()));
            rules.extend(self.allowed.is_some().then(|| "block".to_owned()));
            file.directive("acl", rules);
        }
    }
}

impl ConsoleDraft {
    /// Takes over the addresses at which the old server's web interface listened, as set by `key`.
    pub(super) fn listen_like(
        &mut self,
        addresses: &[IpAddr],
        key: impl Display,
        notes: &mut ImportNotes,
    ) {
        self.is_on_loopback = !addresses.is_empty() && addresses.iter().all(IpAddr::is_loopback);
        if !self.is_on_loopback
            && !addresses.is_empty()
            && !addresses.iter().any(IpAddr::is_unspecified)
        {
            let advice = "the console listens on all addresses of the host; to limit that, put an address before the first colon of health in the Corefile";
            notes.differs(Importance::Exposure, key, advice);
        }
    }

    /// Writes the directives. `acl` closes the console to the clients that it does not allow, which the old
    /// servers did not do, so with `is_restricted` a proxy is admitted.
    fn write(&self, file: &mut CorefileWriter, is_restricted: bool) {
        file.line("# Serve the console and /health.");
        let host = if self.is_on_loopback { "127.0.0.1" } else { "" };
        file.line(format_args!("health {host}:{{$CONSOLE_PORT:8080}}"));
        if self.is_off {
            file.line("console off");
        } else if !self.networks.is_empty() {
            file.directive("console", word_lines("allow_from", &self.networks));
        } else if is_restricted {
            file.directive("console", [format!("allow_from local {PROXY_NETWORKS}")]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_changes_the_parts_make_the_corefile_of_the_ready_set_up() {
        let shipped = include_str!("../../../../deploy/home/Corefile");
        assert_eq!(CorefileDraft::default().render(), shipped.trim_end());
    }
}
