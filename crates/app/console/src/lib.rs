//! The user-facing descriptions of the server: the JSON types of the API, and the sentences shared
//! by the API, the command line and the web pages.
//!
//! Everything here is a pure function of its arguments. [`diagnose()`] finds the cause of an answer
//! in [`QueryFacts`], which the caller gathers.

#![forbid(unsafe_code)]

mod age;
mod chart;
mod columns;
mod diagnose;
mod facts;
mod list;
mod page;
mod phrase;
mod pools;
mod problem;
mod publish;
mod records;
mod shape;
mod signing;
mod similar;
mod special;
mod status;
mod terminal;
mod unsigned;
mod url;

pub use age::age;
pub use chart::CHART_POINTS;
pub use chart::ChartMarker;
pub use chart::ChartSample;
pub use columns::table;
pub use diagnose::Diagnosis;
pub use diagnose::diagnose;
pub use facts::BypassedLocalName;
pub use facts::CacheEntryFacts;
pub use facts::ClientResult;
pub use facts::ConfigRef;
pub use facts::DeeperName;
pub use facts::FormerOwner;
pub use facts::HiddenTypes;
pub use facts::KubernetesFailure;
pub use facts::LocalData;
pub use facts::NearMiss;
pub use facts::NearMissReason;
pub use facts::QueryFacts;
pub use facts::SigningError;
pub use facts::SigningFacts;
pub use facts::UpstreamFacts;
pub use facts::ZoneFacts;
pub use facts::ZoneState;
pub use list::ListPage;
pub use list::PageRequest;
pub use page::ChangeLine;
pub use page::HEALTHY_ICON;
pub use page::HomePageData;
pub use page::MAX_CHANGES;
pub use page::OPENAPI;
pub use page::SCRIPT;
pub use page::STYLE;
pub use page::UNHEALTHY_ICON;
pub use page::UpstreamLine;
pub use page::explain_page;
pub use page::home_page;
pub use page::records_page;
pub use phrase::count;
pub use pools::PoolHostItem;
pub use pools::PoolItem;
pub use pools::PoolTargetItem;
pub use pools::show_pools;
pub use problem::ProblemItem;
pub use publish::PublishFailure;
pub use publish::PublishState;
pub use publish::PublisherZoneStatus;
pub use records::RecordFilter;
pub use records::RecordPageBuilder;
pub use shape::ExplainedQuery;
pub use shape::Explanation;
pub use shape::ExplanationStep;
pub use shape::NameChangeItem;
pub use shape::PublicationItem;
pub use shape::RecordItem;
pub use shape::RecordOwner;
pub use shape::SecondaryCause;
pub use shape::SourceItem;
pub use shape::TopName;
pub use shape::UpstreamItem;
pub use similar::SimilarNames;
pub use status::ServerStatus;
pub use status::StatusOverview;
pub use terminal::show_explanation;
pub use terminal::show_records;
pub use terminal::show_status;
pub use url::escaped;
pub use url::unescaped;
