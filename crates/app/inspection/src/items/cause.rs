//! The causes that an explanation names, including those of plugins.

use serde::{Deserialize, Serialize};

/// The main or a secondary cause of an answer.
///
/// The variants are in the order of their words, by which equally likely causes are sorted.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AnswerCause {
    /// The name is a local alias.
    Alias,
    /// The name is an alias that leads back to itself.
    AliasLoop,
    /// No target of the name's pool is up.
    AllDown,
    /// A rule or a group's setting exempts the name from blocking.
    Allowed,
    /// The line that has the name cannot be parsed.
    BadLine,
    /// A source has an invalid form of the name.
    BadName,
    /// A Kubernetes object has an invalid target, record type or TTL.
    BadTarget,
    /// A list or a rule blocks the name.
    Blocked,
    /// An address in the answer is blocked, or the upstream filters the name.
    BlockedAddress,
    /// The target of an alias in the answer is blocked.
    BlockedAlias,
    /// The answer comes from the cache.
    Cached,
    /// The zone cannot be signed.
    CannotSign,
    /// The health check of a container with the name fails.
    CheckFails,
    /// A note about the simulated client.
    Client,
    /// The client may not use the upstreams, or may not see private names.
    ClientRefused,
    /// The zone uses compact denial of existence.
    CompactDenial,
    /// The answer shadows the records of another source.
    Covered,
    /// Another name keeps a wildcard from matching, or makes this one exist without records.
    DeeperName,
    /// The zone delegates the name to other servers.
    Delegated,
    /// The cache holds a negative answer, or the target of an alias does not exist.
    Denied,
    /// A directive answers by itself.
    Directive,
    /// Docker is unreachable, so new containers are not seen.
    DockerAway,
    /// The name is unknown, and the query gets no response.
    Dropped,
    /// The name has a dynamic record.
    Dynamic,
    /// The name's dynamic records were deleted.
    DynamicDeleted,
    /// Keys in etcd determine the answer.
    Etcd,
    /// A key in etcd is skipped.
    EtcdSkipped,
    /// The keys cannot be read from etcd.
    EtcdUnreachable,
    /// The cache holds a failure of the upstreams.
    Failed,
    /// The query goes to the upstreams.
    Forwarded,
    /// The records are held while their owner, its source or its member is away.
    Held,
    /// Another Kubernetes object takes precedence for the name.
    Hidden,
    /// A zone ignores the records of another source.
    HiddenByZone,
    /// A note about recent queries for the name.
    History,
    /// The answer comes from local records.
    Known,
    /// A Kubernetes cluster is unreachable, or has not listed its objects yet.
    KubernetesAway,
    /// A Kubernetes cluster forbids listing a kind of object.
    KubernetesForbidden,
    /// A source leaves the name out, as a proxy does with a site that it does not serve to the LAN.
    LeftOut,
    /// The name's only container is in its linger time.
    Lingers,
    /// The member that had the name is unreachable.
    MemberAway,
    /// A source has not been searched in time.
    Missing,
    /// A similar name exists.
    Misspelled,
    /// A source has the name, but no address for it.
    NoAddress,
    /// No server block matches the name.
    NoBlock,
    /// No listener of a Gateway matches the route that has the name.
    NoListener,
    /// The name points to this host's public address, which is unknown.
    NoPublicAddress,
    /// All upstreams fail.
    NoUpstream,
    /// No parent has accepted the route that has the name.
    NotAccepted,
    /// A container may not have the name.
    NotAllowed,
    /// No list or rule blocks the name, and the reader may learn no more.
    NotBlocked,
    /// There is no key for the name in etcd.
    NotInEtcd,
    /// The zone does not contain the name.
    NotInZone,
    /// A place that may have the name is not read.
    NotRead,
    /// A filter excludes the source that has the name.
    NotSelected,
    /// The name is not local, and no upstream is configured for it.
    Nowhere,
    /// The client or its group is offline.
    Offline,
    /// The name is published to other servers, but not served.
    OnlyPublished,
    /// A source has the name in another server block.
    OtherBlock,
    /// The name has no record of the queried type.
    OtherType,
    /// Blocking is paused.
    Paused,
    /// The answer comes from a pool.
    Pool,
    /// The upstream's CNAME chain bypasses a local name.
    PublicAlias,
    /// A source had the name until recently.
    Removed,
    /// The name is in a Traefik rule, but Traefik labels are not read.
    RuleNotRead,
    /// Safe search answers with an alias.
    SafeSearch,
    /// A source of names is unreachable, so its new names are not seen.
    SourceAway,
    /// The name is a special-use name, which is not forwarded.
    Special,
    /// The container or other item that has the name is not running.
    Stopped,
    /// The query asks for a zone transfer.
    Transfer,
    /// The container or other item that has the name is not healthy.
    Unhealthy,
    /// The name is not local, and does not fall through.
    Unknown,
    /// An update for the name was refused.
    UpdateRefused,
    /// The `whoami` directive answers with the client's address.
    Whoami,
    /// The answer comes from a local wildcard.
    Wildcard,
    /// The name is in a label that is not read.
    WrongLabel,
    /// The answer comes from a zone.
    Zone,
    /// The zone is not loaded or has expired.
    ZoneMissing,
    /// A word that this release does not know.
    #[serde(untagged)]
    Other(String),
}
