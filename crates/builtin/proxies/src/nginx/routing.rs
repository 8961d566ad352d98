//! Works out whether a `server` block of nginx serves requests.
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
    /// It is a location that serves pages.
    ServingLocation,
    /// It is the location for all paths, and ends their requests.
    EndingFallback,
    /// It is `deny all`.
    DenyAll,
    /// It is an `allow`.
    Allow,
}

/// The steps of a server or of a location so far.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Routing {
    fate: Fate,
    fallback: Fallback,
    has_serving_location: bool,
    has_allow: bool,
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

/// The fate of the requests that no specific location takes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Fallback {
    #[default]
    Served,
    /// They are forbidden, unless there is an `allow`.
    Denied,
    Ended,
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
            _ => None,
        }
    }

    /// Returns the step of a location with these arguments if it ends all its requests, and its step otherwise.
    pub(super) fn of_location(arguments: &[Word<'_>]) -> (Option<Self>, Option<Self>) {
        let serving = Some(Self::ServingLocation);
        match arguments {
            [(b"/", _)] | [(b"^~", _), (b"/", _)] => (Some(Self::EndingFallback), serving),
            [(b"=", _), (b"/", _)] => (None, serving),
            // Error pages, icons and the challenges of certificate authorities do not make a site.
            [(b"=", _), _] | [([b'@', ..], _)] => (None, None),
            [.., (path, _)] if memchr::memmem::find(path, b".well-known").is_some() => (None, None),
            _ => (None, serving),
        }
    }
}

impl Routing {
    pub(super) fn add(&mut self, step: RoutingStep) {
        match step {
            RoutingStep::End if self.fate == Fate::Open => self.fate = Fate::Ended,
            RoutingStep::Divert if self.fate == Fate::Open => self.fate = Fate::Diverted,
            RoutingStep::End | RoutingStep::Divert => {}
            RoutingStep::CatchStatus => self.fallback = Fallback::Caught,
            RoutingStep::ServingLocation => self.has_serving_location = true,
            RoutingStep::EndingFallback => self.fallback = self.fallback.max(Fallback::Ended),
            RoutingStep::DenyAll => self.fallback = self.fallback.max(Fallback::Denied),
            RoutingStep::Allow => self.has_allow = true,
        }
    }

    /// Adds a directive of a location or of a condition, whose includes are not read.
    pub(super) fn add_inner_directive(&mut self, words: &[Word<'_>]) {
        let step = match words {
            [(b"internal", _)] => Some(RoutingStep::End),
            [(b"include", _), _] => Some(RoutingStep::Allow),
            _ => RoutingStep::of_directive(words),
        };
        if let Some(step) = step {
            self.add(step);
        }
    }

    /// Returns whether no request is served.
    pub(super) fn ends_all(self) -> bool {
        match self.fallback {
            Fallback::Caught => false,
            _ if self.fate == Fate::Ended => true,
            _ if self.has_serving_location => false,
            Fallback::Served => false,
            Fallback::Denied => !self.has_allow,
            Fallback::Ended => true,
        }
    }

    /// Returns whether a location with these steps serves no request. Its `return` does not affect nested ones.
    pub(super) fn ends_location(self) -> bool {
        self.ends_all() && !self.has_serving_location
    }

    /// Returns whether a condition with these steps can save a request from a later `return`.
    pub(super) fn may_divert(self) -> bool {
        self.fate == Fate::Diverted || self.fallback == Fallback::Caught
    }
}
