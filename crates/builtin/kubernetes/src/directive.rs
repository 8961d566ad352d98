//! The `k8s_gateway` directive: names from the objects of a Kubernetes cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use portolan_corefile::diagnostic::{ConfigError, IgnoredDirectiveExtent};
use portolan_corefile::fallthrough::Fallthrough;
use portolan_corefile::form::{
    ArgumentSyntax, DirectiveSyntax, DirectiveTomlShape, PropertySyntax,
};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::source::{LocalDataKind, SourceDescription};
use portolan_corefile::suggestion::suggestion;
use portolan_corefile::token::{RawDirective, RawProperty, Token};
use portolan_corefile::values::read_ttl;
use portolan_corefile::words::ArgumentCursor;
use portolan_proto::Name;
use portolan_source::NameSource as _;
use portolan_targets::AddressTarget;
use portolan_text::{LabelSelector, LabelSelectorError};

use crate::kind::ResourceKind;

/// The name of the directive, for logs and problems.
pub const PLUGIN: &str = "k8s_gateway";

/// The prefixes of the annotations of external-dns, unless others are configured.
const DEFAULT_PREFIXES: [&str; 2] = [
    "external-dns.kubernetes.io/",
    "external-dns.alpha.kubernetes.io/",
];

/// The syntax of the directive.
pub const FORM: DirectiveSyntax = DirectiveSyntax::new("k8s_gateway [ZONES...]")
    .shaped(DirectiveTomlShape::Tables)
    .arguments(&[ArgumentSyntax::words("zones")])
    .properties(&[
        PropertySyntax::words("resources KINDS..."),
        PropertySyntax::word("ttl SECONDS"),
        PropertySyntax::word("negative_ttl SECONDS"),
        PropertySyntax::word("apex NAME"),
        PropertySyntax::word("secondary NAME"),
        PropertySyntax::words("kubeconfig PATH [CONTEXT]").single(),
        PropertySyntax::words("namespaces NAMES..."),
        PropertySyntax::words("ingressClasses NAMES..."),
        PropertySyntax::words("gatewayClasses NAMES..."),
        PropertySyntax::words("gateways [NAMESPACE/]NAME..."),
        PropertySyntax::words("gateway_namespaces NAMES..."),
        PropertySyntax::word("gateway_labels SELECTOR").repeatable(),
        PropertySyntax::words("serviceLabelSelectors SELECTORS..."),
        PropertySyntax::words("service_types TYPES..."),
        PropertySyntax::word("labels SELECTOR").repeatable(),
        PropertySyntax::word("annotations SELECTOR").repeatable(),
        PropertySyntax::words("annotation_prefix PREFIXES..."),
        PropertySyntax::word("nodeAddressType InternalIP|ExternalIP"),
        PropertySyntax::words("target TARGETS...").single(),
        PropertySyntax::word("address_hold DURATION"),
        PropertySyntax::word("linger DURATION"),
        PropertySyntax::flag("publish_only"),
        PropertySyntax::zones("fallthrough [ZONES...]"),
    ]);

