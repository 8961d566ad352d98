//! Finds the query names that `rewrite` may turn into a given name.

use portolan_config::NameMatchKind;
use portolan_config::RewriteAction;
use portolan_config::ServerBlock;
use portolan_proto::Name;

/// The rules of a block that change the query name.
pub(super) struct NameRewrites {
    /// The kind, the pattern and the replacement of each rule.
    rules: Vec<(NameMatchKind, String, String)>,
    /// Whether each rewritten name is the result of one rule that can be reversed.
    is_reversible: bool,
}

impl NameRewrites {
    /// Returns the rules of a block, or `None` if it never changes the query name.
    pub(super) fn from_block(block: &ServerBlock) -> Option<Self> {
        let (mut rules, mut is_reversible) = (Vec::new(), true);
        let mut may_chain = false;
        for rule in &block.rewrite {
            if let RewriteAction::Name { from, to, .. } = &rule.step {
                let is_pattern =
                    matches!(from.kind, NameMatchKind::Substring | NameMatchKind::Regex);
                is_reversible &= !is_pattern && !may_chain;
                may_chain |= rule.continues;
                rules.push((from.kind, from.text.clone(), to.clone()));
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
        let sources = self.rules.iter().filter_map(|(kind, from, to)| {
            let source = match kind {
                NameMatchKind::Prefix => format!("{from}{}", text.strip_prefix(to)?),
                NameMatchKind::Suffix => format!("{}{from}", text.strip_suffix(to)?),
                _ => (text == *to).then(|| from.clone())?,
            };
            source.parse().ok()
        });
        self.is_reversible.then(|| sources.collect())
    }

    /// Returns the replacements that are names.
    pub(super) fn targets(&self) -> impl Iterator<Item = Name> {
        let rules = self.rules.iter();
        rules.filter_map(|(.., to)| to.trim_start_matches('.').parse().ok())
    }
}
