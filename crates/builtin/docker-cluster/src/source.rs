//! `docker-cluster` as a source of names.

use portolan_corefile::diagnostic::Diagnostics;
use portolan_corefile::form::{ArgumentListKind, DirectiveSyntax};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::source::{NameChanges, SourceTraits};
use portolan_corefile::token::RawDirective;
use portolan_docker::directive::DockerSettings;
use portolan_docker::{CONTAINER, DockerMetrics, SERVICE};
use portolan_source::{
    LayerRole, LookupSettings, NameSource, Publishing, SourceContext, SourceEffects, SourceInBlock,
    SourceLayer, SourceServices, StartedSource,
};
use portolan_table::{Sharing, SourceKind, WildcardDepth};

use crate::directive::{FORM, setup};
use crate::start::EngineStarter;
use crate::{DockerClusterSettings, validate};

impl NameSource for DockerClusterSettings {
    const SYNTAX: &'static DirectiveSyntax = &FORM;
    const LISTS: &'static [(&'static str, ArgumentListKind)] = &[
        ("docker_socket", ArgumentListKind::Words),
        ("fallthrough", ArgumentListKind::AllOrZones),
        ("host_ip", ArgumentListKind::Addresses),
        ("label", ArgumentListKind::Words),
        ("localise_queries", ArgumentListKind::Addresses),
        ("names", ArgumentListKind::Words),
        ("names_of", ArgumentListKind::Words),
        ("target", ArgumentListKind::Words),
    ];
    const ACCEPTS_COMMAS: bool = true;
    const TRAITS: &'static SourceTraits = &SourceTraits {
        changes: NameChanges::Automatically,
        ..SourceTraits::USUAL
    };
    const KINDS: &'static [&'static SourceKind] = &[&CONTAINER, &SERVICE];

    type Shared = DockerMetrics;

    fn parse(scope: &mut DirectiveParseContext<'_>, raw: &[&RawDirective]) -> Vec<Located<Self>> {
        setup(scope, raw).into_iter().collect()
    }

    fn validate(sources: &[SourceInBlock<'_, Self>], sink: &mut Diagnostics) {
        validate::check_together(sources, sink);
        validate::warn_of_foreign_names(sources, sink);
    }

    fn lookup(&self) -> LookupSettings<'_> {
        let docker = &self.docker;
        LookupSettings {
            fallthrough: docker.fallthrough.clone(),
            fallthrough_unsupported: docker.fallthrough_unsupported,
            unknown: docker.unknown_action,
            negative_ttl: docker.negative_ttl,
            localise_queries: docker.localise_queries.as_deref(),
            ..LookupSettings::default()
        }
    }

    /// The first layer has the names from labels, and the second those from patterns. In a cluster, the
    /// others have the names that the other sources of members share.
    fn layers(&self) -> Vec<SourceLayer> {
        let has_patterns = self
            .engine_sets()
            .any(|set| !set.names.is_empty() || set.host_name.is_some());
        let roles = match (self.cluster.enabled, has_patterns) {
            (true, _) => [LayerRole::Merged, LayerRole::Derived],
            (false, true) => [LayerRole::Local, LayerRole::Derived],
            (false, false) => [LayerRole::Local, LayerRole::Absent],
        };
        let layer = |role| SourceLayer {
            wildcard_depth: WildcardDepth::Any,
            role,
        };
        let mut layers = Vec::from(roles.map(layer));
        if self.cluster.enabled {
            for sharing in Sharing::ALL {
                let received =
                    [WildcardDepth::One, WildcardDepth::Any].map(|wildcard_depth| SourceLayer {
                        wildcard_depth,
                        role: LayerRole::Received(sharing),
                    });
                layers.extend(received);
            }
        }
        layers
    }

    fn effects(source: &Located<Self>) -> SourceEffects<'_> {
        let is_public = source.engine_sets().any(|set| !set.host.public.is_empty());
        SourceEffects {
            publishing: Publishing::ByDefault,
            host: Some(&source.docker.host),
            public_address_use: is_public.then_some(&source.position),
            has_sites: true,
            serves_name_servers: true,
            stores_names: true,
            sockets: source
                .engine_sets()
                .flat_map(DockerSettings::sockets)
                .collect(),
            ..SourceEffects::default()
        }
    }

    fn check(&self) -> anyhow::Result<()> {
        for set in self.engine_sets() {
            set.engines()?;
        }
        Ok(())
    }

    /// A running member takes its other settings in place.
    fn runs_like(&self, other: &Self) -> bool {
        self.engine_sets().eq(other.engine_sets())
            && self.node_name() == other.node_name()
            && self.member_identity() == other.member_identity()
    }

    fn new_shared(services: &SourceServices) -> anyhow::Result<DockerMetrics> {
        Ok(DockerMetrics::register(&services.registry)?)
    }

    async fn start(
        &self,
        metrics: &DockerMetrics,
        context: &SourceContext<'_>,
    ) -> anyhow::Result<StartedSource> {
        let starter = EngineStarter {
            directive: self,
            metrics,
            context,
        };
        starter.start_all().await
    }
}
