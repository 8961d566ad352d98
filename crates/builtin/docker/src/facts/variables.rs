//! Parses the environment variables that nginx-proxy reads.
//!
//! Other variables may be passwords, so they are never stored.

use std::fmt;

use saphyr_parser::{Event, Parser};
use serde_json::Value;

use crate::facts::image::ImageDefaults;
use crate::facts::proxy;

/// The nginx-proxy environment variables of a container.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct NginxProxyVariables {
    /// The value of `VIRTUAL_HOST`, if it is set.
    virtual_host: Option<String>,
    /// The value of `VIRTUAL_HOST_MULTIPORTS`, if it is set.
    multiports: Option<String>,
}

/// The error that `VIRTUAL_HOST_MULTIPORTS` is not a valid YAML map.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct InvalidVirtualHostMap;

const VIRTUAL_HOST: &str = "VIRTUAL_HOST";
const MULTIPORTS: &str = "VIRTUAL_HOST_MULTIPORTS";

impl NginxProxyVariables {
    /// Picks the variables out of the `NAME=value` entries of a container's environment.
    pub(crate) fn from_environment(entries: impl IntoIterator<Item: AsRef<str>>) -> Self {
        let mut variables = Self::default();
        for entry in entries {
            let entry = entry.as_ref();
            match entry.split_once('=').unwrap_or((entry, "")) {
                (VIRTUAL_HOST, value) => variables.virtual_host = Some(value.to_owned()),
                (MULTIPORTS, value) => variables.multiports = Some(value.to_owned()),
                _ => {}
            }
        }
        variables
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.virtual_host.is_none() && self.multiports.is_none()
    }

    /// Iterates over the names and values of the variables that are set.
    pub(crate) fn entries(&self) -> impl Iterator<Item = (&'static str, &str)> {
        [
            (VIRTUAL_HOST, &self.virtual_host),
            (MULTIPORTS, &self.multiports),
        ]
        .into_iter()
        .filter_map(|(name, value)| Some((name, value.as_deref()?)))
    }

    /// Removes the variables that have the same value in `image`, and returns their names.
    pub(crate) fn remove_inherited(&mut self, image: &ImageDefaults) -> Vec<&'static str> {
        let variables = [
            (VIRTUAL_HOST, &mut self.virtual_host),
            (MULTIPORTS, &mut self.multiports),
        ];
        let mut removed = Vec::new();
        for (name, value) in variables {
            if value.take_if(|it| image.has_variable(name, it)).is_some() {
                removed.push(name);
            }
        }
        removed
    }

    /// Returns the name of the variable that provides the hosts.
    pub(crate) fn key(&self) -> &'static str {
        match self.multiports {
            Some(_) => MULTIPORTS,
            None => VIRTUAL_HOST,
        }
    }

    /// Returns the container's hosts as written.
    ///
    /// # Errors
    ///
    /// Fails if `VIRTUAL_HOST_MULTIPORTS` is invalid. nginx-proxy then has no route either.
    pub(crate) fn hosts(&self) -> Result<Vec<String>, InvalidVirtualHostMap> {
        match (&self.multiports, &self.virtual_host) {
            (Some(map), _) => keys(map),
            (None, Some(list)) => Ok(list.split(',').map(str::to_owned).collect()),
            (None, None) => Ok(Vec::new()),
        }
    }
}

impl fmt::Debug for NginxProxyVariables {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Variables(...)")
    }
}

/// Removes the variables from the response to an inspection, before it is copied any further. Only those of
/// nginx-proxy stay, and those that identify a proxy and its configuration file.
///
/// # Errors
///
/// Fails if the response is not JSON.
pub(crate) fn remove_others(inspection: &[u8]) -> Result<Vec<u8>, serde_json::Error> {
    let mut container: Value = serde_json::from_slice(inspection)?;
    if let Some(Value::Array(entries)) = container.pointer_mut("/Config/Env") {
        entries.retain(|entry| {
            let entry = entry.as_str().unwrap_or_default();
            let name = entry.split_once('=').map_or(entry, |(name, _)| name);
            matches!(name, VIRTUAL_HOST | MULTIPORTS) || proxy::is_used_variable(name)
        });
    }
    serde_json::to_vec(&container)
}

