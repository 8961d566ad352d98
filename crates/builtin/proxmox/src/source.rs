//! `proxmox` as a source of names.

use std::sync::Arc;

use portolan_corefile::form::{ArgumentListKind, DirectiveSyntax};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::source::{NameChanges, SourceTraits};
use portolan_corefile::token::RawDirective;
use portolan_problems::ProblemReporter;
use portolan_source::{
    Inventory, InventorySettings, LayerRole, LookupSettings, NameSource, SourceContext,
    SourceEffects, SourceLayer, SourceServices, StartedSource, machines,
};
use portolan_table::{LoadPolicy, Sharing, SourceKind, SourceLoad};
use tokio::sync::watch;

use crate::directive::{FORM, Proxmox, URL_VARIABLE, setup};
use crate::items::ItemSettings;
use crate::servers::Servers;
use crate::task::ProxmoxTask;
use crate::trust::ClusterTrust;
use crate::words::{CONTAINER, NODE, VM};

impl NameSource for Proxmox {
    const SYNTAX: &'static DirectiveSyntax = &FORM;
    const LISTS: &'static [(&'static str, ArgumentListKind)] = &[
        ("", ArgumentListKind::Words),
        ("fingerprint", ArgumentListKind::Words),
        ("names", ArgumentListKind::Words),
    ];
    const TRAITS: &'static SourceTraits = &SourceTraits {
        changes: NameChanges::Automatically,
        falls_through_if_followed: true,
        note: Some("answers with the guests and nodes of Proxmox"),
        enabling_variable: Some(URL_VARIABLE),
        ..SourceTraits::USUAL
    };
    const KINDS: &'static [&'static SourceKind] = &[&VM, &CONTAINER, &NODE];

    type Shared = ();

    fn parse(scope: &mut DirectiveParseContext<'_>, raw: &[&RawDirective]) -> Vec<Located<Self>> {
        raw.iter()
            .filter_map(|directive| setup(scope, directive))
            .collect()
    }

    fn lookup(&self) -> LookupSettings<'_> {
        LookupSettings::default()
    }

    fn layers(&self) -> Vec<SourceLayer> {
        vec![SourceLayer {
            role: LayerRole::Shared(Sharing::Machine),
            ..SourceLayer::default()
        }]
    }

    fn effects(_: &Located<Self>) -> SourceEffects<'_> {
        SourceEffects {
            stores_names: true,
            ..SourceEffects::default()
        }
    }

    fn new_shared(_: &SourceServices) -> anyhow::Result<()> {
        Ok(())
    }

    async fn start(&self, (): &(), context: &SourceContext<'_>) -> anyhow::Result<StartedSource> {
        let trust = ClusterTrust::load(self, &context.services.state_directory).await;
        let servers = Servers::new(self, trust, &context.tasks);
        let group = Arc::clone(&servers.current().url);
        // The variables stand for one cluster, whichever of its nodes they name first.
        let variant = if self.reads_variables { "" } else { &group };
        let settings = InventorySettings {
            only_group: Some(Arc::clone(&group)),
            ..InventorySettings::of::<Self>(variant.to_owned(), Some(machines::no_memory))
        };
        let inventory = Inventory::start(settings, context).await?;
        let zones = self.naming.zones();
        inventory
            .edit()
            .forget_earlier_names(|name| !zones.iter().any(|zone| name.is_within(zone)));
        let load = SourceLoad {
            subject: format!("Proxmox at {group}").into(),
            policy: LoadPolicy {
                knows_earlier_names: Some(watch::channel(inventory.has_history()).1),
                changes_only_by_edit: false,
                incomplete_hint: "it does not respond, or is still being asked about its guests",
                ..LoadPolicy::FILES
            },
            zones,
            state: inventory.load_state(),
        };
        let task = ProxmoxTask {
            servers,
            items: ItemSettings {
                group,
                layer: context.layer(),
                naming: self.naming.clone(),
                exclude_tag: self.exclude_tag.clone(),
                has_history: inventory.has_history(),
            },
            inventory: inventory.clone(),
            table: Arc::clone(&context.services.table),
            cluster: watch::Sender::default(),
            reporter: ProblemReporter::new(),
        };
        context.tasks.spawn(task.run());
        Ok(StartedSource {
            needs_network: true,
            ..StartedSource::new(vec![load], Arc::new(inventory))
        })
    }
}
