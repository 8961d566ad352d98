//! Tests of what all commands have in common.

use anyhow::ensure;

use super::fixture::run;
use crate::server::TestServer;
use crate::support::portolan;

#[test]
fn list_may_follow_each_listing_command_and_each_obeys_portolan_at() -> anyhow::Result<()> {
    let server = TestServer::start(
        ".:@dns {\ncustom-records\nblocklist\nquerylog\nforward . 127.0.0.1:@ready\n}\n",
    )?;
    let at = format!("portolan/{}", server.ports.dns);
    let output = |line: &str| {
        let mut command = portolan()
            .env("PORTOLAN_AT", &at)
            .args(line.split(' '))
            .start()?;
        ensure!(command.wait()?.success(), "{line}: {:?}", command.lines());
        // Standard output and standard error arrive in any order.
        let mut lines = command.lines();
        lines.sort();
        Ok(lines)
    };
    output("record set nas.home.arpa A 192.0.2.1")?;
    output("flush a.test")?;
    assert_eq!(output("record ls")?, output("records")?);
    for command in
        "records clients containers client group token block members upstreams pools publish queries"
            .split(' ')
    {
        assert_eq!(output(&format!("{command} list"))?, output(command)?);
    }
    ensure!(output("upstreams")?.concat().contains("unused"));

    output("record set wishlist.home.arpa AAAA 2001:db8::2")?;
    assert_eq!(
        output("records list --type A")?,
        output("records --type A")?
    );
    for (line, has_nas) in [
        ("records list", false),
        ("record list", true),
        ("records list home", true),
    ] {
        let text = output(line)?.concat();
        ensure!(
            text.contains("wishlist") && text.contains("nas") == has_nas,
            "{line}: {text}"
        );
        ensure!(
            text.contains("leave the word out") != has_nas,
            "{line}: {text}"
        );
    }
    Ok(())
}

#[test]
fn the_words_of_other_programs_get_a_fitting_hint() -> anyhow::Result<()> {
    for (word, hint) in [
        ("run", "'serve'"),
        ("validate", "'check'"),
        ("stop", "SIGTERM"),
        ("--port=5354", "-dns.port"),
        ("--log-level=debug", "add debug"),
    ] {
        let ended = run(&[word], &[])?;
        ensure!(ended.stderr.contains(hint), "{ended:?}");
    }
    run(&["-V"], &[])?.ensure_code(0)
}

#[test]
fn help_is_wrapped() -> anyhow::Result<()> {
    for line in [
        "--help",
        "serve --help",
        "status --help",
        "block deny --help",
    ] {
        let help = run(&line.split(' ').collect::<Vec<_>>(), &[])?.stdout;
        let width = help.lines().map(|line| line.chars().count()).max();
        ensure!(width.is_some_and(|width| width <= 100), "{help}");
    }
    Ok(())
}
