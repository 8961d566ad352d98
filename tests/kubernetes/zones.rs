//! Tests of the zone that `k8s_gateway` serves: its apex, other record types, unknown names and
//! other directives.

use anyhow::ensure;
use hickory_proto::rr::RData;
use portolan_testkit::kubernetes::ApiFault;
use portolan_testkit::kubernetes::objects::{ObjectEditExt as _, dns_endpoint, ingress, service};
use portolan_testkit::program::require;
use portolan_testkit::wait::{clock, eventually};

use super::fixture::{
    A1, A2, ALL, BOTH, KubernetesFixture, UPSTREAM, api, directive, start, until,
};
use crate::support::dig;

#[test]
fn zone_apex_can_be_a_host_name() -> anyhow::Result<()> {
    let objects = [ingress("a", "example.org", A1)];
    let (_api, server) = start("resources Ingress; fallthrough", &objects)?;
    server.ensure_answer("example.org.", A1)?;
    server.ensure_answer("example.org. NS", "dns1.kube-system.example.org.")?;
    let soa = server.query("example.org. SOA")?;
    ensure!(soa.metadata.authoritative && soa.answers.len() == 1);
    server.ensure_answer("dns1.kube-system", "NXDOMAIN")
}

#[test]
fn name_servers_have_the_addresses_of_their_services() -> anyhow::Result<()> {
    let objects = [service("network/dns", A1).annotated("hostname", "other")];
    let (_api, server) = start(
        "apex dns.network; secondary ns.example.net.; labels chosen",
        &objects,
    )?;
    server.ensure_answer(
        "example.org. NS",
        "dns.network.example.org. ns.example.net.",
    )?;
    let glue = &server.query("example.org. NS")?.additionals[0];
    ensure!(
        glue.to_string() == "dns.network.example.org. 60 IN A 192.0.2.1",
        "{glue}"
    );
    Ok(())
}

#[test]
fn each_target_is_served_under_its_address_family() -> anyhow::Result<()> {
    let objects =
        [dns_endpoint("a", "A", &[A1, "2001:db8::1", A2]).with("spec.endpoints.0.recordTTL", 7)];
    let (_api, server) = start(ALL, &objects)?;
    server.ensure_answer("a", BOTH)?;
    ensure!(server.query("a")?.answers[0].ttl == 7);
    server.ensure_answer("a AAAA", "2001:db8::1")
}

#[test]
fn trailing_dot_is_ignored_and_long_text_is_split() -> anyhow::Result<()> {
    let text = "x".repeat(400);
    let objects = [
        dns_endpoint("a", "CNAME", &["t.example.net.", "t.example.net"]),
        dns_endpoint("dot", "CNAME", &["t.example.net."]),
        dns_endpoint("bare", "CNAME", &["t.example.net"]),
        dns_endpoint("t", "TXT", &[&text]),
    ];
    let (_api, server) = start(ALL, &objects)?;
    for question in ["a CNAME", "dot CNAME", "bare CNAME"] {
        server.ensure_answer(question, "t.example.net.")?;
    }
    server.await_answer("t TXT", &text)?;
    let response = server.query("t TXT")?;
    ensure!(matches!(&response.answers[0].data, RData::TXT(it) if it.txt_data.len() == 2));
    Ok(())
}

#[test]
fn other_types_come_and_go_also_in_the_zone_of_another_directive() -> anyhow::Result<()> {
    for other in ["", "zone example.org"] {
        let api = api(&[
            ingress("a", "a.example.org", A1),
            dns_endpoint("a", "CAA", &["0 issue x"]),
        ])?;
        let server = KubernetesFixture::ready(&api, &(directive(ALL) + other))?;
        for (name, rtype, value) in [
            ("a", "MX", "10 mail.example.net."),
            ("_sip._tcp", "SRV", "1 2 5060 sip.example.net."),
        ] {
            api.put(&dns_endpoint(name, rtype, &[value, "65536 bad"]));
            server.await_answer(&format!("{name} {rtype}"), value)?;
        }
        server.await_metric("left_out", "bad_target", 3)?;
        api.delete(&dns_endpoint("a", "MX", &[]));
        server.await_answer("a MX", "NODATA")?;
        server.ensure_answer("a", A1)?;
    }
    Ok(())
}

#[test]
#[ignore = "needs dig"]
fn ns_records_delegate_and_the_zone_is_transferred() -> anyhow::Result<()> {
    require(&["dig"])?;
    let api = api(&[service("web", A1)])?;
    let server =
        KubernetesFixture::ready(&api, &(directive(ALL) + "transfer {; to 127.0.0.0/8; }"))?;
    api.put(&dns_endpoint("lab", "NS", &["ns.example.net"]));
    let has = |arguments: &[&str], text| {
        dig(server.site.ports.server(), arguments).is_ok_and(|it| it.contains(text))
    };
    until("a referral", || {
        has(&["+norecurse", "x.lab.example.org"], "ns.example.net.")
    })?;
    until("a transfer", || has(&["example.org", "AXFR"], A1))?;
    server.ensure_no_warning()
}

