//! Reports a mount of the container whose source has been moved or deleted on the host.
//!
//! A bind mount follows the directory and not its path. So after a restore or a new checkout, the server goes on
//! reading the old files. The mount table has the current path of each source, which is compared with the first.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};

use portolan_file_watch::problems::STALE_MOUNT;
use portolan_file_watch::{FileMonitorConfig, FileTaskError, Mount, blocking, read_mount_table};
use portolan_problems::{Problem, ProblemReporter};

/// The reporter of the mounts that no longer show what the host has at the paths of a directive.
#[derive(Debug, Default)]
pub(crate) struct MovedMountReporter {
    reporter: ProblemReporter,
}

/// The mounts of the container at the first scan. They outlive a reload, because only a restart mounts anew.
///
/// Outside a container there are none: the proxy sees the same mounts, and a restart would change nothing.
static FIRST_MOUNTS: LazyLock<Vec<Mount>> = LazyLock::new(|| {
    if CONTAINER_FILES.iter().any(|file| Path::new(file).exists()) {
        read_mounts()
    } else {
        Vec::new()
    }
});

/// The files that Docker and Podman create in a container.
const CONTAINER_FILES: [&str; 2] = ["/.dockerenv", "/run/.containerenv"];

impl MovedMountReporter {
    /// Raises a problem for each moved mount that the paths of `target` lead to, and clears all others.
    pub(crate) async fn report(&self, target: Arc<FileMonitorConfig>) -> Result<(), FileTaskError> {
        let plugin = target.plugin;
        let points = blocking(move || find_moved(&target.paths)).await?;
        let problems = points
            .iter()
            .map(|point| moved_problem(point).with_plugin(plugin));
        self.reporter.replace(STALE_MOUNT, problems);
        Ok(())
    }
}

/// Returns the points of the moved mounts that `paths` lead to. Blocks the thread.
fn find_moved(paths: &[String]) -> Vec<PathBuf> {
    if FIRST_MOUNTS.is_empty() {
        return Vec::new();
    }
    let paths: Vec<_> = paths
        .iter()
        .map(|path| fs::canonicalize(path).unwrap_or_else(|_| path.into()))
        .collect();
    moved_points(&FIRST_MOUNTS, &read_mounts(), &paths, is_empty_directory)
}

/// Returns the points of the mounts that `paths` lead to, and whose source is no longer where it was in `first`.
fn moved_points(
    first: &[Mount],
    current: &[Mount],
    paths: &[PathBuf],
    is_empty_directory: impl Fn(&Path) -> bool,
) -> Vec<PathBuf> {
    let has_moved = |mount: &Mount| {
        // FUSE and network file systems also mark sources that still work. The file monitor reports a deleted file.
        if mount.has_deleted_source() {
            return is_empty_directory(&mount.point);
        }
        first.iter().any(|earlier| {
            earlier.id == mount.id && earlier.point == mount.point && earlier.root != mount.root
        })
    };
    let mut points: Vec<_> = paths
        .iter()
        .flat_map(|path| mounts_of(path, current))
        .filter(|mount| has_moved(mount))
        .map(|mount| mount.point.clone())
        .collect();
    points.sort_unstable();
    points.dedup();
    points
}

/// Returns the mount that contains `path`, unless that is the container's own file system, and those below it.
fn mounts_of<'m>(path: &Path, mounts: &'m [Mount]) -> impl Iterator<Item = &'m Mount> {
    // Of several mounts at one point, the last hides the others.
    let containing = mounts
        .iter()
        .filter(|mount| path.starts_with(&mount.point) && mount.point != Path::new("/"))
        .max_by_key(|mount| mount.point.components().count());
    let below = mounts
        .iter()
        .filter(move |mount| mount.point.starts_with(path) && mount.point != path);
    containing.into_iter().chain(below)
}

fn is_empty_directory(path: &Path) -> bool {
    fs::read_dir(path).is_ok_and(|entries| entries.flatten().next().is_none())
}

fn read_mounts() -> Vec<Mount> {
    Mount::parse_table(&read_mount_table())
}

