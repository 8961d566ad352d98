//! What the query of a URL asks for.

use std::collections::BTreeSet;
use std::net::IpAddr;

use portolan_console::{Filter, Part};
use portolan_proto::{Name, Rtype};

use crate::url::unescaped;

/// What is wrong with a query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Fault {
    /// The parameter; none if one is missing.
    pub(super) parameter: Option<String>,
    /// What is wrong.
    pub(super) detail: String,
}

/// What is to be explained.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Asked {
    /// The name.
    pub(super) name: Name,
    /// The type.
    pub(super) rtype: Rtype,
    /// Whose question it would be; none for that of whoever asks.
    pub(super) client: Option<IpAddr>,
    /// The listener, as typed; none for the first.
    pub(super) to: Option<String>,
    /// Whether upstreams are to be asked.
    pub(super) resolve: bool,
}

/// Items that a part of a list has unless told otherwise.
const LIMIT: usize = 100;

/// Most items of a part.
const MAX_LIMIT: usize = 1_000;

/// Longest value of a parameter, in octets: the longest name, each octet escaped.
const MAX_VALUE: usize = 1_100;

/// The kinds of events that may be asked for.
const KINDS: [&str; 2] = ["status", "change"];

// === impl Fault ===

impl Fault {
    /// Something wrong with a parameter.
    pub(super) fn of(parameter: &str, detail: impl Into<String>) -> Self {
        Self {
            parameter: Some(parameter.to_owned()),
            detail: format!("{parameter}: {}", detail.into()),
        }
    }
}

/// Checks that this endpoint takes no parameters.
pub(super) fn none(query: &str) -> Result<(), Fault> {
    read(query, &[], |_, _| Ok(()))
}

/// Reads the name of a publisher.
pub(super) fn publisher(query: &str) -> Result<String, Fault> {
    let mut name = String::new();
    read(query, &["name"], |_, value| {
        name = value;
        Ok(())
    })?;
    Ok(name)
}

/// Reads which part of a list is wanted.
pub(super) fn part(query: &str) -> Result<Part, Fault> {
    let mut part = Part {
        after: None,
        limit: LIMIT,
    };
    read(query, &["limit", "after"], |key, value| {
        match key {
            "limit" => part.limit = limit(&value)?,
            _ => part.after = Some(value),
        }
        Ok(())
    })?;
    Ok(part)
}

/// Reads which kinds of events are wanted.
pub(super) fn kinds(query: &str) -> Result<BTreeSet<&'static str>, Fault> {
    let mut kinds = BTreeSet::from(KINDS);
    read(query, &["only"], |_, value| {
        let named = value.split(',').map(|name| {
            let known = KINDS.iter().find(|kind| **kind == name).copied();
            known.ok_or_else(|| format!("{name:?} is not one of {}", KINDS.join(", ")))
        });
        kinds = named.collect::<Result<_, _>>()?;
        Ok(())
    })?;
    Ok(kinds)
}

/// That the item is not there any more that a part of a list was to begin behind.
pub(super) fn gone() -> Fault {
    Fault::of(
        "after",
        "this item no longer exists; omit the parameter to start again",
    )
}

/// Reads which records are wanted.
pub(super) fn records(query: &str) -> Result<Filter, Fault> {
    let mut filter = Filter {
        limit: LIMIT,
        ..Filter::default()
    };
    let known = ["q", "type", "host", "state", "limit", "after"];
    read(query, &known, |key, value| {
        match key {
            "q" => filter.text = Some(value.to_lowercase()).filter(|text| !text.is_empty()),
            "type" if value.is_empty() => {}
            "type" => filter.rtype = Some(rtype(&value)?.to_string()),
            "host" => filter.host = Some(value).filter(|host| !host.is_empty()),
            "state" if ["", "served", "hidden"].contains(&&*value) => {
                filter.state = Some(value).filter(|state| !state.is_empty());
            }
            "state" => return Err(format!("{value:?} is neither served nor hidden")),
            "limit" => filter.limit = limit(&value)?,
            _ => filter.after = Some(value.parse().map_err(|error| format!("{error}"))?),
        }
        Ok(())
    })?;
    Ok(filter)
}

/// Reads what is to be explained.
pub(super) fn asked(query: &str) -> Result<Asked, Fault> {
    let (mut target, mut kind, mut client, mut to, mut resolve) = (None, None, None, None, false);
    let known = ["name", "type", "client", "to", "resolve"];
    read(query, &known, |key, value| {
        match key {
            "name" => target = Some(name(&value)?),
            "type" if value.is_empty() => {}
            "type" => kind = Some(rtype(&value)?),
            "client" if value.is_empty() => {}
            "client" => {
                let read = value.parse::<IpAddr>();
                client = Some(read.map_err(|_| format!("{value:?} is not an IP address"))?);
            }
            "to" => to = Some(value).filter(|to| !to.is_empty()),
            _ => {
                let wrong = |_| format!("{value:?} is neither true nor false");
                resolve = value.parse().map_err(wrong)?;
            }
        }
        Ok(())
    })?;
    let (name, usual) = target.ok_or_else(|| Fault {
        parameter: None,
        detail: "the name is missing; add name=NAME".to_owned(),
    })?;
    Ok(Asked {
        name,
        rtype: kind.unwrap_or(usual),
        client,
        to,
        resolve,
    })
}

