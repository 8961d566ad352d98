//! CPU time and memory use of a server's processes.

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike as _;

/// Returns the CPU time that a process and its descendants have used so far, excluding threads that
/// have exited.
pub(crate) fn processor_time(pid: u32) -> anyhow::Result<Duration> {
    let mut nanoseconds = 0;
    for process in tree(pid)? {
        for thread in numbers_in(&format!("/proc/{process}/task"))? {
            let path = format!("/proc/{process}/task/{thread}/schedstat");
            // The thread may have exited by now.
            let text = fs::read_to_string(path).unwrap_or_default();
            let first = text.split_whitespace().next().unwrap_or("0");
            nanoseconds += first.parse::<u64>().context("schedstat is no number")?;
        }
    }
    ensure!(nanoseconds > 0, "the kernel does not account for threads");
    Ok(Duration::from_nanos(nanoseconds))
}

/// Returns the CPU time of the calling thread, and of this process's reaped children.
pub(crate) fn client_time() -> anyhow::Result<Duration> {
    let mut microseconds = 0;
    for who in [UsageWho::RUSAGE_THREAD, UsageWho::RUSAGE_CHILDREN] {
        let usage = getrusage(who)?;
        microseconds += (usage.user_time() + usage.system_time()).num_microseconds();
    }
    Ok(Duration::from_micros(microseconds.try_into()?))
}

/// Returns the resident memory of a process and its descendants, in KiB. Shared pages are counted
/// once per process.
pub(crate) fn resident_kib(pid: u32) -> anyhow::Result<u64> {
    let mut sum = 0;
    for process in tree(pid)? {
        let status = fs::read_to_string(format!("/proc/{process}/status"))?;
        let line = status
            .lines()
            .find_map(|line| line.strip_prefix("VmRSS:"))
            .context("no VmRSS")?;
        let value = line.split_whitespace().next().context("no figure")?;
        sum += value.parse::<u64>().context("VmRSS is no number")?;
    }
    Ok(sum)
}

/// Returns the PIDs of a process and its descendants.
fn tree(pid: u32) -> anyhow::Result<Vec<u32>> {
    let mut children: BTreeMap<u32, Vec<u32>> = BTreeMap::new();
    for process in numbers_in("/proc")? {
        if let Some(parent) = parent(process) {
            children.entry(parent).or_default().push(process);
        }
    }
    let mut tree = vec![pid];
    let mut next = 0;
    while let Some(process) = tree.get(next).copied() {
        tree.extend(children.remove(&process).unwrap_or_default());
        next += 1;
    }
    Ok(tree)
}

/// Returns the parent PID, or `None` if the process has exited.
fn parent(process: u32) -> Option<u32> {
    let stat = fs::read_to_string(format!("/proc/{process}/stat")).ok()?;
    // The program name is in parentheses and may contain any character.
    let (_, rest) = stat.rsplit_once(')')?;
    rest.split_whitespace().nth(1)?.parse().ok()
}

/// Returns the numeric entry names of a directory.
fn numbers_in(directory: &str) -> anyhow::Result<Vec<u32>> {
    let entries = fs::read_dir(directory).with_context(|| directory.to_owned())?;
    let names = entries
        .filter_map(Result::ok)
        .map(|entry| entry.file_name());
    Ok(names
        .filter_map(|name| name.to_str()?.parse().ok())
        .collect())
}