/// The settings of a `k8s_gateway` directive, which serves names from Kubernetes. An empty list of
/// classes, namespaces or selectors matches everything.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct K8sGateway {
    /// The zones to serve. Defaults to the block's zones.
    pub zones: Vec<Name>,
    /// The resource kinds in order of precedence, or `None` for the default kinds.
    pub resources: Option<Vec<ResourceKind>>,
    /// TTL in seconds. Default 60.
    pub ttl: u32,
    /// The TTL of negative answers, in seconds. Default 30.
    pub negative_ttl: u32,
    /// The primary name server: relative to each zone, or absolute if it ends in a dot.
    pub apex: String,
    /// The second name server, in the same form as `apex`.
    pub secondary: Option<String>,
    /// The path of the kubeconfig, or `None` for the cluster that the server runs in.
    pub kubeconfig: Option<PathBuf>,
    /// The kubeconfig context, or `None` for the current one.
    pub context: Option<String>,
    /// The namespaces to watch.
    pub namespaces: Vec<String>,
    /// The Ingress classes to include.
    pub ingress_classes: Vec<String>,
    /// The Gateway classes to include.
    pub gateway_classes: Vec<String>,
    /// The Gateways to include, as `NAME` or `NAMESPACE/NAME`.
    pub gateways: Vec<String>,
    /// The namespaces in which Gateways are listed. Default `namespaces`.
    pub gateway_namespaces: Vec<String>,
    /// The selectors that a Gateway's labels must all match.
    pub gateway_labels: Vec<LabelSelector>,
    /// The Service types to include.
    pub service_types: Vec<&'static str>,
    /// The prefixes of the annotations of external-dns, by precedence; empty for the default ones.
    pub annotation_prefixes: Vec<String>,
    /// The selectors of which a Service's labels must match at least one.
    pub service_selectors: Vec<LabelSelector>,
    /// The selectors that every object's labels must all match.
    pub labels: Vec<LabelSelector>,
    /// The selectors that every object's annotations must all match.
    pub annotations: Vec<LabelSelector>,
    /// Whether Nodes resolve to their external addresses instead of their internal ones.
    pub external_nodes: bool,
    /// The addresses for objects that have none of their own.
    pub targets: Vec<AddressTarget>,
    /// The CNAME target for objects without an address, as an alternative to `targets`.
    pub alias: Option<Name>,
    /// The time for which an object's previous addresses are still served after it has lost them.
    /// Default 10 minutes.
    pub address_hold: Duration,
    /// The time for which the names of a deleted object are still served. Default 5 seconds.
    pub linger: Duration,
    /// Whether names are derived by the rules of external-dns and only published to external DNS
    /// servers, not served by this one.
    pub publish_only: bool,
    /// The zones in which queries for unknown names are passed to the next directive, or `None` to
    /// pass on none.
    pub fallthrough: Option<Fallthrough>,
    /// The arguments that decide which records there are, each as `PROPERTY ARGUMENT`. They identify the stored copy.
    pub selection: BTreeSet<String>,
}

/// The properties that are not part of [`K8sGateway::selection`].
const NEUTRAL_PROPERTIES: [&str; 6] = [
    "address_hold",
    "fallthrough",
    "kubeconfig",
    "linger",
    "negative_ttl",
    "ttl",
];

/// The resource kinds that can provide names.
const KINDS: [ResourceKind; 10] = [
    ResourceKind::Ingress,
    ResourceKind::Service,
    ResourceKind::HttpRoute,
    ResourceKind::TlsRoute,
    ResourceKind::GrpcRoute,
    ResourceKind::TcpRoute,
    ResourceKind::UdpRoute,
    ResourceKind::Gateway,
    ResourceKind::DnsEndpoint,
    ResourceKind::Node,
];

const SERVICE_TYPES: [&str; 4] = ["ClusterIP", "NodePort", "LoadBalancer", "ExternalName"];

impl K8sGateway {
    /// Describes the names for which the directive is responsible.
    pub fn describe(&self) -> SourceDescription {
        SourceDescription {
            name: PLUGIN,
            kind: LocalDataKind::Table(Self::TRAITS),
            zones: self.zones.clone(),
            fallthrough: self.fallthrough.clone(),
        }
    }

    /// Returns the name servers of one of the directive's zones, the primary first.
    pub fn servers_of(&self, zone: &Name) -> Vec<Name> {
        let servers = std::iter::once(&self.apex).chain(&self.secondary);
        let name = |server: &String| {
            if server.ends_with('.') || zone.is_root() {
                Name::from_host(server).ok()
            } else {
                Name::from_ascii_or_idn(&format!("{server}.{zone}")).ok()
            }
        };
        servers.filter_map(name).collect()
    }

    /// Returns whether `service`, written as `NAME.NAMESPACE`, is one of the name servers.
    pub(crate) fn is_server(&self, service: &str) -> bool {
        self.apex == service || self.secondary.as_deref() == Some(service)
    }

