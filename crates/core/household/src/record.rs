//! The form of custom records in the shared settings.
//!
//! The key `record/NAME TYPE` has a [`StoredRrset`] in JSON. Other keys and values below `record/`
//! are ignored, because a member of a later release may have written them.

mod backup;

use std::collections::{BTreeMap, BTreeSet};
use std::iter::successors;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Instant;

use portolan_corefile::values::MAX_TTL;
use portolan_namespace::SensitiveNameKind;
use portolan_proto::{Name, Rdata, Rtype};
use portolan_state::{ActiveSetting, SettingEdits, SettingsSnapshot};
use portolan_table::RecordRow;
use serde::{Deserialize, Serialize};

/// The custom records of one name and type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CustomRrset {
    /// The owner name, which may be a wildcard.
    pub name: Name,
    /// The type: A, AAAA or CNAME.
    pub rtype: Rtype,
    /// The TTL in seconds.
    pub ttl: u32,
    /// The values. Storing an RRset without any deletes it.
    pub values: Vec<Rdata>,
    /// The Unix time of the last change, in seconds.
    pub time: u64,
    /// The author of the last change.
    pub author: String,
}

/// The reason why custom records cannot be stored. Its text includes the fix.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CustomRecordError {
    /// The name is the root, or is not a host name.
    #[error("a custom record needs a host name such as nas.home.arpa or *.nas.home.arpa")]
    InvalidName,
    /// A CNAME record would not be the only record of its name (RFC 1034 §3.6.2).
    #[error(
        "a name with a CNAME record can have no other record: give one value, and delete any other records first"
    )]
    AliasConflict,
    /// The value of a CNAME record is an address.
    #[error("an alias needs a name as its value: for an address, use the type A")]
    AliasToAddress,
    /// A CNAME record would lead back to its own name.
    #[error("the alias leads back to itself: give another name as its value")]
    AliasLoop,
    /// The RRset has too many values.
    #[error(
        "a name may have at most {MAX_VALUES} custom records of one type: use dynupdate for more"
    )]
    TooManyValues,
    /// The settings have too many records.
    #[error("the limit of {MAX_RECORDS} custom records is reached: delete some, or use dynupdate")]
    TooManyRecords,
}

#[derive(Serialize, Deserialize)]
struct StoredRrset {
    ttl: u32,
    values: Vec<String>,
    #[serde(default)]
    time: u64,
}

const PREFIX: &str = "record/";

const MAX_RECORDS: usize = 10_000;

/// The maximum number of values in an RRset, all of which must fit into one setting.
const MAX_VALUES: usize = 16;

/// The number of aliases that are followed to find a loop.
const MAX_CHAIN: usize = 32;

impl CustomRrset {
    /// The types that custom records can have.
    pub const TYPES: [Rtype; 3] = [Rtype::A, Rtype::AAAA, Rtype::CNAME];

    /// Returns the stored records of a name and type.
    pub fn find(
        settings: &SettingsSnapshot,
        name: &Name,
        rtype: Rtype,
        now: Instant,
    ) -> Option<Self> {
        Self::parse(&settings.get(&key(name, rtype), now)?)
    }

    /// Adds the change that replaces the stored records of this name and type with these.
    ///
    /// # Errors
    ///
    /// See [`CustomRecordError`].
    pub fn store(
        &self,
        settings: &SettingsSnapshot,
        edits: &mut SettingEdits,
        now: Instant,
    ) -> Result<(), CustomRecordError> {
        let key = key(&self.name, self.rtype);
        if self.values.is_empty() {
            edits.delete(key);
            return Ok(());
        }
        self.validate(settings, now)?;
        let values = self.values.iter().map(|value| match value {
            Rdata::A(address) => address.to_string(),
            Rdata::Aaaa(address) => address.to_string(),
            Rdata::Cname(name) | Rdata::Ptr(name) => name.to_string(),
        });
        let stored = StoredRrset {
            ttl: self.ttl,
            values: values.collect(),
            time: self.time,
        };
        edits.set_json(key, &stored);
        Ok(())
    }

