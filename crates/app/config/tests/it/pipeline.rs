//! Tests of the directives that filter, rewrite and synthesize queries and responses.

use std::time::Duration;

use portolan_config::AclAction;
use portolan_config::AnswerRule;
use portolan_config::ForwardPolicy;
use portolan_config::NameMatchKind;
use portolan_config::RewriteAction;
use portolan_proto::Class;
use portolan_proto::Rcode;
use portolan_proto::Rtype;
use portolan_proto::Section;

use crate::support::assert_refused;
use crate::support::assert_warned;
use crate::support::config;
use crate::support::in_root;
use crate::support::load;
use crate::support::stanza;

#[test]
fn acl_has_actions_types_and_networks() {
    let block = stanza(
        "acl a.org { allow net 192.0.2.0/24 2001:db8::1 ; filter type AAAA, HTTPS ; block type ANY net * ; drop }",
    );
    let rule = &block.acl.first().expect("a rule").value;
    assert_eq!(rule.zones, ["a.org".parse().expect("a name")]);
    let found: Vec<_> = rule
        .policies
        .iter()
        .map(|policy| {
            let networks = policy.networks.iter().map(ToString::to_string);
            let networks = networks.collect::<Vec<_>>().join(" ");
            (policy.action, policy.types.clone(), networks)
        })
        .collect();
    let networks = "192.0.2.0/24 2001:db8::1/128".to_owned();
    assert_eq!(
        found,
        [
            (AclAction::Allow, vec![], networks),
            (
                AclAction::Filter,
                vec![Rtype::AAAA, Rtype::HTTPS],
                String::new()
            ),
            (AclAction::Block, vec![Rtype::ANY], String::new()),
            (AclAction::Drop, vec![], String::new()),
        ]
    );
}

#[test]
fn rewrite_has_rules_in_order() {
    let block = stanza(
        "rewrite continue ttl suffix .A.org 30- \n rewrite name regex ^(.+)\\.b\\.$ {1}.C.org answer auto answer value x y \n \
         rewrite stop { rcode a.org 2 NXDOMAIN } \n rewrite type SPF TXT \n rewrite name prefix d",
    );
    let rules: Vec<_> = block.rewrite.iter().map(|rule| &rule.value).collect();
    let continues: Vec<bool> = rules.iter().map(|rule| rule.continues).collect();
    assert_eq!(continues, [true, false, false, false, false]);
    let RewriteAction::Ttl(names, 30, 0x7fff_ffff) = &rules[0].step else {
        panic!("{:?}", rules[0]);
    };
    assert_eq!(
        (names.kind, &*names.text),
        (NameMatchKind::Suffix, ".a.org.")
    );
    let RewriteAction::Name { from, to, answers } = &rules[1].step else {
        panic!("{:?}", rules[1]);
    };
    assert_eq!(
        (from.kind, &*from.text),
        (NameMatchKind::Regex, "^(.+)\\.b\\.$")
    );
    assert_eq!(to, "{1}.c.org");
    let value = AnswerRule::Value("x".to_owned(), "y".to_owned());
    assert_eq!(*answers, [AnswerRule::Auto, value]);
    let RewriteAction::Rcode(_, Rcode::SERVFAIL, Rcode::NXDOMAIN) = &rules[2].step else {
        panic!("{:?}", rules[2]);
    };
    assert_eq!(rules[3].step, RewriteAction::Type(Rtype::SPF, Rtype::TXT));
    // A name may equal the keyword of a match kind.
    let RewriteAction::Name { from, .. } = &rules[4].step else {
        panic!("{:?}", rules[4]);
    };
    assert_eq!((from.kind, &*from.text), (NameMatchKind::Exact, "prefix."));
}

#[test]
fn template_has_records_in_quotes() {
    let block = stanza(
        "template ANY A a.org { match ^x ^y ; answer \"{{ .Name }} 60 IN A 192.0.2.1\" ; authority \"a. 1 IN NS b.\" ; rcode NXDOMAIN ; \
         ederror 15 \"no, thanks\" ; fallthrough }",
    );
    let template = &block.template.first().expect("a template").value;
    assert_eq!((template.class, template.rtype), (None, Some(Rtype::A)));
    assert_eq!(template.patterns, ["^x", "^y"]);
    let sections: Vec<Section> = template.records.iter().map(|record| record.0).collect();
    assert_eq!(sections, [Section::Answer, Section::Authority]);
    assert_eq!(template.rcode, Rcode::NXDOMAIN);
    assert_eq!(template.ederror, Some((15, "no, thanks".to_owned())));
    assert!(template.fallthrough.is_some());
    let block = stanza("template IN ANY");
    let template = &block.template.first().expect("a template").value;
    assert_eq!((template.class, template.rtype), (Some(Class::IN), None));
}

