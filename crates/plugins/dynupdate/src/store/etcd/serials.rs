//! Issues the serials of a transferred zone to the hosts that share it.
//!
//! One key holds the last serial and the digest of its content, and a host changes it only if no
//! other has. Hosts with the same content therefore get the same serial, and no two contents get
//! one. Serials follow the clock, so that a restored backup of the key repeats none.

use std::pin::Pin;
use std::time::{Duration, UNIX_EPOCH};

use portolan_etcd_client::{EtcdClient, EtcdError, Transaction};
use portolan_problems::ProblemReporter;
use portolan_runtime::clock::{time_of_day, unix_seconds, unix_time};
use portolan_server::{SerialRequest, SharedSerials};
use portolan_zone::{is_newer, newest};
use serde::{Deserialize, Serialize};

use super::ATTEMPT_TIMEOUT;
use super::layout::{ZoneHead, ZoneKeys};
use crate::problems;

/// The longest wait for the clock to reach a new serial. While serials are further ahead, up to
/// this many hosts together issue at most one per second, so that the lead does not grow.
const MAX_WAIT_SECONDS: u32 = 3;

/// The number of times that a host waits while others take the serial that it has waited for. A
/// serial ahead of the clock could repeat after a restore, so it is the last resort.
const MAX_WAITS: u32 = 20;

/// The source of serials for one zone and its aliases.
#[derive(Debug)]
pub(super) struct EtcdSerials {
    keys: ZoneKeys,
    client: EtcdClient,
    problems: ProblemReporter,
}

/// The value of the key, in JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct IssuedSerial {
    serial: u32,
    /// The digest of the content, in hexadecimal.
    content: String,
    /// The number of commits that the content includes.
    commits: u64,
}

/// The answer to a request, given the last serial.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SerialDecision {
    /// The version has this serial, and the key stays.
    Known(u32),
    /// The version keeps this serial, which the key must learn because etcd has lost it.
    Restore(u32),
    /// The version gets this serial, once the key has it.
    New(u32),
}

impl EtcdSerials {
    pub(super) fn new(keys: ZoneKeys, client: &EtcdClient) -> Self {
        Self {
            keys,
            client: client.with_timeout(ATTEMPT_TIMEOUT),
            problems: ProblemReporter::new(),
        }
    }

    async fn issue(&self, request: &SerialRequest) -> Result<u32, EtcdError> {
        let key = self.keys.serial_of(&request.apex);
        let mut waits = 0;
        loop {
            let entry = self.client.get(&key).await?.entry;
            let mut last: Option<IssuedSerial> = entry
                .as_ref()
                .and_then(|entry| serde_json::from_slice(&entry.value).ok());
            if !request.has_file
                && let Some(stored) = self.stored_serial().await?
                && last
                    .as_ref()
                    .is_none_or(|it| is_newer(stored.serial, it.serial))
            {
                last = Some(stored);
            }
            // A clock that is far ahead would put the serials of all hosts ahead of theirs.
            let clock = unix_seconds(UNIX_EPOCH + time_of_day().presumed())
                .wrapping_add(request.clock_offset);
            let serial = match decide(last.as_ref(), request, clock) {
                SerialDecision::Known(serial) => return Ok(serial),
                // Serials are issued as a second begins. Later in it, etcd may have been restored
                // and have forgotten that another host has this one.
                SerialDecision::New(serial)
                    if waits == 0 || serial != clock && waits < MAX_WAITS =>
                {
                    let lead = serial.wrapping_sub(clock).max(1);
                    let seconds = lead.min(MAX_WAIT_SECONDS);
                    let elapsed = Duration::from_nanos(unix_time().subsec_nanos().into());
                    let wait = Duration::from_secs(seconds.into()).saturating_sub(elapsed);
                    tokio::time::sleep(wait).await;
                    waits = if lead == seconds {
                        waits + 1
                    } else {
                        MAX_WAITS
                    };
                    continue;
                }
                SerialDecision::New(serial) | SerialDecision::Restore(serial) => serial,
            };
            let issued = IssuedSerial {
                serial,
                content: digest_text(request),
                commits: request.commits,
            };
            let value = serde_json::to_vec(&issued).expect("numbers and strings are valid JSON");
            let mut transaction = Transaction::default();
            transaction.require_revision(&*key, entry.map_or(0, |it| it.mod_revision));
            transaction.put(&*key, value);
            if self.client.commit(transaction).await?.is_some() {
                return Ok(serial);
            }
        }
    }

