//! Parses the labels that request publishing to external DNS servers: those of external-dns, and
//! `portolan.publish`.

use std::collections::BTreeMap;
use std::sync::Arc;

use portolan_proto::{Name, Rtype};
use portolan_text::{unquoted, words};

use super::problems::{IgnoredLabelValues, bounded};
use super::target::{ContainerDnsTarget, read_target};
use crate::facts::Labels;

/// Label that says whether the names of a container are published, and by which publishers.
pub(super) const PUBLISH_LABEL: &str = "portolan.publish";

/// Label that says whether Cloudflare proxies the names of a container.
const PROXIED_LABEL: &str = "external-dns.io/cloudflare-proxied";

/// The prefix of the external-dns labels.
const PREFIX: &str = "external-dns.io/";

/// The records that a container requests to publish to external DNS servers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ContainerPublishRequest {
    /// The names from external-dns labels.
    pub(crate) records: Vec<ExternalDnsName>,
    /// Whether the container's other names are published as well.
    pub(crate) includes_other_names: bool,
    /// Whether Cloudflare should proxy the names, if a label sets that.
    pub(crate) proxied: Option<bool>,
    /// The names of the `publish` directives that should publish the records. Empty means all of
    /// them.
    pub(crate) publishers: Vec<Arc<str>>,
}

/// A name from an external-dns label, with its record options.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ExternalDnsName {
    pub(crate) name: Name,
    /// The target, or `None` for the target of the container's other names.
    pub(crate) target: Option<ContainerDnsTarget>,
    /// The TTL in seconds, if a label sets one.
    pub(crate) ttl: Option<u32>,
    /// The only record type to publish, if a label sets one.
    pub(crate) rtype: Option<Rtype>,
}

/// An external-dns `hostname` label.
struct HostnameLabel<'a> {
    key: &'a str,
    text: &'a str,
    /// The end of the key that its related labels share, such as `-2`.
    suffix: &'a str,
}

/// The options that all names of one `hostname` label share.
struct RecordOptions {
    target: Option<ContainerDnsTarget>,
    ttl: Option<u32>,
    rtype: Option<Rtype>,
}

/// Returns whether `portolan.publish=false` forbids publishing.
pub(super) fn is_disabled(labels: &Labels) -> bool {
    labels
        .get(PUBLISH_LABEL)
        .is_some_and(|text| unquoted(text).eq_ignore_ascii_case("false"))
}

/// Returns whether the label `key` is about publishing.
pub(super) fn is_read(key: &str) -> bool {
    key == PUBLISH_LABEL || key.starts_with(PREFIX)
}

/// Parses the publish labels. Returns `None` if the container requests no publishing.
pub(super) fn read(
    labels: &Labels,
    max_names: usize,
    problems: &mut IgnoredLabelValues,
) -> Option<ContainerPublishRequest> {
    if is_disabled(labels) {
        return None;
    }

    let mut request = ContainerPublishRequest::default();
    if let Some(text) = labels.get(PUBLISH_LABEL) {
        match unquoted(text).to_ascii_lowercase().as_str() {
            "true" => request.includes_other_names = true,
            "" => problems.add(
                PUBLISH_LABEL,
                text,
                "expected true, false or names of publishers",
            ),
            _ => {
                request.includes_other_names = true;
                let list = bounded(PUBLISH_LABEL, text, problems);
                request.publishers = words(list).take(max_names).map(Arc::from).collect();
            }
        }
    }
    request.proxied = read_proxied(labels, problems);
    request.records = read_external_dns_names(labels, max_names, problems);

    let has_names = request.includes_other_names || !request.records.is_empty();
    has_names.then_some(request)
}

fn read_proxied(labels: &Labels, problems: &mut IgnoredLabelValues) -> Option<bool> {
    let text = labels.get(PROXIED_LABEL)?;
    let is_proxied = unquoted(text).to_ascii_lowercase().parse::<bool>().ok();
    if is_proxied.is_none() {
        problems.add(PROXIED_LABEL, text, "expected true or false");
    }
    is_proxied
}

/// Returns up to `max_names` names from the external-dns `hostname` labels.
fn read_external_dns_names(
    labels: &Labels,
    max_names: usize,
    problems: &mut IgnoredLabelValues,
) -> Vec<ExternalDnsName> {
    let mut names = Vec::new();
    let mut excess = 0;
    for label in hostname_labels(labels) {
        let Some(options) = read_record_options(&label, labels, problems) else {
            continue;
        };
        for word in words(bounded(label.key, label.text, problems)) {
            match Name::from_host(word) {
                Ok(_) if names.len() >= max_names => excess += 1,
                Ok(name) => names.push(ExternalDnsName {
                    name,
                    target: options.target.clone(),
                    ttl: options.ttl,
                    rtype: options.rtype,
                }),
                Err(reason) => problems.add(label.key, word, reason),
            }
        }
    }

    if excess > 0 {
        let reason = format!("the container exceeds its limit of {max_names} names by {excess}");
        problems.add_many("external-dns.io/hostname", excess, reason);
    }
    names
}

