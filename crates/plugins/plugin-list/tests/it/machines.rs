//! Tests of the directives `proxmox` and `device-names`, and of the variables of the first.

use std::fs;

use portolan_config::{ServerBlock, load_toml};
use tempfile::TempDir;

use crate::support::{assert_refused, in_root, load_options, load_with};

const SECRET: &str = "3f2b8c1e-5d47-4a90-b6e3-7c1d9f0a2e58";
const TOKEN: &str = "dns@pve!a=3f2b8c1e-5d47-4a90-b6e3-7c1d9f0a2e58";
const OTHER_TOKEN: &str = "dns@pve!b=3f2b8c1e-5d47-4a90-b6e3-7c1d9f0a2e58";

const URL: (&str, &str) = ("PROXMOX_URL", "pve1.example.org");

#[test]
fn proxmox_runs_only_with_a_url_and_unused_variables_cause_a_warning() -> Result<(), String> {
    for (directive, url, token, source_count, warning_count) in [
        ("proxmox", "", "", 0, 0),
        ("proxmox { names {name}.lan }", "", "", 0, 0),
        ("proxmox", "", TOKEN, 0, 1),
        ("proxmox", "pve1,pve2", TOKEN, 1, 0),
        ("", "pve1", TOKEN, 0, 1),
    ] {
        let variables = [("PROXMOX_URL", url), ("PROXMOX_TOKEN", token)];
        let loaded = load_with(&in_root(&format!("{directive} ; whoami")), &variables)?;
        let sources = &loaded.config.blocks[0].name_sources;
        assert_eq!(sources.len(), source_count, "{directive}");
        assert_eq!(loaded.warnings.len(), warning_count, "{directive}");
    }
    Ok(())
}

#[test]
fn the_spellings_of_a_variable_give_the_same_settings() {
    let files = Files::new();
    let both = format!("{},{}", fingerprint("AB"), fingerprint("CD"));
    let usual = [
        ("PROXMOX_URL", "https://pve1:8006,https://pve2:8006"),
        ("PROXMOX_TOKEN", TOKEN),
        ("PROXMOX_FINGERPRINT", &both),
    ];
    let expected = files.block("proxmox", &usual);
    for (variable, is_same) in [
        (("PROXMOX_URL", "pve1 https://pve2/api2/json"), true),
        (("PROXMOX_URL", "pve1:443,pve2"), false),
        (("PROXMOX_TOKEN", &format!("'{TOKEN}'")), true),
        (("PROXMOX_TOKEN", OTHER_TOKEN), false),
        (("PROXMOX_TOKEN_FILE", "token"), true),
        (("PROXMOX_TOKEN_FILE", "other"), false),
        (("PROXMOX_FINGERPRINT", &both.replace(':', "")), true),
        (("PROXMOX_FINGERPRINT", &both.to_lowercase()), true),
        (("PROXMOX_FINGERPRINT", &fingerprint("AB")), false),
        (("PROXMOX_CA_FILE", "ca"), false),
    ] {
        // The first value of a variable counts.
        let block = files.block("proxmox", &[&[variable], &usual[..]].concat());
        assert_eq!(block == expected, is_same, "{variable:?}");
    }
}

#[test]
fn a_property_wins_over_its_variable() {
    let files = Files::new();
    let stanza = format!(
        "proxmox {{ token_file token ; ca_file ca ; fingerprint {} }}",
        fingerprint("AB")
    );
    let variables = [
        URL,
        ("PROXMOX_TOKEN", OTHER_TOKEN),
        ("PROXMOX_TOKEN_FILE", "other"),
        ("PROXMOX_FINGERPRINT", &fingerprint("CD")),
        ("PROXMOX_CA_FILE", "missing"),
    ];
    assert_eq!(
        files.block(&stanza, &variables),
        files.block(&stanza, &[URL])
    );
}

#[test]
fn a_directive_with_urls_reads_no_variable() {
    let files = Files::new();
    let variables = [
        URL,
        ("PROXMOX_TOKEN", TOKEN),
        ("PROXMOX_FINGERPRINT", &fingerprint("AB")),
        ("PROXMOX_CA_FILE", "missing"),
    ];
    let stanza = "proxmox a { token_file token } ; proxmox b { token_file other }";
    let block = files.block(stanza, &variables);
    assert_eq!(block.name_sources.len(), 2);
    assert_eq!(block, files.block(stanza, &[]));
    files.assert_error("proxmox a", &variables, &["add 'token_file PATH'"]);
}

#[test]
fn an_invalid_variable_is_an_error_that_names_it() {
    let files = Files::new();
    for (name, value, message) in [
        ("PROXMOX_URL", "http://pve1", "begin the URL with https://"),
        ("PROXMOX_URL", TOKEN, "expected the URL of a node"),
        ("PROXMOX_TOKEN", SECRET, "USER@REALM!ID=SECRET"),
        ("PROXMOX_TOKEN", "", "the token is missing"),
        ("PROXMOX_TOKEN_FILE", "missing", "missing"),
        ("PROXMOX_TOKEN_FILE", "secret", "USER@REALM!ID=SECRET"),
        ("PROXMOX_TOKEN_FILE", TOKEN, "invalid"),
        ("PROXMOX_FINGERPRINT", TOKEN, "SHA-256"),
        ("PROXMOX_CA_FILE", "token", "certificate"),
    ] {
        let variables = [(name, value), URL, ("PROXMOX_TOKEN", TOKEN)];
        files.assert_error("proxmox", &variables, &[name, message]);
    }
}

