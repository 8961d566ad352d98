//! The form for a dynamic record, and the controls that the list of records has for it.

use portolan_telemetry::admin::AdminRequest;

use super::zones::ListedDynamicZone;
use crate::active::ActiveConfigSnapshot;
use crate::http::url::form_field;
use crate::page::login::PageRights;
use crate::page::view::link;
use crate::text::{display_name, is_forward_name};

/// The controls that the list of records has if the server has a dynamic zone.
pub(crate) struct RecordEditor {
    pub(crate) rights: PageRights,
    /// The empty form for a new record.
    pub(crate) form: RecordForm,
    /// The URL of the login page.
    pub(crate) login: String,
}

/// The fields of the form that adds or edits a record, as text.
#[derive(Clone, Debug, Default)]
pub(crate) struct RecordForm {
    pub(crate) name: String,
    pub(crate) rtype: String,
    pub(crate) value: String,
    pub(crate) ttl: String,
    /// The identifier of the value to edit or delete; empty for a new record.
    pub(crate) id: String,
    /// The version of the RRset when the form was opened.
    pub(crate) version: String,
    /// The page to return to.
    pub(crate) next: String,
    /// An example of a name in a dynamic zone.
    pub(crate) example: String,
}

impl RecordEditor {
    /// Returns the controls for the list that `request` asks for, if there is a dynamic zone.
    pub(crate) fn new(layout: &ActiveConfigSnapshot, request: &AdminRequest) -> Option<Self> {
        let zones = ListedDynamicZone::all(layout);
        let apexes = zones.iter().map(|zone| zone.handle.apex());
        let apex = apexes.min_by_key(|apex| !is_forward_name(apex))?;
        let next = match &*request.query {
            "" => "records".to_owned(),
            query => format!("records?{query}"),
        };
        Some(Self {
            rights: PageRights::of(request),
            login: link("login", &[("next", &next)]),
            form: RecordForm {
                next,
                example: format!("NAME.{}", display_name(apex)),
                ..RecordForm::default()
            },
        })
    }
}

impl RecordForm {
    /// Reads the fields of a form or a query string.
    pub(super) fn parse(fields: &str) -> Self {
        let field = |name| form_field(fields, name).unwrap_or_default();
        Self {
            name: field("name"),
            rtype: field("type"),
            value: field("value"),
            ttl: field("ttl"),
            id: field("id"),
            version: field("version"),
            next: field("next"),
            example: String::new(),
        }
    }

    /// Returns whether the form changes an existing record.
    pub(crate) fn is_edit(&self) -> bool {
        !self.id.is_empty()
    }
}
