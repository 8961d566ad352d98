//! Portolan as a measured server.

use super::churn::ContainerChurn;
use super::features::{
    ForwarderFeature, HOUSEHOLD_NAMES, LIST_FILE, SERVICES_FILE, block_list, household_commands,
    service_catalog, service_name,
};
use super::{MeasuredServer, ServerCommand, ServerPlacement, ServerRole, UpstreamTransport, home};
use crate::load::encrypted::{self, EncryptedTransport};
use crate::machine::CpuAffinity;
use crate::names::{self, ALIAS, WILDCARD_ADDRESS, ZONE};
use crate::options::PortolanBuild;

/// A configuration variant of Portolan in the comparison of queries.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum PortolanVariant {
    /// The default configuration, with metrics.
    Default,
    /// Without metrics.
    NoMetrics,
    /// Without GRO and GSO.
    NoSegments,
    /// With a fake engine for container churn.
    Churn,
    /// With the alias and the wildcard of the zone as custom records.
    CustomRecords,
}

impl ServerCommand {
    /// Creates a command for Portolan on any core, with `directives` in a server block for `zone`.
    /// `$HTTP` in them stands for the address of the server's metrics and console.
    pub(crate) fn portolan(build: &PortolanBuild, zone: &str, directives: &str) -> Self {
        let placement = ServerPlacement::on(CpuAffinity::Any);
        Self::new(&build.label, &build.path, placement).server_block(zone, directives)
    }

    /// Creates a command for Portolan as it is compared with peers: with metrics, and with the
    /// workers of `placement`. `directives` serve the benchmark's zone.
    pub(super) fn compared_portolan(
        name: &str,
        build: &PortolanBuild,
        directives: &str,
        placement: ServerPlacement,
    ) -> Self {
        let workers = placement.workers;
        let directives =
            format!("errors\n prometheus $HTTP\n multisocket {workers}\n {directives}");
        Self::new(name, &build.path, placement).server_block(ZONE, &directives)
    }

    /// Adds a Corefile with one server block.
    pub(super) fn server_block(self, zone: &str, directives: &str) -> Self {
        let (ip, port) = self.endpoint();
        let directives = directives.replace("$HTTP", &self.http.to_string());
        let corefile = format!("{zone}:{port} {{\n bind {ip}\n {directives}\n}}\n");
        self.file("Corefile", &corefile)
    }
}

/// Starts Portolan in `role`, with its default features as modified by `variant`.
pub(crate) fn start_portolan(
    build: &PortolanBuild,
    role: ServerRole<'_>,
    placement: ServerPlacement,
    variant: PortolanVariant,
) -> anyhow::Result<MeasuredServer> {
    if let (ServerRole::Forwarder(upstream, _), Some(ForwarderFeature::Home)) =
        (role, placement.feature)
    {
        return home::start(build, upstream, placement);
    }
    let (name, segmentation) = match variant {
        PortolanVariant::Default | PortolanVariant::Churn | PortolanVariant::CustomRecords => {
            (PORTOLAN, "on")
        }
        PortolanVariant::NoMetrics => (NO_METRICS, "on"),
        PortolanVariant::NoSegments => (NO_SEGMENTS, "off"),
    };
    let name = name.replace(PORTOLAN, &build.label);
    let mut command = ServerCommand::new(&name, &build.path, placement);
    let (ip, port) = command.endpoint();
    let prometheus = match variant {
        PortolanVariant::NoMetrics => String::new(),
        _ => format!("prometheus {}", command.http),
    };
    let other = encrypted::address(command.address).port();
    let (key, tls) = match placement.encryption {
        None => (String::new(), ""),
        Some(EncryptedTransport::Tls) => (format!("tls://.:{other}"), "tls cert.pem key.pem"),
        Some(EncryptedTransport::Https) => (format!("https://.:{other}"), "tls cert.pem key.pem"),
        Some(EncryptedTransport::Quic) => (format!("quic://.:{other}"), "tls cert.pem key.pem"),
    };
    let churn = (variant == PortolanVariant::Churn)
        .then(ContainerChurn::start)
        .transpose()?;
    let mut blocks = String::new();
    let stage = match role {
        ServerRole::Local(names) => {
            command = command.file("hosts.txt", &names.hosts());
            match &churn {
                Some(churn) => format!(
                    "hosts hosts.txt {{\n fallthrough\n }}\n {}",
                    churn.directive
                ),
                None if variant == PortolanVariant::CustomRecords => {
                    "custom-records\n hosts hosts.txt".to_owned()
                }
                None => "hosts hosts.txt".to_owned(),
            }
        }
        ServerRole::Zone(names) => {
            command = command.file("zone.txt", &names.zone());
            let rotation = if placement.rotates { "loadbalance" } else { "" };
            format!("file zone.txt {ZONE}\n {rotation}")
        }
        ServerRole::Primary(names) => {
            command = command.file("zone.txt", &names.zone());
            format!("file zone.txt {ZONE}\n transfer {ZONE} {{\n to *\n }}")
        }
        ServerRole::Secondary(primary) => {
            format!("secondary {ZONE} {{\n transfer from 127.0.0.1:{primary}\n }}")
        }
        ServerRole::Forwarder(upstream, cache_size) => {
            command = match placement.feature {
                Some(ForwarderFeature::Blocklist(count)) => {
                    command.file(LIST_FILE, &block_list(count))
                }
                Some(ForwarderFeature::Household) => command
                    .file(LIST_FILE, &block_list(HOUSEHOLD_NAMES))
                    .file(SERVICES_FILE, &service_catalog()),
                _ => command,
            };
            blocks = placement.feature_text(|feature| feature.blocks(command.address, upstream));
            forwarding_directives(upstream, cache_size, placement)
        }
    };
    let corefile = format!(
        ".:{port} {key} {{\n {tls}\n bind {ip}\n errors\n {prometheus}\n multisocket {} {{\n \
         segmentation {segmentation}\n }}\n {stage}\n}}\n{blocks}",
        placement.workers
    );
    let command = command.arguments(&placement.log_redirection());
    let server = command.file("Corefile", &corefile).start()?;
    add_settings(&server, build, role, placement, variant)?;
    Ok(MeasuredServer { churn, ..server })
}

