//! The problems of `forward`, and the remedy for each cause.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::path::Path;

use portolan_problems::{CorefileAdvice, Problem, ProblemKind};
use portolan_proto::{Name, Rcode};
use tokio_rustls::rustls::{
    CertificateError, {self},
};

use crate::upstream::error::ExchangeErrorKind;
use crate::{ForwardConfig, UpstreamOrigin, UpstreamTransport, UpstreamZone};

/// The problem of a zone whose upstreams all fail.
pub const NO_UPSTREAM: ProblemKind = ProblemKind::critical("no_upstream");
pub(crate) const UPSTREAM_DENIES_ALL: ProblemKind = ProblemKind::critical("upstream_denies_all");
pub(crate) const UPSTREAM_FAILS: ProblemKind = ProblemKind::warning("upstream_fails");
pub(crate) const UPSTREAM_DEGRADED: ProblemKind = ProblemKind::info("upstream_degraded");
pub(crate) const UPSTREAM_TCP_FAILS: ProblemKind = ProblemKind::warning("upstream_tcp_fails");
pub(crate) const UPSTREAM_UNRESOLVED: ProblemKind = ProblemKind::warning("upstream_unresolved");
pub(crate) const BAD_UPSTREAM_FILE: ProblemKind = ProblemKind::warning("bad_upstream_file");
pub(crate) const BAD_UPSTREAM_LINES: ProblemKind = ProblemKind::notice("bad_upstream_lines");
/// The problem of an upstream that sends queries back to this server.
pub const LOOP: ProblemKind = ProblemKind::warning("loop");
pub(crate) const NO_SOCKETS: ProblemKind = ProblemKind::warning("no_sockets");
pub(crate) const ALL_CLIENTS_REFUSED: ProblemKind = ProblemKind::warning("all_clients_refused");
pub(crate) const CLIENT_REFUSED: ProblemKind = ProblemKind::info("client_refused");

const EACH_UPSTREAM: &str = "each upstream";

/// The description of an unusable upstream for a problem report: symptom, cause and remedy.
#[derive(Clone, Debug)]
pub(crate) struct UpstreamOutage {
    /// The upstream's address, host name or file.
    pub(crate) upstream: String,
    pub(crate) via: UpstreamTransport,
    /// The symptom as a verb phrase, such as `times out`.
    pub(crate) symptom: &'static str,
    /// The text of the error.
    pub(crate) cause: String,
    /// Advice on how to fix the outage.
    pub(crate) remedy: String,
    /// The same advice for all upstreams of a zone.
    pub(crate) common_remedy: String,
    /// Whether a host name or file that yields no address is written as a backup.
    pub(crate) is_backup: bool,
}

impl UpstreamOutage {
    /// Describes an upstream whose queries fail.
    pub(crate) fn for_address(
        address: &str,
        via: UpstreamTransport,
        cause: &ExchangeErrorKind,
        is_looping: bool,
    ) -> Self {
        let [remedy, common_remedy] = [short(address), EACH_UPSTREAM].map(|upstream| {
            if is_looping && cause.can_depend_on_name() {
                loop_remedy(upstream)
            } else {
                remedy(upstream, cause)
            }
        });
        Self {
            upstream: address.to_owned(),
            via,
            symptom: cause.symptom(),
            cause: cause.to_string(),
            remedy,
            common_remedy,
            is_backup: false,
        }
    }

    /// Describes a host name without an address.
    pub(crate) fn for_host(host: &str, port: u16, via: UpstreamTransport, reason: &str) -> Self {
        let [remedy, common_remedy] = [host, EACH_UPSTREAM].map(|host| {
            format!(
                "Check the spelling of {host}. If it is right, set `resolver` in the forward \
                 directive to a reachable DNS server that can resolve it, or use its IP address."
            )
        });
        Self {
            upstream: format!("{host}:{port}"),
            via,
            symptom: "does not resolve",
            cause: reason.to_owned(),
            remedy,
            common_remedy,
            is_backup: false,
        }
    }

