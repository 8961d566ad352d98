//! `portolan upstreams`: lists the upstreams of a running server and their state, or changes them.

use portolan_admin::RouteMethod;
use portolan_admin::url::escaped;
use portolan_console::UpstreamChangeReport;
use portolan_daemon::ServerOptions;
use portolan_forward::Provider;
use portolan_inspection::upstreams::UpstreamSettingList;
use portolan_inspection::{ListPage, UpstreamItem};

use crate::admin_client::{AdminApiAddress, is_unanswered};
use crate::api::{
    ServerConnectionArgs, fetch, parse_response, search_path, show_lines, show_pages,
};
use crate::exit::EXIT_DEGRADED;
use crate::show::columns::table;
use crate::terminal::print;

/// The arguments of `portolan upstreams`.
#[derive(Debug, clap::Args)]
pub(super) struct UpstreamsArgs {
    /// Server to connect to: `HOST:PORT` of its health endpoint, or `portolan/DNS-PORT` to choose
    /// among several on this host [default: `PORTOLAN_AT` if set, otherwise the local server]
    #[arg(long, value_name = "SERVER", global = true)]
    at: Option<String>,
    /// Print JSON
    #[arg(long, global = true)]
    json: bool,
    #[command(subcommand)]
    action: Option<UpstreamsAction>,
}

#[derive(Debug, clap::Subcommand)]
enum UpstreamsAction {
    /// Choose the servers for public names or for one zone, on all members
    Set {
        #[arg(required = true, value_name = "SERVER", help = servers_help())]
        servers: Vec<String>,
        /// Domain, address range or `single-label` whose names the servers get [default: all public names]
        #[arg(long)]
        zone: Option<String>,
        #[command(flatten)]
        test: TestArgs,
    },
    /// Ask the router for its domain, for names without a dot and for the reverse names of this
    /// network, on all members
    Router {
        /// IP address of the router, with a port if that is not 53
        address: String,
        /// Domain of the router, such as lan [default: the router is asked]
        #[arg(long)]
        domain: Option<String>,
        #[command(flatten)]
        test: TestArgs,
    },
    /// Go back to the Corefile for public names, for one zone or for the router's zones
    Reset {
        /// Domain or address range to reset, instead of the public names
        #[arg(long)]
        zone: Option<String>,
        /// Reset the router's zones, instead of the public names
        #[arg(long, conflicts_with = "zone")]
        router: bool,
        #[command(flatten)]
        test: TestArgs,
    },
}

#[derive(Debug, clap::Args)]
struct TestArgs {
    /// Make the change even if the servers fail their test
    #[arg(long)]
    force: bool,
}

/// Runs `portolan upstreams`.
pub(super) fn run(options: &ServerOptions, args: &UpstreamsArgs) -> anyhow::Result<u8> {
    let server = ServerConnectionArgs {
        at: args.at.clone(),
        json: args.json,
    };
    match &args.action {
        Some(action) => change(options, &server, action).map(|()| 0),
        None => list(options, &server),
    }
}

fn change(
    options: &ServerOptions,
    server: &ServerConnectionArgs,
    action: &UpstreamsAction,
) -> anyhow::Result<()> {
    let (endpoint, test, fields) = match action {
        UpstreamsAction::Set {
            servers,
            zone,
            test,
        } => (
            "set",
            test,
            [("servers", Some(servers.join(" "))), ("zone", zone.clone())],
        ),
        UpstreamsAction::Router {
            address,
            domain,
            test,
        } => (
            "router",
            test,
            [
                ("address", Some(address.clone())),
                ("domain", domain.clone()),
            ],
        ),
        UpstreamsAction::Reset { zone, router, test } => (
            "reset",
            test,
            [("zone", zone.clone()), ("router", Some(router.to_string()))],
        ),
    };

    // The fields are in the body, because the path of a server's URL may identify an account.
    let form: Vec<_> = fields
        .into_iter()
        .chain([("force", Some(test.force.to_string()))])
        .filter_map(|(name, value)| Some(format!("{name}={}", escaped(&value?))))
        .collect();
    let path = format!("/api/v1/upstreams/{endpoint}");
    let address = AdminApiAddress::find(options, server.at.as_deref())?;
    let body = address.request_with_body(RouteMethod::Post, &path, &form.join("&"))?;
    if server.json {
        print(&body);
    } else {
        show_lines(&[parse_response::<UpstreamChangeReport>(&body)?.text]);
    }
    Ok(())
}

fn list(options: &ServerOptions, server: &ServerConnectionArgs) -> anyhow::Result<u8> {
    let path = search_path(options, server, "upstreams", None, &[])?;
    let mut is_any_down = false;
    show_pages(
        options,
        server,
        &path,
        None,
        |page: &ListPage<UpstreamItem>| {
            is_any_down |= page.items.iter().any(|upstream| upstream.state == "down");
            show_upstreams(page)
        },
    )?;

    if !server.json {
        match fetch(options, server, "/api/v1/upstreams/settings") {
            Ok(body) => show_lines(&show_settings(&parse_response(&body)?)),
            // The states are also for other readers, and a server of the last release has no such settings.
            Err(error) if is_unanswered(&error) => return Err(error),
            Err(_) => {}
        }
    }
    Ok(if is_any_down { EXIT_DEGRADED } else { 0 })
}

/// Formats the settings as a table after an empty line, if there are any.
fn show_settings(list: &UpstreamSettingList) -> Vec<String> {
    if list.items.is_empty() {
        return Vec::new();
    }
    let head = ["SETTING", "SERVERS", "NOTE"].map(str::to_owned);
    let rows = list.items.iter().map(|item| {
        let zone = match &*item.zone {
            "." => "public names".to_owned(),
            zone if item.router => format!("{zone} (router)"),
            zone => zone.to_owned(),
        };
        let note = item.overridden.clone().unwrap_or_default();
        [zone, item.servers.join(" "), note]
    });
    let rows: Vec<_> = std::iter::once(head).chain(rows).collect();
    std::iter::once(String::new()).chain(table(&rows)).collect()
}

fn servers_help() -> String {
    let providers = Provider::names();
    format!("A provider ({providers}), or an address as in the forward directive")
}

/// Formats the upstreams as a table.
pub(super) fn show_upstreams(list: &ListPage<UpstreamItem>) -> Vec<String> {
    let head = ["ADDRESS", "STATE", "ROUND-TRIP", "FAILURES"].map(str::to_owned);
    let rows = list.items.iter().map(|upstream| {
        let time = upstream.round_trip_ms;
        [
            describe_address(upstream),
            match (upstream.queries, upstream.failures, time) {
                (0, 0, None) => "unused".to_owned(),
                _ => upstream.state.clone(),
            },
            time.map_or_else(|| "-".to_owned(), |time| format!("{time:.1} ms")),
            match &upstream.last_failure {
                Some(last) => format!("{}: {last}", upstream.failures),
                None => upstream.failures.to_string(),
            },
        ]
    });
    let rows: Vec<[String; 4]> = std::iter::once(head).chain(rows).collect();
    table(&rows)
}

fn describe_address(upstream: &UpstreamItem) -> String {
    let address = &upstream.address;
    match &upstream.zones[..] {
        [zone] => format!("{address} (only {zone})"),
        [zone, ..] => format!("{address} (only {zone}, ...)"),
        [] if upstream.backup => format!("{address} (backup)"),
        [] => address.clone(),
    }
}
