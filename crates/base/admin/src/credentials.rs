//! The tokens and the password of the console and the API, and the logins that were made with them.
//!
//! A login is identified by a random number that has no relation to any of them, so trying cookies
//! reveals nothing. Secrets that can be guessed share one limit on failures. `accounts` verifies
//! the password's hash, and stores its logins and the named tokens, which start no login.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use parking_lot::Mutex;
use subtle::ConstantTimeEq as _;
use thiserror::Error;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use crate::attempts::{FailedAttempts, MAX_FAILURES};
use crate::named_token::{self, NamedToken, SECRET_PREFIX};
use crate::peer::AdminConnectionInfo;
use crate::setup_code::SetupCode;

/// The time after which a login expires.
pub const LOGIN_LIFETIME: Duration = Duration::from_secs(30 * 24 * 3_600);

/// The maximum number of logins with the token, and likewise with the password. A further login ends
/// the oldest.
pub const MAX_LOGINS: usize = 64;

const MAX_REMOVED_TOKENS: usize = 32;

const MAX_WRONG_PASSWORDS: usize = 32;

/// The tokens, the current logins and the recent failed attempts. Clones share their state.
#[derive(Clone, Default)]
pub struct AdminCredentials(Arc<Mutex<CredentialState>>);

/// The reason why a token was not accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum TokenRejection {
    /// The server has no token.
    #[error("the console directive has no token_file")]
    NotConfigured,
    /// The token is none of the server's.
    #[error(
        "the token does not match the console's token_file or a named token: make one with \
         'portolan token add NAME'"
    )]
    Wrong,
    /// The token has been removed. That is no guess, so it does not count as a failure.
    #[error("this token was removed: make a new one with 'portolan token add NAME'")]
    Removed,
    /// A program has sent this wrong password before, so it is no further guess.
    #[error("the password is neither a token nor the console's password")]
    Repeated,
    /// The client has presented too many wrong tokens, so this one is refused in any case.
    #[error("too many wrong tokens came from this client: try again in {seconds} s")]
    TooManyAttempts {
        /// The time until the next attempt is accepted.
        seconds: u64,
    },
}

/// The secret that a program has sent.
pub(crate) enum AcceptedSecret {
    TokenFile,
    Named(NamedToken),
    Password,
}

/// The period for which a token or a login grants access.
#[derive(Clone, Debug, Default)]
pub(crate) struct AccessPeriod {
    /// Cancelled when the token changes or the login is ended.
    revoked: CancellationToken,
    expires: Option<Instant>,
}

#[derive(Default)]
struct CredentialState {
    token: Option<Arc<[u8]>>,
    /// Cancelled when the token changes.
    token_changed: CancellationToken,
    /// The logins with the token, oldest first.
    logins: VecDeque<ConsoleLogin>,
    /// The named tokens, by their digests.
    named_tokens: BTreeMap<String, (NamedToken, AccessPeriod)>,
    /// The digests of the tokens that were removed last, newest first.
    removed_tokens: VecDeque<String>,
    password_hash: Option<String>,
    /// Whether stored settings that have not been read may contain a password.
    is_password_in_doubt: bool,
    /// The period for which visitors may read without a login. It ends when a password is set.
    open_period: AccessPeriod,
    /// The [digest](login_digest) of the password once a program has sent it, which is much cheaper
    /// to compare than the hash.
    known_password: Option<String>,
    /// The [digests](login_digest) of the wrong passwords that programs have sent, newest first.
    wrong_passwords: VecDeque<String>,
    /// The logins with the password, by their [digests](login_digest).
    password_logins: BTreeMap<String, AccessPeriod>,
    /// The code for the first password, once it has been logged.
    setup_code: Option<SetupCode>,
    attempts: FailedAttempts,
}

struct ConsoleLogin {
    /// The value of the cookie.
    id: String,
    period: AccessPeriod,
}

impl AdminCredentials {
    /// Sets the token. If it differs from the current one, all logins end, and so do the event
    /// streams that were opened with a login or the old token.
    pub fn set_token(&self, token: Option<Arc<[u8]>>) {
        let mut state = self.0.lock();
        if state.token != token {
            state.token = token;
            state.logins.clear();
            std::mem::take(&mut state.token_changed).cancel();
        }
    }

