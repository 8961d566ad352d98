//! The problems that a cluster member reports.

pub(crate) mod absence;

use std::io;
use std::net::{IpAddr, SocketAddr};

use portolan_problems::{Problem, ProblemKind};
use portolan_proto::Name;
use portolan_replication::{MemberId, RecordRejection};

use self::absence::HostLoss;
use crate::config::SeedAddress;
use crate::gossip::PeerMismatch;
use crate::start_error::ClusterStartError;

pub(crate) const ALONE: ProblemKind = ProblemKind::critical("alone");
/// The problem of an unreachable member.
pub const MEMBER_FAILED: ProblemKind = ProblemKind::critical("member_failed");
/// The problem of a member whose names differ.
pub const OUT_OF_SYNC: ProblemKind = ProblemKind::critical("member_out_of_sync");

/// The problem of a member whose settings differ.
pub const SETTINGS_DIFFER: ProblemKind = ProblemKind::warning("settings_differ");

pub(crate) const MEMBER_REFUSED: ProblemKind = ProblemKind::warning("member_refused");
pub(crate) const NAME_CLASH: ProblemKind = ProblemKind::warning("name_clash");
pub(crate) const SEED_UNRESOLVED: ProblemKind = ProblemKind::warning("seed_unresolved");
pub(crate) const SEED_UNREACHABLE: ProblemKind = ProblemKind::warning("seed_unreachable");
pub(crate) const DISCOVERY_FAILS: ProblemKind = ProblemKind::warning("discovery_fails");
pub(crate) const SECRET_NOT_APPLIED: ProblemKind =
    ProblemKind::warning("cluster_secret_not_applied");
pub(crate) const RECORD_LIMIT: ProblemKind = ProblemKind::warning("cluster_record_limit");
/// The problem of settings that are not shared with the members.
pub const SETTINGS_NOT_SHARED: ProblemKind = ProblemKind::warning("settings_not_shared");
pub(crate) const RECORDS_IGNORED: ProblemKind = ProblemKind::notice("member_records_ignored");
pub(crate) const SERVICE_CLASH: ProblemKind = ProblemKind::notice("cluster_service_clash");
pub(crate) const MEMBER_INDIRECT: ProblemKind = ProblemKind::info("member_indirect");
/// The problem of a known host that is not a member, and should be.
pub const MEMBER_MISSING: ProblemKind = ProblemKind::warning("member_missing");
/// The problem of a known host that is probably restarting.
pub const MEMBER_ABSENT: ProblemKind = ProblemKind::info("member_absent");
/// The problem of an absent host that is marked as often off.
pub const MEMBER_OFF: ProblemKind = ProblemKind::info("member_off");
pub(crate) const SHARED_NAME: ProblemKind = ProblemKind::info("cluster_shared_name");
pub(crate) const RECORDS_HOST_LOCAL: ProblemKind = ProblemKind::info("records_host_local");
pub(crate) const SENSITIVE_NAME: ProblemKind = ProblemKind::info("member_sensitive_name");
pub(crate) const UNPROTECTED: ProblemKind = ProblemKind::info("cluster_unprotected");

/// The directive that configures a member.
pub(crate) const PLUGIN: &str = "docker-cluster";

/// The most likely reason why a member has no peers.
pub(crate) enum MemberIsolationCause<'a> {
    /// The peer at this address was refused because its cluster settings, such as the label or
    /// secret, differ from ours.
    Refused(IpAddr, PeerMismatch),
    /// This member was the last to leave.
    MemberLeft {
        member: &'a str,
        port: u16,
        loss: HostLoss,
    },
    /// This seed cannot be joined, with the error.
    SeedUnreachable(SocketAddr, String, JoinObstacle),
    /// The host name of this seed (a configured member to join) resolves to no address.
    SeedUnresolved(&'a SeedAddress),
    /// The seeds lead only to this member.
    NoOtherSeed,
    /// The only seed is the configured address to advertise, which no interface of this host has.
    SeedIsAdvertised(IpAddr),
    /// There are no seeds, and no member was found by broadcast.
    NothingDiscovered { port: u16, discovery_port: u16 },
}

