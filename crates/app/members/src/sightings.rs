//! Stores the sightings of devices, and compares them with those of the other members.
//!
//! The file `sightings` is a [`RecoveryFile`] with an array of [`Sighting`]s, and `member-addresses` is
//! one with an array of addresses for the name of each member.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use portolan_clients::Sighting;
use portolan_cluster::{MemberState, MemberStatus};
use portolan_runtime::Tasks;
use portolan_runtime::clock::{now, tick};
use portolan_state::RecoveryFile;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;

use crate::report::json;
use crate::reporter::MemberReporter;
use crate::schedule::RequestSchedule;

pub(crate) const TOPIC: &str = "sightings/1";

/// A member's reply to the empty request.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct SightingsReply {
    sightings: Vec<Sighting>,
    /// The addresses of its host and its containers.
    servers: Vec<IpAddr>,
    /// The addresses of its host alone.
    host: Vec<IpAddr>,
}

/// The addresses of the host and the containers of each other member, by its name.
type MemberAddresses = BTreeMap<String, BTreeSet<IpAddr>>;

const FILE_NAME: &str = "sightings";

const ADDRESSES_FILE_NAME: &str = "member-addresses";

const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// The time after which one member is asked again, and the usual pause after a revision.
const REFRESH_INTERVAL: Duration = Duration::from_mins(1);

/// The interval between writes when only the times have changed. The warnings count in days.
const SAVE_INTERVAL: Duration = Duration::from_hours(1);

/// The shortest time between two writes for devices that were added or forgotten.
const MIN_SAVE_INTERVAL: Duration = Duration::from_mins(1);

/// The time for which the host of a stopped member still counts as a server.
const ABSENCE_TIME: Duration = Duration::from_hours(24);

const MAX_SERVERS: usize = 1_024;

impl MemberReporter {
    pub(crate) fn answer_sightings(&self) -> Vec<u8> {
        let clients = &self.view.clients;
        let (mut sightings, _) = clients.sightings();
        for sighting in &mut sightings {
            sighting.is_local = false;
        }
        let reply = SightingsReply {
            sightings,
            servers: clients.own_addresses(),
            host: clients.host_addresses(),
        };
        json(&reply).into_bytes()
    }
}

/// Announces a new revision when a device appears or the addresses of the containers change. The mere
/// times of queries can wait for the refresh. Never returns.
pub(crate) async fn announce(reporter: Arc<MemberReporter>) {
    let clients = &reporter.view.clients;
    let mut announced = None;
    let started = now();
    for revision in 1..=u64::MAX {
        tick(CHECK_INTERVAL).await;
        let current = clients.is_maintained().then(|| {
            let arrivals = clients.arrivals();
            let addresses: BTreeSet<_> = clients.own_addresses().into_iter().collect();
            (arrivals, addresses)
        });
        if current != announced {
            announced = current;
            reporter.reports.announce(TOPIC, Some(revision));
            // Most devices and containers appear in the first seconds.
            tokio::time::sleep(REFRESH_INTERVAL.min(now() - started)).await;
        }
    }
}

/// Fetches the sightings and addresses of the other members. Never returns.
pub(crate) async fn compare(reporter: Arc<MemberReporter>) {
    let clients = &reporter.view.clients;
    let directory = reporter.view.settings.directory();
    directory.wait_for_final_user().await;
    // A member whose server does not return after a power cut still needs names, to repair itself.
    let file = Arc::new(RecoveryFile::<MemberAddresses>::new(
        directory,
        ADDRESSES_FILE_NAME,
    ));
    let mut servers = read(&file).await;
    let mut saved = servers.clone();
    let mut last_seen = BTreeMap::new();
    let started = now();
    let mut schedule = RequestSchedule::new(TOPIC, REFRESH_INTERVAL, started);
    let mut hosts = MemberAddresses::new();
    loop {
        clients.set_member_addresses(servers.values().flatten().copied().collect());
        tick(CHECK_INTERVAL).await;
        last_seen.retain(|_, time: &mut Instant| now() < *time + ABSENCE_TIME);
        servers.retain(|name, _| last_seen.contains_key(name) || now() < started + ABSENCE_TIME);
        let mut members = reporter.view.clusters.members();
        hosts.retain(|name, _| members.iter().any(|member| member.name == *name));
        // These names are only displayed, so they need no secret.
        clients.set_member_hosts(host_names(&members, &hosts));
        // Only members with the secret report. Otherwise any device could pose as one to stay online.
        members
            .retain(|member| clients.is_maintained() && reporter.reports.is_reporting(&member.id));
        let mut revisions = reporter.reports.revisions(TOPIC);
        revisions.retain(|id, _| members.iter().any(|member| member.id == *id));
        let outcome = schedule
            .send(&reporter.requests, &revisions, Vec::new)
            .await;
        for member in members {
            last_seen.insert(member.name.clone(), now());
            let addresses = servers.entry(member.name.clone()).or_default();
            for reply in outcome
                .replies
                .iter()
                .filter(|reply| reply.member.id == member.id)
                .flat_map(|reply| serde_json::from_slice::<SightingsReply>(&reply.body))
            {
                clients.add_sightings(reply.sightings);
                *addresses = reply.servers.into_iter().take(MAX_SERVERS).collect();
                let host = reply.host.into_iter().take(MAX_SERVERS).collect();
                hosts.insert(member.name.clone(), host);
            }
            // A member behind a published port does not have this address on an interface.
            addresses.extend(advertised_ip(&member));
        }
        if servers != saved {
            saved.clone_from(&servers);
            write(&file, servers.clone()).await;
        }
    }
}

