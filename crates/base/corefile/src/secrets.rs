//! Keeps secrets out of messages, wherever in a configuration they were typed.
//!
//! A message cannot know that the word it quotes is a misplaced secret. So the text and the
//! variables are searched for secrets when they are read, and messages are filtered afterwards.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fmt;

use crate::environment::{Env, Environment};

/// The length of the substrings by which a random secret is recognized. Whole-word matching would
/// fail, because messages shorten long words and split others at commas or slashes.
const PIECE_LEN: usize = 12;

/// The maximum length of a secret. Longer words are public keys or certificates.
const MAX_LENGTH: usize = 200;

/// The length of the longest word that error messages never shorten. A longer secret may be
/// shortened, and so cannot be found by whole-word matching.
const MAX_UNSHORTENED: usize = 64;

const MAX_PIECES: usize = 500_000;
const MAX_PHRASES: usize = 1_000;

/// The minimum length of a secret that is redacted by whole-word matching. Shorter ones would match
/// ordinary words in messages.
const MIN_PHRASE: usize = 4;

const PLACEHOLDER: &str = "[hidden]";

/// The words of a configuration that are secrets or look like secrets.
///
/// They are kept and compared in lowercase, because a word that is read as a name loses its case.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct ConfigSecrets {
    /// Every `PIECE_LEN`-byte substring of the random-looking words and of long secrets.
    pieces: BTreeSet<[u8; PIECE_LEN]>,
    /// Secrets that are known by their context. They may be ordinary words, so they match only
    /// as a whole.
    phrases: BTreeSet<String>,
    /// The names of the environment variables already scanned for secrets. A configuration may
    /// refer to one many times.
    variables: BTreeSet<String>,
}

/// An environment wrapper that scans each value read through it for secrets.
pub struct SecretScanningEnv<'a> {
    env: Env<'a>,
    found: RefCell<ConfigSecrets>,
}

impl ConfigSecrets {
    /// Returns the text with `[hidden]` in place of each secret.
    pub fn redact(&self, text: &str) -> String {
        if self.pieces.is_empty() && self.phrases.is_empty() {
            return text.to_owned();
        }
        let lower = text.to_ascii_lowercase();
        let bytes = lower.as_bytes();
        let mut hidden = vec![false; bytes.len()];
        let mut hide = |start: usize, length: usize| {
            if let Some(range) = hidden.get_mut(start..start + length) {
                range.fill(true);
            }
        };
        for (start, piece) in bytes.windows(PIECE_LEN).enumerate() {
            if self.pieces.contains(piece) {
                hide(start, PIECE_LEN);
            }
        }
        let is_word = |at: usize| bytes.get(at).is_some_and(u8::is_ascii_alphanumeric);
        for phrase in &self.phrases {
            for (start, _) in lower.match_indices(phrase) {
                if !start.checked_sub(1).is_some_and(is_word) && !is_word(start + phrase.len()) {
                    hide(start, phrase.len());
                }
            }
        }
        let mut redacted = String::with_capacity(text.len());
        let mut was_hidden = false;
        for (at, character) in text.char_indices() {
            let is_hidden = hidden.get(at) == Some(&true);
            match (is_hidden, was_hidden) {
                (false, _) => redacted.push(character),
                (true, false) => redacted.push_str(PLACEHOLDER),
                (true, true) => {}
            }
            was_hidden = is_hidden;
        }
        redacted
    }

    /// Adds the secrets of another configuration.
    pub fn extend(&mut self, other: &Self) {
        let room = MAX_PIECES.saturating_sub(self.pieces.len());
        let new: Vec<_> = other
            .pieces
            .difference(&self.pieces)
            .take(room)
            .copied()
            .collect();
        self.pieces.extend(new);
        for phrase in &other.phrases {
            self.add_phrase(phrase);
        }
    }

    /// Scans a text for secrets to redact: random-looking words, passphrases, the tokens of Proxmox,
    /// and the passwords in URLs.
    pub fn search(&mut self, text: &str) {
        let is_part = |it: char| it.is_ascii_alphanumeric() || matches!(it, '+' | '/' | '-' | '_');
        let mut before = None;
        for part in text.split_inclusive(|it| !is_part(it)) {
            let word = part.trim_end_matches(|it| !is_part(it));
            let after = part.chars().next_back();
            let is_label = before == Some('.') || after == Some('.');
            if looks_random(word, after == Some('='), is_label) {
                self.add_pieces(word);
            }
            before = after;
        }
        for word in text.split(|it: char| it.is_whitespace() || it == '"') {
            if let Some((_, phrase)) = word.split_once("passphrase:") {
                self.add_phrase_in(word, phrase);
            }
            // A token of Proxmox is USER@REALM!ID=SECRET.
            if let Some((user, token)) = word.split_once('!')
                && let Some((_, secret)) = token.split_once('=')
                && user.contains('@')
                && secret.len() <= MAX_LENGTH
            {
                self.add_pieces(secret);
            }
            if let Some((_, rest)) = word.split_once("://")
                && let Some((user, _)) = rest.split('/').next().and_then(|it| it.rsplit_once('@'))
                && let Some((_, password)) = user.split_once(':')
            {
                self.add_phrase_in(user, password);
            }
        }
    }

