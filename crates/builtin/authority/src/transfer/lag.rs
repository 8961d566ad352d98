//! Checks that secondaries fetch the versions that they acknowledge.
//!
//! A secondary acknowledges NOTIFY before it transfers the zone (RFC 1996 §4.7), and the transfer
//! may fail without ever reaching this server. Only the secondary's SOA shows that.
//!
//! A secondary that refuses or ignores SOA queries cannot be checked.

use std::collections::BTreeMap;
use std::future::pending;
use std::time::Duration;

use portolan_proto::{Name, Rcode};
use portolan_zone::is_newer;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use super::notify_target::NotifyTarget;
use crate::clock::now;
use crate::primary::{PrimaryError, PrimaryServer};

/// The time that a secondary has to transfer an announced zone version before its serial is
/// checked.
const GRACE: Duration = Duration::from_secs(30);

/// The shortest pause between two checks of a stale secondary. It doubles up to [`MAX_PAUSE`].
const MIN_PAUSE: Duration = Duration::from_secs(2);

const MAX_PAUSE: Duration = Duration::from_secs(60);

/// The maximum number of concurrent SOA queries.
const MAX_QUERIES: usize = 16;

/// The apex of a zone and the index of a secondary.
type SecondaryLagCheckKey = (Name, usize);

/// The pending checks of whether secondaries have transferred the zone versions that they
/// acknowledged.
#[derive(Debug, Default)]
pub(crate) struct SecondaryLagChecks {
    checks: BTreeMap<SecondaryLagCheckKey, SecondaryLagCheck>,
    queries: JoinSet<(SecondaryLagCheckKey, Result<u32, PrimaryError>)>,
}

/// The result of checking whether a secondary has fetched a version that it acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SecondaryLag {
    /// The secondary is up to date, or does not reveal its serial.
    None,
    /// The secondary has acknowledged `expected`, and has an older serial or no zone.
    Stale { expected: u32, found: Option<u32> },
}

#[derive(Debug)]
struct SecondaryLagCheck {
    /// The time of the next query, or `None` while a query is running.
    due: Option<Instant>,
    /// The oldest acknowledged serial that has not been seen on the secondary.
    expected: u32,
    /// The newest acknowledged serial.
    latest: u32,
    /// The last delay between two serial checks of a stale secondary, or `None` if it is not known
    /// to be stale.
    pause: Option<Duration>,
}

impl SecondaryLagChecks {
    /// Schedules a check of the secondary's serial after it acknowledged a NOTIFY. A later zone
    /// version does not postpone the check, or a zone that keeps changing would never be checked.
    pub(crate) fn acknowledged(&mut self, key: SecondaryLagCheckKey, serial: u32, now: Instant) {
        let check = self
            .checks
            .entry(key)
            .or_insert_with(|| SecondaryLagCheck::new(serial, now));
        check.latest = serial;
    }

    /// Drops the checks of the zones that `is_served` rejects.
    pub(crate) fn retain(&mut self, is_served: impl Fn(&Name) -> bool) {
        self.checks.retain(|(apex, _), _| is_served(apex));
    }

    /// Runs the serial checks of the secondaries until one has a result. This is cancel safe.
    pub(crate) async fn next(
        &mut self,
        secondaries: &[NotifyTarget],
    ) -> (SecondaryLagCheckKey, SecondaryLag) {
        loop {
            let due = self.start_due(secondaries);
            tokio::select! {
                Some(Ok((key, answer))) = self.queries.join_next() => {
                    if let Some(lag) = self.answered(&key, &answer, now()) {
                        return (key, lag);
                    }
                }
                () = async {
                    match due {
                        Some(due) => sleep_until(due).await,
                        None => pending().await,
                    }
                } => {}
            }
        }
    }