/// Returns the top-level keys of a YAML or JSON map.
fn keys(text: &str) -> Result<Vec<String>, InvalidVirtualHostMap> {
    let mut keys = Vec::new();
    let mut depth = 0_usize;
    let mut expects_key = true;
    for event in Parser::new_from_str(text) {
        let (event, _) = event.map_err(|_| InvalidVirtualHostMap)?;
        match event {
            Event::MappingStart(..) | Event::SequenceStart(..) => {
                // The document must be a map, and its keys must not be collections.
                let is_allowed = match depth {
                    0 => matches!(event, Event::MappingStart(..)),
                    1 => !expects_key,
                    _ => true,
                };
                if !is_allowed {
                    return Err(InvalidVirtualHostMap);
                }
                depth += 1;
            }
            Event::MappingEnd | Event::SequenceEnd => {
                depth = depth.saturating_sub(1);
                expects_key |= depth == 1;
            }
            Event::Scalar(key, ..) => match depth {
                0 => return Err(InvalidVirtualHostMap),
                1 => {
                    if expects_key {
                        keys.push(key.into_owned());
                    }
                    expects_key = !expects_key;
                }
                _ => {}
            },
            Event::Alias(_) if depth == 1 => expects_key = !expects_key,
            _ => {}
        }
    }

    // A map without keys can only be written as `{}`.
    if keys.is_empty() && !text.contains('{') {
        Err(InvalidVirtualHostMap)
    } else {
        Ok(keys)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_nginx_proxy_variables_are_kept() {
        let read = |entries: &[&str]| NginxProxyVariables::from_environment(entries);
        let variables = read(&[
            "PASSWORD=x=y",
            "VIRTUAL_HOST=a.lan=b",
            "VIRTUAL_HOSTS=c",
            "Z",
        ]);
        assert_eq!(variables.virtual_host.as_deref(), Some("a.lan=b"));
        assert_eq!(variables.multiports, None);
        assert_eq!(read(&[]), NginxProxyVariables::default());
        assert_eq!(format!("{variables:?}"), "Variables(...)");
        let certificate = read(&["LETSENCRYPT_HOST=a.lan", "ACME_HOST=b.lan"]);
        assert_eq!(certificate.hosts(), Ok(Vec::new()));
    }

    #[test]
    fn other_variables_are_removed_from_an_inspection() {
        let inspection = br#"{"Config":{"Env":["PASSWORD=x","VIRTUAL_HOST=a.lan",7]}}"#;
        let rest = remove_others(inspection).unwrap();
        assert_eq!(rest, br#"{"Config":{"Env":["VIRTUAL_HOST=a.lan"]}}"#);
    }

    #[test]
    fn multiports_map_overrides_virtual_host() {
        for (map, expected) in [
            (
                "a.lan:\nb.lan:\n  /x: {port: 80}\n  /y:\n    dest: /\n'*.c.lan': {}",
                Ok(3),
            ),
            (r#"{"a.lan": {"/": {"port": 90}}, "b.lan": null}"#, Ok(2)),
            ("{}", Ok(0)),
            ("", Err(InvalidVirtualHostMap)),
            ("a.lan", Err(InvalidVirtualHostMap)),
            ("- a.lan", Err(InvalidVirtualHostMap)),
            ("a.lan: {", Err(InvalidVirtualHostMap)),
            ("a.lan: b: c", Err(InvalidVirtualHostMap)),
        ] {
            let variables = NginxProxyVariables {
                virtual_host: Some("d.lan".to_owned()),
                multiports: Some(map.to_owned()),
            };
            let hosts = variables.hosts().map(|hosts| hosts.len());
            assert_eq!(hosts, expected, "{map}");
        }
    }
}
