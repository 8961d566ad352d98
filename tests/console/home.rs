//! Tests of what a new user of `deploy/home` sees: the host's own name, mistakes with records, and the overview.

use anyhow::ensure;
use hickory_proto::rr::RecordType;
use portolan_testkit::http;
use portolan_testkit::wait::eventually;

use super::shipped::ShippedConfig::{BuiltIn, Home};
use super::shipped::{HOST, ShippedServer};

const HOST_NAME: &str = "host-a.home.arpa";

const HOST_REVERSE: &str = "10.1.168.192.in-addr.arpa";

#[test]
#[ignore = "needs namespaces, ip"]
fn the_host_has_its_name_until_a_container_or_a_record_takes_it() -> anyhow::Result<()> {
    Home.run(|site| {
        site.engine.run("app", "app.example.org");
        site.server.ports.await_address("app.home.arpa", HOST)?;
        await_values(site, HOST_NAME, RecordType::A, "192.168.1.10")?;
        await_values(site, HOST_REVERSE, RecordType::PTR, "host-a.home.arpa.")?;

        site.engine
            .run_with("host-a", &[("portolan.target", "192.168.1.30")]);
        await_values(site, HOST_NAME, RecordType::A, "192.168.1.30")?;
        site.command("record set host-a.home.arpa 192.168.1.40")?
            .ensure_code(0)?;
        await_values(site, HOST_NAME, RecordType::A, "192.168.1.40")
    })
}

#[test]
#[ignore = "needs namespaces, ip"]
fn a_record_for_a_service_does_not_rename_the_host_in_the_query_log() -> anyhow::Result<()> {
    Home.run(|site| {
        site.command("record set plex.home.arpa 127.0.0.1")?
            .ensure_code(0)?;
        site.server
            .ports
            .await_address("plex.home.arpa", [127, 0, 0, 1])?;
        site.await_output("queries plex", " host-a ").map(drop)
    })
}

#[test]
#[ignore = "needs namespaces, ip"]
fn the_built_in_configuration_does_not_name_the_host() -> anyhow::Result<()> {
    BuiltIn.run(|site| {
        site.engine.run("app", "app.example.org");
        await_values(site, HOST_REVERSE, RecordType::PTR, "app.example.org.")?;
        await_values(site, HOST_NAME, RecordType::A, "")
    })
}

#[test]
#[ignore = "needs namespaces, ip"]
fn an_alias_of_a_short_name_that_does_not_exist_is_pointed_out() -> anyhow::Result<()> {
    Home.run(|site| {
        let set_alias = |target: &str| {
            let output = site.command(&format!("record set cloud.home.arpa CNAME {target}"))?;
            output.ensure_code(0)?;
            anyhow::Ok(output.stdout)
        };
        site.command("record set nas.home.arpa 192.168.1.20")?
            .ensure_code(0)?;
        ensure!(!set_alias("other")?.contains("Did you mean"));
        let said = set_alias("nas")?;
        ensure!(said.contains("Did you mean nas.home.arpa?"), "{said}");
        site.await_output("explain cloud.home.arpa --resolve", "Point the alias")?;

        // The short name may exist too.
        site.command("record set nas A 192.168.1.21")?
            .ensure_code(0)?;
        ensure!(!set_alias("nas")?.contains("Did you mean"));
        await_values(site, "cloud.home.arpa", RecordType::A, "nas., 192.168.1.21")
    })
}

#[test]
#[ignore = "needs namespaces, ip"]
fn a_name_is_deleted_without_a_type() -> anyhow::Result<()> {
    Home.run(|site| {
        for address in ["192.168.1.20", "fd00::20"] {
            site.command(&format!("record set nas.home.arpa {address}"))?
                .ensure_code(0)?;
        }
        site.command("record delete nas.home.arpa")?
            .ensure_code(0)?;
        await_values(site, "nas.home.arpa", RecordType::A, "")?;
        await_values(site, "nas.home.arpa", RecordType::AAAA, "")?;
        site.command("record delete nas.home.arpa")?
            .ensure_code(5)?;
        site.command("record set nas.home.arpa")?.ensure_code(2)
    })
}

#[test]
#[ignore = "needs namespaces, ip"]
fn a_list_is_removed_by_its_url() -> anyhow::Result<()> {
    Home.run(|site| {
        let url = "http://127.0.0.1:9/ads.txt";
        site.command(&format!("block list add {url}"))?;
        site.await_output("block", url)?;
        site.command(&format!("block list remove {url}"))?
            .ensure_code(0)?;
        ensure!(!site.command("block")?.stdout.contains(url));
        Ok(())
    })
}

#[test]
#[ignore = "needs namespaces, ip"]
fn a_name_that_is_not_forwarded_is_logged_as_local() -> anyhow::Result<()> {
    Home.run(|site| {
        await_values(site, "missing.localhost", RecordType::TXT, "")?;
        site.await_output("queries --outcome local", "missing.localhost")
            .map(drop)
    })
}

#[test]
#[ignore = "needs namespaces, ip"]
fn the_overview_has_one_row_for_a_container_and_says_what_an_upstream_is_for() -> anyhow::Result<()>
{
    Home.run(|site| {
        await_values(site, HOST_NAME, RecordType::A, "192.168.1.10")?;
        site.engine.run("wiki", "wiki.example.org");
        let page = eventually(|| {
            let (_, page) = http::get(site.server.ports.health, "/")?;
            ensure!(page.contains("and 2 other names: container wiki"), "{page}");
            Ok(page)
        })?;
        ensure!(page.matches("container wiki").count() == 1, "{page}");
        ensure!(page.contains(r#"name="name" value="""#), "{page}");
        ensure!(
            page.contains("9.9.9.9<small>only for pool.ntp.org"),
            "{page}"
        );
        ensure!(page.matches("only for").count() == 1, "{page}");
        Ok(())
    })
}

fn await_values(
    site: &ShippedServer,
    name: &str,
    qtype: RecordType,
    expected: &str,
) -> anyhow::Result<()> {
    eventually(|| {
        let values = site.values(name, qtype)?;
        ensure!(values == expected, "{name} is {values}");
        Ok(())
    })
}
