//! The page that searches the query log.

use askama::Template;
use portolan_console::clients::selection::durable_selection;
use portolan_console::http::url::form_field;
use portolan_console::page::render;
use portolan_console::page::view::{PageLayout, link};
use portolan_console::text::capitalize;
use portolan_telemetry::admin::{AdminRequest, AdminResponse};

use super::QueryLogConsole;
use crate::console::items::LoggedQueryList;
use crate::console::parameters::{FILTER_PARAMETERS, list_search};
use crate::console::text::{counted, date_and_time, details, without_final_dot};
use crate::{HistorySearch, LoggedQuery, QueryCount, RecordedOutcome};

#[derive(Template)]
#[template(path = "queries.html")]
struct QueriesPage {
    frame: PageLayout,
    is_enabled: bool,
    form: QueriesForm,
    /// Errors, confirmations, and the reasons why the list may be incomplete.
    notes: Vec<String>,
    top_lists: Vec<TopTable>,
    rows: Vec<LoggedQueryLine>,
    /// The link to the next page; empty on the last page.
    next: String,
}

/// The filters of the page as the user typed them, as a query string.
struct QueriesForm(String);

/// A table of the most frequent names or clients.
struct TopTable {
    heading: &'static str,
    lines: Vec<TopLine>,
}

struct TopLine {
    text: String,
    href: String,
    count: u64,
}

/// One entry with its links.
struct LoggedQueryLine {
    item: LoggedQuery,
    time: String,
    name: String,
    details: String,
    duration: String,
    client_href: String,
    name_href: String,
    /// The link to the explanation; empty if the name cannot be typed.
    explain_href: String,
    button: Option<RuleButton>,
}

/// A button that adds a rule for the name of an entry.
struct RuleButton {
    action: &'static str,
    label: String,
    /// The clients to which the rule applies, or `None` for all.
    client: Option<String>,
    /// The page to return to afterwards.
    next: String,
}

/// The number of most frequent names and clients on the page.
const TOP_LINES: usize = 5;

/// The choices of the time filter, each as its value and its label.
const PERIODS: [[&str; 2]; 4] = [
    ["5m", "last 5 minutes"],
    ["1h", "last hour"],
    ["24h", "last 24 hours"],
    ["168h", "last 7 days"],
];

/// The parameters with which the page confirms that a button has added a rule.
const CONFIRMATIONS: [&str; 2] = ["allowed", "denied"];

impl QueryLogConsole {
    pub(crate) async fn queries_page(&self, request: &AdminRequest) -> AdminResponse {
        let mut page = self.empty_queries_page(request);
        let result = match list_search(&request.query, &CONFIRMATIONS) {
            Ok(search) => {
                let search = HistorySearch {
                    top_names: TOP_LINES,
                    top_clients: TOP_LINES,
                    ..search
                };
                self.service.search(&search).await
            }
            Err(error) => return page.fail(400, error.detail),
        };
        let result = match result {
            Ok(result) => result,
            Err(error) => return page.fail(503, capitalize(&format!("{error}."))),
        };
        let form = &page.form;
        page.top_lists = vec![
            form.top_table("Top names", "name", &result.top_names),
            form.top_table("Top clients", "client", &result.top_clients),
        ];
        let list = LoggedQueryList::from(result);
        let has_lists = self
            .console
            .handles()
            .active_config
            .load()
            .has_block_lists();
        page.frame.title = match form.is_filtered() {
            true => counted(list.queries, "matching query", "matching queries"),
            false => counted(list.queries, "query", "queries"),
        };
        let client = match form.value("client").trim() {
            "" => None,
            typed => Some(durable_selection(&self.console.handles().clients, typed)),
        };
        let client = client.as_deref();
        page.notes = form.confirmations(client).chain(list.notes()).collect();
        page.next = list
            .next
            .map_or_else(String::new, |it| form.link_with("after", &it));
        let rows = list.items.into_iter();
        page.rows = rows
            .map(|it| LoggedQueryLine::new(it, form, has_lists, client))
            .collect();
        AdminResponse::Page(render(&page))
    }

    pub(crate) fn disabled_queries_page(&self, request: &AdminRequest) -> AdminResponse {
        let mut page = self.empty_queries_page(request);
        page.is_enabled = false;
        "Queries are not recorded".clone_into(&mut page.frame.title);
        AdminResponse::Page(render(&page))
    }

    fn empty_queries_page(&self, request: &AdminRequest) -> QueriesPage {
        QueriesPage {
            frame: self.console.page_layout(request).with_title("Queries"),
            is_enabled: true,
            form: QueriesForm(request.query.clone()),
            notes: Vec::new(),
            top_lists: Vec::new(),
            rows: Vec::new(),
            next: String::new(),
        }
    }
}

