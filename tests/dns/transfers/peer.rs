//! Third-party servers that act as primaries and secondaries: BIND, NSD and Knot DNS.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use anyhow::{Context as _, ensure};
use portolan_testkit::process::{ProcessBuilder, Signal, TestProcess, free_port};
use portolan_testkit::wait::{TEST_TIMEOUT, eventually};

use crate::support::{dig, needs};

/// The secret of the TSIG key `xfr`, shared by all servers.
pub(crate) const SECRET: &str = "6OLnCRQhIfpVsj4Ei8fAqYaAxYyrxj1lbyq8QNDBxfs=";

/// An unsigned NOTIFY for `example.org` with the ID 7 and without a serial.
pub(crate) const NOTIFY: &[u8] =
    b"\x00\x07\x24\0\0\x01\0\0\0\0\0\0\x07example\x03org\0\0\x06\0\x01";

/// A third-party DNS server implementation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PeerKind {
    Bind,
    Nsd,
    Knot,
}

/// A running BIND, NSD or Knot server that takes part in zone transfers.
#[derive(Debug)]
pub(crate) struct TransferPeer {
    process: TestProcess,
    addr: SocketAddr,
}

impl PeerKind {
    pub(crate) const ALL: [Self; 3] = [Self::Bind, Self::Nsd, Self::Knot];

    fn program(self) -> &'static str {
        match self {
            Self::Bind => "/usr/sbin/named",
            Self::Nsd => "/usr/sbin/nsd",
            Self::Knot => "/usr/sbin/knotd",
        }
    }

    /// Returns whether this server and dig are installed.
    pub(crate) fn is_installed(self) -> bool {
        let (_, program) = self.program().rsplit_once('/').unwrap_or_default();
        needs(&[program, "dig"])
    }

    /// Starts a secondary for `example.org` at `addr`. If `signed` is set, it uses the TSIG key.
    pub(crate) fn secondary(
        self,
        addr: SocketAddr,
        primary: SocketAddr,
        signed: bool,
    ) -> anyhow::Result<TransferPeer> {
        self.secondary_with(addr, primary, signed, Path::new("copy.db"))
    }

    /// Starts a secondary that saves its zone in `file`.
    pub(crate) fn secondary_with(
        self,
        addr: SocketAddr,
        primary: SocketAddr,
        signed: bool,
        file: &Path,
    ) -> anyhow::Result<TransferPeer> {
        let file = file.display();
        let key = |with: &'static str, without: &'static str| if signed { with } else { without };
        let (port, from) = (addr.port(), primary.port());
        let configuration = match self {
            Self::Bind => format!(
                "zone \"example.org\" {{ type secondary; file \"{file}\"; notify no; \
                 primaries port {from} {{ 127.0.0.1{}; }}; }};\n",
                key(" key \"xfr\"", "")
            ),
            Self::Nsd => format!(
                "zone:\n name: example.org\n zonefile: {file}\n allow-notify: 127.0.0.1 {key}\n \
                 request-xfr: 127.0.0.1@{from} {key}\n provide-xfr: 127.0.0.1 NOKEY\n",
                key = key("xfr", "NOKEY")
            ),
            Self::Knot => format!(
                "remote:\n - id: primary\n   address: 127.0.0.1@{from}\n{}\
                 acl:\n - id: notify\n   address: 127.0.0.1\n   action: notify\n{}\
                 \x20- id: all\n   address: 127.0.0.1\n   action: transfer\n\
                 zone:\n - domain: example.org\n   file: {file}\n   master: primary\n   acl: [notify, all]\n",
                key("   key: xfr\n", ""),
                key("   key: xfr\n", ""),
            ),
        };
        self.start(port, &configuration, &[])
    }

    /// Starts a primary that serves `text` for each of `zones` and sends NOTIFY to `secondary`. All
    /// messages use the TSIG key.
    pub(crate) fn primary(
        self,
        zones: &[String],
        text: &str,
        secondary: SocketAddr,
    ) -> anyhow::Result<TransferPeer> {
        let to = secondary.port();
        let before = match self {
            Self::Knot => format!(
                "remote:\n - id: secondary\n   address: 127.0.0.1@{to}\n   key: xfr\n\
                 acl:\n - id: all\n   address: 127.0.0.1\n   key: xfr\n   action: transfer\nzone:\n"
            ),
            Self::Bind | Self::Nsd => String::new(),
        };
        let zone = |apex: &String| match self {
            Self::Bind => format!(
                "zone \"{apex}\" {{ type primary; file \"zone.db\"; notify explicit; \
                 ixfr-from-differences yes; also-notify port {to} {{ 127.0.0.1 key \"xfr\"; }}; }};\n"
            ),
            Self::Nsd => format!(
                "zone:\n name: {apex}\n zonefile: zone.db\n notify: 127.0.0.1@{to} xfr\n \
                 provide-xfr: 127.0.0.1 xfr\n store-ixfr: yes\n create-ixfr: no\n"
            ),
            Self::Knot => format!(
                " - domain: {apex}\n   file: zone.db\n   notify: secondary\n   acl: all\n   \
                 zonefile-load: difference\n   zonefile-sync: -1\n   journal-content: changes\n"
            ),
        };
        let zones: String = zones.iter().map(zone).collect();
        let port = free_port();
        self.start(port, &format!("{before}{zones}"), &[("zone.db", text)])
    }

    /// Starts the server with `files`, and with `configuration` appended to the common settings.
    fn start(
        self,
        port: u16,
        configuration: &str,
        files: &[(&str, &str)],
    ) -> anyhow::Result<TransferPeer> {
        let (common, ready) = match self {
            Self::Bind => (
                format!(
                    "options {{ directory \".\"; managed-keys-directory \".\"; pid-file none; \
                     session-keyfile \"session.key\"; listen-on port {port} {{ 127.0.0.1; }}; \
                     listen-on-v6 {{ none; }}; recursion no; dnssec-validation no; \
                     allow-transfer {{ any; }}; }};\ncontrols {{ }};\n\
                     key \"xfr\" {{ algorithm hmac-sha256; secret \"{SECRET}\"; }};\n"
                ),
                " running",
            ),
            Self::Nsd => (
                format!(
                    "server:\n ip-address: 127.0.0.1@{port}\n username: \"\"\n chroot: \"\"\n \
                     zonesdir: .\n database: \"\"\n pidfile: nsd.pid\n xfrdfile: xfrd.state\n xfrdir: .\n \
                     zonelistfile: zone.list\n verbosity: 2\n refuse-any: no\n\
                     remote-control:\n control-enable: no\n\
                     key:\n name: xfr\n algorithm: hmac-sha256\n secret: \"{SECRET}\"\n"
                ),
                "nsd started",
            ),
            Self::Knot => (
                format!(
                    "server:\n rundir: run\n listen: 127.0.0.1@{port}\n udp-workers: 1\n \
                     tcp-workers: 2\n background-workers: 1\n\
                     log:\n - target: stderr\n   any: info\ndatabase:\n storage: db\n\
                     key:\n - id: xfr\n   algorithm: hmac-sha256\n   secret: {SECRET}\n\
                     template:\n - id: default\n   storage: .\n   semantic-checks: off\n"
                ),
                "server started",
            ),
        };
        let arguments: &[&str] = match self {
            Self::Bind => &["-g", "-n", "1", "-c", "peer.conf"],
            Self::Nsd => &["-d", "-c", "peer.conf"],
            Self::Knot => &["-c", "peer.conf"],
        };
        let mut launch = ProcessBuilder::new(self.program())
            .args(arguments.iter().copied())
            .file("peer.conf", &format!("{common}{configuration}"))
            .file("run/.keep", "")
            .file("db/.keep", "");
        if self == Self::Bind {
            launch = launch.unconfined();
        }
        for (name, text) in files {
            launch = launch.file(name, text);
        }
        let process = launch.start()?;
        process.wait_for_line(ready)?;
        let addr = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        Ok(TransferPeer { process, addr })
    }
}

