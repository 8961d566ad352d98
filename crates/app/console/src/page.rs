//! The web pages of the console: templates that escape all input, and their static assets.

pub mod chart;
pub(crate) mod explain;
pub(crate) mod layout;
mod lines;
pub mod login;
pub mod notice;
pub(crate) mod times;
pub mod view;

use askama::Template;
use portolan_admin::url::link;
use portolan_inspection::services::ServiceCounts;
use portolan_inspection::status::summary::{ALL_IS_WELL, NO_NAMES};
use portolan_inspection::status::traffic::ChartSample;
use portolan_inspection::text::count;
use portolan_inspection::{ListPage, RecordItem, ServerProblemItem, ServerStatus};

use self::chart::{ChartMarker, chart};
use self::view::{
    LegendEntry, OverviewSection, PageHeadline, PageLayout, RecordControls, RecordLine,
};
pub(crate) use self::view::{NameChangeLine, UpstreamStatusLine};

/// The style sheet of the console.
pub(crate) const STYLE: &str = include_str!("../assets/style.css");

/// The script that keeps an open page up to date, and the reader's place on it.
pub(crate) const SCRIPT: &str = concat!(
    include_str!("../assets/live.js"),
    include_str!("../assets/place.js")
);

/// The SVG icon for a healthy server.
pub(crate) const HEALTHY_ICON: &str = "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"-12 -12 24 24\"><path \
                        fill=\"#0a5674\" d=\"M0-12 2-2 12 0 2 2 0 12-2 2-12 0-2-2z\"/></svg>";

/// The SVG icon for a server with problems.
pub(crate) const UNHEALTHY_ICON: &str = "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"-12 -12 24 24\"><path \
                          fill=\"#a8105f\" d=\"M0-12 2-2 12 0 2 2 0 12-2 2-12 0-2-2z\"/></svg>";

/// The icon for a phone's home screen, which must be a PNG file.
pub(crate) const HOME_SCREEN_ICON: &[u8] = include_bytes!("../assets/apple-touch-icon.png");

/// The data that the console's home page shows in addition to the server status.
#[derive(Default)]
pub(crate) struct HomePageData {
    /// The numbers of services and hosts, if there can be services.
    pub(crate) services: Option<ServiceCounts>,
    /// The absent hosts that the reader may want to mark as often off.
    pub(crate) markable_hosts: Vec<String>,
    /// The HTML that a plugin puts below the state of the server.
    pub(crate) lead: Option<String>,
    /// A plugin's account of past queries.
    pub(crate) history: Option<OverviewSection>,
    /// The samples for the query chart, oldest first.
    pub(crate) samples: Vec<ChartSample>,
    /// The key of the Docker label that gives a container a DNS name; `None` without a Docker
    /// engine.
    pub(crate) label: Option<String>,
    /// The chart markers for added and removed names, newest first.
    pub(crate) markers: Vec<ChartMarker>,
    /// The recently added and removed names, as lines of text.
    pub(crate) changes: Vec<NameChangeLine>,
    /// Each source of names, with its number of names or its error.
    pub(crate) sources: Vec<(String, String)>,
    /// The total of the name counts of all sources. A name that several sources provide counts once
    /// for each.
    pub(crate) names_by_source: usize,
    /// Whether the sources include zones, whose names are not counted.
    pub(crate) has_zones: bool,
    /// The upstreams and their states.
    pub(crate) upstreams: Vec<UpstreamStatusLine>,
    /// The HTML that plugins add.
    pub(crate) sections: Vec<String>,
}

/// The template of the home page.
#[derive(Template)]
#[template(path = "home.html")]
struct HomePage<'a> {
    frame: PageLayout,
    /// The headline with the server's state.
    headline: PageHeadline,
    services: Option<ServiceCounts>,
    markable_hosts: &'a [String],
    lead: &'a str,
    /// Whether a login shows more.
    has_private_parts: bool,
    /// The malfunctions besides that of the headline.
    malfunctions: Vec<&'a ServerProblemItem>,
    unlisted: Option<String>,
    /// The problems that are no malfunction.
    infos: Vec<&'a ServerProblemItem>,
    lost_changes: &'a [String],
    /// The container label to suggest if there are no names yet.
    label: Option<&'a str>,
    /// The HTML of a plugin's account of past queries.
    history: &'a str,
    /// The chart of the last ten minutes as SVG, unless `history` has one.
    chart: Option<String>,
    /// The chart's legend with its numbers.
    legend: Vec<LegendEntry>,
    /// The recently added and removed names.
    changes: &'a [NameChangeLine],
    /// Each source of names, with its number of names or its error.
    sources: &'a [(String, String)],
    /// The text below the list of sources, which explains the total number of names.
    total: String,
    upstreams: &'a [UpstreamStatusLine],
    sections: &'a [String],
}

