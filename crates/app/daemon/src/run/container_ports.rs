//! Follows which of the server's HTTP ports belong to containers, also while those are stopped.
//!
//! If the server took such a port, its container could not start again. At boot the server starts
//! first, so the file `recovery/ports` remembers the ports.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use portolan_admin::AdminEndpoint;
use portolan_docker::{ContainerPort, DockerHandle};
use portolan_runtime::clock::{now, uptime};
use portolan_state::{RecoveryFile, StateDirectory};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

/// The addresses that containers publish.
#[derive(Clone, Debug, Default)]
pub(super) struct ReservedPorts {
    ports: BTreeMap<SocketAddr, Reservation>,
    /// Whether each engine has listed its containers or has turned out to be missing.
    pub(super) is_known: bool,
}

#[derive(Clone, Debug)]
struct Reservation {
    container: String,
    /// The time until which the container counts as having run lately.
    used_until: Instant,
    /// The time at which the reservation ends, unless a container still has the port.
    expires: Instant,
}

/// The ports that the containers of all engines publish at one time.
struct PortListing {
    ports: Vec<ContainerPort>,
    /// Whether every engine has listed all of its ports.
    is_complete: bool,
    /// Whether each engine has listed its ports or has turned out to be missing.
    is_known: bool,
}

/// The ports of the containers that have run lately, as they are stored.
type StoredPorts = BTreeMap<SocketAddr, StoredPort>;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct StoredPort {
    container: String,
    /// The rest of [`USE_TIME`], rounded up. The clock may be wrong at boot, and the time while the
    /// host is off must not count.
    hours: u8,
}

/// The time for which a stopped container keeps an HTTP port.
const USE_TIME: Duration = Duration::from_hours(24);

/// The time for which the port of a removed container stays reserved, because an update removes it
/// before it creates the next. After a boot, containers get the same time to be created.
const RESERVATION_TIME: Duration = Duration::from_mins(5);

/// The time after the host's boot during which an engine that cannot be reached is expected to start.
const ENGINE_BOOT_TIME: Duration = Duration::from_mins(2);

/// The pause after a reload, in which the event of a container that was removed just before it arrives.
const RELOAD_PAUSE: Duration = Duration::from_secs(1);

/// The pause between two readings of the containers.
const PAUSE: Duration = Duration::from_millis(100);

impl ReservedPorts {
    /// Reads the stored ports. This blocks.
    pub(super) fn read(directory: &StateDirectory, now: Instant) -> Self {
        let stored = file(directory).read().unwrap_or_default();
        let ports = stored
            .into_iter()
            .map(|(address, StoredPort { container, hours })| {
                let used_until = now + Duration::from_hours(hours.into()).min(USE_TIME);
                (
                    address,
                    Reservation {
                        container,
                        used_until,
                        expires: now,
                    },
                )
            });
        Self {
            ports: ports.collect(),
            is_known: false,
        }
    }

    /// Returns the name of a container that has lately run with the port of `endpoint`.
    pub(super) fn recent_user(&self, endpoint: &AdminEndpoint, now: Instant) -> Option<String> {
        self.to_stored(now)
            .into_iter()
            .find_map(|(address, port)| endpoint.overlaps(address).then_some(port.container))
    }

    /// Returns the addresses of the containers that have run lately.
    pub(super) fn in_use(&self, now: Instant) -> Vec<SocketAddr> {
        self.to_stored(now).into_keys().collect()
    }

    /// Keeps `reserved` up to date for the ports of `endpoints`, and stores it.
    pub(super) async fn follow(
        mut self,
        mut engines: Vec<DockerHandle>,
        endpoints: Vec<AdminEndpoint>,
        directory: StateDirectory,
        reserved: watch::Sender<Self>,
    ) {
        let follows_reload = self.is_known;
        if follows_reload {
            sleep(RELOAD_PAUSE).await;
        }

        let mut stored = self.to_stored(now());
        let grace_period = time_left_to_create_containers(&engines);
        let expires = now() + grace_period;
        for port in self.ports.values_mut() {
            port.expires = expires;
        }
        self.is_known = false;
        let numbers: Vec<_> = endpoints.iter().filter_map(AdminEndpoint::port).collect();

        loop {
            let is_booting = uptime().is_some_and(|time| time < ENGINE_BOOT_TIME);
            let time = now();
            let expired = self.containers_with_expired_ports(time);
            let Some(mut listing) = list_ports(&engines, &numbers, &expired, is_booting).await
            else {
                return;
            };
            listing.ports.retain(|port| {
                endpoints
                    .iter()
                    .any(|endpoint| endpoint.overlaps(port.address))
            });
            self.update(listing.ports, listing.is_complete, time);
            self.is_known |= listing.is_known;
            if self.is_known {
                reserved.send_replace(self.clone());
            }

            let current = self.to_stored(now());
            if current != stored {
                stored.clone_from(&current);
                store(&directory, current).await;
            }

            sleep(PAUSE).await;
            DockerHandle::any_changed(&mut engines).await;
        }
    }

