//! The problems of a cluster. Unless one is about a node, its subject is the first URL, by which `explain` finds it.

use portolan_problems::{Problem, ProblemKind, ProblemReporter};

use crate::api::ApiError;
use crate::cluster::{Cluster, NodeAbsence};
use crate::directive::PLUGIN;
use crate::replies::ClusterStatus;

const AWAY: ProblemKind = ProblemKind::warning("proxmox_away");
const UNTRUSTED: ProblemKind = ProblemKind::warning("proxmox_untrusted");
const TOKEN_REFUSED: ProblemKind = ProblemKind::warning("proxmox_token_refused");
const FORBIDDEN: ProblemKind = ProblemKind::warning("proxmox_forbidden");
const NO_QUORUM: ProblemKind = ProblemKind::warning("proxmox_no_quorum");

/// This is no alarm, because people switch nodes off to save power.
const NODE_AWAY: ProblemKind = ProblemKind::info("proxmox_node_away");

const NAMES_STAY: &str = "Any names that are known stay, and changes are not seen.";

/// Describes that no server gives a list. `url` is that of the server with this `error`.
pub(crate) fn outage(group: &str, url: &str, error: &ApiError) -> Problem {
    let problem = match error {
        ApiError::Untrusted(certificate) => {
            let fault = certificate.fault.as_ref().map_or_default(|fault| format!(" Error: {fault}."));
            let detail = format!(
                "Its fingerprint is {}.{fault} The token has not been sent. {NAMES_STAY}",
                certificate.fingerprint
            );
            Problem::new(UNTRUSTED, group, format!("The certificate of Proxmox at {url} is not trusted."))
                .with_detail(detail)
                .with_remedy(
                    "If the node shows that fingerprint under System, Certificates, write it into \
                     PROXMOX_FINGERPRINT, or into \"fingerprint\" in the Corefile.",
                )
        }
        ApiError::TokenRefused => Problem::new(TOKEN_REFUSED, group, format!("Proxmox at {url} refuses the token."))
            .with_detail(format!("It is mistyped, has expired or has been removed. {NAMES_STAY}"))
            .with_remedy(
                "Check it under Datacenter, Permissions, API Tokens. If you make a new one, write that into \
                 PROXMOX_TOKEN, or into the token's file.",
            ),
        ApiError::Forbidden => Problem::new(FORBIDDEN, group, format!("The token may not see the guests at {url}."))
            .with_detail(NAMES_STAY)
            .with_remedy(
                "Give its user the right VM.Audit on the path /vms. A token with privilege separation needs that \
                 right itself too.",
            ),
        _ => Problem::new(AWAY, group, format!("Proxmox at {url} does not list its guests."))
            .with_detail(format!("{NAMES_STAY} Error: {error}."))
            .with_remedy(format!(
                "Check that the node is running, and that this host can open {url}. In a cluster, add the URL of a \
                 second node."
            )),
    };
    problem.with_plugin(PLUGIN)
}

/// Raises the problems of the nodes about which nothing is known, and clears the others.
pub(crate) fn report_nodes(reporter: &ProblemReporter, group: &str, cluster: &Cluster) {
    let lacks_quorum = ClusterStatus::denies_quorum(cluster.status.as_ref());
    reporter.replace(
        FORBIDDEN,
        cluster.status.is_none().then(|| nodes_forbidden(group)),
    );
    reporter.replace(NO_QUORUM, lacks_quorum.then(|| no_quorum(group)));
    let away = cluster
        .nodes
        .keys()
        .filter_map(|node| node_away(node, cluster.absence_of(node)?));
    reporter.replace(NODE_AWAY, away);
}

/// Clears the problems of the nodes, which an outage replaces.
pub(crate) fn clear_nodes(reporter: &ProblemReporter) {
    for kind in [FORBIDDEN, NO_QUORUM, NODE_AWAY] {
        reporter.replace(kind, []);
    }
}

fn nodes_forbidden(group: &str) -> Problem {
    Problem::new(
        FORBIDDEN,
        group,
        format!("The token may not see the nodes at {group}."),
    )
    .with_detail("They get no names, or keep their last ones. The guests are not affected.")
    .with_remedy("Give its user the right Sys.Audit on the path /.")
    .with_plugin(PLUGIN)
}

fn no_quorum(group: &str) -> Problem {
    Problem::new(NO_QUORUM, group, format!("The Proxmox cluster at {group} has no quorum."))
        .with_detail("Only the guests of the node that responds are followed. The others keep their last known names.")
        .with_remedy("Start the missing nodes, or repair their network. On a node, pvecm status shows the votes.")
        .with_plugin(PLUGIN)
}

fn node_away(node: &str, absence: NodeAbsence) -> Option<Problem> {
    let title = match absence {
        NodeAbsence::Offline => format!("The Proxmox node {node} is offline."),
        NodeAbsence::Unreachable => format!("The Proxmox node {node} does not respond."),
        NodeAbsence::NoQuorum => return None,
    };
    let problem = Problem::new(NODE_AWAY, node, title)
        .with_detail("It and its guests keep their last known names.")
        .with_remedy(format!(
            "Check {node} and its network. If it is gone for good, remove it from the cluster."
        ));
    Some(problem.with_plugin(PLUGIN))
}
