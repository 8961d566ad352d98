//! Who has a name, or almost, and how.

use std::sync::Arc;

use crate::model::WorkloadKind;

/// A container or service that has a name, or almost.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContainerMatch {
    /// Which of the two it is.
    pub kind: WorkloadKind,
    /// Its id.
    pub id: Arc<str>,
    /// Its name.
    pub container: String,
    /// How it has the name.
    pub reason: MatchReason,
    /// What is wrong with its labels, if it runs and asks in vain that the name is published.
    pub unpublished: Option<String>,
}

/// How a container has a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MatchReason {
    /// It runs and has the name in this label; none if a pattern or another tool's words
    /// made it.
    Served(Option<String>),
    /// It has the name, and does not run.
    Stopped,
    /// It has the name, and is not healthy.
    Unhealthy,
    /// It has the name in a label that is not read. The other one is.
    WrongLabel(String, String),
    /// A text stands for the name that is none.
    BadName(String),
    /// It has the name in a rule for Traefik, and rules are not read.
    RuleNotRead,
    /// It would have the name if `only`, which looks at these labels, selected it.
    NotSelected(Vec<String>),
    /// It asks for the name, or for a wildcard that covers it, and is not allowed to have it.
    NotAllowed {
        /// The cause, as a clause that names what is left out.
        why: String,
        /// What to do about it.
        remedy: &'static str,
    },
    /// It has the name, and there is no address for it.
    NoAddress,
    /// Nobody has the name; this is nginx-proxy, whose variables are not read.
    VariablesNotRead,
    /// Nobody has the name; this is a task of a swarm whose services are not read.
    ServicesNotRead,
}
