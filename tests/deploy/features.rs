//! Checks that each dependency is compiled only once for all tests and `scripts/serve`, because
//! `workspace-hack` enables all its features.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use super::layers::members;

/// Returns the feature sets with which each dependency is built for the selected packages, by
/// default with their tests.
fn features(arguments: &str) -> BTreeMap<String, BTreeSet<String>> {
    let output = Command::new(env!("CARGO"))
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .args(["tree", "--locked"])
        .args(["--prefix=none", "--format", "{p}|{f}"])
        .args(arguments.split(' '))
        .output()
        .expect("cargo runs");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{stderr}");
    let mut features: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    let printed = String::from_utf8_lossy(&output.stdout);
    for line in printed.lines().filter(|line| !line.is_empty()) {
        // cargo marks a repeated crate with `(*)` instead of listing its dependencies again.
        let line = line.trim_end_matches(" (*)");
        let (name, enabled) = line.split_once('|').expect("a crate and its features");
        if !name.starts_with("portolan") {
            let all = features.entry(name.to_owned()).or_default();
            all.insert(enabled.to_owned());
        }
    }
    features
}

#[test]
#[ignore = "needs cpu-time"]
fn a_dependency_has_the_same_features_in_the_tests_of_each_crate() -> anyhow::Result<()> {
    let all = features("--workspace");
    let mut differ: BTreeMap<String, &BTreeSet<String>> = BTreeMap::new();
    let serve = "portolan --package portolan-workspace-hack --edges no-dev".to_owned();
    let crates = members()?
        .into_iter()
        .map(|member| format!("portolan-{}", member.name));
    for name in crates.chain([serve]) {
        for (dependency, own) in features(&format!("--package {name}")) {
            match all.get(&dependency) {
                Some(everywhere) if own.is_subset(everywhere) => {}
                Some(everywhere) => drop(differ.insert(dependency, everywhere)),
                None => anyhow::bail!("{name} has {dependency}, and the workspace has not"),
            }
        }
    }
    assert!(
        differ.is_empty(),
        "add these with all their features to crates/dev/workspace-hack/Cargo.toml: {differ:#?}"
    );
    Ok(())
}
