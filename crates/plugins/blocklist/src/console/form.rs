//! Receives the forms of all pages about blocking, and turns them into the changes of the API.

use portolan_admin::error::UrlParameterError;
use portolan_admin::fields::{Fields, Parsed, Switch};
use portolan_admin::url::{form_field, link};
use portolan_admin::{AdminRequest, AdminResponse};
use portolan_clients::ClientName;
use portolan_console::page::notice::{Notice, NoticeForm};
use portolan_console::routes::clients::{client_page, clients_page};
use portolan_console::routes::show_home;
use portolan_namespace::SensitiveNameKind;
use portolan_proto::Name;
use schemars::JsonSchema;
use serde::Deserialize;
use url::Url;

use super::BlockingConsole;
use super::actions::{ActionRoute, BlockAction, ROUTES};
use super::report::{ChangeFailure, ChangeReport, Reader, Warning};
use super::requests::is_on;

/// The fields that say what a form does and where it is.
#[derive(Deserialize, JsonSchema)]
struct FormHeader {
    action: Parsed<&'static ActionRoute>,
    /// The name of the form on its page, which keeps what was typed if it is rejected.
    #[serde(rename = "form")]
    _form: Option<String>,
}

#[derive(Deserialize, JsonSchema)]
struct ReturnField {
    /// The page on which the result is shown.
    #[serde(rename = "next")]
    _next: Option<String>,
}

/// The fields that people fill in more freely than the API allows.
#[derive(Deserialize, JsonSchema)]
struct LooseFields {
    name: Option<String>,
    new_group: Option<String>,
    client: Option<String>,
    exact: Option<String>,
    always: Option<String>,
    /// The default for `always` is `off`, so that an allowed name stays blocked during offline time.
    while_online: Option<Switch>,
}

/// The button that allows a name for a time. A button has only one value, so it also stands for the action.
#[derive(Deserialize, JsonSchema)]
struct AllowButton {
    allow_for: Option<String>,
}

#[derive(Deserialize, JsonSchema)]
struct GroupField {
    group: Option<String>,
}

/// The field into which people paste several names or URLs.
#[derive(Deserialize, JsonSchema)]
struct PastedFields {
    name: Option<String>,
    source: Option<String>,
}

/// The fields of a weekly time.
#[derive(Deserialize, JsonSchema)]
struct TimeFields {
    start: Option<String>,
    end: Option<String>,
    mon: Option<Switch>,
    tue: Option<Switch>,
    wed: Option<Switch>,
    thu: Option<Switch>,
    fri: Option<Switch>,
    sat: Option<Switch>,
    sun: Option<Switch>,
}

/// The names of the checkboxes for the days of a weekly time.
pub(super) const DAYS: [&str; 7] = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];

pub(super) const EVERY_DAY: [bool; 7] = [true; 7];

pub(super) const WEEKDAYS: [bool; 7] = [true, true, true, true, true, false, false];

/// The start of the value of a group in a field that picks a client.
pub(super) const GROUP_CHOICE: &str = "group:";

/// The number of names or URLs that one form can add.
const MAX_PASTED: usize = 20;

impl BlockingConsole {
    /// Applies the change in a form, and shows the result on the page in its field `next`.
    pub(super) async fn submit_block_form(&self, request: &AdminRequest) -> AdminResponse {
        // The overview's URL is empty, which `Fields` would read as a missing field.
        let here = form_field(&request.body, "next").unwrap_or_else(|| "block".to_owned());
        let applied = async {
            let mut fields = Fields::parse(&request.body)?;
            fields.take::<ReturnField>()?;
            // A browser also sends the fields that are left blank, which must not clear a comment.
            fields.take_empty("comment");
            self.apply_form(fields, &here, request).await
        };
        match applied.await {
            Ok(response) => response,
            Err(failure) => self.reject_form(request, &here, failure).await,
        }
    }

