//! Parses the `cache` directive, which caches the answers of upstreams for their TTL.

use std::time::Duration;

use portolan_corefile::diagnostic::{ConfigError, IgnoredDirectiveExtent};
use portolan_corefile::duration::SignedDuration;
use portolan_corefile::form::{
    ArgumentSyntax, DirectiveSyntax, PropertySyntax, TomlArgumentFallback,
};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::{RawDirective, Token};
use portolan_corefile::words::{ArgumentCursor, parse_integer};

use super::config::{
    CacheConfig, CacheStoreConfig, PrefetchConfig, ServeStaleConfig, ServeStaleMode,
};

/// The syntax of `cache`.
pub const FORM: DirectiveSyntax = DirectiveSyntax::new("cache [TTL] [ZONES...]")
    .arguments(&[ArgumentSyntax::word("ttl"), ArgumentSyntax::words("zones")])
    .properties(&[
        PropertySyntax::table("success CAPACITY [TTL] [MINTTL]", SUCCESS_PARTS),
        PropertySyntax::table("denial CAPACITY [TTL] [MINTTL]", DENIAL_PARTS),
        PropertySyntax::word("max_size SIZE"),
        PropertySyntax::table("prefetch AMOUNT [DURATION] [PERCENTAGE%]", PREFETCH_PARTS),
        PropertySyntax::table(
            "serve_stale [DURATION] [immediate [REPLY_TTL [RECHECK]] | \
             verify [TIMEOUT [REPLY_TTL [RECHECK]]]]",
            SERVE_STALE_PARTS,
        ),
        PropertySyntax::word("serve_stale_policy prefer_positive"),
        PropertySyntax::word("immediate_addresses DURATION"),
        PropertySyntax::word("servfail DURATION"),
        PropertySyntax::choice("disable success|denial [ZONES...]"),
        PropertySyntax::flag("keepttl"),
        PropertySyntax::flag("flush_on_reload"),
    ]);

/// The TOML keys for the arguments of the cache's `success` property.
const SUCCESS_PARTS: &[ArgumentSyntax] = &[
    ArgumentSyntax::word("capacity").or(TomlArgumentFallback::Default("9984")),
    ArgumentSyntax::word("ttl").or(TomlArgumentFallback::Argument("ttl", "3600")),
    ArgumentSyntax::word("min-ttl"),
];

/// The TOML keys for the arguments of the cache's `denial` property.
const DENIAL_PARTS: &[ArgumentSyntax] = &[
    ArgumentSyntax::word("capacity").or(TomlArgumentFallback::Default("9984")),
    ArgumentSyntax::word("ttl").or(TomlArgumentFallback::Argument("ttl", "1800")),
    ArgumentSyntax::word("min-ttl"),
];

/// The TOML keys for the arguments of the cache's `prefetch` property.
const PREFETCH_PARTS: &[ArgumentSyntax] = &[
    ArgumentSyntax::word("amount").or(TomlArgumentFallback::Default("")),
    ArgumentSyntax::word("duration").or(TomlArgumentFallback::Default("1m")),
    ArgumentSyntax::word("percentage"),
];

/// The TOML keys for the arguments of the cache's `serve_stale` property.
const SERVE_STALE_PARTS: &[ArgumentSyntax] = &[
    ArgumentSyntax::word("duration").or(TomlArgumentFallback::Default("1h")),
    ArgumentSyntax::word("refresh").or(TomlArgumentFallback::Default("immediate")),
    ArgumentSyntax::word("timeout").or(TomlArgumentFallback::After("verify", "0s")),
    ArgumentSyntax::word("ttl").or(TomlArgumentFallback::Default("auto")),
    ArgumentSyntax::word("recheck"),
];

/// Parses the `cache` directive of a server block, if it has one.
pub fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Option<Located<CacheConfig>> {
    let directive = scope.once(written)?;
    let mut cache = CacheConfig {
        zones: Vec::new(),
        ..CacheConfig::default()
    };
    let arguments = read_arguments(
        &mut ArgumentCursor::arguments(scope.plugin, directive),
        scope,
        &mut cache,
    );
    scope.sink.ok_or_record(arguments);

    let mut prefer_positive = None;
    let mut immediate_addresses = None;
    scope.properties(directive, |words, scope| {
        match words.current().text.as_str() {
            "serve_stale_policy" => {
                prefer_positive = Some(words.current().clone());
                read_policy(words)
            }
            "immediate_addresses" => {
                let token = words.current().clone();
                immediate_addresses = Some((token, words.duration("immediate_addresses")?));
                words.end()
            }
            _ => read_property(words, scope, &mut cache),
        }
    });

    let (addresses_token, immediate_addresses) = immediate_addresses.unzip();
    if let Some(stale) = &mut cache.serve_stale {
        stale.prefer_positive = prefer_positive.is_some();
        stale.immediate_addresses = immediate_addresses;
    } else {
        for token in prefer_positive.iter().chain(&addresses_token) {
            let message = format!("{} has no effect without serve_stale", token.text);
            scope.warn_ignored(token, IgnoredDirectiveExtent::Part, message);
        }
    }
    Some(Located::new(cache, &directive.name.position))
}

