//! Watches the zones of a server block and sends NOTIFY to secondaries.

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use arc_swap::ArcSwap;
use portolan_problems::ProblemReporter;
use portolan_proto::{Flags, Message, Name, Opcode, Rcode, RrsetRef, Rtype};
use portolan_runtime::clock::unix_time;
use portolan_tsig::TsigExchange;
use portolan_zone::{Zone, ZoneJournalSet, ZoneMap};
use prometheus::IntCounterVec;
use tokio::net::UdpSocket;
use tokio::sync::watch;
use tokio::time::sleep_until;
use tracing::warn;

use super::lag::{SecondaryLag, SecondaryLagChecks};
use super::notify_queue::{NotifyOutcome, NotifyQueue, PendingNotify};
use super::notify_target::NotifyTarget;
use super::problems;
use super::problems::NotifyError;
use crate::clock::now;

/// A task that maintains the journals of zones and sends NOTIFY to secondaries for each new
/// version.
#[derive(Debug)]
pub(crate) struct ZoneNotifier {
    /// The journals from which outgoing transfers are served.
    journals: Arc<ArcSwap<ZoneJournalSet>>,
    secondaries: Vec<NotifyTarget>,
    /// The counter `portolan_notifies_total`, with the labels direction and result.
    count: IntCounterVec,
    /// For each secondary, by index, the reason why it has not validly answered a NOTIFY. Plain
    /// timeouts are not recorded.
    errors: BTreeMap<usize, NotifyError>,
    /// Checks that secondaries transfer the zone versions whose NOTIFY they acknowledged.
    lag: SecondaryLagChecks,
    reporter: ProblemReporter,
    queue: NotifyQueue,
    /// The TSIG state of signed messages that await an answer.
    exchanges: BTreeMap<(Name, usize), TsigExchange>,
    /// The sockets, by the address that they are bound to.
    sockets: BTreeMap<IpAddr, Arc<UdpSocket>>,
}

impl ZoneNotifier {
    /// Creates a notifier that updates `journals` and notifies `secondaries`.
    pub(crate) fn new(
        journals: Arc<ArcSwap<ZoneJournalSet>>,
        secondaries: Vec<NotifyTarget>,
        count: IntCounterVec,
    ) -> Self {
        Self {
            journals,
            secondaries,
            count,
            errors: BTreeMap::new(),
            lag: SecondaryLagChecks::default(),
            reporter: ProblemReporter::new(),
            queue: NotifyQueue::default(),
            exchanges: BTreeMap::new(),
            sockets: BTreeMap::new(),
        }
    }

    /// Processes new versions of the zones until their sender is dropped.
    pub(crate) async fn run(mut self, mut versions: watch::Receiver<Arc<ZoneMap>>) {
        let zones = Arc::clone(&versions.borrow_and_update());
        self.announce_all(zones).await;
        let mut buffer = vec![0; MAX_RESPONSE_BYTES];
        loop {
            let due = self.queue.poll_timeout();
            let sockets: Vec<_> = self.sockets.values().cloned().collect();
            tokio::select! {
                changed = versions.changed() => match changed {
                    Ok(()) => {
                        let zones = Arc::clone(&versions.borrow_and_update());
                        self.update_zones(zones).await;
                    }
                    Err(_) => return,
                },
                (length, from) = receive(&sockets, &mut buffer) => {
                    self.handle_response(buffer.get(..length).unwrap_or_default(), from);
                }
                ((apex, number), lag) = self.lag.next(&self.secondaries) => {
                    self.report_lag(&apex, number, lag);
                }
                () = async {
                    match due {
                        Some(due) => sleep_until(due).await,
                        None => pending().await,
                    }
                } => self.send_due().await,
            }
        }
    }

    /// Schedules a NOTIFY for every zone, even if its journal survived a reload, because the reload
    /// may have changed a secondary, key or source address.
    async fn announce_all(&mut self, zones: Arc<ZoneMap>) {
        self.update_zones(Arc::clone(&zones)).await;
        for zone in zones.iter().filter_map(|(_, zone)| zone.ok()) {
            self.changed(zone.apex());
        }
    }

