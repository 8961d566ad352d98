//! The page on which the provider, the router and the servers of other zones are chosen.

use askama::Template;
use portolan_admin::error::{RequestError, UrlParameterError};
use portolan_admin::fields::Fields;
use portolan_admin::url::form_field;
use portolan_admin::{AdminRequest, AdminResponse};
use portolan_forward::{PROVIDERS, Provider, UpstreamChoice, UpstreamZone};
use portolan_inspection::ServerProblemItem;
use portolan_inspection::status::problems::DetailedProblem;
use portolan_inspection::text::join_abridged;
use portolan_inspection::upstreams::UpstreamSettingItem;
use schemars::JsonSchema;
use serde::Deserialize;

use super::{UpstreamAction, apply};
use crate::Console;
use crate::page::layout::PageLayout;
use crate::page::notice::{Notice, NoticeForm};
use crate::page::render;
use crate::upstreams::{UpstreamConfirmation, UpstreamRefusal};

#[derive(Template)]
#[template(path = "upstreams.html")]
struct UpstreamsPage {
    frame: PageLayout,
    is_enabled: bool,
    uses_variable: bool,
    /// The servers that this host asks for public names.
    active: String,
    /// The setting for public names.
    public: Option<UpstreamChoice>,
    /// The zones of the router, and the other ones.
    router: Vec<ZoneRow>,
    zones: Vec<ZoneRow>,
    gateway: String,
    /// The problems of this host's upstreams.
    problems: Vec<ServerProblemItem>,
}

struct ZoneRow {
    zone: UpstreamZone,
    item: UpstreamSettingItem,
}

/// The fields of the page's forms that the API does not have.
#[derive(Deserialize, JsonSchema)]
struct PageFields {
    form: PageForm,
    /// A name from the catalog, or [`OTHER_PROVIDER`].
    provider: Option<String>,
    /// The page to return to, which only the login form uses if the login has ended.
    #[serde(rename = "next")]
    _next: Option<String>,
}

#[derive(Clone, Copy, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum PageForm {
    Public,
    Router,
    Zone,
    Reset,
}

/// The choice that stands for the servers in the text field.
const OTHER_PROVIDER: &str = "other";

const MAX_NAMED_SERVERS: usize = 4;

pub(super) fn show(console: &Console, request: &AdminRequest) -> AdminResponse {
    AdminResponse::Page(render(&UpstreamsPage::new(console, request)))
}

pub(super) async fn submit(console: &Console, request: &AdminRequest) -> AdminResponse {
    let (form, fields) = match read_form(&request.body) {
        Ok(read) => read,
        Err(error) => return show_error(console, request, error.into()),
    };
    match apply(console, request, form.action(), fields).await {
        Ok(UpstreamConfirmation {
            text,
            has_reservations,
        }) => {
            let notice = Notice {
                is_problem: has_reservations,
                ..Notice::success(text)
            };
            console.redirect_with(request, "upstreams", notice)
        }
        Err(UpstreamRefusal::Other(error)) => show_error(console, request, error),
        Err(UpstreamRefusal::TestFailed(cause)) => {
            let notice = Notice {
                form: Some(forced_form(&request.body)),
                ..Notice::refusal(&format!("{cause}. Nothing has changed"))
            };
            UpstreamsPage::new(console, request).reject(422, notice)
        }
    }
}

/// Returns the form that repeats a refused one with force. It is apart from the fields, which may be edited meanwhile.
fn forced_form(refused: &str) -> NoticeForm {
    let fields = [
        "form", "provider", "servers", "zone", "address", "domain", "router",
    ]
    .into_iter()
    .filter_map(|name| Some((name, form_field(refused, name)?)))
    .chain([("force", "true".to_owned())]);
    NoticeForm {
        label: "Apply anyway",
        page: "upstreams",
        fields: fields.collect(),
    }
}

