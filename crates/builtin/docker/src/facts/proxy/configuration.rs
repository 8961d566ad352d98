//! Finds the file or directory that a proxy reads first.

use std::path::{Path, PathBuf};

use portolan_sites::ProxyProduct;
use portolan_sites::paths::normalize;

use super::command::option;
use super::recognition::ContainerSigns;

const BASE_CADDYFILE: &str = "CADDY_DOCKER_CADDYFILE_PATH";
const TRAEFIK_DIRECTORY: &str = "TRAEFIK_PROVIDERS_FILE_DIRECTORY";
const TRAEFIK_FILE: &str = "TRAEFIK_PROVIDERS_FILE_FILENAME";

/// The variables that name a configuration.
pub(super) const VARIABLES: [&str; 3] = [BASE_CADDYFILE, TRAEFIK_DIRECTORY, TRAEFIK_FILE];

/// The length of the longest path that Linux accepts.
const MAX_PATH_LEN: usize = 4_096;

/// Returns the absolute path in the container, if the signs show it.
pub(super) fn find(product: ProxyProduct, signs: &ContainerSigns<'_>) -> Option<PathBuf> {
    let path = match product {
        ProxyProduct::CaddyDockerProxy => of_caddy_docker_proxy(signs)?.into(),
        ProxyProduct::Caddy => of_caddy(signs)?.into(),
        ProxyProduct::NginxProxyManager | ProxyProduct::NpmPlus => "/data/nginx".into(),
        ProxyProduct::Swag => "/config/nginx/nginx.conf".into(),
        ProxyProduct::Traefik => of_traefik(signs)?.into(),
        ProxyProduct::NginxProxy | ProxyProduct::Nginx => of_nginx(signs),
    };
    let text = path.to_str()?;
    // A shell has yet to expand a variable, and `-` is the standard input.
    if text.contains('$') || matches!(text, "" | "-") || text.len() > MAX_PATH_LEN {
        return None;
    }
    if path.is_absolute() {
        return Some(normalize(&path));
    }
    Some(normalize(&Path::new(signs.working_directory?).join(path)))
}

fn of_caddy_docker_proxy<'a>(signs: &ContainerSigns<'a>) -> Option<&'a str> {
    signs
        .variable(BASE_CADDYFILE)
        .or_else(|| option(&signs.command.words(), &["--caddyfile-path"]))
}

fn of_caddy<'a>(signs: &ContainerSigns<'a>) -> Option<&'a str> {
    match signs.command.arguments_of("caddy") {
        Some(["run" | "start", options @ ..]) => {
            option(options, &["--config", "-config", "-c"]).or(Some("Caddyfile"))
        }
        // Commands such as `reverse-proxy` read no file.
        Some(_) => None,
        None => Some("/etc/caddy/Caddyfile"),
    }
}

/// Returns the place of the file provider. That is only a hint, because Traefik ignores its options and variables
/// if it finds a static file.
fn of_traefik<'a>(signs: &ContainerSigns<'a>) -> Option<&'a str> {
    // The entry point of the image adds the program, so the command may consist of options.
    let words = signs.command.words();
    option(&words, &["--providers.file.directory"])
        .or_else(|| option(&words, &["--providers.file.filename"]))
        .or_else(|| signs.variable(TRAEFIK_DIRECTORY))
        .or_else(|| signs.variable(TRAEFIK_FILE))
}

/// Returns the main file. nginx resolves a relative path against its prefix.
fn of_nginx(signs: &ContainerSigns<'_>) -> PathBuf {
    let (prefix, file) = if signs.runs("openresty") || signs.image_name() == "openresty" {
        ("/usr/local/openresty/nginx", "conf/nginx.conf")
    } else if signs.image.contains("linuxserver/nginx") {
        ("/etc/nginx", "/config/nginx/nginx.conf")
    } else {
        ("/etc/nginx", "/etc/nginx/nginx.conf")
    };
    let arguments = signs.nginx_arguments().unwrap_or_default();
    let prefix = option(arguments, &["-p"]).unwrap_or(prefix);
    let file = option(arguments, &["-c"]).unwrap_or(file);
    Path::new(prefix).join(file)
}
