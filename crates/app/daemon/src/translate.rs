//! Translates configuration types into the types of the other crates.

use std::net::IpAddr;
use std::net::SocketAddr;
use std::path::PathBuf;

use anyhow::Context as _;
use ipnet::IpNet;
use nix::net::if_::if_nametoindex;
use portolan_config as config;
use portolan_forward as forward;
use portolan_forward::AllowedClients;
use portolan_forward::NeighborNetworks;
use portolan_proto::Name;
use portolan_proto::Rcode;
use portolan_server::ClientNetworks;
use portolan_server::Fallthrough;
use portolan_server::HostNetworks;
use portolan_server::UnknownNameAction;

/// Translates `localise_queries`: the listed networks, or the host's if the list is empty. Returns
/// `None` if the option is absent.
pub(crate) fn networks(from: Option<&Vec<IpNet>>, host: HostNetworks) -> Option<ClientNetworks> {
    Some(match &from?[..] {
        [] => ClientNetworks::Detected(host),
        written => ClientNetworks::Configured(written.to_vec()),
    })
}

/// Translates a `forward` directive.
pub(crate) fn forward(
    from: &config::ForwardStanza,
    neighbors: NeighborNetworks,
) -> anyhow::Result<forward::ForwardConfig> {
    let defaults = forward::ForwardConfig::default();
    let failover = defaults.failover.iter().chain(&from.failover).copied();
    Ok(forward::ForwardConfig {
        from: vec![from.from.clone()],
        except: from.except.clone(),
        upstreams: from
            .to
            .iter()
            .map(upstream)
            .collect::<anyhow::Result<_>>()?,
        policy: match from.policy {
            config::ForwardPolicy::Random => forward::SelectionPolicy::Random,
            config::ForwardPolicy::RoundRobin => forward::SelectionPolicy::RoundRobin,
            config::ForwardPolicy::Sequential => forward::SelectionPolicy::Sequential,
            config::ForwardPolicy::Fastest => forward::SelectionPolicy::Fastest,
        },
        max_fails: from.max_fails,
        expire: from.expire,
        max_age: from.max_age,
        max_idle_conns: from
            .max_idle_connections
            .map_or(0, |n| usize::try_from(n).unwrap_or(0)),
        read_timeout: from.read_timeout,
        max_connect_attempts: from
            .max_connect_attempts
            .map(|n| usize::try_from(n).unwrap_or(usize::MAX)),
        force_tcp: from.force_tcp,
        prefer_udp: from.prefer_udp,
        case_randomization: from.case_randomization,
        tls: tls(from),
        doh_method: match from.doh_method {
            config::DohMethod::Post => forward::DohMethod::Post,
            config::DohMethod::Get => forward::DohMethod::Get,
        },
        health_check: forward::HealthCheckConfig {
            interval: from.health_check.interval,
            no_rec: !from.health_check.recursion_desired,
            domain: from.health_check.qname.clone(),
            strict: from.health_check.strict,
        },
        max_concurrent: from
            .max_concurrent
            .map_or(0, |n| usize::try_from(n).unwrap_or(0)),
        forward_special_names: from.forward_special_names,
        next: from.next.iter().copied().collect(),
        next_on_nodata: from.next_on_nodata,
        failfast_all_unhealthy_upstreams: from.failfast,
        failover: failover
            .collect::<std::collections::BTreeSet<Rcode>>()
            .into_iter()
            .collect(),
        source_address: from.source_address,
        resolver: from.resolvers.clone(),
        allow_from: clients(from.allow_from.as_ref(), neighbors),
    })
}

/// Translates `allow_from`. The default is this host and private networks.
pub(crate) fn clients(
    from: Option<&config::AllowFrom>,
    neighbors: NeighborNetworks,
) -> AllowedClients {
    match from {
        None => AllowedClients::local(neighbors),
        Some(config::AllowFrom::Local(networks)) => {
            let mut clients = AllowedClients::local(neighbors);
            clients.extend(networks.iter().copied());
            clients
        }
        Some(config::AllowFrom::Networks(networks)) => networks.iter().copied().collect(),
        Some(config::AllowFrom::Any) => {
            let everywhere = [IpAddr::from([0_u8; 4]), IpAddr::from([0_u8; 16])];
            let all = everywhere.iter().filter_map(|ip| IpNet::new(*ip, 0).ok());
            all.collect()
        }
    }
}

