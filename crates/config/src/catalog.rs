//! The names of directives.

use crate::directive::FORMS;
use crate::directive::form_of;
use crate::token::RawDirective;

/// The directives this server understands, sorted.
pub fn directive_names() -> Vec<&'static str> {
    let mut names: Vec<_> = FORMS.iter().map(|form| form.name()).collect();
    names.sort_unstable();
    names
}

/// Whether the server understands a directive.
pub(crate) fn is_supported(name: &str) -> bool {
    form_of(name).is_some()
}

/// What to do instead of a directive that CoreDNS has and this server has not;
/// empty if there is nothing.
pub(crate) fn coredns_alternative(name: &str) -> Option<&'static str> {
    let (_, instead) = UNSUPPORTED_COREDNS
        .iter()
        .find(|(foreign, _)| *foreign == name)?;
    Some(instead)
}

/// The directive that does what one of a plugin from outside of CoreDNS does, or
/// one that is misnamed.
pub(crate) fn equivalent_directive(name: &str) -> Option<&'static str> {
    let (_, instead) = EQUIVALENTS.iter().find(|(other, _)| *other == name)?;
    Some(instead)
}

/// The `docker-cluster` that does what `docker` of coredns-dockerdiscovery does, to be copied
/// below a message; nothing for another directive.
pub(crate) fn docker_replacement(written: &RawDirective) -> String {
    if written.name.text != "docker" {
        return String::new();
    }
    let sockets = written.arguments.iter();
    let mut lines: Vec<String> = sockets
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
    // That plugin asks the next one for the names that it lacks.
    lines.push("fallthrough".to_owned());
    let lines: String = lines
        .iter()
        .map(|line| format!("        {line}\n"))
        .collect();
    format!("\n    docker-cluster {{\n{lines}    }}")
}

/// Whether the name is that of any directive, ours or CoreDNS's.
pub(crate) fn is_directive(name: &str) -> bool {
    is_supported(name) || coredns_alternative(name).is_some()
}

/// Other names, and the directives of this server that are meant.
const EQUIVALENTS: &[(&str, &str)] = &[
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

/// Directives of CoreDNS, today's and yesterday's, that this server lacks, and
/// what to do instead, if there is something. docs/reference/directives/index.md says the same.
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
        "etcd",
        "write 'forward ZONE ADDRESS' with a server that reads etcd, such as CoreDNS",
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
    ("pprof", "remove it: it profiles Go programs only"),
    (
        "route53",
        "write 'forward ZONE ADDRESS' with an authoritative server of the zone",
    ),
    (
        "shed",
        "remove it: the number of waiting queries is always limited",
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
    (
        "trace",
        "write 'log', whose lines show how long each query took",
    ),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_gives_the_same_advice_as_the_error_messages() {
        // Tests run in the directory of their crate.
        let page =
            std::fs::read_to_string("../../docs/reference/directives/index.md").expect("the page");
        let (_, table) = page.split_once("## Not supported").expect("the section");
        let rows = table.lines().filter(|line| line.starts_with("| `"));
        let documented: Vec<(String, String)> = rows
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
        let expected = UNSUPPORTED_COREDNS.iter();
        let expected: Vec<(String, String)> = expected
            .map(|(name, instead)| ((*name).to_owned(), (*instead).to_owned()))
            .collect();
        assert_eq!(documented, expected);
    }
}
