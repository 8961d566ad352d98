//! Converts a container's label request into table rows and desired records.

use std::net::IpAddr;
use std::sync::Arc;

use portolan_proto::{Name, Rdata};
use portolan_table::{DesiredRecord, PublishPrecedence, RecordPriority, RecordRow};

use crate::config::DockerConfig;
use crate::naming::labels::{
    ContainerDnsTarget, ContainerPublishRequest, HealthCheckLabel, LabelSite, ParsedContainerLabels,
};
use crate::naming::names::{PackedNames, covers};

/// The names that a container requests and their target, in compact form.
///
/// Rows are built on demand.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ContainerRecords {
    names: PackedNames,
    /// The number of explicit names at the start of `names`. The rest are derived from patterns.
    explicit_count: u32,
    /// The names that a reverse proxy serves for the container, if there are any.
    proxied: Option<PackedNames>,
    /// The sites behind the names that only a reverse proxy's labels provide, if there are any.
    sites: Option<Arc<[LabelSite]>>,
    /// Whether Compose created the container for a single command, with the labels of a service.
    is_one_off: bool,
    /// The target of the names, or `None` for the default target.
    target: Option<Box<ContainerDnsTarget>>,
    check: Option<Box<HealthCheckLabel>>,
    /// The TTL in seconds, or `None` for the configured one.
    ttl: Option<u32>,
    /// The request to publish names to external DNS servers, if any.
    published: Option<Box<ContainerPublishRequest>>,
    /// Whether a label forbids publishing any of the names.
    is_publish_disabled: bool,
    /// Whether the container yields any local or externally published records, provided that this
    /// host has an address.
    has_rows: bool,
}

impl ContainerRecords {
    pub(crate) fn new(request: &ParsedContainerLabels) -> Self {
        let has_target = match &request.target {
            Some(ContainerDnsTarget::Addresses(addresses)) => !addresses.is_empty(),
            Some(
                ContainerDnsTarget::Alias(_)
                | ContainerDnsTarget::Host
                | ContainerDnsTarget::Own(_)
                | ContainerDnsTarget::Public(_),
            )
            | None => true,
        };
        let has_served_names = has_target && !request.names.is_empty();
        let has_published_names = request
            .published
            .iter()
            .any(|published| !published.records.is_empty());

        Self {
            names: PackedNames::new(&request.names),
            explicit_count: u32::try_from(request.explicit_count).unwrap_or(u32::MAX),
            proxied: (!request.proxied.is_empty()).then(|| PackedNames::new(&request.proxied)),
            sites: (!request.sites.is_empty()).then(|| request.sites.as_slice().into()),
            is_one_off: request.is_one_off,
            target: request.target.clone().map(Box::new),
            check: request.check.clone().map(Box::new),
            ttl: request.ttl,
            is_publish_disabled: request.is_publish_disabled,
            has_rows: has_served_names || has_published_names,
            published: request.published.clone().map(Box::new),
        }
    }

    /// Returns these records with further names from patterns.
    pub(crate) fn with_derived(&self, names: impl ExactSizeIterator<Item = Name>) -> Self {
        if names.len() == 0 {
            return self.clone();
        }
        let all: Vec<_> = self.names.iter().chain(names).collect();
        Self {
            names: PackedNames::new(&all),
            ..self.clone()
        }
    }

    /// Returns these records without the explicit names that are `unwanted`.
    pub(crate) fn without(&self, unwanted: impl Fn(&Name) -> bool) -> Self {
        let mut names: Vec<_> = self.written().filter(|name| !unwanted(name)).collect();
        let explicit_count = u32::try_from(names.len()).unwrap_or(u32::MAX);
        names.extend(self.derived());
        let has_published_names = self
            .published
            .iter()
            .any(|published| !published.records.is_empty());
        Self {
            names: PackedNames::new(&names),
            explicit_count,
            has_rows: self.has_rows && (!names.is_empty() || has_published_names),
            ..self.clone()
        }
    }

