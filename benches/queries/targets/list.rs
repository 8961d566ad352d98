//! The list of performance targets.

use super::QueryLimit::{Cost, Memory, P50, P99, Responses};
use super::ResourceLimit::{AtLeastPeer, AtMost, Ratio};
use super::{QueryTargets, ResourceLimit, ResourceTargets};
use crate::queries::part::Concurrency;
use crate::queries::part::QueryPart::{
    Alias, Blocklist, CacheHit, CacheMiss, Churn, Clients, Connections, Dns64, Few, FixedTemplate,
    Forwards, HomeMiss, HomeMix, Household, HouseholdMiss, Https, Large, Latency, LoadBalance, Log,
    Many, Nxdomain, QueryHistory, Quic, Rules, Settings, StreamMiss, Template, Tls, Wildcard, Zone,
};
use crate::queries::resources::{
    ANSWER_COST, BYTES_PER_NAME, BYTES_PER_ZONE, DISK_PER_QUERY, LIST_MIB, MEMORY_PER_QUERY,
    REFRESH_LOST, REFRESH_MIB, SEARCH_TIME, UPDATE_RATE, WORST_LATENCY,
};
use crate::servers::{
    COREDNS, DNSDIST, ECHO, KNOT, NO_METRICS, NO_SEGMENTS, NSD, PORTOLAN, UNBOUND, USUAL_COREDNS,
    UpstreamTransport,
};

/// The targets of the parts that run in rounds, in table order.
#[rustfmt::skip]
pub(super) const TARGETS: &[QueryTargets] = &[
    (Many, "local, many sources", PORTOLAN, &[
        Responses(0.92, ECHO), Responses(1.0, NSD), Responses(1.0, KNOT),
        Responses(1.0, UNBOUND), Responses(1.9, COREDNS), Responses(4.0, USUAL_COREDNS),
    ]),
    (Many, "metrics", PORTOLAN, &[Cost(1.05, NO_METRICS)]),
    (Few, "local, bursts, without GSO", NO_SEGMENTS, &[
        Responses(0.88, ECHO), Responses(1.0, NSD), Responses(2.3, COREDNS),
    ]),
    (Few, "local, bursts", PORTOLAN, &[
        Responses(2.0, ECHO), Responses(2.0, NSD), Responses(2.0, KNOT),
        Responses(6.0, COREDNS),
    ]),
    (CacheHit, "cache hit", PORTOLAN, &[
        Responses(1.0, DNSDIST), Responses(1.2, UNBOUND), Responses(3.5, COREDNS),
    ]),
    (CacheMiss, "cache miss", PORTOLAN, &[Responses(1.0, DNSDIST), Responses(2.7, COREDNS)]),
    (StreamMiss(UpstreamTransport::Tcp, Concurrency::One), "miss over TCP, one at a time", PORTOLAN, &[
        Responses(1.2, DNSDIST), Responses(1.2, UNBOUND),
    ]),
    (StreamMiss(UpstreamTransport::Tcp, Concurrency::Many), "miss over TCP, 32 at a time", PORTOLAN, &[
        Responses(1.2, DNSDIST), Responses(1.2, UNBOUND),
    ]),
    (StreamMiss(UpstreamTransport::Tls, Concurrency::One), "miss over TLS, one at a time", PORTOLAN, &[
        Responses(1.2, DNSDIST), Responses(1.2, UNBOUND),
    ]),
    (StreamMiss(UpstreamTransport::Tls, Concurrency::Many), "miss over TLS, 32 at a time", PORTOLAN, &[
        Responses(1.2, DNSDIST), Responses(1.2, UNBOUND),
    ]),
    (StreamMiss(UpstreamTransport::Https, Concurrency::One), "miss over HTTPS, one at a time", PORTOLAN, &[
        Responses(1.2, DNSDIST),
    ]),
    (StreamMiss(UpstreamTransport::Https, Concurrency::Many), "miss over HTTPS, 32 at a time", PORTOLAN, &[
        Responses(1.2, DNSDIST),
    ]),
    (Zone, "zone answer", PORTOLAN, &[Responses(1.0, KNOT), Responses(1.0, NSD)]),
    (Nxdomain, "zone NXDOMAIN", PORTOLAN, &[Responses(1.0, KNOT), Responses(1.0, NSD)]),
    (Rules, "cache hit, 3 rules", "portolan, 3 rules", &[
        Responses(0.95, PORTOLAN), Responses(1.0, UNBOUND),
    ]),
    (Rules, "cache hit, 3,000 rules", "portolan, 3,000 rules", &[
        Responses(0.95, PORTOLAN), Responses(1.0, UNBOUND),
    ]),
    (Log, "cache hit, log", "portolan, log", &[
        Responses(0.7, PORTOLAN), Responses(1.0, "dnsmasq, log"),
    ]),
    (Forwards, "cache hit, 2,000 zones", "portolan, zones", &[
        Responses(0.95, PORTOLAN), Responses(1.0, "unbound, zones"),
    ]),
    (Forwards, "cache hit, 2,000 zones as blocks", "portolan, zones as blocks", &[
        Responses(0.95, PORTOLAN), Responses(1.0, "unbound, zones"),
    ]),
    (Blocklist, "cache hit, block list", "portolan, list", &[
        Cost(1.2, PORTOLAN), Cost(1.0, "dnsmasq, list"),
    ]),
    (Blocklist, "blocked name", "portolan, list, blocked names", &[
        Cost(1.2, PORTOLAN), Cost(1.0, "dnsmasq, list, blocked names"),
    ]),
    (QueryHistory, "cache hit, querylog", "portolan, querylog", &[
        Cost(1.15, PORTOLAN), Cost(1.0, "dnsmasq, log"),
    ]),
    (Clients, "cache hit, client names", "portolan, deny by client name", &[
        Cost(1.05, "portolan, deny for all"),
    ]),
    (Household, "cache hit, full household", "portolan, household", &[
        Cost(1.15, PORTOLAN), Cost(1.0, "dnsmasq, list"), Cost(1.0, "unbound, list"),
    ]),
    (HouseholdMiss, "cache miss, full household", "portolan, household", &[Cost(1.15, PORTOLAN)]),
    (Household, "memory, full household", "portolan, household", &[Memory(MAX_RESIDENT_MIB)]),
    (Tls, "over TLS", PORTOLAN, &[Cost(1.0, DNSDIST), Cost(1.0, UNBOUND)]),
    (Https, "over HTTPS", PORTOLAN, &[Cost(1.0, DNSDIST), Cost(1.0, UNBOUND)]),
    (Quic, "over QUIC", PORTOLAN, &[Responses(1.0, KNOT)]),
    (HomeMiss, "home set-up, miss", "portolan, home", &[
        Responses(1.2, "dnsdist, home"), Responses(1.2, "unbound, home"),
    ]),
    (HomeMix, "home set-up, mix", "portolan, home", &[
        Responses(1.0, "dnsdist, home"), Responses(1.0, "unbound, home"),
    ]),
    (Connections, "a connection for each query", PORTOLAN, &[
        Responses(1.0, KNOT), Responses(1.0, NSD), Responses(1.0, UNBOUND),
    ]),
    (Alias, "custom alias", PORTOLAN, &[Responses(1.0, KNOT)]),
    (Wildcard, "custom wildcard", PORTOLAN, &[Responses(1.0, KNOT)]),
    (LoadBalance, "loadbalance", PORTOLAN, &[Responses(1.0, KNOT)]),
    (Dns64, "dns64", "portolan, dns64", &[Responses(1.0, "unbound, dns64")]),
    (Template, "template", "portolan, template", &[Responses(1.0, "dnsdist, template")]),
    (FixedTemplate, "template with one address", "portolan, template", &[Responses(1.0, "dnsdist, template")]),
    (Settings, "upstream from the settings", "portolan, settings", &[Cost(1.02, PORTOLAN)]),
    (Latency, "local, at half load", PORTOLAN, &[P50(1.2, NSD), P50(0.5, COREDNS)]),
    (Churn, "local, 100 changes a second", "portolan, 100 changes/s", &[P99(1.5, PORTOLAN)]),
    (Many, "memory, 10,000 names", PORTOLAN, &[Memory(MAX_RESIDENT_MIB)]),
    (Large, "memory, 100,000 names", PORTOLAN, &[Memory(MAX_RESIDENT_MIB)]),
];

