//! The decoded copy of a zone's keys, which the mirror keeps current.

use std::collections::{BTreeMap, BTreeSet};

use portolan_etcd_client::{
    EtcdError, KeyChange, KeyValue, MirrorConsumer, MirrorHandle, MirrorStatus,
};
use portolan_proto::{Name, Rtype};
use tokio::sync::watch;

use super::layout::{ZoneHead, ZoneKeys};
use crate::records::{DynamicRrset, ZoneChange};
use crate::store::StoreError;
use crate::store::format::decode_rrsets;

/// The maximum number of bytes of a key that an error shows.
const MAX_SHOWN_KEY: usize = 300;

/// The content of a zone in etcd at one revision.
#[derive(Debug, Default)]
pub(super) struct ZoneCopy {
    /// The revision of the copy, or 0 before the first load.
    pub(super) revision: i64,
    /// The revision at which the head was last written, or 0 if there is no head.
    pub(super) head_revision: i64,
    /// The error that currently keeps the mirror from updating the copy.
    pub(super) mirror_error: Option<EtcdError>,
    pub(super) head: ZoneHead,
    names: BTreeMap<Name, Vec<DynamicRrset>>,
    is_incomplete: bool,
    /// The keys that cannot be decoded, with the reasons.
    invalid: BTreeMap<Vec<u8>, String>,
    unseen: UnseenChanges,
}

/// The part of a copy that the zone's writer has not received.
#[derive(Debug, Default)]
enum UnseenChanges {
    Nothing,
    /// The head, and these names.
    Names(BTreeSet<Name>),
    #[default]
    Everything,
}

/// The head on which the writer's records are based.
#[derive(Clone, Debug, Default)]
pub(super) struct SeenHead {
    pub(super) head: ZoneHead,
    /// The revision at which the head was written, or 0 if the zone does not exist.
    pub(super) revision: i64,
}

/// The consumer through which the mirror writes a copy.
pub(super) struct CopyWriter {
    pub(super) keys: ZoneKeys,
    pub(super) copy: watch::Sender<ZoneCopy>,
    pub(super) mirror: MirrorHandle,
    /// Whether changes are ignored until the mirror has read all keys again.
    pub(super) awaits_reload: bool,
}

impl ZoneCopy {
    pub(super) fn has_unseen_changes(&self) -> bool {
        !matches!(self.unseen, UnseenChanges::Nothing)
    }

    /// Makes the next change replace the whole zone.
    pub(super) fn mark_all_unseen(&mut self) {
        self.unseen = UnseenChanges::Everything;
    }

    /// Returns the changes since the last call as one change, with the head that they lead to.
    pub(super) fn take_change(&mut self) -> Option<(ZoneChange, SeenHead)> {
        let unseen = std::mem::replace(&mut self.unseen, UnseenChanges::Nothing);
        let exists = self.head_revision != 0;
        let (replaces_all, names) = match unseen {
            UnseenChanges::Nothing => return None,
            _ if !exists => (true, BTreeMap::new()),
            UnseenChanges::Everything => (true, self.names.clone()),
            UnseenChanges::Names(names) => {
                let with_rrsets = |name| {
                    let sets = self.names.get(&name).cloned().unwrap_or_default();
                    (name, sets)
                };
                (false, names.into_iter().map(with_rrsets).collect())
            }
        };
        let change = ZoneChange {
            replaces_all,
            names,
            serial: exists.then_some(self.head.serial),
        };
        let seen = SeenHead {
            head: self.head.clone(),
            revision: self.head_revision,
        };
        Some((change, seen))
    }

    /// Fails if the keys are not a valid zone. No change may be taken from the copy then.
    pub(super) fn check(&self, keys: &ZoneKeys) -> Result<(), StoreError> {
        if let Some((key, reason)) = self.invalid.first_key_value() {
            let shown = key.get(..MAX_SHOWN_KEY).unwrap_or(key).escape_ascii();
            let reason: String = reason.chars().take(MAX_SHOWN_KEY).collect();
            let remedy = if key == keys.head.as_bytes() {
                restore_head_remedy(keys)
            } else {
                "Correct or delete the key with etcdctl. Until then, the zone does not change."
                    .to_owned()
            };
            let cause = format!("the etcd key {shown} is invalid: {reason}");
            return Err(StoreError::new(cause, remedy));
        }
        // Creating the zone again would delete these names.
        if self.head_revision == 0 && !self.is_incomplete && !self.names.is_empty() {
            let cause = format!("the etcd key {} is missing", keys.head);
            return Err(StoreError::new(cause, restore_head_remedy(keys)));
        }
        Ok(())
    }

    /// Returns whether the first head among `changes` follows the copy's head. It does not if etcd
    /// was restored from a backup and passed the copy's revision while this host was disconnected.
    fn is_continued_by(&self, keys: &ZoneKeys, changes: &[KeyChange]) -> bool {
        let next = changes.iter().find_map(|change| match change {
            KeyChange::Put(entry) if entry.key == keys.head.as_bytes() => Some(&entry.value),
            _ => None,
        });
        let next = next.and_then(|value| ZoneHead::decode(value).ok());
        next.is_none_or(|next| next.follows(&self.head))
    }

    fn apply(&mut self, keys: &ZoneKeys, change: KeyChange) {
        let (key, entry) = match change {
            KeyChange::Put(entry) => (entry.key, Some((entry.value, entry.mod_revision))),
            KeyChange::Delete(key) => (key, None),
        };
        let result = if key == keys.head.as_bytes() {
            self.set_head(entry)
        } else if key.starts_with(keys.names.as_bytes()) {
            self.set_name(keys, &key, entry.map(|(value, _)| value))
        } else {
            if key == keys.incomplete.as_bytes() {
                self.is_incomplete = entry.is_some();
            }
            Ok(())
        };
        match result {
            Ok(()) => self.invalid.remove(&key),
            Err(reason) => self.invalid.insert(key, reason),
        };
    }

