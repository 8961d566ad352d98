use std::time::Duration;

use super::*;
use crate::Kept;
use crate::Upstream;

/// The name that is asked about.
const NAME: &str = "app.example.org";

/// What is known of a name that nobody has, and that upstreams are asked for.
fn facts() -> Facts {
    Facts {
        name: NAME.to_owned(),
        rtype: "A".to_owned(),
        client: "192.0.2.50".to_owned(),
        block: Some(told("example.org", Some("Corefile:20"))),
        heard: Heard::Upstreams,
        ..Facts::default()
    }
}

/// A part of the configuration.
fn told(name: &str, written: Option<&str>) -> Told {
    Told {
        name: name.to_owned(),
        written: written.map(str::to_owned),
    }
}

/// A container on this host, or on attic.
fn container(name: &str, here: bool) -> Owner {
    Owner {
        kind: "container".to_owned(),
        name: Some(name.to_owned()),
        host: if here { "nas" } else { "attic" }.to_owned(),
        here,
        ..Owner::default()
    }
}

/// A line of the hosts file.
fn line(number: usize) -> Owner {
    Owner {
        kind: "hosts".to_owned(),
        file: Some("/etc/hosts.d/hosts".to_owned()),
        line: Some(number),
        host: "nas".to_owned(),
        here: true,
        ..Owner::default()
    }
}

/// A response.
fn response(code: &str, values: &[&str]) -> Heard {
    Heard::Response {
        code: code.to_owned(),
        values: values.iter().map(|&value| value.to_owned()).collect(),
    }
}

/// A name that is known here.
fn known(values: &[&str], owners: Vec<Owner>) -> Facts {
    Facts {
        heard: response("NOERROR", values),
        known: Known::Records,
        decider: Some(told("docker-cluster", Some("Corefile:5"))),
        owners,
        ..facts()
    }
}

/// Checks a cause and what is told: title, text, and the remedy behind an arrow. `@` stands
/// for the name.
fn check(facts: &Facts, cause: &str, expected: &str) {
    let (found, _) = judge(facts);
    let remedy = found
        .remedy
        .map_or_else(String::new, |remedy| format!(" -> {remedy}"));
    let sentences = format!("{} {}", found.title, found.text);
    let told = format!("{}{remedy}", sentences.trim_end());
    assert_eq!((found.cause, told), (cause, expected.replace('@', NAME)));
}

