//! Parses the `querylog` directive.

use std::path::PathBuf;
use std::time::Duration;

use portolan_clients::ClientPattern;
use portolan_config::{
    ArgumentListKind, Directive, DirectiveEffects, DirectivePlace, Env, ServerBlock,
    ValidatedConfig,
};
use portolan_corefile::diagnostic::{ConfigError, Diagnostics};
use portolan_corefile::form::{ArgumentSyntax, DirectiveSyntax, PropertySyntax};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::RawDirective;
use portolan_corefile::words::ArgumentCursor;
use portolan_proto::Name;

/// The syntax of `querylog`.
pub(crate) const FORM: DirectiveSyntax = DirectiveSyntax::new("querylog [ZONES...]")
    .arguments(&[ArgumentSyntax::words("zones")])
    .properties(&[
        PropertySyntax::word("history on|off"),
        PropertySyntax::word("max_size SIZE"),
        PropertySyntax::word("max_age DURATION"),
        PropertySyntax::words("except NAME..."),
        PropertySyntax::words("except_clients CLIENT..."),
        PropertySyntax::word("store DIRECTORY|off"),
    ]);

/// The `querylog` directive of one server block.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QueryLogDirective {
    /// The zones whose queries are recorded.
    pub zones: Vec<Name>,
    /// The names whose queries are not recorded, including their subdomains.
    pub except: Vec<Name>,
    /// The clients whose queries are not recorded.
    pub except_clients: Vec<ClientPattern>,
    history: Option<Located<bool>>,
    max_size: Option<Located<u64>>,
    max_age: Option<Located<Duration>>,
    store: Option<Located<HistoryStorage>>,
}

/// The settings of the history, which all server blocks share.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HistorySettings {
    /// Whether entries are kept, and not only the statistics.
    pub keeps_entries: bool,
    /// The limit of the history's memory and of its files, in bytes.
    pub max_size: u64,
    /// The time for which entries are kept.
    pub max_age: Duration,
    /// Where the history is stored.
    pub store: HistoryStorage,
}

/// The place in which the history is stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum HistoryStorage {
    /// In the state directory, if there is one.
    #[default]
    StateDirectory,
    /// In this directory.
    Directory(PathBuf),
    /// Only in memory.
    Off,
}

/// The lowest `max_size`, in bytes.
pub(crate) const MIN_SIZE: u64 = 256 << 10;
const DEFAULT_SIZE: u64 = 8 << 20;
const MAX_SIZE: u64 = 1 << 30;

const MIN_AGE: Duration = Duration::from_secs(60);
const DEFAULT_AGE: Duration = Duration::from_secs(168 * 3_600);

impl Directive for QueryLogDirective {
    const SYNTAX: &'static DirectiveSyntax = &FORM;
    const PLACE: DirectivePlace = DirectivePlace::QueryLogs;
    const LISTS: &'static [(&'static str, ArgumentListKind)] = &[
        ("", ArgumentListKind::Zones),
        ("except", ArgumentListKind::Zones),
        ("except_clients", ArgumentListKind::Words),
    ];

    fn parse(scope: &mut DirectiveParseContext<'_>, raw: &[&RawDirective]) -> Vec<Located<Self>> {
        let Some(directive) = scope.once(raw) else {
            return Vec::new();
        };
        let mut words = ArgumentCursor::arguments(scope.plugin, directive);
        let tokens = words.rest();
        let zones = scope.zones_or_own(&words, tokens);
        let mut querylog = Self {
            zones: scope.sink.ok_or_record(zones).unwrap_or_default(),
            ..Self::default()
        };
        scope.properties(directive, |words, scope| {
            let position = words.current().position.clone();
            match words.current().text.as_str() {
                "history" => querylog.history = Some(Located::new(read_history(words)?, &position)),
                "max_size" => querylog.max_size = Some(Located::new(read_size(words)?, &position)),
                "max_age" => querylog.max_age = Some(Located::new(read_age(words)?, &position)),
                "except" => querylog.except.extend(read_names(words)?),
                "except_clients" => {
                    let patterns = ClientPattern::read_all(words)?;
                    querylog.except_clients.extend(patterns);
                }
                "store" => {
                    let store = match words.expect()?.text.as_str() {
                        "off" => HistoryStorage::Off,
                        "" => return Err(words.error("store needs a directory, or 'off'")),
                        directory => HistoryStorage::Directory(scope.path(directory)),
                    };
                    querylog.store = Some(Located::new(store, &position));
                }
                _ => return Err(words.unknown_property()),
            }
            words.end()
        });
        vec![Located::new(querylog, &directive.name.position)]
    }

    fn note(&self) -> String {
        let action = match self.history.as_deref() {
            Some(false) => "counts queries, and keeps no history",
            Some(true) | None => "records queries for portolan queries",
        };
        if self.except.is_empty() && self.except_clients.is_empty() {
            action.to_owned()
        } else {
            format!("{action}, with exceptions")
        }
    }

    fn effects(&self) -> DirectiveEffects<'_> {
        let store = self.store.as_deref();
        DirectiveEffects {
            uses_clients: true,
            uses_state_directory: store.is_none_or(|it| *it == HistoryStorage::StateDirectory),
            ..DirectiveEffects::default()
        }
    }

    /// Copies `store` and `history` to the directives that omit them, because all blocks share one history.
    fn complete(config: &mut ValidatedConfig, _: Env<'_>, _: &mut Diagnostics) {
        let all = config
            .blocks
            .iter()
            .flat_map(|block| block.plugins.get::<Self>());
        let store = all.clone().find_map(|it| it.store.clone());
        let history = all.clone().find_map(|it| it.history.clone());
        for block in &mut config.blocks {
            let mut directives = block.plugins.get::<Self>().to_vec();
            for Located { value, .. } in &mut directives {
                value.store = value.store.take().or_else(|| store.clone());
                value.history = value.history.take().or_else(|| history.clone());
            }
            block.value.plugins.add(directives);
        }
    }

    fn validate(blocks: &[Located<ServerBlock>], sink: &mut Diagnostics) {
        let directives: Vec<_> = blocks
            .iter()
            .flat_map(|block| block.plugins.get::<Self>())
            .map(|directive| &directive.value)
            .collect();
        HistorySettings::combine(&directives, sink);
    }
}

