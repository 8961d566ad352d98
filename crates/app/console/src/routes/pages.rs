//! The console's HTML pages, which present the same data as the API.

use std::collections::BTreeMap;

use portolan_admin::{AdminRequest, AdminResponse};
use portolan_cluster::MemberState;
use portolan_custom_records::CUSTOM_RECORDS;
use portolan_forward::{UpstreamStatus, UpstreamTransport};
use portolan_inspection::clients::devices::Device;
use portolan_inspection::containers::{CONTAINER, ENGINE};
use portolan_inspection::explain::facts::zones;
use portolan_inspection::explain::query::ExplainClientParam;
use portolan_inspection::items::kinds::AUTHOR;
use portolan_inspection::records::owner::owner;
use portolan_inspection::services::ServiceCounts;
use portolan_inspection::status::members::{is_member_unreachable, withdrawn};
use portolan_inspection::status::traffic::CHART_SPAN;
use portolan_inspection::status::upstreams::{describe_state, zones_by_upstream};
use portolan_inspection::text::age::age;
use portolan_inspection::text::{
    count, display_name, elapsed_since, is_forward_name, join_abridged,
};
use portolan_inspection::{ActiveConfigSnapshot, RecordProvenance, ServerStatus};
use portolan_proto::Name;
use portolan_table::change_history::ChangeLogEntry;
use portolan_table::{NameCounts, RecordSourceGroup};

use super::api::{explanation, status_with_details};
use super::editor::form::{RecordEditor, is_editable};
use super::often_off::markable_hosts;
use crate::page::chart::ChartMarker;
use crate::page::explain::explain_page;
use crate::page::view::{NameChangeLine, UpstreamStatusLine};
use crate::page::{HomePageData, MAX_CHANGES, home_page, records_page};
use crate::{Console, parameters};

/// The maximum number of name additions and removals that are marked on the query chart.
const MAX_MARKERS: usize = 64;

/// The maximum number of zones that are named below an upstream.
const MAX_UPSTREAM_ZONES: usize = 2;

/// The maximum number of files and zones listed individually on the home page.
const MAX_SOURCE_LINES: usize = 12;

/// Renders the overview.
pub async fn show_home(console: &Console, request: &AdminRequest) -> AdminResponse {
    let (status, name_counts, upstreams) = status_with_details(console, Some(request)).await;
    let frame = console.page_layout(request);
    let changes = console
        .view
        .builder
        .change_log()
        .last_matching(MAX_MARKERS, is_forward_name);
    let mut home = HomePageData {
        services: count_services(console, request).await,
        markable_hosts: markable_hosts(console),
        lead: console
            .plugins
            .overview
            .iter()
            .find_map(|it| it.overview_lead(&frame)),
        label: console.view.active_config.load().label(),
        samples: console.status.traffic.samples(),
        sources: source_lines(console, &status, &name_counts),
        names_by_source: name_counts.origins.values().sum(),
        has_zones: console
            .view
            .active_config
            .load()
            .blocks
            .iter()
            .any(|it| !it.zones.all().is_empty()),
        upstreams: upstream_lines(&upstreams, &console.view.active_config.load()),
        sections: console
            .plugins
            .overview
            .iter()
            .filter_map(|it| it.home_section(&status))
            .collect(),
        ..HomePageData::default()
    };
    for plugin in &console.plugins.overview {
        home.history = home.history.or(plugin.overview(console, &frame).await);
    }
    for entry in &changes {
        let name = display_name(&entry.change.name);
        home.markers.push(ChartMarker {
            at: 1.0 - elapsed_since(entry.time).as_secs_f64() / CHART_SPAN.as_secs_f64(),
            label: name.split('.').next().unwrap_or_default().to_owned(),
            is_added: entry.change.is_added,
        });
    }
    home.changes = change_lines(console, &changes, &status.host);
    AdminResponse::Page(home_page(frame, &status, &home))
}

/// Counts the services, unless there can be none, or their list does not fit into the memory.
async fn count_services(console: &Console, request: &AdminRequest) -> Option<ServiceCounts> {
    if !console.has_services() {
        return None;
    }
    let is_authorized = request.identity.author().is_some();
    let list = console.services.get(console, is_authorized).await.ok()?;
    Some(list.counts)
}