#[test]
fn an_invalid_setting_of_proxmox_is_an_error_that_says_what_to_write() {
    let files = Files::new();
    let many_urls: Vec<_> = (0..17).map(|number| format!("pve{number}")).collect();
    let many_patterns = "{name}.lan ".repeat(9);
    for (urls, property, message) in [
        ("http://pve1", "ttl 5", "begin the URL with https://"),
        ("https://pve1/other", "ttl 5", "expected the URL of a node"),
        (TOKEN, "ttl 5", "expected the URL of a node"),
        (&many_urls.join(" "), "ttl 5", "at most 16"),
        ("", "token_file missing", "missing"),
        ("", "token_file secret", "USER@REALM!ID=SECRET"),
        ("", &format!("token_file {TOKEN}"), "cannot read it"),
        ("", &format!("token {TOKEN}"), "unknown property"),
        ("", "fingerprint AB:CD", "SHA-256"),
        ("", "ca_file token", "certificate"),
        ("", "names {node}.lan", "it needs {name}"),
        ("", "names {vm}.lan", "only {name}, {node}, {id}"),
        ("", "names lan.{name}", "must end in a domain"),
        ("", &format!("names {many_patterns}"), "at most 8"),
        ("", "exclude_tag a b", "exclude_tag TAG"),
        ("", "ttl soon", "soon"),
    ] {
        let stanza = format!("proxmox {urls} {{ {property} }}");
        let variables = [URL, ("PROXMOX_TOKEN", TOKEN)];
        files.assert_error(&stanza, &variables, &[message]);
    }
}

#[test]
fn the_settings_do_not_show_the_token() {
    let block = Files::new().block("proxmox", &[URL, ("PROXMOX_TOKEN", TOKEN)]);
    let shown = format!("{block:?}");
    assert!(shown.contains(URL.1) && !shown.contains(SECRET), "{shown}");
}

#[test]
fn an_invalid_setting_of_device_names_is_an_error() {
    for (stanza, message) in [
        ("device-names home.arpa", "it needs {name}"),
        ("device-names {id}.lan", "it can have only {name}"),
        ("device-names {name}", "must end in a domain"),
        ("device-names { ttl soon }", "soon"),
        ("device-names { names {name}.lan }", "unknown property"),
        ("device-names ; device-names", "once"),
    ] {
        assert_refused(&in_root(stanza), &[message]);
    }
}

#[test]
fn both_directives_take_their_settings_from_toml() {
    let files = Files::new();
    let text = format!(
        r#"[[server]]
        zones = ["."]
        root = "{}"
        device-names = {{ patterns = ["{{name}}.devices.lan"], ttl = 71 }}

        [[server.proxmox]]
        urls = ["pve1", "pve2"]
        token-file = "token"
        fingerprint = ["{}"]
        names = ["{{name}}.guests.lan", "vm{{id}}.lan"]
        exclude-tag = "unnamed"
        ttl = 72
        "#,
        files.0.path().display(),
        fingerprint("AB")
    );
    let env = |_: &str| None;
    let loaded = load_toml("a.toml", &text, &load_options(&env)).expect("accepted");
    let settings = format!("{:?}", loaded.config.blocks[0].name_sources);
    for value in [
        "{name}.devices.lan",
        "ttl: 71",
        "pve2",
        "vm{id}.lan",
        "unnamed",
        "ttl: 72",
    ] {
        assert!(settings.contains(value), "no {value} in {settings}");
    }
}

/// A directory with the files `token`, `other` and `ca`, and with `secret`, which lacks the token's ID.
struct Files(TempDir);

impl Files {
    fn new() -> Self {
        let directory = TempDir::new().expect("a directory");
        for (name, text) in [
            ("token", TOKEN),
            ("other", OTHER_TOKEN),
            ("secret", SECRET),
            ("ca", include_str!("one.pem")),
        ] {
            fs::write(directory.path().join(name), format!("{text}\n")).expect("a file");
        }
        Self(directory)
    }

    fn load(&self, stanza: &str, variables: &[(&str, &str)]) -> Result<ServerBlock, String> {
        let text = in_root(&format!("root {} ; {stanza}", self.0.path().display()));
        Ok(load_with(&text, variables)?.config.blocks.remove(0).value)
    }

    fn block(&self, stanza: &str, variables: &[(&str, &str)]) -> ServerBlock {
        self.load(stanza, variables).expect(stanza)
    }

    /// Checks that a stanza is refused with each fragment in its errors, and without the secret.
    fn assert_error(&self, stanza: &str, variables: &[(&str, &str)], fragments: &[&str]) {
        let error = self.load(stanza, variables).expect_err(stanza);
        assert!(!error.contains(SECRET), "{error}");
        for fragment in fragments {
            assert!(error.contains(fragment), "no {fragment:?} in {error}");
        }
    }
}

/// Returns a fingerprint that repeats one octet.
fn fingerprint(octet: &str) -> String {
    [octet; 32].join(":")
}