#[test]
fn names_that_are_known_say_who_says_so() {
    let web = || container("web", true);
    let router = Owner {
        kind: "traefik".to_owned(),
        file: Some("/etc/traefik/nas.yml".to_owned()),
        router: Some("nas".to_owned()),
        ..Owner::default()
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
            Facts {
                lingers: Some(Duration::from_secs(3)),
                ..known(&["192.0.2.10"], vec![web()])
            },
            "lingers",
            "@ is 192.0.2.10 for another 3 s. Container web on this host has stopped.",
        ),
        (
            Facts {
                covered: Some((web(), "hosts".to_owned())),
                ..known(&["192.0.2.99"], vec![line(3)])
            },
            "covered",
            "@ is 192.0.2.99. The answer comes from line 3 of /etc/hosts.d/hosts. Container web \
             on this host is shadowed by hosts, which runs first. -> Remove the line if the \
             container should answer.",
        ),
        (
            Facts {
                wildcard: Some("*.example.org".to_owned()),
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
fn aliases_and_other_types_are_told() {
    let web = || container("web", true);
    let aliases = |names: &[&str]| names.iter().map(|&name| name.to_owned()).collect();
    for (facts, cause, expected) in [
        (
            Facts {
                heard: response("SERVFAIL", &[]),
                known: Known::Loop,
                aliases: aliases(&["b.example.org", NAME, "b.example.org"]),
                ..known(&[], vec![web()])
            },
            "alias_loop",
            "@ is an alias that leads back to itself. The CNAME chain is @, b.example.org. \
             Clients get SERVFAIL. -> Change portolan.target of container web.",
        ),
        (
            Facts {
                heard: Heard::Upstreams,
                aliases: aliases(&["cdn.example.net"]),
                ..known(&[], vec![web()])
            },
            "alias",
            "@ is an alias of cdn.example.net. The answer comes from container web on this host. \
             The query is forwarded upstream.",
        ),
        (
            Facts {
                rtype: "AAAA".to_owned(),
                known: Known::OtherTypes(vec!["A".to_owned()]),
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
fn who_almost_has_a_name_is_told() {
    let web = || container("web", true);
    let text = |text: &str| text.to_owned();
    for (owner, why, cause, expected) in [
        (
            web(),
            Suspicion::Stopped,
            "stopped",
            "Container web has this name, but is stopped. % -> Run docker start web",
        ),
        (
            web(),
            Suspicion::Unhealthy,
            "unhealthy",
            "Container web has this name, but is not healthy. % -> Run docker inspect web to see \
             why.",
        ),
        (
            web(),
            Suspicion::WrongLabel {
                label: text("joyride.hostname"),
                right: text("joyride.host.name"),
            },
            "wrong_label",
            "Container web has this name in joyride.hostname, a label that is not read. % -> Add \
             the label joyride.host.name=@.",
        ),
        (
            web(),
            Suspicion::BadName {
                text: format!("http://{NAME}/"),
            },
            "bad_name",
            "Container web has \"http://@/\" in its label, which is not a valid DNS name. % -> \
             Change the label to @.",
        ),
        (
            web(),
            Suspicion::RuleNotRead {
                written: text("Corefile:5"),
            },
            "rule_not_read",
            "Container web has this name in a Traefik rule, but Traefik labels are not read. % -> \
             Add traefik_labels to docker-cluster (Corefile:5).",
        ),
        (
            line(4),
            Suspicion::BadLine {
                fault: text("does not begin with an IP address"),
            },
            "bad_line",
            "Line 4 of /etc/hosts.d/hosts has this name, but does not begin with an IP address. % \
             -> Fix that line.",
        ),
        (
            web(),
            Suspicion::NoAddress,
            "no_address",
            "Container web has this name, but the address of this host is unknown. % -> Set \
             HOSTIP to the address of this host.",
        ),
        (
            web(),
            Suspicion::OtherBlock(told(".", Some("Corefile:1"))),
            "other_block",
            "Container web has this name in the server block \".\" (Corefile:1), but the query \
             goes to example.org (Corefile:20). % -> Add docker-cluster to example.org.",
        ),
    ] {
        for (heard, effect) in [
            (Heard::Upstreams, "The query is forwarded upstream."),
            (response("NXDOMAIN", &[]), "Clients get NXDOMAIN."),
            (Heard::Nothing, "Clients get no answer."),
        ] {
            let suspect = Suspect {
                owner: owner.clone(),
                why: why.clone(),
            };
            let facts = Facts {
                heard,
                suspects: vec![suspect],
                ..facts()
            };
            let expected = format!("@ is not a local name. {}", expected.replace('%', effect));
            check(&facts, cause, &expected);
        }
    }
}

#[test]
fn the_root_block_is_named_in_a_remedy() {
    let facts = Facts {
        block: Some(told(".", None)),
        suspects: vec![Suspect {
            owner: container("web", true),
            why: Suspicion::OtherBlock(told("lan", None)),
        }],
        ..facts()
    };
    let expected = "@ is not a local name. Container web has this name in the server block \"lan\", but the \
     query goes to \".\". The query is forwarded upstream. -> Add docker-cluster to \".\".";
    check(&facts, "other_block", expected);
}

#[test]
fn who_had_a_name_is_told_and_who_may_have_one() {
    let gone = |owner, is_member_away| Facts {
        gone: Some(Gone {
            owner,
            ago: Duration::from_mins(5),
            is_member_away,
        }),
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
            Facts {
                docker_away: Some(Duration::from_mins(5)),
                ..facts()
            },
            "docker_away",
            "@ is not a local name. Docker has been unreachable for 5 min, so new containers are \
             not seen. The query is forwarded upstream.",
        ),
        (
            Facts {
                close: vec![("api.example.org".to_owned(), true)],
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
fn what_becomes_of_an_unknown_name_is_told() {
    let decided = |name: &str, heard| Facts {
        heard,
        decider: Some(told(name, Some("Corefile:5"))),
        ..facts()
    };
    for (facts, cause, expected) in [
        (
            Facts {
                block: None,
                heard: response("REFUSED", &[]),
                ..facts()
            },
            "no_block",
            "No server block matches @. Clients get REFUSED. -> Add a server block for the zone \
             of this name, or for \".\".",
        ),
        (
            Facts {
                rtype: "AXFR".to_owned(),
                heard: response("REFUSED", &[]),
                ..facts()
            },
            "transfer",
            "@ is not transferred. Clients get REFUSED.",
        ),
        (
            decided("whoami", response("NOERROR", &[])),
            "whoami",
            "@ resolves to the client's own address. whoami (Corefile:5) answers queries for all \
             unknown names.",
        ),
        (
            Facts {
                heard: response("SERVFAIL", &[]),
                ..facts()
            },
            "nowhere",
            "The lookup of @ fails. It is not a local name, and no upstream is configured for it. \
             Clients get SERVFAIL. -> Add forward to the server block, or remove fallthrough.",
        ),
        (
            decided("docker-cluster", Heard::Nothing),
            "dropped",
            "@ gets no answer. It is not a local name, and docker-cluster (Corefile:5) has no \
             fallthrough for this name. -> Add fallthrough to docker-cluster (Corefile:5) to \
             resolve unknown names upstream.",
        ),
        (
            decided("docker-cluster", response("NXDOMAIN", &[])),
            "unknown",
            "@ is not a local name. docker-cluster (Corefile:5) has no fallthrough for this name. \
             Clients get NXDOMAIN. -> Add fallthrough to docker-cluster (Corefile:5) to resolve \
             unknown names upstream.",
        ),
        (
            Facts {
                client: "203.0.113.7".to_owned(),
                is_refused: true,
                forward: Some("Corefile:13".to_owned()),
                ..decided("forward", response("REFUSED", &[]))
            },
            "client_refused",
            "@ is not a local name. Queries from 203.0.113.7 are not forwarded, so it gets \
             REFUSED. -> Add the client's network to allow_from of forward (Corefile:13).",
        ),
        (
            Facts {
                name: "printer.local".to_owned(),
                is_special: true,
                heard: response("NXDOMAIN", &[]),
                ..facts()
            },
            "special",
            "printer.local is reserved for local networks. It is not forwarded to public \
             upstreams (RFC 6762). Clients get NXDOMAIN.",
        ),
    ] {
        check(&facts, cause, expected);
    }
}

#[test]
fn what_upstreams_have_said_and_who_is_asked_is_told() {
    let kept = |heard, remaining| Facts {
        heard,
        kept: Some(Kept {
            remaining: Some(remaining),
            is_failure: false,
        }),
        ..facts()
    };
    let upstreams = |failures: [Option<&str>; 2]| Facts {
        upstreams: [("127.0.0.2:53", failures[0]), ("127.0.0.3:53", failures[1])]
            .map(|(address, failure)| Upstream {
                address: address.to_owned(),
                failure: failure.map(str::to_owned),
            })
            .into(),
        ..facts()
    };
    for (facts, cause, expected) in [
        (
            kept(response("NOERROR", &["203.0.113.5"]), 212),
            "cached",
            "@ is 203.0.113.5. The answer came from an upstream and is cached for another 212 s. \
             -> If the answer is out of date, run portolan flush @",
        ),
        (
            kept(response("NXDOMAIN", &[]), 25),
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
