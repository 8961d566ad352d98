use portolan_sites::ProxyProduct::{
    Caddy, CaddyDockerProxy, Nginx, NginxProxy, NginxProxyManager, NpmPlus, Swag, Traefik,
};
use serde_json::{Value, json};

use super::*;
use crate::engine::{inspection, lenient, list};
use crate::facts::variables::remove_others;

const TITLE: &str = "org.opencontainers.image.title";
const MAINTAINER: &str = "NGINX Docker Maintainers <docker-maint@nginx.com>";

fn inspect(container: &Value) -> Arc<ContainerProgram> {
    let response = remove_others(container.to_string().as_bytes()).unwrap();
    let response = lenient::object(str::from_utf8(&response).unwrap()).unwrap();
    inspection::convert("c1", response).proxy.unwrap()
}

fn inspected_role(config: &Value) -> ContainerRole {
    inspect(&json!({ "Config": config })).role.clone()
}

/// Returns the role that Docker's list shows for a container with this `Config`.
fn listed_role(config: &Value) -> ContainerRole {
    let words: Vec<_> = ["Entrypoint", "Cmd"]
        .into_iter()
        .filter_map(|key| config[key].as_array())
        .flatten()
        .filter_map(Value::as_str)
        .map(|word| {
            if word.contains(' ') {
                format!("'{word}'")
            } else {
                word.to_owned()
            }
        })
        .collect();
    let entries = json!([{
        "Id": "c1", "Image": config["Image"], "Labels": config["Labels"], "Command": words.join(" "),
    }]);
    let facts = list::parse(&entries.to_string()).remove(0);
    facts
        .proxy
        .map_or(ContainerRole::Other, |facts| facts.role.clone())
}

fn proxy(product: ProxyProduct, configuration: &str) -> ContainerRole {
    ContainerRole::Proxy(RecognizedProxy {
        product,
        configuration: (!configuration.is_empty()).then(|| configuration.into()),
        is_doubtful: false,
        is_controller: false,
    })
}

fn check_both(cases: &[(Value, ContainerRole)]) {
    for (config, expected) in cases {
        assert_eq!(inspected_role(config), *expected, "inspected {config}");
        assert_eq!(listed_role(config), *expected, "listed {config}");
    }
}

#[test]
fn a_container_that_only_uses_the_tools_of_a_proxy_is_none() {
    let one_off = json!({ "com.docker.compose.oneoff": "True" });
    let tools = [
        json!({ "Image": "caddy:2", "Cmd": ["caddy", "validate", "--config", "/etc/caddy/Caddyfile"] }),
        json!({ "Image": "caddy:2", "Cmd": ["sh"] }),
        json!({ "Image": "caddy:2", "Cmd": ["caddy", "run"], "Labels": one_off }),
        json!({ "Image": "nginx", "Cmd": ["/docker-entrypoint.sh", "nginx", "-t"] }),
        json!({ "Image": "traefik", "Cmd": ["/entrypoint.sh", "version"] }),
    ];
    check_both(&tools.map(|config| (config, ContainerRole::Other)));
    check_both(&[(
        json!({ "Cmd": ["sh", "-c", "nginx -t && nginx"] }),
        proxy(Nginx, "/etc/nginx/nginx.conf"),
    )]);
}