#[test]
fn errors_include_a_remedy() {
    for (text, fragment) in [
        (
            "acl { permit net 192.0.2.1 }",
            "unexpected token \"permit\"; expect 'allow', 'block', 'filter' or 'drop'",
        ),
        ("acl { block net }", "no token specified in \"net\" section"),
        (
            "acl { block net 300.0.0.0/8 }",
            "illegal CIDR notation \"300.0.0.0/8\"",
        ),
        ("acl { block type NONE }", "invalid RR type NONE"),
        ("acl { block 192.0.2.1 }", "expect 'type' or 'net'"),
        ("rewrite nme a b", "invalid rule type \"nme\""),
        (
            "rewrite edns0 local set x 2",
            "invalid option code \"x\": write a number up to 65535 or 0xffff",
        ),
        ("rewrite edns0 local set 1 0x7", "invalid data \"0x7\""),
        (
            "rewrite edns0 local set 1 {a/b}",
            "unsupported variable name",
        ),
        ("rewrite edns0 local put 1 2", "invalid action: \"put\""),
        (
            "rewrite edns0 subnet set 33 0",
            "invalid length \"33\": write 0 to 32",
        ),
        (
            "rewrite edns0 cookie set",
            "invalid rule type \"cookie\" (valid: local, nsid, subnet)",
        ),
        ("rewrite edns0 nsid set 7", "too many arguments"),
        ("rewrite cname a", "an argument is missing"),
        (
            "rewrite name regex ^(a) {2}",
            "there is no group {2}: the expression has 1",
        ),
        ("rewrite name regex (a b", "error parsing regexp"),
        ("rewrite ttl a 9-3", "invalid TTL \"9-3\""),
        ("rewrite name a", "an argument is missing"),
        ("rewrite type A NONE", "invalid type \"NONE\""),
        ("template X A", "invalid query class X"),
        ("template IN FOO", "invalid RR class FOO"),
        (
            "template IN A { answer a }",
            "put the whole record into quotes",
        ),
        (
            "template IN A { answer \"a {{ .Name\" }",
            "could not compile template",
        ),
        ("template IN A { match (a }", "error parsing regexp"),
        ("template IN A { var a b }", "'var' is not supported"),
    ] {
        assert_refused(&in_root(text), &[fragment]);
    }
}

#[test]
fn views_have_conditions_and_can_share_a_zone() {
    let text = ". {\n view lan {\n expr incidr(client_ip(), \"10.0.0.0/8\") || type() == \"A\"\n \
                expr !do()\n }\n whoami\n}\n. {\n view guests {\n expr true\n }\n whoami\n}\n\
                . {\n whoami\n}\n";
    let config = config(text);
    let view = config.blocks[0].view.as_ref().expect("a view");
    assert_eq!(view.name, "lan");
    let first = "incidr(client_ip(), '10.0.0.0/8' ) || type() == 'A'";
    assert_eq!(view.conditions, [first, "!do()"]);
    assert_refused(
        ". {\n view a {\n expr type() == A\n }\n whoami\n}\n",
        &["plugin/view: Corefile:3:17 - Error during parsing: 'A' is not supported"],
    );
    assert_refused(
        ". {\n view {\n expr metadata('geoip/city') == 'x'\n }\n whoami\n}\n",
        &[
            "after 'view'",
            "Corefile:3:7 - Error during parsing: 'metadata' is not supported",
        ],
    );
}

#[test]
fn a_view_without_a_condition_cannot_share_a_zone() {
    let plain = ". {\n whoami\n}\n";
    for view in ["view a", "view a {\n }"] {
        let view = format!(". {{\n {view}\n whoami\n}}\n");
        for (text, line) in [(view.clone() + plain, 2), (plain.to_owned() + &view, 5)] {
            let errors = load(&text).expect_err(&text);
            let expected = format!("plugin/view: Corefile:{line}:2 - ");
            assert!(errors.starts_with(&expected), "{errors}");
            assert!(errors.contains("'expr' is missing"), "{errors}");
            assert_eq!(errors.lines().count(), 1, "{errors}");
        }
        // On its own, such a view matches every query.
        assert!(load(&view).is_ok());
    }
}

#[test]
fn an_error_in_a_view_causes_no_follow_on_errors() {
    for view in [
        "view a {\n expr typ()\n }",
        "view a {\n exp true\n }",
        "view {\n expr true\n }",
    ] {
        let text = format!(". {{\n {view}\n whoami\n}}\n. {{\n whoami\n}}\n");
        let errors = load(&text).expect_err(&text);
        assert_eq!(errors.lines().count(), 1, "{errors}");
    }
}

#[test]
fn a_view_after_an_unconditional_block_is_reported_as_unreachable() {
    let view = ".:54 {\n view a {\n expr true\n }\n whoami\n}\n";
    let plain = ".:54 {\n whoami\n}\n";
    assert_warned(
        &format!("{plain}{view}"),
        &[
            "Corefile:4:1 - Warning: this block is never reached for dns://.:54: the block at \
           Corefile:1:1",
        ],
    );
    assert_eq!(load(&format!("{view}{plain}")).expect("valid").warnings, []);
    assert_refused(
        &format!("{plain}{plain}"),
        &["use 'view' to serve one zone"],
    );
}

