//! A property test with real servers: whatever the API, a restore or an importer stores can be listed,
//! backed up, restored and removed. The household crate has the same test for merges.

use std::fs;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_testkit::random::case_count;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};

use crate::backup::fixture::file_with;
use crate::blocklist::fixture::FilteringServer;
use crate::blocklist::import::teleporter::archive;

const DIRECTIVES: &str = "blocklist;custom-records";

const SITES: [&str; 6] = [
    "a.example",
    "b.a.example",
    "a-b.ads.example",
    "track1.example",
    "192.0.2.1",
    "xn--bcher-kva.example",
];

const EXPRESSIONS: [&str; 7] = [
    r"^[\w-]+\.ads\.example$",
    r"^[\w\-]+\.ads\.example$",
    r"^track[0-9]+\.",
    r"(\.|^)a\.example$",
    r"^[^:]+\.a\.",
    r"^fe80:",
    ".*",
];

/// The last bytes of the addresses of the clients.
const CLIENTS: [u8; 3] = [1, 7, 8];

fn pick<'a>(random: &mut StdRng, choices: &[&'a str]) -> &'a str {
    choices.choose(random).copied().unwrap_or_default()
}

fn pi_hole(random: &mut StdRng) -> anyhow::Result<Vec<u8>> {
    let fixed_rows = "INSERT INTO \"group\" (id, enabled, name) VALUES (1, 1, 'Kids');
        INSERT INTO client (id, ip, comment) VALUES (1, '127.0.0.7', 'Tablet'), (2, '127.0.0.8', '');
        INSERT INTO client_by_group VALUES (1, 1), (2, 0), (2, 1);
        INSERT INTO adlist (id, address, enabled, type) VALUES (1, 'HTTP://127.0.0.1:1/a/../ads', 1, 0);
        INSERT INTO adlist_by_group VALUES (1, 1);";
    let mut sql = fixed_rows.to_owned();
    for id in 0..8 {
        let kind = random.random_range(0..4);
        let group = random.random_range(0..2);
        let text = pick(random, if kind < 2 { &SITES } else { &EXPRESSIONS });
        sql += &format!(
            "INSERT INTO domainlist (id, type, domain, enabled, comment) VALUES ({id}, {kind}, '{text}', 1, 'why');
            INSERT INTO domainlist_by_group VALUES ({id}, {group});"
        );
    }
    archive(
        &format!(
            "[dns]\nhosts = [\"192.0.2.9 {}\"]\n",
            pick(random, &SITES[..4])
        ),
        &sql,
    )
}

fn adguard_home(random: &mut StdRng) -> Vec<u8> {
    let rules: Value = (0..8)
        .map(|_| {
            let pattern = if random.random() {
                format!("||{}^", pick(random, &SITES))
            } else {
                format!("/{}/", pick(random, &EXPRESSIONS))
            };
            let start = pick(random, &["", "@@"]);
            let end = pick(random, &["", "$important", "$client=127.0.0.7"]);
            json!(format!("{start}{pattern}{end}"))
        })
        .collect();
    let rewrites = json!([{"domain": pick(random, &SITES[..4]), "answer": pick(random, &SITES)}]);
    format!(
        "dns:\n  port: 53\nfiltering:\n  rewrites: {rewrites}\nuser_rules: {rules}\nschema_version: 29\n"
    )
    .into_bytes()
}

fn backup(random: &mut StdRng) -> Vec<u8> {
    let mut settings = std::collections::BTreeMap::new();
    for _ in 0..8 {
        let names = match pick(random, &["rule", "exact", "regex"]) {
            "regex" => format!("regex/{}", pick(random, &EXPRESSIONS)),
            kind => format!("{kind}/{}.", pick(random, &SITES)),
        };
        let audience = pick(random, &["", " group:kids", " tablet", " 127.0.0.8"]);
        settings.insert(
            format!("block/{names}{audience}"),
            pick(random, &["allow", "deny"]).to_owned(),
        );
    }
    for name in ["tablet", "10.0.0.1"] {
        let client = json!({"ids": [pick(random, &["127.0.0.7", "127.0.0.8"])], "group": pick(random, &["kids", "10.0.0.2"])});
        settings.insert(format!("client/{name}"), client.to_string());
    }
    file_with(settings).to_string().into_bytes()
}