/// The targets of the resource parts, in table order.
#[rustfmt::skip]
pub(super) const RESOURCE_TARGETS: &[ResourceTargets] = &[
    (LIST, BYTES_PER_NAME, &[Ratio(0.33, "dnsmasq, list", BYTES_PER_NAME)]),
    (LIST, REFRESH_MIB, &[Ratio(1.0, "dnsmasq, list", LIST_MIB)]),
    (LIST, REFRESH_LOST, &[AtMost(0.0)]),
    (HISTORY, MEMORY_PER_QUERY, &[Ratio(0.25, "dnsmasq, log", DISK_PER_QUERY)]),
    (HISTORY, DISK_PER_QUERY, &[Ratio(0.25, "dnsmasq, log", DISK_PER_QUERY)]),
    (HISTORY, SEARCH_TIME, &[Ratio(1.0, "dnsmasq, log", SEARCH_TIME)]),
    ("portolan, zones", BYTES_PER_ZONE, &[AtMost(1024.0)]),
    ("portolan, zones as blocks", BYTES_PER_ZONE, &[AtMost(1024.0)]),
    (ONE_UPDATE, UPDATE_RATE, &[
        AtLeastPeer("named, 1 outstanding"), AtLeastPeer("knot, 1 outstanding"),
    ]),
    (MANY_UPDATES, UPDATE_RATE, &[
        AtLeastPeer("named, 64 outstanding"), AtLeastPeer("knot, 64 outstanding"),
    ]),
    (ONE_UPDATE, WORST_LATENCY, &[KEA_TIMEOUT]),
    (MANY_UPDATES, WORST_LATENCY, &[KEA_TIMEOUT]),
    (PORTOLAN, ANSWER_COST, &[Ratio(0.1, COREDNS, ANSWER_COST)]),
];

/// The limit on resident memory under load, which includes the mapped program: 50 MB, in MiB.
const MAX_RESIDENT_MIB: f64 = 47.7;

/// The report names of Portolan with a block list and with a query history.
const LIST: &str = "portolan, list";
const HISTORY: &str = "portolan, querylog";

/// The report names of Portolan with one update at a time and with many.
const ONE_UPDATE: &str = "portolan, 1 outstanding";
const MANY_UPDATES: &str = "portolan, 64 outstanding";

/// The time that Kea waits for the response to an update, in milliseconds.
const KEA_TIMEOUT: ResourceLimit = AtMost(500.0);
