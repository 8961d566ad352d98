//! Traefik's dynamic configuration files, and the directive `traefik-externals`, which reads only those.
//!
//! A file is rendered as a template, parsed as YAML or TOML, and searched for routers with rules.
//! Only the rules are examined; the rest of the file is not validated.

mod directive;
#[cfg(test)]
mod fixture;
mod lines;
mod metrics;
mod report;
mod router;
mod routers;
mod services;
mod source;
mod text;
mod words;

pub use directive::TraefikExternals;
pub(crate) use metrics::TraefikGauges;
pub use metrics::TraefikMetrics;
pub(crate) use report::TraefikProblemReporter;
pub(crate) use routers::{ParsedTraefikRouters, RoutedName, TraefikFileError, parse};
pub(crate) use words::TRAEFIK_FILE;

/// The name of the directive, for logs and problems.
const PLUGIN: &str = "traefik-externals";

/// The maximum size of a Traefik file or an env file of `traefik-externals`, in bytes.
const MAX_FILE_SIZE: u64 = 1 << 20;

/// The maximum number of files that `traefik-externals` reads. The first ones by name are used.
const MAX_FILES: usize = 1000;

/// The extensions of the files that are read.
pub(crate) const EXTENSIONS: [&str; 3] = ["yml", "yaml", "toml"];

/// The files that `traefik-externals` skips, because by convention they contain middleware and no routers.
const EXCLUDED: [&str; 4] = [
    "middleware.yml",
    "authentik_middleware.yml",
    "authelia_middlewares.yml",
    "crowdsec-bouncer.yml",
];

#[cfg(test)]
mod tests;
