//! A `k8s_gateway` directive as a source of names.

use std::sync::Arc;
use std::time::Duration;

use portolan_corefile::form::{ArgumentListKind, DirectiveSyntax};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::source::{NameChanges, SourcePlace, SourceTraits};
use portolan_corefile::token::RawDirective;
use portolan_source::{
    GroupStatus, Inventory, InventorySettings, LookupSettings, NameSource, Publishing,
    ReadinessGate, SourceContext, SourceEffects, SourceInspector, SourceServices, SourceUsage,
    StartedSource,
};
use portolan_table::{LoadState, SourceKind};
use tokio::sync::watch;

use crate::directive::{FORM, setup};
use crate::object::NAME_BYTES;
use crate::{
    ApiCredentialError, ApiCredentialSource, K8sGateway, KubernetesClients, KubernetesHandle,
    KubernetesSourceError, OBJECT, task,
};

impl NameSource for K8sGateway {
    const SYNTAX: &'static DirectiveSyntax = &FORM;
    const LISTS: &'static [(&'static str, ArgumentListKind)] = &[
        ("", ArgumentListKind::Zones),
        ("annotation_prefix", ArgumentListKind::Words),
        ("fallthrough", ArgumentListKind::AllOrZones),
        ("gatewayClasses", ArgumentListKind::Words),
        ("gateway_namespaces", ArgumentListKind::Words),
        ("gateways", ArgumentListKind::Words),
        ("ingressClasses", ArgumentListKind::Words),
        ("namespaces", ArgumentListKind::Words),
        ("resources", ArgumentListKind::Words),
        ("service_types", ArgumentListKind::Words),
        ("target", ArgumentListKind::Words),
    ];
    const TRAITS: &'static SourceTraits = &SourceTraits {
        place: SourcePlace::Authoritative,
        changes: NameChanges::Automatically,
        ..SourceTraits::USUAL
    };
    const KINDS: &'static [&'static SourceKind] = &[&OBJECT];

    type Shared = KubernetesClients;

    fn parse(scope: &mut DirectiveParseContext<'_>, raw: &[&RawDirective]) -> Vec<Located<Self>> {
        setup(scope, raw)
    }

    fn lookup(&self) -> LookupSettings<'_> {
        LookupSettings {
            zones: Some(self.zones.clone()),
            fallthrough: self.fallthrough.clone(),
            negative_ttl: self.negative_ttl,
            ..LookupSettings::default()
        }
    }

    fn effects(source: &Located<Self>) -> SourceEffects<'_> {
        let (usage, publishing) = if source.publish_only {
            (SourceUsage::PublishOnly, Publishing::ByDefault)
        } else {
            (SourceUsage::Answers, Publishing::DesiredRecords)
        };
        let is_public = source.targets.iter().any(|target| target.is_public());
        SourceEffects {
            usage,
            publishing,
            stores_names: !source.publish_only,
            public_address_use: is_public.then_some(&source.position),
            ..SourceEffects::default()
        }
    }

    fn check(&self) -> anyhow::Result<()> {
        self.open_credentials()?;
        Ok(())
    }

    /// The metrics are registered when the first source starts.
    fn new_shared(services: &SourceServices) -> anyhow::Result<KubernetesClients> {
        Ok(KubernetesClients::new(&services.registry))
    }

    async fn start(
        &self,
        clients: &KubernetesClients,
        context: &SourceContext<'_>,
    ) -> anyhow::Result<StartedSource> {
        let services = context.services;
        let access = self.open_credentials()?;
        let inventory = self.start_inventory(&access, context).await?;
        let client = clients.client(
            access,
            self,
            services.has_final_user.clone(),
            &services.tasks,
        )?;
        let handle = task::start(self.clone(), client, inventory, context).await;

        let load = handle.load();
        // The source stays ready while the API server is unreachable.
        let gate = ReadinessGate {
            state: load.state.clone(),
            ready: LoadState::Partial,
            reachable: watch::channel(true).1,
        };
        Ok(StartedSource {
            needs_network: true,
            gates: vec![gate],
            ..StartedSource::new(vec![load], handle)
        })
    }
}

impl K8sGateway {
    /// Loads the address and credentials of the API server.
    fn open_credentials(&self) -> Result<ApiCredentialSource, ApiCredentialError> {
        ApiCredentialSource::open(self.kubeconfig.as_deref(), self.context.as_deref())
    }

    /// Starts the inventory, with the earlier items of the same cluster if the directive answers queries.
    async fn start_inventory(
        &self,
        access: &ApiCredentialSource,
        context: &SourceContext<'_>,
    ) -> anyhow::Result<Inventory> {
        let mut variant = vec![access.server.clone(), access.cluster.to_string()];
        variant.extend(self.zones.iter().map(ToString::to_string));
        variant.extend(self.selection.iter().cloned());
        let settings = InventorySettings {
            // The tracker applies `linger`, since other objects depend on the deleted one.
            removal_hold: Duration::ZERO,
            marks_doubt: false,
            inherits_any_variant: true,
            name_bytes: NAME_BYTES,
            // The watchers have charged each object before they keep it.
            ..InventorySettings::of::<Self>(variant.join("\n"), None)
        };
        if self.publish_only {
            return Ok(Inventory::spawn(
                settings,
                context.layers,
                context.batches(),
                &context.tasks,
            ));
        }

        let predecessor = context.predecessor.filter(|source| {
            source.get::<KubernetesHandle>().is_some_and(|handle| {
                handle.access.server == access.server && handle.access.cluster == access.cluster
            })
        });
        let context = SourceContext {
            predecessor,
            block: context.block.clone(),
            desired: None,
            tasks: context.tasks.clone(),
            ..*context
        };
        Inventory::start(settings, &context).await
    }
}

impl SourceInspector for KubernetesHandle {
    fn inventory(&self) -> Option<&Inventory> {
        Some(&self.inventory)
    }

    fn groups(&self) -> Vec<GroupStatus> {
        let mut cluster = GroupStatus::new(OBJECT.group, Arc::clone(self.cluster()), None);
        match self.errors().first() {
            None => {}
            Some(KubernetesSourceError::Forbidden(kind)) => {
                cluster.problem = Some(format!("forbids listing {}", kind.name()));
            }
            Some(KubernetesSourceError::Unreachable(..)) => {
                cluster.is_away = true;
                cluster.problem = Some("does not answer".to_owned());
            }
        }
        vec![cluster]
    }
}
