//! Compares the answers for rules that contradict each other with the ranks of AdGuard Home, of
//! which those of Pi-hole are a part.

use anyhow::ensure;
use hickory_proto::rr::RecordType;
use portolan_testkit::random::SeededRng;

use super::{BLOCKED, HomeNetwork, ImportRun};

const CASES: usize = 150;

/// The starts of the names that are queried in the domain of a case.
const NAMES: [&str; 4] = ["", "a.", "b.a.", "c."];

/// The patterns, in which `%` is the first label of the domain, with the names that they match.
const PATTERNS: [(&str, &[&str]); 6] = [
    ("||%.test^", &NAMES),
    ("|%.test^", &[""]),
    ("||a.%.test^", &["a.", "b.a."]),
    ("|a.%.test^", &["a."]),
    ("||*.%.test^", &["a.", "b.a.", "c."]),
    (r"/^[ac]\.%\.test$/", &["a.", "c."]),
];

/// The modifiers that select clients, with the last bytes of their addresses.
const AUDIENCES: [(&str, &[u8]); 4] = [
    ("", &[1, 7, 8]),
    ("client=tv", &[7]),
    ("client=~tv", &[1, 8]),
    ("client=127.0.0.8", &[8]),
];

/// The start of a rule and its modifier, weakest first.
const RANKS: [(&str, &str); 4] = [("", ""), ("@@", ""), ("", "important"), ("@@", "important")];

struct RandomRule {
    text: String,
    rank: usize,
    names: &'static [&'static str],
    clients: &'static [u8],
}

#[test]
#[ignore = "needs root, nginx"]
fn the_rule_that_won_still_wins_or_is_named() -> anyhow::Result<()> {
    let mut random = SeededRng::new(1);
    let mut rule = |case| {
        let (pattern, names) = random.pick(&PATTERNS);
        let (selector, clients) = random.pick(&AUDIENCES);
        let rank = random.below(RANKS.len());
        let (start, modifier) = RANKS[rank];
        let text = format!("{start}{pattern}${modifier},{selector}")
            .replace("$,", "$")
            .trim_end_matches(['$', ','])
            .replace('%', &format!("case{case}"));
        RandomRule {
            text,
            rank,
            names,
            clients,
        }
    };
    let cases: Vec<_> = (0..CASES).map(|case| [case; 3].map(&mut rule)).collect();
    let texts: Vec<_> = cases.iter().flatten().map(|rule| &rule.text).collect();
    let network = HomeNetwork::start()?;
    let config = format!(
        "dns: {{upstream_dns: ['127.0.0.1:UPSTREAM_PORT']}}\nclients: [{{name: tv, ids: [127.0.0.7]}}]\n\
         user_rules: {texts:?}\nschema_version: 12"
    );
    let import = ImportRun::new("adguard-home", network.fill(&config))?;
    let server = network.migrate(&import)?;
    let notes = &import.output.stderr;
    let named: Vec<_> = notes
        .lines()
        .filter_map(|note| note.strip_prefix("Differs: ")?.split(": ").next())
        .flat_map(|subjects| subjects.split("; "))
        .collect();
    ensure!(named.len() < CASES / 4, "{notes}");
    for (case, rules) in cases.iter().enumerate() {
        for (name, client) in NAMES
            .iter()
            .flat_map(|name| [1, 7, 8].map(|client| (name, client)))
        {
            let winner = rules
                .iter()
                .filter(|rule| rule.names.contains(name) && rule.clients.contains(&client))
                .max_by_key(|rule| rule.rank);
            let answer = server.answer(client, &format!("{name}case{case}.test"), RecordType::A)?;
            ensure!(
                (answer == BLOCKED) == winner.is_some_and(|rule| !rule.text.starts_with("@@"))
                    || winner.is_some_and(|rule| named.contains(&&*format!("rule {}", rule.text))),
                "client {client} gets {answer} for {name:?} with {:?}",
                rules.each_ref().map(|rule| &rule.text)
            );
        }
    }
    Ok(())
}
