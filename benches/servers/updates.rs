//! Servers that accept dynamic updates, and store each one on disk before they acknowledge it.

use super::{BenchServer, KNOT, NAMED, PORTOLAN, ServerCommand, ServerPlacement};
use crate::names::{NameSet, ZONE};
use crate::options::QueryBenchOptions;

/// Starts the first Portolan binary and the selected peers that are installed, each as the primary
/// of a zone with `names`.
pub(crate) fn update_servers(
    names: &NameSet,
    placement: ServerPlacement,
    options: &QueryBenchOptions,
) -> anyhow::Result<Vec<BenchServer>> {
    let mut servers = vec![portolan(names, placement, options)?.start(placement)?];
    if options.has_peer(NAMED) {
        servers.extend(named(names, placement).start_if_installed(placement)?);
    }
    if options.has_peer(KNOT) {
        servers.extend(knot(names, placement).start_if_installed(placement)?);
    }
    Ok(servers)
}

fn portolan(
    names: &NameSet,
    placement: ServerPlacement,
    options: &QueryBenchOptions,
) -> anyhow::Result<ServerCommand> {
    let directives = format!(
        "tsig {{\n secret {KEY_NAME} {KEY_SECRET}\n }}\n dynupdate {{\n file zone.txt\n \
         database updates.redb\n allow {KEY_NAME} * A\n }}"
    );
    let mut command = super::portolan::with_directives(PORTOLAN, &directives, placement, options)?;
    command.files.push(("zone.txt", names.zone()));
    Ok(command)
}

fn named(names: &NameSet, placement: ServerPlacement) -> ServerCommand {
    let address = placement.address();
    let (ip, port) = (address.ip(), address.port());
    let configuration = format!(
        "options {{\n  directory \".\";\n  pid-file none;\n  session-keyfile none;\n  \
         listen-on port {port} {{ {ip}; }};\n  listen-on-v6 {{ none; }};\n  recursion no;\n  \
         dnssec-validation no;\n  notify no;\n}};\n\
         controls {{ }};\nlogging {{ category default {{ null; }}; }};\n\
         key {KEY_NAME} {{ algorithm {KEY_ALGORITHM}; secret \"{KEY_SECRET}\"; }};\n\
         zone \"{ZONE}\" {{ type primary; file \"zone.txt\"; allow-update {{ key {KEY_NAME}; }}; }};\n"
    );
    ServerCommand {
        name: NAMED.to_owned(),
        program: "named".to_owned(),
        arguments: format!("-f -n {} -c named.conf", placement.workers),
        files: vec![("zone.txt", names.zone()), ("named.conf", configuration)],
        address,
    }
}

fn knot(names: &NameSet, placement: ServerPlacement) -> ServerCommand {
    let address = placement.address();
    let (ip, port) = (address.ip(), address.port());
    let workers = placement.workers;
    let configuration = format!(
        "server:\n  rundir: .\n  listen: {ip}@{port}\n  udp-workers: {workers}\n  tcp-workers: 1\n  \
         background-workers: 1\nlog:\n- target: stderr\n  any: warning\ndatabase:\n  storage: .\n\
         key:\n- id: {KEY_NAME}\n  algorithm: {KEY_ALGORITHM}\n  secret: {KEY_SECRET}\n\
         acl:\n- id: update\n  key: {KEY_NAME}\n  action: update\n\
         zone:\n- domain: {ZONE}\n  storage: .\n  file: zone.txt\n  acl: update\n"
    );
    ServerCommand {
        name: KNOT.to_owned(),
        program: "knotd".to_owned(),
        arguments: "-c knot.conf".to_owned(),
        files: vec![("zone.txt", names.zone()), ("knot.conf", configuration)],
        address,
    }
}

/// The name of the TSIG key that may update the zone.
pub(crate) const KEY_NAME: &str = "bench";

/// The algorithm of that key.
pub(crate) const KEY_ALGORITHM: &str = "hmac-sha256";

/// The secret of that key.
pub(crate) const KEY_SECRET: &str = "c2VjcmV0LW9mLXRoZS1iZW5jaG1hcmstMDEyMzQ1Njc=";
