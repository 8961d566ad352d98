//! Converts the response to `/containers/json`.

use std::sync::Arc;

use bollard::models::{ContainerSummary, ContainerSummaryStateEnum};

use crate::facts::exit::ProcessExit;
use crate::facts::image::ContainerImage;
use crate::facts::network::{ContainerNetworks, network_host};
use crate::facts::ports::{self, PublishedPorts};
use crate::facts::proxy::ContainerProgram;
use crate::facts::{ContainerFacts, HealthStatus, Labels, ProcessState, strip_leading_slash};
use crate::naming::pattern::project;

/// Converts bollard's model of a container list. Entries without an ID are skipped.
pub(crate) fn convert(summaries: Vec<ContainerSummary>) -> Vec<ContainerFacts> {
    let mut list: Vec<_> = summaries.into_iter().filter_map(convert_entry).collect();
    // The list has taken over the allocation of the summaries, which are several times as large.
    list.shrink_to_fit();
    list
}

fn convert_entry(summary: ContainerSummary) -> Option<ContainerFacts> {
    let labels: Labels = summary.labels.iter().flatten().collect();
    let proxy = ContainerProgram::from_list(&summary, &labels);
    let id = summary.id.filter(|id| !id.is_empty())?;
    let names = summary.names.unwrap_or_default();
    // A container that others link to has more than one name; its own is
    // the one without a second slash.
    let is_own = |name: &&String| !name.trim_start_matches('/').contains('/');
    let name = names.iter().find(is_own).or_else(|| names.first());
    let process = summary
        .state
        .and_then(|it| ProcessState::parse(it.as_ref()));
    let mode = summary.host_config.and_then(|config| config.network_mode);
    let network_host = network_host(mode.as_deref()).map(str::to_owned);
    let ports = ports::from_list(summary.ports.as_deref().unwrap_or_default());
    let own_networks = match network_host {
        Some(_) => None,
        None => summary.network_settings,
    };
    let status = summary.status.as_deref().unwrap_or_default();
    Some(ContainerFacts {
        id: Arc::from(id),
        name: name
            .map(|name| strip_leading_slash(name))
            .unwrap_or_default()
            .into(),
        created: summary.created,
        image: summary.image.unwrap_or_default(),
        image_id: ContainerImage::from_id(summary.image_id.as_deref()),
        is_paused: summary.state == Some(ContainerSummaryStateEnum::PAUSED),
        networks: own_networks.map(|settings| {
            ContainerNetworks::new(settings.networks)
                .with_ports(PublishedPorts::new(&ports))
                .with_project(project(&labels))
        }),
        network_host,
        bindings: (!ports.is_empty()).then(|| ports::tcp_bindings(&ports)),
        ports,
        proxy,
        labels: Some(Arc::new(labels.bounded())),
        process: process.unwrap_or(ProcessState::Stopped),
        exit: ProcessExit::from_status_text(status),
        health: HealthStatus::from_status_text(status),
        ..ContainerFacts::default()
    })
}

/// Converts a container list that is given as JSON.
#[cfg(test)]
pub(crate) fn parse(json: &str) -> Vec<ContainerFacts> {
    convert(crate::engine::lenient::list(json).unwrap())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn containers_are_visited_in_list_order() {
        let list = r#"[
            {"Id": "c1", "Names": ["/web"], "State": "running", "Status": "Up 1 second (healthy)",
             "Labels": {"a": "b"}, "Ports": [{"PrivatePort": 80}], "SizeRw": null},
            {"Id": "c2", "Names": ["/job"], "State": "restarting"},
            {"Id": "c3", "Names": ["/ice"], "State": "paused", "Labels": null},
            {"Id": "c5", "Names": ["/old"], "State": "exited"},
            {"Id": "c4"},
            {"Id": "", "State": "running"},
            {}
        ]"#;
        let summarize = |it: ContainerFacts| {
            (
                it.id.to_string(),
                it.name.to_string(),
                it.labels.unwrap().iter().count(),
                it.process,
                it.health,
            )
        };
        let visited: Vec<_> = parse(list).into_iter().map(summarize).collect();
        let entries = [
            ("c1", "web", 1, ProcessState::Running, HealthStatus::Healthy),
            (
                "c2",
                "job",
                0,
                ProcessState::Restarting,
                HealthStatus::Unknown,
            ),
            ("c3", "ice", 0, ProcessState::Running, HealthStatus::Unknown),
            ("c5", "old", 0, ProcessState::Stopped, HealthStatus::Unknown),
            ("c4", "", 0, ProcessState::Stopped, HealthStatus::Unknown),
        ];
        let expected = entries.map(|(id, name, labels, process, health)| {
            (id.to_owned(), name.to_owned(), labels, process, health)
        });
        assert_eq!(visited, expected);
    }

    #[test]
    fn linked_container_uses_its_own_name() {
        let list = r#"[{"Id": "c1", "Names": ["/other/alias", "/web"]}]"#;
        assert_eq!(&*parse(list)[0].name, "web");
    }
}
