//! Information about the machine, and pinning of programs to cores.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs, thread};

use nix::sched::{CpuSet, sched_setaffinity};
use nix::unistd::Pid;

/// The CPU core to which a process is pinned, on machines with at least two.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CpuAffinity {
    /// The first core. knotd always pins itself to it.
    First,
    /// The second core.
    Second,
    /// No pinning.
    Any,
}

/// Returns the command line that runs `program` pinned to `core`, if pinning is possible.
pub(crate) fn pinned_command(core: CpuAffinity, program: &str) -> Vec<String> {
    let number = match core {
        CpuAffinity::First if can_pin() => Some("0"),
        CpuAffinity::Second if can_pin() => Some("1"),
        _ => None,
    };
    let binding = number.map(|number| ["taskset", "-c", number]);
    let words = binding.into_iter().flatten().chain([program]);
    words.map(str::to_owned).collect()
}

/// Pins the calling thread, and the threads that it starts, to a core that no server under test
/// uses: the third, or else the client's.
pub(crate) fn leave_server_core() -> anyhow::Result<()> {
    if can_pin() {
        let mut allowed = CpuSet::new();
        allowed.set(if cores() > 2 { 2 } else { 1 })?;
        sched_setaffinity(Pid::from_raw(0), &allowed)?;
    }
    Ok(())
}

/// Returns whether programs can be pinned to cores.
fn can_pin() -> bool {
    cores() > 1 && is_installed("taskset")
}

/// Returns whether [`find_program`] finds `program`.
pub(crate) fn is_installed(program: &str) -> bool {
    find_program(program).is_some()
}

/// Returns the path of `program` in one of the standard directories, or in that of `cargo install`.
/// `PORTOLAN_BENCH_COREDNS` overrides the path of CoreDNS.
pub(crate) fn find_program(program: &str) -> Option<PathBuf> {
    if program == "coredns"
        && let Some(path) = env::var_os("PORTOLAN_BENCH_COREDNS")
    {
        return Some(path.into());
    }
    let in_home = || Some(Path::new(&env::var_os("HOME")?).join(".cargo"));
    let cargo = env::var_os("CARGO_HOME")
        .map(PathBuf::from)
        .or_else(in_home);
    let standard = DIRECTORIES.into_iter().map(PathBuf::from);
    standard
        .chain(cargo.map(|cargo| cargo.join("bin")))
        .map(|directory| directory.join(program))
        .find(|path| path.exists())
}

/// Returns lines that describe the machine, the installed servers and the current load.
pub(crate) fn describe() -> Vec<String> {
    let kernel = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    let information = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = information
        .lines()
        .find_map(|line| line.strip_prefix("model name")?.split_once(": "))
        .map_or("unknown processor", |(_, model)| model);
    let mut lines = vec![format!(
        "{model}, {} cores, Linux {}",
        cores(),
        kernel.trim()
    )];
    lines.push(if can_pin() {
        "the server under test has one core, the client the other".to_owned()
    } else {
        "programs are not bound to cores: that takes two cores and taskset".to_owned()
    });
    lines.extend(version("date", "+%F"));
    for (program, flag) in VERSIONS {
        lines.push(match version(program, flag) {
            Some(version) => format!("{program}: {version}"),
            None => format!("{program}: not installed, left out"),
        });
    }
    lines.push(load("before"));
    lines
}

/// Returns a line with the load average, labeled with `when`.
pub(crate) fn load(when: &str) -> String {
    let average = fs::read_to_string("/proc/loadavg").unwrap_or_default();
    let minute = average.split(' ').next().unwrap_or("unknown").to_owned();
    format!("load average of the last minute {when}: {minute}")
}

/// Returns the version line that `program` prints for `flag`, or `None` if it is not installed.
fn version(program: &str, flag: &str) -> Option<String> {
    let output = Command::new(find_program(program)?)
        .arg(flag)
        .output()
        .ok()?;
    let text = [output.stdout, output.stderr].concat();
    let text = String::from_utf8_lossy(&text).into_owned();
    text.lines()
        .find(|line| line.contains(|letter: char| letter.is_ascii_digit()))
        .map(|line| line.trim().to_owned())
}

fn cores() -> usize {
    thread::available_parallelism().map_or(1, std::num::NonZero::get)
}

/// The directories that are searched for programs.
const DIRECTORIES: [&str; 6] = [
    "/usr/local/sbin",
    "/usr/local/bin",
    "/usr/sbin",
    "/usr/bin",
    "/sbin",
    "/bin",
];

/// The other programs, each with the flag that prints its version.
const VERSIONS: [(&str, &str); 11] = [
    ("dnsmasq", "--version"),
    ("knotd", "--version"),
    ("nsd", "-v"),
    ("unbound", "-V"),
    ("named", "-v"),
    ("dnsdist", "--version"),
    ("pdns_recursor", "--version"),
    ("hickory-dns", "--version"),
    ("coredns", "-version"),
    ("etcd", "--version"),
    ("dnsperf", "-h"),
];
