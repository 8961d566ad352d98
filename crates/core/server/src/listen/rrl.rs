//! Response rate limiting for UDP clients outside the local networks.
//!
//! The source address of a UDP query can be forged, so a server that answers without limit floods
//! whichever victim an attacker names. Similar responses to one network are therefore limited.
//! Real clients get through with a truncated reply and TCP, or with a [cookie].
//!
//! Local clients never reach this module beyond [`RateLimiter::is_remote`].

mod accounts;
mod category;
mod cookie;
pub mod setup;

use std::collections::HashSet;
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use ipnet::IpNet;
use portolan_corefile::position::Located;
use portolan_forward::AllowedClients;
use portolan_problems::{Problem, ProblemKind, ProblemReporter};
use portolan_proto::{Flags, HEADER_LEN, Message, Name, Query, is_private};
use portolan_runtime::clock::unix_time;

use self::accounts::RateLimitAccounts;
use self::category::RrlResponseCategory;
use self::cookie::{CookieSecret, ResponseCookie};
use self::setup::RateLimits;
use crate::ServerMetrics;
use crate::block::routes::ZoneRoutes;
use crate::pipeline::received::{ReceivedMessage, response_params};

const RATE_LIMITED: ProblemKind = ProblemKind::info("rate_limited");

/// The time after the last rate-limited response at which the problem report about rate limiting is
/// cleared.
const PROBLEM_LIFETIME: Duration = Duration::from_secs(30);

/// The minimum time between two problem reports about rate limiting, in seconds.
const REPORT_SECONDS: u64 = 10;

/// The cookie secret. It lasts as long as the process, so that cookies stay valid across reloads.
static SECRET: LazyLock<CookieSecret> = LazyLock::new(|| CookieSecret::new(rand::random()));

/// The response rate limiter of one listener, for remote UDP clients.
#[derive(Debug)]
pub struct RateLimiter {
    local: AllowedClients,
    /// The limits by zone, longest zone first.
    zones: Vec<(Name, Arc<RateLimits>)>,
    default: Arc<RateLimits>,
    accounts: RateLimitAccounts,
    families: ServerMetrics,
    problems: ProblemReporter,
    /// The time from which rate limiting may be reported as a problem again, in seconds on the
    /// clock of `accounts`.
    next_report: AtomicU64,
}

/// The rate-limiting state of one admitted remote query, kept until its response is written, which
/// may be much later.
pub(crate) struct RateLimitTicket {
    limiter: Arc<RateLimiter>,
    limits: Arc<RateLimits>,
    network: IpNet,
    /// The zone of the server block. Negative responses within it share one rate-limit account.
    zone: Option<Name>,
    /// The cookie for the response, if the query had one.
    cookie: Option<ResponseCookie>,
    /// Whether the cookie has an invalid length, which calls for FORMERR (RFC 7873 §5.2.2).
    pub(crate) has_malformed_cookie: bool,
    max_size: usize,
}

impl RateLimiter {
    /// Creates a rate limiter from the zones and the `rrl` directives of each server block of the
    /// listener. Clients in `local` are exempt. If a zone occurs twice, its first limits apply.
    pub fn new(
        local: AllowedClients,
        blocks: &[(Vec<&Name>, &[Located<RateLimits>])],
        families: ServerMetrics,
    ) -> Self {
        let directives = || blocks.iter().flat_map(|(_, directives)| *directives);
        let default = Arc::new(RateLimits::default());
        let mut zones = Vec::new();
        for directive in directives() {
            let limits = Arc::new(directive.value.clone());
            zones.extend(
                limits
                    .zones
                    .iter()
                    .map(|it| (it.clone(), Arc::clone(&limits))),
            );
        }
        // A directive does not reach into the zones of another server block.
        if !zones.is_empty() {
            for (served, directives) in blocks {
                let limited_zones: HashSet<&Name> = directives
                    .iter()
                    .flat_map(|directive| &directive.zones)
                    .collect();
                let default_zones = served
                    .iter()
                    .copied()
                    .filter(|zone| !zone.ancestors().any(|above| limited_zones.contains(&above)));
                zones.extend(default_zones.map(|zone| (zone.clone(), Arc::clone(&default))));
            }
        }
        let table_size = directives()
            .map(|directive| directive.table_size)
            .max()
            .unwrap_or(default.table_size);
        zones.sort_by_key(|(zone, _)| std::cmp::Reverse(zone.label_count()));
        Self {
            local,
            zones,
            default,
            accounts: RateLimitAccounts::new(table_size, crate::clock::now()),
            families,
            problems: ProblemReporter::new(),
            next_report: AtomicU64::new(0),
        }
    }

    /// Returns whether the limits apply to a client.
    #[inline]
    pub(crate) fn is_remote(&self, client: IpAddr) -> bool {
        !is_private(client) && !self.local.contains(client)
    }

