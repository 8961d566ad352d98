//! Tests of each environment variable: a set variable overrides the file, and an empty one is
//! treated as unset.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use portolan_config::{DockerClusterSettings, LogLevel, ServerBlock, ValidatedConfig};

use crate::support::{BlockSources as _, load_with};

/// A Corefile that sets everything that an environment variable can override.
const FILE: &str = "\
. {
    hosts /nonexistent/hosts.d/hosts
    docker-cluster {
        docker_socket unix:///file.sock
        host_ip 192.0.2.1
        unknown_action refused
        cluster_enabled true
        cluster_port 7001
        cluster_seeds file
        node_name file
        cluster_bind_addr 127.0.0.1
        discovery_port 8001
    }
    traefik-externals {
        directory /file
        host_ip 192.0.2.1
        ttl 61
        env_file /file.env
    }
}
";

/// A variable, its value, and the expected fragment of the settings summary.
const CASES: &[(&str, &str, &str)] = &[
    ("HOSTIP", "192.0.2.9", "docker 192.0.2.9 traefik 192.0.2.9"),
    (
        "HOSTIP",
        "192.0.2.7, 2001:db8::7",
        "docker 192.0.2.7 2001:db8::7 traefik 192.0.2.7 2001:db8::7",
    ),
    ("DOCKER_SOCKET", "tcp://a:2375", "engines tcp://a:2375"),
    ("DOCKER_SOCKET", "/bare.sock", "engines unix:///bare.sock"),
    ("DNS_UNKNOWN_ACTION", "NXDOMAIN", "unknown NxDomain"),
    ("DNS_UNKNOWN_ACTION", "timeout", "unknown Drop"),
    ("DNS_UNKNOWN_ACTION", "None", "unknown Drop"),
    ("JOYRIDE_NXDOMAIN_ENABLED", "yes", "unknown NxDomain"),
    ("JOYRIDE_NXDOMAIN_ENABLED", "no", "unknown Refused"),
    ("JOYRIDE_ENABLE_SERF", "off", "clustered false"),
    ("JOYRIDE_ENABLE_SERF", "1", "clustered true"),
    ("CLUSTER_ENABLED", "on", "clustered false"),
    ("CLUSTER_ENABLED", "Yes", "clustered true"),
    ("CLUSTER_PORT", "7002", "port 7002"),
    ("DISCOVERY_PORT", "8002", "discovery 8002"),
    ("DISCOVERY_PORT", "0", "discovery 8889"),
    ("CLUSTER_SECRET", "0123456789abcdef", "secrets 1"),
    ("CLUSTER_SEEDS", " a:1,,b ", "seeds 2"),
    ("NODE_NAME", "n", "node n"),
    ("CLUSTER_BIND_ADDR", "192.0.2.3", "bind 192.0.2.3"),
    (
        "COREDNS_VERSION_PORT",
        "127.0.0.1:9000",
        "version 127.0.0.1:9000",
    ),
    ("COREDNS_VERSION_PORT", "9000", "version :9000"),
    ("COREDNS_VERSION_PORT", "off", "version off"),
    ("COREDNS_VERSION_PORT", ":9000", "version :9000"),
    ("TRAEFIK_EXTERNALS_ENABLED", "No", "externals false"),
    ("TRAEFIK_EXTERNALS_ENABLED", "0", "externals false"),
    ("TRAEFIK_EXTERNALS_ENABLED", "off", "externals true"),
    ("TRAEFIK_EXTERNALS_DIRECTORY", "/t", "directory /t"),
    ("TRAEFIK_EXTERNALS_ENV_FILE", "/e", "env_file /e"),
    ("TRAEFIK_EXTERNALS_ENV_FILE", "/e, /f g", "env_file /e /f g"),
    ("TRAEFIK_EXTERNALS_TTL", "5", "ttl 5"),
    ("TRAEFIK_EXTERNALS_TTL", "x", "ttl 61"),
    (
        "HOSTS_DIRECTORY",
        "/d",
        "hosts /nonexistent/hosts.d/hosts /d",
    ),
    (
        "HOSTS_DIRECTORY",
        "/nonexistent/hosts.d",
        "hosts /nonexistent/hosts.d",
    ),
    ("JOYRIDE_LOG_QUERIES", "true", "log 1"),
    ("JOYRIDE_LOG_QUERIES", "false", "log 0"),
    ("JOYRIDE_LOG_DEBUG", "True", "debug true"),
    ("JOYRIDE_LOG_DEBUG", "0", "debug false"),
];

