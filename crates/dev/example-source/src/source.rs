//! The `machines` directive: gives a name in one zone to each machine that an API lists.

use std::sync::Arc;
use std::time::Duration;

use portolan_client::{HostPort, HttpClient, ServerEndpoint};
use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::fallthrough::Fallthrough;
use portolan_corefile::form::{ArgumentSyntax, DirectiveSyntax, PropertySyntax};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::RawDirective;
use portolan_corefile::words::ArgumentCursor;
use portolan_proto::Name;
use portolan_source::{
    Inventory, InventorySettings, LayerRole, LookupSettings, NameSource, SourceContext,
    SourceEffects, SourceLayer, SourceServices, StartedSource,
};
use portolan_table::{LoadPolicy, Sharing, SourceKind, SourceLoad};
use tokio::sync::watch;

use crate::api::MachineApi;
use crate::words::{self, MACHINE};

/// The settings of the directive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Machines {
    server: HostPort,
    zone: Name,
    fallthrough: Option<Fallthrough>,
}

const POLL_INTERVAL: Duration = Duration::from_secs(1);

impl NameSource for Machines {
    const SYNTAX: &'static DirectiveSyntax = &DirectiveSyntax::new("machines SERVER ZONE")
        .arguments(&[ArgumentSyntax::word("server"), ArgumentSyntax::word("zone")])
        .properties(&[PropertySyntax::zones("fallthrough [ZONES...]")]);
    const KINDS: &'static [&'static SourceKind] = &[&MACHINE];

    type Shared = ();

    fn parse(scope: &mut DirectiveParseContext<'_>, raw: &[&RawDirective]) -> Vec<Located<Self>> {
        let Some(directive) = scope.once(raw) else {
            return Vec::new();
        };
        match Self::parse_directive(scope, directive) {
            Ok(machines) => vec![Located::new(machines, &directive.name.position)],
            Err(error) => {
                scope.sink.error(error);
                Vec::new()
            }
        }
    }

    fn lookup(&self) -> LookupSettings<'_> {
        LookupSettings {
            fallthrough: self.fallthrough.clone(),
            ..LookupSettings::default()
        }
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
        let url: Arc<str> = format!("http://{}", self.server).into();
        let variant = format!("{url} {}", self.zone);
        let settings = InventorySettings::of::<Self>(variant, Some(words::refusal));
        let inventory = Inventory::start(settings, context).await?;
        let api = MachineApi {
            client: HttpClient::new(ServerEndpoint::Tcp(self.server.clone()), &context.tasks),
            url: Arc::clone(&url),
            zone: self.zone.clone(),
            layer: context.layer(),
        };
        let load = SourceLoad {
            subject: format!("the machines at {url}").into(),
            policy: LoadPolicy {
                knows_earlier_names: Some(watch::channel(inventory.has_history()).1),
                changes_only_by_edit: false,
                incomplete_hint: "the API does not respond",
                ..LoadPolicy::FILES
            },
            zones: vec![self.zone.clone()],
            state: inventory.load_state(),
        };
        let list = move || api.clone().list();
        context
            .tasks
            .spawn(inventory.clone().poll(url, POLL_INTERVAL, list));
        Ok(StartedSource {
            needs_network: true,
            ..StartedSource::new(vec![load], Arc::new(inventory))
        })
    }
}

impl Machines {
    fn parse_directive(
        scope: &mut DirectiveParseContext<'_>,
        directive: &RawDirective,
    ) -> Result<Self, ConfigError> {
        let mut args = ArgumentCursor::arguments(scope.plugin, directive);
        let text = &args.expect()?.text;
        let server = HostPort::parse(text, 80)
            .ok_or_else(|| args.error(format!("expected HOST[:PORT], but found '{text}'")))?;
        let text = &args.expect()?.text;
        let zone = Name::from_host(text)
            .map_err(|_| args.error(format!("expected a domain name, but found '{text}'")))?;
        args.end()?;

        let mut fallthrough = None;
        scope.properties(directive, |args, _| match args.current().text.as_str() {
            "fallthrough" => Fallthrough::read_into(args, &mut fallthrough),
            _ => Err(args.unknown_property()),
        });
        Ok(Self {
            server,
            zone,
            fallthrough,
        })
    }
}
