//! What is known about a question when somebody wants to know why.

use std::time::Duration;

use crate::RecordOwner;
use crate::phrase::capitalize;

/// What is known about a question, and about those who may have had a say in it. Names have
/// no final dot.
#[derive(Clone, Debug, Default)]
pub struct QueryFacts {
    /// The name.
    pub name: String,
    /// The type.
    pub rtype: String,
    /// Who asks.
    pub client: String,
    /// The zone of the server block that is asked; none if there is no block for the name.
    pub block: Option<ConfigRef>,
    /// The directive that decides, if one does.
    pub decider: Option<ConfigRef>,
    /// The other directives that would let the name not pass either.
    pub further_deciders: Vec<ConfigRef>,
    /// Whether the server block has no `forward`.
    pub lacks_forward: bool,
    /// What the client gets.
    pub result: ClientResult,
    /// What this server knows of the name.
    pub known: LocalData,
    /// The names that aliases lead to.
    pub aliases: Vec<String>,
    /// Who says what is answered.
    pub owners: Vec<RecordOwner>,
    /// Who says something else that is not heard, and which directive comes before.
    pub shadowed: Option<(RecordOwner, String)>,
    /// The zone that answers, if one does.
    pub zone: Option<ZoneFacts>,
    /// Who says something that the zone does not take.
    pub hidden_by_zone: Option<RecordOwner>,
    /// The wildcard that the name is answered by.
    pub wildcard: Option<String>,
    /// For how long the only owner is still heard, which has stopped.
    pub lingers: Option<Duration>,
    /// Owners that have lost the addresses that are answered, and for how long those are kept.
    pub held: Vec<(RecordOwner, Duration)>,
    /// Who almost has the name, the likeliest first.
    pub near_misses: Vec<NearMiss>,
    /// Where the name may stand without being read, in sentences.
    pub unread: Vec<String>,
    /// Who had the name.
    pub former_owner: Option<FormerOwner>,
    /// For how long the engine has been away whose containers may have such names.
    pub docker_away: Option<Duration>,
    /// Why a Kubernetes cluster that may have the name is not followed.
    pub kubernetes: Option<KubernetesFailure>,
    /// Whether the name fails because the first lists of a Kubernetes cluster are awaited.
    pub awaits_kubernetes: bool,
    /// Names that may have been meant, and whether a slip of the finger is between.
    pub similar: Vec<(String, bool)>,
    /// Whether the client may not use the upstreams.
    pub is_refused: bool,
    /// Whether the name is one that upstreams have nothing to say about.
    pub is_special: bool,
    /// The answer of the cache.
    pub cached: Option<CacheEntryFacts>,
    /// Whom `forward` would ask, in order.
    pub upstreams: Vec<UpstreamFacts>,
    /// Where `forward` is written that is there for the name.
    pub forward: Option<String>,
    /// Why this server failed the query itself after it was forwarded.
    pub forward_failure: Option<String>,
    /// The setting that keeps queries for MX, TXT and similar types of the name from upstreams.
    pub hidden_types: Option<HiddenTypes>,
    /// A local name that the upstream's answer leads to, and has other records for.
    pub bypassed: Option<BypassedLocalName>,
    /// The name in the zone that makes the zone deny the query.
    pub deeper_name: Option<DeeperName>,
}

/// A directive that answers for all types of its names, although it only has addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HiddenTypes {
    /// The properties that it needs to pass other types on. Empty if it cannot do that.
    pub missing: Vec<&'static str>,
}

/// A local name in the CNAME chain of a forwarded answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BypassedLocalName {
    /// The name.
    pub name: String,
    /// The values that a query for the name itself gets.
    pub values: Vec<String>,
}

/// A name in a zone whose existence changes the answer for another (RFC 4592 §2.2).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeeperName {
    /// The name that has records.
    pub name: String,
    /// The wildcard that would answer otherwise.
    pub wildcard: Option<String>,
}

/// Why the objects of a Kubernetes cluster are not followed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KubernetesFailure {
    /// The cluster.
    pub cluster: String,
    /// The kind that may not be listed; none if the API server is away.
    pub forbidden: Option<&'static str>,
    /// What may help with the error, or the rule that is missing.
    pub detail: String,
}

/// A part of the configuration, and where it is written.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ConfigRef {
    /// A directive, or the zone of a server block.
    pub name: String,
    /// File and line.
    pub written: Option<String>,
}

/// A zone, and how it stands to a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ZoneFacts {
    /// Its name.
    pub apex: String,
    /// The directive that it is of.
    pub directive: ConfigRef,
    /// How it stands to the name.
    pub state: ZoneState,
    /// How it is signed, if it is signed here.
    pub signing: Option<SigningFacts>,
    /// Whether it has the name with its own name appended once more.
    pub has_doubled_name: bool,
    /// How many records it has.
    pub records: usize,
    /// Why its file is not taken as it is now.
    pub file_error: Option<String>,
}

/// How a zone is signed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SigningFacts {
    /// The tags of the keys that sign.
    pub keys: Vec<u16>,
    /// Whether its denials are compact.
    pub is_compact: bool,
    /// Why it cannot be signed now.
    pub error: Option<SigningError>,
}

/// Why a zone cannot be signed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SigningError {
    /// The times of all keys lie ahead, or behind.
    NoActiveKey {
        /// A clause that names one key and its state.
        cause: String,
        /// A sentence that says how to make that key sign.
        remedy: String,
    },
    /// The clock is earlier than the build.
    Clock,
}

