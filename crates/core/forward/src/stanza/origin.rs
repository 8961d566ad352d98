//! The sources of a stanza's upstream addresses: fixed addresses, host names and files.

use std::net::{IpAddr, SocketAddr, SocketAddrV6};
use std::path::PathBuf;
use std::time::Duration;

use nix::net::if_::if_nametoindex;
use portolan_problems::ProblemReporter;
use portolan_proto::Name;
use portolan_runtime::Backoff;
use tokio::time::Instant;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;

use crate::problems::UpstreamOutage;
use crate::stanza::lookup;
use crate::stanza::lookup::BootstrapServers;
use crate::stanza::resolv_conf::ResolvConfFile;
use crate::upstream::target::{TlsPeer, UpstreamEncryption, UpstreamTarget};
use crate::upstream::tls::TlsConnectors;
use crate::{EncryptedTransport, ForwardConfig, StanzaBuildError, UpstreamConfig, problems};

/// One configured source of upstream addresses.
#[derive(Debug)]
pub(crate) enum UpstreamAddressSource {
    /// A fixed address.
    Fixed(UpstreamTarget),
    /// A host name that is resolved periodically.
    Host(UpstreamHost),
    /// A file that is watched for changes.
    File(ResolvConfFile),
}

/// An upstream that is configured by host name, with the state of its resolution.
#[derive(Debug)]
pub(crate) struct UpstreamHost {
    name: String,
    port: u16,
    protection: UpstreamEncryption,
    /// The addresses from the last successful lookup.
    addrs: Vec<SocketAddr>,
    /// The error of the last lookup, if it failed.
    error: Option<String>,
    /// The time of the next lookup.
    due: Instant,
    backoff: Backoff,
}

/// The upstream addresses that a host name or a resolv.conf file has yielded, kept so that a reload
/// can inherit them.
#[derive(Debug)]
pub(crate) enum ResolvedUpstreamAddresses {
    /// A host name and the addresses that it resolved to.
    Host(String, Vec<SocketAddr>),
    /// The path of a resolv.conf file and the addresses in its `nameserver` lines.
    File(PathBuf, Vec<SocketAddr>),
}

/// The shortest time between two successful lookups of an upstream's host name, whatever its TTL.
const MIN_LOOKUP_INTERVAL: Duration = Duration::from_secs(5);

/// The longest time between two lookups of an upstream's host name. Docker's DNS gives containers a
/// TTL of ten minutes, although their addresses can change at any time.
const MAX_LOOKUP_INTERVAL: Duration = Duration::from_secs(60);

/// The initial delay before retrying an upstream host name or resolv.conf file that yields no
/// address.
const MIN_RETRY_DELAY: Duration = Duration::from_millis(250);

/// The maximum delay before retrying an upstream host name or resolv.conf file that yields no
/// address.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(3);

impl UpstreamAddressSource {
    /// Creates a source for a host name that has not been resolved yet.
    fn host(name: &str, port: u16, protection: UpstreamEncryption) -> Self {
        Self::Host(UpstreamHost {
            name: name.to_owned(),
            port,
            protection,
            addrs: Vec::new(),
            error: None,
            due: Instant::now(),
            backoff: Backoff::new(MIN_RETRY_DELAY, MAX_RETRY_DELAY),
        })
    }

    /// Reads the file again, or looks up the name if that is due.
    pub(crate) async fn check(&mut self, servers: impl FnOnce(&Name) -> BootstrapServers) {
        match self {
            Self::File(followed) => followed.check().await,
            Self::Host(host) if host.due <= Instant::now() => host.look_up(servers).await,
            Self::Host(_) | Self::Fixed(_) => {}
        }
    }

    /// Returns when the host name or file should be checked next, or `None` if the regular interval
    /// is enough.
    pub(crate) fn due(&self) -> Option<Instant> {
        match self {
            Self::Host(host) => Some(host.due),
            Self::File(followed) if followed.addrs.is_empty() => {
                Some(Instant::now() + 4 * MIN_RETRY_DELAY)
            }
            Self::File(_) | Self::Fixed(_) => None,
        }
    }

