//! `portolan queries`: searches, follows or clears the query log of a running server.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::ensure;
use portolan_cli::api::{
    ServerConnectionArgs, api_path, fetch, parse_response, post, search_text, show, show_part,
};
use portolan_cli::exit::EXIT_DEGRADED;
use portolan_cli::terminal::{print, print_error, try_print};
use portolan_cli::{CommandGroup, PluginCommand};
use portolan_daemon::ServerOptions;
use portolan_telemetry::log;

use crate::console::items::{LoggedQueryList, TopQueryList};
use crate::console::text::{
    missing_member_notes, show_cleared_queries, show_logged_queries, show_top_queries,
};
use crate::{HistoryClearReport, LoggedQuery};

/// Search or clear the log of recent queries (exit code 4 if a member is not cleared)
#[derive(Clone, Debug, clap::Parser)]
#[command(name = "queries")]
pub(crate) struct QueriesArgs {
    /// Part of the name or a URL to search for, or `clear` to remove all entries or those of
    /// `--client`
    text: Option<String>,
    /// Only queries from this client: a name with optional `*` or as you typed it, an address, a
    /// range or a MAC address
    #[arg(long, value_name = "CLIENT")]
    client: Option<String>,
    /// Only queries with this outcome: local, cached, stale, forwarded, blocked, refused, failed or
    /// dropped
    #[arg(long, value_name = "OUTCOME")]
    outcome: Option<String>,
    /// Only queries of this type
    #[arg(long = "type", value_name = "TYPE")]
    rtype: Option<String>,
    /// Only queries within this time, such as 10m or 2h
    #[arg(long, value_name = "DURATION")]
    since: Option<String>,
    /// Keep printing new entries
    #[arg(long, conflicts_with_all = ["top", "after"])]
    follow: bool,
    /// List the most frequent names or clients instead of the entries
    #[arg(long, value_name = "FIELD", value_parser = ["name", "client"], conflicts_with = "after")]
    top: Option<String>,
    /// Number of lines to print [default: 100, or 20 with --top and --follow]
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u32).range(1..))]
    limit: Option<u32>,
    /// Continue with the `next` value of earlier JSON output
    #[arg(long, value_name = "CURSOR")]
    after: Option<String>,
    #[command(flatten)]
    server: ServerConnectionArgs,
}

/// The point up to which the entries of one member have been printed.
#[derive(Debug, Default)]
struct PrintedPosition {
    /// The ID of the last entry.
    id: u64,
    /// The latest time of any entry. The times have a fixed width, so they sort as text.
    time: String,
}

const DEFAULT_LIMIT: u32 = 100;
const DEFAULT_SHORT_LIMIT: u32 = 20;

/// The number of entries in one request. Even the largest entries then fit in a response.
const PAGE_SIZE: usize = 200;

/// The number of entries whose columns are aligned and printed together.
const PRINTED_AT_ONCE: usize = 1_000;

const FOLLOW_INTERVAL: Duration = Duration::from_secs(1);

/// The time that each request of `--follow` covers, which spares the server a scan of all entries.
const FOLLOW_WINDOW: &str = "1m";

/// The maximum number of new entries that `--follow` fetches at a time.
const MAX_FOLLOWED: usize = 2_000;

/// The number of requests in a row that may fail before `--follow` ends.
const MAX_FOLLOW_FAILURES: usize = 10;