/// Runs the commands that a feature or a variant needs.
fn add_settings(
    server: &MeasuredServer,
    build: &PortolanBuild,
    role: ServerRole<'_>,
    placement: ServerPlacement,
    variant: PortolanVariant,
) -> anyhow::Result<()> {
    if placement.feature == Some(ForwarderFeature::Household) {
        server.await_denial(&names::listed(0))?;
        for line in household_commands() {
            server.command(build, &line)?;
        }
        server.await_denial(&service_name(0, 0))?;
    }
    if let (ServerRole::Forwarder(upstream, _), Some(ForwarderFeature::ChosenUpstream)) =
        (role, placement.feature)
    {
        server.process.wait_for_line("Portolan-")?;
        // The upstream has only one zone, and refuses the query of the test.
        server.command(
            build,
            &format!("upstreams set --force 127.0.0.1:{upstream}"),
        )?;
    }
    if variant == PortolanVariant::CustomRecords {
        server.await_answer(&names::owner(0), names::address(0))?;
        server.command(
            build,
            &format!("record set {ALIAS} CNAME {}.", names::owner(0)),
        )?;
        server.command(
            build,
            &format!("record set *.wild.{ZONE} A {WILDCARD_ADDRESS}"),
        )?;
    }
    Ok(())
}

/// Returns the directives of a forwarder, for Portolan or CoreDNS. `forward` comes last, so that
/// properties can follow.
pub(super) fn forwarding_directives(
    upstream: u16,
    cache_size: u32,
    placement: ServerPlacement,
) -> String {
    let cache = match cache_size {
        0 => String::new(),
        _ => format!("cache 3600 {{\n success {cache_size}\n denial {cache_size}\n }}\n"),
    };
    let feature = placement.feature_text(|feature| feature.directives(upstream));
    let address = format!("127.0.0.1:{upstream}");
    let verification = format!("{{\n tls cert.pem\n tls_servername {ZONE}\n }}");
    let target = match placement.upstream_transport {
        // Nothing listens at this port, so only the upstream of the settings can answer.
        None if placement.feature == Some(ForwarderFeature::ChosenUpstream) => {
            "127.0.0.1:9 {\n settings\n }".to_owned()
        }
        None => address,
        Some(UpstreamTransport::Tcp) => format!("{address} {{\n force_tcp\n }}"),
        Some(UpstreamTransport::Tls) => format!("tls://{address} {verification}"),
        Some(UpstreamTransport::Https) => format!("https://{address} {verification}"),
    };
    format!("{cache}{feature}forward . {target}")
}

/// The report name of Portolan with the default configuration.
pub(crate) const PORTOLAN: &str = "portolan";

/// The report name of Portolan without metrics.
pub(crate) const NO_METRICS: &str = "portolan, no metrics";

/// The report name of Portolan without GRO and GSO.
pub(crate) const NO_SEGMENTS: &str = "portolan, no GSO";
