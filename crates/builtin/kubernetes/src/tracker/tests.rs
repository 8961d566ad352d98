//! Tests that any sequence of events gives the same result as one list, and tests of the hold and
//! linger timers.

use std::collections::BTreeMap;
use std::time::Duration;

use portolan_table::RecordRow;
use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;
use crate::object::KubeObject;

proptest! {
    #[test]
    fn any_order_of_events_gives_what_one_list_gives(
        events in prop::collection::vec((0..8_usize, any::<[u8; 5]>(), 0..8_u64), 0..60),
        publish_only: bool,
    ) {
        let mut followed = TrackerFixture::new(publish_only);
        let mut listed = TrackerFixture::new(publish_only);
        for (kind, choices, seconds) in events {
            let object = generate_object(KINDS[kind], choices);
            match choices[4] % 4 {
                0 => drop(followed.objects.remove(&object.key)),
                _ => drop(followed.objects.put(object)),
            }
            if seconds > 0 {
                followed.after(seconds);
            }
        }
        listed.objects = followed.objects.clone();
        followed.after(0);
        followed.after(600);
        listed.after(600);
        prop_assert_eq!(followed.emitted, listed.emitted);
        prop_assert_eq!(followed.records, listed.records);
        prop_assert_eq!(followed.tracker.stats(), listed.tracker.stats());
        prop_assert_eq!(followed.tracker.entries.len(), listed.objects.0.len());
    }
}

#[test]
fn lost_addresses_are_kept_only_for_the_hold_time() {
    for publish_only in [false, true] {
        let mut fixture = TrackerFixture::new(publish_only);
        fixture
            .objects
            .put(generate_object(ResourceKind::Ingress, [1; 5]));
        fixture.after(0);
        let before = fixture.emitted.clone();
        assert_eq!(before.len(), 1);
        for seconds in [1, 90, 509] {
            fixture.objects = ObjectSet(vec![generate_object(
                ResourceKind::Ingress,
                [1, 1, 0, 1, 1],
            )]);
            fixture.after(seconds);
            assert_eq!(fixture.emitted, before);
        }
        assert_eq!(
            fixture.tracker.due(),
            Some(fixture.now + Duration::from_secs(1))
        );
        fixture.after(1);
        assert!(fixture.emitted.is_empty());
    }
}

#[test]
fn after_a_start_a_published_name_without_an_address_stays_for_the_hold() {
    let mut fixture = TrackerFixture::new(true);
    fixture
        .objects
        .put(generate_object(ResourceKind::Ingress, [1, 1, 0, 1, 1]));
    fixture.after(599);
    assert!(fixture.emitted["Ingress n/o1"].1[0].data.is_empty());
    fixture.after(1);
    assert!(fixture.emitted.is_empty());
}

#[test]
fn names_stay_until_a_kind_that_is_needed_later_is_listed() {
    let mut fixture = TrackerFixture::new(true);
    fixture.known = !ResourceKind::Node.bit();
    fixture
        .objects
        .put(generate_object(ResourceKind::Service, [1, 1, 1, 0, 1]));
    fixture.after(600);
    let before = fixture.emitted.clone();
    assert_eq!(before.len(), 1);
    fixture
        .objects
        .put(generate_object(ResourceKind::Service, [1; 5]));
    fixture.after(1);
    assert_eq!(fixture.emitted, before);
    fixture.known = u16::MAX;
    fixture.after(1);
    assert!(fixture.emitted.is_empty());
}

#[test]
fn a_name_without_an_address_is_kept_only_for_its_own_publishers() {
    let fixture = TrackerFixture::with(
        true,
        ResourceKind::Ingress,
        &json!({
            "metadata": {"annotations": {"portolan.publish": "a"}},
            "spec": {"rules": [{"host": "a.example.org"}]},
        }),
    );
    let (_, desired) = fixture.emitted.values().next().unwrap();
    assert_eq!(desired[0].publishers, [Arc::from("a")]);
}

#[test]
fn a_repeated_error_and_an_ignored_annotation_are_explained() {
    let caa = |name| json!({"dnsName": name, "recordType": "CAA"});
    let json = json!({
        "metadata": {"annotations": {"external-dns.kubernetes.io/hostname": "b.example.org"}},
        "spec": {"endpoints": [caa("a.example.org"), caa("b.example.org")]},
    });
    for (kind, why) in [
        (ResourceKind::DnsEndpoint, "CAA"),
        (ResourceKind::Ingress, "annotation"),
    ] {
        let ObjectTracker {
            entries, config, ..
        } = TrackerFixture::with(false, kind, &json).tracker;
        let omission = entries[0].omission_for(&"b.example.org".parse().unwrap(), &config);
        assert!(omission.unwrap().why.contains(why));
    }
}

