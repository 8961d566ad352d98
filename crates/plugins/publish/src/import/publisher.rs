//! The flags that all providers share: ownership, filters of records, and timing.

use std::ops::RangeInclusive;

use anyhow::ensure;
use ring::digest::{self, SHA256};

use super::draft::CorefileDraft;
use super::flags::ExternalDnsFlags;
use crate::PublishProviderKind;

const MAX_OWNER_LENGTH: usize = 40;

const DEFAULT_TYPES: [&str; 3] = ["A", "AAAA", "CNAME"];

/// Writes the properties of `publish` that do not depend on the provider.
pub(super) fn translate(
    provider: PublishProviderKind,
    flags: &mut ExternalDnsFlags,
    draft: &mut CorefileDraft,
) -> anyhow::Result<()> {
    ownership(provider, flags, draft)?;
    draft.publish.add("policy", flags.take("policy")?);
    names(flags, draft)?;
    types(flags, draft)?;

    let networks = flags.take_all("target-net-filter")?;
    if networks.is_empty()
        && matches!(
            provider,
            PublishProviderKind::Cloudflare | PublishProviderKind::Gandi
        )
    {
        // external-dns publishes private addresses too.
        draft.publish.add("networks", ["any"]);
    }
    draft.publish.add("networks", networks);
    draft
        .publish
        .add("exclude_networks", flags.take_all("exclude-target-net")?);

    let timeouts = [
        "webhook-provider-read-timeout",
        "webhook-provider-write-timeout",
    ];
    duration("interval", &["interval"], 10..=86_400, flags, draft)?;
    duration(
        "debounce",
        &["min-event-sync-interval"],
        0..=60,
        flags,
        draft,
    )?;
    duration("timeout", &timeouts, 1..=60, flags, draft)?;
    draft.is_dry_run = flags.take_switch("dry-run")?;
    if flags
        .take("log-level")?
        .is_some_and(|it| it == "debug" || it == "trace")
    {
        draft.directives.push("debug");
    }
    Ok(())
}

fn ownership(
    provider: PublishProviderKind,
    flags: &mut ExternalDnsFlags,
    draft: &mut CorefileDraft,
) -> anyhow::Result<()> {
    let old = flags
        .take("txt-owner-id")?
        .unwrap_or_else(|| "default".to_owned());
    let older = flags.take("migrate-from-txt-owner")?;
    let mut affixes = Vec::new();
    for flag in ["txt-prefix", "txt-suffix", "txt-wildcard-replacement"] {
        affixes.push(flags.take(flag)?.unwrap_or_default());
    }
    while affixes.pop_if(|it| it.is_empty()).is_some() {}
    draft.publish.add("owner", [new_owner(&old, &affixes)]);
    let is_encrypted = flags.take_switch("txt-encrypt-enabled")?;
    match flags.take("registry")?.as_deref() {
        None | Some("txt") => {
            for owner in [old].into_iter().chain(older) {
                let words = ["external-dns".to_owned(), owner];
                draft.publish.add("adopt", words.iter().chain(&affixes));
            }
            if is_encrypted {
                draft
                    .files
                    .add("adopt_key_file", ["/etc/provider/txt-encrypt-aes-key"]);
                flags.discard("txt-encrypt-aes-key");
                draft.note("Put the value of --txt-encrypt-aes-key into the 'adopt_key_file'.");
            }
        }
        Some("noop") if provider == PublishProviderKind::Webhook => {
            draft.publish.add("ownership", ["none"]);
        }
        Some(registry) => draft.note(format!(
            "With --registry={registry}, the existing records have no ownership records, and are \
             left alone. Take them over with 'portolan publish --take-over NAME...'."
        )),
    }
    Ok(())
}

