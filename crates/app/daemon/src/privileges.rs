//! Drops root privileges once the ports are open.
//!
//! A container that starts as root needs root for two things only: ports below 1024, and the group
//! of the Docker socket, which differs from host to host. Both are settled once the first
//! configuration is active; from then on the process runs as an ordinary user.
//!
//! The order matters. `no_new_privs` is set before the first thread starts, because each thread has
//! its own flag and passes it on. The supplementary groups are set before the group and the user,
//! while the process may still change them; the C library changes them for all threads at once.
//! Only `CAP_NET_BIND_SERVICE` is kept, and only by the thread that opens ports, so that a reload
//! can open more. File capabilities are not used, because they grant nothing under `no_new_privs`.
//!
//! A process that was not started as root keeps its user.

mod account;
pub(crate) mod container;
mod state_owner;

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow, bail};
use nix::unistd::{AccessFlags, Gid, Uid, access, getgroups, setgroups, setresgid, setresuid};
use rustix::thread::{
    CapabilitySet, CapabilitySets, capabilities, set_capabilities, set_keep_capabilities,
    set_no_new_privs,
};

use self::account::UserAccount;
use self::container::is_main_process;

/// A plan for switching from root to an ordinary user.
#[derive(Debug)]
pub(crate) struct PrivilegeDrop {
    /// The user and groups to switch to.
    account: UserAccount,
    /// Whether the operator requested the switch explicitly, which makes a failure fatal.
    is_required: bool,
    /// Whether to keep the initial supplementary groups, which the container runtime was configured
    /// to add.
    keeps_groups: bool,
}

/// The result of an attempt to drop privileges.
#[derive(Debug)]
pub(crate) enum PrivilegeDropResult {
    Dropped,
    /// The process cannot change its user, and the operator did not insist that it does.
    StillRoot {
        error: anyhow::Error,
        /// The intended user and group, as `UID:GID`.
        user: String,
    },
}

impl PrivilegeDrop {
    /// Determines the user to switch to, or returns `None` if the process keeps its user.
    ///
    /// `user` is the `USER[:GROUP]` from the command line. Without it, `PORTOLAN_USER` applies, and
    /// then the default account if this is the main process of a container.
    pub(crate) fn plan(user: Option<&str>) -> anyhow::Result<Option<Self>> {
        if !Uid::effective().is_root() {
            return Ok(None);
        }
        let variable = std::env::var(USER_VARIABLE)
            .ok()
            .filter(|value| !value.is_empty());
        let requested = user.map(str::to_owned).or(variable);
        let in_container = is_main_process();
        let account = match &requested {
            Some(text) => UserAccount::parse(text).with_context(|| format!("user {text}"))?,
            None if in_container => UserAccount::container_default(),
            None => return Ok(None),
        };
        Ok((!account.uid.is_root()).then_some(Self {
            account,
            is_required: requested.is_some(),
            keeps_groups: in_container,
        }))
    }

    /// Sets `no_new_privs`, so that running a program cannot grant privileges. Must be called
    /// before any thread is started.
    pub(crate) fn forbid_new_privileges(&self) -> anyhow::Result<()> {
        set_no_new_privs(true).context("cannot set no_new_privs")
    }