#[test]
fn each_variable_overrides_the_file() -> Result<(), String> {
    for (name, value, expected) in CASES {
        let summary = summary(&[(name, value)])?;
        for part in expected.split(" traefik ") {
            assert!(
                summary.contains(part),
                "{name}={value}: no {part:?} in\n{summary}"
            );
        }
    }
    Ok(())
}

#[test]
fn an_empty_variable_changes_nothing() -> Result<(), String> {
    let untouched = summary(&[])?;
    for (name, _, _) in CASES {
        assert_eq!(summary(&[(name, "")])?, untouched, "{name}");
    }
    Ok(())
}

#[test]
fn unrelated_variables_are_ignored() -> Result<(), String> {
    let others = [
        ("HOST_IP", "not an address"),
        ("TZ", "Europe/Berlin"),
        ("JOYRIDE_DOCKER_TAG", "main"),
        ("PUID", "1001"),
        ("CLUSTER_NONSENSE", "x"),
    ];
    assert_eq!(summary(&others)?, summary(&[])?);
    Ok(())
}

#[test]
fn current_variable_names_override_those_of_joyride_1() -> Result<(), String> {
    for (variables, expected) in [
        (
            [
                ("JOYRIDE_NXDOMAIN_ENABLED", "true"),
                ("DNS_UNKNOWN_ACTION", "drop"),
            ],
            "unknown Drop",
        ),
        (
            [
                ("JOYRIDE_ENABLE_SERF", "true"),
                ("CLUSTER_ENABLED", "false"),
            ],
            "clustered false",
        ),
    ] {
        assert!(summary(&variables)?.contains(expected), "{variables:?}");
    }
    Ok(())
}

#[test]
fn joyride_1_variable_names_cause_a_deprecation_warning() -> Result<(), String> {
    for (name, today) in [
        ("JOYRIDE_NXDOMAIN_ENABLED", "DNS_UNKNOWN_ACTION=nxdomain"),
        ("JOYRIDE_ENABLE_SERF", "CLUSTER_ENABLED"),
    ] {
        for (value, expected) in [("true", 1), ("false", 1), ("", 0)] {
            let warnings = load_with(FILE, &[(name, value)])?.warnings;
            let note = format!("{name} is deprecated: use {today}");
            let messages = warnings
                .iter()
                .map(ToString::to_string)
                .filter(|warning| warning.contains(&note))
                .count();
            assert_eq!(messages, expected, "{name}={value}");
        }
    }
    Ok(())
}

#[test]
fn hostip_is_validated_even_if_the_directive_is_disabled() {
    for (name, value) in [("HOSTIP", "nonsense"), ("HOSTIP", "192.0.2.1 nonsense")] {
        let variables = [(name, value), ("TRAEFIK_EXTERNALS_ENABLED", "false")];
        let text = ". {\n traefik-externals {\n directory /a\n }\n}";
        let errors = load_with(text, &variables).expect_err("refused");
        assert!(errors.contains("invalid HOSTIP env var"), "{errors}");
    }
}

#[test]
fn variable_references_are_expanded_before_parsing() -> Result<(), String> {
    // Joyride ships the last form commented out, because it cannot parse it.
    for (reference, variables, expected) in [
        ("{$DNS_UPSTREAM}", &[("DNS_UPSTREAM", "192.0.2.1")][..], 1),
        ("{%DNS_UPSTREAM%}", &[("DNS_UPSTREAM", "192.0.2.1")], 1),
        ("{$DNS_UPSTREAM:8.8.8.8 1.1.1.1}", &[], 2),
    ] {
        let text = format!(". {{\n forward . {reference}\n}}");
        let config = load_with(&text, variables)?.config;
        let upstreams = config
            .blocks
            .first()
            .map(|block| &block.value.forward)
            .and_then(|all| all.first())
            .map_or(0, |forward| forward.value.upstreams.len());
        assert_eq!(upstreams, expected, "{text}");
    }
    Ok(())
}

