//! Converts JSON to a `KubeObject`. A field with an unexpected type is treated as missing.

use portolan_text::LabelSelector;
use serde_json::Value;

use super::{
    AllowedNamespaces, DnsEndpointRecord, EndpointSliceEntry, GatewayListener,
    GatewayListenerSelector, KeyValuePairs, KubeObject, ObjectKey, ObjectSpec, RouteParent,
    ServiceSpec, StringList,
};
use crate::kind::{GATEWAY_API, ResourceKind};

impl KubeObject {
    pub(crate) fn read(kind: ResourceKind, json: &Value) -> Self {
        let metadata = &json["metadata"];
        let spec = &json["spec"];
        let status = &json["status"];
        let namespace = text(metadata, "namespace");
        let balancers = list(&status["loadBalancer"], "ingress");
        let mut object = Self {
            key: ObjectKey {
                kind,
                namespace: namespace.into(),
                name: text(metadata, "name").into(),
            },
            labels: pairs(&metadata["labels"]),
            annotations: pairs(&metadata["annotations"]),
            hosts: strings(spec, "hostnames"),
            status: texts(&mut balancers.flat_map(|it| [&it["ip"], &it["hostname"]])),
            class: Box::default(),
            spec: ObjectSpec::Ingress,
        };
        match kind {
            ResourceKind::Ingress => {
                object.hosts = texts(&mut list(spec, "rules").map(|it| &it["host"]));
                let annotated = object.annotations.get("kubernetes.io/ingress.class");
                object.class = spec["ingressClassName"]
                    .as_str()
                    .or(annotated)
                    .unwrap_or_default()
                    .into();
            }
            ResourceKind::Service => {
                object.class = text(spec, "type").into();
                object.spec = ObjectSpec::Service(service(spec));
            }
            ResourceKind::Gateway | ResourceKind::ListenerSet => {
                let mut targets = list(status, "addresses")
                    .filter(|address| {
                        matches!(text(address, "type"), "" | "IPAddress" | "Hostname")
                    })
                    .map(|address| &address["value"]);
                object.status = texts(&mut targets);
                object.class = text(spec, "gatewayClassName").into();
                object.spec = ObjectSpec::Listeners(
                    list(spec, "listeners").map(listener).collect(),
                    reference(&spec["parentRef"], namespace),
                );
            }
            ResourceKind::DnsEndpoint => {
                object.spec = ObjectSpec::Records(list(spec, "endpoints").map(record).collect());
            }
            ResourceKind::EndpointSlice => {
                object.spec = ObjectSpec::Slice(list(json, "endpoints").map(endpoint).collect());
            }
            ResourceKind::Namespace => object.spec = ObjectSpec::Namespace,
            ResourceKind::Node => {
                let of = |wanted| {
                    let mut addresses = list(status, "addresses")
                        .filter(|address| text(address, "type") == wanted)
                        .map(|address| &address["address"]);
                    texts(&mut addresses)
                };
                object.hosts = of("Hostname");
                object.spec = ObjectSpec::Node(of("InternalIP"), of("ExternalIP"));
            }
            ResourceKind::HttpRoute
            | ResourceKind::TlsRoute
            | ResourceKind::GrpcRoute
            | ResourceKind::TcpRoute
            | ResourceKind::UdpRoute => {
                let parents = list(spec, "parentRefs")
                    .take(MAX_PARENTS)
                    .filter_map(|reference| parent(reference, status, namespace))
                    .collect();
                object.spec = ObjectSpec::Route(parents);
            }
        }
        object
    }
}

/// Reads the `spec` of a Service.
fn service(spec: &Value) -> ServiceSpec {
    ServiceSpec {
        external: match text(spec, "type") {
            "ExternalName" => strings(spec, "externalName"),
            _ => strings(spec, "externalIPs"),
        },
        cluster_ips: match spec["clusterIPs"] {
            Value::Null => strings(spec, "clusterIP"),
            _ => strings(spec, "clusterIPs"),
        },
        is_local: text(spec, "externalTrafficPolicy") == "Local",
        includes_unready: spec["publishNotReadyAddresses"] == true,
    }
}

/// Parses a route's parent reference, with the `Accepted` conditions for that parent in `status`.
fn parent(json: &Value, status: &Value, namespace: &str) -> Option<RouteParent> {
    let key = reference(json, namespace)?;
    let is_its = |it: &&Value| reference(&it["parentRef"], namespace).as_ref() == Some(&key);
    let mut verdicts = Vec::new();
    for verdict in list(status, "parents").filter(is_its) {
        for condition in list(verdict, "conditions") {
            if let ("Accepted", value @ ("True" | "False")) =
                (text(condition, "type"), text(condition, "status"))
            {
                verdicts.push((section(&verdict["parentRef"]), value == "True"));
            }
        }
    }
    verdicts.truncate(MAX_PARENTS);
    Some(RouteParent {
        key,
        section: section(json),
        verdicts: verdicts.into(),
    })
}