/// The most likely reason why a seed cannot be joined.
#[derive(Clone, Copy)]
pub(crate) enum JoinObstacle {
    /// The seed accepts connections, so no firewall is in the way, but it does not respond.
    Closed,
    /// The seed has an IPv6 address, and this server listens only on IPv4, as the seed may too.
    Ipv6Unbound,
    /// The seed has an IPv6 address, to which this host has no route.
    NoIpv6Route,
    Unknown,
}

impl MemberIsolationCause<'_> {
    /// Returns whether the cause is a seed that cannot be resolved or joined.
    pub(crate) fn concerns_seed(&self) -> bool {
        matches!(self, Self::SeedUnreachable(..) | Self::SeedUnresolved(_))
    }

    /// Returns whether the cause is a peer that differs from this member by `mismatch`.
    pub(crate) fn is_mismatch(&self, mismatch: &PeerMismatch) -> bool {
        matches!(self, Self::Refused(_, cause) if cause == mismatch)
    }

    /// Returns whether the cause is that `seed` cannot be resolved.
    pub(crate) fn is_unresolved(&self, seed: &SeedAddress) -> bool {
        matches!(self, Self::SeedUnresolved(cause) if *cause == seed)
    }
}

impl JoinObstacle {
    /// Returns the remedy. `place` names the host of the seed.
    fn remedy(self, place: &str, port: u16) -> String {
        match self {
            Self::Closed if port != DNS_PORT => format!(
                "On {place}, replace Joyride if it still runs, because it cannot be in one cluster \
                 with Portolan. Otherwise check that the server runs with cluster_enabled, and that \
                 its cluster_networks includes this host."
            ),
            Self::Ipv6Unbound => format!(
                "Set cluster_bind_addr (CLUSTER_BIND_ADDR) to :: on this host and on {place}, and \
                 restart the servers, so that they listen on IPv6."
            ),
            Self::NoIpv6Route => format!(
                "This host cannot reach {place} over IPv6. Give this host an IPv6 address, or list \
                 only IPv4 addresses in its cluster_seeds."
            ),
            Self::Closed | Self::Unknown => format!("On {place}, {}.", checks(port)),
        }
    }
}

pub(crate) fn alone(name: &str, isolation: &MemberIsolationCause<'_>, is_held: bool) -> Problem {
    let (cause, remedy) = match isolation {
        MemberIsolationCause::Refused(ip, mismatch) => {
            (mismatch_cause(*ip, mismatch), mismatch_remedy(mismatch))
        }
        MemberIsolationCause::MemberLeft { member, port, .. } => (
            format!("The member {member} has stopped, or has left the cluster."),
            format!(
                "Start Portolan on {member}. If it is running, {}. {} If the host was removed, \
                 turn off cluster_enabled here.",
                checks(*port),
                absence::often_off_hint(member)
            ),
        ),
        // The seed is left out of the remedy, which has to stay the same while several fail.
        MemberIsolationCause::SeedUnreachable(address, error, obstacle) => (
            format!("The seed {address} cannot be joined: {error}."),
            obstacle.remedy("the hosts in cluster_seeds", address.port()),
        ),
        MemberIsolationCause::SeedUnresolved(seed) => (
            format!("The seed {} cannot be resolved.", seed.host),
            RESOLVE_SEED.to_owned(),
        ),
        MemberIsolationCause::NoOtherSeed => (
            "No seed leads to another member.".to_owned(),
            "Add the other hosts to cluster_seeds.".to_owned(),
        ),
        MemberIsolationCause::SeedIsAdvertised(ip) => (
            format!("Its only seed is {ip}, which is also the address that it advertises."),
            "If that is the address of another host, remove CLUSTER_ADVERTISE_ADDR \
             (cluster_advertise_addr) here, and restart. Otherwise add the other hosts to \
             cluster_seeds."
                .to_owned(),
        ),
        MemberIsolationCause::NothingDiscovered {
            port,
            discovery_port,
        } => (
            "No other member was found by broadcast.".to_owned(),
            format!(
                "On each host, run the server with cluster_enabled, and open port {port} for TCP and UDP, \
                 and UDP port {discovery_port}. Hosts in different networks need cluster_seeds \
                 (CLUSTER_SEEDS)."
            ),
        ),
    };
    let names = match (isolation, is_held) {
        (MemberIsolationCause::MemberLeft { loss, .. }, _) => loss.to_string(),
        (_, true) => "Only the held names of other hosts are served.".to_owned(),
        _ => "The names of other hosts are not served.".to_owned(),
    };
    problem(ALONE, name, format!("{name} is alone in its cluster."))
        .with_detail(format!("{cause} {names}"))
        .with_remedy(remedy)
}

