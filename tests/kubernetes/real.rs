//! Tests against a real kube-apiserver with etcd on loopback, run with `just test-long`.

mod control_plane;

use portolan_testkit::kubernetes::objects::{
    ObjectEditExt as _, dns_endpoint, gateway, headless, ingress, node, object, route, service,
    slice,
};
use serde_json::{Value, json};

use self::control_plane::{ControlPlane, KEYS};
use super::fixture::{A1, A2, ALL, BOTH, KubernetesFixture, directive, until};
use super::secure_api::watch_services;

/// One RBAC rule of a ClusterRole.
pub(super) struct RbacRule {
    pub(super) groups: Vec<&'static str>,
    pub(super) resources: Vec<&'static str>,
    pub(super) verbs: Vec<&'static str>,
}

/// Parses the rules of the shipped ClusterRole, which writes each list in flow style.
pub(super) fn rules() -> Vec<RbacRule> {
    include_str!("../../deploy/kubernetes/base/rbac.yaml")
        .split("\n  - ")
        .filter(|rule| rule.contains("verbs:"))
        .map(|rule| RbacRule {
            groups: list(rule, "apiGroups: ["),
            resources: list(rule, "resources: ["),
            verbs: list(rule, "verbs: ["),
        })
        .collect()
}

#[ignore = "needs kube-apiserver, etcd, kubectl and openssl: just test-long"]
#[test]
fn a_real_api_server_is_followed_through_new_kinds_and_a_restart() -> anyhow::Result<()> {
    let mut plane = ControlPlane::start()?;
    plane.kubectl("create namespace prod")?;
    let account = |name| {
        plane.kubectl(&format!("create serviceaccount {name} -n prod"))?;
        let token = plane.kubectl(&format!("create token {name} -n prod"))?;
        anyhow::Ok(plane.kubeconfig(&format!("token: {}", token.trim())))
    };
    let allowed = account("portolan")?;
    let stranger = account("stranger")?;
    let rules: Vec<_> = rules()
        .iter()
        .map(|rule| {
            json!({
                "apiGroups": rule.groups,
                "resources": rule.resources,
                "verbs": rule.verbs,
            })
        })
        .collect();
    plane.create(&[object("ClusterRole", "/portolan")
        .with("apiVersion", "rbac.authorization.k8s.io/v1")
        .with("rules", rules)])?;
    plane.kubectl(
        "create clusterrolebinding portolan --clusterrole=portolan --serviceaccount=prod:portolan",
    )?;
    // Create more objects than fit in one page.
    let ingresses: Vec<_> = (0..510)
        .map(|n| ingress(&format!("i{n}"), &format!("i{n}.example.org"), ""))
        .collect();
    plane.create(&ingresses)?;
    plane.create(&[
        service("web", ""),
        headless("db").annotated("hostname", "db"),
        slice("db", &[true, true, false]),
        node("n1", A1, A2),
    ])?;
    plane.set_status(&service("web", A1))?;

    let server = KubernetesFixture::start(&allowed, &directive(ALL))?;
    until("ready", || server.is_ready())?;
    server.ensure_answer("web.prod", A1)?;
    server.ensure_answer("db", BOTH)?;
    server.ensure_answer("n1", A1)?;
    server.await_metric("left_out", "no_address", 510)?;
    plane.set_status(&ingress("i7", "", A2))?;
    server.await_answer("i7", A2)?;
    for key in KEYS {
        watch_services(&plane.administrator(key))?.await_answer("web.prod", A1)?;
    }
    let status = json!({"status": {"token": plane.kubectl("create token portolan -n prod")?}});
    let exec = json!({"apiVersion": "client.authentication.k8s.io/v1", "command": "printf", "args": ["%s", status.to_string()]});
    watch_services(&plane.kubeconfig(&format!("exec: {exec}")))?.await_answer("web.prod", A1)?;
    let impersonating = plane
        .administrator("sec1")
        .replace("client-key:", "as: nobody, client-key:");
    watch_services(&impersonating)?.await_output("status", &["forbids listing Service"])?;
    watch_services(&stranger)?.await_output("status", &["forbids listing Service"])?;

    let late = [
        gateway("g", "any", A2),
        route("a", "a.example.org", "g").with("apiVersion", "gateway.networking.k8s.io/v1beta1"),
        dns_endpoint("t", "TXT", &["text"]),
    ];
    plane.create(&late.each_ref().map(definition))?;
    plane.kubectl("wait --for=condition=Established crd --all")?;
    plane.create(&late)?;
    server.await_answer("a", A2)?;
    server.await_answer("t TXT", "text")?;
    server.ensure_no_warning()?;

    plane.stop();
    server.site.await_count("lost the Kubernetes API", 1)?;
    server.ensure_answer("a", A2)?;
    plane.resume()?;
    plane.set_status(&service("web", A2))?;
    plane.kubectl("delete ingress i7 -n prod")?;
    until("all watches", || {
        assert!(server.ensure_answer("a", A2).is_ok() && server.ensure_answer("db", BOTH).is_ok());
        server.metric("connected", "").is_ok_and(|it| it == 7.0)
    })?;
    server.await_answer("web.prod", A2)?;
    server.await_answer("i7", "NXDOMAIN")?;
    // Only the notices about the kinds that were never installed are left.
    server.await_output("status", &["The server is running", "is not installed"])?;
    println!("{}", server.site.output());
    Ok(())
}

/// Returns a schemaless CRD for the kind of `example`.
fn definition(example: &Value) -> Value {
    let text = |field| example[field].as_str().unwrap_or_default();
    let (group, version) = text("apiVersion").split_once('/').unwrap_or_default();
    let plural = text("kind").to_lowercase() + "s";
    let schema = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
    let version = json!({"name": version, "served": true, "storage": true})
        .with("schema.openAPIV3Schema", schema);
    object("CustomResourceDefinition", &format!("/{plural}.{group}"))
        .with("apiVersion", "apiextensions.k8s.io/v1")
        .annotated("api-approved.kubernetes.io", "unapproved, for a test")
        .with(
            "spec",
            json!({"group": group, "scope": "Namespaced", "versions": [version]}),
        )
        .with(
            "spec.names",
            json!({"kind": text("kind"), "plural": plural}),
        )
}

/// Returns the list items in `rule` between `opening` and the next closing bracket.
fn list(rule: &'static str, opening: &str) -> Vec<&'static str> {
    let (_, rest) = rule.split_once(opening).unwrap_or_default();
    let (words, _) = rest.split_once(']').unwrap_or_default();
    words
        .split_terminator(',')
        .map(|word| word.trim().trim_matches('"'))
        .collect()
}