    async fn apply_form(
        &self,
        mut fields: Fields,
        here: &str,
        request: &AdminRequest,
    ) -> Result<AdminResponse, ChangeFailure> {
        if let Some(duration) = fields.take::<AllowButton>()?.allow_for {
            fields.set("action", "allow");
            fields.set("for", duration);
        }
        let Parsed(route) = fields.take::<FormHeader>()?.action;
        let mut name = String::new();
        let mut done: Option<ChangeReport> = None;
        for mut fields in split_pasted(route.action, fields)? {
            name = convert_fields(route.action, &mut fields)?;
            let result = self.change_blocking(route, fields, request).await;
            let Some(earlier) = done.take() else {
                done = Some(result?);
                continue;
            };
            let next = result.unwrap_or_else(|failure| {
                let (_, detail) = failure.worded_for(Reader::Console).into_sentence();
                let warning = Warning::new(format!("One entry is left out: {detail}"));
                ChangeReport::changed(String::new(), Some(warning))
            });
            done = Some(earlier.followed_by(next));
        }
        let report = done.unwrap_or_default();
        let next = match route.action {
            BlockAction::SetClient => link("client", &[("client", &simplified(&name))]),
            BlockAction::SetGroup if page_of(here) != "group" => link("group", &[("name", &name)]),
            BlockAction::RemoveClient | BlockAction::RemoveGroup => "clients".to_owned(),
            BlockAction::RemoveList => "block".to_owned(),
            _ => here.to_owned(),
        };
        let text = report.confirmation();
        let notice = Notice {
            is_problem: report.warning.is_some() || !report.changed,
            text: match report.warning {
                Some(warning) => format!("{text} {}", warning.worded_for(Reader::Console)),
                None => text,
            },
            form: (!report.undo.is_empty()).then_some(NoticeForm {
                label: "Undo",
                page: "block",
                fields: report.undo,
            }),
        };
        Ok(self.console.redirect_with(request, &next, notice))
    }

    /// Shows the page of a form again, with the error and with what was typed.
    async fn reject_form(
        &self,
        request: &AdminRequest,
        here: &str,
        failure: ChangeFailure,
    ) -> AdminResponse {
        let (status, detail) = failure.worded_for(Reader::Console).into_sentence();
        let notice = Notice {
            text: format!("Nothing was changed: {detail}"),
            is_problem: true,
            form: None,
        };
        let can_return = matches!(page_of(here), "" | "client" | "clients" | "group" | "lists");
        let request =
            self.console
                .leave_notice(request, if can_return { here } else { "block" }, notice);
        let response = match &*request.path {
            "/" => show_home(&self.console, &request).await,
            "/client" => client_page(&self.console, &request).await,
            "/clients" => clients_page(&self.console, &request).await,
            "/group" => self.group_page(&request).await,
            "/lists" => self.catalog_page(&request),
            _ => self.block_page(&request).await,
        };
        match response {
            AdminResponse::Page(html) => AdminResponse::ErrorPage { status, html },
            other => other,
        }
    }
}

impl std::str::FromStr for &'static ActionRoute {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        ROUTES
            .iter()
            .find(|route| route.name() == name)
            .ok_or_else(|| {
                let known = ROUTES
                    .iter()
                    .map(ActionRoute::name)
                    .collect::<Vec<_>>()
                    .join(", ");
                format!("the action must be one of {known}")
            })
    }
}

/// Returns a relative URL without its query.
fn page_of(url: &str) -> &str {
    url.split_once('?').map_or(url, |(page, _)| page)
}

/// Returns a copy of a form for each of the names or URLs that were pasted into it.
fn split_pasted(action: BlockAction, fields: Fields) -> Result<Vec<Fields>, UrlParameterError> {
    let (field, text) = match (action, fields.clone().take::<PastedFields>()?) {
        (
            BlockAction::Allow | BlockAction::Deny,
            PastedFields {
                name: Some(text), ..
            },
        ) if !text.starts_with('/') => ("name", text),
        (
            BlockAction::AddList,
            PastedFields {
                name: None,
                source: Some(text),
            },
        ) => ("source", text),
        _ => return Ok(vec![fields]),
    };
    // A URL may contain commas.
    let words: Vec<_> = text
        .split_whitespace()
        .flat_map(|word| {
            if word.contains('/') {
                vec![word.trim_end_matches(',')]
            } else {
                word.split(',').collect()
            }
        })
        .filter(|word| !word.is_empty())
        .collect();
    // A mistake such as `you tube` is one name, and must not block two top-level domains.
    if words.len() < 2
        || words
            .iter()
            .any(|word| field == "name" && !word.contains(['.', ':']))
    {
        return Ok(vec![fields]);
    } else if words.len() > MAX_PASTED {
        return Err(UrlParameterError::new(
            field,
            format!("paste at most {MAX_PASTED} at a time"),
        ));
    }
    let copies = words.into_iter().map(|word| {
        let mut copy = fields.clone();
        copy.set(field, word);
        copy
    });
    Ok(copies.collect())
}