pub(crate) fn not_started(name: &str, port: u16, error: &ClusterStartError) -> Problem {
    let remedy = match error {
        ClusterStartError::Advertise(_) => "Connect this host to its network, or set \
             cluster_advertise_addr to the address at which other members reach it."
            .to_owned(),
        ClusterStartError::Membership(_) => format!(
            "Check that cluster_bind_addr is an address of this host and that no other program \
             uses TCP or UDP port {port}."
        ),
        ClusterStartError::Thread(_) | ClusterStartError::Interrupted => {
            "Restart the server.".to_owned()
        }
    };
    problem(ALONE, name, format!("{name} cannot join its cluster."))
        .with_detail(format!("Cluster membership does not start: {error}."))
        .with_remedy(remedy)
}

pub(crate) fn member_indirect(host: &str, member: &str, port: u16) -> Problem {
    let title = "Some cluster hosts cannot reach each other.";
    problem(MEMBER_INDIRECT, "", title)
        .with_detail(format!(
            "For example, {host} hears of {member} only through other members. Names may be late \
             or missing, and the two do not see each other's problems and queries."
        ))
        .with_remedy(format!(
            "Let all hosts reach each other on port {port} over TCP and UDP, at the addresses that \
             portolan members shows. In a VPN, turn on forwarding at the hub."
        ))
}

/// The connection to a member whose data does not arrive.
#[derive(Clone, Copy)]
pub(crate) struct BrokenLink<'a> {
    /// The name of the other member.
    pub(crate) member: &'a str,
    /// The address of the other member.
    pub(crate) address: SocketAddr,
    pub(crate) own_port: u16,
    /// Whether our connections to the member fail. If not, its connections to us are suspected.
    pub(crate) is_outbound: bool,
}

impl BrokenLink<'_> {
    fn cause(self) -> String {
        if self.is_outbound {
            format!("This host cannot connect to {}.", self.address)
        } else {
            format!(
                "This host can connect to {}, so the other direction is probably blocked.",
                self.member
            )
        }
    }

    fn remedy(self) -> String {
        let (host, port) = if self.is_outbound {
            (self.member, self.address.port())
        } else {
            ("this host", self.own_port)
        };
        format!(
            "On {host}, allow incoming TCP and UDP on port {port}, for example with 'ufw allow \
             {port}'. If the port is open, check that portolan members shows the right address \
             for {host} (cluster_advertise_addr), and that the MTU of both hosts fits the network."
        )
    }
}

pub(crate) fn out_of_sync(link: BrokenLink<'_>, is_served: bool) -> Problem {
    let records = if is_served {
        "Its names are missing or outdated here."
    } else {
        "Its names are withdrawn."
    };
    let title = format!(
        "The changes of the cluster member {} do not arrive.",
        link.member
    );
    problem(OUT_OF_SYNC, link.member, title)
        .with_detail(format!("{} {records}", link.cause()))
        .with_remedy(link.remedy())
}

