//! Merges the server blocks of a long forwarding list that differ only in their zones.
//!
//! A running block takes about 20 KiB, and public lists have 100,000 of them. Blocks that only
//! forward, and do so in the same way, become one block with many zones.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::iter::once;

use portolan_corefile::token::{RawDirective, RawServerBlock};
use portolan_corefile::zone::ZoneSpec;

/// The number of blocks that only forward up to which each keeps its own upstream state.
const MAX_UNMERGED_BLOCKS: usize = 100;

/// The directives that may accompany `forward` in a merged block. None of them has state or metrics
/// for each block or zone.
const SHARED_DIRECTIVES: [&str; 5] = ["bind", "bufsize", "cancel", "loop", "metadata"];

/// The properties of `forward` that make it more than a destination for all names of the block.
const UNSHARED_PROPERTIES: [&str; 2] = ["except", "max_concurrent"];

/// The words of a directive and then those of its properties, line by line.
type DirectiveWords = Vec<Vec<String>>;

/// Merges blocks that only forward and have equal directives, if there are many.
pub(crate) fn merge(blocks: Vec<RawServerBlock>) -> Vec<RawServerBlock> {
    if blocks.iter().filter(|it| is_mergeable(it)).count() <= MAX_UNMERGED_BLOCKS {
        return blocks;
    }
    let mut merged: Vec<RawServerBlock> = Vec::new();
    let mut positions: HashMap<Vec<DirectiveWords>, usize> = HashMap::new();
    for mut block in blocks {
        if block.directives.iter().any(|it| it.name.text == "view") {
            // The order of blocks matters once one of them has a view, so none may move past it.
            positions.clear();
        }
        if !is_mergeable(&block) {
            merged.push(block);
            continue;
        }
        // Within the block, its own zone and the root match the same names.
        for directive in block.directives.iter_mut().filter(|it| is_forward(it)) {
            if let Some(from) = directive.arguments.first_mut() {
                ".".clone_into(&mut from.text);
            }
        }
        match positions.entry(block.directives.iter().map(words).collect()) {
            Entry::Occupied(entry) => merged[*entry.get()].keys.extend(block.keys),
            Entry::Vacant(entry) => {
                entry.insert(merged.len());
                merged.push(block);
            }
        }
    }
    merged
}

/// Returns whether a block has one `forward` for all its names, and nothing else of its own.
fn is_mergeable(block: &RawServerBlock) -> bool {
    let zones = || {
        block
            .keys
            .iter()
            .map(|key| ZoneSpec::split(&key.text).map_or("", |it| it.zone))
    };
    let mut others = block
        .directives
        .iter()
        .filter(|directive| !SHARED_DIRECTIVES.contains(&directive.name.text.as_str()));
    let (Some(forward), None) = (others.next(), others.next()) else {
        return false;
    };
    let is_whole_block =
        |from: &str| from == "." || zones().all(|zone| zone == from && !zone.contains('/'));
    let mut properties = forward.block.iter().flatten();
    is_forward(forward)
        && zones().all(|zone| !matches!(zone, "" | "."))
        && forward
            .arguments
            .first()
            .is_some_and(|from| is_whole_block(&from.text))
        && !properties.any(|it| UNSHARED_PROPERTIES.contains(&it.name.text.as_str()))
}

fn is_forward(directive: &RawDirective) -> bool {
    directive.name.text == "forward"
}

fn words(directive: &RawDirective) -> DirectiveWords {
    let properties = directive
        .block
        .iter()
        .flatten()
        .map(|property| (&property.name, &property.arguments));
    once((&directive.name, &directive.arguments))
        .chain(properties)
        .map(|(name, arguments)| once(name).chain(arguments))
        .map(|line| line.map(|word| word.text.clone()).collect())
        .collect()
}
