//! Tells a container that has crashed from one that was stopped on purpose, and finds restart loops.

use std::time::{Duration, Instant};

use bollard::models::{ContainerState, RestartPolicyNameEnum};

/// The way in which a container's process has ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ProcessExit {
    /// It runs, or nothing shows a crash.
    #[default]
    Unremarkable,
    /// Someone has stopped it, so its exit code means nothing.
    Requested,
    /// It has failed with this exit code.
    Failed(u8),
}

/// The last two times at which the engine has restarted a container by itself, the earlier first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RecentRestarts([Option<Instant>; 2]);

/// The time within which two restarts are a loop. Such a container may run for most of the time.
const LOOP_WINDOW: Duration = Duration::from_mins(2);

/// The exit codes of success, and of the signals with which people stop a container: INT, KILL and TERM.
const ORDERLY_CODES: [u8; 4] = [0, 130, 137, 143];

impl ProcessExit {
    /// Judges the state in an inspection.
    pub(crate) fn from_inspection(
        state: &ContainerState,
        policy: Option<RestartPolicyNameEnum>,
    ) -> Self {
        let is_out_of_memory = state.oom_killed == Some(true);
        let has_failed_to_start = state.error.as_ref().is_some_and(|error| !error.is_empty());
        let restarts_after_crash = matches!(
            policy,
            Some(RestartPolicyNameEnum::ALWAYS | RestartPolicyNameEnum::UNLESS_STOPPED)
        );
        if restarts_after_crash && !has_failed_to_start {
            return Self::Requested;
        }
        Self::from_code(state.exit_code, is_out_of_memory)
    }

    /// Judges an exit code. The kernel also uses KILL when the memory runs out.
    fn from_code(code: Option<i64>, is_out_of_memory: bool) -> Self {
        match code.and_then(|code| u8::try_from(code).ok()) {
            Some(code) if !ORDERLY_CODES.contains(&code) => Self::Failed(code),
            Some(code) if code != 0 && is_out_of_memory => Self::Failed(code),
            _ => Self::Unremarkable,
        }
    }

    /// Judges the status in a list, such as `Exited (1) 2 minutes ago`, which has the only exit code there.
    pub(crate) fn from_status_text(status: &str) -> Self {
        let code = status
            .strip_prefix("Exited (")
            .and_then(|rest| rest.split_once(')'))
            .and_then(|(code, _)| code.parse().ok());
        Self::from_code(code, false)
    }

    /// Adds what a list or an inspection has `seen` of the same exit. Neither shows all that is known.
    pub(crate) fn merged(self, seen: Self) -> Self {
        match (self, seen) {
            (Self::Unremarkable, _) | (_, Self::Requested) => seen,
            (Self::Requested | Self::Failed(_), _) => self,
        }
    }
}

impl RecentRestarts {
    pub(crate) fn add(&mut self, now: Instant) {
        self.0 = [self.0[1], Some(now)];
    }

    pub(crate) fn is_loop(self, now: Instant) -> bool {
        self.0[0].is_some_and(|earlier| now < earlier + LOOP_WINDOW)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_unusual_exit_code_or_a_lack_of_memory_is_a_crash() {
        for (status, expected) in [
            ("Exited (1) 2 minutes ago", ProcessExit::Failed(1)),
            ("Exited (139) 1 second ago", ProcessExit::Failed(139)),
            ("Exited (0) 2 minutes ago", ProcessExit::Unremarkable),
            ("Exited (137) 2 minutes ago", ProcessExit::Unremarkable),
            ("Exited (143) 2 minutes ago", ProcessExit::Unremarkable),
            ("Up 2 minutes", ProcessExit::Unremarkable),
        ] {
            assert_eq!(ProcessExit::from_status_text(status), expected, "{status}");
        }
        assert_eq!(
            ProcessExit::from_code(Some(137), true),
            ProcessExit::Failed(137)
        );
    }

    #[test]
    fn a_container_that_would_have_been_restarted_was_stopped_unless_it_cannot_start() {
        let policy = Some(RestartPolicyNameEnum::UNLESS_STOPPED);
        let mut state = ContainerState {
            exit_code: Some(128),
            ..ContainerState::default()
        };
        assert_eq!(
            ProcessExit::from_inspection(&state, None),
            ProcessExit::Failed(128)
        );
        assert_eq!(
            ProcessExit::from_inspection(&state, policy),
            ProcessExit::Requested
        );
        state.error = Some("port is already allocated".to_owned());
        assert_eq!(
            ProcessExit::from_inspection(&state, policy),
            ProcessExit::Failed(128)
        );
    }

    #[test]
    fn two_restarts_are_a_loop_for_two_minutes() {
        let start = portolan_runtime::clock::now();
        let mut restarts = RecentRestarts::default();
        restarts.add(start);
        assert!(!restarts.is_loop(start));
        restarts.add(start + LOOP_WINDOW / 4);
        assert!(restarts.is_loop(start + LOOP_WINDOW / 2));
        assert!(!restarts.is_loop(start + LOOP_WINDOW));
    }

    #[test]
    fn a_program_that_fails_when_it_is_stopped_has_not_crashed() {
        let merged = ProcessExit::Requested.merged(ProcessExit::Failed(1));
        assert_eq!(merged, ProcessExit::Requested);
    }
}
