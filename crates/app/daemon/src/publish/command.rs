//! `portolan publish`: lists published names, confirms deletions and requests takeovers.

use std::process::ExitCode;

use anyhow::anyhow;
use portolan_console::ListPage;
use portolan_console::PublicationItem;
use portolan_publish::ZoneReport;
use portolan_telemetry::admin::RouteMethod;

use super::takeover::names_to_take_over;
use crate::admin_client::AdminTarget;
use crate::admin_client::send_request_with_fallback;
use crate::cli::PublishAction;
use crate::cli::PublishArgs;
use crate::cli::ServerArgs;
use crate::cli::ServerOptions;
use crate::inspect::EXIT_DEGRADED;
use crate::inspect::finish;
use crate::inspect::parse_response;
use crate::inspect::show;
use crate::url::escaped;

/// Runs `portolan publish` against a running server.
pub(crate) fn publish(options: &ServerOptions, args: &PublishArgs) -> ExitCode {
    finish(match &args.action {
        None if args.take_over.is_empty() => list(options, &args.asker),
        None => take_over(options, args),
        Some(PublishAction::Confirm { .. }) if !args.take_over.is_empty() => Err(anyhow!(
            "'confirm' and --take-over are separate commands: run one after the other"
        )),
        Some(PublishAction::Confirm {
            name,
            asker: server,
        }) => {
            let path = format!("/api/v1/publish/confirm?name={}", escaped(name));
            let at = server.at.as_deref().or(args.asker.at.as_deref());
            post(options, at, &path).map(|body| {
                show(
                    server,
                    &body,
                    vec![format!(
                        "the publisher {name} will now carry out its held deletions"
                    )],
                );
                0
            })
        }
    })
}

/// Requests the takeovers from the running server, and returns the exit code.
fn take_over(options: &ServerOptions, args: &PublishArgs) -> anyhow::Result<u8> {
    let only = args.publisher.as_deref().map(escaped);
    let only = only
        .map(|it| format!("&publisher={it}"))
        .unwrap_or_default();
    let mut code = 0;
    for name in names_to_take_over(args)? {
        let name = name.to_string();
        let name = name.trim_end_matches('.');
        let path = format!("/api/v1/publish/take-over?name={}{only}", escaped(name));
        let body = post(options, args.asker.at.as_deref(), &path)?;
        let mut lines = Vec::new();
        for publication in parse_response::<ListPage<PublicationItem>>(&body)?.items {
            lines.push(format!("{name}: {}", publication.text));
            lines.extend(publication.remedy.map(|remedy| format!("  {remedy}")));
            if publication.state != "published" {
                code = EXIT_DEGRADED;
            }
        }
        show(&args.asker, &body, lines);
    }
    Ok(code)
}

/// Sends a POST request. Without `at`, only the server of this configuration may receive it.
fn post(options: &ServerOptions, at: Option<&str>, path: &str) -> anyhow::Result<String> {
    match AdminTarget::named(at) {
        Some(server) => server.request(RouteMethod::Post, path),
        None => send_request_with_fallback(options, None, RouteMethod::Post, path),
    }
}

/// Prints the names of all publishers, and returns the exit code.
fn list(options: &ServerOptions, server: &ServerArgs) -> anyhow::Result<u8> {
    let body =
        AdminTarget::find(options, server.at.as_deref())?.get("/api/v1/publish?limit=1000")?;
    let zones = parse_response::<ListPage<ZoneReport>>(&body)?.items;
    show(server, &body, format_zones(&zones));
    let is_stuck = |zone: &ZoneReport| {
        zone.failure.is_some() || zone.names.iter().any(|name| name.state == "held")
    };
    Ok(if zones.iter().any(is_stuck) {
        EXIT_DEGRADED
    } else {
        0
    })
}

/// Formats zone reports as lines of text.
fn format_zones(zones: &[ZoneReport]) -> Vec<String> {
    if zones.is_empty() {
        let text = "nothing is published yet: no 'publish' is in effect, or the publisher waits for a \
             source of names (see portolan status)";
        return vec![text.to_owned()];
    }
    let mut lines = Vec::new();
    for report in zones {
        let left = report
            .names
            .iter()
            .filter(|it| it.state != "published")
            .count();
        let since = match (&report.elsewhere, &report.success) {
            (Some(member), _) => {
                format!("published by the cluster member {member}: run this command there")
            }
            (None, Some(success)) if report.failure.is_some() => {
                format!("failing, last synchronized at {success}")
            }
            (None, Some(success)) if left > 0 => format!(
                "{left} of {} names not published at {success}",
                report.names.len()
            ),
            (None, Some(success)) => format!("up to date at {success}"),
            (None, None) => "not synchronized yet".to_owned(),
        };
        lines.push(format!("{} in {}: {since}", report.publisher, report.zone));
        if let Some(failure) = &report.failure {
            lines.push(format!("  {failure}"));
            lines.extend(report.hint.iter().map(|hint| format!("  {hint}")));
        }
        for name in &report.names {
            let sources = name.sources.join(", ");
            lines.push(format!(
                "  {}  {} since {}  {sources}",
                name.name, name.state, name.since
            ));
            lines.extend(name.why.iter().map(|why| format!("    {why}")));
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use portolan_publish::NameReport;

    use super::*;

    #[test]
    fn each_name_is_shown_with_its_state_and_reason() {
        let report = ZoneReport {
            publisher: "rfc2136".to_owned(),
            zone: "example.org.".to_owned(),
            success: Some("2026-01-01T00:00:00Z".to_owned()),
            failure: Some("no answer within 10s".to_owned()),
            hint: None,
            elsewhere: None,
            names: vec![NameReport {
                name: "app.example.org.".to_owned(),
                state: "manual".to_owned(),
                since: "2026-01-01T00:00:00Z".to_owned(),
                why: Some("somebody has made it".to_owned()),
                sources: vec!["container app".to_owned()],
            }],
        };
        assert_eq!(
            format_zones(&[report]),
            [
                "rfc2136 in example.org.: failing, last synchronized at 2026-01-01T00:00:00Z",
                "  no answer within 10s",
                "  app.example.org.  manual since 2026-01-01T00:00:00Z  container app",
                "    somebody has made it",
            ]
        );
    }
}
