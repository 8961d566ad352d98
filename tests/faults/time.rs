//! Tests of what a wrong clock does to pauses, offline times, guards and the way to a time server.

use anyhow::ensure;
use hickory_proto::rr::RecordType;
use portolan_testkit::tls::{CertificateValidity, TestAuthority, TlsFront};
use tokio::runtime::Runtime;

use super::clock::DAY;
use super::host::Host;
use crate::blocklist::nginx::ListServer;
use crate::dns::upstream::ScriptedUpstream;
use crate::problems::{await_cleared, await_raised};
use crate::server::TestServer;
use crate::support::portolan;

const ADS: &str = "ads.example.net";

const WWW: &str = "www.example.net";

/// Pulls the plug, and starts the server with a clock that is off by `shift` seconds.
fn reboot(host: &mut Host, shift: i64) -> anyhow::Result<()> {
    host.await_files("/latest-time", 1)?;
    host.kill()?;
    host.clock.shift(shift)?;
    host.start_again()
}

#[test]
#[ignore = "needs mounts, faketime"]
fn offline_time_stays_under_any_clock_and_ends_when_a_right_one_says_so() -> anyhow::Result<()> {
    let mut host = Host::start("blocklist")?;
    host.output("group offline default 4h")?;
    for shift in [-1_200, -9_000 * DAY, 400 * DAY] {
        reboot(&mut host, shift)?;
        ensure!(
            host.address(WWW)?
                .is_none_or(|address| address.is_unspecified()),
            "{shift}"
        );
    }
    // The time is up, but then turns out not to be.
    host.clock.shift(5 * 3_600)?;
    host.await_answers("", WWW)?;
    host.clock.shift(0)?;
    host.await_answers(WWW, "")
}

#[test]
#[ignore = "needs mounts, faketime"]
fn a_pause_ends_while_the_clock_is_in_doubt() -> anyhow::Result<()> {
    let mut host = Host::start("blocklist")?;
    host.output(&format!("block deny {ADS}"))?;
    host.output("block pause 4h")?;
    reboot(&mut host, -1_200)?;
    host.await_answers(ADS, WWW)?;
    host.clock.shift(0)?;
    host.await_answers("", ADS)
}

#[test]
#[ignore = "needs mounts, faketime"]
fn offline_time_that_was_set_under_a_wrong_clock_is_stored_again_after_the_correction()
-> anyhow::Result<()> {
    let mut host = Host::start("blocklist")?;
    reboot(&mut host, 400 * DAY)?;
    await_raised(&host.server, "clock_ahead", "")?;
    host.output("group offline default 4h")?;
    host.clock.shift(0)?;
    await_cleared(&host.server, "clock_ahead")?;
    // This change waits for the store, which has then followed the clock.
    host.output(&format!("block deny {ADS}"))?;
    reboot(&mut host, 5 * 3_600)?;
    host.await_answers("", WWW)
}

#[test]
#[ignore = "needs mounts, faketime"]
fn offline_time_that_was_set_under_a_clock_far_ahead_does_not_begin_anew_at_each_start()
-> anyhow::Result<()> {
    let mut host = Host::start("blocklist")?;
    reboot(&mut host, 400 * DAY)?;
    host.output("group offline default 4h")?;
    reboot(&mut host, 0)?;
    host.await_answers(WWW, "")?;
    reboot(&mut host, 5 * 3_600)?;
    host.await_answers("", WWW)
}

#[test]
#[ignore = "needs mounts, faketime"]
fn a_restore_under_a_clock_that_is_ahead_keeps_offline_time() -> anyhow::Result<()> {
    let mut host = Host::start("blocklist")?;
    host.output("group offline default 4h")?;
    let backup = host.output("backup -")?;
    host.output("group online default")?;
    reboot(&mut host, 400 * DAY)?;
    host.restore(&backup)?;
    host.await_answers(WWW, "")
}

#[test]
#[ignore = "needs mounts, faketime"]
fn a_schedule_keeps_a_group_offline_while_a_wrong_clock_shows_another_time() -> anyhow::Result<()> {
    let mut host = Host::start("blocklist")?;
    let hour = std::time::UNIX_EPOCH.elapsed()?.as_secs() / 3_600;
    let [start, end] = [hour - 1, hour + 2].map(|hour| hour % 24);
    host.output(&format!(
        "group set default --offline {start:02}:00-{end:02}:00 --time-zone UTC"
    ))?;
    for shift in [-DAY / 2, 30 * DAY + DAY / 2] {
        reboot(&mut host, shift)?;
        ensure!(
            host.address(WWW)?
                .is_none_or(|address| address.is_unspecified()),
            "{shift}"
        );
    }
    Ok(())
}

#[test]
#[ignore = "needs mounts, faketime"]
fn a_doubt_that_decides_answers_is_named_until_the_kernel_ends_it() -> anyhow::Result<()> {
    let hour = std::time::UNIX_EPOCH.elapsed()?.as_secs() / 3_600;
    let [start, end] = [hour - 1, hour + 2].map(|hour| hour % 24);
    for restriction in [
        &format!("group set default --offline {start:02}:00-{end:02}:00 --time-zone UTC"),
        "group offline default 4h",
    ] {
        let mut host = Host::start("blocklist")?;
        host.output(restriction)?;
        reboot(&mut host, 21 * DAY + DAY / 2)?;
        await_raised(&host.server, "clock_restricts", "")?;
        for line in [
            "status",
            &format!("explain {WWW} --client 127.0.0.7"),
            &format!("block deny {ADS}"),
        ] {
            let ended = host.run(line, "")?;
            ensure!(format!("{ended:?}").contains("doubt"), "{ended:?}");
        }
        host.clock.synchronize()?;
        host.await_answers(ADS, WWW)?;
        await_cleared(&host.server, "clock_restricts")?;
    }
    Ok(())
}

