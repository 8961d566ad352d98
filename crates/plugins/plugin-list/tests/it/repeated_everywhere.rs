//! Tests that no directive or property loses a value silently if it is written twice.
//!
//! The tests take all directives from their syntax, and find two values for each property by trying
//! [`VALUES`] and the keywords of its syntax line. A new directive is therefore covered at once.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use portolan_config::{LoadedConfig, directive_forms};
use portolan_corefile::form::{DirectiveSyntax, PropertySyntax, TomlValueKind};
use tempfile::TempDir;

use crate::support::{in_root, load_with};

/// The arguments and lines without which a directive, or one of its properties, is refused. If a
/// directive has several entries, the first that accepts a property is used.
const REQUIRED: &[(&str, &str, &[&str])] = &[
    ("auto", "", &["directory ."]),
    ("bind", "127.0.0.1", &[]),
    ("cache", "", &["serve_stale"]),
    ("dnssec", "", &["key file k"]),
    ("dnstap", "file://tap", &[]),
    ("docker-cluster", "", &["cluster_enabled true"]),
    ("dynupdate", "example.org", &[]),
    ("dynupdate", "example.org", &["store etcd"]),
    ("file", "db example.org", &[]),
    ("forward", ". tls://192.0.2.53", &[]),
    ("loadbalance", "weighted weights", &[]),
    (
        "pool",
        "pool.example.org",
        &["target 192.0.2.101 192.0.2.102", "check tcp 80"],
    ),
    (
        "publish",
        "rfc2136 192.0.2.53",
        &["owner me", "zone example.org"],
    ),
    (
        "publish",
        "rfc2136 192.0.2.53",
        &["owner me", "zone example.org", "key k", "key_file one"],
    ),
    ("publish", "cloudflare", &["owner me"]),
    ("publish", "gandi", &["owner me"]),
    ("proxmox", "192.0.2.53", &["token_file one.token"]),
    ("proxy-names", "sites", &[]),
    ("secondary", "example.org", &["transfer from 192.0.2.53"]),
    ("template", "IN A", &[]),
    ("tls", "self", &[]),
    ("traefik-externals", "", &["host_ip 192.0.2.53"]),
    ("transfer", "", &["to 192.0.2.53"]),
    ("view", "inside", &[]),
    ("wan-address", "", &["interface lo", "stun 192.0.2.53"]),
    ("zone", "example.org", &[]),
];

/// Arguments to try, in pairs. `one` and `two` are also the names of files that hold a secret.
const VALUES: &[[&str; 2]] = &[
    ["1", "2"],
    ["20s", "30s"],
    ["1s", "2s"],
    ["1h", "2h"],
    ["600", "700"],
    ["500000", "600000"],
    ["192.0.2.1", "192.0.2.2"],
    ["one.example.org", "two.example.org"],
    ["one", "two"],
    ["one/", "two/"],
    ["ONE=1", "TWO=2"],
    ["$ROOT/one", "$ROOT/two"],
    ["::1", "::2"],
    [":8001", ":8002"],
    ["A", "AAAA"],
    ["NXDOMAIN", "REFUSED"],
    ["QUERY", "NOTIFY"],
    ["denial", "error"],
    ["Ingress", "Service"],
    ["ClusterIP", "NodePort"],
    ["verify_if_given", "require_and_verify"],
    ["2001:db8:1::/96", "2001:db8:2::/96"],
    ["http://one.example.org", "http://two.example.org"],
    ["unix:///one", "unix:///two"],
    ["{service}.one.example.org", "{service}.two.example.org"],
    ["one.conf", "two.conf"],
    ["one.token", "two.token"],
    ["one.pem", "two.pem"],
    ["{name}.one.example.org", "{name}.two.example.org"],
    [
        "1111111111111111111111111111111111111111111111111111111111111111",
        "2222222222222222222222222222222222222222222222222222222222222222",
    ],
    ["one-%{record_type}.", "two-%{record_type}."],
    ["-one-%{record_type}", "-two-%{record_type}"],
    ["\"one 60 IN A 192.0.2.1\"", "\"two 60 IN A 192.0.2.2\""],
    ["name() == 'one.'", "name() == 'two.'"],
    ["1s one", "2s two"],
    ["1s 5s", "2s 5s"],
    ["1 2 3 4", "2 3 4 5"],
    ["one 192.0.2.1", "two 192.0.2.2"],
    ["one 13", "two 13"],
    ["one b25l", "two dHdv"],
    ["k * A", "k * AAAA"],
    ["tcp 81", "tcp 82"],
    ["set aa", "set ra"],
    ["file one", "file two"],
    ["etcd /one", "etcd /two"],
    ["from 192.0.2.1", "from 192.0.2.2"],
    ["net 192.0.2.1", "net 192.0.2.2"],
    ["success one", "success two"],
    ["external-dns one", "external-dns two"],
];

