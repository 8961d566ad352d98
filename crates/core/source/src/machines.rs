//! Gives names to machines, which have addresses of their own, such as virtual machines and devices.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::net::IpAddr;

use portolan_problems::{Problem, ProblemKind};
use portolan_proto::{MAX_LABEL, Name, Rdata, is_documentation, is_private};
use portolan_table::{LocalSource, RecordRow, TableLayerId};

use crate::{Item, MemoryRefusal, NoRowsReason};

/// The settings with which a directive names its machines.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MachineNaming {
    patterns: Vec<MachinePattern>,
    ttl: u32,
}

/// A pattern for the names of machines, such as `{name}.home.arpa`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MachinePattern {
    text: String,
    /// The domain that none of its names leaves.
    domain: Name,
}

/// A machine, as its source knows it.
#[derive(Debug)]
pub struct Machine {
    /// Its identity and its facts.
    pub source: LocalSource,
    /// The names that it asks for.
    pub names: Vec<Name>,
    /// Its addresses, of which there is at least one.
    pub addresses: Result<Vec<IpAddr>, NoAddress>,
}

/// The reason why a machine has no address to serve.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NoAddress {
    /// A clause such as "it is stopped".
    pub why: String,
    /// The sentence that says how it gets its name.
    pub remedy: String,
    /// Whether it may well have the addresses that it had, so that [they are kept](Item::is_in_doubt).
    pub is_in_doubt: bool,
}

/// Turns the machines of one source into items. Of two that ask for one name, the first gets it.
#[derive(Debug)]
pub struct MachineItems {
    layer: TableLayerId,
    ttl: u32,
    owners: HashMap<Name, LocalSource>,
}

/// The problem that some machines do not fit into the memory.
pub const TOO_MANY_MACHINES: ProblemKind = ProblemKind::warning("too_many_machines");

/// The maximum number of patterns of a directive.
const MAX_PATTERNS: usize = 8;

const DEFAULT_TTL: u32 = 60;

impl MachineNaming {
    /// Creates the settings, with the defaults for those that are not written.
    ///
    /// # Errors
    ///
    /// Fails with a message if there are too many patterns.
    pub fn new(mut patterns: Vec<MachinePattern>, ttl: Option<u32>) -> Result<Self, String> {
        if patterns.len() > MAX_PATTERNS {
            return Err(format!("too many patterns: write at most {MAX_PATTERNS}"));
        }
        if patterns.is_empty() {
            patterns.push(MachinePattern::parse("{name}.home.arpa", &["{name}"])?);
        }
        Ok(Self {
            patterns,
            ttl: ttl.unwrap_or(DEFAULT_TTL),
        })
    }

    /// Returns the names of a machine, given the value of each placeholder. A value becomes one label, and a
    /// pattern that lacks one gives no name.
    pub fn names(&self, values: &[(&str, &str)]) -> Vec<Name> {
        let mut names = Vec::new();
        for name in self
            .patterns
            .iter()
            .filter_map(|pattern| pattern.expand(values))
        {
            if !names.contains(&name) {
                names.push(name);
            }
        }
        names
    }

    /// Returns the domains that have all the names.
    pub fn domains(&self) -> Vec<Name> {
        self.patterns
            .iter()
            .map(|pattern| pattern.domain.clone())
            .collect()
    }

    /// Returns the domains, and those of the reverse names.
    pub fn zones(&self) -> Vec<Name> {
        let mut zones = self.domains();
        zones.extend(
            ["in-addr.arpa", "ip6.arpa"]
                .into_iter()
                .flat_map(str::parse::<Name>),
        );
        zones
    }

    /// Begins a list of the items of all machines.
    pub fn items(&self, layer: TableLayerId) -> MachineItems {
        MachineItems {
            layer,
            ttl: self.ttl,
            owners: HashMap::new(),
        }
    }
}

impl MachinePattern {
    /// Parses a pattern that may have these `placeholders`, each with its braces.
    ///
    /// # Errors
    ///
    /// Fails with a message unless the pattern gives each machine its own name within a fixed domain.
    pub fn parse(text: &str, placeholders: &[&str]) -> Result<Self, String> {
        let invalid = |cause: &str| format!("invalid pattern '{text}': {cause}");
        let sample = placeholders
            .iter()
            .fold(text.to_owned(), |sample, placeholder| {
                sample.replace(placeholder, "x")
            });
        if sample.contains(['{', '}']) {
            let cause = format!("it can have only {}", placeholders.join(", "));
            return Err(invalid(&cause));
        }
        if !text.contains("{name}") && !text.contains("{id}") {
            return Err(invalid("it needs {name}, as in {name}.home.arpa"));
        }
        Name::from_host(&sample).map_err(|error| invalid(&format!("{error}, as in {sample}")))?;

        let domain = text
            .rsplit('}')
            .next()
            .and_then(|end| end.split_once('.'))
            .and_then(|(_, domain)| Name::from_host(domain).ok())
            .filter(|domain| !domain.is_root())
            .ok_or_else(|| invalid("it must end in a domain, as in {name}.home.arpa"))?;
        Ok(Self {
            text: text.to_owned(),
            domain,
        })
    }