#[test]
#[ignore = "needs mounts, faketime"]
fn a_backup_during_a_doubt_has_the_temporary_allow_rules() -> anyhow::Result<()> {
    let mut host = Host::start("blocklist")?;
    host.output("block deny example.net")?;
    host.output(&format!("block allow {WWW} --for 4h"))?;
    reboot(&mut host, -DAY)?;
    host.await_answers(WWW, "")?;
    let other = Host::start("blocklist")?;
    other.restore(&host.output("backup -")?)?;
    other.await_answers(ADS, WWW)
}

#[test]
#[ignore = "needs mounts, faketime"]
fn a_suspend_counts_for_pauses_timed_rules_and_offline_times() -> anyhow::Result<()> {
    let host = Host::start("blocklist")?;
    host.output(&format!("block deny {ADS} --for 12h"))?;
    host.output(&format!("block deny {WWW} --for 2h"))?;
    host.output("block pause 1h")?;
    host.output("group offline default 4h")?;
    host.clock.suspend(10 * 3_600)?;
    // This rule may arrive before the server has noticed the suspend.
    host.output("block deny later.example.net --for 1h")?;
    host.await_answers(&format!("{ADS} later.example.net"), WWW)
}

#[test]
#[ignore = "needs mounts, faketime"]
fn a_suspend_counts_for_the_cache() -> anyhow::Result<()> {
    let host = Host::start("cache {;success 1024 3600 3600;}")?;
    host.address(WWW)?;
    host.clock.suspend(1_800)?;
    host.until(|host| {
        let answers = host.server.udp().query(WWW, RecordType::A)?.answers;
        ensure!(
            answers.first().is_some_and(|record| record.ttl < 1_900),
            "{answers:?}"
        );
        Ok(())
    })
}

#[test]
#[ignore = "needs mounts, faketime, nginx"]
fn a_clock_that_is_ahead_lets_no_list_shrink() -> anyhow::Result<()> {
    let lists = ListServer::start()?;
    let names: Vec<_> = (0..500)
        .map(|number| format!("n{number}.example.net\n"))
        .collect();
    lists.put("ads.txt", names.concat())?;
    let mut host = Host::start(&format!("blocklist {}", lists.url("ads.txt")))?;
    host.await_files(".list", 1)?;
    lists.put("ads.txt", "n0.example.net\n")?;
    reboot(&mut host, 60 * DAY)?;
    await_raised(&host.server, "list_stale", "")?;
    host.await_answers("n499.example.net", "")
}

#[test]
#[ignore = "needs mounts, faketime"]
fn queries_under_a_clock_that_is_behind_stay_in_the_log_after_the_correction() -> anyhow::Result<()>
{
    let mut host = Host::start("querylog")?;
    reboot(&mut host, -60 * DAY)?;
    let is_logged = |host: &Host| {
        ensure!(host.output("queries")?.contains(WWW));
        Ok(())
    };
    host.address(WWW)?;
    host.until(is_logged)?;
    host.clock.shift(0)?;
    host.restart()?;
    host.until(is_logged)
}

#[test]
fn the_home_set_up_sends_only_the_names_of_time_servers_in_the_clear_when_tls_fails()
-> anyhow::Result<()> {
    let runtime = Runtime::new()?;
    let backend = ScriptedUpstream::answering(60)?;
    let plain = ScriptedUpstream::answering(60)?;
    let authority = TestAuthority::new()?;
    for validity in [CertificateValidity::Current, CertificateValidity::Future] {
        let identity = authority.issue(&["dns.example.net"], validity)?;
        let front = runtime.block_on(TlsFront::start(&identity, backend.addr()))?;
        let corefile = include_str!("../../deploy/home/Corefile")
            .replace("} 9.9.9.9 {", &format!("}} {} {{", plain.addr()));
        let server = TestServer::start_with(&corefile, |_, ports| {
            portolan()
                .file("authority.pem", authority.pem())
                .env("SSL_CERT_FILE", "authority.pem")
                .env(
                    "UPSTREAMS",
                    &format!("tls://127.0.0.1%dns.example.net:{}", front.addr().port()),
                )
                .env("BIND", "127.0.0.1")
                .env("DOCKER_SOCKET", "off")
                .env("DNS_PORT", &ports.dns.to_string())
                .env("CONSOLE_PORT", &ports.health.to_string())
        })?;
        ensure!(server.ports.address(WWW)?.is_some() == (validity == CertificateValidity::Current));
        for name in [
            "2.debian.pool.ntp.org",
            "ntp.ubuntu.com",
            "time.cloudflare.com",
        ] {
            ensure!(
                server.ports.address(name)?.is_some(),
                "{name}: {}",
                server.output()
            );
        }
    }
    let names: Vec<_> = plain
        .received_queries()
        .iter()
        .map(|query| query.qname.to_string())
        .collect();
    ensure!(
        !names.iter().any(|name| name.contains("example")),
        "{names:?}"
    );
    Ok(())
}
