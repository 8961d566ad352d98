//! The problems of the process itself: its configuration file, admin ports, log and privileges.

use std::io;
use std::path::Path;
use std::time::Duration;

use nix::unistd::Uid;
use portolan_config::{IgnoredDirective, IgnoredDirectiveExtent, LoadedConfig};
use portolan_problems::{Problem, ProblemKind};

use crate::load::ConfigLoadError;

pub(super) const RELOAD_FAILED: ProblemKind = ProblemKind::warning("reload_failed");
pub(super) const CONFIG_CHANGED: ProblemKind = ProblemKind::warning("config_changed");
pub(super) const RELOAD_PENDING: ProblemKind = ProblemKind::info("reload_pending");
pub(super) const CONFIG_UNREADABLE: ProblemKind = ProblemKind::info("config_unreadable");
pub(super) const CONFIG_WARNINGS: ProblemKind = ProblemKind::info("config_warnings");
pub(super) const DIRECTIVE_IGNORED: ProblemKind = ProblemKind::notice("directive_ignored");
pub(super) const ADMIN_PORT_UNAVAILABLE: ProblemKind =
    ProblemKind::warning("admin_port_unavailable");
pub(super) const VERSION_PORT_TAKEN: ProblemKind = ProblemKind::info("version_port_taken");
pub(super) const NO_COMMAND_SOCKET: ProblemKind = ProblemKind::info("no_command_socket");
pub(super) const PID_FILE_UNWRITABLE: ProblemKind = ProblemKind::warning("pid_file_unwritable");
const SETTINGS_ELSEWHERE: ProblemKind = ProblemKind::info("settings_elsewhere");
const LOG_STALLED: ProblemKind = ProblemKind::warning("log_stalled");
const RUNNING_AS_ROOT: ProblemKind = ProblemKind::info("running_as_root");

/// The address of the version endpoint in the image. The user may not need it, so a conflict is no fault.
const IMAGE_VERSION_ADDRESS: &str = ":8081";

/// The time for which the problem report about a stalled log stays raised after the last dropped
/// line.
const LOG_STALL_LIFETIME: Duration = Duration::from_secs(30);

const HOW_TO_RELOAD: &str = "run portolan reload, or send SIGHUP to the server";

/// The root zone, used as the scope of problem reports that can affect the answer for any name.
const ALL_NAMES: &str = ".";

pub(super) fn reload_failed(file: &str, error: &anyhow::Error) -> Problem {
    let (cause, fix) = match error.downcast_ref::<ConfigLoadError>() {
        Some(error) => (describe(error), how_to_fix(file, error)),
        None => (
            "The configuration is valid, but could not be applied.".to_owned(),
            "Fix the error, which is in the log.".to_owned(),
        ),
    };
    Problem::new(
        RELOAD_FAILED,
        file,
        format!("The last reload of {file} failed."),
    )
    .with_detail(format!(
        "{cause} The previous configuration is still in use."
    ))
    .with_remedy(format!("{fix} Then {HOW_TO_RELOAD}."))
    .with_zone(&ALL_NAMES)
}

pub(super) fn config_changed(file: &str, error: Option<&ConfigLoadError>) -> Problem {
    let title = format!("{file} has changed since it was loaded.");
    let problem = Problem::new(CONFIG_CHANGED, file, title).with_zone(&ALL_NAMES);
    match error {
        None => problem
            .with_detail("The change is not in effect.")
            .with_remedy(format!(
                "To reload it, {HOW_TO_RELOAD}. The reload directive applies changes automatically."
            )),
        Some(error) => problem
            .with_detail(format!(
                "{} A reload or a restart would fail.",
                describe(error)
            ))
            .with_remedy(format!("{} Then {HOW_TO_RELOAD}.", how_to_fix(file, error))),
    }
}

/// Returns the remedy for a configuration that this process cannot load. `portolan check` may be able to
/// load it, because it often runs as root.
fn how_to_fix(file: &str, error: &ConfigLoadError) -> String {
    let user = Uid::effective();
    match error {
        ConfigLoadError::Read { reason, .. }
            if reason.kind() == io::ErrorKind::PermissionDenied =>
        {
            format!("Let user {user} read {file}.")
        }
        ConfigLoadError::Invalid(_) if !user.is_root() => format!(
            "If that line names a file, make sure that user {user} can read it. Otherwise run \
             portolan check {file}, and fix what it reports."
        ),
        _ => format!("Run portolan check {file}, and fix what it reports."),
    }
}

pub(super) fn reload_pending(file: &str, interval: Duration) -> Problem {
    let interval = humantime::format_duration(interval);
    Problem::new(
        RELOAD_PENDING,
        file,
        format!("{file} has changed and will be reloaded."),
    )
    .with_detail(format!(
        "The reload directive checks it about every {interval}."
    ))
    .with_remedy(format!("Wait, or {HOW_TO_RELOAD}."))
    .with_zone(&ALL_NAMES)
}

pub(super) fn config_unreadable(file: &str, user: u32) -> Problem {
    let title = format!("User {user} cannot read {file}, or a file that it names.");
    Problem::new(CONFIG_UNREADABLE, file, title)
        .with_detail("The server read it as root. A reload will fail, and changes go unnoticed.")
        .with_remedy(format!(
            "Let user {user} read these files, or apply changes with a restart."
        ))
}

