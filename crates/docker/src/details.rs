//! What only an inspection tells of a container: the variables that nginx-proxy reads, and
//! the names that it has for itself and in its networks.

use crate::variables::NginxProxyVariables;

/// How many aliases of a container are kept.
const MAX_ALIASES: usize = 1_000;

/// How much of a name is kept, in octets: a longer one is none, and its beginning says so
/// (RFC 1035 §2.3.4).
const MAX_NAME_LEN: usize = 256;

/// What only an inspection tells of a container.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ContainerDetails {
    /// Its variables, as far as they matter.
    pub(crate) variables: NginxProxyVariables,
    /// The name that it has for itself, unless that is its id.
    pub(crate) hostname: Option<String>,
    /// The names that it has in its networks, sorted, without its id.
    pub(crate) aliases: Vec<String>,
}

// === impl Details ===

impl ContainerDetails {
    /// Takes over what an inspection of the container `id` says.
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

/// The part of a name that is kept.
fn truncate_name(mut name: String) -> String {
    name.truncate(name.floor_char_boundary(MAX_NAME_LEN));
    name.shrink_to_fit();
    name
}

/// How many digits of its id an engine gives a container as its name.
const SHORT_ID_LEN: usize = 12;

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