impl QueriesPage {
    /// Renders the form with an error, so that the user can correct it.
    fn fail(mut self, status: u16, error: String) -> AdminResponse {
        self.notes = vec![error];
        let html = render(&self);
        AdminResponse::ErrorPage { status, html }
    }

    fn has_members(&self) -> bool {
        self.rows.iter().any(|row| row.item.member.is_some())
    }
}

impl QueriesForm {
    fn value(&self, parameter: &str) -> String {
        form_field(&self.0, parameter).unwrap_or_default()
    }

    fn has_value(&self, parameter: &str, value: &str) -> bool {
        self.value(parameter) == value
    }

    fn is_filtered(&self) -> bool {
        FILTER_PARAMETERS
            .iter()
            .any(|it| !self.value(it).is_empty())
    }

    /// Returns the choices of the time filter, including a value that was typed into the URL.
    fn periods(&self) -> Vec<[String; 2]> {
        let (mut periods, since) = (
            Vec::from(PERIODS.map(|it| it.map(str::to_owned))),
            self.value("since"),
        );
        if !since.is_empty() && periods.iter().all(|[value, _]| *value != since) {
            periods.push([since.clone(), since]);
        }
        periods
    }

    /// Returns the URL of the first page with the same filters, and `parameter` set to `value`.
    fn link_with(&self, parameter: &str, value: &str) -> String {
        let kept = FILTER_PARAMETERS.into_iter().chain(["limit"]);
        let kept = kept.filter(|key| *key != parameter);
        let kept: Vec<_> = kept.map(|key| (key, self.value(key))).collect();
        let kept = kept.iter().map(|(key, value)| (*key, value.as_str()));
        link(
            "queries",
            &kept.chain([(parameter, value)]).collect::<Vec<_>>(),
        )
    }

    fn confirmations(&self, client: Option<&str>) -> impl Iterator<Item = String> {
        let clients = client.unwrap_or("all clients");
        CONFIRMATIONS.into_iter().filter_map(move |state| {
            let name = Some(self.value(state)).filter(|name| is_plain_name(name))?;
            Some(format!(
                "{name} and its subdomains are now {state} for {clients}. The entries below \
                 show what happened earlier."
            ))
        })
    }

    fn top_table(&self, heading: &'static str, parameter: &str, top: &[QueryCount]) -> TopTable {
        let lines = top.iter().map(|top| {
            let text = without_final_dot(&top.value);
            TopLine {
                href: self.link_with(parameter, text),
                text: text.to_owned(),
                count: top.count,
            }
        });
        TopTable {
            heading,
            lines: lines.collect(),
        }
    }
}

impl LoggedQueryLine {
    /// `client` is the client to which the button applies, or `None` for all.
    fn new(item: LoggedQuery, form: &QueriesForm, has_lists: bool, client: Option<&str>) -> Self {
        let name = without_final_dot(&item.name).to_owned();
        let button = |action, verb: &str, state| RuleButton {
            action,
            label: format!("{verb} for {}", client.unwrap_or("all clients")),
            client: client.map(str::to_owned),
            next: form.link_with(state, &name),
        };
        let button = match item.outcome {
            _ if !has_lists || !is_plain_name(&name) => None,
            RecordedOutcome::Blocked => Some(button("allow", "Allow", "allowed")),
            // Lists never apply to local names.
            RecordedOutcome::Local | RecordedOutcome::Refused | RecordedOutcome::Dropped => None,
            _ => Some(button("deny", "Deny", "denied")),
        };
        // Unless the answer is still cached, only resolving reveals the blocked alias.
        let resolve = item.blocked_target.as_ref().map_or("", |_| "true");
        let question = [
            ("name", &*name),
            ("type", &item.rtype),
            ("client", &item.client),
            ("resolve", resolve),
        ];
        Self {
            time: date_and_time(&item.time),
            details: details(&item),
            duration: format!("{:.1} ms", f64::from(item.duration_us) / 1_000.0),
            client_href: form.link_with("client", item.client_label()),
            name_href: form.link_with("name", &name),
            explain_href: match name == "." || is_plain_name(&name) {
                true => link("explain", &question),
                false => String::new(),
            },
            button,
            name,
            item,
        }
    }
}

/// Returns whether a name other than the root can be passed to `explain` and to rules as it is.
fn is_plain_name(name: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    !matches!(name, "" | ".") && name.bytes().all(is_plain)
}
