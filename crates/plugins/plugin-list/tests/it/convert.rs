//! Round-trip tests of the conversion between Corefile and TOML.

use std::fs;
use std::path::{Path, PathBuf};

use portolan_config::{
    ServerBlock, ValidatedConfig, corefile_to_toml, load_corefile, load_toml, toml_to_corefile,
};
use regex::Regex;

use crate::support::load_options;

/// An environment with a list, a number and a secret.
fn env(name: &str) -> Option<String> {
    let value = match name {
        "UPSTREAMS" => "192.0.2.53 192.0.2.54",
        "TTL" => "60",
        "SECRET" | "CF_API_TOKEN" | "GANDI_PAT" => "do-not-tell",
        "CONSOLE_TOKEN_FILE" => "tests/it/console.token",
        "TSIG_KEYS_FILE" => "tests/it/keys.conf",
        _ => return None,
    };
    Some(value.to_owned())
}

/// Normalizes a configuration for comparison: moves the process-wide directives out of the
/// blocks, and merges repeated `bind` directives and view conditions.
fn normalize(config: ValidatedConfig) -> (Vec<ServerBlock>, impl PartialEq + std::fmt::Debug) {
    let blocks = config.blocks.into_iter().map(|block| {
        let mut block = block.value;
        block.reload = None;
        block.clients = None;
        block.console = None;
        if let Some((first, others)) = block.bind.split_first_mut() {
            for other in others {
                first.addresses.extend(other.addresses.clone());
                first.except.extend(other.except.clone());
            }
            block.bind.truncate(1);
        }
        if let Some(view) = &mut block.view
            && view.conditions.len() > 1
        {
            view.conditions = vec![format!("({})", view.conditions.join(") && ("))];
        }
        block
    });
    (
        blocks.collect(),
        (config.reload, config.clients, config.console),
    )
}

/// Asserts that a Corefile is equivalent after conversion to TOML and back. Returns the TOML, or
/// `None` if the Corefile is invalid.
pub(crate) fn round_trip(name: &str, corefile: &str) -> Option<String> {
    let meant = load_corefile(name, corefile, &load_options(&env))
        .ok()?
        .config;
    let toml = corefile_to_toml(name, corefile, &load_options(&env))
        .unwrap_or_else(|errors| panic!("{name}\n{corefile}\n{errors}"))
        .text;
    let read = load_toml("a.toml", &toml, &load_options(&env))
        .expect(&toml)
        .config;
    let back = toml_to_corefile("a.toml", &toml, &load_options(&env))
        .unwrap_or_else(|errors| panic!("{name}\n{corefile}\n{toml}\n{errors}"))
        .text;
    let back = load_corefile("back", &back, &load_options(&env))
        .expect(&back)
        .config;
    let meant = normalize(meant);
    assert_eq!(meant, normalize(read), "{name}\n{corefile}\n{toml}");
    assert_eq!(meant, normalize(back), "{name}\n{corefile}\n{toml}");
    Some(toml)
}

/// Lists all files under a directory of the repository, recursively.
fn files_below(directory: &str) -> Vec<PathBuf> {
    // Tests run in the directory of their crate.
    let mut directories = vec![Path::new("../../..").join(directory)];
    let mut files = Vec::new();
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(&directory).expect("it is there") {
            let path = entry.expect("it can be read").path();
            if path.is_dir() {
                directories.push(path);
            } else {
                files.push(path);
            }
        }
    }
    files
}

/// Extracts the unescaped string literals from Rust source code.
fn literals(source: &str) -> Vec<String> {
    let mut found = Vec::new();
    let mut rest = source;
    while let Some((before, after)) = rest.split_once('"') {
        if before.ends_with("r#") {
            let (text, after) = after.split_once("\"#").unwrap_or((after, ""));
            found.push(text.to_owned());
            rest = after;
            continue;
        }
        let mut text = String::new();
        let mut characters = after.chars();
        while let Some(character) = characters.next().filter(|c| *c != '"') {
            if character != '\\' {
                text.push(character);
                continue;
            }
            match characters.next() {
                Some('n') => text.push('\n'),
                Some('t') => text.push('\t'),
                Some('\n') => characters = characters.as_str().trim_start().chars(),
                Some(other) => text.push(other),
                None => {}
            }
        }
        found.push(text);
        rest = characters.as_str();
    }
    found
}

#[test]
fn every_shipped_corefile_round_trips_through_toml() {
    let mut files = files_below("deploy");
    files.push(PathBuf::from("../../../Corefile.example"));
    let is_corefile = |path: &&PathBuf| {
        path.file_name()
            .is_some_and(|name| name.to_string_lossy().starts_with("Corefile"))
    };
    let mut count = 0;
    for file in files.iter().filter(is_corefile) {
        // The set-up for a proxy is valid only with a secret.
        let text = fs::read_to_string(file)
            .expect("a text")
            .replace("cluster.secret", "tests/it/console.token");
        let name = file.to_string_lossy();
        assert!(round_trip(&name, &text).is_some(), "{name}");
        count += 1;
    }
    assert!(count >= 5, "{count}");
}

#[test]
fn engines_with_their_own_settings_round_trip_through_toml() {
    let text = ". {\n docker-cluster {\n docker_socket /a\n fallthrough\n }\n \
                docker-cluster {\n docker_socket ssh://b\n host_ip 192.0.2.2\n }\n}\n";
    assert!(round_trip("Corefile", text).is_some());
}

