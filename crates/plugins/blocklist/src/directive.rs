//! `blocklist`: blocks forwarded names that are on lists or match rules.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use portolan_clients::ClientPattern;
use portolan_config::{
    ArgumentListKind, ConfigWarning, Directive, DirectiveEffects, DirectivePlace, ServerBlock,
};
use portolan_corefile::diagnostic::{ConfigError, Diagnostics};
use portolan_corefile::form::{
    ArgumentSyntax, DirectiveSyntax, DirectiveTomlShape, MISPLACED_PROPERTY_HINT, PropertySyntax,
};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::{RawDirective, Token};
use portolan_corefile::words::ArgumentCursor;
use portolan_filtering::filter::{BlockFilter, FilterDirective, FilterSettings};
use portolan_filtering::list::SharedList;
use portolan_household::rule::rule_name;
use portolan_household::{ListLocation, ListUrl};
use portolan_proto::Name;
use portolan_server::BlockResponseKind;
use url::{ParseError, Url};

use crate::validate;

/// The syntax of the `blocklist` directive.
pub(crate) const FORM: DirectiveSyntax = DirectiveSyntax::new("blocklist [SOURCE...]")
    .shaped(DirectiveTomlShape::Tables)
    .arguments(&[ArgumentSyntax::words("sources")])
    .properties(&[
        PropertySyntax::words("allowlist SOURCE..."),
        PropertySyntax::words("allow NAME..."),
        PropertySyntax::words("deny NAME..."),
        PropertySyntax::words("clients CLIENT..."),
        PropertySyntax::words("except_clients CLIENT..."),
        PropertySyntax::flag("match_subdomains"),
        PropertySyntax::word("block_response nxdomain|null|refused"),
        PropertySyntax::zones("rebind_protection [NAME...]"),
        PropertySyntax::word("refresh DURATION"),
        PropertySyntax::word("services SOURCE"),
        PropertySyntax::word("store DIRECTORY"),
        PropertySyntax::word("bootstrap_dns ADDRESS"),
        PropertySyntax::flag("domain_metrics"),
    ]);

/// The settings of one `blocklist` directive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlocklistSettings {
    /// The settings that decide about queries.
    pub filter: FilterSettings,
    /// The catalog of services, or `None` for AdGuard's.
    pub services: Option<ListLocation>,
    /// The interval between downloads.
    pub refresh: Duration,
    /// The directory for the copies of downloaded lists, or `None` for the default.
    pub store: Option<PathBuf>,
    /// The server that resolves the host names of URLs instead of `forward`.
    pub bootstrap_dns: Option<SocketAddr>,
}

/// The maximum number of `blocklist` directives in a server block.
pub(crate) const MAX_DIRECTIVES: usize = u64::BITS as usize;

/// The maximum number of lists in a directive.
const MAX_LISTS: usize = 100;

/// The longest interval between two downloads of a list.
pub(crate) const MAX_REFRESH: Duration = Duration::from_hours(720);