/// Converts the fields that are made for people to the parameters of the API, and returns `name`.
fn convert_fields(action: BlockAction, fields: &mut Fields) -> Result<String, UrlParameterError> {
    let typed: LooseFields = fields.take()?;
    let name = typed.name.unwrap_or_default();
    let name = match action {
        BlockAction::SetGroup => simplified(&name),
        BlockAction::Allow | BlockAction::Deny if typed.exact.is_none() => {
            // Only the forms for typing have `while_online`. A button means exactly its name.
            let is_typed_denial = action == BlockAction::Deny && typed.while_online.is_some();
            if name.contains("://") || is_typed_denial {
                whole_site(&name).unwrap_or(name)
            } else {
                name
            }
        }
        _ => name,
    };
    fields.set("name", &name);
    fields.set(
        "new_group",
        simplified(&typed.new_group.unwrap_or_default()),
    );
    fields.set("exact", typed.exact.unwrap_or_default());
    let client = typed.client.unwrap_or_default();
    let is_narrow = !client.is_empty() || fields.clone().take::<GroupField>()?.group.is_some();
    let always = match action {
        // A pause must not lift what a parent has blocked for a child.
        BlockAction::Deny if is_narrow => Some("on"),
        BlockAction::Allow if is_narrow && is_on(typed.while_online) => Some("off"),
        _ => None,
    };
    fields.set(
        "always",
        typed.always.as_deref().or(always).unwrap_or_default(),
    );
    match client.strip_prefix(GROUP_CHOICE) {
        Some(group) => fields.set("group", group),
        None => fields.set("client", client),
    }
    if action == BlockAction::AddList {
        // Adding a list again would replace its groups, which nothing on the form suggests.
        fields.set("new", "on");
    }
    if let Some(schedule) = fields.take::<TimeFields>()?.schedule()? {
        fields.set(
            if action == BlockAction::SetGroup {
                "add_offline"
            } else {
                "add_during"
            },
            schedule,
        );
    }
    Ok(name)
}

impl TimeFields {
    fn schedule(self) -> Result<Option<String>, UrlParameterError> {
        let (start, end) = match (self.start, self.end) {
            (Some(start), Some(end)) => (start, end),
            (None, None) => return Ok(None),
            // Ignoring the one time would store a rule for all times.
            _ => {
                return Err(UrlParameterError::new(
                    "times",
                    "fill in both From and Until",
                ));
            }
        };
        let boxes = [
            self.mon, self.tue, self.wed, self.thu, self.fri, self.sat, self.sun,
        ];
        let days = DAYS
            .into_iter()
            .zip(boxes)
            .filter_map(|(day, checked)| checked.map(|_| day))
            .collect::<Vec<_>>()
            .join(",");
        if days.is_empty() {
            return Err(UrlParameterError::new("days", "choose at least one day"));
        }
        // A browser's field for a time cannot hold 24:00.
        let end = if end == "00:00" { "24:00" } else { &end };
        Ok(Some(format!("{days} {start}-{end}")))
    }
}

/// Returns a name or the host of a URL without `www` or `m`, because people who enter that mean the whole site.
fn whole_site(text: &str) -> Option<String> {
    let url = Url::parse(text).ok();
    let host = url
        .as_ref()
        .and_then(Url::domain)
        .unwrap_or(text)
        .to_lowercase();
    let site = host
        .strip_prefix("www.")
        .or_else(|| host.strip_prefix("m."))?;
    // `m.me` and `www.gov.uk` are sites themselves.
    let name = Name::from_ascii_or_idn(site).ok()?;
    (name.label_count() > 1 && SensitiveNameKind::classify(&name.wildcard_child()?).is_none())
        .then(|| site.to_owned())
}

/// Turns a name such as `Kid's Tablet` into `kids-tablet`. Text that has no such form stays, to be refused.
fn simplified(text: &str) -> String {
    ClientName::simplified(text).map_or_else(|| text.to_owned(), |name| name.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Deserialize, JsonSchema)]
    struct Converted {
        name: Option<String>,
        group: Option<String>,
        add_offline: Option<String>,
        #[serde(rename = "new")]
        _new: Option<Switch>,
    }

    #[test]
    fn names_groups_and_days_become_parameters() {
        for (action, form, field, expected) in [
            (
                BlockAction::SetGroup,
                "name=+Kid%E2%80%99s+Tablet+",
                "name",
                "kids-tablet",
            ),
            (
                BlockAction::Deny,
                "name=https://www.a.example/b",
                "name",
                "a.example",
            ),
            (BlockAction::AddList, "name=My+List", "name", "My List"),
            (BlockAction::Pause, "client=group%3Akids", "group", "kids"),
            (
                BlockAction::SetGroup,
                "sun=on&mon=on&start=00:00&end=00:00",
                "add_offline",
                "mon,sun 00:00-24:00",
            ),
        ] {
            let mut fields = Fields::parse(form).unwrap();
            convert_fields(action, &mut fields).unwrap();
            let converted: Converted = fields.finish().unwrap();
            let converted = [
                ("name", converted.name),
                ("group", converted.group),
                ("add_offline", converted.add_offline),
            ];
            assert!(
                converted.contains(&(field, Some(expected.to_owned()))),
                "{converted:?}"
            );
        }
    }

    #[test]
    fn an_incomplete_weekly_time_is_refused() {
        for form in ["start=21:00&end=07:00", "mon=on&start=21:00&end="] {
            let mut fields = Fields::parse(form).unwrap();
            assert!(convert_fields(BlockAction::Allow, &mut fields).is_err());
        }
    }
}
