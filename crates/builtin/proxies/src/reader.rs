//! Keeps the parsed files of one directive in step with the disk.
//!
//! Which files matter depends on their content. So a scan alternates between reading the files and searching
//! them, until the search finds no include that has not been listed.

mod doubt;
mod proxies;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use portolan_file_watch::paths::{DirectoryScanMode, FileSelectionRules};
use portolan_file_watch::{
    FileMonitor, FileMonitorConfig, FileScanResult, FileTaskError, blocking,
};
use portolan_memory::{GrowthBudget, NotEnoughMemory};
use portolan_proto::Name;
use portolan_sites::{ProxyDirectory, ProxyNetwork};
use portolan_source::Inventory;
use portolan_state::StateDirectory;
use rustix::process::{Uid, geteuid};
use tracing::debug;

use self::proxies::RootProxies;
use crate::MAX_DEPTH;
use crate::caddy::CaddyFile;
use crate::container::FactsByPath;
use crate::environment::{EnvVariables, ProxyEnvironment};
use crate::listing::{DetectedRoot, FileOwner, RootListings};
use crate::moved_mount::MovedMountReporter;
use crate::nginx::NginxFile;
use crate::report::SiteProblemReporter;
use crate::site::Proxy;
use crate::store::FactsStore;
use crate::syntax_error::SyntaxError;
use crate::traefik::{
    self, ParsedTraefikRouters, TraefikFileError, TraefikGauges, TraefikMetrics,
    TraefikProblemReporter,
};
use crate::tree::{ConfigFile, ConfigRoot, ConfigTree, SiteSearch, routers_memory};
use crate::words::file_of;

/// The settings that decide which names the files of a directive have.
#[derive(Debug)]
pub(crate) struct ReaderSettings {
    /// The paths, and the rules that select the files of Traefik.
    pub(crate) monitor: FileMonitorConfig,
    /// The proxy of all paths, unless it is detected.
    pub(crate) proxy: Option<Proxy>,
    pub(crate) env_files: Vec<String>,
    /// The variables that override those of `env_files`.
    pub(crate) variables: EnvVariables,
    /// Whether those are the variables of this process, some of which differ at each start.
    pub(crate) has_process_variables: bool,
    /// The sentence that says how to give the directive a variable.
    pub(crate) variable_remedy: &'static str,
    pub(crate) domains: Vec<Name>,
    /// The containers that may be the proxies, unless the directive does not ask for them.
    pub(crate) containers: Option<ProxyDirectory>,
    /// The facts about the proxies of the directive that a reload replaces with this one.
    pub(crate) earlier_facts: FactsByPath,
    /// Whether every rule of Traefik gives a name, as in Joyride. That includes addresses and `localhost`.
    pub(crate) serves_every_rule: bool,
    /// Whether a path without sites is a problem.
    pub(crate) expects_sites: bool,
    pub(crate) metrics: Option<TraefikMetrics>,
    /// The place where the facts about the proxies are kept across a restart, if they are.
    pub(crate) state_directory: Option<StateDirectory>,
}

/// The reader of the files of one directive.
#[derive(Debug)]
pub(crate) struct ProxyReader {
    monitor: FileMonitor,
    environment: ProxyEnvironment,
    proxy: Option<Proxy>,
    domains: Vec<Name>,
    expects_sites: bool,
    proxies: RootProxies,
    /// Shared only while a job on the blocking pool uses it.
    tree: Arc<ConfigTree>,
    /// Whether the tree has changed since the last search.
    is_search_due: bool,
    /// Whether the includes of the last search did not fit into the memory.
    was_cut_short: bool,
    /// The files in which the last search could not follow an include.
    incomplete_files: BTreeSet<Arc<str>>,
    is_first_scan: bool,
    /// The place of the store, until the first scan has opened that.
    unopened_store: Option<StateDirectory>,
    store: Option<FactsStore>,
    /// The inventory, which knows the sites from before the start.
    inventory: Option<Inventory>,
    /// The user as which the files were last read.
    user: Uid,
    /// The files that cannot be parsed.
    broken: BTreeSet<Arc<str>>,
    /// The number of skipped routers in each file of Traefik.
    bad_routers: BTreeMap<Arc<str>, usize>,
    reporter: SiteProblemReporter,
    traefik_reporter: TraefikProblemReporter,
    moved_mounts: MovedMountReporter,
    metrics: Option<(TraefikMetrics, TraefikGauges)>,
}

