use std::time::Duration;

use portolan_corefile::source::{LocalDataKind, SourceTraits};
use portolan_docker::Linger;
use portolan_table::HoldReason;

use super::*;
use crate::explain::facts::{
    CacheEntryFacts, ForwardingFacts, LocalNameFacts, MissingNameFacts, Precedence, UpstreamFacts,
    YieldedGeneratedName,
};

const NAME: &str = "app.example.org";

/// Returns the facts of a name that is not local and is forwarded.
fn facts() -> QueryFacts {
    QueryFacts {
        name: NAME.to_owned(),
        qname: NAME.to_owned(),
        rtype: Rtype::A,
        result: ClientQueryOutcome::Upstreams,
        forwarding: ForwardingFacts {
            client: "192.0.2.50".to_owned(),
            ..ForwardingFacts::default()
        },
        routing: RoutingFacts {
            block: Some(config_ref("example.org", Some("Corefile:20"))),
            ..RoutingFacts::default()
        },
        zone: None,
        local: LocalNameFacts::default(),
        missing: MissingNameFacts::default(),
    }
}

fn config_ref(name: &str, written: Option<&str>) -> ConfigDirectiveRef {
    ConfigDirectiveRef {
        name: name.to_owned(),
        written: written.map(str::to_owned),
    }
}

/// Returns `docker-cluster`, or a directive that is not a source of names.
fn decider(name: &str) -> DecidingDirective {
    DecidingDirective {
        directive: config_ref(name, Some("Corefile:5")),
        kind: match name {
            "docker-cluster" => DirectiveKind::Source(LocalDataKind::Table(&SourceTraits::USUAL)),
            _ => DirectiveKind::from_name(name),
        },
    }
}

/// Returns a container on this host, or on the host `attic`.
fn container(name: &str, here: bool) -> RecordProvenance {
    RecordProvenance {
        kind: "container".to_owned(),
        name: Some(name.to_owned()),
        host: if here { "nas" } else { "attic" }.to_owned(),
        here,
        ..RecordProvenance::default()
    }
}

/// Returns a line of the hosts file as an owner.
fn line(number: usize) -> RecordProvenance {
    RecordProvenance {
        kind: "hosts".to_owned(),
        file: Some("/etc/hosts.d/hosts".to_owned()),
        line: Some(number),
        host: "nas".to_owned(),
        here: true,
        ..RecordProvenance::default()
    }
}

/// Returns a site of Caddy on another host.
fn site(host: &str) -> RecordProvenance {
    RecordProvenance {
        kind: "caddy-site".to_owned(),
        file: Some("Caddyfile".to_owned()),
        line: Some(3),
        host: host.to_owned(),
        ..RecordProvenance::default()
    }
}

fn other_block(zone: &str, written: Option<&str>) -> UnservedNameReason {
    UnservedNameReason::OtherBlock {
        block: config_ref(zone, written),
        directive: "docker-cluster",
    }
}

fn response(code: Rcode, values: &[&str]) -> ClientQueryOutcome {
    ClientQueryOutcome::Response {
        code,
        values: values.iter().map(|&value| value.to_owned()).collect(),
    }
}

/// Returns the facts of a local name with these values and owners.
fn known(values: &[&str], owners: Vec<RecordProvenance>) -> QueryFacts {
    QueryFacts {
        result: response(Rcode::NOERROR, values),
        local: LocalNameFacts {
            known: LocalRecordPresence::Records,
            owners,
            ..LocalNameFacts::default()
        },
        routing: RoutingFacts {
            decider: Some(decider("docker-cluster")),
            ..facts().routing
        },
        ..facts()
    }
}

/// Asserts the cause and the wording of a diagnosis: title, text, and the remedy after an arrow.
/// `@` in `expected` stands for the name.
fn check(facts: &QueryFacts, cause: &str, expected: &str) {
    let (found, _) = diagnose(facts);
    let remedy = found
        .remedy
        .map_or_else(String::new, |remedy| format!(" -> {remedy}"));
    let sentences = format!("{} {}", found.title, found.text);
    let actual = format!("{}{remedy}", sentences.trim_end());
    let word = found.cause.to_string();
    assert_eq!((&*word, actual), (cause, expected.replace('@', NAME)));
}

