//! The `blocklist` fuzz target: a list blocks the names that it contains, and each of its rules can
//! be traced to a line.

use portolan_proto::Rtype;

use crate::lines::{ListLineReader, MAX_LINE_BYTES};
use crate::load::{find_line, parse_list};
use crate::rule::{ListAuthor, RuleTarget, SkipReason, parse_line};
use crate::rule_set::{RuleId, RuleMatch};
use crate::subject::CheckedName;

/// The number of rules that are checked, because each check reads the list again.
const MAX_CHECKED_RULES: usize = 16;

/// Fuzzes the parser of lists. Returns whether the list is accepted and has rules.
pub fn check(input: &[u8]) -> bool {
    let Ok(list) = parse_list(input) else {
        return false;
    };
    for example in &list.examples {
        assert!(!example.line.text.contains(char::is_control));
    }
    let mut lines = ListLineReader::new(input).expect("it was read before");
    let mut rules = Vec::new();
    while let Some(line) = lines.next_line().expect("it was read before") {
        if line.text.len() <= MAX_LINE_BYTES && rules.len() < MAX_CHECKED_RULES {
            let _: Result<(), SkipReason> =
                parse_line(line.text, ListAuthor::Publisher, &mut |rule| {
                    rules.push(rule);
                });
        }
    }
    for rule in rules.iter().filter(|rule| !rule.is_badfilter) {
        let id = RuleId::of(rule);
        let line = find_line(&mut &*input, id).expect("it was read before");
        assert!(line.is_some(), "{rule:?}");

        let mut found = Vec::new();
        let mut visit = |matched: RuleMatch| found.push(matched.id);
        match &rule.target {
            RuleTarget::Name(name, _) => {
                let name = CheckedName::new(name.as_wire(), Rtype::A);
                list.rules.find_name(&name, false, &mut visit);
            }
            RuleTarget::Network(network) => list.rules.find_address(network.addr(), &mut visit),
            RuleTarget::Glob(_) | RuleTarget::Regex(_) => continue,
        }
        assert!(found.contains(&id), "{rule:?}");
    }
    !list.rules.is_empty()
}

#[cfg(test)]
#[path = "../../../../fuzz/mutations.rs"]
mod mutations;

#[test]
fn mutated_lists_contain_their_own_rules() {
    mutations::run("blocklist", 2_000, check);
}