    /// Returns whether `name` is within one of the zones.
    pub fn covers(&self, name: &Name) -> bool {
        self.zones.iter().any(|zone| name.is_within(zone))
    }

    /// Returns the kinds that produce names, in order of precedence.
    pub(crate) fn kinds(&self) -> &[ResourceKind] {
        self.resources.as_deref().unwrap_or(&[
            ResourceKind::Ingress,
            ResourceKind::Service,
            ResourceKind::HttpRoute,
            ResourceKind::TlsRoute,
            ResourceKind::GrpcRoute,
        ])
    }

    /// Returns the namespaces in which a kind is listed. An empty slice means the whole cluster.
    pub(crate) fn namespaces_of(&self, kind: ResourceKind) -> &[String] {
        match kind {
            ResourceKind::Node | ResourceKind::Namespace => &[],
            ResourceKind::Gateway if !self.gateway_namespaces.is_empty() => {
                &self.gateway_namespaces
            }
            _ => &self.namespaces,
        }
    }

    /// Returns the prefixes of the annotations of external-dns, by precedence.
    pub(crate) fn prefixes(&self) -> impl Iterator<Item = &str> {
        let defaults: &[&str] = if self.annotation_prefixes.is_empty() {
            &DEFAULT_PREFIXES
        } else {
            &[]
        };
        self.annotation_prefixes
            .iter()
            .map(String::as_str)
            .chain(defaults.iter().copied())
    }

    /// Returns the keys of the labels and annotations to keep, without duplicates. A key that ends
    /// in `/` is a prefix.
    pub(crate) fn selected_keys(&self) -> Vec<String> {
        // The default prefixes are always kept, so that directives can share their watches.
        let mut keys = DEFAULT_PREFIXES.map(str::to_owned).to_vec();
        keys.extend_from_slice(&self.annotation_prefixes);
        for selector in self
            .labels
            .iter()
            .chain(&self.annotations)
            .chain(&self.service_selectors)
            .chain(&self.gateway_labels)
        {
            keys.extend(selector.keys().map(str::to_owned));
        }
        keys.sort_unstable();
        keys.dedup();
        keys
    }
}

/// Parses the occurrences of `k8s_gateway`, each of which is a separate source.
pub fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Vec<Located<K8sGateway>> {
    let mut all = Vec::new();
    let mut first_of_zone = BTreeMap::new();
    for directive in written {
        let words = &mut ArgumentCursor::arguments(scope.plugin, directive);
        let zones = words.rest();
        let zones = scope.zones_or_own(words, zones);
        let mut gateway = K8sGateway {
            zones: scope.sink.ok_or_record(zones).unwrap_or_default(),
            ttl: 60,
            negative_ttl: 30,
            apex: "dns1.kube-system".to_owned(),
            address_hold: Duration::from_mins(10),
            linger: Duration::from_secs(5),
            selection: selection(directive),
            ..K8sGateway::default()
        };
        scope.properties(directive, |words, scope| {
            read_property(words, scope, &mut gateway)
        });
        if !gateway.publish_only {
            for zone in &gateway.zones {
                let first = *first_of_zone.entry(zone.clone()).or_insert(all.len());
                if !zone.is_root()
                    && let Some(first) = all.get(first)
                {
                    warn_of_zone_settings(scope, directive, &gateway, first);
                }
            }
        }
        all.push(Located::new(gateway, &directive.name.position));
    }
    all
}

fn selection(directive: &RawDirective) -> BTreeSet<String> {
    let mut selection = BTreeSet::new();
    for RawProperty { name, arguments } in directive.block.iter().flatten() {
        if !NEUTRAL_PROPERTIES.contains(&name.text.as_str()) {
            selection.extend(
                arguments
                    .iter()
                    .map(|word| format!("{} {}", name.text, word.text)),
            );
        }
    }
    selection
}

