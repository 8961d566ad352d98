//! Tests of stage order and reachability.

use portolan_config::{LoadedConfig, StageReachability, directive_names, load_corefile};
use portolan_corefile::diagnostic::ConfigWarning;

use crate::support::load_options;

/// The directives that see queries or responses, but answer none.
const AROUND: &str = "view cancel tsig bufsize header rewrite acl transfer loadbalance minimal dns64 \
    nsid log dnstap querylog errors prometheus";

fn load(text: &str) -> LoadedConfig {
    let env = |_: &str| None;
    let options = load_options(&env);
    load_corefile("Corefile", text, &options).expect(text)
}

/// Returns the stage names of the first block, with `-` before each unreachable one.
fn stages(text: &str) -> Vec<String> {
    let loaded = load(text);
    let block = loaded.config.blocks.first().expect("a block");
    let mark = |stage: StageReachability| {
        if stage.reached {
            stage.name.to_owned()
        } else {
            format!("-{}", stage.name)
        }
    };
    block.stages().into_iter().map(mark).collect()
}

#[test]
fn the_first_directive_of_the_closest_zone_decides_what_falls_through() {
    for (directive, property, is_forwarded) in [
        ("k8s_gateway lab.example.org", "fallthrough", true),
        ("k8s_gateway lab.example.org", "", false),
        ("file db example.org", "fallthrough", true),
        ("file db example.org", "", false),
    ] {
        let loaded = load(&format!(
            "example.org {{\n {directive} {{\n {property}\n }}\n \
             zone example.org\n forward . 192.0.2.1\n}}"
        ));
        let stages = loaded.config.blocks[0].stages();
        let note = &stages.last().expect("forward").note;
        assert_eq!(note.starts_with("forwards queries"), is_forwarded, "{note}");
    }
}

#[test]
fn the_note_for_single_label_says_what_the_word_stands_for() {
    let loaded = load(". {\n forward single-label 192.0.2.1\n}");
    let stages = loaded.config.blocks[0].stages();
    assert_eq!(stages[0].note, "forwards queries for names without a dot");
}

#[test]
fn a_block_answers_if_one_of_its_stages_does() {
    // `publish` and `dnssec` are invalid without names to publish or zones to sign.
    portolan_cli::register(portolan_plugin_list::PLUGINS);
    let alone = directive_names()
        .into_iter()
        .filter(|name| !matches!(*name, "publish" | "dnssec"));
    for name in alone {
        let arguments = match name {
            "allow_private" => "local",
            "bind" => "127.0.0.1",
            "pool" => "a.org {\n target 192.0.2.1\n }",
            "wan-address" => "{\n interface eth0\n }",
            "forward" => ". 192.0.2.1",
            "rewrite" => "type A AAAA",
            "template" => "IN A",
            "dnstap" | "file" | "root" => "/nowhere",
            "dynupdate" | "zone" => "example.org",
            "secondary" => "{\n transfer from 192.0.2.1\n }",
            "transfer" => "{\n to *\n }",
            "auto" => "{\n directory /nowhere\n }",
            "view" => "all",
            "timeouts" => "{\n idle 10s\n }",
            "tls" => "self",
            "proxmox" => "pve1 {\n token_file tests/it/proxmox.token\n }",
            "proxy-names" => "/tmp",
            "traefik-externals" => "{\n host_ip 192.0.2.1\n directory /tmp\n }",
            _ => "",
        };
        let loaded = load(&format!(". {{\n {name} {arguments}\n}}"));
        let block = loaded.config.blocks.first().expect("a block");
        let is_around = AROUND.split(' ').any(|around| around == name);
        let answers =
            !block.stages().is_empty() && !is_around && !matches!(name, "blocklist" | "cache");
        assert_eq!(block.answers(), answers, "{name}");
        let refuses = |warning: &ConfigWarning| warning.message.contains("they are all refused");
        assert_eq!(loaded.warnings.iter().any(refuses), !answers, "{name}");
    }
}

#[test]
fn stage_order_does_not_depend_on_the_file_order() {
    let text = ". {
        whoami
        forward example.org 192.0.2.1
        forward example.net 192.0.2.2
        cache
        traefik-externals {
            host_ip 192.0.2.9
            fallthrough
        }
        docker-cluster { fallthrough }
        hosts /dev/null { fallthrough }
        errors
        log
        loadbalance
    }";
    assert_eq!(
        stages(text),
        [
            "loadbalance",
            "log",
            "errors",
            "hosts",
            "docker-cluster",
            "traefik-externals",
            "cache",
            "forward",
            "forward",
            "whoami",
        ]
    );
}