    /// Returns the sites whose names lead to their proxy, sorted by name. There are none if the user has
    /// said where the names point.
    pub(crate) fn sites(&self, config: &DockerConfig) -> &[LabelSite] {
        if self.target.is_some() || config.settings.own_networks.is_some() {
            return &[];
        }
        self.sites.as_deref().unwrap_or_default()
    }

    pub(crate) fn names(&self) -> &PackedNames {
        &self.names
    }

    /// Returns whether the container yields any local or externally published records, provided
    /// that this host has an address.
    pub(crate) fn has_rows(&self) -> bool {
        self.has_rows
    }

    pub(crate) fn is_one_off(&self) -> bool {
        self.is_one_off
    }

    /// Returns whether a reverse proxy serves `name` for the container.
    pub(crate) fn is_proxied(&self, name: &Name) -> bool {
        self.proxied
            .iter()
            .flat_map(PackedNames::iter)
            .any(|rule| covers(&rule, name))
    }

    /// Returns whether the container's published ports or its networks may decide the address of its names.
    pub(crate) fn follows_ports(&self, config: &DockerConfig) -> bool {
        if self.target.is_some() {
            return false;
        }
        config.follows_ports() || (config.follows_lan_networks() && self.has_derived())
    }

    /// Returns whether the names may point to this host.
    pub(crate) fn follows_host(&self) -> bool {
        let target = self.target.as_deref();
        matches!(
            target,
            None | Some(
                ContainerDnsTarget::Host
                    | ContainerDnsTarget::Own(_)
                    | ContainerDnsTarget::Public(_)
            )
        )
    }

    /// Returns whether the container's names resolve to the addresses of this host. `own` contains
    /// the container's own addresses.
    pub(crate) fn uses_host(&self, own: &[IpAddr]) -> bool {
        match self.target.as_deref() {
            Some(ContainerDnsTarget::Host) => true,
            None | Some(ContainerDnsTarget::Own(_)) => own.is_empty(),
            Some(
                ContainerDnsTarget::Addresses(_)
                | ContainerDnsTarget::Public(_)
                | ContainerDnsTarget::Alias(_),
            ) => false,
        }
    }

    /// Returns whether the names of a Swarm service may point to the nodes of its tasks.
    pub(crate) fn may_follow_nodes(&self) -> bool {
        matches!(
            self.target.as_deref(),
            None | Some(ContainerDnsTarget::Own(_))
        )
    }

    pub(crate) fn check(&self) -> Option<&HealthCheckLabel> {
        self.check.as_deref()
    }

    /// Returns the addresses to use instead of the host's if the target label refers to the public
    /// (WAN) address, and otherwise `None`.
    pub(crate) fn public(&self, config: &DockerConfig) -> Option<Vec<IpAddr>> {
        match self.target.as_deref() {
            Some(ContainerDnsTarget::Public(targets)) => {
                Some(config.public.borrow().resolve(targets))
            }
            _ => None,
        }
    }

    /// Returns whether the names point to `wan`, the public address of both families.
    pub(crate) fn is_wan(&self, config: &DockerConfig) -> bool {
        match self.target.as_deref() {
            Some(ContainerDnsTarget::Public(targets)) => {
                targets.contains(&portolan_targets::AddressTarget::Wan)
            }
            Some(ContainerDnsTarget::Host) | None => config.settings.host_is_wan(),
            Some(_) => false,
        }
    }

    /// Returns the network that the target label names, if any.
    pub(crate) fn requested_network(&self) -> Option<&str> {
        match self.target.as_deref() {
            Some(ContainerDnsTarget::Own(networks)) => networks.first().map(String::as_str),
            _ => None,
        }
    }

