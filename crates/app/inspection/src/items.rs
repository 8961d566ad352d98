//! The values that several jobs return. Programs read them as JSON, so fields are only ever added.

mod cause;
pub mod kinds;
mod phrases;
pub mod problem;
mod words;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use self::cause::AnswerCause;
use self::problem::ServerProblemItem;
pub use self::words::{
    AddressOriginWord, ClientNameOrigin, ExplanationStepResult, NameChangeKind, PoolTargetState,
    PublicationState, RecordState, ServerState, ServiceState, UnservedRecordReason,
};

/// The explanation of a query's answer, as returned by the API and `portolan explain`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Explanation")]
pub struct QueryExplanation {
    /// The query that is explained.
    pub question: ExplainedQuery,
    /// The response code; `None` if there is no response or it is not known yet.
    pub rcode: Option<String>,
    /// The answer records in zone file notation.
    pub records: Vec<String>,
    /// Whether the answer depends on upstreams that have not been queried.
    pub pending: bool,
    /// Whether the explanation is only about blocking, and has no response code, records and steps.
    /// That is so without a login or a token, once a password is set.
    #[serde(default)]
    pub partial: bool,
    /// The stable, machine-readable identifier of the main reason for the answer, such as
    /// `stopped`.
    #[schemars(with = "String")]
    pub cause: AnswerCause,
    /// The one-sentence headline of the explanation.
    pub title: String,
    /// The detailed explanation that is shown after the headline in `title`.
    pub text: String,
    /// The suggested fix, if any.
    pub remedy: Option<String>,
    /// Secondary causes and similar names.
    pub near: Vec<SecondaryAnswerCause>,
    /// The effect that each directive of the server block had on the query, in execution order.
    pub steps: Vec<ExplanationStep>,
    /// The publishing state of the queried name for each `publish` directive, which writes names to
    /// an external DNS server.
    pub publications: Vec<NamePublishExplanation>,
    /// The current problems that can affect the answer.
    pub problems: Vec<ServerProblemItem>,
    /// The rule that blocks or allows the query; `None` if no rule or pause affects it.
    pub blocking: Option<BlockingDetails>,
}

/// The rule of a `blocklist` directive that decides about a query, or that a pause suspends.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Blocking")]
pub struct BlockingDetails {
    /// The name of the list; `None` if the rule is not from a list.
    pub list: Option<String>,
    /// The number of the rule's line in the list.
    pub line: Option<usize>,
    /// The text of that line.
    pub rule: Option<String>,
    /// The CNAME target or the address that the rule matches instead of the queried name.
    pub target: Option<String>,
    /// The name for which an allow rule would lift the block; `None` if there is no such block.
    pub allow_name: Option<String>,
    /// The client for an allow rule that applies only to the simulated one: its trusted name, MAC
    /// address or address. Readers without rights always get the address.
    pub allow_client: Option<String>,
    /// What a page with buttons shows in place of the remedy's commands. It may be empty.
    #[serde(skip)]
    pub page_remedy: Option<String>,
}

/// The description of a name's state at one publisher, for the output of `portolan explain`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Publication")]
pub struct NamePublishExplanation {
    /// The name of the publisher.
    pub publisher: String,
    /// The identifier of the state, such as `published`.
    #[schemars(with = "String")]
    pub state: PublicationState,
    /// A sentence that describes the state.
    pub text: String,
    /// The suggested fix, if any.
    pub remedy: Option<String>,
}

/// The query that an explanation is about.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct ExplainedQuery {
    /// The queried name.
    pub name: String,
    /// The queried type.
    #[serde(rename = "type")]
    pub rtype: String,
    /// The simulated client address, or the client's name if its address is not known.
    pub client: String,
    /// The listener that receives the query.
    pub to: String,
}

/// A secondary cause or a hint in an explanation, such as a similar name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Near")]
pub struct SecondaryAnswerCause {
    /// The stable identifier of the cause.
    #[schemars(with = "String")]
    pub cause: AnswerCause,
    /// A sentence that describes the cause, or the similar name.
    pub text: String,
    /// The suggested fix, if any.
    pub remedy: Option<String>,
}

impl SecondaryAnswerCause {
    /// Returns the text of the note, with the remedy if no main cause would give it.
    pub fn note(&self) -> String {
        match &self.remedy {
            Some(remedy) if self.cause == AnswerCause::LeftOut => format!("{} {remedy}", self.text),
            _ => self.text.clone(),
        }
    }
}

/// The result of one directive in the explanation of a query.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Step")]
pub struct ExplanationStep {
    /// The name of the directive.
    pub step: String,
    /// The effect of the directive on the query: `answers`, `passes`, `decides`, `skipped` or
    /// `not_reached`.
    #[schemars(extend("enum" = ["answers", "passes", "decides", "skipped", "not_reached"]))]
    #[schemars(with = "String")]
    pub result: ExplanationStepResult,
    /// A human-readable description of what the directive did with the query.
    pub text: String,
    /// The file and line of the directive.
    pub written: Option<String>,
    /// The directive's records for the name.
    pub rows: Vec<RecordItem>,
}