#[test]
fn the_process_variables_of_external_dns_docker_apply_to_a_server_that_publishes()
-> Result<(), String> {
    let publishing = ". {\n docker-cluster\n publish webhook {\n owner home\n }\n}";
    let set = (Some(LogLevel::Warning), Some(Duration::from_secs(30)));
    for (text, level, timeout, expected, warnings) in [
        (publishing, "WARN", "30s", set, 0),
        (publishing, "", "", (None, None), 0),
        (publishing, "loud", "30", (None, None), 2),
        (". {\n whoami\n}", "warn", "30s", (None, None), 0),
    ] {
        let variables = [
            ("EXTERNAL_DNS_LOG_LEVEL", level),
            ("EXTERNAL_DNS_SHUTDOWN_TIMEOUT", timeout),
        ];
        let loaded = load_with(text, &variables)?;
        assert_eq!(
            (loaded.config.log_level, loaded.config.shutdown_timeout),
            expected
        );
        assert_eq!(loaded.warnings.len(), warnings, "{:?}", loaded.warnings);
    }
    Ok(())
}

#[test]
fn an_invalid_variable_of_a_proxy_is_an_error_that_names_it() {
    for (name, value, message) in [
        ("PROXY_DOMAIN", "*.example.org", "is not a domain"),
        ("PROXY_ENV", "example.org", "NAME=VALUE"),
        ("PROXY_ADDRESS", "nas", "is not an IPv4 or IPv6 address"),
    ] {
        let variables = [("PROXY_FILES", "/srv/proxy"), (name, value)];
        let error = load_with(". {\nproxy-names\n}", &variables).unwrap_err();
        assert!(error.contains(name) && error.contains(message), "{error}");
    }
}

#[test]
fn proxy_names_runs_only_with_paths_and_paths_without_it_cause_a_warning() -> Result<(), String> {
    for (directive, paths, source_count, warning_count) in [
        ("proxy-names", "", 0, 0),
        ("proxy-names", "/a,/b", 1, 0),
        ("", "/a", 0, 1),
        ("", "", 0, 0),
    ] {
        let loaded = load_with(
            &format!(". {{\n{directive}\nwhoami\n}}"),
            &[("PROXY_FILES", paths)],
        )?;
        assert_eq!(loaded.config.blocks[0].name_sources.len(), source_count);
        assert_eq!(
            loaded.warnings.len(),
            warning_count,
            "{:?}",
            loaded.warnings
        );
    }
    Ok(())
}

#[test]
fn every_variable_is_tested_and_documented() -> std::io::Result<()> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut sources = String::new();
    for parsers in [
        "app/config/src",
        "base/corefile/src",
        "builtin/cluster/src/directive",
        "builtin/docker/src/directive",
        "builtin/files/src",
        "builtin/proxmox/src",
        "builtin/proxies/src",
        "plugins/publish/src/setup",
    ] {
        sources += &read(&root.join("../..").join(parsers), "rs")?;
    }
    let tests = read(&root.join("tests"), "rs")?;
    let pages = read(&root.join("../../../docs"), "md")?;
    let is_variable = |text: &&str| {
        let is_letter = |c: char| c.is_ascii_uppercase() || c == '_';
        let is_long = text.len() > 4 && text.contains('_');
        (is_long || *text == "HOSTIP") && !text.starts_with("CARGO_") && text.chars().all(is_letter)
    };
    let variables: BTreeSet<&str> = sources.split('"').filter(is_variable).collect();
    assert!(variables.len() > 25, "{variables:?}");
    for variable in variables {
        let literal = format!("\"{variable}\"");
        assert!(tests.contains(&literal), "no test has {variable}");
        let code = format!("`{variable}");
        assert!(pages.contains(&code), "no page has {variable}");
    }
    Ok(())
}

