//! The command-line options of the server.

use std::path::PathBuf;

use clap::builder::{PossibleValuesParser, TypedValueParser};
pub use portolan_telemetry::log::LogFormat;

/// The flags of the server, which are accepted after any command.
#[derive(Clone, Debug, clap::Args)]
#[command(next_help_heading = "Server options")]
pub struct ServerOptions {
    /// Corefile to load; `stdin` reads standard input [default: ./Corefile if it exists, otherwise
    /// the built-in configuration]
    #[arg(long, global = true, value_name = "FILE")]
    pub conf: Option<String>,
    /// TOML configuration to load instead of a Corefile
    #[arg(long, global = true, value_name = "FILE", conflicts_with = "conf")]
    pub config: Option<String>,
    /// Port for server blocks that do not specify one [default: 53; 54 for the built-in
    /// configuration]
    #[arg(short = 'p', long = "dns.port", global = true, value_name = "PORT")]
    pub port: Option<u16>,
    /// File to write the process ID to, once all ports are open
    #[arg(long, global = true, value_name = "FILE")]
    pub pidfile: Option<PathBuf>,
    /// If started as root, switch to this user (`NAME|UID[:GROUP]`) once all ports are open; `root`
    /// keeps root privileges [default: `PORTOLAN_USER` if set, 1000 for the main process of a
    /// container, otherwise root]
    #[arg(long, global = true, value_name = "USER")]
    pub user: Option<String>,
    /// List the supported directives and exit
    #[arg(long)]
    pub plugins: bool,
    /// Do not print the startup banner
    #[arg(long, global = true)]
    pub quiet: bool,
    /// Print the version and exit
    #[arg(short = 'V', long)]
    pub version: bool,
    /// Log format: one JSON object per line, or plain text as in CoreDNS
    #[arg(
        long = "log-format",
        global = true,
        value_name = "FORMAT",
        default_value = "json",
        value_parser = log_format_parser()
    )]
    pub log_format: LogFormat,
}

fn log_format_parser() -> impl TypedValueParser<Value = LogFormat> {
    PossibleValuesParser::new(["json", "text"]).map(|name| match name.as_str() {
        "text" => LogFormat::Text,
        _ => LogFormat::Json,
    })
}
