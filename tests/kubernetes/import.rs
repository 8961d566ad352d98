//! Tests of `portolan import external-dns`.

use std::collections::BTreeSet;

use anyhow::ensure;
use portolan_testkit::kubernetes::objects::{ObjectEditExt as _, gateway, ingress, route, service};
use portolan_testkit::program;
use serde_json::json;

use super::fixture::{A1, A2, api};
use crate::cli::fixture::{BINARY, CommandOutput, run, run_to_completion};
use crate::publish::mock::MockProviders;

const SECRET: &str = "aHVudGVyMmh1bnRlcjJodW50ZXIy";

const WEBHOOK: &str = "--provider=webhook --source=ingress";

const HELM_RELEASE: &str = r#"---
apiVersion: source.toolkit.fluxcd.io/v1
kind: OCIRepository
---
apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata: {name: &app cloudflare-dns, namespace: network}
spec:
  values:
    fullnameOverride: *app
    provider: {name: cloudflare}
    env:
      - {name: CF_API_TOKEN, value: aHVudGVyMmh1bnRlcjJodW50ZXIy}
    extraArgs:
      - --cloudflare-proxied
      - --crd-source-apiversion=externaldns.k8s.io/v1alpha1
      - --gateway-label-filter=scope in (public, both)
    sources: [crd, gateway-httproute, istio-gateway]
    txtPrefix: k8s.%{record_type}-
    domainFilters: ["${SECRET_DOMAIN}", example.net]
"#;

const DEPLOYMENT: &str = r#"
apiVersion: apps/v1
kind: Deployment
spec:
  template:
    spec:
      containers:
        - {name: proxy, image: example.org/proxy, args: [--namespace=other]}
        - name: dns
          image: registry.k8s.io/external-dns/external-dns:v0.20.0
          args: [--source, service, --provider=rfc2136, "--rfc2136-host=$(SERVER)",
                 --rfc2136-tsig-secret, aHVudGVyMmh1bnRlcjJodW50ZXIy, --rfc2136-tsig-axfr,
                 --rfc2136-tsig-keyname=k, --rfc2136-port=5353, --min-ttl=2m, --interval=1s]
          env:
            - {name: SERVER, value: "2001:db8::53"}
            - {name: EXTERNAL_DNS_RFC2136_ZONE, value: "example.org\nexample.net"}
            - {name: EXTERNAL_DNS_SOURCE, value: ingress}
            - {name: EXTERNAL_DNS_TXT_ENCRYPT_AES_KEY, value: aHVudGVyMmh1bnRlcjJodW50ZXIy}
"#;

const BITNAMI: &str = "
provider: cloudflare
cloudflare: {apiToken: aHVudGVyMmh1bnRlcjJodW50ZXIy}
regexDomainFilter: '^[a-z]{2,}\\.example\\.org$'
serviceTypeFilter: [LoadBalancer]
zoneIdFilters: []
namespace: prod
extraArgs:
  exclude-record-types: [AAAA]
  events:
  dry-run: false
";

#[test]
#[ignore = "needs python"]
fn the_corefile_publishes_the_names_that_the_flags_select_in_all_domains() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let named = |name, key, host| service(name, A1).annotated(key, host);
    let own = "public.example.org/hostname";
    let other = "hostname";
    let api = api(&[
        gateway("infra/public", "any", A1).with("metadata.labels", json!({"scope": "public"})),
        gateway("infra/lan", "any", A2),
        gateway("public", "any", A2).with("metadata.labels", json!({"scope": "public"})),
        route(
            "shop",
            "shop.a.example.org shop.b.example.org shop.c.example.org",
            "infra/public",
        ),
        route("nas", "nas.a.example.org", "infra/lan"),
        route("test", "test.a.example.org", "public"),
        route("elsewhere/app", "app.a.example.org", "infra/public"),
        ingress(
            "both",
            "both.a.example.org x.lab.a.example.org",
            "192.0.2.1 2001:db8::1",
        ),
        named("mail", own, "mail.a.example.org, relative"),
        named("printer", other, "printer.a.example.org"),
        named("port", own, "port.a.example.org")
            .with("spec.type", "NodePort")
            .with("spec.externalIPs", [A1]),
    ])?;
    let imported = import(
        &format!(
            "{WEBHOOK} --webhook-provider-url=http://127.0.0.1:{}/webhook --kubeconfig kubeconfig \
             --source=service --source=gateway-httproute --domain-filter=a.example.org \
             --domain-filter=b.example.org --exclude-domains=lab.a.example.org \
             --namespace=prod --annotation-prefix=public.example.org/ \
             --gateway-label-filter=scope=public --gateway-namespace=infra \
             --service-type-filter=LoadBalancer --exclude-record-types=AAAA",
            mock.port
        ),
        "",
    )?;
    let files = [
        ("Corefile", &*imported.stdout),
        ("kubeconfig", &api.kubeconfig()),
    ];
    run(&["publish", "--once"], &files)?.ensure_code(0)?;
    let zone = mock.control("webhook", "zone")?;
    let records = zone
        .lines()
        .filter(|line| !line.contains(" TXT "))
        .map(|line| line.split(' ').take(3).collect::<Vec<_>>().join(" "));
    let names = [
        "both.a.example.org",
        "mail.a.example.org",
        "shop.b.example.org",
        "shop.a.example.org",
    ];
    let wanted = names.map(|name| format!("{name} A {A1}"));
    ensure!(
        records.collect::<BTreeSet<_>>() == wanted.into(),
        "{zone}\n{imported:?}"
    );
    Ok(())
}

