//! An in-memory zone for tests that applies dynamic updates by the rules of RFC 2136.

use std::collections::{BTreeMap, BTreeSet};

use portolan_proto::{Class, Name, Rcode, ReplyRecord, Rtype, Section};
use portolan_zone::Zone;

use crate::ownership;
use crate::plan::ZoneChangePlan;
use crate::rfc2136::update::{DynamicUpdate, UpdateOperation, UpdatePrerequisite};

/// RRsets by name and type, each with its TTL and data.
pub(crate) type RrsetMap = BTreeMap<(Name, Rtype), (u32, BTreeSet<Vec<u8>>)>;

/// An in-memory model of the zone `example.org` on a server that accepts dynamic updates.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ModelZone(pub(crate) RrsetMap);

impl ModelZone {
    pub(crate) fn apex() -> Name {
        "example.org".parse().unwrap()
    }

    /// Creates a zone with only SOA and NS records.
    pub(crate) fn new() -> Self {
        let mut model = Self::default();
        let soa = [&b"\0\0"[..], &[0; 20]].concat();
        model.add(&Self::apex(), Rtype::SOA, 300, soa);
        model.add(&Self::apex(), Rtype::NS, 300, b"\x02ns\0".to_vec());
        model
    }

    pub(crate) fn add(&mut self, name: &Name, rtype: Rtype, ttl: u32, rdata: Vec<u8>) {
        let set = self.0.entry((name.clone(), rtype)).or_default();
        set.0 = ttl;
        set.1.insert(rdata);
    }

    pub(crate) fn add_text(&mut self, name: &Name, text: &str) {
        self.add(name, Rtype::TXT, 300, ownership::txt_rdata(text));
    }

    /// Returns the zone as a transfer would deliver it.
    pub(crate) fn zone(&self) -> Zone {
        self.zone_at(&Self::apex())
    }

    /// Returns the records as a transfer of the zone `apex` would deliver them.
    pub(crate) fn zone_at(&self, apex: &Name) -> Zone {
        let records = self.0.iter().flat_map(|((owner, rtype), (ttl, data))| {
            data.iter().map(|rdata| ReplyRecord {
                section: Section::Answer,
                owner: owner.clone(),
                rtype: *rtype,
                class: Class::IN,
                ttl: *ttl,
                rdata: rdata.clone(),
            })
        });
        Zone::from_records(apex, records)
            .unwrap_or_else(|error| panic!("{error}"))
            .zone
    }

    /// Applies all changes of a plan, each as a separate update message.
    pub(crate) fn apply(&mut self, plan: &ZoneChangePlan, owner: &str) {
        for change in &plan.changes {
            let update = DynamicUpdate::from_change(change, owner);
            let result = self.update(&update);
            assert_eq!(result, Ok(()), "{change:#?}\n{update:#?}");
        }
    }

    /// Applies an update atomically. Returns the error code if a prerequisite fails.
    pub(crate) fn update(&mut self, update: &DynamicUpdate) -> Result<(), Rcode> {
        let has_name = |name: &Name| self.0.keys().any(|(owner, _)| owner == name);
        for prerequisite in &update.prerequisites {
            match prerequisite {
                UpdatePrerequisite::NoName(name) if has_name(name) => return Err(Rcode::YXDOMAIN),
                UpdatePrerequisite::NoSet(name, rtype)
                    if self.0.contains_key(&(name.clone(), *rtype)) =>
                {
                    return Err(Rcode::YXRRSET);
                }
                UpdatePrerequisite::Texts(name, texts) => {
                    let texts: BTreeSet<Vec<u8>> = texts.iter().map(|it| it.to_vec()).collect();
                    let set = self.0.get(&(name.clone(), Rtype::TXT));
                    if set.is_none_or(|(_, data)| *data != texts) {
                        return Err(Rcode::NXRRSET);
                    }
                }
                UpdatePrerequisite::NoName(_) | UpdatePrerequisite::NoSet(..) => {}
            }
        }
        for edit in &update.edits {
            self.edit(edit);
        }
        Ok(())
    }

    /// Applies one update operation (RFC 2136 §3.4.2).
    fn edit(&mut self, edit: &UpdateOperation) {
        let is_fixed = |name: &Name, rtype: Rtype| {
            *name == Self::apex() && matches!(rtype, Rtype::SOA | Rtype::NS)
        };
        match edit {
            UpdateOperation::Add(name, rtype, ttl, rdata) => {
                let is_alias = *rtype == Rtype::CNAME;
                let mut others = self.0.keys().filter(|(owner, _)| owner == name);
                // A CNAME cannot coexist with other types, so the server silently ignores the
                // addition.
                if others.any(|(_, other)| is_alias != (*other == Rtype::CNAME)) {
                    return;
                }
                if is_alias {
                    self.0.remove(&(name.clone(), *rtype));
                }
                self.add(name, *rtype, *ttl, rdata.clone());
            }
            UpdateOperation::DeleteName(name) => {
                self.0
                    .retain(|(owner, rtype), _| owner != name || is_fixed(owner, *rtype));
            }
            UpdateOperation::DeleteSet(name, rtype) if is_fixed(name, *rtype) => {}
            UpdateOperation::DeleteSet(name, rtype) => drop(self.0.remove(&(name.clone(), *rtype))),
            UpdateOperation::DeleteText(name, text) => {
                let key = (name.clone(), Rtype::TXT);
                if let Some((_, data)) = self.0.get_mut(&key) {
                    data.remove(&**text);
                    if data.is_empty() {
                        self.0.remove(&key);
                    }
                }
            }
        }
    }
}
