//! Reports the kinds of protection that have no exact counterpart.

use portolan_clients::{ClientName, ClientPattern};
use portolan_household::group::default_name;

use super::setting;
use crate::draft::SetupDraft;
use crate::node::ConfigNode;
use crate::notes::{ImportNotes, Importance};

/// The search engines that safe search covers here, and those that only AdGuard Home has.
const COVERED_ENGINES: [&str; 4] = ["bing", "duckduckgo", "google", "youtube"];
const OTHER_ENGINES: [&str; 3] = ["ecosia", "pixabay", "yandex"];

pub(super) fn report(config: ConfigNode<'_>, draft: &mut SetupDraft) {
    report_safe_search(|key| setting(config, key), "all clients", &mut draft.notes);
}

/// Takes over or reports the features of a client that has got the name `name`.
pub(super) fn import_client(
    client: ConfigNode<'_>,
    name: ClientName,
    group: ClientName,
    draft: &mut SetupDraft,
) {
    let notes = &mut draft.notes;
    if !client.get("use_global_settings").is_set() {
        report_safe_search(|key| client.get(key), name.as_str(), notes);
    } else if group != default_name() {
        let advice = "it followed the global settings, but needs another group than default, which Home Assistant's switches Filtering and Safe search miss; switch those on the group's page";
        notes.differs(
            Importance::Protection,
            format_args!("client {name} in the group {group}"),
            advice,
        );
    }
    if !client.get("upstreams").lines().is_empty() {
        let advice = "it uses the same upstreams as all others; add a server block with a view to the Corefile";
        notes.skipped(
            Importance::Exposure,
            format_args!("upstreams for {name}"),
            advice,
        );
    }
    if client.get("ignore_querylog").is_set() || client.get("ignore_statistics").is_set() {
        draft
            .corefile
            .query_log
            .except_clients
            .insert(ClientPattern::Name(name.as_str().into()));
    }
}

fn report_safe_search<'a>(
    get: impl Fn(&str) -> ConfigNode<'a>,
    audience: &str,
    notes: &mut ImportNotes,
) {
    let search = get("safe_search");
    if !search.get("enabled").or(get("safesearch_enabled")).is_set() {
        return;
    }
    let subject = format_args!("safe search for {audience}");
    let lost: Vec<_> = OTHER_ENGINES
        .into_iter()
        .filter(|engine| !search.get(engine).is_off())
        .collect();
    if !lost.is_empty() {
        let advice = format_args!(
            "it does not cover {}; deny those with portolan block deny",
            lost.join(", ")
        );
        notes.differs(Importance::Protection, subject, advice);
    }
    let gained: Vec<_> = COVERED_ENGINES
        .into_iter()
        .filter(|engine| search.get(engine).is_off())
        .collect();
    if !gained.is_empty() {
        notes.differs(
            Importance::Answer,
            subject,
            format_args!("it now also covers {}", gained.join(", ")),
        );
    }
}
