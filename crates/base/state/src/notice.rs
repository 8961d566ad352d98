//! Problems that tell of a past event, and so must outlive a restart.

use std::sync::{Arc, Weak};
use std::time::{Duration, UNIX_EPOCH};

use portolan_problems::{Problem, ProblemReporter};

use crate::{RecoveryFile, StateDirectory};

/// A problem that stays until someone has dealt with it. Its file holds the time of the event, in
/// seconds since 1970. Clones share the same state. All methods block.
#[derive(Clone, Debug)]
pub struct StoredNotice(Arc<StoredNoticeInner>);

#[derive(Debug)]
pub(crate) struct StoredNoticeInner {
    file: RecoveryFile<u64>,
    describe: fn(&str) -> Problem,
    problems: ProblemReporter,
}

/// The first second of the year 10000, which RFC 3339 cannot express.
const END_OF_DATES: u64 = 253_402_300_800;

impl StoredNotice {
    /// Creates the notice with the file `name`, and raises it if an earlier run has stored it. `describe`
    /// makes the problem from the time of the event.
    pub fn new(
        directory: &StateDirectory,
        name: &'static str,
        describe: fn(&str) -> Problem,
    ) -> Self {
        let notice = Self(Arc::new(StoredNoticeInner {
            file: RecoveryFile::new(directory, name),
            describe,
            problems: ProblemReporter::new(),
        }));
        directory.notices().lock().push(Arc::downgrade(&notice.0));
        if let Some(seconds) = notice.0.file.read() {
            notice.report(seconds);
        }
        notice
    }

    /// Returns all notices of a directory, whether or not they are raised.
    pub fn all(directory: &StateDirectory) -> Vec<Self> {
        directory
            .notices()
            .lock()
            .iter()
            .filter_map(Weak::upgrade)
            .map(Self)
            .collect()
    }

    /// Stores the problem for the next run, if that is possible.
    pub fn store(&self, time: Duration) {
        drop(self.0.file.write(&time.as_secs()));
    }

    /// Raises and stores the problem.
    pub fn raise(&self, time: Duration) {
        self.store(time);
        self.report(time.as_secs());
    }

    /// Returns the title of the problem, if it is raised.
    pub fn title(&self) -> Option<String> {
        Some(self.0.problems.active().pop()?.problem.title)
    }

    /// Clears the problem, and returns its title if it was raised.
    pub fn clear(&self) -> Option<String> {
        self.0.file.remove();
        let problem = self.0.problems.active().pop()?.problem;
        self.0.problems.replace(problem.kind, None);
        Some(problem.title)
    }

    fn report(&self, seconds: u64) {
        let time = UNIX_EPOCH + Duration::from_secs(seconds.min(END_OF_DATES - 1));
        let date = humantime::format_rfc3339_seconds(time).to_string();
        self.0.problems.raise((self.0.describe)(&date));
    }
}
