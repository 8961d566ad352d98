//! The facts that are gathered about a query in order to explain its answer.

mod absent;
pub mod collect;
mod inventory;
mod kubernetes;
mod left_out;
mod matches;
mod precedence;
pub(crate) mod rows;
mod split;
pub mod zones;

use std::borrow::Cow;
use std::net::IpAddr;
use std::time::Duration;

use portolan_corefile::source::LocalDataKind;
use portolan_docker::Linger;
use portolan_proto::{Rcode, Rtype};
use portolan_server::PassReason;
use portolan_sites::LeftOutReason;
use portolan_table::HoldReason;

use crate::active::directive::DirectiveKind;
use crate::items::{AnswerCause, RecordProvenance};
use crate::sources::kubernetes::KubernetesFailure;
use crate::sources::zones::ZoneState;

/// Everything known about a query and about the sources that could have affected its answer. Names
/// have no trailing dot.
#[derive(Clone, Debug)]
pub struct QueryFacts {
    /// The name that is looked up, after `rewrite`. Causes and remedies refer to it.
    pub(crate) name: String,
    /// The name in the client's query.
    pub(crate) qname: String,
    /// The queried type.
    pub(crate) rtype: Rtype,
    /// The result that the client gets.
    pub(crate) result: ClientQueryOutcome,
    /// The zone that answers, if one does.
    pub zone: Option<ZoneFacts>,
    /// The server block and the directives that decide about the query.
    pub(crate) routing: RoutingFacts,
    /// The local records of the name, and their sources.
    pub local: LocalNameFacts,
    /// The possible reasons why the name has no local records.
    pub missing: MissingNameFacts,
    /// The part that the cache and the upstreams have in the query.
    pub(crate) forwarding: ForwardingFacts,
}

/// The server block and the directives that decide about a query.
#[derive(Clone, Debug, Default)]
pub(crate) struct RoutingFacts {
    /// The server block that handles the query, named by its zone; `None` if no block matches.
    pub(crate) block: Option<ConfigDirectiveRef>,
    /// The directive that ends the query instead of passing it on, if one does.
    pub(crate) decider: Option<DecidingDirective>,
    /// The other directives that would also end the query, because they lack `fallthrough` for the
    /// name.
    pub(crate) further_deciders: Vec<ConfigDirectiveRef>,
    /// Whether the server block has no `forward`.
    pub(crate) lacks_forward: bool,
}

/// The local records of a queried name, and their sources.
#[derive(Clone, Debug, Default)]
pub struct LocalNameFacts {
    /// The kind of local data that the name has.
    pub known: LocalRecordPresence,
    /// The targets of the CNAME chain, in order.
    pub(crate) aliases: Vec<String>,
    /// The sources of the records in the answer.
    pub owners: Vec<RecordProvenance>,
    /// A source whose records for the name are shadowed, and the reason for that.
    pub(crate) shadowed: Option<(RecordProvenance, Precedence)>,
    /// A container whose generated name yields to the source of the answer.
    pub(crate) generated: Option<YieldedGeneratedName>,
    /// The sites that yield to the source of the answer, because they have no TLS.
    pub(crate) without_tls: Vec<RecordProvenance>,
    /// A source whose records for the name the zone ignores.
    pub(crate) hidden_by_zone: Option<RecordProvenance>,
    /// The wildcard that answers for the name, if any.
    pub(crate) wildcard: Option<String>,
    /// The situation of the name's only container, if its linger time is running.
    pub(crate) linger: Option<Linger>,
    /// The Kubernetes objects that have lost the addresses in the answer, each with the time for
    /// which those addresses are still served.
    pub(crate) held: Vec<(RecordProvenance, Duration)>,
    /// The reason why records in the answer are held, if they are, and their source.
    pub(crate) hold: Option<(HoldReason, RecordProvenance)>,
    /// The name of that source's group, such as its server, unless the source is on another member.
    pub(crate) held_group: Option<String>,
    /// The macvlan or ipvlan network of the name's only container and its address there, if the name
    /// points elsewhere.
    pub(crate) lan_address: Option<(String, IpAddr)>,
    /// The setting that keeps queries for MX, TXT and similar types of the name from upstreams.
    pub(crate) hidden_types: Option<HiddenRecordTypes>,
    /// The reason why the query is left to the upstreams although a local name matches it.
    pub(crate) passed_on: Option<PassReason>,
}

