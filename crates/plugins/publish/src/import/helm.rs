//! Derives the external-dns flags that the official and the Bitnami Helm charts generate from their
//! values.

use anyhow::ensure;

use super::container;
use super::draft::CorefileDraft;
use super::flags::{ExternalDnsFlags, is_flag_name};
use super::node::YamlNode;

/// The Helm values that become external-dns flags, each with its flag. A list value yields the flag
/// once for each item.
const FLAGS: &[(&str, &str)] = &[
    ("provider", "provider"),
    ("provider.name", "provider"),
    ("sources", "source"),
    ("policy", "policy"),
    ("registry", "registry"),
    ("interval", "interval"),
    ("logLevel", "log-level"),
    ("txtOwnerId", "txt-owner-id"),
    ("txtPrefix", "txt-prefix"),
    ("txtSuffix", "txt-suffix"),
    ("domainFilters", "domain-filter"),
    ("excludeDomains", "exclude-domains"),
    ("labelFilter", "label-filter"),
    ("annotationFilter", "annotation-filter"),
    ("annotationPrefix", "annotation-prefix"),
    ("gatewayNamespace", "gateway-namespace"),
    ("managedRecordTypes", "managed-record-types"),
    // Only Bitnami's chart has the following ones.
    ("namespace", "namespace"),
    ("dryRun", "dry-run"),
    ("regexDomainFilter", "regex-domain-filter"),
    ("regexDomainExclusion", "regex-domain-exclusion"),
    ("zoneIdFilters", "zone-id-filter"),
    ("zoneNameFilters", "zone-name-filter"),
    ("ingressClassFilters", "ingress-class"),
    ("serviceTypeFilter", "service-type-filter"),
    ("managedRecordTypesFilters", "managed-record-types"),
    ("fqdnTemplates", "fqdn-template"),
    ("ignoreHostnameAnnotation", "ignore-hostname-annotation"),
    ("publishInternalServices", "publish-internal-services"),
    ("publishHostIP", "publish-host-ip"),
    ("crd.apiversion", "crd-source-apiversion"),
    ("crd.kind", "crd-source-kind"),
    ("txtEncrypt.enabled", "txt-encrypt-enabled"),
    ("cloudflare.proxied", "cloudflare-proxied"),
    ("rfc2136.host", "rfc2136-host"),
    ("rfc2136.port", "rfc2136-port"),
    ("rfc2136.zone", "rfc2136-zone"),
    ("rfc2136.zones", "rfc2136-zone"),
    ("rfc2136.minTTL", "rfc2136-min-ttl"),
    ("rfc2136.tsigKeyname", "rfc2136-tsig-keyname"),
    ("rfc2136.tsigSecretAlg", "rfc2136-tsig-secret-alg"),
    ("rfc2136.useTLS", "rfc2136-use-tls"),
    ("rfc2136.rfc3645Enabled", "rfc2136-gss-tsig"),
];

/// The Helm values that refer to variables in a Secret or a `ConfigMap`, which the import cannot
/// read.
const UNREADABLE_VALUES: [&str; 3] = ["envFrom", "extraEnvVarsCM", "extraEnvVarsSecret"];

/// The Helm values that are read in addition to those in `FLAGS`.
const OTHER_READ_VALUES: [&str; 8] = [
    "args",
    "extraArgs",
    "env",
    "extraEnvVars",
    "namespaced",
    "namespaceOverride",
    "sourceNamespace",
    "watchReleaseNamespace",
];

/// Reads the Helm values of a release. `namespace` is the release's namespace, if known.
pub(super) fn read(
    values: YamlNode<'_>,
    namespace: Option<&str>,
    flags: &mut ExternalDnsFlags,
    draft: &mut CorefileDraft,
) -> anyhow::Result<()> {
    let subchart = values.at("external-dns")?;
    let values = if subchart.is_set()? { subchart } else { values };
    if values.at("args")?.is_set()? {
        flags.add_arguments(&values.at("args")?.texts())?;
    } else {
        add_defaults(values, namespace, flags, draft)?;
        for (path, flag) in FLAGS {
            for text in values.at(path)?.texts() {
                flags.add(flag, Some(text));
            }
        }
        add_extra_arguments(values.at("extraArgs")?, flags)?;
    }
    for key in ["env", "extraEnvVars"] {
        container::read_variables(values.at(key)?, flags)?;
    }
    report_other_values(values, draft)
}

/// Adds the flags that the charts set by default or derive from the release.
fn add_defaults(
    values: YamlNode<'_>,
    namespace: Option<&str>,
    flags: &mut ExternalDnsFlags,
    draft: &mut CorefileDraft,
) -> anyhow::Result<()> {
    flags.add("policy", Some("upsert-only"));
    if !values.at("sources")?.is_set()? {
        flags.add("source", Some("service"));
        flags.add("source", Some("ingress"));
    }
    if values.at("namespaced")?.is_set()? || values.at("watchReleaseNamespace")?.is_set()? {
        let source = values.at("sourceNamespace")?.text();
        let overridden = values.at("namespaceOverride")?.text();
        let namespace = source.or(overridden).or(namespace);
        // A reference, so that the user is asked for the namespace if no flag gives it.
        flags.add("namespace", namespace.or(Some("${RELEASE_NAMESPACE}")));
    }
    if values.at("provider")?.text() == Some("cloudflare")
        && values.at("cloudflare")?.is_set()?
        && values.at("cloudflare.proxied")?.text().is_none()
    {
        flags.add("cloudflare-proxied", None);
        draft.note(
            "The Helm value 'cloudflare' belongs to Bitnami's chart, which turns on Cloudflare's \
             proxy by default. Remove 'proxied' if you use the official chart.",
        );
    }
    Ok(())
}

/// Adds `extraArgs`, which is a list of arguments or a map from flags to values.
fn add_extra_arguments(extra: YamlNode<'_>, flags: &mut ExternalDnsFlags) -> anyhow::Result<()> {
    flags.add_arguments(&extra.texts())?;
    for (name, value) in extra.entries()? {
        ensure!(
            is_flag_name(name) && !name.starts_with('-'),
            "extraArgs: write each key as the name of a flag, without the leading dashes"
        );
        match value.texts().as_slice() {
            [] => flags.add_arguments(&[format!("--{name}")])?,
            texts => {
                for text in texts {
                    flags.add(name, Some(text));
                }
            }
        }
    }
    Ok(())
}

fn report_other_values(values: YamlNode<'_>, draft: &mut CorefileDraft) -> anyhow::Result<()> {
    let mut others = Vec::new();
    for (key, value) in values.entries()? {
        let is_read = OTHER_READ_VALUES.contains(&key)
            || FLAGS
                .iter()
                .any(|(path, _)| path.split('.').next() == Some(key));
        if !value.is_set()? || is_read {
            continue;
        }
        let lower = key.to_ascii_lowercase();
        let key = if key.chars().all(|c| c.is_ascii_alphanumeric()) {
            key
        } else {
            "(a key with other characters)"
        };
        if UNREADABLE_VALUES.contains(&key) {
            draft.hold_for_unread(key);
        } else if ["filter", "exclu", "ignore", "namespace", "class"]
            .iter()
            .any(|part| lower.contains(part) && !lower.starts_with("priority"))
        {
            draft.hold(format!(
                "The Helm value {key} is not known. It may be a filter that limits which names \
                 are published."
            ));
        } else {
            others.push(key);
        }
    }
    if !others.is_empty() {
        let others = others.join(", ");
        draft.note(format!(
            "These Helm values have no equivalent in a Corefile: {others}."
        ));
    }
    Ok(())
}
