//! Container details that only an inspection provides: the environment variables of nginx-proxy,
//! the host name and the network aliases.

use crate::facts::SHORT_ID_LEN;
use crate::facts::variables::NginxProxyVariables;

/// Maximum number of aliases kept per container.
const MAX_ALIASES: usize = 1_000;

/// Names are truncated to this many octets, which is enough to show that an overlong name is
/// invalid (RFC 1035 §2.3.4).
const MAX_NAME_LEN: usize = 256;

/// The container details that Docker's inspect endpoint provides but its container list does not.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ContainerDetails {
    /// The container's nginx-proxy environment variables, such as `VIRTUAL_HOST`.
    pub(crate) variables: NginxProxyVariables,
    /// The container's host name, or `None` if it is empty or just the short ID.
    pub(crate) hostname: Option<String>,
    /// The container's network aliases, sorted and without its short ID.
    pub(crate) aliases: Vec<String>,
}

impl ContainerDetails {
    /// Builds the details from an inspection of the container `id`.
    pub(crate) fn new(
        id: &str,
        variables: NginxProxyVariables,
        hostname: String,
        aliases: impl IntoIterator<Item = String>,
    ) -> Self {
        let is_id = |name: &str| name.len() == SHORT_ID_LEN && id.starts_with(name);
        let is_name = |name: &String| !name.is_empty() && !is_id(name);
        let mut aliases: Vec<String> = aliases
            .into_iter()
            .filter(is_name)
            .map(truncate_name)
            .collect();
        aliases.sort_unstable();
        aliases.dedup();
        aliases.truncate(MAX_ALIASES);
        aliases.shrink_to_fit();
        Self {
            variables,
            hostname: Some(hostname).filter(is_name).map(truncate_name),
            aliases,
        }
    }
}

fn truncate_name(mut name: String) -> String {
    name.truncate(name.floor_char_boundary(MAX_NAME_LEN));
    name.shrink_to_fit();
    name
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_id_is_not_used_as_a_name() {
        let id = "0123456789abcdef";
        let aliases = ["b", "0123456789ab", "a", "b", ""].map(str::to_owned);
        let details = |hostname: &str| {
            let variables = NginxProxyVariables::default();
            ContainerDetails::new(id, variables, hostname.to_owned(), aliases.clone())
        };
        assert_eq!(details("0123456789ab").hostname, None);
        assert_eq!(details("").hostname, None);
        let details = details("mail.example.org");
        assert_eq!(details.hostname.as_deref(), Some("mail.example.org"));
        assert_eq!(details.aliases, ["a", "b"]);
    }

    #[test]
    fn aliases_and_hostname_are_truncated() {
        let aliases = (0..=MAX_ALIASES).map(|n| n.to_string());
        let hostname = "\u{e9}".repeat(MAX_NAME_LEN);
        let details =
            ContainerDetails::new("c1", NginxProxyVariables::default(), hostname, aliases);
        assert_eq!(details.aliases.len(), MAX_ALIASES);
        assert_eq!(details.hostname.unwrap().len(), MAX_NAME_LEN);
    }
}