/// The reason why the answer takes precedence over the records of another source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Precedence {
    /// This directive runs first.
    Directive(&'static str),
    /// The member with this name has a source of a higher rank.
    Member(String),
}

/// A name from a pattern, which a site or another shared item has too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct YieldedGeneratedName {
    /// The container for which it is generated.
    pub(crate) owner: RecordProvenance,
    /// A name that still leads to that container.
    pub(crate) other_name: Option<String>,
}

/// The possible reasons why a queried name has no local records.
#[derive(Clone, Debug, Default)]
pub struct MissingNameFacts {
    /// The sources that mention the queried name but do not provide it, such as a stopped
    /// container, most likely cause first.
    pub(crate) near_misses: Vec<UnservedNameSource>,
    /// Hints about places, such as container labels, that may define the queried name but that the
    /// server is not configured to read.
    pub(crate) unread: Vec<String>,
    /// The source that provided the name until recently.
    pub(crate) former_owner: Option<FormerNameSource>,
    /// The time for which Docker has been unreachable, if its containers could provide the name.
    pub(crate) docker_unreachable_for: Option<Duration>,
    /// The name of another unreachable source that could provide the name, and the duration of its outage.
    pub(crate) away_source: Option<(String, Duration)>,
    /// The reason why a Kubernetes cluster that may provide the name is not being watched.
    pub(crate) kubernetes: Option<KubernetesFailure>,
    /// Whether the query fails because the initial object lists of a Kubernetes cluster have not
    /// been received yet.
    pub(crate) awaits_kubernetes: bool,
    /// Similar known names, each with whether it differs only by a likely typo.
    pub(crate) similar: Vec<(String, bool)>,
    /// Whether there are local names in the domain of a name that is not local itself.
    pub(crate) has_siblings: bool,
    /// Another name whose existence causes the negative answer (RFC 4592 §2.2), if any.
    pub deeper_name: Option<BlockingZoneName>,
}

/// The part that the cache and the upstreams have in a query.
#[derive(Clone, Debug, Default)]
pub(crate) struct ForwardingFacts {
    /// The client's address.
    pub(crate) client: String,
    /// The `allow_from` line that would admit the client, if it may not use the upstreams.
    pub(crate) allow_line: Option<String>,
    /// The `allow_private` line that would admit the client, if the name is hidden from it.
    pub(crate) allow_private_line: Option<String>,
    /// Whether the name is a special-use name, which is not forwarded.
    pub(crate) is_special: bool,
    /// Whether the configuration asks for the upstreams in the settings.
    pub(crate) takes_settings: bool,
    /// The address of the router, or a placeholder for it, if none has been chosen and one could be.
    pub(crate) offered_router: Option<String>,
    /// The sentence that says how the name gets other upstreams, unless that takes an edit of the Corefile.
    pub(crate) change_advice: Option<String>,
    /// The cache entry that answers, if any.
    pub(crate) cached: Option<CacheEntryFacts>,
    /// The upstreams that `forward` would query, in order.
    pub(crate) upstreams: Vec<UpstreamFacts>,
    /// The file and line of the `forward` directive that covers the name.
    pub(crate) forward: Option<String>,
    /// The reason why this server itself failed the query after forwarding it.
    pub(crate) forward_failure: Option<String>,
    /// A name in the upstream's CNAME chain that this server resolves differently.
    pub(crate) alias_target: Option<PublicAliasTarget>,
}

/// Details of a directive that has only addresses for a name but answers all query types for it,
/// which hides the upstream's MX, TXT and other records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HiddenRecordTypes {
    /// Whether the directive itself lacks `fallthrough` for the name.
    pub(crate) lacks_fallthrough: bool,
}

/// A name in the CNAME chain of a forwarded answer that this server resolves differently.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PublicAliasTarget {
    /// A local name, whose records were bypassed.
    Local {
        name: String,
        /// The record values that this server returns when the name is queried directly.
        values: Vec<String>,
        /// The source of those records, if the record table has them.
        owner: Option<Box<RecordProvenance>>,
    },
    /// A name in a forwarded zone, whose upstream was bypassed.
    Forwarded(String),
    /// A name that is looked up in its forwarded zone.
    Followed(String),
}

