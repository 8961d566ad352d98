//! The state directory, and the run-time settings that are stored in it.
//!
//! - [`StateDirectory`] is where the server keeps files between runs.
//! - [`Database`] is a transactional file there.
//! - [`FileReplacement`] replaces a whole file atomically.
//! - [`RecoveryFile`] holds a small value with a checksum, and [`set_aside`] keeps a damaged file.
//! - [`SharedSettings`] is a small last-writer-wins map that is stored there. It holds what a
//!   household changes at run time, and a cluster copies it to all members.
//! - [`MemberRequests`] sends a request to the other members of a cluster.
//!
//! The handles belong to the process and outlive reloads. Creating them opens no file and starts no
//! task. The crate does no networking: the cluster carries the entries and the requests.

#![forbid(unsafe_code)]

mod backups;
mod damage;
mod database;
mod directory;
mod edits;
mod entry;
mod error;
mod estimates;
mod location;
mod merge;
mod notice;
mod ownership;
mod recovery_file;
mod replacement;
mod requests;
mod settings;
mod settings_file;
mod snapshot;
mod store;

pub use self::damage::{is_set_aside, set_aside, set_aside_copy};
pub use self::database::{Database, DatabaseError, DatabaseFormat};
pub use self::directory::{
    STATE_DIRECTORY_UNUSABLE, StateDirectory, UNSTORED_NOTE, UnusableDirectory,
};
pub use self::edits::SettingEdits;
pub use self::entry::{MAX_KEY_BYTES, MAX_LIFETIME, MAX_VALUE_BYTES, SettingRecord};
pub use self::error::SettingsError;
pub use self::location::directories_of_other_ports;
pub use self::merge::{LostChange, MergeOutcome, SettingsPolicy};
pub use self::notice::StoredNotice;
pub use self::recovery_file::{RECOVERY_DIRECTORY, RecoveryFile};
pub use self::replacement::{FileReplacement, write_private_file};
pub use self::requests::{
    MAX_REPLY_BYTES, MAX_REQUEST_BYTES, MEMBER_REPLY_TIMEOUT, MemberFailure, MemberFailureReason,
    MemberIdentity, MemberReplies, MemberReply, MemberRequest, MemberRequests, MemberRole,
    MemberTransport,
};
pub use self::settings::{SettingChange, SharedSettings};
pub use self::snapshot::{ActiveSetting, MAX_SETTINGS, SettingsChecksums, SettingsSnapshot};