/// One record with its source and state, as listed in the API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Row")]
pub struct RecordItem {
    /// The record's name.
    pub name: String,
    /// The record type.
    #[serde(rename = "type")]
    pub rtype: String,
    /// The record's data in presentation format.
    pub value: String,
    /// The TTL in seconds.
    pub ttl: u32,
    /// The directive that provides the record.
    pub stage: String,
    /// Whether queries are answered with the record: `served` if so, otherwise `hidden`.
    #[schemars(extend("enum" = ["served", "hidden"]))]
    #[schemars(with = "String")]
    pub state: RecordState,
    /// The identifier of the reason why the record is hidden, if it is.
    #[schemars(with = "Option<String>")]
    pub reason: Option<UnservedRecordReason>,
    /// The source of the record.
    pub owner: RecordProvenance,
}

/// The source of a record, such as a container, a line of a file or a zone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Owner")]
pub struct RecordProvenance {
    /// The kind of source.
    #[schemars(extend("enum" = kinds::owner_words()))]
    pub kind: String,
    /// The name of the source, such as a container or a zone. For the kind `other`, its description.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The first characters of the source's ID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// The path of the file, or for a zone the location of its directive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// The host that the container or file is on, or the cluster of the object.
    pub host: String,
    /// Whether `host` is the host of this server.
    pub here: bool,
    /// The container label that defines the record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
    /// The number of the line that defines the record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub line: Option<usize>,
    /// The Traefik router that defines the record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub router: Option<String>,
    /// The author of the last change to a dynamic record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub author: Option<String>,
    /// The machine on which the source runs, if that is not `host`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub place: Option<String>,
    /// The URL of the page that describes or manages the source. Only authorized requests for records and
    /// explanations receive it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub link: Option<String>,
    /// Where the addresses of a machine were found: in its own report, in the neighbor table or in its configuration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("enum" = ["reported", "neighbor", "configured"]))]
    #[schemars(with = "String")]
    pub address_origin: Option<AddressOriginWord>,
}

/// The addition or removal of a name, as listed in the API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Change")]
pub struct NameChangeItem {
    /// A number that increases with each change.
    pub id: u64,
    /// The time of the change, in UTC.
    pub time: String,
    /// The kind of change: `came` if the name was added, `went` if it was removed.
    #[schemars(extend("enum" = ["came", "went"]))]
    #[schemars(with = "String")]
    pub change: NameChangeKind,
    /// The name that was added or removed.
    pub name: String,
    /// The source that provides or provided the name.
    pub owner: RecordProvenance,
}

/// An upstream server and its health, as listed in the API.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Upstream")]
pub struct UpstreamItem {
    /// Address and port.
    pub address: String,
    /// The protocol used to query it: `udp`, `tls` or `https`.
    #[schemars(extend("enum" = ["udp", "tls", "https"]))]
    pub via: String,
    /// Whether it is asked only while the other upstreams of its directive are out of service.
    #[serde(default)]
    pub backup: bool,
    /// The first zones whose names it gets, if it does not get all public names.
    #[serde(default)]
    pub zones: Vec<String>,
    /// The file and line of the first `forward` directive that uses the upstream.
    pub written: Option<String>,
    /// The upstream's health: `good`, `suspect`, `failing` or `down`.
    #[schemars(extend("enum" = ["good", "suspect", "failing", "down"]))]
    pub state: String,
    /// The round-trip time in milliseconds; `None` if the upstream has not been queried.
    pub round_trip_ms: Option<f64>,
    /// The number of queries sent to the upstream.
    pub queries: u64,
    /// The number of failed queries and probes.
    pub failures: u64,
    /// A description of the most recent failure.
    pub last_failure: Option<String>,
}

/// A source of names, such as a Docker engine, a file or the configuration, as listed in the API.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Source")]
pub struct RecordSourceItem {
    /// The kind of source.
    #[schemars(extend("enum" = kinds::group_words()))]
    pub kind: String,
    /// URL of the engine, path of the file, or name of the zone.
    pub name: String,
    /// The source's state: `connected` or `away` (unreachable) for a Docker engine, `read` for a
    /// file, and `read` or `away` (unavailable) for a zone.
    #[schemars(extend("enum" = ["connected", "away", "read"]))]
    pub state: String,
    /// The number of names that the source provides.
    pub names: usize,
    /// The time at which the source entered its state, in UTC, if known.
    pub since: Option<String>,
    /// The source's current error, if any.
    pub problem: Option<String>,
}

/// A frequently queried name and its count.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopQueriedName {
    /// The queried name.
    pub name: String,
    /// The number of sampled queries for the name. Not every query is sampled.
    pub count: u64,
}
