//! Limits that `portolan check` enforces.

use std::fs;
use std::process::Command;

use anyhow::ensure;

use super::inputs::{LimitCase, block, numbered, pool, snippet, view, with_file, zone};
use crate::cli::fixture::BINARY;

pub(super) const CASES: &[LimitCase] = &[
    ("a configuration file", "the limit is 16 MiB", || {
        vec![("Corefile".to_owned(), "#".repeat((16 << 20) + 1))]
    }),
    ("an imported file", "67108864", || {
        with_file("import data", "#".repeat((64 << 20) + 1))
    }),
    ("imports of snippets", "(10000) exceeded", || {
        snippet("", 10_001)
    }),
    ("imports of files", "(100000) exceeded", || {
        with_file(&"import data\n".repeat(100_001), String::new())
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
                "Corefile".to_owned(),
                format!("{zones}{{\n{}}}", "acl\n".repeat(10_000)),
            )]
        },
    ),
    ("upstreams of one forward", "more than 15 TOs", || {
        block(&format!("forward . {}", numbered(16, "192.0.2.@ ")))
    }),
    (
        "nesting of a view condition",
        "more than 64 nested conditions",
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
    (
        "compiled regular expressions together",
        "more than 256 MiB",
        || block(&"rewrite name regex a{10000} b\n".repeat(300)),
    ),
    ("sources of local names", "more than 10000 sources", || {
        vec![(
            "Corefile".to_owned(),
            numbered(10_001, "z@.example {\nhosts /dev/null\n}\n"),
        )]
    }),
    (
        "nesting of a template",
        "more than 64 nested blocks",
        || {
            let answer = format!("{{{{{}1{}}}}}", "(".repeat(70), ")".repeat(70));
            block(&format!("template IN TXT {{\nanswer \"{answer}\"\n}}"))
        },
    ),
    ("a pattern of errors", "longer than 10000", || {
        block(&format!(
            "errors {{\nconsolidate 1s {}\n}}",
            "a".repeat(10_001)
        ))
    }),
    ("targets of one pool", "at most 128 targets", || {
        block(&numbered(1, &pool(129)))
    }),
    ("targets of all pools", "at most 10000 targets", || {
        block(&numbered(101, &pool(100)))
    }),
    ("checks of one pool", "at most 8 checks", || {
        block(&format!(
            "pool a.example {{\ntarget 192.0.2.1\n{}}}",
            numbered(9, "check tcp @\n")
        ))
    }),
    (
        "servers of one kind in wan-address",
        "at most 16 servers",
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
    ("records of a zone", "limited to 1000000 records", || {
        zone("$GENERATE 1-1000000 h$ A 192.0.2.1")
    }),
    (
        "size of the files of a zone, with what `$GENERATE` makes",
        "limited to 256 MiB",
        || zone(&format!("$GENERATE 1-100000 h$ TXT {}", "x".repeat(50_000))),
    ),
    (
        "blocklist directives of a server block",
        "at most 64",
        || block(&"blocklist\n".repeat(65)),
    ),
    (
        "lists of one *blocklist* directive",
        "at most 100 lists",
        || block(&format!("blocklist {}", numbered(101, "list@.txt "))),
    ),
    ("files of a zone", "limited to 1000 files", || {
        zone(&"$INCLUDE empty\n".repeat(1000))
    }),
    ("nesting of `$INCLUDE`", "more than 7 levels deep", || {
        zone("$INCLUDE data")
    }),
];

#[test]
#[ignore = "needs cpu-time"]
fn an_input_beyond_a_limit_is_an_error_that_names_the_limit() -> anyhow::Result<()> {
    let mut failures = Vec::new();
    for (row, expected, files) in CASES {
        let directory = tempfile::tempdir()?;
        for (name, content) in files() {
            fs::write(directory.path().join(name), content)?;
        }
        let output = Command::new(BINARY)
            .args(["check", "Corefile"])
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
