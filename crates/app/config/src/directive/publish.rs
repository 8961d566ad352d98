//! `publish`: writes local names to zones on external DNS servers and providers.

mod environment;
mod provider;
mod publisher;
mod secret;
mod values;

use std::time::Duration;

pub(crate) use environment::from_environment;
use portolan_proto::Rtype;
pub use publisher::Publish;
pub use publisher::PublishAdopt;
pub use publisher::PublishDeleteLimit;
pub use publisher::PublishDomain;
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

use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::form::ArgumentForm;
use portolan_corefile::form::DirectiveForm;
use portolan_corefile::form::PropertyForm;
use portolan_corefile::form::TomlShape;
use portolan_corefile::pattern;
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveScope;
use portolan_corefile::token::RawDirective;
use portolan_corefile::token::Token;
use portolan_corefile::values::read_ttl;
use portolan_corefile::words::ArgumentCursor;

pub(crate) const FORM: DirectiveForm =
    DirectiveForm::new("publish rfc2136|cloudflare|gandi|webhook [ADDRESS...]")
        .shaped(TomlShape::Tables)
        .arguments(&[
            ArgumentForm::word("provider"),
            ArgumentForm::words("servers"),
        ])
        .properties(&[
            PropertyForm::word("owner OWNER"),
            PropertyForm::words("zone ZONE..."),
            PropertyForm::words("key NAME [ALGORITHM]"),
            PropertyForm::word("key_file FILE"),
            PropertyForm::word("name NAME"),
            PropertyForm::word("policy sync|upsert-only|create-only"),
            PropertyForm::word("names labelled|all"),
            PropertyForm::words("domain DOMAIN..."),
            PropertyForm::words("exclude DOMAIN..."),
            PropertyForm::word("match PATTERN"),
            PropertyForm::word("exclude_match PATTERN"),
            PropertyForm::words("types A|AAAA|CNAME|PTR..."),
            PropertyForm::words("exclude_types TYPE..."),
            PropertyForm::words("networks NETWORK|public|any..."),
            PropertyForm::words("exclude_networks NETWORK|public..."),
            PropertyForm::words("target ADDRESS...|NAME"),
            PropertyForm::word("ttl SECONDS"),
            PropertyForm::word("min_ttl SECONDS"),
            PropertyForm::word("linger DURATION"),
            PropertyForm::word("max_delete PERCENT%|NUMBER"),
            PropertyForm::word("interval DURATION"),
            PropertyForm::word("debounce DURATION"),
            PropertyForm::words("backoff BASE MAX"),
            PropertyForm::word("timeout DURATION"),
            PropertyForm::flag("dry_run"),
            PropertyForm::flag("no_axfr"),
            PropertyForm::choice(
                "adopt external-dns|external-dns-docker OWNER [PREFIX [SUFFIX [WILDCARD]]]",
            ),
            PropertyForm::word("adopt_key_file FILE"),
            PropertyForm::word("ownership txt|comment|none"),
            PropertyForm::word("txt_prefix PREFIX"),
            PropertyForm::word("txt_suffix SUFFIX"),
            PropertyForm::word("txt_wildcard LABEL"),
            PropertyForm::zones("tls [CA-FILE]"),
            PropertyForm::word("token_file FILE"),
            PropertyForm::words("zone_id ZONE ID [ZONE ID]..."),
            PropertyForm::zones("proxied [DOMAIN...]"),
            PropertyForm::word("comment TEXT"),
            PropertyForm::word("sharing_id ID"),
        ]);

/// Properties of [`Publish`] that can only be evaluated after all properties are parsed.
#[derive(Default)]
struct DeferredProperties {
    key: Option<(Token, secret::KeyIdentity)>,
    key_file: Option<Token>,
    token_file: Option<Token>,
    /// Whether an `owner` property was present, even an invalid one.
    has_owner: bool,
    /// Whether a `zone` property was present, even an invalid one.
    has_zone: bool,
    excluded_types: Vec<Rtype>,
}