pub(crate) fn shared_address(host: &str, member: &str, address: SocketAddr) -> Problem {
    let title = format!("The cluster member {member} has the same address as {host}.");
    problem(OUT_OF_SYNC, member, title)
        .with_detail(format!(
            "Both tell the others to reach them at {address}, so their names are not shared."
        ))
        .with_remedy(
            "Give each host its own address in CLUSTER_ADVERTISE_ADDR (cluster_advertise_addr), or \
             remove that variable. Check HOSTIP too, and restart the hosts that you change.",
        )
}

pub(crate) fn settings_differ(link: BrokenLink<'_>) -> Problem {
    let title = format!(
        "The settings differ from those of the member {}.",
        link.member
    );
    Problem::new(SETTINGS_DIFFER, link.member, title)
        .with_detail(link.cause())
        .with_remedy(link.remedy())
}

pub(crate) fn member_refused(ip: IpAddr, mismatch: &PeerMismatch) -> Problem {
    let title = format!("The server at {ip} is not accepted as a cluster member.");
    let cause = mismatch_cause(ip, mismatch);
    problem(MEMBER_REFUSED, ip.to_string(), title)
        .with_detail(format!("{cause} No names are shared with it."))
        .with_remedy(mismatch_remedy(mismatch))
}

/// Returns the one problem about all hosts that a cluster without a secret refuses, if there are any.
pub(crate) fn strangers_refused(strangers: &[IpAddr]) -> Option<Problem> {
    if strangers.is_empty() {
        return None;
    }
    let named: Vec<_> = strangers
        .iter()
        .take(MAX_NAMED_STRANGERS)
        .map(IpAddr::to_string)
        .collect();
    let mut list = named.join(", ");
    if strangers.len() > named.len() {
        list = format!("{list} and {} more", strangers.len() - named.len());
    }
    let title = "Servers in other networks are refused, because the cluster has no secret.";
    let problem = problem(MEMBER_REFUSED, "", title)
        .with_detail(format!(
            "No names are shared with {list}. Without a secret, a member admits only its seeds, \
             its own subnet and the hosts that another member has admitted."
        ))
        .with_remedy(
            "If they are yours, set the same CLUSTER_SECRET on all hosts and restart them, or add \
             them to cluster_seeds here. Otherwise close the cluster's ports to them.",
        );
    Some(problem)
}

pub(crate) fn name_clash(name: &str) -> Problem {
    let title = format!("Two cluster members are called {name}.");
    problem(NAME_CLASH, name, title)
        .with_detail("Both work, but logs and metrics cannot tell them apart.")
        .with_remedy("Set a different node_name (NODE_NAME) on each host, and restart it.")
}

pub(crate) fn seed_unresolved(seed: &SeedAddress, error: &str) -> Problem {
    let title = format!("The cluster seed {} cannot be resolved.", seed.host);
    problem(SEED_UNRESOLVED, &*seed.host, title)
        .with_detail(format!("The lookup fails: {error}."))
        .with_remedy(RESOLVE_SEED)
}

pub(crate) fn seed_unreachable(
    seed: &SeedAddress,
    address: SocketAddr,
    error: &str,
    obstacle: JoinObstacle,
) -> Problem {
    let SeedAddress { host, port } = seed;
    let title = format!("The cluster seed {host} cannot be joined on port {port}.");
    problem(SEED_UNREACHABLE, format!("{host} port {port}"), title)
        .with_detail(format!("Joining {address} fails: {error}."))
        .with_remedy(format!(
            "{} If the host was removed, delete it from cluster_seeds.",
            obstacle.remedy(host, *port)
        ))
}

pub(crate) fn cannot_listen(port: u16, error: &io::Error) -> Problem {
    let remedy = match error.kind() {
        io::ErrorKind::AddrInUse => format!(
            "Stop the program that uses UDP port {port}, change discovery_port on all members, \
             or list the other hosts in cluster_seeds."
        ),
        _ => "Change discovery_port on all members, or list the other hosts in cluster_seeds."
            .to_owned(),
    };
    let title = "Cluster members cannot be discovered.";
    problem(DISCOVERY_FAILS, format!("port {port}"), title)
        .with_detail(format!(
            "Listening on UDP port {port} fails: {error}. It is retried every 30 seconds."
        ))
        .with_remedy(remedy)
}