/// Parses `[TTL] [ZONES…]`.
fn read_arguments(
    words: &mut ArgumentCursor<'_>,
    scope: &mut DirectiveParseContext<'_>,
    cache: &mut CacheConfig,
) -> Result<(), ConfigError> {
    if let Some(token) = words.peek() {
        let text = &token.text;
        let mut seconds = parse_integer(text);
        if seconds.is_none()
            && let Some(duration) = ttl_with_unit(text)
        {
            let whole = i64::try_from(duration.as_secs()).unwrap_or(i64::MAX).max(1);
            let message = format!(
                "'{text}' is read as a TTL of {whole} s, but CoreDNS takes it for a zone and \
                 caches nothing: write {whole}"
            );
            scope.warn_at(token, message);
            seconds = Some(whole);
        }
        if let Some(seconds) = seconds {
            words.take();
            let ttl = positive_ttl(words, scope, token, seconds)?;
            cache.success.max_ttl = ttl;
            cache.denial.max_ttl = ttl;
        } else if text.starts_with(|c: char| c.is_ascii_digit()) && !text.contains(['.', ':']) {
            let message = format!(
                "'{text}' is read as a zone, and other names are not cached: a TTL is a number \
                 of seconds"
            );
            scope.warn_at(token, message);
        }
    }
    cache.zones = scope
        .valid_zones(words.rest())
        .unwrap_or_else(|| scope.zones.to_vec());
    Ok(())
}

/// Returns whether the first argument is a TTL rather than a zone.
pub fn is_ttl(text: &str) -> bool {
    parse_integer(text).is_some() || ttl_with_unit(text).is_some()
}

fn ttl_with_unit(text: &str) -> Option<Duration> {
    SignedDuration::parse(text).ok()?.non_negative()
}

fn read_property(
    words: &mut ArgumentCursor<'_>,
    scope: &mut DirectiveParseContext<'_>,
    cache: &mut CacheConfig,
) -> Result<(), ConfigError> {
    match words.current().text.as_str() {
        "success" => cache.success = read_store(words, scope, &cache.success)?,
        "denial" => cache.denial = read_store(words, scope, &cache.denial)?,
        "max_size" => cache.max_size = Some(read_max_size(words)?),
        // As in CoreDNS, an amount of zero disables prefetching.
        "prefetch" => cache.prefetch = Some(read_prefetch(words, scope)?).filter(|p| p.amount > 0),
        "serve_stale" => cache.serve_stale = read_serve_stale(words)?,
        "servfail" => {
            cache.servfail = words.duration("caching SERVFAIL responses")?;
            if cache.servfail > MAX_SERVFAIL {
                return Err(words.error(format!(
                    "caching SERVFAIL responses over 5 minutes is not permitted: {}",
                    words.current().text
                )));
            }
            words.end()?;
        }
        "disable" => read_disable(words, scope, cache)?,
        "keepttl" => {
            words.end()?;
            cache.keepttl = true;
        }
        "flush_on_reload" => {
            words.end()?;
            cache.flush_on_reload = true;
        }
        _ => {
            let argument_error = words.argument_error();
            let unknown = words.unknown_property();
            return Err(words.error(format!(
                "{} ({})",
                argument_error.message(),
                unknown.message()
            )));
        }
    }
    Ok(())
}

/// Parses the arguments of the `success` or `denial` property: `CAPACITY [TTL] [MINTTL]`.
fn read_store(
    words: &mut ArgumentCursor<'_>,
    scope: &mut DirectiveParseContext<'_>,
    default: &CacheStoreConfig,
) -> Result<CacheStoreConfig, ConfigError> {
    let token = words.expect()?;
    let capacity = scope.clamp(token, words.integer_of(token)?, 0..=u32::MAX);
    let mut store = CacheStoreConfig {
        capacity: usize::try_from(capacity).unwrap_or(usize::MAX),
        ..*default
    };
    if let Some(token) = words.take() {
        store.max_ttl = positive_ttl(words, scope, token, words.integer_of(token)?)?;
    }
    if words.peek().is_some() {
        let ttl = words.count("cache min TTL")?;
        store.min_ttl = scope.clamp(words.current(), ttl, 0..=u32::MAX);
    }
    scope.ignore_rest(words);
    Ok(store)
}

/// Parses the argument of the `max_size` property, and returns the size in octets.
fn read_max_size(words: &mut ArgumentCursor<'_>) -> Result<u64, ConfigError> {
    let size = words.size()?;
    if size < MIN_SIZE {
        return Err(words.error(format!(
            "max_size must be at least 64KiB: {}",
            words.current().text
        )));
    }
    words.end()?;
    Ok(size)
}

