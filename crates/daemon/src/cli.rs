//! The command line: CoreDNS's flags, and commands of our own.

use std::ffi::OsString;
use std::net::IpAddr;
use std::path::PathBuf;

use clap::{Parser, Subcommand, ValueEnum};

/// A DNS server for container hosts.
#[derive(Debug, Parser)]
#[command(name = "portolan", disable_version_flag = true, max_term_width = 100)]
#[command(
    after_help = "Flags may be written with one dash, as CoreDNS has them: -conf, -dns.port."
)]
pub(crate) struct Cli {
    /// What to do; `serve` if nothing is said.
    #[command(subcommand)]
    pub(crate) command: Option<Command>,
    /// How to serve.
    #[command(flatten)]
    pub(crate) options: Options,
    /// Anything else on the line.
    #[arg(hide = true, value_name = "ARGUMENT")]
    pub(crate) extra: Vec<String>,
}

/// Flags of the server, which may stand behind any command.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Options of the server")]
pub(crate) struct Options {
    /// Corefile to load; `stdin` reads standard input [default: ./Corefile, else built in]
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) conf: Option<String>,
    /// The same configuration written in TOML
    #[arg(long, global = true, value_name = "FILE", conflicts_with = "conf")]
    pub(crate) config: Option<String>,
    /// Port for server blocks that name none [default: 53; 54 for the built-in configuration]
    #[arg(short = 'p', long = "dns.port", global = true, value_name = "PORT")]
    pub(crate) port: Option<u16>,
    /// File to write the process id to, once all ports are open
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) pidfile: Option<PathBuf>,
    /// User to become once all ports are open, `NAME|UID[:GROUP]`, if started as root; `root` stays
    /// [default: `PORTOLAN_USER`, else 1000 for the main process of a container, else root]
    #[arg(long, global = true, value_name = "USER")]
    pub(crate) user: Option<String>,
    /// Print the directives that are known, and exit
    #[arg(long)]
    pub(crate) plugins: bool,
    /// Print no banner
    #[arg(long, global = true)]
    pub(crate) quiet: bool,
    /// Print the version, and exit
    #[arg(long)]
    pub(crate) version: bool,
    /// Form of the log lines
    #[arg(
        long = "log-format",
        global = true,
        value_name = "FORMAT",
        default_value = "json"
    )]
    pub(crate) log_format: LogFormat,
}

/// What to do.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Answer queries (the default)
    Serve,
    /// Validate a configuration, and show the order of its stages
    Check {
        /// The file; `.toml` is read as TOML [default: as for `serve`]
        file: Option<String>,
        /// Print mistakes and warnings as JSON, for editors
        #[arg(long)]
        json: bool,
    },
    /// Write a Corefile as TOML, or TOML as a Corefile; references to the environment stay
    Convert {
        /// The file; `.toml` is read as TOML [default: as for `serve`]
        file: Option<String>,
    },
    /// Ask a running server whether it is healthy: exit code 0 or 1
    Health {
        /// Where the server is asked.
        #[command(flatten)]
        address: Address,
    },
    /// Show the members of the cluster, as a running server sees them
    Members {
        /// Where the server is asked.
        #[command(flatten)]
        address: Address,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Remove a name from the cache of a running server
    Flush {
        /// The name; with `--below`, `.` is all names
        name: String,
        /// Where the server is asked.
        #[command(flatten)]
        address: Address,
        /// Only this type of it
        #[arg(long = "type", value_name = "TYPE")]
        qtype: Option<String>,
        /// The names below it as well
        #[arg(long)]
        below: bool,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Explain the answer for a name: exit code 5 if the client gets no records
    Explain(ExplainArgs),
    /// List the records of all sources and zones, with their owners: exit code 5 if there are none
    Records(RecordsArgs),
    /// List the upstreams, with their state: exit code 4 if one is down
    Upstreams {
        /// How the server is asked.
        #[command(flatten)]
        asker: Asker,
    },
    /// List the targets of pools, with their state: exit code 4 if one is down
    Pools(Asker),
    /// Show the public address, and each server's reply: exit code 4 without a quorum
    Wan(Asker),
    /// Translate the flags of another server into a Corefile
    #[command(subcommand)]
    Import(Import),
    /// Show whether all is well: exit code 3 if no server runs, 4 if something is wrong
    Status(StatusArgs),
    /// Show a live overview of the server; `q` quits
    Top(TopArgs),
    /// Print a completion script for a shell
    Completions {
        /// The shell
        shell: Shell,
    },
    /// List the names to publish, with their state
    Publish(PublishArgs),
    /// Print the DS records of signed zones; needs no running server
    #[command(subcommand)]
    Dnssec(DnssecAction),
    /// Print the version
    Version,
}

/// What to tell of signed zones.
#[derive(Debug, Subcommand)]
pub(crate) enum DnssecAction {
    /// Print the DS records that the parent of a zone needs
    Ds {
        /// The zone
        zone: String,
    },
}

/// A shell that completes command lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Shell {
    /// Bash: source it, or put it into /usr/share/bash-completion/completions/portolan.
    Bash,
    /// Zsh: put it into a directory of `$fpath`, as `_portolan`.
    Zsh,
    /// Fish: put it into ~/.config/fish/completions/portolan.fish.
    Fish,
}