#[test]
fn provider_properties_round_trip_through_toml() {
    for (provider, lines) in [
        (
            "cloudflare",
            "proxied\ncomment \"two words\"\nzone_id a.org 1 b.org f",
        ),
        (
            "cloudflare",
            "proxied a.org .b.org\nownership txt\ntxt_wildcard any",
        ),
        ("webhook http://[::1]:81/a", "txt_prefix p-%{record_type}."),
        ("rfc2136 192.0.2.1", "zone a.org\ntls"),
        ("rfc2136 192.0.2.1", "zone a.org\ntls Cargo.toml"),
    ] {
        let text = format!(". {{\ndocker-cluster\npublish {provider} {{\nowner o\n{lines}\n}}\n}}");
        assert!(round_trip("Corefile", &text).is_some(), "{text}");
    }
}

#[test]
#[ignore = "needs cpu-time"]
fn every_corefile_in_tests_and_docs_round_trips_through_toml() {
    let blank = Regex::new(r"\{[a-z_.]*\}|@[a-z]+|[A-Z]+_PORT").expect("a pattern");
    let mut count = 0;
    for directory in ["tests", "crates/plugins/plugin-list/tests", "docs"] {
        for file in files_below(directory) {
            let Ok(text) = fs::read_to_string(&file) else {
                continue;
            };
            let name = file.to_string_lossy();
            let texts: Vec<String> = if name.ends_with(".md") {
                text.split("~~~ corefile\n").map(str::to_owned).collect()
            } else {
                literals(&text)
            };
            for text in texts.iter().filter(|text| text.contains(" {")) {
                let text = text.split("~~~").next().unwrap_or_default();
                // Fill in placeholders: ports are chosen at run time, and some texts are format
                // strings.
                let filled = text.replace("{{", "\u{1}").replace("}}", "\u{2}");
                let filled = blank.replace_all(&filled, "5300");
                let filled = filled.replace('\u{1}', "{").replace('\u{2}', "}");
                let is_converted = [text, &filled]
                    .into_iter()
                    .filter(|text| text.contains(" {"))
                    .any(|text| round_trip(&name, text).is_some());
                count += usize::from(is_converted);
            }
        }
    }
    assert!(count >= 250, "{count}");
}

#[test]
fn a_corefile_converts_to_idiomatic_toml() {
    let corefile = "# Names at home\n(common) {\n errors\n cache {$TTL:300} example.org { # for \
                    long\n  serve_stale 2h verify\n }\n}\n.:54 {\n import common\n reload 10s\n \
                    health :8080\n hosts /etc/hosts example.org {\n  192.0.2.1 a b\n  192.0.2.2 \
                    c\n  fallthrough\n }\n forward . {$UPSTREAMS:8.8.8.8 1.1.1.1}\n forward \
                    example.org 192.0.2.1, 192.0.2.2 {\n  tls_servername {$SECRET}\n  \
                    health_check 5s no_rec domain example.org\n }\n}\n";
    let converted = corefile_to_toml("Corefile", corefile, &load_options(&env)).expect("valid");
    let expected = r#"reload = { interval = "10s" }

[[server]]
zones = [".:54"]
errors = true
health = { address = ":8080" }

[server.cache]
ttl = "{$TTL:300}"
zones = ["example.org"]
serve-stale = { duration = "2h", refresh = "verify" }

[server.hosts]
files = ["/etc/hosts"]
zones = ["example.org"]
inline = [
    "192.0.2.1 a b",
    "192.0.2.2 c",
]
fallthrough = true

[[server.forward]]
from = "."
to = ["{$UPSTREAMS:8.8.8.8 1.1.1.1}"]

[[server.forward]]
from = "example.org"
to = ["192.0.2.1", "192.0.2.2"]
tls-servername = "{$SECRET}"
health-check = { interval = "5s", no-rec = true, domain = "example.org" }
"#;
    assert_eq!(converted.text, expected);
    assert_eq!(converted.comments, 2);
}

#[test]
fn toml_becomes_a_corefile_with_quotes_where_they_are_needed() {
    let toml = r##"# Mine
reload = { interval = "10s" } # often
[[server]]
zones = ["example.org", "192.0.2.0/24"]
port = "{$PORT:5300}"
hosts = { files = ["/a file", "/b,c"], inline = ["192.0.2.1 a b"] }
rewrite = ['edns0 local set 0xffee "two words"']
template = [{ type = "TXT", answer = '{{ .Name }} 60 TXT "#1"' }]
"##;
    let converted = toml_to_corefile("a.toml", toml, &load_options(&env)).expect("valid");
    let expected = r##"example.org:{$PORT:5300} 192.0.2.0/24:{$PORT:5300} {
    rewrite edns0 local set 0xffee "two words"
    template ANY TXT {
        answer "{{ .Name }} 60 TXT \"#1\""
    }
    hosts "/a file" "/b,c" {
        192.0.2.1 a b
    }
    reload 10s
}
"##;
    assert_eq!(converted.text, expected);
    assert_eq!(converted.comments, 2);
}

#[test]
fn unconvertible_values_are_reported_with_their_position() {
    let refused = |corefile: &str| {
        let converted = corefile_to_toml("Corefile", corefile, &load_options(&env));
        converted.expect_err(corefile).to_string()
    };
    assert_eq!(
        refused(". {\n docker-cluster {\n  label {$UPSTREAMS}\n }\n}\n"),
        "Corefile:2:2 - Error during parsing: 'docker-cluster' cannot be written in TOML: \
         {$UPSTREAMS} at Corefile:3:9 expands to several words; replace the reference with its \
         value"
    );
    let toml = "[[server]]\nzones = \".\"\nhosts = { files = ['/a b\\'] }\n";
    let refused =
        toml_to_corefile("a.toml", toml, &load_options(&env)).expect_err("it has a backslash");
    assert_eq!(
        refused.to_string(),
        "a.toml:3:20 - Error during parsing: this value needs quotes, but cannot be quoted in a \
         Corefile: /a b\\"
    );
}