fn problems(console: &Console) -> Vec<ServerProblemItem> {
    let of_forward = portolan_problems::active()
        .into_iter()
        .filter(|active| active.problem.plugin == Some("forward"));
    of_forward
        .map(|active| DetailedProblem::new(active, console.view.redact).into_item(true))
        .filter(ServerProblemItem::is_malfunction)
        .collect()
}

/// Returns the form that was sent, and its fields as the API takes them.
fn read_form(body: &str) -> Result<(PageForm, Fields), UrlParameterError> {
    let mut fields = Fields::parse(body)?;
    let PageFields { form, provider, .. } = fields.take()?;
    if let Some(provider) = provider.filter(|provider| provider != OTHER_PROVIDER) {
        fields.set("servers", provider);
    }
    Ok((form, fields))
}

fn show_error(console: &Console, request: &AdminRequest, error: RequestError) -> AdminResponse {
    let (status, sentence) = error.into_sentence();
    UpstreamsPage::new(console, request).reject(status, Notice::refusal(&sentence))
}

impl UpstreamsPage {
    fn new(console: &Console, request: &AdminRequest) -> Self {
        let chosen = &console.view.upstreams;
        let list = chosen.list();
        let (public, zones): (Vec<_>, Vec<_>) = chosen
            .choices()
            .into_iter()
            .partition(|choice| choice.zone == UpstreamZone::Public);
        let (router, zones) = zones
            .into_iter()
            .map(|choice| ZoneRow {
                item: chosen.item(&choice),
                zone: choice.zone,
            })
            .partition(|row| row.item.router);
        let active = console.view.active_config.load().public_upstreams();
        let active = match Provider::with_upstreams(&active) {
            Some(provider) => vec![provider.label.to_owned()],
            None => active.into_iter().collect(),
        };
        Self {
            frame: console.page_layout(request).with_title("Upstreams"),
            is_enabled: list.enabled,
            uses_variable: list.variable,
            active: join_abridged(&active, MAX_NAMED_SERVERS),
            public: public.into_iter().next(),
            router,
            zones,
            gateway: list.gateway.unwrap_or_default(),
            problems: problems(console),
        }
    }

    fn reject(mut self, status: u16, notice: Notice) -> AdminResponse {
        self.frame.notice = Some(notice);
        let html = render(&self);
        AdminResponse::ErrorPage { status, html }
    }

    /// Returns the value of the radio button that is selected, or an empty text.
    fn selected_provider(&self) -> String {
        let stored = self.public.as_ref().map_or("", |choice| {
            let provider = choice.servers.only_provider();
            provider.map_or(OTHER_PROVIDER, |provider| provider.name)
        });
        self.frame.typed("public", "provider", stored)
    }

    /// Returns the content of the field for other servers. One whose path is hidden could not be sent back.
    fn other_servers(&self) -> String {
        let stored = self
            .public
            .as_ref()
            .map(|choice| &choice.servers)
            .filter(|servers| servers.only_provider().is_none())
            .filter(|servers| servers.to_shown() == servers.to_stored())
            .map(ToString::to_string);
        self.frame
            .typed("public", "servers", &stored.unwrap_or_default())
    }

    fn router_address(&self) -> String {
        let stored = self.router.first().and_then(|row| row.item.servers.first());
        self.frame
            .typed("router", "address", stored.unwrap_or(&self.gateway))
    }

    fn router_domain(&self) -> String {
        let stored = self
            .router
            .iter()
            .find(|row| matches!(row.zone, UpstreamZone::Domain(_)))
            .map(|row| &*row.item.zone);
        self.frame
            .typed("router", "domain", stored.unwrap_or_default())
    }
}

impl PageForm {
    fn action(self) -> UpstreamAction {
        match self {
            Self::Public | Self::Zone => UpstreamAction::Set,
            Self::Router => UpstreamAction::Router,
            Self::Reset => UpstreamAction::Reset,
        }
    }
}
