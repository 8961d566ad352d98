//! Reports an engine that cannot be used, with the remedy for the cause.
//!
//! The problem follows every change of the cause. The log gets one line when the outage begins,
//! and one for each later cause that does not go away by itself.

use std::error::Error as StdError;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::Path;
use std::time::{Duration, Instant};
use std::{fs, io, iter};

use nix::unistd::{Gid, getegid, getgroups};
use portolan_client::{HttpError, SshError};
use portolan_problems::ProblemReporter;
use tokio_rustls::rustls;

use crate::engine::endpoint::EngineEndpoint;
use crate::engine::error::EngineError;
use crate::reports::problems::{
    DOCKER_AWAY, EngineOutageCause, PLUGIN, PODMAN_SOCKET, {self},
};

/// The time after which a socket that refuses connections is considered stale. An engine restart
/// takes less.
const STALE_AFTER: Duration = Duration::from_secs(30);

/// The permission bits that let the group of a socket connect to it.
const GROUP_WRITE: u32 = 0o020;

/// The reporting state while an engine is unreachable or unusable.
#[derive(Debug, Default)]
pub(crate) struct EngineOutageReporter {
    reporter: ProblemReporter,
    /// The causes that have been logged during this outage.
    logged: Vec<EngineOutageCause>,
    refused_since: Option<Instant>,
}

impl EngineOutageReporter {
    /// Reports a failed attempt to use the Docker engine. `was_synced` says whether there are
    /// records from an earlier connection to keep.
    pub(crate) fn failed(
        &mut self,
        error: &EngineError,
        endpoint: &EngineEndpoint,
        was_synced: bool,
        now: Instant,
    ) {
        let mut cause = diagnose(error, endpoint);
        if cause == EngineOutageCause::NotListening {
            let since = *self.refused_since.get_or_insert(now);
            if now.saturating_duration_since(since) >= STALE_AFTER {
                cause = EngineOutageCause::Stale;
            }
        } else {
            self.refused_since = None;
        }
        tracing::debug!(plugin = PLUGIN, %endpoint, %error, "connection attempt failed");
        let problem = problems::docker_away(endpoint, error, cause, was_synced);
        self.reporter.raise_with(problem, |problem| {
            let message = match (self.logged.is_empty(), was_synced) {
                (true, true) => "lost connection to Docker daemon, keeping what is known",
                (true, false) => "cannot connect to Docker daemon, trying on",
                _ if cause.is_part_of_restart() || self.logged.contains(&cause) => return,
                _ => "Docker daemon is still away",
            };
            self.logged.push(cause);
            tracing::warn!(
                plugin = PLUGIN, %endpoint, %error, problem = problem.kind.code,
                hint = problem.remedy, "{message}"
            );
        });
    }

    /// Clears the outage problem, because the engine is reachable again.
    pub(crate) fn ended(&mut self) {
        self.reporter.retain(DOCKER_AWAY, |_| false);
        self.logged.clear();
        self.refused_since = None;
    }
}

fn diagnose(error: &EngineError, endpoint: &EngineEndpoint) -> EngineOutageCause {
    match error {
        EngineError::Certificate(_) => EngineOutageCause::CertificateFiles,
        EngineError::Timeout => EngineOutageCause::Unresponsive,
        EngineError::EndOfEvents | EngineError::ClockSetBack => EngineOutageCause::Interrupted,
        EngineError::Json(_) => EngineOutageCause::NotAnEngine,
        EngineError::Refused { status, message } => match status {
            400 if message.contains("HTTPS") => EngineOutageCause::NeedsTls,
            401 | 403 => EngineOutageCause::Forbidden,
            500.. => EngineOutageCause::ServerError,
            _ => EngineOutageCause::NotAnEngine,
        },
        EngineError::Ssh(ssh) => diagnose_ssh(ssh),
        EngineError::Http(http) => match (tls_error(http), error.io_kind(), endpoint.socket_path())
        {
            (Some(tls), ..) => diagnose_tls(tls),
            (None, Some(kind), Some(path)) => diagnose_socket(kind, path),
            (None, Some(io::ErrorKind::ConnectionRefused), None) => EngineOutageCause::PortClosed,
            (None, Some(_), None) => EngineOutageCause::Unreachable,
            _ if matches!(http, HttpError::Http(it) if it.is_parse()) => {
                EngineOutageCause::NotAnEngine
            }
            _ => EngineOutageCause::Interrupted,
        },
    }
}

fn diagnose_socket(kind: io::ErrorKind, path: &Path) -> EngineOutageCause {
    match (kind, fs::metadata(path)) {
        (io::ErrorKind::NotFound | io::ErrorKind::NotADirectory, _) => {
            // Only root may look into Podman's directory.
            let has_podman = Path::new(PODMAN_SOCKET).parent().is_some_and(Path::exists);
            if has_podman && path.ends_with("docker.sock") {
                EngineOutageCause::OnlyPodman
            } else {
                EngineOutageCause::NoSocket
            }
        }
        (_, Ok(file)) if !file.file_type().is_socket() => EngineOutageCause::NotASocket,
        (io::ErrorKind::ConnectionRefused, _) => EngineOutageCause::NotListening,
        (io::ErrorKind::PermissionDenied, Err(_)) => EngineOutageCause::DirectoryDenied,
        (io::ErrorKind::PermissionDenied, Ok(socket)) => {
            let group = Gid::from_raw(socket.gid());
            if socket.mode() & GROUP_WRITE == 0 {
                EngineOutageCause::ModeDenied
            } else if getegid() == group || getgroups().is_ok_and(|all| all.contains(&group)) {
                EngineOutageCause::PolicyDenied
            } else {
                EngineOutageCause::NotInGroup(socket.gid())
            }
        }
        _ => EngineOutageCause::Interrupted,
    }
}