    /// Sets the hash of the password, and the digest and the end of each login that was made with
    /// it. All other logins with a password end. So do those with the token, if the hash changes.
    pub fn set_password<'a>(
        &self,
        hash: Option<&str>,
        logins: impl Iterator<Item = (&'a str, Instant)>,
    ) {
        let state = &mut *self.0.lock();
        if state.password_hash.as_deref() != hash {
            state.password_hash = hash.map(str::to_owned);
            state.setup_code = None;
            state.known_password = None;
            std::mem::take(&mut state.open_period).revoke();
            for login in state.logins.drain(..) {
                login.period.revoke();
            }
        }
        let mut before = std::mem::take(&mut state.password_logins);
        for (digest, expires) in logins {
            let period = AccessPeriod {
                expires: Some(expires),
                ..before.remove(digest).unwrap_or_default()
            };
            state.password_logins.insert(digest.to_owned(), period);
        }
        before.values().for_each(AccessPeriod::revoke);
    }

    /// Replaces the named tokens, and ends the event streams of those that are gone.
    pub fn set_named_tokens(&self, tokens: impl Iterator<Item = NamedToken>) {
        let state = &mut *self.0.lock();
        let mut before = std::mem::take(&mut state.named_tokens);
        for token in tokens {
            let digest = token.digest.clone();
            let (_, period) = before.remove(&digest).unzip();
            let entry = (token, period.unwrap_or_default());
            state.named_tokens.insert(digest, entry);
        }
        for (digest, (_, period)) in before {
            period.revoke();
            state.removed_tokens.push_front(digest);
        }
        state.removed_tokens.truncate(MAX_REMOVED_TOKENS);
    }

    /// Logs the code with which the first password can be set, unless there is a password. The code
    /// stays the same until there is one, or the process ends.
    pub fn log_setup_code(&self) {
        let mut state = self.0.lock();
        if state.password_hash.is_none() {
            let code = state.setup_code.get_or_insert_with(SetupCode::new);
            code.log(Instant::now());
        }
    }

    /// Compares `given` with the code for the first password, under the same limit as a token.
    pub(crate) fn check_setup_code(
        &self,
        given: &str,
        client: AdminConnectionInfo,
        now: Instant,
    ) -> Result<(), TokenRejection> {
        let mut state = self.0.lock();
        let is_right = state
            .setup_code
            .as_ref()
            .is_some_and(|code| code.matches(given));
        state.attempt(is_right, client, now)
    }

    /// Returns whether a password is set.
    pub(crate) fn has_password(&self) -> bool {
        self.0.lock().password_hash.is_some()
    }

    /// Sets whether there may be a password that is not known, which closes the console to visitors.
    pub fn set_password_in_doubt(&self, is_in_doubt: bool) {
        self.0.lock().is_password_in_doubt = is_in_doubt;
    }

    /// Returns whether there may be a password that is not known.
    pub fn is_password_in_doubt(&self) -> bool {
        self.0.lock().is_password_in_doubt
    }

    /// Returns the period for which visitors may read, or `None` if they need a login.
    pub(crate) fn open_period(&self) -> Option<AccessPeriod> {
        let state = self.0.lock();
        let is_open = state.password_hash.is_none() && !state.is_password_in_doubt;
        is_open.then(|| state.open_period.clone())
    }

    /// Takes back a failure, because the secret was not wrong after all.
    pub(crate) fn forgive(&self, client: AdminConnectionInfo) {
        self.0.lock().attempts.forgive(client.into());
    }

    /// Returns the digest and the period of the login with a password that has this ID, if it is
    /// still valid.
    pub(crate) fn find_password_login(
        &self,
        id: &str,
        now: Instant,
    ) -> Option<(String, AccessPeriod)> {
        let state = self.0.lock();
        let digest = login_digest(id, state.password_hash.as_ref()?);
        let period = state.password_logins.get(&digest)?.clone();
        period.is_valid(now).then_some((digest, period))
    }

    /// Returns whether a token is configured.
    pub(crate) fn has_token(&self) -> bool {
        self.0.lock().token.is_some()
    }

    /// Compares `given` with the token, unless the client has failed too often. If there is only a
    /// password, every attempt counts as a failure.
    pub(crate) fn check_token(
        &self,
        given: &[u8],
        client: AdminConnectionInfo,
        now: Instant,
    ) -> Result<AccessPeriod, TokenRejection> {
        let mut state = self.0.lock();
        if state.token.is_none() && state.password_hash.is_none() {
            return Err(TokenRejection::NotConfigured);
        }
        let is_right = state.is_token(given);
        state.attempt(is_right, client, now)?;
        Ok(state.token_period())
    }

    /// Returns whether a bearer token is meant for this server, and not for a proxy in front of it.
    pub(crate) fn expects(&self, given: &[u8]) -> bool {
        self.has_token() || given.starts_with(SECRET_PREFIX.as_bytes())
    }

