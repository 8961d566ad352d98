//! Tests that a public upstream learns no name of a top-level domain that has local names.

use std::net::SocketAddr;

use anyhow::ensure;
use portolan_testkit::netns::NetworkNamespace;
use portolan_testkit::upstream::ReplyBuilder;
use portolan_testkit::wait::eventually;

use super::upstream::ScriptedUpstream;
use crate::server::TestServer;
use crate::support::portolan;

const NETWORK: &str = "link set lo up
route add local 203.0.113.0/24 dev lo
";

const COREFILE: &str = "
.:@dns {
    hosts {
        192.168.1.10 web.lab web.named
        fallthrough
    }
    forward named 203.0.113.53
    forward . 203.0.113.53
}
office.attic:@dns {
    file zone
}
";

const ZONE: &str = "@ 60 SOA ns admin 1 2 3 4 60\n@ 60 NS ns\nns 60 A 192.168.1.11\n";

#[test]
#[ignore = "needs namespaces, ip"]
fn a_top_level_domain_with_a_local_name_or_zone_is_not_forwarded_unless_it_is_named()
-> anyhow::Result<()> {
    let namespace = NetworkNamespace::new()?;
    namespace.run(&["ip", "-batch", "-"], NETWORK)?;
    namespace.enter(|| {
        let address = SocketAddr::from(([203, 0, 113, 53], 53));
        let upstream = ScriptedUpstream::start_at(address, |query| {
            ReplyBuilder::to(query).a([198, 51, 100, 1], 60).send()
        })?;
        let server = TestServer::start_with(COREFILE, |_, _| portolan().file("zone", ZONE))?;
        eventually(|| {
            ensure!(server.ports.address("ns.office.attic")?.is_some());
            ensure!(server.ports.address("web.lab")?.is_some());
            Ok(())
        })?;

        let before = upstream.count();
        for name in [
            "payroll.lab",
            "www.example.com.lab",
            "payroll.attic",
            "payroll.test",
        ] {
            ensure!(server.ports.address(name)?.is_none(), "{name}");
        }
        ensure!(upstream.count() == before);
        for name in ["payroll.named", "www.newly-delegated", "www.example.com"] {
            ensure!(server.ports.address(name)?.is_some(), "{name}");
        }
        Ok(())
    })
}
