//! Describes the reverse proxies of an engine on this host to the readers of their sites.
//!
//! Readers conclude from the absence of a container that the proxy runs on the host. So the last state stays
//! until the next one is complete. Only a change of a [selected](ProxySelection) container causes any work.

mod network;
pub(crate) mod own_container;
pub(crate) mod selection;
pub(crate) mod variables;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use portolan_sites::{
    ContainerMount, EngineProxies, EngineRegistration, EngineState, ProxyContainer, ProxyNetwork,
};

use self::network::NetworkKinds;
use self::selection::ProxySelection;
use crate::config::DockerConfig;
use crate::engine::mirror::EngineMirror;
use crate::engine::requests::networks::NetworkList;
use crate::facts::ContainerFacts;
use crate::facts::proxy::ContainerProgram;

/// The writer of one engine's entry in the directory of proxies. It sends no requests itself.
#[derive(Debug)]
pub(crate) struct ProxyPublisher {
    registration: EngineRegistration,
    /// The state that was published last.
    pub(crate) state: Arc<EngineState>,
    own_id: Option<Arc<str>>,
    /// The paths of the readers, as this process sees them.
    paths: BTreeSet<PathBuf>,
    /// The last descriptions by ID. One stands in while the engine is asked about its container again.
    described: BTreeMap<String, Arc<ProxyContainer>>,
    own_mounts: Vec<ContainerMount>,
    kinds: NetworkKinds,
    search: SearchProgress,
    /// Whether the engine has sent a list since it was last unreachable.
    is_current: bool,
    /// Whether an input other than the mirror has changed.
    is_due: bool,
}

/// The progress of the list that applies the current selection to all containers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SearchProgress {
    Needed,
    Requested,
    Done,
}

impl ProxyPublisher {
    /// Takes an engine's entry. It has the state of the `previous` watcher until the engine has been asked.
    pub(crate) fn new(
        registration: EngineRegistration,
        config: &DockerConfig,
        previous: Option<&EngineState>,
    ) -> Self {
        let mut publisher = Self {
            registration,
            state: Arc::new(EngineState::Pending),
            own_id: config.own_container.clone(),
            paths: BTreeSet::new(),
            described: BTreeMap::new(),
            own_mounts: Vec::new(),
            kinds: NetworkKinds::default(),
            search: SearchProgress::Done,
            is_current: false,
            is_due: false,
        };
        match previous {
            Some(state) => publisher.publish(state.clone()),
            // Readers wait while the state is pending, and an engine on another host has no proxy for them.
            None if !config.shares_ports() => publisher.publish(EngineState::Unknown),
            None => {}
        }
        publisher
    }

    /// Prepares for a new connection, before its first list. `is_here` says whether the engine runs on this host.
    pub(crate) fn handle_connection(&mut self, is_here: bool, mirror: &mut EngineMirror) {
        self.is_current = false;
        self.kinds = NetworkKinds::default();
        if is_here {
            mirror.proxies.selection = Some(Arc::new(self.selection()));
            self.search = SearchProgress::Needed;
        } else {
            mirror.proxies.selection = None;
            self.search = SearchProgress::Done;
            self.publish(EngineState::Unknown);
        }
    }

    /// Reports that the engine does not answer.
    pub(crate) fn handle_absence(&mut self) {
        self.is_current = false;
        self.publish(EngineState::Unknown);
    }

    pub(crate) fn handle_paths(&mut self, paths: BTreeSet<PathBuf>) {
        self.paths = paths;
        self.is_due = true;
    }

    /// Records that the list of running containers is being requested.
    pub(crate) fn begin_list(&mut self) {
        if self.search == SearchProgress::Needed {
            self.search = SearchProgress::Requested;
        }
    }

    /// Records that the mirror has received that list.
    pub(crate) fn handle_list(&mut self) {
        if self.search == SearchProgress::Requested {
            self.search = SearchProgress::Done;
        }
        self.kinds.forget_unanswered();
        self.is_current = true;
        self.is_due = true;
    }

    pub(crate) fn handle_networks(&mut self, list: NetworkList) {
        self.kinds.replace(list.asked, list.response);
        self.is_due = true;
    }

