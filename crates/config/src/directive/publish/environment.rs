//! Publishers by the environment of external-dns-docker alone.
//!
//! Its variables are its flags in capitals behind `EXTERNAL_DNS_`. Publishers are made where
//! no block has `publish`, in the first one with `docker-cluster`, and take over what that
//! program has published. A value that cannot be read is an error.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use portolan_tsig::TsigAlgorithm;
use portolan_tsig::TsigKey;

use super::Publish;
use super::PublishAdopt;
use super::PublishKey;
use super::secret;
use super::secret::KeyIdentity;
use super::values;
use crate::diagnostic::ConfigError;
use crate::diagnostic::Diagnostics;
use crate::directive::docker_cluster::DockerCluster;
use crate::directive::docker_cluster::DockerEndpoint;
use crate::directive::docker_cluster::parse_ttl;
use crate::directive::tsig;
use crate::duration::SignedDuration;
use crate::environment::Env;
use crate::key::DEFAULT_PORT;
use crate::position::Located;
use crate::zone::parse_zones;

/// What the flags of a server begin with, and those of one zone of several.
const SERVER_FLAG_PREFIX: &str = "rfc2136-";

/// What the flags of one zone of several begin with; then comes its name.
const ZONE_FLAG_PREFIX: &str = "rfc2136-zone-";

/// What the flags of one zone end in; the longer ones first.
const ZONE_FLAG_SUFFIXES: [&str; 9] = [
    "-tsig-secret-file",
    "-tsig-secret",
    "-tsig-key",
    "-tsig-alg",
    "-min-ttl",
    "-timeout",
    "-host",
    "-port",
    "-zone",
];

/// The flags that are read and belong to no server.
const COMMON_FLAGS: [&str; 11] = [
    "owner-id",
    "interval",
    "debounce",
    "dry-run",
    "reconcile-backoff-base",
    "reconcile-backoff-max",
    "docker-host",
    "health-port",
    // These two are read by `review::external_dns_docker`.
    "log-level",
    "shutdown-timeout",
    // A failed check never ends this server, so there is nothing to skip.
    "skip-preflight",
];

/// The owner of whoever has not chosen one.
const DEFAULT_OWNER: &str = "external-dns-docker";

/// Flags that mean nothing here, unless they have this value, and what to do instead.
const IGNORED_FLAGS: [(&str, &str, &str); 6] = [
    (
        "rfc2136-config-file",
        "",
        "write 'publish' into the Corefile",
    ),
    ("once", "false", "run 'portolan publish --once'"),
    ("metrics-path", "/metrics", "metrics are at /metrics"),
    (
        "docker-tls-ca",
        "",
        "set DOCKER_CERT_PATH and DOCKER_TLS_VERIFY",
    ),
    (
        "docker-tls-cert",
        "",
        "set DOCKER_CERT_PATH and DOCKER_TLS_VERIFY",
    ),
    (
        "docker-tls-key",
        "",
        "set DOCKER_CERT_PATH and DOCKER_TLS_VERIFY",
    ),
];

/// The variables of external-dns-docker.
struct PrefixedEnv<'a> {
    /// The environment.
    env: Env<'a>,
    /// What those that are read begin with.
    prefix: String,
}

