//! The two forms of a configuration: one in place of the other, and TOML whose
//! tables have another shape than they should.

use portolan_config::Options;
use portolan_config::load_toml;

use crate::support::assert_refused;
use crate::support::assert_warned;

/// The errors of a text in TOML, each followed by a line feed, or its warnings.
fn told(text: &str) -> String {
    let env = |_: &str| None;
    let options = Options {
        default_port: None,
        env: &env,
    };
    match load_toml("a.toml", text, &options) {
        Ok(loaded) => {
            let lines = loaded.warnings.iter().map(|warning| format!("{warning}\n"));
            lines.collect()
        }
        Err(errors) => format!("{errors}\n"),
    }
}

#[test]
fn a_table_of_another_shape_is_told_in_the_right_one() {
    for (text, lines) in [
        (
            "[server]\nzones = \".\"\n[server.forward]\nfrom = \".\"\nto = \"192.0.2.1\"\n",
            &[
                "a.toml:1:2 - Error during parsing: `server` must be an array of tables: write \
                 [[server]]",
                "a.toml:3:9 - Error during parsing: there can be several 'forward': write [[server.forward]]",
            ][..],
        ),
        (
            "[[server]]\nzones = \".\"\nforward = [\"127.0.0.1:24053\"]\n",
            &[
                "a.toml:3:1 - Error during parsing: write forward = [{ from = \".\", to = [\"127.0.0.1:24053\"] }]",
            ],
        ),
        (
            "[[server]]\nzones = \".\"\nforward = { from = \".\", to = \"192.0.2.1\" }\nlog = true\n",
            &[
                "a.toml:3:1 - Error during parsing: there can be several 'forward': write forward = [{ ... }]",
                "a.toml:4:1 - Error during parsing: write log = [{}]",
            ],
        ),
        (
            "[[server]]\nzones = \".\"\ncache = 300\nhealth = \":8080\"\n",
            &[
                "a.toml:3:9 - Error during parsing: write cache = { ttl = 300 }",
                "a.toml:4:10 - Error during parsing: write health = { address = \":8080\" }",
            ],
        ),
        (
            "zones = \".\"\n[cache]\nttl = 300\n[[forward]]\nto = \"192.0.2.1\"\n",
            &[
                "a.toml:1:1 - Error during parsing: 'zones' belongs to a server: write it below [[server]]",
                "a.toml:2:2 - Error during parsing: write [server.cache] below [[server]]",
                "a.toml:4:3 - Error during parsing: write [[server.forward]] below [[server]]",
            ],
        ),
        (
            "[[server]]\nzones = \".\"\ndocker-cluster = { cluster = 5 }\n",
            &["a.toml:3:30 - Error during parsing: invalid type: integer `5`, expected a table"],
        ),
    ] {
        let told = told(text);
        assert_eq!(told.lines().collect::<Vec<_>>(), lines, "{text}");
    }
}

#[test]
fn mistakes_of_keys_and_of_values_are_told_at_once() {
    let text = "[[server]]\nzones = \".\"\nwhoami = 5\nport = 1.5\nhots = true\n\
                cache = { tll = 300, servfail = \"6m\" }\n\
                docker-cluster = { cluster = { prot = 7000 } }\n[[server]]\nbogus = 1\n";
    let told = told(text);
    let expected = [
        "a.toml:3:10 - Error during parsing: invalid type: integer `5`, expected true, false, or a table",
        "a.toml:4:8 - Error during parsing: invalid type: floating point `1.5`, expected a string or a whole number",
        "a.toml:5:1 - Error during parsing: unknown field `hots` (did you mean 'hosts'?)",
        "a.toml:6:11 - Error during parsing: unknown field `tll` (did you mean 'ttl'?)",
        "plugin/cache: a.toml:6:33 - Error during parsing: caching SERVFAIL responses over 5 minutes is not permitted: 6m",
        "a.toml:7:32 - Error during parsing: unknown field `prot` (did you mean 'port'?)",
        "a.toml:8:1 - Error during parsing: missing field `zones`",
        "a.toml:9:1 - Error during parsing: unknown field `bogus`, expected one of `zones`, `port`,",
    ];
    assert_eq!(told.lines().count(), expected.len(), "{told}");
    for (line, expected) in told.lines().zip(expected) {
        assert!(line.starts_with(expected), "{line}");
    }
}

#[test]
fn what_the_right_shape_is_said_to_be_is_accepted() {
    let text = "[[server]]\nzones = \".\"\nlog = [{}]\ncache = { ttl = 300 }\n\
                health = { address = \":8080\" }\n\
                forward = [{ from = \".\", to = [\"127.0.0.1:24053\"] }]\n";
    assert_eq!(told(text), "");
}

#[test]
fn a_forward_without_its_zone_is_doubted() {
    let text = "[[server]]\nzones = \".\"\nforward = [{ to = [\"192.0.2.1\", \"192.0.2.2\"] }]\n";
    assert!(told(text).contains("write from = \".\""), "{}", told(text));
}

#[test]
fn one_form_in_place_of_the_other_is_named() {
    for text in [
        "# mine\n[[server]]\nzones = \".\"\nport = 53\n",
        "[reload] # often\ninterval = \"10s\"\n",
        "port = 53\nzones = \".\"\n",
    ] {
        assert_refused(text, &["Error during parsing: this is TOML"]);
    }
    for text in [". {\n whoami\n}\n", "import sites/*\n"] {
        let told = told(text);
        assert!(told.starts_with("a.toml:1:1 - "), "{told}");
        assert!(told.contains("this is a Corefile"), "{told}");
        assert_eq!(told.lines().count(), 1, "{told}");
    }
}

#[test]
fn the_fences_of_a_page_are_named() {
    let corefile = ". {\n whoami\n}\n";
    let toml = "[[server]]\nzones = \".\"\nwhoami = true\n";
    for fence in ["```", "~~~"] {
        assert_refused(
            &format!("{fence} corefile\n{corefile}{fence}\n"),
            &["Corefile:1:1 - Error during parsing: this line is a Markdown code fence"],
        );
        let told = told(&format!("\n{fence}toml\n{toml}{fence}\n"));
        assert!(told.starts_with("a.toml:2:1 - "), "{told}");
        assert!(told.contains("remove all such lines"), "{told}");
        // It has always been a zone.
        assert_warned(&format!("{corefile}{fence}\n"), &["remove all such lines"]);
    }
}
