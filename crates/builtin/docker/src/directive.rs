//! The container settings of the `docker-cluster` directive.
//!
//! As in Joyride, environment variables override the file.

mod environment;
mod names;
mod occurrences;

use std::fmt;
use std::time::Duration;

use ipnet::IpNet;
use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::fallthrough::Fallthrough;
use portolan_corefile::host_ip::{HostAddresses, read_host};
use portolan_corefile::position::SourcePosition;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::Token;
use portolan_corefile::unknown_action::{UnknownNameAction, VALID_ACTIONS};
use portolan_corefile::values::{networks, read_ttl};
use portolan_corefile::words::ArgumentCursor;
use portolan_corefile::{fallthrough, setting};
use portolan_proto::Name;
use portolan_targets::AddressTarget;
use portolan_text::{LabelSelector, NamePattern};

pub use self::occurrences::by_engine;
use crate::engine::endpoint::EngineEndpoint;
use crate::engine::ssh::SshEngine;

/// The settings of `docker-cluster` that concern the containers of this host and their names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DockerSettings {
    /// The Docker Engines to watch. Empty for `DOCKER_HOST`, or else the
    /// default socket.
    pub endpoints: Vec<DockerEndpoint>,
    /// Whether no engine is watched, so that the host only serves the names of other members.
    pub is_engine_off: bool,
    /// The host addresses that the names point to.
    pub host: HostAddresses,
    /// Whether `host` comes from a `HOSTIP` that several engines share, and so describes only this
    /// host.
    pub is_host_shared: bool,
    /// The labels that contain names, in order of precedence. Default `coredns.host.name` and
    /// `joyride.host.name`.
    pub labels: Vec<String>,
    /// Whether Traefik router rules in labels also provide names. Default no.
    pub traefik_labels: bool,
    /// The label prefixes of caddy-docker-proxy whose sites also provide names. Default none.
    pub caddy_labels: Vec<String>,
    /// Whether the environment variables of nginx-proxy also provide names. Default no.
    pub nginx_proxy: bool,
    /// Whether `PROXY_ADDRESS` is set, by which the user says that the LAN reaches the reverse proxy.
    pub is_proxy_address_stated: bool,
    /// The patterns that derive names from container metadata. Default none.
    pub names: Vec<NamePattern>,
    /// If set, names point to the container's own address in these networks instead of the host's.
    /// An empty list selects the network of the container's default route. Default `None`.
    pub own_networks: Option<Vec<String>>,
    /// Whether `target` is written, so that no kind of network changes what names point to.
    pub is_target_explicit: bool,
    /// Name patterns and the labels of other tools, such as Traefik, apply only to containers that
    /// match one of these selectors. Empty, the default, matches all.
    pub only: Vec<LabelSelector>,
    /// The zones that the names of local containers must be in. Default none, which allows all
    /// names except those that are too dangerous to redirect.
    pub allowed_zones: Vec<Name>,
    /// Whether the labels of Swarm services are read as well. Default no.
    pub swarm: bool,
    /// TTL in seconds, 0..=2147483647. Default 60.
    pub ttl: u32,
    /// The unknown names that fall through to the next stage.
    pub fallthrough: Option<Fallthrough>,
    /// Whether queries for a known name with a type other than A, AAAA and PTR fall through to the
    /// next directive. Default no.
    pub fallthrough_unsupported: bool,
    /// The response to an unknown name. By default the query is dropped.
    pub unknown_action: UnknownNameAction,
    /// The time for which the names of a stopped container are still served. Default 5 s.
    pub linger: Duration,
    /// Whether `linger` is written as a time. A stopped container's records are then served unchanged
    /// for that time, instead of being held.
    pub is_linger_explicit: bool,
    /// Whether the names of a stopped container are served beyond `linger`, until it is removed.
    /// Default no.
    pub keeps_stopped: bool,
    /// Whether a container with a health check must be healthy. Default no.
    pub healthy_only: bool,
    /// Whether labels may request health checks of addresses on other hosts. Default no.
    pub checks_anywhere: bool,
    /// Whether PTR records are served for the addresses. Default yes.
    pub reverse: bool,
    /// TTL of a negative answer in seconds. Default 30.
    pub negative_ttl: u32,
    /// If set, a client gets only the addresses in its own network when a name has several. The
    /// list defines the networks; an empty list uses the host's. Default `None`.
    pub localise_queries: Option<Vec<IpNet>>,
    /// The maximum number of names per container, 1..=10000. Default 100.
    pub max_names: usize,
    /// A name for the host itself, from `JOYRIDE_HOSTNAME` if `JOYRIDE_HOSTNAME_DNS_ENTRY` is true.
    /// Default none.
    pub joyride_host_name: Option<Name>,
    /// The pattern of the host's own name, whose only placeholder is `{node}`. Default none.
    pub host_name: Option<NamePattern>,
}

