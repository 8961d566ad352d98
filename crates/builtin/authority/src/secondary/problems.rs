//! Problem reports for secondary zones.

use std::io::{
    ErrorKind, {self},
};
use std::net::{IpAddr, SocketAddr};
use std::path::Path;

use portolan_problems::{Problem, ProblemKind};
use portolan_proto::{Name, Rcode};
use portolan_zone::TransferError;

use super::store::ZoneStoreError;
use crate::primary::PrimaryError;
use crate::problems::{key_remedy, subject};

pub(crate) const ZONE_MISSING: ProblemKind = ProblemKind::critical("zone_missing");
pub(crate) const ZONE_STALE: ProblemKind = ProblemKind::warning("zone_stale");
pub(crate) const PRIMARY_FAILS: ProblemKind = ProblemKind::warning("primary_fails");
pub(crate) const STORE_FAILS: ProblemKind = ProblemKind::warning("store_fails");
/// Anyone can send a NOTIFY, so this does not make the server unhealthy.
pub(crate) const NOTIFY_REFUSED: ProblemKind = ProblemKind::info("notify_refused");

/// Builds the problem report for a NOTIFY from an address that is not a primary's.
///
/// Only the detail has the address, so that changing senders cannot fill the log.
pub(crate) fn notify_refused(apex: &Name, from: IpAddr) -> Problem {
    let zone = subject(apex);
    let title = format!("A NOTIFY for {zone} came from an address that is not a primary's.");
    Problem::new(NOTIFY_REFUSED, zone, title)
        .with_plugin("secondary")
        .with_zone(apex)
        .with_detail(format!(
            "The NOTIFY from {from} was refused, so changes arrive only at the next refresh."
        ))
        .with_remedy("If the address belongs to a primary, add it to 'transfer from'.")
}

/// The reason why a secondary zone could not be refreshed from one or more primaries.
#[derive(Clone, Debug)]
pub(crate) struct ZoneRefreshError {
    /// The error of each primary, as text.
    pub(crate) cause: String,
    /// The suggested fix for the first primary's error.
    remedy: String,
    /// Whether all primaries that answered have a lower serial than the local zone.
    pub(crate) is_lower_serial: bool,
}

impl ZoneRefreshError {
    /// Combines the errors of the primaries into one. Returns `None` if `failures` is empty.
    pub(crate) fn from_failures(failures: &[(SocketAddr, PrimaryError)]) -> Option<Self> {
        let (server, first) = failures.first()?;
        let causes = failures
            .iter()
            .map(|(server, error)| format!("{server}: {error}"));
        Some(Self {
            cause: causes.collect::<Vec<_>>().join("; "),
            remedy: primary_remedy(*server, first),
            is_lower_serial: false,
        })
    }

    /// Creates the error for a primary whose serial is lower than that of the local zone.
    pub(crate) fn serial_went_back(server: SocketAddr, serial: u32, copy: u32) -> Self {
        Self {
            cause: format!(
                "the serial {serial} on {server} is lower than the serial {copy} of the local copy"
            ),
            remedy: format!(
                "Raise the serial on the primary above {copy}. Otherwise, the zone is only \
                 transferred again when the copy has expired."
            ),
            is_lower_serial: true,
        }
    }

    /// Prepends the `failures` of other primaries to this error, because one of those primaries may
    /// have the current serial.
    pub(crate) fn after(self, failures: Option<Self>) -> Self {
        match failures {
            Some(Self { cause, remedy, .. }) => Self {
                cause: format!("{cause}; {}", self.cause),
                remedy,
                ..self
            },
            None => self,
        }
    }
}

/// Builds the problem report for a secondary zone whose first transfer is still in progress.
pub(crate) fn zone_loading(apex: &Name) -> Problem {
    zone_problem(ZONE_MISSING, apex, "is not loaded")
        .with_detail("Its first transfer has not finished. Queries for the zone get SERVFAIL.")
        .with_remedy("Wait if the zone is large. Otherwise, check that its primary is reachable.")
}

/// Builds the problem report for a secondary zone that has never been transferred.
pub(crate) fn zone_not_loaded(apex: &Name, error: &ZoneRefreshError) -> Problem {
    zone_problem(ZONE_MISSING, apex, "is not loaded")
        .with_detail(format!(
            "Queries for the zone get SERVFAIL. The transfer fails: {}.",
            error.cause
        ))
        .with_remedy(&*error.remedy)
}

