//! Tests of the number of compilers that the image's build runs at once.

use std::fs;

use portolan_testkit::program;

use super::files::{deploy, succeed};
use super::setup::write_script;

#[test]
fn the_jobs_fit_the_cores_the_memory_and_the_cgroups() -> anyhow::Result<()> {
    for (path, text, jobs) in [
        ("proc/meminfo", "MemAvailable:   64000000 kB", "8"),
        ("proc/meminfo", "MemAvailable:   3000000 kB", "2"),
        ("proc/meminfo", "MemAvailable:   800000 kB", "1"),
        ("sys/fs/cgroup/memory.max", "max", "8"),
        ("sys/fs/cgroup/memory.max", "1610612736", "1"),
        ("sys/fs/cgroup/parent/memory.max", "4500000000", "3"),
        ("sys/fs/cgroup/parent/build/cpu.max", "400000 100000", "4"),
        ("sys/fs/cgroup/cpu/cpu.cfs_quota_us", "-1", "8"),
        (
            "sys/fs/cgroup/memory/memory.stat",
            "rss 1\nhierarchical_memory_limit 1610612736",
            "1",
        ),
    ] {
        let directory = tempfile::tempdir()?;
        let root = directory.path();
        write_script(&root.join("nproc"), "echo 8")?;
        for (path, text) in [("proc/self/cgroup", "0::/parent/build"), (path, text)] {
            let path = root.join(path);
            fs::create_dir_all(path.parent().unwrap_or(root))?;
            fs::write(path, format!("{text}\n"))?;
        }
        let mut command = program::command("sh");
        command.env(
            "PATH",
            format!("{}:{}", root.display(), program::search_path()),
        );
        command
            .arg(deploy("../scripts/image/jobs"))
            .arg("1400")
            .arg(root);
        assert_eq!(succeed(&mut command)?.trim(), jobs, "{path}: {text}");
    }
    Ok(())
}
