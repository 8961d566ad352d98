//! Fixtures, and simulated time for tests that use real sockets.

use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError, SyncSender};
use std::time::Duration;

use portolan_replication::{MemberId, MemberReplicationStatus, MemberState};
use tokio::task::JoinSet;

use crate::admission::HostAdmission;
use crate::config::{ClusterConfig, ClusterSettings, SeedAddress};

/// Makes the paused clock of the current runtime advance in small steps, until it is dropped.
///
/// Tokio advances a paused clock to the next timer even if a socket has become readable, so each
/// packet would arrive after the timeout that waits for it. With this, a packet takes one step,
/// however busy the machine is.
///
/// The clock stands still while any task is runnable. A test that finishes has therefore also shown
/// that no task spins.
pub(crate) struct SteppedClock {
    _ticker: JoinSet<()>,
    _watchdog: SyncSender<()>,
}

const STEP: Duration = Duration::from_millis(2);

/// The real time after which a test is taken to be stuck in a task that spins.
const WATCHDOG_TIMEOUT: Duration = Duration::from_mins(3);

impl SteppedClock {
    pub(crate) fn start() -> Self {
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        socket.connect(socket.local_addr().unwrap()).unwrap();
        let mut ticker = JoinSet::new();
        ticker.spawn(async move {
            loop {
                // A busy kernel may deliver loopback packets late. Once this one has arrived, so
                // have those that were sent before it.
                socket.send(&[0]).unwrap();
                socket.recv(&mut [0]).unwrap();
                tokio::time::sleep(STEP).await;
            }
        });
        let (watchdog, dropped) = mpsc::sync_channel(0);
        std::thread::spawn(move || {
            if dropped.recv_timeout(WATCHDOG_TIMEOUT) == Err(RecvTimeoutError::Timeout) {
                eprintln!("the test has not finished: a task may be spinning");
                std::process::abort();
            }
        });
        Self {
            _ticker: ticker,
            _watchdog: watchdog,
        }
    }
}

/// Returns an admission of all hosts in `networks`, or of all hosts if that is empty.
pub(crate) fn admission(networks: &[&str]) -> Arc<HostAdmission> {
    let networks = networks.iter().map(|network| network.parse().unwrap());
    Arc::new(HostAdmission::new(networks.collect(), true))
}

/// Returns the status of a member without records.
pub(crate) fn view(
    name: &str,
    boot: u64,
    port: u16,
    state: MemberState,
) -> MemberReplicationStatus {
    MemberReplicationStatus {
        id: MemberId::new(name, boot),
        address: Some(SocketAddr::from(([192, 0, 2, 1], port))),
        state,
        epoch: 1,
        version: 1,
        records: 0,
        served: false,
        is_held: false,
        held_for: Duration::ZERO,
        is_ignored: false,
        complete: true,
        in_sync: true,
        joined_at: None,
        heard_at: None,
    }
}

/// Returns the configuration of a member with one seed.
pub(crate) fn config(bind: &str, seed: &str) -> ClusterConfig {
    ClusterConfig {
        name: "a".to_owned(),
        bind: bind.parse().unwrap(),
        is_bind_configured: true,
        advertise: None,
        host_ips: Vec::new(),
        label: String::new(),
        networks: Vec::new(),
        discovery_port: 0,
        settings: ClusterSettings {
            seeds: vec![SeedAddress {
                host: seed.to_owned(),
                port: 7_946,
            }],
            ..ClusterSettings::default()
        },
    }
}

/// Returns the description of a container with this name.
#[cfg(test)]
pub(crate) fn container_origin(name: &str) -> portolan_table::SourceOrigin {
    use portolan_table::{RecordSource, SourceKind, SourceOrigin};

    static CONTAINER: SourceKind = SourceKind {
        word: SourceKind::CONTAINER_WORD,
        ..SourceKind::ITEM
    };
    SourceOrigin::of(&RecordSource::new(&CONTAINER, "engine".into(), name.into()))
}
