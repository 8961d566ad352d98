//! The kinds of directive that explanations and reports tell apart.

use portolan_corefile::source::LocalDataKind;

/// The kind of a directive that queries pass through.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DirectiveKind {
    /// A directive that answers from local data.
    Source(LocalDataKind),
    /// `template`.
    Template,
    /// `dnssec`.
    Dnssec,
    /// `dns64`.
    Dns64,
    /// `cache`.
    Cache,
    /// `forward`.
    Forward,
    /// `whoami`, which answers all names that no other directive has.
    Whoami,
    /// Any other directive.
    Other,
}

impl DirectiveKind {
    /// Returns the kind of a directive as far as its name alone tells it. Sources of names describe
    /// themselves to their server block, so they are `Other` here.
    pub fn from_name(name: &str) -> Self {
        match name {
            "template" => Self::Template,
            "dnssec" => Self::Dnssec,
            "dns64" => Self::Dns64,
            "cache" => Self::Cache,
            "forward" => Self::Forward,
            "whoami" => Self::Whoami,
            _ => Self::Other,
        }
    }

    /// Returns whether the directive answers from the cache or from upstreams.
    pub(crate) fn uses_upstreams(self) -> bool {
        matches!(self, Self::Cache | Self::Forward)
    }

    /// Returns whether the directive is a source that passes unknown names on if anything follows it.
    pub(crate) fn falls_through_if_followed(self) -> bool {
        matches!(self, Self::Source(kind) if kind.has(|traits| traits.falls_through_if_followed))
    }

    /// Returns whether the directive answers from the record table.
    pub(crate) fn uses_record_table(self) -> bool {
        matches!(self, Self::Source(kind) if kind.is_table())
    }
}
