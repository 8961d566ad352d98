//! The provider for servers that accept dynamic updates (RFC 2136): BIND, Knot, PowerDNS and
//! others.
//!
//! A cycle uses one connection with one request at a time, because Knot responds to pipelined
//! requests out of order. The zone is transferred when its serial has changed, and once an hour,
//! because edits in a database backend need not change the serial.
//!
//! A Technitium forwarder zone accepts transfers and updates, but answers a SOA query with the
//! record of the public zone, or with none. Such a zone is transferred in every cycle.

mod lookup;
mod packed;
mod session;
pub(crate) mod update;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

pub use packed::PackedZone;
use portolan_problems::ProblemReporter;
use portolan_proto::{Name, Rcode};
use session::DynamicUpdateSession;
use tokio::time::Instant;
use update::DynamicUpdate;

use crate::error::PublishError;
use crate::plan::NameChange;
use crate::provider::{ApplyChangesResult, DnsProvider, FallbackNameLookups, RecordChangeOutcome};
use crate::report::problems;
use crate::settings::PublisherConfig;

/// A provider that publishes by dynamic update (RFC 2136) to one of several servers with the same
/// zones.
pub struct Rfc2136Provider {
    config: PublisherConfig,
    /// The connection to the server during the current synchronization cycle, or `None` if none is
    /// open.
    session: Option<DynamicUpdateSession>,
    /// The index of the server to try first.
    first: usize,
    /// The latest transfer of each zone.
    listed: BTreeMap<Name, CachedTransfer>,
    /// The zones whose transfer was refused, with the time of the last attempt.
    refused_transfers: BTreeMap<Name, Instant>,
    /// The reporter that raises a problem when a zone transfer is refused.
    reporter: ProblemReporter,
}

/// A cached zone transfer.
struct CachedTransfer {
    zone: Arc<PackedZone>,
    /// The SOA serial of the transferred zone, if known.
    serial: Option<u32>,
    /// The time of the transfer.
    at: Instant,
}

/// The time after which a zone is transferred again even if its serial is unchanged, and after
/// which a refused transfer is retried.
const RELIST_INTERVAL: Duration = Duration::from_hours(1);

/// Maximum number of names changed by one update message.
const MAX_BATCH_NAMES: usize = 50;

/// Maximum size of one update message, in octets.
const MAX_BATCH_OCTETS: usize = 32 * 1024;

/// The number of refused changes after which the provider gives up, if no change has ever
/// succeeded.
const MAX_INITIAL_REFUSALS: usize = MAX_BATCH_NAMES;

impl Rfc2136Provider {
    /// Creates the provider without connecting to any server.
    pub fn new(config: PublisherConfig) -> Self {
        Self {
            config,
            session: None,
            first: 0,
            listed: BTreeMap::new(),
            refused_transfers: BTreeMap::new(),
            reporter: ProblemReporter::new(),
        }
    }