/// Returns the `hostname` labels in the order of their numbers. The one without a number is first.
fn hostname_labels(labels: &Labels) -> impl Iterator<Item = HostnameLabel<'_>> {
    let by_number: BTreeMap<_, _> = labels
        .iter()
        .filter_map(|(key, text)| {
            let (number, suffix) = parse_hostname_key(key)?;
            Some(((number, suffix), HostnameLabel { key, text, suffix }))
        })
        .collect();
    by_number.into_values()
}

/// Parses the labels that belong to a `hostname` label. Returns `None` if its names must be skipped
/// because of their record type or target.
fn read_record_options(
    hostname: &HostnameLabel<'_>,
    labels: &Labels,
    problems: &mut IgnoredLabelValues,
) -> Option<RecordOptions> {
    let suffix = hostname.suffix;
    let related_label = |name: &str| {
        let key = format!("{PREFIX}{name}{suffix}");
        labels.get_key_value(&key)
    };

    let rtype = read_type(related_label("record-type"), problems)?;
    let target = match related_label("target") {
        // A target that cannot be used skips the names: the default is unlikely to be what was meant.
        Some((key, text)) if !unquoted(text).is_empty() => {
            Some(read_fixed_target(key, text, problems)?)
        }
        _ => None,
    };
    if !matches_type(rtype, target.as_ref()) {
        let type_name = rtype.map_or_else(String::new, |rtype| rtype.to_string());
        let reason = format!("the target does not match the record type {type_name}");
        problems.add(hostname.key, hostname.text, reason);
        return None;
    }

    let ttl = related_label("ttl").and_then(|(key, text)| read_ttl(key, text, problems));
    Some(RecordOptions { target, ttl, rtype })
}

/// Parses an external-dns `target` label. Returns `None` unless it has addresses or an alias.
fn read_fixed_target(
    key: &str,
    text: &str,
    problems: &mut IgnoredLabelValues,
) -> Option<ContainerDnsTarget> {
    match read_target(key, text, problems)? {
        target @ (ContainerDnsTarget::Addresses(_) | ContainerDnsTarget::Alias(_)) => Some(target),
        ContainerDnsTarget::Public(_) => {
            problems.add(
                key,
                text,
                "this target is only valid in the label portolan.target",
            );
            None
        }
        ContainerDnsTarget::Host | ContainerDnsTarget::Own(_) => None,
    }
}

/// Parses an external-dns `ttl` label, in which 0 sets no TTL.
fn read_ttl(key: &str, text: &str, problems: &mut IgnoredLabelValues) -> Option<u32> {
    let ttl = parse_ttl_seconds(unquoted(text));
    if ttl.is_none() {
        problems.add(key, text, "expected a TTL such as 300 or 5m");
    }
    ttl.filter(|ttl| *ttl > 0)
}

/// Parses the key of an external-dns `hostname` label into its optional number and the suffix that
/// its related labels share.
fn parse_hostname_key(key: &str) -> Option<(Option<u64>, &str)> {
    let suffix = key.strip_prefix(PREFIX)?.strip_prefix("hostname")?;
    if suffix.is_empty() {
        return Some((None, suffix));
    }
    let digits = suffix.strip_prefix('-')?;
    if !digits.bytes().all(|octet| octet.is_ascii_digit()) {
        return None;
    }
    let number = digits.parse().ok()?;
    Some((Some(number), suffix))
}

/// Parses a record type label. Returns `Some(None)` if no type is set, and `None` if the type is
/// not supported.
fn read_type(
    label: Option<(&str, &str)>,
    problems: &mut IgnoredLabelValues,
) -> Option<Option<Rtype>> {
    let Some((key, text)) = label.filter(|(_, text)| !unquoted(text).is_empty()) else {
        return Some(None);
    };
    let rtype = unquoted(text).parse::<Rtype>().ok();
    let known = rtype.filter(|rtype| [Rtype::A, Rtype::AAAA, Rtype::CNAME].contains(rtype));
    if known.is_none() {
        problems.add(key, text, "only A, AAAA and CNAME are published");
    }
    known.map(Some)
}

/// Returns whether `target` can produce a record of type `rtype`.
fn matches_type(rtype: Option<Rtype>, target: Option<&ContainerDnsTarget>) -> bool {
    match (rtype, target) {
        (None, _) | (_, None) => true,
        (Some(rtype), Some(ContainerDnsTarget::Addresses(addresses))) => {
            addresses.iter().any(|address| {
                let address_type = if address.is_ipv4() {
                    Rtype::A
                } else {
                    Rtype::AAAA
                };
                address_type == rtype
            })
        }
        (Some(rtype), Some(_)) => rtype == Rtype::CNAME,
    }
}

