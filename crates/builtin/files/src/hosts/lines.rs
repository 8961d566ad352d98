//! Finds the lines of hosts files that define a name, including invalid ones, for diagnostics. The
//! files are read again for each search.

use portolan_file_watch::paths;
use portolan_file_watch::paths::PathListing;
use portolan_proto::Name;

use super::parse::{HostsParseOptions, parse_lines};
use super::task::target;
use super::{HostsFileConfig, MAX_FILE_SIZE};

/// A line of a hosts file that defines the name being searched for, or would if the line were
/// valid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostsLineMatch {
    /// The path of the file, or `None` for an inline line of the configuration.
    pub file: Option<String>,
    /// The line number within the file or among the inline lines, starting at 1.
    pub number: usize,
    /// The parse error, if the line is invalid.
    pub error: Option<String>,
}

/// Returns the lines of a directive that define `name`, or would if they were valid. Blocks.
pub fn lines_with(config: &HostsFileConfig, name: &Name) -> Vec<HostsLineMatch> {
    let target = target(config);
    let mut lines = Vec::new();
    for path in &target.paths {
        let PathListing::Files { found, .. } = paths::list(path, &target.selection) else {
            continue;
        };
        for file in found {
            lines.extend(lines_of(&file.path, config, name));
        }
    }
    let inline = config.inline.iter().map(|line| line.as_bytes());
    lines.extend(
        search(inline, config, name).map(|(number, error)| HostsLineMatch {
            file: None,
            number,
            error,
        }),
    );
    lines
}

/// Returns the matching lines of one file, or none if it cannot be read.
fn lines_of(path: &str, config: &HostsFileConfig, name: &Name) -> Vec<HostsLineMatch> {
    let Ok(text) = portolan_text::file::read_text(path, MAX_FILE_SIZE) else {
        return Vec::new();
    };
    let lines = text.split(|&octet| octet == b'\n');
    let found = search(lines, config, name).map(|(number, error)| HostsLineMatch {
        file: Some(path.to_owned()),
        number,
        error,
    });
    found.collect()
}

/// Yields the number of each line that mentions `name` as a host, with its parse error if it is
/// invalid.
fn search<'l>(
    lines: impl Iterator<Item = &'l [u8]>,
    config: &HostsFileConfig,
    name: &Name,
) -> impl Iterator<Item = (usize, Option<String>)> {
    let options = HostsParseOptions::new(&HostsFileConfig {
        reverse: false,
        ..config.clone()
    });
    let first = name.labels().next().unwrap_or_default().to_vec();
    let is_candidate = move |line: &[u8]| {
        // A non-ASCII line may contain the name in its Unicode form, which a byte search would
        // miss.
        let mut parts = line.windows(first.len().max(1));
        !line.is_ascii() || parts.any(|part| part.eq_ignore_ascii_case(&first))
    };
    lines.enumerate().filter_map(move |(index, line)| {
        if !is_candidate(line) {
            return None;
        }
        let parsed = parse_lines(std::iter::once(line), &options);
        if parsed.entries.rows().any(|row| row.owner == *name) {
            return Some((index + 1, None));
        }
        let bad_line = parsed.bad_lines.into_iter().next()?;
        let text = String::from_utf8_lossy(line);
        let text = text.split('#').next().unwrap_or_default();
        let mut words = portolan_text::words(text);
        let has_it = words.any(|word| Name::from_host(word).is_ok_and(|it| it == *name));
        has_it.then(|| (index + 1, Some(bad_line.error.to_string())))
    })
}

#[cfg(test)]
mod tests {
    use portolan_corefile::position::{Located, SourcePosition};

    use super::*;

    #[test]
    fn valid_and_invalid_lines_with_a_name_are_found() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("hosts");
        let text = "# app.x\n192.0.2.1 App.X b.x\n192.0.2 app.x\n192.0.2.1 myapp.x\n192.0.2 b.x";
        std::fs::write(&path, text).unwrap();
        let path = path.to_str().unwrap().to_owned();
        let config = HostsFileConfig {
            files: vec![path.clone().into(), "/no/such/file".into()],
            inline: vec![Located::new(
                "192.0.2.2 app.x".to_owned(),
                &SourcePosition::start_of("Corefile"),
            )],
            ..HostsFileConfig::default()
        };
        let found = lines_with(&config, &"app.x".parse().unwrap());
        let line = |file: Option<&String>, number, error: Option<&str>| HostsLineMatch {
            file: file.cloned(),
            number,
            error: error.map(str::to_owned),
        };
        let expected = [
            line(Some(&path), 2, None),
            line(Some(&path), 3, Some("does not begin with an IP address")),
            line(None, 1, None),
        ];
        assert_eq!(found, expected);
    }
}
