//! Each row of docs/limits.md has a test that exceeds its limit.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};

use super::site::BINARY;

/// The cap on the data segment of `portolan check`. Unchecked, the inputs that multiply would take
/// several times as much.
const MEMORY_KIB: usize = 700 << 10;

/// Names and contents of files. The configuration is `Corefile`.
type Files = Vec<(&'static str, String)>;

/// A row, the words of the error that name its limit, and an input beyond the limit.
type Refusal = (&'static str, &'static str, fn() -> Files);

const REFUSALS: &[Refusal] = &[
    ("a configuration file", "the limit is 16 MiB", || {
        vec![("Corefile", "#".repeat((16 << 20) + 1))]
    }),
    ("an imported file", "67108864", || {
        with_file("import data", "#".repeat((64 << 20) + 1))
    }),
    ("imports of snippets", "(10000) exceeded", || {
        snippet("import s", 1)
    }),
    ("imports of files", "(100000) exceeded", || {
        with_file("import data", "import data".to_owned())
    }),
    (
        "words of a configuration, with imports and variables",
        "more than 4000000 words",
        || snippet(&"a ".repeat(100_000), 1000),
    ),
    (
        "size of these words together",
        "more than 128 MiB of words",
        || snippet(&"a".repeat(1 << 20), 5000),
    ),
    (
        "references to variables in one word",
        "more than 99 in one word",
        || block(&"{$A:a}".repeat(100)),
    ),
    (
        "a word with its variables replaced",
        "more than 64 KiB",
        || block(&format!("{{$A:a}}{}", "a".repeat(64 << 10))),
    ),
    (
        "zones of a configuration",
        "more than 1000000 zones",
        || {
            let zones = numbered(10_000, "z@.example ");
            vec![(
                "Corefile",
                format!("{zones}{{\n{}}}", "acl\n".repeat(10_000)),
            )]
        },
    ),
    ("upstreams of one forward", "more than 15 TOs", || {
        block(&format!("forward . {}", numbered(16, "192.0.2.@ ")))
    }),
    (
        "nesting of a view condition",
        "more than 64 conditions",
        || view(&"(".repeat(65)),
    ),
    (
        "growth of a condition by `in`, which repeats its left side for each item",
        "more than 32 times",
        || view(&("(".repeat(60) + "true" + &" in [true, true])".repeat(60))),
    ),
    (
        "a compiled regular expression",
        "size limit of 10485760 bytes",
        || block("rewrite name regex ((a{1000}){1000}){1000} b"),
    ),
    ("a pattern of errors", "longer than 10000", || {
        block(&format!(
            "errors {{\nconsolidate 1s {}\n}}",
            "a".repeat(10_001)
        ))
    }),
    ("targets of one pool", "may have 128 targets", || {
        block(&numbered(1, &pool(129)))
    }),
    ("targets of all pools", "may have 10000 targets", || {
        block(&numbered(101, &pool(100)))
    }),
    ("checks of one pool", "may have 8 checks", || {
        block(&format!(
            "pool a.example {{\ntarget 192.0.2.1\n{}}}",
            numbered(9, "check tcp @\n")
        ))
    }),
    (
        "servers of one kind in wan-address",
        "may be 16 servers",
        || {
            block(&format!(
                "wan-address {{\nstun {}\n}}",
                numbered(17, "192.0.2.@ ")
            ))
        },
    ),
    ("sockets of multisocket", "1 to 1024", || {
        block("multisocket 1025")
    }),
    ("accounts of rrl", "4000000", || {
        block("rrl {\nmax-table-size 4000001\n}")
    }),
    (
        "a file of TSIG keys, or the key or token file of a publisher",
        "1048576",
        || with_file("tsig {\nsecrets data\n}", " ".repeat((1 << 20) + 1)),
    ),
    (
        "the token file of the console, or a file of cluster secrets",
        "65536",
        || with_file("console {\ntoken_file data\n}", "a".repeat((64 << 10) + 1)),
    ),
    ("secrets of a cluster", "more than 16 secrets", || {
        with_file(
            "docker-cluster {\ncluster_enabled true\ncluster_secret_file data\n}",
            numbered(17, "a passphrase @\n"),
        )
    }),
    ("records of a zone", "1000000 records at most", || {
        zone("$GENERATE 1-1000000 h$ A 192.0.2.1")
    }),
    (
        "size of the files of a zone, with what `$GENERATE` makes",
        "256 MiB at most",
        || zone(&format!("$GENERATE 1-100000 h$ TXT {}", "x".repeat(50_000))),
    ),
    ("files of a zone", "1000 files at most", || {
        zone(&"$INCLUDE empty\n".repeat(1000))
    }),
    ("nesting of `$INCLUDE`", "7 deep at most", || {
        zone("$INCLUDE data")
    }),
];

/// The other rows, each with the file and the name of its test.
const TESTED_ELSEWHERE: &[(&str, &str, &str)] = &[
    (
        "names and directives of a block for which `check` looks for unreachable stages",
        "crates/config/tests/it/scale.rs",
        "a_covered_forward_is_found_in_a_large_block",
    ),
    (
        "errors, and warnings, of a configuration",
        "crates/config/tests/it/scale.rs",
        "many_unknown_directives",
    ),
    (
        "warnings about a zone",
        "crates/zone/src/master/tests.rs",
        "warnings_are_bounded",
    ),
    (
        "a file of certificates, of a private key or of weights",
        "crates/text/src/file.rs",
        "a_file_is_read_up_to_the_limit_and_refused_beyond_it",
    ),
    (
        "a kubeconfig, or a file that it names",
        "crates/text/src/file.rs",
        "a_file_is_read_up_to_the_limit_and_refused_beyond_it",
    ),
    (
        "a file of upstreams, such as `resolv.conf`",
        "crates/text/src/file.rs",
        "a_file_is_read_up_to_the_limit_and_refused_beyond_it",
    ),
    (
        "the time for a program to close a file that it writes",
        "tests/dns/hosts.rs",
        "a_file_that_is_never_closed_is_served_in_the_end",
    ),
    (
        "a hosts file",
        "tests/problems/files.rs",
        "a_file_that_is_too_large_is_a_problem_until_it_is_removed",
    ),
    (
        "names on a line of a hosts file",
        "crates/files/src/hosts/parse/tests.rs",
        "names_beyond_the_bound_are_left_out",
    ),
    (
        "PTR records of an address in a hosts file",
        "crates/files/src/hosts/parse/tests.rs",
        "one_address_points_to_a_bounded_number_of_names",
    ),
    (
        "a Traefik file",
        "crates/files/src/traefik/task/tests.rs",
        "a_file_beyond_the_bound_keeps_its_names",
    ),
    (
        "Traefik files",
        "crates/files/src/traefik/task/tests.rs",
        "no_more_files_are_read_than_the_bound",
    ),
    (
        "names of all Traefik files",
        "crates/files/src/traefik/ledger.rs",
        "names_without_room_are_left_out",
    ),
    (
        "a Traefik rule",
        "crates/traefik/src/rule/tests.rs",
        "length_and_depth_are_bounded",
    ),
    (
        "a label",
        "crates/docker/src/labels/tests.rs",
        "a_huge_label_is_read_up_to_a_separator",
    ),
    (
        "text that the Caddy templates of a container insert",
        "crates/docker/src/labels/caddy.rs",
        "templates_of_all_labels_insert_a_limited_amount_of_text",
    ),
    (
        "names of a container",
        "crates/docker/src/labels/tests.rs",
        "the_bound_of_names_counts_lists_and_rules_together",
    ),
    (
        "addresses in `portolan.target`",
        "crates/docker/src/labels/tests.rs",
        "targets_beyond_the_bound_are_counted",
    ),
    (
        "services of a swarm",
        "tests/problems/docker.rs",
        "services_are_a_problem_while_they_are_mislabeled_unlisted_or_too_many",
    ),
    (
        "an event, and a page of a list, from Kubernetes",
        "tests/kubernetes/client.rs",
        "responses_that_are_too_long_or_no_objects_cost_no_name",
    ),
    (
        "records of one name and type from containers and hosts files",
        "crates/table/src/builder/tests.rs",
        "an_rrset_is_bounded_and_the_rest_is_counted",
    ),
    (
        "members of a cluster",
        "crates/cluster/src/gossip/delegate.rs",
        "there_are_no_more_members_than_may_be",
    ),
    (
        "records of a member",
        "tests/gossip/limits.rs",
        "a_member_shares_no_more_records_than_it_may_have",
    ),
    (
        "size of the records of a member",
        "crates/cluster/src/ledger/tests/sharing.rs",
        "no_more_is_shared_than_a_snapshot_can_have_whatever_the_rules_say",
    ),
    (
        "cluster connections",
        "crates/cluster/src/gossip/gate.rs",
        "connections_are_limited_by_address_and_in_all",
    ),
    (
        "records in a list from a provider",
        "crates/publish/src/web/client.rs",
        "json_of_countless_parts_is_not_read",
    ),
    (
        "size of a cache",
        "crates/forward/src/cache/tests.rs",
        "octets_are_bounded_with_those_around_the_message",
    ),
    (
        "queries that wait for upstreams",
        "tests/dns/flood.rs",
        "queries_that_wait_leave_memory_bounded",
    ),
    (
        "waiting queries of one client",
        "crates/server/src/server/tests.rs",
        "a_client_with_too_many_queries_that_wait_is_told_at_once",
    ),
    (
        "UDP sockets to upstreams",
        "tests/dns/descriptors.rs",
        "queries_for_silent_upstreams_leave_descriptors_for_others",
    ),
    (
        "queries that wait for a signature",
        "crates/server/src/signing.rs",
        "a_full_queue_refuses_at_once_and_no_query_is_left_waiting",
    ),
    (
        "TCP connections",
        "tests/dns/descriptors.rs",
        "timing_too_many_connections_leave_room_for_queries",
    ),
    (
        "TCP connections of one client",
        "crates/server/src/connections/tests.rs",
        "a_client_with_too_many_connections_loses_its_own",
    ),
    (
        "responses that TCP clients do not read",
        "crates/server/src/tcp/messages/tests.rs",
        "responses_that_nobody_takes_close_the_connection_with_most_of_them",
    ),
    (
        "unfinished messages of TCP clients",
        "crates/server/src/tcp/frames/tests.rs",
        "messages_that_are_not_finished_close_the_connection_with_the_longest",
    ),
    (
        "concurrent TLS handshakes",
        "crates/server/src/handshakes.rs",
        "stalled_handshakes_hold_their_own_client_up_for_a_turn",
    ),
    (
        "requests that a DoH client resets before they are processed",
        "tests/encrypted/https.rs",
        "timing_a_flood_of_resets_ends_its_own_connection_alone",
    ),
    (
        "outgoing transfers",
        "crates/server/src/transfer/places.rs",
        "those_that_wait_are_bounded",
    ),
    (
        "UDP responses to remote clients",
        "tests/dns/rrl.rs",
        "remote_clients_are_limited_by_default_and_local_ones_never_timing",
    ),
    (
        "connections to an HTTP endpoint",
        "crates/telemetry/src/admin/tests.rs",
        "many_idle_clients_keep_nobody_out",
    ),
    (
        "problems with one code",
        "crates/problems/src/registry.rs",
        "a_full_kind_does_not_displace_others_and_reuses_expired_entries",
    ),
    (
        "a value in a log line",
        "crates/telemetry/src/log/tests.rs",
        "a_value_from_the_network_is_bounded",
    ),
];

#[test]
fn an_input_beyond_a_limit_is_refused_within_a_memory_cap() -> anyhow::Result<()> {
    let script = format!("ulimit -d {MEMORY_KIB} && exec \"$0\" check Corefile");
    let mut failures = Vec::new();
    for (row, expected, files) in REFUSALS {
        let directory = tempfile::tempdir()?;
        for (name, content) in files() {
            fs::write(directory.path().join(name), content)?;
        }
        let output = Command::new("/bin/sh")
            .args(["-c", &script, BINARY])
            .env_clear()
            .current_dir(&directory)
            .output()?;
        let errors = String::from_utf8_lossy(&output.stderr);
        if output.status.code() != Some(1) || !errors.contains(expected) {
            failures.push(format!("{row}: {}: {errors:.500}", output.status));
        }
    }
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    Ok(())
}

#[test]
fn each_row_of_the_manual_has_a_test() -> anyhow::Result<()> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let page = fs::read_to_string(root.join("docs/limits.md"))?;
    let rows = page.lines().filter_map(|line| line.strip_prefix("| "));
    let cells = rows.skip(1).filter_map(|row| row.split(" | ").next());
    let mut documented: Vec<String> = cells.map(without_links).collect();
    let refused = REFUSALS.iter().map(|(row, ..)| *row);
    let others = TESTED_ELSEWHERE.iter().map(|(row, ..)| *row);
    let mut tested: Vec<&str> = refused.chain(others).collect();
    for row in &documented {
        ensure!(tested.contains(&row.as_str()), "no test for: {row}");
    }
    documented.sort_unstable();
    tested.sort_unstable();
    ensure!(documented == tested, "a case has no row, or two");
    for (row, file, test) in TESTED_ELSEWHERE {
        let source = fs::read_to_string(root.join(file)).context(*file)?;
        let exists = source.contains(&format!("fn {test}("));
        ensure!(exists, "{row}: there is no test {test} in {file}");
    }
    Ok(())
}

