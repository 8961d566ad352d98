//! Keeps the known hosts in `cluster-PORT.hosts`, a [`RecoveryFile`](portolan_state::RecoveryFile) with a [`StoredHosts`].

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use portolan_replication::MemberId;
use portolan_state::StateDirectory;
use ring::hmac;
use serde::{Deserialize, Serialize};

use super::writer::BackgroundFile;
use super::{HostPresence, KnownHost, KnownHosts, MAX_KNOWN_HOSTS, MISSING_GRACE};
use crate::config::{ClusterConfig, SeedAddress};

/// The file of known hosts, and the settings of the cluster that they belong to.
pub(crate) struct KnownHostStore {
    label: String,
    /// The seeds that have led to the hosts.
    pub(crate) seeds: Vec<SeedAddress>,
    /// The key that encrypts, if there is one.
    pub(crate) key: Option<Vec<u8>>,
    /// Whether the file had hosts at the start, and was written with the present settings.
    pub(crate) knew_cluster: bool,
    file: BackgroundFile<StoredHosts>,
}

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
struct StoredHosts {
    /// The start of an HMAC of the label and the seeds, made with the key.
    cluster: [u8; 4],
    hosts: Vec<StoredHost>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct StoredHost {
    name: String,
    address: SocketAddr,
    has_stopped: bool,
    was_seed: bool,
    absent_hours: u16,
    /// The further minutes for which its names are kept at providers. Older files lack it.
    #[serde(default)]
    keeps_names_minutes: Option<u64>,
}

/// The step in which the time for a host's names is stored, so that the file is rarely written.
const STEP_MINUTES: u64 = 5;

impl KnownHostStore {
    /// Returns the store and its hosts. Those that were stored with other settings may belong to another
    /// cluster, so they only keep their names at providers.
    pub(crate) async fn open(
        directory: &StateDirectory,
        config: &ClusterConfig,
        key: Option<Vec<u8>>,
        now: Instant,
    ) -> (Self, KnownHosts) {
        let name = format!("cluster-{}.hosts", config.bind.port());
        let file = BackgroundFile::<StoredHosts>::open(directory, &name).await;

        let label = config.label.clone();
        let seeds = config.settings.seeds.clone();
        let cluster = fingerprint(&label, &seeds, key.as_deref());
        let stored = file.content();
        let is_same_cluster = stored.cluster == cluster;
        let knew_cluster = is_same_cluster && !stored.hosts.is_empty();
        let hosts = (0..)
            .zip(&stored.hosts)
            .take(MAX_KNOWN_HOSTS)
            .map(|(number, host)| {
                let host = host.restore(number, now);
                if is_same_cluster {
                    host
                } else {
                    host.for_names_only()
                }
            })
            .map(|host| (host.id.clone(), host))
            .collect();
        let known = KnownHosts {
            hosts,
            ..KnownHosts::default()
        };

        let store = Self {
            label,
            seeds,
            key,
            knew_cluster,
            file,
        };
        (store, known)
    }

    /// Has the file written in the background, if its content has changed.
    pub(crate) fn save(&self, hosts: &KnownHosts) {
        let content = StoredHosts {
            cluster: fingerprint(&self.label, &self.seeds, self.key.as_deref()),
            hosts: hosts.hosts.values().map(StoredHost::new).collect(),
        };
        self.file.save(content);
    }
}

impl StoredHost {
    fn new(host: &KnownHost) -> Self {
        Self {
            name: host.id.name().to_owned(),
            address: host.address,
            has_stopped: host.presence == HostPresence::Stopped,
            was_seed: host.was_seed,
            absent_hours: u16::try_from(host.absent_for.as_secs() / 3_600).unwrap_or(u16::MAX),
            keeps_names_minutes: Some(
                host.keeps_names_for
                    .as_secs()
                    .div_ceil(60)
                    .next_multiple_of(STEP_MINUTES),
            ),
        }
    }

    /// Returns the host as absent. `number` tells hosts with the same name apart.
    fn restore(&self, number: u64, now: Instant) -> KnownHost {
        let absent_for = Duration::from_hours(self.absent_hours.into());
        let keeps_names_for = match self.keeps_names_minutes {
            Some(minutes) => Duration::from_secs(minutes.saturating_mul(60)).min(MISSING_GRACE),
            None => MISSING_GRACE.saturating_sub(absent_for),
        };
        KnownHost {
            id: MemberId::new(&self.name, number),
            address: self.address,
            presence: if self.has_stopped {
                HostPresence::Stopped
            } else {
                HostPresence::Lost
            },
            absent_for,
            keeps_names_for,
            updated: now,
            is_restored: true,
            is_listed: false,
            is_often_off: false,
            is_replica: false,
            was_seed: self.was_seed,
            heard_at: None,
        }
    }
}

fn fingerprint(label: &str, seeds: &[SeedAddress], key: Option<&[u8]>) -> [u8; 4] {
    let seeds: BTreeSet<_> = seeds.iter().map(|seed| (&seed.host, seed.port)).collect();
    let settings = serde_json::to_vec(&(label, seeds)).unwrap_or_default();
    let key = hmac::Key::new(hmac::HMAC_SHA256, key.unwrap_or_default());
    let tag = hmac::sign(&key, &settings);
    tag.as_ref().first_chunk().copied().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use portolan_replication::MemberState;
    use portolan_runtime::clock::now;

    use super::*;
    use crate::testing::view;

    #[test]
    fn the_time_for_the_names_of_an_absent_host_survives_a_restart_rounded_up() {
        let start = now();
        let mut hosts = KnownHosts::default();
        hosts.update(&[view("b", 1, 2, MemberState::Failed)], None, start);
        hosts.update(&[], None, start + Duration::from_mins(42));
        let mut stored = StoredHost::new(hosts.missing().unwrap());
        assert_eq!(
            stored.restore(0, start).keeps_names_for,
            Duration::from_mins(20)
        );

        stored.keeps_names_minutes = None;
        assert_eq!(stored.restore(0, start).keeps_names_for, MISSING_GRACE);
        stored.absent_hours = 1;
        assert_eq!(stored.restore(0, start).keeps_names_for, Duration::ZERO);
    }
}
