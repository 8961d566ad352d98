//! The `forward` directive: forwards queries to upstream servers.

pub(crate) mod property;
mod upstream;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::net::SocketAddr;
use std::path::Path;
use std::path::PathBuf;
use std::time::Duration;

use ipnet::IpNet;
use portolan_proto::Name;
use portolan_proto::Rcode;

use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::diagnostic::IgnoredExtent;
use portolan_corefile::form::ArgumentFallback;
use portolan_corefile::form::ArgumentForm;
use portolan_corefile::form::DirectiveForm;
use portolan_corefile::form::TomlShape;
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveScope;
use portolan_corefile::token::RawDirective;
use portolan_corefile::words::ArgumentCursor;
use portolan_corefile::zone::parse_zones;

pub(crate) const FORM: DirectiveForm = DirectiveForm::new("forward FROM TO...")
    .shaped(TomlShape::Tables)
    .arguments(&[
        ArgumentForm::word("from").or(ArgumentFallback::Warn(".")),
        ArgumentForm::words("to"),
    ])
    .properties(property::PROPERTIES);

pub use upstream::Upstream;
pub use upstream::UpstreamHost;
pub use upstream::UpstreamServer;
pub use upstream::UpstreamTransport;

/// A `forward` directive for the names within one zone. If a block has several, they are tried in
/// file order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForwardStanza {
    /// Names within this zone are forwarded.
    pub from: Name,
    /// The upstreams: 1..=15, including those listed in files.
    pub to: Vec<Upstream>,
    /// Names within these zones are not forwarded, unless the zone is `from`.
    pub except: Vec<Name>,
    /// Whether upstreams are queried only over TCP.
    pub force_tcp: bool,
    /// Whether upstreams are queried over UDP first, even if the client used TCP.
    pub prefer_udp: bool,
    /// Whether the letter case of query names is randomized over UDP (DNS 0x20).
    pub case_randomization: bool,
    /// The time for which an idle connection is kept. Default 10 s.
    pub expire: Duration,
    /// The maximum lifetime of a connection, or `None` for no limit.
    pub max_age: Option<Duration>,
    /// The maximum number of idle connections per upstream, or `None` for no limit.
    pub max_idle_connections: Option<u32>,
    /// The time to wait for a response, which is above zero. Default 2 s.
    pub read_timeout: Duration,
    /// An upstream with more failed probes than this is down; 0 for never.
    /// Default 2.
    pub max_fails: u32,
    /// Attempts for one query; 0 for no limit, `None` for twice the number of
    /// upstreams.
    pub max_connect_attempts: Option<u32>,
    /// Certificates for encrypted upstreams.
    pub tls: Option<TlsFiles>,
    /// The name that the certificates of encrypted upstreams must match.
    pub tls_server_name: Option<String>,
    /// The policy that selects the first upstream to query.
    pub policy: ForwardPolicy,
    /// The settings for probing failed upstreams.
    pub health_check: HealthCheck,
    /// The maximum number of queries in flight, beyond which queries are refused. `None` means no
    /// limit.
    pub max_concurrent: Option<u32>,
    /// Whether special-use names are forwarded like others.
    pub forward_special_names: bool,
    /// The response codes that pass the query on to the next `forward` directive.
    pub next: BTreeSet<Rcode>,
    /// Whether an empty response passes the query on to the next `forward` directive.
    pub next_on_nodata: bool,
    /// Whether a query fails at once when every upstream is down.
    pub failfast: bool,
    /// The response codes that cause a retry at the next upstream.
    pub failover: BTreeSet<Rcode>,
    /// The HTTP method for DNS over HTTPS.
    pub doh_method: DohMethod,
    /// The local address from which queries are sent.
    pub source_address: Option<IpAddr>,
    /// Servers that resolve upstreams given by host name; empty for the
    /// system's.
    pub resolvers: Vec<SocketAddr>,
    /// Clients that may use the upstreams; `None` for the server's default,
    /// clients of local networks.
    pub allow_from: Option<AllowFrom>,
}

/// The policy that selects the first upstream to query.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum ForwardPolicy {
    /// A random upstream.
    #[default]
    Random,
    /// Each upstream in turn.
    RoundRobin,
    /// The first upstream, as long as it answers.
    Sequential,
    /// The upstream that answers fastest.
    Fastest,
}

/// The settings for probing an upstream after it has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HealthCheck {
    /// Time between probes. Default 0.5 s.
    pub interval: Duration,
    /// Whether probes set the RD (recursion desired) flag. Default yes.
    pub recursion_desired: bool,
    /// The name that probes query. Defaults to the root.
    pub qname: Name,
    /// Whether a SERVFAIL response fails the probe. Default no.
    pub strict: bool,
}

/// The certificate files of a TLS client.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct TlsFiles {
    /// The client certificate and its key.
    pub identity: Option<(PathBuf, PathBuf)>,
    /// The CA certificate that verifies the server, or `None` for the system's CA certificates.
    pub authority: Option<PathBuf>,
}

/// The HTTP method used for DNS over HTTPS.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum DohMethod {
    /// POST.
    #[default]
    Post,
    /// GET.
    Get,
}

/// An `allow_from` property: the clients that may use the upstreams or the console.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AllowFrom {
    /// Every client. For `forward`, this is an open resolver unless something else restricts
    /// access.
    Any,
    /// Clients within these networks.
    Networks(Vec<IpNet>),
    /// Clients within these networks, in addition to the default local clients.
    Local(Vec<IpNet>),
}

