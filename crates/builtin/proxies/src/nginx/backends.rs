//! Finds the backend of a `server` block while its file is parsed. Includes are not considered.

use std::collections::HashMap;
use std::sync::Arc;

use super::routing::LocationKind;
use super::syntax::Word;
use crate::backend::{MAX_TARGET_LENGTH, backend_of};
use crate::environment::is_variable_character;

/// The directives of a block that decide where it passes requests.
#[derive(Default)]
pub(super) struct BlockTarget<'a> {
    /// The argument of `proxy_pass`.
    url: Option<&'a [u8]>,
    /// The names and values from `set`, in order. A value is `None` if it depends on a condition.
    variables: Vec<(&'a [u8], Option<&'a [u8]>)>,
    is_internal: bool,
    /// The location that stands for the whole block.
    location: Option<(LocationKind, Box<Self>)>,
}

/// The `upstream` blocks of a file.
#[derive(Default)]
pub(super) struct Upstreams<'a> {
    /// The address of the first server of each, which is empty if it has none.
    addresses: HashMap<&'a [u8], &'a [u8]>,
    /// The name of the one whose first server is still to come.
    open: Option<&'a [u8]>,
}

/// The number of assignments in a block from which on its variables count as unknown.
const MAX_ASSIGNMENTS: usize = 64;

/// The maximum number of `upstream` blocks that are kept for a file.
const MAX_UPSTREAMS: usize = 10_000;

/// The target in the include with which Nginx Proxy Manager passes requests on.
const PROXY_MANAGER_URL: &[u8] = b"http://$server:$port";

impl<'a> BlockTarget<'a> {
    pub(super) fn add_directive(&mut self, words: &[Word<'a>]) {
        match words {
            [(b"proxy_pass", _), (url, _)] => self.url = Some(*url),
            [(b"set", _), ([b'$', name @ ..], _), (value, _)] => self.set(name, Some(*value)),
            [(b"internal", _)] => self.is_internal = true,
            _ => {}
        }
    }

    /// Adds an `if`, after which the variables that it sets are unknown.
    pub(super) fn add_condition(&mut self, condition: Self) {
        for (name, _) in condition.variables {
            self.set(name, None);
        }
    }

    /// Keeps `location /`, or else the first location that passes requests on.
    pub(super) fn add_location(&mut self, kind: LocationKind, location: Self) {
        let is_relevant = location.url.is_some() || kind == LocationKind::Fallback;
        if !is_relevant || location.is_internal || kind == LocationKind::Auxiliary {
            return;
        }
        if kind == LocationKind::Fallback || self.location.is_none() {
            self.location = Some((kind, Box::new(location)));
        }
    }

    /// Returns the backend of a server.
    pub(super) fn backend(&self) -> Option<Arc<str>> {
        let is_managed = self.value(b"server").is_some() && self.value(b"port").is_some();
        let url = match &self.location {
            Some((kind, location))
                if location.url.is_some() && (*kind == LocationKind::Fallback || !is_managed) =>
            {
                expand(location.url?, &[&**location, self])
            }
            _ => expand(PROXY_MANAGER_URL, &[self]),
        };
        backend_of(&url?)
    }

    fn set(&mut self, name: &'a [u8], value: Option<&'a [u8]>) {
        if self.variables.len() < MAX_ASSIGNMENTS {
            self.variables.push((name, value));
        }
    }

    /// Returns the last value of a variable if the block may set it. One that is unknown is `$`, which no backend has.
    fn value(&self, name: &[u8]) -> Option<&'a [u8]> {
        const UNKNOWN: &[u8] = b"$";
        if self.variables.len() == MAX_ASSIGNMENTS {
            return Some(UNKNOWN);
        }
        let (_, value) = self.variables.iter().rfind(|(known, _)| *known == name)?;
        Some(value.unwrap_or(UNKNOWN))
    }
}

