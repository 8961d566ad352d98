//! Tests the download of a block list on a host whose resolver is the server itself.

use anyhow::{Context as _, ensure};
use portolan_testkit::wait::eventually;

use super::fixture::{command, isolated, start};
use crate::blocklist::fixture::respond;
use crate::blocklist::nginx::ListServer;
use crate::dns::upstream::ScriptedUpstream;

#[test]
fn a_list_is_downloaded_even_if_the_only_resolver_blocks_its_host() -> anyhow::Result<()> {
    isolated("", || {
        let (lists, upstream) = (ListServer::start()?, ScriptedUpstream::start(respond)?);
        lists.put("ads.txt", "example.org\n")?;
        let directives = format!(
            "blocklist http://lists.example.com:{}/ads.txt {{; deny example.com; }}; forward . {}",
            lists.addr.port(),
            upstream.addr()
        );
        let command = command().file("etc/resolv.conf", "nameserver 127.0.0.1\n");
        let site = start(command, &directives)?;
        eventually(|| site.line("loaded a list")).with_context(|| site.output())?;
        ensure!(site.ports.address("example.org")?.is_none());
        ensure!(site.ports.address("lists.example.com")?.is_none());
        site.ports.await_address("example.net", [192, 0, 2, 1])
    })
}
