//! `custom-records` as a source of names.

use std::sync::Arc;

use portolan_corefile::fallthrough::Fallthrough;
use portolan_corefile::form::{ArgumentListKind, DirectiveSyntax};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::source::{SourcePlace, SourceTraits};
use portolan_corefile::token::RawDirective;
use portolan_proto::Name;
use portolan_source::{
    LookupSettings, NameSource, SourceContext, SourceEffects, SourceInspector, SourceServices,
    StartedSource,
};
use portolan_table::{LoadPolicy, SourceKind, SourceLoad};

use crate::directive::{CustomRecordsSettings, FORM, setup};
use crate::words::NAME;
use crate::{CUSTOM_RECORDS, CustomRecordSource};

/// The time for which a client may remember that a name lacks a type, in seconds.
const NEGATIVE_TTL: u32 = 10;

impl NameSource for CustomRecordsSettings {
    const SYNTAX: &'static DirectiveSyntax = &FORM;
    const LISTS: &'static [(&'static str, ArgumentListKind)] =
        &[("localise_queries", ArgumentListKind::Addresses)];
    const TRAITS: &'static SourceTraits = &SourceTraits {
        place: SourcePlace::BeforeZones,
        names_services: false,
        keeps_names_public: true,
        note: Some("answers with the records of 'portolan record'; other names fall through"),
        ..SourceTraits::USUAL
    };
    const KINDS: &'static [&'static SourceKind] = &[&CUSTOM_RECORDS];

    type Shared = ();

    fn parse(scope: &mut DirectiveParseContext<'_>, raw: &[&RawDirective]) -> Vec<Located<Self>> {
        setup(scope, raw).into_iter().collect()
    }

    fn lookup(&self) -> LookupSettings<'_> {
        LookupSettings {
            fallthrough: Some(Fallthrough::everywhere()),
            negative_ttl: NEGATIVE_TTL,
            localise_queries: self.localise_queries.as_deref(),
            ..LookupSettings::default()
        }
    }

    fn effects(_: &Located<Self>) -> SourceEffects<'_> {
        SourceEffects {
            uses_shared_settings: true,
            ..SourceEffects::default()
        }
    }

    /// The settings concern only the lookup.
    fn runs_like(&self, _: &Self) -> bool {
        true
    }

    fn new_shared(_: &SourceServices) -> anyhow::Result<()> {
        Ok(())
    }

    async fn start(&self, (): &(), context: &SourceContext<'_>) -> anyhow::Result<StartedSource> {
        let settings = context.services.settings.clone();
        settings.open_unless_on_standby().await;
        let source =
            CustomRecordSource::spawn(settings, context.layer(), context.batches(), &context.tasks);
        let load = SourceLoad {
            subject: NAME.into(),
            policy: LoadPolicy {
                transfer_wait: LoadPolicy::WHOLE_ZONE_WAIT,
                ..LoadPolicy::FILES
            },
            zones: vec![Name::root()],
            state: source.state.clone(),
        };
        Ok(StartedSource::new(vec![load], Arc::new(source)))
    }
}

impl SourceInspector for CustomRecordSource {}
