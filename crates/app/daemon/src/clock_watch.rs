//! Stores the latest time that the server trusts, and reports a clock that contradicts it.

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use portolan_inspection::text::format_timestamp;
use portolan_problems::{Problem, ProblemKind, ProblemReporter};
use portolan_runtime::Tasks;
use portolan_runtime::clock::{TimeOfDay, now, remember, tick, time_of_day, trusted_time};
use portolan_state::{RecoveryFile, StateDirectory};
use tokio::sync::watch;

use crate::version::BUILD_TIME;

/// The handle to the task that stores the trusted time and reports a wrong clock.
#[derive(Clone, Debug)]
pub(crate) struct ClockWatch {
    is_needed: watch::Sender<bool>,
}

const CLOCK_BEHIND: ProblemKind = ProblemKind::warning("clock_behind");

/// This is also what a long stop looks like, so it is no alarm.
const CLOCK_AHEAD: ProblemKind = ProblemKind::info("clock_ahead");

/// The longest time for which a suspend or a jump of the clock goes unnoticed.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

const SAVE_INTERVAL: Duration = Duration::from_mins(15);

/// 2026-01-01, the fallback for builds that do not record their time.
const FALLBACK_BUILD_TIME: Duration = Duration::from_hours(490_896);

/// The time by which the build machine's clock may have been ahead.
const BUILD_TIME_TOLERANCE: Duration = Duration::from_hours(24);

/// Returns the time since 1970 before which a clock is certainly wrong.
pub(crate) fn earliest_time() -> Duration {
    humantime::parse_rfc3339_weak(BUILD_TIME)
        .ok()
        .and_then(|time| time.duration_since(UNIX_EPOCH).ok())
        .unwrap_or(FALLBACK_BUILD_TIME)
        .saturating_sub(BUILD_TIME_TOLERANCE)
}

impl ClockWatch {
    /// Starts to judge the clock by the time that `directory` has from the last run. Call this before
    /// anything stored is read. It blocks.
    pub(crate) fn start(directory: &StateDirectory, tasks: &Tasks) -> Self {
        let file = RecoveryFile::new(directory, "latest-time");
        remember(file.read().map(Duration::from_secs), earliest_time());
        let (is_needed, receiver) = watch::channel(false);
        tasks.spawn(watch_clock(Arc::new(file), directory.clone(), receiver));
        Self { is_needed }
    }

    /// Sets whether the configuration stores anything. Otherwise nothing is written or reported.
    pub(crate) fn set_needed(&self, is_needed: bool) {
        self.is_needed.send_replace(is_needed);
    }
}

/// Reports a clock that is in doubt, and stores the trusted time regularly and when a doubt ends.
async fn watch_clock(
    file: Arc<RecoveryFile<u64>>,
    directory: StateDirectory,
    mut need: watch::Receiver<bool>,
) {
    directory.wait_for_final_user().await;
    let mut next_save = now();
    let mut was_in_doubt = false;
    let problems = ProblemReporter::new();
    loop {
        // The cache must learn of a suspend even if nothing is stored.
        let time = time_of_day();
        let is_needed = *need.borrow();
        let problem = if is_needed { clock_problem(time) } else { None };
        for kind in [CLOCK_BEHIND, CLOCK_AHEAD] {
            problems.replace(kind, problem.clone().filter(|problem| problem.kind == kind));
        }

        let is_in_doubt = problem.is_some();
        let has_doubt_ended = was_in_doubt && !is_in_doubt;
        was_in_doubt = is_in_doubt;

        let is_save_due = is_needed && (has_doubt_ended || next_save <= now());
        if is_save_due && let Some(trusted) = trusted_time() {
            next_save = now() + SAVE_INTERVAL;
            let file = Arc::clone(&file);
            // The stores report a disk that cannot be written, and an older time is still a lower bound.
            drop(tokio::task::spawn_blocking(move || file.write(&trusted.as_secs())).await);
        }

        tokio::select! {
            () = tick(CHECK_INTERVAL) => {}
            Ok(()) = need.changed() => {}
        }
    }
}

fn clock_problem(time: TimeOfDay) -> Option<Problem> {
    let remembered = time.remembered?;
    let [clock, known] = [time.clock, remembered].map(|time| format_timestamp(UNIX_EPOCH + time));
    let problem = if time.clock < remembered {
        Problem::new(CLOCK_BEHIND, "", "The clock of this host is behind.")
            .with_remedy("Set the clock, or check that the host reaches a time server.")
    } else {
        Problem::new(
            CLOCK_AHEAD,
            "",
            "The clock of this host has skipped more than a day.",
        )
        .with_remedy(
            "If it is right, as after a long stop, do nothing: it is believed once a time server \
             or another member confirms it, or after an hour. Otherwise set it.",
        )
    };
    Some(problem.with_detail(format!(
        "It shows {clock}, and the latest time that the server trusts is {known}. Until they \
         agree, a group is offline if either time says so, and the query log expires by the \
         earlier one."
    )))
}
