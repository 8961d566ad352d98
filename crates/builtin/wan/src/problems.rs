//! The problem that is reported when the public address cannot be found.

use portolan_problems::{Problem, ProblemKind};

use crate::family::{PublicAddressState, WanLookupResult};

pub(crate) const NO_PUBLIC_ADDRESS: ProblemKind = ProblemKind::warning("no_public_address");

/// Builds the problem reported when too few servers agree on the public address of one address
/// family. `name` is `wan4` or `wan6`.
pub(crate) fn no_quorum(name: &str, family: &PublicAddressState) -> Problem {
    let version = name.trim_start_matches("wan");
    let remedy = if family.answers.iter().any(WanLookupResult::is_refused) {
        "The address that the lookup servers report is not usable; portolan wan shows why. Set \
         allow_private if the address is right, or get a public address from your provider."
    } else if family.answers.iter().all(|answer| answer.address.is_ok()) {
        "The lookup servers report different addresses. Remove the servers that are wrong, or \
         adjust quorum; portolan wan shows each answer."
    } else {
        "Check the Internet connection and the servers in wan-address; portolan wan shows each \
         error."
    };
    let effect = match family.address {
        Some(address) => format!("Names keep the last known address, {address}."),
        None => "Names that use the public address have no address.".to_owned(),
    };
    let title = format!("The public IPv{version} address cannot be found.");
    Problem::new(NO_PUBLIC_ADDRESS, name, title)
        .with_plugin("wan-address")
        .with_detail(format!("{effect} Results: {}.", summary(&family.answers)))
        .with_remedy(remedy)
}

/// Formats each server's address lookup result for a message.
pub(crate) fn summary(answers: &[WanLookupResult]) -> String {
    let results = answers.iter().map(|answer| match &answer.address {
        Ok(address) => format!("{}: {address}", answer.server),
        Err(error) => format!("{}: {error}", answer.server),
    });
    results.collect::<Vec<_>>().join("; ")
}