impl TransferPeer {
    /// Starts BIND as a primary for `example.org` that accepts updates with the TSIG key. Its
    /// optional checks of host names and mail servers are off.
    pub(crate) fn dynamic_primary(text: &str) -> anyhow::Result<Self> {
        let zone = "zone \"example.org\" { type primary; file \"zone.db\"; notify no; \
                    allow-update { key xfr; }; check-names ignore; check-mx ignore; \
                    check-integrity no; };\n";
        PeerKind::Bind.start(free_port(), zone, &[("zone.db", text)])
    }

    pub(crate) fn addr(&self) -> SocketAddr {
        self.addr
    }

    /// Returns the server's output so far.
    pub(crate) fn output(&self) -> String {
        self.process.lines().join("\n")
    }

    /// Stops the server gracefully, so that it saves its zone.
    pub(crate) fn stop(mut self) -> anyhow::Result<()> {
        self.process.signal(Signal::SIGTERM)?;
        self.process.wait().map(drop)
    }

    /// Replaces the zone file and makes the server reload it.
    pub(crate) fn change(&self, text: &str) -> anyhow::Result<()> {
        let directory = self.process.directory();
        std::fs::write(directory.join(".aside"), text)?;
        std::fs::rename(directory.join(".aside"), directory.join("zone.db"))?;
        self.process.signal(Signal::SIGHUP)
    }

    /// Waits until this server has the same records as the server at `of`.
    pub(crate) fn await_copy(&self, of: SocketAddr) -> anyhow::Result<()> {
        let key = format!("hmac-sha256:xfr:{SECRET}");
        let wanted = || transfer(of, &["-y", &key]);
        let same = || (transfer(self.addr, &[]).ok()? == wanted().ok()?).then_some(());
        eventually(same).with_context(|| {
            let (own, wanted) = (transfer(self.addr, &[]), wanted());
            format!(
                "no copy within {TEST_TIMEOUT:?}: {own:?}\nof {wanted:?}\n{}",
                self.output()
            )
        })
    }
}

/// Returns a free loopback address for a server whose peers are configured before it starts.
pub(crate) fn free_address() -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, free_port()))
}

/// Transfers `example.org` and returns its records. Fails if the transfer is refused or incomplete.
pub(crate) fn transfer(from: SocketAddr, options: &[&str]) -> anyhow::Result<BTreeSet<String>> {
    let text = dig(
        from,
        &[&["example.org", "axfr", "+onesoa"], options].concat(),
    )?;
    ensure!(text.contains(";; XFR size"), "{text}");
    let is_record = |line: &&str| !line.is_empty() && !line.starts_with(';');
    let records = text.lines().filter(is_record);
    let records = records.map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "));
    Ok(records
        .filter(|record| !record.contains(" ANY TSIG "))
        .collect())
}