    fn expand(&self, values: &[(&str, &str)]) -> Option<Name> {
        let mut text = self.text.clone();
        for (placeholder, value) in values {
            let label = self.label(value);
            if !label.is_empty() {
                text = text.replace(placeholder, &label);
            }
        }
        if text.contains('{') {
            return None;
        }
        Name::from_host(&text).ok()
    }

    /// Makes one label of a value. `nas.home.arpa` stands for `nas` if that is the pattern's domain.
    fn label(&self, value: &str) -> String {
        let own_part = value
            .split_once('.')
            .filter(|(_, rest)| Name::from_host(rest).is_ok_and(|rest| rest == self.domain))
            .map_or(value, |(first, _)| first);
        let mut label = own_part.replace(|character: char| !character.is_ascii_alphanumeric(), "-");
        label.truncate(MAX_LABEL);
        label.trim_matches('-').to_owned()
    }
}

impl NoAddress {
    /// Creates a reason that is certain.
    pub fn new(why: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self {
            why: why.into(),
            remedy: remedy.into(),
            is_in_doubt: false,
        }
    }

    /// Marks the reason as a lack of knowledge.
    #[must_use]
    pub fn in_doubt(self) -> Self {
        Self {
            is_in_doubt: true,
            ..self
        }
    }
}

impl MachineItems {
    /// Returns the item of a machine, unless that asks for no name.
    pub fn item(&mut self, machine: Machine) -> Option<Item> {
        let name = machine.names.first()?.clone();
        let rows = machine
            .addresses
            .and_then(|addresses| self.rows(&machine.source, machine.names, &addresses));
        Some(match rows {
            Ok(rows) => Item::new(machine.source, self.layer, rows),
            Err(NoAddress {
                why,
                remedy,
                is_in_doubt,
            }) => {
                let reason = NoRowsReason::Other { name, why, remedy };
                Item {
                    is_in_doubt,
                    ..Item::without_rows(machine.source, self.layer, reason)
                }
            }
        })
    }

    /// Keeps the names of an item from the machines that follow.
    pub fn reserve_names(&mut self, item: Item) {
        for row in item.rows {
            self.owners
                .entry(row.owner)
                .or_insert_with(|| item.source.clone());
        }
    }

    fn rows(
        &mut self,
        source: &LocalSource,
        names: Vec<Name>,
        addresses: &[IpAddr],
    ) -> Result<Vec<RecordRow>, NoAddress> {
        let mut rows = Vec::new();
        let mut rival = None;
        for name in names {
            match self.owners.entry(name) {
                Entry::Occupied(taken) => rival = Some(taken.get().title()),
                Entry::Vacant(free) => {
                    let row = |address: &IpAddr| {
                        RecordRow::new(free.key().clone(), (*address).into(), self.ttl)
                    };
                    rows.extend(addresses.iter().map(row));
                    free.insert(source.clone());
                }
            }
        }
        if rows.is_empty() {
            let why = format!("{} has the same name", rival.unwrap_or_default());
            return Err(NoAddress::new(why, "Rename one of the two."));
        }

        let main = rows.iter().find(|row| !row.owner.is_wildcard());
        if let Some(main) = main.map(|row| row.owner.clone()) {
            // A machine can report any address, and the reverse name of a public one is public.
            let pointers = addresses
                .iter()
                .filter(|address| is_private(**address) || is_documentation(**address))
                .map(|address| {
                    RecordRow::new(Name::reverse(*address), Rdata::Ptr(main.clone()), self.ttl)
                });
            rows.extend(pointers);
        }
        Ok(rows)
    }
}

/// Returns whether other hosts can reach a machine by this address alone.
pub fn is_usable(address: IpAddr) -> bool {
    let is_special = match address {
        IpAddr::V4(address) => address.is_link_local() || address.is_broadcast(),
        IpAddr::V6(address) => {
            address.is_unicast_link_local() || address.to_ipv4_mapped().is_some()
        }
    };
    !(is_special || address.is_unspecified() || address.is_loopback() || address.is_multicast())
}

