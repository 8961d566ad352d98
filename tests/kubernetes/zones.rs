//! The zone around the names: its apex, other types, unknown names, other directives.

use anyhow::ensure;
use hickory_proto::rr::RData;
use portolan_testkit::kubernetes::Fault;
use portolan_testkit::kubernetes::objects::{Edit as _, dns_endpoint, ingress, service};

use super::site::{A1, A2, ALL, BOTH, Server, UPSTREAM, api, directive, start, until};
use crate::support::{dig, needs};

#[test]
fn c22_the_name_of_the_zone_is_an_ordinary_one() -> anyhow::Result<()> {
    let objects = [ingress("a", "example.org", A1)];
    let (_api, server) = start("resources Ingress; fallthrough", &objects)?;
    server.is("example.org.", A1)?;
    server.is("example.org. NS", "dns1.kube-system.example.org.")?;
    let soa = server.ask("example.org. SOA")?;
    ensure!(soa.metadata.authoritative && soa.answers.len() == 1);
    server.is("dns1.kube-system", "NXDOMAIN")
}

#[test]
fn name_servers_have_the_addresses_of_their_services() -> anyhow::Result<()> {
    let objects = [service("network/dns", A1).annotated("hostname", "other")];
    let (_api, server) = start(
        "apex dns.network; secondary ns.example.net.; labels chosen",
        &objects,
    )?;
    server.is(
        "example.org. NS",
        "dns.network.example.org. ns.example.net.",
    )?;
    let glue = &server.ask("example.org. NS")?.additionals[0];
    ensure!(
        glue.to_string() == "dns.network.example.org. 60 IN A 192.0.2.1",
        "{glue}"
    );
    Ok(())
}

#[test]
fn c42_each_target_counts_by_its_family() -> anyhow::Result<()> {
    let objects =
        [dns_endpoint("a", "A", &[A1, "2001:db8::1", A2]).with("spec.endpoints.0.recordTTL", 7)];
    let (_api, server) = start(ALL, &objects)?;
    server.is("a", BOTH)?;
    ensure!(server.ask("a")?.answers[0].ttl == 7);
    server.is("a AAAA", "2001:db8::1")
}

#[test]
fn c43_a_final_dot_means_nothing_and_a_long_text_is_split() -> anyhow::Result<()> {
    let text = "x".repeat(400);
    let objects = [
        dns_endpoint("a", "CNAME", &["t.example.net.", "t.example.net"]),
        dns_endpoint("dot", "CNAME", &["t.example.net."]),
        dns_endpoint("bare", "CNAME", &["t.example.net"]),
        dns_endpoint("t", "TXT", &[&text]),
    ];
    let (_api, server) = start(ALL, &objects)?;
    for question in ["a CNAME", "dot CNAME", "bare CNAME"] {
        server.is(question, "t.example.net.")?;
    }
    server.becomes("t TXT", &text)?;
    let response = server.ask("t TXT")?;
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
        let server = Server::ready(&api, &(directive(ALL) + other))?;
        for (name, rtype, value) in [
            ("a", "MX", "10 mail.example.net."),
            ("_sip._tcp", "SRV", "1 2 5060 sip.example.net."),
        ] {
            api.put(&dns_endpoint(name, rtype, &[value, "65536 bad"]));
            server.becomes(&format!("{name} {rtype}"), value)?;
        }
        server.counts("left_out", "bad_target", 3)?;
        api.delete(&dns_endpoint("a", "MX", &[]));
        server.becomes("a MX", "NODATA")?;
        server.is("a", A1)?;
    }
    Ok(())
}

