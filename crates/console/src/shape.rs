//! The shapes of the API. Fields are only ever added.

use serde::Deserialize;
use serde::Serialize;

/// Why a name answers what it answers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Explanation {
    /// What was asked.
    pub question: ExplainedQuery,
    /// Code of the response; none if there is no response, or nobody knows it yet.
    pub rcode: Option<String>,
    /// Records of the answer, as a zone file has them.
    pub records: Vec<String>,
    /// Whether upstreams have to be asked first.
    pub pending: bool,
    /// Why, in one word.
    pub cause: String,
    /// The first sentence.
    pub title: String,
    /// The sentences that follow.
    pub text: String,
    /// What can be done about it.
    pub remedy: Option<String>,
    /// What else came close.
    pub near: Vec<SecondaryCause>,
    /// What each directive has to say.
    pub steps: Vec<ExplanationStep>,
    /// What each publisher makes of the name.
    #[serde(default)]
    pub publications: Vec<PublicationItem>,
    /// The current problems that can affect the answer.
    #[serde(default)]
    pub problems: Vec<crate::ProblemItem>,
}

/// Whether a publisher tells another server of a name, and why not.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PublicationItem {
    /// The publisher.
    pub publisher: String,
    /// What becomes of the name, in a word.
    pub state: String,
    /// The same in a sentence.
    pub text: String,
    /// What can be done about it.
    pub remedy: Option<String>,
}

/// A question.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExplainedQuery {
    /// The name.
    pub name: String,
    /// The type.
    #[serde(rename = "type")]
    pub rtype: String,
    /// Who asks.
    pub client: String,
    /// The listener that is asked.
    pub to: String,
}

/// Something that came close to being the cause.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecondaryCause {
    /// What kind of cause it would be.
    pub cause: String,
    /// What there is to say of it: a sentence, or a name that may have been meant.
    pub text: String,
    /// What can be done about it.
    pub remedy: Option<String>,
}

/// What one directive says to a question.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExplanationStep {
    /// The directive.
    pub step: String,
    /// `answers`, `passes`, `decides`, `skipped` or `not_reached`.
    pub result: String,
    /// What there is to say about that.
    pub text: String,
    /// Where the directive is written.
    pub written: Option<String>,
    /// What it has of the name.
    pub rows: Vec<RecordItem>,
}

/// One record, and who says so.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordItem {
    /// The name.
    pub name: String,
    /// Its type.
    #[serde(rename = "type")]
    pub rtype: String,
    /// Its value.
    pub value: String,
    /// Its TTL in seconds.
    pub ttl: u32,
    /// The directive that has it.
    pub stage: String,
    /// `served` or `hidden`.
    pub state: String,
    /// Why it is hidden.
    pub reason: Option<String>,
    /// Who says so.
    pub owner: RecordOwner,
}

/// Who says something.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordOwner {
    /// `container`, `service`, `hosts`, `traefik`, `pool`, `kubernetes`, `zone` or `config`.
    pub kind: String,
    /// Name of the container, the service, the pool, the object or the zone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Beginning of its id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// The file; of a zone, the place of its directive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// The host that the container or file is on, or the cluster of the object.
    pub host: String,
    /// Whether that is the host of this server.
    pub here: bool,
    /// The label that says so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
    /// The line that says so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub line: Option<usize>,
    /// The router that says so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub router: Option<String>,
}

/// A name that came or went.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NameChangeItem {
    /// Rises with each change.
    pub id: u64,
    /// When, in UTC.
    pub time: String,
    /// `came` or `went`.
    pub change: String,
    /// The name.
    pub name: String,
    /// Who says so, or did.
    pub owner: RecordOwner,
}

/// A server that queries are forwarded to.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct UpstreamItem {
    /// Address and port.
    pub address: String,
    /// How it is asked: `udp`, `tls` or `https`.
    pub via: String,
    /// Where its `forward` directive is written, the first of several.
    pub written: Option<String>,
    /// `good`, `suspect`, `failing` or `down`.
    pub state: String,
    /// Milliseconds that it takes to answer; none if it has not been asked.
    pub round_trip_ms: Option<f64>,
    /// How many queries were sent to it.
    pub queries: u64,
    /// How many queries and probes have failed.
    pub failures: u64,
    /// What it did instead of answering, the last time that it did not.
    pub last_failure: Option<String>,
}

/// Where names come from: an engine, a file, the configuration.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SourceItem {
    /// `docker`, `hosts`, `traefik`, `kubernetes`, `config` or `zone`.
    pub kind: String,
    /// URL of the engine, path of the file, or name of the zone.
    pub name: String,
    /// `connected` or `away` for an engine, `read` for a file, `read` or `away` for a zone.
    pub state: String,
    /// How many names it has.
    pub names: usize,
    /// Since when that is its state, in UTC, if that is known.
    pub since: Option<String>,
    /// What is wrong with it.
    pub problem: Option<String>,
}