    /// Switches to the ordinary user. Must be called by the thread that opens ports, after they are
    /// open. `subdirectories` are the folders of the plugins in the state directory.
    ///
    /// # Errors
    ///
    /// Fails if a requested switch is refused, or if any switch fails half-way. If an unrequested
    /// switch is refused at the start, the result is `StillRoot`.
    pub(crate) fn apply(
        &self,
        sockets: &[PathBuf],
        state_directory: Option<&Path>,
        subdirectories: &[&str],
    ) -> anyhow::Result<PrivilegeDropResult> {
        let UserAccount { uid, gid, .. } = self.account;
        let groups = match self.set_supplementary_groups(sockets) {
            Ok(groups) => groups,
            Err(error) if self.is_required => {
                return Err(error.context(format!("cannot become user {uid}")));
            }
            Err(error) => {
                let user = format!("{uid}:{gid}");
                return Ok(PrivilegeDropResult::StillRoot { error, user });
            }
        };
        let absent: Vec<&PathBuf> = sockets.iter().filter(|path| !path.exists()).collect();
        let held = capabilities(None).context("cannot read capabilities")?;
        let kept = held.permitted & CapabilitySet::NET_BIND_SERVICE;
        set_keep_capabilities(true).context("cannot keep capabilities")?;
        setresgid(gid, gid, gid).with_context(|| format!("cannot become group {gid}"))?;
        setresuid(uid, uid, uid).with_context(|| format!("cannot become user {uid}"))?;
        set_keep_capabilities(false).context("cannot drop capabilities")?;
        if let Some(path) = state_directory
            && held.permitted.contains(CapabilitySet::CHOWN)
        {
            keep_only(kept | CapabilitySet::CHOWN)?;
            state_owner::take_over(path, subdirectories);
        }
        keep_only(kept)?;
        tracing::info!(%uid, %gid, ?groups, "no longer root");
        self.warn_about_sockets(sockets, &absent);
        Ok(PrivilegeDropResult::Dropped)
    }

    /// Sets and returns the supplementary groups: those of the account, those that the container
    /// was given, and those of the sockets.
    fn set_supplementary_groups(&self, sockets: &[PathBuf]) -> anyhow::Result<Vec<u32>> {
        let held = capabilities(None).context("cannot read capabilities")?;
        for (right, name) in [
            (CapabilitySet::SETUID, "SETUID"),
            (CapabilitySet::SETGID, "SETGID"),
        ] {
            if !held.effective.contains(right) {
                bail!("the capability {name} is missing");
            }
        }
        let mut groups: BTreeSet<u32> =
            self.account.groups.iter().map(|gid| gid.as_raw()).collect();
        if self.keeps_groups {
            let given = getgroups().context("cannot read groups")?;
            groups.extend(given.iter().map(|gid| gid.as_raw()).filter(|gid| *gid != 0));
        }
        groups.extend(sockets.iter().filter_map(|path| group_of(path)));
        groups.remove(&self.account.gid.as_raw());
        let list: Vec<Gid> = groups.iter().copied().map(Gid::from_raw).collect();
        setgroups(&list)
            .map_err(|error| anyhow!("cannot set the supplementary groups {groups:?}: {error}"))?;
        Ok(groups.into_iter().collect())
    }

    /// Warns about sockets that the ordinary user cannot open. `absent` was determined as root,
    /// which can search every directory.
    fn warn_about_sockets(&self, sockets: &[PathBuf], absent: &[&PathBuf]) {
        let UserAccount { uid, .. } = self.account;
        for path in sockets {
            if absent.contains(&path) {
                tracing::warn!(
                    path = %path.display(),
                    "there is no Docker socket yet: its group could not be taken, and user {uid} \
                     may not be let in when it appears; restart then, or add the group (group_add)"
                );
            } else if access(path, AccessFlags::R_OK | AccessFlags::W_OK).is_err() {
                tracing::warn!(
                    path = %path.display(),
                    "the Docker socket is not open to user {uid}, nor to its group"
                );
            }
        }
    }
}

fn keep_only(kept: CapabilitySet) -> anyhow::Result<()> {
    let sets = CapabilitySets {
        effective: kept,
        permitted: kept,
        inheritable: CapabilitySet::empty(),
    };
    set_capabilities(None, sets).context("cannot drop capabilities")
}

/// Returns the group of a socket, or `None` if it is missing or its group has no access.
fn group_of(path: &Path) -> Option<u32> {
    let metadata = fs::metadata(path).ok()?;
    (metadata.mode() & GROUP_ACCESS == GROUP_ACCESS).then(|| metadata.gid())
}

/// The permission bits that give a socket's group read and write access.
const GROUP_ACCESS: u32 = 0o060;

/// The environment variable that selects the user, like `--user`.
const USER_VARIABLE: &str = "PORTOLAN_USER";