impl HistorySettings {
    /// Combines the directives of all server blocks, and reports values that conflict. Returns
    /// `None` if there is no directive.
    pub fn combine(directives: &[&QueryLogDirective], sink: &mut Diagnostics) -> Option<Self> {
        let all = || directives.iter();
        let history = agreed("history", all().flat_map(|it| &it.history), sink);
        let max_size = agreed("max_size", all().flat_map(|it| &it.max_size), sink);
        let max_age = agreed("max_age", all().flat_map(|it| &it.max_age), sink);
        let store = agreed("store", all().flat_map(|it| &it.store), sink);
        (!directives.is_empty()).then(|| Self {
            keeps_entries: history.unwrap_or(true),
            max_size: max_size.unwrap_or(DEFAULT_SIZE),
            max_age: max_age.unwrap_or(DEFAULT_AGE),
            store: store.unwrap_or_default(),
        })
    }
}

/// Returns the first value of a property, and reports each later one that differs.
fn agreed<'a, T: Clone + PartialEq + 'a>(
    property: &str,
    mut values: impl Iterator<Item = &'a Located<T>>,
    sink: &mut Diagnostics,
) -> Option<T> {
    let first = values.next()?;
    for other in values.filter(|other| *other != first) {
        let message = format!(
            "{property} differs from the one at {}: all server blocks share one query log, so \
             set it in only one of them",
            first.position
        );
        sink.error(ConfigError::plugin(FORM.name(), &other.position, message));
    }
    Some(first.value.clone())
}

fn read_history(words: &mut ArgumentCursor<'_>) -> Result<bool, ConfigError> {
    match words.expect()?.text.as_str() {
        "on" => Ok(true),
        "off" => Ok(false),
        other => Err(words.error(format!("history must be 'on' or 'off': {other}"))),
    }
}

fn read_size(words: &mut ArgumentCursor<'_>) -> Result<u64, ConfigError> {
    let size = words.size()?;
    if !(MIN_SIZE..=MAX_SIZE).contains(&size) {
        let text = &words.current().text;
        return Err(words.error(format!("max_size must be from 256KiB to 1GiB: {text}")));
    }
    Ok(size)
}

fn read_age(words: &mut ArgumentCursor<'_>) -> Result<Duration, ConfigError> {
    let age = words.duration("max_age")?;
    if age < MIN_AGE {
        let text = &words.current().text;
        return Err(words.error(format!("max_age must be at least 1m: {text}")));
    }
    Ok(age)
}

fn read_names(words: &mut ArgumentCursor<'_>) -> Result<Vec<Name>, ConfigError> {
    let tokens = words.expect_rest()?;
    // A wildcard would be a literal label, and the names that it was meant for would be recorded.
    if let Some(token) = tokens.iter().find(|token| token.text.contains('*')) {
        let message = format!(
            "'{}': except has no wildcards; write the domain, which includes its subdomains",
            token.text
        );
        return Err(words.error_at(token, message));
    }
    words.zones(tokens)
}
