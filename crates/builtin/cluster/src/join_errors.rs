//! Tracks the latest join error for each address, so that each error is logged once.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use crate::gossip::JoinError;

/// The latest error for each address that could not be joined.
#[derive(Debug, Default)]
pub(crate) struct JoinErrors(BTreeMap<SocketAddr, JoinError>);

/// Maximum number of addresses whose errors are tracked.
const MAX_JOIN_ERRORS: usize = 64;

impl JoinErrors {
    /// Records the result of a join attempt. Returns `true` if the error is new and should be
    /// logged.
    pub(crate) fn record(&mut self, address: SocketAddr, failure: Option<&JoinError>) -> bool {
        let Some(error) = failure else {
            self.0.remove(&address);
            return false;
        };
        let before = self.0.get(&address);
        let has_room = before.is_some() || self.0.len() < MAX_JOIN_ERRORS;
        // Attempts on a host that is off alternate between timeouts and routing errors.
        let is_new = match (before, error) {
            (Some(JoinError::Unreachable(_)), JoinError::Unreachable(_)) => false,
            _ => before != Some(error) && has_room,
        };
        if has_room {
            self.0.insert(address, error.clone());
        }
        is_new
    }

    /// Returns the error of the latest attempt to join an address, if it failed.
    pub(crate) fn failure(&self, address: &SocketAddr) -> Option<&JoinError> {
        self.0.get(address)
    }

    /// Returns the addresses whose latest attempt failed, with the errors.
    pub(crate) fn failures(&self) -> impl Iterator<Item = (&SocketAddr, &JoinError)> {
        self.0.iter()
    }

    /// Drops the addresses that are no longer tried, to make room for others.
    pub(crate) fn retain(&mut self, is_tried: impl Fn(&SocketAddr) -> bool) {
        self.0.retain(|address, _| is_tried(address));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_is_logged_once_and_again_after_a_success() {
        let mut errors = JoinErrors::default();
        let one = error("one");
        let other = error("other");
        assert!(errors.record(address(1), Some(&one)));
        assert!(!errors.record(address(1), Some(&one)));
        assert!(!errors.record(address(1), Some(&other)));
        assert_eq!(errors.failure(&address(1)), Some(&other));
        assert!(!errors.record(address(1), None));
        assert!(errors.record(address(1), Some(&other)));
    }

    #[test]
    fn addresses_no_longer_tried_make_room_for_others() {
        let mut errors = JoinErrors::default();
        let error = error("no answer");
        for n in 0..100 {
            assert_eq!(errors.record(address(n), Some(&error)), n < 64, "{n}");
        }
        errors.retain(|address| address.port() < 10);
        assert_eq!(errors.0.len(), 10);
        assert!(errors.record(address(99), Some(&error)));
    }

    fn address(port: u16) -> SocketAddr {
        SocketAddr::from(([192, 0, 2, 1], port))
    }

    fn error(text: &str) -> JoinError {
        JoinError::Unreachable(text.to_owned())
    }
}
