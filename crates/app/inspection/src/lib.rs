//! Reads the running server, and returns typed values that know nothing of HTTP or HTML.
//!
//! Each job is a struct with a [`ServerView`] and the plugins that add to it. Apart from the traffic
//! history nothing is precomputed. A module depends only on those below it:
//!
//! | Module | Contents |
//! |---|---|
//! | `explain` | How a query is answered and why: facts, diagnosis and steps |
//! | `status` | The summary, problems, traffic, sources, upstreams and pools |
//! | `containers` | The containers of all hosts, from their records and their engines |
//! | `records` | The list of records, their owners, and why some are not served |
//! | `sources` | The state of Kubernetes clusters and zones |
//! | `clients` | The clients and devices |
//! | `view`, `upstreams`, `active` | The handles of the server, the upstreams in its settings, and its active configuration |
//! | `items`, `list` | The values that several jobs return, and pages of them |
//! | `text`, `scan` | Helpers for sentences, and for work that reads all records |

#![forbid(unsafe_code)]

pub mod active;
pub mod clients;
pub mod containers;
pub mod explain;
pub mod items;
pub mod list;
pub mod records;
pub mod scan;
pub mod services;
pub mod sources;
pub mod status;
pub mod text;
pub mod upstreams;
mod view;

pub use self::active::block::ActiveServerBlock;
pub use self::active::inspector::RecordSourceInfo;
pub use self::active::states::PluginStates;
pub use self::active::{ActiveConfig, ActiveConfigSnapshot};
pub use self::clients::ClientItem;
pub use self::explain::plugin::{ExplainContext, ExplainPlugin};
pub use self::items::problem::ServerProblemItem;
pub use self::items::{
    BlockingDetails, ExplainedQuery, ExplanationStep, NameChangeItem, QueryExplanation, RecordItem,
    RecordProvenance, RecordSourceItem, SecondaryAnswerCause, TopQueriedName, UpstreamItem,
};
pub use self::list::{ListPage, ListPager};
pub use self::status::etcd::EtcdSourceItem;
pub use self::status::pools::item::{AddressPoolItem, PoolHostItem, PoolTargetItem};
pub use self::status::summary::ServerStatus;
pub use self::status::traffic::TrafficHistory;
pub use self::text::MAX_NAMED_MEMBERS;
pub use self::view::ServerView;
