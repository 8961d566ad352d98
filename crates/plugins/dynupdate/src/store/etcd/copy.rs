//! Decodes the keys of a zone as the mirror delivers them, and holds them until the writer takes
//! them.

use std::collections::BTreeMap;
use std::sync::Arc;

use portolan_etcd_client::{
    EtcdError, KeyChange, KeyValue, MirrorConsumer, MirrorHandle, MirrorStatus,
};
use portolan_problems::ProblemReporter;
use portolan_proto::Name;
use tokio::sync::watch;

use super::layout::{ZoneHead, ZoneKeys};
use crate::problems;
use crate::records::{ZoneChange, ZoneRecords};
use crate::store::StoredContent;
use crate::store::format::decode_rrsets;

/// The state of a zone in etcd at one revision, with the records that the writer has not taken.
#[derive(Debug, Default)]
pub(super) struct ZoneCopy {
    /// The revision of the copy, or 0 before the first load.
    pub(super) revision: i64,
    /// The revision at which the head was last written, or 0 if there is no head.
    pub(super) head_revision: i64,
    /// The error that currently keeps the mirror from updating the copy.
    pub(super) mirror_error: Option<EtcdError>,
    /// The head, unless it is missing or invalid.
    pub(super) head: Option<ZoneHead>,
    /// All records, from a full read until the writer takes them together with a head.
    whole: Option<ZoneRecords>,
    /// The changes since the writer last took any.
    changes: ZoneChange,
    pub(super) has_unseen_changes: bool,
    is_incomplete: bool,
    /// The keys of names that cannot be decoded, with the reasons.
    invalid: BTreeMap<Vec<u8>, String>,
}

/// The head on which the writer's records are based.
#[derive(Clone, Debug, Default)]
pub(super) struct SeenHead {
    /// The head, unless it is missing or invalid.
    pub(super) head: Option<ZoneHead>,
    /// The revision at which the head was written, or 0 if there is none.
    pub(super) revision: i64,
}

/// The consumer through which the mirror writes a copy.
pub(super) struct CopyWriter {
    keys: ZoneKeys,
    copy: watch::Sender<ZoneCopy>,
    /// The copy that is being read.
    loading: ZoneCopy,
    mirror: MirrorHandle,
    /// Whether changes are ignored until the mirror has read all keys again.
    awaits_reload: bool,
    problems: ProblemReporter,
}

impl ZoneCopy {
    fn empty(keys: &ZoneKeys) -> Self {
        Self {
            whole: Some(ZoneRecords::new(keys.apex.clone())),
            has_unseen_changes: true,
            ..Self::default()
        }
    }

    /// Returns the news since the last call, with the head that they lead to.
    pub(super) fn take(&mut self, keys: &ZoneKeys) -> Option<(StoredContent, SeenHead)> {
        if !std::mem::take(&mut self.has_unseen_changes) {
            return None;
        }
        let whole = match self.head {
            Some(_) => self.whole.take(),
            // The names of a seed appear together with its head.
            None if self.is_incomplete => Some(ZoneRecords::new(keys.apex.clone())),
            None => self.whole.clone(),
        };
        let content = match whole {
            Some(records) => StoredContent::Whole(Box::new(records)),
            None => StoredContent::Names(Arc::new(std::mem::take(&mut self.changes))),
        };
        let seen = SeenHead {
            head: self.head.clone(),
            revision: self.head_revision,
        };
        Some((content, seen))
    }

    /// Iterates over the names whose keys cannot be decoded.
    pub(super) fn invalid_names(&self, keys: &ZoneKeys) -> impl Iterator<Item = Name> {
        self.invalid.keys().filter_map(|key| keys.name_of(key))
    }