/// Describes the first of `changes`, with one line for all names that a container gains or loses.
fn change_lines(console: &Console, changes: &[ChangeLogEntry], host: &str) -> Vec<NameChangeLine> {
    let mut groups: Vec<(RecordProvenance, Vec<&ChangeLogEntry>)> = Vec::new();
    for entry in changes {
        // The page lists changes by host, so this host is shown by name too.
        let owner = RecordProvenance {
            here: false,
            ..owner(&entry.change.source, host)
        };
        let previous = if owner.is(&CONTAINER) {
            groups.iter_mut().rfind(|(other, _)| *other == owner)
        } else {
            None
        };
        match previous {
            Some((_, entries)) if entries[0].change.is_added == entry.change.is_added => {
                entries.push(entry);
            }
            _ => groups.push((owner, vec![entry])),
        }
    }
    groups
        .iter()
        .take(MAX_CHANGES)
        .filter_map(|(owner, entries)| change_line(console, owner, entries))
        .collect()
}

/// Describes the same change to several names of `owner` by the shortest of them.
fn change_line(
    console: &Console,
    owner: &RecordProvenance,
    entries: &[&ChangeLogEntry],
) -> Option<NameChangeLine> {
    let ChangeLogEntry { change, time, .. } = entries
        .iter()
        .min_by_key(|entry| entry.change.name.as_wire().len())?;
    let cause = if change.is_added {
        owner.phrase()
    } else if is_member_unreachable(&console.view, &change.source) {
        format!("{} is unreachable", owner.host)
    } else if owner.is(&CONTAINER) {
        "container stopped".to_owned()
    } else {
        "removed".to_owned()
    };
    let who = match entries.len() - 1 {
        0 => cause,
        others => format!("and {}: {cause}", count(others, "other name")),
    };
    Some(NameChangeLine::new(
        &display_name(&change.name),
        change.is_added,
        who,
        age(elapsed_since(*time)),
    ))
}

/// Renders the explanation page, or a "bad request" response if the parameters are invalid.
pub(crate) async fn show_explain(console: &Console, request: &AdminRequest) -> AdminResponse {
    let names_client = parameters::explain_params(&request.query)
        .is_ok_and(|params| matches!(params.client, Some(ExplainClientParam::Name(_))));
    if names_client && request.identity.author().is_none() {
        return console.require_login("/explain", request).await;
    }
    match explanation(console, request).await {
        Ok(explanation) => {
            let actions: Vec<_> = console
                .plugins
                .controls
                .iter()
                .filter_map(|plugin| plugin.explain_actions(&explanation, request))
                .collect();
            let frame = console.page_layout(request);
            let clients = if frame.rights.is_authorized() && console.view.clients.is_maintained() {
                console
                    .devices
                    .client_choices(&frame.parameter("client"), Device::name_or_address)
                    .await
            } else {
                Vec::new()
            };
            AdminResponse::Page(explain_page(
                frame,
                &explanation,
                &request.query,
                &actions,
                &clients,
            ))
        }
        Err(error) => console.error_page(request, error.into()),
    }
}

/// Renders the page that lists records.
pub(crate) async fn show_records(console: &Console, request: &AdminRequest) -> AdminResponse {
    let mut filter = match parameters::record_filter(&request.query) {
        Ok(filter) => filter,
        Err(error) => return console.error_page(request, error.into()),
    };
    // Reverse records are listed only on request, because they may outnumber the forward names.
    filter.is_forward_only = filter.text.is_none() && filter.rtype.is_none();
    filter.has_links = request.identity.author().is_some();
    let text = filter.text.clone().unwrap_or_default();
    let rtype = filter.rtype.clone().unwrap_or_default();
    let mut list = console.records.page(filter).await;
    list.items.sort_by_key(|row| !is_editable(row));
    let controls = RecordEditor::new(console, request).map(|editor| editor.controls(&list.items));
    let mut changes = console
        .view
        .builder
        .change_log()
        .last_matching(usize::MAX, is_forward_name);
    changes.retain(|entry| {
        let source = &entry.change.source;
        source.of_kind(&CUSTOM_RECORDS).is_some() || source.of_kind(&AUTHOR).is_some()
    });
    let frame = console.page_layout(request);
    let changes = change_lines(console, &changes, &frame.host);
    let page = records_page(frame, &list, &text, &rtype, controls, &changes);
    AdminResponse::Page(page)
}

