//! The page: the same that the API says, for people with a browser.

use std::collections::BTreeMap;

use portolan_console::{
    ChangeLine, Home, MAX_CHANGES, Owner, Port, UpstreamLine, age, count, explain_page, home_page,
    records_page,
};
use portolan_forward::UpstreamState;
use portolan_table::{Census, Origin};
use portolan_telemetry::admin::{Request, Response};

use super::members::is_away;
use super::owner::owner;
use super::parameters::Fault;
use super::traffic::SPAN;
use super::upstreams::answers;
use super::{Console, is_host, parameters, plain, since, zones};

/// How many changes are drawn.
const PORTS: usize = 64;

/// How many files and zones have a line of their own.
const MAX_PLACES: usize = 12;

// === impl Console ===

impl Console {
    /// The first page.
    pub(super) async fn home_page(&self) -> Response {
        let (status, census, upstreams) = self.state().await;
        let host = &status.host;
        let turnover = self.0.builder.turnover().last_of(PORTS, is_host);
        let mut home = Home {
            label: self.0.at_work.load().label(),
            samples: self.0.traffic.samples(),
            places: self.places(&census),
            names_by_source: census.origins.values().sum(),
            has_zones: self
                .0
                .at_work
                .load()
                .blocks
                .iter()
                .any(|it| !it.zones.all().is_empty()),
            upstreams: upstreams.iter().map(line).collect(),
            publishing: self.0.publishers.summaries(),
            ..Home::default()
        };
        for dated in turnover {
            let name = plain(&dated.change.name);
            let ago = since(dated.time);
            let came = dated.change.came;
            home.ports.push(Port {
                at: 1.0 - ago.as_secs_f64() / SPAN.as_secs_f64(),
                label: name.split('.').next().unwrap_or_default().to_owned(),
                came,
            });
            if home.changes.len() >= MAX_CHANGES {
                continue;
            }
            // The page is about hosts: this one has a name as well.
            let owner = Owner {
                here: false,
                ..owner(&dated.change.source, host)
            };
            let who = match came {
                true => owner.phrase(),
                false if is_away(&self.0, &dated.change.source) => {
                    format!("{} is unreachable", owner.host)
                }
                false if owner.kind == "container" => "container stopped".to_owned(),
                false => "removed".to_owned(),
            };
            home.changes
                .push(ChangeLine::new(&name, came, who, age(ago)));
        }
        Response::Page(home_page(&status, &home))
    }

    /// The page of an explanation; the first one if there is no question.
    pub(super) async fn explain_page(&self, request: &Request) -> Response {
        match self.explain(request).await {
            Ok(told) => Response::Page(explain_page(&self.host(), &told)),
            Err(Fault { detail, .. }) => Response::BadRequest(detail),
        }
    }

    /// The page of a list of records.
    pub(super) async fn records_page(&self, request: &Request) -> Response {
        let mut filter = match parameters::records(&request.query) {
            Ok(filter) => filter,
            Err(Fault { detail, .. }) => return Response::BadRequest(detail),
        };
        // Whoever wants to see them says so: there may be more of them than of names.
        filter.is_forward_only = filter.text.is_none() && filter.rtype.is_none();
        let text = filter.text.clone().unwrap_or_default();
        let rtype = filter.rtype.clone().unwrap_or_default();
        let list = self.records(filter).await;
        Response::Page(records_page(&self.host(), &list, &text, &rtype))
    }

    /// Where names come from: this host first, then other members, then files.
    fn places(&self, census: &Census) -> Vec<(String, String)> {
        let mut here = 0;
        let mut elsewhere: BTreeMap<&str, usize> = BTreeMap::new();
        let mut others = Vec::new();
        for (origin, names) in &census.origins {
            let mut add = |place: &str| others.push((place.to_owned(), count(*names, "name")));
            match origin {
                Origin::Engine(_) => here += names,
                Origin::Member(id) => *elsewhere.entry(id).or_default() += names,
                Origin::HostsFile(path) => add(&format!("File {path}")),
                Origin::TraefikFile(path) => add(&format!(
                    "Traefik file {}",
                    path.rsplit('/').next().unwrap_or(path)
                )),
                Origin::Kubernetes(cluster) => add(&format!("Kubernetes ({cluster})")),
                Origin::Inline => add("Configuration"),
            }
        }
        others.sort_unstable();
        let layout = self.0.at_work.load();
        others.extend(zones::all(&layout).iter().map(|zone| {
            let told = zone
                .state
                .fault()
                .map_or_else(|| count(zone.records, "record"), str::to_owned);
            (format!("Zone {}", zone.apex), told)
        }));
        if others.len() > MAX_PLACES {
            let more = others.split_off(MAX_PLACES - 1).len();
            others.push((count(more, "more source"), String::new()));
        }
        let mut members: BTreeMap<String, String> = BTreeMap::new();
        for member in self.0.clusters.members() {
            let told = match &*member.state {
                "self" => continue,
                "failed" | "silent" => match self.withdrawn(&member.id) {
                    Some((names, _)) => format!("unreachable, {} removed", count(names, "name")),
                    None => "unreachable".to_owned(),
                },
                _ => count(elsewhere.get(&*member.id).copied().unwrap_or(0), "name"),
            };
            members.insert(format!("Member {}", member.name), told);
        }
        let away = layout.engines().find_map(|engine| *engine.away.borrow());
        let own = (here > 0).then(|| {
            let here = count(here, "name");
            let known = match away {
                Some(time) => format!("{here}, as of {} ago", age(since(time))),
                None => here,
            };
            let engines = census
                .origins
                .keys()
                .filter(|it| matches!(it, Origin::Engine(_)));
            match engines.count() {
                1 => ("Containers".to_owned(), known),
                hosts => (format!("Containers on {hosts} hosts"), known),
            }
        });
        own.into_iter().chain(members).chain(others).collect()
    }
}

/// An upstream in a line.
fn line(upstream: &UpstreamState) -> UpstreamLine {
    UpstreamLine {
        address: upstream.address.trim_end_matches(":53").to_owned(),
        via: match upstream.via {
            "tls" => "TLS".to_owned(),
            "https" => "HTTPS".to_owned(),
            _ => String::new(),
        },
        state: answers(upstream),
    }
}