    /// Returns whether each head among `changes` follows the one before. One does not if someone
    /// has deleted or written it, or if a proxy now leads to another cluster.
    fn is_continued_by(&self, keys: &ZoneKeys, changes: &[KeyChange]) -> bool {
        let mut heads = changes.iter().filter_map(|change| match change {
            KeyChange::Put(entry) if entry.key == keys.head.as_bytes() => {
                Some(ZoneHead::decode(&entry.value).ok())
            }
            KeyChange::Delete(key) if key == keys.head.as_bytes() => Some(None),
            _ => None,
        });
        let first = self.head.clone().unwrap_or_default();
        let last = heads.try_fold(first, |last, next| next.filter(|it| it.follows(&last)));
        last.is_some()
    }

    fn apply(&mut self, keys: &ZoneKeys, changes: impl IntoIterator<Item = KeyChange>) {
        for change in changes {
            let (key, entry) = match change {
                KeyChange::Put(entry) => (entry.key, Some((entry.value, entry.mod_revision))),
                KeyChange::Delete(key) => (key, None),
            };
            if key == keys.head.as_bytes() {
                self.head_revision = entry.as_ref().map_or(0, |(_, revision)| *revision);
                self.head = entry.and_then(|(value, _)| ZoneHead::decode(&value).ok());
                self.has_unseen_changes = true;
            } else if key == keys.incomplete.as_bytes() {
                self.is_incomplete = entry.is_some();
            } else if key.starts_with(keys.names.as_bytes()) {
                self.set_name(keys, key, entry.map(|(value, _)| value));
                self.has_unseen_changes |= self.head.is_some() || !self.is_incomplete;
            }
        }
        self.changes.serial = self.head.as_ref().map(|head| head.serial);
        self.changes.serial_base = self.head.as_ref().and_then(|head| head.serial_base);
        if let Some(whole) = &mut self.whole {
            whole.apply(&self.changes);
            self.changes.names.clear();
        }
    }

    /// Applies a change to the key of a name. An invalid value counts as a deletion.
    fn set_name(&mut self, keys: &ZoneKeys, key: Vec<u8>, value: Option<Vec<u8>>) {
        let name = keys.name_of(&key);
        let sets = match (&name, value) {
            (_, None) => Ok(Vec::new()),
            (Some(name), Some(value)) => decode_rrsets(&value, *name == keys.apex),
            (None, Some(_)) => Err("it does not end with a name of the zone".to_owned()),
        };
        self.invalid.remove(&key);
        let sets = sets.unwrap_or_else(|reason| {
            self.invalid.insert(key, reason);
            Vec::new()
        });
        self.changes.names.extend(name.map(|name| (name, sets)));
    }
}

impl CopyWriter {
    pub(super) fn new(keys: ZoneKeys, copy: watch::Sender<ZoneCopy>, mirror: MirrorHandle) -> Self {
        Self {
            keys,
            copy,
            loading: ZoneCopy::default(),
            mirror,
            awaits_reload: false,
            problems: ProblemReporter::new(),
        }
    }

    fn report_invalid_keys(&self) {
        let invalid = &self.copy.borrow().invalid;
        let problem = invalid.first_key_value().map(|(key, reason)| {
            let name = self.keys.name_of(key);
            problems::bad_keys(&self.keys.apex, (key, name), reason, invalid.len())
        });
        self.problems.replace(problems::BAD_KEYS, problem);
    }
}

impl MirrorConsumer for CopyWriter {
    async fn load_page(&mut self, entries: Vec<KeyValue>, is_first: bool) {
        if is_first {
            self.loading = ZoneCopy::empty(&self.keys);
        }
        let changes = entries.into_iter().map(KeyChange::Put);
        self.loading.apply(&self.keys, changes);
    }

    async fn finish_load(&mut self, revision: i64) {
        self.loading.revision = revision;
        self.copy.send_replace(std::mem::take(&mut self.loading));
        self.awaits_reload = false;
        self.report_invalid_keys();
    }