    /// Starts the queries that are due, and returns when the next one can start.
    fn start_due(&mut self, secondaries: &[NotifyTarget]) -> Option<Instant> {
        let now = now();
        for (key, check) in &mut self.checks {
            if self.queries.len() >= MAX_QUERIES {
                return None;
            }
            if check.due.take_if(|due| *due <= now).is_some()
                && let Some(secondary) = secondaries.get(key.1)
            {
                let key = key.clone();
                let peer = PrimaryServer {
                    server: secondary.server,
                    key: secondary.key.clone(),
                };
                self.queries.spawn(async move {
                    let answer = peer.serial(&key.0).await;
                    (key, answer)
                });
            }
        }
        self.checks.values().filter_map(|check| check.due).min()
    }

    /// Handles a secondary's answer to a serial check. Returns `None` if it is inconclusive or the
    /// check was dropped.
    fn answered(
        &mut self,
        key: &SecondaryLagCheckKey,
        answer: &Result<u32, PrimaryError>,
        now: Instant,
    ) -> Option<SecondaryLag> {
        let check = self.checks.get_mut(key)?;
        let expected = check.expected;
        let lag = match *answer {
            Ok(found) if is_newer(expected, found) => Some(SecondaryLag::Stale {
                expected,
                found: Some(found),
            }),
            Err(PrimaryError::NoZone(Rcode::SERVFAIL)) => Some(SecondaryLag::Stale {
                expected,
                found: None,
            }),
            // An unreachable secondary that was stale may just be restarting, and has not caught
            // up.
            Err(PrimaryError::Io(_) | PrimaryError::Timeout(_)) if check.pause.is_some() => None,
            // Anything else may be a secondary that does not allow queries from this host.
            _ => Some(SecondaryLag::None),
        };
        if lag != Some(SecondaryLag::None) {
            let pause = check
                .pause
                .map_or(MIN_PAUSE, |pause| (pause * 2).min(MAX_PAUSE));
            check.due = Some(now + pause);
            check.pause = Some(pause);
        } else if check.latest == expected {
            self.checks.remove(key);
        } else {
            *check = SecondaryLagCheck::new(check.latest, now);
        }
        lag
    }
}

impl SecondaryLagCheck {
    fn new(serial: u32, now: Instant) -> Self {
        Self {
            due: Some(now + GRACE),
            expected: serial,
            latest: serial,
            pause: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key() -> SecondaryLagCheckKey {
        ("example.org".parse().unwrap(), 0)
    }

    #[test]
    fn a_secondary_that_trails_a_changing_zone_is_not_stale() {
        let mut checks = SecondaryLagChecks::default();
        let start = now();
        checks.acknowledged(key(), 1, start);
        checks.acknowledged(key(), 9, start + GRACE);
        assert_eq!(checks.checks[&key()].due, Some(start + GRACE));
        assert_eq!(
            checks.answered(&key(), &Ok(8), start + GRACE),
            Some(SecondaryLag::None)
        );
        let stale = SecondaryLag::Stale {
            expected: 9,
            found: Some(8),
        };
        assert_eq!(
            checks.answered(&key(), &Ok(8), start + GRACE * 2),
            Some(stale)
        );
        assert_eq!(
            checks.answered(&key(), &Ok(9), start + GRACE * 3),
            Some(SecondaryLag::None)
        );
        assert!(checks.checks.is_empty());
    }

    #[test]
    fn a_secondary_that_does_not_reveal_its_serial_is_not_stale() {
        for failure in [
            PrimaryError::NoZone(Rcode::REFUSED),
            PrimaryError::Timeout(GRACE),
        ] {
            let mut checks = SecondaryLagChecks::default();
            checks.acknowledged(key(), 1, now());
            assert_eq!(
                checks.answered(&key(), &Err(failure), now()),
                Some(SecondaryLag::None)
            );
        }
    }

    #[test]
    fn a_timeout_does_not_end_staleness() {
        let mut checks = SecondaryLagChecks::default();
        checks.acknowledged(key(), 1, now());
        let lag = checks.answered(&key(), &Err(PrimaryError::NoZone(Rcode::SERVFAIL)), now());
        assert_eq!(
            lag,
            Some(SecondaryLag::Stale {
                expected: 1,
                found: None
            })
        );
        assert_eq!(
            checks.answered(&key(), &Err(PrimaryError::Timeout(GRACE)), now()),
            None
        );
        assert!(checks.checks[&key()].due.is_some());
    }
}