    fn validate(&self, settings: &SettingsSnapshot, now: Instant) -> Result<(), CustomRecordError> {
        let is_host_name = |name: &Name| Name::from_host(&name.to_string()).as_ref() == Ok(name);
        let target = self.values.iter().find_map(|value| match value {
            Rdata::Cname(target) => Some(target),
            _ => None,
        });
        if self.name.is_root() || !is_host_name(&self.name) || !target.is_none_or(is_host_name) {
            return Err(CustomRecordError::InvalidName);
        }
        let (mut total, mut types) = (self.values.len(), BTreeSet::from([self.rtype]));
        for other in all(settings, now) {
            if other.name == self.name {
                types.insert(other.rtype);
            }
            if other.name != self.name || other.rtype != self.rtype {
                total += other.values.len();
            }
        }
        let next = |name: &Name| match Self::find(settings, name, Rtype::CNAME, now)?
            .values
            .pop()?
        {
            Rdata::Cname(target) => Some(target),
            _ => None,
        };
        if types.contains(&Rtype::CNAME) && (types.len() > 1 || self.values.len() > 1) {
            Err(CustomRecordError::AliasConflict)
        } else if target.is_some_and(|it| {
            it.to_string()
                .trim_end_matches('.')
                .parse::<Ipv4Addr>()
                .is_ok()
        }) {
            Err(CustomRecordError::AliasToAddress)
        } else if successors(target.cloned(), next)
            .take(MAX_CHAIN)
            .any(|it| it == self.name)
        {
            Err(CustomRecordError::AliasLoop)
        } else if self.values.len() > MAX_VALUES {
            Err(CustomRecordError::TooManyValues)
        } else if total > MAX_RECORDS {
            Err(CustomRecordError::TooManyRecords)
        } else {
            Ok(())
        }
    }

    fn parse(setting: &ActiveSetting<'_>) -> Option<Self> {
        let (name, rtype) = setting.key.strip_prefix(PREFIX)?.split_once(' ')?;
        let rtype: Rtype = rtype.parse().ok()?;
        let stored: StoredRrset = serde_json::from_str(setting.value).ok()?;
        let values = stored.values.iter().map(|text| match rtype {
            Rtype::A => text.parse().ok().map(Rdata::A),
            Rtype::AAAA => text.parse().ok().map(Rdata::Aaaa),
            Rtype::CNAME => Name::from_host(text).ok().map(Rdata::Cname),
            _ => None,
        });
        Some(Self {
            name: Name::from_host(name).ok()?,
            rtype,
            ttl: stored.ttl.min(MAX_TTL),
            values: values.collect::<Option<_>>()?,
            time: stored.time,
            author: setting.author.to_owned(),
        })
    }
}

/// Returns the domain that has the most custom records directly below it.
pub fn usual_domain(settings: &SettingsSnapshot, now: Instant) -> Option<Name> {
    let keys = settings
        .below(PREFIX, now)
        .filter_map(|(key, _)| key.split_once(' '));
    let mut labels: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (label, domain) in keys.filter_map(|(name, _)| name.split_once('.')) {
        labels.entry(domain).or_default().insert(label);
    }
    // A single name, or one directly below a public suffix, overrides a site rather than naming a device.
    let candidates = labels
        .into_iter()
        .filter(|(_, labels)| labels.len() > 1)
        .filter_map(|(domain, labels)| {
            let domain = Name::from_host(domain).ok()?;
            SensitiveNameKind::classify(&domain.wildcard_child()?)
                .is_none()
                .then_some((labels.len(), domain))
        });
    candidates.max().map(|(_, domain)| domain)
}