    /// Returns whether this is a host name without an address.
    pub(crate) fn awaits_look_up(&self) -> bool {
        matches!(self, Self::Host(host) if host.addrs.is_empty())
    }

    /// Returns why the source yields no address, if it has been tried.
    pub(crate) fn outage(&self) -> Option<UpstreamOutage> {
        match self {
            Self::Host(host) if host.addrs.is_empty() => {
                let reason = host.error.as_ref()?;
                let via = host.protection.via();
                Some(UpstreamOutage::for_host(&host.name, host.port, via, reason))
            }
            Self::File(followed) if followed.addrs.is_empty() => followed.outage.clone(),
            _ => None,
        }
    }

    /// Returns the current addresses of an upstream host name or resolv.conf file, or `None` for a
    /// fixed address.
    pub(crate) fn snapshot(&self) -> Option<ResolvedUpstreamAddresses> {
        match self {
            Self::Fixed(_) => None,
            Self::Host(host) => Some(ResolvedUpstreamAddresses::Host(
                host.name.clone(),
                host.addrs.clone(),
            )),
            Self::File(file) => Some(ResolvedUpstreamAddresses::File(
                file.path.clone(),
                file.addrs.clone(),
            )),
        }
    }

    /// Inherits the addresses that the same host name or file had before a reload, if it currently
    /// has none.
    pub(crate) fn inherit(&mut self, snapshots: &[ResolvedUpstreamAddresses]) {
        for snapshot in snapshots {
            match (&mut *self, snapshot) {
                (Self::Host(host), ResolvedUpstreamAddresses::Host(name, addrs))
                    if host.name == *name && host.addrs.is_empty() =>
                {
                    host.addrs = addrs
                        .iter()
                        .map(|it| SocketAddr::new(it.ip(), host.port))
                        .collect();
                }
                (Self::File(file), ResolvedUpstreamAddresses::File(path, addrs))
                    if file.path == *path && file.addrs.is_empty() =>
                {
                    file.addrs.clone_from(addrs);
                }
                _ => {}
            }
        }
    }
}

impl UpstreamHost {
    /// Resolves the name. If that yields no address, the previous ones are kept.
    async fn look_up(&mut self, servers: impl FnOnce(&Name) -> BootstrapServers) {
        let (found, ttl, error) = match lookup::addresses(&self.name, self.port, servers).await {
            Ok(found) => (found.addresses, found.ttl, None),
            Err(error) => (Vec::new(), None, Some(error)),
        };
        // Servers return the addresses in any order; only a different set is a change.
        let is_same =
            found.len() == self.addrs.len() && found.iter().all(|it| self.addrs.contains(it));
        if !found.is_empty() && !is_same {
            if !self.addrs.is_empty() || self.error.is_some() {
                tracing::info!(plugin = "forward", host = %self.name, upstreams = found.len(), "upstreams changed");
            }
            self.addrs = found;
        }
        self.error = error;
        let delay = if self.addrs.is_empty() {
            self.backoff.next(rand::random())
        } else {
            ttl.map_or(MAX_LOOKUP_INTERVAL, |ttl| {
                ttl.clamp(MIN_LOOKUP_INTERVAL, MAX_LOOKUP_INTERVAL)
            })
        };
        self.due = Instant::now() + delay;
    }
}

impl ResolvedUpstreamAddresses {
    /// Returns whether this is a host name that resolved to `addr`.
    pub(crate) fn is_host_of(&self, addr: SocketAddr) -> bool {
        matches!(self, Self::Host(_, addrs) if addrs.contains(&addr))
    }
}