#[test]
fn note_mentions_other_names_only_if_they_can_arrive() {
    for (block, zones, go_on) in [
        (".", "", false),
        (".", "example.org", true),
        ("example.org", "", false),
        ("a.example.org", "example.org", false),
        ("example.org", "a.example.org", true),
    ] {
        let text = format!("{block} {{\n hosts /dev/null {zones}\n}}");
        let loaded = load(&text);
        let block = loaded.config.blocks.first().expect("a block");
        let note = block.stages().remove(0).note;
        assert_eq!(
            note.ends_with("other names fall through"),
            go_on,
            "{text}: {note}"
        );
    }
}

#[test]
fn unreachable_stages_are_marked() {
    for (text, expected) in [
        // docker-cluster decides every unknown name.
        (
            ". { docker-cluster\n forward . 192.0.2.1\n cache\n whoami\n }",
            &["docker-cluster", "-cache", "-forward", "-whoami"][..],
        ),
        (
            ". { docker-cluster { fallthrough }\n forward . 192.0.2.1\n cache\n }",
            &["docker-cluster", "cache", "forward"],
        ),
        (
            ". { docker-cluster { fallthrough }\n traefik-externals { host_ip 192.0.2.9 }\n \
             forward . 192.0.2.1\n }",
            &["docker-cluster", "traefik-externals", "-forward"],
        ),
        // Only names within example.org fall through.
        (
            ". { docker-cluster { fallthrough example.org }\n forward example.net 192.0.2.1\n \
             forward a.example.org 192.0.2.1\n }",
            &["docker-cluster", "-forward", "forward"],
        ),
        // The first forward handles every name.
        (
            ". { forward . 192.0.2.1\n forward example.org 192.0.2.2\n whoami\n }",
            &["forward", "-forward", "-whoami"],
        ),
        (
            ". { forward example.org 192.0.2.2\n forward . 192.0.2.1\n }",
            &["forward", "forward"],
        ),
        (
            ". { forward . 192.0.2.1 { next NXDOMAIN }\n forward . 192.0.2.2\n }",
            &["forward", "forward"],
        ),
        (
            ". { forward . 192.0.2.1 { except example.org }\n forward example.org 192.0.2.2\n \
             whoami\n }",
            &["forward", "forward", "-whoami"],
        ),
        (
            ". { forward . 192.0.2.1 { except example.org }\n whoami\n }",
            &["forward", "whoami"],
        ),
        // The first directive keeps only the name example.org itself.
        (
            "example.org { forward example.org 192.0.2.1 { except example.org }\n \
             forward . 192.0.2.2\n }",
            &["forward", "forward"],
        ),
        (
            "example.org { forward example.org 192.0.2.1 { except example.org }\n whoami\n }",
            &["forward", "whoami"],
        ),
        // `single-label` matches the name lan, but no name below it.
        (
            ". { forward single-label 192.0.2.1\n forward lan 192.0.2.2\n }",
            &["forward", "forward"],
        ),
        (
            "lan { forward single-label 192.0.2.1\n whoami\n }",
            &["forward", "whoami"],
        ),
        (
            "lan { forward . 192.0.2.1 { except single-label }\n }",
            &["forward"],
        ),
        // A zone outside the block.
        (
            "example.org { forward example.net 192.0.2.1\n }",
            &["-forward"],
        ),
        (
            "example.org { forward a.example.org 192.0.2.1\n }",
            &["forward"],
        ),
        // hosts is responsible only for its zones.
        (
            ". { hosts /dev/null example.org\n forward . 192.0.2.1\n }",
            &["hosts", "forward"],
        ),
        // Reverse names still pass.
        (
            ". { hosts /dev/null\n forward . 192.0.2.1\n }",
            &["hosts", "forward"],
        ),
    ] {
        assert_eq!(stages(text), expected, "{text}");
    }
}