/// A name in a zone whose existence changes the answer for another (RFC 4592 §2.2).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockingZoneName {
    /// The existing name in the zone that causes the negative answer for the queried name.
    pub name: String,
    /// The wildcard that would answer otherwise.
    pub wildcard: Option<String>,
}

/// A reference to a directive or server block, with its location in the configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ConfigDirectiveRef {
    /// The name of the directive, or the zone of the server block.
    pub(crate) name: String,
    /// The file and line, if known.
    pub(crate) written: Option<String>,
}

/// The directive that ends a query instead of passing it on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DecidingDirective {
    /// Its name and location.
    pub(crate) directive: ConfigDirectiveRef,
    pub(crate) kind: DirectiveKind,
}

/// The facts about the zone that contains a queried name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ZoneFacts {
    /// The name of the zone.
    pub apex: String,
    /// The directive that serves the zone.
    pub(crate) directive: ConfigDirectiveRef,
    /// The kind of that directive.
    pub(crate) kind: Option<LocalDataKind>,
    /// The zone's state with respect to the queried name.
    pub state: ZoneState,
    /// The signing state, if this server signs the zone.
    pub(crate) signing: Option<ZoneSigningFacts>,
    /// Whether the zone contains the queried name with the zone's name appended again, which
    /// suggests a missing trailing dot.
    pub(crate) has_doubled_name: bool,
    /// The number of records in the zone.
    pub records: usize,
    /// The error that prevents the current zone file from being loaded, if any.
    pub(crate) file_error: Option<String>,
}

/// The state of the online DNSSEC signing of a zone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ZoneSigningFacts {
    /// The key tags of the active keys.
    pub(crate) keys: Vec<u16>,
    /// Whether the zone uses compact denial of existence.
    pub(crate) is_compact: bool,
    /// The reason why the zone currently cannot be signed, if any.
    pub(crate) error: Option<SigningError>,
}

/// The reason why a zone cannot be signed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SigningError {
    /// Every key is either not yet active or no longer active.
    NoActiveKey {
        /// A sentence fragment for the error message that names one DNSSEC key and says why it is
        /// not active.
        cause: String,
        /// A sentence that says how to make that key sign.
        remedy: String,
    },
    /// The system clock is earlier than the program's build date.
    Clock,
}

/// The result that a client gets for an explained query.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum ClientQueryOutcome {
    /// The server sends no response to the client.
    #[default]
    NoResponse,
    /// The server sends a response with this code and these record values.
    Response {
        /// The response code.
        code: Rcode,
        /// The values of the records of the queried type.
        values: Vec<String>,
    },
    /// The result depends on upstreams, which have not been queried.
    Upstreams,
}

/// The kind of local data that this server has for a queried name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum LocalRecordPresence {
    /// The name is not local.
    #[default]
    Nothing,
    /// The name has records of the queried type.
    Records,
    /// The name has records of these types, but none of the queried type.
    OtherTypes(Vec<String>),
    /// The name's CNAME chain loops.
    Loop,
}

/// A source that mentions a queried name but does not provide it, such as a stopped container, with
/// the reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UnservedNameSource {
    /// The container, file or other source.
    pub(crate) owner: RecordProvenance,
    /// The reason why the source does not provide the name.
    pub(crate) why: UnservedNameReason,
}