/// Warns of the properties of `directive` that describe a zone differently from the `first`
/// directive for that zone, which builds it.
fn warn_of_zone_settings(
    scope: &mut DirectiveParseContext<'_>,
    directive: &RawDirective,
    gateway: &K8sGateway,
    first: &Located<K8sGateway>,
) {
    for RawProperty { name, .. } in directive.block.iter().flatten() {
        let differs = match name.text.as_str() {
            "apex" => gateway.apex != first.apex,
            "secondary" => gateway.secondary != first.secondary,
            "negative_ttl" => gateway.negative_ttl != first.negative_ttl,
            _ => false,
        };
        if differs {
            let message = format!(
                "this '{}' has no effect on a zone that the '{PLUGIN}' at {} serves too: the value \
                 of that one is used; move the line there",
                name.text, first.position
            );
            scope.warn_ignored(name, IgnoredDirectiveExtent::Part, message);
        }
    }
}

fn read_property(
    words: &mut ArgumentCursor<'_>,
    scope: &mut DirectiveParseContext<'_>,
    gateway: &mut K8sGateway,
) -> Result<(), ConfigError> {
    match words.current().text.as_str() {
        "resources" => read_kinds(words, scope, gateway.resources.get_or_insert_default())?,
        "ttl" => gateway.ttl = read_ttl(words)?,
        "negative_ttl" => gateway.negative_ttl = read_ttl(words)?,
        "apex" => gateway.apex = read_server(words)?,
        "secondary" => gateway.secondary = Some(read_server(words)?),
        "kubeconfig" => {
            gateway.kubeconfig = Some(scope.path(&words.expect()?.text));
            gateway.context = words.take().map(|token| token.text.clone());
        }
        "namespaces" => read_names(words, "-", &mut gateway.namespaces)?,
        "gateways" => read_names(words, "-./", &mut gateway.gateways)?,
        "gateway_namespaces" => read_names(words, "-", &mut gateway.gateway_namespaces)?,
        "gateway_labels" => gateway
            .gateway_labels
            .push(selector(words.expect()?, words)?),
        "service_types" => {
            for token in words.expect_rest()? {
                gateway.service_types.push(service_type(token, words)?);
            }
        }
        "annotation_prefix" => {
            for token in words.expect_rest()? {
                gateway.annotation_prefixes.push(prefix(token, words)?);
            }
        }
        "ingressClasses" => gateway
            .ingress_classes
            .extend(words.expect_rest()?.iter().map(|it| it.text.clone())),
        "gatewayClasses" => gateway
            .gateway_classes
            .extend(words.expect_rest()?.iter().map(|it| it.text.clone())),
        "serviceLabelSelectors" => {
            for token in words.expect_rest()? {
                gateway.service_selectors.push(selector(token, words)?);
            }
        }
        "labels" => gateway.labels.push(selector(words.expect()?, words)?),
        "annotations" => gateway.annotations.push(selector(words.expect()?, words)?),
        "nodeAddressType" => {
            gateway.external_nodes = match words.expect()?.text.as_str() {
                "InternalIP" => false,
                "ExternalIP" => true,
                _ => return Err(words.error("write InternalIP or ExternalIP")),
            };
        }
        "target" => read_targets(words, gateway)?,
        "address_hold" => gateway.address_hold = read_time(words, "address_hold")?,
        "linger" => gateway.linger = read_time(words, "linger")?,
        "publish_only" => gateway.publish_only = true,
        "fallthrough" => Fallthrough::read_into(words, &mut gateway.fallthrough)?,
        _ => return Err(words.unknown_property()),
    }
    words.end()
}

