//! The `cache` directive: caches the answers of upstreams for their TTL.

use std::time::Duration;

use portolan_proto::Name;

use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::diagnostic::IgnoredExtent;
use portolan_corefile::duration::SignedDuration;
use portolan_corefile::form::ArgumentFallback;
use portolan_corefile::form::ArgumentForm;
use portolan_corefile::form::DirectiveForm;
use portolan_corefile::form::PropertyForm;
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveScope;
use portolan_corefile::token::RawDirective;
use portolan_corefile::token::Token;
use portolan_corefile::words::ArgumentCursor;
use portolan_corefile::words::parse_integer;

pub(crate) const FORM: DirectiveForm = DirectiveForm::new("cache [TTL] [ZONES...]")
    .arguments(&[ArgumentForm::word("ttl"), ArgumentForm::words("zones")])
    .properties(&[
        PropertyForm::table("success CAPACITY [TTL] [MINTTL]", SUCCESS_PARTS),
        PropertyForm::table("denial CAPACITY [TTL] [MINTTL]", DENIAL_PARTS),
        PropertyForm::word("max_size SIZE"),
        PropertyForm::table("prefetch AMOUNT [DURATION] [PERCENTAGE%]", PREFETCH_PARTS),
        PropertyForm::table(
            "serve_stale [DURATION] [immediate [REPLY_TTL [RECHECK]] | verify [TIMEOUT [REPLY_TTL [RECHECK]]]]",
            SERVE_STALE_PARTS,
        ),
        PropertyForm::word("serve_stale_policy prefer_positive"),
        PropertyForm::word("servfail DURATION"),
        PropertyForm::choice("disable success|denial [ZONES...]"),
        PropertyForm::flag("keepttl"),
        PropertyForm::flag("flush_on_reload"),
    ]);

/// The TOML keys of `success`.
const SUCCESS_PARTS: &[ArgumentForm] = &[
    ArgumentForm::word("capacity").or(ArgumentFallback::Default("9984")),
    ArgumentForm::word("ttl").or(ArgumentFallback::Argument("ttl", "3600")),
    ArgumentForm::word("min-ttl"),
];

/// The TOML keys of `denial`.
const DENIAL_PARTS: &[ArgumentForm] = &[
    ArgumentForm::word("capacity").or(ArgumentFallback::Default("9984")),
    ArgumentForm::word("ttl").or(ArgumentFallback::Argument("ttl", "1800")),
    ArgumentForm::word("min-ttl"),
];

/// The TOML keys of `prefetch`.
const PREFETCH_PARTS: &[ArgumentForm] = &[
    ArgumentForm::word("amount").or(ArgumentFallback::Default("")),
    ArgumentForm::word("duration").or(ArgumentFallback::Default("1m")),
    ArgumentForm::word("percentage"),
];

/// The TOML keys of `serve_stale`.
const SERVE_STALE_PARTS: &[ArgumentForm] = &[
    ArgumentForm::word("duration").or(ArgumentFallback::Default("1h")),
    ArgumentForm::word("refresh").or(ArgumentFallback::Default("immediate")),
    ArgumentForm::word("timeout").or(ArgumentFallback::After("verify", "0s")),
    ArgumentForm::word("ttl").or(ArgumentFallback::Default("auto")),
    ArgumentForm::word("recheck"),
];

/// The settings of a server block's `cache` directive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CacheSettings {
    /// The zones whose names are cached. Defaults to the block's zones.
    pub zones: Vec<Name>,
    /// The limits for positive answers.
    pub success: CacheStoreLimits,
    /// The limits for negative answers (NXDOMAIN and NODATA).
    pub denial: CacheStoreLimits,
    /// The total size limit in octets, at least 64 KiB. The default is proportional to the
    /// capacities: 16 MiB for the default ones.
    pub max_size: Option<u64>,
    /// The settings for refreshing entries before they expire. Off by default.
    pub prefetch: Option<Prefetch>,
    /// The settings for answering with expired entries. Off by default.
    pub serve_stale: Option<ServeStale>,
    /// The time for which a SERVFAIL is cached, at most 5 min. Default 5 s; zero disables it.
    pub servfail: Duration,
    /// The zones whose positive answers are not cached.
    pub success_disabled: Vec<Name>,
    /// The zones whose negative answers are not cached.
    pub denial_disabled: Vec<Name>,
    /// Whether cached answers keep their original TTL instead of the remaining one.
    pub keep_ttl: bool,
    /// Whether a reload empties the cache even if its settings are unchanged.
    pub flush_on_reload: bool,
}

