//! Third-party servers that accept dynamic updates: BIND, Knot DNS and PowerDNS.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr};

use anyhow::{Context as _, ensure};
use portolan_testkit::process::{ProcessBuilder, TestProcess, free_port};
use portolan_testkit::program;
use portolan_testkit::tls::PemIdentity;
use portolan_testkit::wait::eventually;

use crate::support::{dig, needs};

/// The secret of the key `portolan`, which may transfer and update the zone.
pub(super) const SECRET: &str = "6OLnCRQhIfpVsj4Ei8fAqYaAxYyrxj1lbyq8QNDBxfs=";

/// The secret of the key `reader`, which may transfer the zone.
pub(super) const READER: &str = "c2VjcmV0IG9mIGEga2V5IHRoYXQgb25seSByZWFkcy4=";

/// The initial, manually maintained zone.
const ZONE: &str = "\
$ORIGIN example.org.
$TTL 300
@     SOA   ns admin 1 3600 600 86400 60
@     NS    ns
@     TXT   \"v=spf1 -all\"
ns    A     127.0.0.1
hand  A     198.51.100.1
alias CNAME hand
*.w   A     198.51.100.2
";

/// A DNS server implementation that accepts RFC 2136 updates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UpdateServerKind {
    Bind,
    Knot,
    PowerDns,
}

/// A running BIND, Knot or PowerDNS server that accepts updates for `example.org`.
#[derive(Debug)]
pub(crate) struct UpdateServer {
    process: TestProcess,
    addr: SocketAddr,
}

impl UpdateServerKind {
    /// Returns the implementations that are installed.
    pub(super) fn all() -> Vec<Self> {
        let all = [Self::Bind, Self::Knot, Self::PowerDns].into_iter();
        all.filter(|kind| kind.is_installed()).collect()
    }

    /// Returns whether this server and its tools are installed.
    pub(super) fn is_installed(self) -> bool {
        needs(match self {
            Self::Bind => &["named", "dig"],
            Self::Knot => &["knotd", "dig"],
            Self::PowerDns => &["pdns_server", "pdnsutil", "sqlite3", "dig"],
        })
    }

    /// Starts the server with the default zone.
    pub(crate) fn start(self) -> anyhow::Result<UpdateServer> {
        self.start_with(ZONE)
    }

    /// Starts the server with the zone file `zone`.
    pub(super) fn start_with(self, zone: &str) -> anyhow::Result<UpdateServer> {
        let port = free_port();
        let launch = match self {
            Self::Bind => bind(port, "", ""),
            Self::Knot => knot(port),
            Self::PowerDns => power_dns(port),
        };
        self.launch(launch, port, zone)
    }

    /// Starts BIND with an additional TLS listener on `tls_port`.
    pub(super) fn bind_with_tls(
        identity: &PemIdentity,
        tls_port: u16,
    ) -> anyhow::Result<UpdateServer> {
        let port = free_port();
        let statement = "tls own { key-file \"key.pem\"; cert-file \"cert.pem\"; };";
        let option = format!("listen-on port {tls_port} tls own {{ 127.0.0.1; }};");
        let launch = bind(port, statement, &option)
            .file("key.pem", &identity.key)
            .file("cert.pem", &identity.certificate);
        Self::Bind.launch(launch, port, ZONE)
    }

    /// Starts BIND with an additional reverse zone for 192.0.2.0/24, in which 192.0.2.9 has a PTR
    /// record.
    pub(super) fn bind_with_reverse() -> anyhow::Result<UpdateServer> {
        let port = free_port();
        let statement = "zone \"2.0.192.in-addr.arpa\" { type primary; file \"reverse.db\"; \
                         allow-transfer { key portolan; }; allow-update { key portolan; }; };";
        let zone = "$TTL 300\n@ SOA ns.example.org. admin 1 3600 600 86400 60\n\
                    @ NS ns.example.org.\n9 PTR hand.example.org.\n";
        Self::Bind.launch(
            bind(port, statement, "").file("reverse.db", zone),
            port,
            ZONE,
        )
    }

    /// Starts the process and waits until it serves the zone.
    fn launch(self, launch: ProcessBuilder, port: u16, zone: &str) -> anyhow::Result<UpdateServer> {
        let process = launch.file("zone.db", zone).start()?;
        let addr = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        let peer = UpdateServer { process, addr };
        let soa = || peer.look_up("example.org", "SOA").ok();
        eventually(|| soa().filter(|soa| soa.contains("admin")))
            .with_context(|| format!("{self:?}:\n{}", peer.output()))?;
        Ok(peer)
    }
}

impl UpdateServer {
    pub(crate) fn addr(&self) -> SocketAddr {
        self.addr
    }

    /// Returns the server's output so far.
    pub(super) fn output(&self) -> String {
        self.process.lines().join("\n")
    }

    /// Returns the sorted, space-separated values of an RRset.
    pub(super) fn look_up(&self, name: &str, rtype: &str) -> anyhow::Result<String> {
        let mut values: Vec<String> = dig(self.addr, &[name, rtype, "+short"])?
            .lines()
            .map(str::to_owned)
            .collect();
        values.sort();
        Ok(values.join(" "))
    }