fn moved_problem(point: &Path) -> Problem {
    let path = point.display().to_string();
    let title = format!("The source of the mount at {path} has been moved or deleted on the host.");
    Problem::new(STALE_MOUNT, path, title)
        .with_detail(
            "A container keeps what was mounted at its start, so Portolan does not see the files \
             that are at this path now.",
        )
        .with_remedy(
            "If the proxy's files have a new path, put it into PROXY_FILES and run 'docker compose \
             up -d'. If they were replaced, restart the container: docker restart portolan",
        )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a table with the container's own file system, and a mount for each `ROOT POINT`.
    fn table(mounts: &[&str]) -> String {
        let mut table = "70 40 0:52 / / ro - overlay overlay rw,lowerdir=/a\n".to_owned();
        for (id, mount) in (71..).zip(mounts) {
            table += &format!("{id} 70 254:0 {mount} ro,relatime - ext4 /dev/vda rw\n");
        }
        table
    }

    /// Compares two tables. Only the directories that are called `empty` are empty.
    fn moved(first: &str, current: &str, path: &str) -> Vec<PathBuf> {
        moved_points(
            &Mount::parse_table(first),
            &Mount::parse_table(current),
            &[path.into()],
            |point| point.ends_with("empty"),
        )
    }

    #[test]
    fn a_renamed_source_is_found_from_each_path_that_leads_to_it() {
        let first = table(&[r"/srv/my\040caddy /srv/my\040caddy"]);
        let current = table(&[r"/srv/caddy.old /srv/my\040caddy"]);
        for path in [
            "/srv/my caddy",
            "/srv/my caddy/",
            "/srv/my caddy/Caddyfile",
            "/srv",
        ] {
            assert_eq!(moved(&first, &current, path), [Path::new("/srv/my caddy")]);
        }
        assert!(moved(&first, &current, "/srv/my caddy 2").is_empty());
    }

    #[test]
    fn a_renamed_parent_and_a_renamed_file_count_as_moves() {
        let first = table(&["/srv/npm/nginx /nginx", "/srv/Caddyfile /Caddyfile"]);
        let current = table(&["/srv/old/nginx /nginx", "/srv/Caddyfile~ /Caddyfile"]);
        for path in ["/nginx", "/Caddyfile"] {
            assert_eq!(moved(&first, &current, path), [Path::new(path)]);
        }
    }

    #[test]
    fn a_deleted_source_is_found_only_if_it_is_an_empty_directory() {
        let mounts = table(&["/a//deleted /empty", "/b//deleted /fuse"]);
        assert_eq!(moved(&mounts, &mounts, "/empty"), [Path::new("/empty")]);
        assert!(moved(&table(&["/a /empty", "/b /fuse"]), &mounts, "/fuse").is_empty());
    }

    #[test]
    fn a_source_whose_root_differs_from_its_path_has_not_moved() {
        for mount in [
            "0:31 /@srv/caddy /srv/caddy ro - btrfs /dev/sda2 rw,subvolid=257,subvol=/@srv",
            "0:44 / /srv/caddy ro - zfs tank/apps/caddy rw,xattr",
            "0:45 /data/caddy /srv/caddy ro - overlay overlay rw,lowerdir=/a",
            "0:46 / /srv/caddy ro - nfs4 nas:/export/caddy rw,vers=4.2",
            "8:1 /pods/1/volumes/kubernetes.io~configmap/c /srv/caddy ro - ext4 /dev/sda1 rw",
        ] {
            let mounts = format!("{}71 70 {mount}\n", table(&[]));
            assert_eq!(Mount::parse_table(&mounts).len(), 2);
            assert!(moved(&mounts, &mounts, "/srv/caddy").is_empty(), "{mount}");
        }
    }

    #[test]
    fn a_mount_that_is_added_later_has_not_moved() {
        let first = table(&["/srv/caddy /srv/caddy"]);
        let current = table(&["/srv/caddy /srv/caddy", "/ /srv/caddy"]);
        assert!(moved(&first, &current, "/srv/caddy").is_empty());
    }

    #[test]
    fn a_moved_mount_is_ignored_if_another_hides_it_from_the_path() {
        let first = table(&["/a /srv", "/b /srv/caddy"]);
        let current = table(&["/a.old /srv", "/b /srv/caddy"]);
        assert!(moved(&first, &current, "/srv/caddy").is_empty());
    }
}
