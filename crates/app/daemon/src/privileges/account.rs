//! Resolves the user and groups that the process switches to.

use std::ffi::CString;

use anyhow::Context as _;
use nix::unistd::{Gid, Group, Uid, User, getgrouplist};

/// A system user with its primary and supplementary groups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UserAccount {
    pub(crate) uid: Uid,
    pub(crate) gid: Gid,
    /// The supplementary groups that the system lists for the user.
    pub(crate) groups: Vec<Gid>,
}

impl UserAccount {
    /// Returns the default account in containers, `1000:1000`, which Joyride also uses.
    pub(crate) fn container_default() -> Self {
        Self {
            uid: Uid::from_raw(DEFAULT_ID),
            gid: Gid::from_raw(DEFAULT_ID),
            groups: Vec::new(),
        }
    }

    /// Parses `USER[:GROUP]`, each a name or a number. The group defaults to the user's primary
    /// group, or to the UID if the system does not know the user.
    pub(crate) fn parse(text: &str) -> anyhow::Result<Self> {
        let (user, group) = match text.split_once(':') {
            Some((user, group)) => (user, Some(group)),
            None => (text, None),
        };
        let (uid, known) = match user.parse() {
            Ok(number) => {
                let uid = Uid::from_raw(number);
                // A numeric ID is valid even without a user database.
                (uid, User::from_uid(uid).ok().flatten())
            }
            Err(_) => {
                let known = User::from_name(user)
                    .ok()
                    .flatten()
                    .context("there is no such user")?;
                (known.uid, Some(known))
            }
        };
        let gid = match (group, &known) {
            (Some(group), _) => parse_group(group)?,
            (None, Some(known)) => known.gid,
            (None, None) => Gid::from_raw(uid.as_raw()),
        };
        let groups = known.map_or_else(Vec::new, |known| groups_of(&known));
        Ok(Self { uid, gid, groups })
    }
}

/// Parses a group name or number.
fn parse_group(text: &str) -> anyhow::Result<Gid> {
    if let Ok(number) = text.parse() {
        return Ok(Gid::from_raw(number));
    }
    let group = Group::from_name(text).ok().flatten();
    Ok(group.context("there is no such group")?.gid)
}

/// Returns the groups that the system lists for a user.
fn groups_of(user: &User) -> Vec<Gid> {
    CString::new(user.name.as_str())
        .ok()
        .and_then(|name| getgrouplist(&name, user.gid).ok())
        .unwrap_or_default()
}

/// The UID and GID of the default account in containers.
const DEFAULT_ID: u32 = 1000;

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_ids(text: &str) -> anyhow::Result<(u32, u32)> {
        let account = UserAccount::parse(text)?;
        Ok((account.uid.as_raw(), account.gid.as_raw()))
    }

    #[test]
    fn users_and_groups_are_names_or_numbers() -> anyhow::Result<()> {
        for (text, expected) in [
            ("54321", (54321, 54321)),
            ("54321:7", (54321, 7)),
            ("0", (0, 0)),
            ("root", (0, 0)),
            ("root:54321", (0, 54321)),
            ("54321:root", (54321, 0)),
        ] {
            assert_eq!(parse_ids(text)?, expected, "{text}");
        }
        Ok(())
    }

    #[test]
    fn an_unknown_user_or_group_is_an_error() {
        for text in [
            "",
            ":",
            "nobody-of-that-name",
            "1000:no-such-group",
            "1000:",
            "-1",
        ] {
            assert!(parse_ids(text).is_err(), "{text}");
        }
    }
}