impl Directive for BlocklistSettings {
    const SYNTAX: &'static DirectiveSyntax = &FORM;
    const PLACE: DirectivePlace = DirectivePlace::BeforeCache;
    const LISTS: &'static [(&'static str, ArgumentListKind)] = &[
        ("allow", ArgumentListKind::Words),
        ("clients", ArgumentListKind::Addresses),
        ("deny", ArgumentListKind::Words),
        ("except_clients", ArgumentListKind::Addresses),
        ("rebind_protection", ArgumentListKind::Words),
    ];

    fn parse(scope: &mut DirectiveParseContext<'_>, raw: &[&RawDirective]) -> Vec<Located<Self>> {
        if let Some(excess) = raw.get(MAX_DIRECTIVES) {
            let message = format!(
                "a server block may have at most {MAX_DIRECTIVES} of these directives: merge those \
             that are for the same clients"
            );
            scope.error_at(&excess.name, message);
        }
        raw.iter()
            .map(|directive| {
                Located::new(read_directive(scope, directive), &directive.name.position)
            })
            .collect()
    }

    fn note(&self) -> String {
        let count = |count: usize, what: &str| match count {
            0 => None,
            1 => Some(format!("1 {what}")),
            _ => Some(format!("{count} {what}s")),
        };
        let rebinding = self.filter.rebind_protection.as_ref();
        let parts = [
            count(self.filter.blocklists.len(), "block list"),
            count(self.filter.allowlists.len(), "allow list"),
            count(self.filter.deny.len(), "denied name"),
            count(self.filter.allow.len(), "allowed name"),
            rebinding.map(|_| "rebinding protection".to_owned()),
        ];
        let summary = parts.into_iter().flatten().collect::<Vec<_>>().join(", ");
        let mut note = if summary.is_empty() {
            "filters forwarded names with run-time rules only".to_owned()
        } else {
            format!("filters forwarded names with {summary}")
        };
        for (words, clients) in [
            ("only for", &self.filter.clients),
            ("not for", &self.filter.except_clients),
        ] {
            if !clients.is_empty() {
                let clients: Vec<_> = clients.iter().map(ToString::to_string).collect();
                note.push_str(&format!("; {words} {}", clients.join(" ")));
            }
        }
        note
    }

    fn effects(&self) -> DirectiveEffects<'_> {
        let list = |list: &Located<ListLocation>| match &list.value {
            // The same file may be in different directories on different hosts.
            ListLocation::File(_) => list.name(),
            url @ ListLocation::Url(_) => url.to_string(),
        };
        let blocklists = self.filter.blocklists.iter().map(list);
        let allowlists = self
            .filter
            .allowlists
            .iter()
            .map(|location| format!("'allowlist {}'", list(location)));
        let lines = [("allow", &self.filter.allow), ("deny", &self.filter.deny)]
            .into_iter()
            .flat_map(|(property, names)| {
                names
                    .iter()
                    .map(move |name| format!("'{property} {}'", name.value))
            });
        DirectiveEffects {
            lists: blocklists.chain(allowlists).chain(lines).collect(),
            uses_clients: true,
            uses_shared_settings: true,
            uses_state_directory: true,
            ..DirectiveEffects::default()
        }
    }

    fn validate(blocks: &[Located<ServerBlock>], sink: &mut Diagnostics) {
        for block in blocks {
            validate::check_forward(block, sink);
            validate::check_shared_lists(block, sink);
        }
        validate::check_client_names(blocks, sink);
    }

    fn check(directive: &Located<Self>) -> Vec<ConfigWarning> {
        validate::unreadable_lists(directive).collect()
    }
}

impl BlocklistSettings {
    /// Iterates over the block lists and then the allow lists.
    pub fn lists(&self) -> impl Iterator<Item = &Located<ListLocation>> {
        self.filter.blocklists.iter().chain(&self.filter.allowlists)
    }
}

impl Default for BlocklistSettings {
    fn default() -> Self {
        Self {
            filter: FilterSettings::default(),
            refresh: Duration::from_hours(24),
            services: None,
            store: None,
            bootstrap_dns: None,
        }
    }
}

/// Creates the filter for the directives of a server block. `list` returns the list at a location.
pub(crate) fn block_filter(
    directives: &[Located<BlocklistSettings>],
    mut list: impl FnMut(&Located<ListLocation>, &BlocklistSettings) -> Arc<SharedList>,
) -> BlockFilter {
    let filters = directives
        .iter()
        .map(|directive| {
            FilterDirective::new(&directive.filter, &directive.position, |location| {
                list(location, directive)
            })
        })
        .collect();
    BlockFilter::new(filters)
}

fn read_directive(
    scope: &mut DirectiveParseContext<'_>,
    directive: &RawDirective,
) -> BlocklistSettings {
    let mut settings = BlocklistSettings::default();
    let words = ArgumentCursor::arguments(scope.plugin, directive);
    let lists = read_lists(&words, &directive.arguments, scope);
    settings.filter.blocklists = scope.sink.ok_or_record(lists).unwrap_or_default();
    scope.properties(directive, |words, scope| {
        read_property(words, scope, &mut settings)
    });
    if let Some(excess) = settings.lists().nth(MAX_LISTS) {
        let message = format!("a directive may have at most {MAX_LISTS} lists: remove some");
        scope.error_in(&excess.position, message);
    }
    settings
}

