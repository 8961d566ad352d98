//! Warns of repeatable directives that an earlier one for the same zone hides.
//!
//! Two `auto` directories that hold the same zone get no warning, because their files are not known
//! when the configuration is loaded.

use std::collections::BTreeMap;

use portolan_authority::file::ZoneFile;
use portolan_authority::secondary::SecondaryZones;
use portolan_authority::transfer::TransferSettings;
use portolan_basic::template::Template;
use portolan_corefile::diagnostic::{Diagnostics, IgnoredDirectiveExtent};
use portolan_corefile::position::Located;
use portolan_proto::Name;
use portolan_server::rrl::RateLimits;

use crate::directive::ServerBlock;
use crate::directive::log::QueryLoggingRule;

/// The rule by which the first of several occurrences of a directive takes a zone.
#[derive(Debug)]
pub struct ZonePrecedence<T> {
    /// The name of the directive.
    pub directive: &'static str,
    /// Returns the zones of an occurrence.
    pub zones: fn(&T) -> &[Name],
    /// Whether an occurrence also hides later ones for more specific zones.
    pub hides_subzones: bool,
    /// Returns whether the first occurrence leaves no query in a common zone to the second.
    pub hides: fn(&T, &T) -> bool,
    /// The fix, for the warning.
    pub remedy: &'static str,
}

impl<T: PartialEq> ZonePrecedence<T> {
    /// Creates the rule that the first occurrence for exactly the same zone is used.
    fn first_wins(directive: &'static str, zones: fn(&T) -> &[Name], remedy: &'static str) -> Self {
        Self {
            directive,
            zones,
            hides_subzones: false,
            hides: |_, _| true,
            remedy,
        }
    }

    /// Warns of each occurrence in a server block that is hidden by an earlier, different one.
    pub fn check(&self, occurrences: &[Located<T>], sink: &mut Diagnostics) {
        let mut owners: BTreeMap<&Name, Vec<&Located<T>>> = BTreeMap::new();
        for later in occurrences {
            let mut hidden = None;
            let mut free = Vec::new();
            for zone in (self.zones)(later) {
                let depth = if self.hides_subzones { usize::MAX } else { 1 };
                let hiding = zone
                    .ancestors()
                    .take(depth)
                    .filter_map(|enclosing| owners.get(&enclosing))
                    .flatten()
                    .find(|earlier| (self.hides)(earlier, later));
                match hiding {
                    Some(&earlier) => _ = hidden.get_or_insert((zone, earlier)),
                    None => free.push(zone),
                }
            }
            if let Some((zone, earlier)) = hidden.filter(|(_, earlier)| *earlier != later) {
                let extent = if free.is_empty() {
                    IgnoredDirectiveExtent::Whole
                } else {
                    IgnoredDirectiveExtent::Part
                };
                let message = format!(
                    "this '{}' has no effect for the zone '{zone}': the one at {} is used; {}",
                    self.directive, earlier.position, self.remedy
                );
                sink.warn_ignored(self.directive, extent, &later.position, message);
            }
            if (self.hides)(later, later) {
                for zone in free {
                    owners.entry(zone).or_default().push(later);
                }
            }
        }
    }
}

/// Checks the built-in directives of a block.
pub(crate) fn check(block: &ServerBlock, sink: &mut Diagnostics) {
    ZonePrecedence::<ZoneFile>::first_wins(
        "file",
        |file| &file.zones,
        "write each file's zone after its name, or join the files with $INCLUDE",
    )
    .check(&block.file, sink);
    ZonePrecedence::<SecondaryZones>::first_wins(
        "secondary",
        |secondary| &secondary.zones,
        "move the 'transfer from' lines there",
    )
    .check(&block.secondary, sink);
    ZonePrecedence::<TransferSettings>::first_wins(
        "transfer",
        |transfer| &transfer.zones,
        "move the 'to' lines there",
    )
    .check(&block.transfer, sink);
    ZonePrecedence::<RateLimits>::first_wins("rrl", |rrl| &rrl.zones, "move the limits there")
        .check(&block.rrl, sink);
    ZonePrecedence::<QueryLoggingRule> {
        directive: "log",
        zones: |log| &log.names,
        hides_subzones: true,
        hides: |_, _| true,
        remedy: "merge them, or put the one for more specific names first",
    }
    .check(&block.log, sink);
    ZonePrecedence::<Template> {
        directive: "template",
        zones: |template| &template.zones,
        hides_subzones: true,
        hides: |earlier, later| {
            let covers_class = earlier.class.is_none() || earlier.class == later.class;
            let covers_type = earlier.rtype.is_none() || earlier.rtype == later.rtype;
            let is_final = earlier.patterns.is_empty() || earlier.fallthrough.is_none();
            covers_class && covers_type && is_final
        },
        remedy: "merge them, put the more specific one first, or give the earlier one 'match' and \
                 'fallthrough'",
    }
    .check(&block.basic.template, sink);
}
