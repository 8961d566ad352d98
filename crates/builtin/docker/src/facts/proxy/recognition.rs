//! Recognizes the reverse proxy that a container runs.
//!
//! An application whose image is built on that of a proxy counts as that proxy. Readers tell them apart by their
//! mounts.

use portolan_sites::ProxyProduct;

use super::command::{CommandLine, option};
use super::{ContainerRole, RecognizedProxy, configuration};
use crate::facts::Labels;
use crate::naming::pattern::is_one_off;

/// The properties of a container that show which program it runs.
#[derive(Debug)]
pub(super) struct ContainerSigns<'a> {
    /// The image reference as the user wrote it.
    pub(super) image: &'a str,
    pub(super) labels: &'a Labels,
    pub(super) command: CommandLine<'a>,
    /// The `NAME=value` entries of its environment, as far as they are known.
    pub(super) variables: &'a [String],
    /// The working directory, if it is known. An empty one is the root.
    pub(super) working_directory: Option<&'a str>,
}

const TITLE_LABEL: &str = "org.opencontainers.image.title";
const NAME_LABEL: &str = "org.label-schema.name";

/// The start of the label `maintainer` in the images of nginx.
const NGINX_MAINTAINER: &str = "NGINX Docker Maintainers";

const CADDY_MODE: &str = "CADDY_DOCKER_MODE";

/// The commands of Caddy and the options of nginx that people run in a container of their own, and that serve no site.
const CADDY_TOOLS: [&str; 7] = [
    "adapt",
    "fmt",
    "hash-password",
    "list-modules",
    "reload",
    "validate",
    "version",
];
const NGINX_TOOLS: [&str; 5] = ["-s", "-t", "-T", "-v", "-V"];

/// The variables that the images of proxies define.
const VERSION_VARIABLES: [(&str, ProxyProduct); 3] = [
    ("CADDY_VERSION", ProxyProduct::Caddy),
    ("NGINX_PROXY_VERSION", ProxyProduct::NginxProxy),
    ("NGINX_VERSION", ProxyProduct::Nginx),
];

/// Returns whether [`recognize`] reads the variable called `name`.
pub(crate) fn is_used_variable(name: &str) -> bool {
    name == CADDY_MODE
        || configuration::VARIABLES.contains(&name)
        || VERSION_VARIABLES.iter().any(|(known, _)| *known == name)
}

/// Returns the kind of program that a container runs.
pub(super) fn recognize(signs: &ContainerSigns<'_>) -> ContainerRole {
    if signs.runs("portolan") || signs.has_title("portolan") {
        return ContainerRole::Portolan;
    }
    if is_one_off(signs.labels) || runs_tool(signs) {
        return ContainerRole::Other;
    }
    let evident = derived_product(signs)
        .or_else(|| product_of_program(signs))
        .or_else(|| product_of_image(signs));
    let Some(product) = evident.or_else(|| product_of_variable(signs)) else {
        return ContainerRole::Other;
    };
    let mode = option(&signs.command.words(), &["--mode"]).or_else(|| signs.variable(CADDY_MODE));
    ContainerRole::Proxy(RecognizedProxy {
        product,
        configuration: configuration::find(product, signs),
        is_doubtful: evident.is_none(),
        is_controller: product == ProxyProduct::CaddyDockerProxy && mode == Some("controller"),
    })
}

/// Returns whether a container uses the image of a proxy for something else, such as checking its files.
fn runs_tool(signs: &ContainerSigns<'_>) -> bool {
    let Some(last) = signs.command.last_command() else {
        return signs.command.is_bare_shell();
    };
    match last {
        ("caddy", [command, ..]) => CADDY_TOOLS.contains(command),
        ("nginx" | "openresty", options) => options.iter().any(|word| NGINX_TOOLS.contains(word)),
        // The entry point of Traefik's image puts the program before its commands.
        ("traefik", ["version" | "healthcheck", ..]) | ("version" | "healthcheck", []) => true,
        _ => false,
    }
}

