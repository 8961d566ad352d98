//! The `rrl` directive: response rate limiting for UDP clients outside the local networks.

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::time::Duration;

use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::form::{
    ArgumentSyntax, DirectiveSyntax, DirectiveTomlShape, PropertySyntax,
};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::RawDirective;
use portolan_corefile::words::ArgumentCursor;
use portolan_proto::Name;

/// The syntax of the `rrl` directive, which is that of CoreDNS's external plugin.
pub const FORM: DirectiveSyntax = DirectiveSyntax::new("rrl [ZONES...]")
    .shaped(DirectiveTomlShape::Tables)
    .arguments(&[ArgumentSyntax::words("zones")])
    .properties(&[
        PropertySyntax::word("responses-per-second ALLOWANCE"),
        PropertySyntax::word("nodata-per-second ALLOWANCE"),
        PropertySyntax::word("nxdomains-per-second ALLOWANCE"),
        PropertySyntax::word("referrals-per-second ALLOWANCE"),
        PropertySyntax::word("errors-per-second ALLOWANCE"),
        PropertySyntax::word("requests-per-second ALLOWANCE"),
        PropertySyntax::word("slip-ratio N"),
        PropertySyntax::word("window SECONDS"),
        PropertySyntax::word("ipv4-prefix-length LENGTH"),
        PropertySyntax::word("ipv6-prefix-length LENGTH"),
        PropertySyntax::word("max-table-size SIZE"),
        PropertySyntax::flag("report-only"),
    ]);

const MAX_RATE: u32 = 1_000_000;
const MAX_WINDOW: u64 = 3_600;
const MAX_TABLE_SIZE: usize = 4_000_000;

/// A rate, as the time between two responses. `None` means unlimited.
pub type RateLimitInterval = Option<Duration>;

/// The settings of one `rrl` directive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RateLimits {
    /// The zones that the directive applies to.
    pub zones: Vec<Name>,
    /// The rate limit for positive responses, and the default for `nodata`, `nxdomains`,
    /// `referrals` and `errors`.
    pub responses: RateLimitInterval,
    /// The rate limit for NODATA responses, or `None` to use `responses`.
    pub nodata: Option<RateLimitInterval>,
    /// The rate limit for NXDOMAIN responses, or `None` to use `responses`.
    pub nxdomains: Option<RateLimitInterval>,
    /// The rate limit for referrals, or `None` to use `responses`.
    pub referrals: Option<RateLimitInterval>,
    /// The rate limit for error responses and any others without a limit of their own, or `None` to
    /// use `responses`.
    pub errors: Option<RateLimitInterval>,
    /// The rate of queries, whatever their response.
    pub requests: RateLimitInterval,
    /// One in this many limited responses is sent truncated. Zero drops them all.
    pub slip_ratio: u32,
    /// The longest time for which responses over the rate limit count against a client.
    pub window: Duration,
    /// The length of the prefix that identifies an IPv4 client.
    pub ipv4_prefix: u8,
    /// The length of the prefix that identifies an IPv6 client.
    pub ipv6_prefix: u8,
    /// The number of accounts in the rate limiter's hash table.
    pub table_size: usize,
    /// Whether traffic over the rate limit is only counted, instead of being dropped or truncated.
    pub report_only: bool,
}

impl Default for RateLimits {
    /// Returns the settings that apply without the directive. Rate, slip and prefixes are NSD's.
    fn default() -> Self {
        Self {
            zones: vec![Name::root()],
            responses: Some(Duration::from_secs(1) / 200),
            nodata: None,
            nxdomains: None,
            referrals: None,
            errors: None,
            requests: None,
            slip_ratio: 2,
            window: Duration::from_secs(15),
            ipv4_prefix: 24,
            ipv6_prefix: 64,
            table_size: 100_000,
            report_only: false,
        }
    }
}

/// Parses the `rrl` directives of a server block.
pub fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Vec<Located<RateLimits>> {
    written.iter().map(|it| read(scope, it)).collect()
}

fn read(scope: &mut DirectiveParseContext<'_>, directive: &RawDirective) -> Located<RateLimits> {
    let mut words = ArgumentCursor::arguments(scope.plugin, directive);
    let arguments = words.rest();
    let zones = scope.zones_or_own(&words, arguments);
    let mut rrl = RateLimits {
        zones: scope.sink.ok_or_record(zones).unwrap_or_default(),
        ..RateLimits::default()
    };
    scope.properties(directive, |words, _| {
        match words.current().text.as_str() {
            "responses-per-second" => rrl.responses = rate(words)?,
            "nodata-per-second" => rrl.nodata = Some(rate(words)?),
            "nxdomains-per-second" => rrl.nxdomains = Some(rate(words)?),
            "referrals-per-second" => rrl.referrals = Some(rate(words)?),
            "errors-per-second" => rrl.errors = Some(rate(words)?),
            "requests-per-second" => rrl.requests = rate(words)?,
            "slip-ratio" => rrl.slip_ratio = number(words, 0..=10)?,
            "window" => rrl.window = Duration::from_secs(number(words, 1..=MAX_WINDOW)?),
            "ipv4-prefix-length" => rrl.ipv4_prefix = number(words, 1..=32)?,
            "ipv6-prefix-length" => rrl.ipv6_prefix = number(words, 1..=128)?,
            "max-table-size" => rrl.table_size = number(words, 1..=MAX_TABLE_SIZE)?,
            "report-only" => rrl.report_only = true,
            _ => return Err(words.unknown_property()),
        }
        words.end()
    });
    Located::new(rrl, &directive.name.position)
}

/// Reads a rate, which may have a fraction, as in CoreDNS.
fn rate(words: &mut ArgumentCursor<'_>) -> Result<RateLimitInterval, ConfigError> {
    let property = &words.current().text;
    let rate = words.expect()?.text.parse::<f64>().ok();
    match rate {
        Some(0.0) => Ok(None),
        Some(rate) if (0.001..=f64::from(MAX_RATE)).contains(&rate) => {
            Ok(Some(Duration::from_secs_f64(rate.recip())))
        }
        _ => Err(words.error(format!(
            "{property} must be a number from 0.001 to {MAX_RATE}, or 0 for no limit"
        ))),
    }
}

fn number<T>(words: &mut ArgumentCursor<'_>, range: RangeInclusive<T>) -> Result<T, ConfigError>
where
    T: FromStr + PartialOrd + Display,
{
    let property = &words.current().text;
    match words.expect()?.text.parse::<T>() {
        Ok(number) if range.contains(&number) => Ok(number),
        _ => {
            let (min, max) = range.into_inner();
            let message = format!("{property} must be a whole number from {min} to {max}");
            Err(words.error(message))
        }
    }
}
