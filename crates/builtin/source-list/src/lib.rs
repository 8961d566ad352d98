//! The list of the sources of local names.

#![forbid(unsafe_code)]

use portolan_source::SourceDefinition;

/// The sources. Between equal DNS names, the first source answers. Those that precede zones are searched
/// first, wherever they stand.
pub static SOURCES: &[SourceDefinition] = &[
    SourceDefinition::of::<portolan_files::HostsFileConfig>(),
    SourceDefinition::of::<portolan_custom_records::directive::CustomRecordsSettings>(),
    SourceDefinition::of::<portolan_pool::PoolDirectives>(),
    SourceDefinition::of::<portolan_kubernetes::K8sGateway>(),
    SourceDefinition::of::<portolan_docker_cluster::DockerClusterSettings>(),
    SourceDefinition::of::<portolan_proxies::traefik::TraefikExternals>(),
    SourceDefinition::of::<portolan_proxies::ProxyNames>(),
    SourceDefinition::of::<portolan_proxmox::Proxmox>(),
    SourceDefinition::of::<portolan_device_names::DeviceNames>(),
];
