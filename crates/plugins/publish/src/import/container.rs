//! The arguments and the environment of a container.

use super::draft::CorefileDraft;
use super::flags::ExternalDnsFlags;
use super::node::YamlNode;

/// Returns whether a container runs external-dns, and not one of its webhooks.
pub(super) fn is_external_dns(container: YamlNode<'_>) -> anyhow::Result<bool> {
    let mut has_provider = arguments(container)?
        .iter()
        .any(|argument| argument.split('=').next() == Some("--provider"));
    for variable in container.at("env")?.items() {
        has_provider |= variable.at("name")?.text() == Some("EXTERNAL_DNS_PROVIDER");
    }
    let image = container.at("image")?.text().unwrap_or_default();
    let image = image
        .rsplit('/')
        .next()
        .and_then(|it| it.split([':', '@']).next());
    let has_source = arguments(container)?
        .iter()
        .any(|it| it.starts_with("--source"));
    Ok(image == Some("external-dns") || has_provider && has_source)
}

/// Reads the external-dns flags and environment variables from a Kubernetes container
/// specification.
pub(super) fn read(
    container: YamlNode<'_>,
    flags: &mut ExternalDnsFlags,
    draft: &mut CorefileDraft,
) -> anyhow::Result<()> {
    flags.add_arguments(&arguments(container)?)?;
    read_variables(container.at("env")?, flags)?;
    if container.at("envFrom")?.is_set()? {
        draft.hold_for_unread("envFrom");
    }
    Ok(())
}

/// Reads a list of variables in the form of a container's `env`.
pub(super) fn read_variables(
    list: YamlNode<'_>,
    flags: &mut ExternalDnsFlags,
) -> anyhow::Result<()> {
    for variable in list.items() {
        let is_indirect = variable.at("valueFrom")?.is_set()?;
        let value = variable.at("value")?.text().unwrap_or_default();
        if let Some(name) = variable.at("name")?.text() {
            flags.add_variable(name, (!is_indirect).then_some(value));
        }
    }
    Ok(())
}

/// Returns a container's command-line arguments: its `command` without the program name, followed
/// by its `args`.
fn arguments(container: YamlNode<'_>) -> anyhow::Result<Vec<&str>> {
    let command = container.at("command")?.texts().into_iter().skip(1);
    Ok(command.chain(container.at("args")?.texts()).collect())
}