    /// Returns the networks in which to look up the container's own address, or `None` if the names
    /// point elsewhere.
    pub(crate) fn own_networks<'a>(&'a self, config: &'a DockerConfig) -> Option<&'a [String]> {
        match self.target.as_deref() {
            Some(ContainerDnsTarget::Own(networks)) => Some(networks),
            Some(_) => None,
            None => config.settings.own_networks.as_deref(),
        }
    }

    /// Returns whether any name is derived from a pattern.
    pub(crate) fn has_derived(&self) -> bool {
        self.derived().next().is_some()
    }

    /// Builds the rows of the explicit names.
    pub(crate) fn rows(&self, config: &DockerConfig, host_ips: &[IpAddr]) -> Vec<RecordRow> {
        let mut rows = self.forward_rows(|| self.written(), config, host_ips);
        rows.extend(self.reverse_rows(self.written(), config, host_ips));
        rows
    }

    /// Builds the records of the names that are derived from patterns.
    pub(crate) fn derived_rows(
        &self,
        config: &DockerConfig,
        host_ips: &[IpAddr],
    ) -> Vec<RecordRow> {
        let mut rows = self.forward_rows(|| self.derived(), config, host_ips);
        // The PTR records of an explicit name would shadow those of derived names.
        if self.written().all(|name| name.is_wildcard()) {
            rows.extend(self.reverse_rows(self.derived(), config, host_ips));
        }
        rows
    }

    pub(crate) fn written(&self) -> impl Iterator<Item = Name> {
        let written = usize::try_from(self.explicit_count).unwrap_or(usize::MAX);
        self.names.iter().take(written)
    }

    pub(crate) fn derived(&self) -> impl Iterator<Item = Name> {
        let written = usize::try_from(self.explicit_count).unwrap_or(usize::MAX);
        self.names.iter().skip(written)
    }

    /// Returns the record data that all names share.
    pub(crate) fn data(&self, host_ips: &[IpAddr]) -> Vec<Rdata> {
        if let Some(ContainerDnsTarget::Alias(name)) = self.target.as_deref() {
            return vec![Rdata::Cname(name.clone())];
        }
        self.addresses(host_ips)
            .iter()
            .copied()
            .map(Rdata::from)
            .collect()
    }

    /// Builds the records that the block's publishers take from the container.
    pub(crate) fn desired_records(
        &self,
        config: &DockerConfig,
        host_ips: &[IpAddr],
    ) -> Vec<DesiredRecord> {
        let mut desired = self.labelled_desired_records(host_ips);
        if config.desires_all_names && !self.is_publish_disabled {
            desired.extend(self.unlabelled_desired_records(host_ips));
        }
        desired
    }

    /// Builds the records that the container's labels request to publish to external DNS servers.
    /// For a name in an external-dns label, that label's options apply.
    fn labelled_desired_records(&self, host_ips: &[IpAddr]) -> Vec<DesiredRecord> {
        let Some(published) = &self.published else {
            return Vec::new();
        };
        let named = published.records.iter().map(|record| {
            let data = match &record.target {
                Some(ContainerDnsTarget::Addresses(addresses)) => {
                    addresses.iter().copied().map(Rdata::from).collect()
                }
                Some(ContainerDnsTarget::Alias(name)) => vec![Rdata::Cname(name.clone())],
                Some(
                    ContainerDnsTarget::Host
                    | ContainerDnsTarget::Own(_)
                    | ContainerDnsTarget::Public(_),
                )
                | None => self.data(host_ips),
            };
            let has_requested_type =
                |data: &Rdata| record.rtype.is_none_or(|it| it == data.rtype());
            DesiredRecord {
                name: record.name.clone(),
                data: data.into_iter().filter(has_requested_type).collect(),
                ttl: record.ttl,
                proxied: published.proxied,
                provider_specific: None,
                publishers: published.publishers.clone(),
                priority: RecordPriority::Active,
                precedence: PublishPrecedence::Labelled,
            }
        });
        let is_named = |name: &Name| published.records.iter().any(|it| it.name == *name);
        let others = self
            .written()
            .filter(|name| published.includes_other_names && !is_named(name))
            .map(|name| DesiredRecord {
                name,
                data: self.data(host_ips),
                ttl: self.ttl,
                proxied: published.proxied,
                provider_specific: None,
                publishers: published.publishers.clone(),
                priority: RecordPriority::Active,
                precedence: PublishPrecedence::Labelled,
            });
        named.chain(others).collect()
    }