/// The new content of a file.
enum ParsedFile {
    /// If the file has a mistake, this is the part before that.
    NginxOrCaddy(ConfigFile, Option<SyntaxError>),
    /// A file of Traefik, with the index of its root.
    Traefik(usize, Result<ParsedTraefikRouters, TraefikFileError>),
}

/// The maximum number of rounds in one scan. The next scan goes on with any includes that are left.
const MAX_SCAN_ROUNDS: usize = MAX_DEPTH + 1;

impl ReaderSettings {
    /// Returns the settings that complete names, each on a line after a line break.
    pub(crate) fn store_variant(&self) -> String {
        if self.has_process_variables {
            return format!("\n{}", self.monitor.plugin);
        }
        let domains = self.domains.iter().map(|domain| format!("\n{domain}"));
        let variables = self
            .variables
            .iter()
            .map(|(name, value)| format!("\n{name}={value}"));
        let env_files = self.env_files.iter().map(|path| format!("\n{path}"));
        domains.chain(variables).chain(env_files).collect()
    }
}

impl ProxyReader {
    pub(crate) fn new(settings: ReaderSettings) -> Self {
        let plugin = settings.monitor.plugin;
        let env_monitor = FileMonitorConfig {
            kind: "environment file",
            missing: "environment file does not exist yet",
            paths: settings.env_files,
            selection: FileSelectionRules {
                extensions: &[],
                excluded: &[],
                directories: DirectoryScanMode::Refused,
                ..settings.monitor.selection
            },
            ..settings.monitor.clone()
        };
        let environment = ProxyEnvironment::new(env_monitor, &Arc::new(settings.variables));
        let new_root = |path: &String| ConfigRoot {
            path: path.as_str().into(),
            absolute_path: std::path::absolute(path).unwrap_or_else(|_| PathBuf::from(path)),
            ..ConfigRoot::default()
        };
        let tree = ConfigTree {
            roots: settings.monitor.paths.iter().map(new_root).collect(),
            files: BTreeMap::new(),
            serves_every_rule: settings.serves_every_rule,
        };
        Self {
            monitor: FileMonitor::new(settings.monitor),
            environment,
            proxy: settings.proxy,
            domains: settings.domains,
            expects_sites: settings.expects_sites,
            proxies: RootProxies::new(settings.containers, &tree.roots, &settings.earlier_facts),
            tree: Arc::new(tree),
            is_search_due: true,
            was_cut_short: false,
            is_first_scan: true,
            incomplete_files: BTreeSet::new(),
            unopened_store: settings.state_directory,
            inventory: None,
            store: None,
            user: geteuid(),
            broken: BTreeSet::new(),
            bad_routers: BTreeMap::new(),
            reporter: SiteProblemReporter::new(plugin, settings.expects_sites),
            traefik_reporter: TraefikProblemReporter::new(plugin, settings.variable_remedy),
            moved_mounts: MovedMountReporter::default(),
            metrics: settings.metrics.map(|metrics| {
                let gauges = metrics.share();
                (metrics, gauges)
            }),
        }
    }

    pub(crate) fn with_inventory(self, inventory: Inventory) -> Self {
        Self {
            inventory: Some(inventory),
            ..self
        }
    }