pub(crate) fn setup(
    scope: &mut DirectiveScope<'_>,
    written: &[&RawDirective],
) -> Vec<Located<ForwardStanza>> {
    written
        .iter()
        .filter_map(|directive| setup_one(scope, directive))
        .collect()
}

fn setup_one(
    scope: &mut DirectiveScope<'_>,
    directive: &RawDirective,
) -> Option<Located<ForwardStanza>> {
    let mut words = ArgumentCursor::arguments(scope.plugin, directive);
    let from = read_from(&mut words, scope);
    let from = scope.sink.ok_or_record(from);
    let mut forward = ForwardStanza::new(from.clone().unwrap_or_else(Name::root));
    let read = read_upstreams(&mut words, scope, &mut forward);
    scope.sink.ok_or_record(read);
    scope.properties(directive, |words, _| property::read(words, &mut forward));
    if let Some(tls) = &mut forward.tls {
        tls.resolve_against(scope.root);
    }
    check(scope, directive, &forward);
    from.map(|_| Located::new(forward, &directive.name.position))
}

impl TlsFiles {
    /// Resolves relative paths against `root`.
    fn resolve_against(&mut self, root: &Path) {
        let identity = self.identity.iter_mut().flat_map(|(cert, key)| [cert, key]);
        for path in identity.chain(&mut self.authority) {
            *path = root.join(&*path);
        }
    }
}

impl ForwardStanza {
    /// A stanza without upstreams and with every default.
    fn new(from: Name) -> Self {
        Self {
            from,
            to: Vec::new(),
            except: Vec::new(),
            force_tcp: false,
            prefer_udp: false,
            case_randomization: false,
            expire: Duration::from_secs(10),
            max_age: None,
            max_idle_connections: None,
            read_timeout: Duration::from_secs(2),
            max_fails: 2,
            max_connect_attempts: None,
            tls: None,
            tls_server_name: None,
            policy: ForwardPolicy::default(),
            health_check: HealthCheck {
                interval: Duration::from_millis(500),
                recursion_desired: true,
                qname: Name::root(),
                strict: false,
            },
            max_concurrent: None,
            forward_special_names: false,
            next: BTreeSet::new(),
            next_on_nodata: false,
            failfast: false,
            failover: BTreeSet::new(),
            doh_method: DohMethod::default(),
            source_address: None,
            resolvers: Vec::new(),
            allow_from: None,
        }
    }

    /// Returns whether this stanza forwards `name`.
    pub fn covers(&self, name: &Name) -> bool {
        let excepted = |zone: &Name| name.is_within(zone) && *name != self.from;
        name.is_within(&self.from) && !self.except.iter().any(excepted)
    }
}

/// Parses `FROM`.
fn read_from(
    words: &mut ArgumentCursor<'_>,
    scope: &mut DirectiveScope<'_>,
) -> Result<Name, ConfigError> {
    let token = words.expect()?;
    let zones = parse_zones(&token.text)
        .map_err(|error| words.error(format!("unable to normalize '{}': {error}", token.text)))?;
    let mut zones = zones.into_iter();
    let first = zones.next().ok_or_else(|| words.argument_error())?;
    if zones.next().is_some() {
        scope.sink.warn(
            &token.position,
            format!(
                "'{}' covers several reverse zones: only the first, {first}, is forwarded",
                token.text
            ),
        );
    }
    Ok(first)
}

/// Parses `TO…`.
fn read_upstreams(
    words: &mut ArgumentCursor<'_>,
    scope: &mut DirectiveScope<'_>,
    forward: &mut ForwardStanza,
) -> Result<(), ConfigError> {
    let tokens = words.expect_rest()?;
    let mut count = 0;
    for token in tokens {
        let upstream =
            Upstream::parse(&token.text).map_err(|message| words.error_at(token, message));
        let Some(upstream) = scope.sink.ok_or_record(upstream) else {
            count += 1;
            continue;
        };
        count += upstream.count(&token.position, scope.sink);
        forward.to.push(upstream);
    }
    if count == 0 {
        return Err(words.error("no valid upstream addresses found"));
    }
    if count > MAX_UPSTREAMS {
        return Err(words.error(format!(
            "more than {MAX_UPSTREAMS} TOs configured: {count} (a 'forward' directive can have at \
             most {MAX_UPSTREAMS} upstreams)"
        )));
    }
    Ok(())
}

/// Checks the constraints that span several properties of a stanza.
fn check(scope: &mut DirectiveScope<'_>, directive: &RawDirective, forward: &ForwardStanza) {
    if let Some(age) = forward.max_age
        && age < forward.expire
    {
        scope.error_at(
            &directive.name,
            format!(
                "max_age ({age:?}) must not be less than expire ({:?})",
                forward.expire
            ),
        );
    }
    let named = forward.to.iter().any(Upstream::has_server_name);
    if named && forward.tls_server_name.is_some() {
        scope.error_at(
            &directive.name,
            "both forward ('tls_servername') and proxy level ('%name' of an upstream) \
             TLS servernames are set",
        );
    }
    let encrypted = forward.to.iter().any(Upstream::is_encrypted);
    if !encrypted && (forward.tls.is_some() || forward.tls_server_name.is_some()) {
        scope.warn_ignored(
            &directive.name,
            IgnoredExtent::Part,
            "tls and tls_servername have no effect: no upstream is tls:// or https://",
        );
    }
}

/// The maximum number of upstreams in a stanza.
const MAX_UPSTREAMS: usize = 15;
