//! The dynamic zones in the console: their routes, and their place in the editor, lists and
//! explanations.

mod backup;
mod edit;
mod explain;
mod export;
mod operations;
pub(crate) mod recover;
mod zones;

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;

use portolan_admin::error::RequestError;
use portolan_admin::handler::{get, handler};
use portolan_admin::{AdminRoute, RouteMethod};
use portolan_backup::{BackupPart, BackupPlugin};
use portolan_console::editor::{EditableZone, EditableZones};
use portolan_console::{Console, ConsolePlugin, Operation, PluginRegistry, RoutePlugin};
use portolan_inspection::records::PluginRecords;
use portolan_inspection::records::filter::RecordPageBuilder;
use portolan_inspection::status::StatusPlugin;
use portolan_inspection::{
    ActiveConfigSnapshot, ActiveServerBlock, ExplainContext, ExplainPlugin, QueryExplanation,
    ServerStatus,
};
use portolan_proto::{Name, Rtype};
use portolan_runtime::BoxFuture;

use self::zones::{ListedDynamicZone, dynamic_zone};

pub(crate) struct DynupdateConsole;

impl ConsolePlugin for DynupdateConsole {
    fn register(self: Arc<Self>, plugins: &mut PluginRegistry) {
        plugins.pages.routes.push(Arc::<Self>::clone(&self));
        plugins.explain.push(Arc::<Self>::clone(&self));
        plugins.status.push(Arc::<Self>::clone(&self));
        plugins.backup.push(Arc::<Self>::clone(&self));
        plugins.records.push(Arc::<Self>::clone(&self));
        plugins.zones.push(self);
    }
}

impl RoutePlugin for DynupdateConsole {
    /// Exporting a zone needs no login, because the list of records shows its records too.
    fn routes(&self, console: &Console) -> Vec<AdminRoute> {
        let recover = handler(console, async |console, request| {
            recover::recover_zone(&console, &request)
                .await
                .unwrap_or_else(RequestError::into_response)
        });
        let export = async |console: Console, request| {
            export::export_zone(&console, &request)
                .await
                .unwrap_or_else(RequestError::into_response)
        };
        vec![
            get("/api/v1/zones/{zone}/export", console, export),
            console.authorized_route(RouteMethod::Post, "/api/v1/zones/{zone}/recover", recover),
        ]
    }

    fn operations(&self) -> Vec<Operation> {
        operations::all()
    }
}

impl ExplainPlugin for DynupdateConsole {
    fn explain<'a>(
        &'a self,
        explanation: &'a mut QueryExplanation,
        query: &'a ExplainContext<'a>,
    ) -> BoxFuture<'a, ()> {
        Box::pin(async {
            explain::explain(explanation, query);
        })
    }
}

impl StatusPlugin for DynupdateConsole {
    fn fill_status(&self, status: &mut ServerStatus, config: &ActiveConfigSnapshot) {
        let zones = ListedDynamicZone::all(config);
        status.dynamic_zones = zones.len();
        status.dynamic_records = zones.iter().map(|zone| zone.handle.status().records).sum();
    }
}

impl BackupPlugin for DynupdateConsole {
    fn backup_part(&self, config: &Arc<ActiveConfigSnapshot>) -> Option<Box<dyn BackupPart>> {
        Some(Box::new(backup::ZonesPart::new(config)))
    }
}

impl EditableZones for DynupdateConsole {
    fn editable_zones(&self, config: &ActiveConfigSnapshot) -> Vec<Name> {
        ListedDynamicZone::apexes(config)
    }

    fn editable_zone<'c>(
        &self,
        config: &'c ActiveConfigSnapshot,
        name: &Name,
    ) -> Result<Option<Box<dyn EditableZone + 'c>>, RequestError> {
        let zone = ListedDynamicZone::enclosing(config, name)?;
        Ok(zone.map(|zone| Box::new(zone) as _))
    }
}

impl PluginRecords for DynupdateConsole {
    fn list(&self, config: &ActiveConfigSnapshot, page: &mut RecordPageBuilder<'_>, host: &str) {
        for zone in ListedDynamicZone::all(config) {
            zone.offer(page, page.filter, host);
        }
    }

    /// The deletion of a hidden dynamic record does not change the served zone, but only this
    /// count.
    fn digest(&self, config: &ActiveConfigSnapshot) -> u64 {
        let mut hasher = DefaultHasher::new();
        for zone in ListedDynamicZone::all(config) {
            (zone.handle.apex(), zone.handle.status().records).hash(&mut hasher);
        }
        hasher.finish()
    }

    fn replaces_apex_rrset(&self, block: &ActiveServerBlock, apex: &Name, rtype: Rtype) -> bool {
        matches!(rtype, Rtype::SOA | Rtype::NS)
            && dynamic_zone(block, apex).is_some_and(|zone| zone.rrset(apex, rtype).is_some())
    }
}
