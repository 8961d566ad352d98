//! Tests of `portolan import adguard-home`.

use anyhow::ensure;

use super::{BLOCKED, FROM_ROUTER, HomeNetwork, ImportRun, PUBLIC};
use crate::cli::fixture::{run, run_with_input};

const SAFE_SEARCH: &str = "forcesafesearch.google.com. 192.0.2.1";

/// The starts of the notes for the main configuration.
const NOTES: &str = "Differs: client living-room-tv in the group living-room-tv
    Differs: parental control for the group annas-tablet-old
    Differs: safe search for annas-tablet-old
    Not imported: list /opt/own.txt
    Differs: upstream 127.0.0.1:
    Differs: upstreams: Quad9
    Not imported: ID anna of the client annas-tablet-old
    Not imported: users[].name
    Differs: exception for www.apps.example.org: all types
    Differs: list LISTS/good.txt: your own deny rules now win
    Not imported: client Sold in rules
    Not imported: rule ||gone.example.org^$client=Sold
    Not imported: rule ||video.example.org^$dnstype=AAAA
    Differs: defaults of AdGuard Home
    Not imported: rewrite of disabled.example.org";

#[test]
#[ignore = "needs root, nginx"]
fn a_configuration_gives_the_answers_of_adguard_home_or_names_the_entry() -> anyhow::Result<()> {
    let network = HomeNetwork::start()?;
    let import = ImportRun::new(
        "adguard-home",
        network.fill(include_str!("AdGuardHome.yaml")),
    )?;
    import.ensure_notes(&network.fill(NOTES))?;
    network.migrate(&import)?.expect(&[
        (
            1,
            BLOCKED,
            "ads exact hosts www.shop a.banner7 track1 news wpad clips",
        ),
        (
            1,
            PUBLIC,
            "good.ads www.pay.ads old www.exact xbanner chat films gone disabled",
        ),
        (
            1,
            PUBLIC,
            "www.fritz.box. www.google.com. www.apps mask.icloud.com.",
        ),
        (
            1,
            FROM_ROUTER,
            "tv. tv.lan. tv.fritz.box. 9.1.168.192.in-addr.arpa.",
        ),
        (1, "192.0.2.20", "nas.lan."),
        (1, "nas.lan. 192.0.2.20", "a.b.apps a.www.apps"),
        (1, "192.0.2.22", "printer"),
        (1, "192.0.2.23", "proxy www.proxy"),
        (7, BLOCKED, "ads chat news films"),
        (7, SAFE_SEARCH, "www.google.com."),
        (7, PUBLIC, "clips"),
        (8, PUBLIC, "ads exact news"),
        (8, BLOCKED, "clips"),
        (9, BLOCKED, "ads exact"),
        (9, PUBLIC, "news"),
        (11, PUBLIC, "news"),
        (12, PUBLIC, "ads exact track1"),
        (12, BLOCKED, "shop"),
        (33, BLOCKED, "chat"),
        (66, "Refused", "www"),
    ])
}

#[test]
fn partly_selected_clients_and_loopback_upstreams_are_named() -> anyhow::Result<()> {
    let text = "schema_version: 12\n\
        dns: {upstream_dns: [127.0.0.11, '127.0.0.1:53', '127.0.0.1:5335']}\n\
        clients: [{name: tv, ids: [192.168.1.5, 192.168.2.5], use_global_settings: true}]\n\
        user_rules: ['||a.test^$client=~192.168.1.5', '@@||b.test^$client=192.168.2.0/24', '||c.b.test^$client=tv']";
    ImportRun::new("adguard-home", text)?.ensure_notes(
        "Differs: client tv in the group tv
        Differs: upstream 127.0.0.11: Docker's resolver
        Differs: upstream 127.0.0.1:5335: this server must keep running
        Differs: upstream 127.0.0.1:53: in the host network
        Differs: upstreams: Quad9
        Differs: client tv: a rule that excludes clients
        Differs: rule @@||b.test^$client=192.168.2.0/24: ||c.b.test^$client=tv may now win
        Differs: defaults of AdGuard Home",
    )
}

#[test]
#[ignore = "needs root, nginx"]
fn an_old_schema_with_crlf_and_a_byte_order_mark_is_read() -> anyhow::Result<()> {
    let network = HomeNetwork::start()?;
    let text = network
        .fill(include_str!("schema-12.yaml"))
        .replace('\n', "\r\n");
    let import = ImportRun::new("adguard-home", format!("\u{feff}{text}"))?;
    import.ensure_notes(
        "Differs: safe search for all clients
        Differs: upstream 127.0.0.1:
        Differs: upstreams: Quad9
        Not imported: dns.edns_client_subnet
        Differs: defaults of AdGuard Home",
    )?;
    network.migrate(&import)?.expect(&[
        (1, "192.0.2.20", "nas.lan. files.lan."),
        (1, SAFE_SEARCH, "www.google.com."),
        (1, PUBLIC, "chat"),
        (1, "NXDomain", "clips"),
        (7, PUBLIC, "www.google.com."),
        (7, "NXDomain", "chat"),
    ])
}

