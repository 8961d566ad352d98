//! A configuration in its other form: a Corefile as TOML, TOML as a Corefile.
//!
//! What is written down are the words of the text, with references to the environment as they
//! stand: no value of a variable gets into the other file. Snippets and imports are written
//! out, as TOML has none, and comments are left out.
//!
//! What comes out is read again, and given only if it means the same.

mod corefile;
mod group;
mod table;
mod toml;

use std::sync::Arc;

use crate::config::ValidatedConfig;
use crate::convert::group::DirectiveGroup;
use crate::convert::group::comparable;
use crate::diagnostic::ConfigError;
use crate::diagnostic::ConfigErrors;
use crate::diagnostic::Diagnostics;
use crate::directive::ServerBlock;
use crate::directive::console;
use crate::lint;
use crate::load::LoadOptions;
use crate::load::LoadedConfig;
use crate::load::load_corefile;
use crate::load::load_toml;
use crate::parser;
use crate::position::SourcePosition;
use crate::proxy;
use crate::token::RawBlock;

/// A configuration in its other form.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConvertedConfig {
    /// The text.
    pub text: String,
    /// How many comments were left out.
    pub comments: usize,
}

/// Writes a Corefile as TOML. `file` is its name, as for [`load_corefile`].
///
/// # Errors
///
/// Every mistake of the text, or what TOML cannot say.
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
        let mut server = toml::TomlServer::new(&written.keys);
        for group in groups {
            let entry = group.entry().map_err(redacted)?;
            if !entry.is_for_process() {
                server.entries.push(entry);
                continue;
            }
            let others = |it: &toml::TomlEntry| it.name() != entry.name();
            if entry.name() == console::FORM.name() {
                // Of several, the last counts.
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

/// Writes a configuration in TOML as a Corefile. `file` is its name, as for [`load_toml`].
///
/// # Errors
///
/// Every mistake of the text, or what a Corefile cannot say.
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

/// Gives the text if it means what it should.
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

/// Whether two configurations do the same.
fn is_equal(one: &ValidatedConfig, other: &ValidatedConfig) -> bool {
    let blocks = |config: &ValidatedConfig| -> Vec<ServerBlock> {
        let blocks = config.blocks.iter();
        let comparable = blocks.map(|block| {
            let mut block = comparable(&block.value);
            // It is for the process, whichever block has it.
            block.reload = None;
            block.console = None;
            block.wan_address = None;
            block
        });
        comparable.collect()
    };
    one.reload == other.reload
        && one.console == other.console
        && one.wan_address == other.wan_address
        && blocks(one) == blocks(other)
}

/// The blocks as they are read: without commas in lists, and with today's names.
fn normalize(mut blocks: Vec<RawBlock>) -> Vec<RawBlock> {
    // The doubts were told when the text was loaded.
    let mut sink = Diagnostics::default();
    proxy::translate_to_forward(&mut blocks, &mut sink);
    lint::lint_blocks(&mut blocks, &mut sink);
    blocks
}