    /// Describes a file without a usable `nameserver` line. `error` is set if the file cannot be
    /// read.
    pub(crate) fn for_file(path: &Path, error: Option<&io::Error>) -> Self {
        let file = path.display();
        let remedy = match error.map(io::Error::kind) {
            None => format!(
                "Add a nameserver line to {file}, or check the DHCP client or network manager \
                 that writes it."
            ),
            Some(io::ErrorKind::NotFound) => format!("Create {file}, or correct its path."),
            Some(io::ErrorKind::PermissionDenied) => format!("Let the server's user read {file}."),
            Some(_) => format!("Make {file} a regular file of at most 64 KiB."),
        };
        Self {
            upstream: file.to_string(),
            via: UpstreamTransport::Plain,
            symptom: error.map_or("lists no name server", |_| "cannot be read"),
            cause: error.map_or_else(
                || "no usable nameserver line".to_owned(),
                io::Error::to_string,
            ),
            common_remedy: remedy.clone(),
            remedy,
            is_backup: false,
        }
    }

    /// Returns a sentence with the symptom and the cause.
    fn sentence(&self) -> String {
        format!("{} {} ({}).", self.upstream, self.symptom, self.cause)
    }
}

/// Builds the problem report for a zone whose upstreams all fail.
pub(crate) fn no_upstream(zone: &Name, outages: &[UpstreamOutage]) -> Problem {
    let (title, consequence) = if zone.is_root() {
        (
            "No upstream answers.".to_owned(),
            "Only local and cached names resolve.",
        )
    } else {
        (
            format!(
                "No upstream answers for {}.",
                zone.to_string().trim_end_matches('.')
            ),
            "In this zone, only local and cached names resolve.",
        )
    };

    let mut by_cause = BTreeMap::<_, Vec<_>>::new();
    for outage in outages {
        by_cause
            .entry(&outage.common_remedy)
            .or_default()
            .push(outage);
    }

    let mut sentences = Vec::new();
    let mut remedies = Vec::new();
    for (common_remedy, alike) in by_cause {
        let first = alike[0];
        let others: Vec<_> = alike
            .iter()
            .map(|outage| &*outage.upstream)
            .filter(|upstream| *upstream != first.upstream)
            .collect();
        sentences.push(first.sentence());
        if others.is_empty() {
            remedies.push(&*first.remedy);
        } else {
            sentences.push(format!("The same goes for {}.", others.join(", ")));
            remedies.push(common_remedy);
        }
    }

    let problem = new(NO_UPSTREAM, &zone.to_string(), title)
        .with_detail(format!("{consequence} {}", sentences.join(" ")))
        .with_remedy(remedies.join(" "));
    within(problem, std::slice::from_ref(zone))
}

/// Builds the problem report for one failing upstream among several.
pub(crate) fn upstream_fails(outage: &UpstreamOutage) -> Problem {
    let title = format!("{} does not answer.", short(&outage.upstream));
    new(UPSTREAM_FAILS, &outage.upstream, title)
        .with_detail(format!(
            "{} The other upstreams are used.",
            outage.sentence()
        ))
        .with_remedy(&outage.remedy)
}

/// Builds the problem report for a failing upstream while only backups work.
pub(crate) fn upstream_replaced(outage: &UpstreamOutage) -> Problem {
    let title = format!("{} is out of service.", short(&outage.upstream));
    new(UPSTREAM_FAILS, &outage.upstream, title)
        .with_detail(format!(
            "{} The backup answers in its place.",
            outage.sentence()
        ))
        .with_remedy(format!("Nothing, unless it lasts. {}", outage.remedy))
}

/// Builds the problem report for an upstream that denies every name.
pub(crate) fn upstream_denies_all(address: &str) -> Problem {
    let title = format!("{} denies every name.", short(address));
    new(UPSTREAM_DENIES_ALL, address, title)
        .with_detail(
            "It answers NXDOMAIN or 0.0.0.0 even for the root or for a.root-servers.net, and \
             clients take that as final.",
        )
        .with_remedy(
            "Check the filter rules and the upstreams of that server, or use another one. Then run \
             portolan flush . --below to forget its answers.",
        )
}

/// Builds the problem report for an upstream that is slow or fails many queries. The cause may be
/// the names that clients ask for, so the server stays healthy.
pub(crate) fn upstream_degraded(address: &str, symptom: String) -> Problem {
    let title = format!("{} is slow or unreliable.", short(address));
    new(UPSTREAM_DEGRADED, address, title)
        .with_detail(symptom)
        .with_remedy(
            "Unless it refuses these names on purpose, check its load, its rate limit and the \
             network on the way, or use another upstream.",
        )
}

