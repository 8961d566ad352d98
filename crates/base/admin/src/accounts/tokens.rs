//! The named tokens of programs, which are shared settings.
//!
//! The key `console/token/NAME` has a JSON object with `version`, `sha256` and `read_only`.

use std::str::FromStr;

use portolan_runtime::clock::now;
use portolan_state::{SettingEdits, SettingsSnapshot, SharedSettings};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Accounts;
use crate::credentials::AdminCredentials;
use crate::error::{RequestError, failure};
use crate::fields::values::{Parsed, Switch};
use crate::handler::json;
use crate::identity::RequestIdentity;
use crate::named_token::NamedToken;

/// A named token, as listed in the API.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Token")]
pub struct TokenItem {
    /// The name.
    pub name: String,
    /// Whether it gets only the counts and the state of blocking.
    pub read_only: bool,
}

/// The result of adding or removing a token.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct TokenChange {
    /// Whether the request was stored. It is not if the token to remove does not exist.
    pub changed: bool,
    /// Sentences that describe the result.
    pub text: String,
    /// The secret of a new token, which cannot be read again.
    pub token: Option<String>,
}

/// The fields of a request for a new token.
#[derive(Deserialize, JsonSchema)]
pub struct NewTokenParameters {
    /// A name for the program that will use the token.
    name: Parsed<TokenName>,
    /// `on` for a token that gets only the counts and the state of blocking.
    read_only: Option<Switch>,
}

/// The field that selects a token.
#[derive(Deserialize, JsonSchema)]
pub struct TokenParameters {
    /// The name of the token.
    name: Parsed<TokenName>,
}

struct TokenName(String);

/// The value of a setting.
#[derive(Serialize, Deserialize)]
struct StoredToken {
    version: u32,
    sha256: String,
    read_only: bool,
}

const KEY_PREFIX: &str = "console/token/";

/// The version of [`StoredToken`]. A token of another version grants nothing, because it may have
/// limits that this release does not know.
const VERSION: u32 = 1;

const MAX_TOKENS: usize = 32;

const MAX_NAME_CHARACTERS: usize = 40;

/// Returns whether the settings have a token, or a removal of which other members may have to hear.
pub fn are_in_use(settings: &SharedSettings) -> bool {
    let snapshot = settings.snapshot();
    snapshot.below(KEY_PREFIX, now()).next().is_some()
        || snapshot.deleted_below(KEY_PREFIX).next().is_some()
}

/// Passes the tokens to `credentials`.
pub(crate) fn apply(settings: &SettingsSnapshot, credentials: &AdminCredentials) {
    credentials.set_named_tokens(stored_tokens(settings));
}

impl Accounts {
    /// Returns the tokens, ordered by name.
    pub async fn tokens(&self) -> Result<Vec<TokenItem>, RequestError> {
        self.settings.ensure_loaded().await?;
        let snapshot = self.settings.snapshot();
        let items = stored_tokens(&snapshot).map(|token| TokenItem {
            name: token.name.to_string(),
            read_only: token.is_read_only,
        });
        Ok(items.collect())
    }

    /// Makes a token. Also returns the version of the settings before the change.
    pub async fn add_token(
        &self,
        parameters: NewTokenParameters,
        identity: &RequestIdentity,
    ) -> Result<(TokenChange, Option<u64>), RequestError> {
        let Parsed(TokenName(name)) = parameters.name;
        let is_read_only = parameters.read_only == Some(Switch(true));
        let (token, secret) = NamedToken::generate(&name, is_read_only);
        let add = move |current: &SettingsSnapshot, edits: &mut SettingEdits| {
            let key = format!("{KEY_PREFIX}{}", token.name);
            if current.get(&key, now()).is_some() {
                let detail = format!("there is a token {}: remove it first", token.name);
                return Err(failure(409, detail));
            } else if current.below(KEY_PREFIX, now()).count() >= MAX_TOKENS {
                let detail = format!("there can be {MAX_TOKENS} tokens: remove one first");
                return Err(failure(409, detail));
            }
            edits.set(key, encode(token), None);
            Ok(())
        };
        let before = self.change_token(&name, "add", identity, add).await?;
        let kind = if is_read_only { "read-only " } else { "" };
        let mut sentences = vec![format!(
            "The {kind}token {name} is added. Copy it now, because it is not shown again."
        )];
        if !self.settings.are_stored() {
            sentences.push(
                "It ends when the server stops. Set STATE_DIRECTORY to keep tokens.".to_owned(),
            );
        }
        let change = TokenChange {
            changed: true,
            text: sentences.join(" "),
            token: Some(secret),
        };
        Ok((change, Some(before)))
    }

