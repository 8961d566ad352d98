//! Reads and changes the custom records, which stand in for a dynamic zone where there is none.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use portolan_admin::error::{RequestError, failure};
use portolan_custom_records::directive::PLUGIN;
use portolan_household::Stored;
use portolan_household::record::CustomRrset;
use portolan_inspection::ActiveConfigSnapshot;
use portolan_inspection::items::{RecordProvenance, RecordState, UnservedRecordReason};
use portolan_inspection::records::hidden::QueryDetour;
use portolan_inspection::text::{display_name, format_timestamp, join_abridged};
use portolan_members::ChangedSetting;
use portolan_problems::CorefileAdvice;
use portolan_proto::{Name, Rdata, Rrset, Rtype, address_from_rdata};
use portolan_runtime::clock::unix_time;
use portolan_server::{PassReason, QueryTrace, QueryTraceRequest};
use portolan_table::RecordRow;

use super::input::DEFAULT_TTL;
use super::items::{DynamicRrsetItem, RecordChangeReport};
use super::zone::RecordStores;
use super::{ChangeOrigin, DynamicRrset, EditAction, RecordEdit};
use crate::editor::words::{type_name, value_text};
use crate::household::{ChangeFailure, change_household};

/// The custom records of a configuration that has `custom-records`.
pub(super) struct CustomRecords<'l> {
    stores: &'l RecordStores,
    config: &'l ActiveConfigSnapshot,
}

/// The maximum number of sources that a confirmation names.
const MAX_LISTED_SOURCES: usize = 3;

impl<'l> CustomRecords<'l> {
    pub(super) fn new(stores: &'l RecordStores, config: &'l ActiveConfigSnapshot) -> Option<Self> {
        let is_configured = config.custom_records().next().is_some();
        is_configured.then_some(Self { stores, config })
    }

    /// Fails unless custom records can have this type.
    pub(super) fn for_type(self, rtype: Rtype) -> Result<Self, RequestError> {
        let detail = match rtype {
            _ if CustomRrset::TYPES.contains(&rtype) => return Ok(self),
            Rtype::PTR => "PTR records follow the custom A and AAAA records: set or delete one of \
                           those instead"
                .to_owned(),
            _ => format!(
                "custom records are A, AAAA or CNAME records: for {} records, follow the manual's \
                 recipe \"Override part of a public zone\"{CorefileAdvice}",
                type_name(rtype)
            ),
        };
        Err(failure(404, detail))
    }

    pub(super) fn rrset(&self, name: &Name, rtype: Rtype) -> Option<DynamicRrset> {
        as_dynamic(self.stores.view.household().rrset(name, rtype)?)
    }

    /// Converts an RRset to its form in the API. If queries do not get it, also returns why.
    pub(super) fn item(
        &self,
        name: &Name,
        rtype: Rtype,
        set: &DynamicRrset,
    ) -> (DynamicRrsetItem, Option<String>) {
        let values: Vec<_> = set
            .rrset
            .borrowed()
            .rdata()
            .map(|rdata| value_text(rtype, rdata))
            .collect();
        let (reason, obstacle) = self.obstacle(name, rtype, &values).unzip();
        let item = DynamicRrsetItem {
            name: name.to_string(),
            rtype: type_name(rtype),
            ttl: set.rrset.ttl(),
            values,
            version: set.version(),
            zone: String::new(),
            state: RecordState::from_reason(reason.as_ref()),
            reason,
            author: set.origin.author.clone(),
            time: format_timestamp(set.origin.time),
            client: None,
        };
        (item, obstacle)
    }

    /// Stores an edit, and waits until queries see it.
    pub(super) async fn change(
        &self,
        edit: RecordEdit,
    ) -> Result<RecordChangeReport, RequestError> {
        let name = &edit.name;
        let rtype = edit.rtype;
        let request = edit.clone();
        let version = self.stores.members.settings_version();
        let has_changed =
            change_household(&self.stores.view.settings, &edit.author, move |draft| {
                let before = draft.household().rrset(&request.name, request.rtype);
                if !request
                    .condition
                    .holds(before.and_then(as_dynamic).as_ref())
                {
                    let detail = "the records have changed since they were read";
                    return Err(ChangeFailure(failure(412, detail)));
                }
                let after = edited(before.map(|stored| &stored.value), &request);
                let has_changed = match before {
                    Some(before) => (before.ttl, &before.values) != (after.ttl, &after.values),
                    None => !after.values.is_empty(),
                };
                if has_changed {
                    draft.set_records(after)?;
                }
                Ok(has_changed)
            })
            .await?;
        for source in self.config.custom_records() {
            source.catch_up().await;
        }
        let (item, obstacle) = self
            .rrset(name, rtype)
            .map(|set| self.item(name, rtype, &set))
            .unzip();
        let mut report = RecordChangeReport::new(name, rtype, has_changed, item);
        if has_changed {
            tracing::info!(
                plugin = PLUGIN,
                author = &edit.author,
                client = edit.client.map(tracing::field::display),
                changes = report.text,
                "records changed"
            );
        }
        let mut obstacles: Vec<_> = obstacle.into_iter().flatten().collect();
        if report.rrset.is_some() {
            obstacles.extend(self.describe_shadowed(name).await);
        }
        if has_changed {
            obstacles.extend(
                self.stores
                    .members
                    .confirm_on_members(version, &ChangedSetting::Records)
                    .await,
            );
            obstacles.extend(self.stores.members.unstored_note().map(str::to_owned));
        }
        report.text = [vec![report.text], obstacles].concat().join(" ");
        Ok(report)
    }

