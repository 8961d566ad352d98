//! What the custom records put into the record table, and what they suggest about the household's domain.

use std::collections::{BTreeMap, BTreeSet};

use portolan_household::Household;
use portolan_namespace::SensitiveNameKind;
use portolan_proto::{Name, Rdata};
use portolan_table::RecordRow;

/// Returns the domain that has the most custom records directly below it.
pub fn usual_domain(household: &Household) -> Option<Name> {
    let mut domains: BTreeMap<Name, BTreeSet<&Name>> = BTreeMap::new();
    for records in household
        .records()
        .iter()
        .filter(|records| !records.is_public())
    {
        if let Some(domain) = records.name.parent().filter(|parent| !parent.is_root()) {
            domains.entry(domain).or_default().insert(&records.name);
        }
    }
    // A single name, or one directly below a public suffix, overrides a site rather than naming a device.
    let is_private = |domain: &Name| {
        domain
            .wildcard_child()
            .is_some_and(|child| SensitiveNameKind::classify(&child).is_none())
    };
    domains
        .into_iter()
        .filter(|(domain, names)| names.len() > 1 && is_private(domain))
        .max_by_key(|(_, names)| names.len())
        .map(|(domain, _)| domain)
}

/// Returns the rows for the record table, with a PTR record for each address. A name without a dot gets
/// none if a full name has the same address.
pub(crate) fn rows(household: &Household) -> Vec<RecordRow> {
    let is_full_name = |name: &Name| name.label_count() > 1 && !name.is_wildcard();
    let with_full_name: BTreeSet<_> = household
        .records()
        .iter()
        .filter(|records| is_full_name(&records.name))
        .flat_map(|records| records.addresses())
        .collect();
    let mut rows = Vec::new();
    for records in household.records() {
        let name = &records.name;
        let ttl = records.ttl;
        let values = records
            .values
            .iter()
            .map(|value| (name.clone(), value.clone()));
        let pointers = records
            .addresses()
            .filter(|address| !name.is_wildcard() && !address.is_unspecified())
            .filter(|address| is_full_name(name) || !with_full_name.contains(address))
            .map(|address| (Name::reverse(address), Rdata::Ptr(name.clone())));
        rows.extend(
            values
                .chain(pointers)
                .map(|(owner, rdata)| RecordRow::new(owner, rdata, ttl)),
        );
    }
    rows
}

#[cfg(test)]
mod tests {
    use portolan_runtime::clock::now;
    use portolan_state::{SettingsError, SharedSettings, StateDirectory};

    use super::*;

    #[tokio::test]
    async fn each_address_of_a_host_gets_a_ptr_record() {
        let settings = SharedSettings::new(StateDirectory::new(None));
        settings.open().await;
        let update = settings.update("root", |_, edits| {
            for (key, value) in [
                ("*.nas.test. AAAA", "2001:db8::9"),
                ("later.test. TXT", "unknown"),
                ("nas. A", "192.0.2.9"),
                ("nas.test. A", "192.0.2.9"),
                ("tv. A", "192.0.2.8"),
                ("www.test. CNAME", "nas.test."),
            ] {
                let value = format!(r#"{{"ttl":60,"values":["{value}"],"time":1800000000}}"#);
                edits.set(format!("record/{key}"), value, None);
            }
            Ok::<_, SettingsError>(())
        });
        update.await.unwrap();
        let records = rows(&Household::of(&settings.snapshot(), now()));
        let rows = records
            .iter()
            .map(|row| format!("{} {}", row.owner, row.rdata.rtype()));
        let expected = [
            "*.nas.test. AAAA",
            "nas. A",
            "nas.test. A",
            "9.2.0.192.in-addr.arpa. PTR",
            "tv. A",
            "8.2.0.192.in-addr.arpa. PTR",
            "www.test. CNAME",
        ];
        assert_eq!(Vec::from_iter(rows), expected);
    }
}
