//! Works out whether the directives and locations of nginx leave any request to be served.
//!
//! nginx serves files unless it is told otherwise. So a block serves requests unless its directives end all of them.

use super::syntax::Word;

/// A directive or a block, reduced to its effect on the requests of the server or location around it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RoutingStep {
    /// It ends all requests before a location is selected, as `return` does.
    End,
    /// It may take requests elsewhere before they end, as an internal rewrite does.
    Divert,
    /// It lets a named location handle the status with which requests end.
    CatchStatus,
    /// It passes requests on, as `proxy_pass` does.
    Pass,
    /// It is `internal`.
    Internal,
    /// It is `deny all`.
    DenyAll,
    /// It is an `allow`.
    Allow,
    /// It is `satisfy any`, with which a password lets in those who are denied.
    SatisfyAny,
    /// It is a location, with the pages that it serves.
    Location(LocationKind, Pages),
}

/// The requests that a location takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LocationKind {
    /// It takes those that no other location takes.
    Fallback,
    /// It takes those for one file, which is an error page or an icon unless they are passed on.
    File,
    /// It takes only those that other locations hand over, or those of certificate authorities.
    Auxiliary,
    Other,
}

/// Whether a block serves any page.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Pages {
    #[default]
    None,
    /// It does unless it inherits `deny all`.
    UnlessDenied,
    Some,
}

/// The steps of a server or of a location so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Routing {
    fate: Fate,
    access: Access,
    handling: Handling,
    is_internal: bool,
    has_fallback: bool,
    /// The pages of the locations inside.
    inner: Pages,
}

/// The fate of all requests before a location is selected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Fate {
    #[default]
    Open,
    /// Some go on, whatever follows.
    Diverted,
    Ended,
}

/// The effect of a block's `allow` and `deny all`, of which the first counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Access {
    #[default]
    Inherited,
    Allowed,
    Denied,
}

/// The way in which a block responds to the requests that no location inside takes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Handling {
    #[default]
    Files,
    Passed,
    /// A named location may serve them after they have ended.
    Caught,
}

/// The usual regular expressions that match every path.
const ANY_PATH: [&[u8]; 9] = [
    b"^", b"^/", b".*", b"^.*$", b"(.*)", b"^(.*)", b"^(.*)$", b"^/(.*)", b"^/(.*)$",
];

impl RoutingStep {
    /// Returns the step of a directive without a block, if it is one.
    pub(super) fn of_directive(words: &[Word<'_>]) -> Option<Self> {
        match words {
            [(b"return", _), ..] | [(b"ssl_reject_handshake", _), (b"on", _)] => Some(Self::End),
            [(b"rewrite", _), (pattern, _), (target, _), flag @ ..] => {
                let is_redirect = matches!(flag, [(b"permanent" | b"redirect", _)])
                    || [&b"http://"[..], b"https://", b"$scheme"]
                        .iter()
                        .any(|start| target.starts_with(start));
                if is_redirect {
                    ANY_PATH.contains(pattern).then_some(Self::End)
                } else {
                    (!flag.is_empty()).then_some(Self::Divert)
                }
            }
            [(b"break", _)] => Some(Self::Divert),
            [(b"error_page", _), .., ([b'@', ..], _)] => Some(Self::CatchStatus),
            [(b"deny", _), (b"all", _)] => Some(Self::DenyAll),
            [(b"allow", _), _] => Some(Self::Allow),
            [(b"satisfy", _), (b"any", _)] => Some(Self::SatisfyAny),
            [(b"internal", _)] => Some(Self::Internal),
            [(name, _), _] if name.ends_with(b"_pass") => Some(Self::Pass),
            _ => None,
        }
    }
}

impl LocationKind {
    /// Returns the kind of a location with these arguments.
    pub(super) fn of(arguments: &[Word<'_>]) -> Self {
        match arguments {
            [(b"/", _)] | [(b"^~", _), (b"/", _)] => Self::Fallback,
            [([b'@', ..], _)] => Self::Auxiliary,
            [.., (path, _)] if memchr::memmem::find(path, b".well-known").is_some() => {
                Self::Auxiliary
            }
            [(b"=", _), (path, _)] if path.contains(&b'.') => Self::File,
            _ => Self::Other,
        }
    }
}

impl Routing {
    pub(super) fn add(&mut self, step: RoutingStep) {
        let is_first_rule = self.access == Access::Inherited;
        match step {
            RoutingStep::End if self.fate == Fate::Open => self.fate = Fate::Ended,
            RoutingStep::Divert if self.fate == Fate::Open => self.fate = Fate::Diverted,
            RoutingStep::DenyAll if is_first_rule => self.access = Access::Denied,
            RoutingStep::Allow if is_first_rule => self.access = Access::Allowed,
            RoutingStep::End | RoutingStep::Divert | RoutingStep::DenyAll | RoutingStep::Allow => {}
            RoutingStep::SatisfyAny => self.access = Access::Allowed,
            RoutingStep::CatchStatus => self.handling = Handling::Caught,
            RoutingStep::Pass => self.handling = self.handling.max(Handling::Passed),
            RoutingStep::Internal => self.is_internal = true,
            RoutingStep::Location(kind, pages) => {
                self.has_fallback |= kind == LocationKind::Fallback;
                self.inner = self.inner.max(pages);
            }
        }
    }

    /// Adds a part of a server that is not read, and so may have a location.
    pub(super) fn add_unread_part(&mut self) {
        self.inner = Pages::Some;
    }

    /// Adds an include of a location that is not read, and so may let clients in and pass their requests on.
    pub(super) fn add_unread_include(&mut self) {
        self.add(RoutingStep::Allow);
        self.add(RoutingStep::Pass);
    }

    /// Returns the step that a location with these steps is for the block around it.
    pub(super) fn location_step(self, kind: LocationKind) -> RoutingStep {
        let is_asset = kind == LocationKind::File && self.handling == Handling::Files;
        if self.is_internal || is_asset || kind == LocationKind::Auxiliary {
            return RoutingStep::Location(kind, Pages::None);
        }
        RoutingStep::Location(kind, self.pages())
    }

    /// Returns whether a server with these steps serves no request.
    pub(super) fn ends_all(self) -> bool {
        // Unlike that of a location, the `return` of a server also ends the requests for the locations inside.
        let is_ended = self.fate == Fate::Ended && self.handling != Handling::Caught;
        is_ended || self.pages() == Pages::None
    }

    fn pages(self) -> Pages {
        let own = match self.handling {
            Handling::Caught => Pages::Some,
            _ if self.fate == Fate::Ended || self.has_fallback => Pages::None,
            _ => Pages::UnlessDenied,
        };
        match (own.max(self.inner), self.access) {
            (Pages::UnlessDenied, Access::Allowed) => Pages::Some,
            (Pages::UnlessDenied, Access::Denied) => Pages::None,
            (pages, _) => pages,
        }
    }
}