/// The capacity and TTL limits of the positive or the negative half of a cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CacheStoreLimits {
    /// The maximum number of messages. Default 9984.
    pub capacity: usize,
    /// The maximum TTL in seconds, at least 1. Default 3600, or 1800 for negative answers.
    pub max_ttl: u32,
    /// The minimum TTL in seconds. Default 5.
    pub min_ttl: u32,
}

/// The settings for refreshing popular cache entries shortly before they expire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Prefetch {
    /// The number of queries that makes an entry popular, at least 1.
    pub amount: u32,
    /// The gap between queries after which an entry is no longer popular. Default 1 min.
    pub duration: Duration,
    /// The percentage of the TTL that remains when an entry is refreshed, 10..=90. Default 10.
    pub percentage: u8,
}

/// The settings for answering with expired cache entries (RFC 8767).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ServeStale {
    /// The time after its expiry during which an entry may still be served. Default 1 h.
    pub window: Duration,
    /// Whether the upstream is queried before or after answering.
    pub refresh: StaleRefresh,
    /// The TTL of a stale answer, in seconds. Defaults to 1 while a refresh is in progress, and 30
    /// after it has failed.
    pub ttl: Option<u32>,
    /// The time after a failed refresh during which no other is attempted, at most 5 min.
    pub recheck: Option<Duration>,
    /// Whether a stale positive answer is preferred over a negative one for as long as it may be
    /// served (`serve_stale_policy prefer_positive`).
    pub prefer_positive: bool,
}

/// The order in which an expired cache entry is served and refreshed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StaleRefresh {
    /// Answers with the expired entry, then refreshes it.
    Immediate,
    /// Queries the upstream first, and answers with the expired entry only if that fails.
    Verify {
        /// The time to wait for the upstream, or `None` to use the upstream's own timeout.
        timeout: Option<Duration>,
    },
}

pub(crate) fn setup(
    scope: &mut DirectiveScope<'_>,
    written: &[&RawDirective],
) -> Option<Located<CacheSettings>> {
    let directive = scope.once(written)?;
    let mut cache = CacheSettings {
        zones: Vec::new(),
        success: CacheStoreLimits {
            capacity: DEFAULT_CAPACITY,
            max_ttl: 3600,
            min_ttl: 5,
        },
        denial: CacheStoreLimits {
            capacity: DEFAULT_CAPACITY,
            max_ttl: 1800,
            min_ttl: 5,
        },
        max_size: None,
        prefetch: None,
        serve_stale: None,
        servfail: Duration::from_secs(5),
        success_disabled: Vec::new(),
        denial_disabled: Vec::new(),
        keep_ttl: false,
        flush_on_reload: false,
    };
    let arguments = read_arguments(
        &mut ArgumentCursor::arguments(scope.plugin, directive),
        scope,
        &mut cache,
    );
    scope.sink.ok_or_record(arguments);
    let mut prefer_positive = None;
    scope.properties(directive, |words, scope| {
        match words.current().text.as_str() {
            "serve_stale_policy" => {
                prefer_positive = Some(words.current().clone());
                read_policy(words)
            }
            _ => read_property(words, scope, &mut cache),
        }
    });
    if let Some(token) = prefer_positive {
        match &mut cache.serve_stale {
            Some(serve_stale) => serve_stale.prefer_positive = true,
            None => scope.warn_ignored(
                &token,
                IgnoredExtent::Part,
                "serve_stale_policy has no effect without serve_stale",
            ),
        }
    }
    Some(Located::new(cache, &directive.name.position))
}

/// Parses `[TTL] [ZONES…]`.
fn read_arguments(
    words: &mut ArgumentCursor<'_>,
    scope: &mut DirectiveScope<'_>,
    cache: &mut CacheSettings,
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
    let zones = scope.valid_zones(words.rest());
    cache.zones = zones.unwrap_or_else(|| scope.zones.to_vec());
    Ok(())
}

