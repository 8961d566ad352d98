//! The address of an engine that is reached over SSH.

use std::fmt;

use portolan_client::{SshDestination, SshDestinationError};

/// An engine on another host, which `docker system dial-stdio` connects to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SshEngine {
    destination: SshDestination,
    /// The path of the engine's socket, or `None` for the default of the `docker` command.
    socket: Option<String>,
}

/// An invalid `ssh://` URL. The messages do not quote it, because it may contain a password.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SshUrlError {
    /// The user, the host or the port is invalid.
    #[error(transparent)]
    Destination(#[from] SshDestinationError),
    /// The path contains other characters than the permitted ones.
    #[error("the socket path of an ssh:// URL may contain only letters, digits and / . _ -")]
    Socket,
}

impl SshEngine {
    /// Returns the name or address of the engine's host.
    pub(crate) fn host(&self) -> &str {
        self.destination.host()
    }

    /// Parses the part of a URL after `ssh://`, which is `[user@]host[:port][/socket]`.
    pub(crate) fn parse(text: &str) -> Result<Self, SshUrlError> {
        let (destination, socket) = text.split_once('/').unwrap_or((text, ""));
        let destination = SshDestination::parse(destination)?;
        // The path passes through an unknown shell, and shells differ in how they quote.
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '/' | '.' | '_' | '-');
        if !socket.chars().all(is_allowed) {
            return Err(SshUrlError::Socket);
        }
        Ok(Self {
            destination,
            socket: (!socket.is_empty()).then(|| format!("/{socket}")),
        })
    }

    pub(crate) fn destination(&self) -> &SshDestination {
        &self.destination
    }

    /// Returns the command that connects its standard input and output to the engine.
    pub(crate) fn command(&self) -> String {
        match &self.socket {
            Some(socket) => format!("docker --host=unix://{socket} system dial-stdio"),
            None => "docker system dial-stdio".to_owned(),
        }
    }
}

impl fmt::Display for SshEngine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let socket = self.socket.as_deref().unwrap_or_default();
        write!(f, "ssh://{}{socket}", self.destination)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_selects_the_socket_on_the_other_host() {
        for (text, expected) in [
            ("nas", "docker system dial-stdio"),
            ("nas/", "docker system dial-stdio"),
            (
                "dns@nas:22/run/user/1000/docker.sock",
                "docker --host=unix:///run/user/1000/docker.sock system dial-stdio",
            ),
        ] {
            assert_eq!(SshEngine::parse(text).unwrap().command(), expected);
        }
    }

    #[test]
    fn a_path_that_a_shell_would_interpret_is_rejected() {
        for path in ["a b", "a;b", "$HOME", "`a`", "'a'", "a\nb", "*", "a?b=c"] {
            let parsed = SshEngine::parse(&format!("nas/{path}"));
            assert_eq!(parsed, Err(SshUrlError::Socket), "{path}");
        }
    }
}