fn read_kinds(
    words: &mut ArgumentCursor<'_>,
    scope: &mut DirectiveParseContext<'_>,
    kinds: &mut Vec<ResourceKind>,
) -> Result<(), ConfigError> {
    for token in words.expect_rest()? {
        let word = &token.text;
        match KINDS
            .into_iter()
            .find(|kind| kind.name().eq_ignore_ascii_case(word))
        {
            Some(kind) => kinds.push(kind),
            None if word == "VirtualServer" => scope.sink.warn(
                &token.position,
                "'VirtualServer' is not supported: create an Ingress or a DNSEndpoint for its \
                 names",
            ),
            None => {
                let names = KINDS.map(ResourceKind::name);
                let nearest = suggestion(word, names);
                let message = format!(
                    "unknown resource '{word}'{nearest}: write any of {}",
                    names.join(" ")
                );
                return Err(words.error_at(token, message));
            }
        }
    }
    Ok(())
}

fn read_server(words: &mut ArgumentCursor<'_>) -> Result<String, ConfigError> {
    let text = &words.expect()?.text;
    match Name::from_host(text) {
        Ok(name) if !name.is_wildcard() => Ok(text.to_ascii_lowercase()),
        _ => Err(words.error(format!(
            "'{text}': write SERVICE.NAMESPACE, or a name with a final dot"
        ))),
    }
}

/// Parses object names, which may contain lowercase letters, digits and the characters in `others`.
fn read_names(
    words: &mut ArgumentCursor<'_>,
    others: &str,
    names: &mut Vec<String>,
) -> Result<(), ConfigError> {
    for token in words.expect_rest()? {
        let text = &token.text;
        let is_allowed =
            |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || others.contains(c);
        if text.is_empty() || !text.chars().all(is_allowed) {
            let message = format!("'{text}': write lower-case letters, digits and '{others}'");
            return Err(words.error_at(token, message));
        }
        names.push(text.clone());
    }
    Ok(())
}

/// Parses a word as a label selector.
fn selector(token: &Token, words: &ArgumentCursor<'_>) -> Result<LabelSelector, ConfigError> {
    token.text.parse().map_err(|error: LabelSelectorError| {
        words.error_at(token, format!("{error}; quote a selector that has spaces"))
    })
}

fn service_type(token: &Token, words: &ArgumentCursor<'_>) -> Result<&'static str, ConfigError> {
    let word = &token.text;
    SERVICE_TYPES
        .into_iter()
        .find(|it| it.eq_ignore_ascii_case(word))
        .ok_or_else(|| {
            let all = SERVICE_TYPES.join(" ");
            words.error_at(
                token,
                format!("unknown Service type '{word}': write any of {all}"),
            )
        })
}

/// Reads the prefix of an annotation key, which is a DNS subdomain and a slash.
fn prefix(token: &Token, words: &ArgumentCursor<'_>) -> Result<String, ConfigError> {
    let text = &token.text;
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "-.".contains(c);
    match text.strip_suffix('/') {
        Some(domain) if !domain.is_empty() && domain.chars().all(is_allowed) => Ok(text.clone()),
        _ => Err(words.error_at(
            token,
            format!("'{text}': write a lower-case domain and a slash, as in internal.example.org/"),
        )),
    }
}

/// Parses the arguments of `target`: addresses and public address keywords, or a single host name.
fn read_targets(
    words: &mut ArgumentCursor<'_>,
    gateway: &mut K8sGateway,
) -> Result<(), ConfigError> {
    let tokens = words.expect_rest()?;
    gateway.targets = Vec::new();
    gateway.alias = None;
    for token in tokens {
        match (token.text.parse(), portolan_targets::alias(&token.text)) {
            (Ok(target), _) => gateway.targets.push(target),
            (_, Some(alias)) if tokens.len() == 1 => gateway.alias = Some(alias),
            (Err(remedy), _) => {
                return Err(words.error_at(
                    token,
                    format!("'{}': {remedy}, or one name alone", token.text),
                ));
            }
        }
    }
    Ok(())
}

/// Parses a duration of at most 24 hours.
fn read_time(words: &mut ArgumentCursor<'_>, what: &str) -> Result<Duration, ConfigError> {
    match words.duration(what)? {
        time if time <= Duration::from_hours(24) => Ok(time),
        _ => Err(words.error(format!("{what} is too long: write 0s to 24h"))),
    }
}
