//! A list of servers as a person writes it.

use std::fmt;
use std::str::FromStr;

use tokio_rustls::rustls::pki_types::ServerName;

use super::Provider;
use crate::stanza::setup::{BACKUP_PREFIX, upstream};
use crate::{MAX_UPSTREAMS, UpstreamConfig};

/// One or more servers, each an upstream of `forward` other than a file, or a provider. The first is no backup.
///
/// It is displayed without the paths of URLs, which may identify an account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerList {
    servers: Vec<Server>,
    /// The number of servers in front of the backups.
    main_count: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Server {
    Provider(&'static Provider),
    Upstream(UpstreamConfig),
}

impl ServerList {
    /// Parses the result of [`Self::to_stored`].
    ///
    /// # Errors
    ///
    /// Fails with a message if a word is invalid, or is a provider that only a later release knows.
    pub fn from_stored(stored: &[String]) -> Result<Self, String> {
        let unknown = stored
            .iter()
            .map(|word| word.trim_prefix(BACKUP_PREFIX))
            .find(|word| is_bare_word(word) && Provider::named(word).is_none());
        match unknown {
            Some(word) => Err(format!("this release has no provider {word:?}")),
            None => stored.join(" ").parse(),
        }
    }

    /// Returns a word for each server, with the paths of URLs.
    pub fn to_stored(&self) -> Vec<String> {
        self.to_words(UpstreamConfig::to_text_with_path)
    }

    /// Returns a word for each server, as it may be shown.
    pub fn to_shown(&self) -> Vec<String> {
        self.to_words(UpstreamConfig::to_string)
    }

    /// Returns the provider, if the list consists of one.
    pub fn only_provider(&self) -> Option<&'static Provider> {
        match self.servers[..] {
            [Server::Provider(provider)] => Some(provider),
            _ => None,
        }
    }

    /// Returns the upstreams, with the addresses of providers in place of their names.
    pub fn upstreams(&self) -> Vec<UpstreamConfig> {
        self.servers.iter().flat_map(Server::upstreams).collect()
    }

    /// Returns the number of backups at the end of [`Self::upstreams`].
    pub(super) fn backup_count(&self) -> usize {
        self.servers
            .iter()
            .skip(self.main_count)
            .flat_map(Server::upstreams)
            .count()
    }

    fn to_words(&self, text_of: fn(&UpstreamConfig) -> String) -> Vec<String> {
        let mut words = Vec::new();
        for (index, server) in self.servers.iter().enumerate() {
            let prefix = if index < self.main_count {
                ""
            } else {
                BACKUP_PREFIX
            };
            let word = match server {
                Server::Provider(provider) => provider.name.to_owned(),
                Server::Upstream(upstream) => text_of(upstream),
            };
            words.push(format!("{prefix}{word}"));
        }
        words
    }
}

/// Parses servers that spaces, commas or semicolons separate. The error describes the mistake.
impl FromStr for ServerList {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut servers = Vec::new();
        let mut main_count = 0;
        let mut is_backup = false;
        for word in words(text) {
            is_backup |= word.starts_with(BACKUP_PREFIX);
            let server = Server::parse(word.trim_prefix(BACKUP_PREFIX))?;
            if !servers.contains(&server) {
                servers.push(server);
                main_count += usize::from(!is_backup);
            }
        }

        let list = Self {
            servers,
            main_count,
        };
        match list.upstreams().len() {
            0 => Err("name at least one server, such as quad9 or 192.168.1.1".to_owned()),
            _ if main_count == 0 => Err(format!(
                "all servers are backups; write at least one before '{BACKUP_PREFIX}'"
            )),
            count if count > MAX_UPSTREAMS => Err(format!(
                "these are {count} addresses, and the limit is {MAX_UPSTREAMS}"
            )),
            _ => Ok(list),
        }
    }
}

impl fmt::Display for ServerList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.to_shown().join(", "))
    }
}

impl Server {
    fn parse(word: &str) -> Result<Self, String> {
        if let Some(provider) = Provider::named(word) {
            return Ok(Self::Provider(provider));
        }
        if let Some(mistake) = usual_mistake(word) {
            return Err(mistake);
        }

        let upstream = upstream::parse_without_files(word, not_server)?;
        if let UpstreamConfig::Encrypted {
            server_name: Some(name),
            ..
        } = &upstream
            && ServerName::try_from(name.as_str()).is_err()
        {
            return Err(format!("{name:?} is not a valid name for a certificate"));
        }
        Ok(Self::Upstream(upstream))
    }