/// How a running server is asked.
#[derive(Debug, clap::Args)]
pub(crate) struct Asker {
    /// The server: `HOST:PORT` of its health endpoint, or `portolan/DNS-PORT` for one of several
    /// on this host [default: `PORTOLAN_AT`, else the one of this host]
    #[arg(long, value_name = "SERVER")]
    pub(crate) at: Option<String>,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
}

/// Where `health`, `members` and `flush` ask.
#[derive(Debug, clap::Args)]
pub(crate) struct Address {
    /// Address of its health endpoint, `HOST:PORT` [default: from the configuration]
    address: Option<String>,
    /// The same as a flag; `portolan/DNS-PORT` is one of several servers on this host
    #[arg(long, value_name = "SERVER", conflicts_with = "address")]
    at: Option<String>,
}

/// What is to be explained.
#[derive(Debug, clap::Args)]
pub(crate) struct ExplainArgs {
    /// The name; an address means its reverse name
    pub(crate) name: String,
    /// The type [default: A]
    #[arg(value_name = "TYPE")]
    pub(crate) rtype: Option<String>,
    /// Whose question it is [default: this host's]
    #[arg(long, value_name = "IP")]
    pub(crate) client: Option<IpAddr>,
    /// The listener that is asked, such as `:54` [default: the first]
    #[arg(long, value_name = "LISTENER")]
    pub(crate) to: Option<String>,
    /// Ask upstreams as well, if the answer depends on them
    #[arg(long)]
    pub(crate) resolve: bool,
    /// How the server is asked.
    #[command(flatten)]
    pub(crate) asker: Asker,
}

/// Which records are listed.
#[derive(Debug, clap::Args)]
pub(crate) struct RecordsArgs {
    /// A part of the name, the value or the owner
    pub(crate) text: Option<String>,
    /// Only this type
    #[arg(long = "type", value_name = "TYPE")]
    pub(crate) rtype: Option<String>,
    /// Only those of this host
    #[arg(long, value_name = "HOST")]
    pub(crate) host: Option<String>,
    /// Only those that are not answered
    #[arg(long)]
    pub(crate) hidden: bool,
    /// Only names behind this one
    #[arg(long, value_name = "NAME")]
    pub(crate) after: Option<String>,
    /// How the server is asked.
    #[command(flatten)]
    pub(crate) asker: Asker,
}

