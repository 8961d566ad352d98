//! Reports a server that keeps crashing, which looks healthy between its restarts.
//!
//! A file exists while the server runs, and a clean stop removes it. Its times count from the boot of
//! the host, so neither a power cut nor a wrong clock looks like a crash.

use std::fs;
use std::time::Duration;

use portolan_problems::{Problem, ProblemKind};
use portolan_runtime::clock;
use portolan_state::{RecoveryFile, StateDirectory};
use serde::{Deserialize, Serialize};

/// The content of the file.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct RecentCrashes {
    /// The kernel's ID of the boot.
    boot: String,
    /// The host's uptime at each start that followed a crash, in seconds.
    restarts: Vec<u64>,
}

const REPEATED_CRASHES: ProblemKind = ProblemKind::warning("repeated_crashes");

const MIN_CRASHES: usize = 3;

/// The number of crashes that are remembered.
const MAX_CRASHES: usize = 100;

/// The time for which a crash counts.
const PERIOD: Duration = Duration::from_hours(1);

/// Records that the server runs, and returns the problem if its last runs have crashed. This blocks.
pub(crate) fn note_start(directory: &StateDirectory) -> Option<Problem> {
    let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
    let uptime = clock::uptime()?.as_secs();
    let file = file(directory);
    let crashes = RecentCrashes::at_start(file.read(), boot.trim(), uptime);
    // A file that cannot be replaced could not be removed by the last stop either.
    file.write(&crashes).ok()?;
    let count = crashes.restarts.len();
    (count >= MIN_CRASHES).then(|| {
        Problem::new(REPEATED_CRASHES, "", "The server keeps crashing.")
            .with_detail(format!(
                "It has ended {count} times without a clean stop, in the hour before this \
                 start."
            ))
            .with_remedy(
                "Read the end of each run in the log. If there is no error, the kernel has \
                 probably killed it: check dmesg, and raise the memory limit. A clean restart \
                 clears this problem.",
            )
            .with_lifetime(PERIOD)
    })
}

/// Records a clean stop. This blocks.
pub(crate) fn note_stop(directory: &StateDirectory) {
    file(directory).remove();
}

fn file(directory: &StateDirectory) -> RecoveryFile<RecentCrashes> {
    RecoveryFile::new(directory, "running")
}

impl RecentCrashes {
    /// Returns the crashes up to this start, given what the last run has left behind.
    fn at_start(last_run: Option<Self>, boot: &str, uptime: u64) -> Self {
        let mut restarts = Vec::new();
        if let Some(last_run) = last_run.filter(|last_run| last_run.boot == boot) {
            let is_recent = |restart: &u64| uptime.saturating_sub(*restart) < PERIOD.as_secs();
            restarts.push(uptime);
            restarts.extend(
                last_run
                    .restarts
                    .into_iter()
                    .filter(is_recent)
                    .take(MAX_CRASHES - 1),
            );
        }
        Self {
            boot: boot.to_owned(),
            restarts,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_crashes_of_the_last_hour_and_of_this_boot_count() {
        let root = tempfile::tempdir().unwrap();
        let file = file(&StateDirectory::new(Some(root.path().to_owned())));
        file.write(&RecentCrashes::default()).unwrap();
        fs::write(file.path().unwrap(), include_bytes!("../tests/running-v1")).unwrap();
        let restarts = |boot, uptime| RecentCrashes::at_start(file.read(), boot, uptime).restarts;
        assert_eq!(restarts("a", 300), [300, 200, 100]);
        assert_eq!(restarts("a", 3_750), [3_750, 200]);
        assert!(restarts("b", 300).is_empty());
    }
}
