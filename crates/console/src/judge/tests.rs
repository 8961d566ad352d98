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
            "@ is 192.0.2.10. Container web on this host says so.",
        ),
        (
            known(&["192.0.2.10", "192.0.2.11"], both),
            "known",
            "@ is 192.0.2.10 and 192.0.2.11. Container web on this host and container app on \
             attic say so.",
        ),
        (
            known(&["192.0.2.99"], vec![line(3)]),
            "known",
            "@ is 192.0.2.99. Line 3 of /etc/hosts.d/hosts says so.",
        ),
        (
            known(&["192.0.2.10"], vec![router]),
            "known",
            "@ is 192.0.2.10. Router nas in nas.yml says so.",
        ),
        (
            Facts {
                lingers: Some(Duration::from_secs(3)),
                ..known(&["192.0.2.10"], vec![web()])
            },
            "lingers",
            "@ is 192.0.2.10 for 3 s more. Container web on this host has stopped.",
        ),
        (
            Facts {
                covered: Some((web(), "hosts".to_owned())),
                ..known(&["192.0.2.99"], vec![line(3)])
            },
            "covered",
            "@ is 192.0.2.99. Line 3 of /etc/hosts.d/hosts says so. Container web on this host is \
             not heard, because hosts comes first. -> Remove the line if the container is meant.",
        ),
        (
            Facts {
                wildcard: Some("*.example.org".to_owned()),
                ..known(&["192.0.2.10"], vec![container("proxy", true)])
            },
            "wildcard",
            "@ is 192.0.2.10. Container proxy on this host says so, by the wildcard *.example.org.",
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
            "@ is an alias that leads back to itself. The way is @, b.example.org. Clients get \
             SERVFAIL. -> Change portolan.target of container web.",
        ),
        (
            Facts {
                heard: Heard::Upstreams,
                aliases: aliases(&["cdn.example.net"]),
                ..known(&[], vec![web()])
            },
            "alias",
            "@ is an alias of cdn.example.net. Container web on this host says so. Upstreams are \
             asked.",
        ),
        (
            Facts {
                rtype: "AAAA".to_owned(),
                known: Known::OtherTypes(vec!["A".to_owned()]),
                ..known(&[], vec![web()])
            },
            "other_type",
            "@ has no AAAA record. It has A, so an empty answer is right.",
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
            "Container web has it, and is stopped. % -> docker start web",
        ),
        (
            web(),
            Suspicion::Unhealthy,
            "unhealthy",
            "Container web has it, and is not healthy. % -> docker inspect web tells why.",
        ),
        (
            web(),
            Suspicion::WrongLabel {
                label: text("joyride.hostname"),
                right: text("joyride.host.name"),
            },
            "wrong_label",
            "Container web has it in joyride.hostname, a label that is not read. % -> Give it the \
             label joyride.host.name=@.",
        ),
        (
            web(),
            Suspicion::BadName {
                text: format!("http://{NAME}/"),
            },
            "bad_name",
            "Container web has \"http://@/\" in its label, which is no name. % -> Write @.",
        ),
        (
            web(),
            Suspicion::RuleNotRead {
                written: text("Corefile:5"),
            },
            "rule_not_read",
            "Container web has it in a rule for Traefik, and rules are not read. % -> Add \
             traefik_labels to docker-cluster (Corefile:5).",
        ),
        (
            line(4),
            Suspicion::BadLine {
                fault: text("does not begin with an IP address"),
            },
            "bad_line",
            "Line 4 of /etc/hosts.d/hosts has it, and does not begin with an IP address. % -> Mend \
             the line.",
        ),
        (
            web(),
            Suspicion::NoAddress,
            "no_address",
            "Container web has it, and this host has no address to give. % -> Set HOSTIP.",
        ),
        (
            web(),
            Suspicion::OtherBlock(told(".", Some("Corefile:1"))),
            "other_block",
            "Container web has it in the server block \".\" (Corefile:1), and example.org \
             (Corefile:20) is asked. % -> Add docker-cluster to example.org.",
        ),
    ] {
        for (heard, effect) in [
            (Heard::Upstreams, "Upstreams are asked."),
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
            let expected = format!("Nobody here knows @. {}", expected.replace('%', effect));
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
    let expected = "Nobody here knows @. Container web has it in the server block \"lan\", and \
                    \".\" is asked. Upstreams are asked. -> Add docker-cluster to \".\".";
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
            "Nobody here knows @. Container app on attic had it until 5 min ago, and attic is \
             away. Upstreams are asked. -> See whether attic runs.",
        ),
        (
            gone(container("web", true), false),
            "removed",
            "Nobody here knows @. Container web on this host had it until 5 min ago. Upstreams \
             are asked.",
        ),
        (
            Facts {
                docker_away: Some(Duration::from_mins(5)),
                ..facts()
            },
            "docker_away",
            "Nobody here knows @. Docker has been away for 5 min, so a new container would not be \
             seen. Upstreams are asked.",
        ),
        (
            Facts {
                close: vec![("api.example.org".to_owned(), true)],
                ..facts()
            },
            "misspelled",
            "Nobody here knows @. Close to it is api.example.org. Upstreams are asked.",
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
            "No server block is for @. Clients get REFUSED. -> Add a block for it, or for \".\".",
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
            "@ is whoever asks. whoami (Corefile:5) answers all that nobody knows.",
        ),
        (
            Facts {
                heard: response("SERVFAIL", &[]),
                ..facts()
            },
            "nowhere",
            "@ fails. Nobody here knows it, and there is nobody else to ask. Clients get \
             SERVFAIL. -> Add forward, or take fallthrough away.",
        ),
        (
            decided("docker-cluster", Heard::Nothing),
            "dropped",
            "@ gets no answer. Nobody here knows it, and docker-cluster (Corefile:5) lets no \
             unknown name pass. -> Add fallthrough there to have upstreams asked.",
        ),
        (
            decided("docker-cluster", response("NXDOMAIN", &[])),
            "unknown",
            "Nobody here knows @. docker-cluster (Corefile:5) lets no unknown name pass. Clients \
             get NXDOMAIN. -> Add fallthrough there to have upstreams asked.",
        ),
        (
            Facts {
                client: "203.0.113.7".to_owned(),
                is_refused: true,
                forward: Some("Corefile:13".to_owned()),
                ..decided("forward", response("REFUSED", &[]))
            },
            "client_refused",
            "Nobody here knows @. 203.0.113.7 may not have it looked up, and gets REFUSED. -> Add \
             its network to allow_from of forward (Corefile:13).",
        ),
        (
            Facts {
                name: "printer.local".to_owned(),
                is_special: true,
                heard: response("NXDOMAIN", &[]),
                ..facts()
            },
            "special",
            "printer.local is for the local network. Public upstreams are not asked (RFC 6762). \
             Clients get NXDOMAIN.",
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
            "@ is 203.0.113.5. An upstream said so, and the cache keeps it for 212 s more. -> \
             portolan flush @, if that is old.",
        ),
        (
            kept(response("NXDOMAIN", &[]), 25),
            "denied",
            "There is no @. An upstream said so, and the cache keeps it for 25 s more. -> \
             portolan flush @, if that is old.",
        ),
        (
            upstreams([Some("refuses"), Some("times out")]),
            "no_upstream",
            "@ fails. 127.0.0.2:53 refuses and 127.0.0.3:53 times out, so clients get SERVFAIL. \
             -> See whether this host reaches them.",
        ),
        (
            upstreams([None, Some("times out")]),
            "forwarded",
            "@ is looked up upstream. 127.0.0.2:53 is asked first, then 127.0.0.3:53.",
        ),
    ] {
        check(&facts, cause, expected);
    }
}
