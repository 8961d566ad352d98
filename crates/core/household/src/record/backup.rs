//! Checks the custom records of a backup. Keys are given without their prefix.

use std::collections::BTreeMap;
use std::iter::successors;

use portolan_proto::{Name, Rdata, Rtype};
use portolan_runtime::clock::now;
use portolan_state::{ActiveSetting, SettingsSnapshot};

use super::{CustomRecordError, CustomRrset, MAX_CHAIN, MAX_RECORDS, PREFIX, key};

impl CustomRrset {
    /// Checks one setting.
    ///
    /// # Errors
    ///
    /// Describes why the server would not have stored it.
    pub fn check_setting(name_and_type: &str, value: &str) -> Result<(), String> {
        let set = parse(name_and_type, value).filter(|set| !set.values.is_empty());
        let set = set.ok_or(
            r#"expected an A, AAAA or CNAME record such as {"ttl":300,"values":["192.0.2.9"]}"#,
        )?;
        let expected = key(&set.name, set.rtype);
        if expected.strip_prefix(PREFIX) != Some(name_and_type) {
            return Err(format!("the key must be written as {expected:?}"));
        }
        set.validate(&SettingsSnapshot::default(), now())
            .map_err(|error| error.to_string())
    }

    /// Returns a note for each alias that conflicts with other records. Concurrent changes on two
    /// members can lead to that, so it does not prevent a restore.
    ///
    /// # Errors
    ///
    /// Fails if there are too many records.
    pub fn check_together<'a>(
        settings: impl Iterator<Item = (&'a str, &'a str)>,
    ) -> Result<Vec<String>, CustomRecordError> {
        let sets = Vec::from_iter(settings.filter_map(|(key, value)| parse(key, value)));
        if sets.iter().map(|set| set.values.len()).sum::<usize>() > MAX_RECORDS {
            return Err(CustomRecordError::TooManyRecords);
        }
        let aliases = sets.iter().filter_map(|set| match set.values.first()? {
            Rdata::Cname(target) => Some((&set.name, target)),
            _ => None,
        });
        let aliases: BTreeMap<&Name, &Name> = aliases.collect();
        let notes = sets.iter().filter_map(|Self { name, rtype, .. }| {
            let chain = successors(Some(aliases.get(name)?), |it| aliases.get(**it));
            match *rtype {
                Rtype::CNAME => {
                    let is_loop = chain.take(MAX_CHAIN).any(|it| *it == name);
                    is_loop.then(|| {
                        format!("The alias {name} leads back to itself. Give it another value.")
                    })
                }
                _ => Some(format!(
                    "The alias {name} has no effect beside its {rtype} record. Delete one of them."
                )),
            }
        });
        Ok(notes.collect())
    }
}

fn parse(name_and_type: &str, value: &str) -> Option<CustomRrset> {
    CustomRrset::parse(&ActiveSetting {
        key: &format!("{PREFIX}{name_and_type}"),
        value,
        author: "",
        member: "",
        expires: None,
    })
}
