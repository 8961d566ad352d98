//! Parses the `dynupdate` directive.

use std::path::PathBuf;

use portolan_config::{ConfigWarning, Directive, DirectiveEffects, DirectivePlace, ServerBlock};
use portolan_corefile::diagnostic::{ConfigError, Diagnostics};
use portolan_corefile::form::{
    ArgumentSyntax, DirectiveSyntax, DirectiveTomlShape, PropertySyntax,
};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::{RawDirective, Token};
use portolan_corefile::words::ArgumentCursor;
use portolan_corefile::zone::list;
use portolan_etcd_client::ConnectionSettings;
use portolan_proto::{Name, Rtype};
use portolan_zone::{MAX_OCTETS, MAX_RECORDS, rtype_of};

use crate::limits::ZoneLimits;
pub use crate::rights::AllowRule;
use crate::rights::{AllowedNames, relative};
use crate::update::types::{is_dnssec, is_meta};
use crate::validate;

/// The syntax of `dynupdate`.
pub(crate) const FORM: DirectiveSyntax = DirectiveSyntax::new("dynupdate [ZONE]")
    .shaped(DirectiveTomlShape::Tables)
    .arguments(&[ArgumentSyntax::word("zone")])
    .properties(&[
        PropertySyntax::tables(
            "allow KEY NAME TYPE...",
            &[
                ArgumentSyntax::word("key"),
                ArgumentSyntax::word("name"),
                ArgumentSyntax::words("types"),
            ],
        ),
        PropertySyntax::word("file DBFILE"),
        PropertySyntax::word("database PATH"),
        PropertySyntax::words("store etcd [PATH]").single(),
        ConnectionSettings::ENDPOINT,
        ConnectionSettings::CREDENTIALS,
        ConnectionSettings::TLS,
        PropertySyntax::word("max_records COUNT"),
        PropertySyntax::word("max_bytes BYTES"),
        PropertySyntax::word("max_update_records COUNT"),
    ]);

/// The settings of one `dynupdate` directive.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DynupdateSettings {
    /// The zones. There are several if the directive names an address range, or if it takes the
    /// zones of its server block.
    pub zones: Vec<Name>,
    /// The permissions of TSIG keys.
    pub rules: Vec<AllowRule>,
    /// The zone file that fills a store which does not contain the zone yet.
    pub seed: Option<Located<PathBuf>>,
    /// The place in which the records are stored.
    pub store: StoreSettings,
    /// The limits of each zone.
    pub limits: ZoneLimits,
}

/// The place in which a directive stores its records.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum StoreSettings {
    /// A database in the state directory, if there is one.
    #[default]
    StateDirectory,
    /// The database in this file.
    Database(PathBuf),
    /// An etcd cluster.
    Etcd(EtcdStoreSettings),
}

/// The settings of `store etcd`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EtcdStoreSettings {
    /// The prefix of all keys. It starts with a slash and does not end with one.
    pub path: String,
    /// The endpoints, credentials and certificates.
    pub connection: ConnectionSettings,
}

const DEFAULT_ETCD_PATH: &str = "/portolan";

/// The maximum number of records in one section of a message.
const MAX_UPDATE_RECORDS: usize = 65_535;

impl Directive for DynupdateSettings {
    const SYNTAX: &'static DirectiveSyntax = &FORM;
    const PLACE: DirectivePlace = DirectivePlace::AfterLocalNames;

    fn parse(scope: &mut DirectiveParseContext<'_>, raw: &[&RawDirective]) -> Vec<Located<Self>> {
        let mut directives: Vec<Located<Self>> = Vec::new();
        for directive in raw {
            let zones = read_zones(scope, directive);
            let Some(zones) = scope.sink.ok_or_record(zones) else {
                continue;
            };
            let repeated = directives.iter().find_map(|earlier| {
                let zone = zones.iter().find(|zone| earlier.zones.contains(zone))?;
                Some((zone, &earlier.position))
            });
            if let Some((zone, position)) = repeated {
                let message =
                    format!("{zone} is already dynamic at {position}: merge the directives");
                scope.error_at(&directive.name, message);
            }
            let settings = read_properties(scope, directive, zones);
            directives.push(Located::new(settings, &directive.name.position));
        }
        directives
    }

