//! `publish`: names for other DNS servers.

mod environment;
mod provider;
mod publisher;
mod secret;
mod values;

use std::time::Duration;

use portolan_proto::Rtype;

use crate::diagnostic::ConfigError;
use crate::directive::docker_cluster::read_ttl;
use crate::form::Form;
use crate::form::Part;
use crate::form::Property;
use crate::form::Shape;
use crate::pattern;
use crate::position::Located;
use crate::scope::Scope;
use crate::token::Directive;
use crate::token::Token;
use crate::words::Words;

pub(crate) use environment::of_environment;
pub use publisher::Publish;
pub use publisher::PublishAdopt;
pub use publisher::PublishDomain;
pub use publisher::PublishLimit;
pub use publisher::PublishNetwork;
pub use publisher::PublishOwnership;
pub use publisher::PublishPolicy;
pub use publisher::PublishProvider;
pub use publisher::PublishServer;
pub use publisher::PublishTarget;
pub use publisher::PublishUrl;
pub use secret::AdoptKey;
pub use secret::PublishKey;
pub use secret::PublishToken;

/// How it is written.
pub(crate) const FORM: Form = Form::new("publish rfc2136|cloudflare|gandi|webhook [ADDRESS...]")
    .shaped(Shape::Tables)
    .arguments(&[Part::word("provider"), Part::words("servers")])
    .properties(&[
        Property::word("owner OWNER"),
        Property::words("zone ZONE..."),
        Property::words("key NAME [ALGORITHM]"),
        Property::word("key_file FILE"),
        Property::word("name NAME"),
        Property::word("policy sync|upsert-only|create-only"),
        Property::word("names labelled|all"),
        Property::words("domain DOMAIN..."),
        Property::words("exclude DOMAIN..."),
        Property::word("match PATTERN"),
        Property::word("exclude_match PATTERN"),
        Property::words("types A|AAAA|CNAME|PTR..."),
        Property::words("exclude_types TYPE..."),
        Property::words("networks NETWORK|public|any..."),
        Property::words("exclude_networks NETWORK|public..."),
        Property::words("target ADDRESS...|NAME"),
        Property::word("ttl SECONDS"),
        Property::word("min_ttl SECONDS"),
        Property::word("linger DURATION"),
        Property::word("max_delete PERCENT%|NUMBER"),
        Property::word("interval DURATION"),
        Property::word("debounce DURATION"),
        Property::words("backoff BASE MAX"),
        Property::word("timeout DURATION"),
        Property::flag("dry_run"),
        Property::flag("no_axfr"),
        Property::choice(
            "adopt external-dns|external-dns-docker OWNER [PREFIX [SUFFIX [WILDCARD]]]",
        ),
        Property::word("adopt_key_file FILE"),
        Property::word("ownership txt|comment|none"),
        Property::word("txt_prefix PREFIX"),
        Property::word("txt_suffix SUFFIX"),
        Property::word("txt_wildcard LABEL"),
        Property::zones("tls [CA-FILE]"),
        Property::word("token_file FILE"),
        Property::words("zone_id ZONE ID [ZONE ID]..."),
        Property::zones("proxied [DOMAIN...]"),
        Property::word("comment TEXT"),
        Property::word("sharing_id ID"),
    ]);

/// A property of [`Publish`] that needs others to be understood.
#[derive(Default)]
struct Pending {
    /// `key`
    key: Option<(Token, secret::Named)>,
    /// `key_file`
    key_file: Option<Token>,
    /// `token_file`
    token_file: Option<Token>,
    /// Whether `owner` was there, if it was a good one or not.
    has_owner: bool,
    /// The same of `zone`.
    has_zone: bool,
    /// `exclude_types`
    excluded_types: Vec<Rtype>,
}

// === impl Publish ===