#[test]
fn the_usual_images_are_recognized_in_lists_and_inspections() {
    check_both(&[
        (
            json!({ "Entrypoint": ["/bin/caddy"], "Cmd": ["docker-proxy"], "Labels": { TITLE: "Caddy" } }),
            proxy(CaddyDockerProxy, ""),
        ),
        (
            json!({ "Image": "caddy:2", "Cmd": ["caddy", "run", "--config", "/etc/caddy/Caddyfile"] }),
            proxy(Caddy, "/etc/caddy/Caddyfile"),
        ),
        (
            json!({ "Entrypoint": ["/init"], "Labels": { "org.label-schema.name": "nginx-proxy-manager" } }),
            proxy(NginxProxyManager, "/data/nginx"),
        ),
        (
            json!({ "Image": "zoeyvid/npmplus:latest", "Entrypoint": ["tini", "--", "entrypoint.sh"] }),
            proxy(NpmPlus, "/data/nginx"),
        ),
        (
            json!({ "Entrypoint": ["/init"], "Labels": { TITLE: "Swag" } }),
            proxy(Swag, "/config/nginx/nginx.conf"),
        ),
        (
            json!({ "Entrypoint": ["/entrypoint.sh"], "Cmd": ["--api"], "Labels": { TITLE: "Traefik" } }),
            proxy(Traefik, ""),
        ),
        (
            json!({
                "Entrypoint": ["/app/docker-entrypoint.sh"], "Cmd": ["forego", "start", "-r"],
                "Labels": { "maintainer": MAINTAINER },
            }),
            proxy(NginxProxy, "/etc/nginx/nginx.conf"),
        ),
        (
            json!({ "Entrypoint": ["/docker-entrypoint.sh"], "Cmd": ["nginx", "-g", "daemon off;"] }),
            proxy(Nginx, "/etc/nginx/nginx.conf"),
        ),
        (
            json!({ "Image": "lscr.io/linuxserver/nginx", "Entrypoint": ["/init"] }),
            proxy(Nginx, "/config/nginx/nginx.conf"),
        ),
        (
            json!({ "Entrypoint": ["/bin/portolan"] }),
            ContainerRole::Portolan,
        ),
    ]);
}

#[test]
fn a_self_built_image_is_recognized_by_its_program_or_its_base() {
    let script = "envsubst </in >/out && nginx -t && exec nginx -g 'daemon off;'";
    check_both(&[
        (
            json!({ "Cmd": ["/usr/bin/tini", "-s", "--", "/opt/caddy", "run", "-c=/srv/Caddyfile"] }),
            proxy(Caddy, "/srv/Caddyfile"),
        ),
        (
            json!({ "Cmd": ["/bin/sh", "-ec", script] }),
            proxy(Nginx, "/etc/nginx/nginx.conf"),
        ),
        (
            json!({ "Cmd": ["sh", "-c", "TZ=UTC nginx -c /srv/main.conf"] }),
            proxy(Nginx, "/srv/main.conf"),
        ),
        (
            json!({ "Cmd": ["/usr/bin/openresty"] }),
            proxy(Nginx, "/usr/local/openresty/nginx/conf/nginx.conf"),
        ),
        (
            json!({ "Cmd": ["/traefik", "--providers.File.Filename", "/routes.yml"] }),
            proxy(Traefik, "/routes.yml"),
        ),
        (
            json!({ "Cmd": ["/start"], "Labels": { "maintainer": MAINTAINER } }),
            proxy(Nginx, "/etc/nginx/nginx.conf"),
        ),
        (
            json!({ "Image": "registry.lan:5000/caddy@sha256:ab", "Cmd": ["/start.sh"] }),
            proxy(Caddy, "/etc/caddy/Caddyfile"),
        ),
    ]);
}

#[test]
fn tools_with_the_name_of_a_proxy_are_not_proxies() {
    let others = [
        json!({ "Image": "traefik/whoami", "Entrypoint": ["/whoami"], "Labels": { TITLE: "whoami" } }),
        json!({ "Image": "thomseddon/traefik-forward-auth:2", "Cmd": ["./traefik-forward-auth"] }),
        json!({
            "Image": "nginx/nginx-prometheus-exporter", "Labels": { TITLE: "NGINX Prometheus Exporter" },
            "Cmd": ["/usr/bin/nginx-prometheus-exporter"],
        }),
        json!({ "Image": "someone/caddy-logs", "Cmd": ["goaccess", "--log-format", "caddy"] }),
        json!({ "Image": "alpine:nginx", "Cmd": ["sh", "-c", "tail -f /var/log/nginx"] }),
        json!({ "Image": "nginxproxy/docker-gen", "Cmd": ["docker-gen", "-notify-sighup", "nginx"] }),
        json!({ "Cmd": ["/usr/bin/docker-proxy"] }),
        json!({ "Cmd": ["sh", "-c"] }),
        json!({}),
    ];
    check_both(&others.map(|config| (config, ContainerRole::Other)));
}

