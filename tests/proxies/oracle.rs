//! Checks which names and addresses the sites get, by asking the real Caddy and nginx for a page.
//!
//! A proxy must serve the page for each name that Portolan answers, at each of its addresses. It must serve none
//! below a wildcard that Portolan leaves out.

mod caddy;
mod house;
mod nginx;

use std::collections::BTreeSet;
use std::net::IpAddr;

use anyhow::ensure;

use self::house::House;

/// The part of a proxy's configuration that concerns one domain.
#[derive(Debug)]
struct Site {
    /// The domain, which no other site has.
    domain: String,
    /// The text, which may have the [placeholders](House::write) of the house.
    text: String,
    /// The paths at which it may serve the page.
    paths: Vec<String>,
}

/// The labels that a site may pick from its wildcard.
const PICKED_LABELS: [&str; 2] = ["one", "two"];

/// A label that only a wildcard matches.
const UNLISTED_LABEL: &str = "any";

/// The maximum number of disagreements that a failure shows.
const MAX_SHOWN: usize = 8;

impl Site {
    /// Creates a site from a text in which `DOMAIN` stands for its domain, and `ID` for a unique word.
    fn new(number: usize, text: &str, mut paths: Vec<String>) -> Self {
        let id = format!("n{number}");
        let domain = format!("{id}.example.org");
        paths.insert(0, "/".to_owned());
        Self {
            text: text.replace("DOMAIN", &domain).replace("ID", &id),
            domain,
            paths,
        }
    }

    /// Creates a site for each text. The only directory that they may mention is `/p1`.
    fn written(texts: impl IntoIterator<Item = String>) -> Vec<Self> {
        texts
            .into_iter()
            .enumerate()
            .map(|(number, text)| Self::new(number, &text, vec!["/p1/page".to_owned()]))
            .collect()
    }

    fn unlisted_name(&self) -> String {
        format!("{UNLISTED_LABEL}.{}", self.domain)
    }

    /// Returns the names to ask for.
    fn names(&self) -> Vec<String> {
        PICKED_LABELS
            .iter()
            .map(|label| format!("{label}.{}", self.domain))
            .filter(|name| self.text.contains(name))
            .chain([self.domain.clone(), self.unlisted_name()])
            .collect()
    }
}

/// Starts Portolan with `variables` beside the running proxy, and compares the two for each name of `sites`.
fn compare(house: &House, sites: &[Site], variables: &[(&str, &str)]) -> anyhow::Result<()> {
    let server = house.start_portolan(variables)?;
    let mut disagreements = Vec::new();
    let mut served_count = 0;
    for site in sites {
        for name in site.names() {
            let served = house.addresses_with_page(&name, &site.paths)?;
            let given = house.answer(&server, &name)?;
            served_count += usize::from(!served.is_empty());
            if !agrees(&given, &served, name == site.unlisted_name()) {
                let text = &site.text;
                disagreements.push(format!(
                    "{name} has {given:?}, but is served at {served:?}:\n{text}"
                ));
            }
        }
    }
    let count = disagreements.len();
    disagreements.sort_by_key(String::len);
    disagreements.truncate(MAX_SHOWN);
    ensure!(
        count == 0,
        "{count} disagreements:\n{}",
        disagreements.join("\n")
    );
    ensure!(served_count > 0, "the proxy serves nothing");
    Ok(())
}

fn agrees(given: &BTreeSet<IpAddr>, served: &BTreeSet<IpAddr>, is_unlisted: bool) -> bool {
    if served.is_empty() {
        // An exact name is answered whatever its site does.
        given.is_empty() || !is_unlisted
    } else {
        !given.is_empty() && given.is_subset(served)
    }
}
