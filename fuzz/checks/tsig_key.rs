//! Checks TSIG key files: comments change nothing, and no error reveals a secret.

use std::fs;
use std::path::Path;

use portolan_config::{Environment, LoadOptions, load_corefile};
use portolan_tsig::TsigKey;

struct EmptyEnvironment;

/// Treats the input as the file of `tsig { secrets FILE }`, which it writes into `directory`.
/// Returns whether the configuration is valid.
pub(crate) fn check(directory: &Path, input: &[u8]) -> bool {
    match load(directory, input) {
        Ok(keys) => {
            assert!(!keys.is_empty() && keys.len() <= input.len() / "key{secret}".len());
            // A byte order mark has to stay first, and UTF-16 cannot follow ASCII.
            if input.iter().all(|byte| (1..0x80).contains(byte)) {
                let commented = [b"# key \"a\" {\n/* }; \" */ // ;\n", input].concat();
                assert_eq!(load(directory, &commented), Ok(keys));
            }
            true
        }
        // This error shows the name of a key, which is no secret.
        Err(message) if message.contains("has a different secret or algorithm") => false,
        Err(message) => {
            assert!(message.contains("tsig.keys"), "{message}");
            let is_control = |c: char| c.is_control() && c != '\n';
            assert!(!message.contains(is_control), "{message:?}");
            let text = String::from_utf8_lossy(input);
            let words = text.split(|c: char| !c.is_ascii_alphanumeric());
            // No word in an error message is this long.
            for word in words.filter(|word| word.len() >= 20) {
                assert!(!message.contains(word), "{message}");
            }
            false
        }
    }
}

impl Environment for EmptyEnvironment {
    fn value(&self, _: &str) -> Option<String> {
        None
    }

    fn names(&self) -> Vec<String> {
        Vec::new()
    }
}

fn load(directory: &Path, content: &[u8]) -> Result<Vec<TsigKey>, String> {
    let path = directory.join("tsig.keys");
    fs::write(&path, content).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    let corefile = format!(". {{\ntsig {{\nsecrets \"{}\"\n}}\n}}\n", path.display());
    let options = LoadOptions {
        default_port: None,
        env: &EmptyEnvironment,
    };
    let loaded = load_corefile("Corefile", &corefile, &options);
    // Some file systems write a file to the disk whenever it is overwritten, which is slow.
    fs::remove_file(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    let loaded = loaded.map_err(|errors| errors.to_string())?;
    let keys = loaded
        .config
        .blocks
        .iter()
        .flat_map(|block| &block.tsig)
        .flat_map(|tsig| &tsig.keys)
        .map(|key| key.value.clone())
        .collect();
    Ok(keys)
}
