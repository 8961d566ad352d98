//! Entry points for loading and validating a complete configuration.

use std::sync::Arc;

use portolan_corefile::address::ListenAddress;
use portolan_corefile::budget;
use portolan_corefile::diagnostic::{
    ConfigError, ConfigErrors, ConfigWarning, Diagnostics, IgnoredDirective, IgnoredDirectiveExtent,
};
use portolan_corefile::environment::Env;
use portolan_corefile::key::DEFAULT_PORT;
use portolan_corefile::position::{Located, SourcePosition};
use portolan_corefile::secrets::{ConfigSecrets, SecretScanningEnv};
use portolan_corefile::token::RawServerBlock;

use crate::build::{build, report_unsupported};
use crate::digest::digest;
use crate::directive::config::ValidatedConfig;
use crate::directive::{ServerBlock, catalog};
use crate::misplaced::ConfigFormat;
use crate::parser::parse;
use crate::reachability::StageReachability;
use crate::validate::{admin_ports, console, listener, sources, tls, transfer, tsig, wan_address};
use crate::{forward_blocks, lint, misplaced, overlap, precedence, proxy, reachability, toml};

/// The inputs for loading a configuration, other than its text.
#[derive(Clone, Copy)]
pub struct LoadOptions<'a> {
    /// The port for server blocks that do not specify one (`-dns.port`), or `None` for 53. If set,
    /// the built-in configuration also uses it instead of its own port 54.
    pub default_port: Option<u16>,
    /// The environment variables.
    pub env: Env<'a>,
}

/// A successfully loaded configuration, with its warnings.
#[derive(Clone, Debug)]
pub struct LoadedConfig {
    /// The validated configuration.
    pub config: ValidatedConfig,
    /// The warnings, in source order.
    pub warnings: Vec<ConfigWarning>,
    /// The directives and properties that have no effect.
    pub ignored: Vec<IgnoredDirective>,
    /// The secret values to redact from later messages about this configuration.
    pub secrets: ConfigSecrets,
}

/// The built-in configuration, which is the text of `Corefile.example`.
pub const BUILTIN_COREFILE: &str = include_str!("../../../../Corefile.example");

/// Loads a Corefile.
///
/// `file` is the path as the operator typed it. It appears in messages, and relative imports are
/// resolved against its directory.
///
/// # Errors
///
/// Returns all errors in the text. An empty file is an error, because an editor may have truncated
/// it.
pub fn load_corefile(
    file: &str,
    text: &str,
    options: &LoadOptions<'_>,
) -> Result<LoadedConfig, ConfigErrors> {
    let mut sink = Diagnostics::default();
    let blocks = parse(file, text, options.env, &mut sink);
    build_and_validate(file, blocks, options, sink)
        .map_err(|errors| misplaced::explain(file, text, ConfigFormat::Corefile, errors))
}

/// Loads a TOML configuration, with the same result as the equivalent Corefile.
///
/// # Errors
///
/// Returns the first TOML syntax error, or else all errors in the values.
pub fn load_toml(
    file: &str,
    text: &str,
    options: &LoadOptions<'_>,
) -> Result<LoadedConfig, ConfigErrors> {
    let mut sink = Diagnostics::default();
    let blocks = toml::parse(&Arc::from(file), text, options.env, &mut sink);
    build_and_validate(file, blocks, options, sink)
        .map_err(|errors| misplaced::explain(file, text, ConfigFormat::Toml, errors))
}

/// Returns the text of the built-in configuration, with `port` in place of its own.
pub fn builtin_corefile(port: Option<u16>) -> String {
    match port {
        Some(port) => BUILTIN_COREFILE.replacen(BUILTIN_KEY, &format!(".:{port}"), 1),
        None => BUILTIN_COREFILE.to_owned(),
    }
}

/// Loads the built-in configuration, which applies when there is no file.
///
/// # Errors
///
/// Fails if an environment variable is invalid.
pub fn load_builtin(options: &LoadOptions<'_>) -> Result<LoadedConfig, ConfigErrors> {
    let mut sink = Diagnostics::default();
    let text = builtin_corefile(options.default_port);
    let blocks = parse(BUILTIN_NAME, &text, options.env, &mut sink);
    build_and_validate(BUILTIN_NAME, blocks, options, sink)
}