/// What is asked of publishers.
#[derive(Debug, clap::Args)]
pub(crate) struct PublishArgs {
    /// Read the containers, bring the zones in line once, and end; no server is asked
    #[arg(long, group = "alone", conflicts_with_all = ["at", "json"])]
    pub(crate) once: bool,
    /// Delete all records that are ours, and end; stop the server first
    #[arg(long, group = "alone", conflicts_with_all = ["at", "json"])]
    pub(crate) withdraw: bool,
    /// With --once or --withdraw: say what would be done, and do nothing
    #[arg(long, requires = "alone")]
    pub(crate) dry_run: bool,
    /// Take over the existing records of these names; with --once, without a server
    #[arg(long, value_name = "NAME", num_args = 1.., conflicts_with = "withdraw")]
    pub(crate) take_over: Vec<String>,
    /// With --take-over: only at this publisher
    #[arg(long, value_name = "NAME", requires = "take_over")]
    pub(crate) publisher: Option<String>,
    /// What to do; list the names if nothing is said.
    #[command(subcommand)]
    pub(crate) action: Option<PublishAction>,
    /// How the server is asked.
    #[command(flatten)]
    pub(crate) asker: Asker,
}

/// What to do.
#[derive(Debug, Subcommand)]
pub(crate) enum PublishAction {
    /// Let a publisher delete names that it holds because they are many
    Confirm {
        /// The publisher
        name: String,
        /// How the server is asked.
        #[command(flatten)]
        asker: Asker,
    },
}

/// The server whose flags are read.
#[derive(Debug, Subcommand)]
pub(crate) enum Import {
    /// Read the flags of a-healthy-dns
    #[command(name = "a-healthy-dns")]
    AHealthyDns(HealthyFlags),
    /// Read the flags, the Helm values or the Deployment of external-dns
    #[command(name = "external-dns")]
    ExternalDns(ExternalDnsArgs),
}

/// The configuration of external-dns.
#[derive(Debug, clap::Args)]
pub(crate) struct ExternalDnsArgs {
    /// A YAML file with Helm values, a Flux release or a Deployment; `-` reads standard input
    #[arg(short = 'f', long, value_name = "FILE")]
    pub(crate) values: Option<String>,
    /// That file, without --values, and then flags of external-dns, which add to it
    #[arg(
        value_name = "FILE|FLAGS",
        trailing_var_arg = true,
        allow_hyphen_values = true
    )]
    pub(crate) arguments: Vec<String>,
}

/// The flags of a-healthy-dns.
#[derive(Debug, clap::Args)]
pub(crate) struct HealthyFlags {
    /// The zone
    #[arg(long, value_name = "ZONE")]
    pub(crate) hosted_zone: String,
    /// Names within the zone, with their addresses and ports
    #[arg(long, value_name = "JSON")]
    pub(crate) zone_resolutions: String,
    /// The servers of the zone, the primary first
    #[arg(long, value_name = "JSON")]
    pub(crate) ns: String,
    /// Further zones with the same names
    #[arg(long, value_name = "JSON", default_value = "[]")]
    pub(crate) alias_zones: String,
    /// The port to listen on
    #[arg(long = "port", value_name = "PORT", default_value = "53053")]
    pub(crate) listen: u16,
    /// Seconds from one probe to the next
    #[arg(long, value_name = "SECONDS", default_value = "30")]
    pub(crate) test_min_interval: u16,
    /// Seconds that a probe may take
    #[arg(long, value_name = "SECONDS", default_value = "2")]
    pub(crate) test_timeout: u16,
    /// Only `debug` changes something
    #[arg(long, value_name = "LEVEL")]
    pub(crate) log_level: Option<String>,
    /// The PEM file of the key that signs the zone
    #[arg(long, value_name = "FILE")]
    pub(crate) priv_key_path: Option<String>,
    /// The algorithm of that key [default: RSASHA256]
    #[arg(long, value_name = "ALGORITHM")]
    pub(crate) priv_key_alg: Option<String>,
}

/// Which server is watched.
#[derive(Debug, clap::Args)]
pub(crate) struct TopArgs {
    /// The server: `HOST:PORT` of its health endpoint, or `portolan/DNS-PORT` for one of several
    /// on this host [default: `PORTOLAN_AT`, else the one of this host]
    #[arg(long, value_name = "SERVER")]
    pub(crate) at: Option<String>,
}