/// The reason why a source does not provide a name that it mentions. The most likely reasons come
/// first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum UnservedNameReason {
    /// The container is not running.
    Stopped,
    /// The container is not healthy.
    Unhealthy,
    /// The name is in a label that is not read.
    WrongLabel {
        /// The label that contains the name.
        label: String,
        /// The label to use instead.
        right: String,
    },
    /// The name is in a container label that only publishes it to external DNS servers and does not
    /// affect this server's answers.
    OnlyPublished {
        /// The container label that would make this server answer for the name as well.
        right: String,
    },
    /// The label contains an invalid form of the name.
    BadName {
        /// The invalid text.
        text: String,
    },
    /// The name is in a Traefik rule, but Traefik labels are not read.
    RuleNotRead {
        /// The file and line of `docker-cluster`.
        written: String,
    },
    /// The `only` filter of `docker-cluster` excludes the container.
    NotSelected {
        /// The file and line of `docker-cluster`.
        written: String,
        /// The container labels that the `only` filter of `docker-cluster` checks.
        labels: Vec<String>,
    },
    /// The line that contains the name cannot be parsed.
    BadLine {
        /// A clause that describes the error.
        error: String,
    },
    /// There is no address for the name.
    NoAddress,
    /// The source belongs to another server block.
    OtherBlock {
        /// That server block.
        block: ConfigDirectiveRef,
        /// The directive that has the source there.
        directive: &'static str,
    },
    /// The source is skipped for a reason that no other variant covers, as with an ignored
    /// Kubernetes object.
    LeftOut {
        /// The cause that the explanation names.
        cause: AnswerCause,
        /// A sentence fragment that says why the source is skipped.
        why: String,
        /// The suggested fix.
        remedy: Cow<'static, str>,
    },
    /// A rule gives no name to the site of a proxy.
    LeftOutSite(LeftOutFacts),
}

/// A site that would have given the queried name, if a rule had not left it out.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LeftOutFacts {
    /// The site's wildcard, unless the site has the queried name itself.
    pub(crate) wildcard: Option<String>,
    /// The rule that leaves it out.
    pub(crate) reason: LeftOutReason,
    /// The address of the proxy, if it is known.
    pub(crate) address: Option<String>,
    /// Whether the server block has no `custom-records`.
    pub(crate) lacks_custom_records: bool,
    /// The label with which the site's container can have the name anyway, if the site is in a container's labels.
    pub(crate) label: Option<String>,
}

/// A source that provided a name until recently.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FormerNameSource {
    /// The container, file or other source.
    pub(crate) owner: RecordProvenance,
    /// The time since the name was removed, unless that was before this server started.
    pub(crate) ago: Option<Duration>,
    /// Whether the cluster member that hosts the source is unreachable.
    pub(crate) is_member_unreachable: bool,
}

/// The facts about the cache entry that answers a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CacheEntryFacts {
    /// The remaining TTL in seconds; `None` if the entry has expired.
    pub(crate) remaining: Option<u32>,
    /// Whether the entry records that no upstream answered.
    pub(crate) is_failure: bool,
}

/// The address and health of an upstream that a query would be sent to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UpstreamFacts {
    /// Address and port.
    pub(crate) address: String,
    /// A phrase such as "times out" if the upstream is failing.
    pub(crate) failure: Option<String>,
    /// The response code with which it fails, if it responds.
    pub(crate) failure_code: Option<Rcode>,
    /// Whether it is asked only while the others are out of service.
    pub(crate) is_backup: bool,
}

impl UnservedNameReason {
    /// Returns whether the name is in a container label that the server reads, which shows that the
    /// container was meant to provide it.
    pub(crate) fn is_in_read_label(&self) -> bool {
        matches!(
            self,
            Self::Stopped
                | Self::Unhealthy
                | Self::BadName { .. }
                | Self::NotSelected { .. }
                | Self::NoAddress
                | Self::OtherBlock { .. }
        )
    }

    /// Returns whether the source has only a wildcard that is left out. Most names below one are meant to be public.
    pub(crate) fn is_left_out_wildcard(&self) -> bool {
        matches!(self, Self::LeftOutSite(site) if site.wildcard.is_some())
    }
}

impl ConfigDirectiveRef {
    /// Formats the name, followed by its location in parentheses if known.
    pub(crate) fn phrase(&self) -> String {
        match &self.written {
            Some(written) => format!("{} ({written})", self.name),
            None => self.name.clone(),
        }
    }
}

impl ZoneFacts {
    /// Formats the zone and its location for use in a sentence.
    pub(crate) fn phrase(&self) -> String {
        ConfigDirectiveRef {
            name: format!("the zone {}", self.apex),
            ..self.directive.clone()
        }
        .phrase()
    }

    /// Returns the remedy for a zone that is not loaded or has expired.
    pub(crate) fn remedy(&self) -> &'static str {
        match self.kind {
            Some(LocalDataKind::Secondary) => {
                "Check that the primary is running and allows zone transfers to this host."
            }
            _ => "See the log for the error in the zone file.",
        }
    }
}