/// Parses `AMOUNT [DURATION] [PERCENTAGE%]`.
fn read_prefetch(
    words: &mut ArgumentCursor<'_>,
    scope: &mut DirectiveParseContext<'_>,
) -> Result<PrefetchConfig, ConfigError> {
    let amount = words.count("prefetch amount")?;
    let mut prefetch = PrefetchConfig::new(amount);
    if let Some(token) = words.take() {
        prefetch.duration = scope.duration_or_zero(words, token)?;
    }
    if let Some(token) = words.take() {
        let number = token.text.strip_suffix('%').ok_or_else(|| {
            words.error(format!(
                "last character of percentage should be `%`, but is: {:?}",
                token
                    .text
                    .chars()
                    .last()
                    .map(String::from)
                    .unwrap_or_default()
            ))
        })?;
        let number = parse_integer(number)
            .ok_or_else(|| words.error(format!("'{}' is not a percentage", token.text)))?;
        prefetch.percentage = u8::try_from(number)
            .ok()
            .filter(|percentage| (10..=90).contains(percentage))
            .ok_or_else(|| {
                words.error(format!(
                    "percentage should fall in range [10, 90]: {number}"
                ))
            })?;
    }
    words.end()?;
    Ok(prefetch)
}

/// Parses `[WINDOW] [immediate [TTL [RECHECK]] | verify [TIMEOUT [TTL [RECHECK]]]]`.
fn read_serve_stale(
    words: &mut ArgumentCursor<'_>,
) -> Result<Option<ServeStaleConfig>, ConfigError> {
    let mut stale = ServeStaleConfig::default();
    if words.peek().is_some() {
        stale.duration = words.duration("serve_stale duration")?;
    }
    if let Some(mode) = words.take() {
        stale.mode = match mode.text.to_ascii_lowercase().as_str() {
            "immediate" => ServeStaleMode::Immediate,
            "verify" => ServeStaleMode::Verify {
                timeout: match words.peek() {
                    Some(_) => words.duration("verify timeout")?,
                    None => Duration::ZERO,
                },
            },
            _ => {
                return Err(words.error(format!(
                    "invalid value for serve_stale refresh mode: {} (valid: immediate, verify)",
                    mode.text
                )));
            }
        };
    }
    // `auto` keeps the default TTL, so that a later argument can be given.
    if let Some(token) = words.take()
        && token.text != "auto"
    {
        stale.reply_ttl = Some(whole_seconds(words, token)?);
    }
    if words.peek().is_some() {
        let recheck = words.duration("serve_stale recheck")?;
        if recheck > MAX_SERVFAIL {
            return Err(words.error(format!(
                "serve_stale recheck over 5 minutes is not permitted: {}",
                words.current().text
            )));
        }
        stale.recheck = recheck;
    }
    words.end()?;
    Ok(Some(stale).filter(|stale| !stale.duration.is_zero()))
}

/// Parses the keyword `prefer_positive`, ignoring letter case as CoreDNS does.
fn read_policy(words: &mut ArgumentCursor<'_>) -> Result<(), ConfigError> {
    let token = words.expect()?;
    if !token.text.eq_ignore_ascii_case("prefer_positive") {
        return Err(words.error(format!(
            "unknown serve_stale_policy '{}' (valid: prefer_positive)",
            token.text
        )));
    }
    words.end()
}

/// Parses `success|denial [ZONES…]`.
fn read_disable(
    words: &mut ArgumentCursor<'_>,
    scope: &mut DirectiveParseContext<'_>,
    cache: &mut CacheConfig,
) -> Result<(), ConfigError> {
    let kind = words.expect()?;
    let disabled = match kind.text.as_str() {
        "success" => &mut cache.disable_success,
        "denial" => &mut cache.disable_denial,
        other => {
            return Err(words.error(format!(
                "cache type for disable must be \"success\" or \"denial\", not {other:?}"
            )));
        }
    };
    let tokens = words.rest();
    disabled.extend(scope.zones_or_own(words, tokens)?);
    Ok(())
}

/// Validates a TTL in seconds, which must be at least 1.
fn positive_ttl(
    words: &ArgumentCursor<'_>,
    scope: &mut DirectiveParseContext<'_>,
    token: &Token,
    ttl: i64,
) -> Result<u32, ConfigError> {
    if ttl <= 0 {
        let message = format!("cache TTL can not be zero or negative: {ttl}");
        return Err(words.error_at(token, message));
    }
    Ok(scope.clamp(token, ttl, 1..=u32::MAX))
}

/// Parses a duration that must be a whole number of seconds.
fn whole_seconds(words: &ArgumentCursor<'_>, token: &Token) -> Result<u32, ConfigError> {
    let duration = words.duration_of(token, "serve_stale TTL")?;
    match u32::try_from(duration.as_secs()) {
        Ok(seconds) if duration.subsec_nanos() == 0 => Ok(seconds),
        _ => {
            let message = format!(
                "serve_stale TTL must be a whole number of seconds: {}",
                token.text
            );
            Err(words.error_at(token, message))
        }
    }
}

/// The minimum `max_size`, in octets.
const MIN_SIZE: u64 = 64 << 10;

/// The maximum time for which a failure may be cached (RFC 2308 §7.1).
const MAX_SERVFAIL: Duration = Duration::from_secs(300);
