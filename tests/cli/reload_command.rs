//! Tests of `portolan reload`.

use anyhow::ensure;

use super::fixture::{CommandOutput, run};
use crate::server::TestServer;

fn corefile(host: u8, line: &str) -> String {
    format!(
        ".:@dns {{\n{line}\nhosts /dev/null {{\n192.0.2.{host} a.test\n}}\nhealth 127.0.0.1:@health\n}}\n"
    )
}

fn reload(server: &TestServer) -> anyhow::Result<CommandOutput> {
    run(
        &["reload", "--at", &format!("portolan/{}", server.ports.dns)],
        &[],
    )
}

#[test]
fn a_rejected_file_is_reported_and_a_valid_one_is_in_effect_on_return() -> anyhow::Result<()> {
    let server = TestServer::start(&corefile(1, ""))?;

    server.rewrite(&corefile(2, "cashe\nbufsize none"))?;
    let rejected = reload(&server)?;
    rejected.ensure_code(1)?;
    for text in ["Corefile:2", "Corefile:3", "still in use"] {
        ensure!(rejected.stderr.contains(text), "{rejected:?}");
    }
    ensure!(server.ports.address("a.test")? == Some([192, 0, 2, 1].into()));

    server.rewrite(&corefile(3, ""))?;
    reload(&server)?.ensure_code(0)?;
    ensure!(server.ports.address("a.test")? == Some([192, 0, 2, 3].into()));
    Ok(())
}

#[test]
fn a_reload_over_tcp_is_refused() -> anyhow::Result<()> {
    let server = TestServer::start(&corefile(1, ""))?;
    let refused = run(
        &[
            "reload",
            "--at",
            &format!("127.0.0.1:{}", server.ports.health),
        ],
        &[],
    )?;
    refused.ensure_code(1)?;
    ensure!(refused.stderr.contains("refused"), "{refused:?}");
    ensure!(server.count("Reloading") == 0, "{}", server.output());
    Ok(())
}
