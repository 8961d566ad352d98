//! Downloads, their failures, and stored copies.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::path::Path;
use std::thread;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_testkit::process::Signal;
use portolan_testkit::tls::{CertificateValidity, TestAuthority, TlsFront};
use portolan_testkit::wait::eventually;
use tempfile::TempDir;
use tokio::runtime::Runtime;

use super::fixture::{FilteringServer, respond};
use super::nginx::ListServer;
use crate::dns::upstream::ScriptedUpstream;
use crate::problems::{await_cleared, await_raised};
use crate::support::portolan;

/// Starts nginx with `ads.txt`, which blocks `example.org`.
fn list_server() -> anyhow::Result<ListServer> {
    let lists = ListServer::start()?;
    lists.put("ads.txt", "||example.org^\n")?;
    Ok(lists)
}

fn start_with_state(state: &TempDir, directives: &str) -> anyhow::Result<FilteringServer> {
    let command = portolan().env("STATE_DIRECTORY", &state.path().to_string_lossy());
    FilteringServer::launch(command, directives)
}

/// Returns the content of the only stored copy in a directory.
fn stored_copy(directory: &Path) -> anyhow::Result<Vec<u8>> {
    let path = fs::read_dir(directory)?
        .flatten()
        .map(|entry| entry.path())
        .find(|path| path.extension().is_some_and(|it| it == "list"));
    Ok(fs::read(path.context("no stored copy")?)?)
}

#[test]
#[ignore = "needs root, nginx"]
fn a_list_is_downloaded_compressed_and_again_only_when_it_has_changed() -> anyhow::Result<()> {
    let lists = list_server()?;
    let directives = format!(
        "blocklist {} {{; refresh 1s; }}",
        lists.url("ads.txt?key=secret")
    );
    let site = FilteringServer::start(&directives, &[])?;
    site.await_rules("example.org", "example.net")?;
    lists.await_request("304 /ads.txt?key=secret")?;
    let requests = lists.requests()?;
    let downloads: Vec<_> = requests
        .lines()
        .filter(|line| line.starts_with("200"))
        .collect();
    ensure!(
        matches!(downloads[..], [only] if !only.ends_with('-')),
        "{requests}"
    );

    lists.put("ads.txt", "||example.net^\n")?;
    site.await_rules("example.net", "example.org")?;
    ensure!(!(site.server.output() + &site.server.metrics()?).contains("secret"));
    Ok(())
}

#[test]
#[ignore = "needs root, nginx"]
fn a_refused_version_is_downloaded_once_and_stays_a_problem_until_it_changes() -> anyhow::Result<()>
{
    let rules = |count| {
        (0..count)
            .map(|number| format!("||n{number}.example.org^\n"))
            .collect::<Vec<_>>()
            .concat()
    };
    let other_format = "local-zone: \"ad.example.com\" always_nxdomain\n".repeat(50);
    for (refused, cause) in [
        (other_format.as_str(), "format"),
        ("<!DOCTYPE html>\n<html></html>\n", "HTML"),
        (&rules(2), "shrunk"),
    ] {
        let lists = ListServer::start()?;
        lists.put("ads.txt", rules(200))?;
        let directives = format!("blocklist {} {{; refresh 1s; }}", lists.url("ads.txt"));
        let site = FilteringServer::start(&directives, &[])?;
        site.await_rules("n100.example.org", "example.net")?;

        lists.put("ads.txt", refused)?;
        await_raised(&site.server, "list_stale", cause)?;
        let asked = lists.requests()?.lines().count();
        eventually(|| {
            ensure!(lists.requests()?.lines().count() >= asked + 3);
            Ok(())
        })?;
        let requests = lists.requests()?;
        ensure!(
            requests
                .lines()
                .filter(|line| line.starts_with("200"))
                .count()
                == 2,
            "{requests}"
        );
        await_raised(&site.server, "list_stale", cause)?;
        site.expect("n100.example.org", "example.net")?;

        lists.put("ads.txt", rules(100) + "||example.net^\n")?;
        site.await_rules("example.net", "n100.example.org")?;
        await_cleared(&site.server, "list_stale")?;
    }
    Ok(())
}

#[test]
#[ignore = "needs root, nginx"]
fn a_silent_server_does_not_hold_up_other_lists() -> anyhow::Result<()> {
    let lists = list_server()?;
    let silent = TcpListener::bind("127.0.0.1:0")?;
    // More lists wait than are read at a time.
    let address = silent.local_addr()?;
    let urls: Vec<_> = (0..30)
        .map(|number| format!("http://{address}/{number}.txt"))
        .collect();
    let waiting = format!("blocklist {}", urls.join(" "));
    let site = FilteringServer::start(&waiting, &[])?;
    let _connection = silent.accept()?;
    site.reload(&format!("{waiting} {}", lists.url("ads.txt")))?;
    site.await_rules("example.org", "example.net")
}