/// Translates one upstream of a `forward` directive.
fn upstream(from: &config::Upstream) -> anyhow::Result<forward::UpstreamConfig> {
    let server = match from {
        config::Upstream::ResolvConf(path) => {
            return Ok(forward::UpstreamConfig::File(PathBuf::from(path)));
        }
        config::Upstream::Server(server) => server,
    };
    let host = match &server.host {
        config::UpstreamHost::Address { address, .. } => address.to_string(),
        config::UpstreamHost::Hostname(name) => name.to_string().trim_end_matches('.').to_owned(),
    };
    let transport = match server.transport {
        config::UpstreamTransport::Dns => None,
        config::UpstreamTransport::Tls => Some(forward::EncryptedTransport::Tls),
        config::UpstreamTransport::Https => Some(forward::EncryptedTransport::Https),
    };
    if let Some(transport) = transport {
        return Ok(forward::UpstreamConfig::Encrypted {
            transport,
            host,
            port: server.port,
            server_name: server.server_name.clone(),
        });
    }
    match &server.host {
        config::UpstreamHost::Address { address, scope } => {
            let mut socket = SocketAddr::new(*address, server.port);
            if let (SocketAddr::V6(v6), Some(scope)) = (&mut socket, scope) {
                let index = match scope.parse() {
                    Ok(index) => index,
                    Err(_) => if_nametoindex(scope.as_str())
                        .with_context(|| format!("no interface {scope:?}"))?,
                };
                v6.set_scope_id(index);
            }
            Ok(forward::UpstreamConfig::Addr(socket))
        }
        config::UpstreamHost::Hostname(_) => Ok(forward::UpstreamConfig::Hostname {
            host,
            port: server.port,
        }),
    }
}

/// Returns the certificates and server name for the encrypted upstreams of a `forward` directive.
fn tls(from: &config::ForwardStanza) -> forward::UpstreamTlsConfig {
    let files = from.tls.clone().unwrap_or_default();
    forward::UpstreamTlsConfig {
        identity: files.identity,
        authority: files.authority,
        server_name: from.tls_server_name.clone(),
    }
}

/// Translates a `cache` directive.
pub(crate) fn cache(from: &config::CacheSettings) -> forward::CacheConfig {
    let store = |store: &config::CacheStoreLimits| forward::CacheStoreConfig {
        capacity: store.capacity,
        max_ttl: store.max_ttl,
        min_ttl: store.min_ttl,
    };
    forward::CacheConfig {
        zones: from.zones.clone(),
        success: store(&from.success),
        denial: store(&from.denial),
        max_size: from.max_size,
        prefetch: from
            .prefetch
            .as_ref()
            .map(|prefetch| forward::PrefetchConfig {
                amount: prefetch.amount,
                duration: prefetch.duration,
                percentage: prefetch.percentage,
            }),
        serve_stale: from
            .serve_stale
            .as_ref()
            .map(|stale| forward::ServeStaleConfig {
                duration: stale.window,
                mode: match stale.refresh {
                    config::StaleRefresh::Immediate => forward::StaleMode::Immediate,
                    config::StaleRefresh::Verify { timeout } => forward::StaleMode::Verify {
                        timeout: timeout.unwrap_or_default(),
                    },
                },
                reply_ttl: stale.ttl,
                recheck: stale.recheck.unwrap_or_default(),
                prefer_positive: stale.prefer_positive,
            }),
        servfail: from.servfail,
        disable_success: from.success_disabled.clone(),
        disable_denial: from.denial_disabled.clone(),
        keepttl: from.keep_ttl,
    }
}

/// Translates an optional `fallthrough` property.
pub(crate) fn fallthrough(from: Option<&config::Fallthrough>) -> Fallthrough {
    match from {
        None => Fallthrough::Never,
        Some(from) => Fallthrough::Within(from.zones.clone()),
    }
}

/// Translates the `unknown_action` property.
pub(crate) fn unknown_action(from: config::UnknownAction) -> UnknownNameAction {
    match from {
        config::UnknownAction::Drop => UnknownNameAction::Drop,
        config::UnknownAction::NxDomain => UnknownNameAction::NxDomain,
        config::UnknownAction::Refused => UnknownNameAction::Refused,
        config::UnknownAction::NoData => UnknownNameAction::NoData,
        config::UnknownAction::ServFail => UnknownNameAction::ServFail,
    }
}

/// Returns the zone with the most labels, which is the `zone` label of a block's metrics.
pub(crate) fn longest_zone(zones: &[Name]) -> Name {
    zones
        .iter()
        .max_by_key(|zone| zone.label_count())
        .cloned()
        .unwrap_or_else(Name::root)
}
