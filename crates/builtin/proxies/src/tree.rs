//! The parsed files of a directive, and the search for their sites. Nothing here uses the disk.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use portolan_proto::Name;
use portolan_sites::SiteAction;

use crate::MAX_NAMES;
use crate::backend::backend_memory;
use crate::caddy::{self, CaddyFile};
use crate::container::KnownContainer;
use crate::environment::EnvVariables;
use crate::findings::{Findings, Omission, OmissionCause, is_address, is_localhost};
use crate::includes::IncludeListing;
use crate::layout::{Evidence, Layout};
use crate::nginx::{self, NginxFile};
use crate::site::{Place, Proxy, Site, SiteService};
use crate::traefik::RoutedName;

/// The last usable content of the files of one directive.
#[derive(Clone, Debug, Default)]
pub(crate) struct ConfigTree {
    /// The configured paths, in their order.
    pub(crate) roots: Vec<ConfigRoot>,
    pub(crate) files: BTreeMap<Arc<str>, ConfigFile>,
    /// Whether every rule of Traefik gives a name, as in Joyride. That includes addresses and `localhost`.
    pub(crate) serves_every_rule: bool,
}

/// One configured path, as it was last listed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ConfigRoot {
    pub(crate) path: Arc<str>,
    pub(crate) absolute_path: PathBuf,
    /// The proxy and its first files, if any were recognized.
    pub(crate) layout: Option<Layout>,
    /// The files of each include, by its absolute pattern.
    pub(crate) includes: BTreeMap<PathBuf, IncludeListing>,
    /// Whether the last search found a site, which shows that the layout is the right one.
    pub(crate) has_sites: bool,
    /// Whether the path is a directory without any entry.
    pub(crate) is_empty: bool,
    pub(crate) inputs: RootInputs,
}

/// The facts outside of its files on which the names of a root depend.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RootInputs {
    /// The container of the proxy, if it is known.
    pub(crate) container: Option<KnownContainer>,
    /// The variables of the proxy.
    pub(crate) variables: Arc<EnvVariables>,
    /// The domains that complete names such as `jellyfin.*`.
    pub(crate) domains: Vec<Name>,
    /// Further hosts that such names may stand for.
    pub(crate) extra_hosts: Vec<String>,
}

/// The part of a file that is needed to find its names.
#[derive(Clone, Debug)]
pub(crate) enum ConfigFile {
    Nginx(NginxFile),
    Caddy(CaddyFile),
    Traefik {
        root_index: usize,
        names: Vec<RoutedName>,
    },
}

/// The result of searching all files.
#[derive(Debug, Default)]
pub(crate) struct SiteSearch {
    pub(crate) sites: Vec<Site>,
    /// The number of distinct names.
    pub(crate) name_count: usize,
    pub(crate) omissions: BTreeSet<Omission>,
    /// The includes that each root needs.
    pub(crate) patterns: Vec<BTreeSet<PathBuf>>,
    /// The variables without a value that the names of each root need.
    pub(crate) wanted_variables: Vec<BTreeSet<String>>,
}

/// The most memory that a file takes without its content: here, in the monitor and in the stored copy.
const FILE_BYTES: usize = 1_600;

impl ConfigTree {
    /// Finds the sites of all roots.
    pub(crate) fn search(&self) -> SiteSearch {
        let mut search = SiteSearch::default();
        for (index, root) in self.roots.iter().enumerate() {
            let layout = root.layout.as_ref();
            // The files of Traefik outlast their layout for as long as the monitor keeps them.
            let proxy = layout.map_or(Proxy::Traefik, |layout| layout.proxy);
            let mut findings = Findings::new(root, proxy);
            match (proxy, layout) {
                (Proxy::Nginx, Some(layout)) => nginx::find_sites(self, layout, &mut findings),
                (Proxy::Caddy, Some(layout)) => caddy::find_sites(self, layout, &mut findings),
                _ => self.add_routers(index, &mut findings),
            }
            search.sites.append(&mut findings.sites);
            search.omissions.append(&mut findings.omissions);
            search.patterns.push(findings.patterns);
            search.wanted_variables.push(findings.wanted_variables);
        }
        search.limit_names();
        search
    }

    /// Adds `patterns` to the includes of each root, and removes the others if they `are_complete`. Returns whether
    /// one of them has not been listed.
    pub(crate) fn set_includes(
        &mut self,
        patterns: Vec<BTreeSet<PathBuf>>,
        are_complete: bool,
    ) -> bool {
        let mut has_new = false;
        for (root, patterns) in self.roots.iter_mut().zip(patterns) {
            if are_complete {
                root.includes.retain(|known, _| patterns.contains(known));
            }
            for pattern in patterns {
                has_new |= !root.includes.contains_key(&pattern);
                root.includes
                    .entry(pattern)
                    .or_insert(IncludeListing::EMPTY);
            }
        }
        has_new
    }

    /// Records which roots have sites.
    pub(crate) fn mark_roots_with_sites(&mut self, search: &SiteSearch) {
        for root in &mut self.roots {
            root.has_sites = search.sites.iter().any(|site| site.root == root.path);
        }
    }

