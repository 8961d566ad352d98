//! The program's version and build information.

pub(crate) const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The commit that the program was built from, or empty if the build did not record it.
pub(crate) const REVISION: &str = match option_env!("PORTOLAN_REVISION") {
    Some(revision) => revision,
    None => "",
};

/// The build or commit time in RFC 3339, or empty if the build did not record it.
pub(crate) const BUILD_TIME: &str = match option_env!("PORTOLAN_BUILD_TIME") {
    Some(time) => time,
    None => "",
};

/// The Rust version reported as the compiler.
pub(crate) const COMPILER: &str = concat!("rust", env!("CARGO_PKG_RUST_VERSION"));

/// Returns the two lines of `-version`, in the format of CoreDNS.
pub fn lines() -> [String; 2] {
    let os = std::env::consts::OS;
    let arch = match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    };
    let revision = if REVISION.is_empty() {
        String::new()
    } else {
        format!(", {REVISION}")
    };
    [
        format!("Portolan-{VERSION}"),
        format!("{os}/{arch}, {COMPILER}{revision}"),
    ]
}