    async fn apply(&mut self, revision: i64, changes: Vec<KeyChange>) {
        if !self.awaits_reload && !self.copy.borrow().is_continued_by(&self.keys, &changes) {
            self.awaits_reload = true;
            self.mirror.request_reload();
        }
        if self.awaits_reload {
            return;
        }
        self.copy.send_modify(|copy| {
            copy.revision = revision;
            copy.apply(&self.keys, changes);
        });
        self.report_invalid_keys();
    }

    fn status_changed(&mut self, status: &MirrorStatus) {
        let error = status.current_error().cloned();
        self.copy.send_modify(|copy| copy.mirror_error = error);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: &str = r#"[{"type":1,"ttl":300,"values":["wAACCQ=="],"author":"key a","time":1}]"#;

    fn keys() -> ZoneKeys {
        ZoneKeys::new("/p", "org".parse().unwrap())
    }

    fn write(copy: &mut ZoneCopy, key: &str, value: Option<&str>) {
        let key = format!("/p/v1/org/{key}").into_bytes();
        copy.revision += 1;
        let change = match value {
            Some(value) => KeyChange::Put(KeyValue {
                key,
                mod_revision: copy.revision,
                value: value.into(),
                lease: 0,
            }),
            None => KeyChange::Delete(key),
        };
        copy.apply(&keys(), [change]);
    }

    /// Applies the news to `records`, and returns their serial and their number of names.
    fn take(copy: &mut ZoneCopy, records: &mut ZoneRecords) -> (Option<u32>, usize) {
        copy.take(&keys()).unwrap().0.apply_to(records);
        (records.serial, records.iter().count())
    }

    #[test]
    fn the_names_of_a_seed_appear_together_with_the_head() {
        let mut copy = ZoneCopy::empty(&keys());
        let mut records = ZoneRecords::new(keys().apex);
        write(&mut copy, "incomplete", Some(""));
        write(&mut copy, "names/a.org", Some(A));
        assert_eq!(take(&mut copy, &mut records), (None, 0));
        write(&mut copy, "names/b.org", Some(A));
        assert!(!copy.has_unseen_changes);
        write(&mut copy, "head", Some(r#"{"serial":7}"#));
        assert_eq!(take(&mut copy, &mut records), (Some(7), 2));
        write(&mut copy, "names/a.org", None);
        assert_eq!(take(&mut copy, &mut records), (Some(7), 1));
        assert!(copy.whole.is_none() && copy.changes.names.is_empty());
    }

    #[test]
    fn an_invalid_key_costs_only_its_own_name() {
        let alias = A.replace(":1,", ":5,").replace("wAACCQ==", "AWEA");
        for (key, value) in [
            ("names/a.org", "{"),
            ("names/a.org", "[]"),
            ("names/a.net", A),
            ("names/org", &alias),
        ] {
            let mut copy = ZoneCopy::empty(&keys());
            let mut records = ZoneRecords::new(keys().apex);
            write(&mut copy, "head", Some(r#"{"serial":7}"#));
            write(&mut copy, "names/b.org", Some(A));
            write(&mut copy, key, Some(value));
            assert_eq!(take(&mut copy, &mut records), (Some(7), 1), "{key}");
            assert_eq!(copy.invalid.len(), 1);
            write(&mut copy, key, None);
            assert!(copy.invalid.is_empty());
        }
    }

    #[test]
    fn a_head_from_another_history_does_not_continue_the_copy() {
        let mut copy = ZoneCopy::default();
        write(
            &mut copy,
            "head",
            Some(r#"{"serial":1,"commits":1,"recent":["a"]}"#),
        );
        for (recent, expected) in [(r#"["b","a"]"#, true), (r#"["b","c"]"#, false)] {
            let head = KeyChange::Put(KeyValue {
                key: keys().head.into(),
                value: format!(r#"{{"serial":2,"commits":2,"recent":{recent}}}"#).into(),
                ..KeyValue::default()
            });
            assert_eq!(copy.is_continued_by(&keys(), &[head]), expected);
        }
    }
}
