//! Builds the rate limiter of a listener from the `rrl` directives of its server blocks.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use portolan_config::Rrl;
use portolan_config::ServerBlock;
use portolan_forward::AllowedClients;
use portolan_proto::Name;
use portolan_server::RateLimiter;
use portolan_server::RateLimits;

use crate::services::SharedServices;

pub(super) fn limiter(blocks: &[&ServerBlock], parts: &SharedServices) -> Arc<RateLimiter> {
    let directives = || blocks.iter().flat_map(|block| &block.rrl);
    let default = limits(&Rrl::default());
    let mut zones = Vec::new();
    for directive in directives() {
        let limits = limits(directive);
        zones.extend(
            directive
                .zones
                .iter()
                .map(|it| (it.clone(), Arc::clone(&limits))),
        );
    }
    // A directive does not reach into the zones of another server block.
    if !zones.is_empty() {
        for block in blocks {
            let own: HashSet<&Name> = block.rrl.iter().flat_map(|it| &it.zones).collect();
            let others = block.zones().filter(|zone| {
                let mut enclosing = zone.ancestors();
                !enclosing.any(|it| own.contains(&it))
            });
            zones.extend(others.map(|zone| (zone.clone(), Arc::clone(&default))));
        }
    }
    let size = directives().map(|directive| directive.table_size).max();
    let size = size.unwrap_or_else(|| Rrl::default().table_size);
    Arc::new(RateLimiter::new(
        AllowedClients::local(parts.sources.network.neighbors()),
        zones,
        default,
        usize::try_from(size).unwrap_or(usize::MAX),
        parts.server_families.clone(),
    ))
}

fn limits(rrl: &Rrl) -> Arc<RateLimits> {
    let prefix = |length| u8::try_from(length).unwrap_or(u8::MAX);
    Arc::new(RateLimits {
        responses: rrl.responses,
        nodata: rrl.nodata.unwrap_or(rrl.responses),
        nxdomains: rrl.nxdomains.unwrap_or(rrl.responses),
        referrals: rrl.referrals.unwrap_or(rrl.responses),
        errors: rrl.errors.unwrap_or(rrl.responses),
        requests: rrl.requests,
        slip_ratio: rrl.slip_ratio,
        window: Duration::from_secs(rrl.window.into()),
        ipv4_prefix: prefix(rrl.ipv4_prefix),
        ipv6_prefix: prefix(rrl.ipv6_prefix),
        report_only: rrl.report_only,
    })
}
