//! Follows the addresses and interfaces that `bind` names, which the host may not have yet.
//!
//! A socket can be bound to a missing address, so that only needs reporting. The addresses of an
//! interface are not known in advance: when it gains one, the configuration is applied again.

mod problems;

use std::fs;
use std::io::ErrorKind;
use std::net::{IpAddr, UdpSocket};
use std::sync::Arc;
use std::time::{Duration, Instant};

use portolan_config::{Located, ServerBlock, SourcePosition, ValidatedConfig};
use portolan_host_network::{HostInterfaceAddress, interfaces};
use portolan_problems::{Problem, ProblemReporter};
use portolan_runtime::clock::{next_tick, now, sleep_until};
use portolan_server::bind::{BindDirective, BindTarget};
use portolan_server::{Server, bind};

/// The interval at which the host's addresses are checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The delay before retrying after listening on a new address has failed.
const RETRY_DELAY: Duration = Duration::from_secs(10);

/// Watches the host's addresses for the `bind` directives of the active configuration, and reports
/// missing ones.
pub(crate) struct BindAddressWatcher {
    /// The active configuration; `None` if no `bind` names a particular address or interface.
    config: Option<Arc<ValidatedConfig>>,
    due: Instant,
    reporter: ProblemReporter,
}

impl BindAddressWatcher {
    /// Creates a watcher that has no `bind` directives to follow yet.
    pub(crate) fn new() -> Self {
        Self {
            config: None,
            due: now(),
            reporter: ProblemReporter::new(),
        }
    }

    /// Starts watching the host's addresses for the `bind` directives of `config`, which has just
    /// been applied.
    pub(crate) fn follow(&mut self, config: &ValidatedConfig) {
        let needs_watching = config
            .blocks
            .iter()
            .flat_map(|block| &block.bind)
            .flat_map(|bind| &bind.addresses)
            .any(can_come_and_go);
        self.config = needs_watching.then(|| Arc::new(config.clone()));
        self.due = next_tick(now(), CHECK_INTERVAL);
        self.reporter.clear(problems::BIND_FAILED, "");
        if let Ok(interfaces) = interfaces() {
            self.report(config, &interfaces);
        }
    }

    /// Keeps the problem reports about missing `bind` addresses up to date until a bound interface
    /// has an address without a listener. Then returns the configuration, which has to be applied
    /// again. Cancel safe.
    pub(crate) async fn wait_for_new_address(&mut self, server: &Server) -> Arc<ValidatedConfig> {
        let Some(config) = self.config.clone() else {
            return std::future::pending().await;
        };
        loop {
            sleep_until(Some(self.due)).await;
            self.due = next_tick(now(), CHECK_INTERVAL);
            let Ok(interfaces) = interfaces() else {
                continue;
            };
            self.report(&config, &interfaces);
            if lacks_listener(&config, server, &interfaces) {
                return config;
            }
            self.reporter.clear(problems::BIND_FAILED, "");
        }
    }

    /// Reports that reapplying the configuration to listen on an interface's new address has
    /// failed.
    pub(crate) fn failed(&mut self, error: &anyhow::Error) {
        self.due = now() + RETRY_DELAY;
        self.reporter.raise(problems::bind_failed(error));
    }

    fn report(&self, config: &ValidatedConfig, interfaces: &[HostInterfaceAddress]) {
        let all: Vec<_> = config
            .blocks
            .iter()
            .flat_map(|block| find_problems(&block.bind, interfaces))
            .collect();
        for kind in [
            problems::ADDRESS_MISSING,
            problems::INTERFACE_MISSING,
            problems::NO_LISTENER,
        ] {
            let mut of_kind: Vec<_> = all
                .iter()
                .filter(|problem| problem.kind == kind)
                .cloned()
                .collect();
            // Blocks that share an address would replace each other's remedy on every check.
            of_kind.sort_by(|a, b| a.subject.cmp(&b.subject));
            of_kind.dedup_by(|a, b| a.subject == b.subject);
            self.reporter.replace(kind, of_kind);
        }
        let position = loopback_only_bind(config, interfaces);
        self.reporter.replace(
            problems::LOOPBACK_ONLY,
            position.map(problems::loopback_only),
        );
    }
}

/// Returns whether the host can gain or lose `target`. It always has the wildcard addresses.
fn can_come_and_go(target: &BindTarget) -> bool {
    match target {
        BindTarget::Address {
            address,
            scope: None,
        } => !address.is_unspecified(),
        _ => true,
    }
}