    /// Reads the changed files, and reports their problems. Returns all sites, unless nothing has changed.
    pub(crate) async fn scan(&mut self) -> Result<Option<SiteSearch>, FileTaskError> {
        if self.is_first_scan {
            self.open_store().await?;
            self.proxies.wait_for_engines().await;
        }
        self.environment.scan().await?;
        // A file that only root can read would otherwise fail at its next change, and work after each restart.
        let user = geteuid();
        if std::mem::replace(&mut self.user, user) != user {
            self.monitor.forget();
        }
        let latest = self.read_and_search().await?;
        self.is_first_scan = false;
        if let Some(search) = &latest {
            self.incomplete_files = search.files_with_failed_includes();
            self.reporter.find_empty_roots(&self.tree, search);
            self.reporter.report_omissions(search);
            if let Some((metrics, gauges)) = &self.metrics {
                metrics.reloads.inc();
                gauges.set(search.name_count, self.bad_routers.values().sum());
            }
        }
        if let Some(store) = &mut self.store {
            store.replace(self.proxies.facts());
        }

        self.moved_mounts.report(self.monitor.target()).await?;
        let with_bad_routers = self.bad_routers.iter().filter(|(_, count)| **count > 0);
        let bad_files: Vec<_> = with_bad_routers
            .map(|(path, _)| path)
            .chain(&self.broken)
            .collect();
        let has_earlier_sites = |root: &str| self.has_earlier_sites(root);
        self.reporter
            .report_paths(&self.monitor, &self.tree, &bad_files, has_earlier_sites);
        Ok(latest)
    }

    /// Makes the next scan return all sites, even if they have not changed.
    pub(crate) fn request_search(&mut self) {
        self.is_search_due = true;
    }

    /// Returns the facts about the proxy of each path.
    pub(crate) fn facts(&self) -> FactsByPath {
        let paths = self.tree.roots.iter().map(|root| Arc::clone(&root.path));
        paths.zip(self.proxies.facts().cloned()).collect()
    }

    /// Returns the way in which the LAN reaches the proxy of a configured path.
    pub(crate) fn network(&self, root: &str) -> &ProxyNetwork {
        self.tree
            .roots
            .iter()
            .zip(self.proxies.facts())
            .find(|(known, _)| *known.path == *root)
            .map_or(&ProxyNetwork::Unknown, |(_, facts)| &facts.network)
    }

    /// Reads and searches the files until no include and no variable is missing. Returns the last search, if one
    /// was due.
    async fn read_and_search(&mut self) -> Result<Option<SiteSearch>, FileTaskError> {
        let mut latest = None;
        for _ in 0..MAX_SCAN_ROUNDS {
            if !self.read_files().await? {
                continue;
            }
            if !std::mem::take(&mut self.is_search_due) {
                break;
            }
            let tree = Arc::clone(&self.tree);
            let search = latest.insert(blocking(move || tree.search()).await?);
            self.was_cut_short = search.was_cut_short();
            let patterns = std::mem::take(&mut search.patterns);
            let tree = Arc::make_mut(&mut self.tree);
            tree.mark_roots_with_sites(search);
            // A search that is cut short has not asked for all includes, whose files must stay.
            let has_new_includes = tree.set_includes(patterns, !self.was_cut_short);
            self.proxies.want_variables_of(search, &tree.roots);
            if !self.proxies.ask_for_variables().await && !has_new_includes {
                break;
            }
        }
        Ok(latest)
    }

    /// Writes the facts of the last scan to the state directory.
    pub(crate) async fn save(&mut self) -> Result<(), FileTaskError> {
        match &mut self.store {
            Some(store) => store.save().await,
            None => Ok(()),
        }
    }

    /// Reads what the state directory has from before the start.
    async fn open_store(&mut self) -> Result<(), FileTaskError> {
        let Some(directory) = self.unopened_store.take() else {
            return Ok(());
        };
        let roots = self.tree.roots.iter().map(|root| Arc::clone(&root.path));
        let store = FactsStore::open(directory, roots.collect()).await?;
        self.proxies.restore(store.facts());
        self.store = Some(store);
        Ok(())
    }

    /// Updates the inotify watches to the paths that the last scan depended on.
    pub(crate) async fn watch(&mut self) {
        self.monitor.watch().await;
        self.environment.watch().await;
    }

