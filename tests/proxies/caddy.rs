//! Compares the names in Caddyfiles with the host matchers that `caddy adapt` makes of them.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::Path;

use anyhow::{Context as _, ensure};
use portolan_testkit::program;
use portolan_testkit::random::{SeededRng, case_count};
use serde_json::Value;
use tempfile::TempDir;

use super::{serve, sites, write};

/// Writes random sites, in which each name is new.
struct Generator {
    random: SeededRng,
    count: usize,
}

/// The start of every generated Caddyfile.
const DEFINITIONS: &str = "\
{
\tadmin off
}
(site) {
\t{args[0]}.example.org {
\t\t{block}
\t}
}
(sites) {
\t{args[1:]} {
\t\trespond {args[0]}
\t}
}
(app) {
\t@{args[0]} host {args[0]}.example.org
\thandle @{args[0]} {
\t\trespond ok
\t}
}
(nested) {
\troute {
\t\timport app {args[0]}
\t}
}
&(shared) {
\t@shared host shared.example.org
\trespond @shared ok
}
&(unused) {
\t@unused host unused.example.org
\trespond @unused ok
}
";

/// Lines of a site, in which each `NAME` becomes a new label.
const DIRECTIVES: [&str; 20] = [
    "reverse_proxy NAME.example.org:3000",
    "reverse_proxy NAME.example.org:3000 {\nheader_up Host NAME.example.org\n}",
    "redir https://NAME.example.org{uri} # NAME.example.org {",
    "respond \"}\nNAME.example.org { \\\" \" \\\n200",
    "respond `\n} NAME.example.org {`",
    "respond <<HTML\n\t}\n\tNAME.example.org { \"\n\tHTML 200",
    "header X-Note a#b",
    "@ID host NAME.example.org\nrespond @ID ok",
    "abort @ID\n@ID host NAME.example.org \"NAME.example.org\"",
    "@ID {\npath /a/*\nhost NAME.example.org\nhost NAME.{$UNSET:example.net}\n}\nhandle @ID {\nabort\n}",
    "@ID host NAME.example.org",
    "@ID not host NAME.example.org\nabort @ID",
    "@ID {\nnot {\nhost NAME.example.org\n}\npath /\n}\nabort @ID",
    "@ID host NAME.example.org\nroute {\nhandle /a {\nabort @ID\n}\n}",
    "handle_path /ID/* {\n@ID host NAME.example.org\nabort @ID\n}",
    "@ID `path('/a')`\nabort @ID",
    "import app NAME",
    "import nested NAME",
    "import DIRECTORY/parts/* NAME",
    "invoke shared",
];

/// Addresses of a site.
const ADDRESSES: [&str; 10] = [
    "NAME.example.org",
    "NAME.Example.ORG",
    "http://NAME.example.org",
    "https://NAME.example.org:8443",
    "NAME.example.org:8444",
    "\"NAME.example.org\"",
    "NAME.{$UNSET:example.net}",
    "{$UNSET:NAME.example.org NAME.example.net}",
    "*.NAME.example.org",
    "NAME",
];

#[test]
#[ignore = "needs current-caddy"]
fn written_caddyfiles_give_the_names_that_caddy_matches() -> anyhow::Result<()> {
    for text in [
        "a.example.org\nreverse_proxy b.example.org:80\n",
        "{\nadmin off\n}\n\na.example.org,\n  b.example.org {\nrespond ok\n}",
        "localhost, 192.0.2.1, [::1]:8443, a.example.org/docs {\nrespond ok\n}\n",
        ":8080 {\n@a host a.example.org\nrespond @a ok\n}\nhttp:// {\n@b host b.example.org\nabort @b\n}\n",
        "*.example.org, example.org {\n@a host a.example.org *.b.example.org\nrespond @a ok\n}\n",
        "(old) {\n{args.0} {\nrespond ok\n}\n}\nimport old a.example.org\n",
        "(hosts) {\n*.example.org {\n@a {\n{blocks.one}\n{blocks.two}\n}\nabort @a\n}\n}\n\
         import hosts {\none {\nhost a.example.org\n}\ntwo host b.example.org\n}\n",
        "\u{feff}a.example.org {\r\n\trespond <<END\r\n\t} x\r\n\tEND\r\n}\r\nb.example.org {\r\n}\r\n",
    ] {
        let directory = TempDir::new()?;
        write(directory.path(), "Caddyfile", text)?;
        compare(directory.path()).context(text)?;
    }
    Ok(())
}

