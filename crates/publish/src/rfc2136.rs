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

use portolan_problems::ProblemReporter;
use portolan_proto::Name;
use portolan_proto::Rcode;
use portolan_tsig::TsigKey;
use tokio::time::Instant;

use crate::error::PublishError;
use crate::plan::NameChange;
use crate::provider::ApplyResult;
use crate::provider::ChangeOutcome;
use crate::provider::NameLookups;
use crate::provider::Provider;
use crate::report::problems;

pub use packed::PackedZone;

use session::UpdateSession;
use update::DynamicUpdate;

/// Servers that have the same zones.
pub struct Rfc2136Provider {
    /// What is known of them.
    config: Rfc2136Config,
    /// The connection of this cycle.
    session: Option<UpdateSession>,
    /// The one that is asked first.
    first: usize,
    /// What was listed last.
    listed: BTreeMap<Name, CachedTransfer>,
    /// The zones that are not handed over, and when that was tried last.
    refused_transfers: BTreeMap<Name, Instant>,
    /// Reports those zones.
    reporter: ProblemReporter,
}

/// What is known of the servers.
pub struct Rfc2136Config {
    /// The servers; the next one is asked if one cannot be reached.
    pub servers: Vec<UpdateServer>,
    /// What messages are signed with.
    pub key: Option<TsigKey>,
    /// Reads the key again, where it is kept in a file.
    pub reread: Option<Box<dyn Fn() -> Option<TsigKey> + Send + Sync>>,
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
pub struct UpdateServer {
    /// An address, or a name that has some.
    pub host: String,
    /// Its port.
    pub port: u16,
}

/// A zone that was listed.
struct CachedTransfer {
    /// Its content.
    zone: Arc<PackedZone>,
    /// The serial in the transfer.
    serial: Option<u32>,
    /// When.
    at: Instant,
}

/// How long a zone counts as listed whose serial stays the same, or as one that is not handed
/// over.
const RELIST_INTERVAL: Duration = Duration::from_hours(1);

/// Most names that change with one message.
const MAX_BATCH_NAMES: usize = 50;

/// Most octets of such a message.
const MAX_BATCH_OCTETS: usize = 32 * 1024;

/// If so many changes are refused and none was ever made, no more are tried.
const MAX_INITIAL_REFUSALS: usize = MAX_BATCH_NAMES;

// === impl Rfc2136 ===

impl Rfc2136Provider {
    /// Nothing is asked yet.
    pub fn new(config: Rfc2136Config) -> Self {
        Self {
            config,
            session: None,
            first: 0,
            listed: BTreeMap::new(),
            refused_transfers: BTreeMap::new(),
            reporter: ProblemReporter::new(),
        }
    }

    /// Opens the connection of this cycle, and returns the response to a SOA query for a zone.
    async fn connect(&mut self, zone: &Name) -> Result<portolan_proto::Message, PublishError> {
        let count = self.config.servers.len();
        let mut last = None;
        for index in (0..count).map(|step| (self.first + step) % count) {
            let Some(server) = self.config.servers.get(index) else {
                continue;
            };
            let opened = UpdateSession::open(server, &self.config);
            let result = match opened.await {
                Ok(mut session) => session.soa(zone).await.map(|found| (session, found)),
                Err(failure) => Err(failure),
            };
            match result {
                Ok((session, found)) => {
                    self.first = index;
                    self.session = Some(session);
                    return Ok(found);
                }
                Err(failure) if failure.is_connection_error() => last = Some(failure),
                Err(failure) => return Err(failure),
            }
        }
        Err(last.unwrap_or(PublishError::Malformed("no server")))
    }

    /// Lists a zone.
    async fn list_zone(
        &mut self,
        zone: &Name,
        lookups: &NameLookups<'_>,
    ) -> Result<Arc<PackedZone>, PublishError> {
        self.session = None;
        let soa = self.connect(zone).await?;
        let serial = portolan_zone::serial_of(&soa, zone);
        let no_zone = || PublishError::NotAuthoritative(zone.clone(), soa.rcode());
        let Some(session) = &mut self.session else {
            return Err(PublishError::Malformed("no connection"));
        };
        let refused = self.refused_transfers.get(zone);
        let is_refused = refused.is_some_and(|at| at.elapsed() < RELIST_INTERVAL);
        if !self.config.no_transfer && !is_refused {
            let is_current = |listed: &&CachedTransfer| {
                serial.is_some() && listed.serial == serial && listed.at.elapsed() < RELIST_INTERVAL
            };
            if let Some(listed) = self.listed.get(zone).filter(is_current) {
                return Ok(Arc::clone(&listed.zone));
            }
            self.listed.remove(zone);
            match session.transfer(zone).await {
                Ok((content, serial)) => {
                    let content = Arc::new(content);
                    let listed = CachedTransfer {
                        zone: Arc::clone(&content),
                        serial,
                        at: Instant::now(),
                    };
                    self.listed.insert(zone.clone(), listed);
                    if self.refused_transfers.remove(zone).is_some() {
                        let subject = problems::without_final_dot(zone);
                        self.reporter.clear(problems::NO_TRANSFER, &subject);
                    }
                    return Ok(content);
                }
                Err(
                    PublishError::TransferRefused(..)
                    | PublishError::Server(_)
                    | PublishError::Io(_),
                ) if serial.is_none() => {
                    return Err(no_zone());
                }
                Err(failure @ PublishError::TransferRefused(..)) => {
                    self.refused_transfers.insert(zone.clone(), Instant::now());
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
                    self.connect(zone).await?;
                }
                Err(failure) => return Err(failure),
            }
        }
        if serial.is_none() {
            // Lookups would return the records of the zone that the server forwards to.
            return Err(no_zone());
        }
        let Some(session) = &mut self.session else {
            return Err(PublishError::Malformed("no connection"));
        };
        let content = lookup::look_up(session, zone, &soa, lookups).await?;
        Ok(Arc::new(content))
    }