/// Reads a name, and the type that is asked for unless told otherwise. An address means its
/// reverse name; of a URL the host counts.
fn name(text: &str) -> Result<(Name, Rtype), String> {
    let text = text.trim();
    let rest = text.split_once("://").map_or(text, |(_, rest)| rest);
    let host = rest.split(['/', '?', '#']).next().unwrap_or(rest);
    let bare = host.trim_start_matches('[').trim_end_matches(']');
    if let Ok(address) = bare.parse::<IpAddr>() {
        return Ok((Name::reverse(address), Rtype::PTR));
    }
    let host = match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|octet| octet.is_ascii_digit()) => name,
        _ => host,
    };
    let name = Name::from_ascii_or_idn(host).map_err(|error| error.to_string())?;
    Ok((name, Rtype::A))
}

/// Reads how many items there are at most.
fn limit(text: &str) -> Result<usize, String> {
    let limit = text.parse().ok();
    let limit = limit.filter(|limit| (1..=MAX_LIMIT).contains(limit));
    limit.ok_or_else(|| format!("{text:?} is not a number from 1 to {MAX_LIMIT}"))
}

/// Reads a type.
fn rtype(text: &str) -> Result<Rtype, String> {
    let upper = text.to_ascii_uppercase();
    upper
        .parse()
        .map_err(|_| format!("{text:?} is not a record type, such as A or TYPE65"))
}

/// Hands each parameter to `take`, which says what is wrong with it. Each is one of `known`, and
/// is there once.
pub(super) fn read(
    query: &str,
    known: &[&str],
    mut take: impl FnMut(&str, String) -> Result<(), String>,
) -> Result<(), Fault> {
    let mut seen: Vec<&str> = Vec::new();
    for parameter in query.split('&').filter(|parameter| !parameter.is_empty()) {
        let (key, value) = parameter.split_once('=').unwrap_or((parameter, ""));
        let Some(key) = known.iter().find(|known| **known == key) else {
            let shown: String = key.chars().take(48).collect();
            let detail = match known {
                [] => "this endpoint takes no parameters".to_owned(),
                _ => format!("is not one of {}", known.join(", ")),
            };
            return Err(Fault::of(&shown, detail));
        };
        if seen.contains(key) {
            return Err(Fault::of(key, "is given twice"));
        }
        seen.push(key);
        // Forms write a space like this.
        let value = unescaped(&value.replace('+', " "));
        let value = value.filter(|value| value.len() <= MAX_VALUE);
        let value = value.ok_or_else(|| Fault::of(key, "cannot be read"))?;
        take(key, value).map_err(|detail| Fault::of(key, detail))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_may_be_an_address_or_a_url() {
        for (text, expected, rtype) in [
            ("app.example.org", "app.example.org.", Rtype::A),
            (
                "https%3A%2F%2Fapp.example.org%3A8443%2Fx%3Fy",
                "app.example.org.",
                Rtype::A,
            ),
            ("app.example.org:80", "app.example.org.", Rtype::A),
            ("192.0.2.10", "10.2.0.192.in-addr.arpa.", Rtype::PTR),
            ("b%C3%BCcher.example", "xn--bcher-kva.example.", Rtype::A),
        ] {
            let asked = asked(&format!("name={text}")).unwrap();
            assert_eq!((&*asked.name.to_string(), asked.rtype), (expected, rtype));
        }
        let all = asked("name=a&type=aaaa&client=192.0.2.7&to=%3A54&resolve=true").unwrap();
        assert_eq!(all.rtype, Rtype::AAAA);
        assert_eq!(all.client, Some([192, 0, 2, 7].into()));
        assert_eq!((all.to.as_deref(), all.resolve), (Some(":54"), true));
    }

    #[test]
    fn what_cannot_be_meant_is_refused_with_the_parameter() {
        for (query, parameter, detail) in [
            ("", None, "the name is missing; add name=NAME"),
            (
                "name=a&type=NOPE",
                Some("type"),
                "type: \"NOPE\" is not a record type, such as A or TYPE65",
            ),
            ("name=a&name=b", Some("name"), "name: is given twice"),
            (
                "name=a&client=me",
                Some("client"),
                "client: \"me\" is not an IP address",
            ),
            (
                "nam=a",
                Some("nam"),
                "nam: is not one of name, type, client, to, resolve",
            ),
            ("name=%zz", Some("name"), "name: cannot be read"),
        ] {
            let fault = asked(query).unwrap_err();
            assert_eq!(
                (fault.parameter.as_deref(), &*fault.detail),
                (parameter, detail)
            );
        }
        let detail = |query| records(query).unwrap_err().detail;
        assert_eq!(
            detail("limit=0"),
            "limit: \"0\" is not a number from 1 to 1000"
        );
        assert!(detail("limit=1001").ends_with("from 1 to 1000"));
        assert_eq!(
            detail("state=x"),
            "state: \"x\" is neither served nor hidden"
        );
        assert_eq!(
            kinds("only=status,news").unwrap_err().detail,
            "only: \"news\" is not one of status, change"
        );
        assert_eq!(
            none("a=1").unwrap_err().detail,
            "a: this endpoint takes no parameters"
        );
    }

    #[test]
    fn empty_fields_of_a_form_ask_for_everything() {
        let filter = records("q=&type=&host=&state=").unwrap();
        let everything = Filter {
            limit: LIMIT,
            ..Filter::default()
        };
        assert_eq!(filter, everything);
    }
}