#[test]
fn helm_values_and_manifests_give_a_valid_corefile_without_their_secrets() -> anyhow::Result<()> {
    for (input, lines, note) in [
        (
            HELM_RELEASE,
            r#"publish cloudflare {; resources DNSEndpoint HTTPRoute; proxied; policy upsert-only;
            gateway_labels "scope in (public, both)"; domain example.org example.net; networks any;
            owner portolan-default-k8s-541b034d;
            adopt external-dns default "k8s.%{record_type}-""#,
            "--source=istio-gateway is not supported",
        ),
        (
            DEPLOYMENT,
            r#"publish rfc2136 "[2001:db8::53]:5353" {; resources Service; key k; ttl 120;
            zone example.org example.net; domain example.org example.net; interval 10s"#,
            "--rfc2136-tsig-secret",
        ),
        (
            BITNAMI,
            r#"resources Service Ingress; proxied; service_types LoadBalancer; namespaces prod;
            types A CNAME; match "^[a-z]{2,}\.example\.org$""#,
            "Bitnami",
        ),
    ] {
        let imported = import("-", input)?;
        for line in lines.split(';') {
            ensure!(has_line(&imported, line.trim()), "{line}: {imported:?}");
        }
        ensure!(imported.stderr.contains(note), "{imported:?}");
        let contradicts = |line: &str| line.contains("Not needed") && line.contains("secret");
        ensure!(!imported.stderr.lines().any(contradicts), "{imported:?}");
        ensure!(!has_line(&imported, "dry_run"), "{imported:?}");
        check(&imported)?;
    }
    Ok(())
}

#[test]
fn a_filter_that_is_not_translated_leaves_the_publisher_in_a_dry_run() -> anyhow::Result<()> {
    let values = "provider: webhook\n";
    let release = HELM_RELEASE.replace("  values:", "  valuesFrom: [{name: more}]\n  values:");
    for (arguments, input, reason) in [
        (
            "- --ignore-hostname-annotation",
            values,
            "--ignore-hostname-annotation",
        ),
        (
            "- --ignore-ingress-rules-spec",
            values,
            "--ignore-ingress-rules-spec",
        ),
        (
            "- --default-targets=lb.example.org",
            values,
            "--default-targets",
        ),
        (
            "- --provider=cloudflare --zone-id-filter=0a1b",
            values,
            "--zone-id-filter",
        ),
        (
            &format!("- --future-flag {SECRET}"),
            values,
            "--future-flag",
        ),
        (
            "-",
            "provider: webhook\nnamespaceFilter: prod",
            "The Helm value namespaceFilter",
        ),
        (
            "-",
            "provider: webhook\nenvFrom: [{secretRef: {name: x}}]",
            "envFrom",
        ),
        ("-", &release, "valuesFrom"),
    ] {
        let imported = import(arguments, input)?;
        let note = format!("Not translated: {reason}");
        ensure!(
            has_line(&imported, "dry_run")
                && imported.stdout.contains(&note)
                && imported.stderr.contains(&note),
            "{reason}: {imported:?}"
        );
        check(&imported)?;
    }
    let off = import(&format!("{WEBHOOK} --no-ignore-hostname-annotation"), "")?;
    ensure!(off.code == Some(0) && !has_line(&off, "dry_run"), "{off:?}");
    Ok(())
}

#[test]
fn the_environment_gives_flags_only_without_a_file() -> anyhow::Result<()> {
    for (arguments, is_read) in [(WEBHOOK, true), ("-", false)] {
        let mut command = program::command("env");
        command
            .args([
                "EXTERNAL_DNS_NAMESPACE=prod",
                BINARY,
                "import",
                "external-dns",
            ])
            .args(arguments.split(' '));
        let imported = run_to_completion(command, "provider: webhook")?;
        imported.ensure_code(0)?;
        ensure!(
            has_line(&imported, "namespaces prod") == is_read,
            "{imported:?}"
        );
    }
    Ok(())
}