    /// Adds the value of a referenced environment variable if its name suggests a secret.
    pub(crate) fn add_variable(&mut self, name: &str, value: &str) {
        if !self.variables.insert(name.to_owned()) {
            return;
        }
        self.search(value);
        let name = name.to_ascii_uppercase();
        let is_secret = ["SECRET", "TOKEN", "PASSWORD", "PASSPHRASE"]
            .iter()
            .any(|it| name.contains(it));
        let is_about_secret = ["FILE", "PATH", "DIR", "NAME", "ALGORITHM"]
            .iter()
            .any(|it| name.ends_with(it));
        if is_secret && !is_about_secret && !value.starts_with(['/', '.']) {
            // A value with spaces or commas can become several words.
            self.add_phrase(value);
            for word in value.split(|it: char| it.is_whitespace() || it == ',') {
                self.add_phrase(word);
            }
        }
    }

    /// Adds a secret together with the text that precedes it. A short secret alone may be a common
    /// word, and hiding that in unrelated messages would reveal it.
    fn add_phrase_in(&mut self, context: &str, secret: &str) {
        if !secret.is_empty() {
            self.add_phrase(context);
        }
        if secret.len() >= PIECE_LEN {
            self.add_phrase(secret);
        }
    }

    fn add_pieces(&mut self, word: &str) {
        let room = MAX_PIECES.saturating_sub(self.pieces.len());
        let lower = word.to_ascii_lowercase();
        let pieces = lower.as_bytes().windows(PIECE_LEN).take(room);
        self.pieces
            .extend(pieces.filter_map(|it| <[u8; PIECE_LEN]>::try_from(it).ok()));
    }

    fn add_phrase(&mut self, phrase: &str) {
        if phrase.len() > MAX_UNSHORTENED && !phrase.contains(char::is_whitespace) {
            self.add_pieces(phrase);
        }
        if (MIN_PHRASE..=MAX_LENGTH).contains(&phrase.len()) && self.phrases.len() < MAX_PHRASES {
            self.phrases.insert(phrase.to_ascii_lowercase());
        }
    }
}

impl fmt::Debug for ConfigSecrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secrets(..)")
    }
}

impl<'a> SecretScanningEnv<'a> {
    /// Wraps an environment, with no secrets recorded yet.
    pub fn new(env: Env<'a>) -> Self {
        let found = RefCell::default();
        Self { env, found }
    }

    /// Returns the secrets that were read from the environment.
    pub fn found(&self) -> ConfigSecrets {
        self.found.take()
    }
}

impl Environment for SecretScanningEnv<'_> {
    fn value(&self, name: &str) -> Option<String> {
        let value = self.env.value(name)?;
        self.found.borrow_mut().search(&value);
        Some(value)
    }

    fn names(&self) -> Vec<String> {
        self.env.names()
    }
}

/// Returns whether a word looks like random bytes in hexadecimal or base 64. `is_padded` says
/// that `=` follows it, and `is_label` that it is next to a dot, as in a name or a file name.
fn looks_random(word: &str, is_padded: bool, is_label: bool) -> bool {
    if !(16..=MAX_LENGTH).contains(&word.len()) {
        return false;
    }
    let bytes = word.as_bytes();
    let has = |test: fn(&u8) -> bool| bytes.iter().any(test);
    if bytes.iter().all(u8::is_ascii_hexdigit) {
        return !is_label && has(u8::is_ascii_digit) && has(u8::is_ascii_alphabetic);
    }
    if word.len() < 20 || !has(u8::is_ascii_lowercase) || !has(u8::is_ascii_uppercase) {
        return false;
    }
    // In base 64, about three of five neighbors differ in being a digit, a capital or a small
    // letter. In names and paths far fewer do.
    let class = |byte: &u8| (byte.is_ascii_digit(), byte.is_ascii_uppercase());
    let changes = bytes
        .iter()
        .zip(bytes.iter().skip(1))
        .filter(|(a, b)| a.is_ascii_alphanumeric() && b.is_ascii_alphanumeric())
        .filter(|(a, b)| class(a) != class(b))
        .count();
    is_padded || !is_label && changes * 3 >= word.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_paths_are_not_hidden() {
        let text = "/var/lib/docker/volumes/0123456789abcdef0123456789abcdef/_data \
                    /tmp/.tmpA1b2C3/zones/db /Users/JohnDoe/Documents/DnsZones \
                    0123456789abcdef0123.dns.example k8s1-node2-eth0a-rack12b \
                    JOYRIDE_PUBLISH_RFC2136_HOST=a 20261226000000000000 https://a.example:8/a@b";
        let mut secrets = ConfigSecrets::default();
        secrets.search(text);
        secrets.add_variable("token_file", "zones");
        secrets.add_variable("upstream", "a.example");
        assert_eq!(secrets.redact(text), text);
    }

    #[test]
    fn the_text_around_a_secret_stays() {
        let mut secrets = ConfigSecrets::default();
        secrets.search("x 00112233445566778899aabbccddeeff https://me:pass@a.example");
        assert_eq!(
            secrets.redact("é '00112233445566778899AABBCCDDEEFF': pass https://me:pass@a.example"),
            "é '[hidden]': pass https://[hidden]@a.example"
        );
    }
}