/// Parses a TTL given in seconds or as a duration such as `1h30m`. The result is capped at one day.
fn parse_ttl_seconds(text: &str) -> Option<u32> {
    if let Ok(seconds) = text.parse::<u32>() {
        return Some(seconds.min(super::ttl::MAX_TTL));
    }
    let mut total = 0_u32;
    let mut rest = text;
    while !rest.is_empty() {
        let end = rest.find(|c: char| !c.is_ascii_digit())?;
        let (number, unit) = rest.split_at_checked(end)?;
        let factor = match unit.chars().next()? {
            's' => 1,
            'm' => 60,
            'h' => 3600,
            _ => return None,
        };
        let part = number.parse::<u32>().ok()?.checked_mul(factor)?;
        total = total.checked_add(part)?;
        rest = unit.get(1..)?;
    }
    (!text.is_empty()).then_some(total.min(super::ttl::MAX_TTL))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses labels given one per line, with `e/` short for `external-dns.io/`.
    fn published(lines: &str) -> (Option<ContainerPublishRequest>, IgnoredLabelValues) {
        let lines = lines.lines().map(str::trim).filter(|line| !line.is_empty());
        let label = |line: &str| {
            let (key, text) = line.split_once('=').unwrap();
            let key = key.replace("e/", "external-dns.io/");
            (key, text.to_owned())
        };
        let mut problems = IgnoredLabelValues::default();
        let read = read(&lines.map(label).collect(), 100, &mut problems);
        (read, problems)
    }

    fn format_records(published: &ContainerPublishRequest) -> Vec<String> {
        let records = published.records.iter().map(|record| {
            let target = match &record.target {
                None => "host".to_owned(),
                Some(ContainerDnsTarget::Addresses(addresses)) => format!("{addresses:?}"),
                Some(ContainerDnsTarget::Alias(name)) => name.to_string(),
                Some(other) => panic!("{other:?}"),
            };
            let ttl = record.ttl.map_or_else(String::new, |ttl| format!(" {ttl}"));
            format!("{} {target}{ttl}", record.name)
        });
        records.collect()
    }

    #[test]
    fn names_are_ordered_by_number_despite_gaps() {
        let (found, problems) = published(
            "e/hostname-10=ten.example
             e/target-10=backend.internal
             e/hostname-2=two.example, *.two.example
             e/target-2=192.0.2.2
             e/ttl-2=1m30s
             e/hostname=\"one.example\"
             e/target=2001:db8::1
             e/record-type=aaaa
             e/ttl=0
             e/hostname-x=not.example
             e/hostname-3=host.example",
        );
        assert_eq!(
            format_records(&found.unwrap()),
            [
                "one.example. [2001:db8::1]",
                "two.example. [192.0.2.2] 90",
                "*.two.example. [192.0.2.2] 90",
                "host.example. host",
                "ten.example. backend.internal.",
            ]
        );
        assert_eq!(problems, IgnoredLabelValues::default());
    }

    #[test]
    fn invalid_values_are_skipped_and_reported() {
        for (labels, left, fragment) in [
            ("e/hostname=a.example\ne/record-type=MX", 0, "only A, AAAA"),
            (
                "e/hostname=a.example\ne/target=192.0.2.1\ne/record-type=AAAA",
                0,
                "the record type AAAA",
            ),
            ("e/hostname=a/b,c.example", 1, "not allowed"),
            (
                "e/hostname=a.example\ne/target=1.2.3",
                0,
                "neither an address",
            ),
            ("e/hostname=a.example\ne/ttl=soon", 1, "expected a TTL"),
            (
                "e/hostname=a.example\ne/cloudflare-proxied=on",
                1,
                "true or false",
            ),
            ("portolan.publish= ", 0, "expected true, false"),
        ] {
            let (found, problems) = published(labels);
            assert_eq!(
                found.map_or(0, |found| found.records.len()),
                left,
                "{labels}"
            );
            let descriptions = problems.descriptions.join(";");
            assert!(descriptions.contains(fragment), "{labels}: {descriptions}");
        }
    }

    #[test]
    fn publish_label_overrides_external_dns_labels() {
        let names = "e/hostname=a.example\nportolan.publish=";
        assert_eq!(published(&format!("{names}false")).0, None);
        let found = published(&format!("{names}true")).0.unwrap();
        assert!(found.includes_other_names && found.publishers.is_empty());
        let found = published(&format!("{names}inside, outside")).0.unwrap();
        assert_eq!(found.publishers, ["inside".into(), "outside".into()]);
        assert!(found.includes_other_names);
        assert!(
            !published("e/hostname=a.example")
                .0
                .unwrap()
                .includes_other_names
        );
    }
}
