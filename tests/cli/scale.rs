//! Tests that a large server block starts and reloads. Quadratic work would exceed the startup
//! timeout.

use portolan_testkit::process::Signal;

use crate::server::TestServer;

#[test]
fn a_block_with_many_zones_and_forwards_starts_and_reloads() -> anyhow::Result<()> {
    let corefile = |last: u8| {
        let zones: Vec<String> = (0..10_000).map(|it| format!("z{it}.example")).collect();
        let keys = zones.join(":@dns ");
        let forwards: Vec<String> = zones
            .iter()
            .take(300)
            .map(|zone| format!("forward {zone} 127.0.0.1:9"))
            .collect();
        format!(
            "{keys}:@dns {{\nbind 127.0.0.1\nrrl\nhosts /dev/null {{\n192.0.2.{last} a.z7.example\n\
             fallthrough\n}}\n{}\n}}\n",
            forwards.join("\n")
        )
    };
    let server = TestServer::start(&corefile(1))?;
    server.ports.await_address("a.z7.example", [192, 0, 2, 1])?;
    server.rewrite(&corefile(2))?;
    server.process.signal(Signal::SIGHUP)?;
    server.ports.await_address("a.z7.example", [192, 0, 2, 2])
}
