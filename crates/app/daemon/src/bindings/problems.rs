//! The problems that the `bind` directive can raise.

use portolan_config::SourcePosition;
use portolan_problems::{Problem, ProblemKind};

pub(super) const ADDRESS_MISSING: ProblemKind = ProblemKind::info("address_missing");
pub(super) const INTERFACE_MISSING: ProblemKind = ProblemKind::warning("interface_missing");
pub(super) const NO_LISTENER: ProblemKind = ProblemKind::warning("no_listener");
pub(super) const LOOPBACK_ONLY: ProblemKind = ProblemKind::warning("loopback_only");
pub(super) const BIND_FAILED: ProblemKind = ProblemKind::warning("bind_failed");

/// Returns the problem report for a `bind` address that the host lacks, which is normal on a
/// keepalived standby.
pub(super) fn address_missing(target: &str, title: String, bind: &SourcePosition) -> Problem {
    Problem::new(ADDRESS_MISSING, target, title)
        .with_detail("The server answers queries there as soon as the address is available.")
        .with_remedy(format!(
            "Nothing needs to be done on a standby host. Otherwise compare the bind directive at \
             {bind} with `ip -brief address`."
        ))
        .with_plugin("bind")
}

/// Returns the problem for an interface that does not exist.
pub(super) fn interface_missing(name: &str, bind: &SourcePosition) -> Problem {
    Problem::new(
        INTERFACE_MISSING,
        name,
        format!("This host has no interface {name:?}."),
    )
    .with_detail("Queries are answered on the interface as soon as it exists and has an address.")
    .with_remedy(format!(
        "Unless the interface is still to come, replace {name} with a name from `ip -brief link`, \
         in the variable BIND or else in the bind directive at {bind}."
    ))
    .with_plugin("bind")
    .with_zone(&".")
}

/// Returns the problem report for a server block that cannot listen because the host has none of
/// its `bind` addresses.
pub(super) fn no_listener(missing: &[String], bind: &SourcePosition) -> Problem {
    let title = format!("No client can reach the server block with the bind directive at {bind}.");
    Problem::new(NO_LISTENER, bind.to_string(), title)
        .with_detail(format!("It waits for {}.", missing.join(", ")))
        .with_remedy(
            "Compare the bind directive with `ip -brief address`. On a keepalived standby, add an \
             address that the host always has, such as 127.0.0.1.",
        )
        .with_plugin("bind")
}

/// Returns the problem for a home's server that only its own host can reach.
pub(super) fn loopback_only(bind: &SourcePosition) -> Problem {
    Problem::new(
        LOOPBACK_ONLY,
        "",
        "No other machine can reach this DNS server.",
    )
    .with_detail(format!(
        "The bind directive at {bind} has only loopback addresses."
    ))
    .with_remedy(
        "Add the network interface, as in BIND=eth0 127.0.0.1 for deploy/home. If the \
             server is only for this host, give the health directive a loopback address too.",
    )
    .with_plugin("bind")
}

/// Returns the problem for a failure to listen on an interface's new address.
pub(super) fn bind_failed(error: &anyhow::Error) -> Problem {
    Problem::new(
        BIND_FAILED,
        "",
        "Cannot listen on a new address of an interface.",
    )
    .with_detail(format!("{error:#}").replace('\n', " "))
    .with_remedy(
        "Fix that error, or exclude the address with `except` in bind. The server keeps trying.",
    )
    .with_plugin("bind")
}
