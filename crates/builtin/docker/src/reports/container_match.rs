//! The result of searching containers and services for a name.

use std::net::IpAddr;
use std::sync::Arc;

use portolan_proto::Name;
use portolan_sites::LeftOutReason;

use crate::facts::WorkloadKind;

/// A container or service that has a given DNS name, or would have it but for a problem such as a
/// wrong label.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContainerNameMatch {
    /// Whether this is a container or a service.
    pub kind: WorkloadKind,
    /// The container or service ID.
    pub id: Arc<str>,
    /// The container or service name.
    pub container: String,
    /// The reason why the DNS name is or is not served.
    pub reason: ContainerMatchReason,
    /// The errors in the running container's labels that keep the name from being published to
    /// external DNS servers, if any.
    pub unpublished: Option<String>,
    /// A clause about the labels and variables that are ignored because they are the image's, if any.
    pub inherited: Option<String>,
    /// The macvlan or ipvlan network of a container that has the name, and its address there, unless
    /// a label says what the name points to.
    pub lan_address: Option<(String, IpAddr)>,
}

/// The reason why a container does or does not serve a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ContainerMatchReason {
    /// The container runs and has the name in this label. `None` means that the name comes from a
    /// pattern or another tool's labels.
    Served(Option<String>),
    /// The container has the name but is not running.
    Stopped,
    /// The container has the name but is not healthy.
    Unhealthy,
    /// The container has the name, but the engine has not reported its health or its address.
    Pending,
    /// A label or variable has the name, but the engine has not said whether it is the image's.
    AwaitsImage,
    /// The name is in a container label that this server does not read (first field). The second
    /// field is the most similar label that it does read.
    WrongLabel(String, String),
    /// A label contains this invalid form of the name, such as a URL.
    BadName(String),
    /// The name is in a Traefik rule, but reading rules is not enabled.
    RuleNotRead,
    /// The name is in a label of Caddy, but reading those is not enabled.
    SiteNotRead,
    /// The container would have the name if the `only` selectors, which use these labels, matched
    /// it.
    NotSelected(Vec<String>),
    /// The container requests the name, or a wildcard that covers it, but the name is sensitive, is
    /// outside the allowed zones, or comes from the image.
    NotAllowed {
        /// The cause, as a clause that says which name is not served and why.
        why: String,
        /// The advice on how to fix the problem.
        remedy: &'static str,
    },
    /// The name is that of a site in a reverse proxy's label, or below its wildcard, but a rule leaves the site out.
    LeftOut {
        /// The name of the site.
        site: Name,
        /// The rule that leaves it out.
        reason: LeftOutReason,
        /// The key of a label whose names are served in any case.
        label: Option<String>,
    },
    /// The container has the name, but there is no address to point to.
    NoAddress,
    /// No container has the name. This one's own name is its first label.
    SameContainerName,
    /// No container has the name. This one is nginx-proxy, but reading its variables is not
    /// enabled.
    VariablesNotRead,
    /// No container has the name. This one is a Swarm task, but Swarm services are not read.
    ServicesNotRead,
}