/// Returns the `bind` directive that keeps all other machines from a server that is set up for them:
/// it blocks names at the standard port, and offers its console to the network. A server for its own
/// host, or one behind another DNS server, differs in one of these.
fn loopback_only_bind<'c>(
    config: &'c ValidatedConfig,
    interfaces: &[HostInterfaceAddress],
) -> Option<&'c SourcePosition> {
    let is_only_on_loopback_port_53 = |block: &Located<ServerBlock>| {
        block.keys.iter().all(|key| {
            let listeners = bind::listeners_among(&block.bind, key.scheme, key.port, interfaces)
                .unwrap_or_default();
            listeners.keys().all(|listener| {
                listener.port == 53 && listener.ip.is_some_and(|ip| ip.is_loopback())
            })
        })
    };
    let mut consoles = config
        .blocks
        .iter()
        .filter_map(|block| block.health.as_ref());
    let is_meant_for_other_hosts = config.any_plugin(|effects| effects.uses_shared_settings)
        && consoles.any(|health| !is_loopback_host(&health.address.host));
    // A missing address or interface has its own problem.
    let has_all_targets = config
        .blocks
        .iter()
        .all(|block| find_problems(&block.bind, interfaces).is_empty());
    let first_bind = config.blocks.first()?.bind.first()?;
    if !is_meant_for_other_hosts || !has_all_targets {
        return None;
    }
    let is_unreachable = config.blocks.iter().all(is_only_on_loopback_port_53);
    is_unreachable.then_some(&first_bind.position)
}

fn is_loopback_host(host: &str) -> bool {
    host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}

/// Returns the `portolan check` warnings about `bind` addresses that this host does not have.
pub(crate) fn warnings(bind: &[Located<BindDirective>]) -> Vec<String> {
    let interfaces = interfaces().unwrap_or_default();
    find_problems(bind, &interfaces)
        .into_iter()
        .filter(|problem| problem.kind != problems::NO_LISTENER)
        .map(|problem| {
            format!(
                "the server would wait for {}. {}",
                problem.subject, problem.title
            )
        })
        .collect()
}

/// Returns the problems of the `bind` directives of one block.
fn find_problems(
    bind: &[Located<BindDirective>],
    interfaces: &[HostInterfaceAddress],
) -> Vec<Problem> {
    let mut found = Vec::new();
    let mut is_reachable = false;
    for directive in bind {
        let position = &directive.position;
        for target in &directive.addresses {
            let problem = target_problem(target, position, interfaces);
            is_reachable |= problem.is_none();
            found.extend(problem);
        }
    }
    if !is_reachable && let Some(first) = bind.first() {
        let missing: Vec<_> = found
            .iter()
            .map(|problem| problem.subject.clone())
            .collect();
        found.push(problems::no_listener(&missing, &first.position));
    }
    found
}

/// Returns the problem if this host lacks the address or the interface that `target` names.
fn target_problem(
    target: &BindTarget,
    position: &SourcePosition,
    interfaces: &[HostInterfaceAddress],
) -> Option<Problem> {
    match target {
        BindTarget::Interface(name)
        | BindTarget::Address {
            scope: Some(name), ..
        } if bind::interface_index(name).is_none() => {
            Some(problems::interface_missing(name, position))
        }
        BindTarget::Address { address, .. } => (!has_address(*address, interfaces)).then(|| {
            let title = format!("This host does not have the address {address}.");
            problems::address_missing(&address.to_string(), title, position)
        }),
        BindTarget::Interface(name) => {
            // An interface has a link-local address before it is configured.
            let is_own = |own: &HostInterfaceAddress| {
                own.interface == *name && !bind::is_link_local(own.address)
            };
            (!interfaces.iter().any(is_own)).then(|| {
                let title = format!("The interface {name} has no routable address.");
                problems::address_missing(name, title, position)
            })
        }
    }
}

fn has_address(address: IpAddr, interfaces: &[HostInterfaceAddress]) -> bool {
    if interfaces
        .iter()
        .any(|own| own.address == address.to_canonical())
    {
        return true;
    }
    // An address can be local through a route alone, like 127.0.0.2. A test bind detects that,
    // unless the system lets programs bind to any address.
    let family = if address.is_ipv4() { "ipv4" } else { "ipv6" };
    let setting = fs::read_to_string(format!("/proc/sys/net/{family}/ip_nonlocal_bind"));
    let can_bind_any_address = setting.is_ok_and(|value| value.trim() == "1");
    if can_bind_any_address {
        address.is_loopback() || address.is_unspecified()
    } else {
        !UdpSocket::bind((address, 0)).is_err_and(|error| {
            matches!(
                error.kind(),
                ErrorKind::AddrNotAvailable | ErrorKind::InvalidInput
            )
        })
    }
}

fn lacks_listener(
    config: &ValidatedConfig,
    server: &Server,
    interfaces: &[HostInterfaceAddress],
) -> bool {
    let open = server.listeners();
    config.blocks.iter().any(|block| {
        block.keys.iter().any(|key| {
            let wanted = bind::listeners_among(&block.bind, key.scheme, key.port, interfaces);
            wanted.is_ok_and(|wanted| wanted.keys().any(|addr| !open.contains(addr)))
        })
    })
}
