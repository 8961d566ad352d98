//! Follows the recipes, and the messages that advise a directive or a property, in the shipped Corefiles.
//!
//! Each line is taken from the message. The table leaves out advice that needs a second host, a Swarm or a
//! public server, such as that for `cluster_seeds`, `swarm`, `wan-address`, `resolver` and `tls`.

use std::fs;
use std::net::Ipv4Addr;

use anyhow::{Context as _, ensure};
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;
use portolan_testkit::client::stream_from;
use portolan_testkit::http::{HttpRequest, HttpResponse};
use portolan_testkit::wait::eventually;

use super::lists::api_get;
use super::shipped::ShippedConfig::{BuiltIn, Home};
use super::shipped::{HOST, NEIGHBOR, PUBLIC, STRANGER, ShippedConfig, ShippedServer, VLAN_CLIENT};

/// A problem whose message advises a line for the Corefile.
struct Remedy {
    problem: &'static str,
    /// The configurations that lack the line.
    configs: &'static [ShippedConfig],
    message: fn(&ShippedServer) -> anyhow::Result<String>,
    /// Fails while the problem lasts.
    check: fn(&ShippedServer) -> anyhow::Result<()>,
}

const BOTH: &[ShippedConfig] = &[BuiltIn, Home];

const RECIPES: &str = include_str!("../../docs/guides/recipes.md");

const CONSOLE_NAME: &str = "dns.example.net";

const REMEDIES: [Remedy; 9] = [
    Remedy {
        problem: "a name of Traefik",
        configs: BOTH,
        message: |site| remedy_for(site, "name=app.example.org"),
        check: |site| ensure_address(site, "app.example.org", HOST),
    },
    Remedy {
        problem: "a name of Caddy",
        configs: BOTH,
        message: |site| remedy_for(site, "name=blog.example.org"),
        check: |site| ensure_address(site, "blog.example.org", HOST),
    },
    Remedy {
        problem: "the name of a Compose service",
        configs: &[BuiltIn],
        message: |site| remedy_for(site, "name=db"),
        check: |site| ensure_address(site, "db.shop.home.arpa", HOST),
    },
    Remedy {
        problem: "a refused client in explain",
        configs: BOTH,
        message: |site| remedy_for(site, "name=www.example.org&client=203.0.113.5"),
        check: ensure_stranger_resolves,
    },
    Remedy {
        problem: "a refused client in status",
        configs: BOTH,
        message: |site| {
            ensure!(ensure_stranger_resolves(site).is_err());
            problem_remedy(site, "allow_from")
        },
        check: ensure_stranger_resolves,
    },
    Remedy {
        problem: "a refused client of the console",
        configs: BOTH,
        message: |site| {
            Ok(String::from_utf8(
                open_console(site, STRANGER, "127.0.0.1")?.body,
            )?)
        },
        check: |site| {
            open_console(site, STRANGER, "127.0.0.1")?
                .success()
                .map(drop)
        },
    },
    Remedy {
        problem: "a refused name of the console",
        configs: BOTH,
        message: |site| {
            Ok(String::from_utf8(
                open_console(site, NEIGHBOR, CONSOLE_NAME)?.body,
            )?)
        },
        check: |site| {
            open_console(site, NEIGHBOR, CONSOLE_NAME)?
                .success()
                .map(drop)
        },
    },
    Remedy {
        problem: "no query log",
        configs: &[BuiltIn],
        message: |site| Ok(site.command("queries")?.stderr),
        check: |site| site.command("queries")?.ensure_code(0),
    },
    Remedy {
        problem: "a health check of another host",
        configs: BOTH,
        message: |site| problem_remedy(site, "label_checks"),
        check: |site| {
            let status = api_get(&site.server, "status")?.to_string();
            ensure!(!status.contains("label_checks"), "{status}");
            Ok(())
        },
    },
];

#[test]
#[ignore = "needs namespaces, ip"]
fn each_remedy_works_in_the_built_in_configuration() -> anyhow::Result<()> {
    follow_all(BuiltIn)
}

#[test]
#[ignore = "needs namespaces, ip"]
fn each_remedy_works_in_the_home_set_up() -> anyhow::Result<()> {
    follow_all(Home)
}

#[test]
#[ignore = "needs namespaces, ip"]
fn the_recipe_for_a_refused_type_keeps_the_public_names() -> anyhow::Result<()> {
    for config in BOTH {
        config.run(|site| {
            populate(site)?;
            let refusal = site.command("record set office.example.com MX 10")?.stderr;
            let title = refusal.split('"').nth(1).context("no title of a recipe")?;
            let recipe = recipe(title)?;
            let zone = fenced(recipe, "txt")?;

            fs::write(site.server.process.directory().join("db.override"), zone)?;
            site.server
                .reload(&apply(fenced(recipe, "diff")?, &site.corefile)?)?;
            ensure!(site.values("office.example.com", RecordType::MX)? == "10 mail.home.arpa.");
            ensure_other_names_resolve(site)
        })?;
    }
    Ok(())
}

