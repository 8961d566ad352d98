//! The page `/record`, which edits one dynamic record and receives all forms for them.

use askama::Template;
use portolan_admin::error::{RequestError, UrlParameterError};
use portolan_admin::url::link;
use portolan_admin::{AdminRequest, AdminResponse};
use portolan_inspection::ActiveConfigSnapshot;
use portolan_inspection::text::{display_name, join_abridged};
use portolan_proto::Rtype;
use portolan_text::shell_word;

use super::form::{RecordForm, RecordFormAction};
use super::shorthand::obvious_domain;
use crate::Console;
use crate::editor::change::RrsetTarget;
use crate::editor::edit::{EditAction, VersionCondition};
use crate::editor::input;
use crate::editor::items::{describe_change, exact_value, value_id, value_texts};
use crate::editor::rrset::DynamicRrset;
use crate::editor::words::{type_name, value_text};
use crate::page::login::PageRights;
use crate::page::notice::{Notice, NoticeForm};
use crate::page::render;
use crate::page::view::PageLayout;

#[derive(Template)]
#[template(path = "record.html")]
struct RecordPage {
    frame: PageLayout,
    /// The sentence below the headline.
    summary: String,
    /// The reason why the last request failed; empty if none did.
    notice: String,
    form: Option<RecordForm>,
    /// The commands that change and delete the record, if the console is read-only.
    commands: Option<[String; 2]>,
    /// The URL of the list of records.
    back: String,
}

/// The question whether a new address replaces those that the name has.
#[derive(Template)]
#[template(path = "record_question.html")]
struct AddressQuestionPage {
    frame: PageLayout,
    form: RecordForm,
    /// The addresses that the name has.
    current: String,
}

/// Shows the form that edits a record or, without a token, the commands to run instead.
pub(super) async fn record_page(console: &Console, request: &AdminRequest) -> AdminResponse {
    let rights = PageRights::of(request);
    if rights.can_log_in() {
        return console.require_login("/record", request).await;
    }
    let wanted = RecordForm::parse(&request.query);
    match record_edit_page(console, &wanted, request) {
        Ok(page) => AdminResponse::Page(render(&page)),
        Err(failure) => record_failure_page(console, failure, None, request),
    }
}

fn record_edit_page(
    console: &Console,
    wanted: &RecordForm,
    request: &AdminRequest,
) -> Result<RecordPage, RequestError> {
    let rights = PageRights::of(request);
    let layout = console.view.active_config.load();
    let target = wanted.target(console, &layout)?;
    let (set, rdata) = target.find_value(&wanted.id)?;
    let name = display_name(&target.name);
    let rtype = type_name(target.rtype);
    let back = link("records", &[("q", &name)]);
    let form = RecordForm {
        value: exact_value(target.rtype, &rdata),
        ttl: set.rrset.ttl().to_string(),
        version: set.version(),
        next: back.clone(),
        ..wanted.clone()
    };
    let commands = (!rights.is_authorized()).then(|| {
        let values: Vec<_> = set
            .rrset
            .borrowed()
            .rdata()
            .map(|rdata| exact_value(target.rtype, rdata))
            .collect();
        let ttl = &form.ttl;
        let own = std::slice::from_ref(&form.value);
        [
            command(&format!("set --ttl {ttl}"), &name, &rtype, &values),
            command("delete", &name, &rtype, own),
        ]
    });
    let change = describe_change(&set.origin, "set it", rights.is_authorized());
    let title = format!("Edit {name} {rtype}");
    Ok(RecordPage {
        frame: console
            .page_layout(request)
            .below("records")
            .with_title(&title),
        summary: match set.rrset.len() {
            1 => format!("{change}."),
            count => format!("{change}. The TTL applies to all {count} {rtype} records."),
        },
        notice: String::new(),
        form: commands.is_none().then_some(form),
        commands,
        back,
    })
}

/// Applies the change in a form, and returns to the list of records.
pub(super) async fn submit_record_form(console: &Console, request: &AdminRequest) -> AdminResponse {
    let layout = console.view.active_config.load().clone();
    let form = RecordForm {
        domain: obvious_domain(console),
        ..RecordForm::parse(&request.body)
    };
    let action = form.action;
    if let Some(page) = address_question(console, &form, &layout, request) {
        let html = render(&page);
        return AdminResponse::ErrorPage { status: 409, html };
    }
    let change = async {
        let form = form.clone().completed(form.domain.as_deref())?;
        let target = form.target(console, &layout)?;
        let (edit, condition) = form.edit(&target)?;
        let undo = (action == RecordFormAction::Delete)
            .then(|| target.restoring_form(&form.id))
            .transpose()?;
        let report = target.change(edit, condition, request).await?;
        let is_problem = report.rrset.is_some_and(|rrset| rrset.reason.is_some());
        // The current page of the list may not contain a new name.
        let next = if !form.is_edit() {
            link(
                "records",
                &[
                    ("q", &display_name(&target.name)),
                    ("type", &type_name(target.rtype)),
                ],
            )
        } else {
            form.next
        };
        Ok::<_, RequestError>((
            next,
            Notice {
                text: report.text,
                is_problem,
                form: undo,
            },
        ))
    };
    match change.await {
        Ok((next, notice)) => console.redirect_with(request, &next, notice),
        Err(failure) => record_failure_page(
            console,
            failure,
            (action != RecordFormAction::Delete).then_some(form),
            request,
        ),
    }
}

