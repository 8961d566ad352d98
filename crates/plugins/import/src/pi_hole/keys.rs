//! Lists how the import treats each key of `pihole.toml`.

use crate::keys::{EMPTY, KeyTable, OFF, ON, noted};
use crate::notes::Importance::{Answer, Exposure, Minor, Outage};

const NO_RATE_LIMIT: &str = "local clients have no rate limit; rrl limits remote ones";

pub(crate) const KEYS: KeyTable = KeyTable {
    imported: &[
        "dns.upstreams dns.revServers dns.domainNeeded dns.bogusPriv dns.port dns.listeningMode dns.interface",
        "dns.hosts dns.hostRecord dns.cnameRecords dns.expandHosts dns.localise dns.domain dns.domain.name dns.domain.local",
        "dns.reply.host.force4 dns.reply.host.IPv4 dns.reply.host.force6 dns.reply.host.IPv6",
        "dns.blocking.mode dns.specialDomains.mozillaCanary dns.specialDomains.iCloudPrivateRelay",
        "dns.cache.size dns.cache.optimizer misc.etc_dnsmasq_d misc.dnsmasq_lines",
        "dns.ignoreLocalhost misc.privacylevel database.maxDBdays files.database",
        "webserver.api.excludeClients webserver.api.excludeDomains webserver.acl webserver.port",
        "ntp.ipv4.active ntp.ipv6.active ntp.sync.active",
    ],
    noted: &[
        noted(
            "dhcp.active",
            OFF,
            Outage,
            "Portolan has no DHCP server; before you stop Pi-hole, turn on the router's, or follow the manual's page on DHCP",
        ),
        noted(
            "dhcp.hosts",
            EMPTY,
            Answer,
            "enter the static leases in the new DHCP server",
        ),
        noted(
            "dns.dnssec",
            OFF,
            Exposure,
            "Portolan does not validate; use an upstream that does, or the unbound profile",
        ),
        noted(
            "dns.blocking.active",
            ON,
            Answer,
            "blocking was off, and is now on; run portolan block pause to lift it",
        ),
        noted(
            "dns.CNAMEdeepInspect",
            ON,
            Answer,
            "the targets of aliases are always checked; allow a name to skip that",
        ),
        noted(
            "dns.specialDomains.designatedResolver",
            ON,
            Answer,
            "resolver.arpa is not forwarded; add a forward line for it to change that",
        ),
        noted(
            "dns.analyzeOnlyAandAAAA",
            OFF,
            Exposure,
            "queries of all types are logged",
        ),
        noted(
            "dns.blockTTL",
            &["2"],
            Minor,
            "blocked names have a TTL of 10 seconds",
        ),
        noted(
            "dns.rateLimit.count",
            &["1000", "0"],
            Exposure,
            NO_RATE_LIMIT,
        ),
        noted(
            "dns.rateLimit.interval",
            &["60", "0"],
            Exposure,
            NO_RATE_LIMIT,
        ),
        noted(
            "resolver.resolveIPv4",
            ON,
            Exposure,
            "the names of clients are looked up, at private upstreams only",
        ),
        noted(
            "resolver.resolveIPv6",
            ON,
            Exposure,
            "the names of clients are looked up, at private upstreams only",
        ),
        noted(
            "files.pcap",
            EMPTY,
            Minor,
            "to record queries and responses, add dnstap to the Corefile",
        ),
        noted(
            "misc.readOnly",
            OFF,
            Exposure,
            "whoever has the password can change the settings; without a password, only commands can",
        ),
        noted(
            "webserver.api.allow_destructive",
            ON,
            Exposure,
            "whoever has the password can clear the query log and restore a backup",
        ),
        noted(
            "webserver.api.pwhash",
            EMPTY,
            Exposure,
            "set a new password with portolan password; the local names can be read without it",
        ),
        noted(
            "webserver.api.totp_secret",
            EMPTY,
            Exposure,
            "the console has no second factor; put it behind a proxy that has one",
        ),
        noted(
            "webserver.api.app_pwhash",
            EMPTY,
            Answer,
            "Pi-hole's API is not served; connect dashboards as AdGuard Home, with a token from portolan token add",
        ),
        noted(
            "webserver.session.timeout",
            &["1800"],
            Exposure,
            "a login lasts 30 days, or until you log out",
        ),
        noted(
            "webserver.domain",
            &["pi.hole"],
            Minor,
            "if the console refuses this name, add it to host in console in the Corefile",
        ),
        noted(
            "webserver.tls.cert",
            &["/etc/pihole/tls.pem"],
            Exposure,
            "the console serves plain HTTP; for HTTPS, add tls to console in the Corefile",
        ),
    ],
    irrelevant: &[
        // These only detail a feature that has a note.
        "dhcp.* dns.reply.blocking.* ntp.ipv4.address ntp.ipv6.address ntp.sync.server ntp.sync.interval ntp.sync.count",
        "ntp.sync.rtc.* webserver.tls.validity webserver.api.app_sudo",
        // These change no answer that a client uses. ESNI is obsolete, and Portolan trusts the client
        // subnet option only from the routers in its `clients` directive.
        "dns.blockESNI dns.EDNS0ECS dns.piholePTR dns.replyWhenBusy dns.blocking.edns dns.cache.upstreamBlockedTTL dns.cache.rrtype",
        // These are about the text log, which Portolan does not write, and the inner workings of FTL.
        "dns.queryLogging dns.showDNSSEC misc.extraLogging files.log.* debug.*",
        "resolver.networkNames resolver.refreshNames resolver.macNames",
        "database.DBimport database.DBinterval database.useWAL database.forceDisk database.network.*",
        "files.pid files.gravity files.gravity_tmp files.macvendor files.tmp_db files.setupVars",
        "misc.delay_startup misc.nice misc.addr2line misc.normalizeCPU misc.hide_dnsmasq_warn misc.hide_connection_error misc.check.*",
        // These are about its web server and the look of its pages.
        "webserver.threads webserver.headers webserver.serve_all webserver.advancedOpts webserver.session.restore",
        "webserver.paths.* webserver.interface.* webserver.api.temp.* webserver.api.max_sessions webserver.api.prettyJSON",
        "webserver.api.cli_pw webserver.api.maxHistory webserver.api.maxClients webserver.api.client_history_global_max",
    ],
    moved: &[],
};
