//! Tests of `portolan reload`.

use std::process::Command;

use anyhow::ensure;

use super::fixture::{BINARY, CommandOutput, run, run_to_completion};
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

#[test]
fn a_file_that_the_server_does_not_read_is_refused() -> anyhow::Result<()> {
    let server = TestServer::start(&corefile(1, ""))?;
    let at = format!("portolan/{}", server.ports.dns);
    let refused = run(
        &["reload", "-conf", "Corefile", "--at", &at],
        &[("Corefile", ". {")],
    )?;
    refused.ensure_code(1)?;
    ensure!(
        refused.stderr.contains("restart it with -conf"),
        "{refused:?}"
    );
    let own = server.process.directory().join("Corefile");
    run(&["reload", "-conf", &own.to_string_lossy()], &[])?.ensure_code(0)
}

#[test]
fn the_server_of_this_directory_is_chosen_although_its_file_names_another_port()
-> anyhow::Result<()> {
    let server = TestServer::start(&corefile(1, ""))?;
    let other = TestServer::start(&corefile(2, ""))?;
    server.rewrite(&other.ports.fill(&corefile(1, "")))?;
    let mut command = Command::new(BINARY);
    command
        .arg("reload")
        .current_dir(server.process.directory());
    run_to_completion(command, "")?.ensure_code(1)?;
    server.await_count("the old configuration stays", 1)?;
    ensure!(other.count("Reloading") == 0, "{}", other.output());
    Ok(())
}
