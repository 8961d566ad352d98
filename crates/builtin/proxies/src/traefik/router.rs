//! Finds the router that produces a name, for diagnostics. The file is read again for each search.

use std::path::Path;

use portolan_proto::Name;

use super::{MAX_FILE_SIZE, TraefikExternals, routers};
use crate::env_file;
use crate::environment::{EnvVariables, process_variables};

/// Returns the name of the router in the file `path` whose rule contains `name`, if any. Blocks.
pub(super) fn router_with(config: &TraefikExternals, path: &str, name: &Name) -> Option<String> {
    let own = process_variables();
    let mut variables = EnvVariables::new();
    for file in &config.env_files {
        if let Some(text) = read(file) {
            env_file::parse(&text).apply(&mut variables, &own);
        }
    }
    let own = own.iter().filter(|(_, value)| !value.is_empty());
    variables.extend(own.map(|(name, value)| (name.clone(), value.clone())));
    let parsed = routers::parse_for(path, &read(path)?, &variables, Some(name));
    parsed.ok()?.found
}

fn read(path: impl AsRef<Path>) -> Option<Vec<u8>> {
    portolan_text::file::read_text(path, MAX_FILE_SIZE).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_router_of_a_name_is_found() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("nas.yml");
        let text =
            "http:\n  routers:\n    other: {rule: Host(`b.x`)}\n    nas: {rule: Host(`a.x`)}\n";
        std::fs::write(&path, text).unwrap();
        let path = path.to_str().unwrap();
        let config = TraefikExternals::default();
        let router = |name: &str| router_with(&config, path, &name.parse().unwrap());
        assert_eq!(router("a.x").as_deref(), Some("nas"));
        assert_eq!(router("c.x"), None);
    }
}
