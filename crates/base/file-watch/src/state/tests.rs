use std::io;
use std::time::SystemTime;

use super::*;
use crate::paths::ListedFile;

#[test]
fn a_file_is_read_once_per_change() {
    let mut files = TrackerFixture::new();
    assert_eq!(files.scan(0, &[("hosts", 10)]).reads.len(), 1);
    files.load(0, "hosts", 10);
    assert_eq!(files.scan(10, &[("hosts", 10)]).reads.len(), 0);
    assert_eq!(files.scan(20, &[("hosts", 11)]).reads.len(), 1);
    files.load(20, "hosts", 11);
    assert_eq!(files.scan(30, &[("hosts", 11)]).reads.len(), 0);
    assert_eq!(files.state.deadline(), None);
}

#[test]
fn the_first_scan_accepts_files_without_waiting() {
    let mut files = TrackerFixture::new();
    let plan = files.scan(0, &[("hosts", 10)]);
    let request = plan.reads.first().unwrap();
    assert!(request.settled);
    assert!(request.may_be_empty);
}

#[test]
fn a_file_is_settled_half_a_second_after_its_size_changed() {
    let mut files = TrackerFixture::loaded("hosts", 10);
    let request = files.scan(1000, &[("hosts", 20)]).reads.remove(0);
    assert!(!request.settled);
    files.unsettled(1000, &request);
    assert_eq!(files.state.deadline(), Some(files.at(1250)));
    assert_eq!(
        files.scan(1100, &[("hosts", 20)]).reads.len(),
        0,
        "not before it is due"
    );
    let request = files.scan(1250, &[("hosts", 20)]).reads.remove(0);
    assert!(!request.settled);
    files.unsettled(1250, &request);
    let request = files.scan(1500, &[("hosts", 20)]).reads.remove(0);
    assert!(request.settled);
}

#[test]
fn a_file_that_grows_while_it_is_waited_for_is_read_at_once() {
    let mut files = TrackerFixture::loaded("hosts", 10);
    let request = files.scan(1000, &[("hosts", 20)]).reads.remove(0);
    files.unsettled(1000, &request);
    assert_eq!(files.scan(1050, &[("hosts", 30)]).reads.len(), 1);
}

#[test]
fn an_emptied_file_is_held_for_two_seconds() {
    let mut files = TrackerFixture::loaded("hosts", 10);
    assert_eq!(files.scan(1000, &[("hosts", 0)]).reads.len(), 0);
    assert_eq!(files.state.deadline(), Some(files.at(3000)));
    assert_eq!(files.scan(2999, &[("hosts", 0)]).reads.len(), 0);
    let request = files.scan(3000, &[("hosts", 0)]).reads.remove(0);
    assert!(request.may_be_empty);
    files.load(3000, "hosts", 0);
    assert_eq!(files.state.deadline(), None);
    assert_eq!(files.scan(9000, &[("hosts", 0)]).reads.len(), 0);
}

#[test]
fn a_file_that_is_filled_in_time_was_never_empty() {
    let mut files = TrackerFixture::loaded("hosts", 10);
    files.scan(1000, &[("hosts", 0)]);
    let request = files.scan(1500, &[("hosts", 12)]).reads.remove(0);
    assert!(!request.may_be_empty);
    files.load(1500, "hosts", 12);
    assert_eq!(files.state.deadline(), None);
}

#[test]
fn a_late_file_is_incomplete_until_it_has_settled() {
    let mut files = TrackerFixture::new();
    files.observe(0, PathListing::Missing);
    let request = files.scan(1000, &[("hosts", 10)]).reads.remove(0);
    files.unsettled(1000, &request);
    assert!(files.state.is_incomplete(&[]));
    files.scan(1500, &[("hosts", 10)]);
    files.load(1500, "hosts", 10);
    assert!(!files.state.is_incomplete(&[]));
}

