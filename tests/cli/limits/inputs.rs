//! Builders of inputs that exceed a limit.

/// The names and contents of a test case's files. The configuration is called `Corefile`.
pub(super) type InputFiles = Vec<(String, String)>;

/// A row of the manual's limits table, the expected part of the message, and a builder for input
/// that exceeds the limit.
pub(super) type LimitCase = (&'static str, &'static str, fn() -> InputFiles);

/// Repeats a text with the numbers from 1 to `count` in place of `@`.
pub(super) fn numbered(count: usize, text: &str) -> String {
    (1..=count)
        .map(|number| text.replace('@', &number.to_string()))
        .collect()
}

pub(super) fn block(lines: &str) -> InputFiles {
    vec![("Corefile".to_owned(), format!("example {{\n{lines}\n}}\n"))]
}

pub(super) fn with_file(lines: &str, data: String) -> InputFiles {
    let mut files = block(lines);
    files.push(("data".to_owned(), data));
    files
}

pub(super) fn snippet(text: &str, imports: usize) -> InputFiles {
    let imports = "import s\n".repeat(imports);
    vec![(
        "Corefile".to_owned(),
        format!("(s) {{\n{text}\n}}\n. {{\n{imports}}}\n"),
    )]
}

pub(super) fn view(condition: &str) -> InputFiles {
    block(&format!("view v {{\nexpr {condition}\n}}"))
}

pub(super) fn pool(targets: usize) -> String {
    let targets = numbered(targets, "192.0.2.@ ");
    format!("pool p@.example {{\ntarget {targets}\n}}\n")
}

pub(super) fn zone(lines: &str) -> InputFiles {
    let data = format!("@ 60 SOA ns admin 1 60 60 60 60\n{lines}\n");
    let mut files = with_file("file data", data);
    files.push(("empty".to_owned(), String::new()));
    files
}