    fn set_head(&mut self, entry: Option<(Vec<u8>, i64)>) -> Result<(), String> {
        if self.head_revision == 0 || entry.is_none() {
            self.mark_all_unseen();
        }
        self.mark_unseen(None);
        self.head_revision = entry.as_ref().map_or(0, |(_, revision)| *revision);
        let head = entry.map(|(value, _)| ZoneHead::decode(&value));
        self.head = head.transpose()?.unwrap_or_default();
        Ok(())
    }

    fn set_name(
        &mut self,
        keys: &ZoneKeys,
        key: &[u8],
        value: Option<Vec<u8>>,
    ) -> Result<(), String> {
        let name = match (keys.name_of(key), &value) {
            (Some(name), _) => name,
            (None, Some(_)) => return Err("it does not end with a name of the zone".to_owned()),
            (None, None) => return Ok(()),
        };
        match value {
            Some(value) => {
                let sets = decode_rrsets(&value)?;
                check_rrsets(&sets, name == keys.apex)?;
                self.names.insert(name.clone(), sets)
            }
            None => self.names.remove(&name),
        };
        if self.head_revision != 0 {
            self.mark_unseen(Some(name));
        }
        Ok(())
    }

    fn mark_unseen(&mut self, name: Option<Name>) {
        match &mut self.unseen {
            UnseenChanges::Nothing => {
                self.unseen = UnseenChanges::Names(name.into_iter().collect());
            }
            // This bounds the set while the writer takes nothing.
            UnseenChanges::Names(names) if names.len() > self.names.len() => self.mark_all_unseen(),
            UnseenChanges::Names(names) => names.extend(name),
            UnseenChanges::Everything => {}
        }
    }
}

impl MirrorConsumer for CopyWriter {
    async fn replace(&mut self, revision: i64, entries: Vec<KeyValue>) {
        let mut copy = ZoneCopy {
            revision,
            ..ZoneCopy::default()
        };
        for entry in entries {
            copy.apply(&self.keys, KeyChange::Put(entry));
        }
        self.copy.send_replace(copy);
        self.awaits_reload = false;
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
            for change in changes {
                copy.apply(&self.keys, change);
            }
        });
    }

    fn status_changed(&mut self, status: &MirrorStatus) {
        let error = status.current_error().cloned();
        self.copy.send_modify(|copy| copy.mirror_error = error);
    }
}

/// Rejects the combinations of RRsets that no update produces.
fn check_rrsets(sets: &[DynamicRrset], is_apex: bool) -> Result<(), &'static str> {
    let has = |rtype| sets.iter().any(|set| set.rtype() == rtype);
    if sets.is_empty() {
        Err("it contains no RRset")
    } else if has(Rtype::SOA) && !is_apex {
        Err("it contains an SOA record below the apex")
    } else if has(Rtype::CNAME) && (is_apex || sets.len() > 1) {
        // RFC 1034 §3.6.2.
        Err("it contains a CNAME record beside other data")
    } else {
        Ok(())
    }
}

fn restore_head_remedy(keys: &ZoneKeys) -> String {
    format!(
        "Write {{\"serial\":N}} to the key with etcdctl, where N is above the zone's last serial. \
         To discard the zone's records instead, delete all keys that start with {}.",
        keys.prefix
    )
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
        copy.apply(&keys(), change);
    }

    #[test]
    fn the_names_of_a_seed_appear_together_with_the_head() {
        let mut copy = ZoneCopy::default();
        write(&mut copy, "incomplete", Some(""));
        write(&mut copy, "names/a.org", Some(A));
        copy.check(&keys()).unwrap();
        let (change, _) = copy.take_change().unwrap();
        assert_eq!((change.serial, change.names.len()), (None, 0));
        write(&mut copy, "names/b.org", Some(A));
        assert!(!copy.has_unseen_changes());
        write(&mut copy, "head", Some(r#"{"serial":7}"#));
        let (change, seen) = copy.take_change().unwrap();
        assert_eq!(
            (change.serial, change.names.len(), seen.revision),
            (Some(7), 2, 4)
        );
        write(&mut copy, "names/a.org", None);
        let (change, _) = copy.take_change().unwrap();
        assert!(!change.replaces_all);
        assert_eq!(
            Vec::from_iter(change.names),
            [("a.org".parse().unwrap(), Vec::new())]
        );
    }

    #[test]
    fn an_invalid_key_is_an_error_until_it_is_deleted() {
        let alias = A.replace(":1,", ":5,").replace("wAACCQ==", "AWEA");
        for (key, value) in [
            ("names/a.org", "{"),
            ("names/a.org", "[]"),
            ("names/a.net", A),
            ("names/org", &alias),
            ("head", "{}"),
        ] {
            let mut copy = ZoneCopy::default();
            write(&mut copy, "head", Some(r#"{"serial":7}"#));
            write(&mut copy, key, Some(value));
            let error = copy.check(&keys()).unwrap_err();
            assert!(error.cause.contains(key), "{error}");
            write(&mut copy, key, None);
            copy.check(&keys()).unwrap();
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

    #[test]
    fn names_without_a_head_are_an_error() {
        let mut copy = ZoneCopy::default();
        write(&mut copy, "names/a.org", Some(A));
        assert!(
            copy.check(&keys())
                .unwrap_err()
                .cause
                .contains("head is missing")
        );
    }
}