#[test]
fn local_answers_name_their_sources() {
    let web = || container("web", true);
    let router = RecordProvenance {
        kind: "traefik".to_owned(),
        file: Some("/etc/traefik/nas.yml".to_owned()),
        router: Some("nas".to_owned()),
        here: true,
        ..RecordProvenance::default()
    };
    let both = vec![web(), container("app", false)];
    for (facts, cause, expected) in [
        (
            known(&["192.0.2.10"], vec![web()]),
            "known",
            "@ is 192.0.2.10. The answer comes from container web on this host.",
        ),
        (
            known(&["192.0.2.10", "192.0.2.11"], both),
            "known",
            "@ is 192.0.2.10 and 192.0.2.11. The answer comes from container web on this host and \
             container app on attic.",
        ),
        (
            known(&["192.0.2.99"], vec![line(3)]),
            "known",
            "@ is 192.0.2.99. The answer comes from line 3 of /etc/hosts.d/hosts.",
        ),
        (
            known(&["192.0.2.10"], vec![router]),
            "known",
            "@ is 192.0.2.10. The answer comes from router nas in nas.yml.",
        ),
        (
            QueryFacts {
                local: LocalNameFacts {
                    linger: Some(Linger::Stopped(Duration::from_secs(3))),
                    ..known(&["192.0.2.10"], vec![web()]).local
                },
                ..known(&["192.0.2.10"], vec![web()])
            },
            "lingers",
            "@ is 192.0.2.10 for another 3 s. Container web on this host has stopped.",
        ),
        (
            QueryFacts {
                local: LocalNameFacts {
                    linger: Some(Linger::Restarting),
                    ..known(&["192.0.2.10"], vec![web()]).local
                },
                ..known(&["192.0.2.10"], vec![web()])
            },
            "lingers",
            "@ is 192.0.2.10. Container web on this host is restarting, and keeps its names meanwhile.",
        ),
        (
            QueryFacts {
                local: LocalNameFacts {
                    shadowed: Some((web(), Precedence::Directive("hosts"))),
                    ..known(&["192.0.2.99"], vec![line(3)]).local
                },
                ..known(&["192.0.2.99"], vec![line(3)])
            },
            "covered",
            "@ is 192.0.2.99. The answer comes from line 3 of /etc/hosts.d/hosts. Container web \
             on this host is shadowed by hosts, which runs first. -> Remove the line if the \
             container should answer.",
        ),
        (
            QueryFacts {
                local: LocalNameFacts {
                    wildcard: Some("*.example.org".to_owned()),
                    ..known(&["192.0.2.10"], vec![container("proxy", true)]).local
                },
                ..known(&["192.0.2.10"], vec![container("proxy", true)])
            },
            "wildcard",
            "@ is 192.0.2.10. The answer comes from container proxy on this host, through the \
             wildcard *.example.org.",
        ),
    ] {
        check(&facts, cause, expected);
    }
}

#[test]
fn a_generated_name_yields_to_a_site_without_any_advice() {
    let mut facts = known(&["192.0.2.11"], vec![site("attic")]);
    facts.local.generated = Some(YieldedGeneratedName {
        owner: container("app", true),
        other_name: Some("app.nas.example.org".to_owned()),
    });
    let expected = "@ is 192.0.2.11. The answer comes from the Caddy site at Caddyfile:3 on attic. It \
                    takes precedence over the name that is generated for container app on this \
                    host, which still has the name app.nas.example.org.";
    check(&facts, "covered", expected);
}

#[test]
fn a_source_that_loses_to_another_member_is_not_blamed_on_a_directive() {
    let mut facts = known(&["192.0.2.11"], vec![site("attic")]);
    facts.local.shadowed = Some((site("shed"), Precedence::Member("attic".to_owned())));
    let expected = "@ is 192.0.2.11. The answer comes from the Caddy site at Caddyfile:3 on attic. The \
                    Caddy site at Caddyfile:3 on shed has the name too, but ranks lower. -> Remove \
                    the name on attic if the site should answer.";
    check(&facts, "covered", expected);
}

#[test]
fn the_advice_for_a_site_that_loses_to_a_label_names_the_container() {
    let mut facts = known(&["192.0.2.10"], vec![container("web", true)]);
    facts.local.shadowed = Some((site("attic"), Precedence::Directive("docker-cluster")));
    let (found, _) = diagnose(&facts);
    assert_eq!(
        found.remedy.as_deref(),
        Some("Remove the name from container web on this host if the site should answer.")
    );
}

