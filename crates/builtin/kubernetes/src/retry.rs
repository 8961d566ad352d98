//! The errors of list and watch requests, and the delays before retrying them.

use std::io;
use std::time::Duration;

use portolan_client::HttpError;
use portolan_runtime::Backoff;

use crate::kubeconfig::ApiCredentialError;

/// The reason why a list or watch request to the Kubernetes API failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ApiRequestError {
    /// The server returned this HTTP status. The second value is its `Retry-After` in seconds,
    /// or 0.
    #[error("the API server answers with status {0}")]
    Status(u16, u64),
    /// The server supports no version of the kind.
    #[error("the kind is not installed")]
    NotInstalled,
    /// The connection failed.
    #[error(transparent)]
    Http(#[from] HttpError),
    /// The server did not respond in time.
    #[error("the API server does not respond")]
    Timeout,
    /// The response does not follow the Kubernetes API.
    #[error("{0}")]
    Protocol(&'static str),
    /// The credential files are unreadable or invalid.
    #[error(transparent)]
    Credentials(#[from] ApiCredentialError),
    /// The credential plugin of the kubeconfig returned no credentials.
    #[error("{0}")]
    Plugin(String),
}

/// The retry policy of one watcher: exponential backoff, with special delays for some errors.
pub(crate) struct WatchRetryPolicy {
    backoff: Backoff,
    /// The number of 403 responses for a kind that has never been allowed.
    refusals: u8,
}

/// The number of initial 403 responses that are treated as transient errors.
const MAX_TRANSIENT_REFUSALS: u8 = 5;

/// The minimum duration of a watch. One that ends sooner is treated as a failure.
pub(crate) const MIN_WATCH_DURATION: Duration = Duration::from_secs(1);

/// The duration of a successful watch after which the backoff is reset.
const BACKOFF_RESET_AFTER: Duration = Duration::from_secs(10);

/// The maximum backoff, which is also the delay for a kind that is not installed.
const MAX_BACKOFF: Duration = Duration::from_secs(30);

/// The delay for a forbidden kind, which is also the limit for `Retry-After`.
const FORBIDDEN_DELAY: Duration = Duration::from_mins(1);

impl ApiRequestError {
    /// Returns the value of the `code` label in metrics.
    pub(crate) fn code(&self) -> String {
        let word = match self {
            Self::Status(code, _) => return code.to_string(),
            Self::NotInstalled => "404",
            Self::Http(HttpError::Io(error)) => match error.kind() {
                io::ErrorKind::InvalidData => "tls",
                io::ErrorKind::TimedOut => "timeout",
                _ => "connect",
            },
            Self::Protocol(_)
            | Self::Http(HttpError::BodyTooLarge(_) | HttpError::LineTooLong(_)) => "protocol",
            Self::Http(_) => "connect",
            Self::Timeout => "timeout",
            Self::Credentials(_) | Self::Plugin(_) => "credentials",
        };
        word.to_owned()
    }

    /// Returns a hint on how to fix the error.
    pub(crate) fn hint(&self) -> &'static str {
        match self {
            Self::Status(401, _) => {
                "renew the token or the client certificate, or the login that the 'exec' plugin uses; \
                 credentials are sent only to https:// servers"
            }
            Self::Credentials(_) => {
                "allow the user that the server runs as to read the credential files"
            }
            Self::Plugin(_) => {
                "check that the 'exec' command of the kubeconfig is in the server's PATH, and run it \
                 as the server's user to see its messages"
            }
            Self::Http(HttpError::Io(error)) if error.kind() == io::ErrorKind::InvalidData => {
                "check 'certificate-authority' and 'tls-server-name'"
            }
            Self::Http(HttpError::Proxy(_)) => "check 'proxy-url', and the log of the proxy",
            Self::Status(..)
            | Self::NotInstalled
            | Self::Protocol(_)
            | Self::Http(HttpError::BodyTooLarge(_) | HttpError::LineTooLong(_)) => {
                "check whether 'kubectl get --watch' works with the same credentials"
            }
            Self::Http(_) | Self::Timeout => {
                "check the address of the API server, and NetworkPolicies"
            }
        }
    }
}

impl WatchRetryPolicy {
    pub(crate) fn new() -> Self {
        Self {
            backoff: Backoff::new(Duration::from_secs(1), MAX_BACKOFF),
            refusals: 0,
        }
    }

    /// Returns the delay before the next list. `watched` is the time since this attempt's list
    /// succeeded, if it did; `chance` is uniform in `0.0..1.0`.
    pub(crate) fn delay(
        &mut self,
        failure: &ApiRequestError,
        watched: Option<Duration>,
        was_allowed: bool,
        chance: f64,
    ) -> Duration {
        if watched >= Some(BACKOFF_RESET_AFTER) {
            self.backoff.reset();
        }
        let requested = match failure {
            ApiRequestError::NotInstalled => return MAX_BACKOFF,
            // An API server that is starting forbids everything until it has loaded the roles.
            ApiRequestError::Status(403, _) if !was_allowed => {
                if self.refusals == MAX_TRANSIENT_REFUSALS {
                    return FORBIDDEN_DELAY;
                }
                self.refusals += 1;
                Duration::ZERO
            }
            ApiRequestError::Status(410, _) if watched >= Some(MIN_WATCH_DURATION) => {
                return Duration::ZERO;
            }
            ApiRequestError::Status(429 | 503, seconds) => {
                Duration::from_secs(*seconds).min(FORBIDDEN_DELAY)
            }
            _ => Duration::ZERO,
        };
        let mut delay = self.backoff.next(chance);
        if watched.is_some_and(|time| time < MIN_WATCH_DURATION) {
            // The attempt made two requests, so it gets two delays.
            delay += self.backoff.next(chance);
        }
        delay.min(MAX_BACKOFF).max(requested)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_failure_causes_more_than_ten_requests_a_minute() {
        let at_once = Some(Duration::ZERO);
        for (failure, watched, requests) in [
            (ApiRequestError::NotInstalled, None, 4),
            (ApiRequestError::Status(403, 0), None, 1),
            (ApiRequestError::Status(403, 0), at_once, 2),
            (ApiRequestError::Status(410, 0), at_once, 2),
            (ApiRequestError::Protocol(""), at_once, 2),
            (ApiRequestError::Timeout, None, 1),
        ] {
            let mut retry = WatchRetryPolicy::new();
            let mut time = Duration::ZERO;
            let mut sent = 0;
            while time < Duration::from_mins(1) {
                sent += requests;
                assert!(sent <= 10, "{failure:?}");
                let delay = retry.delay(&failure, watched, true, 0.999);
                assert!(delay <= MAX_BACKOFF);
                time += delay;
            }
        }
    }

    #[test]
    fn the_status_decides_the_first_delay() {
        for (code, requested, seconds) in [
            (429, 7, 7),
            (503, u64::MAX, 60),
            (500, 7, 1),
            (403, 0, 1),
            (410, 0, 0),
        ] {
            let delay = WatchRetryPolicy::new().delay(
                &ApiRequestError::Status(code, requested),
                Some(BACKOFF_RESET_AFTER),
                false,
                0.0,
            );
            assert_eq!(delay.as_secs(), seconds, "{code}");
        }
    }

    #[test]
    fn a_persistent_refusal_is_retried_once_a_minute() {
        let mut retry = WatchRetryPolicy::new();
        let delays =
            [(); 7].map(|()| retry.delay(&ApiRequestError::Status(403, 0), None, false, 0.0));
        assert_eq!(delays.map(|it| it.as_secs()), [1, 2, 4, 8, 16, 60, 60]);
    }
}
