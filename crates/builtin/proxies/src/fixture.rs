//! The files of a proxy in a scratch directory, for tests.

use std::collections::BTreeSet;
use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;

use portolan_state::StateDirectory;
use portolan_table::TableLayerId;
use tempfile::TempDir;

use crate::ProxyNames;
use crate::items::{ItemSettings, SiteGrouping};
use crate::reader::ProxyReader;
use crate::site::Site;
use crate::tree::SiteSearch;
use crate::words::source_of;

/// The usual settings for the items of `proxy-names`.
pub(crate) const ITEM_SETTINGS: ItemSettings = ItemSettings {
    any_depth: TableLayerId(1),
    one_label: TableLayerId(2),
    grouping: SiteGrouping::ByName,
    ttl: 60,
    awaits_public_address: false,
};

/// Returns a state directory with the samples of the stored formats.
pub(crate) fn samples() -> StateDirectory {
    StateDirectory::new(Some(
        PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("samples"),
    ))
}

/// The reader of a `proxy-names` directive in a scratch directory.
pub(crate) struct ProxyFixture {
    directory: TempDir,
    pub(crate) settings: ProxyNames,
}

impl ProxyFixture {
    /// Writes files, each with its path and its text. A text that starts with `-> ` is the target of a link.
    /// The configured path is the directory `proxy`.
    pub(crate) fn new(files: &[(&str, &str)]) -> Self {
        let directory = TempDir::new().unwrap();
        let settings = ProxyNames {
            paths: vec![directory.path().join("proxy")],
            ..ProxyNames::default()
        };
        let fixture = Self {
            directory,
            settings,
        };
        for (path, text) in files {
            fixture.write(path, text);
        }
        fixture
    }

    /// Returns a path that is relative to the directory `proxy`.
    pub(crate) fn path(&self, tail: &str) -> PathBuf {
        match tail.strip_prefix("../") {
            Some(outside) => self.directory.path().join(outside),
            None => self.directory.path().join("proxy").join(tail),
        }
    }

    pub(crate) fn write(&self, tail: &str, text: &str) {
        let path = self.path(tail);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        let text = text.replace("SCRATCH", self.directory.path().to_str().unwrap());
        match text.strip_prefix("-> ") {
            Some(target) => std::os::unix::fs::symlink(target, path).unwrap(),
            None => fs::write(path, text).unwrap(),
        }
    }

    pub(crate) fn reader(&self) -> ProxyReader {
        ProxyReader::new(self.settings.reader_settings())
    }

    pub(crate) async fn search(&self) -> SiteSearch {
        self.reader().scan().await.unwrap().unwrap()
    }

    /// Returns the sorted names, and then each omission with its place, separated by spaces.
    pub(crate) async fn summary(&self) -> String {
        let search = self.search().await;
        let omissions = search.omissions.iter().map(|omission| {
            format!(
                "{:?}@{}",
                omission.cause,
                self.shorten(&omission.place.to_string())
            )
        });
        let all: Vec<_> = names(&search.sites).into_iter().chain(omissions).collect();
        all.join(" ")
    }

    /// Returns the listeners of the first site, as in `0.0.0.0:80 [::]:443s`. An `s` stands for TLS.
    pub(crate) async fn listeners(&self) -> String {
        let search = self.search().await;
        let texts: Vec<_> = search.sites[0]
            .service
            .listeners
            .iter()
            .map(|listener| match listener.port {
                Some(port) => {
                    let tls = if listener.is_https { "s" } else { "" };
                    format!("{}{tls}", SocketAddr::new(listener.address, port))
                }
                None => "unknown".to_owned(),
            })
            .collect();
        texts.join(" ")
    }

    /// Returns the sorted names that have a backend in their facts, as in `a=app:80 b=wiki`.
    pub(crate) async fn backends(&self) -> String {
        let search = self.search().await;
        let mut pairs = Vec::new();
        for site in &search.sites {
            let source = source_of(site);
            if let Some(backend) = &source.facts().backend {
                let name = site.name.to_string();
                let name = name.trim_end_matches('.').trim_end_matches(".example.org");
                pairs.push(format!("{name}={backend}"));
            }
        }
        pairs.sort();
        pairs.join(" ")
    }

    /// Removes the configured path from a text.
    pub(crate) fn shorten(&self, text: &str) -> String {
        text.replace(self.path("").to_str().unwrap(), "")
    }

    /// Returns the code and the title of each problem of this directory.
    pub(crate) fn problems(&self) -> Vec<String> {
        let directory = self.directory.path().to_str().unwrap();
        let mut problems: Vec<_> = portolan_problems::active()
            .into_iter()
            .map(|active| format!("{}: {}", active.problem.kind.code, active.problem.title))
            .filter(|text| text.contains(directory))
            .map(|text| self.shorten(&text).replace(directory, ""))
            .collect();
        problems.sort();
        problems
    }
}

/// Returns the distinct names of sites in order, without the domain `example.org` and without idle wildcards.
pub(crate) fn names(sites: &[Site]) -> Vec<String> {
    let names: BTreeSet<_> = sites
        .iter()
        .filter(|site| !site.is_idle_wildcard())
        .map(|site| site.name.to_string())
        .map(|name| {
            name.trim_end_matches('.')
                .trim_end_matches(".example.org")
                .to_owned()
        })
        .collect();
    names.into_iter().collect()
}
