//! Large configurations load in seconds.
//!
//! Nothing is timed. At these sizes, quadratic work exceeds the timeout of the test runner.

use portolan_config::load_toml;

use crate::support::{assert_refused, config, load, load_options, load_with};

/// Repeats a text with the numbers below `count` in place of `@`.
fn numbered(count: usize, text: &str) -> String {
    (0..count)
        .map(|number| text.replace('@', &number.to_string()))
        .collect()
}

#[test]
#[ignore = "needs cpu-time"]
fn many_zones_in_a_block() {
    let zones = numbered(80_000, "z@.example ");
    let config = config(&format!("{zones}{{\ncache\nforward . 192.0.2.1\n}}"));
    assert!(config.blocks[0].stages().iter().all(|stage| stage.reached));
}

#[test]
fn many_exceptions_of_a_forward() {
    let zones = numbered(80_000, "z@.example ");
    let config = config(&format!(
        ". {{\nforward . 192.0.2.1 {{\nexcept {zones}\n}}\nwhoami\n}}"
    ));
    assert!(config.blocks[0].stages().iter().all(|stage| stage.reached));
}

#[test]
fn a_covered_forward_is_found_in_a_large_block() {
    let lines = numbered(50_000, "forward z@.example 192.0.2.1\n");
    let text = format!(". {{\n{lines}forward a.z7.example 192.0.2.2\nforward . 192.0.2.3\n}}");
    let warnings = load(&text).unwrap().warnings;
    let [only] = &warnings[..] else {
        panic!("{warnings:?}");
    };
    assert_eq!(only.position.line, 50_002);
    assert!(only.message.contains("at Corefile:9:1 already"), "{only}");
}

#[test]
#[ignore = "needs cpu-time"]
fn many_blocks_and_ports() {
    let blocks: String = (1..=40_000)
        .map(|port| format!(".:{port} {{\nwhoami\n}}\n"))
        .collect();
    assert_eq!(config(&blocks).blocks.len(), 40_000);
}

#[test]
fn many_unknown_directives() {
    let errors = load(&format!(". {{\n{}}}", numbered(60_000, "unknown@\n"))).unwrap_err();
    assert_eq!(errors.lines().count(), 100);
}

#[test]
fn a_long_condition() {
    let ranges = numbered(60_000, "client_ip() == '10.0.0.0/8' || id() == @ || ");
    let config = config(&format!(
        ". {{\nview v {{\nexpr {ranges} false\n}}\nwhoami\n}}"
    ));
    assert_eq!(config.blocks[0].view_name(), "v");
}

#[test]
fn a_line_of_unclosed_references() {
    assert_refused(
        &format!(". {{\n{}\n}}", "{$a: ".repeat(200_000)),
        &["Unknown directive"],
    );
}

#[test]
#[ignore = "needs cpu-time"]
fn a_toml_array_on_one_line_has_correct_columns() {
    let line = format!("zones = [\"é\", {}", numbered(100_000, "\"z@.example\", "));
    let options = load_options(&|_: &str| None);
    let text = format!("[[server]]\n{line}true]\n");
    let errors = load_toml("a.toml", &text, &options).unwrap_err();
    let position = errors.iter().next().unwrap().position();
    assert_eq!(
        position.to_string(),
        format!("a.toml:2:{}", line.chars().count() + 1)
    );
}

#[test]
fn ranges_count_as_their_reverse_zones_but_not_in_access_rules() {
    let ranges = "10.0.0.0/9 ".repeat(10_000);
    for text in [
        format!("{ranges}{{\nwhoami\n}}"),
        format!(". {{\nforward . 192.0.2.1 {{\nexcept {ranges}\n}}\n}}"),
    ] {
        assert_refused(&text, &["more than 1000000 zones"]);
    }
    config(&format!(". {{\nacl {{\nblock net {ranges}\n}}\nwhoami\n}}"));
}

#[test]
fn variables_count_against_the_size_of_the_words() {
    let text = format!(". {{\nhosts {}\n}}", "\"{$A}\" ".repeat(100_000));
    let errors = load_with(&text, &[("A", &"a".repeat(60_000))]).unwrap_err();
    assert!(errors.contains("more than 128 MiB of words"), "{errors}");
}