/// How long to wait for a server that is well.
#[derive(Debug, clap::Args)]
pub(crate) struct StatusArgs {
    /// Wait until all is well, for so long at most: `30s`, `2m`
    #[arg(long, value_name = "DURATION")]
    pub(crate) wait: Option<humantime::Duration>,
    /// How the server is asked.
    #[command(flatten)]
    pub(crate) asker: Asker,
}

/// Form of the log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum LogFormat {
    /// One JSON object a line.
    Json,
    /// As CoreDNS writes them.
    Text,
}

/// Flags that may be written with one dash.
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

/// Flags that are given or not. As in Go they may say so: `-quiet=true`.
const BOOLEAN_FLAGS: [&str; 3] = ["plugins", "quiet", "version"];

// === impl Cli ===

impl Cli {
    /// Reads the command line.
    ///
    /// # Errors
    ///
    /// clap's, which exits with 2 as CoreDNS does for an unknown flag.
    pub(crate) fn read(args: impl IntoIterator<Item = OsString>) -> Result<Self, clap::Error> {
        Self::try_parse_from(args.into_iter().map(two_dashes).filter_map(without_value))
    }
}

// === impl Address ===

impl Address {
    /// The one that was given, in either way.
    pub(crate) fn given(&self) -> Option<&str> {
        self.at.as_deref().or(self.address.as_deref())
    }
}

/// Gives a long flag that was written with one dash its second.
fn two_dashes(arg: OsString) -> OsString {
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

/// Takes the value off a boolean flag: none if it is not given after all. What
/// is no truth value of Go stays, to be refused.
fn without_value(arg: OsString) -> Option<OsString> {
    let written = arg.to_str().and_then(|text| text.strip_prefix("--"));
    let Some((name, value)) = written.and_then(|flag| flag.split_once('=')) else {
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

#[cfg(test)]
mod tests {
    use super::*;

    fn read(args: &[&str]) -> Result<Cli, clap::Error> {
        Cli::read(
            std::iter::once("portolan")
                .chain(args.iter().copied())
                .map(OsString::from),
        )
    }

    #[test]
    fn one_dash_is_as_good_as_two() {
        for args in [
            &[
                "-conf",
                "F",
                "-dns.port",
                "5354",
                "-quiet",
                "-log-format",
                "text",
            ][..],
            &[
                "--conf=F",
                "--dns.port=5354",
                "--quiet",
                "--log-format=text",
            ],
            &["-conf=F", "-p", "5354", "-quiet", "-log-format=text"],
            &[
                "serve",
                "-conf",
                "F",
                "-p",
                "5354",
                "-quiet",
                "-log-format=text",
            ],
        ] {
            let options = read(args).unwrap().options;
            assert_eq!(options.conf.as_deref(), Some("F"), "{args:?}");
            assert_eq!(options.port, Some(5354), "{args:?}");
            assert!(options.quiet, "{args:?}");
            assert_eq!(options.log_format, LogFormat::Text, "{args:?}");
        }
    }

    #[test]
    fn a_boolean_flag_may_say_so() {
        for (args, expected) in [
            (&["-quiet"][..], Some(true)),
            (&["-quiet=true"], Some(true)),
            (&["--quiet=1"], Some(true)),
            (&["-quiet=false"], Some(false)),
            (&["--quiet=F"], Some(false)),
            (&["-quiet=yes"], None),
            (&["-quiet="], None),
        ] {
            let quiet = read(args).ok().map(|cli| cli.options.quiet);
            assert_eq!(quiet, expected, "{args:?}");
        }
    }

    #[test]
    fn stray_arguments_are_kept_for_the_error() {
        assert_eq!(read(&["stray", "more"]).unwrap().extra, ["stray", "more"]);
    }

    #[test]
    fn an_unknown_flag_is_a_usage_error() {
        assert_eq!(read(&["-nope"]).unwrap_err().exit_code(), 2);
        assert_eq!(read(&["-p", "x"]).unwrap_err().exit_code(), 2);
    }
}