    /// Returns the serial of the head, with which earlier releases transferred the zone.
    async fn stored_serial(&self) -> Result<Option<IssuedSerial>, EtcdError> {
        let entry = self.client.get(&self.keys.head).await?.entry;
        let head = entry.and_then(|entry| ZoneHead::decode(&entry.value).ok());
        Ok(head.map(|head| IssuedSerial {
            // Once the head has a base, its serial is no longer sent to secondaries.
            serial: head.serial_base.unwrap_or(head.serial),
            commits: head.commits,
            ..IssuedSerial::default()
        }))
    }
}

impl SharedSerials for EtcdSerials {
    fn serial_for(
        &self,
        request: SerialRequest,
    ) -> Pin<Box<dyn Future<Output = Option<u32>> + Send + '_>> {
        Box::pin(async move {
            let result = self.issue(&request).await;
            match &result {
                Err(error @ EtcdError::Refused(_)) => {
                    let problem = problems::no_serial(&request.apex, &error.to_string());
                    self.problems.raise(problem);
                }
                // The writer reports an etcd that cannot be read.
                Err(_) => {}
                Ok(_) => {
                    let subject = request.apex.to_string();
                    self.problems.clear(problems::NO_SERIAL, &subject);
                }
            }
            result.ok()
        })
    }
}

/// Chooses the serial of a version. `clock` is the lowest that a new one may be.
fn decide(last: Option<&IssuedSerial>, request: &SerialRequest, clock: u32) -> SerialDecision {
    let last = last.filter(|last| !request.highest.is_some_and(|it| is_newer(it, last.serial)));
    let own = if request.is_numbered {
        request.highest
    } else {
        None
    };
    match (last, own) {
        // A host that has just started cannot tell whether the key was restored from a backup.
        (Some(last), _) if last.content == digest_text(request) && request.highest.is_some() => {
            SerialDecision::Known(last.serial)
        }
        // Secondaries follow the highest serial, so that must not stand for older records.
        (Some(last), Some(own)) if last.commits >= request.commits => SerialDecision::Known(own),
        (None, Some(own)) => SerialDecision::Restore(own),
        _ => {
            let highest = last.map(|last| last.serial).or(request.highest);
            let serial = highest.map_or(clock, |it| newest(it.wrapping_add(1), clock));
            // RFC 2136 §7.11 excludes zero.
            SerialDecision::New(serial.max(1))
        }
    }
}

fn digest_text(request: &SerialRequest) -> String {
    format!("{:016x}", request.content)
}

#[cfg(test)]
mod tests {
    use portolan_proto::Name;

    use super::SerialDecision::{Known, New, Restore};
    use super::*;

    #[test]
    fn only_equal_contents_share_a_serial() {
        let json = r#"{"serial":100,"content":"000000000000000a","commits":5}"#;
        let last: IssuedSerial = serde_json::from_str(json).unwrap();
        for (case, content, commits, highest, is_numbered, clock, expected) in [
            ("the same content", 10, 5, Some(90), false, 200, Known(100)),
            ("after a start", 10, 5, None, false, 200, New(200)),
            (
                "a secondary has it",
                10,
                5,
                Some(100),
                false,
                200,
                Known(100),
            ),
            (
                "a secondary is ahead",
                10,
                5,
                Some(300),
                false,
                200,
                New(301),
            ),
            ("other content", 11, 5, Some(90), false, 200, New(200)),
            ("in the same second", 11, 6, Some(90), false, 100, New(101)),
            (
                "hosts whose contents stay different",
                11,
                5,
                Some(90),
                true,
                200,
                Known(90),
            ),
            (
                "older records are on top",
                11,
                6,
                Some(90),
                true,
                200,
                New(200),
            ),
            (
                "etcd was restored",
                11,
                5,
                Some(150),
                true,
                200,
                Restore(150),
            ),
            (
                "and the content is the backup's",
                10,
                5,
                Some(150),
                false,
                200,
                New(200),
            ),
        ] {
            let request = SerialRequest {
                apex: Name::root(),
                content,
                commits,
                clock_offset: 0,
                has_file: false,
                highest,
                is_numbered,
            };
            assert_eq!(decide(Some(&last), &request, clock), expected, "{case}");
        }
    }
}
