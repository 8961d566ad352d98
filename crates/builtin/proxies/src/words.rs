//! The words for the sites of `proxy-names`.

use std::sync::Arc;

use portolan_table::{
    HoldReason, HoldWords, ItemFacts, ItemLink, ItemPlace, LocalSource, SourceDetails,
    SourceGroupKind, SourceKind,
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
    is_service: true,
    edit_hint: "Edit the site in the proxy",
    group: &PROXY_PATH,
    title,
    details,
    hold: hold_words,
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

/// Returns the identity and the facts of a site. It keeps its identity when it moves to another line or file.
pub(crate) fn source_of(site: &Site) -> LocalSource {
    let kind = match site.proxy {
        Proxy::Nginx => &NGINX_SITE,
        Proxy::Caddy => &CADDY_SITE,
        Proxy::Traefik => &TRAEFIK_SITE,
    };
    let place = ItemPlace {
        name: Arc::clone(&site.place.file),
        line: site.place.line,
    };
    let link = if site.service.is_port_guessed {
        ItemLink::ProbableSite
    } else {
        ItemLink::Site
    };
    let facts = ItemFacts {
        place: Some(place),
        link: site.service.port.map(link),
        backend: site.service.backend.clone(),
        ..ItemFacts::default()
    };
    LocalSource::new(kind, Arc::clone(&site.root), site.name.to_string().into()).with_facts(facts)
}

/// Returns the path of the file that defines a site, or that is a source as a whole.
pub(crate) fn file_of(source: &LocalSource) -> &str {
    match &source.facts().place {
        Some(place) => &place.name,
        None => &source.name,
    }
}

/// Returns the path of a source's file, with the line if it has one.
pub(crate) fn place_of(source: &LocalSource) -> String {
    match &source.facts().place {
        Some(place) => place.to_string(),
        None => source.name.to_string(),
    }
}

fn hold_words(reason: HoldReason, host: &str) -> HoldWords {
    if reason != HoldReason::Removed {
        return HoldWords::usual(reason, host);
    }
    HoldWords {
        cause: "The name has just been removed from there. It is held for a few seconds, in case \
                the file is being saved."
            .to_owned(),
        remedy: format!("If it should stay, check the proxy's files on {host}."),
    }
}

/// Returns a title such as `Caddy site /srv/caddy/Caddyfile:12 (https, port 443)`.
fn title(site: &LocalSource) -> String {
    let label = site.kind.label;
    let place = place_of(site);
    match site.facts().site_port() {
        Some(port) if port.is_https => format!("{label} {place} (https, port {})", port.number),
        Some(port) => format!("{label} {place} (http, port {})", port.number),
        None => format!("{label} {place}"),
    }
}

fn details(site: &LocalSource) -> SourceDetails {
    let line = site.facts().place.as_ref().and_then(|place| place.line);
    SourceDetails {
        file: Some(file_of(site).to_owned()),
        line: line.map(|line| line as usize),
        ..SourceDetails::default()
    }
}

fn phrase(proxy: Proxy, details: &SourceDetails) -> String {
    let file = details.file();
    details.with_host(match details.line {
        Some(line) => format!("the {proxy} site at {file}:{line}"),
        None => format!("the {proxy} site in {file}"),
    })
}
