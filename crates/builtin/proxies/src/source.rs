//! `proxy-names` as a source of names.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use portolan_corefile::form::{ArgumentListKind, DirectiveSyntax};
use portolan_corefile::host_ip::HostAddresses;
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::source::SourceTraits;
use portolan_corefile::token::RawDirective;
use portolan_file_watch::paths::{DirectoryScanMode, FileSelectionRules};
use portolan_file_watch::{FileMonitorConfig, path_texts};
use portolan_host_network::HostAddressConsumer;
use portolan_proto::Name;
use portolan_sites::AddressPolicy;
use portolan_source::{
    GroupStatus, Inventory, LayerRole, LookupSettings, NameSource, SourceContext, SourceEffects,
    SourceInspector, SourceLayer, SourceServices, StartedSource,
};
use portolan_table::{LoadPolicy, Sharing, SourceKind, SourceLoad, WildcardDepth};
use tokio::sync::watch;

use crate::container::FactsByPath;
use crate::directive::{FORM, PATHS_VARIABLE, ProxyNames, setup};
use crate::items::{ItemSettings, SiteGrouping};
use crate::reader::ReaderSettings;
use crate::task::{ProxyTask, ProxyTaskHandle, SiteAddresses, inventory_settings};
use crate::words::{CADDY_SITE, NGINX_SITE, PROXY_PATH, TRAEFIK_SITE};
use crate::{MAX_FILES, traefik};

/// Knows the files of one directive that cannot be parsed.
struct ProxyInspector {
    paths: Vec<String>,
    task: ProxyTaskHandle,
}

const PLUGIN: &str = "proxy-names";

/// Describes this directive in reports about missing host addresses.
const ADDRESS_CONSUMER: HostAddressConsumer = HostAddressConsumer {
    plugin: PLUGIN,
    lost: "the sites of the proxy have no address and are not served",
};

/// The interval at which the files are checked even without a notification.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

const DEFAULT_TTL: u32 = 60;

/// The maximum size of a file, in bytes.
const MAX_FILE_SIZE: u64 = 4 << 20;

/// The files that are often beside those of Traefik, and may have secrets.
const COMPOSE_FILES: [&str; 8] = [
    "compose.yml",
    "compose.yaml",
    "compose.override.yml",
    "compose.override.yaml",
    "docker-compose.yml",
    "docker-compose.yaml",
    "docker-compose.override.yml",
    "docker-compose.override.yaml",
];

