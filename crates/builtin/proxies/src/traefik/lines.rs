//! Finds the line of a name in a Traefik file. The parsers know only the lines of the rendered template.

use std::collections::HashMap;

use portolan_proto::Name;

/// The first line of each word in a file, outside of comment lines.
pub(super) struct WordLines<'a>(HashMap<&'a str, u32>);

impl<'a> WordLines<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        let is_separator = |character: char| {
            !character.is_alphanumeric() && !matches!(character, '.' | '-' | '_' | '*')
        };
        let mut lines = HashMap::new();
        for (line, number) in text.lines().zip(1..) {
            if !line.trim_start().starts_with('#') {
                for word in line.split(is_separator) {
                    lines.entry(word).or_insert(number);
                }
            }
        }
        Self(lines)
    }

    /// Returns the first line with the name. If a template builds the name, returns that of its router.
    pub(super) fn find(&self, name: &Name, router: &str) -> Option<u32> {
        let name = name.to_string();
        let toml_table = format!("http.routers.{router}");
        let name = name.trim_end_matches('.');
        let with_two_stars = format!("*{name}");
        [name, &with_two_stars, &toml_table, router]
            .into_iter()
            .find_map(|word| self.0.get(word).copied())
    }
}