/// Describes that some machines do not fit into the memory.
pub fn no_memory(refusal: &MemoryRefusal) -> Problem {
    let title = "There is not enough memory for the names of all machines.";
    let limit = refusal.error.limit_mib;
    Problem::new(TOO_MANY_MACHINES, refusal.source.kind.group.word, title)
        .with_private_detail(format!(
            "The first without a name is {}.",
            refusal.source.title()
        ))
        .with_remedy(format!("Raise the memory limit of {limit} MiB."))
}

#[cfg(test)]
mod tests {
    use portolan_table::SourceKind;

    use super::*;

    const PLACEHOLDERS: [&str; 3] = ["{name}", "{node}", "{id}"];

    #[test]
    fn a_value_becomes_one_label_within_the_domain() {
        let naming = naming(&[]);
        let long = "a".repeat(100);
        for (value, expected) in [
            ("Home-Assistant", Some("home-assistant")),
            ("VM 102", Some("vm-102")),
            ("login.example.net", Some("login-example-net")),
            ("nas.Home.arpa.", Some("nas")),
            ("*.{id}", Some("id")),
            ("_ldap", Some("ldap")),
            (&long, long.get(..MAX_LABEL)),
            ("*", None),
        ] {
            let expected = expected.map(|label| format!("{label}.home.arpa."));
            let names = naming.names(&[("{name}", value), ("{id}", "7")]);
            assert_eq!(names.first().map(Name::to_string), expected, "{value}");
        }
    }

    #[test]
    fn a_pattern_without_a_value_gives_no_name() {
        let names =
            naming(&["vm{id}.lan", "{name}.{node}.lan"]).names(&[("{name}", "a"), ("{node}", "b")]);
        assert_eq!(names, ["a.b.lan".parse::<Name>().unwrap()]);
    }

    #[test]
    fn a_pattern_needs_a_name_and_a_fixed_domain() {
        for (text, cause) in [
            ("{name}", "must end in a domain"),
            ("{name}.", "must end in a domain"),
            ("home.{name}", "must end in a domain"),
            ("{node}.home.arpa", "needs {name}"),
            ("{guest}.home.arpa", "can have only {name}, {node}, {id}"),
            ("{name}..arpa", "as in x..arpa"),
        ] {
            let error = MachinePattern::parse(text, &PLACEHOLDERS).unwrap_err();
            assert!(error.contains(cause), "{error}");
        }
    }

    #[test]
    fn only_a_private_address_gets_a_reverse_name() {
        let naming = naming(&["*.{name}.lan", "{name}.lan"]);
        let machine = machine(&naming, "nas", "1", &["10.0.0.5", "9.9.9.9"]);
        let item = naming.items(TableLayerId(0)).item(machine).unwrap();
        let pointer = RecordRow::new(
            "5.0.0.10.in-addr.arpa".parse().unwrap(),
            Rdata::Ptr("nas.lan".parse().unwrap()),
            DEFAULT_TTL,
        );
        assert_eq!(item.rows[4..], [pointer]);
    }

    #[test]
    fn a_name_goes_to_the_first_machine_that_asks_for_it() {
        for (patterns, row_count) in [(&["{name}.lan"][..], 0), (&["{name}.lan", "vm{id}.lan"], 2)]
        {
            let naming = naming(patterns);
            let mut items = naming.items(TableLayerId(0));
            items.item(machine(&naming, "nas", "1", &["10.0.0.1"]));
            let second = items
                .item(machine(&naming, "NAS", "2", &["10.0.0.2"]))
                .unwrap();
            assert_eq!(second.rows.len(), row_count);
            assert_eq!(second.reason.is_some(), row_count == 0);
        }
    }

    fn naming(patterns: &[&str]) -> MachineNaming {
        let patterns = patterns
            .iter()
            .map(|text| MachinePattern::parse(text, &PLACEHOLDERS).unwrap());
        MachineNaming::new(patterns.collect(), None).unwrap()
    }

    fn machine(naming: &MachineNaming, name: &str, id: &str, addresses: &[&str]) -> Machine {
        Machine {
            source: LocalSource::new(&SourceKind::ITEM, "group".into(), name.into()),
            names: naming.names(&[("{name}", name), ("{id}", id)]),
            addresses: Ok(addresses.iter().map(|text| text.parse().unwrap()).collect()),
        }
    }
}