    /// Returns whether the containers must be listed, because more of them may be selected now.
    pub(crate) fn needs_list(&self) -> bool {
        self.search == SearchProgress::Needed
    }

    /// Returns the networks whose drivers must be requested.
    pub(crate) fn take_missing_networks(&mut self) -> Option<BTreeSet<String>> {
        self.kinds.take_missing()
    }

    /// Publishes the next state, if something has changed and the engine has told enough. `has_refusals` says
    /// whether running containers were left out for lack of memory.
    pub(crate) fn update(&mut self, mirror: &mut EngineMirror, has_refusals: bool) {
        let Some(applied) = mirror.proxies.selection.clone() else {
            return;
        };
        if !self.is_current {
            return;
        }
        if has_refusals || !mirror.has_all_proxies() {
            self.publish(EngineState::Unknown);
            return;
        }
        self.is_due |= std::mem::take(&mut mirror.proxies.has_changed);
        if !std::mem::take(&mut self.is_due) {
            return;
        }

        // The mounts of the own container decide which others are selected.
        let own = self
            .own_id
            .as_deref()
            .and_then(|id| own_container::find(id, mirror.selected().map(|(facts, _)| facts)));
        match own {
            Some(own) if mirror.awaits_inspection(own) && self.own_mounts.is_empty() => return,
            Some(own) if mirror.awaits_inspection(own) => {}
            _ => self.own_mounts = own.map(mounts_of).unwrap_or_default(),
        }
        let own_id = own.map(|own| Arc::clone(&own.id));
        let selection = Arc::new(self.selection());
        if !applied.covers(&selection) {
            self.search = SearchProgress::Needed;
        }
        mirror.proxies.selection = Some(Arc::clone(&selection));

        if self.search == SearchProgress::Done
            && let Some(containers) = self.describe_all(mirror, &selection, own_id.as_deref())
        {
            self.publish(EngineState::Listed(EngineProxies {
                containers,
                own_mounts: self.own_mounts.clone(),
                searched_paths: self.paths.clone(),
            }));
        }
    }

    fn selection(&self) -> ProxySelection {
        ProxySelection::new(self.own_id.clone(), &self.paths, &self.own_mounts)
    }

    /// Returns the containers for the readers, or `None` while the engine has yet to tell about a new one.
    fn describe_all(
        &mut self,
        mirror: &EngineMirror,
        selection: &ProxySelection,
        own_id: Option<&str>,
    ) -> Option<Vec<Arc<ProxyContainer>>> {
        let listed = mirror
            .selected()
            .filter(|(facts, proxy)| Some(&*facts.id) != own_id && selection.lists(proxy));
        // This spares the work below after each of the first inspections.
        let is_new = |facts: &ContainerFacts| !self.described.contains_key(&*facts.id);
        if listed
            .clone()
            .any(|(facts, _)| is_new(facts) && mirror.awaits_inspection(facts))
        {
            return None;
        }
        // All are described before a missing one ends the attempt, so that one list of networks is enough.
        let descriptions: Vec<_> = listed
            .map(|(facts, proxy)| self.describe(facts, proxy, mirror))
            .collect();
        descriptions.into_iter().collect()
    }

    /// Returns the description of a container, or its last one while the engine has yet to tell.
    fn describe(
        &mut self,
        facts: &ContainerFacts,
        program: &ContainerProgram,
        mirror: &EngineMirror,
    ) -> Option<Arc<ProxyContainer>> {
        let last = self.described.get(&*facts.id);
        let last_network = last.map(|last| &last.network);
        let recognized = program.proxy();
        let network = if mirror.awaits_inspection(facts) {
            None
        } else if recognized.is_some_and(|proxy| proxy.is_controller) {
            Some(ProxyNetwork::Unknown)
        } else {
            match mirror.network_owner(facts) {
                Some(owner) if mirror.awaits_inspection(owner) => None,
                Some(owner) => network::describe(owner, last_network, &mut self.kinds),
                None => Some(last_network.cloned().unwrap_or_default()),
            }
        };
        let Some(network) = network else {
            return last.cloned();
        };
        Some(Arc::new(ProxyContainer {
            id: facts.id.to_string(),
            name: facts.name.to_string(),
            product: recognized.map(|proxy| proxy.product),
            configuration: recognized.and_then(|proxy| proxy.configuration.clone()),
            mounts: program.mounts.clone(),
            network,
        }))
    }

