//! Tests of the errors for a file in the wrong format and for TOML tables of the wrong shape.

use portolan_config::load_toml;

use crate::support::{assert_refused, assert_warned, load_options};

/// Loads TOML and returns its errors, or else its warnings, one per line.
fn messages(text: &str) -> String {
    let env = |_: &str| None;
    let options = load_options(&env);
    match load_toml("a.toml", text, &options) {
        Ok(loaded) => loaded
            .warnings
            .iter()
            .map(|warning| format!("{warning}\n"))
            .collect(),
        Err(errors) => format!("{errors}\n"),
    }
}

#[test]
fn a_table_of_the_wrong_shape_is_reported_with_the_right_one() {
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
        let messages = messages(text);
        assert_eq!(messages.lines().collect::<Vec<_>>(), lines, "{text}");
    }
}

#[test]
fn key_and_value_errors_are_reported_at_once() {
    let text = "[[server]]\nzones = \".\"\nwhoami = 5\nport = 1.5\nhots = true\n\
                cache = { tll = 300, servfail = \"6m\" }\n\
                docker-cluster = { cluster = { prot = 7000 } }\n[[server]]\nbogus = 1\n";
    let messages = messages(text);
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
    assert_eq!(messages.lines().count(), expected.len(), "{messages}");
    for (line, expected) in messages.lines().zip(expected) {
        assert!(line.starts_with(expected), "{line}");
    }
}

#[test]
fn custom_records_says_to_delete_fallthrough_unsupported_in_both_formats() {
    assert_refused(
        ". {\n custom-records {\n fallthrough_unsupported\n }\n}",
        &[
            ":3",
            "'fallthrough_unsupported' has no effect here: delete this line",
        ],
    );
    for value in [true, false] {
        let text = format!(
            "[[server]]\nzones = \".\"\n[server.custom-records]\nfallthrough-unsupported = {value}\n"
        );
        assert_eq!(
            messages(&text),
            "a.toml:4:1 - Error during parsing: `fallthrough-unsupported` has no effect in \
             custom-records: delete it\n"
        );
    }
}

#[test]
fn the_suggested_shapes_are_accepted() {
    let text = "[[server]]\nzones = \".\"\nlog = [{}]\ncache = { ttl = 300 }\n\
                health = { address = \":8080\" }\n\
                forward = [{ from = \".\", to = [\"127.0.0.1:24053\"] }]\n";
    assert_eq!(messages(text), "");
}

#[test]
fn a_forward_without_its_zone_causes_a_warning() {
    let text = "[[server]]\nzones = \".\"\nforward = [{ to = [\"192.0.2.1\", \"192.0.2.2\"] }]\n";
    assert!(
        messages(text).contains("write from = \".\""),
        "{}",
        messages(text)
    );
}

#[test]
fn a_file_in_the_wrong_format_is_recognized() {
    for text in [
        "# mine\n[[server]]\nzones = \".\"\nport = 53\n",
        "[reload] # often\ninterval = \"10s\"\n",
        "port = 53\nzones = \".\"\n",
    ] {
        assert_refused(text, &["Error during parsing: this is TOML"]);
    }
    for text in [". {\n whoami\n}\n", "import sites/*\n"] {
        let messages = messages(text);
        assert!(messages.starts_with("a.toml:1:1 - "), "{messages}");
        assert!(messages.contains("this is a Corefile"), "{messages}");
        assert_eq!(messages.lines().count(), 1, "{messages}");
    }
}

#[test]
fn markdown_code_fences_are_recognized() {
    let corefile = ". {\n whoami\n}\n";
    let toml = "[[server]]\nzones = \".\"\nwhoami = true\n";
    for fence in ["```", "~~~"] {
        assert_refused(
            &format!("{fence} corefile\n{corefile}{fence}\n"),
            &["Corefile:1:1 - Error during parsing: this line is a Markdown code fence"],
        );
        let messages = messages(&format!("\n{fence}toml\n{toml}{fence}\n"));
        assert!(messages.starts_with("a.toml:2:1 - "), "{messages}");
        assert!(messages.contains("remove all such lines"), "{messages}");
        // A trailing fence is a valid zone name, so it only causes a warning.
        assert_warned(&format!("{corefile}{fence}\n"), &["remove all such lines"]);
    }
}
