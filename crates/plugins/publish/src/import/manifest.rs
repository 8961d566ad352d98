//! Finds external-dns in a YAML file: Helm values, a `HelmRelease` of Flux, or a workload.

use anyhow::{anyhow, bail};
use portolan_yaml::YamlDocument;

use super::draft::CorefileDraft;
use super::flags::ExternalDnsFlags;
use super::node::YamlNode;
use super::{container, helm};

/// The part of a YAML manifest that configures one instance of external-dns.
#[derive(Clone, Copy)]
enum ExternalDnsInstance<'d> {
    Values(YamlNode<'d>),
    HelmRelease(YamlNode<'d>),
    Container(YamlNode<'d>),
}

/// The paths of the container list in a Pod, in a Deployment or similar workload, and in a
/// `CronJob`.
const CONTAINER_PATHS: [&str; 3] = [
    "spec.containers",
    "spec.template.spec.containers",
    "spec.jobTemplate.spec.template.spec.containers",
];

/// Reads the settings of the single external-dns instance that a YAML file describes.
pub(super) fn read(
    text: &str,
    flags: &mut ExternalDnsFlags,
    draft: &mut CorefileDraft,
) -> anyhow::Result<()> {
    let documents = documents(text)?;
    let mut instances = Vec::new();
    for root in documents.iter().map(YamlNode::root) {
        if root.at("apiVersion")?.text().is_none() && !root.entries()?.is_empty() {
            instances.push(ExternalDnsInstance::Values(root));
            continue;
        }
        for object in root.at("items")?.items().chain([root]) {
            find(object, &mut instances)?;
        }
    }
    match instances[..] {
        [ExternalDnsInstance::Values(values)] => helm::read(values, None, flags, draft),
        [ExternalDnsInstance::HelmRelease(release)] => {
            if release.at("spec.valuesFrom")?.is_set()? {
                draft.hold_for_unread("valuesFrom");
            }
            let own = release.at("metadata.namespace")?.text();
            let namespace = release.at("spec.targetNamespace")?.text().or(own);
            helm::read(release.at("spec.values")?, namespace, flags, draft)
        }
        [ExternalDnsInstance::Container(container)] => container::read(container, flags, draft),
        [] => bail!(
            "external-dns is not in this file: give its Helm values, its HelmRelease, or the \
             output of 'kubectl get deployment NAME -o yaml'"
        ),
        _ => bail!(
            "this file describes {} instances of external-dns: import one at a time",
            instances.len()
        ),
    }
}

fn find<'d>(
    object: YamlNode<'d>,
    instances: &mut Vec<ExternalDnsInstance<'d>>,
) -> anyhow::Result<()> {
    if object.at("kind")?.text() == Some("HelmRelease")
        && (object.at("spec.values.provider")?.is_set()?
            || object.at("spec.chart.spec.chart")?.text() == Some("external-dns"))
    {
        instances.push(ExternalDnsInstance::HelmRelease(object));
    }
    for path in CONTAINER_PATHS {
        for container in object.at(path)?.items() {
            if container::is_external_dns(container)? {
                instances.push(ExternalDnsInstance::Container(container));
            }
        }
    }
    Ok(())
}

/// Parses each document of a multi-document YAML text. `---` at the start of a line always begins a
/// new document.
fn documents(text: &str) -> anyhow::Result<Vec<YamlDocument<'_>>> {
    let starts = text.match_indices("\n---").map(|(at, _)| at + 1);
    let is_marker = |at: &usize| {
        text.as_bytes()
            .get(at + 3)
            .is_none_or(u8::is_ascii_whitespace)
    };
    let mut documents = Vec::new();
    let mut start = 0;
    for end in starts.filter(is_marker).chain([text.len()]) {
        let part = text.get(start..end).unwrap_or_default();
        documents.push(portolan_yaml::parse(part).map_err(|error| {
            // Parse again with leading blank lines, so that the error has the file's line number.
            let before = text.get(..start).unwrap_or_default().lines().count();
            let again = portolan_yaml::parse(&("\n".repeat(before) + part)).err();
            anyhow!("this is not valid YAML: {}", again.unwrap_or(error))
        })?);
        start = end;
    }
    Ok(documents)
}