    fn upstreams(&self) -> Vec<UpstreamConfig> {
        match self {
            Self::Provider(provider) => provider.upstreams(),
            Self::Upstream(upstream) => vec![upstream.clone()],
        }
    }
}

/// Describes a word that was meant as something other than a server.
fn usual_mistake(word: &str) -> Option<String> {
    let message = match word {
        "router" => "the router has its own command, portolan upstreams router ADDRESS".to_owned(),
        "backup" => format!("write {BACKUP_PREFIX}SERVER, without a space"),
        _ if word.starts_with(['/', '.']) => {
            format!("{word:?} is a file, which only a Corefile can name; write the addresses in it")
        }
        // AdGuard Home writes [/ZONE/]SERVER.
        _ if word.starts_with("[/") => "give the zone apart from its servers (--zone)".to_owned(),
        _ if word.contains(":/") && !word.contains("://") => {
            "write two slashes after tls: or https:".to_owned()
        }
        _ if word.starts_with(['"', '\'', '“', '„', '‘']) => "use no quotes".to_owned(),
        _ => return None,
    };
    Some(message)
}

/// Iterates over the words of a list of servers.
pub(crate) fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|character: char| character.is_whitespace() || matches!(character, ',' | ';'))
        .filter(|word| !word.is_empty())
}

/// Returns whether a word has the form of a provider's name. A host without a dot is stored with its port.
fn is_bare_word(word: &str) -> bool {
    !word.contains(['.', ':'])
}

fn not_server(text: &str) -> String {
    let names = Provider::names();
    format!("{text:?} is not an IP address, a host name or a provider ({names})")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stored(text: &str) -> String {
        text.parse::<ServerList>().unwrap().to_stored().join(" ")
    }

    #[test]
    fn spaces_commas_and_semicolons_separate_servers() {
        assert_eq!(
            stored(" Quad9,192.0.2.1; 192.0.2.2#5335\t192.0.2.1:53;"),
            "quad9 192.0.2.1 192.0.2.2:5335"
        );
    }

    #[test]
    fn every_form_reads_back_from_its_stored_text() {
        let forms = "192.0.2.1 [2001:db8::1]:5353 2001:db8::2 fe80::1%eth0 [fe80::1%eth0]:54 unbound \
                     dns.example.org:54 tls://dns.example.org tls://192.0.2.1%dns.example.org:8853 \
                     tls://2001:db8::1%dns.example.org https://[2001:db8::1]:8443/a \
                     https://dns.example.org backup=google https://dns.example.org/abc123";
        for form in words(forms).map(|form| format!("192.0.2.9 {form}")) {
            let list: ServerList = form.parse().unwrap();
            assert_eq!(ServerList::from_stored(&list.to_stored()), Ok(list));
        }
    }

    #[test]
    fn a_provider_counts_with_its_addresses_among_the_backups() {
        let list: ServerList = "192.0.2.1 backup=cloudflare 192.0.2.2".parse().unwrap();
        assert_eq!(list.upstreams().len(), 4);
        assert_eq!(list.backup_count(), 3);
    }

    #[test]
    fn the_path_of_a_url_is_stored_but_not_shown() {
        let list: ServerList = "https://dns.example.org/abc123".parse().unwrap();
        assert_eq!(list.to_stored(), ["https://dns.example.org/abc123"]);
        assert_eq!(list.to_string(), "https://dns.example.org/...");
    }

    #[test]
    fn the_provider_of_a_later_release_is_not_taken_for_a_host() {
        assert_eq!(stored("unbound"), "unbound:53");
        let error = ServerList::from_stored(&["unbound".to_owned()]).unwrap_err();
        assert!(error.contains("no provider"), "{error}");
    }

    #[test]
    fn a_mistake_is_named() {
        let many: Vec<_> = (1..=14).map(|host| format!("192.0.2.{host}")).collect();
        for (text, expected) in [
            (" ,;", "at least one server"),
            ("/etc/resolv.conf", "is a file"),
            ("192.0.2.300", "or a provider (quad9, "),
            ("backup=quad9", "all servers are backups"),
            ("quad9 backup google", "backup=SERVER"),
            ("router 192.0.2.1", "its own command"),
            ("[/lan/]192.0.2.1", "--zone"),
            ("tls:/192.0.2.1", "two slashes"),
            ("“quad9”", "no quotes"),
            ("quic://192.0.2.1", "not supported"),
            ("tls://192.0.2.1%a..b", "name for a certificate"),
            (&format!("{} quad9", many.join(" ")), "16 addresses"),
        ] {
            let error = text.parse::<ServerList>().unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
