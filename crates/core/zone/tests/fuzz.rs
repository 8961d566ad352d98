//! The `transfer` and `dnssec_key` fuzz targets, on seeded mutations.

#[path = "../../../../fuzz/checks/dnssec_key.rs"]
mod dnssec_key;
#[path = "../../../../fuzz/mutations.rs"]
mod mutations;
#[path = "../../../../fuzz/checks/transfer.rs"]
mod transfer;

#[test]
fn mutated_transfers_are_refused_or_can_be_stored_and_passed_on() {
    mutations::run("transfer", 4_000, transfer::check);
}

#[test]
fn mutated_key_files_are_refused_without_showing_the_secret() {
    mutations::run("dnssec_key", 1_500, dnssec_key::check);
}
