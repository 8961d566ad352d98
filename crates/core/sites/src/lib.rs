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
mod reason;
mod rules;
mod sockets;

pub use self::container::{ContainerMount, Proxy, ProxyContainer, ProxyProduct};
pub use self::directory::{
    DirectoryChanges, EngineContainers, EngineRegistration, EngineState, PathRegistration,
    ProxyDirectory, ProxyVariables, VariableSource,
};
pub use self::facts::{
    AddressPolicy, Listener, ProxyHost, ProxyNetwork, PublishedPort, SiteAction, SiteFacts,
};
pub use self::reason::LeftOutReason;
pub use self::rules::decide;
pub use self::sockets::BoundSockets;