    /// Compares `given` with all tokens. After too many failures, only a named one passes. With
    /// `accepts_password`, it is also compared with a [remembered](Self::remember_password) password.
    pub(crate) fn check_secret(
        &self,
        given: &[u8],
        accepts_password: bool,
        client: AdminConnectionInfo,
        now: Instant,
    ) -> Result<(AcceptedSecret, AccessPeriod), TokenRejection> {
        let digest = named_token::digest(given);
        let mut state = self.0.lock();
        let found = if state.is_token(given) {
            Some((AcceptedSecret::TokenFile, state.token_period()))
        } else if accepts_password && state.is_known_password(given) {
            Some((AcceptedSecret::Password, AccessPeriod::default()))
        } else {
            state
                .named_tokens
                .get(&digest)
                .cloned()
                .map(|(token, period)| (AcceptedSecret::Named(token), period))
        };
        if found.is_none() && state.removed_tokens.contains(&digest) {
            return Err(TokenRejection::Removed);
        }
        match found {
            // It has 256 random bits, so no number of attempts finds it.
            Some((AcceptedSecret::Named(_), _)) => {}
            None if accepts_password && state.is_wrong_password(given) => {
                return Err(TokenRejection::Repeated);
            }
            _ => state.attempt(found.is_some(), client, now)?,
        }
        found.ok_or(TokenRejection::Wrong)
    }

    /// Notes that `password` has been verified against `hash`. That holds until the hash changes.
    pub(crate) fn remember_password(&self, password: &str, hash: &str) {
        self.0.lock().known_password = Some(login_digest(password, hash));
    }

    /// Notes that `password` does not match `hash`, which is empty if there is no password.
    pub(crate) fn remember_wrong_password(&self, password: &str, hash: &str) {
        let mut state = self.0.lock();
        state
            .wrong_passwords
            .push_front(login_digest(password, hash));
        state.wrong_passwords.truncate(MAX_WRONG_PASSWORDS);
    }

    pub(crate) fn is_named_token(&self, given: &str) -> bool {
        let digest = named_token::digest(given.as_bytes());
        self.0.lock().named_tokens.contains_key(&digest)
    }

    /// Starts a login that ends with `token_period` at the latest, and returns its ID.
    pub(crate) fn start_login(&self, token_period: &AccessPeriod, now: Instant) -> String {
        let id = new_login_id();
        let mut state = self.0.lock();
        if state.logins.len() >= MAX_LOGINS
            && let Some(oldest) = state.logins.pop_front()
        {
            oldest.period.revoked.cancel();
        }
        state.logins.push_back(ConsoleLogin {
            id: id.clone(),
            period: AccessPeriod {
                revoked: token_period.revoked.child_token(),
                expires: Some(now + LOGIN_LIFETIME),
            },
        });
        id
    }

    /// Returns the period of the login with this ID, if it is still valid.
    pub(crate) fn find_login(&self, id: &str, now: Instant) -> Option<AccessPeriod> {
        let mut state = self.0.lock();
        state.logins.retain(|login| login.period.is_valid(now));
        let login = state
            .logins
            .iter()
            .find(|login| login.id.as_bytes().ct_eq(id.as_bytes()).into())?;
        Some(login.period.clone())
    }
}

impl CredentialState {
    fn is_token(&self, given: &[u8]) -> bool {
        // Compare in constant time, so that timing does not leak the token.
        self.token
            .as_ref()
            .is_some_and(|token| given.ct_eq(token).into())
    }

    fn token_period(&self) -> AccessPeriod {
        AccessPeriod {
            revoked: self.token_changed.clone(),
            expires: None,
        }
    }

    fn is_known_password(&self, given: &[u8]) -> bool {
        let (Ok(given), Some(hash)) = (str::from_utf8(given), &self.password_hash) else {
            return false;
        };
        self.known_password == Some(login_digest(given, hash))
    }

    fn is_wrong_password(&self, given: &[u8]) -> bool {
        let hash = self.password_hash.as_deref().unwrap_or_default();
        str::from_utf8(given)
            .is_ok_and(|given| self.wrong_passwords.contains(&login_digest(given, hash)))
    }

    /// Accepts a right secret unless the client has failed too often, and counts a wrong one.
    fn attempt(
        &mut self,
        is_right: bool,
        client: AdminConnectionInfo,
        now: Instant,
    ) -> Result<(), TokenRejection> {
        if let Some(wait) = self.attempts.wait(client.into(), now) {
            let seconds = wait.as_secs().max(1);
            return Err(TokenRejection::TooManyAttempts { seconds });
        }
        if is_right {
            return Ok(());
        }
        if self.attempts.record(client.into(), now) {
            warn!(
                target: "plugin",
                plugin = "console",
                client = %client.describe_peer(),
                attempts = MAX_FAILURES,
                "too many wrong tokens; refusing further attempts for up to a minute"
            );
        }
        Err(TokenRejection::Wrong)
    }
}

