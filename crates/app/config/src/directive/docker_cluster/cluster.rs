//! The `cluster_…` properties of `docker-cluster`.

use std::net::IpAddr;
use std::net::Ipv4Addr;
use std::time::Duration;

use ipnet::IpNet;
use portolan_proto::Name;

use crate::directive::docker_cluster::secret::ClusterSecret;
use crate::directive::docker_cluster::values;
use crate::directive::docker_cluster::values::ClusterAddress;
use crate::directive::docker_cluster::values::ClusterSeed;
use crate::directive::docker_cluster::values::DEFAULT_DISCOVERY_PORT;
use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::token::Token;
use portolan_corefile::words::ArgumentCursor;
use portolan_corefile::words::is_true;

/// The cluster settings of `docker-cluster`, which share names with other servers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterOptions {
    /// Whether names are shared. Default no.
    pub enabled: bool,
    /// TCP and UDP port of the membership protocol, 1..=65535. Default 7946.
    pub port: u16,
    /// The members to join. If empty, members are discovered by broadcast.
    pub seeds: Vec<ClusterSeed>,
    /// The name of this member. Defaults to the host name.
    pub node_name: Option<String>,
    /// Address to bind. Default `0.0.0.0`.
    pub bind_address: IpAddr,
    /// The address at which other members reach this one. Detected by default.
    pub advertise: Option<ClusterAddress>,
    /// UDP port of discovery. Default 8889.
    pub discovery_port: u16,
    /// Label that keeps clusters apart, 128 octets of printable ASCII at
    /// most. Not secret. Default empty.
    pub label: String,
    /// The networks that members' addresses must be in. Empty allows any.
    pub networks: Vec<IpNet>,
    /// Zones that the names of other members must be in. Empty for any.
    pub allowed_zones: Vec<Name>,
    /// The time for which the records of a failed member are kept, at most 24 h. Default zero.
    pub dead_hold: Duration,
    /// The time for which other members keep this member's records after it leaves, at most 60 s.
    /// Default 400 ms.
    pub leave_hold: Duration,
    /// The maximum number of records per member, 1..=1000000. Default 65536.
    pub max_records: usize,
    /// The secrets for cluster traffic: the first encrypts, and all of them decrypt. Empty means
    /// plaintext.
    pub secrets: Vec<ClusterSecret>,
}

impl Default for ClusterOptions {
    fn default() -> Self {
        Self {
            enabled: false,
            port: 7946,
            seeds: Vec::new(),
            node_name: None,
            bind_address: IpAddr::V4(Ipv4Addr::UNSPECIFIED),
            advertise: None,
            discovery_port: DEFAULT_DISCOVERY_PORT,
            label: String::new(),
            networks: Vec::new(),
            allowed_zones: Vec::new(),
            dead_hold: Duration::ZERO,
            leave_hold: Duration::from_millis(400),
            max_records: 65_536,
            secrets: Vec::new(),
        }
    }
}

/// Parses a `cluster_…` property, and rejects any unknown property.
pub(super) fn read_property(
    words: &mut ArgumentCursor<'_>,
    cluster: &mut ClusterOptions,
) -> Result<(), ConfigError> {
    match words.current().text.as_str() {
        "cluster_enabled" => cluster.enabled = is_true(&words.expect()?.text),
        "cluster_port" => cluster.port = read(words, values::port)?,
        "cluster_seeds" => cluster.seeds.extend(read_list(words, values::seeds)?),
        "node_name" => cluster.node_name = Some(read(words, values::node_name)?),
        "cluster_bind_addr" => cluster.bind_address = read(words, values::bind_address)?,
        "cluster_advertise_addr" => {
            cluster.advertise = Some(read(words, values::advertise_address)?);
        }
        "discovery_port" => cluster.discovery_port = read(words, values::discovery_port)?,
        "cluster_label" => cluster.label = read(words, values::label)?,
        "cluster_networks" => cluster.networks.extend(read_list(words, values::networks)?),
        "cluster_allowed_zones" => {
            let zones = read_list(words, values::zones)?;
            cluster.allowed_zones.extend(zones);
        }
        "cluster_dead_hold" => {
            cluster.dead_hold = read(words, values::dead_hold)?;
        }
        "cluster_leave_hold" => {
            cluster.leave_hold = read(words, values::leave_hold)?;
        }
        "cluster_max_records" => cluster.max_records = read(words, values::max_records)?,
        "cluster_secret" => {
            return Err(words.error(
                "cluster_secret is not allowed in the configuration file: set the environment \
                 variable CLUSTER_SECRET, or name a file in cluster_secret_file",
            ));
        }
        _ => return Err(words.unknown_property()),
    }
    words.end()
}

/// Parses `PATH`. The file is read later, if the environment has no secret.
pub(super) fn read_secret_file(words: &mut ArgumentCursor<'_>) -> Result<Token, ConfigError> {
    let token = words.expect()?.clone();
    words.end()?;
    Ok(token)
}

/// Parses the single value of a property with `parse`.
fn read<T>(
    words: &mut ArgumentCursor<'_>,
    parse: impl FnOnce(&str) -> Result<T, String>,
) -> Result<T, ConfigError> {
    let property = words.current();
    let token = words.expect()?;
    parse(&token.text)
        .map_err(|problem| words.error(format!("invalid {}: {problem}", property.text)))
}

/// Reads the values of a property, each of which may be a list.
pub(super) fn read_list<T>(
    words: &mut ArgumentCursor<'_>,
    parse: impl Fn(&str) -> Result<Vec<T>, String>,
) -> Result<Vec<T>, ConfigError> {
    let property = words.current();
    let mut items = Vec::new();
    for token in words.expect_rest()? {
        let more = parse(&token.text).map_err(|problem| {
            words.error_at(token, format!("invalid {}: {problem}", property.text))
        })?;
        items.extend(more);
    }
    Ok(items)
}