/// Returns the rows for the record table, with a PTR record for each address.
pub fn rows(settings: &SettingsSnapshot, now: Instant) -> Vec<RecordRow> {
    let sets: Vec<CustomRrset> = all(settings, now).collect();
    let addressed = sets.iter().filter(|set| set.rtype != Rtype::CNAME);
    let addressed: BTreeSet<&Name> = addressed.map(|set| &set.name).collect();
    // Two members may have given one name an alias and an address at the same time.
    let is_valid = |set: &&CustomRrset| set.rtype != Rtype::CNAME || !addressed.contains(&set.name);
    let mut rows = Vec::new();
    for set in sets.iter().filter(is_valid) {
        let ttl = set.ttl;
        let mut add = |owner, rdata| rows.push(RecordRow { owner, rdata, ttl });
        for value in &set.values {
            add(set.name.clone(), value.clone());
            let address = match value {
                Rdata::A(address) => IpAddr::from(*address),
                Rdata::Aaaa(address) => IpAddr::from(*address),
                Rdata::Cname(_) | Rdata::Ptr(_) => continue,
            };
            if !set.name.is_wildcard() && !address.is_unspecified() {
                add(Name::reverse(address), Rdata::Ptr(set.name.clone()));
            }
        }
    }
    rows
}

fn all(settings: &SettingsSnapshot, now: Instant) -> impl Iterator<Item = CustomRrset> {
    let settings = settings.below(PREFIX, now);
    settings.filter_map(|(_, setting)| CustomRrset::parse(&setting))
}

fn key(name: &Name, rtype: Rtype) -> String {
    format!("{PREFIX}{name} {rtype}")
}

#[cfg(test)]
mod tests {
    use portolan_runtime::clock::now;
    use portolan_state::{SettingsError, SharedSettings, StateDirectory};

    use super::*;

    async fn settings_with(entries: &[(String, String)]) -> SharedSettings {
        let settings = SharedSettings::new(StateDirectory::new(None));
        settings.open().await;
        let update = settings.update("root", |_, edits| {
            for (key, value) in entries {
                edits.set(key.clone(), value, None);
            }
            Ok::<_, SettingsError>(())
        });
        update.await.unwrap();
        settings
    }

    fn entry(key: &str, value: &str) -> (String, String) {
        let value = format!(r#"{{"ttl":60,"values":["{value}"],"time":1800000000}}"#);
        (format!("record/{key}"), value)
    }

    #[tokio::test]
    async fn the_stored_form_gives_rows_and_an_address_wins_over_a_concurrent_alias() {
        let entries = [
            entry("*.nas.test. AAAA", "2001:db8::9"),
            entry("later.test. TXT", "unknown"),
            entry("nas.test. A", "192.0.2.9"),
            entry("nas.test. CNAME", "other.test."),
            entry("www.test. CNAME", "nas.test."),
        ];
        let rows = rows(&settings_with(&entries).await.snapshot(), now());
        let rows = rows
            .iter()
            .map(|row| format!("{} {}", row.owner, row.rdata.rtype()));
        let expected = [
            "*.nas.test. AAAA",
            "nas.test. A",
            "9.2.0.192.in-addr.arpa. PTR",
            "www.test. CNAME",
        ];
        assert_eq!(Vec::from_iter(rows), expected);
    }

    #[tokio::test]
    async fn records_that_break_a_rule_or_a_limit_are_refused() {
        let entries = (0..MAX_RECORDS).map(|n| entry(&format!("{n}.test. A"), "192.0.2.9"));
        let settings = settings_with(&Vec::from_iter(entries)).await.snapshot();
        let alias = |target: &str| vec![Rdata::Cname(target.parse().unwrap())];
        let addresses = |count| Vec::from_iter((0..count).map(|n| Rdata::A([192, 0, 2, n].into())));
        for (name, values, expected) in [
            ("1.test", addresses(1), Ok(())),
            (
                "1.test",
                addresses(17),
                Err(CustomRecordError::TooManyValues),
            ),
            (
                "1.test",
                alias("a.test"),
                Err(CustomRecordError::AliasConflict),
            ),
            ("a.test", alias("a.test"), Err(CustomRecordError::AliasLoop)),
            (
                "a.test",
                addresses(1),
                Err(CustomRecordError::TooManyRecords),
            ),
            (".", addresses(1), Err(CustomRecordError::InvalidName)),
        ] {
            let set = CustomRrset {
                name: name.parse().unwrap(),
                rtype: values[0].rtype(),
                ttl: 60,
                values,
                time: 0,
                author: String::new(),
            };
            assert_eq!(set.validate(&settings, now()), expected, "{name}");
        }
    }
}