#[test]
fn a_new_file_may_be_empty() {
    let mut files = TrackerFixture::loaded("hosts", 10);
    let plan = files.scan(1000, &[("hosts", 10), ("other", 0)]);
    assert!(plan.reads.first().unwrap().may_be_empty);
}

#[test]
fn a_removed_member_is_withdrawn_after_its_grace() {
    let mut files = TrackerFixture::loaded("hosts", 10);
    assert!(files.scan(1000, &[]).withdrawn.is_empty());
    assert_eq!(files.state.deadline(), Some(files.at(3000)));
    assert!(files.scan(2999, &[]).withdrawn.is_empty());
    assert_eq!(files.scan(3000, &[]).withdrawn, ["hosts".into()]);
    assert!(files.scan(9000, &[]).withdrawn.is_empty());
    assert_eq!(files.state.deadline(), None);
}

#[test]
fn a_member_that_comes_back_in_time_is_not_withdrawn() {
    let mut files = TrackerFixture::loaded("hosts", 10);
    files.scan(1000, &[]);
    files.scan(1500, &[("hosts", 10)]);
    assert!(files.scan(2999, &[]).withdrawn.is_empty());
    assert!(files.scan(3500, &[]).withdrawn.is_empty(), "a new grace");
}

#[test]
fn a_missing_path_keeps_its_files_and_is_an_error() {
    let mut files = TrackerFixture::loaded("hosts", 10);
    files.observe(1000, PathListing::Missing);
    let missing = PathError {
        path: "root".into(),
        kind: PathErrorKind::Missing,
        has_old_content: true,
    };
    assert_eq!(files.state.errors(), [missing]);
    let plan = files.observe(900_000, PathListing::Missing);
    assert!(plan.withdrawn.is_empty());
    assert_eq!(files.state.deadline(), None);
    files.scan(901_000, &[("hosts", 10)]);
    assert_eq!(files.errors(), []);
}

#[test]
fn an_incomplete_listing_withdraws_nothing() {
    let mut files = TrackerFixture::loaded("hosts", 10);
    for at in [1000, 9000] {
        let plan = files.observe(
            at,
            PathListing::Files {
                found: Vec::new(),
                below: Vec::new(),
                complete: false,
                truncated: false,
            },
        );
        assert!(plan.withdrawn.is_empty());
    }
}

#[test]
fn an_unreadable_directory_keeps_only_its_own_files() {
    let mut files = TrackerFixture::new();
    let paths = ["d/a", "d/secret/b", "d/secret/c/d"];
    files.scan(0, &paths.map(|path| (path, 10)));
    for path in paths {
        files.load(0, path, 10);
    }
    let mut withdrawn = Vec::new();
    for at in [1000, 9000] {
        let secret = ListedFile {
            path: "d/secret".into(),
            stamp: Err(io::Error::from(io::ErrorKind::PermissionDenied)),
        };
        let plan = files.observe(
            at,
            PathListing::Files {
                found: vec![secret],
                below: Vec::new(),
                complete: true,
                truncated: false,
            },
        );
        withdrawn.extend(plan.withdrawn);
    }
    assert_eq!(withdrawn, ["d/a".into()]);
}

#[test]
fn an_unreadable_file_is_kept_and_is_an_error_until_it_is_read() {
    let mut files = TrackerFixture::loaded("hosts", 10);
    let unreadable = || {
        vec![ListedFile {
            path: "hosts".into(),
            stamp: Err(io::Error::from(io::ErrorKind::PermissionDenied)),
        }]
    };
    for at in [1000, 9000] {
        let plan = files.observe(
            at,
            PathListing::Files {
                found: unreadable(),
                below: Vec::new(),
                complete: true,
                truncated: false,
            },
        );
        assert!(matches!(
            files.errors()[..],
            [PathErrorKind::Unreadable(..)]
        ));
        assert!(plan.withdrawn.is_empty());
    }
    // The stamp equals that of the loaded content.
    let request = files.scan(10_000, &[("hosts", 10)]).reads.remove(0);
    let now = files.at(10_000);
    files.state.complete(
        &request,
        FileReadStatus::Failed(PathErrorKind::TooLarge),
        now,
    );
    assert_eq!(files.errors(), [PathErrorKind::TooLarge]);
    files.load(10_000, "hosts", 10);
    assert_eq!(files.errors(), []);
}

