//! The ways in which a plugin extends the console and the API.

use std::future::ready;
use std::sync::Arc;

use portolan_admin::error::RequestError;
use portolan_admin::{AdminRequest, AdminRoute, ServerSentEvent};
use portolan_clients::ClientIdentity;
use portolan_runtime::BoxFuture;
use portolan_server::{QueryTrace, QueryTraceRequest};
use tokio::sync::mpsc;

use crate::active::ActiveConfigSnapshot;
use crate::active::block::ActiveServerBlock;
use crate::backup::{BackupPart, ConvertedBackup};
use crate::clients::devices::{ActivityReport, Device};
use crate::explain::facts::collect::CollectedQueryFacts;
use crate::items::{QueryExplanation, RecordSourceItem};
use crate::page::view::PageLayout;
use crate::records::PluginRecords;
use crate::status::summary::ServerStatus;
use crate::{BlockingReport, Console, Operation};

/// The part of a plugin that the console calls. Each method does nothing by default. Those that
/// return HTML must escape their input, which a template does.
pub trait ConsolePlugin: Send + Sync {
    /// Returns the routes of the plugin's pages and of its API.
    fn routes(&self, _console: &Console) -> Vec<AdminRoute> {
        Vec::new()
    }

    /// Describes the routes of the API for `openapi.json`.
    fn operations(&self) -> Vec<Operation> {
        Vec::new()
    }

    /// Returns the link to the plugin's page, for the header of all pages.
    fn link(&self) -> Option<PageLink> {
        None
    }

    /// Returns the HTML of notices for the top of a page, such as one about a pause.
    fn banners(&self, _: &Console, _frame: &PageLayout) -> Option<String> {
        None
    }

    /// Returns what the overview starts with, in place of the state of the server.
    fn overview_lead(&self, _frame: &PageLayout) -> Option<OverviewLead> {
        None
    }

    /// Returns the plugin's account of past queries for the overview.
    fn overview<'a>(
        &'a self,
        _: &'a Console,
        _frame: &'a PageLayout,
    ) -> BoxFuture<'a, Option<OverviewSection>> {
        Box::pin(ready(None))
    }

    /// Returns the clients of all members in the last `hours`, if the plugin counts queries.
    fn client_activity(&self, _hours: usize) -> BoxFuture<'_, Option<ActivityReport>> {
        Box::pin(ready(None))
    }

    /// Returns the group of a client, with its state if that is unusual.
    fn client_group(&self, _client: &ClientIdentity) -> Option<String> {
        None
    }

    /// Returns the HTML of a section above the list of clients.
    fn clients_section(&self, _frame: &PageLayout) -> Option<String> {
        None
    }

    /// Adds to the page of one client. The viewer is authorized.
    fn client_sections<'a>(
        &'a self,
        _: &'a Console,
        _frame: &'a PageLayout,
        _device: &'a Device,
        _sections: &'a mut ClientSections,
    ) -> BoxFuture<'a, ()> {
        Box::pin(ready(()))
    }

    /// Adds the plugin's step and causes to an explanation.
    fn explain<'a>(
        &'a self,
        _explanation: &'a mut QueryExplanation,
        _query: &'a ExplainContext<'a>,
    ) -> BoxFuture<'a, ()> {
        Box::pin(ready(()))
    }

    /// Returns the HTML of buttons for the page of an explanation.
    fn explain_actions(&self, _: &QueryExplanation, _: &AdminRequest) -> Option<String> {
        None
    }

    /// Fills in the plugin's fields of the status.
    fn fill_status(&self, _status: &mut ServerStatus, _config: &ActiveConfigSnapshot) {}

    /// Returns the state of blocking for the other members, if the plugin blocks names. This runs often,
    /// and on the cluster's thread.
    fn blocking_report(&self) -> Option<BlockingReport> {
        None
    }

    /// Waits until queries use the current settings, and with `awaits_lists` also for new lists.
    fn apply_settings(&self, _awaits_lists: bool) -> BoxFuture<'_, ()> {
        Box::pin(ready(()))
    }

    /// Returns the HTML of a section of the home page.
    fn home_section(&self, _status: &ServerStatus) -> Option<String> {
        None
    }

    /// Returns the plugin's entries in the list of sources.
    fn sources(&self, _config: &ActiveConfigSnapshot) -> Vec<RecordSourceItem> {
        Vec::new()
    }

    /// Returns the records that the plugin keeps outside the record table.
    fn records(&self) -> Option<&dyn PluginRecords> {
        None
    }

    /// Returns the plugin's part in a backup or a restore.
    fn backup_part(&self, _config: &Arc<ActiveConfigSnapshot>) -> Option<Box<dyn BackupPart>> {
        None
    }

    /// Converts a file of another DNS server for a restore, or returns `None` if it is not of a
    /// kind that the plugin reads. This may block.
    fn convert_backup(&self, _file: &[u8]) -> Option<Result<ConvertedBackup, String>> {
        None
    }

    /// Offers a subscriber of the event stream the plugin's kind of event, to be sent to `events`.
    fn events<'a>(
        &'a self,
        _request: &'a AdminRequest,
        _events: &'a mpsc::Sender<ServerSentEvent>,
    ) -> Option<PluginEvents<'a>> {
        None
    }
}

/// A kind of event that a plugin adds to the event stream on request.
pub struct PluginEvents<'a> {
    /// The name of the kind.
    pub kind: &'static str,
    /// Accepts or refuses the subscriber, and is awaited only if it has asked for this kind. The
    /// resulting task sends the events until the subscriber disconnects.
    pub subscribe: BoxFuture<'a, Result<BoxFuture<'static, ()>, RequestError>>,
}

/// A link in the header of all pages.
#[derive(Clone, Copy, Debug)]
pub struct PageLink {
    /// The path of the page, without the leading slash.
    pub page: &'static str,
    /// The text of the link.
    pub label: &'static str,
    /// The icon for phones, as the data of an SVG path in a square of 24 units.
    pub icon: &'static str,
}

/// The part of the overview that shows past queries.
pub struct OverviewSection {
    /// The HTML.
    pub html: String,
    /// Whether it has a chart, which takes the place of the one of the last ten minutes.
    pub has_chart: bool,
}

/// The HTML that plugins add to the page of a client.
#[derive(Default)]
pub struct ClientSections {
    /// The actions that are needed most, at the top.
    pub actions: String,
    /// The client's queries.
    pub activity: String,
    /// The client's settings.
    pub settings: String,
}

/// Everything that is known about a query that is being explained.
pub struct ExplainContext<'a> {
    /// The console.
    pub console: &'a Console,
    /// The simulated query.
    pub request: &'a QueryTraceRequest,
    /// Its path through the server.
    pub trace: &'a QueryTrace,
    /// The facts about its name.
    pub collected: &'a CollectedQueryFacts,
    /// Whether the reader may see data about clients.
    pub is_authorized: bool,
    /// Whether the reader asked about a particular client.
    pub has_chosen_client: bool,
}

impl ExplainContext<'_> {
    /// Returns the server block that handles the query.
    pub fn block(&self) -> Option<&ActiveServerBlock> {
        self.collected.layout.block(self.trace.block.as_ref()?)
    }
}

/// The start of the overview.
#[derive(Debug)]
pub struct OverviewLead {
    /// The headline, which gives way to that of a problem.
    pub title: String,
    /// The HTML below it.
    pub html: String,
}