/// Returns the question to ask if a form adds another address to a name. Most likely the device
/// has moved, and with both addresses half of the connections would fail.
fn address_question(
    console: &Console,
    form: &RecordForm,
    layout: &ActiveConfigSnapshot,
    request: &AdminRequest,
) -> Option<AddressQuestionPage> {
    let form = form.clone().completed(form.domain.as_deref()).ok()?;
    let target = form.target(console, layout).ok()?;
    if form.action != RecordFormAction::Add || !matches!(target.rtype, Rtype::A | Rtype::AAAA) {
        return None;
    }
    let set = target.rrset().ok()??;
    let new = input::values("value", target.rtype, std::slice::from_ref(&form.value)).ok()?;
    if set
        .rrset
        .borrowed()
        .rdata()
        .any(|old| new.iter().any(|new| new == old))
    {
        return None;
    }
    let title = format!("{} already has an address", display_name(&target.name));
    Some(AddressQuestionPage {
        frame: console
            .page_layout(request)
            .below("records")
            .with_title(&title),
        form: RecordForm {
            name: target.name.to_string(),
            version: set.version(),
            ..form
        },
        current: join_abridged(&value_texts(&set.rrset), 3),
    })
}

/// Reports a failure, and shows the form again with the text that the user has typed.
fn record_failure_page(
    console: &Console,
    failure: RequestError,
    form: Option<RecordForm>,
    request: &AdminRequest,
) -> AdminResponse {
    let (status, detail) = failure.into_sentence();
    let title = match status {
        500.. => "The request failed",
        _ => "Nothing was changed",
    };
    let summary = form
        .as_ref()
        .filter(|form| form.is_edit())
        .map(|form| format!("Edit {} {}", form.name, form.rtype));
    let html = render(&RecordPage {
        frame: console
            .page_layout(request)
            .below("records")
            .with_title(title),
        summary: summary.unwrap_or_default(),
        notice: detail,
        // A form with an old version would only fail again.
        form: if status == 412 { None } else { form },
        commands: None,
        back: "records".to_owned(),
    });
    AdminResponse::ErrorPage { status, html }
}

impl RecordForm {
    fn target<'l>(
        &self,
        console: &'l Console,
        layout: &'l ActiveConfigSnapshot,
    ) -> Result<RrsetTarget<'l>, RequestError> {
        let rtype = Some(self.rtype.trim()).filter(|text| !text.is_empty());
        RrsetTarget::find(
            &console.editor,
            layout,
            input::name_and_type(&self.name, rtype.unwrap_or("A"))?,
        )
    }

    /// Returns the change that the pressed button makes.
    fn edit(
        &self,
        target: &RrsetTarget<'_>,
    ) -> Result<(EditAction, VersionCondition), RequestError> {
        let typed_ttl = Some(self.ttl.trim())
            .filter(|text| !text.is_empty())
            .map(str::parse)
            .transpose()
            .map_err(|_| input::invalid_ttl())?;
        let ttl = input::ttl(typed_ttl)?;
        let new = || input::values("value", target.rtype, std::slice::from_ref(&self.value));
        let old = || target.find_value(&self.id).map(|(_, rdata)| vec![rdata]);
        let unchanged = VersionCondition::OneOf(vec![self.version.clone()]);
        let (add, remove, condition) = match self.action {
            RecordFormAction::Add | RecordFormAction::Append | RecordFormAction::Public => {
                (new()?, Vec::new(), VersionCondition::None)
            }
            RecordFormAction::Replace => {
                let add = new()?;
                let remove = match target.rrset()? {
                    Some(set) => set.rrset.borrowed().rdata().map(Vec::from).collect(),
                    None => Vec::new(),
                };
                (add, remove, unchanged)
            }
            RecordFormAction::Save => (new()?, old()?, unchanged),
            RecordFormAction::Delete => (Vec::new(), old()?, VersionCondition::None),
            RecordFormAction::Unknown => {
                return Err(UrlParameterError::predicate(
                    "action",
                    "must be add, append, replace, public, save or delete",
                )
                .into());
            }
        };
        Ok((EditAction::Modify { ttl, add, remove }, condition))
    }
}

impl RrsetTarget<'_> {
    /// Returns the form that adds the value with the given [`value_id`] again.
    fn restoring_form(&self, id: &str) -> Result<NoticeForm, RequestError> {
        let (set, rdata) = self.find_value(id)?;
        let fields = vec![
            ("action", "append".to_owned()),
            ("name", self.name.to_string()),
            ("type", type_name(self.rtype)),
            ("value", exact_value(self.rtype, &rdata)),
            ("ttl", set.rrset.ttl().to_string()),
        ];
        Ok(NoticeForm {
            label: "Undo",
            page: "record",
            fields,
        })
    }

    /// Returns the RRset, and its value with the given [`value_id`].
    fn find_value(&self, id: &str) -> Result<(DynamicRrset, Vec<u8>), RequestError> {
        let found = self.rrset()?.and_then(|set| {
            let rdata = set
                .rrset
                .borrowed()
                .rdata()
                .find(|rdata| value_id(&value_text(self.rtype, rdata)) == id)?
                .to_vec();
            Some((set, rdata))
        });
        found.ok_or_else(|| RequestError::Server {
            status: 412,
            detail: "the record was changed or deleted after the page was loaded".to_owned(),
        })
    }
}

/// Returns a `portolan record` command that is safe to paste into a shell.
fn command(action: &str, name: &str, rtype: &str, values: &[String]) -> String {
    let words: Vec<_> = [name, rtype]
        .into_iter()
        .chain(values.iter().map(String::as_str))
        .map(shell_word)
        .collect();
    let has_dash = name.starts_with('-') || values.iter().any(|it| it.starts_with('-'));
    let separator = if has_dash { " --" } else { "" };
    format!("portolan record {action}{separator} {}", words.join(" "))
}