/// The template of the page that lists records.
#[derive(Template)]
#[template(path = "records.html")]
struct RecordsPage<'a> {
    frame: PageLayout,
    /// The search text.
    question: &'a str,
    rows: Vec<RecordLine>,
    /// The link to the next page; empty on the last page.
    next: String,
    /// The controls of the editor, if any record can be changed.
    controls: Option<RecordControls>,
    /// The names that people have added or removed recently.
    changes: &'a [NameChangeLine],
}

/// Renders the home page as HTML.
pub(crate) fn home_page(frame: PageLayout, status: &ServerStatus, home: &HomePageData) -> String {
    let history = home.history.as_ref();
    let (worst, others) = status.split_headline();
    let remedy = worst.map(|problem| problem.remedy.as_str());
    let (malfunctions, infos) = others
        .into_iter()
        .partition(|problem| problem.is_malfunction());
    let needing_look = home.services.map_or(0, |counts| counts.needing_look);
    let title = match (&*status.title, needing_look) {
        (ALL_IS_WELL, 1) => "DNS works, but 1 service needs a look.".to_owned(),
        (ALL_IS_WELL, 2..) => format!(
            "DNS works, but {} need a look.",
            count(needing_look, "service")
        ),
        (title, _) => title.to_owned(),
    };
    render(&HomePage {
        frame: PageLayout {
            has_problem: status.has_malfunctions() || needing_look > 0,
            ..frame.with_title(&title)
        },
        headline: PageHeadline::new(&title, &status.text, remedy),
        services: home.services,
        markable_hosts: &home.markable_hosts,
        lead: home.lead.as_deref().unwrap_or_default(),
        has_private_parts: home.lead.is_some() || history.is_some(),
        malfunctions,
        unlisted: status.unlisted(),
        infos,
        lost_changes: &status.lost_changes,
        label: if status.title == NO_NAMES {
            home.label.as_deref()
        } else {
            None
        },
        history: history.map_or("", |history| &history.html),
        chart: history
            .is_none_or(|history| !history.has_chart)
            .then(|| chart(&home.samples, &home.markers)),
        legend: LegendEntry::all(status),
        changes: home.changes.get(..MAX_CHANGES).unwrap_or(&home.changes),
        sources: &home.sources,
        total: total(status.names, home),
        upstreams: &home.upstreams,
        sections: &home.sections,
    })
}

/// Explains how the total number of names relates to the numbers in the list of sources.
fn total(names: usize, home: &HomePageData) -> String {
    if names == 0 {
        return String::new();
    }
    let zones = if home.has_zones {
        ", not counting zones"
    } else {
        ""
    };
    let duplicates = match home.names_by_source.saturating_sub(names) {
        0 => String::new(),
        extra => format!(", after removing {}", count(extra, "duplicate")),
    };
    format!("{} in total{duplicates}{zones}.", count(names, "name"))
}

/// Renders a page of records as HTML. `text` and `rtype` are the search filters, empty if unused.
pub(crate) fn records_page(
    frame: PageLayout,
    list: &ListPage<RecordItem>,
    text: &str,
    rtype: &str,
    controls: Option<RecordControls>,
    changes: &[NameChangeLine],
) -> String {
    let headline = match (rtype, text) {
        ("", "") => count(list.total, "record"),
        ("PTR", "") => count(list.total, "reverse lookup"),
        ("", _) => count(list.total, "matching record"),
        _ => count(list.total, &format!("{rtype} record")),
    };
    let next = list.next.as_ref();
    render(&RecordsPage {
        frame: frame.with_title(&headline),
        question: text,
        rows: list.items.iter().map(RecordLine::new).collect(),
        next: next.map_or_else(String::new, |next| {
            link("records", &[("q", text), ("type", rtype), ("after", next)])
        }),
        controls,
        changes,
    })
}

/// Renders a template, without its indentation and line breaks.
///
/// A line break counts as a space, except between two tags and at the start or the end of an
/// element. So two inline elements with a space between them must be on one line, and no template
/// can have `<pre>` or `<textarea>`.
pub fn render(page: &impl Template) -> String {
    // Neither writing to a string nor these templates can fail.
    lines::join_lines(&page.render().unwrap_or_default())
}

/// The maximum number of recent changes listed on the home page.
pub(crate) const MAX_CHANGES: usize = 5;