/// Builds the problem report for an upstream that responds over UDP, but to which TCP connections
/// fail.
pub(crate) fn upstream_tcp_fails(address: &str, cause: &ExchangeErrorKind) -> Problem {
    let title = format!("Cannot connect to {} over TCP.", short(address));
    new(UPSTREAM_TCP_FAILS, address, title)
        .with_detail(format!(
            "The upstream responds over UDP, but cannot deliver large answers or serve clients \
             that use TCP: {cause}."
        ))
        .with_remedy(format!(
            "Allow TCP to {address} in the firewalls on the way, and check that the server there \
             listens on TCP. Otherwise use another upstream."
        ))
}

/// Builds the problem report for an upstream whose host name has no address yet.
pub(crate) fn upstream_unresolved(outage: &UpstreamOutage) -> Problem {
    let title = format!("The upstream {} does not resolve.", short(&outage.upstream));
    new(UPSTREAM_UNRESOLVED, &outage.upstream, title)
        .with_detail(format!(
            "The upstream is not used until it has an address: {}.",
            outage.cause
        ))
        .with_remedy(&outage.remedy)
}

/// Builds the problem report for a resolv.conf file that is missing, unreadable or empty.
pub(crate) fn bad_upstream_file(outage: &UpstreamOutage, has_upstreams: bool) -> Problem {
    let title = format!("{} {}.", outage.upstream, outage.symptom);
    let consequence = if has_upstreams {
        "The upstreams last read from the file are still used"
    } else {
        "The file supplies no upstreams"
    };
    new(BAD_UPSTREAM_FILE, &outage.upstream, title)
        .with_detail(format!("{consequence}: {}.", outage.cause))
        .with_remedy(&outage.remedy)
}

/// Builds the problem report for a `nameserver` line that cannot be used.
pub(crate) fn bad_upstream_line(path: &Path, line: usize, server: &str) -> Problem {
    let location = format!("{}:{line}", path.display());
    new(
        BAD_UPSTREAM_LINES,
        &location,
        format!("The nameserver at {location} is ignored."),
    )
    .with_detail(format!(
        "{server:?} is not an IP address, or its interface does not exist."
    ))
    .with_remedy("Write an IP address without a port, or remove the line.")
}

/// Builds the problem report for an upstream that forwards queries back to this server.
pub(crate) fn forwarding_loop(address: &str) -> Problem {
    new(
        LOOP,
        address,
        format!("{} sends queries back.", short(address)),
    )
    .with_detail(
        "The upstream forwards queries back to this server, so they fail with SERVFAIL. After a \
         fix, this report ends within 5 minutes.",
    )
    .with_remedy(loop_remedy(address))
}

/// Builds the problem report for an upstream to which this host cannot open a socket.
pub(crate) fn no_sockets(address: &str, cause: &ExchangeErrorKind) -> Problem {
    let remedy = match cause {
        ExchangeErrorKind::Io(error) if error.kind() == io::ErrorKind::AddrNotAvailable => {
            "Check that this host has an address of the upstream's family (IPv4 or IPv6) and the \
             source_address, if one is set, and that local ports are free."
        }
        _ => {
            "Raise the limit of open files (ulimit -n, or LimitNOFILE in systemd), and check that \
             the host has free memory."
        }
    };
    new(
        NO_SOCKETS,
        address,
        format!("Cannot open sockets to {}.", short(address)),
    )
    .with_detail(format!("Queries cannot be sent to it: {cause}."))
    .with_remedy(remedy)
}

/// Builds the problem report for clients that were refused because they are outside `allow_from`.
/// `line` is the configuration line that would admit `client`, the most recent of them.
pub(crate) fn clients_refused(
    zones: &[Name],
    are_all: bool,
    client: IpAddr,
    line: &str,
) -> Problem {
    let (kind, title, detail) = if are_all {
        (
            ALL_CLIENTS_REFUSED,
            "The forward directive refused all recent clients.",
            "No query from an allowed client was forwarded recently.",
        )
    } else {
        (
            CLIENT_REFUSED,
            "A client was refused.",
            "Allowed clients are not affected.",
        )
    };
    let subject = zones.first().map(Name::to_string).unwrap_or_default();
    new(kind, &subject, title.to_owned())
        .with_detail(format!("{client} is outside allow_from. {detail}"))
        .with_remedy(format!(
            "If it is one of your clients, add `{line}` to the forward directive{CorefileAdvice}."
        ))
}