    /// Checks the cookie and the request rate of a remote query. `None` means to drop it.
    pub(crate) fn admit(
        self: &Arc<Self>,
        routes: &ZoneRoutes,
        received: &ReceivedMessage<'_>,
    ) -> Option<RateLimitTicket> {
        let client = received.client.ip().to_canonical();
        let query = Query::read(received.message).ok();
        let query = query.as_ref();
        let limits = query
            .and_then(|query| {
                self.zones
                    .iter()
                    .find(|(zone, _)| query.qname.is_within(zone))
            })
            .map_or(&self.default, |(_, limits)| limits);
        // The options of a later EDNS version are not ours to interpret (RFC 6891 §6.1.3).
        let edns = query.and_then(|query| query.edns.filter(|edns| edns.version == 0));
        let checked_cookie = edns
            .and_then(|edns| edns.options.find(cookie::OPTION))
            .map(|option| SECRET.respond(option, client, unix_time().as_secs()));
        let has_malformed_cookie = matches!(checked_cookie, Some(None));
        let cookie = checked_cookie.flatten();

        let prefix = match client {
            IpAddr::V4(_) => limits.ipv4_prefix,
            IpAddr::V6(_) => limits.ipv6_prefix,
        };
        let network = IpNet::new(client, prefix).map_or_else(|_| client.into(), |it| it.trunc());
        // A valid cookie proves that the address is not forged.
        let is_verified = cookie.is_some_and(|cookie| cookie.was_valid);
        if !is_verified
            && let Some(rate) = limits.requests
            && !self
                .accounts
                .debit(&network, rate, limits.window, received.now)
        {
            self.families.requests_exceeded.inc();
            self.report(network, received.now);
            if !limits.report_only {
                return None;
            }
        }

        let route = query.and_then(|query| routes.find(&received.request(query)));
        let block = route.map(|(_, block)| &**block);
        Some(RateLimitTicket {
            limiter: Arc::clone(self),
            limits: Arc::clone(limits),
            network,
            zone: route.map(|(zone, _)| zone.clone()),
            cookie,
            has_malformed_cookie,
            max_size: query.map_or(usize::MAX, |query| {
                response_params(block, query, received).limit
            }),
        })
    }

    fn report(&self, network: IpNet, now: Instant) {
        let second = self.accounts.age(now).as_secs();
        let postpone = |next| (second >= next).then_some(second + REPORT_SECONDS);
        let next = &self.next_report;
        if next
            .try_update(Ordering::Relaxed, Ordering::Relaxed, postpone)
            .is_err()
        {
            return;
        }
        self.problems.raise(
            Problem::new(
                RATE_LIMITED,
                "",
                "Remote clients are exceeding the rate limit.",
            )
            .with_detail(format!(
                "One of them is in {network}. Its address may be forged. Local clients are \
                     not affected."
            ))
            .with_remedy("If these are real clients, raise the limits with the rrl directive.")
            .with_plugin("rrl")
            .with_lifetime(PROBLEM_LIFETIME),
        );
    }
}

impl RateLimitTicket {
    /// Applies the limits to a response and adds the cookie. Returns whether to send it.
    pub(crate) fn finish(&self, response: &mut Vec<u8>, now: Instant) -> bool {
        // Every response of this server can be parsed, except one that is only a header.
        let message = Message::parse(response.clone()).ok();
        let is_limited = !self.cookie.is_some_and(|cookie| cookie.was_valid)
            && !self.is_within_limits(message.as_ref(), now);
        if is_limited && !self.slips() {
            return false;
        }
        let Some(message) = message else {
            return true;
        };
        let mut opt = final_opt(response, &message).map(<[u8]>::to_vec);
        response.truncate(response.len() - opt.as_ref().map_or(0, Vec::len));
        if let Some((opt, cookie)) = opt.as_mut().zip(self.cookie) {
            cookie.append_to(opt);
        }
        let opt = opt.unwrap_or_default();
        // A client that expects a cookie discards a response without one (RFC 7873 §5.3), so a
        // response that has no room for it is truncated too.
        if is_limited || response.len() + opt.len() > self.max_size {
            truncate(response, &message, !opt.is_empty());
        }
        response.extend_from_slice(&opt);
        true
    }

    fn is_within_limits(&self, response: Option<&Message>, now: Instant) -> bool {
        let limiter = &self.limiter;
        let limits = &self.limits;
        let category = response.map_or(
            RrlResponseCategory::Error,
            RrlResponseCategory::from_response,
        );
        let Some(rate) = category.rate(limits) else {
            return true;
        };
        let debit = |key: category::RateLimitKey<'_>| {
            let account = (self.network, category, key);
            limiter.accounts.debit(&account, rate, limits.window, now)
        };
        // Every account is debited, even after one has run out.
        let keys = category.keys(response, self.zone.as_ref());
        if keys.map(debit).fold(true, |all, one| all & one) {
            return true;
        }
        limiter.families.responses_exceeded.inc();
        limiter.report(self.network, now);
        limits.report_only
    }

    /// Returns whether a rate-limited response is sent truncated ("slips") instead of dropped. The
    /// choice is random, so that an attacker cannot make sure that a real client gets no response.
    fn slips(&self) -> bool {
        self.limits.slip_ratio > 0 && rand::random_ratio(1, self.limits.slip_ratio)
    }
}

/// Returns the OPT record of a response if it is the last record, which it is unless TSIG follows.
fn final_opt<'r>(response: &'r [u8], message: &Message) -> Option<&'r [u8]> {
    let opt = response.get(message.wire().len()..)?;
    let [0, 0, 41, _, _, _, _, _, _, high, low, options @ ..] = opt else {
        return None;
    };
    (usize::from(u16::from_be_bytes([*high, *low])) == options.len()).then_some(opt)
}

/// Removes all records and sets TC, so that a real client retries over TCP.
fn truncate(response: &mut Vec<u8>, message: &Message, has_opt: bool) {
    let question = message.question();
    response.truncate(HEADER_LEN + question.map_or(0, |(name, ..)| name.as_wire().len() + 4));
    if let Some([_, _, f0, f1, _, _, counts @ ..]) = response.first_chunk_mut::<HEADER_LEN>() {
        [*f0, *f1] = (u16::from_be_bytes([*f0, *f1]) | Flags::TRUNCATED).to_be_bytes();
        *counts = [0, 0, 0, 0, 0, u8::from(has_opt)];
    }
}