fn without_links(cell: &str) -> String {
    let mut parts = cell.split("](");
    let first = parts.next();
    let rest = parts.filter_map(|part| Some(part.split_once(')')?.1));
    let text: String = first.into_iter().chain(rest).collect();
    text.replace('[', "")
}

/// Repeats a text with the numbers from 1 to `count` in place of `@`.
fn numbered(count: usize, text: &str) -> String {
    let copy = |number: usize| text.replace('@', &number.to_string());
    (1..=count).map(copy).collect()
}

fn block(lines: &str) -> Files {
    vec![("Corefile", format!("example {{\n{lines}\n}}\n"))]
}

fn with_file(lines: &str, data: String) -> Files {
    let mut files = block(lines);
    files.push(("data", data));
    files
}

fn snippet(text: &str, imports: usize) -> Files {
    let imports = "import s\n".repeat(imports);
    vec![(
        "Corefile",
        format!("(s) {{\n{text}\n}}\n. {{\n{imports}}}\n"),
    )]
}

fn view(condition: &str) -> Files {
    block(&format!("view v {{\nexpr {condition}\n}}"))
}

fn pool(targets: usize) -> String {
    let targets = numbered(targets, "192.0.2.@ ");
    format!("pool p@.example {{\ntarget {targets}\n}}\n")
}

fn zone(lines: &str) -> Files {
    let data = format!("@ 60 SOA ns admin 1 60 60 60 60\n{lines}\n");
    let mut files = with_file("file data", data);
    files.push(("empty", String::new()));
    files
}