fn diagnose_ssh(error: &SshError) -> EngineOutageCause {
    match error {
        SshError::Start(_) => EngineOutageCause::NoSshProgram,
        SshError::Login(_) => EngineOutageCause::SshLogin,
        SshError::Command(_) => EngineOutageCause::SshCommand,
        SshError::Http(HttpError::Http(it)) if it.is_parse() => EngineOutageCause::SshOutput,
        SshError::Http(_) => EngineOutageCause::Interrupted,
    }
}

fn diagnose_tls(error: &rustls::Error) -> EngineOutageCause {
    use rustls::CertificateError as Certificate;
    match error {
        rustls::Error::InvalidCertificate(
            Certificate::Expired
            | Certificate::ExpiredContext { .. }
            | Certificate::NotValidYet
            | Certificate::NotValidYetContext { .. },
        ) => EngineOutageCause::CertificateDates,
        rustls::Error::InvalidCertificate(
            Certificate::NotValidForName | Certificate::NotValidForNameContext { .. },
        ) => EngineOutageCause::CertificateName,
        rustls::Error::InvalidCertificate(_) => EngineOutageCause::CertificateIssuer,
        rustls::Error::AlertReceived(_) => EngineOutageCause::ClientRejected,
        _ => EngineOutageCause::NoTls,
    }
}

/// Finds the TLS error that caused an HTTP error. With TLS 1.3, an engine rejects a client
/// certificate after the handshake, so that error comes from reading the response.
fn tls_error(error: &HttpError) -> Option<&rustls::Error> {
    let first: &(dyn StdError + 'static) = match error {
        HttpError::Io(error) => error,
        HttpError::Http(error) => error,
        _ => return None,
    };
    iter::successors(Some(first), |&error| error.source())
        .find_map(|error| error.downcast_ref::<io::Error>()?.get_ref()?.downcast_ref())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;
    use std::os::unix::net::UnixListener;

    use portolan_runtime::clock::now;

    use super::*;

    fn error(kind: io::ErrorKind) -> EngineError {
        HttpError::from(io::Error::from(kind)).into()
    }

    #[test]
    fn a_restart_is_logged_once_and_a_socket_that_keeps_refusing_once_more() {
        let endpoint = EngineEndpoint::Unix("/nonexistent/docker.sock".into());
        let mut outage = EngineOutageReporter::default();
        let start = now();
        let refused = error(io::ErrorKind::ConnectionRefused);
        let mut fail = |error: &EngineError, after: Duration| {
            outage.failed(error, &endpoint, true, start + after);
            let remedy = outage.reporter.active().remove(0).problem.remedy;
            (outage.logged.len(), remedy.contains("stale"))
        };
        assert_eq!(fail(&EngineError::EndOfEvents, Duration::ZERO), (1, false));
        assert_eq!(fail(&refused, Duration::ZERO), (1, false));
        assert_eq!(fail(&refused, STALE_AFTER / 2), (1, false));
        assert_eq!(fail(&refused, STALE_AFTER), (2, true));
        assert_eq!(fail(&refused, STALE_AFTER * 2), (2, true));
        outage.ended();
        assert!(outage.reporter.active().is_empty() && outage.logged.is_empty());
    }

    #[test]
    fn the_group_is_not_blamed_where_it_would_not_help() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("docker.sock");
        let denied = || diagnose_socket(io::ErrorKind::PermissionDenied, &path);
        assert_eq!(denied(), EngineOutageCause::DirectoryDenied);
        let _listener = UnixListener::bind(&path).unwrap();
        for (mode, expected) in [
            (0o600, EngineOutageCause::ModeDenied),
            (0o660, EngineOutageCause::PolicyDenied),
        ] {
            fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
            assert_eq!(denied(), expected);
        }
    }

    #[test]
    fn remote_failures_are_distinguished() {
        let endpoint = EngineEndpoint::parse("tcp://192.0.2.1:2375", None).unwrap();
        let status = |status, message: &str| EngineError::Refused {
            status,
            message: message.to_owned(),
        };
        let alert = rustls::Error::AlertReceived(rustls::AlertDescription::BadCertificate);
        for (error, expected) in [
            (
                error(io::ErrorKind::ConnectionRefused),
                EngineOutageCause::PortClosed,
            ),
            (
                error(io::ErrorKind::TimedOut),
                EngineOutageCause::Unreachable,
            ),
            (EngineError::Timeout, EngineOutageCause::Unresponsive),
            (
                status(400, "Client sent an HTTP request to an HTTPS server."),
                EngineOutageCause::NeedsTls,
            ),
            (status(404, ""), EngineOutageCause::NotAnEngine),
            (status(503, ""), EngineOutageCause::ServerError),
            (
                HttpError::from(io::Error::other(alert)).into(),
                EngineOutageCause::ClientRejected,
            ),
        ] {
            assert_eq!(diagnose(&error, &endpoint), expected, "{error}");
        }
    }
}