    /// Updates the journals from `zones` and schedules a NOTIFY for each changed zone.
    async fn update_zones(&mut self, zones: Arc<ZoneMap>) {
        let mut journals = ZoneJournalSet::clone(&self.journals.load());
        let served = Arc::clone(&zones);
        // Comparing large zones is slow.
        let followed = tokio::task::spawn_blocking(move || {
            let changed = journals.update(&zones);
            (journals, changed)
        });
        let Ok((journals, changed)) = followed.await else {
            return;
        };
        self.journals.store(Arc::new(journals));
        self.queue.retain(|apex| served.zone(apex).is_some());
        self.lag.retain(|apex| served.zone(apex).is_some());
        self.clear_unserved(&served);
        for zone in changed {
            self.changed(zone.apex());
        }
    }

    /// Schedules a NOTIFY to each secondary of the zone `apex`.
    fn changed(&mut self, apex: &Name) {
        for (number, secondary) in self.secondaries.iter().enumerate() {
            if secondary.covers(apex) {
                self.queue.changed(apex, number, now());
            }
        }
    }

    /// Sends the NOTIFY messages that are due, and reports secondaries that have not answered.
    async fn send_due(&mut self) {
        while let Some(next) = self.queue.next(now(), rand::random()) {
            let notice = match next {
                Ok(notice) => notice,
                Err((apex, number)) => {
                    let error = self.errors.get(&number).unwrap_or(&NotifyError::Silent);
                    self.report_failure(&apex, number, error);
                    continue;
                }
            };
            match self.send(&notice).await {
                Ok(()) => drop(self.errors.remove(&notice.secondary)),
                Err(error) => {
                    tracing::debug!(zone = %notice.apex, %error, "NOTIFY not sent");
                    self.errors
                        .insert(notice.secondary, NotifyError::Unsent(error.to_string()));
                }
            }
        }
    }

    async fn send(&mut self, notice: &PendingNotify) -> io::Result<()> {
        let journals = self.journals.load();
        let journal = journals.get(&notice.apex);
        let secondary = self.secondaries.get(notice.secondary);
        let Some((journal, secondary)) = journal.zip(secondary) else {
            return Ok(());
        };
        let mut message = build_notify(notice.id, journal.zone());
        if let Some(key) = &secondary.key {
            let exchange = TsigExchange::begin(key, &mut message, unix_time().as_secs());
            let about = (notice.apex.clone(), notice.secondary);
            self.exchanges.insert(about, exchange);
        }
        let server = secondary.server;
        let source = secondary.source.unwrap_or_else(|| match server {
            SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
            SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
        });
        let socket = match self.sockets.get(&source) {
            Some(socket) => Arc::clone(socket),
            None => {
                let socket = Arc::new(UdpSocket::bind((source, 0)).await?);
                self.sockets.insert(source, Arc::clone(&socket));
                socket
            }
        };
        socket.send_to(&message, server).await?;
        Ok(())
    }

    /// Handles a datagram that may be a secondary's response.
    fn handle_response(&mut self, message: &[u8], from: SocketAddr) {
        let from = SocketAddr::new(from.ip().to_canonical(), from.port());
        // The same server may be configured more than once.
        let numbers: Vec<usize> = self
            .secondaries
            .iter()
            .enumerate()
            .filter(|(_, secondary)| secondary.server == from)
            .map(|(number, _)| number)
            .collect();
        for number in numbers {
            if let Some((apex, verdict, rcode)) = self.match_response(message.to_vec(), number) {
                match verdict {
                    NotifyOutcome::Acknowledged => self.acknowledged(apex, number),
                    NotifyOutcome::Refused => {
                        self.report_failure(&apex, number, &NotifyError::Refused(rcode));
                    }
                    NotifyOutcome::Unsolicited => {}
                }
            }
        }
    }

    /// Verifies a response from the secondary `number` and matches it to an outstanding NOTIFY.
    /// Returns `None` if it is malformed or fails TSIG verification.
    fn match_response(
        &mut self,
        mut message: Vec<u8>,
        number: usize,
    ) -> Option<(Name, NotifyOutcome, Rcode)> {
        let parsed = Message::parse(message.clone()).ok()?;
        let (qname, ..) = parsed.question()?;
        let apex = qname.to_name();
        if parsed.flags().opcode() != Opcode::NOTIFY {
            return None;
        }
        let about = (apex, number);
        if let Some(exchange) = self.exchanges.get(&about) {
            // A response without a valid signature may be forged. Its error is kept only to explain
            // why no valid answer arrives.
            if let Err(error) = exchange.clone().verify(&mut message, unix_time().as_secs()) {
                self.errors.insert(number, NotifyError::Unverified(error));
                return None;
            }
        }
        let notice = PendingNotify {
            apex: about.0.clone(),
            secondary: number,
            id: parsed.id(),
        };
        let verdict = self.queue.answered(&notice, parsed.rcode(), now());
        if verdict != NotifyOutcome::Unsolicited {
            self.exchanges.remove(&about);
        }
        Some((notice.apex, verdict, parsed.rcode()))
    }