impl NameSource for ProxyNames {
    const SYNTAX: &'static DirectiveSyntax = &FORM;
    const LISTS: &'static [(&'static str, ArgumentListKind)] = &[
        ("", ArgumentListKind::Files),
        ("domain", ArgumentListKind::Zones),
        ("env", ArgumentListKind::Files),
        ("env_file", ArgumentListKind::Files),
        ("address", ArgumentListKind::Addresses),
    ];
    const TRAITS: &'static SourceTraits = &SourceTraits {
        falls_through_if_followed: true,
        note: Some("answers with the sites of a reverse proxy"),
        enabling_variable: Some(PATHS_VARIABLE),
        ..SourceTraits::USUAL
    };
    const KINDS: &'static [&'static SourceKind] = &[&NGINX_SITE, &CADDY_SITE, &TRAEFIK_SITE];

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
        let layer = |wildcard_depth| SourceLayer {
            wildcard_depth,
            role: LayerRole::Shared(Sharing::Joined),
        };
        vec![layer(WildcardDepth::Any), layer(WildcardDepth::One)]
    }

    fn effects(source: &Located<Self>) -> SourceEffects<'_> {
        let host = source.address.as_ref().or(source.host.as_ref());
        let is_public = host.is_some_and(|host| !host.public.is_empty());
        SourceEffects {
            host,
            follows_containers: source.address.is_none(),
            has_sites: true,
            stores_names: true,
            public_address_use: is_public.then_some(&source.position),
            ..SourceEffects::default()
        }
    }

    fn new_shared(_: &SourceServices) -> anyhow::Result<()> {
        Ok(())
    }

    async fn start(&self, (): &(), context: &SourceContext<'_>) -> anyhow::Result<StartedSource> {
        let &[any_depth, one_label] = context.layers else {
            anyhow::bail!("{PLUGIN} needs two layers");
        };
        let earlier_facts = context
            .predecessor
            .and_then(|source| source.get::<ProxyInspector>())
            .map(|previous| previous.task.facts.borrow().clone())
            .unwrap_or_default();
        let host = [
            self.address.as_ref(),
            context.container_host,
            self.host.as_ref(),
        ]
        .into_iter()
        .find_map(|host| host.cloned())
        .unwrap_or_else(HostAddresses::detected);
        let reader = ReaderSettings {
            state_directory: Some(context.services.state_directory.clone()),
            containers: Some(context.services.proxies.clone()),
            earlier_facts,
            ..self.reader_settings()
        };
        let items = ItemSettings {
            any_depth,
            one_label,
            grouping: SiteGrouping::ByName,
            ttl: self.ttl.unwrap_or(DEFAULT_TTL),
            awaits_public_address: !host.public.is_empty(),
        };
        let usual = match &self.address {
            // These are not meant to be addresses of this host, so that is not checked.
            Some(own) if !own.detect && own.public.is_empty() => {
                watch::channel(own.addresses.clone()).1
            }
            _ => ADDRESS_CONSUMER.follow(&host, &context.host()),
        };
        let policy = match self.address {
            Some(_) => AddressPolicy::of_proxy(&host, context.exports_names),
            None => AddressPolicy::of_host(&host, context.exports_names),
        };
        let addresses = SiteAddresses::new(usual, policy, context.services);
        let settings = inventory_settings::<Self>(&reader);
        let task = ProxyTask::start(settings, reader, items, addresses, context).await?;
        let load = SourceLoad {
            subject: "the proxy's files".into(),
            policy: LoadPolicy::FILES,
            zones: vec![Name::root()],
            state: task.inventory.load_state(),
        };
        let paths = path_texts(&self.paths);
        Ok(StartedSource::new(
            vec![load],
            Arc::new(ProxyInspector { paths, task }),
        ))
    }
}

impl ProxyNames {
    pub(crate) fn reader_settings(&self) -> ReaderSettings {
        let monitor = FileMonitorConfig {
            plugin: PLUGIN,
            kind: "proxy's file",
            missing: "proxy's path does not exist yet",
            paths: path_texts(&self.paths),
            optional: &[],
            selection: FileSelectionRules {
                extensions: &traefik::EXTENSIONS,
                excluded: &COMPOSE_FILES,
                max_files: MAX_FILES,
                directories: DirectoryScanMode::Tree,
            },
            max_size: MAX_FILE_SIZE,
            size_remedy: "Split it into smaller files.",
            reload: Some(POLL_INTERVAL),
            notify: true,
            accepts_partial: true,
        };
        ReaderSettings {
            monitor,
            proxy: self.proxy,
            env_files: path_texts(&self.env_files),
            variables: self.variables.clone(),
            has_process_variables: false,
            variable_remedy: "Add the variable to PROXY_ENV, with = and the value that the proxy has.",
            domains: self.domains.clone(),
            containers: None,
            earlier_facts: FactsByPath::new(),
            serves_every_rule: false,
            expects_sites: true,
            metrics: None,
            state_directory: None,
        }
    }
}

impl SourceInspector for ProxyInspector {
    fn inventory(&self) -> Option<&Inventory> {
        Some(&self.task.inventory)
    }

    fn groups(&self) -> Vec<GroupStatus> {
        let broken = self.task.broken.borrow();
        let status = |path: &String| {
            let absolute = std::path::absolute(path).unwrap_or_else(|_| path.into());
            let is_broken = broken
                .iter()
                .map(|file| Path::new(&**file))
                .any(|file| file.starts_with(path) || file.starts_with(&absolute));
            let problem = is_broken.then(|| "has a file that cannot be parsed".to_owned());
            GroupStatus::new(&PROXY_PATH, path.as_str().into(), problem)
        };
        self.paths.iter().map(status).collect()
    }
}