    fn effects(&self) -> DirectiveEffects<'_> {
        DirectiveEffects {
            zones: &self.zones,
            provides_zones: true,
            tsig_keys: self.rules.iter().map(|rule| ("allow", &rule.key)).collect(),
            uses_state_directory: self.store == StoreSettings::StateDirectory,
            ..DirectiveEffects::default()
        }
    }

    fn validate(blocks: &[Located<ServerBlock>], sink: &mut Diagnostics) {
        for block in blocks {
            validate::validate(block, sink);
        }
        validate::check_together(blocks, sink);
    }

    fn check(directive: &Located<Self>) -> Vec<ConfigWarning> {
        crate::check::warnings(directive)
    }
}

fn read_zones(
    scope: &mut DirectiveParseContext<'_>,
    directive: &RawDirective,
) -> Result<Vec<Name>, ConfigError> {
    let mut words = ArgumentCursor::arguments(scope.plugin, directive);
    let tokens = words.rest();
    if tokens.len() > 1 {
        return Err(words.error("dynupdate takes one zone: repeat the directive for each zone"));
    }
    let mut zones = scope.zones_or_own(&words, tokens)?;
    if tokens.is_empty() && zones.iter().any(Name::is_root) {
        return Err(words.error(
            "this block serves all names, so name the zone, as in 'dynupdate lan.example.org'",
        ));
    }
    // A block lists a zone once for each of its ports.
    zones.sort();
    zones.dedup();
    Ok(zones)
}

fn read_properties(
    scope: &mut DirectiveParseContext<'_>,
    directive: &RawDirective,
    zones: Vec<Name>,
) -> DynupdateSettings {
    let mut settings = DynupdateSettings {
        zones,
        ..DynupdateSettings::default()
    };
    let mut connection = ConnectionSettings::default();
    let mut connection_property = None;
    scope.properties(directive, |words, scope| {
        let property = words.current().clone();
        let limits = &mut settings.limits;
        match property.text.as_str() {
            "allow" => settings.rules.push(read_rule(words, &settings.zones)?),
            "file" if settings.seed.is_some() => return Err(words.error("file is given twice")),
            "file" if settings.zones.len() > 1 => {
                let message = "a seed file holds one zone: name it, as in 'dynupdate ZONE'";
                return Err(words.error(message));
            }
            "file" => {
                let path = read_path(words, scope)?;
                settings.seed = Some(Located::new(path, &words.current().position));
            }
            "database" | "store" if settings.store != StoreSettings::StateDirectory => {
                return Err(words.error("a zone has one store: keep either 'database' or 'store'"));
            }
            "database" => settings.store = StoreSettings::Database(read_path(words, scope)?),
            "store" => settings.store = read_store(words)?,
            "max_records" => limits.max_records = read_count(words, MAX_RECORDS)?,
            "max_bytes" => limits.max_bytes = read_size(words)?,
            "max_update_records" => {
                limits.max_update_records = read_count(words, MAX_UPDATE_RECORDS)?;
            }
            _ => {
                connection.read_property(words, scope)?;
                connection_property.get_or_insert(property);
            }
        }
        words.end()
    });
    if let StoreSettings::Etcd(etcd) = &mut settings.store {
        if let Some(warning) = connection.warning() {
            scope.sink.warn(&directive.name.position, warning);
        }
        etcd.connection = connection;
    } else if let Some(property) = connection_property {
        let message = format!("'{}' applies to etcd: add 'store etcd'", property.text);
        scope.error_at(&property, message);
    }
    settings
}

