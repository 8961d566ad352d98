//! Sentences and tables about block lists, rules and pauses.

use std::time::Duration;

use portolan_console::text::age::age;
use portolan_console::text::columns::table;
use portolan_console::text::elapsed_since;
use portolan_console::text::shell::shell_word;

use super::items::{BlockListItem, BlockPauseItem, BlockRuleItem, BlockingOverview};

/// Formats the lists, rules and pauses as lines for a terminal.
pub(crate) fn show_blocking(overview: &BlockingOverview) -> Vec<String> {
    let mut lines = match &overview.lists[..] {
        [] => vec!["No lists are configured.".to_owned()],
        lists => list_table(lists),
    };
    let (Some(rules), Some(pauses)) = (&overview.rules, &overview.pauses) else {
        let note = "To see rules and pauses, run this command as root on the server's host.";
        lines.extend([String::new(), note.to_owned()]);
        return lines;
    };
    if !rules.is_empty() {
        let head = ["RULE", "NAME", "CLIENT", "AUTHOR"].map(str::to_owned);
        let rows = rules.iter().map(|rule| {
            [
                &rule.action,
                rule.display_name(),
                rule.clients(),
                &rule.author,
            ]
            .map(str::to_owned)
        });
        lines.push(String::new());
        lines.extend(table(&Vec::from_iter([head].into_iter().chain(rows))));
    }
    if !pauses.is_empty() {
        lines.push(String::new());
        lines.extend(pauses.iter().map(BlockPauseItem::sentence));
    }
    lines
}

fn list_table(lists: &[BlockListItem]) -> Vec<String> {
    let head = [
        "SOURCE",
        "RULES",
        "SKIPPED",
        "BLOCKED",
        "LAST-SUCCESS",
        "ERROR",
    ];
    let rows = lists.iter().map(|list| {
        [
            list.label(),
            list.rules.to_string(),
            list.skipped_lines.to_string(),
            list.blocked_queries.to_string(),
            list.last_success_age(),
            list.error.clone().unwrap_or_else(|| "-".to_owned()),
        ]
    });
    let head = head.map(str::to_owned);
    table(&Vec::from_iter([head].into_iter().chain(rows)))
}

impl BlockListItem {
    /// Returns the source, with a mark if it is an allow list.
    pub(super) fn label(&self) -> String {
        match &*self.kind {
            "allowlist" => format!("{} (allowlist)", self.source),
            _ => self.source.clone(),
        }
    }

    /// Returns the time since the last success, such as `5 min ago`, or `never`.
    pub(super) fn last_success_age(&self) -> String {
        let time = self.last_success.as_deref();
        match time.and_then(|time| humantime::parse_rfc3339(time).ok()) {
            Some(time) => format!("{} ago", age(elapsed_since(time))),
            None => "never".to_owned(),
        }
    }
}

impl BlockRuleItem {
    pub(super) fn display_name(&self) -> &str {
        self.name.strip_suffix('.').unwrap_or(&self.name)
    }

    pub(super) fn clients(&self) -> &str {
        self.client.as_deref().unwrap_or("all clients")
    }
}

impl BlockPauseItem {
    pub(super) fn sentence(&self) -> String {
        let clients = self.client.as_deref().unwrap_or("all clients");
        let remaining = age(Duration::from_secs(self.remaining_s));
        format!("Blocking is paused for {clients} for another {remaining}.")
    }
}

/// Returns a `portolan block` command that can be pasted into a shell.
pub(crate) fn block_command(action: &str, name: Option<&str>, client: Option<&str>) -> String {
    let mut words = vec!["portolan", "block", action];
    words.extend(client.into_iter().flat_map(|client| ["--client", client]));
    words.extend(name.filter(|name| name.starts_with('-')).map(|_| "--"));
    words.extend(name);
    let words: Vec<String> = words.into_iter().map(shell_word).collect();
    words.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_suggested_command_quotes_what_a_shell_would_interpret() {
        for (name, client, expected) in [
            ("a.example", None, "a.example"),
            ("a.example", Some("kids-*"), "--client 'kids-*' a.example"),
            ("it's.example", None, r"'it'\''s.example'"),
            ("-a.example", None, "-- -a.example"),
        ] {
            let command = block_command("allow", Some(name), client);
            assert_eq!(command, format!("portolan block allow {expected}"));
        }
    }
}