/// Concatenates all files with this extension under a directory, recursively.
fn read(directory: &Path, extension: &str) -> std::io::Result<String> {
    let mut all = String::new();
    for entry in std::fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_dir() {
            all.push_str(&read(&path, extension)?);
        } else if path.extension().is_some_and(|found| found == extension) {
            all.push_str(&std::fs::read_to_string(path)?);
        }
    }
    Ok(all)
}

#[test]
fn the_host_name_is_set_only_if_its_dns_entry_is_enabled() -> Result<(), String> {
    for (name, entry, expected) in [
        ("nas.example.org", "true", "named nas.example.org."),
        ("nas", "YES", "named nas."),
        ("nas.example.org", "false", "named none"),
        ("nas.example.org", "", "named none"),
        ("", "true", "named none"),
        ("*.example.org", "true", "named none"),
        ("a..b", "true", "named none"),
    ] {
        let variables = [
            ("JOYRIDE_HOSTNAME", name),
            ("JOYRIDE_HOSTNAME_DNS_ENTRY", entry),
        ];
        let summary = summary(&variables)?;
        assert!(summary.contains(expected), "{variables:?}\n{summary}");
    }
    Ok(())
}

#[test]
fn joyride_log_queries_does_not_change_an_existing_log_directive() -> Result<(), String> {
    let text = ". {\n log example.org\n whoami\n}";
    let variables = [("JOYRIDE_LOG_QUERIES", "true")];
    let with = load_with(text, &variables)?.config.blocks.remove(0).value;
    let without = load_with(text, &[])?.config.blocks.remove(0).value;
    assert_eq!(with, without);
    Ok(())
}

/// Loads [`FILE`] with these variables and lists the overridable settings, one per line.
fn summary(variables: &[(&str, &str)]) -> Result<String, String> {
    let mut config = load_with(FILE, variables)?.config;
    let block = config.blocks.remove(0).value;
    Ok(lines(&config, &block).unwrap_or_default().join("\n"))
}

fn lines(config: &ValidatedConfig, block: &ServerBlock) -> Option<Vec<String>> {
    let DockerClusterSettings {
        docker, cluster, ..
    } = &block.docker_cluster()?.value;
    let traefik = &block.traefik()?.value;
    let hosts = &block.hosts()?.value;
    let texts = |values: Vec<String>| values.join(" ");
    Some(vec![
        format!(
            "docker {}",
            texts(
                docker
                    .host
                    .addresses
                    .iter()
                    .map(ToString::to_string)
                    .collect()
            )
        ),
        format!(
            "traefik {}",
            texts(
                traefik
                    .host
                    .addresses
                    .iter()
                    .map(ToString::to_string)
                    .collect()
            )
        ),
        format!(
            "engines {}",
            texts(docker.endpoints.iter().map(ToString::to_string).collect())
        ),
        format!("unknown {:?}", docker.unknown_action),
        format!(
            "named {}",
            docker
                .joyride_host_name
                .as_ref()
                .map_or_else(|| "none".to_owned(), ToString::to_string)
        ),
        format!("clustered {}", cluster.enabled),
        format!("port {}", cluster.port),
        format!("discovery {}", cluster.discovery_port),
        format!("seeds {}", cluster.seeds.len()),
        format!("node {}", cluster.node_name.as_deref().unwrap_or_default()),
        format!("bind {}", cluster.bind_ip()),
        format!("secrets {}", cluster.secrets.len()),
        format!(
            "version {}",
            config
                .version
                .as_ref()
                .map_or_else(|| "off".to_owned(), ToString::to_string)
        ),
        format!("externals {}", traefik.enabled),
        format!("directory {}", traefik.directory.display()),
        format!(
            "env_file {}",
            texts(
                traefik
                    .env_files
                    .iter()
                    .map(|file| file.display().to_string())
                    .collect()
            )
        ),
        format!("ttl {}", traefik.ttl),
        format!(
            "hosts {}",
            texts(
                hosts
                    .files
                    .iter()
                    .map(|file| file.display().to_string())
                    .collect()
            )
        ),
        format!("log {}", block.log.len()),
        format!("debug {}", block.debug.is_some()),
    ])
}