/// Returns the owner ID for `publish`, which differs between external-dns instances whose ownership
/// TXT records differ.
///
/// Two clusters may share the owner `default` in a zone if their prefixes differ. With the same new
/// owner they would delete each other's records. The readable part loses case and punctuation, so a
/// hash is added unless it is just the old owner. The hash is the same in every release.
fn new_owner(old: &str, affixes: &[String]) -> String {
    let affix = affixes
        .iter()
        .take(2)
        .map(String::as_str)
        .collect::<String>();
    let text = format!("portolan {old} {}", affix.replace("%{record_type}", ""));
    let words: Vec<&str> = text
        .split(|c: char| !c.is_ascii_alphanumeric())
        .filter(|word| !word.is_empty())
        .collect();
    let mut owner = words.join("-").to_ascii_lowercase();
    if affixes.is_empty() && owner == format!("portolan-{old}") && owner.len() <= MAX_OWNER_LENGTH {
        return owner;
    }
    let identity = format!("{old}\n{}", affixes.join("\n"));
    let hash = digest::digest(&SHA256, identity.as_bytes())
        .as_ref()
        .first_chunk()
        .map_or(0, |octets| u32::from_be_bytes(*octets));
    owner.truncate(MAX_OWNER_LENGTH - 9);
    format!("{owner}-{hash:08x}")
}

fn names(flags: &mut ExternalDnsFlags, draft: &mut CorefileDraft) -> anyhow::Result<()> {
    let domains = flags.take_all("domain-filter")?;
    let excluded = flags.take_all("exclude-domains")?;
    let pattern = flags.take("regex-domain-filter")?;
    let exclusion = flags.take("regex-domain-exclusion")?;
    let has_expressions = pattern.is_some() || exclusion.is_some();
    let has_domains = !domains.is_empty() || !excluded.is_empty();
    if has_expressions && has_domains {
        draft.note(
            "Portolan filters names by 'domain', 'exclude' and the regular expressions. \
             external-dns used only the expressions: remove 'domain' and 'exclude' if names are \
             missing.",
        );
    }
    draft.publish.add("domain", domains);
    draft.publish.add("exclude", excluded);
    draft.publish.add("match", pattern);
    draft.publish.add("exclude_match", exclusion);
    Ok(())
}

fn types(flags: &mut ExternalDnsFlags, draft: &mut CorefileDraft) -> anyhow::Result<()> {
    let mut types = flags.take_all("managed-record-types")?;
    if types.is_empty() {
        types = DEFAULT_TYPES.map(str::to_owned).to_vec();
    }
    if flags.take_switch("rfc2136-create-ptr")? && !types.iter().any(|it| it == "PTR") {
        types.push("PTR".to_owned());
    }
    let excluded = flags.take_all("exclude-record-types")?;
    types.retain(|rtype| !excluded.iter().any(|it| it.eq_ignore_ascii_case(rtype)));
    let is_supported = |rtype: &String| DEFAULT_TYPES.contains(&rtype.as_str()) || rtype == "PTR";
    let (types, others): (Vec<_>, Vec<_>) = types.into_iter().partition(is_supported);
    ensure!(
        !types.is_empty(),
        "--managed-record-types and --exclude-record-types leave none of the types that Portolan \
         can publish: A, AAAA, CNAME and PTR"
    );
    if !others.is_empty() {
        draft.note(format!(
            "Records of these types are not published, and stay as they are: {}.",
            others.join(", ")
        ));
    }
    if types != DEFAULT_TYPES {
        draft.publish.add("types", types);
    }
    Ok(())
}

/// Sets `property` to the longest duration among the named flags, clamped to `allowed` seconds.
fn duration(
    property: &str,
    names: &[&str],
    allowed: RangeInclusive<u64>,
    flags: &mut ExternalDnsFlags,
    draft: &mut CorefileDraft,
) -> anyhow::Result<()> {
    let mut longest = None;
    for name in names {
        longest = longest.max(flags.take_duration(name)?);
    }
    if let Some(wanted) = longest.map(|it| it.as_secs()) {
        let seconds = wanted.clamp(*allowed.start(), *allowed.end());
        if seconds != wanted {
            draft.note(format!(
                "'{property}' is set to {seconds}s, because {wanted}s is not allowed."
            ));
        }
        draft.publish.add(property, [format!("{seconds}s")]);
    }
    Ok(())
}