/// Raises and clears the problems of the upstream sources of a stanza that forwards `zones`.
pub(crate) fn report(
    origins: &[UpstreamAddressSource],
    zones: &[Name],
    reporter: &ProblemReporter,
) {
    let scoped = |problem| problems::within(problem, zones);
    let unresolved = origins
        .iter()
        .filter(|origin| origin.awaits_look_up())
        .filter_map(UpstreamAddressSource::outage)
        .map(|outage| scoped(problems::upstream_unresolved(&outage)));
    reporter.replace(problems::UPSTREAM_UNRESOLVED, unresolved);

    let mut lines = Vec::new();
    for origin in origins {
        let UpstreamAddressSource::File(file) = origin else {
            continue;
        };
        for (line, server) in &file.skipped {
            lines.push(problems::bad_upstream_line(&file.path, *line, server));
        }
        let Some(outage) = &file.outage else {
            reporter.clear(problems::BAD_UPSTREAM_FILE, &file.path.to_string_lossy());
            continue;
        };
        let problem = scoped(problems::bad_upstream_file(outage, !file.addrs.is_empty()));
        if file.addrs.is_empty() {
            reporter.raise(problem);
            continue;
        }
        reporter.raise_with(problem, |problem| {
            tracing::warn!(
                plugin = "forward",
                file = %problem.subject,
                problem = problem.kind.code,
                hint = problem.remedy,
                "no upstreams in the file, keeping the last ones"
            );
        });
    }
    reporter.replace(problems::BAD_UPSTREAM_LINES, lines);
}

/// Builds the upstream sources from the configuration, reading files and TLS certificates.
pub(crate) async fn origins(
    config: &ForwardConfig,
) -> Result<Vec<UpstreamAddressSource>, StanzaBuildError> {
    let mut origins = Vec::new();
    let mut connectors = None;
    for upstream in &config.upstreams {
        origins.push(match upstream {
            UpstreamConfig::Addr(addr) => {
                UpstreamAddressSource::Fixed(UpstreamTarget::plain(*addr))
            }
            UpstreamConfig::Scoped {
                address,
                interface,
                port,
            } => {
                let addr = SocketAddrV6::new(*address, *port, 0, interface_index(interface)?);
                UpstreamAddressSource::Fixed(UpstreamTarget::plain(addr.into()))
            }
            UpstreamConfig::File(path) => {
                UpstreamAddressSource::File(ResolvConfFile::open(path.clone()).await)
            }
            UpstreamConfig::Hostname { host, port } => {
                UpstreamAddressSource::host(host, *port, UpstreamEncryption::None)
            }
            UpstreamConfig::Encrypted {
                transport,
                host,
                port,
                server_name,
            } => {
                let connectors = match &connectors {
                    Some(connectors) => connectors,
                    None => connectors.insert(TlsConnectors::read(&config.tls)?),
                };
                let name = server_name
                    .as_ref()
                    .or(config.tls.server_name.as_ref())
                    .unwrap_or(host);
                let proof = |connector: &TlsConnector| -> Result<TlsPeer, StanzaBuildError> {
                    Ok(TlsPeer {
                        server_name: ServerName::try_from(name.clone())
                            .map_err(|_| StanzaBuildError::ServerName(name.clone()))?,
                        connector: connector.clone(),
                        certificates_hash: connectors.certificates_hash,
                    })
                };
                let encryption = match transport {
                    EncryptedTransport::Tls => UpstreamEncryption::Tls(proof(&connectors.dns)?),
                    EncryptedTransport::Https(path) => {
                        UpstreamEncryption::Https(proof(&connectors.https)?, path.clone())
                    }
                };
                match host.parse::<IpAddr>() {
                    Ok(address) => UpstreamAddressSource::Fixed(UpstreamTarget {
                        addr: SocketAddr::new(address, *port),
                        encryption,
                    }),
                    Err(_) => UpstreamAddressSource::host(host, *port, encryption),
                }
            }
        });
    }
    Ok(origins)
}

/// Returns the index of a network interface that is given by index or by name.
///
/// # Errors
///
/// Fails if there is no interface of that name.
pub fn interface_index(interface: &str) -> Result<u32, StanzaBuildError> {
    interface
        .parse()
        .or_else(|_| if_nametoindex(interface))
        .map_err(|error| StanzaBuildError::NoInterface(interface.to_owned(), error))
}