    /// Waits until the sorted values of an RRset equal `wanted`.
    pub(super) fn await_values(&self, name: &str, rtype: &str, wanted: &str) -> anyhow::Result<()> {
        let found = || self.look_up(name, rtype).ok();
        eventually(|| found().filter(|found| found == wanted))
            .map(drop)
            .with_context(|| format!("{name} {rtype} is {:?}, not {wanted:?}", found()))
    }

    /// Transfers the zone and returns all records except the SOA.
    pub(super) fn records(&self) -> anyhow::Result<BTreeSet<String>> {
        let key = format!("hmac-sha256:portolan:{SECRET}");
        let text = dig(self.addr, &["example.org", "axfr", "-y", &key])?;
        ensure!(text.contains(";; XFR size"), "{text}");
        let is_record = |line: &&str| !line.is_empty() && !line.starts_with(';');
        let records = text.lines().filter(is_record);
        let records = records.map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "));
        let is_content = |line: &String| !line.contains(" SOA ") && !line.contains(" TSIG ");
        Ok(records.filter(is_content).collect())
    }

    /// Updates the zone as another client would, with the nsupdate commands in `lines`.
    pub(super) fn update(&self, lines: &str) -> anyhow::Result<()> {
        let (address, port) = (self.addr.ip(), self.addr.port());
        let text = format!("server {address} {port}\nzone example.org\n{lines}\nsend\n");
        let file = self.process.directory().join("update");
        std::fs::write(&file, text)?;
        let output = program::command("nsupdate")
            .args(["-y", &format!("hmac-sha256:portolan:{SECRET}")])
            .arg(&file)
            .output()?;
        let stderr = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "{stderr}");
        Ok(())
    }
}

/// Returns the command that starts BIND, with additional `statements` and `options`.
fn bind(port: u16, statements: &str, options: &str) -> ProcessBuilder {
    let configuration = format!(
        "{statements} options {{ {options} \
         directory \".\"; managed-keys-directory \".\"; pid-file none; \
         session-keyfile \"session.key\"; listen-on port {port} {{ 127.0.0.1; }}; \
         listen-on-v6 {{ none; }}; recursion no; dnssec-validation no; \
         transfer-message-size 512; allow-transfer {{ none; }}; }};\ncontrols {{ }};\n\
         key \"portolan\" {{ algorithm hmac-sha256; secret \"{SECRET}\"; }};\n\
         key \"reader\" {{ algorithm hmac-sha256; secret \"{READER}\"; }};\n\
         zone \"example.org\" {{ type primary; file \"zone.db\"; \
         allow-transfer {{ key portolan; key reader; }}; \
         update-policy {{ grant portolan zonesub ANY; }}; }};\n"
    );
    ProcessBuilder::new(
        portolan_testkit::program::tools_directory()
            .join("bin")
            .join("named"),
    )
    .unconfined()
    .args(["-g", "-n", "1", "-c", "peer.conf"])
    .file("peer.conf", &configuration)
}

/// Returns the command that starts Knot DNS.
fn knot(port: u16) -> ProcessBuilder {
    let configuration = format!(
        "server:\n rundir: run\n listen: 127.0.0.1@{port}\n udp-workers: 1\n tcp-workers: 2\n \
         background-workers: 1\nlog:\n - target: stderr\n   any: info\ndatabase:\n storage: db\n\
         key:\n - id: portolan\n   algorithm: hmac-sha256\n   secret: {SECRET}\n \
         - id: reader\n   algorithm: hmac-sha256\n   secret: {READER}\n\
         acl:\n - id: all\n   key: portolan\n   action: [transfer, update]\n \
         - id: read\n   key: reader\n   action: transfer\n\
         zone:\n - domain: example.org\n   storage: .\n   file: zone.db\n   acl: [all, read]\n   \
         zonefile-sync: -1\n   zonefile-load: difference\n   journal-content: changes\n"
    );
    ProcessBuilder::new(
        portolan_testkit::program::tools_directory()
            .join("bin")
            .join("knotd"),
    )
    .args(["-c", "peer.conf"])
    .file("peer.conf", &configuration)
    .file("run/.keep", "")
    .file("db/.keep", "")
}

/// Returns the command that creates the PowerDNS database and starts the server.
fn power_dns(port: u16) -> ProcessBuilder {
    let configuration = format!(
        "launch=gsqlite3\ngsqlite3-database=pdns.db\nlocal-address=127.0.0.1\nlocal-port={port}\n\
         dnsupdate=yes\nallow-dnsupdate-from=127.0.0.0/8\nsocket-dir=.\ndaemon=no\nguardian=no\n\
         webserver=no\nquery-cache-ttl=0\nnegquery-cache-ttl=0\ncache-ttl=0\nzone-cache-refresh-interval=0\n"
    );
    let tool = "pdnsutil --config-dir=.";
    let script = format!(
        "set -e\n\
         sqlite3 pdns.db < /usr/share/pdns-backend-sqlite3/schema/schema.sqlite3.sql\n\
         {tool} load-zone example.org zone.db\n\
         {tool} import-tsig-key portolan hmac-sha256 {SECRET}\n\
         {tool} import-tsig-key reader hmac-sha256 {READER}\n\
         {tool} set-meta example.org TSIG-ALLOW-AXFR portolan reader\n\
         {tool} set-meta example.org TSIG-ALLOW-DNSUPDATE portolan\n\
         exec pdns_server --config-dir=.\n"
    );
    ProcessBuilder::new("/bin/sh")
        .args(["start"])
        .file("start", &script)
        .file("pdns.conf", &configuration)
}
