//! `device-names` as a source of names.

use std::sync::Arc;
use std::time::Duration;

use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::form::{ArgumentListKind, ArgumentSyntax, DirectiveSyntax, PropertySyntax};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::source::SourceTraits;
use portolan_corefile::token::RawDirective;
use portolan_corefile::values::read_ttl;
use portolan_corefile::words::ArgumentCursor;
use portolan_source::machines::{self, MachineNaming, MachinePattern};
use portolan_source::{
    Inventory, InventorySettings, LayerRole, LookupSettings, NameSource, SourceContext,
    SourceEffects, SourceLayer, SourceServices, StartedSource,
};
use portolan_table::{LoadPolicy, Sharing, SourceKind, SourceLoad};

use crate::DeviceNameSource;
use crate::words::{DEVICE, GROUP};

/// The settings of the directive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeviceNames {
    naming: MachineNaming,
}

impl NameSource for DeviceNames {
    const SYNTAX: &'static DirectiveSyntax = &DirectiveSyntax::new("device-names [PATTERN...]")
        .arguments(&[ArgumentSyntax::words("patterns")])
        .properties(&[PropertySyntax::word("ttl SECONDS")]);
    const LISTS: &'static [(&'static str, ArgumentListKind)] = &[("", ArgumentListKind::Words)];
    const TRAITS: &'static SourceTraits = &SourceTraits {
        falls_through_if_followed: true,
        note: Some("answers with the devices that 'portolan client set' has named"),
        ..SourceTraits::USUAL
    };
    const KINDS: &'static [&'static SourceKind] = &[&DEVICE];

    type Shared = ();

    fn parse(scope: &mut DirectiveParseContext<'_>, raw: &[&RawDirective]) -> Vec<Located<Self>> {
        let Some(directive) = scope.once(raw) else {
            return Vec::new();
        };
        match Self::parse_directive(scope, directive) {
            Ok(settings) => vec![Located::new(settings, &directive.name.position)],
            Err(error) => {
                scope.sink.error(error);
                Vec::new()
            }
        }
    }

    fn lookup(&self) -> LookupSettings<'_> {
        LookupSettings::default()
    }

    fn layers(&self) -> Vec<SourceLayer> {
        vec![SourceLayer {
            role: LayerRole::Shared(Sharing::Last),
            ..SourceLayer::default()
        }]
    }

    fn effects(_: &Located<Self>) -> SourceEffects<'_> {
        SourceEffects {
            uses_shared_settings: true,
            stores_names: true,
            ..SourceEffects::default()
        }
    }

    fn new_shared(_: &SourceServices) -> anyhow::Result<()> {
        Ok(())
    }

    async fn start(&self, (): &(), context: &SourceContext<'_>) -> anyhow::Result<StartedSource> {
        context.services.settings.open_unless_on_standby().await;
        // Only the addresses of the earlier items are used, so a change of the settings needs no variant.
        let settings = InventorySettings {
            // An address does not become wrong by being old, and the devices check the stored ones.
            marks_doubt: false,
            max_stored_days: None,
            // A name that was removed by hand is to be gone when that is confirmed.
            removal_hold: Duration::ZERO,
            ..InventorySettings::of::<Self>(String::new(), Some(machines::no_memory))
        };
        let inventory = Inventory::start(settings, context).await?;
        let load = SourceLoad {
            subject: GROUP.into(),
            policy: LoadPolicy {
                incomplete_hint: "the settings cannot be read",
                ..LoadPolicy::FILES
            },
            zones: self.naming.zones(),
            state: inventory.load_state(),
        };
        let source = DeviceNameSource::spawn(self.naming.clone(), inventory, context);
        Ok(StartedSource::new(vec![load], Arc::new(source)))
    }
}

impl DeviceNames {
    fn parse_directive(
        scope: &mut DirectiveParseContext<'_>,
        directive: &RawDirective,
    ) -> Result<Self, ConfigError> {
        let mut ttl = None;
        scope.properties(directive, |arguments, _| {
            match arguments.current().text.as_str() {
                "ttl" => ttl = Some(read_ttl(arguments)?),
                _ => return Err(arguments.unknown_property()),
            }
            arguments.end()
        });

        let mut arguments = ArgumentCursor::arguments(scope.plugin, directive);
        let mut patterns = Vec::new();
        for token in arguments.rest() {
            let pattern = MachinePattern::parse(&token.text, &["{name}"])
                .map_err(|cause| arguments.error_at(token, cause))?;
            patterns.push(pattern);
        }
        let naming = MachineNaming::new(patterns, ttl).map_err(|cause| arguments.error(cause))?;
        Ok(Self { naming })
    }
}