pub(crate) fn cannot_broadcast(to: SocketAddr, error: &io::Error) -> Problem {
    let title = "Broadcasts to cluster members cannot be sent.";
    problem(DISCOVERY_FAILS, "broadcast", title)
        .with_detail(format!("Sending to {to} fails: {error}."))
        .with_remedy(format!(
            "Check that this host has a route to its network and that its firewall allows \
             broadcasts to UDP port {}, or list the other hosts in cluster_seeds.",
            to.port()
        ))
}

pub(crate) fn secret_not_applied(error: &str) -> Problem {
    let title = "The changed cluster secret is not in effect.";
    problem(SECRET_NOT_APPLIED, "", title)
        .with_detail(format!("The previous setting is still used: {error}."))
        .with_remedy("Restart the server. To turn encryption on or off, restart all members.")
}

pub(crate) fn records_unshared(unshared: usize, limit: usize, source: Option<&str>) -> Problem {
    let example = source.map(|source| format!(", including those of {source}"));
    let title = "This host has more records than it may share with the cluster.";
    problem(RECORD_LIMIT, "", title)
        .with_detail(format!(
            "The limit is {limit} records or 8 MiB. Other members do not get {unshared} records{}.",
            example.unwrap_or_default()
        ))
        .with_remedy(RAISE_LIMIT)
}

pub(crate) fn too_many_records(member: &MemberId, records: usize, why: RecordRejection) -> Problem {
    let name = member.name();
    let title = format!("The cluster member {name} has more records than this server accepts.");
    problem(RECORD_LIMIT, name, title)
        .with_detail(format!(
            "It has at least {records} records. Changes to its names are ignored."
        ))
        .with_remedy(match why {
            RecordRejection::NoMemory => "There is not enough memory for them. Raise this server's memory limit, or use fewer names.",
            _ => RAISE_LIMIT,
        })
}

pub(crate) fn too_many_desired_records(member: &MemberId) -> Problem {
    let name = member.name();
    let title = format!("The cluster member {name} has too many names to publish.");
    Problem::new(RECORD_LIMIT, format!("{name} publish"), title)
        .with_plugin("publish")
        .with_detail("Other members publish none of them, and delete no published name.")
        .with_remedy(RAISE_LIMIT)
}

pub(crate) fn records_ignored(
    member: &MemberId,
    records: usize,
    rejection: RecordRejection,
) -> Problem {
    let name = member.name();
    let reason = rejection.as_str();
    let remedy = match rejection {
        RecordRejection::OutsideAllowedZones => {
            format!("Add their zones to cluster_allowed_zones, or remove the names on {name}.")
        }
        _ => format!("Correct or remove the names on {name}."),
    };
    let title = format!("Records of the cluster member {name} are ignored.");
    problem(RECORDS_IGNORED, format!("{name}: {reason}"), title)
        .with_detail(format!("{records} of its records contain {reason}."))
        .with_remedy(remedy)
}

pub(crate) fn records_host_local(records: usize, reason: &str) -> Problem {
    let title = "Some records are served only on this host.";
    problem(RECORDS_HOST_LOCAL, reason, title)
        .with_detail(format!(
            "Records that are not shared with the cluster because they contain {reason}: {records}."
        ))
        .with_remedy(
            "To share them, use ordinary host names, and addresses that other hosts can reach \
             (not loopback) in host_ip and portolan.target.",
        )
}

pub(crate) fn sensitive_name(member: &MemberId, name: &Name) -> Problem {
    let member = member.name();
    let text = name.to_string();
    let text = text.trim_end_matches('.');
    let effect = if name.is_wildcard() {
        "This wildcard sets the address of every name below a public suffix."
    } else {
        "Clients that detect their proxy automatically take its settings from this name."
    };
    let title = format!("The cluster member {member} has the sensitive name {text}.");
    problem(SENSITIVE_NAME, member, title)
        .with_zone(&text.trim_start_matches("*."))
        .with_detail(effect)
        .with_remedy(format!(
            "Remove the name on {member}, where it may come from a label of an image, or list the \
             zones that members may use in cluster_allowed_zones."
        ))
}

