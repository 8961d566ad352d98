//! Finds the container in which this process runs.

use std::path::Path;
use std::sync::{Arc, LazyLock};

use portolan_file_watch::{Mount, read_mount_table};

use crate::facts::proxy::ContainerRole;
use crate::facts::{ContainerFacts, SHORT_ID_LEN};

/// The files that an engine mounts from a directory with the ID of a container, the most reliable first. The
/// last two belong to the owner of the network.
const MOUNTED_FILES: [&str; 3] = ["/run/.containerenv", "/etc/hostname", "/etc/resolv.conf"];

const ID_LEN: usize = 64;

/// Returns the ID, or the start of the ID, of this process's container or of the one whose network it shares.
pub(crate) fn detect_id() -> Option<Arc<str>> {
    static ID: LazyLock<Option<Arc<str>>> = LazyLock::new(|| {
        let host_name = nix::unistd::gethostname().unwrap_or_default();
        find_id(&read_mount_table(), &host_name.to_string_lossy())
    });
    ID.clone()
}

/// Returns the container of this process among `containers`, given the result of [`detect_id`].
pub(super) fn find<'a>(
    id: &str,
    containers: impl Iterator<Item = &'a ContainerFacts> + Clone,
) -> Option<&'a ContainerFacts> {
    let has_id = |facts: &&ContainerFacts| facts.id.starts_with(id);
    let shares_network = |facts: &&ContainerFacts| {
        let owner = facts.network_host.as_deref();
        owner.is_some_and(|owner| owner.starts_with(id))
    };
    let servers = containers.clone().filter(|facts| {
        let role = facts.proxy.as_ref().map(|proxy| &proxy.role);
        role == Some(&ContainerRole::Portolan)
    });
    servers
        .clone()
        .find(has_id)
        .or_else(|| servers.clone().find(shares_network))
        .or_else(|| containers.clone().find(has_id))
}

/// Reads the ID from a table in the format of `proc_pid_mountinfo(5)`, or else from the default host name of a
/// container. One in the host's network has the name of the host.
fn find_id(mount_table: &str, host_name: &str) -> Option<Arc<str>> {
    let mounts = Mount::parse_table(mount_table);
    let id_of = |file: &str| {
        mounts
            .iter()
            .rev()
            .filter(|mount| mount.point == Path::new(file))
            .find_map(|mount| mount.root.rsplit('/').find(|name| is_hex(name, ID_LEN)))
    };
    let short_id = is_hex(host_name, SHORT_ID_LEN).then_some(host_name);
    let id = MOUNTED_FILES.into_iter().find_map(id_of).or(short_id)?;
    Some(id.into())
}

fn is_hex(text: &str, length: usize) -> bool {
    text.len() == length && text.bytes().all(|digit| digit.is_ascii_hexdigit())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_id_comes_from_the_mounts_of_the_engine_or_from_the_host_name() {
        let id = "ab".repeat(32);
        let other = "cd".repeat(32);
        let line =
            |source: &str, file| format!("7 4 254:0 {source} {file} rw - ext4 /dev/vda rw\n");
        let docker = line(&format!("/containers/{id}/hostname"), "/etc/hostname");
        let pod = line(&format!("/{other}/userdata/hostname"), "/etc/hostname")
            + &line(&format!("/{id}/userdata/.containerenv"), MOUNTED_FILES[0]);
        let on_host = line(
            "/",
            &format!("/var/lib/docker/containers/{other}/mounts/shm"),
        );
        for (table, host_name, expected) in [
            (&docker, "nas", Some(&*id)),
            (&pod, "nas", Some(&*id)),
            (&on_host, "nas", None),
            (&String::new(), "0123456789ab", Some("0123456789ab")),
        ] {
            assert_eq!(find_id(table, host_name).as_deref(), expected, "{table}");
        }
    }
}