    /// Returns a sentence about the other sources of a name, if its custom records answer in their place.
    async fn describe_shadowed(&self, name: &Name) -> Option<String> {
        let sources = self.stores.view.shadowed_sources(name, PLUGIN).await;
        if sources.is_empty() {
            return None;
        }
        let phrases: Vec<_> = sources.iter().map(RecordProvenance::phrase).collect();
        let sources = join_abridged(&phrases, MAX_LISTED_SOURCES);
        Some(format!("This takes the name from {sources}."))
    }

    /// Queries the records at each listener, and returns why none answers with them.
    fn obstacle(&self, name: &Name, rtype: Rtype, values: &[String]) -> Option<Obstacle> {
        let is_public = rtype == CustomRrset::PUBLIC;
        let request = QueryTraceRequest {
            qname: name.clone(),
            qtype: if is_public { Rtype::A } else { rtype },
            reads_cache: true,
            client: Ipv4Addr::LOCALHOST.into(),
        };
        let has_records = |trace: &QueryTrace| {
            let detour = QueryDetour::from_trace(trace, name);
            if is_public {
                let is_forwarded = trace.stanza.is_some() && !trace.is_special;
                return detour == QueryDetour::NoSource && is_forwarded && is_kept_public(trace);
            }
            // With `localise_queries`, this client may get only some of the addresses.
            if detour == QueryDetour::AnsweredBy(PLUGIN) {
                return true;
            }
            let answers = trace.answers();
            values
                .iter()
                .all(|value| answers.iter().any(|it| it.value == *value))
        };
        let mut obstacle = None;
        for trace in self
            .stores
            .view
            .probe(&request)
            .into_iter()
            .map(|(_, trace)| trace)
        {
            if has_records(&trace) {
                return None;
            }
            obstacle.get_or_insert_with(|| obstacle_in(&trace, name));
        }
        obstacle
    }
}

/// The reason why queries do not get a record, as the API's identifier and as a sentence.
type Obstacle = (UnservedRecordReason, String);

/// Returns why a traced query for `name` did not get its custom records.
fn obstacle_in(trace: &QueryTrace, name: &Name) -> Obstacle {
    let detour = QueryDetour::from_trace(trace, name);
    let text = match detour {
        QueryDetour::Rewritten(target) => {
            let target = display_name(target);
            format!("Queries for this name are rewritten to {target}.")
        }
        QueryDetour::NoSource if is_kept_public(trace) && trace.is_special => {
            "It is a private name, which no public upstream is asked for.".to_owned()
        }
        QueryDetour::NoSource if is_kept_public(trace) => {
            "The server block has no forward for this name.".to_owned()
        }
        QueryDetour::NoSource => format!("The server block for this name lacks {PLUGIN}."),
        QueryDetour::AnsweredBy(plugin) => format!("The {plugin} directive answers first."),
    };
    (detour.reason(), text)
}

fn is_kept_public(trace: &QueryTrace) -> bool {
    matches!(trace.local.passed_on, Some((_, PassReason::KeptPublic)))
}

/// Applies an edit to the stored records.
fn edited(before: Option<&CustomRrset>, edit: &RecordEdit) -> CustomRrset {
    let decode = |values: &[Vec<u8>]| -> Vec<Rdata> {
        let decode = |rdata: &Vec<u8>| match edit.rtype {
            CustomRrset::PUBLIC => Some(RecordRow::public_value()),
            Rtype::CNAME => Name::from_wire(rdata).ok().map(Rdata::Cname),
            _ => address_from_rdata(rdata).map(|address| match address {
                IpAddr::V4(address) => Rdata::A(address),
                IpAddr::V6(address) => Rdata::Aaaa(address),
            }),
        };
        values.iter().filter_map(decode).collect()
    };
    let (ttl, mut values) = match &edit.action {
        EditAction::Set { ttl, values } => (Some(*ttl), decode(values)),
        EditAction::Modify { ttl, add, remove } => {
            let mut values = before.map(|it| it.values.clone()).unwrap_or_default();
            let remove = decode(remove);
            values.retain(|value| !remove.contains(value));
            values.extend(decode(add));
            (*ttl, values)
        }
        EditAction::Delete => (None, Vec::new()),
    };
    values.sort_unstable();
    values.dedup();
    CustomRrset {
        name: edit.name.clone(),
        rtype: edit.rtype,
        ttl: ttl.or_else(|| Some(before?.ttl)).unwrap_or(DEFAULT_TTL),
        values,
        time: unix_time().as_secs(),
    }
}

fn as_dynamic(set: &Stored<CustomRrset>) -> Option<DynamicRrset> {
    // Another member has written the time, so it is limited to what can be displayed.
    let seconds = set.time.min(u32::MAX.into());
    let origin = ChangeOrigin {
        author: set.author.to_string(),
        time: UNIX_EPOCH + Duration::from_secs(seconds),
        client: None,
    };
    Some(DynamicRrset {
        rrset: Rrset::encode(&set.values, set.ttl)?,
        origin: Arc::new(origin),
    })
}