#[test]
#[ignore = "needs root, nginx"]
fn directives_and_reloads_share_one_download() -> anyhow::Result<()> {
    let lists = list_server()?;
    let url = lists.url("ads.txt");
    let site = FilteringServer::start(&format!("blocklist {url}; blocklist {url}"), &[])?;
    site.await_rules("example.org", "example.net")?;
    site.reload(&format!("blocklist {url} {{; deny example.net; }}"))?;
    site.expect("example.org example.net", "example.com")?;
    ensure!(site.server.count("loaded a list") == 1);
    ensure!(lists.requests()?.lines().count() == 1);
    Ok(())
}

#[test]
#[ignore = "needs root, nginx"]
fn five_redirects_are_followed_but_none_from_https_to_http() -> anyhow::Result<()> {
    let lists = list_server()?;
    let authority = TestAuthority::new()?;
    let runtime = Runtime::new()?;
    let identity = authority.issue(&["lists.example.com"], CertificateValidity::Current)?;
    let front = runtime.block_on(TlsFront::start(&identity, lists.addr))?;
    let https = format!("https://lists.example.com:{}", front.addr().port());
    let wrong_name = format!("https://lists.example.net:{}", front.addr().port());
    let directives = format!(
        "blocklist {https}/r/r/r/r/r/ads.txt {https}/r/r/r/r/r/r/six.txt {https}/to/{}/ads.txt \
         {wrong_name}/ads.txt",
        lists.addr
    );
    let command = portolan()
        .file("ca.pem", authority.pem())
        .env("SSL_CERT_FILE", "ca.pem");
    let site = FilteringServer::launch(command, &directives)?;
    site.await_rules("example.org", "example.net")?;
    for cause in ["more than 5 times", "from HTTPS to HTTP", "certificate"] {
        await_raised(&site.server, "list_missing", cause)?;
    }
    ensure!(site.metric("rules")? == 1.0);
    Ok(())
}

#[test]
#[ignore = "needs root, nginx"]
fn bootstrap_dns_resolves_the_host_instead_of_forward() -> anyhow::Result<()> {
    let lists = list_server()?;
    let bootstrap = ScriptedUpstream::start(respond)?;
    let directives = format!(
        "blocklist http://lists.example.com:{}/ads.txt {{; bootstrap_dns {}; }}",
        lists.addr.port(),
        bootstrap.addr()
    );
    let site = FilteringServer::start(&directives, &[])?;
    site.await_rules("example.org", "")?;
    let queries = site.upstream.received_queries();
    ensure!(
        !queries
            .iter()
            .any(|it| it.qname.to_string().starts_with("lists.")),
        "{queries:?}"
    );
    Ok(())
}

#[test]
#[ignore = "needs root, nginx"]
fn without_a_network_the_stored_copy_blocks_and_the_download_is_retried() -> anyhow::Result<()> {
    let mut lists = list_server()?;
    let state = TempDir::new()?;
    let directives = format!("blocklist {}", lists.url("ads.txt"));
    let mut site = start_with_state(&state, &directives)?;
    site.await_rules("example.org", "")?;
    site.server.end()?;

    lists.stop();
    let site = start_with_state(&state, &directives)?;
    await_raised(&site.server, "list_stale", "Connection refused")?;
    site.expect("example.org", "example.net")?;

    lists.put("ads.txt", "||example.net^\n")?;
    lists.restart()?;
    site.await_rules("example.net", "example.org")?;
    await_cleared(&site.server, "list_stale")
}

#[test]
#[ignore = "needs root, nginx"]
fn queries_are_answered_while_the_first_download_hangs() -> anyhow::Result<()> {
    let lists = list_server()?;
    lists.process()?.signal(Signal::SIGSTOP)?;
    let site = FilteringServer::start(&format!("blocklist {}", lists.url("ads.txt")), &[])?;
    // The answer is short-lived, because the list may turn out to contain the name.
    let response = site.query("example.org", RecordType::A)?;
    ensure!(
        response.answers.first().is_some_and(|it| it.ttl == 10),
        "{response}"
    );
    lists.process()?.signal(Signal::SIGCONT)?;
    site.await_rules("example.org", "example.net")
}

#[test]
#[ignore = "needs root, nginx"]
fn a_bad_download_keeps_the_old_copy_and_its_date() -> anyhow::Result<()> {
    let lists = list_server()?;
    let state = TempDir::new()?;
    let directives = format!(
        "blocklist {} {{; refresh 1s; }}",
        lists.url("plain/ads.txt")
    );
    let site = start_with_state(&state, &directives)?;
    site.await_rules("example.org", "")?;
    let copy = stored_copy(&state.path().join("lists"))?;

    fs::remove_file(lists.path("ads.txt"))?;
    await_raised(&site.server, "list_stale", "404 Not Found")?;
    let date = site.metric("last_success_timestamp_seconds")?;
    // The start of a gzip stream with one uncompressed block of 255 bytes.
    let cut_gzip = b"\x1f\x8b\x08\0\0\0\0\0\0\x03\x01\xff\0\0\xffexample.net\n";
    for (content, cause) in [
        (&b"<!DOCTYPE html>\nexample.net\n"[..], "an HTML page"),
        (b"# This list has moved.\n", "no rules"),
        (b"$TTL 60\nexample.net CNAME .\n", "RPZ format"),
        (cut_gzip, "incomplete"),
    ] {
        lists.put("ads.txt", content)?;
        await_raised(&site.server, "list_stale", cause)?;
        site.expect("example.org", "example.net")?;
    }
    File::create(lists.path("large"))?.set_len((128 << 20) + 1)?;
    fs::rename(lists.path("large"), lists.path("ads.txt"))?;
    await_raised(&site.server, "list_stale", "larger than 128 MiB")?;

    site.expect("example.org", "example.net")?;
    ensure!(date > 0.0 && site.metric("last_success_timestamp_seconds")? == date);
    ensure!(site.metric("update_failures_total")? >= 6.0);
    ensure!(stored_copy(&state.path().join("lists"))? == copy);
    Ok(())
}