/// The value of `docker_socket` for a host without containers.
const NO_ENGINE: &str = "off";

impl Default for DockerSettings {
    fn default() -> Self {
        Self {
            endpoints: Vec::new(),
            is_engine_off: false,
            host: HostAddresses::detected(),
            is_host_shared: false,
            labels: DEFAULT_LABELS.map(str::to_owned).to_vec(),
            traefik_labels: false,
            caddy_labels: Vec::new(),
            nginx_proxy: false,
            is_proxy_address_stated: false,
            names: Vec::new(),
            own_networks: None,
            is_target_explicit: false,
            only: Vec::new(),
            allowed_zones: Vec::new(),
            swarm: false,
            ttl: 60,
            fallthrough: None,
            fallthrough_unsupported: false,
            unknown_action: UnknownNameAction::Drop,
            linger: DEFAULT_LINGER,
            is_linger_explicit: false,
            keeps_stopped: false,
            healthy_only: false,
            checks_anywhere: false,
            reverse: true,
            negative_ttl: 30,
            localise_queries: None,
            max_names: 100,
            joyride_host_name: None,
            host_name: None,
        }
    }
}

impl DockerSettings {
    /// Overrides the settings with environment variables. Errors are reported at `position`.
    pub fn apply_environment(
        &mut self,
        scope: &mut DirectiveParseContext<'_>,
        position: &SourcePosition,
    ) {
        let is_detected = self.is_host_detected();
        environment::apply(scope, position, self);
        self.is_host_shared = is_detected && self.endpoints.len() > 1;
    }

    /// Applies the environment to the settings of several sets of engines, in the order of
    /// [`by_engine`]. The variables describe this host, so `DOCKER_SOCKET` replaces only the first
    /// set, and `HOSTIP` replaces no address of `host_ip`.
    pub fn apply_environment_to_sets(
        sets: &mut [Self],
        scope: &mut DirectiveParseContext<'_>,
        position: &SourcePosition,
    ) {
        let mut first_endpoints = Vec::new();
        for (index, set) in sets.iter_mut().enumerate() {
            let mut from_corefile = set.clone();
            set.apply_environment(scope, position);
            if index == 0 {
                first_endpoints.clone_from(&set.endpoints);
            } else {
                // The environment chooses only the engines of the first set, and none is watched twice.
                from_corefile
                    .endpoints
                    .retain(|endpoint| !first_endpoints.contains(endpoint));
                set.is_engine_off =
                    from_corefile.is_engine_off || from_corefile.endpoints.is_empty();
                set.endpoints.clone_from(&from_corefile.endpoints);
            }
            set.is_host_shared = from_corefile.is_host_detected();
            if !set.is_host_shared {
                set.host = from_corefile.host;
            }
        }
    }

    /// Returns whether the address of names depends on which host is behind `endpoint`.
    pub fn follows_host_of(&self, endpoint: &EngineEndpoint) -> bool {
        endpoint.socket_path().is_none() && (self.is_host_detected() || self.is_host_shared)
    }

    /// Returns whether `host_ip` gives no address of its own.
    pub(crate) fn is_host_detected(&self) -> bool {
        self.host.addresses.is_empty() && self.host.public.is_empty()
    }

    /// Returns whether names point to this host's public IP addresses. If so, the names exist even
    /// before those addresses are discovered.
    pub(crate) fn host_is_public(&self) -> bool {
        !self.host.public.is_empty()
    }

    /// Returns whether names point to both the public IPv4 and the public IPv6 address of this
    /// host, one of which may be unknown.
    pub(crate) fn host_is_wan(&self) -> bool {
        self.host.public.contains(&AddressTarget::Wan)
    }
}

/// The URL of a Docker Engine API, with the scheme `unix`, `tcp`, `http`, `https` or `ssh`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DockerEndpoint(String);

