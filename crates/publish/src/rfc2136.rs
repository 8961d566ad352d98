//! Servers that take dynamic updates (RFC 2136): BIND, Knot, PowerDNS and others.
//!
//! A cycle has one connection and one question at a time: Knot answers others out of order.
//! The zone is transferred when its serial has changed, and once an hour: what is edited in
//! a database need not change that.
//!
//! A forwarder zone of Technitium accepts transfers and updates, but answers a SOA query with the
//! record of the public zone, or with none. Such a zone is transferred in every cycle.

mod lookup;
mod packed;
mod session;
pub(crate) mod update;

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use portolan_problems::Reporter;
use portolan_proto::Name;
use portolan_proto::Rcode;
use portolan_tsig::Key;
use tokio::time::Instant;

use crate::failure::Failure;
use crate::plan::Change;
use crate::provider::Applied;
use crate::provider::Outcome;
use crate::provider::Provider;
use crate::provider::Questions;
use crate::report::problems;

pub use packed::Packed;

use session::Session;
use update::Update;

/// Servers that have the same zones.
pub struct Rfc2136 {
    /// What is known of them.
    config: Config,
    /// The connection of this cycle.
    session: Option<Session>,
    /// The one that is asked first.
    first: usize,
    /// What was listed last.
    listed: BTreeMap<Name, Listed>,
    /// The zones that are not handed over, and when that was tried last.
    closed: BTreeMap<Name, Instant>,
    /// Reports those zones.
    reporter: Reporter,
}

/// What is known of the servers.
pub struct Config {
    /// The servers; the next one is asked if one cannot be reached.
    pub servers: Vec<Server>,
    /// What messages are signed with.
    pub key: Option<Key>,
    /// Reads the key again, where it is kept in a file.
    pub reread: Option<Box<dyn Fn() -> Option<Key> + Send + Sync>>,
    /// Who we are in the zones.
    pub owner: String,
    /// How long an answer may take.
    pub timeout: Duration,
    /// Whether zones are not asked for as a whole.
    pub no_transfer: bool,
    /// Whether they are spoken to over TLS.
    pub is_encrypted: bool,
    /// The authorities that are trusted then, if not those of the system.
    pub authorities: Option<PathBuf>,
}

/// A server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Server {
    /// An address, or a name that has some.
    pub host: String,
    /// Its port.
    pub port: u16,
}

/// A zone that was listed.
struct Listed {
    /// Its content.
    zone: Arc<Packed>,
    /// The serial in the transfer.
    serial: Option<u32>,
    /// When.
    at: Instant,
}

/// How long a zone counts as listed whose serial stays the same, or as one that is not handed
/// over.
const RELIST: Duration = Duration::from_hours(1);

/// Most names that change with one message.
const MOST_NAMES: usize = 50;

/// Most octets of such a message.
const MOST_OCTETS: usize = 32 * 1024;

/// If so many changes are refused and none was ever made, no more are tried.
const HOPELESS: usize = MOST_NAMES;

// === impl Rfc2136 ===

impl Rfc2136 {
    /// Nothing is asked yet.
    pub fn new(config: Config) -> Self {
        Self {
            config,
            session: None,
            first: 0,
            listed: BTreeMap::new(),
            closed: BTreeMap::new(),
            reporter: Reporter::new(),
        }
    }

    /// Opens the connection of this cycle, and returns the response to a SOA query for a zone.
    async fn begin(&mut self, zone: &Name) -> Result<portolan_proto::Message, Failure> {
        let count = self.config.servers.len();
        let mut last = None;
        for index in (0..count).map(|step| (self.first + step) % count) {
            let Some(server) = self.config.servers.get(index) else {
                continue;
            };
            let opened = Session::open(server, &self.config);
            let asked = match opened.await {
                Ok(mut session) => session.soa(zone).await.map(|found| (session, found)),
                Err(failure) => Err(failure),
            };
            match asked {
                Ok((session, found)) => {
                    self.first = index;
                    self.session = Some(session);
                    return Ok(found);
                }
                Err(failure) if failure.is_of_address() => last = Some(failure),
                Err(failure) => return Err(failure),
            }
        }
        Err(last.unwrap_or(Failure::Malformed("no server")))
    }

