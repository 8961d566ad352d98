//! Collects the sites below one configured path, and the places whose names cannot be served.

use std::collections::{BTreeSet, HashSet};
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;

use portolan_proto::Name;
use portolan_sites::Listener;

use crate::environment::{EnvVariables, is_variable_character};
use crate::includes::{IncludeFault, IncludeListing};
use crate::site::{Place, Proxy, Site, SiteService};
use crate::tree::ConfigRoot;
use crate::{MAX_FILES, MAX_NAMES, MAX_VARIABLES};

/// The result of searching the files below one configured path.
#[derive(Debug)]
pub(crate) struct Findings<'t> {
    root: &'t ConfigRoot,
    proxy: Proxy,
    pub(crate) sites: Vec<Site>,
    /// The distinct lists of listeners, which the sites share.
    listeners: HashSet<Arc<[Listener]>>,
    pub(crate) omissions: BTreeSet<Omission>,
    /// The includes that the search has asked for, as absolute patterns.
    pub(crate) patterns: BTreeSet<PathBuf>,
    /// The variables that names need, and that have no value.
    pub(crate) wanted_variables: BTreeSet<String>,
}

/// A place that may have names which are not served.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Omission {
    pub(crate) cause: OmissionCause,
    pub(crate) place: Place,
}

/// The reason why the names of a place are not served.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum OmissionCause {
    /// The name needs this variable.
    Variable(String),
    /// The name is `localhost` or below it, unless the proxy has this variable.
    LocalDefault(String),
    /// The name ends in `.*`, and no domain is configured.
    NoDomain,
    /// The name has a placeholder that only the proxy can fill in.
    Placeholder,
    /// The names are selected by a regular expression, a header or another condition.
    Expression,
    /// The names are in a map by which nginx passes on connections without reading their requests.
    StreamMap,
    /// The site has a wildcard, and only a part of it that is unknown could serve its names.
    DoubtfulWildcard,
    /// The name is not valid, for this reason.
    InvalidName(String),
    /// The line is outside of all sites.
    StrayLine,
    /// The include cannot be followed.
    Include(IncludeFault),
    /// The include leads out of the configured paths, from a site that has a name without it.
    OutsideOfNamedSite,
    /// The include leads back to itself.
    Loop,
    /// The includes are nested too deeply, or repeat each other too often.
    TooComplex,
    /// The includes do not fit into the memory limit of this many MiB.
    NoMemoryToExpand(u64),
    /// The directive has too many names.
    TooManyNames,
}

/// The maximum number of omissions that are kept for one path.
const MAX_OMISSIONS: usize = 10_000;

/// The maximum number of sites that are kept for one path. A name often has one for HTTP and one for HTTPS.
const MAX_SITES: usize = 2 * MAX_NAMES;

/// The maximum length of the name of a variable that a message quotes.
const MAX_VARIABLE_LENGTH: usize = 64;

impl<'t> Findings<'t> {
    pub(crate) fn new(root: &'t ConfigRoot, proxy: Proxy) -> Self {
        Self {
            root,
            proxy,
            sites: Vec::new(),
            listeners: HashSet::new(),
            omissions: BTreeSet::new(),
            patterns: BTreeSet::new(),
            wanted_variables: BTreeSet::new(),
        }
    }