    /// Builds desired records for all served names, for publishers that do not require a label.
    fn unlabelled_desired_records(
        &self,
        host_ips: &[IpAddr],
    ) -> impl Iterator<Item = DesiredRecord> {
        let published = self.published.as_deref();
        let written = self
            .written()
            .map(|name| (name, PublishPrecedence::Explicit));
        let derived = self
            .derived()
            .map(|name| (name, PublishPrecedence::Derived));
        written
            .chain(derived)
            .map(move |(name, precedence)| DesiredRecord {
                name,
                data: self.data(host_ips),
                ttl: self.ttl,
                proxied: published.and_then(|it| it.proxied),
                provider_specific: None,
                publishers: published
                    .map(|it| it.publishers.clone())
                    .unwrap_or_default(),
                priority: RecordPriority::Active,
                precedence,
            })
    }

    /// Returns the addresses that the names point to. Empty for an alias.
    fn addresses<'a>(&'a self, host_ips: &'a [IpAddr]) -> &'a [IpAddr] {
        match self.target.as_deref() {
            Some(ContainerDnsTarget::Alias(_)) => &[],
            Some(ContainerDnsTarget::Addresses(addresses)) => addresses,
            Some(
                ContainerDnsTarget::Host
                | ContainerDnsTarget::Own(_)
                | ContainerDnsTarget::Public(_),
            )
            | None => host_ips,
        }
    }

    /// Builds one row per name and address, or a CNAME row per name.
    fn forward_rows<I: Iterator<Item = Name>>(
        &self,
        names: impl Fn() -> I,
        config: &DockerConfig,
        host_ips: &[IpAddr],
    ) -> Vec<RecordRow> {
        let ttl = self.ttl.unwrap_or(config.settings.ttl);
        let data = self.data(host_ips);
        // Until the address is known, the names must not get their public answers.
        if data.is_empty() && self.follows_host() {
            return names().map(RecordRow::placeholder).collect();
        }
        let mut rows = Vec::with_capacity(names().count() * data.len());
        for owner in names() {
            rows.extend(
                data.iter()
                    .map(|rdata| RecordRow::new(owner.clone(), rdata.clone(), ttl)),
            );
        }
        rows
    }