    fn acknowledged(&mut self, apex: Name, number: usize) {
        self.count("ok");
        if let Some(secondary) = self.secondaries.get(number) {
            let subject = problems::secondary_subject(&apex, secondary.server);
            self.reporter.clear(problems::NOTIFY_FAILS, &subject);
        }
        if let Some(journal) = self.journals.load().get(&apex) {
            self.lag
                .acknowledged((apex, number), journal.zone().soa().serial, now());
        }
    }

    /// Raises the problem that a secondary does not accept NOTIFY.
    fn report_failure(&self, apex: &Name, number: usize, error: &NotifyError) {
        let Some(secondary) = self.secondaries.get(number) else {
            return;
        };
        let problem = problems::notify_fails(apex, secondary, error);
        self.reporter.raise_with(problem, |problem| {
            self.count("failed");
            warn!(
                zone = %apex,
                server = %secondary.server,
                problem = problem.kind.code,
                hint = problem.remedy,
                "secondary does not take NOTIFY: it {error}"
            );
        });
    }

    fn report_lag(&self, apex: &Name, number: usize, lag: SecondaryLag) {
        let Some(&NotifyTarget { server, .. }) = self.secondaries.get(number) else {
            return;
        };
        match lag {
            SecondaryLag::Stale { expected, found } => {
                self.reporter
                    .raise(problems::secondary_stale(apex, server, expected, found));
            }
            SecondaryLag::None => {
                let subject = problems::secondary_subject(apex, server);
                self.reporter.clear(problems::SECONDARY_STALE, &subject);
            }
        }
    }

    /// Clears the problems of the zones that are not served.
    fn clear_unserved(&self, zones: &ZoneMap) {
        let active = self.reporter.active();
        if active.is_empty() {
            return;
        }
        let subjects: BTreeSet<String> = zones
            .iter()
            .filter(|(_, zone)| zone.is_ok())
            .flat_map(|(apex, _)| {
                self.secondaries
                    .iter()
                    .map(move |secondary| problems::secondary_subject(apex, secondary.server))
            })
            .collect();
        for problem in active.into_iter().map(|active| active.problem) {
            if !subjects.contains(&problem.subject) {
                self.reporter.clear(problem.kind, &problem.subject);
            }
        }
    }

    /// Counts the result of an outgoing NOTIFY.
    fn count(&self, result: &str) {
        self.count.with_label_values(&["out", result]).inc();
    }
}

/// Waits for the next datagram on any of `sockets`.
async fn receive(sockets: &[Arc<UdpSocket>], buffer: &mut [u8]) -> (usize, SocketAddr) {
    std::future::poll_fn(|context| {
        for socket in sockets {
            let mut buffer = tokio::io::ReadBuf::new(buffer);
            // A receive error refers to an earlier message, which will be retried anyway.
            while let std::task::Poll::Ready(received) = socket.poll_recv_from(context, &mut buffer)
            {
                if let Ok(from) = received {
                    return std::task::Poll::Ready((buffer.filled().len(), from));
                }
            }
        }
        std::task::Poll::Pending
    })
    .await
}

/// Builds a NOTIFY message: a question for the zone's SOA, with the SOA as a hint (RFC 1996 §3.7).
fn build_notify(id: u16, zone: &Zone) -> Vec<u8> {
    let apex = zone.apex();
    let soa = zone.rrset(apex, Rtype::SOA).map(RrsetRef::as_wire);
    let flags = u16::from(Opcode::NOTIFY.0) << 11 | Flags::AUTHORITATIVE;
    let mut message = Vec::new();
    for number in [id, flags, 1, u16::from(soa.is_some()), 0, 0] {
        message.extend_from_slice(&number.to_be_bytes());
    }
    message.extend_from_slice(apex.as_wire());
    message.extend_from_slice(&[0, 6, 0, 1]);
    if let Some(soa) = soa {
        // A pointer to the name of the question.
        message.extend_from_slice(&[0xc0, 12]);
        message.extend_from_slice(soa);
    }
    message
}

/// The maximum size of a response, which contains a question, an OPT record and a signature.
const MAX_RESPONSE_BYTES: usize = 1232;
