//! Derivation of one family's public address from the results of lookup rounds.

use std::fmt;
use std::net::IpAddr;
use std::time::{Duration, SystemTime};

use tokio::time::Instant;

/// The discovery state of the public IPv4 or IPv6 address.
#[derive(Clone, Debug, Default)]
pub struct PublicAddressState {
    /// The current public address, if known.
    pub address: Option<IpAddr>,
    /// The time at which the current address was adopted.
    pub since: Option<SystemTime>,
    /// The time at which the last round of address lookups ended, or `None` before the first.
    pub last_round: Option<SystemTime>,
    /// Each server's result in the last round of address lookups.
    pub answers: Vec<WanLookupResult>,
    /// Whether enough servers agreed on the public address in the last round of lookups.
    pub has_quorum: bool,
    /// A new address that awaits confirmation, and the earliest time for confirming it.
    pub(crate) candidate: Option<(IpAddr, Instant)>,
}

/// The result of querying one server for the public address.
#[derive(Clone, Debug)]
pub struct WanLookupResult {
    /// The server's display name.
    pub server: String,
    /// The reported address, or the reason why there is none to use.
    pub address: Result<IpAddr, WanLookupError>,
    /// The duration of the lookup.
    pub took: Duration,
}

/// The reason why a lookup gave no usable address.
#[derive(Clone, Debug)]
pub enum WanLookupError {
    /// No address was reported. The text describes the failure.
    Failed(String),
    /// The reported address was rejected.
    Refused {
        /// The reported address.
        address: IpAddr,
        /// The reason why it cannot be the public address.
        reason: &'static str,
    },
}

/// The time that a new address must persist before it is adopted.
const CONFIRMATION_DELAY: Duration = Duration::from_secs(10);

impl PublicAddressState {
    /// Records the results of a round of lookups that started at `began`. Returns whether the
    /// public address changed.
    pub(crate) fn record_round(
        &mut self,
        answers: Vec<WanLookupResult>,
        quorum: Option<usize>,
        began: Instant,
    ) -> bool {
        let agreed = agreed(&answers, quorum);
        self.answers = answers;
        self.has_quorum = agreed.is_some();
        self.candidate
            .take_if(|(candidate, _)| Some(*candidate) != agreed);
        let Some(new) = agreed.filter(|new| Some(*new) != self.address) else {
            return false;
        };
        let (_, due) = *self
            .candidate
            .get_or_insert((new, began + CONFIRMATION_DELAY));
        let is_adopted = self.address.is_none() || due <= began;
        if is_adopted {
            self.address = Some(new);
            self.candidate = None;
        }
        is_adopted
    }

    /// Returns the new public address that a quorum of servers has reported and that a later round
    /// of lookups must confirm, if any.
    pub fn pending(&self) -> Option<IpAddr> {
        self.candidate.map(|(address, _)| address)
    }

    /// Returns whether too few servers agreed in the last round of lookups, and that is an error.
    /// Many hosts have only IPv4 or only IPv6, so unreachable servers are not an error if this
    /// address family never had an address and the `other` one has.
    pub fn lacks_quorum(&self, other: &Self) -> bool {
        let is_seen = |answer: &WanLookupResult| answer.address.is_ok() || answer.is_refused();
        let is_expected =
            self.address.is_some() || other.address.is_none() || self.answers.iter().any(is_seen);
        !self.has_quorum && !self.answers.is_empty() && is_expected
    }
}

impl WanLookupResult {
    /// Returns whether the server reported an address that was rejected.
    pub(crate) fn is_refused(&self) -> bool {
        matches!(self.address, Err(WanLookupError::Refused { .. }))
    }
}

impl fmt::Display for WanLookupError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Failed(message) => f.write_str(message),
            Self::Refused { address, reason } => write!(f, "{address} is refused: {reason}"),
        }
    }
}

/// Returns the most often reported address if at least `quorum` servers (by default a majority)
/// reported it. Returns `None` if too few did, or in case of a tie.
fn agreed(answers: &[WanLookupResult], quorum: Option<usize>) -> Option<IpAddr> {
    let given = || {
        answers
            .iter()
            .filter_map(|it| it.address.as_ref().ok().copied())
    };
    let count = |address: &IpAddr| given().filter(|it| it == address).count();
    let best = given().max_by_key(count)?;
    let is_alone = given().all(|other| other == best || count(&other) < count(&best));
    (is_alone && count(&best) >= quorum.unwrap_or(answers.len() / 2 + 1)).then_some(best)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_majority_of_servers_decides() {
        assert_eq!(addresses(&["12", "1-", "121"], 10, None), "--1");
        assert_eq!(addresses(&["1", "2--", "2--", "2--"], 10, None), "1111");
        assert_eq!(addresses(&["12-", "2--"], 10, Some(1)), "-2");
    }

    #[test]
    fn a_change_has_to_last_for_ten_seconds() {
        assert_eq!(
            addresses(&["1", "2", "1", "2", "3", "3"], 10, None),
            "111113"
        );
        assert_eq!(addresses(&["1", "2", "2", "2"], 5, None), "1112");
    }

    #[test]
    fn a_change_is_pending_until_it_is_confirmed() {
        let mut family = PublicAddressState::default();
        let start = Instant::now();
        for (seconds, last, is_pending) in [(0, 1, false), (1, 2, true), (11, 2, false)] {
            let address = IpAddr::from([192, 0, 2, last]);
            let answer = WanLookupResult {
                server: String::new(),
                address: Ok(address),
                took: Duration::ZERO,
            };
            family.record_round(vec![answer], None, start + Duration::from_secs(seconds));
            assert_eq!(family.pending(), is_pending.then_some(address));
        }
    }

    #[test]
    fn the_address_is_kept_through_a_day_without_answers() {
        let mut rounds = ["---"; 289];
        rounds[0] = "111";
        assert_eq!(addresses(&rounds, 300, None), "1".repeat(289));
    }

    /// The address after each round. A digit stands for an address, a hyphen for none.
    fn addresses(rounds: &[&str], seconds: u64, quorum: Option<usize>) -> String {
        let mut family = PublicAddressState::default();
        let mut now = Instant::now();
        let answer = |digit| WanLookupResult {
            server: String::new(),
            address: format!("192.0.2.{digit}")
                .parse()
                .map_err(|_| WanLookupError::Failed(String::new())),
            took: Duration::ZERO,
        };
        rounds
            .iter()
            .map(|round| {
                now += Duration::from_secs(seconds);
                family.record_round(round.chars().map(answer).collect(), quorum, now);
                family
                    .address
                    .and_then(|it| it.to_string().pop())
                    .unwrap_or('-')
            })
            .collect()
    }
}