    /// Lists a zone.
    async fn look(
        &mut self,
        zone: &Name,
        questions: &Questions<'_>,
    ) -> Result<Arc<Packed>, Failure> {
        self.session = None;
        let soa = self.begin(zone).await?;
        let serial = portolan_zone::serial_of(&soa, zone);
        let no_zone = || Failure::NoZone(zone.clone(), soa.rcode());
        let Some(session) = &mut self.session else {
            return Err(Failure::Malformed("no connection"));
        };
        let refused = self.closed.get(zone);
        let is_closed = refused.is_some_and(|at| at.elapsed() < RELIST);
        if !self.config.no_transfer && !is_closed {
            let is_current = |listed: &&Listed| {
                serial.is_some() && listed.serial == serial && listed.at.elapsed() < RELIST
            };
            if let Some(listed) = self.listed.get(zone).filter(is_current) {
                return Ok(Arc::clone(&listed.zone));
            }
            self.listed.remove(zone);
            match session.transfer(zone).await {
                Ok((content, serial)) => {
                    let content = Arc::new(content);
                    let listed = Listed {
                        zone: Arc::clone(&content),
                        serial,
                        at: Instant::now(),
                    };
                    self.listed.insert(zone.clone(), listed);
                    if self.closed.remove(zone).is_some() {
                        let subject = problems::plain(zone);
                        self.reporter.clear(problems::NO_TRANSFER, &subject);
                    }
                    return Ok(content);
                }
                Err(Failure::NoTransfer(..) | Failure::Server(_) | Failure::Io(_))
                    if serial.is_none() =>
                {
                    return Err(no_zone());
                }
                Err(failure @ Failure::NoTransfer(..)) => {
                    self.closed.insert(zone.clone(), Instant::now());
                    let problem = problems::no_transfer(zone, &failure);
                    self.reporter.raise_with(problem, |problem| {
                        tracing::warn!(
                            plugin = "publish",
                            %zone,
                            problem = problem.kind.code,
                            hint = failure.hint(),
                            "{failure}: wanted names are looked up one by one, and those that \
                             nobody has wanted since the start are not found"
                        );
                    });
                    // Some servers end the connection with that.
                    self.begin(zone).await?;
                }
                Err(failure) => return Err(failure),
            }
        }
        if serial.is_none() {
            // Lookups would return the records of the zone that the server forwards to.
            return Err(no_zone());
        }
        let Some(session) = &mut self.session else {
            return Err(Failure::Malformed("no connection"));
        };
        let content = lookup::look_up(session, zone, &soa, questions).await?;
        Ok(Arc::new(content))
    }

