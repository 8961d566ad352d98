//! `portolan record`: changes and exports dynamic records.

use std::io::Write as _;

use anyhow::Context as _;
use clap::Subcommand;
use portolan_cli::admin_client::AdminApiAddress;
use portolan_cli::api::{ServerConnectionArgs, parse_response, show};
use portolan_cli::exit::EXIT_NO_RECORDS;
use portolan_cli::{CommandGroup, PluginCommand};
use portolan_console::escaped;
use portolan_console::records::editor::RecordChangeReport;
use portolan_daemon::ServerOptions;
use portolan_telemetry::admin::RouteMethod;
use serde_json::json;

use crate::console::recover::ZoneRecoveryReport;

/// Change custom records or those of a zone that has `dynupdate`, or export such a zone
#[derive(Debug, clap::Parser)]
#[command(name = "record")]
#[command(
    mut_arg("at", |arg| arg.global(true)),
    mut_arg("json", |arg| arg.global(true))
)]
pub(crate) struct RecordArgs {
    #[command(subcommand)]
    action: RecordCommand,
    #[command(flatten)]
    server: ServerConnectionArgs,
}

/// The subcommands of `portolan record`.
#[derive(Debug, Subcommand)]
enum RecordCommand {
    /// Replace all records of a name and type
    Set(NewRecordArgs),
    /// Add records, and keep the others of the name and type
    Add(NewRecordArgs),
    /// Delete the given records, or all of the name and type (exit code 5 if there are none)
    Delete {
        #[command(flatten)]
        rrset: RrsetArgs,
        /// Values of the records to delete [default: all]
        #[arg(value_name = "VALUE")]
        values: Vec<String>,
    },
    /// Print the dynamic records of a zone as a zone file
    Export {
        /// Name of the zone
        zone: String,
    },
    /// Write this host's records back to an etcd that was emptied, restored or replaced
    Recover {
        /// Name of the zone
        zone: String,
        /// Go on with what etcd has instead, or with the seed file if it has nothing
        #[arg(long)]
        accept_loss: bool,
    },
}

#[derive(Debug, clap::Args)]
struct RrsetArgs {
    /// Full domain name, or an IP address for a PTR record
    name: String,
    /// Record type, such as `A` or `TXT`
    #[arg(value_name = "TYPE")]
    rtype: String,
}

#[derive(Debug, clap::Args)]
struct NewRecordArgs {
    #[command(flatten)]
    rrset: RrsetArgs,
    /// One argument for each record, such as `192.0.2.9` or `'10 mail.example.org'`
    #[arg(value_name = "VALUE", required = true)]
    values: Vec<String>,
    /// TTL of all records of the name and type [default: their current TTL, otherwise 300]
    #[arg(long, value_name = "SECONDS")]
    ttl: Option<u32>,
}

impl PluginCommand for RecordArgs {
    const EXAMPLE: Option<(CommandGroup, &'static str)> = Some((
        CommandGroup::Change,
        "record set nas.home.arpa A 192.168.1.20",
    ));

    fn run(&self, options: &ServerOptions) -> anyhow::Result<u8> {
        let server = AdminApiAddress::find(options, self.server.at.as_deref())?;
        let (method, rrset, request) = match &self.action {
            RecordCommand::Set(new) => {
                let request = json!({"ttl": new.ttl, "values": new.values});
                (RouteMethod::Put, &new.rrset, request.to_string())
            }
            RecordCommand::Add(new) => {
                let request = json!({"ttl": new.ttl, "add": new.values});
                (RouteMethod::Patch, &new.rrset, request.to_string())
            }
            RecordCommand::Delete { rrset, values } if values.is_empty() => {
                (RouteMethod::Delete, rrset, String::new())
            }
            RecordCommand::Delete { rrset, values } => {
                let request = json!({"remove": values});
                (RouteMethod::Patch, rrset, request.to_string())
            }
            RecordCommand::Export { .. } if self.server.json => {
                anyhow::bail!("export prints a zone file; for JSON, run portolan records --json")
            }
            RecordCommand::Export { zone } => return export(&server, zone),
            RecordCommand::Recover { zone, accept_loss } => {
                let path = format!("/api/v1/zones/{}/recover", escaped(zone));
                let request = json!({"accept_loss": accept_loss}).to_string();
                let body = server.request_with_body(RouteMethod::Post, &path, &request)?;
                let report: ZoneRecoveryReport = parse_response(&body)?;
                show(&self.server, &body, vec![report.text]);
                return Ok(0);
            }
        };
        let (name, rtype) = (escaped(&rrset.name), escaped(&rrset.rtype));
        let path = format!("/api/v1/records/{name}/{rtype}");
        let body = server.request_with_body(method, &path, &request)?;
        let report: RecordChangeReport = parse_response(&body)?;
        show(&self.server, &body, vec![report.text]);
        // A mistyped name or value must not look like success.
        let is_missing = !report.changed && matches!(self.action, RecordCommand::Delete { .. });
        Ok(if is_missing { EXIT_NO_RECORDS } else { 0 })
    }
}

/// Prints a zone file. It may be a backup, so a failed write is an error.
fn export(server: &AdminApiAddress, zone: &str) -> anyhow::Result<u8> {
    let text = server.get(&format!("/api/v1/zones/{}/export", escaped(zone)))?;
    // The server escapes all other bytes, and a terminal could interpret them.
    let is_plain = |byte: u8| byte.is_ascii_graphic() || matches!(byte, b' ' | b'\n');
    anyhow::ensure!(
        text.bytes().all(is_plain),
        "the response is not a zone file"
    );
    let mut output = std::io::stdout().lock();
    let written = output.write_all(text.as_bytes());
    written
        .and_then(|()| output.flush())
        .context("cannot write the zone file")?;
    Ok(0)
}
