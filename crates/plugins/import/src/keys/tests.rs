//! Changes each key of both programs in turn, and expects that the import's result changes too.
//!
//! A line of the two lists is `KEY | DEFAULT | ANOTHER VALUE`, with the values in JSON. Further fields
//! `KEY = VALUE` set what the key depends on.

use serde_json::Value;

use super::*;
use crate::draft::SetupDraft;
use crate::{ImportedSetup, adguard_home, pi_hole};

#[test]
fn every_key_of_pi_hole_is_imported_noted_or_irrelevant() {
    check_keys(
        include_str!("pi-hole.txt"),
        &pi_hole::keys::KEYS,
        import_pi_hole,
    );
}

#[test]
fn every_key_of_adguard_home_is_imported_noted_or_irrelevant() {
    check_keys(
        include_str!("adguard-home.txt"),
        &adguard_home::keys::KEYS,
        import_adguard_home,
    );
}

#[test]
fn an_unknown_key_is_named_without_its_value() {
    for import in [import_pi_hole, import_adguard_home] {
        let config =
            serde_json::json!({"dns": {"later": {"secret": "hunter2"}}, "schema_version": 34});
        let notes = import(&config).notes.join("\n");
        assert!(
            notes.contains("dns.later.secret") && !notes.contains("hunter2"),
            "{notes}"
        );
    }
}

/// A line of one of the lists.
struct KeyCase<'a> {
    key: &'a str,
    default: &'a str,
    changed: &'a str,
    /// The keys and values without which the change would have no effect.
    conditions: Vec<(&'a str, &'a str)>,
}

impl<'a> KeyCase<'a> {
    fn parse(line: &'a str) -> Self {
        let mut fields = line.split(" | ");
        let [key, default, changed] = std::array::from_fn(|_| fields.next().expect(line));
        let conditions = fields
            .map(|field| field.split_once(" = ").expect(line))
            .collect();
        Self {
            key,
            default,
            changed,
            conditions,
        }
    }
}

fn import_pi_hole(config: &Value) -> ImportedSetup {
    let mut draft = SetupDraft::default();
    let files = "address=/apps.example.org/192.0.2.30";
    pi_hole::config::import(&toml::to_string(config).unwrap(), "", files, &mut draft).unwrap();
    draft.finish()
}

fn import_adguard_home(config: &Value) -> ImportedSetup {
    let text: String = config
        .as_object()
        .unwrap()
        .iter()
        .map(|(key, value)| format!("{key}: {value}\n"))
        .collect();
    adguard_home::import(text.as_bytes()).unwrap().finish()
}

fn check_keys(list: &str, table: &KeyTable, import: fn(&Value) -> ImportedSetup) {
    let cases: Vec<_> = list
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
        .map(KeyCase::parse)
        .collect();
    let mut defaults = Value::Null;
    for case in &cases {
        set(&mut defaults, case.key, case.default);
    }
    let notes = import(&defaults).notes;
    assert!(
        notes.len() <= 3 && !notes.concat().contains(UNKNOWN_KEY),
        "the defaults get {notes:#?}"
    );

    let index = table.index();
    let mut faults = Vec::new();
    for case in &cases {
        let key = case.key;
        let mut config = defaults.clone();
        for (other, value) in &case.conditions {
            set(&mut config, other, value);
        }
        let before = import(&config);
        set(&mut config, key, case.changed);
        let after = import(&config);
        if after.notes.concat().contains(UNKNOWN_KEY) {
            faults.push(format!("{key} is unknown"));
        } else if (before == after) != index.is_irrelevant(key) {
            faults.push(format!(
                "{key} must change the result exactly if it is not marked as irrelevant"
            ));
        }
    }
    assert!(faults.is_empty(), "{faults:#?}");
}

/// Sets a key to a value in JSON. `[]` stands for the only item of a list.
fn set(config: &mut Value, key: &str, value: &str) {
    let place = key
        .split('.')
        .fold(config, |parent, part| match part.strip_suffix("[]") {
            Some(name) => {
                if parent[name].is_null() {
                    parent[name] = Value::Array(vec![Value::Null]);
                }
                &mut parent[name][0]
            }
            None => &mut parent[part],
        });
    *place = serde_json::from_str(value).unwrap_or_else(|error| panic!("{key}: {error}"));
}