/// Interprets the parsed blocks and validates the configuration as a whole.
fn build_and_validate(
    file: &str,
    mut raw: Vec<RawServerBlock>,
    options: &LoadOptions<'_>,
    mut sink: Diagnostics,
) -> Result<LoadedConfig, ConfigErrors> {
    let start = SourcePosition::start_of(file);
    let env = SecretScanningEnv::new(options.env);
    if raw.is_empty() && !sink.has_errors() {
        sink.error(ConfigError::parsing(
            &start,
            "there is no server block: an empty configuration serves nothing",
        ));
    }
    if sink.has_stopped() {
        raw.clear();
    }
    proxy::translate_to_forward(&mut raw, &mut sink);
    report_unsupported(&raw, &mut sink);
    lint::lint_blocks(&mut raw, &mut sink);
    let raw = forward_blocks::merge(raw);
    budget::count_written_zones(&raw, &mut sink);
    let default_port = options.default_port.unwrap_or(DEFAULT_PORT);
    let mut blocks: Vec<_> = portolan_expression::with_regex_budget(|| {
        raw.iter()
            .map_while(|block| {
                (!sink.has_stopped()).then(|| build(block, default_port, &env, &mut sink))
            })
            .collect()
    });
    blocks.shrink_to_fit();
    let mut config = ValidatedConfig {
        log_level: None,
        shutdown_timeout: None,
        digest: String::new(),
        clients: blocks.iter().find_map(|block| block.clients.clone()),
        wan_address: blocks.iter().find_map(|block| block.wan_address.clone()),
        reload: blocks.iter().find_map(|block| block.reload.clone()),
        console: blocks.iter().rev().find_map(|block| block.console.clone()),
        version: read_version(&env, &start, &mut sink),
        blocks,
    };
    for plugin in &catalog().plugins {
        (plugin.complete)(&mut config, &env, &mut sink);
    }
    validate_together(&mut config.blocks, &mut sink);
    console::check(&config, &mut sink);
    config.digest = digest(&raw, &config.blocks);
    if !sink.has_errors() {
        warn_about(&config, &mut sink);
        sources::warn_of_unused_variables(&config.blocks, &env, &start, &mut sink);
    }
    sink.secrets.extend(&env.found());
    let ignored = std::mem::take(&mut sink.ignored);
    let secrets = sink.secrets.clone();
    let (config, warnings) = sink.finish(config)?;
    Ok(LoadedConfig {
        config,
        warnings,
        ignored,
        secrets,
    })
}

/// Checks the blocks against each other, and records how they divide zones and stores.
fn validate_together(blocks: &mut [Located<ServerBlock>], sink: &mut Diagnostics) {
    overlap::check(blocks, sink);
    admin_ports::check(blocks, sink);
    reachability::find_shadowed(blocks);
    let secondaries = blocks.iter_mut().flat_map(|block| &mut block.secondary);
    portolan_authority::secondary::separate_stores(
        secondaries.map(|directive| &mut directive.value),
    );
    sources::check_together(blocks, sink);
    tsig::check_together(blocks, sink);
    for plugin in &catalog().plugins {
        (plugin.validate)(blocks, sink);
    }
    sources::check_count(blocks, sink);
    tls::check(blocks, sink);
    listener::check(blocks, sink);
}

/// Reads `COREDNS_VERSION_PORT`: an address, a port alone, or `off`.
fn read_version(
    env: Env<'_>,
    start: &SourcePosition,
    sink: &mut Diagnostics,
) -> Option<ListenAddress> {
    let value = env.value("COREDNS_VERSION_PORT")?;
    if value.is_empty() || value.eq_ignore_ascii_case("off") {
        return None;
    }
    let address = value
        .parse()
        .map(ListenAddress::any)
        .or_else(|_| ListenAddress::parse(&value))
        .map_err(|error| {
            let message = format!(
                "invalid COREDNS_VERSION_PORT env var: {value}: {error} (a port, an address or off)"
            );
            ConfigError::parsing(start, message)
        });
    sink.ok_or_record(address)
}

/// Warns about valid but suspicious combinations across the whole configuration.
fn warn_about(config: &ValidatedConfig, sink: &mut Diagnostics) {
    for block in &config.blocks {
        transfer::warn_without_zones(block, sink);
        precedence::check(block, sink);
        if !block.answers() && !block.has_publish_only() {
            sink.warn(
                &block.position,
                "no directive of this block answers queries: they are all refused",
            );
        }
        for stage in StageReachability::faults(&block.stages()) {
            if !stage.reached {
                let message = format!("'{}' is never reached: {}", stage.name, stage.note);
                sink.warn(&stage.position, message);
            } else {
                sink.warn(&stage.position, format!("'{}': {}", stage.name, stage.note));
            }
        }
        warn_if_overridden(
            "reload",
            block.reload.as_ref(),
            config.reload.as_ref(),
            sink,
        );
        warn_if_overridden(
            "console",
            block.console.as_ref(),
            config.console.as_ref(),
            sink,
        );
        let clients = config.clients.as_ref();
        warn_if_overridden("clients", block.clients.as_ref(), clients, sink);
        match config.wan_address.as_ref() {
            None => wan_address::warn_if_public_address_used(block, sink),
            first => warn_if_overridden("wan-address", block.wan_address.as_ref(), first, sink),
        }
    }
}

/// Warns that a process-wide directive has no effect because the `effective` one, in another place,
/// is used.
fn warn_if_overridden<T: PartialEq>(
    name: &'static str,
    own: Option<&Located<T>>,
    effective: Option<&Located<T>>,
    sink: &mut Diagnostics,
) {
    if let (Some(own), Some(effective)) = (own, effective)
        && own.position != effective.position
    {
        let at = &effective.position;
        let message = format!("'{name}' is global; only the one at {at} is used");
        if own == effective {
            sink.warn(&own.position, message);
        } else {
            sink.warn_ignored(name, IgnoredDirectiveExtent::Whole, &own.position, message);
        }
    }
}

const BUILTIN_NAME: &str = "built-in Corefile";

/// The server block key in the built-in Corefile whose port `-dns.port` overrides.
const BUILTIN_KEY: &str = ".:54";
