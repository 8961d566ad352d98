//! Finds the `reverse_proxy` that handles each name of a site.

use std::collections::HashMap;
use std::sync::Arc;

use portolan_sites::caddy::{DirectiveKind, Matcher};

use super::address::with_variables;
use super::routes::conditions_of;
use super::syntax::{Line, Word};
use crate::backend::{MAX_TARGET_LENGTH, backend_memory, backend_of};
use crate::environment::EnvVariables;

/// The backends of a site or of a named route.
#[derive(Default)]
pub(super) struct Backends {
    /// The choice for the names that no matcher picks.
    general: Choice,
    /// The choices for the hosts that matchers pick, in lower case.
    by_host: HashMap<String, Choice>,
}

/// The backend that gets the largest share of some requests so far.
#[derive(Clone, Default)]
struct Choice {
    share: Share,
    backend: Option<Arc<str>>,
    /// Whether a handler takes all these requests, so that none reaches the general backend.
    has_handler: bool,
}

/// The share of a name's requests that a directive gets.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Share {
    #[default]
    Nothing,
    SomePaths,
    /// It depends on another condition, such as the client's address.
    Conditional,
    All,
}

/// The requests that a matcher accepts.
#[derive(Clone, Copy)]
struct Selection {
    /// The index of its [`HostGroup`], if it picks hosts.
    group: Option<usize>,
    share: Share,
}

/// The hosts of one named matcher.
struct HostGroup<'l> {
    hosts: Vec<&'l str>,
    /// It is `None` as long as the matcher takes no requests away from the general backend.
    choice: Option<Choice>,
}

struct BackendWalk<'l> {
    variables: &'l EnvVariables,
    general: Choice,
    groups: Vec<HostGroup<'l>>,
    /// The named matchers of each block around a directive, the outermost first.
    scopes: Vec<HashMap<&'l str, Selection>>,
}

impl Backends {
    /// Reads the lines of a site or of a named route.
    pub(super) fn of(lines: &[Line<'_>], variables: &EnvVariables) -> Self {
        let mut walk = BackendWalk {
            variables,
            general: Choice::default(),
            groups: Vec::new(),
            scopes: Vec::new(),
        };
        walk.read_block(lines, Selection::any_host(Share::All));
        let mut by_host = HashMap::<String, Choice>::new();
        for group in walk.groups {
            let Some(choice) = group.choice else {
                continue;
            };
            for host in group.hosts {
                let host = with_variables(host, variables).to_ascii_lowercase();
                if host.len() <= MAX_TARGET_LENGTH {
                    by_host.entry(host).or_default().offer(choice.clone());
                }
            }
        }
        Self {
            general: walk.general,
            by_host,
        }
    }

    /// Returns the backend of a host or of a wildcard.
    pub(super) fn for_host(&self, host: &str) -> Option<Arc<str>> {
        let host = host.to_ascii_lowercase();
        let picked = self.by_host.get(&host).or_else(|| {
            let (_, parent) = host.split_once('.')?;
            self.by_host.get(&format!("*.{parent}"))
        });
        picked
            .filter(|choice| choice.has_handler || choice.share >= self.general.share)
            .unwrap_or(&self.general)
            .backend
            .clone()
    }

    /// Estimates the memory on the heap.
    pub(super) fn memory(&self) -> usize {
        let of_texts: usize = self
            .by_host
            .iter()
            .map(|(host, choice)| host.len() + backend_memory(choice.backend.as_deref()))
            .sum();
        let of_entries = self.by_host.capacity() * size_of::<(String, Choice)>();
        of_texts + of_entries + backend_memory(self.general.backend.as_deref())
    }
}

impl Choice {
    fn offer(&mut self, other: Self) {
        self.has_handler |= other.has_handler;
        if other.share > self.share {
            self.share = other.share;
            self.backend = other.backend;
        }
    }
}

impl Selection {
    fn any_host(share: Share) -> Self {
        Self { group: None, share }
    }
}

impl<'l> BackendWalk<'l> {
    /// Reads the lines of a block that gets the requests of `outer`.
    fn read_block(&mut self, lines: &'l [Line<'_>], outer: Selection) {
        let is_definition = |line: &&Line<'_>| line.first_word().starts_with('@');
        let mut scope = HashMap::new();
        for line in lines.iter().filter(is_definition) {
            scope.insert(line.first_word(), self.read_matcher(line));
        }
        self.scopes.push(scope);
        for line in lines.iter().filter(|line| !is_definition(line)) {
            self.read_directive(line, outer);
        }
        self.scopes.pop();
    }

    fn read_matcher(&mut self, definition: &'l Line<'_>) -> Selection {
        let mut hosts = Vec::new();
        let mut share = Share::All;
        for words in conditions_of(definition) {
            let texts: Vec<&'l str> = words.into_iter().map(|word| &*word.text).collect();
            let of_condition = match &texts[..] {
                ["host", picked @ ..] => {
                    hosts.extend_from_slice(picked);
                    Share::All
                }
                ["path", path] => share_of_path(path),
                ["path" | "path_regexp", ..] => Share::SomePaths,
                // We cannot tell which names these leave to the directive.
                [] | ["not"] | ["not", "host", ..] => Share::Nothing,
                other if Matcher::is_host_expression(other) => Share::Nothing,
                _ => Share::Conditional,
            };
            share = share.min(of_condition);
        }
        if hosts.is_empty() {
            return Selection::any_host(share);
        }
        let group = Some(self.groups.len());
        self.groups.push(HostGroup {
            hosts,
            choice: None,
        });
        Selection { group, share }
    }