    /// Makes changes together, or halves them until each that cannot be made stands alone.
    /// Their `outcomes` come in their order. It is a failure if all are refused because of the
    /// key, unless the server `is_known` to take changes from us.
    async fn apply_changes(
        &mut self,
        zone: &Name,
        changes: &[NameChange],
        mut is_known: bool,
        outcomes: &mut Vec<ChangeOutcome>,
    ) -> Result<(), PublishError> {
        // Whatever comes of it, the zone is another one.
        let is_listed = self.listed.remove(zone).is_some();
        let mut refused = 0;
        let mut waiting = batches(changes, &self.config.owner);
        waiting.reverse();
        while let Some((start, end)) = waiting.pop() {
            let (mut update, mut aliases) = (DynamicUpdate::default(), Vec::new());
            for change in changes.get(start..end).unwrap_or_default() {
                let mut one = DynamicUpdate::from_change(change, &self.config.owner);
                if !is_listed {
                    aliases.extend(one.narrow_deletion(change));
                }
                update.append(one);
            }
            let rcode = self.send(zone, &update).await?;
            let outcome = match rcode {
                Rcode::NOERROR => {
                    is_known = true;
                    outcomes.resize(end, ChangeOutcome::Done);
                    for alias in &aliases {
                        self.send(zone, alias).await?;
                    }
                    continue;
                }
                Rcode::YXDOMAIN | Rcode::YXRRSET | Rcode::NXRRSET => ChangeOutcome::Outdated,
                Rcode::REFUSED | Rcode::NOTAUTH | Rcode::NOTZONE | Rcode::FORMERR => {
                    ChangeOutcome::Refused(rcode.to_string())
                }
                _ => return Err(PublishError::Server(rcode)),
            };
            if end - start > 1 {
                let middle = start + (end - start) / 2;
                waiting.extend([(middle, end), (start, middle)]);
                continue;
            }
            outcomes.push(outcome);
            refused += usize::from(matches!(rcode, Rcode::REFUSED | Rcode::NOTAUTH));
            if !is_known && refused == changes.len().min(MAX_INITIAL_REFUSALS) {
                // They say nothing of each name.
                outcomes.clear();
                return Err(PublishError::UpdateRefused(zone.clone(), rcode));
            }
        }
        Ok(())
    }

    /// Sends an update, and gives the code of the answer.
    async fn send(&mut self, zone: &Name, update: &DynamicUpdate) -> Result<Rcode, PublishError> {
        let Some(session) = &mut self.session else {
            return Err(PublishError::Malformed("no connection"));
        };
        match session
            .round_trip(update.message(rand::random(), zone))
            .await
        {
            Ok(answer) => Ok(answer.rcode()),
            Err(PublishError::UpdateRefused(_, rcode)) => Ok(rcode),
            Err(failure) => Err(failure),
        }
    }

    /// Looks whether the key has been replaced, if that is why the server refuses it.
    async fn reload_key_if_rejected(&mut self, failure: &PublishError) {
        if !failure.is_key_error() {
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

impl Provider for Rfc2136Provider {
    type Content = PackedZone;

    fn finds_all(&self, zone: &Name) -> bool {
        self.listed.contains_key(zone)
    }

    async fn list(
        &mut self,
        zone: &Name,
        lookups: &NameLookups<'_>,
    ) -> Result<Arc<PackedZone>, PublishError> {
        let listed = self.list_zone(zone, lookups).await;
        if let Err(failure) = &listed {
            self.reload_key_if_rejected(failure).await;
        }
        listed
    }

    async fn apply(&mut self, zone: &Name, changes: &[NameChange], is_known: bool) -> ApplyResult {
        let mut outcomes = Vec::new();
        let changed = self
            .apply_changes(zone, changes, is_known, &mut outcomes)
            .await;
        ApplyResult {
            outcomes,
            failure: changed.err(),
        }
    }

    fn end_cycle(&mut self) {
        self.session = None;
    }
}

/// Ranges of changes that are made together.
fn batches(changes: &[NameChange], owner: &str) -> Vec<(usize, usize)> {
    let mut batches = Vec::new();
    let (mut start, mut octets) = (0, 0);
    for (index, change) in changes.iter().enumerate() {
        let length = DynamicUpdate::from_change(change, owner).len();
        if index > start && (index - start == MAX_BATCH_NAMES || octets + length > MAX_BATCH_OCTETS)
        {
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

impl fmt::Display for UpdateServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.host.contains(':') {
            true => write!(f, "[{}]:{}", self.host, self.port),
            false => write!(f, "{}:{}", self.host, self.port),
        }
    }
}

#[cfg(test)]
mod tests;