    /// Builds a PTR row from each address to the first of `names` that is not a wildcard.
    fn reverse_rows(
        &self,
        mut names: impl Iterator<Item = Name>,
        config: &DockerConfig,
        host_ips: &[IpAddr],
    ) -> Vec<RecordRow> {
        if !config.settings.reverse {
            return Vec::new();
        }
        let Some(name) = names.find(|name| !name.is_wildcard()) else {
            return Vec::new();
        };
        self.addresses(host_ips)
            .iter()
            .map(|&address| {
                RecordRow::new(
                    Name::reverse(address),
                    Rdata::Ptr(name.clone()),
                    self.ttl.unwrap_or(config.settings.ttl),
                )
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use portolan_table::TableLayerId;

    use super::*;
    use crate::engine::endpoint::EngineEndpoint;

    #[test]
    fn each_name_points_to_each_host_address() {
        let label_request = request(&["a.example", "*.b.example"], None);
        assert_eq!(
            lines(&label_request, &config()),
            [
                "a.example. 60 A(192.0.2.1)",
                "a.example. 60 Aaaa(2001:db8::1)",
                "*.b.example. 60 A(192.0.2.1)",
                "*.b.example. 60 Aaaa(2001:db8::1)",
            ]
        );
    }

    #[test]
    fn own_target_and_ttl_win() {
        let target = ContainerDnsTarget::Addresses(vec!["192.0.2.9".parse().unwrap()]);
        let mut label_request = request(&["a.example"], Some(target));
        label_request.ttl = Some(5);
        assert_eq!(
            lines(&label_request, &config()),
            ["a.example. 5 A(192.0.2.9)"]
        );
        let alias = ContainerDnsTarget::Alias("proxy.example".parse().unwrap());
        let label_request = request(&["a.example"], Some(alias));
        assert_eq!(
            lines(&label_request, &config()),
            ["a.example. 60 Cname(proxy.example.)"]
        );
    }

    #[test]
    fn reverse_records_lead_to_the_first_plain_name() {
        let mut config = config();
        config.settings.reverse = true;
        let target = ContainerDnsTarget::Addresses(vec!["192.0.2.9".parse().unwrap()]);
        let label_request = request(&["*.example", "b.example", "c.example"], Some(target));
        assert_eq!(
            lines(&label_request, &config).last().map(String::as_str),
            Some("9.2.0.192.in-addr.arpa. 60 Ptr(b.example.)")
        );
        assert_eq!(lines(&request(&["*.example"], None), &config).len(), 2);
    }

    #[test]
    fn derived_names_get_ptr_records_only_without_an_explicit_name() {
        let mut config = config();
        config.settings.reverse = true;
        for (written, expected) in [("a.example", 2), ("*.example", 4)] {
            let mut label_request = request(&[written, "b.example"], None);
            label_request.explicit_count = 1;
            let rows = ContainerRecords::new(&label_request).derived_rows(&config, &host_ips());
            assert_eq!(rows.len(), expected, "{written}");
        }
    }

    #[test]
    fn without_a_name_or_an_address_nothing_is_served() {
        let mut config = config();
        config.settings.reverse = true;
        let alias = ContainerDnsTarget::Alias("proxy.example".parse().unwrap());
        let nowhere = ContainerDnsTarget::Addresses(Vec::new());
        let here = &host_ips()[..];
        for (names, target, host_ips, has_rows, is_served) in [
            (&["a.example"][..], None, here, true, true),
            (&[], None, here, false, false),
            (&["a.example"], Some(nowhere), here, false, false),
            // This host may get an address yet.
            (&["a.example"], None, &[], true, false),
            (&["a.example"], Some(alias), &[], true, true),
        ] {
            let records = ContainerRecords::new(&request(names, target));
            assert_eq!(records.has_rows(), has_rows);
            let rows = records.rows(&config, host_ips);
            assert_eq!(rows.is_empty(), !has_rows);
            assert_eq!(rows.iter().all(RecordRow::is_placeholder), !is_served);
        }
    }

    fn config() -> DockerConfig {
        let endpoint = EngineEndpoint::Unix("/run/docker.sock".into());
        DockerConfig::new(TableLayerId(1), Arc::from("m"), endpoint, host_ips())
    }

    fn host_ips() -> Vec<IpAddr> {
        vec!["192.0.2.1".parse().unwrap(), "2001:db8::1".parse().unwrap()]
    }

    fn request(names: &[&str], target: Option<ContainerDnsTarget>) -> ParsedContainerLabels {
        let names: Vec<Name> = names.iter().map(|name| name.parse().unwrap()).collect();
        ParsedContainerLabels {
            explicit_count: names.len(),
            names,
            target,
            ..ParsedContainerLabels::default()
        }
    }

    fn lines(label_request: &ParsedContainerLabels, config: &DockerConfig) -> Vec<String> {
        let line = |row: &RecordRow| format!("{} {} {:?}", row.owner, row.ttl, row.rdata);
        let rows = ContainerRecords::new(label_request).rows(config, &host_ips());
        rows.iter().map(line).collect()
    }
}