#[test]
fn each_diff_of_the_recipes_fits_the_home_set_up() -> anyhow::Result<()> {
    let diffs: Vec<_> = [
        RECIPES,
        include_str!("../../docs/guides/proxy.md"),
        include_str!("../../docs/guides/machines.md"),
    ]
    .into_iter()
    .flat_map(|page| page.split("\n## "))
    .filter_map(|section| fenced(section, "diff").ok())
    .collect();
    ensure!(!diffs.is_empty(), "the recipes have no diff");
    for diff in diffs {
        apply(diff, include_str!("../../deploy/home/Corefile"))?;
    }
    Ok(())
}

#[test]
#[ignore = "needs namespaces, ip"]
fn the_recipe_for_short_names_announces_the_domain_of_the_containers() -> anyhow::Result<()> {
    let domain = fenced(recipe("Short names")?, "txt")?
        .lines()
        .find_map(|line| line.strip_prefix("dhcp-option=option:domain-name,"))
        .context("no domain")?;
    Home.run(|site| {
        populate(site)?;
        eventually(|| ensure_address(site, &format!("blog.{domain}"), HOST))?;
        // A device tries its next search domain after this response.
        let client = site.server.udp().source(NEIGHBOR.into());
        let response = client.query(&format!("laptop.{domain}"), RecordType::A)?;
        ensure!(
            response.response_code == ResponseCode::NXDomain,
            "{response}"
        );
        Ok(())
    })
}

#[test]
#[ignore = "needs namespaces, ip"]
fn the_recipe_for_a_vlan_changes_one_name_in_one_network() -> anyhow::Result<()> {
    let home_block = fenced(recipe("Different answers for a VLAN")?, "corefile")?;
    for config in BOTH {
        let block = match config {
            Home => home_block.to_owned(),
            BuiltIn => home_block
                .replace("{$DNS_PORT:53}", "54")
                .replace("bind {$BIND:0.0.0.0 ::}", "")
                .replace("querylog", ""),
        };
        config.run(|site| {
            populate(site)?;
            site.server.reload(&format!("{}{block}", site.corefile))?;
            ensure_other_names_resolve(site)?;

            let client = site.server.udp().source(VLAN_CLIENT.into());
            for (name, address) in [
                ("nas.home.arpa", [192, 168, 20, 5]),
                ("wiki.home.arpa", HOST),
                ("www.example.org", PUBLIC),
            ] {
                let response = client.query(name, RecordType::A)?;
                let values: Vec<_> = response
                    .answers
                    .iter()
                    .map(|record| record.data.to_string())
                    .collect();
                ensure!(
                    values == [Ipv4Addr::from(address).to_string()],
                    "{response}"
                );
                ensure!(response.recursion_available, "{response}");
            }
            if *config == Home {
                site.await_output("queries nas", "192.168.20.50")?;
            }
            Ok(())
        })?;
    }
    Ok(())
}

fn follow_all(config: ShippedConfig) -> anyhow::Result<()> {
    config.run(|site| {
        populate(site)?;
        for remedy in REMEDIES.iter().filter(|it| it.configs.contains(&config)) {
            follow(site, remedy).context(remedy.problem)?;
            site.server.reload(&site.corefile)?;
        }
        Ok(())
    })
}

fn follow(site: &ShippedServer, remedy: &Remedy) -> anyhow::Result<()> {
    let message = eventually(|| (remedy.message)(site))?;
    ensure!((remedy.check)(site).is_err(), "there is no problem");
    let (line, place) = advised_line(&message).with_context(|| message.clone())?;
    let line = line
        .replace("ZONE", "home.arpa")
        .replace("NAME", CONSOLE_NAME);
    site.server.reload(&insert(&site.corefile, place, &line)?)?;
    eventually(|| (remedy.check)(site)).with_context(|| message.clone())?;
    ensure_other_names_resolve(site).context(message)
}

/// Returns LINE and PLACE from the last "add LINE to PLACE" of a message. LINE is quoted, or one word.
fn advised_line(message: &str) -> Option<(&str, &str)> {
    let start = message.rfind("add ").max(message.rfind("Add "))?;
    let (line, place) = message.get(start + "add ".len()..)?.split_once(" to ")?;
    let line = line
        .trim_start_matches("the ")
        .trim_end_matches(" directive")
        .trim_matches(['"', '\'', '`']);
    let place = place
        .split([' ', '.', ','])
        .find(|word| !matches!(*word, "a" | "the"))?;
    Some((line, place))
}