impl Publish {
    /// Creates a publisher with default settings. Settings without a default are left empty.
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
            types: values::DEFAULT_TYPES.to_vec(),
            networks: Vec::new(),
            excluded_networks: Vec::new(),
            target: None,
            ttl: 300,
            min_ttl: 0,
            linger: Duration::from_mins(5),
            max_delete: PublishDeleteLimit::Share(50),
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

/// Parses the `publish` directives of a server block.
pub(crate) fn setup(
    scope: &mut DirectiveScope<'_>,
    written: &[&RawDirective],
) -> Vec<Located<Publish>> {
    let mut publishers = Vec::with_capacity(written.len());
    for directive in written {
        let mut publish = Publish::new();
        let mut arguments = ArgumentCursor::arguments(scope.plugin, directive);
        let Some(provider) = scope
            .sink
            .ok_or_record(read(&mut arguments, PublishProvider::parse))
        else {
            continue;
        };
        provider.apply_to(&mut publish);
        let mut pending = DeferredProperties::default();
        scope.properties(directive, |words, scope| {
            read_property(words, scope, &mut publish, &mut pending)
        });
        let addresses = provider::read_addresses(&mut arguments, &mut publish);
        scope.sink.ok_or_record(addresses);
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
        if let Some(variable) = provider.token_variable() {
            let token = secret::publisher_token(
                scope,
                directive,
                &publish.name,
                variable,
                pending.token_file,
            );
            publish.token = scope.sink.ok_or_record(token);
            if publish.networks.is_empty() {
                publish.networks.push(PublishNetwork::Public);
            }
        } else if provider == PublishProvider::Rfc2136 {
            let key = secret::publisher_key(
                scope,
                directive,
                &publish.name,
                pending.key,
                pending.key_file,
            );
            publish.key = scope.sink.ok_or_record(key).flatten();
        }
        publishers.push(Located::new(publish, &directive.name.position));
    }
    publishers
}

fn read_property(
    words: &mut ArgumentCursor<'_>,
    scope: &DirectiveScope<'_>,
    publish: &mut Publish,
    pending: &mut DeferredProperties,
) -> Result<(), ConfigError> {
    let property = words.current();
    publish
        .provider
        .check_property(&property.text)
        .map_err(|error| words.error(error))?;
    match property.text.as_str() {
        "owner" => {
            pending.has_owner = true;
            publish.owner = read(words, values::parse_owner)?;
        }
        "zone" => {
            pending.has_zone = true;
            let tokens = words.expect_rest()?;
            publish.zones.extend(words.zones(tokens)?);
        }
        "key" => {
            let named = secret::read_key_identity(words)?;
            pending.key = Some((property.clone(), named));
        }
        "key_file" => pending.key_file = Some(words.expect()?.clone()),
        "name" => publish.name = read(words, values::parse_publisher_name)?,
        "policy" => publish.policy = read(words, values::parse_policy)?,
        "names" => publish.all_names = read(words, values::parse_names)?,
        "domain" => publish
            .domains
            .extend(read_all(words, values::parse_domain)?),
        "exclude" => publish
            .excluded
            .extend(read_all(words, values::parse_domain)?),
        "match" => publish.pattern = Some(read_pattern(words)?),
        "exclude_match" => publish.excluded_pattern = Some(read_pattern(words)?),
        "types" => publish.types = read_all(words, values::publishable_type)?,
        "exclude_types" => pending.excluded_types.extend(read_all(words, any_type)?),
        "networks" => publish
            .networks
            .extend(read_all(words, values::parse_network)?),
        "exclude_networks" => {
            let networks = read_all(words, values::parse_network)?;
            publish.excluded_networks.extend(networks);
        }
        "target" => {
            let texts: Vec<&str> = words
                .expect_rest()?
                .iter()
                .map(|it| it.text.as_str())
                .collect();
            let target = values::parse_target(&texts).map_err(|error| words.error(error))?;
            publish.target = Some(target);
        }
        "ttl" => publish.ttl = read_ttl(words)?,
        "min_ttl" => publish.min_ttl = read_ttl(words)?,
        "linger" => publish.linger = words.duration("linger")?,
        "max_delete" => publish.max_delete = read(words, values::delete_limit)?,
        "interval" => publish.interval = read_within(words, "interval", values::INTERVAL_BOUNDS)?,
        "debounce" => publish.debounce = read_within(words, "debounce", values::DEBOUNCE_BOUNDS)?,
        "timeout" => publish.timeout = read_within(words, "timeout", values::TIMEOUT_BOUNDS)?,
        "backoff" => {
            let base = read_within(words, "backoff", values::BACKOFF_BOUNDS)?;
            let max = read_within(words, "backoff", values::BACKOFF_BOUNDS)?;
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
            let texts: Vec<&str> = words
                .expect_rest()?
                .iter()
                .map(|it| it.text.as_str())
                .collect();
            let adopt = values::parse_adopt(&texts).map_err(|error| words.error(error))?;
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

/// Parses the next token with `parse`.
fn read<T>(
    words: &mut ArgumentCursor<'_>,
    parse: impl Fn(&str) -> Result<T, String>,
) -> Result<T, ConfigError> {
    let token = words.expect()?;
    parse(&token.text).map_err(|error| words.error(error))
}

/// Parses all remaining tokens with `parse`. Fails if there are none.
fn read_all<T>(
    words: &mut ArgumentCursor<'_>,
    parse: impl Fn(&str) -> Result<T, String>,
) -> Result<Vec<T>, ConfigError> {
    let tokens = words.expect_rest()?.iter();
    let parsed =
        tokens.map(|token| parse(&token.text).map_err(|error| words.error_at(token, error)));
    parsed.collect()
}

fn any_type(text: &str) -> Result<Rtype, String> {
    let parsed = text.to_ascii_uppercase().parse();
    parsed.map_err(|_| format!("invalid record type: {text} (such as AAAA or CNAME)"))
}

fn read_pattern(words: &mut ArgumentCursor<'_>) -> Result<String, ConfigError> {
    let token = words.expect()?;
    Ok(pattern::compile(words, token)?.to_string())
}

/// Parses a duration and checks that it is within `bounds`.
fn read_within(
    words: &mut ArgumentCursor<'_>,
    what: &str,
    bounds: values::DurationBounds,
) -> Result<Duration, ConfigError> {
    let time = words.duration(what)?;
    bounds.check(what, time).map_err(|error| words.error(error))
}
