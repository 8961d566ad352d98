//! Finds the fields that a record reads, but that no query has.

use portolan_corefile::suggestion::suggestion;

use super::data::DataField;
use super::{RecordTemplate, Template};

/// Returns a warning for the first such field in a `record` of `template`.
pub(super) fn warning(template: &Template, record: &RecordTemplate) -> Option<String> {
    record
        .compiled
        .field_chains()
        .into_iter()
        .find_map(|chain| check_chain(template, chain))
}

fn check_chain(template: &Template, chain: &[Box<str>]) -> Option<String> {
    let (first, rest) = chain.split_first()?;
    let Some(field) = DataField::ALL
        .into_iter()
        .find(|field| field.name() == &**first)
    else {
        return Some(describe("", first, &DataField::ALL.map(DataField::name)));
    };

    let (second, rest) = rest.split_first()?;
    let known = field.subfields(&template.patterns);
    if !known.contains(&&**second) {
        return Some(describe(&format!(".{first}"), second, &known));
    }
    Some(describe(&format!(".{first}.{second}"), rest.first()?, &[]))
}

/// Describes a field `name` that is not among the `known` ones of `parent`.
fn describe(parent: &str, name: &str, known: &[&str]) -> String {
    let choices: Vec<String> = known
        .iter()
        .map(|known| format!("{parent}.{known}"))
        .collect();
    let hint = suggestion(name, known.iter().copied());
    let fix = if parent.strip_prefix('.') == Some(DataField::Group.name()) {
        format!("use a group that 'match' names, as in (?P<{name}>...)")
    } else if choices.is_empty() {
        format!("write {parent} without '.{name}'")
    } else {
        format!("use {}", choices.join(", "))
    };
    format!("a template has no field '{parent}.{name}'{hint}: {fix}")
}

#[cfg(test)]
mod tests {
    use crate::testing::warnings;

    #[test]
    fn an_unknown_field_is_reported_with_its_fix() {
        for (action, expected) in [
            (".Nmae", "'.Nmae' (did you mean 'Name'?): use .Zone, .Name"),
            (".name", "'.name' (did you mean 'Name'?)"),
            (".Question.Qtype", "'.Question.Qtype': use .Question.Name"),
            (".Group.hots", "'.Group.hots' (did you mean 'host'?)"),
            (".Name.Lower", "write .Name without '.Lower'"),
            (".Group.host.x", "write .Group.host without '.x'"),
        ] {
            let warnings = warnings_about(action);
            assert_eq!(warnings.len(), 1, "{action}: {warnings:?}");
            assert!(warnings[0].starts_with("Corefile:1:"), "{warnings:?}");
            assert!(warnings[0].contains(expected), "{warnings:?}");
        }
    }

    #[test]
    fn the_fields_that_a_query_has_are_not_reported() {
        for action in [
            "print .Zone .Name .Class .Type .Remote (index .Match 1)",
            "print .Question.Name .Message.Id .Group.host",
            ".Meta `view/name`",
            "with .Group }}{{ .host }}{{ end",
        ] {
            assert_eq!(warnings_about(action), [""; 0], "{action}");
        }
    }

    fn warnings_about(action: &str) -> Vec<String> {
        warnings(&format!(
            "template IN TXT {{ answer \"a. TXT {{{{ {action} }}}}\" ; match ^(?P<host>a) }}"
        ))
    }
}
