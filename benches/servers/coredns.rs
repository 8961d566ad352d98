//! CoreDNS as a benchmarked server.

use portolan_testkit::process;

use super::{BenchServer, ServerCommand, ServerPlacement, ServerRole};
use crate::machine;
use crate::names::ZONE;

/// Starts CoreDNS with only the necessary plugins or, if `is_usual`, with the typical ones.
pub(crate) fn coredns(
    role: ServerRole<'_>,
    placement: ServerPlacement,
    is_usual: bool,
) -> anyhow::Result<Option<BenchServer>> {
    let Some(program) = machine::find_program("coredns") else {
        return Ok(None);
    };
    let address = placement.address();
    let (ip, port) = (address.ip(), address.port());
    let (stage, files) = match role {
        ServerRole::Local(names) => (
            "hosts hosts.txt {\n  ttl 60\n  no_reverse\n  reload 0\n }".to_owned(),
            vec![("hosts.txt", names.hosts())],
        ),
        ServerRole::Zone(names) => (
            format!("file zone.txt {ZONE}"),
            vec![("zone.txt", names.zone())],
        ),
        ServerRole::Forwarder(upstream, cache_size) => {
            let cache = match cache_size {
                0 => String::new(),
                cache_size => format!("cache 3600 {{\n  success {cache_size}\n }}\n "),
            };
            let feature = placement.feature_text(|it| it.directives(upstream));
            let forward = format!("{feature}forward . 127.0.0.1:{upstream}");
            (
                format!("{cache}{forward} {{\n  max_concurrent 20000\n }}"),
                Vec::new(),
            )
        }
    };
    let usual = if is_usual {
        let metrics = process::free_port();
        format!("prometheus 127.0.0.1:{metrics}\n errors\n cache\n")
    } else {
        String::new()
    };
    let blocks = placement.blocks(role, address);
    let corefile = format!(".:{port} {{\n bind {ip}\n {usual} {stage}\n}}\n{blocks}");
    ServerCommand {
        name: if is_usual { USUAL_COREDNS } else { COREDNS }.to_owned(),
        program: "env".to_owned(),
        arguments: format!(
            "GOMAXPROCS={} '{}' -quiet -conf Corefile {}",
            placement.workers,
            program.display(),
            placement.log_redirection(),
        ),
        files: [files, vec![("Corefile", corefile)]].concat(),
        address,
    }
    .start(placement)
    .map(Some)
}

pub(crate) const COREDNS: &str = "coredns";

/// The report name of CoreDNS with its typical plugins.
pub(crate) const USUAL_COREDNS: &str = "coredns, prometheus errors cache";
