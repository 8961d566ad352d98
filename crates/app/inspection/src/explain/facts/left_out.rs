//! Finds the site that would have given a name, if a rule had not left it out.

use portolan_proto::{Name, Rcode, Rtype};
use portolan_server::QueryTrace;
use portolan_source::LeftOutSite;
use portolan_table::WildcardDepth;

use super::split::is_forwarded;
use crate::active::ActiveConfigSnapshot;
use crate::active::block::ActiveServerBlock;

/// Returns the most specific site that matches `name` among those that the sources of `block` leave out.
pub(super) fn find_site(
    config: &ActiveConfigSnapshot,
    block: &ActiveServerBlock,
    name: &Name,
) -> Option<LeftOutSite> {
    config
        .sources
        .iter()
        .filter(|source| block.has_layer(source.layer))
        .filter_map(|source| best_match(&source.inspector.left_out_sites(), name).cloned())
        .max_by_key(specificity)
}

/// Returns whether a site would have changed the answer. That is not so if the query is for no address, if the
/// name has a local answer anyway, or if it is kept public.
pub(super) fn could_site_answer(trace: &QueryTrace) -> bool {
    let is_for_address = matches!(
        trace.effective_type,
        Rtype::A | Rtype::AAAA | Rtype::HTTPS | Rtype::ANY
    );
    let has_local_answer = !is_forwarded(trace) && trace.rcode() == Some(Rcode::NOERROR);
    is_for_address && !has_local_answer && trace.local.passed_on.is_none()
}

fn best_match<'a>(sites: &'a [LeftOutSite], name: &Name) -> Option<&'a LeftOutSite> {
    sites
        .iter()
        .filter(|site| site.name == *name || covers(site, name))
        .max_by_key(|site| specificity(site))
}

fn specificity(site: &LeftOutSite) -> (usize, bool) {
    (site.name.label_count(), !site.name.is_wildcard())
}

/// Returns whether the site is a wildcard that matches `name`.
fn covers(site: &LeftOutSite, name: &Name) -> bool {
    if !site.name.is_wildcard() {
        return false;
    }
    let has_depth = match site.wildcard_depth {
        WildcardDepth::One => name.label_count() == site.name.label_count(),
        WildcardDepth::Any => name.label_count() >= site.name.label_count(),
    };
    has_depth
        && site
            .name
            .parent()
            .is_some_and(|parent| name.is_within(&parent))
}

#[cfg(test)]
mod tests {
    use portolan_sites::LeftOutReason;
    use portolan_table::RecordSource;

    use super::*;

    #[test]
    fn the_most_specific_site_that_would_have_matched_is_found() {
        let sites = [
            ("app.example.org", WildcardDepth::One),
            ("*.one.example.org", WildcardDepth::One),
            ("*.example.org", WildcardDepth::Any),
            ("*.example.net", WildcardDepth::One),
        ]
        .map(|(name, wildcard_depth)| LeftOutSite {
            name: name.parse().unwrap(),
            wildcard_depth,
            source: RecordSource::config(),
            reason: LeftOutReason::UnpublishedPort,
            address: None,
        });
        for (name, expected) in [
            ("app.example.org", Some("app.example.org.")),
            ("www.example.org", Some("*.example.org.")),
            ("a.one.example.org", Some("*.one.example.org.")),
            ("b.a.one.example.org", Some("*.example.org.")),
            ("*.example.net", Some("*.example.net.")),
            ("b.a.example.net", None),
            ("example.org", None),
            ("app.example.com", None),
        ] {
            let found =
                best_match(&sites, &name.parse().unwrap()).map(|site| site.name.to_string());
            assert_eq!(found.as_deref(), expected, "{name}");
        }
    }
}
