//! Plain-text output for terminals. The caller must escape it before printing.

pub(crate) mod clients;
pub mod columns;
pub(crate) mod pools;

use portolan_inspection::items::{AnswerCause, ExplanationStepResult};
use portolan_inspection::text::count;
use portolan_inspection::{ListPage, QueryExplanation, RecordItem, ServerStatus};

use self::columns::table;

/// Formats a title with its text as one line, and the remedy as another.
fn sentences(title: &str, text: &str, remedy: Option<&str>) -> Vec<String> {
    let mut lines = vec![format!("{title} {text}").trim_end().to_owned()];
    lines.extend(
        remedy
            .filter(|remedy| !remedy.is_empty())
            .map(|remedy| format!("What to do: {remedy}")),
    );
    lines
}

/// Formats an explanation as lines of text.
pub fn show_explanation(explanation: &QueryExplanation) -> Vec<String> {
    let mut lines = sentences(
        &explanation.title,
        &explanation.text,
        explanation.remedy.as_deref(),
    );
    for (owner, url) in explanation.links() {
        lines.push(format!("Link to {owner}: {url}"));
    }
    for near in &explanation.near {
        let label = match near.cause {
            AnswerCause::Misspelled => "Similar name",
            _ => "Note",
        };
        lines.push(format!("{label}: {}", near.note()));
    }
    for problem in explanation.other_problems() {
        let title = format!("Related problem: {}", problem.title);
        lines.extend(sentences(&title, &problem.text, Some(&problem.remedy)));
    }
    for publication in &explanation.publications {
        lines.extend(sentences(
            &publication.text,
            "",
            publication.remedy.as_deref(),
        ));
    }
    lines.push(String::new());
    let texts = explanation.steps.iter().flat_map(|step| step.text.lines());
    let width = texts.map(|line| line.chars().count()).max().unwrap_or(0);
    for step in &explanation.steps {
        let marker = match step.result {
            ExplanationStepResult::Answers | ExplanationStepResult::Decides => "*",
            ExplanationStepResult::Passes => "o",
            _ => " ",
        };
        let written = step.written.as_deref().unwrap_or_default();
        let mut texts = step.text.lines();
        let first = texts.next().unwrap_or_default();
        let line = format!("{marker}  {:<17}  {first:<width$}  {written}", step.step);
        lines.push(line.trim_end().to_owned());
        let rest = texts.map(|text| format!("{:22}{text}", ""));
        lines.extend(rest);
    }
    lines
}

/// Formats records as a table, one line per row.
pub fn show_records(list: &ListPage<RecordItem>) -> Vec<String> {
    let head = ["NAME", "TYPE", "VALUE", "TTL", "OWNER", "STATE"].map(str::to_owned);
    let rows = list.items.iter().map(|row| {
        [
            row.name.trim_end_matches('.').to_owned(),
            row.rtype.clone(),
            row.value.trim_end_matches('.').to_owned(),
            row.ttl.to_string(),
            row.owner.phrase(),
            row.state_phrase(),
        ]
    });
    let rows: Vec<[String; 6]> = std::iter::once(head).chain(rows).collect();
    table(&rows)
}

/// Formats the problems of all members as one line each, ordered by host.
pub fn show_member_problems(status: &ServerStatus) -> Vec<String> {
    let mut problems: Vec<_> = status
        .problems
        .iter()
        .filter(|problem| !problem.duplicate)
        .collect();
    problems.sort_by_key(|problem| {
        let host = if problem.remote {
            problem.members.first()
        } else {
            None
        };
        (problem.remote, host)
    });
    problems
        .into_iter()
        .map(|problem| problem.with_host(&status.host).heading())
        .chain(status.not_reporting.iter().cloned())
        .collect()
}

/// Formats the server's status as lines of text.
pub fn show_status(status: &ServerStatus) -> Vec<String> {
    let (worst, others) = status.split_headline();
    let remedy = worst.map(|problem| &*problem.remedy);
    let mut lines = sentences(&status.title, &status.text, remedy);
    for problem in others {
        lines.push(String::new());
        let remedy = Some(&*problem.remedy);
        lines.extend(sentences(&problem.heading(), &problem.text, remedy));
    }
    if let Some(unlisted) = status.unlisted() {
        lines.extend([String::new(), unlisted]);
    }
    if !status.not_reporting.is_empty() {
        lines.extend([String::new(), status.not_reporting.join(" ")]);
    }
    if !status.lost_changes.is_empty() {
        lines.extend([String::new(), "Lost changes:".to_owned()]);
        lines.extend(status.lost_changes.iter().map(|text| format!("  {text}")));
    }
    lines.push(String::new());
    if let (Some(rate), Some([local, cached, forwarded, failed, blocked])) =
        (status.queries_per_s, status.whole_percentages())
    {
        let latency = status.p99_ms.map(|bound| match bound {
            ..1_000.0 => format!(", p99 latency under {:.1} ms", (bound * 10.0).ceil() / 10.0),
            _ => format!(", p99 latency under {:.1} s", (bound / 100.0).ceil() / 10.0),
        });
        let scope = match status.members {
            Some(2..) => " on this member",
            _ => "",
        };
        lines.push(format!(
            "Last minute{scope}: {rate:.1} queries/s{}",
            latency.unwrap_or_default()
        ));
        let mut shares = format!(
            "{local:.0} % local, {cached:.0} % cached, {forwarded:.0} % forwarded, \
             {failed:.0} % failed or refused"
        );
        shares.extend(
            status
                .blocked_pct
                .map(|_| format!(", {blocked:.0} % blocked")),
        );
        lines.push(shares);
    }
    lines.extend(
        status
            .blocking_summary()
            .map(|text| format!("Blocking: {text}")),
    );
    if let Some((members, away)) = status.members.zip(status.members_away) {
        lines.push(format!(
            "Cluster: {} running.",
            count(members.saturating_sub(away), "member")
        ));
    }
    if status.dynamic_zones > 0 {
        let records = status.dynamic_records;
        let zones = count(status.dynamic_zones, "zone");
        lines.push(format!("Dynamic records: {records} in {zones}."));
    }
    for etcd in &status.etcd {
        lines.push(format!("etcd {}: {}", etcd.name, etcd.summary()));
    }
    // Names of zone files are not counted, so a zero would mislead.
    let names = match status.names {
        0 => String::new(),
        names => format!("{}  ", count(names, "name")),
    };
    lines.push(format!(
        "{names}Portolan {} on {}",
        status.version, status.host
    ));
    lines
}

#[cfg(test)]
mod tests {
    use portolan_inspection::ServerProblemItem;

    use super::*;

    #[test]
    fn a_problem_of_another_member_is_shown_at_every_severity() {
        for severity in ["critical", "warning", "notice", "info"] {
            let title = "On attic: The disk is full.";
            let problem = ServerProblemItem {
                severity: severity.to_owned(),
                title: title.to_owned(),
                remedy: "Fix it.".to_owned(),
                remote: true,
                ..ServerProblemItem::default()
            };
            let status = ServerStatus {
                problems: vec![problem],
                ..ServerStatus::default()
            };
            let shown = show_status(&status).join("\n");
            assert!(
                shown.contains(title) && shown.contains("Fix it."),
                "{shown}"
            );
            assert!(show_member_problems(&status).join("\n").contains(title));
        }
    }
}
