//! Problem reports for DNSSEC keys and signatures.

use std::time::{Duration, UNIX_EPOCH};

use portolan_corefile::source::LocalDataKind;
use portolan_memory::NotEnoughMemory;
use portolan_problems::{Problem, ProblemKind};
use portolan_proto::{Name, Rtype};
use portolan_zone::dnssec::{InactiveKeyDiagnostic, SignError};
use portolan_zone::{MAX_NSEC3_ITERATIONS, Nsec3Error};

use crate::active_zones::ActiveZone;
use crate::problems::subject;

pub(super) const CANNOT_SIGN: ProblemKind = ProblemKind::critical("cannot_sign");
pub(super) const SIGNATURES_EXPIRED: ProblemKind = ProblemKind::critical("signatures_expired");
pub(super) const BAD_DNSSEC_KEY: ProblemKind = ProblemKind::warning("bad_dnssec_key");
pub(super) const BAD_NSEC3: ProblemKind = ProblemKind::warning("bad_nsec3");
pub(super) const DNSSEC_KEY_EXPOSED: ProblemKind = ProblemKind::info("dnssec_key_exposed");

/// Builds the problem report for a zone that cannot be signed.
pub(super) fn cannot_sign(
    apex: &Name,
    error: SignError,
    key: Option<&InactiveKeyDiagnostic>,
) -> Problem {
    let remedy = match (error, key) {
        (SignError::NoActiveKey, Some(key)) => key.remedy.as_str(),
        (SignError::NoActiveKey, None) => "Add a key for the zone.",
        (SignError::Clock, _) => "Set the clock of this host.",
        (SignError::Random, _) => "Allow the server to use the getrandom system call.",
    };
    let cause = key.map_or_else(String::new, |key| format!("; {}", key.cause));
    unsigned(apex)
        .with_detail(format!(
            "Resolvers that request signatures get SERVFAIL, because {error}{cause}."
        ))
        .with_remedy(remedy)
}

/// Builds the problem report for a zone that was signed elsewhere, and whose signatures of `rtype`
/// expired at `time`.
pub(super) fn signatures_expired(
    apex: &Name,
    rtype: Rtype,
    time: u32,
    active: &ActiveZone,
) -> Problem {
    let zone = subject(apex);
    let time = humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_secs(time.into()));
    let action = sign_again(active.kind);
    let title = format!("The signatures of the zone {zone} have expired.");
    Problem::new(SIGNATURES_EXPIRED, zone, title)
        .with_detail(format!(
            "By this host's clock, the last signature of its {rtype} RRset expired at {time}. \
             Resolvers that validate the zone answer SERVFAIL."
        ))
        .with_remedy(format!(
            "{action} If that time has not come yet, set the clock of this host instead."
        ))
        .with_plugin(active.plugin)
        .with_zone(apex)
}

/// Builds the problem report for a zone that was signed elsewhere, and whose NSEC3 records cannot
/// prove nonexistence.
pub(super) fn bad_nsec3(apex: &Name, error: Nsec3Error, active: &ActiveZone) -> Problem {
    let zone = subject(apex);
    let detail = match error {
        Nsec3Error::NoChain => "Its NSEC3 records are missing or do not match its NSEC3PARAM \
                                record. Resolvers that validate the zone answer SERVFAIL for \
                                missing names and wildcards."
            .to_owned(),
        Nsec3Error::TooManyIterations(count) => format!(
            "Its NSEC3 records use {count} iterations, and the limit is {MAX_NSEC3_ITERATIONS}. \
             Resolvers treat the zone's negative answers and wildcards as insecure, or answer \
             SERVFAIL."
        ),
    };
    let title = format!("The denials of the zone {zone} cannot be validated.");
    Problem::new(BAD_NSEC3, zone, title)
        .with_detail(detail)
        .with_remedy(format!(
            "{} Use NSEC3 with 0 iterations (RFC 9276), or NSEC.",
            sign_again(active.kind)
        ))
        .with_plugin(active.plugin)
        .with_zone(apex)
}

fn sign_again(kind: LocalDataKind) -> &'static str {
    match kind {
        LocalDataKind::Secondary => "Sign the zone again on its primary, with a higher serial.",
        _ => "Sign the zone again, and replace its file.",
    }
}

/// Builds the problem report for a zone that this server should sign, but that already has
/// signatures.
pub(super) fn presigned(apex: &Name) -> Problem {
    unsigned(apex)
        .with_detail("The zone already has signatures, and is served with those.")
        .with_remedy("Serve the unsigned zone, or leave it out of the zones of 'dnssec'.")
}

/// Builds the problem report for unusable DNSSEC key files. `error` includes the location and the
/// remedy.
pub(super) fn bad_key(stem: &str, error: &str) -> Problem {
    Problem::new(
        BAD_DNSSEC_KEY,
        stem,
        format!("The key {stem} cannot be loaded."),
    )
    .with_detail("The server keeps using the key and its timing metadata as they were last loaded.")
    .with_remedy(format!("Fix its files: {error}."))
    .with_plugin("dnssec")
}

/// Builds the problem report for a private key file that is world-readable.
pub(super) fn exposed_key(path: &str) -> Problem {
    Problem::new(
        DNSSEC_KEY_EXPOSED,
        path,
        format!("All users can read the private key {path}."),
    )
    .with_detail("Anyone who reads it can forge answers for the zone.")
    .with_remedy("Give the file to the user that the server runs as, and run chmod o-r on it.")
    .with_plugin("dnssec")
}

/// Builds the problem report for a version of a zone whose NSEC records do not fit into the memory.
pub(super) fn chain_too_large(apex: &Name, error: NotEnoughMemory, is_served: bool) -> Problem {
    let detail = if is_served {
        "Its previous version is served."
    } else {
        "Its queries get SERVFAIL."
    };
    too_large(apex, "names", error).with_detail(detail)
}

/// Builds the problem report for a zone whose signatures for secondaries do not fit into the memory.
pub(super) fn transfer_too_large(apex: &Name, error: NotEnoughMemory) -> Problem {
    too_large(apex, "transfers", error).with_detail(
        "Queries are answered. Secondaries keep the version that they have, until it expires.",
    )
}

fn too_large(apex: &Name, part: &str, error: NotEnoughMemory) -> Problem {
    let what = format!("{part} of {}", subject(apex));
    let title = format!("There is not enough memory to sign the {what}.");
    Problem::new(CANNOT_SIGN, what, title)
        .with_remedy(format!(
            "Raise the memory limit of {} MiB, or make the zone smaller.",
            error.limit_mib
        ))
        .with_plugin("dnssec")
        .with_zone(apex)
}

fn unsigned(apex: &Name) -> Problem {
    let zone = subject(apex);
    Problem::new(
        CANNOT_SIGN,
        &*zone,
        format!("The zone {zone} cannot be signed."),
    )
    .with_plugin("dnssec")
    .with_zone(apex)
}
