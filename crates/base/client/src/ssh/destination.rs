//! The user, host and port that `ssh` logs in to.

use std::fmt;

use crate::HostPort;

/// The user, host and port of an SSH login. What is left out is up to the configuration of `ssh`.
///
/// No part can be mistaken for an option, or has a meaning to the shell that runs a `ProxyCommand`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SshDestination {
    user: Option<String>,
    host: String,
    port: Option<u16>,
}

/// An invalid SSH destination. The messages do not quote it, because it may contain a password.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SshDestinationError {
    /// The user name is followed by a password.
    #[error("an ssh:// URL cannot contain a password: log in with a key")]
    Password,
    /// The user name is empty or contains other characters than the permitted ones.
    #[error(
        "the user of an ssh:// URL may contain only letters, digits and . _ - @, and cannot start \
         with a hyphen"
    )]
    User,
    /// The host or the port is invalid.
    #[error("an ssh:// URL needs a host and an optional port, as in ssh://user@docker.example.org")]
    Host,
}

impl SshDestination {
    /// Returns the host's name or address.
    pub fn host(&self) -> &str {
        &self.host
    }

    /// Parses `[user@]host[:port]`, with an IPv6 address in brackets.
    ///
    /// # Errors
    ///
    /// See [`SshDestinationError`].
    pub fn parse(text: &str) -> Result<Self, SshDestinationError> {
        let (user, server) = match text.rsplit_once('@') {
            Some((user, server)) => (Some(parse_user(user)?), server),
            None => (None, text),
        };
        let has_port = server.contains(':') && !server.ends_with(']');
        let HostPort { host, port } = HostPort::parse(server, 22)
            .filter(|server| !server.host.starts_with('-'))
            .ok_or(SshDestinationError::Host)?;
        Ok(Self {
            user,
            host,
            port: has_port.then_some(port),
        })
    }

    /// Returns the arguments that select this destination. Only the remote command may follow them.
    pub(super) fn arguments(&self) -> Vec<String> {
        let mut arguments = Vec::new();
        if let Some(user) = &self.user {
            arguments.extend(["-l".to_owned(), user.clone()]);
        }
        if let Some(port) = self.port {
            arguments.extend(["-p".to_owned(), port.to_string()]);
        }
        arguments.extend(["--".to_owned(), self.host.clone()]);
        arguments
    }
}

impl fmt::Display for SshDestination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(user) = &self.user {
            write!(f, "{user}@")?;
        }
        if self.host.contains(':') {
            write!(f, "[{}]", self.host)?;
        } else {
            f.write_str(&self.host)?;
        }
        self.port.map_or(Ok(()), |port| write!(f, ":{port}"))
    }
}

fn parse_user(user: &str) -> Result<String, SshDestinationError> {
    if user.contains(':') {
        return Err(SshDestinationError::Password);
    }
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-' | '@');
    if user.is_empty() || user.starts_with('-') || !user.chars().all(is_allowed) {
        return Err(SshDestinationError::User);
    }
    Ok(user.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_parts_that_are_written_are_passed_to_ssh() {
        for (text, expected) in [
            ("nas", "-- nas"),
            ("nas:22", "-p 22 -- nas"),
            ("dns@192.0.2.1:2222", "-l dns -p 2222 -- 192.0.2.1"),
            ("dns@example.org@nas", "-l dns@example.org -- nas"),
            ("[2001:db8::1]", "-- 2001:db8::1"),
            ("[2001:db8::1]:2222", "-p 2222 -- 2001:db8::1"),
        ] {
            let destination = SshDestination::parse(text).unwrap();
            assert_eq!(destination.arguments().join(" "), expected);
            assert_eq!(destination.to_string(), text);
        }
    }

    #[test]
    fn passwords_options_and_shell_syntax_are_rejected() {
        for (text, expected) in [
            ("dns:secret@nas", SshDestinationError::Password),
            ("@nas", SshDestinationError::User),
            ("-v@nas", SshDestinationError::User),
            ("a b@nas", SshDestinationError::User),
            ("$USER@nas", SshDestinationError::User),
            ("%h@nas", SshDestinationError::User),
            ("", SshDestinationError::Host),
            ("-v", SshDestinationError::Host),
            ("dns@-v", SshDestinationError::Host),
            ("nas;true", SshDestinationError::Host),
            ("nas:0", SshDestinationError::Host),
            ("nas:", SshDestinationError::Host),
        ] {
            assert_eq!(SshDestination::parse(text), Err(expected), "{text}");
        }
    }
}
