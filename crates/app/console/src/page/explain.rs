//! The page that explains a query.

use std::net::IpAddr;

use askama::Template;
use portolan_admin::fields::read_or_default;
use portolan_admin::url::link;
use portolan_inspection::items::{AnswerCause, NamePublishExplanation, RecordState};
use portolan_inspection::{ExplainedQuery, QueryExplanation};
use portolan_text::shell_word;
use serde::Deserialize;

use super::render;
use super::view::{ExplanationStepLine, PageHeadline, PageLayout};

/// The template of the page that explains a query.
#[derive(Template)]
#[template(path = "explain.html")]
struct ExplainPage<'a> {
    frame: PageLayout,
    /// The headline with the cause of the answer.
    headline: PageHeadline,
    /// The name that prefills the query field.
    question: &'a str,
    /// The client that prefills the query form.
    client: &'a str,
    /// The clients to pick from; empty if the viewer has to type an address.
    clients: &'a [[String; 2]],
    /// The HTML of the buttons that plugins add.
    actions: &'a [String],
    /// The effect of each directive on the query, in execution order.
    steps: Vec<ExplanationStepLine>,
    /// The publishing state of the queried name for each `publish` directive.
    publications: &'a [NamePublishExplanation],
    /// The lines of the answer that the client gets.
    answer: Vec<String>,
    /// The URL that repeats the explanation with a real query to the upstreams; empty if that is
    /// not needed.
    resolve: String,
    /// The sources of the answer that have a page, each with its URL.
    owner_links: Vec<(String, &'a str)>,
    /// Related links, each with its target and text.
    links: Vec<(String, String)>,
    /// The equivalent `portolan explain` command.
    command: String,
}

/// The options of the request as they were typed, which its links and its command repeat.
#[derive(Default, Deserialize)]
#[serde(default)]
struct TypedOptions {
    client: String,
    resolve: bool,
}

/// Renders the page that explains a query as HTML. `query` is the query string of the request.
pub(crate) fn explain_page(
    frame: PageLayout,
    explanation: &QueryExplanation,
    query: &str,
    actions: &[String],
    clients: &[[String; 2]],
) -> String {
    let name = explanation.question.name.trim_end_matches('.');
    let rtype = &explanation.question.rtype;
    let client = &*read_or_default::<TypedOptions>(query).client;
    let of = |rtype: &str| {
        link(
            "explain",
            &[("name", name), ("type", rtype), ("client", client)],
        )
    };
    let mut links: Vec<(String, String)> = [("A", "IPv4"), ("AAAA", "IPv6")]
        .into_iter()
        .filter(|(other, _)| other != rtype)
        .map(|(other, family)| (of(other), format!("Explain the {family} address ({other})")))
        .collect();
    let addresses = explanation.records.iter().filter_map(|record| {
        let value = record.rsplit(' ').next()?;
        value.parse::<IpAddr>().ok()
    });
    if let Some(address) = addresses.take(1).next() {
        let address = address.to_string();
        links.push((
            link("explain", &[("name", &address)]),
            format!("Reverse lookup of {address}"),
        ));
    }
    for near in &explanation.near {
        links.push(match near.cause {
            AnswerCause::Misspelled => (
                link("explain", &[("name", &near.text)]),
                format!("Similar name: {}", near.text),
            ),
            _ => (String::new(), near.note()),
        });
    }
    let mut rows = explanation.steps.iter().flat_map(|step| &step.rows);
    if let Some(row) = rows.find(|row| row.state == RecordState::Served) {
        let owner = row.owner.short();
        links.push((
            link("records", &[("q", &owner)]),
            format!("All records of {owner}"),
        ));
    }
    let answer = match (&explanation.records[..], &explanation.rcode) {
        ([], _) if explanation.pending => Vec::new(),
        _ if explanation.partial => vec!["shown after a login".to_owned()],
        ([], None) => vec!["no answer".to_owned()],
        ([], Some(rcode)) => vec![format!("{rcode}, no records")],
        (records, _) => records.to_vec(),
    };
    let blocking = if frame.rights.is_authorized() {
        explanation.blocking.as_ref()
    } else {
        None
    };
    let remedy = blocking
        .and_then(|blocking| blocking.page_remedy.as_ref())
        .or(explanation.remedy.as_ref());
    render(&ExplainPage {
        frame: frame.with_title(&explanation.title),
        headline: PageHeadline::new(
            &explanation.title,
            &explanation.text,
            remedy
                .map(String::as_str)
                .filter(|remedy| !remedy.is_empty()),
        )
        .with_problems(&explanation.other_problems()),
        question: name,
        client,
        clients,
        actions,
        steps: explanation
            .steps
            .iter()
            .map(ExplanationStepLine::new)
            .collect(),
        publications: &explanation.publications,
        answer,
        resolve: if explanation.pending {
            link(
                "explain",
                &[
                    ("name", name),
                    ("type", rtype),
                    ("client", client),
                    ("resolve", "true"),
                ],
            )
        } else {
            String::new()
        },
        owner_links: explanation.links(),
        links,
        command: command(&explanation.question, query),
    })
}

impl ExplainPage<'_> {
    fn client_link(&self) -> String {
        link("client", &[("client", self.client)])
    }
}

/// Returns the `portolan explain` command for the same query.
fn command(question: &ExplainedQuery, query: &str) -> String {
    let name = question.name.trim_end_matches('.');
    let rtype = question.rtype.as_str();
    // By default, the page simulates the viewer's device, but the command simulates its own host.
    let is_host = question
        .client
        .parse::<IpAddr>()
        .is_ok_and(|it| it.is_loopback());
    let options: TypedOptions = read_or_default(query);
    let client = match options.client.trim() {
        "" if !is_host => question.client.as_str(),
        typed => typed,
    };
    let mut words = vec!["portolan", "explain", name];
    words.extend((rtype != "A").then_some(rtype));
    if !client.is_empty() {
        words.extend(["--client", client]);
    }
    if options.resolve {
        words.push("--resolve");
    }
    words
        .into_iter()
        .map(shell_word)
        .collect::<Vec<_>>()
        .join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_simulates_the_same_client_as_the_page() {
        for (simulated, typed, query, options) in [
            ("127.0.0.1", "", "", ""),
            ("192.0.2.7", "", "", " --client 192.0.2.7"),
            ("192.0.2.7", "tv", "resolve=true", " --client tv --resolve"),
        ] {
            let question = ExplainedQuery {
                name: "a.example.".to_owned(),
                rtype: "A".to_owned(),
                client: simulated.to_owned(),
                to: ":53".to_owned(),
            };
            let query = format!("client={typed}&{query}");
            let expected = format!("portolan explain a.example{options}");
            assert_eq!(command(&question, &query), expected);
        }
    }
}