#[test]
fn a_connection_that_breaks_off_keeps_the_old_copy() -> anyhow::Result<()> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let directives = format!(
        "blocklist http://{}/ads.txt {{; refresh 1s; }}",
        listener.local_addr()?
    );
    thread::spawn(move || {
        for (index, stream) in listener.incoming().flatten().enumerate() {
            let mut request = BufReader::new(&stream).lines().map_while(Result::ok);
            request.find(String::is_empty);
            let (length, body) = if index == 0 {
                (12, "example.org\n")
            } else {
                (24, "example.net\n")
            };
            drop(write!(
                &stream,
                "HTTP/1.1 200 OK\r\nContent-Length: {length}\r\n\r\n{body}"
            ));
        }
    });
    let site = FilteringServer::start(&directives, &[])?;
    await_raised(&site.server, "list_stale", "the download was cut off")?;
    site.expect("example.org", "example.net")
}

#[test]
#[ignore = "needs root, nginx"]
fn a_list_that_cannot_be_stored_still_blocks() -> anyhow::Result<()> {
    let lists = list_server()?;
    let directives = format!(
        "blocklist {} {{; store copies; refresh 1s; }}",
        lists.url("ads.txt")
    );
    let site = FilteringServer::launch(portolan().file("copies", "not a directory"), &directives)?;
    await_raised(&site.server, "list_not_stored", "copies")?;
    site.await_rules("example.org", "")?;
    let store = site.server.process.directory().join("copies");
    fs::remove_file(&store)?;
    await_cleared(&site.server, "list_not_stored")?;
    stored_copy(&store).map(drop)
}

#[test]
#[ignore = "needs root, nginx"]
fn a_rule_for_all_of_com_is_held_back_but_one_for_a_rare_suffix_applies() -> anyhow::Result<()> {
    let lists = ListServer::start()?;
    lists.put("ads.txt", "||example.org^\n||com^\n||zip^\n")?;
    let site = FilteringServer::start(&format!("blocklist {}", lists.url("ads.txt")), &[])?;
    site.await_rules("example.org example.zip", "example.com")?;
    await_raised(
        &site.server,
        "list_blocks_suffix",
        "Line 2, ||com^, is skipped",
    )
    .map(drop)
}

#[test]
#[ignore = "needs root, nginx"]
fn a_version_that_blocks_most_of_what_clients_use_is_held_back() -> anyhow::Result<()> {
    let lists = list_server()?;
    let state = TempDir::new()?;
    let site = start_with_state(
        &state,
        &format!("blocklist {} {{; refresh 1s; }}", lists.url("ads.txt")),
    )?;
    site.await_rules("example.org", "example.net")?;
    let used = (0..40)
        .map(|number| format!("www.site{number}.ru"))
        .collect::<Vec<_>>()
        .join(" ");
    site.expect("example.org", &used)?;
    lists.put("ads.txt", "||example.org^\n||ru^\n")?;
    await_raised(&site.server, "list_stale", "for example by line 2, ||ru^")?;
    site.expect("example.org", &used)?;
    lists.put("ads.txt", "||example.org^\n||site7.ru^\n")?;
    site.await_rules("www.site7.ru", "www.site8.ru")
}

#[test]
#[ignore = "needs root, nginx"]
fn an_allow_list_may_have_only_a_comment_so_far() -> anyhow::Result<()> {
    let lists = ListServer::start()?;
    lists.put("mine.txt", "# Nothing yet.\n")?;
    let site = FilteringServer::start(
        &format!("blocklist {{; allowlist {}; }}", lists.url("mine.txt")),
        &[],
    )?;
    site.server.await_count("loaded a list", 1)
}

#[test]
#[ignore = "needs root, nginx"]
fn an_allow_list_may_have_a_rule_for_all_of_org() -> anyhow::Result<()> {
    let lists = list_server()?;
    lists.put("ads.txt", "||example.org^\n||example.net^\n")?;
    lists.put("mine.txt", "||org^\n")?;
    let directives = format!(
        "blocklist {} {{; allowlist {}; }}",
        lists.url("ads.txt"),
        lists.url("mine.txt")
    );
    let site = FilteringServer::start(&directives, &[])?;
    site.await_rules("example.net", "example.org")?;
    ensure!(
        site.server.count("list_blocks_suffix") == 0,
        "{}",
        site.server.output()
    );
    Ok(())
}
