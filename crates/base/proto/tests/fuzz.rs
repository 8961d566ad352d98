//! The `update` fuzz target, on seeded mutations.

#[path = "../../../../fuzz/mutations.rs"]
mod mutations;
#[path = "../../../../fuzz/checks/update.rs"]
mod update;

#[test]
fn an_accepted_update_means_the_same_without_compression() {
    mutations::run("update", 50_000, update::check);
}