/// Returns whether the first argument is a TTL rather than a zone.
pub(crate) fn is_ttl(text: &str) -> bool {
    parse_integer(text).is_some() || ttl_with_unit(text).is_some()
}

fn ttl_with_unit(text: &str) -> Option<Duration> {
    SignedDuration::parse(text).ok()?.non_negative()
}

fn read_property(
    words: &mut ArgumentCursor<'_>,
    scope: &mut DirectiveScope<'_>,
    cache: &mut CacheSettings,
) -> Result<(), ConfigError> {
    match words.current().text.as_str() {
        "success" => cache.success = read_store(words, scope, cache.success)?,
        "denial" => cache.denial = read_store(words, scope, cache.denial)?,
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
            cache.keep_ttl = true;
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

/// Parses `CAPACITY [TTL] [MINTTL]`.
fn read_store(
    words: &mut ArgumentCursor<'_>,
    scope: &mut DirectiveScope<'_>,
    default: CacheStoreLimits,
) -> Result<CacheStoreLimits, ConfigError> {
    let token = words.expect()?;
    let capacity = scope.clamp(token, words.integer_of(token)?, 0..=u32::MAX);
    let mut store = CacheStoreLimits {
        capacity: usize::try_from(capacity).unwrap_or(usize::MAX),
        ..default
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

/// Parses `SIZE`.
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
    scope: &mut DirectiveScope<'_>,
) -> Result<Prefetch, ConfigError> {
    let amount = words.count("prefetch amount")?;
    let mut prefetch = Prefetch {
        amount,
        duration: Duration::from_secs(60),
        percentage: 10,
    };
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
fn read_serve_stale(words: &mut ArgumentCursor<'_>) -> Result<Option<ServeStale>, ConfigError> {
    let mut stale = ServeStale {
        window: Duration::from_secs(3600),
        refresh: StaleRefresh::Immediate,
        ttl: None,
        recheck: None,
        prefer_positive: false,
    };
    if words.peek().is_some() {
        stale.window = words.duration("serve_stale duration")?;
    }
    if let Some(mode) = words.take() {
        stale.refresh = match mode.text.to_ascii_lowercase().as_str() {
            "immediate" => StaleRefresh::Immediate,
            "verify" => {
                let mut timeout = None;
                if words.peek().is_some() {
                    timeout = Some(words.duration("verify timeout")?);
                }
                StaleRefresh::Verify {
                    timeout: timeout.filter(|timeout| !timeout.is_zero()),
                }
            }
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
        stale.ttl = Some(whole_seconds(words, token)?);
    }
    if words.peek().is_some() {
        let recheck = words.duration("serve_stale recheck")?;
        if recheck > MAX_SERVFAIL {
            return Err(words.error(format!(
                "serve_stale recheck over 5 minutes is not permitted: {}",
                words.current().text
            )));
        }
        stale.recheck = Some(recheck);
    }
    words.end()?;
    Ok(Some(stale).filter(|stale| !stale.window.is_zero()))
}

/// Parses `prefer_positive`, in any case, as CoreDNS does.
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
    scope: &mut DirectiveScope<'_>,
    cache: &mut CacheSettings,
) -> Result<(), ConfigError> {
    let kind = words.expect()?;
    let disabled = match kind.text.as_str() {
        "success" => &mut cache.success_disabled,
        "denial" => &mut cache.denial_disabled,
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
    scope: &mut DirectiveScope<'_>,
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
    u32::try_from(duration.as_secs())
        .ok()
        .filter(|_| duration.subsec_nanos() == 0)
        .ok_or_else(|| {
            words.error_at(
                token,
                format!(
                    "serve_stale TTL must be a whole number of seconds: {}",
                    token.text
                ),
            )
        })
}

/// The default number of messages in each half of the cache.
const DEFAULT_CAPACITY: usize = 9984;

/// The minimum `max_size`, in octets.
const MIN_SIZE: u64 = 64 << 10;

/// The maximum time for which a failure may be cached (RFC 2308 §7.1).
const MAX_SERVFAIL: Duration = Duration::from_secs(300);
