//! Tests of the problems that `k8s_gateway` reports.

use anyhow::ensure;
use portolan_testkit::kubernetes::objects::{
    ObjectEditExt as _, dns_endpoint, ingress, object, service,
};
use portolan_testkit::kubernetes::{ApiFault, FakeKubernetes};
use portolan_testkit::process::Signal;
use portolan_testkit::wait::eventually;

use super::{await_cleared, await_raised};
use crate::console::lists::api_get;
use crate::server::TestServer;

#[test]
fn a_failing_api_server_is_a_problem_with_a_remedy_for_its_cause() -> anyhow::Result<()> {
    let api = FakeKubernetes::start()?;
    api.fail("*", ApiFault::Status(401));
    let site = start(&api, "resources Service")?;
    await_raised(&site, "kubernetes_away", "Renew the token")?;
    api.fail("*", ApiFault::Status(403));
    await_raised(&site, "kubernetes_forbidden", "resources: [services]")?;
    await_cleared(&site, "kubernetes_away")?;
    api.recover();
    await_cleared(&site, "kubernetes_forbidden")
}

#[test]
fn a_listed_kind_that_is_not_installed_is_a_problem() -> anyhow::Result<()> {
    let api = FakeKubernetes::start()?;
    api.install("DNSEndpoint", None);
    let site = start(&api, "resources Service DNSEndpoint")?;
    await_raised(&site, "kubernetes_kind_missing", "DNSEndpoint")?;
    reload(&site, "resources Service")?;
    await_cleared(&site, "kubernetes_kind_missing")
}

#[test]
fn each_bad_object_is_a_notice_until_it_is_corrected_or_deleted() -> anyhow::Result<()> {
    let api = FakeKubernetes::start()?;
    let bad = ["a", "b"].map(|name| dns_endpoint(name, "A", &["192.0.2.300"]));
    for endpoint in &bad {
        api.put(endpoint);
    }
    let site = start(&api, "resources DNSEndpoint")?;
    await_raised(&site, "bad_objects", "DNSEndpoint prod/a-a")?;
    await_raised(&site, "bad_objects", "DNSEndpoint prod/b-a")?;
    let status = api_get(&site, "status")?;
    ensure!(status["problem_count"] == 2, "{status:#}");
    api.put(&dns_endpoint("a", "A", &["192.0.2.1"]));
    api.delete(&bad[1]);
    await_cleared(&site, "bad_objects")
}

#[test]
fn a_lost_address_is_a_problem_beyond_its_hold_until_there_is_a_new_one() -> anyhow::Result<()> {
    let api = FakeKubernetes::start()?;
    api.put(&ingress("a", "a.example.org", "192.0.2.1"));
    let site = start(&api, "resources Ingress; address_hold 1s")?;
    site.ports.await_address("a.example.org", [192, 0, 2, 1])?;
    api.put(&ingress("a", "a.example.org", ""));
    await_raised(&site, "kubernetes_address_lost", "Ingress prod/a")?;
    eventually(|| {
        ensure!(site.ports.address("a.example.org")?.is_none());
        Ok(())
    })?;
    await_raised(&site, "kubernetes_address_lost", "Ingress prod/a")?;
    api.put(&ingress("a", "a.example.org", "192.0.2.1"));
    await_cleared(&site, "kubernetes_address_lost")
}

#[test]
fn more_objects_than_are_read_are_a_problem() -> anyhow::Result<()> {
    let api = FakeKubernetes::start()?;
    api.put(&service("web", "192.0.2.1"));
    for number in 0..=65_536 {
        api.put(&object("Ingress", &format!("i{number:05}")));
    }
    let site = start(&api, "resources Service Ingress")?;
    await_raised(&site, "kubernetes_too_many_objects", "Ingress")?;
    reload(&site, "resources Service")?;
    await_cleared(&site, "kubernetes_too_many_objects")
}

#[test]
fn an_unsupported_annotation_is_reported_until_it_is_removed() -> anyhow::Result<()> {
    let api = FakeKubernetes::start()?;
    let web = ingress("web", "web.example.org", "192.0.2.1");
    let keys = ["cloudflare-record-comment", "cloudflare-tags"];
    api.put(
        &keys
            .iter()
            .fold(web.clone(), |object, key| object.annotated(key, "text")),
    );
    let site = start(&api, "resources Ingress; publish_only")?;
    for key in keys {
        await_raised(&site, "kubernetes_annotation_ignored", key)?;
    }
    api.put(&web);
    await_cleared(&site, "kubernetes_annotation_ignored")
}

fn start(api: &FakeKubernetes, properties: &str) -> anyhow::Result<TestServer> {
    TestServer::start_with(&corefile(properties), |launch, _| {
        launch.file("kubeconfig", &api.kubeconfig())
    })
}

fn reload(site: &TestServer, properties: &str) -> anyhow::Result<()> {
    site.rewrite(&corefile(properties))?;
    site.process.signal(Signal::SIGUSR1)
}

fn corefile(properties: &str) -> String {
    let text = format!(
        "example.org:@dns {{; bind 127.0.0.1; health 127.0.0.1:@health; \
         k8s_gateway {{; kubeconfig kubeconfig; linger 0s; {properties}; }}; }}"
    );
    text.replace(';', "\n")
}