/// Recognizes the products that are built on Caddy or nginx, and so have their signs too.
fn derived_product(signs: &ContainerSigns<'_>) -> Option<ProxyProduct> {
    let is_called = |name| signs.has_title(name) || signs.image_name() == name;
    let caddy_command = signs.command.arguments_of("caddy").and_then(<[_]>::first);
    if caddy_command == Some(&"docker-proxy") || is_called("caddy-docker-proxy") {
        Some(ProxyProduct::CaddyDockerProxy)
    } else if is_called("npmplus") {
        Some(ProxyProduct::NpmPlus)
    } else if is_called("nginx-proxy-manager") {
        Some(ProxyProduct::NginxProxyManager)
    } else if is_called("swag") {
        Some(ProxyProduct::Swag)
    } else if is_called("nginx-proxy") || (signs.runs("forego") && signs.is_built_on_nginx()) {
        Some(ProxyProduct::NginxProxy)
    } else {
        None
    }
}

fn product_of_program(signs: &ContainerSigns<'_>) -> Option<ProxyProduct> {
    if signs.runs("caddy") {
        Some(ProxyProduct::Caddy)
    } else if signs.runs("traefik") {
        Some(ProxyProduct::Traefik)
    } else if signs.nginx_arguments().is_some() {
        Some(ProxyProduct::Nginx)
    } else {
        None
    }
}

/// Recognizes a proxy that a script starts. Whole names are compared, because those of tools for a proxy
/// contain its name.
fn product_of_image(signs: &ContainerSigns<'_>) -> Option<ProxyProduct> {
    match signs.image_name() {
        "caddy" => Some(ProxyProduct::Caddy),
        "traefik" => Some(ProxyProduct::Traefik),
        "nginx" | "openresty" => Some(ProxyProduct::Nginx),
        _ if signs.has_title("caddy") => Some(ProxyProduct::Caddy),
        _ if signs.has_title("traefik") => Some(ProxyProduct::Traefik),
        _ if signs.is_built_on_nginx() => Some(ProxyProduct::Nginx),
        _ => None,
    }
}

fn product_of_variable(signs: &ContainerSigns<'_>) -> Option<ProxyProduct> {
    VERSION_VARIABLES
        .into_iter()
        .find(|(name, _)| signs.variable(name).is_some())
        .map(|(_, product)| product)
}

impl<'a> ContainerSigns<'a> {
    /// Returns the value of a variable, unless it is empty.
    pub(super) fn variable(&self, name: &str) -> Option<&'a str> {
        self.variables
            .iter()
            .rev()
            .find_map(|entry| entry.strip_prefix(name)?.strip_prefix('='))
            .filter(|value| !value.is_empty())
    }

    /// Returns the last part of the image's repository, such as `caddy` for `docker.io/library/caddy:2`.
    pub(super) fn image_name(&self) -> &'a str {
        let last = self.image.rsplit('/').next().unwrap_or_default();
        last.split([':', '@']).next().unwrap_or_default()
    }

    pub(super) fn runs(&self, program: &str) -> bool {
        self.command.arguments_of(program).is_some()
    }

    /// Returns the arguments of nginx, if the command runs it.
    pub(super) fn nginx_arguments(&self) -> Option<&[&'a str]> {
        ["nginx", "nginx-debug", "openresty"]
            .into_iter()
            .find_map(|program| self.command.arguments_of(program))
    }

    fn has_title(&self, title: &str) -> bool {
        [TITLE_LABEL, NAME_LABEL]
            .into_iter()
            .filter_map(|key| self.labels.get(key))
            .any(|value| value.eq_ignore_ascii_case(title))
    }

    fn is_built_on_nginx(&self) -> bool {
        self.labels
            .get("maintainer")
            .is_some_and(|value| value.starts_with(NGINX_MAINTAINER))
    }
}
