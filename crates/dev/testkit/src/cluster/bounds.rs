//! Bounds on the answers that are acceptable while a cluster changes.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use hickory_proto::op::ResponseCode;
use parking_lot::Mutex;

use super::ExpectedRecords;
use crate::client::LoadResponse;

/// The required and the permitted addresses of each name, for validating a load while the expected
/// records change. Clones share the same bounds.
#[derive(Clone, Debug)]
pub struct AnswerBounds {
    /// The required records and the permitted records.
    limits: Arc<Mutex<(ExpectedRecords, ExpectedRecords)>>,
}

impl AnswerBounds {
    /// Creates bounds that accept exactly the expected records.
    pub fn exactly(expected: ExpectedRecords) -> Self {
        Self {
            limits: Arc::new(Mutex::new((expected.clone(), expected))),
        }
    }

    /// Changes the bounds: answers must contain every address in `required` and only addresses in
    /// `permitted`.
    pub fn set(&self, required: ExpectedRecords, permitted: ExpectedRecords) {
        *self.limits.lock() = (required, permitted);
    }

    /// Checks a response against the bounds.
    ///
    /// # Errors
    ///
    /// Describes the actual and the acceptable addresses.
    pub fn check(&self, name: &str, answer: &LoadResponse) -> Result<(), String> {
        let limits = self.limits.lock();
        let required = limits.0.addresses(name);
        let permitted = limits.1.addresses(name);
        drop(limits);
        let given: BTreeSet<Ipv4Addr> = answer.addresses.iter().filter_map(ipv4).collect();
        let expected = if given.is_empty() {
            ResponseCode::NXDomain
        } else {
            ResponseCode::NoError
        };
        if answer.rcode == expected && required.is_subset(&given) && given.is_subset(&permitted) {
            return Ok(());
        }
        Err(format!(
            "{} {given:?}, not {required:?} to {permitted:?}",
            answer.rcode
        ))
    }
}

fn ipv4(address: &IpAddr) -> Option<Ipv4Addr> {
    match address {
        IpAddr::V4(address) => Some(*address),
        IpAddr::V6(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// Returns whether `bounds` accept a response for `n` whose addresses end in these octets.
    fn check(bounds: &AnswerBounds, rcode: ResponseCode, octets: &[u8]) -> bool {
        let answer = LoadResponse {
            rcode,
            addresses: octets
                .iter()
                .map(|octet| IpAddr::from([192, 0, 2, *octet]))
                .collect(),
            latency: Duration::ZERO,
        };
        bounds.check("n", &answer).is_ok()
    }

    /// Builds expected records in which `n` has the addresses that end in these octets.
    fn expected(octets: &[u8]) -> ExpectedRecords {
        let mut expected = ExpectedRecords::default();
        expected.track("n");
        for octet in octets {
            expected.add("n", Ipv4Addr::new(192, 0, 2, *octet));
        }
        expected
    }

    #[test]
    fn answers_must_lie_between_the_required_and_the_permitted_addresses() {
        let bounds = AnswerBounds::exactly(expected(&[1, 2]));
        assert!(check(&bounds, ResponseCode::NoError, &[2, 1]));
        assert!(!check(&bounds, ResponseCode::NoError, &[1]));
        bounds.set(expected(&[1]), expected(&[1, 2]));
        assert!(check(&bounds, ResponseCode::NoError, &[1]));
        assert!(!check(&bounds, ResponseCode::NoError, &[2]));
        assert!(!check(&bounds, ResponseCode::NoError, &[1, 3]));
        assert!(!check(&bounds, ResponseCode::ServFail, &[]));
        bounds.set(expected(&[]), expected(&[1]));
        assert!(check(&bounds, ResponseCode::NXDomain, &[]));
        assert!(!check(&bounds, ResponseCode::NoError, &[]));
    }
}
