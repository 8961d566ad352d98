//! Finds the query names that `rewrite` may turn into a given name.

use portolan_basic::rewrite::{NameMatch, NameRewrite, RewriteAction};
use portolan_config::ServerBlock;
use portolan_proto::Name;

/// The `rewrite` rules of a server block that change the query name.
pub(super) struct NameRewrites {
    rules: Vec<NameRewrite>,
    /// Whether each rewritten name is the result of one rule that can be reversed.
    is_reversible: bool,
}

impl NameRewrites {
    /// Returns the rules of a block, or `None` if it never changes the query name.
    pub(super) fn from_block(block: &ServerBlock) -> Option<Self> {
        let mut rules = Vec::new();
        let mut is_reversible = true;
        let mut may_chain = false;
        for rule in &block.basic.rewrite {
            if let RewriteAction::Name(rewrite) = &rule.action {
                let is_pattern = matches!(
                    rewrite.from,
                    NameMatch::Substring(_) | NameMatch::Pattern(_)
                );
                is_reversible &= !is_pattern && !may_chain;
                may_chain |= rule.continues;
                rules.push(rewrite.clone());
            }
        }
        (!rules.is_empty()).then_some(Self {
            rules,
            is_reversible,
        })
    }

    /// Returns the query names that may be rewritten to `name`, or `None` if they cannot be listed.
    pub(super) fn sources(&self, name: &Name) -> Option<Vec<Name>> {
        let text = name.to_string();
        let sources = self
            .rules
            .iter()
            .filter_map(|NameRewrite { from, to, .. }| {
                let source = match from {
                    NameMatch::Prefix(from) => format!("{from}{}", text.strip_prefix(to)?),
                    NameMatch::Suffix(from) => format!("{}{from}", text.strip_suffix(to)?),
                    NameMatch::Exact(from) => (text == *to).then(|| from.clone())?,
                    NameMatch::Substring(_) | NameMatch::Pattern(_) => return None,
                };
                source.parse().ok()
            });
        self.is_reversible.then(|| sources.collect())
    }

    /// Iterates over the domain names that the `rewrite` rules substitute for the query name,
    /// skipping replacements that are not valid names.
    pub(super) fn targets(&self) -> impl Iterator<Item = Name> {
        self.rules
            .iter()
            .filter_map(|rule| rule.to.trim_start_matches('.').parse().ok())
    }
}
