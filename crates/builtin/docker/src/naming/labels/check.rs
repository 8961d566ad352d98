//! Parses the health check label, `portolan.check`.

use std::sync::Arc;
use std::time::Duration;

use portolan_proto::Name;
use portolan_targets::{HealthCheck, HealthCheckTiming};
use portolan_text::unquoted;

/// Label with a health check, such as `http:8080/healthz interval=5s`.
pub(super) const CHECK_LABEL: &str = "portolan.check";

/// The health check that a container requests in its label.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HealthCheckLabel {
    pub(crate) check: Arc<HealthCheck>,
    pub(crate) timing: HealthCheckTiming,
}

/// Maximum length of the label in octets.
const MAX_LABEL_LEN: usize = 2_048;

/// Parses the check label of a container whose first name is `name`.
pub(super) fn read(text: &str, name: &Name) -> Result<HealthCheckLabel, &'static str> {
    if text.len() > MAX_LABEL_LEN {
        return Err("the label is longer than 2 KiB");
    }
    let mut options = unquoted(text).split_whitespace();
    let (kind, port) = options
        .next()
        .and_then(|first| first.split_once(':'))
        .ok_or("expected a check such as tcp:5432 or http:8080/healthz")?;
    let mut check_words = vec![kind, port];
    let mut timing = HealthCheckTiming::default();
    let mut timeout = None;
    let duration_within = |text, min_millis, max_seconds| {
        let range = Duration::from_millis(min_millis)..=Duration::from_secs(max_seconds);
        humantime::parse_duration(text)
            .ok()
            .filter(|time| range.contains(time))
    };
    let parse_count = |text: &str| {
        text.parse()
            .ok()
            .filter(|count| (1..=100).contains(count))
            .ok_or("rise and fall must be between 1 and 100")
    };
    for option in options {
        match option.split_once('=') {
            Some(("interval", text)) => {
                timing.interval = duration_within(text, 1_000, 3_600)
                    .ok_or("the interval must be between 1s and 1h")?;
            }
            Some(("timeout", text)) => {
                timeout = Some(
                    duration_within(text, 100, 10)
                        .ok_or("the timeout must be between 100ms and 10s")?,
                );
            }
            Some(("rise", text)) => timing.rise = parse_count(text)?,
            Some(("fall", text)) => timing.fall = parse_count(text)?,
            Some(("status", text)) if kind.starts_with("http") => {
                check_words.extend(["status", text]);
            }
            None if (kind, option) == ("https", "insecure") => check_words.push(option),
            _ => {
                return Err(
                    "the options are interval=, timeout=, rise=, fall=, status= and insecure",
                );
            }
        }
    }
    let check = HealthCheck::parse(&check_words, name).map_err(|error| error.remedy)?;
    Ok(HealthCheckLabel {
        check: Arc::new(check),
        timing: timing.with_timeout(timeout)?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_follow_the_check() {
        let label = read(
            "\"https:8443/up  status=204 interval=1s fall=1 insecure\"",
            &"app.lan".parse().unwrap(),
        )
        .unwrap();
        assert_eq!(
            label.check.canonical(),
            "https 8443/up 204-204 app.lan true "
        );
        assert_eq!(
            (label.timing.timeout.as_millis(), label.timing.fall),
            (500, 1)
        );
    }

    #[test]
    fn a_label_cannot_read_bodies_or_flood() {
        for text in [
            "",
            "80",
            "exec:ls",
            "tcp:0",
            "http://app/",
            "http:80 body=x",
            "http:80 host=x",
            "http:80/\u{1b}",
            "tcp:80 interval=10ms",
            "tcp:80 interval=1h timeout=1m",
            "tcp:80 fall=0",
        ] {
            assert!(read(text, &Name::root()).is_err(), "{text}");
        }
    }
}
