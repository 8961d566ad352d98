//! `portolan publish`: lists published names, confirms deletions, requests takeovers, or runs the
//! publishers once.

use portolan_cli::{CommandGroup, PluginCommand};
use portolan_inspection::items::{NamePublishExplanation, PublicationState};

use self::once::{PublishOnceOptions, names_to_take_over, run_cycles};
mod once;

use anyhow::{anyhow, ensure};
use clap::Subcommand;
use portolan_admin::RouteMethod;
use portolan_admin::url::escaped;
use portolan_cli::admin_client::AdminApiAddress;
use portolan_cli::api::{ServerConnectionArgs, parse_response, show};
use portolan_cli::exit::EXIT_DEGRADED;
use portolan_daemon::ServerOptions;
use portolan_inspection::ListPage;

use crate::{PublishRunResult, PublishedZoneReport};

/// The exit code when changes remain unapplied, or when this configuration owns no record.
const EXIT_INCOMPLETE: u8 = 4;

/// List or synchronize the names that are published to external DNS providers
#[derive(Debug, clap::Parser)]
#[command(name = "publish")]
pub(crate) struct PublishArgs {
    /// Synchronize the zones once and exit; needs no running server
    #[arg(long, group = "alone", conflicts_with_all = ["at", "json"])]
    once: bool,
    /// Delete all records that this configuration owns and exit; stop the server first
    #[arg(long, group = "alone", conflicts_with_all = ["at", "json"])]
    withdraw: bool,
    /// With --once or --withdraw: show the changes without making them
    #[arg(long, requires = "alone")]
    dry_run: bool,
    /// Take over the existing records of these names; with --once, needs no running server
    #[arg(long, value_name = "NAME", num_args = 1.., conflicts_with = "withdraw")]
    take_over: Vec<String>,
    /// With --take-over: take the records over only in this publisher
    #[arg(long, value_name = "NAME", requires = "take_over")]
    publisher: Option<String>,
    #[command(subcommand)]
    action: Option<PublishAction>,
    #[command(flatten)]
    server: ServerConnectionArgs,
}

/// The subcommands of `portolan publish`.
#[derive(Debug, Subcommand)]
enum PublishAction {
    /// Allow deletions that a publisher is holding back because they exceed `max_delete`
    Confirm {
        /// Name of the publisher
        name: String,
        #[command(flatten)]
        server: ServerConnectionArgs,
    },
}

impl PluginCommand for PublishArgs {
    const EXAMPLE: Option<(CommandGroup, &'static str)> = Some((CommandGroup::Change, "publish"));

    const READS_CONFIG: bool = true;

    const PRINTS_LIST: bool = true;

    fn run(&self, options: &ServerOptions) -> anyhow::Result<u8> {
        if self.once || self.withdraw {
            return once(options, self);
        }
        match &self.action {
            None if self.take_over.is_empty() => list(options, &self.server),
            None => take_over(options, self),
            Some(PublishAction::Confirm { .. }) if !self.take_over.is_empty() => Err(anyhow!(
                "'confirm' and --take-over are separate commands: run one after the other"
            )),
            Some(PublishAction::Confirm { name, server }) => {
                let path = format!("/api/v1/publish/confirm?name={}", escaped(name));
                let at = server.at.as_deref().or(self.server.at.as_deref());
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
        }
    }
}

/// Runs one cycle of each publisher without a server, and returns the exit code.
fn once(options: &ServerOptions, args: &PublishArgs) -> anyhow::Result<u8> {
    ensure!(
        args.action.is_none(),
        "'confirm' needs a running server: remove --once and --withdraw"
    );
    let request = PublishOnceOptions {
        withdraw: args.withdraw,
        dry_run: args.dry_run,
        take_over: &args.take_over,
        publisher: args.publisher.as_deref(),
    };
    let result = portolan_daemon::run_without_server(options, async |config, services| {
        run_cycles(config, &request, services).await
    });
    Ok(match result? {
        PublishRunResult::Done => 0,
        PublishRunResult::Incomplete | PublishRunResult::Empty => EXIT_INCOMPLETE,
        PublishRunResult::Failed => 1,
    })
}

/// Requests the takeovers from the running server, and returns the exit code.
fn take_over(options: &ServerOptions, args: &PublishArgs) -> anyhow::Result<u8> {
    let only = args
        .publisher
        .as_deref()
        .map(|publisher| format!("&publisher={}", escaped(publisher)))
        .unwrap_or_default();
    let mut code = 0;
    for name in names_to_take_over(&args.take_over)? {
        let name = name.to_string();
        let name = name.trim_end_matches('.');
        let path = format!("/api/v1/publish/take-over?name={}{only}", escaped(name));
        let body = post(options, args.server.at.as_deref(), &path)?;
        let mut lines = Vec::new();
        for publication in parse_response::<ListPage<NamePublishExplanation>>(&body)?.items {
            lines.push(format!("{name}: {}", publication.text));
            lines.extend(publication.remedy.map(|remedy| format!("  {remedy}")));
            if publication.state != PublicationState::Published {
                code = EXIT_DEGRADED;
            }
        }
        show(&args.server, &body, lines);
    }
    Ok(code)
}

fn post(options: &ServerOptions, at: Option<&str>, path: &str) -> anyhow::Result<String> {
    AdminApiAddress::find(options, at)?.request(RouteMethod::Post, path)
}

/// Prints the names of all publishers, and returns the exit code.
fn list(options: &ServerOptions, server: &ServerConnectionArgs) -> anyhow::Result<u8> {
    let body =
        AdminApiAddress::find(options, server.at.as_deref())?.get("/api/v1/publish?limit=1000")?;
    let zones = parse_response::<ListPage<PublishedZoneReport>>(&body)?.items;
    show(server, &body, format_zones(&zones));
    let is_stuck = |zone: &PublishedZoneReport| {
        zone.failure.is_some()
            || zone
                .names
                .iter()
                .any(|name| name.state == PublicationState::Held)
    };
    Ok(if zones.iter().any(is_stuck) {
        EXIT_DEGRADED
    } else {
        0
    })
}

/// Formats zone reports as lines of text.
fn format_zones(zones: &[PublishedZoneReport]) -> Vec<String> {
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
            .filter(|it| it.state != PublicationState::Published)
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
    use super::*;
    use crate::PublishedNameReport;

    #[test]
    fn each_name_is_shown_with_its_state_and_reason() {
        let report = PublishedZoneReport {
            publisher: "rfc2136".to_owned(),
            zone: "example.org.".to_owned(),
            success: Some("2026-01-01T00:00:00Z".to_owned()),
            failure: Some("no answer within 10s".to_owned()),
            hint: None,
            elsewhere: None,
            names: vec![PublishedNameReport {
                name: "app.example.org.".to_owned(),
                state: PublicationState::Manual,
                since: "2026-01-01T00:00:00Z".to_owned(),
                why: Some("it was created manually".to_owned()),
                sources: vec!["container app".to_owned()],
            }],
        };
        assert_eq!(
            format_zones(&[report]),
            [
                "rfc2136 in example.org.: failing, last synchronized at 2026-01-01T00:00:00Z",
                "  no answer within 10s",
                "  app.example.org.  manual since 2026-01-01T00:00:00Z  container app",
                "    it was created manually",
            ]
        );
    }
}