fn section(reference: &Value) -> GatewayListenerSelector {
    GatewayListenerSelector {
        name: text(reference, "sectionName").into(),
        port: reference["port"].as_u64(),
    }
}

/// Parses a reference to a Gateway or ListenerSet. `namespace` is that of the referring object.
fn reference(json: &Value, namespace: &str) -> Option<ObjectKey> {
    let kind = match (
        json["group"].as_str().unwrap_or(GATEWAY_API),
        text(json, "kind"),
    ) {
        (GATEWAY_API, "" | "Gateway") => ResourceKind::Gateway,
        (GATEWAY_API, "ListenerSet") => ResourceKind::ListenerSet,
        _ => return None,
    };
    Some(ObjectKey {
        kind,
        namespace: json["namespace"].as_str().unwrap_or(namespace).into(),
        name: json["name"].as_str()?.into(),
    })
}

fn listener(json: &Value) -> GatewayListener {
    let allowed = &json["allowedRoutes"];
    let namespaces = &allowed["namespaces"];
    GatewayListener {
        name: text(json, "name").into(),
        hostname: text(json, "hostname").into(),
        protocol: text(json, "protocol").into(),
        port: json["port"].as_u64(),
        namespaces: match text(namespaces, "from") {
            "All" => AllowedNamespaces::All,
            // Without a usable selector, only the verdict in the route's status applies.
            "Selector" => selector(&namespaces["selector"])
                .map_or(AllowedNamespaces::All, AllowedNamespaces::Selected),
            _ => AllowedNamespaces::Same,
        },
        kinds: texts(&mut list(allowed, "kinds").map(|it| &it["kind"])),
    }
}

/// Reads a `LabelSelector`. Returns `None` if it is empty or invalid.
fn selector(json: &Value) -> Option<LabelSelector> {
    let labels = pairs(&json["matchLabels"]);
    let mut conditions: Vec<String> = labels
        .0
        .iter()
        .map(|(key, value)| format!("{key}={value}"))
        .collect();
    for expression in list(json, "matchExpressions") {
        let key = text(expression, "key");
        let values = strings(expression, "values");
        conditions.push(match text(expression, "operator") {
            "In" => format!("{key} in ({})", values.join(",")),
            "NotIn" => format!("{key} notin ({})", values.join(",")),
            "Exists" => key.to_owned(),
            "DoesNotExist" => format!("!{key}"),
            _ => return None,
        });
    }
    conditions.join(",").parse().ok()
}

/// Reads an RRset of a DNSEndpoint.
fn record(json: &Value) -> DnsEndpointRecord {
    let properties = list(json, "providerSpecific")
        .map(|property| {
            (
                text(property, "name").into(),
                text(property, "value").into(),
            )
        })
        .collect();
    DnsEndpointRecord {
        name: text(json, "dnsName").into(),
        rtype: text(json, "recordType").into(),
        targets: strings(json, "targets"),
        ttl: json["recordTTL"].as_u64(),
        properties: KeyValuePairs(properties),
    }
}

fn endpoint(json: &Value) -> EndpointSliceEntry {
    EndpointSliceEntry {
        addresses: strings(json, "addresses"),
        hostname: text(json, "hostname").into(),
        node: text(json, "nodeName").into(),
        is_ready: json["conditions"]["ready"] != false,
    }
}

fn pairs(json: &Value) -> KeyValuePairs {
    let all = json.as_object().into_iter().flatten();
    KeyValuePairs(
        all.filter_map(|(key, value)| Some((key.as_str().into(), value.as_str()?.into())))
            .collect(),
    )
}

/// Returns the string value of a field, or an empty string.
fn text<'j>(json: &'j Value, field: &str) -> &'j str {
    json[field].as_str().unwrap_or_default()
}

/// Returns the elements of an array field, or none if it is not an array.
fn list<'j>(json: &'j Value, field: &str) -> std::slice::Iter<'j, Value> {
    json[field].as_array().map_or(&[][..], Vec::as_slice).iter()
}

/// Returns the strings of a field that is either a string or an array.
fn strings(json: &Value, field: &str) -> StringList {
    texts(&mut list(json, field).chain([&json[field]]))
}

/// Collects the values that are non-empty strings.
fn texts(values: &mut dyn Iterator<Item = &Value>) -> StringList {
    values
        .filter_map(Value::as_str)
        .filter(|it| !it.is_empty())
        .map(Box::from)
        .collect()
}

/// The maximum number of parents of a route, twice what the Gateway API allows.
const MAX_PARENTS: usize = 64;