pub(crate) fn unprotected(ip: IpAddr) -> Problem {
    let title = "The cluster has a public address and no secret.";
    problem(UNPROTECTED, "", title)
        .with_detail(format!(
            "Other hosts in the subnet of {ip} can join and claim names."
        ))
        .with_remedy("Set the same CLUSTER_SECRET on all members, and restart them.")
}

pub(crate) fn settings_need_secret() -> Problem {
    let title = "Settings are not shared, because the cluster has no secret.";
    Problem::new(SETTINGS_NOT_SHARED, "", title)
        .with_detail("A setting applies only on the member that accepted it.")
        .with_remedy("Set the same CLUSTER_SECRET on all members, and restart them.")
}

const DNS_PORT: u16 = 53;

const MAX_NAMED_STRANGERS: usize = 8;

const RESOLVE_SEED: &str =
    "Correct the name in cluster_seeds, make it resolvable on this host, or use an address.";

const RAISE_LIMIT: &str = "Raise cluster_max_records on all members, or use fewer names. A \
                           member never shares more than 8 MiB.";

fn problem(kind: ProblemKind, subject: impl Into<String>, title: impl Into<String>) -> Problem {
    Problem::new(kind, subject, title).with_plugin(PLUGIN)
}

/// Returns the advice on what to check on a host that does not respond.
fn checks(port: u16) -> String {
    if port == DNS_PORT {
        return "use the cluster's port, which is 7946 by default, and not that of DNS".to_owned();
    }
    format!(
        "check that the server runs with cluster_enabled, and that the routes, the firewall and \
         cluster_networks let this host reach port {port} over TCP and UDP"
    )
}

fn mismatch_cause(ip: IpAddr, mismatch: &PeerMismatch) -> String {
    match mismatch {
        PeerMismatch::Secret => format!("The server at {ip} uses a different cluster secret."),
        PeerMismatch::Encryption => {
            format!("Only one of this server and the one at {ip} has a cluster secret.")
        }
        PeerMismatch::Label => {
            format!("The server at {ip} uses a different cluster_label or protocol version.")
        }
        PeerMismatch::Network => format!("The address {ip} is outside cluster_networks."),
        PeerMismatch::NotAdmitted => {
            format!("The server at {ip} has no secret, and does not admit this host's address.")
        }
        PeerMismatch::Joyride => {
            format!(
                "The server at {ip} runs Joyride, which cannot be in one cluster with Portolan."
            )
        }
    }
}

fn mismatch_remedy(mismatch: &PeerMismatch) -> String {
    let remedy = match mismatch {
        PeerMismatch::Secret | PeerMismatch::Encryption => {
            "Set the same secret (CLUSTER_SECRET or cluster_secret_file) on all members, and \
             restart those that you change. Separate clusters need different values of \
             cluster_label."
        }
        PeerMismatch::Label => {
            "Set the same cluster_label on all members, and restart those that you change."
        }
        PeerMismatch::Network => "Add the address to cluster_networks, and restart this server.",
        PeerMismatch::NotAdmitted => {
            "Set the same CLUSTER_SECRET on all hosts and restart them, or add this host to \
             cluster_seeds on that server."
        }
        PeerMismatch::Joyride => {
            "Replace Joyride on that host too. If it is meant to stay, give your Portolan servers a \
             cluster_port and a discovery_port of their own."
        }
    };
    remedy.to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_problem_names_the_first_strangers_and_counts_the_others() {
        assert_eq!(strangers_refused(&[]), None);
        let strangers: Vec<_> = (1..=200).map(|n| IpAddr::from([192, 0, 2, n])).collect();
        let detail = strangers_refused(&strangers).unwrap().detail;
        assert!(detail.contains("192.0.2.8 and 192 more."), "{detail}");
    }
}