#[test]
fn the_warning_names_the_blocking_stage() {
    let env = |_: &str| None;
    let options = load_options(&env);
    for (text, fragment) in [
        (
            ". {\n docker-cluster\n forward . 192.0.2.1\n}",
            "'forward' is never reached: 'docker-cluster' at Corefile:2:2 has no fallthrough",
        ),
        (
            ". {\n forward . 192.0.2.1\n whoami\n}",
            "'whoami' is never reached: 'forward' at Corefile:2:2 already handles every name",
        ),
        (
            ". {\n hosts /dev/null\n forward . 192.0.2.1\n}",
            "'forward': reverse (PTR) queries only: 'hosts' at Corefile:2:2",
        ),
    ] {
        let loaded = load_corefile("Corefile", text, &options).expect("a configuration");
        let warnings: Vec<String> = loaded.warnings.iter().map(ToString::to_string).collect();
        assert!(
            warnings.iter().any(|w| w.contains(fragment)),
            "{warnings:?}"
        );
    }
}

#[test]
fn names_that_are_kept_public_reach_a_forward_without_fallthrough() {
    for (source, queries, remedy) in [
        (
            "docker-cluster",
            "names that are kept public, and CNAME targets only",
            Some("Add fallthrough to docker-cluster at Corefile:2:2."),
        ),
        (
            "hosts x",
            "names that are kept public, and reverse (PTR) queries only",
            Some("Add fallthrough to hosts at Corefile:2:2."),
        ),
        (
            "file db",
            "CNAME targets and delegations of a local zone only",
            None,
        ),
    ] {
        let text = format!("a.org {{\n {source}\n custom-records\n forward . 192.0.2.1\n}}");
        let stages = load(&text).config.blocks[0].stages();
        let forward = stages.last().expect("forward");
        assert!(forward.reached, "{forward:?}");
        assert!(forward.note.starts_with(queries), "{forward:?}");
        assert_eq!(forward.remedy.as_deref(), remedy);
    }
}

#[test]
fn other_blocks_templates_and_rewrites_are_taken_into_account() {
    let dead = ". { bind 127.0.0.1\n forward a.org 192.0.2.1\n }\n";
    for (text, expected) in [
        (format!("{dead}org {{ bind 127.0.0.1 127.0.0.2\n whoami\n }}"), &["-forward"][..]),
        (format!("{dead}org {{ bind 127.0.0.2\n whoami\n }}"), &["forward"]),
        (format!("{dead}org:5353 {{ bind 127.0.0.1\n whoami\n }}"), &["forward"]),
        (format!("{dead}b.a.org {{ bind 127.0.0.1\n whoami\n }}"), &["forward"]),
        (
            format!("{dead}org {{ bind 127.0.0.1\n view v {{\n expr type() == 'A'\n }}\n whoami\n }}"),
            &["forward"],
        ),
        (". { file db a.org\n }\na.org { whoami\n }".to_owned(), &["-file"]),
        (
            "a.org { rewrite name suffix .a.org .lan\n forward lan 192.0.2.1\n forward net 192.0.2.1\n }".to_owned(),
            &["rewrite", "forward", "-forward"],
        ),
        (
            ". { template ANY ANY org\n forward a.org 192.0.2.1\n forward . 192.0.2.1\n }".to_owned(),
            &["template", "-forward", "forward"],
        ),
        (
            ". { template ANY ANY {\n answer \"a.org. CNAME b.net.\"\n }\n forward . 192.0.2.1\n }".to_owned(),
            &["template", "forward"],
        ),
    ] {
        assert_eq!(stages(&text), expected, "{text}");
    }
}

#[test]
fn a_remedy_is_given_only_for_misconfigurations() {
    for (text, expected) in [
        (
            ". {\n hosts x\n docker-cluster\n forward . 192.0.2.1\n cache\n}",
            Some(
                "Add fallthrough to hosts at Corefile:2:2 and to docker-cluster at Corefile:3:2, or remove forward.",
            ),
        ),
        (
            ". {\n hosts x\n forward . 192.0.2.1\n}",
            Some("Add fallthrough to hosts at Corefile:2:2, or remove forward."),
        ),
        (
            ". {\n forward . 192.0.2.1\n forward a.org 192.0.2.2\n}",
            Some("Move it above the forward at Corefile:2:2: the first match is used."),
        ),
        (". {\n hosts x\n forward 10.in-addr.arpa 192.0.2.1\n}", None),
        (
            "a.org {\n file db\n docker-cluster\n forward . 192.0.2.1\n}",
            None,
        ),
        (". {\n docker-cluster\n cache\n}", None),
    ] {
        let loaded = load(text);
        let stages = loaded.config.blocks.first().expect("a block").stages();
        let remedies: Vec<String> = stages.into_iter().filter_map(|it| it.remedy).collect();
        assert_eq!(remedies, expected.as_slice(), "{text}");
    }
}
