//! The words in which a kind of source describes itself.
//!
//! Each crate that sends rows declares its kinds as statics. Logs, `explain`, `records`, `status` and the console
//! take their words from there.

use std::cmp::Ordering;
use std::hash::{Hash, Hasher};

use crate::{AddressOrigin, HoldReason, ItemLink, LocalSource};

/// A kind of source, such as a hosts file or a container. Kinds are equal if their words are.
#[derive(Debug)]
pub struct SourceKind {
    /// Its word in the API, such as `hosts`.
    pub word: &'static str,
    /// The words before the name of a source in logs, such as "hosts file".
    pub label: &'static str,
    /// The noun for what defines one name, such as "line".
    pub noun: &'static str,
    /// Tells where its records are changed, such as "Edit that file".
    pub edit_hint: &'static str,
    /// Whether the sources are containers or services, which have an ID and run on a host.
    pub is_workload: bool,
    /// Whether each source is a row in the list of services.
    pub is_service: bool,
    /// Whether the sources are machines that belong to no member, so that several members may list the same one.
    pub is_external: bool,
    /// The queries that must get its names. Otherwise a problem is reported.
    pub reach: RequiredReach,
    /// The kind of group in which its sources are listed and counted.
    pub group: &'static SourceGroupKind,
    /// Names a source in logs. Members of release 0.3.0 read the kind and the details from this text.
    pub title: fn(&LocalSource) -> String,
    /// Returns the fields with which the API describes a source.
    pub details: fn(&LocalSource) -> SourceDetails,
    /// Names a source in a sentence, [with its host](SourceDetails::with_host) if other members may have it.
    pub phrase: fn(&SourceDetails) -> String,
    /// Explains why the names of a source on the given host are held.
    pub hold: fn(HoldReason, &str) -> HoldWords,
}

/// How far queries must get for a name to be of use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequiredReach {
    /// A name may be of use although no query gets it.
    None,
    /// Its queries must come to its server block. Another source may override it there.
    Block,
    /// Its queries must be answered with its records.
    Answer,
}

/// A kind of group of sources, such as the engine of containers. Kinds are equal if their words are.
#[derive(Debug)]
pub struct SourceGroupKind {
    /// Its word in the API, such as `docker`.
    pub word: &'static str,
    /// The noun with which the summary counts such groups, or `None` if it gives the name of the group.
    pub counted_as: Option<&'static str>,
    /// Whether the server connects to such a group, and lists it only while it watches it.
    pub has_connection: bool,
    /// Returns the heading of the group with this name in the console.
    pub heading: fn(&str) -> String,
}

/// The facts about the source of a record that users see.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SourceDetails {
    /// The name of the container, pool or object.
    pub name: Option<String>,
    /// The first characters of its ID.
    pub id: Option<String>,
    /// The path of its file.
    pub file: Option<String>,
    /// The number of the line that defines the record.
    pub line: Option<usize>,
    /// The router of a reverse proxy that defines the record.
    pub router: Option<String>,
    /// The machine on which it runs, if that is not its host.
    pub place: Option<String>,
    /// The web page to which it leads.
    pub link: Option<ItemLink>,
    /// Where its addresses were found.
    pub address_origin: Option<AddressOrigin>,
    /// The author of the last change.
    pub author: Option<String>,
    /// The host or cluster that has the source, unless it is this host.
    pub host: Option<String>,
}

/// The sentences about a hold.
#[derive(Debug)]
pub struct HoldWords {
    /// Says why the names are held. For a member that is down, the caller adds for how long.
    pub cause: String,
    /// The advice for a hold that lasts too long.
    pub remedy: String,
}

impl SourceKind {
    /// The word of containers. The cluster needs it to report collisions between their generated names.
    pub const CONTAINER_WORD: &str = "container";

    /// A file with one entry on each line. Other kinds start from this one, and replace what differs.
    pub const FILE: Self = Self {
        word: "file",
        label: "file",
        noun: "line",
        edit_hint: "Edit that file",
        is_workload: false,
        is_service: false,
        is_external: false,
        reach: RequiredReach::None,
        group: &SourceGroupKind::FILE,
        title: |source| format!("{} {}", source.kind.label, source.name),
        details: |source| SourceDetails {
            file: Some(source.name.to_string()),
            ..SourceDetails::default()
        },
        phrase: |details| details.with_host(details.line_of_file()),
        hold: HoldWords::usual,
    };