fn read_property(
    words: &mut ArgumentCursor<'_>,
    scope: &mut DirectiveParseContext<'_>,
    settings: &mut BlocklistSettings,
) -> Result<(), ConfigError> {
    match words.current().text.as_str() {
        "allowlist" => {
            let tokens = words.expect_rest()?;
            settings
                .filter
                .allowlists
                .extend(read_lists(words, tokens, scope)?);
        }
        "allow" | "deny" => {
            let names = match words.current().text.as_str() {
                "allow" => &mut settings.filter.allow,
                _ => &mut settings.filter.deny,
            };
            for token in words.expect_rest()? {
                names.push(Located::new(read_name(words, token)?, &token.position));
            }
        }
        "clients" => settings.filter.clients.extend(read_clients(words)?),
        "except_clients" => settings.filter.except_clients.extend(read_clients(words)?),
        "match_subdomains" => settings.filter.match_subdomains = true,
        "block_response" => {
            settings.filter.response = match words.expect()?.text.as_str() {
                "nxdomain" => BlockResponseKind::NxDomain,
                "null" => BlockResponseKind::Null,
                "refused" => BlockResponseKind::Refused,
                other => {
                    return Err(words.error(format!("'{other}': write nxdomain, null or refused")));
                }
            };
        }
        "rebind_protection" => {
            let exempt = settings.filter.rebind_protection.get_or_insert_default();
            for token in words.rest() {
                exempt.push(read_name(words, token)?);
            }
        }
        "refresh" => {
            settings.refresh = words.duration("refresh")?;
            if !(Duration::from_secs(1)..=MAX_REFRESH).contains(&settings.refresh) {
                return Err(words.error("write an interval from 1s to 720h, such as 24h"));
            }
        }
        "services" => {
            let token = words.expect()?;
            let mut locations = read_lists(words, std::slice::from_ref(token), scope)?;
            settings.services = locations.pop().map(|location| location.value);
        }
        "store" => settings.store = Some(scope.path(&words.expect()?.text)),
        "bootstrap_dns" => settings.bootstrap_dns = Some(read_server(words)?),
        "domain_metrics" => scope.warn_at(
            words.current(),
            "'domain_metrics' is ignored: remove it, and use 'querylog' to see the blocked names",
        ),
        "whitelist" => {
            return Err(words.error(
                "unknown property 'whitelist': write 'allowlist' for a file or URL, or 'allow' for \
                 names",
            ));
        }
        word @ ("file" | "url") => {
            return Err(words.error(format!(
                "unknown property '{word}': write a list before the braces, as in 'blocklist ads.txt'"
            )));
        }
        _ => return Err(words.unknown_property()),
    }
    Ok(())
}

fn read_lists(
    words: &ArgumentCursor<'_>,
    tokens: &[Token],
    scope: &DirectiveParseContext<'_>,
) -> Result<Vec<Located<ListLocation>>, ConfigError> {
    let read = |token: &Token| {
        refuse_property(words, token)?;
        let parsed = match (token.text.as_str(), Url::parse(&token.text)) {
            ("", _) => Err("the source is empty: write a path or a URL".to_owned()),
            // Pi-hole writes a local list as a URL, without encoding its path.
            (text, _) if let Some(path) = text.strip_prefix("file:///") => {
                Ok(ListLocation::File(Path::new("/").join(path)))
            }
            (path, Err(ParseError::RelativeUrlWithoutBase)) => {
                Ok(ListLocation::File(scope.path(path)))
            }
            // The name of a file may contain a colon.
            (path, Ok(url)) if !url.has_authority() => Ok(ListLocation::File(scope.path(path))),
            (url, _) => ListUrl::parse(url)
                .map(ListLocation::Url)
                .map_err(|error| error.to_string()),
        };
        let location = parsed.map_err(|remedy| words.error_at(token, remedy))?;
        Ok(Located::new(location, &token.position))
    };
    tokens.iter().map(read).collect()
}

fn read_clients(words: &mut ArgumentCursor<'_>) -> Result<Vec<ClientPattern>, ConfigError> {
    let read = |words: &ArgumentCursor<'_>, token: &Token| {
        refuse_property(words, token)?;
        token
            .text
            .parse::<ClientPattern>()
            .map_err(|error| words.error_at(token, error.to_string()))
    };
    let tokens = words.expect_rest()?;
    tokens.iter().map(|token| read(words, token)).collect()
}

fn read_name(words: &ArgumentCursor<'_>, token: &Token) -> Result<Name, ConfigError> {
    refuse_property(words, token)?;
    rule_name(&token.text).map_err(|message| words.error_at(token, message))
}

/// Refuses a property among arguments, where it would silently become a name or a path.
fn refuse_property(words: &ArgumentCursor<'_>, token: &Token) -> Result<(), ConfigError> {
    if token.literal || !FORM.has_property(&token.text) {
        return Ok(());
    }
    let message = format!(
        "'{}' is a property: {MISPLACED_PROPERTY_HINT}, or quote it if it is a value",
        token.text
    );
    Err(words.error_at(token, message))
}

fn read_server(words: &mut ArgumentCursor<'_>) -> Result<SocketAddr, ConfigError> {
    let text = &words.expect()?.text;
    text.parse()
        .or_else(|_| text.parse().map(|address| SocketAddr::new(address, 53)))
        .map_err(|_| words.error(format!("'{text}': write an address such as 192.0.2.53:53")))
}

#[cfg(test)]
pub(crate) mod tests;