#[cfg(test)]
mod tests {
    use portolan_inspection::items::{
        AnswerCause, ExplanationStepResult, PublicationState, RecordState,
    };
    use portolan_inspection::{
        ExplainedQuery, ExplanationStep, QueryExplanation, RecordProvenance, SecondaryAnswerCause,
        ServerProblemItem,
    };

    use super::explain::explain_page;
    use super::*;

    #[test]
    fn the_total_accounts_for_duplicates_and_zones() {
        let home = HomePageData {
            names_by_source: 33,
            has_zones: true,
            ..HomePageData::default()
        };
        let expected = "32 names in total, after removing 1 duplicate, not counting zones.";
        assert_eq!(total(32, &home), expected);
        assert_eq!(total(1, &HomePageData::default()), "1 name in total.");
        assert_eq!(
            total(1200, &HomePageData::default()),
            "1,200 names in total."
        );
    }

    #[test]
    fn untrusted_text_is_escaped_on_every_page() {
        let evil = "<script>alert(1)</script>\"'";
        let owner = RecordProvenance {
            kind: "container".to_owned(),
            name: Some(evil.to_owned()),
            link: Some(evil.to_owned()),
            ..RecordProvenance::default()
        };
        let row = RecordItem {
            name: evil.to_owned(),
            rtype: "A".to_owned(),
            value: evil.to_owned(),
            ttl: 60,
            stage: evil.to_owned(),
            state: RecordState::Served,
            reason: None,
            owner,
        };
        let explanation = QueryExplanation {
            partial: false,
            question: ExplainedQuery {
                name: evil.to_owned(),
                rtype: "A".to_owned(),
                client: String::new(),
                to: String::new(),
            },
            rcode: None,
            records: vec![evil.to_owned()],
            pending: false,
            blocking: None,
            cause: AnswerCause::Known,
            title: evil.to_owned(),
            text: evil.to_owned(),
            remedy: Some(evil.to_owned()),
            near: vec![SecondaryAnswerCause {
                cause: AnswerCause::Misspelled,
                text: evil.to_owned(),
                remedy: None,
            }],
            publications: vec![portolan_inspection::items::NamePublishExplanation {
                publisher: evil.to_owned(),
                state: PublicationState::Published,
                text: evil.to_owned(),
                remedy: Some(evil.to_owned()),
            }],
            problems: vec![ServerProblemItem {
                title: evil.to_owned(),
                text: evil.to_owned(),
                remedy: evil.to_owned(),
                ..Default::default()
            }],
            steps: vec![ExplanationStep {
                step: "hosts".to_owned(),
                result: ExplanationStepResult::Answers,
                text: evil.to_owned(),
                written: Some(evil.to_owned()),
                rows: vec![row.clone()],
            }],
        };
        let list = ListPage {
            items: vec![row],
            total: 1,
            next: Some(evil.to_owned()),
        };
        let home = HomePageData {
            changes: vec![NameChangeLine::new(
                evil,
                true,
                evil.to_owned(),
                String::new(),
            )],
            sources: vec![(evil.to_owned(), evil.to_owned())],
            ..HomePageData::default()
        };
        let status = ServerStatus {
            title: evil.to_owned(),
            host: evil.to_owned(),
            ..ServerStatus::default()
        };
        let frame = PageLayout {
            host: evil.to_owned(),
            ..PageLayout::default()
        };
        for page in [
            home_page(frame.clone(), &status, &home),
            explain_page(
                frame.clone(),
                &explanation,
                &format!("client={evil}"),
                &[],
                &[],
            ),
            records_page(frame, &list, evil, evil, None, &home.changes),
        ] {
            assert!(page.contains("</html>"), "{page}");
            assert!(
                page.contains("alert(1)") && !page.contains("<script>"),
                "{page}"
            );
            assert!(!page.contains("\"'"), "{page}");
        }
    }

    #[test]
    fn an_info_is_folded_below_the_daily_jobs() {
        let info = ServerProblemItem {
            severity: "info".to_owned(),
            title: "A name is shared.".to_owned(),
            ..ServerProblemItem::default()
        };
        let status = ServerStatus {
            problems: vec![info],
            ..ServerStatus::default()
        };
        let page = home_page(
            PageLayout::default(),
            &status,
            &HomePageData {
                lead: Some("daily jobs".to_owned()),
                ..HomePageData::default()
            },
        );
        let (above, below) = page.split_once("daily jobs").unwrap();
        assert!(above.contains("<button>Explain"), "{page}");
        assert!(
            !above.contains("shared") && below.contains("<summary>Info: A name is shared."),
            "{page}"
        );
    }
}
