//! A test of a whole process whose standard output is never read.

use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};
use std::{env, thread};

use portolan_telemetry::log::{LogConfig, PLUGIN_TARGET, init};
use tracing::info;

/// The process under test. It does nothing unless the `CHILD` variable is set.
#[test]
fn child() {
    if env::var_os(CHILD).is_none() {
        return;
    }
    let guard = init(LogConfig::default()).expect("the first set-up succeeds");
    assert!(init(LogConfig::default()).is_err(), "there is one log");
    for number in 0..200_000 {
        info!(target: PLUGIN_TARGET, number, "a line that nobody reads");
    }
    let dropped = guard.dropped_lines();
    drop(guard);
    #[expect(
        clippy::exit,
        reason = "the test harness would block on standard output"
    )]
    std::process::exit(if dropped.get() > 0 { DROPPED } else { 0 });
}

#[test]
fn a_process_with_stalled_output_keeps_running_and_exits() {
    let mut child = Command::new(env::current_exe().expect("a path"))
        .args(["--exact", "child", "--nocapture"])
        .env(CHILD, "1")
        .stdout(Stdio::piped())
        .spawn()
        .expect("the process starts");

    // The pipe stays open and unread.
    let status = wait(&mut child, Duration::from_secs(30));

    assert_eq!(status.code(), Some(DROPPED));
}

/// Waits for `child` to exit. Kills it and panics after `limit`.
fn wait(child: &mut Child, limit: Duration) -> ExitStatus {
    let start = now();
    while start.elapsed() < limit {
        if let Some(status) = child.try_wait().expect("a child") {
            return status;
        }
        thread::park_timeout(Duration::from_millis(20));
    }
    child.kill().expect("a child");
    panic!("the process is blocked after {limit:?}");
}

#[expect(clippy::disallowed_methods, reason = "a test measures real time")]
fn now() -> Instant {
    Instant::now()
}

/// Set in the environment of the process under test.
const CHILD: &str = "PORTOLAN_STALLED_STDOUT";

/// The exit code of a process that dropped lines.
const DROPPED: i32 = 42;