fn random_command(random: &mut StdRng) -> String {
    let site = pick(random, &SITES);
    let expression = pick(random, &EXPRESSIONS);
    let action = pick(random, &["allow", "deny", "forget"]);
    let audience = pick(random, &["", " --group kids", " --client tablet"]);
    match random.random_range(0..7) {
        0 | 1 => format!("block {action} {site}{audience}"),
        2 | 3 => format!("block {action} /{expression}/{audience}"),
        4 => format!("group {} kids", pick(random, &["set", "offline", "remove"])),
        5 => "block list add http://127.0.0.1:1/more --except-group kids".to_owned(),
        _ => format!(
            "record set {site} {}",
            pick(random, &["A 192.0.2.8", "CNAME a.example"])
        ),
    }
}

impl FilteringServer {
    pub(super) fn json(&self, line: &str) -> anyhow::Result<Value> {
        Ok(serde_json::from_str(&self.command(line, "")?.stdout)?)
    }

    pub(super) fn restore(&self, file: &[u8]) -> anyhow::Result<()> {
        let path = self.server.process.directory().join("file");
        fs::write(&path, file)?;
        self.change(&[&format!("restore {}", path.display())])
    }

    fn all_answers(&self) -> anyhow::Result<Vec<String>> {
        CLIENTS
            .into_iter()
            .flat_map(|client| SITES.map(|site| (client, site)))
            .map(|(client, site)| {
                let response = self.query_from(client, site, RecordType::A)?;
                let values: Vec<_> = response
                    .answers
                    .iter()
                    .map(|record| record.data.to_string())
                    .collect();
                Ok(format!(
                    "{client} {site} {} {values:?}",
                    response.metadata.response_code
                ))
            })
            .collect()
    }

    /// Removes everything under the name with which it is listed.
    pub(super) fn remove_all(&self) -> anyhow::Result<()> {
        let items = |list: &Value| list.as_array().cloned().unwrap_or_default();
        let name = |item: &Value| item["name"].as_str().unwrap_or_default().replace(' ', "~");
        let blocking = self.json("block --json")?;
        for rule in items(&blocking["rules"]) {
            let options: String = ["client", "group"]
                .into_iter()
                .filter_map(|field| Some(format!(" --{field} {}", rule[field].as_str()?)))
                .collect();
            let exact = if rule["exact"] == true {
                " --exact"
            } else {
                ""
            };
            // One command removes both spellings of a regular expression.
            let ended =
                self.command(&format!("block forget {}{options}{exact}", name(&rule)), "")?;
            ensure!(matches!(ended.code, Some(0 | 5)), "{rule}: {ended:?}");
        }
        let mut lines = vec!["block resume".to_owned()];
        lines.extend(
            items(&blocking["lists"])
                .iter()
                .map(|list| format!("block list remove {}", name(list))),
        );
        lines.extend(
            items(&self.json("client --json")?)
                .iter()
                .map(|client| format!("client remove {}", name(client))),
        );
        for record in items(&self.json("records --json")?["items"])
            .iter()
            .filter(|record| record["type"] != "PTR")
        {
            lines.push(format!(
                "record delete {} {}",
                name(record),
                record["type"].as_str().unwrap_or_default()
            ));
        }
        self.change(&lines.iter().map(String::as_str).collect::<Vec<_>>())?;
        for group in items(&self.json("group --json")?)
            .iter()
            .filter(|group| group["name"] != "default")
        {
            self.change(&[&format!("group remove {}", name(group))])?;
        }
        let left = items(&self.json("backup -")?["settings"]);
        ensure!(
            left.iter().all(|setting| setting["key"] == "group/default"),
            "{left:?}"
        );
        Ok(())
    }
}

#[test]
fn whatever_is_stored_gives_the_same_answers_after_a_round_trip_and_can_be_removed()
-> anyhow::Result<()> {
    let site = FilteringServer::start(DIRECTIVES, &[])?;
    let copy = FilteringServer::start(DIRECTIVES, &[])?;
    let round_trip = |seed| {
        let random = &mut StdRng::seed_from_u64(seed);
        site.restore(&match seed % 3 {
            0 => pi_hole(random)?,
            1 => adguard_home(random),
            _ => backup(random),
        })?;
        for _ in 0..6 {
            site.command(&random_command(random), "")?;
        }
        let saved = site.json("backup -")?;
        ensure!(
            saved["settings"]
                .as_array()
                .is_some_and(|settings| settings.len() > 2)
        );
        copy.restore(saved.to_string().as_bytes())?;
        ensure!(copy.json("backup -")?["settings"] == saved["settings"]);
        let expected = site.all_answers()?;
        let found = copy.all_answers()?;
        ensure!(found == expected, "{found:#?} {expected:#?}");
        site.remove_all()
    };
    (0..case_count(3, 12))
        .try_for_each(|seed| round_trip(seed).with_context(|| format!("seed {seed}")))
}
