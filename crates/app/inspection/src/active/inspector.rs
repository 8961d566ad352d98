//! A running source of names, as it is inspected.

use std::sync::Arc;

use portolan_docker_cluster::{ContainerEngineHandle, ContainerEngines};
use portolan_kubernetes::KubernetesHandle;
use portolan_pool::ServerBlockPools;
use portolan_proto::Name;
use portolan_source::{SourceDefinition, SourceInspector};
use portolan_table::TableLayerId;

/// A running source of names.
#[derive(Clone)]
pub struct RecordSourceInfo {
    /// Its entry in the list of sources.
    pub definition: SourceDefinition,
    /// Its first layer in the record table.
    pub layer: TableLayerId,
    /// All of its layers.
    pub layers: Vec<TableLayerId>,
    /// Whether the other members of a cluster get its names.
    pub is_shared: bool,
    /// The domains in which it may have names.
    pub zones: Vec<Name>,
    /// Gives the details that the record table does not have.
    pub inspector: Arc<dyn SourceInspector>,
}

impl RecordSourceInfo {
    pub(crate) fn owns_layer(&self, layer: TableLayerId) -> bool {
        self.layers.contains(&layer)
    }

    /// Returns its engines, for the list of services. Other sources have none.
    pub(crate) fn engines(&self) -> &[ContainerEngineHandle] {
        self.inspector
            .get::<ContainerEngines>()
            .map_or(&[], |engines| &engines.0)
    }

    /// Returns whether it has an engine with this URL whose names point to another host.
    pub(crate) fn is_engine_elsewhere(&self, url: &str) -> bool {
        self.inspector
            .get::<ContainerEngines>()
            .is_some_and(|engines| engines.is_elsewhere(url))
    }

    /// Returns its Kubernetes objects, if it has any.
    pub(crate) fn kubernetes(&self) -> Option<&KubernetesHandle> {
        self.inspector.get()
    }

    /// Returns its pools, if it has any.
    pub fn pools(&self) -> Option<&ServerBlockPools> {
        self.inspector.get()
    }
}
