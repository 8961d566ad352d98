//! Stores the sightings of devices, and compares them with those of the other members.
//!
//! The file `sightings` is a [`RecoveryFile`] with an array of [`Sighting`]s.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use portolan_clients::Sighting;
use portolan_runtime::Tasks;
use portolan_runtime::clock::{now, tick};
use portolan_state::RecoveryFile;
use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;

use crate::report::json;
use crate::reporter::MemberReporter;

pub(crate) const TOPIC: &str = "sightings/1";

/// A member's reply to the empty request.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct SightingsReply {
    sightings: Vec<Sighting>,
    /// The addresses of its host and its containers.
    servers: Vec<IpAddr>,
}

const FILE_NAME: &str = "sightings";

const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// The time after which a member is asked again, for each other member.
const REFRESH_INTERVAL: Duration = Duration::from_mins(1);

const TIMEOUT: Duration = Duration::from_secs(2);

/// The time after which later times are written. The warnings count in days.
const SAVE_INTERVAL: Duration = Duration::from_hours(1);

/// The shortest time between two writes for devices that were added or forgotten.
const MIN_SAVE_INTERVAL: Duration = Duration::from_mins(1);

const MAX_SERVERS: usize = 1_024;

impl MemberReporter {
    pub(crate) fn answer_sightings(&self) -> Vec<u8> {
        let (sightings, servers) = (
            self.view.clients.sightings().0,
            self.view.clients.own_addresses(),
        );
        json(&SightingsReply { sightings, servers }).into_bytes()
    }
}

/// Asks one member at a time: each when it joins, and then at intervals. Never returns.
pub(crate) async fn compare(reporter: Arc<MemberReporter>) {
    let clients = &reporter.view.clients;
    let mut asked: BTreeMap<String, (Instant, Vec<IpAddr>)> = BTreeMap::new();
    loop {
        tick(CHECK_INTERVAL).await;
        let members = reporter.view.clusters.members();
        asked.retain(|id, _| members.iter().any(|member| member.id == *id));
        // Without a secret, any device could pose as a member to escape its offline time.
        let trusted = Vec::from_iter(
            members
                .iter()
                .filter(|member| reporter.reports.is_reporting(&member.id)),
        );
        let interval = REFRESH_INTERVAL * u32::try_from(trusted.len()).unwrap_or(1);
        let due = trusted.iter().find(|member| {
            asked
                .get(&member.id)
                .is_none_or(|(time, _)| *time + interval <= now())
        });
        if let Some(member) = due.filter(|_| clients.is_maintained()) {
            let recipient = std::slice::from_ref(&member.id);
            let replies = reporter
                .requests
                .send_to(Some(recipient), TOPIC, &[], TIMEOUT)
                .await
                .replies;
            // This is all that is known of an earlier release.
            let address = member
                .address
                .iter()
                .flat_map(|text| text.parse())
                .map(|address: SocketAddr| address.ip());
            let (time, servers) = asked
                .entry(member.id.clone())
                .or_insert_with(|| (now(), address.clone().collect()));
            *time = now();
            for reply in replies
                .iter()
                .flat_map(|reply| serde_json::from_slice::<SightingsReply>(&reply.body))
            {
                clients.add_sightings(reply.sightings);
                *servers = address
                    .clone()
                    .chain(reply.servers)
                    .take(MAX_SERVERS)
                    .collect();
            }
        }
        let servers = asked.values().flat_map(|(_, servers)| servers).copied();
        clients.set_member_addresses(BTreeSet::from_iter(servers));
    }
}

/// Loads the sightings, and keeps their file current until `tasks` are cancelled.
pub(crate) async fn store(reporter: Arc<MemberReporter>, tasks: Tasks) {
    let (clients, directory) = (&reporter.view.clients, reporter.view.settings.directory());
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
    let reader = Arc::clone(&file);
    let mut saved = spawn_blocking(move || reader.read())
        .await
        .ok()
        .flatten()
        .unwrap_or_default();
    clients.add_sightings(saved.clone());
    let (mut saved_at, mut is_running) = (None, true);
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
            (saved, saved_at) = (sightings.clone(), Some(now()));
            let file = Arc::clone(&file);
            // The other stores report a disk that cannot be written.
            let write = move || {
                if sightings.is_empty() {
                    file.remove()
                } else {
                    drop(file.write(&sightings))
                }
            };
            drop(spawn_blocking(write).await);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use portolan_state::StateDirectory;

    use super::*;

    #[test]
    fn a_file_of_version_1_is_read() {
        let samples =
            StateDirectory::new(Some(Path::new(env!("CARGO_MANIFEST_DIR")).join("samples")));
        let sightings: Vec<Sighting> = RecoveryFile::new(&samples, FILE_NAME).read().unwrap();
        assert!(include_str!("../samples/recovery/sightings").ends_with(&json(&sightings)));
    }
}
