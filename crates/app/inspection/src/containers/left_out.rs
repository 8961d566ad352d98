//! The sites to which a rule gives no name, as the list of sites has them.

use portolan_proto::Name;
use portolan_table::{SourceDetails, TableSnapshot};
use serde::{Deserialize, Serialize};

use super::{SiteItem, has_local_records};
use crate::RecordProvenance;
use crate::active::ActiveConfigSnapshot;
use crate::items::kinds;
use crate::records::owner::describe;
use crate::text::display_name;

/// A site that a rule leaves out, in the form in which members send it to each other.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct LeftOutSummary {
    name: String,
    /// The word for the kind of its source.
    kind: String,
    file: Option<String>,
    line: Option<usize>,
    /// A clause, and not a word, because a later release may have more rules.
    reason: String,
    /// The member that has the site, unless it is this one.
    #[serde(skip)]
    member: Option<String>,
}

impl LeftOutSummary {
    /// Marks the site as one of another member.
    #[must_use]
    pub fn of_member(self, member: &str) -> Self {
        Self {
            member: Some(member.to_owned()),
            ..self
        }
    }

    /// Converts it to an entry of the list, unless its name is invalid.
    pub(super) fn into_item(
        self,
        table: &TableSnapshot,
        config: &ActiveConfigSnapshot,
        own_host: &str,
    ) -> Option<(Name, SiteItem)> {
        let name: Name = self.name.parse().ok()?;
        let mut reason = format!("It is left out because {}.", self.reason);
        if has_local_records(&name, table, config) {
            reason.push_str(" Another source has the name.");
        } else if let Some(member) = &self.member {
            reason = format!("{reason} On {member}, portolan explain says how to serve it anyway.");
        }
        let details = SourceDetails {
            file: self.file,
            line: self.line,
            host: self.member,
            ..SourceDetails::default()
        };
        let item = SiteItem {
            name: display_name(&name),
            addresses: Vec::new(),
            url: None,
            owner: RecordProvenance::new(kinds::find(&self.kind), details, own_host),
            reason: Some(reason),
            left_out: true,
        };
        Some((name, item))
    }
}

impl ActiveConfigSnapshot {
    /// Returns the first `limit` sites that the sources leave out.
    pub(super) fn left_out_summaries(&self, limit: usize) -> Vec<LeftOutSummary> {
        let mut summaries = Vec::new();
        for source in &self.sources {
            let sites = source.inspector.left_out_sites();
            for site in sites.iter().take(limit - summaries.len()) {
                let (kind, details) = describe(&site.source);
                summaries.push(LeftOutSummary {
                    name: site.name.to_string(),
                    kind: kind.word.to_owned(),
                    file: details.file,
                    line: details.line,
                    reason: site.reason.to_string(),
                    member: None,
                });
            }
        }
        summaries
    }

    /// Counts the sites that the sources leave out.
    pub(super) fn count_left_out_sites(&self) -> usize {
        self.sources
            .iter()
            .map(|source| source.inspector.left_out_sites().len())
            .sum()
    }
}
