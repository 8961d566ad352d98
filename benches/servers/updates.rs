//! Servers that accept dynamic updates, and store each one on disk before they acknowledge it.

use super::{KNOT, MeasuredServer, NAMED, PORTOLAN, ServerCommand, ServerPlacement, peers};
use crate::names::{NameSet, ZONE};
use crate::options::Options;

/// Starts the first Portolan binary and the selected peers, each as the primary of a zone with
/// `names`.
pub(crate) fn start_primaries(
    names: &NameSet,
    placement: ServerPlacement,
    options: &Options,
) -> anyhow::Result<Vec<MeasuredServer>> {
    let directives = format!(
        "tsig {{\n secret {KEY_NAME} {KEY_SECRET}\n }}\n dynupdate {{\n file zone.txt\n \
         database updates.redb\n allow {KEY_NAME} * A\n }}"
    );
    let build = options.first_build();
    let portolan = ServerCommand::compared_portolan(PORTOLAN, build, &directives, placement);
    let mut servers = vec![portolan.file("zone.txt", &names.zone()).start()?];
    if options.has_peer(NAMED) {
        let statements = format!(
            "key {KEY_NAME} {{ algorithm {KEY_ALGORITHM}; secret \"{KEY_SECRET}\"; }};\n\
             zone \"{ZONE}\" {{ type primary; file \"zone.txt\"; \
             allow-update {{ key {KEY_NAME}; }}; }};"
        );
        let named = peers::named("recursion no;", &statements, placement)?;
        servers.push(named.file("zone.txt", &names.zone()).start()?);
    }
    if options.has_peer(KNOT) {
        let sections = format!(
            "key:\n- id: {KEY_NAME}\n  algorithm: {KEY_ALGORITHM}\n  secret: {KEY_SECRET}\n\
             acl:\n- id: update\n  key: {KEY_NAME}\n  action: update\n"
        );
        servers.push(peers::knot(names, "  acl: update\n", &sections, placement)?.start()?);
    }
    Ok(servers)
}

/// The name of the TSIG key that may update the zone.
pub(crate) const KEY_NAME: &str = "bench";

/// The algorithm of that key.
pub(crate) const KEY_ALGORITHM: &str = "hmac-sha256";

/// The secret of that key.
pub(crate) const KEY_SECRET: &str = "c2VjcmV0LW9mLXRoZS1iZW5jaG1hcmstMDEyMzQ1Njc=";
