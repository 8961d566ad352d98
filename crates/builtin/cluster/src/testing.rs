//! Simulated time for tests that use real sockets.

use std::net::UdpSocket;
use std::sync::mpsc::{self, RecvTimeoutError, SyncSender};
use std::time::Duration;

use tokio::task::JoinSet;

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