impl PluginCommand for QueriesArgs {
    const EXAMPLE: Option<(CommandGroup, &'static str)> =
        Some((CommandGroup::Inspect, "queries --outcome blocked"));

    const PRINTS_LIST: bool = true;

    fn run(&self, options: &ServerOptions) -> anyhow::Result<u8> {
        let search = self.path("queries", &[("since", self.since.as_ref())]);
        let args = &Self {
            text: search_text(options, &self.server, self.text.as_ref(), &search)?,
            ..self.clone()
        };
        match (args.text.as_deref(), &args.top) {
            // This is not a subcommand, so that an option has the same effect before and after it.
            (Some("clear"), _) => return clear(options, args),
            (_, Some(field)) => top(options, args, field)?,
            _ if args.follow => follow(options, args)?,
            _ => list(options, args)?,
        }
        Ok(0)
    }
}

fn list(options: &ServerOptions, args: &QueriesArgs) -> anyhow::Result<()> {
    let limit = args.limit.unwrap_or(DEFAULT_LIMIT) as usize;
    if args.server.json {
        let list = args.fetch_entries(
            options,
            args.since.as_ref(),
            args.after.clone(),
            limit,
            |_| true,
        )?;
        print(&serde_json::to_string(&list)?);
        return Ok(());
    }
    let mut after = args.after.clone();
    let mut count = 0;
    loop {
        let size = PRINTED_AT_ONCE.min(limit - count);
        let list = args.fetch_entries(options, args.since.as_ref(), after, size, |_| true)?;
        if count == 0 {
            list.notes().iter().for_each(|note| print_error(note));
        }
        if list.items.is_empty() && count == 0 {
            print_error("No queries found.");
        } else {
            show_part(&show_logged_queries(&list.items), count == 0);
        }
        count += list.items.len();
        if list.next.is_none() {
            return Ok(());
        }
        if count >= limit || list.items.is_empty() {
            print_error(&format!(
                "These are {count} of {} entries. Use --limit to see more.",
                list.total
            ));
            return Ok(());
        }
        after = list.next;
    }
}

fn top(options: &ServerOptions, args: &QueriesArgs, field: &String) -> anyhow::Result<()> {
    let limit = args.limit.unwrap_or(DEFAULT_SHORT_LIMIT).to_string();
    let more = [
        ("by", Some(field)),
        ("limit", Some(&limit)),
        ("since", args.since.as_ref()),
    ];
    let body = fetch(options, &args.server, &args.path("queries/top", &more))?;
    let list: TopQueryList = parse_response(&body)?;
    for note in missing_member_notes(&list.missing_members) {
        print_error(&note);
    }
    show(
        &args.server,
        &body,
        show_top_queries(&list, &field.to_uppercase()),
    );
    Ok(())
}

fn clear(options: &ServerOptions, args: &QueriesArgs) -> anyhow::Result<u8> {
    let others = [
        &args.outcome,
        &args.rtype,
        &args.since,
        &args.top,
        &args.after,
    ];
    ensure!(
        others.iter().all(|it| it.is_none()) && !args.follow && args.limit.is_none(),
        "clear takes no filter other than --client; to search for the word, write CLEAR"
    );
    let path = api_path("queries/clear", &[("client", args.client.as_ref())]);
    let body = post(options, &args.server, &path)?;
    let report: HistoryClearReport = parse_response(&body)?;
    show(&args.server, &body, show_cleared_queries(&report));
    Ok(if report.missing_members.is_empty() {
        0
    } else {
        EXIT_DEGRADED
    })
}

/// Prints the newest entries and then each new one, oldest first. It repeats the search rather than
/// reading the event stream, which has no filters and covers only one member.
fn follow(options: &ServerOptions, args: &QueriesArgs) -> anyhow::Result<()> {
    let window = FOLLOW_WINDOW.to_owned();
    let mut printed: BTreeMap<Option<String>, PrintedPosition> = BTreeMap::new();
    let limit = args.limit.unwrap_or(DEFAULT_SHORT_LIMIT) as usize;
    let mut list = args.fetch_entries(
        options,
        args.since.as_ref(),
        args.after.clone(),
        limit,
        |_| true,
    )?;
    // A member without an entry on the first page continues from the oldest time on that page.
    let start = list.items.last().map(|item| item.time.clone());
    let mut notes = Vec::new();
    let mut is_first = true;
    loop {
        let current = missing_member_notes(&list.missing_members);
        for note in current.iter().filter(|note| !notes.contains(*note)) {
            print_error(note);
        }
        notes = current;
        list.items.reverse();
        for item in &list.items {
            let position = printed.entry(item.member.clone()).or_default();
            position.advance(item.id, &item.time);
        }
        if !print_followed(&list.items, args.server.json, std::mem::take(&mut is_first)) {
            return Ok(());
        }
        let is_new = |item: &LoggedQuery| match printed.get(&item.member) {
            Some(position) => position.precedes(item.id, &item.time),
            None => start.as_ref().is_none_or(|start| item.time > *start),
        };
        let mut failures = 0;
        list = loop {
            #[expect(clippy::disallowed_methods, reason = "the command ends by a signal")]
            std::thread::sleep(FOLLOW_INTERVAL);
            match args.fetch_entries(
                options,
                Some(&window),
                args.after.clone(),
                MAX_FOLLOWED,
                is_new,
            ) {
                Ok(list) => break list,
                Err(error) if failures == MAX_FOLLOW_FAILURES => return Err(error),
                Err(_) => failures += 1,
            }
        };
        if list.items.len() == MAX_FOLLOWED {
            print_error("Queries arrive too fast to print them all. Add a filter.");
        }
    }
}

/// Prints one line for each entry. Returns `false` if standard output has been closed.
fn print_followed(items: &[LoggedQuery], is_json: bool, has_heading: bool) -> bool {
    if is_json {
        return items
            .iter()
            .flat_map(serde_json::to_string)
            .all(|line| try_print(&line));
    }
    show_logged_queries(items)
        .into_iter()
        .skip(usize::from(!has_heading))
        .all(|line| {
            let mut escaped = String::new();
            log::escape(&line, &mut escaped);
            try_print(&escaped)
        })
}

impl QueriesArgs {
    /// Fetches up to `limit` entries for which `is_wanted` is true, newest first. Stops at the
    /// first page that has none.
    fn fetch_entries(
        &self,
        options: &ServerOptions,
        since: Option<&String>,
        mut after: Option<String>,
        limit: usize,
        is_wanted: impl Fn(&LoggedQuery) -> bool,
    ) -> anyhow::Result<LoggedQueryList> {
        let mut items = Vec::new();
        loop {
            let size = PAGE_SIZE.min(limit - items.len()).to_string();
            let more = [
                ("since", since),
                ("limit", Some(&size)),
                ("after", after.as_ref()),
            ];
            let body = fetch(options, &self.server, &self.path("queries", &more))?;
            let mut page: LoggedQueryList = parse_response(&body)?;
            let before = items.len();
            items.extend(page.items.drain(..).filter(&is_wanted));
            if page.next.is_none() || items.len() == before || items.len() >= limit {
                return Ok(LoggedQueryList { items, ..page });
            }
            after = page.next;
        }
    }

