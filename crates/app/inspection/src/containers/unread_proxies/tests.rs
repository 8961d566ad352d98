use std::sync::Arc;

use portolan_sites::{ContainerMount, ProxyContainer, ProxyProduct};

use super::*;

const CADDYFILE: &str = "/etc/caddy/Caddyfile";
const NGINX_CONF: &str = "/etc/nginx/nginx.conf";

/// Parses mounts that are written as in a Compose file, with spaces between them.
fn mounts(text: &str) -> Vec<ContainerMount> {
    text.split_whitespace()
        .map(|mount| mount.split_once(':').unwrap())
        .map(|(source, destination)| ContainerMount {
            source: source.into(),
            destination: destination.into(),
        })
        .collect()
}

fn proxy(product: ProxyProduct, configuration: &str, mounted: &str) -> ProxyContainer {
    ProxyContainer {
        name: "proxy".to_owned(),
        product: Some(product),
        configuration: (!configuration.is_empty()).then(|| configuration.into()),
        mounts: mounts(mounted),
        network: ProxyNetwork::Host,
        ..ProxyContainer::default()
    }
}

fn caddy() -> ProxyContainer {
    proxy(ProxyProduct::Caddy, CADDYFILE, "/srv/caddy:/etc/caddy")
}

fn traefik() -> ProxyContainer {
    proxy(ProxyProduct::Traefik, "/rules", "/srv/rules:/rules")
}

fn engine(containers: impl IntoIterator<Item = ProxyContainer>) -> EngineProxies {
    EngineProxies {
        containers: containers.into_iter().map(Arc::new).collect(),
        ..EngineProxies::default()
    }
}

fn read(path: &str, setting: PathSetting) -> ReadFiles {
    ReadFiles {
        paths: [path.into()].into(),
        setting,
    }
}

/// Returns the hint for a single proxy while no files are read.
fn hint(container: ProxyContainer) -> Option<String> {
    hints(&engine([container]), &ReadFiles::default(), "nas").pop()
}

/// Returns the value of `PROXY_FILES` at the end of a hint.
fn value(hint: &str) -> Option<&str> {
    Some(hint.split_once("PROXY_FILES=")?.1)
}

#[test]
fn the_line_has_the_narrowest_path_with_the_sites() {
    use ProxyProduct::{Caddy, CaddyDockerProxy, Nginx, NginxProxyManager, NpmPlus, Swag, Traefik};

    for (product, configuration, mounted, expected) in [
        (
            Caddy,
            CADDYFILE,
            "/s/data:/data /s/conf:/etc/caddy",
            "/s/conf",
        ),
        (Caddy, CADDYFILE, "/s/Caddyfile:/etc/caddy/Caddyfile", "/s"),
        (Caddy, "/etc/caddy/home.caddy", "/s:/etc/caddy", "/s"),
        (
            Caddy,
            CADDYFILE,
            "/root/Caddyfile:/etc/caddy/Caddyfile",
            "/root/Caddyfile",
        ),
        (
            Caddy,
            CADDYFILE,
            "/home/me/Caddyfile:/etc/caddy/Caddyfile",
            "/home/me/Caddyfile",
        ),
        (CaddyDockerProxy, "/base/Caddyfile", "/s:/base", "/s"),
        (
            NginxProxyManager,
            NGINX_CONF,
            "/var/lib/docker/volumes/npm_data/_data:/data /s/keys:/etc/letsencrypt",
            "/var/lib/docker/volumes/npm_data/_data/nginx",
        ),
        (NpmPlus, "", "/opt/npm:/data", "/opt/npm/nginx"),
        (Swag, "/config/nginx/nginx.conf", "/s:/config", "/s/nginx"),
        (
            Nginx,
            NGINX_CONF,
            "/s:/etc/nginx /s/conf.d:/etc/nginx/conf.d",
            "/s",
        ),
        (
            Nginx,
            NGINX_CONF,
            "/s/keys:/etc/nginx/certs /s/a:/etc/nginx/conf.d",
            "/s/a",
        ),
        (
            Nginx,
            NGINX_CONF,
            "/s/templates:/etc/nginx/templates",
            "/s/templates",
        ),
        (
            Nginx,
            NGINX_CONF,
            "/s/a.conf:/etc/nginx/conf.d/default.conf",
            "/s",
        ),
        (
            Nginx,
            NGINX_CONF,
            "/dev/null:/etc/nginx/conf.d/default.conf /s/nginx.conf:/etc/nginx/nginx.conf",
            "/s",
        ),
        (Traefik, "/etc/traefik/rules", "/s:/etc/traefik", "/s/rules"),
        (
            Traefik,
            "/etc/traefik/rules.yml",
            "/s:/etc/traefik",
            "/s/rules.yml",
        ),
        (
            Traefik,
            "/t",
            "/s/acme.json:/t/acme.json /s/a.yml:/t/a.yml",
            "/s/a.yml",
        ),
    ] {
        let hint = hint(proxy(product, configuration, mounted)).unwrap();
        assert_eq!(value(&hint), Some(expected), "{mounted}");
        assert!(!hint.contains("second proxy"), "{hint}");
    }
}

