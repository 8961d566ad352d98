//! Finds the Traefik router rules in container labels.

use std::collections::BTreeSet;

use portolan_text::unquoted;
use portolan_traefik_rule::NO_SERVICE;

use crate::facts::Labels;

/// Returns the rules of all routers sorted by label key, or none if Traefik is disabled for the
/// container.
pub(crate) fn rules(labels: &Labels) -> Vec<(&str, &str)> {
    if is_off(labels) {
        return Vec::new();
    }
    labels.iter().filter(|(key, _)| is_rule(key)).collect()
}

/// Returns the lowercase keys of the rules whose router has the service `noop@internal`.
pub(super) fn rules_without_service(labels: &Labels) -> BTreeSet<String> {
    labels
        .iter()
        .filter(|(_, service)| unquoted(service) == NO_SERVICE)
        .filter_map(|(key, _)| {
            let key = key.to_ascii_lowercase();
            Some(format!("{}.rule", key.strip_suffix(".service")?))
        })
        .collect()
}

/// Returns whether the label `key` is a rule, or can disable the rules.
pub(super) fn is_read(key: &str) -> bool {
    is_rule(key) || key.eq_ignore_ascii_case(ENABLE_LABEL)
}

/// Returns whether `key` is a router rule such as `traefik.http.routers.R.rule`, ignoring case.
fn is_rule(key: &str) -> bool {
    let key = key.to_ascii_lowercase();
    let parts: Vec<&str> = key.splitn(6, '.').collect();
    let ["traefik", section, "routers", router, "rule"] = parts.as_slice() else {
        return false;
    };
    SECTIONS.contains(section) && !router.is_empty()
}

/// Returns whether a label disables Traefik for the container.
fn is_off(labels: &Labels) -> bool {
    labels.iter().any(|(key, value)| {
        key.eq_ignore_ascii_case(ENABLE_LABEL) && FALSE_VALUES.contains(&unquoted(value))
    })
}

/// The label that turns Traefik on or off.
const ENABLE_LABEL: &str = "traefik.enable";

/// The texts that Go reads as false.
pub(super) const FALSE_VALUES: [&str; 6] = ["0", "f", "F", "false", "False", "FALSE"];

/// The protocol sections whose routers can match host names.
const SECTIONS: [&str; 2] = ["http", "tcp"];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rule_labels_are_recognized() {
        for (key, expected) in [
            ("traefik.http.routers.app.rule", true),
            ("traefik.tcp.routers.app.rule", true),
            ("Traefik.HTTP.Routers.app.Rule", true),
            ("traefik.udp.routers.app.rule", false),
            ("traefik.http.routers.rule", false),
            ("traefik.http.routers..rule", false),
            ("traefik.http.routers.a.b.rule", false),
            ("traefik.http.routers.app.rule.x", false),
            ("traefik.http.routers.app.rules", false),
            ("traefik.http.services.app.rule", false),
            ("traefik", false),
            ("", false),
        ] {
            assert_eq!(is_rule(key), expected, "{key}");
        }
    }

    #[test]
    fn only_a_false_value_disables_rules() {
        for (key, value, expected) in [
            ("traefik.enable", "false", false),
            ("traefik.enable", " False ", false),
            ("traefik.enable", "\"false\"", false),
            ("Traefik.Enable", "0", false),
            ("traefik.enable", "true", true),
            ("traefik.enable", "", true),
            ("traefik.enable", "no", true),
            ("traefik.enabled", "false", true),
        ] {
            let labels = Labels::from_iter([
                (
                    "traefik.http.routers.app.rule".to_owned(),
                    "Host(`a.example`)".to_owned(),
                ),
                (key.to_owned(), value.to_owned()),
            ]);
            assert_eq!(rules(&labels).len(), usize::from(expected), "{key}={value}");
        }
    }
}
