//! The ways in which a plugin extends the console and the API.

use std::future::ready;
use std::sync::Arc;

use portolan_admin::error::RequestError;
use portolan_admin::{AdminRequest, AdminRoute, ServerSentEvent};
use portolan_backup::{BackupConverter, BackupPlugin};
use portolan_clients::ClientIdentity;
use portolan_inspection::clients::devices::{ActivityPlugin, Device};
use portolan_inspection::records::PluginRecords;
use portolan_inspection::status::StatusPlugin;
use portolan_inspection::{ExplainPlugin, QueryExplanation, ServerStatus};
use portolan_members::BlockingPlugin;
use portolan_runtime::BoxFuture;
use tokio::sync::mpsc;

use crate::editor::zone::EditableZones;
use crate::page::view::{OverviewSection, PageLayout, PageLink};
use crate::{Console, Operation};

/// A plugin that extends the console or the jobs behind it.
pub trait ConsolePlugin {
    /// Adds the plugin to the list of each trait that it implements.
    fn register(self: Arc<Self>, plugins: &mut PluginRegistry);
}

/// The plugins by job. The daemon hands each job its list.
#[derive(Default)]
pub struct PluginRegistry {
    /// The plugins of the console itself.
    pub pages: PagePlugins,
    /// The plugins that keep records outside the record table.
    pub records: Vec<Arc<dyn PluginRecords>>,
    /// The plugins that have zones for the record editor.
    pub zones: Vec<Arc<dyn EditableZones>>,
    /// The plugins that add to explanations.
    pub explain: Vec<Arc<dyn ExplainPlugin>>,
    /// The plugins that add to the status.
    pub status: Vec<Arc<dyn StatusPlugin>>,
    /// The plugins that count the queries of clients.
    pub activity: Vec<Arc<dyn ActivityPlugin>>,
    /// The plugins that block names, which the members compare.
    pub blocking: Vec<Arc<dyn BlockingPlugin>>,
    /// The plugins that take part in backups.
    pub backup: Vec<Arc<dyn BackupPlugin>>,
    /// The plugins that read the files of other DNS servers.
    pub converters: Vec<Arc<dyn BackupConverter>>,
}

/// The plugins that add pages and routes. A method that returns HTML must escape its input, which a
/// template does.
#[derive(Default)]
pub struct PagePlugins {
    /// The plugins that have pages or routes of the API.
    pub routes: Vec<Arc<dyn RoutePlugin>>,
    /// The plugins that add their controls to pages other than their own.
    pub controls: Vec<Arc<dyn ControlsPlugin>>,
    /// The plugins that add to the overview.
    pub overview: Vec<Arc<dyn OverviewPlugin>>,
    /// The plugins that add to the pages about clients.
    pub clients: Vec<Arc<dyn ClientPagePlugin>>,
    /// The plugins that add to the event stream.
    pub events: Vec<Arc<dyn EventPlugin>>,
}

/// A plugin that has pages or routes of the API.
pub trait RoutePlugin: Send + Sync {
    /// Returns the routes of the plugin's pages and of its API.
    fn routes(&self, console: &Console) -> Vec<AdminRoute>;

    /// Describes the routes of the API for `openapi.json`.
    fn operations(&self) -> Vec<Operation> {
        Vec::new()
    }

    /// Returns the link to the plugin's page, for the header of all pages.
    fn link(&self) -> Option<PageLink> {
        None
    }
}

/// A plugin that adds its controls to pages other than its own.
pub trait ControlsPlugin: Send + Sync {
    /// Returns the HTML of notices for the top of a page, such as one about a pause.
    fn banners(&self, console: &Console, frame: &PageLayout) -> Option<String>;

    /// Returns the HTML of buttons for the page of an explanation.
    fn explain_actions(
        &self,
        explanation: &QueryExplanation,
        request: &AdminRequest,
    ) -> Option<String>;
}

/// A plugin that adds to the overview.
pub trait OverviewPlugin: Send + Sync {
    /// Returns the HTML that follows the state of the server.
    fn overview_lead(&self, _frame: &PageLayout) -> Option<String> {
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

    /// Returns the HTML of a section of the home page.
    fn home_section(&self, _status: &ServerStatus) -> Option<String> {
        None
    }
}

/// A plugin that adds to the pages about clients.
pub trait ClientPagePlugin: Send + Sync {
    /// Adds to the page of one client. The viewer is authorized.
    fn client_sections<'a>(
        &'a self,
        console: &'a Console,
        frame: &'a PageLayout,
        device: &'a Device,
        sections: &'a mut ClientSections,
    ) -> BoxFuture<'a, ()>;

    /// Returns the group of a client, with its state if that is unusual.
    fn client_group(&self, _client: &ClientIdentity) -> Option<String> {
        None
    }

    /// Returns the HTML of a section above the list of clients.
    fn clients_section(&self, _frame: &PageLayout) -> Option<String> {
        None
    }
}

/// A plugin that adds to the event stream.
pub trait EventPlugin: Send + Sync {
    /// Offers a subscriber of the event stream the plugin's kind of event, to be sent to `events`.
    fn events<'a>(
        &'a self,
        request: &'a AdminRequest,
        events: &'a mpsc::Sender<ServerSentEvent>,
    ) -> Option<PluginEvents<'a>>;
}

/// A kind of event that a plugin adds to the event stream on request.
pub struct PluginEvents<'a> {
    /// The name of the kind.
    pub kind: &'static str,
    /// Accepts or refuses the subscriber, and is awaited only if it has asked for this kind. The
    /// resulting task sends the events until the subscriber disconnects.
    pub subscribe: BoxFuture<'a, Result<BoxFuture<'static, ()>, RequestError>>,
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
