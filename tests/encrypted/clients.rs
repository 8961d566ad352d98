//! Real clients resolve the name of a container.

use std::fs;
use std::net::TcpListener;

use anyhow::Context as _;
use anyhow::ensure;
use portolan_testkit::netns::Namespace;
use portolan_testkit::process::Launch;
use portolan_testkit::process::free_port;
use portolan_testkit::process::wait_for;
use serde_json::Value;
use serde_json::json;

use super::home::ADDRESS;
use super::home::Home;
use super::home::NAME;
use super::home::WEB;
use super::home::await_port;
use super::home::has;
use super::home::local;
use crate::support::dig;
use crate::support::needs;
use crate::support::needs_root;

#[test]
fn kdig_asks_in_each_way_and_the_log_says_which() -> anyhow::Result<()> {
    if !needs(&["kdig"]) {
        return Ok(());
    }
    let home = Home::start("log . {proto}-query")?;
    for way in ["+tls", "+https", "+https-get"] {
        has(
            &home.kdig(&format!("{way} +tls-ca=ca.pem +tls-hostname={NAME} {WEB}"))?,
            ADDRESS,
        )?;
    }
    // kdig 3.2 crashes where it is to verify over QUIC.
    has(&home.kdig(&format!("+quic {WEB}"))?, ADDRESS)?;
    for proto in ["tls", "https", "quic"] {
        home.site.process.wait_for_line(&format!("{proto}-query"))?;
        has(
            &home.site.metrics()?,
            &format!("proto=\"{proto}\",server=\"{proto}://"),
        )?;
    }
    Ok(())
}

#[test]
fn timing_dnsperf_has_all_its_queries_answered() -> anyhow::Result<()> {
    if !needs(&["dnsperf"]) {
        return Ok(());
    }
    let home = Home::start("")?;
    // dnsperf 2.10 loses responses of HTTP/2 that share a record of TLS.
    for (mode, port, load, count) in [
        ("dot", home.tls, "-c 10", 1000),
        ("doh", home.https, "-q 1", 100),
    ] {
        fs::write(home.path("queries"), format!("{WEB} A\n").repeat(count))?;
        let line = format!(
            "dnsperf -s 127.0.0.1 -p {port} -m {mode} -O doh-uri={} {load} -n 1 -d queries",
            home.url()
        );
        has(&home.run(&line)?, &format!("NOERROR {count} (100.00%)"))?;
    }
    Ok(())
}

#[test]
fn unbound_forwards_over_tls() -> anyhow::Result<()> {
    if !needs(&["unbound", "dig"]) {
        return Ok(());
    }
    let (home, port) = (Home::start("")?, free_port());
    let config = format!(
        "server:\n interface: 127.0.0.1@{port}\n username: \"\"\n chroot: \"\"\n directory: .\n \
         pidfile: \"\"\n use-syslog: no\n module-config: iterator\n do-not-query-localhost: no\n \
         tls-cert-bundle: {}\nforward-zone:\n name: .\n forward-tls-upstream: yes\n \
         forward-addr: 127.0.0.1@{}#{NAME}\n",
        home.path("ca.pem").display(),
        home.tls,
    );
    let unbound = Launch::new("/usr/sbin/unbound")
        .unconfined()
        .args(["-d", "-c", "conf"])
        .file("conf", &config)
        .start()?;
    await_port(&unbound, port)?;
    has(&dig(local(port), &[WEB])?, ADDRESS)
}

#[test]
fn curl_finds_a_container() -> anyhow::Result<()> {
    if !needs(&["curl", "ip"]) || !needs_root() {
        return Ok(());
    }
    visits(|home, page| {
        Ok(format!(
            "exec curl -sS --cacert ca.pem --doh-url {} {page}",
            home.url()
        ))
    })
}

#[test]
fn timing_chromium_finds_a_container() -> anyhow::Result<()> {
    if !needs(&["chromium", "certutil", "ip"]) || !needs_root() {
        return Ok(());
    }
    let policy: Value = serde_json::from_str(include_str!("../../deploy/clients/chromium.json"))?;
    let shipped = policy["DnsOverHttpsTemplates"]
        .as_str()
        .and_then(|it| it.strip_prefix("https://dns.example.org/dns-query"))
        .context("the policy has no template for /dns-query")?;
    // Without a variable in the template Chromium posts.
    for template in ["", shipped] {
        visits(|home, page| {
            trust(home, ".pki/nssdb")?;
            // Policies are read from /etc alone; these are the settings that they stand for.
            let (mode, templates) = (&policy["DnsOverHttpsMode"], home.url() + template);
            let state = json!({"dns_over_https": {"mode": mode, "templates": templates}});
            fs::write(home.path("Local State"), state.to_string())?;
            Ok(format!(
                "exec chromium --headless --no-sandbox --disable-gpu --user-data-dir=$PWD --remote-debugging-port=0 {page}"
            ))
        })?;
    }
    Ok(())
}

/// Fails unless the program that a line of shell starts connects to the container, in a network
/// that has nothing else. `line` is given the URL of its page.
fn visits(line: impl Fn(&Home, &str) -> anyhow::Result<String> + Sync) -> anyhow::Result<()> {
    let network = Namespace::new()?;
    network.run(&["ip", "link", "set", "lo", "up"], "")?;
    network.enter(|| {
        let home =
            Home::start("log\nhosts {\n 192.0.2.1 www.gstatic.com\n unknown_action nxdomain\n}")?;
        let page = TcpListener::bind((ADDRESS, 8123))?;
        page.set_nonblocking(true)?;
        let line = line(&home, &format!("http://{WEB}:8123/"))?;
        let directory = home.path("").display().to_string();
        let client = Launch::new("sh")
            .args(["-c", &format!("cd; {line}")])
            .env("HOME", &directory)
            .start()?;
        // A browser is slow to start on a busy machine.
        let visited = (0..6).find_map(|_| wait_for(|| page.accept().ok()));
        visited
            .map(drop)
            .with_context(|| format!("{}\n{}", client.lines().join("\n"), home.site.output()))
    })
}

/// Makes a database of NSS that trusts the server's authority.
fn trust(home: &Home, directory: &str) -> anyhow::Result<()> {
    let said = home.run(&format!(
        "mkdir -p {directory}; certutil -d sql:{directory} -A -t C,, -n home -i ca.pem"
    ))?;
    ensure!(said.is_empty(), "{said}");
    Ok(())
}
