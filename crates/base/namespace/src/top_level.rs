//! The top-level domains that a network has made up for itself, such as `lab`.

use std::sync::OnceLock;

use portolan_proto::Name;

use crate::is_public_suffix;

/// The number of domains that are remembered. Once it is reached, every domain that is not public counts.
const MAX_DOMAINS: usize = 64;

/// The top-level domains that are not public, and in which this process has had local names.
///
/// A domain stays when its last name goes, because devices keep asking for that name. Reading takes no lock.
#[derive(Debug)]
pub struct OwnTopLevelDomains {
    /// The labels of the domains. The slots are filled in order.
    labels: [OnceLock<Box<[u8]>>; MAX_DOMAINS],
}

impl OwnTopLevelDomains {
    /// Records a local name. One without a dot is in no domain.
    pub fn record_name(&self, name: &Name) {
        if let Some(label) = name.labels().skip(1).last() {
            self.record(label);
        }
    }

    /// Records the apex of a local zone.
    pub fn record_zone(&self, apex: &Name) {
        if let Some(label) = apex.labels().last() {
            self.record(label);
        }
    }

    /// Returns whether the top-level domain with this lower-case label is one of them.
    #[inline]
    pub fn contains(&self, label: &[u8]) -> bool {
        for slot in &self.labels {
            match slot.get() {
                Some(known) if **known == *label => return true,
                Some(_) => {}
                None => return false,
            }
        }
        !is_public_suffix(&[label])
    }

    fn record(&self, label: &[u8]) {
        if is_public_suffix(&[label]) {
            return;
        }
        for slot in &self.labels {
            if **slot.get_or_init(|| label.into()) == *label {
                return;
            }
        }
    }
}

impl Default for OwnTopLevelDomains {
    fn default() -> Self {
        Self {
            labels: [const { OnceLock::new() }; MAX_DOMAINS],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_domain_counts_if_it_is_not_public_and_has_a_name_or_a_zone() {
        let domains = OwnTopLevelDomains::default();
        for name in ["web.lab", "*.a.house", "*.docker", "nas", "a.home.arpa"] {
            domains.record_name(&name.parse().unwrap());
        }
        for apex in ["attic", "example.org", "."] {
            domains.record_zone(&apex.parse().unwrap());
        }
        for label in ["lab", "docker", "attic"] {
            assert!(domains.contains(label.as_bytes()), "{label}");
        }
        for label in ["house", "nas", "arpa", "org", "unheard-of"] {
            assert!(!domains.contains(label.as_bytes()), "{label}");
        }
    }

    #[test]
    fn a_domain_beyond_the_limit_counts_and_a_public_one_never_does() {
        let domains = OwnTopLevelDomains::default();
        for number in 0..MAX_DOMAINS {
            domains.record_name(&format!("a.junk{number}").parse().unwrap());
        }
        domains.record_name(&"web.lab".parse().unwrap());
        assert!(domains.contains(b"lab"));
        assert!(!domains.contains(b"org"));
    }
}
