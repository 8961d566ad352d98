//! Tests of the `k8s_gateway` directive in Corefile and TOML form, and of its configuration errors.

use anyhow::ensure;
use portolan_testkit::kubernetes::kubeconfig;
use portolan_testkit::kubernetes::objects::service;

use super::fixture::{A1, api, directive};
use crate::cli::fixture::run;
use crate::server::ServerPorts;
use crate::support::portolan;

/// A value for every property, separated by semicolons or newlines.
const EVERYTHING: &str = "resources Ingress Service HTTPRoute TLSRoute GRPCRoute DNSEndpoint Node
    ttl 30; negative_ttl 5; apex dns.one; secondary dns.two; kubeconfig kubeconfig test
    namespaces prod; ingressClasses a b; gatewayClasses c d; gateways prod/e f
    gateway_namespaces infra; gateway_labels a=b; service_types LoadBalancer NodePort
    annotation_prefix a.example.org/ b.example.org/
    serviceLabelSelectors \"tier in (a, b)\" !tier,!off; labels a!=b,!c; annotations !d
    nodeAddressType ExternalIP; target 192.0.2.9; address_hold 1m; linger 1s; fallthrough x.example.org";

#[test]
fn every_property_is_served_from_both_forms_without_a_warning() -> anyhow::Result<()> {
    let api = api(&[service("web", A1)])?;
    let ports = ServerPorts::choose();
    let corefile =
        format!(".:@dns {{; bind 127.0.0.1; k8s_gateway example.org {{; {EVERYTHING}; }}; }}");
    let corefile = ports.fill(&corefile.replace(';', "\n"));
    let toml = run(&["convert", "Corefile"], &[("Corefile", &corefile)])?.stdout;
    ensure!(toml.contains("[[server.k8s_gateway]]"), "{toml}");
    for (name, text) in [("Corefile", &corefile), ("portolan.toml", &toml)] {
        let ended = run(
            &["check", name],
            &[(name, text), ("kubeconfig", &api.kubeconfig())],
        )?;
        ensure!(
            ended.code == Some(0) && ended.stderr.is_empty(),
            "{ended:?}"
        );
        let _server = portolan()
            .file(name, text)
            .file("kubeconfig", &api.kubeconfig())
            .args(["-conf", name])
            .start()?;
        ports.await_address("web.prod.example.org", [192, 0, 2, 1])?;
    }
    Ok(())
}

#[test]
fn errors_have_a_position_and_a_remedy() -> anyhow::Result<()> {
    for (line, position, remedy, code) in [
        ("resources Ingres", "3:11", "did you mean 'Ingress'", 1),
        ("resources VirtualServer", "3:11", "is not supported", 0),
        ("ttl -1", "3:5", "2147483647", 1),
        ("apex", "3:1", "write 'apex NAME'", 1),
        ("labels a=(", "3:8", "k in (a,b)", 1),
        ("namespaces ../x", "3:12", "lower-case letters", 1),
        ("target 192.0.2.300", "3:8", "expected an IP address", 1),
        ("address_hold 25h", "3:14", "0s to 24h", 1),
        ("nodeAddressType x", "3:17", "InternalIP or", 1),
        ("service_types NodePrt", "3:15", "ClusterIP NodePort", 1),
        ("annotation_prefix example.org", "3:19", "and a slash", 1),
        ("publish_only", "2:1", "add 'publish'", 0),
        ("", "2:1", "not running in a Kubernetes cluster", 0),
    ] {
        let corefile = format!("example.org {{\nk8s_gateway {{\n{line}\n}}\n}}");
        let ended = run(&["check", "Corefile"], &[("Corefile", &corefile)])?;
        let is_it = |it: &str| it.contains(&format!("Corefile:{position}")) && it.contains(remedy);
        ensure!(ended.stderr.lines().any(is_it), "{line}: {ended:?}");
        ended.ensure_code(code)?;
    }
    Ok(())
}

#[test]
fn a_domain_of_a_publisher_that_is_not_read_gives_a_warning() -> anyhow::Result<()> {
    for (zones, property, is_warned) in [
        ("", "domain example.org example.net", true),
        ("", "zone example.org example.net", true),
        ("", "domain a.example.org 2.0.192.in-addr.arpa", false),
        (
            "example.org a.example.net",
            "domain example.org example.net",
            false,
        ),
        (".", "domain example.org example.net", false),
    ] {
        let corefile = format!(
            "example.org {{; k8s_gateway {zones} {{; publish_only; }}; \
             publish webhook {{; owner home; {property}; }}; }}"
        );
        let ended = run(&["check"], &[("Corefile", &corefile.replace(';', "\n"))])?;
        ended.ensure_code(0)?;
        let warnings: Vec<_> = ended
            .stderr
            .lines()
            .filter(|line| line.contains("no name in"))
            .collect();
        ensure!(
            warnings.len() == usize::from(is_warned),
            "{property}: {ended:?}"
        );
        ensure!(
            warnings.iter().all(|it| it.contains("example.net")),
            "{ended:?}"
        );
    }
    Ok(())
}

#[test]
fn unusable_kubeconfig_is_fatal_at_startup_and_no_secret_is_quoted() -> anyhow::Result<()> {
    let server = "server: 'https://127.0.0.1:1'";
    let cluster = |more| kubeconfig(&format!("{server}, {more}"), "");
    let user = |fields| kubeconfig(server, fields);
    for (text, remedy) in [
        (user("exec: {args: [s3cret]}"), "needs a 'command'"),
        (
            user("exec: {command: x, apiVersion: x, interactiveMode: Always}"),
            "ServiceAccount",
        ),
        (
            user("auth-provider: {name: gcp, config: {access-token: s3cret}}"),
            "'exec' plugin",
        ),
        (user("username: x"), "set both 'username'"),
        (user(r#"token: "s3cret\nx""#), "one line"),
        (user(r#"token: s3cret, as: "a\nb""#), "single lines"),
        (user("token: s3cret, as-groups: s3cret"), "line 14: a key"),
        (user("token: s3cret, token: s3cret"), "repeated"),
        (user("token: 's3cret"), "kubeconfig: line"),
        (user("tokenFile: /dev/zero"), "not a regular file"),
        (
            format!("a: {}{}", "[".repeat(200), "]".repeat(200)),
            "kubeconfig: ",
        ),
        (user("client-key-data: AAAA"), "set both"),
        (kubeconfig("", ""), "not a URL"),
        (
            cluster("proxy-url: 'ftp://u:s3cret@127.0.0.1'"),
            "'proxy-url'",
        ),
        (cluster("insecure-skip-tls-verify: true"), "tls-server-name"),
        (
            cluster("certificate-authority-data: DATA+OMITTED!"),
            "--raw",
        ),
        ("current-context: x".to_owned(), "no context"),
        ("a: [".to_owned(), "kubeconfig: line"),
    ] {
        let corefile =
            format!(".:@dns {{; bind 127.0.0.1; {} }}", directive("")).replace(';', "\n");
        let ended = run(
            &[],
            &[
                ("Corefile", &ServerPorts::choose().fill(&corefile)),
                ("kubeconfig", &text),
            ],
        )?;
        let output = format!("{ended:?}");
        ensure!(
            ended.code == Some(1) && output.contains(remedy) && !output.contains("s3cret"),
            "{remedy}: {output}"
        );
    }
    Ok(())
}