#[test]
fn a_site_without_tls_yields_without_any_advice() {
    let mut facts = known(&["192.0.2.11"], vec![site("attic")]);
    facts.local.without_tls = vec![site("shed")];
    let expected = "@ is 192.0.2.11. The answer comes from the Caddy site at Caddyfile:3 on attic. The \
                    Caddy site at Caddyfile:3 on shed has no TLS, so it yields to the site that has.";
    check(&facts, "known", expected);
}

#[test]
fn a_site_on_a_stopped_member_gets_no_advice_about_docker() {
    let mut facts = known(&["192.0.2.11"], vec![site("attic")]);
    facts.local.hold = Some((HoldReason::MemberDown, site("attic")));
    let (found, _) = diagnose(&facts);
    assert!(!found.text.contains("container"), "{}", found.text);
    assert_eq!(
        found.remedy.as_deref(),
        Some("Check that Portolan is running on attic.")
    );
}

#[test]
fn aliases_and_other_types_are_explained() {
    let web = || container("web", true);
    let aliases = |names: &[&str]| names.iter().map(|&name| name.to_owned()).collect();
    for (facts, cause, expected) in [
        (
            QueryFacts {
                result: response(Rcode::SERVFAIL, &[]),
                local: LocalNameFacts {
                    known: LocalRecordPresence::Loop,
                    aliases: aliases(&["b.example.org", NAME, "b.example.org"]),
                    ..known(&[], vec![web()]).local
                },
                ..known(&[], vec![web()])
            },
            "alias_loop",
            "@ is an alias that leads back to itself. The CNAME chain is @, b.example.org. \
             Clients get SERVFAIL. -> Change portolan.target of container web.",
        ),
        (
            QueryFacts {
                result: ClientQueryOutcome::Upstreams,
                local: LocalNameFacts {
                    aliases: aliases(&["cdn.example.net"]),
                    ..known(&[], vec![web()]).local
                },
                ..known(&[], vec![web()])
            },
            "alias",
            "@ is an alias of cdn.example.net. The answer comes from container web on this host. \
             The query is forwarded upstream.",
        ),
        (
            QueryFacts {
                rtype: Rtype::AAAA,
                local: LocalNameFacts {
                    known: LocalRecordPresence::OtherTypes(vec!["A".to_owned()]),
                    ..known(&[], vec![web()]).local
                },
                ..known(&[], vec![web()])
            },
            "other_type",
            "@ has no AAAA record. The name has only A records, so the answer is empty.",
        ),
    ] {
        check(&facts, cause, expected);
    }
}

#[test]
fn near_misses_are_explained() {
    let web = || container("web", true);
    let text = |text: &str| text.to_owned();
    for (owner, why, cause, expected) in [
        (
            web(),
            UnservedNameReason::Stopped,
            "stopped",
            "Container web has this name, but is stopped. % -> Run docker start web",
        ),
        (
            web(),
            UnservedNameReason::Unhealthy,
            "unhealthy",
            "Container web has this name, but is not healthy. % -> Run docker inspect web to see \
             why.",
        ),
        (
            web(),
            UnservedNameReason::WrongLabel {
                label: text("joyride.hostname"),
                right: text("joyride.host.name"),
            },
            "wrong_label",
            "Container web has this name in joyride.hostname, a label that is not read. % -> Add \
             the label joyride.host.name=@.",
        ),
        (
            web(),
            UnservedNameReason::BadName {
                text: format!("http://{NAME}/"),
            },
            "bad_name",
            "Container web has \"http://@/\" in its label, which is not a valid DNS name. % -> \
             Change the label to @.",
        ),
        (
            web(),
            UnservedNameReason::RuleNotRead {
                written: text("Corefile:5"),
            },
            "rule_not_read",
            "Container web has this name in a Traefik rule, but Traefik labels are not read. % -> \
             Add traefik to the variable NAMES_OF. If that is not set, you can instead \
             add \"names_of traefik\" to docker-cluster (Corefile:5).",
        ),
        (
            line(4),
            UnservedNameReason::BadLine {
                error: text("does not begin with an IP address"),
            },
            "bad_line",
            "Line 4 of /etc/hosts.d/hosts has this name, but does not begin with an IP address. % \
             -> Fix that line.",
        ),
        (
            web(),
            UnservedNameReason::NoAddress,
            "no_address",
            "Container web has this name, but the address of its host is unknown. % -> Set \
             host_ip to that address. If it is this host, HOSTIP does the same.",
        ),
        (
            web(),
            other_block(".", Some("Corefile:1")),
            "other_block",
            "Container web has this name in the server block \".\" (Corefile:1), but the query \
             goes to example.org (Corefile:20). % -> Add docker-cluster to example.org.",
        ),
    ] {
        for (result, effect) in [
            (
                ClientQueryOutcome::Upstreams,
                "The query is forwarded upstream.",
            ),
            (response(Rcode::NXDOMAIN, &[]), "Clients get NXDOMAIN."),
            (ClientQueryOutcome::NoResponse, "Clients get no answer."),
        ] {
            let near_miss = UnservedNameSource {
                owner: owner.clone(),
                why: why.clone(),
            };
            let facts = QueryFacts {
                result,
                missing: MissingNameFacts {
                    near_misses: vec![near_miss],
                    ..MissingNameFacts::default()
                },
                ..facts()
            };
            let expected = format!("@ is not a local name. {}", expected.replace('%', effect));
            check(&facts, cause, &expected);
        }
    }
}

