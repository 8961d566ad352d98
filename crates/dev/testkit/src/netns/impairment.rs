//! Drops, delays, reorders and corrupts packets.
//!
//! iptables rules divert packets to a kernel queue (`-j NFQUEUE`). This module reads them from the
//! queue and reinjects each as the test decides.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use nfq::{Message, Queue, Verdict};

use super::NetworkNamespace;
use super::capture::CapturedPacket;
use crate::wait::{clock, pause};

/// A packet interceptor that delays or modifies the traffic of some ports. After it is dropped,
/// that traffic is lost.
#[derive(Debug)]
pub struct PacketImpairment {
    /// The number of packets intercepted.
    seen: Arc<AtomicUsize>,
    /// Whether the interceptor thread should exit.
    done: Arc<AtomicBool>,
}

/// The action to take on an intercepted packet.
#[derive(Clone, Debug)]
pub enum PacketAction {
    /// Deliver the packet unchanged.
    Pass,
    /// Discard the packet.
    Drop,
    /// Deliver the packet after this delay.
    Delay(Duration),
    /// Deliver these bytes instead.
    Replace(Vec<u8>),
}

impl PacketImpairment {
    /// Intercepts all incoming UDP and TCP packets from or to `ports`, and lets `decide` choose the
    /// action for each.
    ///
    /// # Errors
    ///
    /// Fails if the kernel does not support NFQUEUE or `iptables` is missing.
    pub fn start(
        namespace: &NetworkNamespace,
        ports: &[u16],
        mut decide: impl FnMut(&CapturedPacket) -> PacketAction + Send + 'static,
    ) -> anyhow::Result<Self> {
        let mut queue = namespace.enter(|| {
            let mut queue = Queue::open().context("a queue of packets")?;
            queue.bind(QUEUE).context("a queue of packets")?;
            queue.set_nonblocking(true);
            Ok(queue)
        })?;
        let mut rules = String::from("*filter\n");
        for port in ports {
            for protocol in ["udp", "tcp"] {
                for side in ["dport", "sport"] {
                    rules.push_str(&format!(
                        "-A INPUT -p {protocol} --{side} {port} -j NFQUEUE --queue-num {QUEUE}\n"
                    ));
                }
            }
        }
        namespace.run(&["iptables-restore"], &(rules + "COMMIT\n"))?;
        let impairment = Self {
            seen: Arc::default(),
            done: Arc::default(),
        };
        let seen = Arc::clone(&impairment.seen);
        let done = Arc::clone(&impairment.done);
        thread::Builder::new().spawn(move || {
            let mut late: BTreeMap<(Instant, usize), Message> = BTreeMap::new();
            while !done.load(Ordering::Relaxed) {
                while let Some(entry) = late.first_entry()
                    && entry.key().0 <= clock()
                {
                    let _ = queue.verdict(entry.remove());
                }
                let mut message = match queue.recv() {
                    Ok(message) => message,
                    Err(error) if error.kind() == ErrorKind::WouldBlock => {
                        pause(POLL_INTERVAL);
                        continue;
                    }
                    Err(_) => continue,
                };
                let number = seen.fetch_add(1, Ordering::Relaxed);
                message.set_verdict(Verdict::Accept);
                let action = CapturedPacket::read(message.get_payload())
                    .map_or(PacketAction::Pass, |p| decide(&p));
                match action {
                    PacketAction::Pass => {}
                    PacketAction::Drop => message.set_verdict(Verdict::Drop),
                    PacketAction::Replace(octets) => message.set_payload(octets),
                    PacketAction::Delay(by) => {
                        late.insert((clock() + by, number), message);
                        continue;
                    }
                }
                let _ = queue.verdict(message);
            }
        })?;
        Ok(impairment)
    }

    /// Returns the number of packets intercepted so far.
    pub fn seen(&self) -> usize {
        self.seen.load(Ordering::Relaxed)
    }
}

impl Drop for PacketImpairment {
    fn drop(&mut self) {
        self.done.store(true, Ordering::Relaxed);
    }
}

/// The NFQUEUE number. Queues are per namespace, so it cannot collide.
const QUEUE: u16 = 0;

/// The time to sleep when the queue is empty.
const POLL_INTERVAL: Duration = Duration::from_millis(1);