/// Builds the problem report for an expired secondary zone, with the reason for the last failed
/// refresh if there was one.
pub(crate) fn zone_expired(apex: &Name, error: Option<&ZoneRefreshError>) -> Problem {
    let problem = zone_problem(ZONE_MISSING, apex, "has expired");
    match error {
        Some(error) => problem
            .with_detail(format!(
                "Queries for the zone get SERVFAIL. The refresh fails: {}.",
                error.cause
            ))
            .with_remedy(&*error.remedy),
        None => problem
            .with_detail("Queries for the zone get SERVFAIL until a primary confirms the copy.")
            .with_remedy("Check that its primary is running and reachable."),
    }
}

/// Builds the problem report for a secondary zone that is served although it cannot be refreshed.
pub(crate) fn zone_stale(apex: &Name, error: &ZoneRefreshError) -> Problem {
    zone_problem(ZONE_STALE, apex, "cannot be refreshed")
        .with_detail(format!(
            "The last copy is served, and may be out of date: {}.",
            error.cause
        ))
        .with_remedy(format!(
            "{} The server retries after a NOTIFY, or after the retry time in the zone's SOA.",
            error.remedy
        ))
}

/// Builds the problem report for primaries that fail while another one works.
pub(crate) fn primary_fails(apex: &Name, error: &ZoneRefreshError) -> Problem {
    zone_problem(PRIMARY_FAILS, apex, "has a primary that fails")
        .with_detail(format!(
            "Another primary keeps the copy up to date. {}.",
            error.cause
        ))
        .with_remedy(&*error.remedy)
}

/// Builds the problem report for a saved secondary zone that cannot be loaded from disk.
pub(crate) fn store_unreadable(apex: &Name, file: &Path, error: &ZoneStoreError) -> Problem {
    let remedy = match error {
        ZoneStoreError::Io(error) => store_remedy(error),
        _ => "Make sure that the zone can be transferred. A transfer replaces the file.",
    };
    store_problem(apex, file, "cannot be read")
        .with_detail(format!("{}: {error}.", file.display()))
        .with_remedy(remedy)
}

/// Builds the problem report for a secondary zone that cannot be saved to disk.
pub(crate) fn store_unwritable(apex: &Name, file: &Path, error: &io::Error) -> Problem {
    let consequence = "After a restart, the current copy is not served until a primary answers.";
    store_problem(apex, file, "cannot be written")
        .with_detail(format!("{}: {error}. {consequence}", file.display()))
        .with_remedy(store_remedy(error))
}

fn zone_problem(kind: ProblemKind, apex: &Name, predicate: &str) -> Problem {
    let zone = subject(apex);
    let title = format!("The zone {zone} {predicate}.");
    Problem::new(kind, zone, title)
        .with_plugin("secondary")
        .with_zone(apex)
}

fn store_problem(apex: &Name, file: &Path, predicate: &str) -> Problem {
    let title = format!("The stored copy of {} {predicate}.", subject(apex));
    Problem::new(STORE_FAILS, file.to_string_lossy(), title)
        .with_plugin("secondary")
        .with_zone(apex)
}

fn primary_remedy(server: SocketAddr, failure: &PrimaryError) -> String {
    match failure {
        PrimaryError::Io(_) | PrimaryError::Timeout(_) => {
            format!("Check that {server} is running, and reachable over UDP and TCP.")
        }
        PrimaryError::Unverified(error) => key_remedy(error).to_owned(),
        PrimaryError::NoZone(_) => {
            format!("Check that {server} has loaded the zone, and allows queries from this host.")
        }
        PrimaryError::Transfer(TransferError::Refused(Rcode::SERVFAIL)) => {
            format!("Check in the log of {server} why it cannot send the zone.")
        }
        PrimaryError::Transfer(TransferError::Refused(_)) => format!(
            "Allow this host to transfer the zone on {server}. If that needs a key, name the key \
             in 'transfer from'."
        ),
        PrimaryError::Transfer(TransferError::TooLarge | TransferError::Memory(_)) => {
            "Split the zone, or forward its queries instead.".to_owned()
        }
        PrimaryError::Transfer(_) | PrimaryError::Message(_) => {
            format!("Check the zone on {server}, for example with dig AXFR.")
        }
    }
}

fn store_remedy(error: &io::Error) -> &'static str {
    match error.kind() {
        ErrorKind::PermissionDenied => {
            "Make the server's user the owner of the 'store' directory and its files."
        }
        ErrorKind::ReadOnlyFilesystem => {
            "Put 'store' on a writable file system. In a container, mount a volume there."
        }
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => {
            "Free some space on the file system of 'store'."
        }
        ErrorKind::FileTooLarge => "Split the zone, or remove 'store' for it.",
        _ => "Check that 'store' names a directory that the server can write to.",
    }
}