/// Inserts `line` into the first block of the directive `place`, or into the server block.
fn insert(corefile: &str, place: &str, line: &str) -> anyhow::Result<String> {
    let start = if place == "server" { ".:" } else { place };
    let opening = corefile
        .lines()
        .find(|text| text.trim_start().starts_with(start) && text.ends_with('{'))
        .with_context(|| format!("the Corefile has no block of {place}"))?;
    Ok(corefile.replacen(opening, &format!("{opening}\n{line}"), 1))
}

/// Returns the section of the recipes that has this title.
fn recipe(title: &str) -> anyhow::Result<&'static str> {
    RECIPES
        .split("\n## ")
        .find(|section| section.lines().next() == Some(title))
        .with_context(|| format!("no recipe is called {title:?}"))
}

/// Applies a diff whose unchanged lines must occur once in the Corefile.
fn apply(diff: &str, corefile: &str) -> anyhow::Result<String> {
    let [before, after] = ['-', '+'].map(|sign| {
        diff.split_inclusive('\n')
            .filter_map(|line| line.strip_prefix([' ', sign]))
            .collect::<String>()
    });
    ensure!(corefile.matches(&before).count() == 1, "{diff}");
    Ok(corefile.replace(&before, &after))
}

/// Returns the first code block of a language in a page.
fn fenced<'a>(page: &'a str, language: &str) -> anyhow::Result<&'a str> {
    page.split("~~~")
        .find_map(|part| part.strip_prefix(&format!(" {language}\n")))
        .with_context(|| format!("no block of {language}"))
}

/// Creates the containers and the record of a small home.
fn populate(site: &ShippedServer) -> anyhow::Result<()> {
    let engine = &site.engine;
    engine.run("wiki", "wiki.home.arpa");
    engine.run("site", "example.com");
    engine.run_with(
        "app",
        &[("traefik.http.routers.app.rule", "Host(`app.example.org`)")],
    );
    engine.run_with("blog", &[("caddy", "blog.example.org")]);
    let service = [
        ("com.docker.compose.project", "shop"),
        ("com.docker.compose.service", "db"),
    ];
    engine.run_with("shop-db-1", &service);
    let check = [
        ("joyride.host.name", "printer.home.arpa"),
        ("portolan.target", "192.168.1.30"),
        ("portolan.check", "tcp:631"),
    ];
    engine.run_with("printer", &check);
    site.command("record set nas.home.arpa 192.168.1.20")?
        .ensure_code(0)?;
    ensure_other_names_resolve(site)
}

/// Checks the names and the console as a device in the LAN sees them.
fn ensure_other_names_resolve(site: &ShippedServer) -> anyhow::Result<()> {
    site.command("flush . --below")?.ensure_code(0)?;
    for (name, address) in [
        ("wiki.home.arpa", HOST),
        ("nas.home.arpa", [192, 168, 1, 20]),
        ("www.example.org", PUBLIC),
        ("mail.example.com", PUBLIC),
        ("pool.ntp.org", PUBLIC),
    ] {
        eventually(|| ensure_address(site, name, address))?;
    }
    open_console(site, NEIGHBOR, "127.0.0.1")?
        .success()
        .map(drop)
}

fn ensure_address(site: &ShippedServer, name: &str, expected: [u8; 4]) -> anyhow::Result<()> {
    let values = site.values(name, RecordType::A)?;
    ensure!(
        values == Ipv4Addr::from(expected).to_string(),
        "{name} is {values}"
    );
    Ok(())
}

fn ensure_stranger_resolves(site: &ShippedServer) -> anyhow::Result<()> {
    let client = site.server.udp().source(STRANGER.into());
    let response = client.query("www.example.org", RecordType::A)?;
    ensure!(
        response.response_code == ResponseCode::NoError,
        "{response}"
    );
    Ok(())
}

fn open_console(site: &ShippedServer, client: [u8; 4], host: &str) -> anyhow::Result<HttpResponse> {
    let console = ([127, 0, 0, 1], site.server.ports.health).into();
    HttpRequest::get("/")
        .host(host)
        .send_over(stream_from(client.into(), console, None)?)
}

fn remedy_for(site: &ShippedServer, question: &str) -> anyhow::Result<String> {
    let explanation = api_get(&site.server, &format!("explain?{question}"))?;
    let remedy = explanation["remedy"].as_str();
    Ok(remedy.with_context(|| explanation.to_string())?.to_owned())
}

/// Returns the remedy in `status` that mentions `word`.
fn problem_remedy(site: &ShippedServer, word: &str) -> anyhow::Result<String> {
    let status = api_get(&site.server, "status")?;
    let problems = status["problems"].as_array().context("no problems")?;
    let remedy = problems
        .iter()
        .filter_map(|problem| problem["remedy"].as_str())
        .find(|remedy| remedy.contains(word));
    Ok(remedy.with_context(|| status.to_string())?.to_owned())
}