impl Publish {
    /// A publisher with the defaults, and nothing that has none.
    fn new() -> Self {
        Self {
            name: PublishProvider::Rfc2136.name().to_owned(),
            provider: PublishProvider::Rfc2136,
            url: None,
            token: None,
            zone_ids: Vec::new(),
            proxied: Vec::new(),
            comment: String::new(),
            sharing_id: None,
            ownership: PublishOwnership::Txt,
            txt_label: "_portolan-%{record_type}".to_owned(),
            txt_suffix: None,
            txt_wildcard: "_any".to_owned(),
            tls: false,
            authorities: None,
            servers: Vec::new(),
            owner: String::new(),
            zones: Vec::new(),
            key: None,
            policy: PublishPolicy::default(),
            all_names: false,
            domains: Vec::new(),
            excluded: Vec::new(),
            pattern: None,
            excluded_pattern: None,
            types: values::TYPES.to_vec(),
            networks: Vec::new(),
            excluded_networks: Vec::new(),
            target: None,
            ttl: 300,
            min_ttl: 0,
            linger: Duration::from_mins(5),
            max_delete: PublishLimit::Share(50),
            interval: Duration::from_secs(60),
            debounce: Duration::from_secs(1),
            backoff: (Duration::from_secs(5), Duration::from_mins(5)),
            timeout: Duration::from_secs(10),
            dry_run: false,
            no_axfr: false,
            adopt: Vec::new(),
            adopt_key: None,
            health_port: None,
        }
    }
}

/// Reads the occurrences of `publish`.
pub(crate) fn setup(scope: &mut Scope<'_>, written: &[&Directive]) -> Vec<Located<Publish>> {
    let mut publishers = Vec::with_capacity(written.len());
    for directive in written {
        let mut publish = Publish::new();
        let mut arguments = Words::arguments(scope.plugin, directive);
        let Some(provider) = scope
            .sink
            .keep(read(&mut arguments, PublishProvider::parse))
        else {
            continue;
        };
        provider.choose(&mut publish);
        let mut pending = Pending::default();
        scope.properties(directive, |words, scope| {
            read_property(words, scope, &mut publish, &mut pending)
        });
        let addresses = provider::read_addresses(&mut arguments, &mut publish);
        scope.sink.keep(addresses);
        if !pending.has_owner {
            let message = "no owner: write 'owner NAME' into the braces, with a name that no other \
                 publisher uses in these zones";
            scope.error_at(&directive.name, message);
        }
        if !pending.has_zone && provider == PublishProvider::Rfc2136 {
            let message = "no zone: write 'zone ZONE' into the braces";
            scope.error_at(&directive.name, message);
        }
        if publish.txt_suffix.is_some() && publish.txt_label != Publish::new().txt_label {
            scope.error_at(
                &directive.name,
                "write 'txt_prefix' or 'txt_suffix', not both",
            );
        }
        publish
            .types
            .retain(|it| !pending.excluded_types.contains(it));
        if publish.types.is_empty() {
            let message = "'exclude_types' leaves no type to publish: remove a type from it, or \
                           add one to 'types'";
            scope.error_at(&directive.name, message);
        }
        publish.zones.sort();
        publish.zones.dedup();
        if let Some(variable) = provider.variable() {
            let token = secret::token(
                scope,
                directive,
                &publish.name,
                variable,
                pending.token_file,
            );
            publish.token = scope.sink.keep(token);
            if publish.networks.is_empty() {
                publish.networks.push(PublishNetwork::Public);
            }
        } else if provider == PublishProvider::Rfc2136 {
            let key = secret::key(
                scope,
                directive,
                &publish.name,
                pending.key,
                pending.key_file,
            );
            publish.key = scope.sink.keep(key).flatten();
        }
        publishers.push(Located::new(publish, &directive.name.position));
    }
    publishers
}