#[test]
fn instances_with_different_ownership_records_get_different_owners() -> anyhow::Result<()> {
    let long = "x".repeat(50);
    let mut owners = BTreeSet::new();
    for flag in [
        "prefix=a.",
        "prefix=a-",
        "suffix=-a",
        "owner-id=default-a",
        "owner-id=Default.a",
        &format!("owner-id={long}1"),
        &format!("owner-id={long}2"),
    ] {
        let imported = import(&format!("{WEBHOOK} --txt-{flag}"), "")?;
        owners.extend(
            imported
                .stdout
                .lines()
                .find_map(|it| Some(it.trim().strip_prefix("owner ")?.to_owned())),
        );
    }
    ensure!(owners.len() == 7, "{owners:?}");
    Ok(())
}

#[test]
fn bad_input_is_an_error_that_names_the_fix() -> anyhow::Result<()> {
    let two = format!("{DEPLOYMENT}---{DEPLOYMENT}");
    let indirect = DEPLOYMENT.replace(r#"value: "2001:db8::53""#, "valueFrom: {secretKeyRef: {}}");
    for (arguments, input, message) in [
        ("--provider=aws", "", "add --provider=webhook"),
        (
            "--source=ingress --provider",
            "",
            "--provider needs a value",
        ),
        ("--domain-filter=a.org,b.org", "", "repeat the flag"),
        ("--domain-filter=${UNSET}", "", "UNSET=VALUE"),
        ("--txt-owner-id=${CF_API_TOKEN}", "", "may be a secret"),
        (
            "--txt-owner-id={{.Release.Name}}",
            "",
            "contains a template",
        ),
        ("--txt-prefix=a\nb", "", "control character"),
        (
            "-",
            "provider: webhook\ntxtPrefix: 'a\\ '",
            "final backslash",
        ),
        ("--label-filter=a=(", "", "k in (a,b)"),
        ("--service-type-filter=Balancer", "", "LoadBalancer"),
        ("--managed-record-types=TXT", "", "leave none"),
        (&format!("--events=true {SECRET}"), "", "argument 4"),
        (
            &format!("--webhook-provider-url=http://u:{SECRET}@h"),
            "",
            "password",
        ),
        (
            &format!("--txt-prefix={}", "x".repeat(4_097)),
            "",
            "4096 bytes",
        ),
        ("-", "a: 1\n---\nb: 2\nc: [\n", "line 5"),
        ("-", "apiVersion: v1\nkind: Secret", "not in this file"),
        ("-", "policy: sync", "no --provider"),
        (
            "-",
            "provider: webhook\nnamespaced: true",
            "RELEASE_NAMESPACE",
        ),
        ("-", &two, "2 instances"),
        ("-", &indirect, "SERVER=VALUE"),
        ("-", &"#".repeat((4 << 20) + 1), "large"),
    ] {
        let ended = match arguments {
            "-" => import(arguments, input)?,
            _ => import(&format!("{WEBHOOK} {arguments}"), input)?,
        };
        ensure!(
            ended.code == Some(1) && ended.stdout.is_empty() && ended.stderr.contains(message),
            "{message}: {ended:?}"
        );
    }
    Ok(())
}

/// Runs the import, and fails if it prints the secret.
fn import(arguments: &str, input: &str) -> anyhow::Result<CommandOutput> {
    let ended = with_variables(&format!("import external-dns {arguments}"), input)?;
    ensure!(!format!("{ended:?}").contains(SECRET), "{ended:?}");
    Ok(ended)
}

/// Checks that `portolan check` accepts the imported Corefile, with no warning other than that it
/// runs outside a cluster.
fn check(imported: &CommandOutput) -> anyhow::Result<()> {
    let checked = with_variables("check -conf stdin", &imported.stdout)?;
    let is_expected = |line: &str| line.contains("not running in a Kubernetes cluster");
    ensure!(checked.stderr.lines().all(is_expected), "{checked:?}");
    checked.ensure_code(0)
}

fn with_variables(arguments: &str, input: &str) -> anyhow::Result<CommandOutput> {
    let mut command = program::command("env");
    command
        .args(["CF_API_TOKEN", "PORTOLAN_PUBLIC_SECRET"].map(|name| format!("{name}={SECRET}")))
        .args(["SECRET_DOMAIN=example.org", BINARY])
        .args(arguments.split(' '));
    run_to_completion(command, input)
}

fn has_line(imported: &CommandOutput, line: &str) -> bool {
    imported.stdout.lines().any(|it| it.trim() == line)
}
