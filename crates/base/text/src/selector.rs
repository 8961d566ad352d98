//! Label selectors in Kubernetes syntax.

use std::str::FromStr;

/// A label selector such as `k=v,!other,k in (a,b)`, all of whose conditions must hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LabelSelector(Vec<LabelRequirement>);

/// The error for an invalid label selector. It holds the offending condition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LabelSelectorError(String);

/// One condition of a label selector, such as `k=v` or `k in (a,b)`.
#[derive(Clone, Debug, PartialEq, Eq)]
struct LabelRequirement {
    key: String,
    operator: LabelSelectorOperator,
}

/// The test that a selector applies to the value of a label.
#[derive(Clone, Debug, PartialEq, Eq)]
enum LabelSelectorOperator {
    /// The label exists, with any value.
    Exists,
    /// The label does not exist.
    Missing,
    /// The label has one of these values.
    In(Vec<String>),
    /// The label is missing or has none of these values.
    NotIn(Vec<String>),
}

impl LabelSelector {
    /// Iterates over the label keys that the selector tests.
    pub fn keys(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|requirement| requirement.key.as_str())
    }

    /// Returns whether all conditions hold. `label` looks up the value of a label by its key.
    pub fn matches<'l>(&self, label: impl Fn(&str) -> Option<&'l str>) -> bool {
        self.0.iter().all(|requirement| {
            let value = label(&requirement.key);
            let is_among =
                |values: &[String]| value.is_some_and(|value| values.iter().any(|it| it == value));
            match &requirement.operator {
                LabelSelectorOperator::Exists => value.is_some(),
                LabelSelectorOperator::Missing => value.is_none(),
                LabelSelectorOperator::In(values) => is_among(values),
                LabelSelectorOperator::NotIn(values) => !is_among(values),
            }
        })
    }
}

impl FromStr for LabelSelector {
    type Err = LabelSelectorError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let requirements = split(text).map(|part| {
            LabelRequirement::parse(part.trim())
                .ok_or_else(|| LabelSelectorError(part.trim().to_owned()))
        });
        requirements.collect::<Result<_, _>>().map(Self)
    }
}

impl std::fmt::Display for LabelSelectorError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self(part) = self;
        write!(
            f,
            "'{part}' is not a valid label selector (k, !k, k=v, k!=v, k in (a,b), k notin (a,b))"
        )
    }
}

impl std::error::Error for LabelSelectorError {}

impl LabelRequirement {
    fn parse(text: &str) -> Option<Self> {
        let of = |key: &str, operator| {
            let key = key.trim();
            is_key(key).then(|| Self {
                key: key.to_owned(),
                operator,
            })
        };
        let one = |value: &str| {
            let value = value.trim();
            let is_plain = !value.contains(['=', '!', '(', ')']);
            is_plain.then(|| vec![value.to_owned()])
        };
        if let Some(key) = text.strip_prefix('!') {
            return of(key, LabelSelectorOperator::Missing);
        }
        if let Some(head) = text.strip_suffix(')') {
            let (head, values) = head.split_once('(')?;
            let (key, word) = head.trim().rsplit_once(char::is_whitespace)?;
            let values: Vec<_> = values.split(',').map(|it| it.trim().to_owned()).collect();
            return match word {
                "in" => of(key, LabelSelectorOperator::In(values)),
                "notin" => of(key, LabelSelectorOperator::NotIn(values)),
                _ => None,
            };
        }
        if let Some((key, value)) = text.split_once("!=") {
            return of(key, LabelSelectorOperator::NotIn(one(value)?));
        }
        if let Some((key, value)) = text.split_once('=') {
            let value = value.trim_prefix('=');
            return of(key, LabelSelectorOperator::In(one(value)?));
        }
        of(text, LabelSelectorOperator::Exists)
    }
}

/// Splits a selector into conditions at the commas outside parentheses.
fn split(text: &str) -> impl Iterator<Item = &str> {
    let mut is_inside = false;
    text.split(move |c| {
        is_inside = c == '(' || is_inside && c != ')';
        c == ',' && !is_inside
    })
}

/// Returns whether `text` is a valid label key.
fn is_key(text: &str) -> bool {
    let is_odd = |c: char| c.is_whitespace() || c.is_control() || "!=(),".contains(c);
    !text.is_empty() && !text.contains(is_odd)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_conditions_of_a_selector_have_to_hold() {
        let labels = [("app", "web"), ("traefik.enable", "true"), ("empty", "")];
        let label = |key: &str| labels.iter().find(|(k, _)| *k == key).map(|(_, v)| *v);
        for (text, expected) in [
            ("app", true),
            ("db", false),
            ("!db", true),
            ("! app", false),
            ("app=web", true),
            ("app==web", true),
            ("app = web", true),
            ("app=db", false),
            ("app!=db", true),
            ("app!=web", false),
            ("db!=web", true),
            ("empty=", true),
            ("app=", false),
            ("app in (db, web)", true),
            ("app in (db)", false),
            ("app notin (db,web)", false),
            ("db notin (db)", true),
            ("traefik.enable=true,app in (web,db),!db", true),
            ("traefik.enable=true,app in (web,db),db", false),
        ] {
            let selector: LabelSelector = text.parse().unwrap();
            assert_eq!(selector.matches(label), expected, "{text}");
        }
    }

    #[test]
    fn keys_lists_the_labels_of_a_selector() {
        let selector: LabelSelector = "!a.b,c in (d, e)".parse().unwrap();
        assert_eq!(selector.keys().collect::<Vec<_>>(), ["a.b", "c"]);
    }

    #[test]
    fn invalid_selectors_are_rejected() {
        for text in [
            "", ",", "a,", "=b", "!", "a b", "a=b=c", "a in b", "a in (b", "a of (b)", "a=(b)",
            "(a)", "in (a)", "!a=b",
        ] {
            assert!(text.parse::<LabelSelector>().is_err(), "{text}");
        }
        let error = "a=b, c d".parse::<LabelSelector>().unwrap_err().to_string();
        assert!(
            error.starts_with("'c d' is not a valid label selector"),
            "{error}"
        );
    }
}