#[test]
fn the_error_of_a_file_is_cleared_when_the_file_is_removed() {
    let mut files = TrackerFixture::loaded("hosts", 10);
    let request = files.scan(1000, &[("hosts", 11)]).reads.remove(0);
    let now = files.at(1000);
    files.state.complete(
        &request,
        FileReadStatus::Failed(PathErrorKind::TooLarge),
        now,
    );
    files.scan(2000, &[]);
    assert_eq!(files.errors(), [PathErrorKind::Empty]);
    assert!(!files.state.is_incomplete(&[]));
}

#[test]
fn a_file_modified_just_now_is_read_once_more() {
    let mut files = TrackerFixture::new();
    let request = files.scan(0, &[("hosts", 10)]).reads.remove(0);
    let mut seen = seen(10);
    seen.recent = true;
    let now = files.at(0);
    files
        .state
        .complete(&request, FileReadStatus::Read(seen), now);
    assert_eq!(files.state.deadline(), Some(files.at(100)));
    assert_eq!(files.scan(100, &[("hosts", 10)]).reads.len(), 1);
    files.load(100, "hosts", 10);
    assert_eq!(files.state.deadline(), None);
}

#[test]
fn a_file_that_two_paths_list_is_read_once() {
    let mut files = FileTracker::new(&["a".to_owned(), "b".to_owned()]);
    let listing = || PathListing::Files {
        found: vec![found("same", 10)],
        below: Vec::new(),
        complete: true,
        truncated: false,
    };
    let plan = files.observe(vec![listing(), listing()], epoch());
    assert_eq!(plan.reads.len(), 1);
}

#[test]
fn too_many_files_are_an_error() {
    let mut model = TrackerFixture::loaded("d/a", 10);
    let listing = |truncated: bool| PathListing::Files {
        found: vec![found("d/a", 10)],
        below: Vec::new(),
        complete: !truncated,
        truncated,
    };
    for (at, truncated) in [(1000, true), (2000, true), (3000, false), (4000, true)] {
        model.observe(at, listing(truncated));
        let expected = truncated.then_some(PathErrorKind::TooMany);
        assert_eq!(model.errors(), expected.as_slice(), "{at}");
    }
}

#[test]
fn forgotten_files_are_read_again_once() {
    let mut model = TrackerFixture::loaded("a", 10);
    assert!(model.scan(1000, &[("a", 10)]).reads.is_empty());
    model.state.forget();
    let request = model.scan(2000, &[("a", 10)]).reads.remove(0);
    assert_eq!(request.digest, None);
    model.load(2000, "a", 10);
    assert!(model.scan(3000, &[("a", 10)]).reads.is_empty());
}

#[test]
fn a_file_that_does_not_fit_is_read_again_after_growing_delays() {
    let mut model = TrackerFixture::loaded("a", 10);
    // A scan that forgets the files must not leave the refused one due at each later scan.
    model.state.forget();
    for (at, next) in [(1_000, 6_000), (6_000, 16_000), (16_000, 36_000)] {
        let request = model.scan(at, &[("a", 20)]).reads.remove(0);
        model.refuse(at, &request);
        assert_eq!(model.errors(), [PathErrorKind::NoMemory(REFUSAL)]);
        assert_eq!(model.state.deadline(), Some(model.at(next)));
        assert_eq!(model.state.retry_deadline(), Some(model.at(next)));
        assert!(model.scan(next - 1, &[("a", 20)]).reads.is_empty());
    }
    assert_eq!(model.scan(36_000, &[("a", 20)]).reads.len(), 1);
    model.load(36_000, "a", 20);
    assert!(model.errors().is_empty());
    assert_eq!(model.state.deadline(), None);
}