#[test]
fn unknown_name_is_denied_unless_it_falls_through() -> anyhow::Result<()> {
    let objects = [service("web", A1)];
    let (_api, server) = start("negative_ttl 3", &objects)?;
    server.ensure_answer("www", "NXDOMAIN")?;
    let soa = server.query("www")?.authorities[0].to_string();
    ensure!(
        soa.starts_with("example.org. 3 IN SOA dns1.kube-system."),
        "{soa}"
    );
    server.reload(&directive("fallthrough"))?;
    server.await_answer("www", UPSTREAM)?;
    server.ensure_answer("web.prod AAAA", "NODATA")
}

#[test]
fn names_outside_the_zones_are_neither_served_nor_denied() -> anyhow::Result<()> {
    let objects = [ingress("a", "a.example.org a.example.net", A1)];
    let (_api, server) = start("fallthrough example.net", &objects)?;
    server.ensure_answer("a", A1)?;
    server.ensure_answer("www", "NXDOMAIN")?;
    server.ensure_answer("a.example.net.", UPSTREAM)
}

#[test]
fn unknown_names_fail_until_the_first_list() -> anyhow::Result<()> {
    let api = api(&[service("web", A1)])?;
    api.fail("*", ApiFault::Disconnect);
    let hosts = "hosts /dev/null {; 192.0.2.2 nas.example.org; fallthrough; }";
    let [closed, open] = ["", "fallthrough"]
        .map(|it| KubernetesFixture::start(&api.kubeconfig(), &(directive(it) + hosts)));
    let servers = [(closed?, "NXDOMAIN"), (open?, UPSTREAM)];
    for (server, _) in &servers {
        server.ensure_answer("web.prod", "SERVFAIL")?;
        server.ensure_answer("example.org.", "SERVFAIL")?;
        server.ensure_answer("nas", A2)?;
        ensure!(server.query("nas")?.answers[0].ttl <= 5);
        server.ensure_answer("a.example.net.", UPSTREAM)?;
        server.await_output(
            "explain www.example.org",
            &["has not listed its objects yet"],
        )?;
        ensure!(!server.is_ready() && server.site.count("cannot reach the Kubernetes API") == 1);
    }
    api.recover();
    for (server, unknown) in &servers {
        server.await_answer("www", unknown)?;
        server.ensure_answer("web.prod", A1)?;
    }
    Ok(())
}

#[test]
fn timing_the_root_zone_fails_for_a_few_seconds_only() -> anyhow::Result<()> {
    let api = api(&[ingress("a", "a.example.net", A1)])?;
    api.fail("Service", ApiFault::HalfOpen);
    let began = clock();
    let server = KubernetesFixture::start(
        &api.kubeconfig(),
        &directive("fallthrough").replace("example.org", "."),
    )?;
    let first_other = eventually(|| server.values("www").ok().filter(|it| it != "SERVFAIL"));
    ensure!(first_other.as_deref() == Some(UPSTREAM), "{first_other:?}");
    let failed_for = began.elapsed();
    ensure!(failed_for.as_secs() >= 5, "{failed_for:?}");
    ensure!(!server.is_ready());
    server.ensure_answer("a.example.net.", A1)
}

#[test]
fn several_directives_apply_in_order_after_hosts() -> anyhow::Result<()> {
    let api = api(&[
        ingress("a", "a.example.org nas.example.org a.example.net", A1),
        service("a", A2).annotated("hostname", "a,b"),
    ])?;
    let all = directive("resources Ingress")
        + &directive("resources Service")
        + &directive("").replace(".org", ".net")
        + "hosts /dev/null {; 192.0.2.9 nas.example.org; fallthrough; }";
    let server = KubernetesFixture::ready(&api, &all)?;
    server.ensure_answer("a", A1)?;
    server.ensure_answer("b", A2)?;
    server.ensure_answer("nas", "192.0.2.9")?;
    server.ensure_answer("a.example.net.", A1)?;
    ensure!(api.requests("ingresses?limit").len() == 1);
    Ok(())
}

#[test]
fn the_automatic_name_of_a_service_hides_no_wildcard() -> anyhow::Result<()> {
    let api = api(&[
        ingress("all", "*.example.org app.example.org", A1),
        service("gitea/ssh", A2),
        service("notes/ssh", A2),
        dns_endpoint("git", "CNAME", &["gitea.example.org"]),
        dns_endpoint("notes", "TXT", &["text"]),
    ])?;
    let hosts = "hosts /dev/null {; 192.0.2.1 *.example.org app.example.org; fallthrough; }";
    for directives in [
        directive(ALL),
        directive("resources Service DNSEndpoint") + hosts,
    ] {
        let server = KubernetesFixture::ready(&api, &directives)?;
        server.await_answer("notes TXT", "text")?;
        for (question, answer) in [
            ("ssh.gitea", A2),
            ("gitea", A1),
            ("git", "192.0.2.1 gitea.example.org."),
            ("www.gitea", A1),
            ("gitea AAAA", "NODATA"),
            ("www.gitea AAAA", "NODATA"),
            ("www.notes", "NXDOMAIN"),
            ("www.app", "NXDOMAIN"),
            ("example.org.", "NODATA"),
        ] {
            server.ensure_answer(question, answer)?;
        }
        ensure!(server.query("www.gitea")?.answers[0].name.to_ascii() == "www.gitea.example.org.");
    }
    Ok(())
}
