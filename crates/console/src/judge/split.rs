//! Causes that arise where local names and public names share a domain.

use super::{Finding, MAX_VALUES};
use crate::phrase::{all, some};
use crate::{Bypassed, Facts, Known};

/// Top-level domains that have no public zones below them.
const PRIVATE_DOMAINS: [&str; 13] = [
    "arpa",
    "corp",
    "docker",
    "example",
    "home",
    "internal",
    "intranet",
    "invalid",
    "lan",
    "local",
    "localdomain",
    "localhost",
    "test",
];

// === impl Facts ===

impl Facts {
    /// Explains a forwarded answer that leads to a local name.
    pub(super) fn public_alias(&self) -> Option<Finding> {
        let Bypassed {
            name: target,
            values,
        } = self.bypassed.as_ref()?;
        let name = &self.name;
        let local = match values.is_empty() {
            true => format!("no {} record", self.rtype),
            false => some(values, MAX_VALUES),
        };
        let text = format!(
            "Its public CNAME leads to {target}, which is also a local name, with {local}. The \
             upstream has followed the CNAME, so the local name is not used."
        );
        let remedy = format!(
            "Make {name} a local name too: add it to the container label or the hosts file line \
             that defines {target}."
        );
        Some(Finding::new("public_alias", self.answer_title(), text).or(remedy))
    }

    /// Adds to a finding that the local name hides public records of other types, if it may.
    pub(super) fn with_hidden_types(&self, found: Finding) -> Finding {
        let (Some(hidden), Some(decider)) = (&self.hidden_types, &self.decider) else {
            return found;
        };
        let is_address = matches!(
            &*self.rtype,
            "A" | "AAAA" | "PTR" | "HTTPS" | "SVCB" | "ANY"
        );
        let text = match &self.known {
            Known::OtherTypes(types) if !is_address && !types.is_empty() => format!(
                "The name has only {} records. Queries for a local name are not forwarded, so any {} record in the \
                 public zone is hidden.",
                all(types),
                self.rtype
            ),
            Known::Records if self.is_bare_domain() && found.remedy.is_none() => format!(
                "{} Any MX and TXT records of the public domain are hidden.",
                found.text
            ),
            _ => return found,
        };
        let place = decider.phrase();
        let missing: Vec<String> = hidden.missing.iter().map(ToString::to_string).collect();
        if missing.is_empty() {
            let remedy = format!(
                "{place} has no fallthrough_unsupported. Use hosts or a container label for this \
                 name, or serve the zone from a file with all of its records."
            );
            return Finding { text, ..found }.or(remedy);
        }
        let mut changes = vec![format!("{} to {place}", all(&missing))];
        let further = self.further_deciders.iter();
        changes.extend(further.map(|it| format!("fallthrough to {}", it.phrase())));
        changes.extend(
            self.lacks_forward
                .then(|| "forward to the server block".to_owned()),
        );
        let remedy = format!(
            "Add {} to have other types forwarded.",
            changes.join(", and ")
        );
        Finding { text, ..found }.or(remedy)
    }

    /// Returns whether the name looks like a registered domain. Without the public suffix list, a
    /// domain such as example.co.uk is missed; a query for its MX record is still explained.
    fn is_bare_domain(&self) -> bool {
        let top = self.name.split_once('.').map(|(_, top)| top);
        top.is_some_and(|top| !top.contains('.') && !PRIVATE_DOMAINS.contains(&top))
    }
}