    /// Returns the names of the containers whose reservations end unless they still have their ports.
    fn containers_with_expired_ports(&self, now: Instant) -> Vec<String> {
        self.ports
            .values()
            .filter(|port| port.expires <= now)
            .map(|port| port.container.clone())
            .collect()
    }

    /// Adds the ports that containers have now. If these are all of them, ends the expired reservations.
    fn update(&mut self, found: Vec<ContainerPort>, is_complete: bool, now: Instant) {
        for ContainerPort {
            address,
            container,
            is_running,
        } in found
        {
            let earlier = self.ports.get(&address);
            let used_until = if is_running {
                now + USE_TIME
            } else {
                earlier.map_or(now, |port| port.used_until)
            };
            // Of several containers with the port, the one that uses it is named.
            let container = match earlier {
                Some(port) if !is_running && port.used_until > now => port.container.clone(),
                _ => container.to_string(),
            };
            self.ports.insert(
                address,
                Reservation {
                    container,
                    used_until,
                    expires: now + RESERVATION_TIME,
                },
            );
        }

        // An incomplete listing may lack a container that still has its port.
        if is_complete {
            self.ports.retain(|_, port| port.expires > now);
        }
    }

    fn to_stored(&self, now: Instant) -> StoredPorts {
        self.ports
            .iter()
            .filter(|(_, port)| port.used_until > now)
            .map(|(address, port)| {
                let hours = (port.used_until - now)
                    .as_secs()
                    .div_ceil(3_600)
                    .try_into()
                    .unwrap_or(u8::MAX);
                (
                    *address,
                    StoredPort {
                        container: port.container.clone(),
                        hours,
                    },
                )
            })
            .collect()
    }
}

/// Returns the rest of the time that `engines` get after the host's boot to create their containers.
fn time_left_to_create_containers(engines: &[DockerHandle]) -> Duration {
    if engines.is_empty() {
        return Duration::ZERO;
    }
    uptime().map_or(Duration::ZERO, |uptime| {
        RESERVATION_TIME.saturating_sub(uptime)
    })
}

/// Asks all engines for the containers that take a port with one of the `numbers`, including the
/// `expired` ones. Returns `None` if the watcher of an engine has ended.
async fn list_ports(
    engines: &[DockerHandle],
    numbers: &[u16],
    expired: &[String],
    is_booting: bool,
) -> Option<PortListing> {
    let mut listing = PortListing {
        ports: Vec::new(),
        is_complete: true,
        is_known: true,
    };
    for engine in engines {
        let snapshot = engine.snapshot_for_ports(numbers, expired).await?;
        let stays_missing = snapshot.is_missing && !is_booting;
        listing.is_complete &= snapshot.has_all_ports;
        listing.is_known &= snapshot.has_all_ports || stays_missing;
        listing.ports.extend(snapshot.ports());
    }
    Some(listing)
}

async fn store(directory: &StateDirectory, ports: StoredPorts) {
    directory.wait_for_final_user().await;
    let file = file(directory);
    if let Ok(Err(error)) = spawn_blocking(move || file.write(&ports)).await {
        tracing::debug!(%error, "cannot store the ports of containers");
    }
}

fn file(directory: &StateDirectory) -> RecoveryFile<StoredPorts> {
    RecoveryFile::new(directory, "ports")
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_stored_port_stays_until_its_container_has_long_been_stopped_or_is_gone() {
        let temporary = tempfile::tempdir().unwrap();
        let directory = StateDirectory::new(Some(temporary.path().into()));
        assert!(file(&directory).is_writable());
        fs::write(
            file(&directory).path().unwrap(),
            include_bytes!("../../tests/ports-v1"),
        )
        .unwrap();
        let start = now();
        let address = "0.0.0.0:8080".parse().unwrap();
        let port = |is_running| {
            vec![ContainerPort {
                address,
                container: "torrent".into(),
                is_running,
            }]
        };
        assert_eq!(
            Some(ReservedPorts::read(&directory, start).to_stored(start)),
            file(&directory).read()
        );
        for (found, is_complete, hours, is_reserved) in [
            (Vec::new(), false, 23, true),
            (Vec::new(), true, 0, false),
            (port(false), true, 23, true),
            (port(false), true, 24, false),
            (port(true), true, 48, true),
        ] {
            let mut ports = ReservedPorts::read(&directory, start);
            let later = start + Duration::from_hours(hours);
            ports.update(found, is_complete, later);
            assert_eq!(
                ports.in_use(later) == [address],
                is_reserved,
                "{ports:?} after {hours} h"
            );
        }
    }
}