#[test]
fn the_root_block_is_named_in_a_remedy() {
    let facts = QueryFacts {
        routing: RoutingFacts {
            block: Some(config_ref(".", None)),
            ..facts().routing
        },
        missing: MissingNameFacts {
            near_misses: vec![UnservedNameSource {
                owner: container("web", true),
                why: other_block("lan", None),
            }],
            ..MissingNameFacts::default()
        },
        ..facts()
    };
    let expected = "@ is not a local name. Container web has this name in the server block \"lan\", but the \
     query goes to \".\". The query is forwarded upstream. -> Add docker-cluster to \".\".";
    check(&facts, "other_block", expected);
}

#[test]
fn former_owners_unreachable_sources_and_typos_are_explained() {
    let gone = |owner, is_member_unreachable| QueryFacts {
        missing: MissingNameFacts {
            former_owner: Some(FormerNameSource {
                owner,
                ago: Some(Duration::from_mins(5)),
                is_member_unreachable,
            }),
            ..MissingNameFacts::default()
        },
        ..facts()
    };
    for (facts, cause, expected) in [
        (
            gone(container("app", false), true),
            "member_away",
            "@ is not a local name. Container app on attic had this name until 5 min ago, and \
             attic is unreachable. The query is forwarded upstream. -> Check that Portolan is \
             running on attic.",
        ),
        (
            gone(container("web", true), false),
            "removed",
            "@ is not a local name. Container web on this host had this name until 5 min ago. The \
             query is forwarded upstream.",
        ),
        (
            QueryFacts {
                missing: MissingNameFacts {
                    docker_unreachable_for: Some(Duration::from_mins(5)),
                    ..MissingNameFacts::default()
                },
                ..facts()
            },
            "docker_away",
            "@ is not a local name. Docker has been unreachable for 5 min, so new containers are \
             not seen. The query is forwarded upstream.",
        ),
        (
            QueryFacts {
                missing: MissingNameFacts {
                    similar: vec![("api.example.org".to_owned(), true)],
                    ..MissingNameFacts::default()
                },
                ..facts()
            },
            "misspelled",
            "@ is not a local name. Did you mean api.example.org? The query is forwarded \
             upstream.",
        ),
    ] {
        check(&facts, cause, expected);
    }
}

