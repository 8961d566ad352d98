//! The format of a backup file.

use std::time::SystemTime;

use portolan_admin::error::{RequestError, failure};
use portolan_household::{Setting, SettingKind};
use portolan_memory::{NotEnoughMemory, ensure_room};
use portolan_state::MAX_SETTINGS;
use portolan_text::{DecodeError, to_utf8};
use schemars::JsonSchema;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};

/// A backup of the settings, except for the password, and of the dynamic zones.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Backup {
    /// Always `portolan-backup`.
    format: String,
    /// The version of the format, which is 1.
    version: u64,
    /// The time at which a server made the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created: Option<String>,
    /// The settings, ordered by key.
    pub settings: Vec<BackupSetting>,
    /// The dynamic zones. A restore leaves all others alone.
    pub zones: Vec<BackupZone>,
}

/// One setting in a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BackupSetting {
    /// The kind and the name, such as `block/rule/ads.example.org.`.
    pub key: String,
    /// The value, which for some kinds is JSON.
    pub value: String,
    /// The time at which a temporary setting, such as a pause, ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ends: Option<String>,
}

/// The dynamic records of one zone in a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BackupZone {
    /// The name of the zone.
    pub name: String,
    /// The store, if the server has several for this zone, as it may with views.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store: Option<String>,
    /// The stored serial.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub serial: Option<u32>,
    /// The number to which a transferred zone adds the clock to get its serial.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub serial_base: Option<u32>,
    /// The serial that secondaries were given, if it was ahead of the one that follows from the clock.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub served_serial: Option<u32>,
    /// The records, each as `NAME TTL IN TYPE VALUE` in the syntax of zone files.
    pub records: Vec<String>,
}