#[test]
fn the_other_mounts_of_a_configuration_are_named_too() {
    let mounted = "/m/nginx.conf:/etc/nginx/nginx.conf /s/sites:/etc/nginx/conf.d";
    let hint = hint(proxy(ProxyProduct::Nginx, NGINX_CONF, mounted)).unwrap();
    assert_eq!(value(&hint), Some("/s/sites"));
    assert!(hint.contains("Some are in /m,"), "{hint}");
}

#[test]
fn a_proxy_without_mounted_files_that_can_be_read_gets_no_hint() {
    use ProxyProduct::{Caddy, CaddyDockerProxy, Nginx, NginxProxy, NginxProxyManager, Traefik};

    for (product, configuration, mounted) in [
        (Nginx, NGINX_CONF, "/s/html:/usr/share/nginx/html"),
        (Caddy, CADDYFILE, "/s/data:/data"),
        (Caddy, "/etc/caddy/caddy.json", "/s:/etc/caddy"),
        (CaddyDockerProxy, "", "/s:/config"),
        (NginxProxy, NGINX_CONF, "/s:/etc/nginx/conf.d"),
        (NginxProxyManager, NGINX_CONF, ""),
        (Traefik, "", "/s:/etc/traefik"),
    ] {
        let hint = hint(proxy(product, configuration, mounted));
        assert_eq!(hint, None, "{product}: {mounted}");
    }
}

#[test]
fn only_a_container_that_the_lan_reaches_as_a_proxy_gets_a_hint() {
    let published = |host: &str| {
        ProxyNetwork::Bridge(vec![PublishedPort {
            host: host.parse().unwrap(),
            container: 80,
        }])
    };
    for (network, is_expected) in [
        (published("0.0.0.0:80"), true),
        (published("192.0.2.1:443"), true),
        (ProxyNetwork::Own(vec![[192, 0, 2, 80].into()]), true),
        (published("0.0.0.0:8080"), false),
        (published("127.0.0.1:80"), false),
        (ProxyNetwork::Bridge(Vec::new()), false),
        (ProxyNetwork::Unknown, false),
    ] {
        let container = ProxyContainer {
            network: network.clone(),
            ..caddy()
        };
        assert_eq!(hint(container).is_some(), is_expected, "{network:?}");
    }
}

#[test]
fn a_proxy_whose_files_are_read_gets_no_hint() {
    let engine = EngineProxies {
        own_mounts: mounts("/srv/caddy:/proxy /srv/other:/srv/caddy/hidden"),
        ..engine([caddy()])
    };
    for (path, is_read) in [
        ("/srv/caddy", true),
        ("/srv/caddy/Caddyfile", true),
        ("/srv", true),
        ("/proxy", true),
        ("/srv/caddy2", false),
        ("/srv/caddy/hidden", false),
    ] {
        let hints = hints(&engine, &read(path, PathSetting::WithSites), "nas");
        assert_eq!(hints.is_empty(), is_read, "{path}");
    }
}

#[test]
fn no_line_replaces_the_path_of_another_proxy() {
    let second = "Traefik runs in container proxy on nas, but its files are not read. To serve its \
                  sites too, add /srv/rules as the reference of proxy-names describes for a \
                  second proxy.";
    let both = engine([caddy(), traefik()]);
    for (engine, read) in [
        (
            &engine([traefik()]),
            read("/etc/nginx", PathSetting::WithSites),
        ),
        (&both, read("/srv/caddy", PathSetting::WithoutSites)),
    ] {
        assert_eq!(hints(engine, &read, "nas"), [second]);
    }

    let hints = hints(&both, &ReadFiles::default(), "nas");
    assert_eq!(value(&hints[0]), Some("/srv/caddy"));
    assert_eq!(hints[1], second);
}

#[test]
fn the_line_replaces_a_mistyped_path() {
    let read = read("/srv/cady", PathSetting::WithoutSites);
    let hints = hints(&engine([caddy()]), &read, "nas");
    assert_eq!(value(&hints[0]), Some("/srv/caddy"));
}

#[test]
fn a_path_is_quoted_or_left_out_if_the_variable_cannot_have_it() {
    for (source, expected) in [
        ("/my $ites #1", Some("'/my $ites #1'")),
        ("/a,b", None),
        ("/a\nHOSTIP=192.0.2.1", None),
    ] {
        let mut container = caddy();
        container.mounts[0].source = source.into();
        assert_eq!(hint(container).as_deref().and_then(value), expected);
    }
}
