//! Detection of copy-and-paste artifacts such as code fences, typographic quotes and no-break
//! spaces.

use crate::is_quote;

/// Returns a hint for the user if a line contains a copy-and-paste artifact.
pub fn paste_error_hint(line: &str) -> Option<&'static str> {
    if line.trim_start().starts_with("```") {
        return Some("this line is a Markdown code fence: remove it");
    }
    line.chars().find_map(|c| match c {
        '"' | '\'' => None,
        _ if is_quote(c) => {
            Some("there is a typographic quote in this line: replace it with a plain ASCII quote")
        }
        _ if c.is_whitespace() && !c.is_ascii() => {
            Some("there is a no-break space in this line: replace it with a plain space")
        }
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paste_artifacts_are_reported() {
        for (line, found) in [
            ("```yaml", Some("Markdown")),
            ("rule:\u{a0}x", Some("no-break space")),
            ("rule: \u{201c}x\u{201d}", Some("typographic quote")),
            ("rule: \"x\" 'y'", None),
        ] {
            let hint = paste_error_hint(line);
            assert_eq!(hint.is_some(), found.is_some(), "{line}");
            assert!(hint.unwrap_or_default().contains(found.unwrap_or_default()));
        }
    }
}
