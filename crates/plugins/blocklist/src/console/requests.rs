//! The parameters of each change. Their doc comments are also their descriptions in the API.

use std::str::FromStr;
use std::time::Duration;

use portolan_admin::fields::{Parsed, Switch};
use portolan_clients::{ClientName, ClientPattern};
use portolan_console::parameters::name;
use portolan_household::client::{TypedName, parse_name};
use portolan_household::expression::Expression;
use portolan_household::rule::{NamePattern, RuleAction, RuleSlot, rule_name};
use portolan_household::service::ServiceId;
use portolan_household::{ChangeError, Schedule};
use portolan_inspection::clients::selection::name_of_label;
use portolan_inspection::text::display_name;
use portolan_proto::{Name, Rtype};
use schemars::JsonSchema;
use serde::Deserialize;

#[derive(Deserialize, JsonSchema)]
pub(super) struct AudienceParameters {
    /// An address, a range, a MAC address or a client name; all clients without it.
    pub(super) client: Option<Parsed<TypedClient>>,
    /// The name of a group.
    pub(super) group: Option<Parsed<GroupName>>,
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct NamesParameters {
    /// A name, a URL, a regular expression between slashes, or `service:ID`.
    name: String,
    /// `on` to leave out the subdomains.
    exact: Option<Switch>,
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct RuleParameters {
    /// A note for people. If it is omitted, a repeated rule keeps its note. An empty text clears it.
    pub(super) comment: Option<String>,
    /// The time after which the rule ends, such as `15m`.
    #[serde(rename = "for")]
    pub(super) duration: Option<Parsed<TypedDuration>>,
    /// The weekly times of a group's rule, such as `mon-fri 13:00-18:00`, separated by semicolons.
    pub(super) during: Option<Parsed<Schedules>>,
    /// One weekly time to add to those of the same rule.
    pub(super) add_during: Option<Parsed<Schedule>>,
    /// The time zone for a group that has none yet, such as `Europe/Berlin`.
    pub(super) time_zone: Option<String>,
    /// `on` for a deny rule that a pause does not lift, or an allow rule that lifts offline time.
    pub(super) always: Option<Switch>,
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct ForgetParameters {
    /// `lasting`, `weekly` or `temporary` to keep the other rules for the same names and clients.
    pub(super) only: Option<Parsed<RuleSlot>>,
    /// `allow` or `deny` to keep the rules with the other effect.
    pub(super) effect: Option<Parsed<RuleAction>>,
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct PauseParameters {
    /// The length of the pause, such as `5m`.
    pub(super) duration: Parsed<TypedDuration>,
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct ResumeParameters {
    /// `on` to end only the pause for all clients, and keep those of single clients and groups.
    pub(super) keep_others: Option<Switch>,
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct NoParameters {}

#[derive(Deserialize, JsonSchema)]
pub(super) struct NewListParameters {
    /// A URL, or a name from the catalog.
    pub(super) source: String,
    /// The name of the list.
    pub(super) name: Option<String>,
    /// `on` for a list of names that are never blocked.
    pub(super) allow: Option<Switch>,
    /// The only groups to which the list applies, separated by commas; all that filter without it.
    pub(super) groups: Option<Parsed<GroupNames>>,
    /// The groups to which a list for all others does not apply, separated by commas.
    pub(super) except_groups: Option<Parsed<GroupNames>>,
    /// `on` for a list that a pause does not lift, or `off`.
    pub(super) always: Option<Switch>,
    /// `on` to refuse a URL that another list has.
    pub(super) new: Option<Switch>,
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct ListParameters {
    /// The name of the list.
    pub(super) name: String,
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct MarkParameters {
    /// The name of the list.
    pub(super) name: String,
    /// `on` if a pause does not lift it, or `off`.
    pub(super) always: Switch,
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct AssignmentParameters {
    /// The name of the list.
    pub(super) name: String,
    /// The name of a group.
    pub(super) group: Parsed<GroupName>,
    /// `off` to take the list from the group.
    pub(super) applies: Option<Switch>,
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct NameParameters {
    /// The name of the group.
    pub(super) name: Parsed<GroupName>,
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct ClientNameParameters {
    /// The name of the client.
    pub(super) name: Parsed<TypedName>,
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct ClientParameters {
    /// The name of the client, in any script.
    pub(super) name: Parsed<TypedName>,
    /// Addresses, ranges, MAC addresses or current names, separated by commas.
    pub(super) ids: Option<String>,
    /// The name of a group.
    pub(super) group: Option<Parsed<GroupName>>,
    /// A group to use instead, which is created if it is missing.
    pub(super) new_group: Option<Parsed<GroupName>>,
    /// The present name of a client that is renamed, with its rules.
    pub(super) from: Option<Parsed<TypedName>>,
    /// `on` to add the IDs to those that the client has.
    pub(super) add: Option<Switch>,
    /// `on` to refuse a name that is taken.
    pub(super) new: Option<Switch>,
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct GroupParameters {
    /// The name of the group.
    pub(super) name: Parsed<GroupName>,
    /// `off` to exempt the group from all lists, or `on`.
    pub(super) filtering: Option<Switch>,
    /// `on` or `off`.
    pub(super) safe_search: Option<Switch>,
    /// Schedules such as `sun-thu 21:00-07:00`, separated by semicolons, or `none`.
    pub(super) offline: Option<Parsed<Schedules>>,
    /// One schedule to add to the others.
    pub(super) add_offline: Option<Parsed<Schedule>>,
    /// One schedule to remove.
    pub(super) remove_offline: Option<Parsed<Schedule>>,
    /// A time zone such as `Europe/Berlin`.
    pub(super) time_zone: Option<String>,
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct OfflineParameters {
    /// The name of the group.
    pub(super) name: Parsed<GroupName>,
    /// A time such as `2h`; until it is brought online without it.
    pub(super) duration: Option<Parsed<TypedDuration>>,
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct OnlineParameters {
    /// The name of the group.
    pub(super) name: Parsed<GroupName>,
    /// A time such as `30m`, by which the present or next offline time starts later.
    pub(super) duration: Option<Parsed<TypedDuration>>,
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct ClientStateParameters {
    /// The name, the address or the MAC address of the client.
    pub(super) name: Parsed<TypedClient>,
    /// A time such as `30m`.
    pub(super) duration: Option<Parsed<TypedDuration>>,
}

/// The name of a group.
#[derive(Clone, Copy)]
pub(super) struct GroupName(pub(super) ClientName);

pub(super) struct GroupNames(pub(super) std::collections::BTreeSet<ClientName>);

pub(super) struct Schedules(pub(super) Vec<Schedule>);

/// A selection of clients, with the word that was typed for it.
pub(super) struct TypedClient {
    pub(super) pattern: ClientPattern,
    pub(super) word: String,
}

/// A duration such as `5m`.
#[derive(Clone, Copy)]
pub(crate) struct TypedDuration(pub(super) Duration);

impl NamesParameters {
    /// Returns the names of a new rule.
    pub(super) fn for_new_rule(&self) -> Result<NamePattern, ChangeError> {
        self.parse()
            .map_err(|cause| ChangeError::invalid("name", cause))
    }

    /// Returns the names of the rules that may be meant, the most likely first. A stored rule is found
    /// as it is listed, even if a new one could not have its names.
    pub(super) fn for_stored_rule(&self) -> Result<Vec<NamePattern>, ChangeError> {
        let listed = match self.expression() {
            Some(text) => Some(NamePattern::Regex(Expression::unchecked(text))),
            None if self.service().is_some() => None,
            None => Name::from_host(&self.name)
                .ok()
                .filter(|name| !name.is_wildcard())
                .map(|name| self.pattern(name)),
        };
        let names = listed.map_or_else(|| self.for_new_rule(), Ok)?;
        let exact = names.name().cloned().map(NamePattern::Exact);
        Ok([names].into_iter().chain(exact).collect())
    }

    fn parse(&self) -> Result<NamePattern, String> {
        let text = self.name.as_str();
        if let Some(id) = self.service() {
            return if is_on(self.exact) {
                Err(
                    "a service cannot be exact, because its rules say which names it has"
                        .to_owned(),
                )
            } else {
                id.parse().map(NamePattern::Service)
            };
        } else if let Some(text) = self.expression() {
            return Expression::parse(text)
                .map(NamePattern::Regex)
                .map_err(|error| error.to_string());
        } else if text.starts_with('/') {
            return Err(
                r"write a regular expression between slashes, such as /^ads?\./".to_owned(),
            );
        } else if text.starts_with('*') && is_on(self.exact) {
            return Err("an exact rule has no subdomains: remove the *".to_owned());
        } else if text == "*" {
            return Ok(NamePattern::Regex(Expression::everything()));
        }
        // A URL yields its host, because people paste them from the browser.
        let host = match name(text) {
            Ok((name, Rtype::A)) => rule_name(&display_name(&name)).ok(),
            Ok(_) => return Err(format!("{text:?} is an address, but a rule needs a name")),
            Err(_) => None,
        };
        host.map(|host| self.pattern(host)).ok_or_else(|| {
            format!(
                "{text:.100} is not a domain name: write a name such as example.org, or a \
                 regular expression between slashes"
            )
        })
    }

    fn service(&self) -> Option<&str> {
        let (prefix, id) = self.name.split_at_checked(ServiceId::PREFIX.len())?;
        prefix.eq_ignore_ascii_case(ServiceId::PREFIX).then_some(id)
    }

    fn expression(&self) -> Option<&str> {
        self.name.strip_circumfix('/', '/')
    }

    fn pattern(&self, name: Name) -> NamePattern {
        if is_on(self.exact) {
            NamePattern::Exact(name)
        } else {
            NamePattern::Subdomains(name)
        }
    }
}

impl FromStr for GroupName {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        parse_name(text).map(Self)
    }
}

impl FromStr for GroupNames {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        text.split(',')
            .map(|name| parse_name(name.trim()))
            .collect::<Result<_, _>>()
            .map(Self)
    }
}

impl FromStr for Schedules {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "none" => Ok(Self(Vec::new())),
            _ => text
                .split(';')
                .map(str::parse)
                .collect::<Result<_, _>>()
                .map(Self),
        }
    }
}

impl FromStr for TypedClient {
    type Err = <ClientPattern as FromStr>::Err;

    fn from_str(word: &str) -> Result<Self, Self::Err> {
        let pattern = word
            .parse()
            .or_else(|error| name_of_label(word).ok_or(error)?.as_str().parse())?;
        let word = match &pattern {
            ClientPattern::Name(name) => name.to_string(),
            ClientPattern::Id(_) => word.to_owned(),
        };
        Ok(Self { pattern, word })
    }
}

impl FromStr for TypedDuration {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        // For a bare number, `humantime` would suggest milliseconds.
        humantime::parse_duration(text)
            .map(Self)
            .map_err(|_| match text.parse::<u32>() {
                Ok(number) => format!("the unit is missing: write {number}m for minutes"),
                Err(_) => "write a duration such as 30s, 5m or 1h".to_owned(),
            })
    }
}

pub(super) fn is_on(switch: Option<Switch>) -> bool {
    switch == Some(Switch(true))
}

#[cfg(test)]
mod tests {
    use portolan_admin::fields::read;

    use super::*;

    fn names(fields: &str) -> NamesParameters {
        read(fields).unwrap()
    }

    #[test]
    fn a_rule_may_have_a_url_as_its_name() {
        let names = names("name=https%3A%2F%2Fshop.example.org%2Fcart&exact=+").for_new_rule();
        assert_eq!(
            names,
            Ok(NamePattern::Subdomains("shop.example.org".parse().unwrap()))
        );
    }

    #[test]
    fn a_mistake_in_the_names_of_a_new_rule_is_named() {
        for (fields, cause) in [
            ("name=192.0.2.1", "a rule needs a name"),
            ("name=/ad(s/", "unclosed group"),
            ("name=/ads", "between slashes"),
            ("name=/a+b/", "no spaces"),
            ("name=*.test&exact=on", "no subdomains"),
        ] {
            let error = names(fields).for_new_rule().unwrap_err();
            assert!(error.cause.contains(cause), "{error}");
        }
    }

    #[test]
    fn a_stored_rule_is_found_although_a_new_one_could_not_have_its_names() {
        for text in ["192.0.2.1", "/^fe80:/", "/a;querytype=A/"] {
            let names = names(&format!("name={text}"));
            assert!(names.for_new_rule().is_err());
            assert_eq!(names.for_stored_rule().unwrap()[0].to_string(), text);
        }
    }
}
