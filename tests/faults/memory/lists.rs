//! Tests of block lists beside something else that takes the memory.

use anyhow::{Context as _, ensure};
use portolan_testkit::wait::eventually;

use super::fixture::{LimitedServer, Outcome, REFUSAL};
use super::inputs::block_list;
use crate::problems::{await_cleared, await_raised};

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn a_full_server_takes_a_similar_version_and_another_once_there_is_room() -> anyhow::Result<()> {
    const COUNT: u32 = 250_000;
    let mut site = LimitedServer::start("", &[])?;
    ensure!(site.load(&block_list(0, COUNT))? == Outcome::Served);
    let other = site.fill_memory(113 << 20)?;

    let similar = block_list(COUNT / 20, COUNT);
    site.write_files(&similar)?;
    eventually(|| similar.is_served(site.server.ports).then_some(()))
        .context("the similar version is not used")?;
    ensure!(!block_list(0, COUNT / 20).is_served(site.server.ports));

    let different = block_list(2 * COUNT, COUNT);
    site.write_files(&different)?;
    await_raised(&site.server, "list_stale", REFUSAL)?;
    ensure!(similar.is_served(site.server.ports));

    drop(other);
    await_cleared(&site.server, "list_stale")?;
    ensure!(different.is_served(site.server.ports));
    Ok(())
}