    /// Makes changes together, or halves them until each that cannot be made stands alone.
    /// Their `outcomes` come in their order. It is a failure if all are refused because of the
    /// key, unless the server `is_known` to take changes from us.
    async fn change(
        &mut self,
        zone: &Name,
        changes: &[Change],
        mut is_known: bool,
        outcomes: &mut Vec<Outcome>,
    ) -> Result<(), Failure> {
        // Whatever comes of it, the zone is another one.
        let is_listed = self.listed.remove(zone).is_some();
        let mut refused = 0;
        let mut waiting = batches(changes, &self.config.owner);
        waiting.reverse();
        while let Some((start, end)) = waiting.pop() {
            let (mut update, mut aliases) = (Update::default(), Vec::new());
            for change in changes.get(start..end).unwrap_or_default() {
                let mut one = Update::of(change, &self.config.owner);
                if !is_listed {
                    aliases.extend(one.spare(change));
                }
                update.append(one);
            }
            let rcode = self.send(zone, &update).await?;
            let outcome = match rcode {
                Rcode::NOERROR => {
                    is_known = true;
                    outcomes.resize(end, Outcome::Done);
                    for alias in &aliases {
                        self.send(zone, alias).await?;
                    }
                    continue;
                }
                Rcode::YXDOMAIN | Rcode::YXRRSET | Rcode::NXRRSET => Outcome::Outdated,
                Rcode::REFUSED | Rcode::NOTAUTH | Rcode::NOTZONE | Rcode::FORMERR => {
                    Outcome::Refused(rcode.to_string())
                }
                _ => return Err(Failure::Server(rcode)),
            };
            if end - start > 1 {
                let middle = start + (end - start) / 2;
                waiting.extend([(middle, end), (start, middle)]);
                continue;
            }
            outcomes.push(outcome);
            refused += usize::from(matches!(rcode, Rcode::REFUSED | Rcode::NOTAUTH));
            if !is_known && refused == changes.len().min(HOPELESS) {
                // They say nothing of each name.
                outcomes.clear();
                return Err(Failure::NoUpdate(zone.clone(), rcode));
            }
        }
        Ok(())
    }

    /// Sends an update, and gives the code of the answer.
    async fn send(&mut self, zone: &Name, update: &Update) -> Result<Rcode, Failure> {
        let Some(session) = &mut self.session else {
            return Err(Failure::Malformed("no connection"));
        };
        match session.ask(update.message(rand::random(), zone)).await {
            Ok(answer) => Ok(answer.rcode()),
            Err(Failure::NoUpdate(_, rcode)) => Ok(rcode),
            Err(failure) => Err(failure),
        }
    }

    /// Looks whether the key has been replaced, if that is why the server refuses it.
    async fn heed(&mut self, failure: &Failure) {
        if !failure.is_about_key() {
            return;
        }
        let Some(reread) = self.config.reread.take() else {
            return;
        };
        let read = tokio::task::spawn_blocking(move || (reread(), reread));
        if let Ok((key, reread)) = read.await {
            self.config.reread = Some(reread);
            self.config.key = key.or_else(|| self.config.key.take());
        }
    }
}

impl Provider for Rfc2136 {
    type Content = Packed;

    fn finds_all(&self, zone: &Name) -> bool {
        self.listed.contains_key(zone)
    }

    async fn list(
        &mut self,
        zone: &Name,
        questions: &Questions<'_>,
    ) -> Result<Arc<Packed>, Failure> {
        let listed = self.look(zone, questions).await;
        if let Err(failure) = &listed {
            self.heed(failure).await;
        }
        listed
    }

    async fn apply(&mut self, zone: &Name, changes: &[Change], is_known: bool) -> Applied {
        let mut outcomes = Vec::new();
        let changed = self.change(zone, changes, is_known, &mut outcomes).await;
        Applied {
            outcomes,
            failure: changed.err(),
        }
    }

    fn rest(&mut self) {
        self.session = None;
    }
}

/// Ranges of changes that are made together.
fn batches(changes: &[Change], owner: &str) -> Vec<(usize, usize)> {
    let mut batches = Vec::new();
    let (mut start, mut octets) = (0, 0);
    for (index, change) in changes.iter().enumerate() {
        let length = Update::of(change, owner).len();
        if index > start && (index - start == MOST_NAMES || octets + length > MOST_OCTETS) {
            batches.push((start, index));
            (start, octets) = (index, 0);
        }
        octets += length;
    }
    if start < changes.len() {
        batches.push((start, changes.len()));
    }
    batches
}

// === impl Server ===

impl fmt::Display for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.host.contains(':') {
            true => write!(f, "[{}]:{}", self.host, self.port),
            false => write!(f, "{}:{}", self.host, self.port),
        }
    }
}

#[cfg(test)]
mod tests;