#[test]
fn ns_records_delegate_and_the_zone_is_transferred() -> anyhow::Result<()> {
    if !needs(&["dig"]) {
        return Ok(());
    }
    let api = api(&[service("web", A1)])?;
    let server = Server::ready(&api, &(directive(ALL) + "transfer {; to 127.0.0.0/8; }"))?;
    api.put(&dns_endpoint("lab", "NS", &["ns.example.net"]));
    let has = |arguments: &[&str], text| {
        dig(server.site.ports.server(), arguments).is_ok_and(|it| it.contains(text))
    };
    until("a referral", || {
        has(&["+norecurse", "x.lab.example.org"], "ns.example.net.")
    })?;
    until("a transfer", || has(&["example.org", "AXFR"], A1))?;
    ensure!(server.site.count("WARN") == 0, "{}", server.site.output());
    Ok(())
}

#[test]
fn c45_an_unknown_name_is_denied_unless_it_falls_through() -> anyhow::Result<()> {
    let objects = [service("web", A1)];
    let (_api, server) = start("negative_ttl 3", &objects)?;
    server.is("www", "NXDOMAIN")?;
    let soa = server.ask("www")?.authorities[0].to_string();
    ensure!(
        soa.starts_with("example.org. 3 IN SOA dns1.kube-system."),
        "{soa}"
    );
    server.reload(&directive("fallthrough"))?;
    server.becomes("www", UPSTREAM)?;
    server.is("web.prod AAAA", "NODATA")
}

#[test]
fn c46_names_outside_the_zones_are_neither_made_nor_denied() -> anyhow::Result<()> {
    let objects = [ingress("a", "a.example.org a.example.net", A1)];
    let (_api, server) = start("fallthrough example.net", &objects)?;
    server.is("a", A1)?;
    server.is("www", "NXDOMAIN")?;
    server.is("a.example.net.", UPSTREAM)
}

#[test]
fn c47_unknown_names_fail_until_the_first_list() -> anyhow::Result<()> {
    let api = api(&[service("web", A1)])?;
    api.fail("*", Fault::Away);
    let hosts = "hosts /dev/null {; 192.0.2.2 nas.example.org; fallthrough; }";
    let [closed, open] =
        ["", "fallthrough"].map(|it| Server::start(&api.kubeconfig(), &(directive(it) + hosts)));
    let servers = [(closed?, "NXDOMAIN"), (open?, UPSTREAM)];
    for (server, _) in &servers {
        server.is("web.prod", "SERVFAIL")?;
        server.is("example.org.", "SERVFAIL")?;
        server.is("nas", A2)?;
        server.is("a.example.net.", UPSTREAM)?;
        server.tells(
            "explain www.example.org",
            &["has not listed its objects yet"],
        )?;
        ensure!(!server.is_ready() && server.site.count("cannot reach the Kubernetes API") == 1);
    }
    api.recover();
    for (server, unknown) in &servers {
        server.becomes("www", unknown)?;
        server.is("web.prod", A1)?;
    }
    Ok(())
}

#[test]
fn timing_the_root_zone_fails_for_a_few_seconds_only() -> anyhow::Result<()> {
    let api = api(&[ingress("a", "a.example.net", A1)])?;
    api.fail("Service", Fault::HalfOpen);
    let server = Server::start(
        &api.kubeconfig(),
        &directive("fallthrough").replace("example.org", "."),
    )?;
    server.is("www", "SERVFAIL")?;
    server.becomes("www", UPSTREAM)?;
    ensure!(!server.is_ready());
    server.is("a.example.net.", A1)
}

#[test]
fn several_directives_count_in_order_behind_hosts() -> anyhow::Result<()> {
    let api = api(&[
        ingress("a", "a.example.org nas.example.org a.example.net", A1),
        service("a", A2).annotated("hostname", "a,b"),
    ])?;
    let all = directive("resources Ingress")
        + &directive("resources Service")
        + &directive("").replace(".org", ".net")
        + "hosts /dev/null {; 192.0.2.9 nas.example.org; fallthrough; }";
    let server = Server::ready(&api, &all)?;
    server.is("a", A1)?;
    server.is("b", A2)?;
    server.is("nas", "192.0.2.9")?;
    server.is("a.example.net.", A1)?;
    ensure!(api.requests("ingresses?limit").len() == 1);
    Ok(())
}
