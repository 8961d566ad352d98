//! Each row of docs/operate/limits.md has a test that exceeds its limit under a memory cap.
//!
//! The test runner sets the cap: see `memory-cap` in .config/nextest.toml.

mod configuration;
mod inputs;
mod server;

use std::fs;
use std::path::Path;

use anyhow::{Context as _, bail, ensure};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

#[test]
fn each_row_of_the_manual_has_a_test() -> anyhow::Result<()> {
    let page = read("docs/operate/limits.md")?;
    let rows = page.lines().filter_map(|line| line.strip_prefix("| "));
    let cells = rows.skip(1).filter_map(|row| row.split(" | ").next());
    let mut documented: Vec<String> = cells.map(without_links).collect();
    let cases = configuration::CASES.iter().chain(server::CASES);
    let others = tested_elsewhere()?.into_iter().map(|[row, ..]| row);
    let mut tested: Vec<&str> = cases.map(|(row, ..)| *row).chain(others).collect();
    for row in &documented {
        ensure!(tested.contains(&row.as_str()), "no test for: {row}");
    }
    documented.sort_unstable();
    tested.sort_unstable();
    ensure!(documented == tested, "a case has no row, or two");
    Ok(())
}

#[test]
fn the_tests_of_other_modules_exist_and_are_capped() -> anyhow::Result<()> {
    let settings = read(".config/nextest.toml")?;
    let (_, capped) = settings.split_once("memory-cap").context("no cap")?;
    for [row, file, test] in tested_elsewhere()? {
        let exists = read(file)?.contains(&format!("fn {test}("));
        ensure!(exists, "{row}: there is no test {test} in {file}");
        let is_unit_test = file.contains("/src/");
        ensure!(is_unit_test || capped.contains(test), "{test} has no cap");
    }
    Ok(())
}

/// Returns the row, the file and the name of each test that is in another module.
fn tested_elsewhere() -> anyhow::Result<Vec<[&'static str; 3]>> {
    let lines = include_str!("limits/elsewhere.txt").lines().skip(1);
    let cells = |line: &'static str| match line.split(" | ").collect::<Vec<_>>()[..] {
        [row, file, test] => Ok([row, file, test]),
        _ => bail!("not three cells: {line}"),
    };
    lines.map(cells).collect()
}

fn read(path: &str) -> anyhow::Result<String> {
    fs::read_to_string(Path::new(ROOT).join(path)).context(path.to_owned())
}

fn without_links(cell: &str) -> String {
    let mut parts = cell.split("](");
    let first = parts.next();
    let rest = parts.filter_map(|part| Some(part.split_once(')')?.1));
    let text: String = first.into_iter().chain(rest).collect();
    text.replace('[', "")
}