/// The reason why a file cannot be read as a backup.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The file is something else.
    #[error(
        "the file is not a backup: choose one that portolan backup wrote, a Teleporter archive of Pi-hole, or AdGuardHome.yaml"
    )]
    Foreign,
    /// The file is empty or ends too early.
    #[error("the file is empty or truncated: copy it again, or use another backup")]
    Truncated,
    /// The file has a mistake in its syntax or its fields.
    #[error("the backup is damaged ({0}): correct it, or use another backup")]
    Damaged(String),
    /// A later release wrote the file.
    #[error(
        "the backup has format version {0}, and this release reads only version {VERSION}: upgrade Portolan"
    )]
    UnknownVersion(u64),
    /// The file exceeds [`MAX_FILE_BYTES`].
    #[error("the file exceeds the limit of {} MiB for a backup", MAX_FILE_BYTES >> 20)]
    TooLarge,
    /// The file has more than this number of the named entries.
    #[error("the file exceeds the limit of {0} {1} for a backup")]
    TooMany(usize, &'static str),
    /// The entries of the file do not fit into the memory limit.
    #[error(transparent)]
    Memory(#[from] NotEnoughMemory),
}

/// The fields that all versions have.
#[derive(Deserialize)]
struct Header {
    format: String,
    version: u64,
}

/// The lengths of the lists in a file. Their ignored items take no memory.
#[derive(Deserialize)]
struct Outline<Zone> {
    settings: Vec<IgnoredAny>,
    zones: Vec<Zone>,
}

#[derive(Deserialize)]
struct ZoneOutline {
    records: Vec<IgnoredAny>,
}

/// The maximum size of a file that can be restored.
pub const MAX_FILE_BYTES: usize = 32 << 20;

const MAX_ZONES: usize = 10_000;

const MAX_RECORDS: usize = 500_000;

/// The memory of a setting or a record that has been read, without its text.
const ENTRY_BYTES: usize = 100;

const FORMAT: &str = "portolan-backup";

const VERSION: u64 = 1;

impl Backup {
    /// Creates a backup without zones. Of several settings with one key, the last counts.
    pub fn from_settings(settings: &[Setting]) -> Self {
        let by_key: std::collections::BTreeMap<_, _> = settings
            .iter()
            .map(|setting| (setting.key(), setting.encode()))
            .collect();
        Self {
            format: FORMAT.to_owned(),
            version: VERSION,
            created: None,
            settings: by_key
                .into_iter()
                .map(|(key, value)| BackupSetting {
                    key,
                    value,
                    ends: None,
                })
                .collect(),
            zones: Vec::new(),
        }
    }

    /// Reads a file, without checking the meaning of its settings and records.
    ///
    /// # Errors
    ///
    /// See [`BackupError`].
    pub fn from_json(file: &[u8]) -> Result<Self, BackupError> {
        let file = &*to_utf8(file).map_err(|error| match error {
            DecodeError::NotText => BackupError::Foreign,
            DecodeError::Memory(error) => error.into(),
        })?;
        let entries = Self::check_outline(file)?;
        ensure_room(file.len() + entries * ENTRY_BYTES)?;
        let mut backup: Self = parse(file)?;
        backup.settings.sort_unstable_by(|a, b| a.key.cmp(&b.key));
        Ok(backup)
    }

    /// Returns the time at which a server made the backup, if the file says so.
    pub fn created_at(&self) -> Option<SystemTime> {
        parse_time(self.created.as_deref()?)
    }

    /// Returns the approximate size of the file.
    pub(crate) fn text_bytes(&self) -> usize {
        let settings = self
            .settings
            .iter()
            .map(|setting| setting.key.len() + setting.value.len() + 50);
        let records = self.zones.iter().flat_map(|zone| &zone.records);
        settings
            .chain(records.map(|record| record.len() + 12))
            .sum()
    }

    /// Returns whether there is no setting and no record.
    pub fn is_empty(&self) -> bool {
        self.settings.is_empty() && self.zones.iter().all(|zone| zone.records.is_empty())
    }

    /// Returns the content of the file.
    pub fn to_json(&self) -> String {
        // Serializing strings and numbers cannot fail.
        serde_json::to_string_pretty(self).unwrap_or_default() + "\n"
    }

    /// Iterates over the kinds of its settings, once for each setting.
    pub fn setting_kinds(&self) -> impl Iterator<Item = SettingKind> {
        self.settings
            .iter()
            .filter_map(|setting| Some(SettingKind::of(&setting.key)?.0))
    }

    /// Checks the format, the version and the limits of a file, without loading its entries. Returns
    /// the number of settings and records.
    pub(crate) fn check_outline(file: &[u8]) -> Result<usize, BackupError> {
        if file.len() > MAX_FILE_BYTES {
            return Err(BackupError::TooLarge);
        }
        let has_marker = || {
            let mut start = file.windows(FORMAT.len()).take(256);
            file.trim_ascii_start().starts_with(b"{") && start.any(|it| it == FORMAT.as_bytes())
        };
        match parse::<Header>(file) {
            Ok(header) if header.format != FORMAT => return Err(BackupError::Foreign),
            Ok(Header {
                version: VERSION, ..
            }) => {}
            Ok(header) => return Err(BackupError::UnknownVersion(header.version)),
            Err(BackupError::Damaged(_)) if !has_marker() => return Err(BackupError::Foreign),
            Err(error) => return Err(error),
        }
        let check = |count: usize, limit, plural| {
            if count > limit {
                Err(BackupError::TooMany(limit, plural))
            } else {
                Ok(())
            }
        };
        let outline: Outline<IgnoredAny> = parse(file)?;
        check(outline.settings.len(), MAX_SETTINGS, "settings")?;
        check(outline.zones.len(), MAX_ZONES, "zones")?;
        let zones = parse::<Outline<ZoneOutline>>(file)?.zones;
        let records = zones.iter().map(|zone| zone.records.len()).sum();
        check(records, MAX_RECORDS, "dynamic records")?;
        Ok(outline.settings.len() + records)
    }
}

/// Parses a time in the format of RFC 3339, with any offset from UTC.
pub(crate) fn parse_time(text: &str) -> Option<SystemTime> {
    text.parse::<jiff::Timestamp>().ok()?.try_into().ok()
}

fn parse<T: DeserializeOwned>(file: &[u8]) -> Result<T, BackupError> {
    serde_json::from_slice(file).map_err(|error| {
        if error.is_eof() {
            return BackupError::Truncated;
        }
        // The message may quote a value of any length.
        BackupError::Damaged(error.to_string().chars().take(200).collect())
    })
}

/// Returns the error for an entry of a backup that cannot be restored.
pub fn invalid_entry(entry: &str, cause: impl AsRef<str>) -> RequestError {
    let entry: String = entry.chars().take(200).collect();
    let cause = cause.as_ref();
    failure(
        400,
        format!("cannot restore {entry:?}: {cause}. Correct the entry in the file, or remove it"),
    )
}

impl From<BackupError> for RequestError {
    fn from(error: BackupError) -> Self {
        match error {
            BackupError::TooLarge => failure(413, error),
            BackupError::Memory(error) => error.into(),
            _ => failure(400, error),
        }
    }
}
