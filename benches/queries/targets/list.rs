//! The list of performance targets.

use super::ResourceLimit::AtLeastPeer;
use super::TargetThreshold::{Cost, Memory, P50, P99, Responses};
use super::{PerformanceTarget, ResourceLimit, ResourceTarget, TargetThreshold};
use crate::resources::{
    ANSWER_COST, BYTES_PER_NAME, BYTES_PER_ZONE, DISK_PER_QUERY, LIST_MIB, MEMORY_PER_QUERY,
    REFRESH_LOST, REFRESH_MIB, SEARCH_TIME, UPDATE_RATE, WORST_LATENCY,
};
use crate::scenario::QueryScenario;
use crate::scenario::QueryScenario::{
    Blocklist, CacheHit, CacheMiss, Churn, Clients, Few, Forwards, Https, Large, Latency, Log,
    Many, Nxdomain, QueryHistory, Rules, Tls, Zone,
};
use crate::servers::{
    COREDNS, DNSDIST, ECHO, KNOT, NO_METRICS, NO_SEGMENTS, NSD, PORTOLAN, UNBOUND, USUAL_COREDNS,
};

/// The targets of the scenarios that run in rounds, in table order.
pub(super) const TARGETS: &[PerformanceTarget] = &[
    target(Many, MANY, PORTOLAN, Responses(0.92, ECHO)),
    target(Many, MANY, PORTOLAN, Responses(1.0, NSD)),
    target(Many, MANY, PORTOLAN, Responses(1.0, KNOT)),
    target(Many, MANY, PORTOLAN, Responses(1.0, UNBOUND)),
    target(Many, MANY, PORTOLAN, Responses(1.9, COREDNS)),
    target(Many, MANY, PORTOLAN, Responses(4.0, USUAL_COREDNS)),
    target(Many, "metrics", PORTOLAN, Cost(1.05, NO_METRICS)),
    target(Few, PLAIN, NO_SEGMENTS, Responses(0.88, ECHO)),
    target(Few, PLAIN, NO_SEGMENTS, Responses(1.0, NSD)),
    target(Few, PLAIN, NO_SEGMENTS, Responses(2.3, COREDNS)),
    target(Few, FEW, PORTOLAN, Responses(2.0, ECHO)),
    target(Few, FEW, PORTOLAN, Responses(2.0, NSD)),
    target(Few, FEW, PORTOLAN, Responses(2.0, KNOT)),
    target(Few, FEW, PORTOLAN, Responses(6.0, COREDNS)),
    target(CacheHit, HIT, PORTOLAN, Responses(1.2, DNSDIST)),
    target(CacheHit, HIT, PORTOLAN, Responses(1.2, UNBOUND)),
    target(CacheHit, HIT, PORTOLAN, Responses(3.5, COREDNS)),
    target(CacheMiss, MISS, PORTOLAN, Responses(1.0, DNSDIST)),
    target(CacheMiss, MISS, PORTOLAN, Responses(2.7, COREDNS)),
    target(Zone, "zone answer", PORTOLAN, Responses(1.0, KNOT)),
    target(Zone, "zone answer", PORTOLAN, Responses(1.0, NSD)),
    target(Nxdomain, "zone NXDOMAIN", PORTOLAN, Responses(1.0, KNOT)),
    target(Nxdomain, "zone NXDOMAIN", PORTOLAN, Responses(1.0, NSD)),
    target(
        Rules,
        "cache hit, 3 rules",
        "portolan, 3 rules",
        Responses(0.95, PORTOLAN),
    ),
    target(
        Rules,
        "cache hit, 3 rules",
        "portolan, 3 rules",
        Responses(1.0, UNBOUND),
    ),
    target(
        Rules,
        "cache hit, 3,000 rules",
        "portolan, 3,000 rules",
        Responses(0.95, PORTOLAN),
    ),
    target(
        Rules,
        "cache hit, 3,000 rules",
        "portolan, 3,000 rules",
        Responses(1.0, UNBOUND),
    ),
    target(
        Log,
        "cache hit, log",
        "portolan, log",
        Responses(0.7, PORTOLAN),
    ),
    target(
        Log,
        "cache hit, log",
        "portolan, log",
        Responses(1.0, "dnsmasq, log"),
    ),
    target(
        Forwards,
        "cache hit, 2,000 zones",
        "portolan, zones",
        Responses(0.95, PORTOLAN),
    ),
    target(
        Forwards,
        "cache hit, 2,000 zones",
        "portolan, zones",
        Responses(1.0, "unbound, zones"),
    ),
    target(
        Forwards,
        "cache hit, 2,000 zones as blocks",
        "portolan, zones as blocks",
        Responses(0.95, PORTOLAN),
    ),
    target(
        Forwards,
        "cache hit, 2,000 zones as blocks",
        "portolan, zones as blocks",
        Responses(1.0, "unbound, zones"),
    ),
    target(
        Blocklist,
        "cache hit, block list",
        "portolan, list",
        Cost(1.2, PORTOLAN),
    ),
    target(
        Blocklist,
        "cache hit, block list",
        "portolan, list",
        Cost(1.0, "dnsmasq, list"),
    ),
    target(
        Blocklist,
        "blocked name",
        "portolan, list, blocked names",
        Cost(1.2, PORTOLAN),
    ),
    target(
        Blocklist,
        "blocked name",
        "portolan, list, blocked names",
        Cost(1.0, "dnsmasq, list, blocked names"),
    ),
    target(
        QueryHistory,
        "cache hit, querylog",
        "portolan, querylog",
        Cost(1.15, PORTOLAN),
    ),
    target(
        QueryHistory,
        "cache hit, querylog",
        "portolan, querylog",
        Cost(1.0, "dnsmasq, log"),
    ),
    target(
        Clients,
        "cache hit, client names",
        "portolan, deny by client name",
        Cost(1.05, "portolan, deny for all"),
    ),
    target(Tls, "over TLS", PORTOLAN, Cost(1.0, DNSDIST)),
    target(Tls, "over TLS", PORTOLAN, Cost(1.0, UNBOUND)),
    target(Https, "over HTTPS", PORTOLAN, Cost(1.0, DNSDIST)),
    target(Https, "over HTTPS", PORTOLAN, Cost(1.0, UNBOUND)),
    target(Latency, HALF, PORTOLAN, P50(1.2, NSD)),
    target(Latency, HALF, PORTOLAN, P50(0.5, COREDNS)),
    target(Churn, CHURN, "portolan, 100 changes/s", P99(1.5, PORTOLAN)),
    target(
        Many,
        "memory, 10,000 names",
        PORTOLAN,
        Memory(MAX_RESIDENT_MIB),
    ),
    target(
        Large,
        "memory, 100,000 names",
        PORTOLAN,
        Memory(MAX_RESIDENT_MIB),
    ),
];

