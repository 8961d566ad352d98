//! Writes the `forward` directives.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use portolan_forward::TIME_SERVERS;

use super::{ForwardDraft, needs_tcp};
use crate::corefile::upstream::{Upstream, UpstreamTransport};
use crate::corefile::writer::{CorefileWriter, joined, word_lines};

const QUAD9: &str = "tls://9.9.9.9%dns.quad9.net tls://149.112.112.112%dns.quad9.net";

const BACKUPS: &str = "backup=tls://1.1.1.2%security.cloudflare-dns.com \
                       backup=tls://1.0.0.2%security.cloudflare-dns.com";

const TIME_SERVER_BACKUPS: &str = "backup=tls://1.1.1.2%security.cloudflare-dns.com backup=1.1.1.2";

const BACKUP_COMMENT: &str =
    "# Cloudflare is asked only while Quad9 is down, refuses this host or has a bad certificate.";

const IN_ORDER: [&str; 2] = ["policy sequential", "failover SERVFAIL REFUSED"];

const TIME_SERVER_COMMENT: [&str; 3] = [
    "# Only the time servers above get here. TLS fails while the date is wrong, so their names",
    "# may go to the last backups unencrypted, and the host can set its clock.",
    "# The last one also resolves the host names in UPSTREAMS if this host cannot.",
];

const SETTINGS_COMMENT: &str =
    "# With `settings`, the servers that you choose with `portolan upstreams` replace these.";

impl ForwardDraft {
    pub(in crate::corefile) fn write(&self, file: &mut CorefileWriter) {
        // Each local zone belongs to the directive that would otherwise forward it.
        let mut local_zones: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for zone in self
            .local_zones
            .iter()
            .filter(|zone| !self.zones.contains_key(zone))
        {
            let enclosing = zone.domain().and_then(|domain| self.enclosing(domain));
            local_zones
                .entry(enclosing.map(|(zone, _)| zone))
                .or_default()
                .push(zone.text());
        }
        let local_lines =
            |zone| word_lines("local_zones", local_zones.get(&zone).into_iter().flatten());
        // The first directive that matches is used, so the longest zones come first.
        let mut zones = Vec::from_iter(&self.zones);
        zones.sort_by_key(|(zone, _)| Reverse(zone.specificity()));
        for (zone, upstreams) in zones {
            let policy_and_expiry = self.policy_and_expiry(upstreams);
            let (upstreams, properties) = self.directive_parts(upstreams);
            file.directive(
                format_args!("forward {} {upstreams}", zone.text()),
                [policy_and_expiry, properties, local_lines(Some(zone))].concat(),
            );
        }
        let (upstreams, common) = self.directive_parts(&[]);
        let settings = vec!["settings".to_owned()];
        let mut properties = [
            settings.clone(),
            self.policy_and_expiry(&[]),
            common.clone(),
            local_lines(None),
        ]
        .concat();
        file.line(SETTINGS_COMMENT);
        if self.upstreams.is_empty() {
            file.line(BACKUP_COMMENT);
        }
        // The time servers need room for one more upstream.
        if !self.has_room() {
            return file.directive(format_args!("forward . {upstreams}"), properties);
        }
        properties.push(format!("except {}", TIME_SERVERS.join(" ")));
        file.directive(format_args!("forward . {upstreams}"), properties);
        TIME_SERVER_COMMENT.iter().for_each(|line| file.line(line));
        let upstreams = if self.upstreams.is_empty() {
            format!("{{$UPSTREAMS:{QUAD9} {TIME_SERVER_BACKUPS}}}")
        } else {
            upstreams
        };
        let last = self.plain_server().unwrap_or("9.9.9.9");
        let order = IN_ORDER.map(str::to_owned);
        file.directive(
            format_args!("forward . {upstreams} {last}"),
            settings.into_iter().chain(order).chain(common),
        );
    }

    /// Returns one of the imported servers that needs neither the date nor a lookup. One on this host
    /// may validate, and has the same clock.
    pub(super) fn plain_server(&self) -> Option<&str> {
        let plain = self
            .upstreams
            .iter()
            .chain(&self.fallbacks)
            .filter(|upstream| {
                upstream
                    .address
                    .is_some_and(|address| !address.is_loopback())
                    && upstream.transport != UpstreamTransport::Encrypted
            });
        plain
            .map(|upstream| &upstream.text)
            .chain(&self.bootstrap_servers)
            .next()
            .map(String::as_str)
    }

    /// Returns the properties that choose an upstream and keep its connections open. `own` are the
    /// upstreams of a zone, or empty for the default ones.
    fn policy_and_expiry(&self, own: &[Upstream]) -> Vec<String> {
        // dnsmasq asks the next server after an error. AdGuard Home asks its fallbacks only if no response comes.
        let policy: &[&str] = match own {
            [_] => &[],
            _ if self.is_sequential => &IN_ORDER,
            [] if !self.fallbacks.is_empty() => &["policy sequential", "failover none"],
            _ => &["policy fastest"],
        };
        let may_connect = own.is_empty()
            || own
                .iter()
                .any(|upstream| upstream.transport != UpstreamTransport::Udp);
        policy
            .iter()
            .copied()
            .chain(may_connect.then_some("expire 2m"))
            .map(str::to_owned)
            .collect()
    }

    /// Returns the arguments and properties for the upstreams of a zone, or else for the default ones.
    fn directive_parts(&self, own: &[Upstream]) -> (String, Vec<String>) {
        let words =
            |upstreams: &[Upstream]| joined(upstreams.iter().map(|upstream| &upstream.text));
        let (upstreams, text) = match (own, self.upstreams.as_slice()) {
            ([], []) => (Vec::new(), format!("{{$UPSTREAMS:{QUAD9} {BACKUPS}}}")),
            ([], default) => {
                let upstreams = [default, &self.fallbacks].concat();
                let text = format!("{{$UPSTREAMS:{}}}", words(&upstreams));
                (upstreams, text)
            }
            _ => (own.to_vec(), words(own)),
        };
        let mut properties = Vec::new();
        if !self.bootstrap_servers.is_empty()
            && upstreams.iter().any(|upstream| upstream.address.is_none())
        {
            properties.push(format!("resolver {}", self.bootstrap_servers.join(" ")));
        }
        properties.extend(needs_tcp(&upstreams).then(|| "force_tcp".to_owned()));
        properties.extend(word_lines("allow_from local", &self.public_clients));
        (text, properties)
    }
}
