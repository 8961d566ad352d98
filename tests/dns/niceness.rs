//! Tests of thread scheduling priorities.

use std::collections::BTreeMap;
use std::fs;

use anyhow::{Context as _, bail, ensure};
use portolan_testkit::wait::eventually;

use crate::server::TestServer;

#[test]
fn query_threads_have_priority_over_source_threads() -> anyhow::Result<()> {
    // The hosts file is read by a thread that a low-priority thread spawns.
    let corefile = ".:@dns {\n hosts hosts {\n fallthrough\n }\n forward . 127.0.0.1:9\n}\n";
    let server = TestServer::with_hosts(corefile, "192.0.2.1 local.test\n")?;
    let seen = eventually(|| {
        let seen = threads(server.process.pid()).ok()?;
        let has = |name: &str| seen.keys().any(|it| it.starts_with(name));
        let control = seen.get("control")?;
        let own = seen.get("portolan")?.first()?;
        let yields = control.iter().all(|it| it > own);
        (has("query") && has("udp") && control.len() > 1 && yields).then_some(seen)
    })
    .context("no such threads, or none yields")?;
    let own = seen.get("portolan").context("no first thread")?;
    let [own] = own.as_slice() else {
        bail!("{seen:?}");
    };
    // The file watcher inherits the nice value of the thread that starts it.
    for (name, niceness) in seen.iter().filter(|(name, _)| *name != "file-watcher") {
        let expected = if name == "control" { own + 10 } else { *own };
        ensure!(niceness.iter().all(|it| *it == expected), "{seen:?}");
    }
    Ok(())
}

#[test]
fn udp_workers_have_short_time_slices_where_linux_supports_them() -> anyhow::Result<()> {
    let server = TestServer::with_hosts(".:@dns {\n hosts hosts\n}\n", "192.0.2.1 local.test\n")?;
    let release = fs::read_to_string("/proc/sys/kernel/osrelease")?;
    let version: Vec<u32> = release
        .split(['.', '-'])
        .map_while(|it| it.parse().ok())
        .collect();
    let is_supported = version[..] >= [6, 12][..];
    eventually(|| {
        let mut workers = 0;
        for thread in fs::read_dir(format!("/proc/{}/task", server.process.pid()))? {
            let path = thread?.path();
            let is_worker = fs::read_to_string(path.join("comm"))?.starts_with("udp");
            let state = fs::read_to_string(path.join("sched")).unwrap_or_default();
            let is_short = state
                .lines()
                .any(|it| it.starts_with("se.slice") && it.ends_with(" 100000"));
            ensure!(is_short == (is_worker && is_supported), "{state}");
            workers += usize::from(is_worker);
        }
        ensure!(workers > 0, "no UDP worker");
        Ok(())
    })
}

/// Returns the nice values of a process's threads, by thread name.
fn threads(pid: u32) -> anyhow::Result<BTreeMap<String, Vec<i32>>> {
    let mut seen: BTreeMap<String, Vec<i32>> = BTreeMap::new();
    for thread in fs::read_dir(format!("/proc/{pid}/task"))? {
        let path = thread?.path();
        let name = fs::read_to_string(path.join("comm"))?.trim().to_owned();
        let niceness = niceness(&fs::read_to_string(path.join("stat"))?)?;
        seen.entry(name).or_default().push(niceness);
    }
    Ok(seen)
}

/// Parses the nice value from `/proc/PID/stat` (proc(5), field 19).
fn niceness(stat: &str) -> anyhow::Result<i32> {
    // A thread name may contain spaces and parentheses.
    let (_, rest) = stat.rsplit_once(") ").context("no name")?;
    let field = rest.split(' ').nth(16).context("no such field")?;
    Ok(field.parse()?)
}
