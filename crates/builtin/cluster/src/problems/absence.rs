//! The problems of hosts that have failed or are absent.

use std::fmt;

use portolan_problems::Problem;
use portolan_replication::HOLD_LIMIT;

use super::{
    MEMBER_ABSENT, MEMBER_FAILED, MEMBER_MISSING, MEMBER_OFF, mismatch_cause, mismatch_remedy,
    problem,
};
use crate::gossip::PeerMismatch;
use crate::known_hosts::KnownHost;

/// The names and the DNS service that the cluster loses while a host is absent.
pub(crate) struct HostLoss {
    pub(crate) names: AbsentMemberNames,
    /// The number of its names, if it is known.
    pub(crate) name_count: Option<usize>,
    /// The names of the DNS hosts that are left, if it was one itself.
    pub(crate) other_dns_hosts: Option<Vec<String>>,
}

/// The state of the names of an absent host.
#[derive(Clone, Copy)]
pub(crate) enum AbsentMemberNames {
    Served,
    Held,
    Withdrawn,
}

pub(crate) fn member_failed(
    host: &KnownHost,
    loss: &HostLoss,
    mismatch: Option<&PeerMismatch>,
) -> Problem {
    let name = host.id.name();
    let address = host.address;
    let (cause, remedy) = match mismatch {
        Some(mismatch) => (
            mismatch_cause(address.ip(), mismatch),
            mismatch_remedy(mismatch),
        ),
        None => (
            format!("It stopped responding at {address}."),
            format!(
                "Check that {name} is on and runs Portolan, and that its firewall lets this host reach \
                 port {} over TCP and UDP. If {} is not its address, correct cluster_advertise_addr \
                 there. {} {}",
                address.port(),
                address.ip(),
                often_off_hint(name),
                forget_hint(name)
            ),
        ),
    };
    let title = format!("The cluster member {name} is unreachable.");
    problem(MEMBER_FAILED, name, title)
        .with_detail(format!("{cause} {loss}"))
        .with_remedy(remedy)
}

pub(crate) fn member_missing(host: &KnownHost, loss: &HostLoss) -> Problem {
    let name = host.id.name();
    let title = format!("The host {name} is missing from the cluster.");
    let action = match loss.names {
        AbsentMemberNames::Held => format!("Start Portolan on {name}."),
        AbsentMemberNames::Served | AbsentMemberNames::Withdrawn => {
            format!("Check that {name} is on and runs Portolan.")
        }
    };
    problem(MEMBER_MISSING, name, title)
        .with_detail(format!("{loss} It was last a member at {}.", host.address))
        .with_remedy(format!(
            "{action} {} {}",
            often_off_hint(name),
            forget_hint(name)
        ))
}

pub(crate) fn member_absent(host: &KnownHost) -> Problem {
    let name = host.id.name();
    let title = format!("The host {name} is absent from the cluster.");
    problem(MEMBER_ABSENT, name, title)
        .with_detail(format!("It was last a member at {}.", host.address))
        .with_remedy(format!("Check Portolan on {name}. {}", forget_hint(name)))
}

pub(crate) fn member_off(host: &KnownHost) -> Problem {
    let name = host.id.name();
    problem(MEMBER_OFF, name, format!("The host {name} is off."))
        .with_detail("It is marked as often off, so that is no alarm.")
        .with_remedy(format!(
            "To be warned again, run portolan members always-on {name}."
        ))
}

pub(super) fn often_off_hint(name: &str) -> String {
    format!("If it is often off, run portolan members often-off {name}.")
}

fn forget_hint(name: &str) -> String {
    format!("If the host was removed, run portolan members forget {name}.")
}

impl fmt::Display for HostLoss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let subject = match self.name_count {
            None => "Its names are".to_owned(),
            Some(1) => "Its 1 name is".to_owned(),
            Some(count) => format!("Its {count} names are"),
        };
        let days = HOLD_LIMIT.as_secs() / 86_400;
        match (self.names, self.name_count) {
            (_, Some(0)) => write!(f, "It had no names."),
            (AbsentMemberNames::Served, _) => write!(f, "{subject} still served."),
            (AbsentMemberNames::Held, _) => {
                write!(
                    f,
                    "{subject} held while the host is up, for at most {days} days."
                )
            }
            (AbsentMemberNames::Withdrawn, _) => write!(f, "{subject} not served."),
        }?;
        match self.other_dns_hosts.as_deref() {
            None => Ok(()),
            Some([last]) => write!(
                f,
                " It was the second DNS host, so devices now depend on {last}."
            ),
            Some(_) => write!(f, " It was a DNS host."),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loss_has_the_number_of_names_and_the_last_dns_host() {
        let mut loss = HostLoss {
            names: AbsentMemberNames::Withdrawn,
            name_count: Some(12),
            other_dns_hosts: None,
        };
        assert_eq!(loss.to_string(), "Its 12 names are not served.");
        loss.name_count = Some(0);
        loss.other_dns_hosts = Some(vec!["nas".to_owned()]);
        assert_eq!(
            loss.to_string(),
            "It had no names. It was the second DNS host, so devices now depend on nas."
        );
    }
}
