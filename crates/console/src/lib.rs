//! What people are told about the server: the shapes of the API, and the sentences that
//! the API, the command line and the page have in common.
//!
//! Everything here is a pure function of what it is given. [`judge()`] finds the cause of an
//! answer among [`Facts`]; who gathers them is not known here.

#![forbid(unsafe_code)]

mod age;
mod chart;
mod close;
mod columns;
mod facts;
mod judge;
mod list;
mod page;
mod phrase;
mod pools;
mod problem;
mod publish;
mod records;
mod shape;
mod signing;
mod special;
mod status;
mod terminal;
mod unsigned;

pub use age::age;
pub use chart::POINTS;
pub use chart::Port;
pub use chart::Sample;
pub use close::CloseNames;
pub use columns::table;
pub use facts::Bypassed;
pub use facts::DeeperName;
pub use facts::Facts;
pub use facts::Gone;
pub use facts::Heard;
pub use facts::HiddenTypes;
pub use facts::Kept;
pub use facts::Known;
pub use facts::KubernetesTrouble;
pub use facts::SigningFacts;
pub use facts::SigningFault;
pub use facts::Suspect;
pub use facts::Suspicion;
pub use facts::Told;
pub use facts::Upstream;
pub use facts::ZoneFacts;
pub use facts::ZoneState;
pub use judge::Finding;
pub use judge::judge;
pub use list::List;
pub use list::Part;
pub use page::ChangeLine;
pub use page::Home;
pub use page::MAX_CHANGES;
pub use page::OPENAPI;
pub use page::SCRIPT;
pub use page::STYLE;
pub use page::UNWELL;
pub use page::UpstreamLine;
pub use page::WELL;
pub use page::explain_page;
pub use page::home_page;
pub use page::records_page;
pub use phrase::count;
pub use pools::HostItem;
pub use pools::PoolItem;
pub use pools::TargetItem;
pub use pools::show_pools;
pub use problem::Problem;
pub use publish::Fate;
pub use publish::PublishFailure;
pub use publish::Publishing;
pub use records::Filter;
pub use records::Records;
pub use shape::Change;
pub use shape::Explanation;
pub use shape::Near;
pub use shape::Owner;
pub use shape::Publication;
pub use shape::Question;
pub use shape::Row;
pub use shape::SourceItem;
pub use shape::Step;
pub use shape::UpstreamItem;
pub use status::Overview;
pub use status::Status;
pub use terminal::show_explanation;
pub use terminal::show_records;
pub use terminal::show_status;
