//! `portolan flush`: removes entries from a running server's cache.

use anyhow::Context as _;
use portolan_console::{CacheFlushReport, flush_path};
use portolan_daemon::ServerOptions;
use portolan_telemetry::admin::RouteMethod;

use crate::admin_client::{HealthAddressArgs, send_request_with_fallback};
use crate::terminal::print;

/// The arguments of `portolan flush`.
#[derive(Debug, clap::Args)]
pub(super) struct FlushCacheArgs {
    /// Name to remove; `.` with `--below` empties the cache
    name: String,
    #[command(flatten)]
    address: HealthAddressArgs,
    /// Remove only records of this type
    #[arg(long = "type", value_name = "TYPE")]
    qtype: Option<String>,
    /// Also remove all subdomains of the name
    #[arg(long)]
    below: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

/// Runs `portolan flush`.
pub(super) fn run(options: &ServerOptions, args: &FlushCacheArgs) -> anyhow::Result<()> {
    let path =
        flush_path(&args.name, args.qtype.as_deref(), args.below).map_err(anyhow::Error::msg)?;
    let body =
        send_request_with_fallback(options, args.address.explicit(), RouteMethod::Post, &path)?;
    print(&format_report(body, args.json)?);
    Ok(())
}

/// Formats the server's response for the user: the JSON itself, or a sentence.
fn format_report(document: String, json: bool) -> anyhow::Result<String> {
    let CacheFlushReport { flushed, .. } = serde_json::from_str(&document)
        .context("cannot parse the server's response to the flush request")?;
    Ok(match flushed {
        _ if json => document,
        1 => "1 cache entry removed".to_owned(),
        _ => format!("{flushed} cache entries removed"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_report_shows_the_number_of_removed_entries() {
        let document =
            |flushed| format!(r#"{{"name":"a.","type":null,"below":false,"flushed":{flushed}}}"#);
        assert_eq!(
            format_report(document(1), false).unwrap(),
            "1 cache entry removed"
        );
        assert_eq!(
            format_report(document(3), false).unwrap(),
            "3 cache entries removed"
        );
        assert_eq!(format_report(document(3), true).unwrap(), document(3));
        assert!(format_report("OK".to_owned(), false).is_err());
    }
}