#[test]
fn a_new_version_of_a_file_that_did_not_fit_is_read_at_once() {
    let mut model = TrackerFixture::new();
    for (at, size) in [(0, 20), (1_000, 30)] {
        let request = model.scan(at, &[("a", size)]).reads.remove(0);
        model.refuse(at, &request);
        assert_eq!(model.state.deadline(), Some(model.at(at + 5_000)));
    }
}

#[test]
fn content_that_is_refused_after_the_scan_is_passed_on_again() {
    let mut model = TrackerFixture::loaded("a", 10);
    for (at, next) in [(0, 5_000), (5_000, 15_000)] {
        let now = model.at(at);
        model.state.retry_later("a", Duration::ZERO, now);
        assert!(model.scan(next - 1, &[("a", 10)]).reads.is_empty());
        let request = model.scan(next, &[("a", 10)]).reads.remove(0);
        assert_eq!(request.digest, None);
        model.load(next, "a", 10);
    }
    assert_eq!(model.state.retry_deadline(), None);
}

const REFUSAL: NotEnoughMemory = NotEnoughMemory {
    free_mib: 0,
    limit_mib: 128,
};

/// A `FileTracker` with one configured path and a simulated clock that starts at 0 ms.
struct TrackerFixture {
    state: FileTracker,
    epoch: Instant,
}

impl TrackerFixture {
    fn new() -> Self {
        Self {
            state: FileTracker::new(&["root".to_owned()]),
            epoch: epoch(),
        }
    }

    /// Creates a tracker in which a file was loaded at 0 ms.
    fn loaded(path: &str, size: u64) -> Self {
        let mut model = Self::new();
        model.scan(0, &[(path, size)]);
        model.load(0, path, size);
        model
    }

    fn at(&self, milliseconds: u64) -> Instant {
        self.epoch + Duration::from_millis(milliseconds)
    }

    /// Observes a complete listing of files with their sizes.
    fn scan(&mut self, at: u64, files: &[(&str, u64)]) -> FileReloadPlan {
        let found = files.iter().map(|&(path, size)| found(path, size));
        self.observe(
            at,
            PathListing::Files {
                found: found.collect(),
                below: Vec::new(),
                complete: true,
                truncated: false,
            },
        )
    }

    fn observe(&mut self, at: u64, listing: PathListing) -> FileReloadPlan {
        let now = self.at(at);
        self.state.observe(vec![listing], now)
    }

    fn load(&mut self, at: u64, path: &str, size: u64) {
        let now = self.at(at);
        let request = FileReadRequest {
            path: path.into(),
            digest: None,
            settled: true,
            may_be_empty: true,
        };
        self.state
            .complete(&request, FileReadStatus::Read(seen(size)), now);
    }

    fn errors(&self) -> Vec<PathErrorKind> {
        self.state.errors().into_iter().map(|it| it.kind).collect()
    }

    fn refuse(&mut self, at: u64, request: &FileReadRequest) {
        let now = self.at(at);
        let outcome = FileReadStatus::Refused(REFUSAL, Duration::ZERO);
        self.state.complete(request, outcome, now);
    }

    fn unsettled(&mut self, at: u64, request: &FileReadRequest) {
        let now = self.at(at);
        self.state.complete(request, FileReadStatus::Unsettled, now);
    }
}

fn found(path: &str, size: u64) -> ListedFile {
    ListedFile {
        path: path.into(),
        stamp: Ok(stamp(size)),
    }
}

fn seen(size: u64) -> FileVersion {
    FileVersion {
        stamp: stamp(size),
        digest: size,
        has_content: size > 0,
        recent: false,
    }
}

fn stamp(size: u64) -> FileStamp {
    FileStamp {
        device: 1,
        inode: 1,
        size,
        modified: SystemTime::UNIX_EPOCH,
        changed: SystemTime::UNIX_EPOCH,
    }
}

#[expect(clippy::disallowed_methods, reason = "any instant will do")]
fn epoch() -> Instant {
    Instant::now()
}