    fn publish(&mut self, state: EngineState) {
        if *self.state == state {
            return;
        }
        if let EngineState::Listed(listed) = &state {
            self.own_mounts.clone_from(&listed.own_mounts);
            self.described = listed
                .containers
                .iter()
                .map(|container| (container.id.clone(), Arc::clone(container)))
                .collect();
        }
        self.registration.publish(state.clone());
        self.state = Arc::new(state);
    }
}

fn mounts_of(container: &ContainerFacts) -> Vec<ContainerMount> {
    let proxy = container.proxy.as_ref();
    proxy.map(|proxy| proxy.mounts.clone()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use portolan_runtime::Tasks;
    use portolan_runtime::clock::now;
    use portolan_table::TableLayerId;

    use super::variables::EngineVariables;
    use super::*;
    use crate::engine::endpoint::EngineEndpoint;
    use crate::engine::list;

    /// Returns a publisher for the engine at `url`, to which nothing is sent.
    fn publisher_for(url: &str) -> ProxyPublisher {
        let endpoint = EngineEndpoint::parse(url, None).unwrap();
        let config = DockerConfig::new(TableLayerId(0), "m".into(), endpoint.clone(), Vec::new());
        let tasks = Tasks::default();
        let source = Arc::new(EngineVariables { endpoint, tasks });
        ProxyPublisher::new(config.proxies.register_engine(source), &config, None)
    }

    /// Returns a list with a proxy, and with an application called `name`.
    fn containers(name: &str) -> Vec<ContainerFacts> {
        list::parse(&format!(
            r#"[{{"Id": "proxy", "State": "running", "Command": "nginx", "NetworkSettings": {{}}}},
                {{"Id": "app", "Names": ["/{name}"], "State": "running", "NetworkSettings": {{}},
                  "Mounts": [{{"Source": "/srv/app", "Destination": "/data"}}]}}]"#
        ))
    }

    #[test]
    fn the_proxies_of_another_host_are_neither_awaited_nor_inspected() {
        let mut publisher = publisher_for("ssh://nas.example.org");
        assert_eq!(*publisher.state, EngineState::Unknown);

        let mut mirror = EngineMirror::default();
        publisher.handle_connection(false, &mut mirror);
        let update = mirror.handle_list(containers("web"), now());
        publisher.handle_list();
        publisher.update(&mut mirror, false);
        assert_eq!(update.inspect, []);
        assert_eq!(*publisher.state, EngineState::Unknown);
    }

    #[test]
    fn another_container_costs_no_memory_and_its_change_no_work() {
        let mut mirror = EngineMirror::default();
        publisher_for("unix:///docker.sock").handle_connection(true, &mut mirror);
        let update = mirror.handle_list(containers("web"), now());
        let inspected: Vec<_> = update.inspect.iter().map(|request| &*request.id).collect();
        assert_eq!(inspected, ["proxy"]);
        assert_eq!(mirror.get("app").unwrap().proxy, None);

        mirror.proxies.has_changed = false;
        let update = mirror.handle_list(containers("renamed"), now());
        assert!(update.changed.contains("app") && !mirror.proxies.has_changed);
    }

    #[test]
    fn the_proxies_are_unknown_while_a_container_does_not_fit_into_the_memory() {
        let mut publisher = publisher_for("unix:///docker.sock");
        let mut mirror = EngineMirror::default();
        publisher.handle_connection(true, &mut mirror);
        publisher.begin_list();
        publisher.handle_list();
        publisher.update(&mut mirror, true);
        assert_eq!(*publisher.state, EngineState::Unknown);
        publisher.update(&mut mirror, false);
        assert!(matches!(*publisher.state, EngineState::Listed(_)));
    }
}
