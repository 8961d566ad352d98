//! Sentences and tables about lists, rules, pauses, clients and groups.

use std::time::Duration;

use portolan_cli::show::columns::table;
use portolan_household::Audience;
use portolan_household::catalog::CATALOG;
use portolan_inspection::text::age::age;
use portolan_inspection::text::elapsed_since;
use portolan_text::shell_word;

use super::items::{
    BlockListItem, BlockPauseItem, BlockRuleEffect, BlockRuleItem, GroupItem, NamedClientItem,
    ServiceItem,
};
use super::outlook::{ClockTime, Outlook};

pub(crate) fn show_lists(lists: &[BlockListItem]) -> Vec<String> {
    match lists {
        [] => vec!["No lists are configured. portolan block list catalog shows some.".to_owned()],
        lists => list_table(lists),
    }
}

pub(crate) fn show_rules(rules: &[BlockRuleItem]) -> Vec<String> {
    let rows = rules.iter().map(|rule| {
        let comment = rule.comment.as_deref().unwrap_or("-");
        [
            &rule.action.to_string(),
            &rule.label_with_time(),
            &rule.shown_clients(),
            &rule.author,
            comment,
        ]
        .map(str::to_owned)
    });
    titled(["RULE", "NAME", "CLIENT", "AUTHOR", "COMMENT"], rows)
}

pub(crate) fn show_catalog() -> Vec<String> {
    let rows = CATALOG
        .iter()
        .map(|it| [it.name, it.publisher, it.description].map(str::to_owned));
    titled(["NAME", "PUBLISHER", "DESCRIPTION"], rows)
}

pub(crate) fn show_services(services: &[ServiceItem]) -> Vec<String> {
    let rows = services.iter().map(|it| {
        [
            &it.id,
            &it.name,
            it.group.as_deref().unwrap_or("-"),
            &it.rules.to_string(),
        ]
        .map(str::to_owned)
    });
    titled(["ID", "NAME", "GROUP", "RULES"], rows)
}

pub(crate) fn show_clients(clients: &[NamedClientItem]) -> Vec<String> {
    if clients.is_empty() {
        return vec![
            "No clients are named. portolan clients lists the devices that were seen.".to_owned(),
        ];
    }
    let rows = clients.iter().map(|it| {
        let origin = if it.configured {
            "Corefile"
        } else {
            "settings"
        };
        let state = state_text(it.offline, it.changes_in_s);
        [
            &it.name,
            &it.group,
            origin,
            &joined(&it.ids),
            &state,
            it.label.as_deref().unwrap_or("-"),
        ]
        .map(str::to_owned)
    });
    titled(["NAME", "GROUP", "FROM", "IDS", "STATE", "LABEL"], rows)
}

pub(crate) fn show_groups(groups: &[GroupItem]) -> Vec<String> {
    let rows = groups.iter().map(|it| {
        let [filtering, safe_search] = [it.filtering, it.safe_search].map(on_or_off);
        [
            &it.name,
            &state_text(it.offline, it.changes_in_s),
            filtering,
            safe_search,
            &it.schedule_text(),
            &joined(&it.clients),
        ]
        .map(str::to_owned)
    });
    titled(
        [
            "NAME",
            "STATE",
            "FILTERING",
            "SAFE-SEARCH",
            "OFFLINE",
            "CLIENTS",
        ],
        rows,
    )
}

/// Formats a duration without rounding, such as `1h 30m`.
pub(super) fn exact_duration(duration: Duration) -> String {
    humantime::format_duration(duration)
        .to_string()
        .replace("days", "d")
        .replace("day", "d")
}

fn titled<const N: usize>(head: [&str; N], rows: impl Iterator<Item = [String; N]>) -> Vec<String> {
    let mut lines = vec![head.map(str::to_owned)];
    lines.extend(rows);
    table(&lines)
}

fn joined(words: &[String]) -> String {
    if words.is_empty() {
        "-".to_owned()
    } else {
        words.join(", ")
    }
}

fn state_text(is_offline: bool, changes_in_s: Option<u64>) -> String {
    let state = if is_offline { "offline" } else { "online" };
    match changes_in_s.map(Duration::from_secs) {
        Some(time) => format!("{state} for {}", age(time)),
        None => state.to_owned(),
    }
}

fn on_or_off(is_on: bool) -> &'static str {
    if is_on { "on" } else { "off" }
}

fn audience_text(client: Option<&String>, group: Option<&String>) -> String {
    let group = group.map(|name| format!("the group {name}"));
    client
        .cloned()
        .or(group)
        .unwrap_or_else(|| "all clients".to_owned())
}

fn list_table(lists: &[BlockListItem]) -> Vec<String> {
    let head = [
        "NAME",
        "RULES",
        "SKIPPED",
        "BLOCKED",
        "LAST-SUCCESS",
        "ERROR",
        "SOURCE",
    ];
    let rows = lists.iter().map(|list| {
        [
            list.name.clone(),
            list.rules.to_string(),
            list.skipped_lines.to_string(),
            if list.private {
                "-".to_owned()
            } else {
                list.blocked_queries.to_string()
            },
            list.last_success_age(),
            list.error.clone().unwrap_or_else(|| "-".to_owned()),
            list.label(),
        ]
    });
    titled(head, rows)
}

