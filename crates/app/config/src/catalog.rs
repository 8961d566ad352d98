//! The names of supported directives, and advice for unsupported ones.

use portolan_corefile::form::DirectiveSyntax;
use portolan_corefile::token::RawDirective;

use crate::directive::{catalog, form_of};

/// Returns the names of all supported directives, sorted.
pub fn directive_names() -> Vec<&'static str> {
    let mut names: Vec<_> = catalog().forms.iter().map(|form| form.name()).collect();
    names.sort_unstable();
    names
}

/// Returns the syntax of all supported directives.
pub fn directive_forms() -> &'static [&'static DirectiveSyntax] {
    &catalog().forms
}

/// Returns whether this server supports the directive `name`.
pub(crate) fn is_supported(name: &str) -> bool {
    form_of(name).is_some()
}

/// Returns the advice for a CoreDNS directive that this server lacks, which may be empty. Returns
/// `None` for any other name.
pub(crate) fn coredns_alternative(name: &str) -> Option<&'static str> {
    let (_, instead) = UNSUPPORTED_COREDNS
        .iter()
        .find(|(foreign, _)| *foreign == name)?;
    Some(instead)
}

/// Returns why a CoreDNS directive is accepted without effect, or `None` for any other name. None of
/// them changes an answer.
pub(crate) fn reason_to_ignore(name: &str) -> Option<&'static str> {
    match name {
        "pprof" => Some("it profiles Go programs only"),
        "shed" => Some("the number of waiting queries is always limited"),
        "trace" => Some("no traces are sent, but 'log' shows how long each query took"),
        _ => None,
    }
}

/// Returns the directive to use for a third-party plugin or a commonly mistaken name.
pub(crate) fn equivalent_directive(name: &str) -> Option<&'static str> {
    let (_, instead) = EQUIVALENTS.iter().find(|(other, _)| *other == name)?;
    is_supported(instead).then_some(instead)
}

/// Returns a `docker-cluster` block equivalent to a `docker` directive of coredns-dockerdiscovery,
/// to append to an error message. Returns an empty string for other directives.
pub(crate) fn docker_replacement(written: &RawDirective) -> String {
    if written.name.text != "docker" {
        return String::new();
    }
    let mut lines: Vec<String> = written
        .arguments
        .iter()
        .map(|socket| format!("docker_socket {}", socket.text))
        .collect();
    let mut label = "coredns.dockerdiscovery.host";
    for property in written.block.iter().flatten() {
        let Some(value) = property.arguments.first() else {
            continue;
        };
        let value = value.text.trim_start_matches('.');
        match property.name.text.as_str() {
            "domain" => lines.push(format!("names {{container}}.{value}")),
            "hostname_domain" => lines.push(format!("names {{hostname}}.{value}")),
            "network_aliases" => lines.push("names {alias}".to_owned()),
            "compose_domain" => lines.push(format!("names {{service}}.{{project}}.{value}")),
            "ttl" => lines.push(format!("ttl {value}")),
            "label" => label = value,
            _ => {}
        }
    }
    lines.push(format!("label {label}"));
    lines.push("target container".to_owned());
    // That plugin passes unknown names to the next one.
    lines.push("fallthrough".to_owned());
    let lines: String = lines
        .iter()
        .map(|line| format!("        {line}\n"))
        .collect();
    format!("\n    docker-cluster {{\n{lines}    }}")
}

/// Returns whether `name` is a directive of this server or of CoreDNS.
pub(crate) fn is_directive(name: &str) -> bool {
    is_supported(name) || coredns_alternative(name).is_some() || reason_to_ignore(name).is_some()
}

/// Third-party and commonly mistaken directive names, each with its equivalent in this server.
const EQUIVALENTS: &[(&str, &str)] = &[
    ("ads", "blocklist"),
    ("blacklist", "blocklist"),
    ("blocker", "blocklist"),
    ("docker", "docker-cluster"),
    ("dockerdiscovery", "docker-cluster"),
    ("fanout", "forward"),
    ("hostsfile", "hosts"),
    ("joyride", "docker-cluster"),
    ("listen", "bind"),
    ("metrics", "prometheus"),
    ("resolver", "forward"),
    ("traefik", "traefik-externals"),
    ("upstream", "forward"),
];

/// The current and former CoreDNS directives that this server lacks, each with advice. Must match
/// docs/reference/directives/index.md.
const UNSUPPORTED_COREDNS: &[(&str, &str)] = &[
    (
        "autopath",
        "add 'options ndots:1' to the clients' resolv.conf, so that they try the full name first",
    ),
    (
        "azure",
        "write 'forward ZONE ADDRESS' with an authoritative server of the zone",
    ),
    (
        "clouddns",
        "write 'forward ZONE ADDRESS' with an authoritative server of the zone",
    ),
    (
        "federation",
        "remove it: Kubernetes no longer has these names",
    ),
    (
        "geoip",
        "write 'view' with the address ranges of the clients",
    ),
    (
        "grpc",
        "write 'forward' with the same arguments for upstreams that support plain DNS",
    ),
    (
        "grpc_server",
        "remove it: clients can query over UDP and TCP",
    ),
    (
        "https3",
        "write 'https://' or 'quic://' before the zone of the block",
    ),
    (
        "k8s_external",
        "write 'k8s_gateway ZONE { resources Service }', which serves the same names",
    ),
    (
        "kubernetes",
        "leave these names to CoreDNS and write 'forward cluster.local ADDRESS' with its address; \
         'k8s_gateway' serves names for clients outside the cluster",
    ),
    (
        "nomad",
        "write 'forward ZONE ADDRESS' with a server that serves these names, such as Consul",
    ),
    (
        "on",
        "run the command from the service manager, for example with ExecStartPost in systemd",
    ),
    (
        "route53",
        "write 'forward ZONE ADDRESS' with an authoritative server of the zone",
    ),
    (
        "shutdown",
        "run the command from the service manager, for example with ExecStopPost in systemd",
    ),
    (
        "sign",
        "write 'file' with the unsigned file, and 'dnssec' with the keys",
    ),
    (
        "startup",
        "run the command from the service manager, for example with ExecStartPre in systemd",
    ),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_gives_the_same_advice_as_the_error_messages() {
        // Tests run in the directory of their crate.
        let page = std::fs::read_to_string("../../../docs/reference/directives/index.md")
            .expect("the page");
        let (_, table) = page.split_once("## Not supported").expect("the section");
        let documented: Vec<(String, String)> = table
            .lines()
            .filter(|line| line.starts_with("| `"))
            .map(|row| {
                let mut cells = row.split('|').map(str::trim);
                let name = cells.nth(1).expect("a name").replace('`', "");
                let instead = cells
                    .nth_back(1)
                    .expect("what to do instead")
                    .replace('`', "'");
                (name, instead.trim_end_matches('-').to_owned())
            })
            .collect();
        let expected: Vec<(String, String)> = UNSUPPORTED_COREDNS
            .iter()
            .map(|(name, instead)| ((*name).to_owned(), (*instead).to_owned()))
            .collect();
        assert_eq!(documented, expected);
    }
}
