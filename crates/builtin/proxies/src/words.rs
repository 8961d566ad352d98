//! The words for the sites of `proxy-names`.
//!
//! Other members learn only the title of a source. So the name of a source has all that is known of its sites,
//! as in `/srv/caddy/Caddyfile:12 (https, port 443)`.

use std::sync::Arc;

use portolan_table::{
    LocalSource, RecordSource, SitePort, SourceDetails, SourceGroupKind, SourceKind,
};

use crate::site::{Proxy, Site};

/// A configured path as a group of sources.
pub static PROXY_PATH: SourceGroupKind = SourceGroupKind {
    word: "proxy",
    counted_as: None,
    heading: |path| format!("Proxy sites in {path}"),
    ..SourceGroupKind::FILE
};

pub(crate) static NGINX_SITE: SourceKind = SourceKind {
    word: "nginx-site",
    label: "nginx site",
    noun: "site",
    edit_hint: "Edit the site in the proxy",
    group: &PROXY_PATH,
    details,
    phrase: |details| phrase(Proxy::Nginx, details),
    ..SourceKind::FILE
};

pub(crate) static CADDY_SITE: SourceKind = SourceKind {
    word: "caddy-site",
    label: "Caddy site",
    phrase: |details| phrase(Proxy::Caddy, details),
    ..NGINX_SITE
};

pub(crate) static TRAEFIK_SITE: SourceKind = SourceKind {
    word: "traefik-site",
    label: "Traefik site",
    phrase: |details| phrase(Proxy::Traefik, details),
    ..NGINX_SITE
};

/// Returns the source that stands for the line of a site.
pub(crate) fn source_of(site: &Site) -> RecordSource {
    let kind = match site.proxy {
        Proxy::Nginx => &NGINX_SITE,
        Proxy::Caddy => &CADDY_SITE,
        Proxy::Traefik => &TRAEFIK_SITE,
    };
    let place = &site.place;
    let name = match site.service.port {
        Some(port) if port.is_https => format!("{place} (https, port {})", port.number),
        Some(port) => format!("{place} (http, port {})", port.number),
        None => place.to_string(),
    };
    RecordSource::new(kind, Arc::clone(&site.root), name.into())
}

/// Reads the name of a source. The limit on the length of a title may have cut off its end.
fn details(source: &LocalSource) -> SourceDetails {
    let (place, port) = source
        .name
        .rsplit_once(" (http")
        .unwrap_or((&source.name, ""));
    let (file, line) = match place.rsplit_once(':') {
        Some((file, line)) if let Ok(line) = line.parse() => (file, Some(line)),
        _ => (place, None),
    };
    SourceDetails {
        file: Some(file.to_owned()),
        line,
        site_port: parse_port(port),
        ..SourceDetails::default()
    }
}

/// Parses the text after `(http`.
fn parse_port(text: &str) -> Option<SitePort> {
    let (scheme_end, number) = text.strip_suffix(')')?.split_once(", port ")?;
    Some(SitePort {
        number: number.parse().ok()?,
        is_https: scheme_end == "s",
    })
}

fn phrase(proxy: Proxy, details: &SourceDetails) -> String {
    let file = details.file();
    details.with_host(match details.line {
        Some(line) => format!("the {proxy} site at {file}:{line}"),
        None => format!("the {proxy} site in {file}"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::site::{HTTP, HTTPS, Place, SiteService};

    #[test]
    fn the_name_of_a_source_gives_back_its_file_line_and_port() {
        for (file, line, port) in [
            ("/srv/Caddyfile", Some(12), Some(HTTPS)),
            ("/my (old) sites/a:b.conf", Some(1), Some(HTTP)),
            ("/traefik/a.yml", None, None),
        ] {
            let site = Site {
                name: "a.example.org".parse().unwrap(),
                proxy: Proxy::Caddy,
                root: "/".into(),
                place: Place {
                    file: file.into(),
                    line,
                },
                service: SiteService {
                    port,
                    ..SiteService::default()
                },
            };
            let details = details(source_of(&site).local().unwrap());
            assert_eq!(details.file(), file);
            assert_eq!(details.line, line.map(|line| line.try_into().unwrap()));
            assert_eq!(details.site_port, port);
        }
    }
}
