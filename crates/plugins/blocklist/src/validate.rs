//! Checks that `blocklist` has forwarded queries to filter, and looks for missing files and
//! mistyped client names.

use std::collections::BTreeMap;

use portolan_clients::{ClientNameRule, ClientPattern};
use portolan_config::{ConfigWarning, ServerBlock};
use portolan_corefile::diagnostic::{Diagnostics, IgnoredDirectiveExtent};
use portolan_corefile::position::Located;
use portolan_household::ListLocation;

use crate::directive::{BlocklistSettings, FORM};
use crate::problems::catalog_remedy;

/// Warns about `blocklist` in a block without `forward`.
pub(crate) fn check_forward(block: &ServerBlock, sink: &mut Diagnostics) {
    let directives = block.plugins.get::<BlocklistSettings>();
    if block.forward.is_empty()
        && let Some(first) = directives.first()
    {
        let message = "'blocklist' has no effect, because it filters only forwarded names: move it \
                       to the server block that has 'forward'";
        sink.warn(&first.position, message);
    }
}

/// Warns if a directive sets `store` or `bootstrap_dns` for a list that an earlier directive
/// downloads with another value. Each list is downloaded only once.
pub(crate) fn check_shared_lists(block: &ServerBlock, sink: &mut Diagnostics) {
    let mut first_of_url = BTreeMap::new();
    for directive in block.plugins.get::<BlocklistSettings>() {
        for list in directive.lists() {
            let ListLocation::Url(url) = &list.value else {
                continue;
            };
            // `Display` leaves out the query of a URL.
            let first = *first_of_url.entry(format!("{url:?}")).or_insert(directive);
            let store = &directive.store;
            let server = directive.bootstrap_dns;
            let property = if store.is_some() && *store != first.store {
                "store"
            } else if server.is_some() && server != first.bootstrap_dns {
                "bootstrap_dns"
            } else {
                continue;
            };
            let message = format!(
                "'{property}' has no effect on this list: the 'blocklist' at {} names it too, and \
                 the value of that one is used; make the two equal",
                first.position
            );
            let extent = IgnoredDirectiveExtent::Part;
            sink.warn_ignored(FORM.name(), extent, &list.position, message);
        }
    }
}

/// Warns about client patterns that almost match a configured name. Other patterns may match names
/// from containers or PTR records, which are not known yet.
pub(crate) fn check_client_names(blocks: &[Located<ServerBlock>], sink: &mut Diagnostics) {
    let Some(clients) = blocks.iter().find_map(|it| it.value.clients.as_ref()) else {
        return;
    };
    for directive in blocks
        .iter()
        .flat_map(|it| it.plugins.get::<BlocklistSettings>())
    {
        let settings = &directive.value;
        let filter = &settings.filter;
        for pattern in filter.clients.iter().chain(&filter.except_clients) {
            if let ClientPattern::Name(text) = pattern
                && let Some(rule) = near_miss(text, &clients.value.names)
            {
                let message = format!(
                    "the client '{text}' matches no name in the 'clients' directive (did you mean \
                     '{}'?)",
                    rule.name
                );
                sink.warn(&directive.position, message);
            }
        }
    }
}

/// Returns a warning for each list file of `blocklist` that cannot be opened.
pub(crate) fn unreadable_lists(
    directive: &BlocklistSettings,
) -> impl Iterator<Item = ConfigWarning> {
    directive.lists().filter_map(|list| {
        let ListLocation::File(path) = &list.value else {
            return None;
        };
        let error = portolan_text::file::open(path).err()?;
        let cause = format!("the list {} cannot be read: {error}", path.display());
        let message = match catalog_remedy(path, &error) {
            Some(remedy) => format!("{cause}. {remedy}"),
            None => format!("{cause}: create the file, or write a URL that starts with https://"),
        };
        Some(ConfigWarning {
            position: list.position.clone(),
            message,
        })
    })
}

/// Returns the closest name if `pattern` matches none, but would after a small correction.
fn near_miss<'r>(pattern: &str, rules: &'r [ClientNameRule]) -> Option<&'r ClientNameRule> {
    let max_edits = match pattern.bytes().filter(|byte| *byte != b'*').count() {
        0..4 => return None,
        4..8 => 1,
        _ => 2,
    };
    let edits = |rule: &ClientNameRule| edits_to_match(pattern.as_bytes(), rule.name.as_bytes());
    let closest = rules.iter().min_by_key(|rule| edits(rule))?;
    (1..=max_edits).contains(&edits(closest)).then_some(closest)
}

/// Returns the Levenshtein distance from `pattern` to `name`, where `*` matches any text for free.
fn edits_to_match(pattern: &[u8], name: &[u8]) -> usize {
    let mut row: Vec<usize> = (0..=name.len()).collect();
    for wanted in pattern {
        let cost = usize::from(*wanted != b'*');
        let mut left = row.first().copied().unwrap_or_default() + cost;
        let mut next = vec![left];
        for ((diagonal, above), actual) in row.iter().zip(row.iter().skip(1)).zip(name) {
            let replaced = diagonal + if wanted == actual { 0 } else { cost };
            left = replaced.min(above + cost).min(left + cost);
            next.push(left);
        }
        row = next;
    }
    row.last().copied().unwrap_or_default()
}