pub(crate) fn new_login_id() -> String {
    URL_SAFE_NO_PAD.encode(rand::random::<[u8; 32]>())
}

/// Returns the form in which a login is stored. It does not reveal the cookie, and does not match
/// once the password has changed.
pub(crate) fn login_digest(id: &str, password_hash: &str) -> String {
    named_token::digest(format!("{password_hash} {id}").as_bytes())
}

impl fmt::Debug for AdminCredentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AdminCredentials")
    }
}

impl AccessPeriod {
    /// Waits until the period ends.
    pub(crate) async fn ended(&self) {
        match self.expires {
            Some(expires) => {
                let _ = tokio::time::timeout_at(expires, self.revoked.cancelled()).await;
            }
            None => self.revoked.cancelled().await,
        }
    }

    /// Ends the period now.
    pub(crate) fn revoke(&self) {
        self.revoked.cancel();
    }

    fn is_valid(&self, now: Instant) -> bool {
        !self.revoked.is_cancelled() && self.expires.is_none_or(|expires| now < expires)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn guesses_lock_out_the_token_of_the_file_but_no_named_token() {
        let credentials = credentials();
        let now = Instant::now();
        let (token, secret) = NamedToken::generate("dashboard", false);
        credentials.set_named_tokens([token].into_iter());
        let check = |given: &str| {
            credentials
                .check_secret(given.as_bytes(), true, AdminConnectionInfo::default(), now)
                .err()
        };
        for number in 0..MAX_FAILURES {
            assert_eq!(check(&number.to_string()), Some(TokenRejection::Wrong));
        }
        assert!(matches!(
            check("secret"),
            Some(TokenRejection::TooManyAttempts { .. })
        ));
        assert_eq!(check(&secret), None);
    }

    #[test]
    fn a_wrong_password_counts_again_only_after_the_password_has_changed() {
        let credentials = credentials();
        let now = Instant::now();
        let check = |given: &[u8]| {
            credentials
                .check_secret(given, true, AdminConnectionInfo::default(), now)
                .err()
        };
        credentials.remember_wrong_password("old", "");
        for _ in 0..=MAX_FAILURES {
            assert_eq!(check(b"old"), Some(TokenRejection::Repeated));
        }
        assert_eq!(check(b"secret"), None);
        credentials.set_password(Some("hash"), std::iter::empty());
        assert_eq!(check(b"old"), Some(TokenRejection::Wrong));
    }

    #[test]
    fn a_login_expires_after_its_lifetime() {
        let credentials = credentials();
        let now = Instant::now();
        let id = log_in(&credentials, now);
        let last_second = now + LOGIN_LIFETIME - Duration::from_secs(1);
        assert!(credentials.find_login(&id, last_second).is_some());
        assert!(credentials.find_login(&id, now + LOGIN_LIFETIME).is_none());
    }

    #[test]
    fn logins_survive_a_reload_but_not_a_change_of_the_token() {
        let credentials = credentials();
        let now = Instant::now();
        let id = log_in(&credentials, now);
        credentials.set_token(Some(Arc::from(*b"secret")));
        let period = credentials.find_login(&id, now).unwrap();
        credentials.set_token(Some(Arc::from(*b"other")));
        credentials.set_token(Some(Arc::from(*b"secret")));
        assert!(credentials.find_login(&id, now).is_none() && !period.is_valid(now));
    }

    #[test]
    fn a_login_beyond_the_limit_ends_the_oldest() {
        let credentials = credentials();
        let now = Instant::now();
        let ids: Vec<_> = (0..=MAX_LOGINS)
            .map(|_| log_in(&credentials, now))
            .collect();
        let is_valid = |id: &String| credentials.find_login(id, now).is_some();
        assert!(!is_valid(&ids[0]) && ids[1..].iter().all(is_valid));
    }

    fn credentials() -> AdminCredentials {
        let credentials = AdminCredentials::default();
        credentials.set_token(Some(Arc::from(*b"secret")));
        credentials
    }

    fn log_in(credentials: &AdminCredentials, now: Instant) -> String {
        let period = credentials.check_token(b"secret", AdminConnectionInfo::default(), now);
        credentials.start_login(&period.unwrap(), now)
    }
}