/// The publishers that the environment asks for, of the names of a `docker-cluster`, which
/// may get its engine from there.
pub(crate) fn from_environment(
    docker: &mut Located<DockerCluster>,
    env: Env<'_>,
    sink: &mut Diagnostics,
) -> Vec<Located<Publish>> {
    let all = PrefixedEnv {
        env,
        prefix: variable_name(""),
    };
    let servers = all.servers();
    let position = docker.position.clone();
    for message in all.unknown_variable_warnings(&servers) {
        sink.warn(&position, message);
    }
    let Some(first) = servers.first() else {
        return Vec::new();
    };
    if docker.cluster.enabled {
        let message = format!(
            "{}... has no effect: in a cluster one member publishes for all, so write the same \
             'publish' into the Corefile of each member",
            variable_name(SERVER_FLAG_PREFIX)
        );
        sink.warn(&position, message);
        return Vec::new();
    }
    let mut refuse = |message: String| {
        sink.error(ConfigError::plugin("publish", &position, message));
    };
    if servers.len() > 1 && first.0.is_none() {
        refuse(format!(
            "{}HOST and {}... are both set: unset one of them",
            variable_name(SERVER_FLAG_PREFIX),
            variable_name(ZONE_FLAG_PREFIX)
        ));
        return Vec::new();
    }
    if let Some(text) = all
        .text("docker-host")
        .filter(|_| docker.endpoints.is_empty())
    {
        match DockerEndpoint::parse(&text) {
            Some(endpoint) => docker.endpoints.push(endpoint),
            None => {
                let why = format!("{text} (a URL such as unix:///var/run/docker.sock)");
                refuse(all.invalid("docker-host", &why));
            }
        }
    }
    let mut publishers = Vec::new();
    for (name, prefix) in servers {
        let one = PrefixedEnv { env, prefix };
        match build_publisher(name.as_deref(), &all, &one) {
            Ok(publish) => publishers.push(Located::new(publish, &position)),
            Err(message) => refuse(message),
        }
    }
    let owner = all.text("owner-id");
    if owner
        .as_deref()
        .is_none_or(|it| sanitize_owner(it) == DEFAULT_OWNER)
    {
        let state = owner.map_or("is not set", |_| "has the default value");
        let message = format!(
            "{} {state}: hosts that share a zone delete each other's names unless each has its \
             own owner ID; before you change it, run 'portolan publish --withdraw', or the old \
             owner's records are left behind",
            variable_name("owner-id")
        );
        sink.warn(&position, message);
    }
    for (name, harmless_value, remedy) in IGNORED_FLAGS {
        if all
            .text(name)
            .is_some_and(|value| !value.eq_ignore_ascii_case(harmless_value))
        {
            let message = format!("{} has no effect: {remedy}", variable_name(name));
            sink.warn(&position, message);
        }
    }
    publishers
}

/// The publisher that variables ask for: `all` of them, and those of `one` server.
fn build_publisher(
    name: Option<&str>,
    all: &PrefixedEnv<'_>,
    one: &PrefixedEnv<'_>,
) -> Result<Publish, String> {
    let mut publish = Publish::new();
    if let Some(name) = name {
        publish.name = name.to_ascii_lowercase().replace('_', "-");
    }
    let host = one.text("host").ok_or_else(|| one.missing("host"))?;
    let mut server =
        values::parse_server(&host, DEFAULT_PORT).map_err(|error| one.invalid("host", &error))?;
    if let Some(port) = one.text("port") {
        let port = port.parse().ok().filter(|port| *port != 0);
        server.port =
            port.ok_or_else(|| one.invalid("port", "the port must be from 1 to 65535"))?;
    }
    publish.servers.push(server);
    let zone = one.text("zone").ok_or_else(|| one.missing("zone"))?;
    publish.zones = parse_zones(&zone).map_err(|error| one.invalid("zone", &error.to_string()))?;
    publish.key = read_key(one)?;
    if let Some(ttl) = one.text("min-ttl") {
        let ttl = parse_ttl(&ttl);
        publish.min_ttl = ttl.ok_or_else(|| one.invalid("min-ttl", "seconds"))?;
    }
    let timeout = one.duration("timeout", "timeout", values::TIMEOUT_BOUNDS)?;
    publish.timeout = timeout.unwrap_or(publish.timeout);
    let owner = all
        .text("owner-id")
        .unwrap_or_else(|| DEFAULT_OWNER.to_owned());
    publish.owner = sanitize_owner(&owner);
    publish.adopt.push(PublishAdopt::ExternalDnsDocker(owner));
    publish.linger = Duration::ZERO;
    let interval = all.duration("interval", "interval", values::INTERVAL_BOUNDS)?;
    publish.interval = interval.unwrap_or(publish.interval);
    let debounce = all.duration("debounce", "debounce", values::DEBOUNCE_BOUNDS)?;
    publish.debounce = debounce.unwrap_or(Duration::from_secs(5));
    let (base, max) = publish.backoff;
    let configured_base =
        all.duration("reconcile-backoff-base", "backoff", values::BACKOFF_BOUNDS)?;
    let configured_max =
        all.duration("reconcile-backoff-max", "backoff", values::BACKOFF_BOUNDS)?;
    let base = configured_base.unwrap_or(base);
    publish.backoff = (base, configured_max.unwrap_or(max).max(base));
    if let Some(flag) = all.text("dry-run") {
        publish.dry_run =
            parse_go_bool(&flag).ok_or_else(|| all.invalid("dry-run", "expected true or false"))?;
    }
    let port = all.text("health-port").map(|port| {
        let port = port.parse().ok();
        port.ok_or_else(|| all.invalid("health-port", "expected a port, or 0 for none"))
    });
    let port = port.transpose()?.unwrap_or(8080);
    publish.health_port = Some(port).filter(|port| *port != 0);
    Ok(publish)
}

