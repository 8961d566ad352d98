//! `portolan members`: lists the members of the cluster, or forgets or marks one.

use anyhow::Context as _;
use portolan_admin::RouteMethod;
use portolan_admin::url::escaped;
use portolan_cluster::{MemberState, MemberStatus};
use portolan_console::HostMarkReport;
use portolan_daemon::ServerOptions;
use portolan_telemetry::log;

use crate::admin_client::AdminApiAddress;
use crate::api::{parse_response, show_lines};
use crate::show::columns::table;
use crate::show::show_member_problems;
use crate::terminal::print;

/// The arguments of `portolan members`.
#[derive(Debug, clap::Args)]
pub(super) struct ClusterMembersArgs {
    /// Server to connect to: `HOST:PORT` of its health endpoint, or `portolan/DNS-PORT` to choose
    /// among several on this host [default: `PORTOLAN_AT` if set, otherwise the local server]
    #[arg(long, value_name = "SERVER", global = true)]
    at: Option<String>,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(subcommand)]
    action: Option<MembersAction>,
}

#[derive(Debug, clap::Subcommand)]
enum MembersAction {
    /// Forget a host that was removed from the cluster, on all members
    #[command(aliases = ["remove", "delete", "rm"])]
    Forget {
        /// Name of the absent host
        name: String,
    },
    /// Mark a host whose absence is no alarm, such as a desktop, on all members
    OftenOff {
        /// Name of the host
        name: String,
    },
    /// Remove that mark, so that the members warn while the host is absent
    AlwaysOn {
        /// Name of the host
        name: String,
    },
}

/// Runs `portolan members`.
pub(super) fn run(options: &ServerOptions, args: &ClusterMembersArgs) -> anyhow::Result<()> {
    let server = AdminApiAddress::find(options, args.at.as_deref())?;
    match &args.action {
        None => list(&server, args),
        Some(MembersAction::Forget { name }) => {
            let path = format!("/members/forget?name={}", escaped(name));
            print(server.request(RouteMethod::Post, &path)?.trim_end());
            Ok(())
        }
        Some(MembersAction::OftenOff { name }) => mark(&server, "often-off", name),
        Some(MembersAction::AlwaysOn { name }) => mark(&server, "always-on", name),
    }
}

fn mark(server: &AdminApiAddress, mark: &str, name: &str) -> anyhow::Result<()> {
    let path = format!("/api/v1/members/{mark}?name={}", escaped(name));
    let report: HostMarkReport = parse_response(&server.request(RouteMethod::Post, &path)?)?;
    show_lines(&[report.text]);
    Ok(())
}

fn list(server: &AdminApiAddress, args: &ClusterMembersArgs) -> anyhow::Result<()> {
    let path = if args.json {
        "/members"
    } else {
        "/members?absent=true"
    };
    let body = server.get(path)?;
    let members: Vec<MemberStatus> =
        serde_json::from_str(&body).context("the server did not return a valid list of members")?;
    print(&if args.json {
        body
    } else {
        format_members(&members)
    });
    if !args.json && !members.is_empty() {
        let lines = match server
            .get("/api/v1/status")
            .and_then(|body| parse_response(&body))
        {
            Ok(status) => show_member_problems(&status),
            // The health endpoint need not have a console.
            Err(_) => {
                vec!["The problems of the members cannot be read at this address.".to_owned()]
            }
        };
        let mut text = String::new();
        for line in lines {
            text.push('\n');
            log::escape(&line, &mut text);
        }
        if !text.is_empty() {
            print(&text);
        }
    }
    Ok(())
}

fn format_members(members: &[MemberStatus]) -> String {
    if members.is_empty() {
        return "no cluster".to_owned();
    }
    let head = [
        "NAME",
        "ADDRESS",
        "STATE",
        "DOCKER-RECORDS",
        "SERVED",
        "REVISION",
    ]
    .map(str::to_owned);
    let mut rows = vec![head];
    rows.extend(members.iter().map(row));
    table(&rows).join("\n")
}

fn row(member: &MemberStatus) -> [String; 6] {
    [
        member.name.clone(),
        member.address.clone().unwrap_or_default(),
        if member.behind {
            "behind".to_owned()
        } else {
            member.state.as_str().to_owned()
        },
        member.records.to_string(),
        match (member.held, member.served) {
            (true, _) => "held",
            (false, true) => "yes",
            (false, false) => "no",
        }
        .to_owned(),
        match member.state {
            MemberState::Absent => "-".to_owned(),
            _ => format!("{}.{}", member.epoch, member.version),
        },
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(name: &str, records: usize) -> MemberStatus {
        MemberStatus {
            id: format!("{name}#0000000000000001"),
            name: name.to_owned(),
            address: Some("192.0.2.1:7946".to_owned()),
            state: MemberState::Alive,
            epoch: 1,
            version: 12,
            records,
            served: true,
            complete: true,
            behind: false,
            held: false,
        }
    }

    #[test]
    fn a_member_serializes_with_these_fields() {
        assert_eq!(
            serde_json::to_string(&[member("a", 3)]).unwrap(),
            concat!(
                r#"[{"id":"a#0000000000000001","name":"a","address":"192.0.2.1:7946","#,
                r#""state":"alive","epoch":1,"version":12,"records":3,"served":true,"#,
                r#""complete":true,"behind":false,"held":false}]"#
            )
        );
    }

    #[test]
    fn members_are_shown_in_columns() {
        assert_eq!(
            format_members(&[member("a", 3), member("longer", 1000)]),
            "NAME    ADDRESS         STATE  DOCKER-RECORDS  SERVED  REVISION\n\
             a       192.0.2.1:7946  alive  3               yes     1.12\n\
             longer  192.0.2.1:7946  alive  1000            yes     1.12"
        );
        assert_eq!(format_members(&[]), "no cluster");
    }
}