    fn add_routers(&self, root: usize, findings: &mut Findings<'_>) {
        for (path, file) in &self.files {
            let names = match file {
                ConfigFile::Traefik { root_index, names } if *root_index == root => names,
                _ => continue,
            };
            let is_served = |routed: &&RoutedName| {
                self.serves_every_rule || !(is_localhost(&routed.name) || is_address(&routed.name))
            };
            for routed in names.iter().filter(is_served) {
                let place = Place {
                    file: Arc::clone(path),
                    line: routed.line,
                };
                let service = SiteService {
                    port: routed.route.port,
                    is_port_guessed: routed.route.is_port_guessed,
                    // The ports of entry points are in the static configuration.
                    listeners: Arc::default(),
                    action: if self.serves_every_rule {
                        SiteAction::Serves
                    } else {
                        routed.route.action
                    },
                    wildcard_depth: routed.wildcard_depth,
                    backend: routed.backend.clone(),
                };
                findings.add_site(routed.name.clone(), place, service);
            }
        }
    }
}

impl ConfigFile {
    /// Estimates the memory that the file takes.
    pub(crate) fn memory(&self) -> usize {
        match self {
            Self::Nginx(file) => FILE_BYTES + file.memory(),
            Self::Caddy(file) => FILE_BYTES + file.size(),
            Self::Traefik { names, .. } => routers_memory(names),
        }
    }
}

/// Estimates the memory of a file of Traefik that has these names.
pub(crate) fn routers_memory(names: &[RoutedName]) -> usize {
    let of_names: usize = names.iter().map(|routed| routed.name.as_wire().len()).sum();
    let of_backends: usize = names
        .iter()
        .map(|routed| backend_memory(routed.backend.as_deref()))
        .sum();
    FILE_BYTES + size_of_val(names) + of_names + of_backends
}

impl ConfigRoot {
    /// Returns the known layout, if it had sites and the file or directory by which it was recognized is gone.
    /// The root then counts as missing, because its volume may be away.
    pub(crate) fn lost_layout(&self, detected: Option<&Layout>) -> Option<&Layout> {
        let is_by_name = |layout: &Layout| layout.evidence == Evidence::Name;
        if !self.has_sites || detected.is_some_and(is_by_name) {
            return None;
        }
        self.layout.as_ref().filter(|layout| is_by_name(layout))
    }

    /// Takes a newly detected layout. One that has sites does not give way to a guess of another kind. A stray
    /// file would otherwise withdraw the names of Traefik. And while its only site is being saved, a directory
    /// would pass for that of Traefik, whose files would be opened.
    pub(crate) fn update_layout(&mut self, detected: Option<Layout>) {
        let evidence = |layout: &Option<Layout>| layout.as_ref().map(|layout| layout.evidence);
        let new_evidence = evidence(&detected);
        let is_as_certain =
            new_evidence == Some(Evidence::Name) || new_evidence == evidence(&self.layout);
        if is_as_certain || !self.has_sites {
            self.layout = detected;
        }
    }

    /// Returns whether a file or directory is part of the root.
    pub(crate) fn contains(&self, path: &str) -> bool {
        let path = Path::new(path);
        let is_in_home = |layout: &Layout| path.starts_with(&layout.home);
        path.starts_with(&*self.path)
            || path.starts_with(&self.absolute_path)
            || self.layout.as_ref().is_some_and(is_in_home)
    }

    /// Returns the pattern that an import of `target` in `file` stands for.
    pub(crate) fn beside(&self, file: &str, target: &str) -> PathBuf {
        let file = Path::new(file);
        let mounts = self.layout.as_ref().and_then(Layout::mounts);
        let in_container = mounts.and_then(|mounts| mounts.proxy_path(file));
        in_container
            .as_deref()
            .unwrap_or(file)
            .with_file_name(target)
    }
}

impl SiteSearch {
    /// Returns whether the includes did not fit into the memory, so that any site may be missing.
    pub(crate) fn was_cut_short(&self) -> bool {
        self.omissions
            .iter()
            .any(|omission| matches!(omission.cause, OmissionCause::NoMemoryToExpand(_)))
    }

    /// Returns the files with an include that was not followed.
    pub(crate) fn files_with_failed_includes(&self) -> BTreeSet<Arc<str>> {
        self.omissions
            .iter()
            .filter(|omission| matches!(omission.cause, OmissionCause::Include(_)))
            .map(|omission| Arc::clone(&omission.place.file))
            .collect()
    }

    /// Drops the sites of the names beyond the first [`MAX_NAMES`].
    fn limit_names(&mut self) {
        let mut names = HashSet::new();
        self.sites.retain(|site| {
            if names.len() < MAX_NAMES {
                names.insert(site.name.clone());
            } else if !names.contains(&site.name) {
                self.omissions.insert(Omission::too_many_names(&site.place));
                return false;
            }
            true
        });
        self.name_count = names.len();
    }
}