    /// Opens the server connection for the current synchronization cycle, and returns the response
    /// to a SOA query for `zone`.
    async fn connect(&mut self, zone: &Name) -> Result<portolan_proto::Message, PublishError> {
        let count = self.config.servers.len();
        let mut last = None;
        for index in (0..count).map(|step| (self.first + step) % count) {
            let Some(server) = self.config.servers.get(index) else {
                continue;
            };
            let result = match DynamicUpdateSession::open(server, &self.config).await {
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

    async fn list_zone(
        &mut self,
        zone: &Name,
        lookups: &FallbackNameLookups<'_>,
    ) -> Result<Arc<PackedZone>, PublishError> {
        self.session = None;
        let soa = self.connect(zone).await?;
        let serial = portolan_zone::serial_of(&soa, zone);
        let no_zone = || PublishError::NotAuthoritative(zone.clone(), soa.rcode());
        let Some(session) = &mut self.session else {
            return Err(PublishError::Malformed("no connection"));
        };
        let is_refused = self
            .refused_transfers
            .get(zone)
            .is_some_and(|at| at.elapsed() < RELIST_INTERVAL);
        if !self.config.no_axfr && !is_refused {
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
                    // Some servers close the connection after refusing a transfer.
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

    /// Applies changes in batches, bisecting a failed batch until each failing change is isolated.
    /// Appends to `outcomes` in the order of the changes. Fails if all changes are refused because
    /// of the key, unless the server `is_known` to accept our changes.
    async fn apply_changes(
        &mut self,
        zone: &Name,
        changes: &[NameChange],
        mut is_known: bool,
        outcomes: &mut Vec<RecordChangeOutcome>,
    ) -> Result<(), PublishError> {
        // Whatever the outcome, the cached transfer is now stale.
        let is_listed = self.listed.remove(zone).is_some();
        let mut refused = 0;
        let mut waiting = batches(changes, &self.config.plan.owner);
        waiting.reverse();
        while let Some((start, end)) = waiting.pop() {
            let mut update = DynamicUpdate::default();
            let mut aliases = Vec::new();
            for change in changes.get(start..end).unwrap_or_default() {
                let mut one = DynamicUpdate::from_change(change, &self.config.plan.owner);
                if !is_listed {
                    aliases.extend(one.narrow_deletion(change));
                }
                update.append(one);
            }
            let rcode = self.send(zone, &update).await?;
            let outcome = match rcode {
                Rcode::NOERROR => {
                    is_known = true;
                    outcomes.resize(end, RecordChangeOutcome::Done);
                    for alias in &aliases {
                        self.send(zone, alias).await?;
                    }
                    continue;
                }
                Rcode::YXDOMAIN | Rcode::YXRRSET | Rcode::NXRRSET => RecordChangeOutcome::Outdated,
                Rcode::REFUSED | Rcode::NOTAUTH | Rcode::NOTZONE | Rcode::FORMERR => {
                    RecordChangeOutcome::Refused(rcode.to_string())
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
                // These refusals are not about the individual names.
                outcomes.clear();
                return Err(PublishError::UpdateRefused(zone.clone(), rcode));
            }
        }
        Ok(())
    }

    /// Sends an update and returns the response code.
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

    /// Reloads the TSIG key if `failure` suggests that it has been rotated.
    async fn reload_key_if_rejected(&mut self, failure: &PublishError) {
        if !failure.is_key_error() {
            return;
        }
        let Some(key) = &mut self.config.key else {
            return;
        };
        let old = key.clone();
        if let Ok(Some(new)) = tokio::task::spawn_blocking(move || old.read_again()).await {
            key.key = new;
        }
    }
}

impl DnsProvider for Rfc2136Provider {
    type Content = PackedZone;

    fn finds_all(&self, zone: &Name) -> bool {
        self.listed.contains_key(zone)
    }

    async fn list(
        &mut self,
        zone: &Name,
        lookups: &FallbackNameLookups<'_>,
    ) -> Result<Arc<PackedZone>, PublishError> {
        let listed = self.list_zone(zone, lookups).await;
        if let Err(failure) = &listed {
            self.reload_key_if_rejected(failure).await;
        }
        listed
    }

    async fn apply(
        &mut self,
        zone: &Name,
        changes: &[NameChange],
        is_known: bool,
    ) -> ApplyChangesResult {
        let mut outcomes = Vec::new();
        let changed = self
            .apply_changes(zone, changes, is_known, &mut outcomes)
            .await;
        ApplyChangesResult {
            outcomes,
            failure: changed.err(),
        }
    }

    fn end_cycle(&mut self) {
        self.session = None;
    }
}

/// Splits `changes` into index ranges that each fit into one update message.
fn batches(changes: &[NameChange], owner: &str) -> Vec<(usize, usize)> {
    let mut batches = Vec::new();
    let mut start = 0;
    let mut octets = 0;
    for (index, change) in changes.iter().enumerate() {
        let length = DynamicUpdate::from_change(change, owner).len();
        if index > start && (index - start == MAX_BATCH_NAMES || octets + length > MAX_BATCH_OCTETS)
        {
            batches.push((start, index));
            start = index;
            octets = 0;
        }
        octets += length;
    }
    if start < changes.len() {
        batches.push((start, changes.len()));
    }
    batches
}

#[cfg(test)]
mod tests;