    /// Removes a token. Also returns the version of the settings before the change, if there was one.
    pub async fn remove_token(
        &self,
        parameters: TokenParameters,
        identity: &RequestIdentity,
    ) -> Result<(TokenChange, Option<u64>), RequestError> {
        let Parsed(TokenName(name)) = parameters.name;
        let key = format!("{KEY_PREFIX}{name}");
        self.settings.ensure_loaded().await?;
        if self.settings.snapshot().get(&key, now()).is_none() {
            let change = TokenChange {
                changed: false,
                text: format!("There is no token {name}."),
                token: None,
            };
            return Ok((change, None));
        }
        let remove = move |_: &SettingsSnapshot, edits: &mut SettingEdits| {
            edits.delete(key);
            Ok(())
        };
        let before = self.change_token(&name, "remove", identity, remove).await?;
        let change = TokenChange {
            changed: true,
            text: format!("The token {name} is removed."),
            token: None,
        };
        Ok((change, Some(before)))
    }

    /// Stores, applies and logs a change. Returns the version of the settings before it.
    async fn change_token(
        &self,
        name: &str,
        action: &str,
        identity: &RequestIdentity,
        change: impl FnOnce(&SettingsSnapshot, &mut SettingEdits) -> Result<(), RequestError>
        + Send
        + 'static,
    ) -> Result<u64, RequestError> {
        let settings = &self.settings;
        settings.open().await;
        let author = identity.author_name();
        let version = self.settings.snapshot().version();
        settings.update(&author, change).await?;
        self.apply_settings();
        let client = identity.client();
        tracing::info!(
            plugin = "console",
            action,
            name,
            author,
            client,
            "tokens changed"
        );
        Ok(version)
    }
}

impl FromStr for TokenName {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let is_allowed =
            |character: char| character.is_alphanumeric() || " ._-".contains(character);
        if text.chars().count() <= MAX_NAME_CHARACTERS && text.chars().all(is_allowed) {
            Ok(Self(text.to_owned()))
        } else {
            Err(format!(
                "write up to {MAX_NAME_CHARACTERS} letters, digits, spaces, dots, hyphens and underscores"
            ))
        }
    }
}

fn stored_tokens(settings: &SettingsSnapshot) -> impl Iterator<Item = NamedToken> {
    let stored = settings.below(KEY_PREFIX, now());
    stored.filter_map(|(name, setting)| decode(name, setting.value))
}

fn encode(token: NamedToken) -> String {
    json(&StoredToken {
        version: VERSION,
        sha256: token.digest,
        read_only: token.is_read_only,
    })
}

fn decode(name: &str, value: &str) -> Option<NamedToken> {
    let stored: StoredToken = serde_json::from_str(value).ok()?;
    (stored.version == VERSION).then(|| NamedToken {
        name: name.into(),
        digest: stored.sha256,
        is_read_only: stored.read_only,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::accounts::password::PRIVATE_PREFIX;

    const SAMPLE: &str = include_str!("../../samples/token-v1.json");

    #[test]
    fn the_first_format_is_read_and_written_and_a_later_one_grants_nothing() {
        let token = decode("homepage", SAMPLE).unwrap();
        assert!(token.is_read_only);
        assert_eq!(encode(token), SAMPLE.trim_end());
        assert_eq!(decode("homepage", &SAMPLE.replace(":1,", ":2,")), None);
    }

    #[test]
    fn the_keys_have_the_private_prefix() {
        assert!(KEY_PREFIX.starts_with(PRIVATE_PREFIX));
    }
}