/// A tracker with a simulated clock, and everything that it has emitted.
struct TrackerFixture {
    tracker: ObjectTracker,
    /// The objects on the simulated API server.
    objects: ObjectSet,
    /// The bit set of the kinds that have been listed.
    known: u16,
    now: Instant,
    /// The emitted rows and desired records of each object.
    emitted: BTreeMap<String, (Vec<RecordRow>, Vec<DesiredRecord>)>,
    /// The emitted zone records.
    records: ZoneRecords,
}

/// The kinds of generated objects. The first six produce names.
const KINDS: [ResourceKind; 8] = [
    ResourceKind::HttpRoute,
    ResourceKind::Ingress,
    ResourceKind::Service,
    ResourceKind::DnsEndpoint,
    ResourceKind::Gateway,
    ResourceKind::Node,
    ResourceKind::ListenerSet,
    ResourceKind::EndpointSlice,
];

impl TrackerFixture {
    fn new(publish_only: bool) -> Self {
        let config = K8sGateway {
            zones: vec!["example.org".parse().unwrap()],
            resources: Some(KINDS[..6].to_vec()),
            address_hold: Duration::from_mins(10),
            linger: Duration::from_secs(5),
            publish_only,
            ..K8sGateway::default()
        };
        let now = Instant::now();
        Self {
            tracker: ObjectTracker::new(Arc::new(config), now),
            objects: ObjectSet::default(),
            known: u16::MAX,
            now,
            emitted: BTreeMap::new(),
            records: ZoneRecords::new(),
        }
    }

    /// Creates a fixture that has evaluated one object.
    fn with(publish_only: bool, kind: ResourceKind, json: &Value) -> Self {
        let mut fixture = Self::new(publish_only);
        fixture.objects.put(Arc::new(KubeObject::read(kind, json)));
        fixture.after(0);
        fixture
    }

    /// Advances the clock by `seconds` and updates the tracker.
    fn after(&mut self, seconds: u64) {
        self.now += Duration::from_secs(seconds);
        self.tracker.update(
            self.objects.clone(),
            self.known,
            PublicAddresses::default(),
            self.now,
        );
        let config = Arc::clone(&self.tracker.config);
        let records = self.tracker.drain_changes(&mut |entry, has_grace| {
            self.emitted.insert(
                entry.key().to_string(),
                (entry.rows(), entry.desired_records(&config, has_grace)),
            );
        });
        self.emitted
            .retain(|_, (rows, desired)| !rows.is_empty() || !desired.is_empty());
        if let Some(records) = records {
            self.records = records;
        }
    }
}

/// Generates one of a few objects that share names and refer to each other. Its JSON has the fields
/// of all kinds.
fn generate_object(kind: ResourceKind, [name, host, target, sort, _]: [u8; 5]) -> Arc<KubeObject> {
    let pick = |choice: u8, texts: &[&str]| Value::from(texts[usize::from(choice) % texts.len()]);
    let parent =
        json!({"name": pick(host, &["o0", "o1"]), "kind": pick(sort, &["Gateway", "ListenerSet"])});
    let host = pick(host, &["a.example.org", "b.example.org", "*.example.org"]);
    let target = pick(
        target,
        &["", "192.0.2.1", "192.0.2.2", "lb.example.net", "no good"],
    );
    let json = json!({
        "metadata": {
            "name": pick(name, &["o0", "o1"]), "namespace": if kind == ResourceKind::Node { "" } else { "n" },
            "labels": {"kubernetes.io/service-name": parent["name"]},
            "annotations": {"external-dns.kubernetes.io/hostname": host},
        },
        "spec": {
            "rules": [{"host": host}], "hostnames": [host], "parentRefs": [parent],
            "type": pick(sort, &["LoadBalancer", "NodePort", "ClusterIP"]),
            "clusterIP": pick(sort, &["", "", "None"]),
            "listeners": [{"protocol": "HTTP", "hostname": host}],
            "parentRef": (kind == ResourceKind::ListenerSet).then(|| json!({"name": parent["name"]})),
            "endpoints": [{"dnsName": host, "recordType": pick(sort, &["A", "TXT"]), "targets": [target]}],
        },
        "status": {
            "loadBalancer": {"ingress": [{"ip": target}]},
            "addresses": [{"value": target}, {"type": "InternalIP", "address": target}],
            "parents": [{"parentRef": parent, "conditions": [{"type": "Accepted", "status": "True"}]}],
        },
        "endpoints": [{"addresses": [target]}],
    });
    Arc::new(KubeObject::read(kind, &json))
}