    /// Waits until the files should be scanned again.
    pub(crate) async fn wait_for_change(&mut self) {
        tokio::select! {
            () = self.proxies.wait_for_change() => {}
            () = self.monitor.wait_for_change() => {}
            () = self.environment.wait_for_change() => {}
        }
    }

    pub(crate) fn monitor(&self) -> &FileMonitor {
        &self.monitor
    }

    /// Returns the files that cannot be parsed.
    pub(crate) fn broken(&self) -> &BTreeSet<Arc<str>> {
        &self.broken
    }

    /// Returns whether every file that must exist has been read and parsed.
    pub(crate) fn has_read_required(&self) -> bool {
        self.broken.is_empty()
            && !self.was_cut_short
            && !self.proxies.awaits_engines()
            && self.environment.has_read_all()
            && self.monitor.has_read_required()
    }

    /// Examines the configured paths, and updates what is known about their proxies.
    async fn detect_roots(&mut self) -> Result<Vec<DetectedRoot>, FileTaskError> {
        let target = self.monitor.target();
        let proxy = self.proxy;
        let detected: Vec<_> = blocking(move || {
            target
                .paths
                .iter()
                .map(|path| DetectedRoot::of(path, proxy))
                .collect()
        })
        .await?;
        self.is_search_due |= self.proxies.follow(&detected);
        self.proxies.ask_for_variables().await;

        let variables = self.environment.variables();
        for (index, facts) in self.proxies.facts().enumerate() {
            let inputs = facts.inputs(&variables, &self.domains);
            let known = &self.tree.roots[index].inputs;
            if inputs.variables != known.variables {
                self.monitor.forget();
            }
            if inputs != *known {
                Arc::make_mut(&mut self.tree).roots[index].inputs = inputs;
                self.is_search_due = true;
            }
        }
        Ok(detected)
    }

    /// Lists the known includes, and parses the files that have changed. Returns `false` if they have to be parsed
    /// again, with the values of further variables.
    async fn read_files(&mut self) -> Result<bool, FileTaskError> {
        let detected = self.detect_roots().await?;
        let tree = Arc::clone(&self.tree);
        let target = self.monitor.target();
        let expects_sites = self.expects_sites;
        let RootListings {
            roots,
            listings,
            owners,
        } = blocking(move || RootListings::list(&tree, detected, &target, expects_sites)).await?;
        if roots != self.tree.roots {
            Arc::make_mut(&mut self.tree).roots = roots;
            // Traefik has no includes, and its files count only as the monitor reports them.
            self.is_search_due |= self.proxy != Some(Proxy::Traefik);
        }

        if self.is_first_scan {
            self.monitor.skip_settling();
        }
        let tree = Arc::clone(&self.tree);
        // Most scans read no file, and so need not add up the others.
        let mut growth = None;
        // The new version of a file is in the memory beside the old one, but only until the scan ends.
        let mut replacements = GrowthBudget::default();
        let parse = move |path: &str, text: &[u8]| {
            let Some(owner) = owners.get(path) else {
                return Ok(None);
            };
            let variables = &tree.roots[owner.root_index].inputs.variables;
            let parsed = ParsedFile::parse(*owner, path, text, variables)?;
            let bytes = parsed.memory();
            let old_bytes = tree.files.get(path).map_or(0, ConfigFile::memory);
            replacements.spend(bytes.min(old_bytes))?;
            if bytes > old_bytes {
                let held = || tree.files.values().map(ConfigFile::memory).sum();
                growth
                    .get_or_insert_with(|| GrowthBudget::new(held()))
                    .spend(bytes - old_bytes)?;
            }
            Ok(Some(parsed))
        };
        let mut scan = self.monitor.scan_with(|| listings, parse).await?;

        // The routers of Traefik are reported as they are stored, so their variables must be known by then.
        for load in &scan.loads {
            if let Some(Some(ParsedFile::Traefik(root_index, Ok(routers)))) = &load.parsed {
                self.proxies
                    .want_variables(*root_index, &routers.wanted_variables);
            }
        }
        let has_new_variables = self.proxies.ask_for_variables().await;
        if has_new_variables {
            scan.loads.clear();
            self.monitor.forget();
        }
        self.store(scan);
        Ok(!has_new_variables)
    }

