//! The `tsig_key` fuzz target, on seeded mutations.

#[path = "../../../../fuzz/mutations.rs"]
mod mutations;
#[path = "../../../../fuzz/checks/tsig_key.rs"]
mod tsig_key;

#[test]
fn mutated_key_files_are_refused_without_showing_the_secret() {
    let directory = tempfile::tempdir().unwrap();
    mutations::run("tsig_key", 1_000, |input| {
        tsig_key::check(directory.path(), input)
    });
}
