//! Removes the white space that only makes templates readable.

/// Joins the lines of an HTML text, by the rule that [`super::render`] states. Values are escaped,
/// so each `<` and `>` belongs to a tag.
pub(super) fn join_lines(html: &str) -> String {
    let mut joined = String::with_capacity(html.len());
    for line in html
        .lines()
        .map(str::trim_ascii)
        .filter(|line| !line.is_empty())
    {
        if !joined.is_empty() && needs_space(&joined, line) {
            joined.push(' ');
        }
        joined.push_str(line);
    }
    joined
}

fn needs_space(before: &str, after: &str) -> bool {
    let last_tag = before
        .strip_suffix('>')
        .and_then(|rest| rest.rsplit('<').next());
    match last_tag {
        Some(tag) => tag.starts_with('/') && !after.starts_with('<'),
        None => !after.starts_with("</"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_break_is_a_space_only_beside_text_and_between_attributes() {
        for (html, expected) in [
            (
                "\n<tr>\n  <th>a</th>\n\n  <td>\n    b\n  </td>\n</tr>\n",
                "<tr><th>a</th><td>b</td></tr>",
            ),
            (
                "One.\n  Run\n  <code>it</code>\n  now.",
                "One. Run <code>it</code> now.",
            ),
            ("<input hidden\n  required>", "<input hidden required>"),
            ("<b>a</b> <i>b  c</i>", "<b>a</b> <i>b  c</i>"),
        ] {
            assert_eq!(join_lines(html), expected);
        }
    }
}