/// The key of a server.
fn read_key(one: &PrefixedEnv<'_>) -> Result<Option<PublishKey>, String> {
    let Some(name) = one.text("tsig-key") else {
        return Ok(None);
    };
    let name = tsig::parse_key_name(&name);
    let name = name.ok_or_else(|| one.invalid("tsig-key", "not a valid domain name"))?;
    let algorithm = one
        .text("tsig-alg")
        .map(|text| text.parse::<TsigAlgorithm>());
    let algorithm = algorithm.transpose();
    let algorithm = algorithm.map_err(|error| one.invalid("tsig-alg", &error.to_string()))?;
    let algorithm = algorithm.unwrap_or_default();
    let named = KeyIdentity { name, algorithm };
    match (one.text("tsig-secret"), one.text("tsig-secret-file")) {
        (Some(_), Some(_)) => Err(format!(
            "{0}TSIG_SECRET and {0}TSIG_SECRET_FILE are both set: unset one of them",
            one.prefix
        )),
        (None, None) => Err(one.missing("tsig-secret-file")),
        (Some(secret), None) => {
            let secret = tsig::decode_secret(secret.trim());
            let secret = secret
                .ok_or_else(|| one.invalid("tsig-secret", "the value is not valid base64"))?;
            Ok(Some(PublishKey {
                key: TsigKey::new(named.name, named.algorithm, &secret),
                file: None,
            }))
        }
        (None, Some(file)) => {
            let file = PathBuf::from(file);
            let key = secret::read_key_file(&file, Some(named));
            let key = key.map_err(|error| one.invalid("tsig-secret-file", &error))?;
            let file = Some(file);
            Ok(Some(PublishKey { key, file }))
        }
    }
}

// === impl Variables ===

