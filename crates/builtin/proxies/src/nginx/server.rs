//! Works out what a `server` block of nginx does, and where it listens.

use std::collections::BTreeSet;
use std::sync::Arc;

use portolan_sites::{Listener, SiteAction};
use portolan_table::{SitePort, WildcardDepth};

use super::routing::{LocationKind, Routing};
use super::syntax::Statement;
use crate::site::{HTTP, Place, SiteService, link_order};

/// The settings of one `server` block, including those from its includes.
#[derive(Default)]
pub(super) struct ServerBlock<'t> {
    pub(super) names: Vec<(&'t str, Place)>,
    pub(super) listeners: BTreeSet<Listener>,
    pub(super) has_ssl_on: bool,
    pub(super) has_certificate: bool,
    /// Whether it has files of its own to serve, or inherits some.
    pub(super) has_files: bool,
    pub(super) routing: Routing,
    pub(super) backend: Option<Arc<str>>,
    /// Its locations whose effect depends on an include.
    pub(super) locations: Vec<(LocationKind, &'t [Statement])>,
    /// Its includes that lead out of the configured paths.
    pub(super) outside_includes: Vec<Place>,
}

/// The maximum number of listeners that are kept for a server block. Any further ones count as unknown.
const MAX_LISTENERS: usize = 16;

impl ServerBlock<'_> {
    pub(super) fn add_listener(&mut self, listener: Listener) {
        if self.listeners.len() < MAX_LISTENERS {
            self.listeners.insert(listener);
        } else {
            self.listeners.insert(Listener::UNKNOWN);
        }
    }

    pub(super) fn service(&self) -> SiteService {
        let mut listeners: Vec<_> = self.listeners.iter().copied().collect();
        if listeners.is_empty() {
            listeners.push(Listener::at_port(HTTP.number, false));
        }
        for listener in &mut listeners {
            listener.is_https |= self.has_ssl_on;
        }
        let port = listeners
            .iter()
            .filter_map(|listener| {
                Some(SitePort {
                    number: listener.port?,
                    is_https: listener.is_https,
                })
            })
            .min_by_key(|port| link_order(Some(*port)));
        // An include that cannot be read may have a location, or the only `listen` with TLS.
        let mut routing = self.routing;
        if !self.outside_includes.is_empty() {
            routing.add_unread_part();
            if !listeners.iter().any(|listener| listener.is_https) {
                listeners.push(Listener::UNKNOWN);
            }
        }
        // Such a block shows at most the welcome page that comes with nginx.
        let has_only_certificate =
            self.has_certificate && !self.has_files && routing == Routing::default();
        SiteService {
            port,
            is_port_guessed: false,
            listeners: listeners.into(),
            action: if has_only_certificate || routing.ends_all() {
                SiteAction::Rejects
            } else {
                SiteAction::Serves
            },
            wildcard_depth: WildcardDepth::Any,
            backend: self.backend.clone(),
        }
    }
}
