//! Tests of what stays in effect when something that grows no longer fits into the memory.

use anyhow::ensure;
use hickory_proto::rr::RecordType;
use portolan_testkit::http;
use portolan_testkit::kubernetes::FakeKubernetes;
use serde_json::json;

use super::fixture::{LIMIT, LimitedServer, Outcome, REFUSAL, repeated};
use super::inputs::{self, Input, address};
use crate::problems::{await_cleared, await_raised};

/// A limit that small inputs exceed, which keeps these tests quick.
const LOW_LIMIT: usize = 40 << 20;

fn start() -> anyhow::Result<LimitedServer> {
    LimitedServer::start_with(LOW_LIMIT, "", &[])
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn containers_that_do_not_fit_leave_the_others_their_names() -> anyhow::Result<()> {
    let mut site = start()?;
    let input = inputs::containers(10_000)?;
    ensure!(site.load(&input)? == Outcome::Refused);
    site.restart(LOW_LIMIT)?;
    await_raised(&site.server, "too_many_containers", REFUSAL)?;
    site.server
        .ports
        .await_address("h1.example.org", [192, 0, 2, 10])
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn containers_that_have_fitted_get_their_names_again_after_a_restart() -> anyhow::Result<()> {
    const COUNT: u32 = 7_000;
    let limit = LIMIT / 2;
    let mut site = LimitedServer::start_with(limit, "", &[])?;
    let input = inputs::containers(COUNT)?;
    site.load(&input)?;
    let mut served = Vec::new();
    for number in (1..=COUNT).step_by(50) {
        let name = format!("h{number}.example.org");
        if site.server.ports.address(&name)?.is_some() {
            served.push(name);
        }
    }
    ensure!(served.len() > 100, "only {} names", served.len());

    site.restart(limit)?;
    site.await_outcome(&input)?;
    served
        .iter()
        .try_for_each(|name| site.server.ports.await_address(name, [192, 0, 2, 10]))
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn a_reload_without_room_for_a_second_watcher_leaves_the_containers_their_names()
-> anyhow::Result<()> {
    // Under the low limit, so few containers are admitted that they fit twice.
    let mut site = LimitedServer::start("", &[])?;
    let mut input = inputs::containers(20_000)?;
    ensure!(site.load(&input)? == Outcome::Refused);
    input.directives = input
        .directives
        .replace("fallthrough", "ttl 30;fallthrough");
    site.ensure_reload_refused(&input.directives, "without a restart")?;
    site.server
        .ports
        .await_address("h10000.example.org", [192, 0, 2, 10])
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn containers_are_charged_for_their_names_and_not_for_other_words() -> anyhow::Result<()> {
    let mut site = start()?;
    let networks: Vec<_> = (0..200).map(|number| address(number).to_string()).collect();
    let with_text = inputs::labeled_containers(500, |_| vec![("allowed", networks.join(","))])?;
    ensure!(site.load(&with_text)? == Outcome::Served);

    let mut site = start()?;
    let names = |container| {
        (0..100)
            .map(|number| format!("n{number}.c{container}.example.org"))
            .collect::<Vec<_>>()
    };
    let with_names = inputs::labeled_containers(600, |container| {
        vec![("coredns.host.name", names(container).join(","))]
    })?;
    ensure!(site.load(&with_names)? == Outcome::Refused);
    ensure!(http::get(site.server.ports.health, "/containers")?.0 == 503);
    site.ensure_answers()
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn the_names_of_a_member_that_do_not_fit_are_refused() -> anyhow::Result<()> {
    let mut site = start()?;
    let input = inputs::member_containers(10_000)?;
    ensure!(site.load(&input)? == Outcome::Refused);
    await_raised(&site.server, "cluster_record_limit", REFUSAL)?;
    site.ensure_answers()
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn kubernetes_objects_that_do_not_fit_leave_the_others_their_names() -> anyhow::Result<()> {
    let mut site = start()?;
    let input = inputs::ingresses(25_000)?;
    ensure!(site.load(&input)? == Outcome::Refused);
    await_raised(&site.server, "kubernetes_too_many_objects", REFUSAL)?;
    site.server
        .ports
        .await_address("h1.example.org", [192, 0, 2, 1])
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn kubernetes_objects_that_grow_too_large_get_their_names_once_there_is_room() -> anyhow::Result<()>
{
    const OBJECTS: u32 = 1_500;
    let object = inputs::ingress_with_names;
    let api = FakeKubernetes::start()?;
    (1..=OBJECTS).for_each(|number| api.put(&object(number, 1)));
    let mut site = start()?;
    let input = inputs::ingresses_of(&api).serving(&format!("n0.i{OBJECTS}.example.org"));
    ensure!(site.load(&input)? == Outcome::Served);

    (1..=OBJECTS).for_each(|number| api.put(&object(number, 60)));
    await_raised(&site.server, "kubernetes_too_many_objects", REFUSAL)?;
    ensure!(site.await_outcome(&input)? == Outcome::Refused);
    let grown = inputs::ingresses_of(&api).serving(&format!("n59.i{OBJECTS}.example.org"));
    ensure!(input.is_served(site.server.ports) && !grown.is_served(site.server.ports));

    // No event repeats the last object, so only a new list can bring its names.
    (1..OBJECTS).for_each(|number| api.delete(&object(number, 60)));
    site.await_outcome(&input)?;
    api.hang_up();
    await_cleared(&site.server, "kubernetes_too_many_objects")?;
    ensure!(site.await_outcome(&grown)? == Outcome::Served);
    Ok(())
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn sites_that_do_not_fit_leave_the_others_their_names() -> anyhow::Result<()> {
    let mut site = start()?;
    ensure!(site.load(&inputs::sites(30_000))? == Outcome::Refused);
    await_raised(&site.server, "file_too_large", REFUSAL)?;
    site.server
        .ports
        .await_address("h1.example.org", [192, 0, 2, 1])
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn removing_sites_from_a_full_server_makes_room_for_the_others() -> anyhow::Result<()> {
    let mut site = start()?;
    let input = inputs::sites(30_000);
    ensure!(site.load(&input)? == Outcome::Refused);
    for (name, _) in &input.files[..260] {
        site.remove(name)?;
    }
    await_cleared(&site.server, "file_too_large")?;
    ensure!(site.await_outcome(&input)? == Outcome::Served);
    Ok(())
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn stored_sites_that_no_longer_fit_are_refused() -> anyhow::Result<()> {
    let mut site = LimitedServer::start("", &[])?;
    let input = inputs::sites(40_000);
    ensure!(site.load(&input)? == Outcome::Served);
    site.server.end()?;
    for (name, _) in &input.files {
        site.remove(name)?;
    }
    site.start_again(LOW_LIMIT)?;
    ensure!(site.await_outcome(&input)? == Outcome::Refused);
    Ok(())
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn files_of_a_proxy_that_do_not_fit_are_one_problem() -> anyhow::Result<()> {
    let mut site = start()?;
    let comments = repeated("# A comment.\n", 200_000);
    let mut input = Input::new("proxy-names @files/caddy {;address 192.0.2.1;}");
    for number in 0..300 {
        let text = format!("h{number}.example.org {{\n}}\n{comments}");
        input = input.file(&format!("caddy/{number:03}.caddy"), text);
    }
    ensure!(site.load(&input.serving("h299.example.org"))? == Outcome::Refused);
    let (_, status) = site.run("status @server")?;
    ensure!(status.matches("cannot be read").count() == 1, "{status}");
    site.server
        .ports
        .await_address("h0.example.org", [192, 0, 2, 1])
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn a_reload_without_room_for_the_sites_twice_leaves_them_their_names() -> anyhow::Result<()> {
    let mut site = LimitedServer::start("", &[])?;
    let mut input = inputs::sites(45_000);
    ensure!(site.load(&input)? == Outcome::Served);
    input.files.clear();
    input.directives = input.directives.replace("address", "ttl 30;address");
    ensure!(site.load(&input)? == Outcome::Refused);
    site.server
        .ports
        .await_address("h45000.example.org", [192, 0, 2, 1])
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn services_that_do_not_fit_leave_the_others_their_names() -> anyhow::Result<()> {
    let mut site = start()?;
    let input = inputs::services(16_000)?;
    ensure!(site.load(&input)? == Outcome::Refused);
    await_raised(&site.server, "too_many_containers", REFUSAL)?;
    site.server
        .ports
        .await_address("h1.example.org", [192, 0, 2, 10])
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn updates_are_refused_while_the_zone_still_fits_after_a_restart() -> anyhow::Result<()> {
    let mut site = start()?;
    site.load(&inputs::dynamic_zone(1))?;
    let values: Vec<_> = (0..150).map(|number| format!("{number:0250}")).collect();
    let body = json!({"ttl": 60, "values": values}).to_string();
    let mut count = 0;
    let refusal = loop {
        let (status, text) =
            site.put(&format!("/api/v1/records/t{count}.example.org/TXT"), &body)?;
        if status >= 300 {
            break text;
        }
        count += 1;
    };
    ensure!(
        count > 100 && refusal.contains(REFUSAL),
        "after {count} names: {refusal}"
    );
    await_raised(&site.server, "dynupdate_zone_full", REFUSAL)?;

    site.restart(LOW_LIMIT)?;
    site.server
        .ports
        .await_address("h1.example.org", address(1).octets())?;
    let last = site
        .server
        .tcp()
        .query(&format!("t{}.example.org", count - 1), RecordType::TXT)?;
    ensure!(last.answers.len() == values.len());
    Ok(())
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn a_stored_zone_that_no_longer_fits_is_kept_whole() -> anyhow::Result<()> {
    let mut site = LimitedServer::start("", &[])?;
    let input = inputs::dynamic_zone(120_000);
    ensure!(site.load(&input)? == Outcome::Served);
    site.restart(LOW_LIMIT)?;
    await_raised(
        &site.server,
        "dynupdate_store_failed",
        "Raise the memory limit",
    )?;
    site.ensure_answers()?;

    site.write("seed", "")?;
    site.restart(LIMIT)?;
    ensure!(site.await_outcome(&input)? == Outcome::Served);
    Ok(())
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn a_zone_whose_signatures_do_not_fit_is_served_but_not_transferred() -> anyhow::Result<()> {
    let mut site = start()?;
    site.load(&inputs::transferred_signed_zone(45_000)?)?;
    await_raised(
        &site.server,
        "cannot_sign",
        "sign the transfers of example.org",
    )?;
    site.server
        .ports
        .await_address("h45000.example.org", address(45_000).octets())?;
    site.load(&inputs::transferred_signed_zone(100)?)?;
    await_cleared(&site.server, "cannot_sign")
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn a_zone_whose_chain_does_not_fit_leaves_the_other_names_answered() -> anyhow::Result<()> {
    let mut site = start()?;
    site.load(&inputs::signed_zone(100)?)?;
    site.load(&inputs::signed_zone(70_000)?)?;
    await_raised(&site.server, "cannot_sign", "sign the names of example.org")?;
    site.ensure_answers()
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn a_signed_zone_that_fits_only_once_is_served_again_after_a_reload() -> anyhow::Result<()> {
    let mut site = start()?;
    let mut input = inputs::signed_zone(50_000)?;
    ensure!(site.load(&input)? == Outcome::Served);
    input.files.clear();
    site.load(&input)?;
    await_cleared(&site.server, "cannot_sign")?;
    site.server
        .ports
        .await_address("h50000.example.org", address(50_000).octets())
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn expressions_that_do_not_fit_are_refused_or_reported() -> anyhow::Result<()> {
    let mut site = LimitedServer::start("", &[])?;
    ensure!(site.load(&inputs::large_expressions(2_000))? == Outcome::Refused);
    ensure!(site.load(&inputs::large_expressions(600))? == Outcome::Served);
    site.restart(LOW_LIMIT)?;
    await_raised(&site.server, "rules_too_large", "have no effect")?;
    let expression = r"/^([a-z0-9-]{1,63}\.){1,4}new\.com$/";
    site.ensure_refused(&format!("block deny {expression} @server"), REFUSAL)?;
    site.load(&inputs::large_expressions(20))?;
    await_cleared(&site.server, "rules_too_large")
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn server_blocks_that_do_not_fit_are_refused_by_a_reload_and_by_check() -> anyhow::Result<()> {
    let mut site = start()?;
    let input = inputs::server_blocks(1_000);
    ensure!(site.load(&input)? == Outcome::Refused);
    let path = site.write("Corefile", input.blocks.replace("@dns", "53"))?;
    let (_, output) = site.run(&format!("check {path}"))?;
    ensure!(output.contains(REFUSAL), "{output:.2000}");
    Ok(())
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn many_requests_for_the_containers_take_turns() -> anyhow::Result<()> {
    let mut site = start()?;
    let input = inputs::containers(500)?;
    ensure!(site.load(&input)? == Outcome::Served);
    let port = site.server.ports.health;
    let statuses = std::thread::scope(|scope| {
        let requests: Vec<_> = (0..40)
            .map(|_| scope.spawn(|| http::get(port, "/containers")))
            .collect();
        requests
            .into_iter()
            .map(|request| Ok(request.join().expect("a request does not panic")?.0))
            .collect::<anyhow::Result<Vec<_>>>()
    })?;
    ensure!(
        statuses.contains(&200) && statuses.iter().all(|status| [200, 503].contains(status)),
        "{statuses:?}"
    );
    site.ensure_answers()
}