/// The targets of the resource scenarios, in table order.
pub(super) const RESOURCE_TARGETS: &[ResourceTarget] = &[
    resource(
        LIST,
        BYTES_PER_NAME,
        ratio(0.33, "dnsmasq, list", BYTES_PER_NAME),
    ),
    resource(LIST, REFRESH_MIB, ratio(1.0, "dnsmasq, list", LIST_MIB)),
    resource(LIST, REFRESH_LOST, ResourceLimit::Value(0.0)),
    resource(
        HISTORY,
        MEMORY_PER_QUERY,
        ratio(0.25, "dnsmasq, log", DISK_PER_QUERY),
    ),
    resource(
        HISTORY,
        DISK_PER_QUERY,
        ratio(0.25, "dnsmasq, log", DISK_PER_QUERY),
    ),
    resource(
        HISTORY,
        SEARCH_TIME,
        ratio(1.0, "dnsmasq, log", SEARCH_TIME),
    ),
    resource(
        "portolan, zones",
        BYTES_PER_ZONE,
        ResourceLimit::Value(1024.0),
    ),
    resource(
        "portolan, zones as blocks",
        BYTES_PER_ZONE,
        ResourceLimit::Value(1024.0),
    ),
    resource(ONE_UPDATE, UPDATE_RATE, AtLeastPeer("named, 1 outstanding")),
    resource(ONE_UPDATE, UPDATE_RATE, AtLeastPeer("knot, 1 outstanding")),
    resource(
        MANY_UPDATES,
        UPDATE_RATE,
        AtLeastPeer("named, 64 outstanding"),
    ),
    resource(
        MANY_UPDATES,
        UPDATE_RATE,
        AtLeastPeer("knot, 64 outstanding"),
    ),
    resource(ONE_UPDATE, WORST_LATENCY, KEA_TIMEOUT),
    resource(MANY_UPDATES, WORST_LATENCY, KEA_TIMEOUT),
    resource(PORTOLAN, ANSWER_COST, ratio(0.1, COREDNS, ANSWER_COST)),
];

const fn target(
    scenario: QueryScenario,
    what: &'static str,
    own: &'static str,
    bar: TargetThreshold,
) -> PerformanceTarget {
    PerformanceTarget {
        scenario,
        what,
        own,
        bar,
    }
}

const fn resource(
    own: &'static str,
    quantity: &'static str,
    limit: ResourceLimit,
) -> ResourceTarget {
    ResourceTarget {
        own,
        quantity,
        limit,
    }
}

const fn ratio(times: f64, peer: &'static str, quantity: &'static str) -> ResourceLimit {
    ResourceLimit::Ratio {
        times,
        peer,
        quantity,
    }
}

/// The limit on resident memory under load, which includes the mapped program: 50 MB, in MiB.
const MAX_RESIDENT_MIB: f64 = 47.7;

/// The report names of Portolan with a block list and with a query history.
const LIST: &str = "portolan, list";
const HISTORY: &str = "portolan, querylog";

/// The report names of Portolan with one update at a time and with many.
const ONE_UPDATE: &str = "portolan, 1 outstanding";
const MANY_UPDATES: &str = "portolan, 64 outstanding";

/// The time that Kea waits for the response to an update, in milliseconds.
const KEA_TIMEOUT: ResourceLimit = ResourceLimit::Value(500.0);

/// The labels of the targets.
const MANY: &str = "local, many sources";
const PLAIN: &str = "local, bursts, without GSO";
const FEW: &str = "local, bursts";
const HIT: &str = "cache hit";
const MISS: &str = "cache miss";
const HALF: &str = "local, at half load";
const CHURN: &str = "local, 100 changes a second";