    pub(crate) fn root(&self) -> &'t ConfigRoot {
        self.root
    }

    /// Returns the values of the proxy's variables.
    pub(crate) fn variables(&self) -> &'t EnvVariables {
        &self.root.inputs.variables
    }

    /// Notes that the value of a variable would make a difference.
    pub(crate) fn want_variable(&mut self, name: &str) {
        if self.wanted_variables.len() < MAX_VARIABLES {
            self.wanted_variables.insert(name.to_owned());
        }
    }

    /// Returns the files that an include names. There are none until the reader has listed it.
    pub(crate) fn include(&mut self, pattern: PathBuf) -> &'t IncludeListing {
        static UNLISTED: IncludeListing = IncludeListing::EMPTY;
        let listing = self.root.includes.get(&pattern).unwrap_or(&UNLISTED);
        if self.patterns.len() < MAX_FILES {
            self.patterns.insert(pattern);
        }
        listing
    }

    /// Adds the omission for an import of Caddy that cannot be followed.
    pub(crate) fn omit_import(&mut self, fault: IncludeFault, place: Place) {
        let is_single_file = self
            .root
            .layout
            .as_ref()
            .is_some_and(|layout| layout.is_single_file);
        let fault = match fault {
            IncludeFault::NoDirectory if is_single_file => IncludeFault::Outside,
            fault => fault,
        };
        self.omit(OmissionCause::Include(fault), place);
    }

    /// Adds the site for a host, unless that is an address or another word that stands for no DNS name.
    pub(crate) fn add_host(&mut self, host: &str, place: Place, service: &SiteService) {
        if !is_meant_as_name(host) {
            return;
        }
        match Name::from_host(host) {
            Ok(name) if is_localhost(&name) => {}
            Ok(name) => self.add_site(name, place, service.clone()),
            Err(error) => self.omit(OmissionCause::InvalidName(error.to_string()), place),
        }
    }

    pub(crate) fn add_site(&mut self, name: Name, place: Place, mut service: SiteService) {
        if self.sites.len() == MAX_SITES {
            self.omissions.insert(Omission::too_many_names(&place));
            return;
        }
        match self.listeners.get(&service.listeners) {
            Some(shared) => service.listeners = Arc::clone(shared),
            None => drop(self.listeners.insert(Arc::clone(&service.listeners))),
        }
        self.sites.push(Site {
            name,
            proxy: self.proxy,
            root: Arc::clone(&self.root.path),
            place,
            service,
        });
    }

    pub(crate) fn omit(&mut self, cause: OmissionCause, place: Place) {
        if let OmissionCause::Variable(name) = &cause {
            self.want_variable(name);
        }
        if self.omissions.len() < MAX_OMISSIONS {
            self.omissions.insert(Omission { cause, place });
        }
    }
}

impl Omission {
    /// Returns the omission for the file of `place`, which stands for all its names beyond the limit.
    pub(crate) fn too_many_names(place: &Place) -> Self {
        Self {
            cause: OmissionCause::TooManyNames,
            place: Place {
                file: Arc::clone(&place.file),
                line: None,
            },
        }
    }
}

impl OmissionCause {
    /// Returns a few words that tell the causes of one line apart.
    pub(crate) fn summary(&self) -> &str {
        match self {
            Self::Variable(text) | Self::LocalDefault(text) | Self::InvalidName(text) => text,
            Self::NoDomain => "domain",
            Self::Placeholder => "placeholder",
            Self::Expression => "expression",
            Self::StreamMap => "stream",
            Self::DoubtfulWildcard => "wildcard",
            Self::StrayLine => "outside of a site",
            Self::Include(_) | Self::OutsideOfNamedSite => "include",
            Self::Loop => "loop",
            Self::TooComplex => "includes",
            Self::TooManyNames => "names",
            Self::NoMemoryToExpand(_) => "memory",
        }
    }

    /// Returns the cause for an unknown variable, whose name is at the start of `text`.
    pub(crate) fn variable(text: &str) -> Self {
        let name: String = text
            .chars()
            .take_while(|character| is_variable_character(*character))
            .take(MAX_VARIABLE_LENGTH)
            .collect();
        if name.is_empty() {
            Self::Placeholder
        } else {
            Self::Variable(name)
        }
    }
}

/// Returns whether a name stands for the loopback address (RFC 6761 §6.3), and so for no other host.
pub(crate) fn is_localhost(name: &Name) -> bool {
    name.labels().last() == Some(b"localhost")
}

/// Returns whether a name spells an IPv4 address.
pub(crate) fn is_address(name: &Name) -> bool {
    name.labels().flatten().all(u8::is_ascii_digit) && name.labels().count() == 4
}

/// Returns whether a host is neither an address, nor a word such as `_` or `*`, which people write for a site
/// without a name.
fn is_meant_as_name(host: &str) -> bool {
    let is_numeric = host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
        || host.parse::<SocketAddr>().is_ok();
    host.contains(char::is_alphanumeric) && !is_numeric
}
