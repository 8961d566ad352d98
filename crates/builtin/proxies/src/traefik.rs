//! Traefik's dynamic configuration files: extracts the host names of their routers, and monitors
//! the files of one `traefik-externals` directive.
//!
//! A file is rendered as a template, parsed as YAML or TOML, and searched for routers with rules.
//! Only the rules are examined; the rest of the file is not validated.

pub mod directive;
mod env_file;
mod environment;
mod inputs;
mod metrics;
mod name_index;
mod report;
mod router;
mod routers;
mod source;
mod task;
mod words;

pub use directive::TraefikExternals;
pub use inputs::{EnvVariables, TraefikTaskInputs, process_variables};
pub use metrics::TraefikMetrics;
pub use router::router_with;
pub use task::TraefikTask;
pub use words::TRAEFIK_FILE;

/// The name of the directive, for logs and problems.
pub const PLUGIN: &str = "traefik-externals";

/// The maximum size of a Traefik file or an env file, in bytes.
pub const MAX_FILE_SIZE: u64 = 1 << 20;

/// The maximum number of files read from a directory. The first ones by name are used.
pub const MAX_FILES: usize = 1000;

/// The maximum number of names per directive.
pub const MAX_NAMES: usize = 100_000;

/// The extensions of the files that are read.
pub const EXTENSIONS: [&str; 3] = ["yml", "yaml", "toml"];

/// The files that are skipped, because by convention they contain middleware and no routers.
pub const EXCLUDED: [&str; 4] = [
    "middleware.yml",
    "authentik_middleware.yml",
    "authelia_middlewares.yml",
    "crowdsec-bouncer.yml",
];
