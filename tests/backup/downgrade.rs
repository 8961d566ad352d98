//! Tests that an earlier release does not damage the state directory.

use anyhow::ensure;
use portolan_testkit::process::ProcessBuilder;
use portolan_testkit::wait::eventually;

use super::fixture::{
    ADS, Household, SAMPLE, TOKEN, backup, ensure_sample, file_with, is_blocked, output, restore,
    rules,
};
use crate::dynupdate::fixture::key_file;
use crate::problems::await_raised;
use crate::releases::{Release, with_each_release};
use crate::server::TestServer;

/// Replaces the server with a release while `work` runs.
fn go_back(
    home: &mut Household,
    release: &Release,
    work: impl FnOnce(&TestServer) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    home.server.server.end()?;
    let command = ProcessBuilder::new(&release.binary)
        .file("keys.conf", &key_file())
        .file("token", TOKEN)
        .env(
            "STATE_DIRECTORY",
            &home.server.state_directory().to_string_lossy(),
        );
    let mut old = TestServer::launch(command, &home.corefile.replace("custom-records\n", ""))?;
    old.ports
        .await_address("printer.example.org", [192, 0, 2, 9])?;
    work(&old)?;
    old.end()?;
    home.server.start_again()
}

/// Runs a command of the release against its server, and returns whether it has succeeded.
#[expect(clippy::print_stderr, reason = "the output explains a failure")]
fn succeeds(release: &Release, server: &TestServer, line: &str) -> anyhow::Result<bool> {
    let line = format!("{line} --at portolan/{}", server.ports.dns);
    let mut command = ProcessBuilder::new(&release.binary)
        .args(line.split(' '))
        .start()?;
    let status = command.wait()?;
    eprintln!("{line}: {:?}", command.lines());
    Ok(status.success())
}

#[test]
#[ignore = "needs the released versions: just old-member"]
fn going_back_works_or_is_refused_and_loses_nothing() -> anyhow::Result<()> {
    with_each_release(|release| {
        if !release.has_rules {
            return Ok(());
        }
        let home = &mut Household::start()?;
        restore(&home.server, SAMPLE)?;
        ensure_sample(&home.server)?;
        go_back(home, release, |old| {
            ensure!(is_blocked(old, ADS)?);
            ensure!(succeeds(release, old, "block deny old.example.net")?);
            ensure!(succeeds(
                release,
                old,
                "record set old.example.org A 192.0.2.1"
            )?);
            Ok(())
        })?;
        ensure!(eventually(|| output(&home.server, "queries", "")
            .is_ok_and(
                |it| it.contains("track7") && it.contains("nas.home")
            )));
        ensure_sample(&home.server)?;
        ensure!(is_blocked(&home.server, "old.example.net")?);
        home.server.ensure_values("old", "A", &["192.0.2.1"])?;

        restore(&home.server, file_with(rules(20_001, "example.net")))?;
        let before = backup(&home.server)?;
        go_back(home, release, |old| {
            if release.has_settings {
                ensure!(is_blocked(old, "n7.example.net")?);
                // The release then writes the file in version 2, which must open whole.
                ensure!(succeeds(release, old, "block forget n7.example.net")?);
                ensure!(succeeds(release, old, "block deny n7.example.net")?);
                return Ok(());
            }
            await_raised(
                old,
                "settings_not_stored",
                "Run the release that wrote the file",
            )?;
            ensure!(
                !is_blocked(old, "n7.example.net")?
                    && !succeeds(release, old, "block deny n7.example.net")?
            );
            Ok(())
        })?;
        ensure!(backup(&home.server)? == before);
        Ok(())
    })
}