/// Returns a label and a summary for each source of names: this host first, then other members,
/// then files and zones.
fn source_lines(
    console: &Console,
    status: &ServerStatus,
    name_counts: &NameCounts,
) -> Vec<(String, String)> {
    let mut here = 0;
    let mut elsewhere: BTreeMap<&str, usize> = BTreeMap::new();
    let mut others = Vec::new();
    for (origin, names) in &name_counts.origins {
        match origin {
            RecordSourceGroup::Local(kind, _) if **kind == ENGINE => here += names,
            RecordSourceGroup::Local(kind, name) => {
                others.push(((kind.heading)(name), count(*names, "name")));
            }
            RecordSourceGroup::Member(id) => *elsewhere.entry(id).or_default() += names,
        }
    }
    others.sort_unstable();
    let layout = console.view.active_config.load();
    others.extend(zones::all(&layout).iter().map(|zone| {
        let summary = zone
            .state
            .unavailable_reason()
            .map_or_else(|| count(zone.records, "record"), str::to_owned);
        (format!("Zone {}", zone.apex), summary)
    }));
    for etcd in &status.etcd {
        others.push((format!("etcd {}", etcd.name), etcd.brief()));
    }
    if others.len() > MAX_SOURCE_LINES {
        let more = others.split_off(MAX_SOURCE_LINES - 1).len();
        others.push((count(more, "more source"), String::new()));
    }
    let mut members: BTreeMap<String, String> = BTreeMap::new();
    for member in console.view.clusters.hosts() {
        let summary = match member.state {
            MemberState::Local => continue,
            _ if member.held => {
                let names = elsewhere.get(&*member.id).copied().unwrap_or(0);
                format!("down, {} held", count(names, "name"))
            }
            state if state.is_unreachable() => match withdrawn(&console.view, &member.id) {
                Some((names, _)) => format!("unreachable, {} removed", count(names, "name")),
                None => "unreachable".to_owned(),
            },
            MemberState::Absent => "absent".to_owned(),
            _ if member.behind => "out of sync".to_owned(),
            _ => count(elsewhere.get(&*member.id).copied().unwrap_or(0), "name"),
        };
        members.insert(format!("Member {}", member.name), summary);
    }
    let unreachable_since = layout
        .engines()
        .find_map(|engine| *engine.unreachable_since.borrow());
    let own = (here > 0).then(|| {
        let here = count(here, "name");
        let known = match unreachable_since {
            Some(time) => format!("{here}, as of {} ago", age(elapsed_since(time))),
            None => here,
        };
        let engines = name_counts
            .origins
            .keys()
            .filter(|it| matches!(it, RecordSourceGroup::Local(kind, _) if **kind == ENGINE));
        match engines.count() {
            1 => ("Containers".to_owned(), known),
            hosts => (format!("Containers on {hosts} hosts"), known),
        }
    });
    own.into_iter().chain(members).chain(others).collect()
}

fn upstream_lines(
    upstreams: &[UpstreamStatus],
    config: &ActiveConfigSnapshot,
) -> Vec<UpstreamStatusLine> {
    let zones = zones_by_upstream(config);
    upstreams
        .iter()
        .map(|upstream| upstream_line(upstream, zones.get(&upstream.address).map(Vec::as_slice)))
        .collect()
}

/// Converts an upstream's state to its line on the home page. It may get only the names in `zones`.
fn upstream_line(upstream: &UpstreamStatus, zones: Option<&[&Name]>) -> UpstreamStatusLine {
    let via = match upstream.via {
        UpstreamTransport::Tls => Some("TLS".to_owned()),
        UpstreamTransport::Https => Some("HTTPS".to_owned()),
        UpstreamTransport::Plain => None,
    };
    let purpose = zones.map(|zones| {
        let zones: Vec<_> = zones.iter().copied().map(display_name).collect();
        format!("only for {}", join_abridged(&zones, MAX_UPSTREAM_ZONES))
    });
    let role = upstream.is_backup.then(|| "backup".to_owned());
    let notes: Vec<_> = via.into_iter().chain(role).chain(purpose).collect();
    UpstreamStatusLine {
        address: upstream.address.trim_end_matches(":53").to_owned(),
        note: notes.join(", "),
        state: describe_state(upstream),
    }
}