    fn store(&mut self, scan: FileScanResult<Option<ParsedFile>>) {
        let plugin = self.monitor.target().plugin;
        let mut error_count = scan.failures;
        for load in scan.loads {
            let Some(parsed) = load.parsed.flatten() else {
                continue;
            };
            debug!(plugin, file = %load.path, "proxy's file read");
            if self.store_file(&load.path, parsed) {
                self.broken.remove(&load.path);
            } else {
                error_count += 1;
                self.broken.insert(load.path);
            }
        }
        for path in scan.withdrawn {
            debug!(plugin, file = %path, "proxy's file is gone");
            self.reporter.clear_broken(&path);
            self.traefik_reporter.removed(&path);
            self.broken.remove(&path);
            self.bad_routers.remove(&path);
            Arc::make_mut(&mut self.tree).files.remove(&path);
            self.is_search_due = true;
        }
        if let Some((metrics, _)) = &self.metrics {
            metrics.parse_errors.inc_by(error_count);
        }
    }

    /// Replaces the content of a file, unless the new one is broken. Returns whether it is intact.
    fn store_file(&mut self, path: &Arc<str>, parsed: ParsedFile) -> bool {
        let old = self.tree.files.get(path);
        let (content, is_intact) = match parsed {
            ParsedFile::NginxOrCaddy(content, None) => {
                self.reporter.clear_broken(path);
                (content, true)
            }
            ParsedFile::NginxOrCaddy(content, Some(error)) => {
                self.reporter.report_broken(path, error);
                if old.is_some() {
                    return false;
                }
                // The proxy may still run with an earlier version, which probably starts alike.
                (content, false)
            }
            ParsedFile::Traefik(root_index, Ok(routers)) => {
                self.traefik_reporter.parsed(path, &routers);
                self.bad_routers.insert(Arc::clone(path), routers.bad_count);
                let names = routers.names;
                (ConfigFile::Traefik { root_index, names }, true)
            }
            ParsedFile::Traefik(_, Err(error)) => {
                let has_names =
                    matches!(old, Some(ConfigFile::Traefik { names, .. }) if !names.is_empty());
                let may_be_stored = self.inventory.as_ref().is_some_and(|inventory| {
                    inventory.has_earlier(|site| file_of(site) == &**path)
                });
                self.traefik_reporter
                    .broken(path, &error, has_names || may_be_stored);
                return false;
            }
        };
        Arc::make_mut(&mut self.tree)
            .files
            .insert(Arc::clone(path), content);
        self.is_search_due = true;
        is_intact
    }
}

impl ParsedFile {
    /// Estimates the memory that the file takes once it is stored.
    fn memory(&self) -> usize {
        match self {
            Self::NginxOrCaddy(content, _) => content.memory(),
            Self::Traefik(_, Ok(routers)) => routers_memory(&routers.names),
            Self::Traefik(_, Err(_)) => routers_memory(&[]),
        }
    }

    fn parse(
        owner: FileOwner,
        path: &str,
        text: &[u8],
        variables: &EnvVariables,
    ) -> Result<Self, NotEnoughMemory> {
        Ok(match owner.proxy {
            Proxy::Nginx => {
                let (file, error) = NginxFile::parse(text);
                Self::NginxOrCaddy(ConfigFile::Nginx(file), error)
            }
            Proxy::Caddy => {
                let (file, error) = CaddyFile::parse(text, variables);
                Self::NginxOrCaddy(ConfigFile::Caddy(file), error)
            }
            Proxy::Traefik => {
                let routers = traefik::parse(path, text, variables);
                if let Err(error) = &routers
                    && let Some(refusal) = error.memory_refusal()
                {
                    return Err(refusal);
                }
                Self::Traefik(owner.root_index, routers)
            }
        })
    }
}

#[cfg(test)]
mod tests;