/// Iterates over the addresses of the other members' hosts, each with the member's name. `reported` has
/// those that a member does not advertise.
fn host_names<'a>(
    members: &'a [MemberStatus],
    reported: &'a MemberAddresses,
) -> impl Iterator<Item = (IpAddr, &'a str)> {
    members
        .iter()
        .filter(|member| member.state != MemberState::Local)
        .flat_map(|member| {
            reported
                .get(&member.name)
                .into_iter()
                .flatten()
                .copied()
                .chain(advertised_ip(member))
                .map(|address| (address, member.name.as_str()))
        })
}

fn advertised_ip(member: &MemberStatus) -> Option<IpAddr> {
    let address: SocketAddr = member.address.as_ref()?.parse().ok()?;
    Some(address.ip())
}

/// Loads the sightings, and keeps their file current until `tasks` are cancelled.
pub(crate) async fn store(reporter: Arc<MemberReporter>, tasks: Tasks) {
    let clients = &reporter.view.clients;
    let directory = reporter.view.settings.directory();
    let file = Arc::new(RecoveryFile::<Vec<Sighting>>::new(directory, FILE_NAME));
    // The settings say which devices are restricted, and so which old sightings are still needed.
    let started = async {
        directory.wait_for_final_user().await;
        while !clients.is_maintained() {
            tick(CHECK_INTERVAL).await;
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    };
    if tasks.token().run_until_cancelled(started).await.is_none() {
        return;
    }
    let mut saved = read(&file).await;
    clients.add_sightings(saved.clone());
    let mut saved_at = None;
    let mut is_running = true;
    while is_running {
        is_running = tasks
            .token()
            .run_until_cancelled(tick(CHECK_INTERVAL))
            .await
            .is_some();
        let (mut sightings, is_stored) = clients.sightings();
        sightings.retain(|_| is_stored);
        let interval = if sightings.len() == saved.len() {
            SAVE_INTERVAL
        } else {
            MIN_SAVE_INTERVAL
        };
        let is_due = !is_running
            || sightings.is_empty()
            || saved_at.is_none_or(|time| time + interval <= now());
        if is_due && sightings != saved {
            saved.clone_from(&sightings);
            saved_at = Some(now());
            write(&file, sightings).await;
        }
    }
}

async fn read<T: Serialize + DeserializeOwned + Default + Send + 'static>(
    file: &Arc<RecoveryFile<T>>,
) -> T {
    let file = Arc::clone(file);
    spawn_blocking(move || file.read())
        .await
        .ok()
        .flatten()
        .unwrap_or_default()
}

/// Stores a value, or removes the file if the value is empty.
async fn write<T>(file: &Arc<RecoveryFile<T>>, value: T)
where
    T: Serialize + DeserializeOwned + Default + PartialEq + Send + 'static,
{
    let file = Arc::clone(file);
    // The other stores report a disk that cannot be written.
    let store = move || {
        if value == T::default() {
            file.remove();
        } else {
            drop(file.write(&value));
        }
    };
    drop(spawn_blocking(store).await);
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use portolan_state::StateDirectory;

    use super::*;

    #[test]
    fn the_files_of_version_1_are_read() {
        let samples =
            StateDirectory::new(Some(Path::new(env!("CARGO_MANIFEST_DIR")).join("samples")));
        let sightings: Vec<Sighting> = RecoveryFile::new(&samples, FILE_NAME).read().unwrap();
        assert!(include_str!("../samples/recovery/sightings").ends_with(&json(&sightings)));
        let servers: MemberAddresses = RecoveryFile::new(&samples, ADDRESSES_FILE_NAME)
            .read()
            .unwrap();
        assert_eq!(servers["attic"].len(), 2);
    }
}
