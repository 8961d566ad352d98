//! The state of blocking, for `status`, for programs and for the other members.

use portolan_admin::error::{RequestError, failure};
use portolan_household::group::default_name;
use portolan_inspection::ServerStatus;
use portolan_inspection::text::join_abridged;
use portolan_members::{BlockingReport, ListReport};
use portolan_runtime::clock::now;

use super::items::{BlockStateItem, GroupItem};
use super::outlook::{describe_client, exceptional_clients};
use crate::BlocklistService;
use crate::status::ListStatus;

const MAX_NAMED_DEVICES: usize = 6;

impl BlocklistService {
    pub(super) fn add_to_status(&self, status: &mut ServerStatus) {
        let lists = self.enabled_lists();
        let failing = || lists.iter().filter(|list| list.error.is_some());
        status.lists = lists.len();
        status.lists_failing = failing().count();
        status.lists_missing = failing().filter(|list| list.last_success.is_none()).count();
        status.list_rules = lists.iter().map(|list| list.rules).sum();
        let pauses = self.pause_items();
        status.blocking_paused_s = pauses
            .iter()
            .find(|pause| pause.is_for_all())
            .map(|pause| pause.remaining_s);
        status.client_pauses = pauses.iter().filter(|pause| !pause.is_for_all()).count();
        let index = self.index();
        status.offline = index
            .groups()
            .filter(|group| group.offline.state(now()).is_offline)
            .map(|group| describe_offline(&GroupItem::new(&index, group)))
            .collect();
        status.groups_offline = status.offline.len();
        let clients = exceptional_clients(&index)
            .into_iter()
            .filter(|(_, outlook)| outlook.is_offline);
        status.offline.extend(
            clients.map(|(pattern, outlook)| describe_client(&index.household, pattern, &outlook)),
        );
    }

    pub(super) fn state_item(&self) -> Result<BlockStateItem, RequestError> {
        self.ensure_configured()?;
        let index = self.index();
        let pauses = self.pause_items();
        let group = index.household.group(default_name());
        let general = pauses.iter().find(|pause| pause.is_for_all());
        Ok(BlockStateItem {
            paused_s: general.map(|pause| pause.remaining_s),
            filtering: group.is_none_or(|group| group.filtering),
            safe_search: group.is_some_and(|group| group.safe_search),
            refresh_s: self.refresh_interval().as_secs(),
        })
    }

    pub(super) fn ensure_configured(&self) -> Result<(), RequestError> {
        let detail =
            "nothing is filtered: add a blocklist directive to a server block that has forward";
        self.is_configured()
            .then_some(())
            .ok_or_else(|| failure(409, detail))
    }

    pub(super) fn report(&self) -> BlockingReport {
        let index = self.index();
        let mut lists = self.enabled_lists();
        if !index.services.is_empty()
            && let Some(catalog) = &index.catalog
        {
            lists.push(ListStatus::of(&catalog.list));
        }
        let has_groups = index
            .groups()
            .any(|group| !group.offline.is_empty() || group.settings.safe_search);
        let report = |list: ListStatus| ListReport {
            source: crc32fast::hash(list.source.as_bytes()),
            rules: list.last_success.map(|_| list.rules),
            is_file: list.is_file,
            has_failed: list.error.is_some(),
            name: list.name,
        };
        BlockingReport {
            is_in_use: !lists.is_empty()
                || !index.household.rules().is_empty()
                || !index.household.exceptions().is_empty()
                || has_groups,
            is_restricted_by_doubt: self.is_restricted_by_doubt(),
            lists: lists.into_iter().map(report).collect(),
        }
    }

    fn enabled_lists(&self) -> Vec<ListStatus> {
        let mut lists = self.lists();
        lists.retain(|list| !list.is_disabled);
        lists
    }
}

fn describe_offline(group: &GroupItem) -> String {
    let devices = match &*group.clients {
        _ if group.is_default() => "all devices without a group".to_owned(),
        [] => "no devices".to_owned(),
        names => join_abridged(names, MAX_NAMED_DEVICES),
    };
    format!(
        "The group {} ({devices}) is {}.",
        group.name,
        group.outlook().sentence_part()
    )
}