#[test]
fn each_form_of_an_upstream_gives_a_valid_corefile_or_a_note() -> anyhow::Result<()> {
    let text = "schema_version: 28\ndns:
      bootstrap_dns: [192.0.2.53, '2001:db8::53']
      aaaa_disabled: true
      allowed_clients: [192.168.0.0/16]
      upstream_mode: parallel
      upstream_dns: [https://a.example.org/dns-query, 'quic://b.example.org:784', 'tls://[2001:db8::1]',
        '[2001:db8::2]:5353', https://c.example.org/profile, sdns://AQ, '192.0.2.1 {$HOME}', '[/a b/]192.0.2.1']";
    let import = run_with_input(&["import", "adguard-home", "-"], &[], text)?;
    let expected = "forward . {$UPSTREAMS:https://a.example.org tls://b.example.org tls://2001:db8::1 [2001:db8::2]:5353 https://c.example.org/profile} {
        settings
        policy fastest
        expire 2m
        resolver 192.0.2.53 2001:db8::53";
    ensure!(import.stdout.contains(expected), "{import:?}");
    ensure!(
        import.stderr.matches("Not imported: upstream").count() == 3,
        "{import:?}"
    );
    ensure!(import.stderr.contains("restore - <FILE"), "{import:?}");
    let check = run(&["check", "Corefile"], &[("Corefile", &import.stdout)])?;
    ensure!(!check.stderr.contains("Warning"), "{check:?}");
    check.ensure_code(0)
}

#[test]
fn quad9_and_stale_answers_are_added_only_where_the_file_leaves_room() -> anyhow::Result<()> {
    for (settings, has_quad9, has_stale) in [
        ("", true, true),
        ("bootstrap_dns: [192.0.2.53]", false, true),
        ("cache_optimistic: false", true, false),
    ] {
        let text = format!(
            "schema_version: 34\ndns:\n upstream_dns: ['tls://dns.example.org']\n {settings}"
        );
        let output = ImportRun::new("adguard-home", &text)?.output;
        ensure!(output.stdout.contains("except pool.ntp.org"), "{output:?}");
        ensure!(
            output.stdout.contains("} 9.9.9.9 {") == has_quad9,
            "{output:?}"
        );
        ensure!(output.stderr.contains("Quad9") == has_quad9, "{output:?}");
        ensure!(
            output.stdout.contains("serve_stale 24h") == has_stale,
            "{output:?}"
        );
    }
    Ok(())
}

#[test]
fn the_settings_for_privacy_access_and_the_cache_become_directives() -> anyhow::Result<()> {
    let text = "schema_version: 34
http: {address: '127.0.0.1:3000'}
dns:
  upstream_dns: ['tcp://192.0.2.53']
  fallback_dns: ['tls://192.0.2.54']
  allowed_clients: [192.168.1.0/24, 203.0.113.9]
  cache_ttl_min: 7200
  cache_size: 8388608
  cache_optimistic: true
  cache_optimistic_answer_ttl: 30s
  use_dns64: true
querylog: {file_enabled: false, interval: 1d, ignored: ['||clinic.example^', '|.^']}
filtering: {filters_update_interval: 12}
clients: {persistent: [{name: Phone, ids: [192.168.1.7], use_global_settings: true, ignore_querylog: true}]}";
    let import = ImportRun::new("adguard-home", text)?;
    import.ensure_notes(
        "Differs: dns.use_dns64\nDiffers: defaults of AdGuard Home\nDiffers: dns.allowed_clients",
    )?;
    let lines: Vec<_> = import.output.stdout.lines().map(str::trim).collect();
    for line in [
        "forward . {$UPSTREAMS:192.0.2.53 tls://192.0.2.54} {",
        "policy sequential",
        "failover none",
        "force_tcp",
        "allow_from local 203.0.113.9/32",
        "allow net 192.168.1.0/24 203.0.113.9/32",
        "allow_from local 127.0.0.0/8 ::1 172.16.0.0/12",
        "health 127.0.0.1:{$CONSOLE_PORT:8080}",
        "success 9984 7200 7200",
        "max_size 8192KiB",
        "serve_stale 12h immediate 30s",
        "immediate_addresses 1h",
        "forward . {$UPSTREAMS:192.0.2.53 tls://192.0.2.54} 192.0.2.53 {",
        "dns64 64:ff9b::/96 {",
        "allow_ipv4",
        "any",
        "store off",
        "max_age 24h",
        "except clinic.example",
        "except_clients phone",
        "refresh 12h",
    ] {
        ensure!(lines.contains(&line), "{line}: {lines:#?}");
    }
    Ok(())
}

#[test]
fn statistics_without_a_log_become_a_query_log_without_a_history() -> anyhow::Result<()> {
    let text = "schema_version: 35
dns: {upstream_dns: [192.0.2.53]}
querylog: {enabled: false, file_enabled: false, interval: 6h, ignored: [logged.example]}
statistics: {enabled: true, interval: 720h, ignored: [clinic.example]}";
    let corefile = ImportRun::new("adguard-home", text)?.output.stdout;
    let directive: Vec<_> = corefile
        .lines()
        .map(str::trim)
        .skip_while(|line| *line != "querylog {")
        .take(5)
        .collect();
    let expected = [
        "querylog {",
        "history off",
        "max_age 720h",
        "except clinic.example",
        "}",
    ];
    ensure!(directive == expected, "{corefile}");

    let without = ImportRun::new(
        "adguard-home",
        text.replace("enabled: true", "enabled: false"),
    )?;
    ensure!(without.output.stdout.contains(" except .\n"));
    Ok(())
}