/// Returns the sentence that says how a directive gets other upstreams, unless that takes an edit of the Corefile.
pub(crate) fn change_advice(config: &ForwardConfig) -> Option<String> {
    const COMMAND: &str = "portolan upstreams set SERVER";
    Some(match config.origin {
        UpstreamOrigin::Corefile => return None,
        UpstreamOrigin::Variable => format!(
            "To use other servers, change the variable UPSTREAMS, or remove it and run `{COMMAND}`."
        ),
        _ if config.from.is_root() => {
            format!("To use other servers, run `{COMMAND}`, or open the page Upstreams.")
        }
        _ if config.merged.is_empty() => {
            let zone = UpstreamZone::from(config.from.clone());
            format!("To use other servers, run `{COMMAND} --zone {zone}`.")
        }
        _ => format!(
            "To use other servers, run `{COMMAND} --zone RANGE`, with the range that `portolan upstreams` lists."
        ),
    })
}

/// Marks a problem report as affecting one zone, if `zones` contains exactly one and it is not the
/// root.
pub(crate) fn within(problem: Problem, zones: &[Name]) -> Problem {
    match zones {
        [zone] if !zone.is_root() => problem.with_zone(zone),
        _ => problem,
    }
}

fn new(kind: ProblemKind, subject: &str, title: String) -> Problem {
    Problem::new(kind, subject, title).with_plugin("forward")
}

fn short(address: &str) -> &str {
    address.trim_suffix(":53")
}

fn loop_remedy(address: &str) -> String {
    format!(
        "Forward to another server, either here or on {}.",
        short(address)
    )
}

fn remedy(upstream: &str, cause: &ExchangeErrorKind) -> String {
    if let Some(error) = cause.tls() {
        return tls_remedy(upstream, error);
    }
    match cause {
        ExchangeErrorKind::Io(error) if error.kind() == io::ErrorKind::ConnectionRefused => {
            format!(
                "Check that a DNS server listens at {upstream}, and that no firewall rejects this host."
            )
        }
        ExchangeErrorKind::Timeout => format!(
            "Check that this host can reach {upstream}, and that the server there is running and \
             can resolve names."
        ),
        ExchangeErrorKind::Io(_) | ExchangeErrorKind::Tls(_) => {
            format!(
                "Check the network, the routes and the firewall between this host and {upstream}."
            )
        }
        ExchangeErrorKind::ServerFailure(Rcode::REFUSED) => format!(
            "Use another upstream. If you run {upstream} yourself, allow this \
             host's queries there (access-control in Unbound, allow-recursion in BIND), or give \
             the zones that it serves a forward directive of their own."
        ),
        ExchangeErrorKind::ServerFailure(Rcode::SERVFAIL) => format!(
            "Check the log of {upstream}: its own network or upstreams may be down, or DNSSEC \
             validation may fail there. Otherwise use another upstream."
        ),
        ExchangeErrorKind::Http(_) => format!(
            "Check that {upstream} serves DNS over HTTPS with HTTP/2 at the path in the forward \
             directive, or else at /dns-query, and that it admits this host."
        ),
        ExchangeErrorKind::Closed | ExchangeErrorKind::Declined => format!(
            "Check that {upstream} admits this host, and that the scheme and the port in the \
             forward directive match what it serves."
        ),
        ExchangeErrorKind::Mismatch
        | ExchangeErrorKind::CaseMismatch
        | ExchangeErrorKind::NoEdns
        | ExchangeErrorKind::HopRcode(_)
        | ExchangeErrorKind::ServerFailure(_) => {
            format!("Check that {upstream} is a DNS resolver, or use another upstream.")
        }
    }
}

fn tls_remedy(upstream: &str, error: &rustls::Error) -> String {
    let rustls::Error::InvalidCertificate(error) = error else {
        return format!(
            "Check that {upstream} serves TLS on this port. If it requires a client certificate, \
             name one with `tls CERT KEY` in the forward directive."
        );
    };
    match error {
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
            "This host's clock is probably behind: check it with `date` and set it. If NTP needs \
             DNS to find its servers, configure an NTP server by IP address."
                .to_owned()
        }
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => format!(
            "Check this host's clock with `date`. If it is right, the certificate of {upstream} \
             has to be renewed."
        ),
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
            format!(
                "Set tls_servername to a name in the certificate of {upstream}. If the upstreams \
                 have different names, write each one as tls://ADDRESS%NAME instead. If the name is \
                 already the right one, something on the way intercepts the connection."
            )
        }
        _ => format!(
            "If {upstream} uses a private CA, name its certificate with `tls CA` in the forward \
             directive. Otherwise check its certificate chain, and update this host's CA \
             certificates."
        ),
    }
}