/// Returns how many of the [`targets`] are not backups.
pub(crate) fn main_target_count(
    origins: &[UpstreamAddressSource],
    config: &ForwardConfig,
) -> usize {
    targets(&origins[..origins.len().saturating_sub(config.backup_count)]).len()
}

/// Returns the upstream addresses of all configured sources, with their encryption, in order.
pub(crate) fn targets(origins: &[UpstreamAddressSource]) -> Vec<UpstreamTarget> {
    origins
        .iter()
        .flat_map(|origin| match origin {
            UpstreamAddressSource::Fixed(target) => vec![target.clone()],
            UpstreamAddressSource::Host(UpstreamHost {
                addrs, protection, ..
            }) => addrs
                .iter()
                .map(|&addr| UpstreamTarget {
                    addr,
                    encryption: protection.clone(),
                })
                .collect(),
            UpstreamAddressSource::File(followed) => followed
                .addrs
                .iter()
                .copied()
                .map(UpstreamTarget::plain)
                .collect(),
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU8, Ordering};

    use portolan_proto::Rtype;
    use portolan_testkit::upstream::{FakeUpstream, ReplyBuilder};
    use portolan_testkit::wait::TEST_TIMEOUT;

    use super::*;

    #[tokio::test]
    async fn the_ttl_sets_the_next_lookup_within_limits() {
        for (ttl, seconds) in [(0, 5), (20, 20), (600, 60)] {
            let resolver = FakeUpstream::start(move |query| match query.qtype {
                Rtype::A => ReplyBuilder::to(query).a([127, 0, 0, 1], ttl).send(),
                _ => ReplyBuilder::to(query).soa(60, 60).send(),
            });
            let resolver = resolver.await.unwrap();
            let servers = |_: &Name| BootstrapServers {
                resolver: vec![resolver.addr()],
                ..BootstrapServers::default()
            };
            let mut origin = UpstreamAddressSource::host("dns.test", 53, UpstreamEncryption::None);
            let before = Instant::now();
            let delay = Duration::from_secs(seconds);
            while origin.awaits_look_up() {
                origin.check(servers).await;
                tokio::task::yield_now().await;
                assert!(before.elapsed() < TEST_TIMEOUT, "{origin:?}");
            }
            let expected = before + delay..=Instant::now() + delay;
            assert!(expected.contains(&origin.due().unwrap()), "TTL {ttl}");
        }
    }

    #[tokio::test]
    async fn a_host_name_is_resolved_again_when_due() {
        let last = Arc::new(AtomicU8::new(1));
        let octet = Arc::clone(&last);
        let resolver =
            FakeUpstream::start(
                move |query| match (query.qtype, octet.load(Ordering::Relaxed)) {
                    (Rtype::A, octet) if octet > 0 => {
                        ReplyBuilder::to(query).a([127, 0, 0, octet], 60).send()
                    }
                    _ => ReplyBuilder::to(query).soa(60, 60).send(),
                },
            )
            .await
            .unwrap();
        let servers = |_: &Name| BootstrapServers {
            resolver: vec![resolver.addr()],
            ..BootstrapServers::default()
        };
        let mut origin = UpstreamAddressSource::host("dns.test", 53, UpstreamEncryption::None);
        origin.check(servers).await;
        last.store(2, Ordering::Relaxed);
        origin.check(servers).await;
        let first = UpstreamTarget::plain("127.0.0.1:53".parse().unwrap());
        assert_eq!(targets(std::slice::from_ref(&origin)), [first], "not yet");
        for (octet, expected) in [
            (2, "127.0.0.2:53"),
            (2, "127.0.0.2:53"),
            // The name has no address any more, so the previous ones are kept.
            (0, "127.0.0.2:53"),
        ] {
            last.store(octet, Ordering::Relaxed);
            if let UpstreamAddressSource::Host(UpstreamHost { due, .. }) = &mut origin {
                *due = Instant::now();
            }
            origin.check(servers).await;
            assert!(origin.outage().is_none());
            let targets = targets(std::slice::from_ref(&origin));
            assert_eq!(targets, [UpstreamTarget::plain(expected.parse().unwrap())]);
        }
    }
}
