//! Tests of Proxmox guests that do not fit into the memory.

use anyhow::ensure;
use portolan_testkit::proxmox::{FakeGuest, FakeProxmox};

use super::fixture::{LimitedServer, Outcome, REFUSAL};
use super::inputs::{self, address};
use crate::problems::{await_cleared, await_raised};

/// A limit that a small input exceeds, which keeps the test quick.
const LOW_LIMIT: usize = 40 << 20;

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn guests_that_do_not_fit_leave_the_others_their_names() -> anyhow::Result<()> {
    const GUESTS: u32 = 600;
    let proxmox = FakeProxmox::start()?;
    for number in 1..=GUESTS {
        let guest = (0..16).fold(
            FakeGuest::container(100 + number, &format!("h{number}")),
            |guest, index| guest.address(&address(16 * number + index).to_string()),
        );
        proxmox.put(guest);
    }
    let patterns: Vec<_> = (0..7)
        .map(|number| format!("{{name}}.z{number}.example.org"))
        .collect();
    let mut input = inputs::guests_of(&proxmox).serving(&format!("h{GUESTS}.example.org"));
    input.directives = input
        .directives
        .replace("names ", &format!("names {} ", patterns.join(" ")));

    let mut site = LimitedServer::start_with(LOW_LIMIT, "", &[])?;
    ensure!(site.load(&input)? == Outcome::Refused);
    await_raised(&site.server, "too_many_machines", REFUSAL)?;
    ensure!(site.server.ports.address("h1.example.org")?.is_some());

    (2..=GUESTS).for_each(|number| proxmox.remove(100 + number));
    await_cleared(&site.server, "too_many_machines")
}
