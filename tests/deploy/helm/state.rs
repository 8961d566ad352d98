//! Tests of the volume for the state directory.

use anyhow::ensure;
use portolan_testkit::kubernetes::objects::ObjectEditExt as _;
use serde_json::{Value, json};

use super::both_components;
use super::chart::{GATEWAY, PUBLISHER, ensure_rejected, named, of_kind, render};
use crate::deploy::python::items;

const CLAIM: &str = "PersistentVolumeClaim";

#[test]
#[ignore = "needs helm, kubernetes_validate"]
fn only_a_corefile_that_stores_something_gets_a_state_volume() -> anyhow::Result<()> {
    let temporary = [json!({"name": "state-directory", "emptyDir": {}})];
    let own = [json!({"name": "own", "emptyDir": {}})];
    let mount = json!({"name": "own", "mountPath": "/var/lib/portolan"});
    let own_pod = json!({"volumes": own, "volumeMounts": [mount]});
    for (directive, pod, expected) in [
        ("# querylog", json!({}), &[][..]),
        ("querylog", Value::Null, &temporary),
        ("custom-records", json!({}), &temporary),
        ("dynupdate example.org", json!({}), &temporary),
        ("blocklist ads.txt", own_pod, &own),
    ] {
        let corefile = format!(".:1053 {{\n    {directive}\n    whoami\n}}\n");
        let objects = render(&json!({"gateway": {"corefile": corefile, "pod": pod}}))?;
        let volumes = state_volumes(&objects, GATEWAY)?;
        ensure!(volumes == expected, "{directive}: {volumes:?}");
        ensure!(of_kind(&objects, CLAIM).count() == 0);
    }
    Ok(())
}

#[test]
#[ignore = "needs helm, kubernetes_validate"]
fn persistence_gives_the_gateway_a_claim_that_outlives_the_release() -> anyhow::Result<()> {
    let values = both_components()
        .with("gateway.replicaCount", 1)
        .with("gateway.persistence.enabled", true);
    let objects = render(&values)?;
    let claim = named(&objects, CLAIM, GATEWAY)?;
    let expected = json!({
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": "1Gi"}},
    });
    ensure!(claim["spec"] == expected, "{claim}");
    ensure!(claim["metadata"]["annotations"] == json!({"helm.sh/resource-policy": "keep"}));
    ensure!(state_volumes(&objects, GATEWAY)? == [claim_volume(GATEWAY)]);
    ensure!(state_volumes(&objects, PUBLISHER)?.is_empty());
    let pod = &named(&objects, "Deployment", GATEWAY)?["spec"]["template"]["spec"];
    ensure!(pod["securityContext"]["fsGroup"] == 1000, "{pod}");

    let objects = render(&values.with("gateway.enabled", false))?;
    ensure!(of_kind(&objects, CLAIM).count() == 0);
    Ok(())
}

#[test]
#[ignore = "needs helm, kubernetes_validate"]
fn the_values_of_persistence_reach_the_claim() -> anyhow::Result<()> {
    for (class, class_name) in [("fast", "fast"), ("-", "")] {
        let objects = render(&json!({"gateway": {"persistence": {
            "enabled": true,
            "storageClass": class,
            "accessModes": ["ReadWriteOncePod"],
            "size": "5Gi",
            "annotations": {"a": "b"},
            "retain": false,
        }}}))?;
        let claim = named(&objects, CLAIM, GATEWAY)?;
        let expected = json!({
            "storageClassName": class_name,
            "accessModes": ["ReadWriteOncePod"],
            "resources": {"requests": {"storage": "5Gi"}},
        });
        ensure!(claim["spec"] == expected, "{claim}");
        ensure!(claim["metadata"]["annotations"] == json!({"a": "b"}));
    }
    Ok(())
}

#[test]
#[ignore = "needs helm, kubernetes_validate"]
fn an_existing_claim_is_mounted_and_not_created() -> anyhow::Result<()> {
    let objects = render(&persistent().with("gateway.persistence.existingClaim", "mine"))?;
    ensure!(state_volumes(&objects, GATEWAY)? == [claim_volume("mine")]);
    ensure!(of_kind(&objects, CLAIM).count() == 0);
    Ok(())
}

#[test]
#[ignore = "needs helm, kubernetes_validate"]
fn a_new_pod_waits_until_the_old_one_has_released_the_claim() -> anyhow::Result<()> {
    let required = "requiredDuringSchedulingIgnoredDuringExecution";
    let own_term = json!({"topologyKey": "rack"});
    let own = json!({"nodeAffinity": {}, "podAntiAffinity": {required: [own_term]}});
    for (affinity, mut terms) in [(json!({}), vec![]), (own, vec![own_term])] {
        let objects = render(&persistent().with("gateway.pod.affinity", affinity.clone()))?;
        let spec = &named(&objects, "Deployment", GATEWAY)?["spec"];
        ensure!(spec["strategy"] == json!({"type": "Recreate"}), "{spec}");
        terms.push(json!({
            "topologyKey": "kubernetes.io/hostname",
            "labelSelector": spec["selector"],
        }));
        let mut expected = affinity;
        expected["podAntiAffinity"] = json!({required: terms});
        ensure!(spec["template"]["spec"]["affinity"] == expected, "{spec}");
    }
    Ok(())
}

#[test]
#[ignore = "needs helm, kubernetes_validate"]
fn persistence_rejects_several_replicas_and_a_second_state_volume() -> anyhow::Result<()> {
    let replicas = |count: u8| persistent().with("gateway.replicaCount", count);
    ensure_rejected(&replicas(2), "set gateway.replicaCount to 1")?;
    render(&replicas(0))?;
    let mounts = json!([{"name": "own", "mountPath": "/var/lib/portolan/"}]);
    let values = persistent().with("gateway.pod.volumeMounts", mounts);
    ensure_rejected(&values, "both mount /var/lib/portolan")
}

fn persistent() -> Value {
    json!({"gateway": {"persistence": {"enabled": true}}})
}

fn claim_volume(claim: &str) -> Value {
    json!({"name": "state-directory", "persistentVolumeClaim": {"claimName": claim}})
}

/// Returns the volumes that a component mounts as its state directory.
fn state_volumes(objects: &Value, name: &str) -> anyhow::Result<Vec<Value>> {
    let pod = &named(objects, "Deployment", name)?["spec"]["template"]["spec"];
    let mounts: Vec<_> = items(&pod["containers"][0]["volumeMounts"]).collect();
    let volumes: Vec<_> = items(&pod["volumes"]).collect();
    ensure!(mounts.len() == volumes.len(), "{pod}");
    let state = volumes
        .into_iter()
        .filter(|volume| {
            mounts.contains(&&json!({"name": volume["name"], "mountPath": "/var/lib/portolan"}))
        })
        .cloned()
        .collect();
    Ok(state)
}
