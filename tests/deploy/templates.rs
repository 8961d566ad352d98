//! Checks that the templates of the console and the plugins stay readable.

use std::fs;
use std::path::Path;

use anyhow::ensure;

use super::files::files_below;

const MAX_LINE_LENGTH: usize = 140;

/// Returns the position and the text of each line of the templates that `is_wrong` selects.
fn lines_where(is_wrong: impl Fn(&str) -> bool) -> anyhow::Result<Vec<String>> {
    let mut files = files_below(&Path::new(env!("CARGO_MANIFEST_DIR")).join("crates"))?;
    files.retain(|file| {
        file.extension()
            .is_some_and(|extension| extension == "html")
    });
    ensure!(!files.is_empty(), "no templates were found");
    let mut found = Vec::new();
    for file in files {
        let text = fs::read_to_string(&file)?;
        let wrong = (1..).zip(text.lines()).filter(|(_, line)| is_wrong(line));
        found.extend(wrong.map(|(number, line)| format!("{}:{number}: {line}", file.display())));
    }
    Ok(found)
}

#[test]
fn no_line_of_a_template_is_too_long() -> anyhow::Result<()> {
    let long = lines_where(|line| line.chars().count() > MAX_LINE_LENGTH)?;
    ensure!(long.is_empty(), "put one element on a line: {long:#?}");
    Ok(())
}

#[test]
fn no_template_has_an_element_that_keeps_line_breaks() -> anyhow::Result<()> {
    let found = lines_where(|line| line.contains("<pre") || line.contains("<textarea"))?;
    ensure!(found.is_empty(), "page::render joins all lines: {found:#?}");
    Ok(())
}