impl DockerEndpoint {
    /// Parses a URL or an absolute socket path. Returns `None` if it is neither.
    pub fn parse(text: &str) -> Option<Self> {
        if text.starts_with('/') {
            return Some(Self(format!("unix://{text}")));
        }
        let (scheme, rest) = text.split_once("://")?;
        let known = match scheme.to_ascii_lowercase().as_str() {
            "unix" => rest.starts_with('/'),
            "tcp" | "http" | "https" => !rest.is_empty(),
            "ssh" => SshEngine::parse(rest).is_ok(),
            _ => false,
        };
        known.then(|| Self(text.to_owned()))
    }

    /// Returns the URL.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for DockerEndpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A parser for the container settings of the `docker-cluster` directives of one server block.
#[derive(Debug)]
pub struct DockerSettingsParser {
    docker: DockerSettings,
    /// The `fallthrough_unsupported` property, if it is written.
    unsupported: Option<Token>,
    /// The `healthy_only` property, if it is written.
    healthy_only: Option<Token>,
    /// The last `docker_socket` property, if there is one.
    socket: Option<Token>,
}

impl Default for DockerSettingsParser {
    fn default() -> Self {
        Self {
            docker: DockerSettings {
                labels: Vec::new(),
                ..DockerSettings::default()
            },
            unsupported: None,
            healthy_only: None,
            socket: None,
        }
    }
}

impl DockerSettingsParser {
    /// Parses one property. A property that is not a container setting is passed to `other`.
    pub fn read_property(
        &mut self,
        words: &mut ArgumentCursor<'_>,
        scope: &mut DirectiveParseContext<'_>,
        other: impl FnOnce(&mut ArgumentCursor<'_>) -> Result<(), ConfigError>,
    ) -> Result<(), ConfigError> {
        match words.current().text.as_str() {
            "fallthrough_unsupported" => self.unsupported = Some(words.current().clone()),
            "healthy_only" => self.healthy_only = Some(words.current().clone()),
            "docker_socket" => {
                self.socket = Some(words.current().clone());
                return read_property(words, &mut self.docker, other);
            }
            "label" => self.docker.labels.extend(read_labels(words, scope)?),
            "names" | "names_of" | "only" | "target" | "host_name" => {
                return names::read_property(words, scope, &mut self.docker);
            }
            tool if names::is_tool(tool) => {
                let message = format!("unknown property '{tool}' (write 'names_of {tool}')");
                return Err(words.error(message));
            }
            _ => return read_property(words, &mut self.docker, other),
        }
        words.end()
    }

    /// Checks the properties against each other, and returns the settings that the file defines.
    pub fn finish(self, scope: &mut DirectiveParseContext<'_>) -> DockerSettings {
        let Self {
            mut docker,
            unsupported,
            healthy_only,
            socket,
        } = self;
        if let Some(token) = socket
            && docker.is_engine_off
            && !docker.endpoints.is_empty()
        {
            let message = "no engine is watched, because of 'docker_socket off': remove that line, \
                           or the other docker_socket";
            scope.sink.warn(&token.position, message);
        }
        docker.fallthrough_unsupported =
            fallthrough::unsupported(scope, unsupported.as_ref(), docker.fallthrough.as_ref());
        docker.healthy_only = healthy_only.is_some();
        if let Some(token) = healthy_only
            && docker.keeps_stopped
        {
            let message = "healthy_only removes the names of unhealthy containers, which conflicts \
                       with linger until-removed, which keeps the names of stopped containers: \
                       remove one of them";
            scope.error_at(&token, message);
        }
        if docker.labels.is_empty() {
            docker.labels = DEFAULT_LABELS.map(str::to_owned).to_vec();
        }
        docker
    }
}

fn read_property(
    words: &mut ArgumentCursor<'_>,
    docker: &mut DockerSettings,
    other: impl FnOnce(&mut ArgumentCursor<'_>) -> Result<(), ConfigError>,
) -> Result<(), ConfigError> {
    match words.current().text.as_str() {
        "docker_socket" if words.peek().is_some_and(|token| token.text == NO_ENGINE) => {
            docker.is_engine_off = true;
            words.expect()?;
            words.end()?;
        }
        "docker_socket" => {
            for token in words.expect_rest()? {
                let endpoint = DockerEndpoint::parse(&token.text).ok_or_else(|| {
                    words.error_at(token, bad_endpoint("docker_socket", &token.text))
                })?;
                if !docker.endpoints.contains(&endpoint) {
                    docker.endpoints.push(endpoint);
                }
            }
        }
        "host_ip" => docker.host = read_host(words)?,
        "label_allowed_zones" => {
            let zones = setting::read_list(words, setting::zones)?;
            docker.allowed_zones.extend(zones);
        }
        "ttl" => docker.ttl = read_ttl(words)?,
        "fallthrough" => Fallthrough::read_into(words, &mut docker.fallthrough)?,
        "unknown_action" => {
            let token = words.expect()?;
            docker.unknown_action = UnknownNameAction::parse(&token.text).ok_or_else(|| {
                words.error(format!(
                    "invalid unknown_action: {} ({VALID_ACTIONS})",
                    token.text
                ))
            })?;
        }
        "linger" => {
            docker.keeps_stopped = words
                .peek()
                .is_some_and(|token| token.text == UNTIL_REMOVED);
            docker.is_linger_explicit = !docker.keeps_stopped;
            docker.linger = if docker.keeps_stopped {
                words.expect().map(|_| DEFAULT_LINGER)?
            } else {
                read_linger(words)?
            };
        }
        "traefik_labels" => docker.traefik_labels = true,
        "swarm" => docker.swarm = true,
        "label_checks" => {
            docker.checks_anywhere = match words.expect()?.text.as_str() {
                "any" => true,
                "local" => false,
                other => {
                    return Err(
                        words.error(format!("invalid label_checks: {other} (local or any)"))
                    );
                }
            };
        }
        "no_reverse" => docker.reverse = false,
        "negative_ttl" => docker.negative_ttl = words.count("negative_ttl")?,
        "localise_queries" => docker.localise_queries = Some(networks(words)?),
        "max_names" => {
            docker.max_names = words.count("max_names")?;
            if !MAX_NAMES.contains(&docker.max_names) {
                return Err(words.error(format!(
                    "max_names must be between {} and {}",
                    MAX_NAMES.start(),
                    MAX_NAMES.end()
                )));
            }
        }
        _ => return other(words),
    }
    words.end()
}

/// Parses the arguments of `label`, which are keys without values.
fn read_labels(
    words: &mut ArgumentCursor<'_>,
    scope: &mut DirectiveParseContext<'_>,
) -> Result<Vec<String>, ConfigError> {
    let tokens = words.expect_rest()?;
    for token in tokens {
        if let Some((key, _)) = token.text.split_once('=') {
            let message = format!(
                "'label' takes only the key of a label: write 'label {key}', and set the value on \
                 the container"
            );
            scope.sink.warn(&token.position, message);
        }
    }
    Ok(tokens.iter().map(|token| token.text.clone()).collect())
}

/// Parses the duration of `linger`, the time for which the names of a stopped container are still
/// served.
fn read_linger(words: &mut ArgumentCursor<'_>) -> Result<Duration, ConfigError> {
    let word = words.peek().filter(|word| !word.text.is_empty());
    match word.filter(|word| word.text.chars().all(char::is_alphabetic)) {
        Some(word) => Err(words.error_at(
            word,
            format!(
                "invalid linger: {} (a time such as 30s, or {UNTIL_REMOVED})",
                word.text
            ),
        )),
        None => words.duration("linger"),
    }
}

/// Returns the error message for an invalid engine endpoint.
fn bad_endpoint(what: &str, text: &str) -> String {
    if let Some((scheme, rest)) = text.split_once("://")
        && scheme.eq_ignore_ascii_case("ssh")
        && let Err(error) = SshEngine::parse(rest)
    {
        return format!("invalid {what}: {error}");
    }
    let remedy = if text.contains(':') && !text.contains('/') {
        format!("write tcp://{text}")
    } else {
        "a URL such as unix:///var/run/docker.sock or tcp://host:2375".to_owned()
    };
    format!("invalid {what}: {text} ({remedy})")
}

/// The labels that contain names, unless others are configured.
const DEFAULT_LABELS: [&str; 2] = ["coredns.host.name", "joyride.host.name"];

/// The default time for which the names of a stopped container are still served: longer than a
/// restart or a recreate takes.
const DEFAULT_LINGER: Duration = Duration::from_secs(5);

/// The `linger` keyword that keeps names until the container is removed.
const UNTIL_REMOVED: &str = "until-removed";

/// The valid range of `max_names`.
const MAX_NAMES: std::ops::RangeInclusive<usize> = 1..=10_000;