/// How a zone stands to a name in it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ZoneState {
    /// It answers, and takes names of other directives.
    Open,
    /// It was signed elsewhere, and takes no other names.
    Signed,
    /// Other servers have the name, from this zone cut on.
    Delegated(String),
    /// It was never read or transferred.
    NotLoaded,
    /// No primary has confirmed it for too long.
    Expired,
}

/// What a client gets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum ClientResult {
    /// Nothing at all.
    #[default]
    NoResponse,
    /// A response.
    Response {
        /// Its code.
        code: String,
        /// The values of the records asked for.
        values: Vec<String>,
    },
    /// What upstreams say.
    Upstreams,
}

/// What this server knows of a name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum LocalData {
    /// Nothing.
    #[default]
    Nothing,
    /// What was asked for.
    Records,
    /// Records of these types, and none of the one asked for.
    OtherTypes(Vec<String>),
    /// That it is an alias of itself.
    Loop,
}

/// Somebody who almost has a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NearMiss {
    /// Who.
    pub owner: RecordOwner,
    /// Why not.
    pub why: NearMissReason,
}

/// Why somebody has a name almost, the likeliest reason first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum NearMissReason {
    /// The container does not run.
    Stopped,
    /// The container is not healthy.
    Unhealthy,
    /// The name is in a label that is not read.
    WrongLabel {
        /// The label.
        label: String,
        /// One that is.
        right: String,
    },
    /// The name is in a label for publishers, which changes no answer here.
    OnlyPublished {
        /// A label that does.
        right: String,
    },
    /// Something that is no name stands for it.
    BadName {
        /// What stands there.
        text: String,
    },
    /// The name is in a rule for Traefik, and rules are not read.
    RuleNotRead {
        /// Where `docker-cluster` is written.
        written: String,
    },
    /// `only` does not select the container.
    NotSelected {
        /// Where `docker-cluster` is written.
        written: String,
        /// The labels that `only` looks at.
        labels: Vec<String>,
    },
    /// The line cannot be read.
    BadLine {
        /// Why not.
        error: String,
    },
    /// There is no address for the name.
    NoAddress,
    /// The owner is known in another server block.
    OtherBlock(ConfigRef),
    /// Another reason, such as why an object of Kubernetes is left out.
    LeftOut {
        /// The cause, in one word.
        cause: &'static str,
        /// Why, as a clause.
        why: String,
        /// What can be done about it.
        remedy: &'static str,
    },
}

/// Somebody who had a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FormerOwner {
    /// Who.
    pub owner: RecordOwner,
    /// How long ago.
    pub ago: Duration,
    /// Whether the member of the cluster is away that the owner is at.
    pub is_member_away: bool,
}

/// An answer of the cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CacheEntryFacts {
    /// For how many seconds it is kept; none if its time is up.
    pub remaining: Option<u32>,
    /// Whether it is that no upstream answered.
    pub is_failure: bool,
}

/// An upstream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpstreamFacts {
    /// Address and port.
    pub address: String,
    /// What it does instead of answering, if it fails.
    pub failure: Option<String>,
}

// === impl Suspicion ===

impl NearMissReason {
    /// Whether a container has the name where names are read. Then it was meant to have it.
    pub fn is_in_read_label(&self) -> bool {
        matches!(
            self,
            Self::Stopped
                | Self::Unhealthy
                | Self::BadName { .. }
                | Self::NotSelected { .. }
                | Self::NoAddress
                | Self::OtherBlock(_)
        )
    }
}

// === impl KubernetesTrouble ===

impl KubernetesFailure {
    /// The cause, a sentence and a remedy.
    pub(crate) fn describe(&self) -> (&'static str, String, String) {
        let Self {
            cluster,
            forbidden,
            detail,
        } = self;
        match forbidden {
            Some(kind) => (
                "kubernetes_forbidden",
                format!("Kubernetes ({cluster}) forbids listing {kind}."),
                format!("Add to the ClusterRole: {detail}"),
            ),
            None => (
                "kubernetes_away",
                format!("Kubernetes ({cluster}) is unreachable."),
                format!("{:.280}.", capitalize(detail)),
            ),
        }
    }
}

// === impl Told ===

impl ConfigRef {
    /// The name, and in brackets where it is written.
    pub(crate) fn phrase(&self) -> String {
        match &self.written {
            Some(written) => format!("{} ({written})", self.name),
            None => self.name.clone(),
        }
    }
}

// === impl ZoneFacts ===

impl ZoneFacts {
    /// The zone within a sentence.
    pub(crate) fn phrase(&self) -> String {
        ConfigRef {
            name: format!("the zone {}", self.apex),
            ..self.directive.clone()
        }
        .phrase()
    }

    /// What to do if it is not there.
    pub(crate) fn remedy(&self) -> &'static str {
        match &*self.directive.name {
            "secondary" => {
                "Check that the primary is running and allows zone transfers to this host."
            }
            _ => "See the log for the error in the zone file.",
        }
    }
}

// === impl ZoneState ===

impl ZoneState {
    /// What is wrong with a zone that is not there.
    pub fn unavailable_reason(&self) -> Option<&'static str> {
        match self {
            Self::NotLoaded => Some("is not loaded"),
            Self::Expired => Some("has expired"),
            Self::Open | Self::Signed | Self::Delegated(_) => None,
        }
    }
}