/// Reads one property.
fn read_property(
    words: &mut Words<'_>,
    scope: &Scope<'_>,
    publish: &mut Publish,
    pending: &mut Pending,
) -> Result<(), ConfigError> {
    let property = words.current();
    publish
        .provider
        .check(&property.text)
        .map_err(|error| words.error(error))?;
    match property.text.as_str() {
        "owner" => {
            pending.has_owner = true;
            publish.owner = read(words, values::owner)?;
        }
        "zone" => {
            pending.has_zone = true;
            let tokens = words.some()?;
            publish.zones.extend(words.zones(tokens)?);
        }
        "key" => {
            let named = secret::named(words)?;
            pending.key = Some((property.clone(), named));
        }
        "key_file" => pending.key_file = Some(words.expect()?.clone()),
        "name" => publish.name = read(words, values::name)?,
        "policy" => publish.policy = read(words, values::policy)?,
        "names" => publish.all_names = read(words, values::names)?,
        "domain" => publish.domains.extend(read_all(words, values::domain)?),
        "exclude" => publish.excluded.extend(read_all(words, values::domain)?),
        "match" => publish.pattern = Some(read_pattern(words)?),
        "exclude_match" => publish.excluded_pattern = Some(read_pattern(words)?),
        "types" => publish.types = read_all(words, values::rtype)?,
        "exclude_types" => pending.excluded_types.extend(read_all(words, any_type)?),
        "networks" => publish.networks.extend(read_all(words, values::network)?),
        "exclude_networks" => {
            let networks = read_all(words, values::network)?;
            publish.excluded_networks.extend(networks);
        }
        "target" => {
            let texts: Vec<&str> = words.some()?.iter().map(|it| it.text.as_str()).collect();
            let target = values::target(&texts).map_err(|error| words.error(error))?;
            publish.target = Some(target);
        }
        "ttl" => publish.ttl = read_ttl(words)?,
        "min_ttl" => publish.min_ttl = read_ttl(words)?,
        "linger" => publish.linger = words.duration("linger")?,
        "max_delete" => publish.max_delete = read(words, values::limit)?,
        "interval" => publish.interval = read_within(words, "interval", values::INTERVAL)?,
        "debounce" => publish.debounce = read_within(words, "debounce", values::DEBOUNCE)?,
        "timeout" => publish.timeout = read_within(words, "timeout", values::TIMEOUT)?,
        "backoff" => {
            let base = read_within(words, "backoff", values::BACKOFF)?;
            let max = read_within(words, "backoff", values::BACKOFF)?;
            if max < base {
                return Err(words.error(
                    "the maximum delay is shorter than the base delay: write 'backoff BASE MAX'",
                ));
            }
            publish.backoff = (base, max);
        }
        "dry_run" => publish.dry_run = true,
        "no_axfr" => publish.no_axfr = true,
        "adopt" => {
            let texts: Vec<&str> = words.some()?.iter().map(|it| it.text.as_str()).collect();
            let adopt = values::adopt(&texts).map_err(|error| words.error(error))?;
            publish.adopt.push(adopt);
        }
        "adopt_key_file" => {
            let file = words.expect()?;
            let key = AdoptKey::read(&scope.path(&file.text));
            publish.adopt_key = Some(key.map_err(|error| words.error_at(file, error))?);
        }
        "token_file" => pending.token_file = Some(words.expect()?.clone()),
        _ => provider::read_property(words, scope, publish)?,
    }
    words.end()
}

/// Reads one word.
fn read<T>(
    words: &mut Words<'_>,
    parse: impl Fn(&str) -> Result<T, String>,
) -> Result<T, ConfigError> {
    let token = words.expect()?;
    parse(&token.text).map_err(|error| words.error(error))
}

/// Reads all words, of which there must be one.
fn read_all<T>(
    words: &mut Words<'_>,
    parse: impl Fn(&str) -> Result<T, String>,
) -> Result<Vec<T>, ConfigError> {
    let tokens = words.some()?.iter();
    let parsed =
        tokens.map(|token| parse(&token.text).map_err(|error| words.error_at(token, error)));
    parsed.collect()
}

fn any_type(text: &str) -> Result<Rtype, String> {
    let parsed = text.to_ascii_uppercase().parse();
    parsed.map_err(|_| format!("invalid record type: {text} (such as AAAA or CNAME)"))
}

/// Reads a regular expression.
fn read_pattern(words: &mut Words<'_>) -> Result<String, ConfigError> {
    let token = words.expect()?;
    Ok(pattern::compile(words, token)?.to_string())
}

/// Reads a time that has bounds.
fn read_within(
    words: &mut Words<'_>,
    what: &str,
    bounds: values::Bounds,
) -> Result<Duration, ConfigError> {
    let time = words.duration(what)?;
    bounds.check(what, time).map_err(|error| words.error(error))
}