#[test]
fn an_inspection_adds_the_variables_and_the_working_directory() {
    for (config, expected) in [
        (
            json!({ "Cmd": ["caddy", "run"], "WorkingDir": "/srv" }),
            proxy(Caddy, "/srv/Caddyfile"),
        ),
        (
            json!({ "Cmd": ["caddy", "run", "--config", "../etc/./my sites"], "WorkingDir": "/srv" }),
            proxy(Caddy, "/etc/my sites"),
        ),
        (
            json!({ "Cmd": ["nginx", "-p", "web", "-c", "main.conf"] }),
            proxy(Nginx, "/web/main.conf"),
        ),
        (
            json!({ "Cmd": ["caddy", "docker-proxy"], "Env": ["CADDY_DOCKER_CADDYFILE_PATH=/base"] }),
            proxy(CaddyDockerProxy, "/base"),
        ),
        (
            json!({ "Cmd": ["traefik"], "Env": ["TRAEFIK_PROVIDERS_FILE_DIRECTORY=/rules"] }),
            proxy(Traefik, "/rules"),
        ),
    ] {
        assert_eq!(inspected_role(&config), expected, "{config}");
        let ContainerRole::Proxy(listed) = listed_role(&config) else {
            panic!("{config}");
        };
        assert_ne!(ContainerRole::Proxy(listed), expected, "{config}");
    }
}

#[test]
fn a_configuration_that_is_no_known_file_is_left_open() {
    let cases = [
        json!({ "Cmd": ["caddy", "reverse-proxy", "--to", "app:80"] }),
        json!({ "Cmd": ["caddy", "run", "--config", "-"] }),
        json!({ "Cmd": ["sh", "-c", "caddy run --config /etc/$SITE"] }),
    ];
    check_both(&cases.map(|config| (config, proxy(Caddy, ""))));
}

#[test]
fn a_version_variable_is_the_weakest_sign() {
    let recognized = |program: &str| {
        let config = json!({ "Cmd": [program], "Env": ["CADDY_VERSION=2"] });
        let facts = inspect(&json!({ "Config": config }));
        let proxy = facts.proxy().unwrap();
        (proxy.product, proxy.is_doubtful)
    };
    assert_eq!(recognized("/start"), (Caddy, true));
    assert_eq!(recognized("nginx"), (Nginx, false));
}

#[test]
fn mounts_have_their_path_on_the_host() {
    let facts = inspect(&json!({
        "Mounts": [
            { "Type": "volume", "Source": "/volumes/all/_data", "Destination": "/etc/caddy" },
            { "Type": "tmpfs", "Source": "", "Destination": "/tmp" },
            { "Type": "bind", "Source": "/srv/pages", "Destination": "/srv" },
        ],
        "HostConfig": { "Mounts": [{ "Target": "/etc/caddy", "VolumeOptions": { "Subpath": "caddy" } }] },
    }));
    let sources: Vec<_> = facts.mounts.iter().map(|mount| &mount.source).collect();
    assert_eq!(sources, ["/srv/pages", "/volumes/all/_data/caddy"]);
}

#[test]
fn the_mounts_of_a_container_are_limited() {
    let mount = json!({ "Source": "/a".repeat(500), "Destination": "/b" });
    let facts = inspect(&json!({ "Mounts": vec![mount; 100] }));
    assert!((1..MAX_MOUNT_BYTES / 1_000).contains(&facts.mounts.len()));
}