#[test]
fn the_handling_of_unknown_names_is_explained() {
    let decided = |name: &str, result| QueryFacts {
        result,
        routing: RoutingFacts {
            decider: Some(decider(name)),
            ..facts().routing
        },
        ..facts()
    };
    for (facts, cause, expected) in [
        (
            QueryFacts {
                result: response(Rcode::REFUSED, &[]),
                routing: RoutingFacts {
                    block: None,
                    ..facts().routing
                },
                ..facts()
            },
            "no_block",
            "No server block matches @. Clients get REFUSED. -> Add a server block for the zone \
             of this name, or for \".\".",
        ),
        (
            QueryFacts {
                rtype: Rtype::AXFR,
                result: response(Rcode::REFUSED, &[]),
                ..facts()
            },
            "transfer",
            "@ is not transferred. Clients get REFUSED.",
        ),
        (
            decided("whoami", response(Rcode::NOERROR, &[])),
            "whoami",
            "@ resolves to the client's own address. whoami (Corefile:5) answers queries for all \
             unknown names.",
        ),
        (
            QueryFacts {
                result: response(Rcode::SERVFAIL, &[]),
                ..facts()
            },
            "nowhere",
            "The lookup of @ fails. It is not a local name, and no upstream is configured for it. \
             Clients get SERVFAIL. -> Add forward to the server block, or remove fallthrough.",
        ),
        (
            decided("docker-cluster", ClientQueryOutcome::NoResponse),
            "dropped",
            "@ gets no answer. It is not a local name, and docker-cluster (Corefile:5) has no \
             fallthrough for this name. -> Add fallthrough to docker-cluster (Corefile:5) to \
             resolve unknown names upstream.",
        ),
        (
            decided("docker-cluster", response(Rcode::NXDOMAIN, &[])),
            "unknown",
            "@ is not a local name. docker-cluster (Corefile:5) has no fallthrough for this name. \
             Clients get NXDOMAIN. -> Add fallthrough to docker-cluster (Corefile:5) to resolve \
             unknown names upstream.",
        ),
        (
            QueryFacts {
                forwarding: ForwardingFacts {
                    client: "203.0.113.7".to_owned(),
                    allow_line: Some("allow_from local 203.0.113.7/32".to_owned()),
                    forward: Some("Corefile:13".to_owned()),
                    ..ForwardingFacts::default()
                },
                ..decided("forward", response(Rcode::REFUSED, &[]))
            },
            "client_refused",
            "@ is not a local name. Queries from 203.0.113.7 are not forwarded, so it gets \
             REFUSED. -> Add \"allow_from local 203.0.113.7/32\" to forward (Corefile:13).",
        ),
        (
            QueryFacts {
                name: "printer.local".to_owned(),
                result: response(Rcode::NXDOMAIN, &[]),
                forwarding: ForwardingFacts {
                    is_special: true,
                    ..facts().forwarding
                },
                ..facts()
            },
            "special",
            "No container or record has the name printer.local. It is not forwarded to public \
             upstreams (RFC 6762). Clients get NXDOMAIN.",
        ),
    ] {
        check(&facts, cause, expected);
    }
}

#[test]
fn cached_and_forwarded_answers_are_explained() {
    let cached = |result, remaining| QueryFacts {
        result,
        forwarding: ForwardingFacts {
            cached: Some(CacheEntryFacts {
                remaining: Some(remaining),
                is_failure: false,
            }),
            ..facts().forwarding
        },
        ..facts()
    };
    let upstreams = |failures: [Option<&str>; 2]| QueryFacts {
        forwarding: ForwardingFacts {
            upstreams: [("127.0.0.2:53", failures[0]), ("127.0.0.3:53", failures[1])]
                .map(|(address, failure)| UpstreamFacts {
                    address: address.to_owned(),
                    failure: failure.map(str::to_owned),
                    failure_code: None,
                    is_backup: false,
                })
                .into(),
            ..facts().forwarding
        },
        ..facts()
    };
    for (facts, cause, expected) in [
        (
            cached(response(Rcode::NOERROR, &["203.0.113.5"]), 212),
            "cached",
            "@ is 203.0.113.5. The answer came from an upstream and is cached for another 212 s. \
             -> If the answer is out of date, run portolan flush @",
        ),
        (
            cached(response(Rcode::NXDOMAIN, &[]), 25),
            "denied",
            "@ does not exist. The answer came from an upstream and is cached for another 25 s. \
             -> If the answer is out of date, run portolan flush @",
        ),
        (
            upstreams([Some("refuses"), Some("times out")]),
            "no_upstream",
            "The lookup of @ fails. 127.0.0.2:53 refuses and 127.0.0.3:53 times out, so clients \
             get SERVFAIL. -> Check that this host can reach the upstreams.",
        ),
        (
            upstreams([None, Some("times out")]),
            "forwarded",
            "@ is looked up upstream. The query is sent to 127.0.0.2:53 first, then to \
             127.0.0.3:53.",
        ),
    ] {
        check(&facts, cause, expected);
    }
}