    /// An item that a server lists, with a name, an ID and a place. Other kinds start from this one too.
    pub const ITEM: Self = Self {
        word: "item",
        label: "item",
        noun: "item",
        edit_hint: "Edit it at its source",
        is_service: true,
        details: |item| SourceDetails {
            name: Some(item.name.to_string()),
            id: (!item.id.is_empty()).then(|| item.id.to_string()),
            place: item.facts().place.as_ref().map(ToString::to_string),
            ..SourceDetails::default()
        },
        phrase: |item| item.with_host(item.name().to_owned()),
        ..Self::FILE
    };

    /// The configuration file itself.
    pub const CONFIG: Self = Self {
        word: "config",
        label: "configuration",
        edit_hint: "Edit the configuration",
        group: &SourceGroupKind::CONFIG,
        title: |source| source.kind.label.to_owned(),
        details: |_| SourceDetails::default(),
        phrase: |details| match (&details.host, &details.file) {
            (Some(host), _) if details.line.is_none() => format!("the configuration of {host}"),
            (_, None) => "the configuration".to_owned(),
            _ => details.line_of_file(),
        },
        ..Self::FILE
    };
}

impl SourceGroupKind {
    /// A file. Other kinds start from this one, and replace what differs.
    pub const FILE: Self = Self {
        word: "file",
        counted_as: Some("file"),
        has_connection: false,
        heading: |path| format!("File {path}"),
    };

    /// The configuration file itself.
    pub const CONFIG: Self = Self {
        word: "config",
        counted_as: None,
        has_connection: false,
        heading: |_| "Configuration".to_owned(),
    };

    /// The name of the only group of the kind [`CONFIG`](Self::CONFIG).
    pub const CONFIG_NAME: &str = "the configuration";
}

impl HoldWords {
    /// Returns the words that fit any kind of source. A kind replaces those for which it has better ones.
    pub fn usual(reason: HoldReason, host: &str) -> Self {
        match reason {
            HoldReason::Stopped | HoldReason::Replacement => Self {
                cause: "It has stopped. Its names are held for a while, in case it returns."
                    .to_owned(),
                remedy: format!("If it should be running, check it on {host}."),
            },
            HoldReason::Removed => Self {
                cause: "It has just been removed. Its names are held for a few seconds, in case \
                        it returns."
                    .to_owned(),
                remedy: format!("If it should stay, check its source on {host}."),
            },
            HoldReason::SourceAway => Self {
                cause: format!(
                    "Portolan on {host} cannot read its source. The last known names are held \
                     until it can."
                ),
                remedy: format!("For the cause, run portolan status on {host}."),
            },
            HoldReason::MemberDown => Self {
                cause: format!(
                    "Portolan on {host} cannot be reached, or has not read its sources since it \
                     restarted."
                ),
                remedy: format!("Check that Portolan is running on {host}."),
            },
        }
    }
}

impl SourceDetails {
    /// Returns the name, or an empty string.
    pub fn name(&self) -> &str {
        self.name.as_deref().unwrap_or_default()
    }

    /// Returns the path of the file, or an empty string.
    pub fn file(&self) -> &str {
        self.file.as_deref().unwrap_or_default()
    }

    /// Returns the name of the host, or "this host".
    pub fn host_phrase(&self) -> &str {
        self.host.as_deref().unwrap_or("this host")
    }

    /// Appends the host to `phrase`, unless it is this one.
    pub fn with_host(&self, phrase: String) -> String {
        match &self.host {
            Some(host) => format!("{phrase} on {host}"),
            None => phrase,
        }
    }

    fn line_of_file(&self) -> String {
        match self.line {
            Some(line) => format!("line {line} of {}", self.file()),
            None => self.file().to_owned(),
        }
    }
}

/// Compares, orders and hashes the values of a type by their field `word`.
macro_rules! identified_by_word {
    ($($type:ty),+) => {$(
        impl PartialEq for $type {
            fn eq(&self, other: &Self) -> bool {
                self.word == other.word
            }
        }

        impl Eq for $type {}

        impl PartialOrd for $type {
            fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
                Some(self.cmp(other))
            }
        }

        impl Ord for $type {
            fn cmp(&self, other: &Self) -> Ordering {
                self.word.cmp(other.word)
            }
        }

        impl Hash for $type {
            fn hash<H: Hasher>(&self, state: &mut H) {
                self.word.hash(state);
            }
        }
    )+};
}

identified_by_word!(SourceKind, SourceGroupKind);