/// The properties that cannot have two different values.
const WITHOUT_CHOICE: &[(&str, &str)] = &[
    ("cache", "serve_stale_policy"),
    ("https", "max_streams"),
    ("quic", "worker_pool_size"),
];

/// The directives of which all occurrences apply, even if they have the same arguments. That the
/// configuration holds both occurrences does not show this, so any other directive must warn.
const ALL_APPLY: &[&str] = &[
    "acl",
    "auto",
    "bind",
    "blocklist",
    "clients",
    "dnstap",
    "docker-cluster",
    "header",
    "k8s_gateway",
    "proxmox",
    "proxy-names",
    "proxyproto",
    "publish",
    "traefik-externals",
];

#[test]
fn a_repeated_property_keeps_both_values_or_causes_a_warning() {
    let fixture = Fixture::new();
    let mut faults = Vec::new();
    for (form, property) in properties() {
        let Some(sample) = fixture.sample(form, property) else {
            faults.push(format!(
                "{} {}: extend VALUES or REQUIRED",
                form.name(),
                property.name()
            ));
            continue;
        };
        let [first, second] = &sample.lines;
        let both = sample.stanza(&[first, second]);
        match fixture.outcome(&sample.stanza(&[first]), &sample.stanza(&[second]), &both) {
            Outcome::Refused => {}
            Outcome::Warned if property.is_single => {}
            Outcome::Kept if !property.is_single => {}
            outcome => faults.push(format!("{both}: {outcome:?}")),
        }
        let once = sample.stanza(&[first]);
        let twice = sample.stanza(&[first, first]);
        if fixture.outcome(&once, &once, &twice) == Outcome::Warned && property.is_single {
            faults.push(format!("{twice}: a needless warning"));
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[test]
fn a_repeated_directive_keeps_both_values_or_causes_a_warning() {
    let fixture = Fixture::new();
    let mut faults = Vec::new();
    let mut check = |[first, second]: [String; 2], may_keep: bool| {
        let both = format!("{first} ; {second}");
        match fixture.outcome(&first, &second, &both) {
            Outcome::Refused | Outcome::Warned => {}
            Outcome::Kept if may_keep => {}
            outcome => faults.push(format!("{both}: {outcome:?}")),
        }
    };
    for (form, property) in properties() {
        let Some(sample) = fixture.sample(form, property) else {
            continue;
        };
        // These properties leave queries to the later directive.
        let passes_on = matches!(
            (form.name(), property.name()),
            ("etcd", "fallthrough") | ("forward", "next" | "except")
        );
        let stanzas = sample.lines.each_ref().map(|line| sample.stanza(&[line]));
        check(stanzas, passes_on || ALL_APPLY.contains(&form.name()));
    }
    for form in directive_forms() {
        let mut pairs = VALUES
            .iter()
            .map(|pair| pair.map(|it| format!("{} {it}", form.name())));
        if let Some(stanzas) = pairs.find(|stanzas| fixture.differ(stanzas)) {
            check(stanzas, true);
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

/// Returns all properties that take a value.
fn properties() -> impl Iterator<Item = (&'static DirectiveSyntax, &'static PropertySyntax)> {
    portolan_cli::register(portolan_plugin_list::PLUGINS);
    directive_forms()
        .iter()
        .flat_map(|&form| form.properties.iter().map(move |it| (form, it)))
        .filter(|(form, property)| {
            !matches!(property.value, TomlValueKind::Flag | TomlValueKind::Lines)
                && !WITHOUT_CHOICE.contains(&(form.name(), property.name()))
        })
}

/// The result of writing two values in one server block.
#[derive(Debug, PartialEq, Eq)]
enum Outcome {
    Refused,
    Warned,
    Kept,
    Lost,
}

/// A valid directive, and two lines for its braces that set one property differently.
struct Sample {
    head: String,
    required: Vec<&'static str>,
    lines: [String; 2],
}

impl Sample {
    fn stanza(&self, lines: &[&String]) -> String {
        let all = self
            .required
            .iter()
            .copied()
            .chain(lines.iter().map(|it| it.as_str()));
        format!("{} {{ {} }}", self.head, Vec::from_iter(all).join(" ; "))
    }
}

/// A directory with the files that [`VALUES`] names.
struct Fixture(TempDir);

impl Fixture {
    fn new() -> Self {
        let directory = TempDir::new().expect("a directory");
        for (name, letter, certificate) in [
            ("one", "B", include_str!("one.pem")),
            ("two", "C", include_str!("two.pem")),
        ] {
            let secret = format!("{}A=", letter.repeat(42));
            let key = format!("key \"{name}\" {{ algorithm hmac-sha256; secret \"{secret}\"; }};");
            let path = directory.path().join(name);
            fs::write(path.with_extension("conf"), key).expect("a key file");
            fs::write(path.with_extension("pem"), certificate).expect("a certificate");
            fs::write(path.with_extension("token"), format!("a@pve!b={name}")).expect("a token");
            fs::write(&path, secret).expect("a secret file");
            fs::set_permissions(path, fs::Permissions::from_mode(0o600)).expect("a private file");
        }
        Self(directory)
    }

    /// Finds two values of a property that are valid and have different effects.
    fn sample(&self, form: &DirectiveSyntax, property: &PropertySyntax) -> Option<Sample> {
        let keywords: Vec<_> = property.choices().collect();
        let pairs: Vec<_> = VALUES.iter().chain(keywords.first_chunk()).collect();
        let entries = REQUIRED
            .iter()
            .filter(|(name, ..)| *name == form.name())
            .map(|&(_, arguments, lines)| (arguments, lines));
        let is_other = |line: &&str| line.split(' ').next() != Some(property.name());
        let mut samples = entries
            .chain([("", &[][..])])
            .flat_map(|(arguments, lines)| {
                pairs.iter().map(move |pair| Sample {
                    head: format!("{} {arguments}", form.name()),
                    required: lines.iter().copied().filter(is_other).collect(),
                    lines: pair.map(|value| format!("{} {value}", property.name())),
                })
            });
        samples.find(|it| self.differ(&it.lines.each_ref().map(|line| it.stanza(&[line]))))
    }

    /// Returns whether two stanzas are valid and have different effects.
    fn differ(&self, [first, second]: &[String; 2]) -> bool {
        let blocks = |stanza| Some(self.load(stanza)?.config.blocks);
        blocks(first).is_some_and(|first| blocks(second).is_some_and(|second| first != second))
    }

    /// Compares the stanza `both` with the two that have one of its values each.
    fn outcome(&self, first: &str, second: &str, both: &str) -> Outcome {
        let alone = [first, second].map(|stanza| self.load(stanza).expect(stanza));
        let Some(both) = self.load(both) else {
            return Outcome::Refused;
        };
        let known = || alone.iter().flat_map(|loaded| &loaded.warnings);
        let has_new_warning = both
            .warnings
            .iter()
            .any(|new| known().all(|old| old.message != new.message));
        if has_new_warning {
            Outcome::Warned
        } else if alone
            .iter()
            .any(|it| it.config.blocks == both.config.blocks)
        {
            Outcome::Lost
        } else {
            Outcome::Kept
        }
    }

    /// Loads a stanza beside the directives that some others need.
    fn load(&self, stanza: &str) -> Option<LoadedConfig> {
        let root = self.0.path().to_string_lossy();
        let mut text = format!("root {root} ; {}", stanza.replace("$ROOT", &root));
        if stanza.starts_with("dynupdate") {
            text.push_str(" ; tsig { secret k b25l }");
        } else if stanza.starts_with("publish") {
            text.push_str(" ; docker-cluster");
        } else if stanza.starts_with("dnssec") {
            text.push_str(" ; zone example.org");
        }
        let tokens = [("CF_API_TOKEN", "token"), ("GANDI_PAT", "token")];
        load_with(&in_root(&text), &tokens).ok()
    }
}