impl<'a> Upstreams<'a> {
    /// Notes a block that opens in `http`.
    pub(super) fn open_block(&mut self, words: &[Word<'a>]) {
        self.open = None;
        if let [(b"upstream", _), (name, _)] = words
            && self.addresses.len() < MAX_UPSTREAMS
        {
            self.addresses.insert(*name, &[]);
            self.open = Some(*name);
        }
    }

    pub(super) fn add_directive(&mut self, words: &[Word<'a>]) {
        if let [(b"server", _), (address, _), options @ ..] = words
            && !options
                .iter()
                .any(|(word, _)| matches!(*word, b"down" | b"backup"))
            && let Some(name) = self.open.take()
        {
            self.addresses.insert(name, *address);
        }
    }

    /// Replaces a backend that is the name of an `upstream`, and so no host, with its first server.
    pub(super) fn resolve(&self, backend: &mut Option<Arc<str>>) {
        if let Some(name) = backend.as_deref()
            && let Some(&address) = self.addresses.get(name.as_bytes())
        {
            *backend = short_text(address).and_then(backend_of);
        }
    }
}

/// Replaces `$NAME` and `${NAME}` with the value from the first of `blocks` that has one.
fn expand(url: &[u8], blocks: &[&BlockTarget<'_>]) -> Option<String> {
    let url = short_text(url)?;
    // This variable starts with a slash, and so cannot change the host.
    let url = url.strip_suffix("$request_uri").unwrap_or(url);
    let mut pieces = url.split('$');
    let mut result = pieces.next()?.to_owned();
    for piece in pieces {
        let (name, rest) = if let Some(braced) = piece.strip_prefix('{') {
            braced.split_once('}')?
        } else {
            let end = piece.find(|character| !is_variable_character(character));
            piece.split_at(end.unwrap_or(piece.len()))
        };
        let value = blocks.iter().find_map(|block| block.value(name.as_bytes()));
        result.push_str(short_text(value?)?);
        result.push_str(rest);
    }
    Some(result)
}

/// Returns the text of a word, unless it is too long for a target.
fn short_text(word: &[u8]) -> Option<&str> {
    if word.len() > MAX_TARGET_LENGTH {
        return None;
    }
    str::from_utf8(word).ok()
}

#[cfg(test)]
mod tests {
    use crate::fixture::ProxyFixture;

    #[tokio::test]
    async fn a_server_has_the_backend_of_its_main_location() {
        let api = "location /api { proxy_pass http://api; }";
        for (rest, expected) in [
            ("", "a=api"),
            ("location /b { proxy_pass http://b; }", "a=api"),
            (
                "location / { proxy_pass http://admin:secret@app:80/x; }",
                "a=app:80",
            ),
            ("location / { proxy_pass http://app$request_uri; }", "a=app"),
            (
                "location / { proxy_pass http://${app}:80; } set $app b;",
                "a=b:80",
            ),
            (
                "set $app b; location / { set $app c; proxy_pass http://$app; }",
                "a=c",
            ),
            (
                "set $app b; if ($x) { set $app c; } location / { proxy_pass http://$app; }",
                "",
            ),
            ("location / { proxy_pass http://$unknown; }", ""),
            ("location / { proxy_pass http://unix:/run/app.sock; }", ""),
            ("location / { proxy_pass http://pool; }", "a=one:81"),
            // SWAG
            (
                "location / { include /config/nginx/proxy.conf; set $upstream_app wiki; \
                 set $upstream_port 3000; set $upstream_proto http; \
                 proxy_pass $upstream_proto://$upstream_app:$upstream_port; }",
                "a=wiki:3000",
            ),
            // Nginx Proxy Manager
            (
                "set $server \"192.168.1.5\"; set $port 8080; \
                 location / { include conf.d/include/proxy.conf; }",
                "a=192.168.1.5:8080",
            ),
        ] {
            let pool = "upstream pool { server one:81 weight=2; server two; }";
            let text = format!("server {{ server_name a.example.org; {api} {rest} }} {pool}");
            let fixture = ProxyFixture::new(&[("a.conf", &text)]);
            assert_eq!(fixture.backends().await, expected, "{rest}");
        }
    }

    #[tokio::test]
    async fn a_location_that_only_assists_the_site_gives_no_backend() {
        for location in [
            "location /auth { internal; proxy_pass http://login; }",
            "location /.well-known/ { proxy_pass http://acme; }",
        ] {
            let text = format!("server {{ server_name a.example.org; {location} }}");
            let fixture = ProxyFixture::new(&[("a.conf", &text)]);
            assert_eq!(fixture.backends().await, "", "{location}");
        }
    }
}