impl PrefixedEnv<'_> {
    /// A variable that is set and not empty.
    fn text(&self, flag: &str) -> Option<String> {
        let value = self.env.value(&self.name(flag))?;
        let value = portolan_text::unquoted(&value);
        (!value.is_empty()).then(|| value.to_owned())
    }

    /// The name of the variable that stands for a flag.
    fn name(&self, flag: &str) -> String {
        format!("{}{}", self.prefix, upper_snake_case(flag))
    }

    /// What the variables of each server begin with, and the name that it has among several.
    fn servers(&self) -> Vec<(Option<String>, String)> {
        let mut servers = Vec::new();
        let has = |flag: &str| self.text(&format!("{SERVER_FLAG_PREFIX}{flag}")).is_some();
        if has("host") || has("zone") {
            servers.push((None, variable_name(SERVER_FLAG_PREFIX)));
        }
        let prefix = variable_name(ZONE_FLAG_PREFIX);
        let zone = |name: &str| {
            let rest = name.strip_prefix(&prefix)?;
            let mut fields = ZONE_FLAG_SUFFIXES
                .iter()
                .map(|field| upper_snake_case(field));
            let zone = fields.find_map(|field| rest.strip_suffix(&field))?;
            (!zone.is_empty()).then(|| zone.to_owned())
        };
        let zones: BTreeSet<String> = self
            .env
            .names()
            .iter()
            .filter_map(|name| zone(name))
            .collect();
        servers.extend(zones.into_iter().map(|zone| {
            let prefix = format!("{prefix}{zone}_");
            (Some(zone), prefix)
        }));
        servers
    }

    /// What is to be said of the variables that nothing reads. Without `servers` they may be
    /// for another program, and only those are told that are nearly known.
    fn unknown_variable_warnings(&self, servers: &[(Option<String>, String)]) -> Vec<String> {
        let flags = COMMON_FLAGS
            .into_iter()
            .chain(IGNORED_FLAGS.map(|(flag, ..)| flag));
        let mut known: Vec<String> = flags.map(variable_name).collect();
        let single = variable_name(SERVER_FLAG_PREFIX);
        for prefix in servers.iter().map(|(_, it)| it).chain([&single]) {
            let prefix = prefix.trim_end_matches('_');
            known.extend(
                ZONE_FLAG_SUFFIXES.map(|field| format!("{prefix}{}", upper_snake_case(field))),
            );
        }
        let mut names = self.env.names();
        names.retain(|name| name.starts_with(&self.prefix) && !known.contains(name));
        names.sort_unstable();
        let warning_for = |name: &String| {
            let distances = known
                .iter()
                .map(|it| (strsim::damerau_levenshtein(name, it), it));
            let is_near = |(distance, it): &(usize, &String)| {
                *distance <= it.len().saturating_sub(self.prefix.len()) / 3
            };
            let unknown = format!("{name} is not known, and has no effect");
            match distances.filter(is_near).min() {
                Some((_, nearest)) => Some(format!("{unknown} (did you mean {nearest}?)")),
                None => (!servers.is_empty()).then_some(unknown),
            }
        };
        names.iter().filter_map(warning_for).collect()
    }

    /// A time that has bounds.
    fn duration(
        &self,
        flag: &str,
        what: &str,
        bounds: values::DurationBounds,
    ) -> Result<Option<Duration>, String> {
        let Some(text) = self.text(flag) else {
            return Ok(None);
        };
        let time = SignedDuration::parse(&text).ok();
        let time = time.and_then(SignedDuration::non_negative);
        let time = time.ok_or_else(|| self.invalid(flag, "expected a duration such as 30s"))?;
        let time = bounds.check(what, time);
        time.map(Some).map_err(|error| self.invalid(flag, &error))
    }

    /// What is to be said of a value that cannot be read. It may be a secret.
    fn invalid(&self, flag: &str, why: &str) -> String {
        format!("invalid {} env var: {why}", self.name(flag))
    }

    /// What is to be said of a variable that has to be set.
    fn missing(&self, flag: &str) -> String {
        format!("{} is not set", self.name(flag))
    }
}

/// The variable that stands for a flag.
fn variable_name(flag: &str) -> String {
    format!("EXTERNAL_DNS_{}", upper_snake_case(flag))
}

/// A flag as variables have it.
fn upper_snake_case(flag: &str) -> String {
    flag.to_ascii_uppercase().replace('-', "_")
}

/// A truth value as Go writes them.
fn parse_go_bool(text: &str) -> Option<bool> {
    match text {
        "1" | "t" | "T" | "true" | "True" | "TRUE" => Some(true),
        "0" | "f" | "F" | "false" | "False" | "FALSE" => Some(false),
        _ => None,
    }
}

/// An owner of that program as one of ours, which has fewer characters.
fn sanitize_owner(owner: &str) -> String {
    let owner = owner.to_ascii_lowercase();
    let owner = owner.chars().map(|c| match c {
        'a'..='z' | '0'..='9' | '.' | '_' | '-' => c,
        _ => '-',
    });
    owner.take(40).collect()
}
