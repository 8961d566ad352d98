//! The sites of reverse proxies, whether they are written in files or in labels.
//!
//! A reader says what a site does and where it listens, and an engine says how the LAN reaches the proxy's
//! container. From those, [`decide`] gives the addresses of the site's name, or the reason why it has none.
//!
//! ```text
//! files, labels --> SiteFacts ---------------------------+
//! engine --> ProxyDirectory --> ProxyContainer::network -+--> decide
//! settings, interfaces --> ProxyHost --------------------+
//! ```

#![forbid(unsafe_code)]

pub mod caddy;
mod container;
mod directory;
mod facts;
pub mod paths;
mod reason;
mod rules;
mod sockets;

pub use self::container::{ContainerMount, Proxy, ProxyContainer, ProxyProduct};
pub use self::directory::{
    DirectoryChanges, EngineProxies, EngineRegistration, EngineState, PathRegistration,
    ProxyDirectory, ProxyVariables, VariableSource,
};
pub use self::facts::{
    AddressPolicy, Listener, ProxyHost, ProxyNetwork, PublishedPort, SiteAction, SiteFacts,
};
pub use self::reason::LeftOutReason;
pub use self::rules::decide;
pub use self::sockets::BoundSockets;

/// The port at which browsers expect plain HTTP.
pub const HTTP_PORT: u16 = 80;

/// The port at which browsers expect HTTPS.
pub const HTTPS_PORT: u16 = 443;
