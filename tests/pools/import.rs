//! Tests of `portolan import a-healthy-dns`.

use anyhow::ensure;
use hickory_proto::rr::RecordType;
use portolan_testkit::process::free_port;

use super::fixture::{addresses, await_addresses};
use super::host_names::with_hosts;
use super::service::FakeHttpService;
use crate::cli::fixture::{CommandOutput, run};
use crate::server::TestServer;

#[test]
fn every_flag_gives_a_corefile_that_answers_the_same_names() -> anyhow::Result<()> {
    let port = free_port();
    let _service = FakeHttpService::start("127.0.0.2", port)?;
    let imported = import(&format!(
        r#"{{"www":{{"ips":["127.0.0.2","127.0.0.3"],"health_port":{port}}},"static":["192.0.2.7"]}}
        --alias-zones ["example.net"] --port 5301 --test-min-interval 1 --test-timeout 1
        --log-level debug --priv-key-path key.pem --priv-key-alg ED448"#
    ))?;
    imported.ensure_code(0)?;
    ensure!(imported.stderr.contains("not signed") && imported.stdout.contains("debug"));
    let checked = run(&["check", "Corefile"], &[("Corefile", &imported.stdout)])?;
    ensure!(
        checked.code == Some(0) && checked.stderr.is_empty(),
        "{checked:?}"
    );

    let site = TestServer::start(&imported.stdout.replace(":5301", ":@dns"))?;
    ensure!(addresses(&site, "static")? == "192.0.2.7");
    await_addresses(&site, "www", "127.0.0.2")?;
    for (name, rtype, count, first) in [
        ("www.example.net", RecordType::A, 1, "127.0.0.2"),
        ("example.org", RecordType::SOA, 1, "ns2.example.com"),
        ("example.net", RecordType::NS, 2, "ns"),
    ] {
        let answers = site.ports.client().query(name, rtype)?.answers;
        ensure!(
            answers.len() == count && answers[0].data.to_string().starts_with(first),
            "{answers:?}"
        );
    }
    Ok(())
}

#[test]
#[ignore = "needs namespaces, mounts, ip"]
fn host_names_and_addresses_with_leading_zeros_become_targets() -> anyhow::Result<()> {
    let imported = import(r#"{"www":{"ips":["192.0.2.010","Web_1","backup"],"health_port":80}}"#)?;
    imported.ensure_code(0)?;
    with_hosts(
        "127.0.0.2 web_1\n127.0.0.3 backup",
        &imported.stdout.replace(":53053", ":@dns"),
        |site| {
            ensure!(addresses(site, "www")? == "127.0.0.2 127.0.0.3 192.0.2.10");
            Ok(())
        },
    )
}

#[test]
fn a_key_from_dnssec_keygen_is_named_with_key_file() -> anyhow::Result<()> {
    let imported = import("{} --priv-key-path keys/Kexample.org.+008+12345.private")?;
    ensure!(
        imported
            .stdout
            .contains(r#"key file "keys/Kexample.org.+008+12345""#),
        "{imported:?}"
    );
    Ok(())
}

#[test]
fn a_key_that_is_not_there_yet_is_kept_with_a_warning() -> anyhow::Result<()> {
    let imported = import("{} --priv-key-path keys/private.pem")?;
    imported.ensure_code(0)?;
    ensure!(
        imported
            .stdout
            .contains(r#"pem_key "keys/private.pem" RSASHA256"#),
        "{imported:?}"
    );
    ensure!(imported.stderr.contains("will not start"), "{imported:?}");
    Ok(())
}

#[test]
fn error_names_its_flag_and_prints_no_corefile() -> anyhow::Result<()> {
    for (resolutions, remedy) in [
        ("{www:[]}", "single quotes"),
        (r#"{"www":["192.0.2"]}"#, "neither an address"),
        (r#"{"www":["192.0.2.1","off"]}"#, "nor a valid host name"),
        (r#"{"www":["wan"]}"#, "nor a valid host name"),
        (r#"{"www":{"ips":["192.0.2.1"],"port":80}}"#, "health_port"),
        (r#"{"a}":["192.0.2.1"]}"#, "a}"),
    ] {
        let ended = import(resolutions)?;
        ended.ensure_code(1)?;
        ensure!(
            ended.stdout.is_empty()
                && ended.stderr.contains("--zone-resolutions")
                && ended.stderr.contains(remedy),
            "{ended:?}"
        );
    }
    Ok(())
}

#[test]
fn error_for_a_bare_name_shows_the_list_syntax() -> anyhow::Result<()> {
    let ended = import("{} --alias-zones example.net")?;
    ensure!(ended.stderr.contains(r#"'["example.org"]'"#), "{ended:?}");
    Ok(())
}

/// Runs the import with `rest` appended after `--zone-resolutions`.
fn import(rest: &str) -> anyhow::Result<CommandOutput> {
    let line = format!(
        r#"import a-healthy-dns --hosted-zone example.org --ns ["ns2.example.com","ns1.example.com"] --zone-resolutions {rest}"#
    );
    run(&line.split_whitespace().collect::<Vec<_>>(), &[])
}
