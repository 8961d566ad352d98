//! The subcommands of `portolan record` that concern a whole dynamic zone.

use std::io::Write as _;

use anyhow::Context as _;
use portolan_admin::RouteMethod;
use portolan_admin::url::escaped;
use portolan_cli::PluginCommand;
use portolan_cli::admin_client::AdminApiAddress;
use portolan_cli::api::{ServerConnectionArgs, fetch, parse_response, show};
use portolan_daemon::ServerOptions;
use serde_json::json;

use crate::console::recover::ZoneRecoveryReport;

/// Print the dynamic records of a zone as a zone file
#[derive(Debug, clap::Parser)]
#[command(name = "export")]
pub(crate) struct ExportArgs {
    /// Name of the zone
    zone: String,
    #[command(flatten)]
    server: ServerConnectionArgs,
}

/// Write this host's records back to an etcd that was emptied, restored or replaced
#[derive(Debug, clap::Parser)]
#[command(name = "recover")]
pub(crate) struct RecoverArgs {
    /// Name of the zone
    zone: String,
    /// Go on with what etcd has instead, or with the seed file if it has nothing
    #[arg(long)]
    accept_loss: bool,
    #[command(flatten)]
    server: ServerConnectionArgs,
}

impl PluginCommand for ExportArgs {
    const PARENT: Option<&'static str> = Some("record");

    /// The output may be a backup, so a failed write is an error.
    fn run(&self, options: &ServerOptions) -> anyhow::Result<u8> {
        anyhow::ensure!(
            !self.server.json,
            "export prints a zone file; for JSON, run portolan records --json"
        );
        let path = format!("/api/v1/zones/{}/export", escaped(&self.zone));
        let text = fetch(options, &self.server, &path)?;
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
}

impl PluginCommand for RecoverArgs {
    const PARENT: Option<&'static str> = Some("record");

    fn run(&self, options: &ServerOptions) -> anyhow::Result<u8> {
        let server = AdminApiAddress::find(options, self.server.at.as_deref())?;
        let path = format!("/api/v1/zones/{}/recover", escaped(&self.zone));
        let request = json!({"accept_loss": self.accept_loss}).to_string();
        let body = server.request_with_body(RouteMethod::Post, &path, &request)?;
        let report: ZoneRecoveryReport = parse_response(&body)?;
        show(&self.server, &body, vec![report.text]);
        Ok(0)
    }
}
