//! Converts a Corefile to TOML, and TOML to a Corefile.
//!
//! The words are copied as written, including references to the environment, so no variable's value
//! ends up in the output. Snippets and imports are expanded, because TOML has none, and comments
//! are dropped.
//!
//! The output is loaded again, and returned only if it has the same meaning.

mod corefile;
mod group;
mod table;
mod toml;

use std::sync::Arc;

use portolan_corefile::diagnostic::{ConfigError, ConfigErrors, Diagnostics};
use portolan_corefile::position::SourcePosition;
use portolan_corefile::token::RawServerBlock;

use crate::convert::group::{DirectiveGroup, comparable};
use crate::directive::config::ValidatedConfig;
use crate::directive::{ServerBlock, console};
use crate::load::{LoadOptions, LoadedConfig, load_corefile, load_toml};
use crate::{lint, parser, proxy};

/// The result of converting a configuration between Corefile and TOML.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConvertedConfig {
    /// The configuration in the target format.
    pub text: String,
    /// The number of comments that were dropped.
    pub comments: usize,
}

/// Converts a Corefile to TOML. `file` is its name, as for [`load_corefile`].
///
/// # Errors
///
/// Returns all errors in the input, or an error for anything that TOML cannot express.
pub fn corefile_to_toml(
    file: &str,
    text: &str,
    options: &LoadOptions<'_>,
) -> Result<ConvertedConfig, ConfigErrors> {
    let LoadedConfig {
        config: meant,
        secrets,
        ..
    } = load_corefile(file, text, options)?;
    let redacted = |error| ConfigErrors::from(error).redacted(&secrets);
    let replaced = parser::parse(file, text, options.env, &mut Diagnostics::default());
    let replaced = normalize(replaced);
    let mut sink = Diagnostics::default();
    let written = parser::parse_as_written(file, text, options.env, &mut sink);
    let comments = sink.comments();
    let written = normalize(written);
    let mut process = Vec::new();
    let mut servers = Vec::new();
    for (written, replaced) in written.iter().zip(&replaced) {
        let groups = DirectiveGroup::from_block(written, replaced, options);
        let mut server = toml::TomlServerBlock::new(&written.keys);
        for group in groups {
            let entry = group.entry().map_err(redacted)?;
            if !entry.is_for_process() {
                server.entries.push(entry);
                continue;
            }
            let others = |it: &toml::TomlDirective| it.name() != entry.name();
            if entry.name() == console::FORM.name() {
                // If there are several, the last one wins.
                process.retain(others);
            }
            if process.iter().all(others) {
                process.push(entry);
            }
        }
        servers.push(server);
    }
    let text = toml::write(&process, &servers);
    let read = load_toml("the converted TOML", &text, options);
    verify_round_trip(file, &meant, read, text, comments)
}

/// Converts a TOML configuration to a Corefile. `file` is its name, as for [`load_toml`].
///
/// # Errors
///
/// Returns all errors in the input, or an error for anything that a Corefile cannot express.
pub fn toml_to_corefile(
    file: &str,
    text: &str,
    options: &LoadOptions<'_>,
) -> Result<ConvertedConfig, ConfigErrors> {
    let LoadedConfig {
        config: meant,
        secrets,
        ..
    } = load_toml(file, text, options)?;
    let mut sink = Diagnostics::default();
    let written = crate::toml::parse_as_written(&Arc::from(file), text, options.env, &mut sink);
    let comments = sink.comments();
    let text =
        corefile::write(&written).map_err(|error| ConfigErrors::from(error).redacted(&secrets))?;
    let read = load_corefile("the converted Corefile", &text, options);
    verify_round_trip(file, &meant, read, text, comments)
}

/// Returns the converted text if loading it yielded the original configuration, otherwise an error.
fn verify_round_trip(
    file: &str,
    meant: &ValidatedConfig,
    read: Result<LoadedConfig, ConfigErrors>,
    text: String,
    comments: usize,
) -> Result<ConvertedConfig, ConfigErrors> {
    let is_same = read.is_ok_and(|read| is_equal(meant, &read.config));
    if is_same {
        return Ok(ConvertedConfig { text, comments });
    }
    let message = "the converted configuration would have a different meaning, probably because an \
         environment variable expands to several words: replace the reference with its value";
    let start = SourcePosition::start_of(file);
    Err(ConfigError::parsing(&start, message).into())
}

/// Returns whether two configurations are equivalent.
fn is_equal(one: &ValidatedConfig, other: &ValidatedConfig) -> bool {
    let blocks = |config: &ValidatedConfig| -> Vec<ServerBlock> {
        config
            .blocks
            .iter()
            .map(|block| {
                let mut block = comparable(&block.value);
                // These directives are process-wide, so the block that has them does not matter.
                block.reload = None;
                block.clients = None;
                block.console = None;
                block.wan_address = None;
                block
            })
            .collect()
    };
    one.reload == other.reload
        && one.clients == other.clients
        && one.console == other.console
        && one.wan_address == other.wan_address
        && blocks(one) == blocks(other)
}

/// Normalizes server blocks as the loader does: removes commas from lists and replaces obsolete
/// directive names.
fn normalize(mut blocks: Vec<RawServerBlock>) -> Vec<RawServerBlock> {
    // The warnings were already reported when the text was loaded.
    let mut sink = Diagnostics::default();
    proxy::translate_to_forward(&mut blocks, &mut sink);
    lint::lint_blocks(&mut blocks, &mut sink);
    blocks
}
