//! The facts about a container that concern the sites of reverse proxies: its program and its mounts.

mod command;
mod configuration;
mod recognition;
#[cfg(test)]
mod tests;

use std::path::PathBuf;
use std::sync::Arc;

use bollard::models::{ContainerConfig, ContainerSummary, Mount, MountPoint};
use portolan_sites::{ContainerMount, ProxyProduct};

use self::command::CommandLine;
pub(crate) use self::recognition::is_used_variable;
use self::recognition::{ContainerSigns, recognize};
use crate::facts::Labels;

/// The program and the mounts of a container, which never change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ContainerProgram {
    pub(crate) role: ContainerRole,
    /// Sorted, because engines report them in a random order.
    pub(crate) mounts: Vec<ContainerMount>,
    /// Whether they come from an inspection. A list lacks the variables and the working directory.
    pub(crate) is_inspected: bool,
}

/// The kind of program that a container runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum ContainerRole {
    Proxy(RecognizedProxy),
    /// This server, or another one like it.
    Portolan,
    #[default]
    Other,
}

/// A reverse proxy that a container runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RecognizedProxy {
    pub(crate) product: ProxyProduct,
    /// The absolute path in the container that the proxy reads first, if that is known.
    pub(crate) configuration: Option<PathBuf>,
    /// Whether only a variable shows it. A shared `env_file` gives that to all containers of a project.
    pub(crate) is_doubtful: bool,
    /// Whether it only configures proxies in other containers, so that its own network does not matter.
    pub(crate) is_controller: bool,
}

/// The memory that the mounts of one container may take, which is enough for about 150.
const MAX_MOUNT_BYTES: usize = 24 << 10;

impl ContainerProgram {
    /// Reads an entry of the container list. Returns `None` if it has nothing of interest.
    pub(crate) fn from_list(summary: &ContainerSummary, labels: &Labels) -> Option<Arc<Self>> {
        let role = recognize(&ContainerSigns {
            image: summary.image.as_deref().unwrap_or_default(),
            labels,
            command: CommandLine::from_text(summary.command.as_deref().unwrap_or_default()),
            variables: &[],
            working_directory: None,
        });
        let mounts = convert_mounts(summary.mounts.as_deref().unwrap_or_default(), &[]);
        if role == ContainerRole::Other && mounts.is_empty() {
            return None;
        }
        Some(Arc::new(Self {
            role,
            mounts,
            is_inspected: false,
        }))
    }

    /// Reads the parts of an inspection. `requested` are the mounts in its `HostConfig`.
    pub(crate) fn from_inspection(
        config: &ContainerConfig,
        labels: &Labels,
        mounts: &[MountPoint],
        requested: &[Mount],
    ) -> Arc<Self> {
        let arguments = config.entrypoint.iter().chain(&config.cmd).flatten();
        let role = recognize(&ContainerSigns {
            image: config.image.as_deref().unwrap_or_default(),
            labels,
            command: CommandLine::new(arguments.map(String::as_str)),
            variables: config.env.as_deref().unwrap_or_default(),
            working_directory: Some(config.working_dir.as_deref().unwrap_or_default()),
        });
        Arc::new(Self {
            role,
            mounts: convert_mounts(mounts, requested),
            is_inspected: true,
        })
    }

    /// Returns the proxy that the container runs, if that is recognized.
    pub(crate) fn proxy(&self) -> Option<&RecognizedProxy> {
        match &self.role {
            ContainerRole::Proxy(proxy) => Some(proxy),
            ContainerRole::Portolan | ContainerRole::Other => None,
        }
    }
}

/// Returns the mounts that have a path on the host, as far as they fit into [`MAX_MOUNT_BYTES`].
fn convert_mounts(points: &[MountPoint], requested: &[Mount]) -> Vec<ContainerMount> {
    let mut mounts: Vec<_> = points
        .iter()
        .filter_map(|point| convert_mount(point, requested))
        .collect();
    mounts.sort_unstable();

    let mut bytes = 0;
    mounts.retain(|mount| {
        bytes += size_of::<ContainerMount>()
            + mount.source.as_os_str().len()
            + mount.destination.as_os_str().len();
        bytes <= MAX_MOUNT_BYTES
    });
    mounts.shrink_to_fit();
    mounts
}

fn convert_mount(point: &MountPoint, requested: &[Mount]) -> Option<ContainerMount> {
    let mut source = PathBuf::from(point.source.as_deref()?);
    let destination = PathBuf::from(point.destination.as_deref()?);
    if !source.is_absolute() || !destination.is_absolute() {
        return None;
    }
    // An engine may report the whole volume as the source of a part of it.
    let subpath = requested
        .iter()
        .find(|mount| mount.target == point.destination)
        .and_then(|mount| mount.volume_options.as_ref()?.subpath.as_deref());
    if let Some(subpath) = subpath
        && !source.ends_with(subpath)
    {
        source.push(subpath);
    }
    Some(ContainerMount {
        source,
        destination,
    })
}
