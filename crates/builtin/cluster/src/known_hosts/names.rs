//! Remembers the names and the role of each known host, to say what is lost while it is absent.
//!
//! The file `cluster-PORT.names` is a [`RecoveryFile`](portolan_state::RecoveryFile) with a [`StoredHostNames`] for
//! the name of each host. Live hosts are in it too, because a power cut stops all members at once.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bytes::Bytes;
use data_encoding::BASE64;
use portolan_replication::{
    MemberId, MemberReplicationStatus, RecordSetCopy, RemoteRecordChange, ReplicationState,
};
use portolan_state::{MemberRequests, MemberRole, StateDirectory};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::KnownHosts;
use super::writer::BackgroundFile;

/// The last names of all known hosts, and the file that keeps them.
pub(crate) struct RememberedNames {
    hosts: BTreeMap<String, StoredHostNames>,
    /// The version of each host's records that was copied last.
    copied: BTreeMap<String, CopiedVersion>,
    file: BackgroundFile<BTreeMap<String, StoredHostNames>>,
}

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
struct StoredHostNames {
    role: Option<MemberRole>,
    names: Option<HostNames>,
}

/// The last names of one host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HostNames {
    /// The number of all its names.
    pub(crate) count: usize,
    /// Its first records, as a snapshot message of the cluster's protocol.
    #[serde(serialize_with = "write_base64", deserialize_with = "read_base64")]
    records: Bytes,
}

struct CopiedVersion {
    version: (MemberId, u64, u64),
    at: Instant,
}

/// The shortest time between two copies of the records of a live host.
const COPY_INTERVAL: Duration = Duration::from_mins(1);

/// The number of rows that are remembered of one host, and of all together.
const MAX_ROWS_PER_HOST: usize = 8_000;
const MAX_ROWS: usize = 24_000;

impl RememberedNames {
    /// Reads the file of the cluster at `port`, and gives the roles in it to `requests`.
    pub(crate) async fn open(
        directory: &StateDirectory,
        port: u16,
        requests: &MemberRequests,
    ) -> Self {
        let file = BackgroundFile::open(directory, &format!("cluster-{port}.names")).await;
        let hosts: BTreeMap<String, StoredHostNames> = file.content();
        for (name, host) in &hosts {
            if let Some(role) = host.role {
                requests.set_role(name, role);
            }
        }
        Self {
            hosts,
            copied: BTreeMap::new(),
            file,
        }
    }

    /// Copies the records that have changed, forgets the hosts that are no longer `known`, and saves the result.
    pub(crate) fn update(
        &mut self,
        known: &KnownHosts,
        replication: &ReplicationState,
        views: &[MemberReplicationStatus],
        requests: &MemberRequests,
        now: Instant,
    ) {
        let names = known.names();
        self.hosts.retain(|name, _| names.contains(&**name));
        self.copied.retain(|name, _| names.contains(&**name));

        // Of several processes of one host, a live one or else the last that was heard counts.
        let mut processes: Vec<_> = views
            .iter()
            .filter(|view| view.complete && known.contains(&view.id))
            .collect();
        processes.sort_by_key(|view| (view.state.is_live(), view.heard_at));
        let latest: BTreeMap<_, _> = processes
            .into_iter()
            .map(|view| (view.id.name(), view))
            .collect();

        let max_rows = MAX_ROWS_PER_HOST.min(MAX_ROWS / names.len().max(1));
        for (name, view) in latest {
            if self.is_due(view, now)
                && let Some(copy) = replication.copy_records(&view.id, max_rows)
            {
                let version = version_of(view);
                self.copied
                    .insert(name.to_owned(), CopiedVersion { version, at: now });
                self.hosts.entry(name.to_owned()).or_default().names = Some(copy.into());
            }
        }
        for (name, host) in &mut self.hosts {
            host.role = requests.role(name);
        }
        self.file.save(self.hosts.clone());
    }

    pub(crate) fn of(&self, name: &str) -> Option<&HostNames> {
        self.hosts.get(name)?.names.as_ref()
    }

    fn is_due(&self, view: &MemberReplicationStatus, now: Instant) -> bool {
        let Some(copied) = self.copied.get(view.id.name()) else {
            return true;
        };
        // Replication soon drops the records of a member that has gone.
        let is_urgent = !view.state.is_live();
        copied.version != version_of(view) && (is_urgent || now >= copied.at + COPY_INTERVAL)
    }
}

impl HostNames {
    /// Decodes the sources with their rows.
    pub(crate) fn sources(&self) -> Vec<RemoteRecordChange> {
        let copy = RecordSetCopy {
            octets: self.records.clone(),
            name_count: self.count,
        };
        copy.sources()
    }
}

impl From<RecordSetCopy> for HostNames {
    fn from(copy: RecordSetCopy) -> Self {
        Self {
            count: copy.name_count,
            records: copy.octets,
        }
    }
}

fn version_of(view: &MemberReplicationStatus) -> (MemberId, u64, u64) {
    (view.id.clone(), view.epoch, view.version)
}

fn write_base64<S: Serializer>(octets: &Bytes, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&BASE64.encode(octets))
}

fn read_base64<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Bytes, D::Error> {
    let text = String::deserialize(deserializer)?;
    BASE64
        .decode(text.as_bytes())
        .map(Bytes::from)
        .map_err(D::Error::custom)
}
