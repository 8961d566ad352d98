//! The arguments of a directive's `install` function: the services that it may use, and the lists
//! to which it adds its handlers.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use portolan_runtime::Tasks;
use portolan_server::{QueryFilter, QueryStage, ResponseFilter};
use prometheus::{IntCounterVec, Opts, Registry};

/// The services that a directive may use while its handlers are created.
#[derive(Debug)]
pub struct DirectiveInstallContext<'a> {
    /// The name of the block's view, or empty if it has none.
    pub view: &'a str,
    /// The registry of the directives' metrics.
    pub counters: &'a CounterRegistry,
    /// The tasks of the configuration, which are cancelled when it is replaced.
    pub tasks: &'a Tasks,
}

/// The filters and stages of a server block, each list in execution order.
#[derive(Default)]
pub struct ServerBlockHandlers {
    query_filters: Vec<FilterFactory<dyn QueryFilter>>,
    /// The stages that run before the local names are looked up.
    pub early_stages: Vec<Arc<dyn QueryStage>>,
    /// The stages that run last, for queries that are not forwarded.
    pub late_stages: Vec<Arc<dyn QueryStage>>,
    response_filters: BTreeMap<ResponseFilterPhase, Vec<FilterFactory<dyn ResponseFilter>>>,
}

/// The phases in which response filters run. Within a phase, they run in the order in which they
/// were added.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ResponseFilterPhase {
    /// The phase that removes whole message sections, so that later filters have less to do.
    Trim,
    /// Changes flags, or reorders or selects records.
    Edit,
    /// Adds records or options.
    Extend,
}

/// A function that creates a filter for a listener, given the listener's `server` metric label.
type FilterFactory<T> = Box<dyn Fn(&str) -> Arc<T>>;

impl ServerBlockHandlers {
    /// Adds a query filter that all listeners share.
    pub(crate) fn add_query_filter(&mut self, filter: impl QueryFilter + 'static) {
        let filter: Arc<dyn QueryFilter> = Arc::new(filter);
        self.add_listener_query_filter(move |_| Arc::clone(&filter));
    }

    /// Adds a query filter that is created for each listener, from its `server` metric label.
    pub(crate) fn add_listener_query_filter(
        &mut self,
        create: impl Fn(&str) -> Arc<dyn QueryFilter> + 'static,
    ) {
        self.query_filters.push(Box::new(create));
    }

    /// Adds a response filter that all listeners share.
    pub(crate) fn add_response_filter(
        &mut self,
        phase: ResponseFilterPhase,
        filter: impl ResponseFilter + 'static,
    ) {
        let filter: Arc<dyn ResponseFilter> = Arc::new(filter);
        self.add_listener_response_filter(phase, move |_| Arc::clone(&filter));
    }

    /// Adds a response filter that is created for each listener, from its `server` metric label.
    pub fn add_listener_response_filter(
        &mut self,
        phase: ResponseFilterPhase,
        create: impl Fn(&str) -> Arc<dyn ResponseFilter> + 'static,
    ) {
        let filters = self.response_filters.entry(phase).or_default();
        filters.push(Box::new(create));
    }

    /// Creates the query filters for the listener with the metric label `server`.
    pub fn query_filters(&self, server: &str) -> Vec<Arc<dyn QueryFilter>> {
        self.query_filters
            .iter()
            .map(|create| create(server))
            .collect()
    }

    /// Creates the response filters for the listener with the metric label `server`.
    pub fn response_filters(&self, server: &str) -> Vec<Arc<dyn ResponseFilter>> {
        self.response_filters
            .values()
            .flatten()
            .map(|create| create(server))
            .collect()
    }
}

impl std::fmt::Debug for ServerBlockHandlers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ServerBlockHandlers")
            .finish_non_exhaustive()
    }
}

/// The counter families of the directives. Each is registered on first use, and then shared by all
/// server blocks and reloads. The default value exports nothing.
#[derive(Debug, Default)]
pub struct CounterRegistry {
    registry: Registry,
    families: Mutex<BTreeMap<&'static str, IntCounterVec>>,
}

impl CounterRegistry {
    /// Creates an empty set of counter families that are exported through `registry`.
    pub fn new(registry: &Registry) -> Self {
        Self {
            registry: registry.clone(),
            families: Mutex::default(),
        }
    }

    /// Returns the Prometheus counter family `name`, registering it on first use. Fails if another
    /// part of the program has registered that name.
    pub(crate) fn family(
        &self,
        name: &'static str,
        help: &str,
        labels: &[&str],
    ) -> prometheus::Result<IntCounterVec> {
        let mut families = self.families.lock();
        if let Some(family) = families.get(name) {
            return Ok(family.clone());
        }
        let family = IntCounterVec::new(Opts::new(name, help), labels)?;
        self.registry.register(Box::new(family.clone()))?;
        families.insert(name, family.clone());
        Ok(family)
    }
}