impl BlockListItem {
    /// Returns the source, with what sets the list apart from a block list for everyone.
    pub(super) fn label(&self) -> String {
        let marks = [
            self.is_allowlist().then(|| "allowlist".to_owned()),
            self.selection().map(|groups| format!("for {groups}")),
            self.always.then(|| "always".to_owned()),
            self.disabled.then(|| "disabled".to_owned()),
        ];
        let text = marks.into_iter().flatten().collect::<Vec<_>>().join("; ");
        if text.is_empty() {
            self.source.clone()
        } else {
            format!("{} ({text})", self.source)
        }
    }

    /// Returns the groups of a list that is not for all.
    pub(super) fn selection(&self) -> Option<String> {
        match (&self.groups[..], &self.except_groups[..]) {
            _ if self.private => Some("some groups".to_owned()),
            ([], []) => None,
            (groups, []) => Some(joined(groups)),
            (_, exceptions) => Some(format!("all groups except {}", joined(exceptions))),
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
        match self.name.as_str() {
            "/./" => "*",
            name => name.trim_suffix('.'),
        }
    }

    /// Returns the label, followed by the time and by a mark that names do not have by default.
    fn label_with_time(&self) -> String {
        let time = self
            .remaining_s
            .map(|seconds| format!("for another {}", age(Duration::from_secs(seconds))))
            .or_else(|| (!self.during.is_empty()).then(|| self.during.join("; ")));
        let marks = time
            .into_iter()
            .chain(self.mark().map(str::to_owned))
            .collect::<Vec<_>>()
            .join("; ");
        if marks.is_empty() {
            self.label()
        } else {
            format!("{} ({marks})", self.label())
        }
    }

    /// Says that a pause does not lift the rule, or that it does not lift offline time.
    pub(super) fn mark(&self) -> Option<&'static str> {
        match (self.action == BlockRuleEffect::Deny, self.always) {
            (true, true) => Some("also during a pause"),
            (false, false) if self.client.is_some() || self.group.is_some() => {
                Some("except during offline time")
            }
            _ => None,
        }
    }

    /// Returns the name, with a mark if the rule is exact.
    pub(super) fn label(&self) -> String {
        format!(
            "{}{}",
            self.display_name(),
            if self.exact { " (exact)" } else { "" }
        )
    }

    pub(super) fn clients(&self) -> String {
        audience_text(self.client.as_ref(), self.group.as_ref())
    }

    /// Like [`Self::clients`], with the name of a device before its MAC address.
    pub(super) fn shown_clients(&self) -> String {
        match &self.client_name {
            Some(name) => format!("{name} ({})", self.clients()),
            None => self.clients(),
        }
    }
}

impl BlockPauseItem {
    pub(super) fn is_for_all(&self) -> bool {
        self.client.is_none() && self.group.is_none()
    }

    pub(super) fn clients(&self) -> String {
        audience_text(self.client.as_ref(), self.group.as_ref())
    }

    pub(crate) fn sentence(&self) -> String {
        let remaining = age(Duration::from_secs(self.remaining_s));
        format!(
            "Blocking is paused for {} for another {remaining}.",
            self.clients()
        )
    }
}

impl GroupItem {
    pub(super) fn settings_sentence(&self) -> String {
        let [filtering, safe_search] = [self.filtering, self.safe_search].map(on_or_off);
        let options = format!("Filtering is {filtering}, and safe search is {safe_search}.");
        if self.schedule.is_empty() {
            options
        } else {
            format!("{options} The offline times are {}.", self.schedule_text())
        }
    }

    pub(super) fn state_sentence(&self) -> String {
        format!(
            "The group {} is {}.",
            self.name,
            self.outlook().sentence_part()
        )
    }

    pub(super) fn outlook(&self) -> Outlook {
        let remaining = self
            .changes_in_s
            .map(|seconds| Duration::from_secs(seconds.saturating_sub(1)));
        Outlook {
            is_offline: self.offline,
            until: remaining.map(|time| ClockTime::after(time, self.time_zone.as_deref())),
        }
    }

    fn schedule_text(&self) -> String {
        match &self.time_zone {
            Some(zone) if !self.schedule.is_empty() => {
                format!("{} ({zone})", self.schedule.join("; "))
            }
            _ => "-".to_owned(),
        }
    }
}

/// Returns a `portolan block` command that can be pasted into a shell.
pub(crate) fn block_command(action: &str, name: Option<&str>, audience: &Audience) -> String {
    let option = match audience {
        Audience::All => None,
        Audience::Group(name) => Some(("--group", name.to_string())),
        Audience::Clients(pattern) => Some(("--client", pattern.to_string())),
    };
    let mut words = vec!["portolan", "block", action];
    words.extend(
        option
            .iter()
            .flat_map(|(option, value)| [option, value.as_str()]),
    );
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
            let audience =
                client.map_or(Audience::All, |it| Audience::Clients(it.parse().unwrap()));
            let command = block_command("allow", Some(name), &audience);
            assert_eq!(command, format!("portolan block allow {expected}"));
        }
    }
}
