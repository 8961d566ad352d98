//! The `custom-records` directive: the records in the shared settings.

use portolan_config::{Located, ServerBlock, SourcePosition};
use portolan_custom_records::CustomRecordSource;
use portolan_custom_records::directive::{CustomRecordsSettings, PLUGIN};
use portolan_forward::ForwardConfig;
use portolan_inspection::RecordSourceInspector;
use portolan_proto::Name;
use portolan_server::LocalRecordLayer;
use portolan_table::{PublishedRecordSource, SourceKind, TableLayerId, WildcardDepth};

use super::context::RecordSourceContext;
use super::directive::{
    RecordSourceConfig, RecordSourceHandles, SingleSourceDirective, SourceStartFuture,
};
use super::identity::RecordSourceIdentity;
use super::lookup;
use super::publish_input::collecting_publishers;
use crate::network::NetworkMonitor;

/// The factory for `custom-records` sources.
pub(super) struct CustomRecordsDirective;

/// The configuration of a block's `custom-records` source.
struct CustomRecordsConfig {
    directive: Located<CustomRecordsSettings>,
    forward: Vec<Located<ForwardConfig>>,
    /// The names of the `publish` directives that write all of the server block's records.
    all_names: Vec<String>,
}

impl SingleSourceDirective for CustomRecordsDirective {
    fn source(&self, block: &ServerBlock) -> Option<Box<dyn RecordSourceConfig>> {
        Some(Box::new(CustomRecordsConfig {
            directive: block.custom_records.clone()?,
            forward: block.forward.clone(),
            all_names: collecting_publishers(block),
        }))
    }
}

impl RecordSourceConfig for CustomRecordsConfig {
    fn plugin(&self) -> &'static str {
        PLUGIN
    }

    fn position(&self) -> &SourcePosition {
        &self.directive.position
    }

    fn identity(&self) -> RecordSourceIdentity {
        RecordSourceIdentity::new((PLUGIN, self.all_names.clone()))
    }

    fn local_layer(&self, layer: TableLayerId, network: &NetworkMonitor) -> LocalRecordLayer {
        LocalRecordLayer {
            networks: lookup::networks(
                self.directive.localise_queries.as_ref(),
                network.networks(),
            ),
            ..self.directive.layer(layer, &self.forward)
        }
    }

    fn start<'a>(&'a self, context: &'a RecordSourceContext<'_>) -> SourceStartFuture<'a> {
        Box::pin(async {
            let publish_input = (!self.all_names.is_empty()).then(PublishedRecordSource::default);
            let feed = publish_input.as_ref().map(|it| it.feed.clone());
            context.add_layer(WildcardDepth::Any, feed).await;
            let settings = &context.parts.settings;
            let table = context.parts.builder.batches();
            settings.open_unless_on_standby().await;
            let source =
                CustomRecordSource::spawn(settings.clone(), context.layer, table, &context.tasks);
            let state = source.state.clone();
            Ok(RecordSourceHandles {
                publish_input,
                ..RecordSourceHandles::local(
                    "the custom records",
                    SourceKind::CustomRecords,
                    vec![Name::root()],
                    state,
                    RecordSourceInspector::Custom(source),
                )
            })
        })
    }
}