#[test]
fn proxy_is_read_as_forward_with_a_warning() {
    let text = "proxy . 192.0.2.1 192.0.2.2:5353 { policy first ; spray ; max_fails 1 ; \
                protocol dns force_tcp ; except a.org ; health_check /health:8080 }";
    let block = stanza(text);
    let forward = &block.forward.first().expect("a forward").value;
    assert_eq!(forward.to.len(), 2);
    assert_eq!(forward.policy, ForwardPolicy::Sequential);
    assert!(forward.force_tcp && forward.max_fails == 1 && forward.except.len() == 1);
    let expected = [
        "Corefile:2:1 - Warning: 'proxy' is read as 'forward', its successor: write 'forward . 192.0.2.1",
        "'spray' of 'proxy' is ignored",
        "'health_check' of 'proxy' is ignored: upstreams are probed over DNS",
    ];
    assert_warned(&in_root(text), &expected);
    let refused = in_root("proxy . 192.0.2.1 { protocol grpc }");
    assert_refused(&refused, &["unknown property 'protocol'"]);
}

#[test]
fn timeouts_are_bounded_and_accept_plain_seconds_as_in_coredns() {
    let block = stanza("timeouts { read 5 ; idle 1m30s ; maxtcpqueries 100 } \n cancel 2s");
    let timeouts = block.timeouts.expect("timeouts").value;
    assert_eq!(timeouts.read, Some(Duration::from_secs(5)));
    assert_eq!(timeouts.idle, Some(Duration::from_secs(90)));
    assert_eq!(
        (timeouts.write, timeouts.queries.map(u32::from)),
        (None, Some(100))
    );
    assert_eq!(block.cancel.expect("cancel").value, Duration::from_secs(2));
    let default = stanza("cancel").cancel.expect("cancel").value;
    assert_eq!(default, Duration::from_millis(5001));
    for (stanza, message) in [
        ("timeouts", "timeouts needs a property"),
        ("timeouts { read 500ms }", "between 1 second and 24 hours"),
        ("timeouts { idle 25h }", "between 1 second and 24 hours"),
        (
            "timeouts { maxtcpqueries 0 }",
            "above zero, or -1 for no limit: 0",
        ),
        ("timeouts { wait 5s }", "unknown property 'wait'"),
        ("cancel 0s", "a duration above zero"),
        ("cancel 5", "missing unit"),
    ] {
        assert_refused(&in_root(stanza), &[message]);
    }
}

#[test]
fn dns64_has_a_prefix_of_whole_octets() {
    let dns64 = |text| stanza(text).dns64.expect("dns64").value;
    assert_eq!(dns64("dns64").prefix.to_string(), "64:ff9b::/96");
    // CoreDNS silently ignores the braces after a prefix.
    let both = dns64("dns64 2001:db8::7/64 { allow_ipv4 ; translate_all }");
    assert_eq!(both.prefix.to_string(), "2001:db8::/64");
    assert!(both.allow_ipv4 && both.translate_all);
    for (stanza, message) in [
        ("dns64 10.0.0.0/8", "invalid CIDR address: 10.0.0.0/8"),
        ("dns64 { prefix 2001:db8::/33 }", "invalid prefix length 33"),
        ("dns64 64:ff9b::/96 x", "too many arguments"),
    ] {
        assert_refused(&in_root(stanza), &[message]);
    }
}

#[test]
fn erratic_drops_only_if_no_other_behavior_is_configured() {
    let erratic = |text| stanza(text).erratic.expect("erratic").value;
    let amounts = |text| {
        let erratic = erratic(text);
        (erratic.drop, erratic.truncate, erratic.delay)
    };
    assert_eq!(amounts("erratic"), (2, 0, 0));
    assert_eq!(amounts("erratic { delay }"), (0, 0, 2));
    assert_eq!(amounts("erratic { drop 3 ; truncate 1 }"), (3, 1, 0));
    assert_eq!(erratic("erratic { delay 3 20ms }").duration.as_millis(), 20);
    assert_refused(&in_root("erratic { drop -1 }"), &["can't be negative"]);
}

#[test]
fn localise_queries_accepts_optional_networks() {
    let networks = |text: &str| {
        let block = stanza(text);
        let hosts = block.hosts.and_then(|hosts| hosts.value.localise_queries);
        let docker = block.docker_cluster;
        hosts.or_else(|| docker.and_then(|docker| docker.value.docker.localise_queries))
    };
    assert_eq!(networks("hosts"), None);
    assert_eq!(networks("hosts { localise_queries }"), Some(Vec::new()));
    let found = networks("docker-cluster { localise_queries 10.8.0.1/24 fd00::/8 }");
    let found: Vec<String> = found
        .unwrap_or_default()
        .iter()
        .map(ToString::to_string)
        .collect();
    assert_eq!(found, ["10.8.0.0/24", "fd00::/8"]);
    let refused = in_root("hosts { localise_queries lan }");
    assert_refused(&refused, &["illegal CIDR notation"]);
}