fn read_rule(words: &mut ArgumentCursor<'_>, zones: &[Name]) -> Result<AllowRule, ConfigError> {
    let key = words.expect()?;
    let names = words.expect()?;
    let tokens = words.expect_rest()?;
    let types: Vec<Rtype> = tokens
        .iter()
        .filter(|token| token.text != "*")
        .map(|token| read_type(words, token))
        .collect::<Result<_, _>>()?;
    Ok(AllowRule {
        key: Located::new(read_name(words, key, &key.text)?, &key.position),
        names: read_names(words, names, zones)?,
        types: (types.len() == tokens.len()).then_some(types),
    })
}

fn read_names(
    words: &ArgumentCursor<'_>,
    token: &Token,
    zones: &[Name],
) -> Result<AllowedNames, ConfigError> {
    let text = token.text.as_str();
    let parent = match text {
        "*" => return Ok(AllowedNames::All),
        "@" => return Ok(AllowedNames::Apex),
        _ => text.strip_prefix("*."),
    };
    if parent.unwrap_or(text).contains('*') {
        let message = format!("'{text}': an asterisk must be the whole first label");
        return Err(words.error_at(token, message));
    }
    let name = read_name(words, token, parent.unwrap_or(text))?;
    if let Some(first) = zones.first()
        && !zones.iter().any(|zone| name.is_within(zone))
    {
        let message = format!(
            "'{text}' is not within {}: write the full name, such as 'printer.{}', or '@' for the \
             zone itself, or '*' for all its names",
            list(zones),
            relative(first)
        );
        return Err(words.error_at(token, message));
    }
    Ok(match parent {
        Some(_) => AllowedNames::Below(name),
        None => AllowedNames::Exact(name),
    })
}

fn read_name(words: &ArgumentCursor<'_>, token: &Token, text: &str) -> Result<Name, ConfigError> {
    text.parse()
        .map_err(|error| words.error_at(token, format!("invalid name '{}': {error}", token.text)))
}

fn read_type(words: &ArgumentCursor<'_>, token: &Token) -> Result<Rtype, ConfigError> {
    let text = &token.text;
    let message = match rtype_of(text) {
        Some(rtype) if is_dnssec(rtype) => {
            format!("{text} records cannot be updated: the 'dnssec' directive signs the zone")
        }
        Some(rtype) if rtype == Rtype::ANY || !is_meta(rtype) => return Ok(rtype),
        _ => format!("'{text}' is not a record type: write one such as A or TXT, or ANY, or '*'"),
    };
    Err(words.error_at(token, message))
}

fn read_path(
    words: &mut ArgumentCursor<'_>,
    scope: &DirectiveParseContext<'_>,
) -> Result<PathBuf, ConfigError> {
    match words.expect()?.text.as_str() {
        "" => Err(words.error("the path is empty: name a file")),
        path => Ok(scope.path(path)),
    }
}

fn read_store(words: &mut ArgumentCursor<'_>) -> Result<StoreSettings, ConfigError> {
    if words.expect()?.text != "etcd" {
        let message = "the only store is 'etcd'; for a file, write 'database PATH'";
        return Err(words.error(message));
    }
    let path = words.take().map_or(DEFAULT_ETCD_PATH, |it| &it.text);
    let path = path.trim_end_matches('/');
    if !path.starts_with('/') {
        return Err(words.error(
            "the path in etcd starts with a slash and a name, as in '/portolan'; the servers go \
             into 'endpoint'",
        ));
    }
    Ok(StoreSettings::Etcd(EtcdStoreSettings {
        path: path.to_owned(),
        connection: ConnectionSettings::default(),
    }))
}

fn read_count(words: &mut ArgumentCursor<'_>, max: usize) -> Result<usize, ConfigError> {
    let what = &words.current().text;
    let count: usize = words.count(what)?;
    if !(1..=max).contains(&count) {
        return Err(words.error(format!("{what} must be from 1 to {max}: {count}")));
    }
    Ok(count)
}

fn read_size(words: &mut ArgumentCursor<'_>) -> Result<usize, ConfigError> {
    usize::try_from(words.size()?)
        .ok()
        .filter(|it| (1..=MAX_OCTETS).contains(it))
        .ok_or_else(|| {
            let text = &words.current().text;
            words.error(format!("max_bytes must be from 1 to 256MiB: {text}"))
        })
}
