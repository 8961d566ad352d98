//! The `allow` rules, which say what each TSIG key may change.

use portolan_corefile::position::Located;
use portolan_proto::{Name, Rtype};
use portolan_zone::type_name;

use crate::refusal::{Refusal, RefusalKind};

/// One `allow` property.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AllowRule {
    /// The name of the TSIG key.
    pub key: Located<Name>,
    pub(crate) names: AllowedNames,
    /// The types, or `None` for all. `ANY` stands for the deletion of all RRsets of a name.
    pub(crate) types: Option<Vec<Rtype>>,
}

/// The owner names that a rule covers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum AllowedNames {
    All,
    Apex,
    Exact(Name),
    /// All names below this one.
    Below(Name),
}

/// The permissions of one key in one zone.
pub(crate) struct KeyRights<'a> {
    pub(crate) rules: &'a [AllowRule],
    pub(crate) key: &'a Name,
    pub(crate) apex: &'a Name,
}

impl KeyRights<'_> {
    /// Checks that the key may change the records of a name and type (RFC 2136 section 3.3).
    pub(crate) fn check(&self, name: &Name, rtype: Rtype) -> Result<(), Refusal> {
        if self.own_rules().any(|it| it.covers(self.apex, name, rtype)) {
            return Ok(());
        }
        let key = relative(self.key);
        let owner = relative(name);
        let type_name = type_name(rtype);
        let reason = match rtype {
            Rtype::ANY => format!("key {key} may not delete all RRsets of {owner}"),
            _ => format!("key {key} may not change {owner} {type_name}"),
        };
        let scope = if name.is_wildcard() {
            ", where it also covers all names that the wildcard matches"
        } else {
            ""
        };
        let hint = format!("Add this line to dynupdate{scope}: allow {key} {owner} {type_name}");
        let refusal = Refusal::new(RefusalKind::NotPermitted, reason);
        Err(refusal.about(name, rtype).with_hint(hint))
    }

    /// Checks that some rule names the key. Otherwise, any key could probe the zone with
    /// prerequisites.
    pub(crate) fn check_known(&self) -> Result<(), Refusal> {
        if self.own_rules().next().is_some() {
            return Ok(());
        }
        let key = relative(self.key);
        let zone = relative(self.apex);
        let reason = format!("key {key} may not update {zone}");
        let hint = format!("Add a line to dynupdate: allow {key} NAME TYPE");
        Err(Refusal::new(RefusalKind::NotPermitted, reason).with_hint(hint))
    }

    fn own_rules(&self) -> impl Iterator<Item = &AllowRule> {
        self.rules.iter().filter(|rule| rule.key.value == *self.key)
    }
}

impl AllowRule {
    fn covers(&self, apex: &Name, name: &Name, rtype: Rtype) -> bool {
        let covers_name = match &self.names {
            AllowedNames::All => true,
            AllowedNames::Apex => name == apex,
            AllowedNames::Exact(exact) => name == exact,
            AllowedNames::Below(parent) => name != parent && name.is_within(parent),
        };
        covers_name && self.types.as_ref().is_none_or(|it| it.contains(&rtype))
    }
}

/// Formats a name without its final dot.
pub(crate) fn relative(name: &Name) -> String {
    let mut text = name.to_string();
    if !name.is_root() {
        text.pop();
    }
    text
}
