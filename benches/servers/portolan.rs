//! Portolan as a benchmarked server.

use std::net::{Ipv4Addr, SocketAddr};

use anyhow::Context as _;
use portolan_testkit::process;

use super::{
    BenchServer, NO_METRICS, NO_SEGMENTS, PORTOLAN, ServerCommand, ServerPlacement, ServerRole,
};
use crate::churn::ContainerChurn;
use crate::encrypted::EncryptedTransport;
use crate::features::{ForwarderFeature, LIST_FILE};
use crate::names::ZONE;
use crate::options::{PortolanBuild, QueryBenchOptions};
use crate::{encrypted, features};

/// A configuration variant of Portolan in the query benchmark.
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
}

/// Starts Portolan with its default features, modified by `variant`.
pub(crate) fn portolan(
    build: &PortolanBuild,
    role: ServerRole<'_>,
    placement: ServerPlacement,
    variant: PortolanVariant,
) -> anyhow::Result<BenchServer> {
    let address = placement.address();
    let (ip, port) = (address.ip(), address.port());
    let socket = std::env::temp_dir().join(format!("portolan-bench-{port}.sock"));
    let metrics = (variant != PortolanVariant::NoMetrics)
        .then(|| SocketAddr::from((Ipv4Addr::LOCALHOST, process::free_port())));
    let prometheus = metrics.map_or_else(String::new, |it| format!("prometheus {it}"));
    let segmentation = match variant {
        PortolanVariant::NoSegments => "off",
        _ => "on",
    };
    let containers = match variant {
        // Lingering names would expire while another server is being measured.
        PortolanVariant::Churn => format!(
            "docker-cluster {{\n docker_socket unix://{}\n host_ip 192.0.2.7\n linger 0\n }}",
            socket.display()
        ),
        _ => String::new(),
    };
    let churn = (variant == PortolanVariant::Churn).then(|| ContainerChurn::start(&socket));
    let other = encrypted::address(address).port();
    let (key, tls) = match placement.encryption {
        None => (String::new(), ""),
        Some(EncryptedTransport::Tls) => (format!("tls://.:{other}"), "tls cert.pem key.pem"),
        Some(EncryptedTransport::Https) => (format!("https://.:{other}"), "tls cert.pem key.pem"),
    };
    let (stage, blocks) = (
        stage(role, placement, variant),
        placement.blocks(role, address),
    );
    let corefile = format!(
        ".:{port} {key} {{\n {tls}\n bind {ip}\n errors\n {prometheus}\n multisocket {} {{\n \
         segmentation {segmentation}\n }}\n {containers}\n {stage}\n}}\n{blocks}",
        placement.workers
    );
    let data = match (role, placement.feature) {
        (ServerRole::Local(names), _) => Some(("hosts.txt", names.hosts())),
        (ServerRole::Zone(names), _) => Some(("zone.txt", names.zone())),
        (_, Some(ForwarderFeature::Blocklist(count))) => {
            Some((LIST_FILE, features::block_list(count)))
        }
        _ => None,
    };
    let name = match variant {
        PortolanVariant::Default | PortolanVariant::Churn => PORTOLAN,
        PortolanVariant::NoMetrics => NO_METRICS,
        PortolanVariant::NoSegments => NO_SEGMENTS,
    };
    let server = ServerCommand {
        name: name.replace(PORTOLAN, &build.label),
        program: build.path.to_str().context("a path in UTF-8")?.to_owned(),
        arguments: placement.log_redirection(),
        files: data.into_iter().chain([("Corefile", corefile)]).collect(),
        address,
    }
    .start(placement)?;
    Ok(BenchServer {
        churn: churn.transpose()?,
        metrics,
        ..server
    })
}

/// Returns the command that runs the first Portolan binary with its default features, and with
/// `directives` in a server block for the zone.
pub(super) fn with_directives(
    name: &str,
    directives: &str,
    placement: ServerPlacement,
    options: &QueryBenchOptions,
) -> anyhow::Result<ServerCommand> {
    let build = options.builds.first().context("no binary")?;
    let address = placement.address();
    let (ip, port, metrics) = (address.ip(), address.port(), process::free_port());
    let corefile = format!(
        "{ZONE}:{port} {{\n bind {ip}\n errors\n prometheus 127.0.0.1:{metrics}\n \
         multisocket {}\n {directives}\n}}\n",
        placement.workers
    );
    Ok(ServerCommand {
        name: name.to_owned(),
        program: build.path.to_str().context("a path in UTF-8")?.to_owned(),
        arguments: String::new(),
        files: vec![("Corefile", corefile)],
        address,
    })
}

/// Returns the directives that answer queries.
fn stage(role: ServerRole<'_>, placement: ServerPlacement, variant: PortolanVariant) -> String {
    match role {
        // Names that are not in the file may belong to containers.
        ServerRole::Local(_) if variant == PortolanVariant::Churn => {
            "hosts hosts.txt {\n fallthrough\n }".to_owned()
        }
        ServerRole::Local(_) => "hosts hosts.txt".to_owned(),
        ServerRole::Zone(_) => format!("file zone.txt {ZONE}"),
        ServerRole::Forwarder(upstream, cache_size) => {
            let cache = match cache_size {
                0 => String::new(),
                cache_size => format!("cache 3600 {{\n success {cache_size}\n }}"),
            };
            let feature = placement.feature_text(|it| it.directives(upstream));
            format!("{feature}forward . 127.0.0.1:{upstream}\n {cache}")
        }
    }
}
