//! The `tsig` fuzz target, on seeded mutations.

#[path = "../../../../fuzz/mutations.rs"]
mod mutations;
#[path = "../../../../fuzz/checks/tsig.rs"]
mod tsig;

#[test]
fn only_untampered_messages_are_verified() {
    mutations::run("tsig", 10_000, tsig::check);
}