    fn read_directive(&mut self, line: &'l Line<'_>, outer: Selection) {
        let name = line.first_word();
        let kind = DirectiveKind::of(name);
        let (own, arguments) = self.split_matcher(line.words.get(1..).unwrap_or_default());
        let selection = Selection {
            group: own.group.or(outer.group),
            share: own.share.min(outer.share),
        };
        if kind == DirectiveKind::Passive || selection.share == Share::Nothing {
            return;
        }
        let block = line.block.as_deref().unwrap_or_default();
        if matches!(name, "reverse_proxy" | "php_fastcgi") {
            let choice = Choice {
                share: selection.share,
                backend: self.first_upstream(arguments, block),
                has_handler: false,
            };
            self.offer(selection.group, choice);
        } else if own.share == Share::All && outer.share != Share::SomePaths {
            let choice = Choice {
                has_handler: true,
                ..Choice::default()
            };
            self.offer(selection.group, choice);
        }
        // Another argument is a variable that stands for a matcher, or the name of an invoked route.
        if kind.has_directives() && arguments.is_empty() {
            self.read_block(block, selection);
        }
    }

    /// Returns the requests that a directive with these arguments accepts, and the arguments after its matcher.
    fn split_matcher<'w, 't>(&self, arguments: &'w [Word<'t>]) -> (Selection, &'w [Word<'t>]) {
        match arguments {
            [first, rest @ ..] if first.text.starts_with('@') => {
                let mut scopes = self.scopes.iter().rev();
                let named = scopes.find_map(|scope| scope.get(&*first.text).copied());
                let unknown = Selection::any_host(Share::Nothing);
                (named.unwrap_or(unknown), rest)
            }
            [first, rest @ ..] if first.text.starts_with(['/', '*']) => {
                (Selection::any_host(share_of_path(&first.text)), rest)
            }
            _ => (Selection::any_host(Share::All), arguments),
        }
    }

    fn first_upstream(&self, arguments: &[Word<'_>], block: &[Line<'_>]) -> Option<Arc<str>> {
        let text: &str = if let Some(first) = arguments.first() {
            &first.text
        } else {
            let to = block.iter().find(|line| line.first_word() == "to")?;
            &to.words.get(1)?.text
        };
        let upstream = with_variables(text, self.variables);
        match upstream.strip_prefix(':') {
            Some(port) => backend_of(&format!("localhost:{port}")),
            None => backend_of(&upstream),
        }
    }

    fn offer(&mut self, group: Option<usize>, choice: Choice) {
        let known = match group {
            Some(index) => self.groups[index].choice.get_or_insert_default(),
            None => &mut self.general,
        };
        known.offer(choice);
    }
}

fn share_of_path(path: &str) -> Share {
    if matches!(path, "*" | "/*") {
        return Share::All;
    }
    // A path such as `/.well-known/*` or `/outpost.goauthentik.io/*` leads to a service that all sites share.
    let first_part = path.split('/').nth(1).unwrap_or_default();
    if first_part.contains('.') {
        Share::Nothing
    } else {
        Share::SomePaths
    }
}

#[cfg(test)]
mod tests {
    use crate::fixture::ProxyFixture;

    #[tokio::test]
    async fn a_site_has_the_first_upstream_of_its_main_proxy() {
        for (body, expected) in [
            ("reverse_proxy one:80 two:80", "a=one:80"),
            ("reverse_proxy * https://admin:secret@app", "a=app"),
            ("reverse_proxy :8080", "a=localhost:8080"),
            ("reverse_proxy {\nto one two\n}", "a=one"),
            ("reverse_proxy /api/* api\nreverse_proxy app", "a=app"),
            ("handle /api/* {\nreverse_proxy api\n}", "a=api"),
            (
                "@ws path /ws\nreverse_proxy @ws ws\nreverse_proxy app",
                "a=app",
            ),
            ("reverse_proxy {$APP:app}:80", "a=app:80"),
            ("reverse_proxy /api/* api\nreverse_proxy {$APP}", ""),
            ("reverse_proxy /.well-known/* acme\nfile_server", ""),
            ("handle_errors {\nreverse_proxy errors\n}", ""),
            ("reverse_proxy unix//run/app.sock", ""),
        ] {
            let text = format!("a.example.org {{\n{body}\n}}\n");
            let fixture = ProxyFixture::new(&[("Caddyfile", &text)]);
            assert_eq!(fixture.backends().await, expected, "{body}");
        }
    }

    #[tokio::test]
    async fn a_picked_host_has_the_backend_under_its_matcher() {
        for (body, expected) in [
            (
                "handle @wiki {\nreverse_proxy wiki:3000\n}",
                "wiki=wiki:3000",
            ),
            ("reverse_proxy @wiki wiki:3000", "wiki=wiki:3000"),
            (
                "reverse_proxy other\nreverse_proxy @wiki wiki",
                "*=other wiki=wiki",
            ),
            (
                "handle @wiki {\nfile_server\n}\nreverse_proxy other",
                "*=other",
            ),
            (
                "encode @wiki gzip\nreverse_proxy other",
                "*=other wiki=other",
            ),
            ("reverse_proxy @undefined app", ""),
            ("@b header Host b.example.org\nreverse_proxy @b b", ""),
        ] {
            let text = format!("*.example.org {{\n@wiki host wiki.example.org\n{body}\n}}\n");
            let fixture = ProxyFixture::new(&[("Caddyfile", &text)]);
            assert_eq!(fixture.backends().await, expected, "{body}");
        }
    }
}
