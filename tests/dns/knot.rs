//! A Knot DNS fixture, used as a real authoritative upstream.

use std::net::SocketAddr;

use anyhow::Context as _;
use portolan_testkit::process::Signal;
use portolan_testkit::program;
use portolan_testkit::servers::{self, CONFIG_FILE, OutsideServer};
use portolan_testkit::wait::eventually;

/// A running Knot DNS server. By default it serves the unsigned zone `ilude.com` and the signed
/// zone `signed.test`.
#[derive(Debug)]
pub(super) struct Knot {
    server: OutsideServer,
}

/// A zone for Knot to serve.
#[derive(Clone, Copy, Debug)]
pub(super) struct KnotZone<'a> {
    /// The apex without the trailing dot; empty for the root.
    pub(super) apex: &'a str,
    /// The records, in master file format.
    pub(super) records: &'a str,
    pub(super) signing: SigningMode,
}

/// The DNSSEC signing mode of a zone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SigningMode {
    /// Unsigned.
    None,
    /// Signed, with NSEC records (RFC 4034).
    Nsec,
    /// Signed, with NSEC3 records (RFC 5155).
    Nsec3,
}

/// The part of the configuration that precedes the zone list.
const CONFIGURATION: &str = "\
policy:
  - id: nsec3
    nsec3: on
    nsec3-iterations: 0
zone:
";

/// The zone file of `ilude.com`, with common types, CNAME chains and unknown types.
const PLAIN: &str = "\
$TTL 300
@       SOA  ns hostmaster 1 3600 600 86400 60
@       NS   ns
@       MX   10 mail
ns      A    127.0.0.1
mail    A    203.0.113.25
www     A    203.0.113.80
www     A    203.0.113.81
www     AAAA 2001:db8::80
alias   CNAME alias2
alias2  CNAME alias3
alias3  CNAME www
away    CNAME www.signed.test.
nowhere CNAME gone
text    TXT  \"one\" \"two words\"
svc     HTTPS 1 . alpn=h2 port=8443 ipv4hint=203.0.113.80
_sip._tcp SRV 0 5 5060 www
odd     TYPE65280 \\# 4 deadbeef
empty   TYPE65281 \\# 0
*.wild  A    203.0.113.99
a.b.ent A    203.0.113.7
caa     CAA  0 issue \"ca.example\"
sub     NS   ns.sub
ns.sub  A    203.0.113.53
";

/// The zone file of `signed.test`.
const SIGNED: &str = "\
$TTL 300
@    SOA  ns hostmaster 1 3600 600 86400 60
@    NS   ns
ns   A    127.0.0.1
www  A    203.0.113.82
web  CNAME www
";

impl Knot {
    /// Starts Knot with `ilude.com` and `signed.test`, and waits until both are loaded.
    pub(super) fn start() -> anyhow::Result<Self> {
        let plain = format!("{PLAIN}{}", large_text());
        Self::serving(&[
            KnotZone {
                apex: "ilude.com",
                records: &plain,
                signing: SigningMode::None,
            },
            KnotZone {
                apex: "signed.test",
                records: SIGNED,
                signing: SigningMode::Nsec,
            },
        ])
    }

    /// Starts Knot with `zones` and waits until they are loaded.
    pub(super) fn serving(zones: &[KnotZone<'_>]) -> anyhow::Result<Self> {
        let mut launch = servers::knot()
            .options("version: portolan-test")
            .config(CONFIGURATION);
        for (index, zone) in zones.iter().enumerate() {
            let file = format!("{index}.zone");
            launch = launch
                .config(&zone.configuration(&file))
                .file(&file, zone.records);
        }
        let server = launch.start()?;
        for zone in zones {
            server
                .process
                .wait_for_line(&format!("[{}.] loaded", zone.apex))?;
        }
        Ok(Self { server })
    }

    /// Returns the key-signing key of a zone as a DNSKEY record.
    pub(super) fn key(&self, apex: &str) -> anyhow::Result<String> {
        program::require(&["keymgr"])?;
        let key = || {
            let keymgr = program::command("keymgr")
                .args(["-c", CONFIG_FILE, apex, "dnskey"])
                .current_dir(self.server.process.directory())
                .output()
                .ok()?;
            let text = String::from_utf8_lossy(&keymgr.stdout);
            let key = text.lines().find(|line| line.contains(" DNSKEY 257 "))?;
            Some(key.to_owned())
        };
        eventually(key).with_context(|| format!("keymgr shows no key of {apex}"))
    }

    pub(super) fn addr(&self) -> SocketAddr {
        self.server.addr
    }

    pub(super) fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        self.server.process.signal(signal)
    }
}

impl KnotZone<'_> {
    /// Returns the zone's entry in the configuration.
    fn configuration(&self, file: &str) -> String {
        let signing = match self.signing {
            SigningMode::None => "",
            SigningMode::Nsec => "    dnssec-signing: on\n",
            SigningMode::Nsec3 => "    dnssec-signing: on\n    dnssec-policy: nsec3\n",
        };
        format!(
            "  - domain: {}.\n    file: {file}\n    zonefile-sync: -1\n{signing}",
            self.apex
        )
    }
}

/// Returns a zone file line with a 4,000-byte TXT record, which is too large for UDP.
fn large_text() -> String {
    let strings: Vec<String> = ('a'..='t')
        .map(|c| format!("\"{}\"", c.to_string().repeat(200)))
        .collect();
    format!("large TXT {}\n", strings.join(" "))
}
