//! Accepts flags in the syntax of Go, which CoreDNS uses.

use std::ffi::OsString;

/// Long flags that are also accepted with a single dash, as in CoreDNS.
const LONG_FLAGS: [&str; 10] = [
    "conf",
    "config",
    "dns.port",
    "pidfile",
    "plugins",
    "quiet",
    "version",
    "log-format",
    "user",
    "help",
];

/// Boolean flags. As in Go, they accept an explicit value: `-quiet=true`.
const BOOLEAN_FLAGS: [&str; 3] = ["plugins", "quiet", "version"];

/// Rewrites a command line to the syntax that clap expects.
pub(crate) fn normalize(
    args: impl IntoIterator<Item = OsString>,
) -> impl Iterator<Item = OsString> {
    args.into_iter()
        .map(normalize_dashes)
        .filter_map(normalize_boolean_flag)
}

/// Rewrites a single-dash long flag (`-conf`) to the double-dash form that clap expects.
fn normalize_dashes(arg: OsString) -> OsString {
    let Some(flag) = arg.to_str().and_then(|text| text.strip_prefix('-')) else {
        return arg;
    };
    let name = flag.split('=').next().unwrap_or(flag);
    if LONG_FLAGS.contains(&name) {
        format!("--{flag}").into()
    } else {
        arg
    }
}

/// Rewrites `--flag=true` to `--flag`, and returns `None` for `--flag=false`. A value that is not a
/// Go boolean is left for clap to reject.
fn normalize_boolean_flag(arg: OsString) -> Option<OsString> {
    let long_flag = arg.to_str().and_then(|text| text.strip_prefix("--"));
    let Some((name, value)) = long_flag.and_then(|flag| flag.split_once('=')) else {
        return Some(arg);
    };
    if !BOOLEAN_FLAGS.contains(&name) {
        return Some(arg);
    }
    match value {
        "1" | "t" | "T" | "true" | "True" | "TRUE" => Some(format!("--{name}").into()),
        "0" | "f" | "F" | "false" | "False" | "FALSE" => None,
        _ => Some(arg),
    }
}
