//! Checks the dependencies against deny.toml: licences, sources, duplicate versions, and which
//! crates may depend on which. cargo-deny reads the same file for the checks that need the network:
//! `just advisories`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::LazyLock;

use serde::Deserialize;

use super::layers::members;

/// The contents of deny.toml.
#[derive(Debug, Deserialize)]
struct DenyConfig {
    graph: GraphSection,
    licenses: LicensesSection,
    bans: BansSection,
}

/// The `[graph]` section of deny.toml.
#[derive(Debug, Deserialize)]
struct GraphSection {
    targets: Vec<String>,
}

/// The `[licenses]` section of deny.toml.
#[derive(Debug, Deserialize)]
struct LicensesSection {
    /// The licences that any crate may use.
    allow: Vec<String>,
    /// Additional licences for individual crates.
    exceptions: Vec<LicenseException>,
}

/// Additional licences that one crate is allowed to use.
#[derive(Debug, Deserialize)]
struct LicenseException {
    #[serde(rename = "crate")]
    name: String,
    allow: Vec<String>,
}

/// The `[bans]` section of deny.toml.
#[derive(Debug, Deserialize)]
struct BansSection {
    /// The versions that may coexist with another version of the same crate.
    skip: Vec<AllowedDuplicate>,
    /// The crates that only certain other crates may depend on.
    deny: Vec<RestrictedCrate>,
}

/// A crate version that may coexist with another version.
#[derive(Debug, Deserialize)]
struct AllowedDuplicate {
    /// Name and version, as `syn@1`.
    #[serde(rename = "crate")]
    spec: String,
}

/// A crate that only certain other crates may depend on.
#[derive(Debug, Deserialize)]
struct RestrictedCrate {
    #[serde(rename = "crate")]
    name: String,
    /// The crates that may depend on the restricted one.
    wrappers: BTreeSet<String>,
}

/// The contents of Cargo.lock.
#[derive(Debug, Deserialize)]
struct CargoLock {
    package: Vec<LockedPackage>,
}

/// A package entry in Cargo.lock.
#[derive(Debug, Deserialize)]
struct LockedPackage {
    name: String,
    /// The package's registry, or `None` for a workspace crate.
    source: Option<String>,
}

/// A crate that is built for one of the targets.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct BuiltCrate {
    name: String,
    version: String,
    /// The SPDX licence expression.
    license: String,
}

/// The dependency graph of the program, its tests and its benchmarks.
#[derive(Debug, Default)]
struct DependencyTree {
    built: BTreeSet<BuiltCrate>,
    /// The dependency edges, as pairs of dependent and dependency names.
    uses: BTreeSet<(String, String)>,
}

static RULES: LazyLock<DenyConfig> = LazyLock::new(|| read("deny.toml"));

static TREE: LazyLock<DependencyTree> = LazyLock::new(|| {
    let targets = RULES.graph.targets.iter();
    let output = Command::new(env!("CARGO"))
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .args(["tree", "--workspace", "--all-features", "--locked"])
        .args(["--edges=normal,build,dev", "--prefix=depth"])
        .args(["--format", "|{p}|{l}"])
        .args(targets.map(|target| format!("--target={target}")))
        .output()
        .expect("cargo runs");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{stderr}");
    DependencyTree::read(&String::from_utf8_lossy(&output.stdout))
});

impl DependencyTree {
    /// Parses the output of `cargo tree`. Each line has a depth, a crate and its licences, and is
    /// followed by its dependencies at the next depth.
    fn read(text: &str) -> Self {
        let mut tree = Self::default();
        let mut above: Vec<String> = Vec::new();
        for line in text.lines().filter(|line| !line.is_empty()) {
            let mut fields = line.split('|');
            let mut field = || fields.next().expect("three fields");
            let depth: usize = field().parse().expect("a depth");
            let mut words = field().split(' ');
            let mut word = || words.next().expect("a name and a version").to_owned();
            let (name, version) = (word(), word().trim_start_matches('v').to_owned());
            let license = field().trim_end_matches(" (*)").to_owned();
            above.truncate(depth);
            if let Some(user) = above.last() {
                tree.uses.insert((user.clone(), name.clone()));
            }
            above.push(name.clone());
            tree.built.insert(BuiltCrate {
                name,
                version,
                license,
            });
        }
        tree
    }
}

/// Parses a TOML file in the repository root.
fn read<T: serde::de::DeserializeOwned>(name: &str) -> T {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(name);
    let text = fs::read_to_string(path).expect("the file can be read");
    toml::from_str(&text).expect("the file has what is looked at here")
}

#[test]
fn licences_are_among_those_that_are_allowed() {
    let LicensesSection { allow, exceptions } = &RULES.licenses;
    for BuiltCrate { name, license, .. } in &TREE.built {
        let excepted = exceptions
            .iter()
            .filter(|exception| exception.name == *name);
        let allowed: Vec<&String> = excepted.flat_map(|own| &own.allow).chain(allow).collect();
        let expression = spdx::Expression::parse_mode(license, spdx::ParseMode::LAX);
        let is_fine = expression.is_ok_and(|expression| {
            expression.evaluate(|licence| allowed.contains(&&licence.to_string()))
        });
        assert!(is_fine, "{name} is under '{license}'");
    }
}

#[test]
fn third_party_crates_come_from_crates_io() {
    let lock: CargoLock = read("Cargo.lock");
    for LockedPackage { name, source } in lock.package {
        let is_known = match &source {
            Some(source) => source == "registry+https://github.com/rust-lang/crates.io-index",
            None => name.starts_with("portolan"),
        };
        assert!(is_known, "{name} is from {source:?}");
    }
}

#[test]
fn a_second_version_of_a_crate_has_a_reason() {
    let is_skipped = |found: &BuiltCrate| {
        RULES.bans.skip.iter().any(|skip| {
            let (name, version) = skip.spec.split_once('@').expect("name@version");
            let rest = found.version.strip_prefix(version);
            found.name == name && rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
        })
    };
    let mut versions: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for found in TREE.built.iter().filter(|found| !is_skipped(found)) {
        let known = versions.entry(&found.name).or_default();
        known.insert(&found.version);
    }
    versions.retain(|_, versions| versions.len() > 1);
    assert!(versions.is_empty(), "{versions:?}");
}

#[test]
fn restricted_crates_are_used_only_by_their_listed_dependents() {
    for RestrictedCrate { name, wrappers } in &RULES.bans.deny {
        let users = TREE.uses.iter().filter(|(_, used)| used == name);
        let users: BTreeSet<&String> = users.map(|(user, _)| user).collect();
        // A rule about an unused crate would check nothing.
        assert!(!users.is_empty(), "no crate uses {name}");
        let unlisted: Vec<_> = users
            .iter()
            .filter(|user| !wrappers.contains(**user))
            .collect();
        assert!(
            unlisted.is_empty(),
            "{unlisted:?} must not depend on {name}"
        );
    }
}

#[test]
fn no_dependency_has_a_wildcard_version() -> anyhow::Result<()> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let directories = members()?.into_iter().map(|member| member.directory);
    for manifest in directories.chain([root.to_owned()]) {
        let text = fs::read_to_string(manifest.join("Cargo.toml"))?;
        assert!(!text.contains("= \"*\""), "{}", manifest.display());
    }
    Ok(())
}