/// Returns the problem report for an ignored directive. It does not quote the configuration file,
/// because other hosts can read the reports.
pub(super) fn directive_ignored(ignored: &IgnoredDirective) -> Problem {
    let name = ignored.directive;
    let at = &ignored.position;
    let title = match ignored.extent {
        IgnoredDirectiveExtent::Whole => format!("The {name} directive at {at} is ignored."),
        IgnoredDirectiveExtent::Part => {
            format!("A part of the {name} directive is ignored at {at}.")
        }
    };
    Problem::new(DIRECTIVE_IGNORED, at.to_string(), title)
        .with_detail("It is written in the configuration, but has no effect.")
        .with_remedy("Run portolan check to see why. Then fix or remove it, and reload.")
        .with_plugin(name)
}

/// Returns a problem report for the configuration warnings that have no problem of their
/// own, or `None` if there are none.
pub(super) fn config_warnings(file: &str, loaded: &LoadedConfig) -> Option<Problem> {
    let mut with_own_problem: Vec<_> = loaded
        .config
        .blocks
        .iter()
        .flat_map(|block| block.stages())
        .filter(|stage| stage.remedy.is_some())
        .map(|stage| stage.position)
        .collect();
    with_own_problem.extend(
        loaded
            .ignored
            .iter()
            .map(|ignored| ignored.position.clone()),
    );
    let mut others = loaded
        .warnings
        .iter()
        .filter(|warning| !with_own_problem.contains(&warning.position));
    let warning = others.next()?;
    let first = &warning.position;
    let detail = match others.count() + 1 {
        1 => format!("There is one warning, at {first}."),
        count => format!("There are {count} warnings; the first is at {first}."),
    };
    let problem = Problem::new(CONFIG_WARNINGS, file, "The configuration has warnings.")
        .with_detail(detail)
        .with_private_detail(format!("It says: {}", warning.message))
        .with_remedy(
            "Correct the Corefile or the variable. Run portolan check with the server's variables \
             to see all warnings.",
        );
    Some(problem)
}

/// Describes an admin endpoint that is retried until its address is available.
pub(super) fn admin_port_unavailable(address: &str, error: &anyhow::Error) -> Problem {
    let error = error.to_string();
    let (cause, remedy) = error
        .split_once('\n')
        .unwrap_or((&error, "Change the address"));
    let title = format!("The HTTP endpoint at {address} is not available.");
    Problem::new(ADMIN_PORT_UNAVAILABLE, address, title)
        .with_detail(format!(
            "{cause}. DNS is not affected, and the address is retried unless a container uses it."
        ))
        .with_remedy(format!("{remedy}."))
}

/// Describes a version endpoint that cannot be opened. It is a warning only if the operator chose
/// the address.
pub(super) fn no_version_endpoint(address: &str, cause: &str) -> Problem {
    let kind = match address {
        IMAGE_VERSION_ADDRESS => VERSION_PORT_TAKEN,
        _ => ADMIN_PORT_UNAVAILABLE,
    };
    Problem::new(
        kind,
        address,
        format!("The /version endpoint at {address} is not available."),
    )
    .with_detail(format!("Cannot listen: {cause}. DNS is not affected."))
    .with_remedy("Free the port and reload, or set COREDNS_VERSION_PORT to another port or to off.")
}

pub(super) fn no_command_socket(error: &io::Error) -> Problem {
    Problem::new(
        NO_COMMAND_SOCKET,
        "",
        "The socket for local commands could not be opened.",
    )
    .with_detail(format!("{error}."))
    .with_remedy(
        "Set STATE_DIRECTORY to a directory that the server's user may write to, and restart the \
         server. Until then, a command needs the console's address in --at, and a token in \
         PORTOLAN_TOKEN.",
    )
}

pub(super) fn pid_file_unwritable(path: &Path, error: &io::Error) -> Problem {
    let path = path.display().to_string();
    Problem::new(
        PID_FILE_UNWRITABLE,
        &path,
        format!("The pid file {path} cannot be written."),
    )
    .with_detail(format!("{error}."))
    .with_remedy("Create its directory and let the server write to it, or change -pidfile.")
}

pub(super) fn settings_elsewhere(port: u16, other: &Path, own: &Path) -> Problem {
    let other = other.display().to_string();
    let own = own.display();
    let title =
        format!("This server started without settings, and those of port {port} are in {other}.");
    Problem::new(SETTINGS_ELSEWHERE, &other, title).with_remedy(format!(
        "If it has moved from that port, stop it, and run: mv -T --backup=numbered {other} {own}"
    ))
}

pub(super) fn log_stalled(dropped: u64) -> Problem {
    Problem::new(LOG_STALLED, "", "Log lines are being dropped.")
        .with_detail(format!(
            "Standard output is slow or has failed. {dropped} lines were lost since the start."
        ))
        .with_remedy("Check the program or disk that receives the log, or log fewer queries.")
        .with_lifetime(LOG_STALL_LIFETIME)
}

pub(super) fn running_as_root(error: &anyhow::Error, user: &str) -> Problem {
    Problem::new(RUNNING_AS_ROOT, "", "The server is still running as root.")
        .with_detail(format!("The server cannot change its user: {error:#}."))
        .with_remedy(format!(
            "Give the container cap_add SETUID and SETGID, or user: \"{user}\"."
        ))
}

/// Describes the position of an error without quoting the file, which may contain secrets.
fn describe(error: &ConfigLoadError) -> String {
    match error {
        ConfigLoadError::Read { reason, .. } => format!("It cannot be read: {reason}."),
        ConfigLoadError::Invalid(errors) => match errors.iter().next() {
            Some(first) => format!("There is an error at {}.", first.position()),
            None => "It has errors.".to_owned(),
        },
    }
}
