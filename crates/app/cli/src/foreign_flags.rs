//! Advice for a command line that was written for external-dns-docker or a-healthy-dns.

use std::ffi::OsString;

/// The external-dns-docker flags whose equivalent `EXTERNAL_DNS_*` environment variables Portolan
/// reads.
const FLAGS_WITH_VARIABLE: [&str; 20] = [
    "rfc2136-host",
    "rfc2136-port",
    "rfc2136-zone",
    "rfc2136-tsig-key",
    "rfc2136-tsig-secret",
    "rfc2136-tsig-secret-file",
    "rfc2136-tsig-alg",
    "rfc2136-min-ttl",
    "rfc2136-timeout",
    "docker-host",
    "interval",
    "debounce",
    "dry-run",
    "owner-id",
    "skip-preflight",
    "reconcile-backoff-base",
    "reconcile-backoff-max",
    "health-port",
    "shutdown-timeout",
    "log-level",
];

/// Returns a message that names the equivalent of each flag of external-dns-docker, if the server
/// is started with any. It contains no values, since one may be a secret.
pub(crate) fn advice(
    arguments: impl Iterator<Item = OsString>,
    root: &clap::Command,
) -> Option<String> {
    let mut flags = Vec::new();
    for argument in arguments.skip(1) {
        let argument = argument.to_string_lossy();
        // Go accepts one dash or two.
        if let Some(flag) = argument.strip_prefix('-') {
            let name = flag.trim_start_matches('-').split('=').next()?;
            // Every command line of a-healthy-dns has this flag.
            if name == "hosted-zone" {
                return Some("to turn the flags of a-healthy-dns into a Corefile, run 'portolan import a-healthy-dns FLAGS...'".to_owned());
            }
            flags.extend(equivalent(name).map(|advice| (name.to_owned(), advice)));
        } else if argument != "serve" && root.find_subcommand(&*argument).is_some() {
            // Other commands have flags of the same names.
            break;
        }
    }
    // Many programs have this flag, so it does not show where the user comes from.
    if let [(name, advice)] = &*flags
        && name == "log-level"
    {
        return Some(format!(
            "there is no flag --log-level: for a detailed log, add debug to the Corefile, or {advice}=debug"
        ));
    }
    let lines: Vec<_> = flags
        .iter()
        .map(|(name, advice)| format!("  --{name}: {advice}"))
        .collect();
    (!lines.is_empty()).then(|| {
        format!(
            "these flags of external-dns-docker are not accepted; remove them from the command:\n\
             {}\nFor external-dns on Kubernetes, run 'portolan import external-dns FLAGS...'.",
            lines.join("\n")
        )
    })
}

fn equivalent(flag: &str) -> Option<String> {
    let text = match flag {
        "once" => "run 'portolan publish --once'",
        "metrics-path" => "metrics are always at /metrics",
        "rfc2136-config-file" => {
            "set EXTERNAL_DNS_RFC2136_ZONE_<NAME>_HOST, _ZONE and so on for each zone, or write \
             'publish' into a Corefile"
        }
        "docker-tls-ca" | "docker-tls-cert" | "docker-tls-key" => {
            "give the engine's URL with https://, and set DOCKER_CERT_PATH to a directory with ca.pem, \
             cert.pem and key.pem"
        }
        _ if FLAGS_WITH_VARIABLE.contains(&flag) => {
            let name = flag.to_ascii_uppercase().replace('-', "_");
            let value = match flag {
                "dry-run" | "skip-preflight" => "=true",
                _ => "",
            };
            return Some(format!("set the variable EXTERNAL_DNS_{name}{value}"));
        }
        _ => return None,
    };
    Some(text.to_owned())
}