    /// Builds the path of an endpoint with the filters and `more` parameters.
    fn path(&self, endpoint: &str, more: &[(&str, Option<&String>)]) -> String {
        let filters = [
            ("q", self.text.as_ref()),
            ("client", self.client.as_ref()),
            ("outcome", self.outcome.as_ref()),
            ("type", self.rtype.as_ref()),
        ];
        api_path(endpoint, &[&filters, more].concat())
    }
}

impl PrintedPosition {
    fn advance(&mut self, id: u64, time: &str) {
        self.id = id;
        if time > self.time.as_str() {
            time.clone_into(&mut self.time);
        }
    }

    /// Returns whether an entry is new. The ID alone does not show that, because IDs start again
    /// if the server restarts without its history.
    fn precedes(&self, id: u64, time: &str) -> bool {
        id > self.id || time > self.time.as_str()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn following_continues_when_the_ids_start_again() {
        let time = |second: u8| format!("2027-01-15T08:00:0{second}.000Z");
        let mut position = PrintedPosition::default();
        position.advance(500, &time(2));
        // The first query of a new client is recorded late.
        assert!(position.precedes(501, &time(1)));
        position.advance(501, &time(1));
        assert!(!position.precedes(500, &time(2)));

        assert!(position.precedes(1, &time(3)));
        position.advance(1, &time(3));
        assert!(!position.precedes(1, &time(3)));
        assert!(position.precedes(2, &time(3)));
    }
}