#[test]
#[ignore = "needs current-caddy"]
fn generated_caddyfiles_give_the_names_that_caddy_matches() -> anyhow::Result<()> {
    for seed in 0..case_count(12, 300) {
        let mut generator = Generator {
            random: SeededRng::new(seed),
            count: 0,
        };
        let directory = TempDir::new()?;
        let directory = directory.path();
        let main = format!("{DEFINITIONS}{}import sites/*\n", generator.sites());
        let imported = generator.sites();
        for (path, text) in [("Caddyfile", &main), ("sites/more", &imported)] {
            let text = text.replace("DIRECTORY", &directory.to_string_lossy());
            write(directory, path, &text)?;
        }
        write(directory, "sites/.hidden", "hidden.example.org {\n}\n")?;
        write(directory, "parts/app", "import app {args[0]}\n")?;
        compare(directory).with_context(|| format!("seed {seed}:\n{main}\n{imported}"))?;
    }
    Ok(())
}

impl Generator {
    fn sites(&mut self) -> String {
        (0..=self.random.below(10)).map(|_| self.site()).collect()
    }

    fn site(&mut self) -> String {
        let body: String = (0..self.random.below(5))
            .map(|_| self.pick(&DIRECTIVES) + "\n")
            .collect();
        let addresses: Vec<_> = (0..=self.random.below(3))
            .map(|_| self.pick(&ADDRESSES))
            .collect();
        let separator = self.random.pick(&[" ", " , ", " \\\n"]);
        match self.random.below(6) {
            0 => format!(
                "{} {{\nvars a b\n{body}}}\n",
                self.pick(&["import site NAME"])
            ),
            1 => format!("import sites ok {}\n", addresses.join(" ")),
            _ => format!("{} {{\n{body}}}\n", addresses.join(separator)),
        }
    }

    /// Picks a template, and gives it new names.
    fn pick(&mut self, templates: &[&str]) -> String {
        self.count += 1;
        let mut text = self
            .random
            .pick(templates)
            .replace("ID", &format!("m{}", self.count));
        while text.contains("NAME") {
            self.count += 1;
            text = text.replacen("NAME", &format!("n{}", self.count), 1);
        }
        text
    }
}

fn compare(directory: &Path) -> anyhow::Result<()> {
    let expected = adapted_names(directory)?;
    let server = serve(directory)?;
    // The list also has the wildcards that are left out.
    let served: BTreeSet<_> = sites(&server)?
        .iter()
        .filter_map(|site| Some(site["name"].as_str()?.to_owned()))
        .collect();
    let different: Vec<_> = served.symmetric_difference(&expected).collect();
    ensure!(
        different.is_empty() && !served.is_empty(),
        "{different:?} of {served:?}"
    );
    Ok(())
}

/// Returns the host matchers of all sites.
fn adapted_names(directory: &Path) -> anyhow::Result<BTreeSet<String>> {
    let output = program::command("current-caddy")
        .args(["adapt", "--config", "Caddyfile"])
        .current_dir(directory)
        .output()?;
    ensure!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let config: Value = serde_json::from_slice(&output.stdout)?;
    let servers = config["apps"]["http"]["servers"]
        .as_object()
        .context("no servers")?;

    let mut names = BTreeSet::new();
    for server in servers.values() {
        for route in server["routes"].as_array().into_iter().flatten() {
            names.extend(hosts_in(route, server));
        }
    }
    names.retain(|host| host != "localhost" && host.parse::<IpAddr>().is_err());
    Ok(names)
}

/// Returns the hosts that are matched anywhere in `value`, which is part of `server`.
fn hosts_in(value: &Value, server: &Value) -> Vec<String> {
    match value {
        Value::Array(items) => items
            .iter()
            .flat_map(|item| hosts_in(item, server))
            .collect(),
        Value::Object(_) if value["handler"] == "invoke" => {
            let name = value["name"].as_str().unwrap_or_default();
            hosts_in(&server["named_routes"][name], server)
        }
        Value::Object(fields) => {
            let hosts = value["host"].as_array().into_iter().flatten();
            let inner = fields
                .iter()
                .filter(|(key, _)| *key != "not")
                .flat_map(|(_, field)| hosts_in(field, server));
            hosts
                .filter_map(|host| Some(host.as_str()?.to_lowercase()))
                .chain(inner)
                .collect()
        }
        _ => Vec::new(),
    }
}
