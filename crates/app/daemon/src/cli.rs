//! The command line: CoreDNS-compatible flags and Portolan's subcommands.

use std::ffi::OsString;
use std::net::IpAddr;
use std::path::PathBuf;

use clap::Arg;
use clap::CommandFactory as _;
use clap::FromArgMatches as _;
use clap::Parser;
use clap::Subcommand;
use clap::ValueEnum;

/// A DNS server for container hosts.
#[derive(Debug, Parser)]
#[command(name = "portolan", disable_version_flag = true, max_term_width = 100)]
#[command(
    after_help = "As in CoreDNS, server options also work with one dash: -conf, -dns.port.\n\
                  Run 'portolan COMMAND --help' for the options of a command."
)]
pub(crate) struct Cli {
    /// What to do; `serve` if nothing is said.
    #[command(subcommand)]
    pub(crate) command: Option<Command>,
    /// How to serve.
    #[command(flatten)]
    pub(crate) options: ServerOptions,
    /// Anything else on the line.
    #[arg(hide = true, value_name = "ARGUMENT")]
    pub(crate) extra: Vec<String>,
}

/// Flags of the server, which are accepted after any command.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Server options")]
pub(crate) struct ServerOptions {
    /// Corefile to load; `stdin` reads standard input [default: ./Corefile if it exists, otherwise
    /// the built-in configuration]
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) conf: Option<String>,
    /// TOML configuration to load instead of a Corefile
    #[arg(long, global = true, value_name = "FILE", conflicts_with = "conf")]
    pub(crate) config: Option<String>,
    /// Port for server blocks that do not specify one [default: 53; 54 for the built-in
    /// configuration]
    #[arg(short = 'p', long = "dns.port", global = true, value_name = "PORT")]
    pub(crate) port: Option<u16>,
    /// File to write the process ID to, once all ports are open
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) pidfile: Option<PathBuf>,
    /// If started as root, switch to this user (`NAME|UID[:GROUP]`) once all ports are open; `root`
    /// keeps root privileges [default: `PORTOLAN_USER` if set, 1000 for the main process of a
    /// container, otherwise root]
    #[arg(long, global = true, value_name = "USER")]
    pub(crate) user: Option<String>,
    /// List the supported directives and exit
    #[arg(long)]
    pub(crate) plugins: bool,
    /// Do not print the startup banner
    #[arg(long, global = true)]
    pub(crate) quiet: bool,
    /// Print the version and exit
    #[arg(long)]
    pub(crate) version: bool,
    /// Log format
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
    /// Run the DNS server (the default)
    Serve,
    /// Validate a configuration and show the order in which its directives run
    Check {
        /// Corefile, or TOML if the name ends in `.toml` [default: the file that `serve` loads]
        file: Option<String>,
        /// Print errors and warnings as JSON, for editors
        #[arg(long)]
        json: bool,
    },
    /// Convert a Corefile to TOML, or TOML to a Corefile
    Convert {
        /// Corefile, or TOML if the name ends in `.toml` [default: the file that `serve` loads]
        file: Option<String>,
    },
    /// Check that the server is alive (exit code 1 if it is not)
    Health {
        /// Where the server is asked.
        #[command(flatten)]
        address: HealthAddressArgs,
    },
    /// List the members of the cluster
    Members {
        /// Where the server is asked.
        #[command(flatten)]
        address: HealthAddressArgs,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Remove a name from the server's cache
    Flush {
        /// Name to remove; `.` with `--below` empties the cache
        name: String,
        /// Where the server is asked.
        #[command(flatten)]
        address: HealthAddressArgs,
        /// Remove only records of this type
        #[arg(long = "type", value_name = "TYPE")]
        qtype: Option<String>,
        /// Also remove all subdomains of the name
        #[arg(long)]
        below: bool,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Explain how a name is answered (exit code 5 if the client gets no records)
    Explain(ExplainArgs),
    /// List local records and where they come from (exit code 5 if there are none)
    Records(RecordsArgs),
    /// List the upstream servers and their state (exit code 4 if one is down)
    Upstreams {
        /// How the server is asked.
        #[command(flatten)]
        asker: ServerArgs,
    },
    /// List the pool targets and their health (exit code 4 if one is down)
    Pools(ServerArgs),
    /// Show the public IP address (exit code 4 if it is unknown or unconfirmed)
    Wan(ServerArgs),
    /// Generate a Corefile from another server's configuration
    #[command(subcommand)]
    Import(ImportCommand),
    /// Show the server's status (exit code 3 if it is not running, 4 if it has a problem)
    Status(StatusArgs),
    /// Show a live overview of the server; press `q` to quit
    Top(TopArgs),
    /// Print a shell completion script
    Completions {
        /// Shell to generate the script for
        shell: Shell,
    },
    /// List or synchronize the names that are published to external DNS providers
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
    /// Print the DS records to add to the parent zone
    Ds {
        /// Name of the signed zone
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
pub(crate) struct ServerArgs {
    /// Server to connect to: `HOST:PORT` of its health endpoint, or `portolan/DNS-PORT` to choose
    /// among several on this host [default: `PORTOLAN_AT` if set, otherwise the local server]
    #[arg(long, value_name = "SERVER")]
    pub(crate) at: Option<String>,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
}

/// Where `health`, `members` and `flush` ask.
#[derive(Debug, clap::Args)]
pub(crate) struct HealthAddressArgs {
    /// `HOST:PORT` of the server's health endpoint [default: the `health` address in ./Corefile or
    /// in the file given with `-conf`]
    address: Option<String>,
    /// Server to connect to: `HOST:PORT` of its health endpoint, or `portolan/DNS-PORT` to choose
    /// among several on this host
    #[arg(long, value_name = "SERVER", conflicts_with = "address")]
    at: Option<String>,
}

/// What is to be explained.
#[derive(Debug, clap::Args)]
pub(crate) struct ExplainArgs {
    /// Domain name or URL; an IP address is looked up in reverse
    pub(crate) name: String,
    /// Record type [default: A]
    #[arg(value_name = "TYPE")]
    pub(crate) rtype: Option<String>,
    /// Client address to simulate [default: this host]
    #[arg(long, value_name = "IP")]
    pub(crate) client: Option<IpAddr>,
    /// Listener that receives the query, such as `:54` [default: the first listener]
    #[arg(long, value_name = "LISTENER")]
    pub(crate) to: Option<String>,
    /// Also query the upstreams, if the answer depends on them
    #[arg(long)]
    pub(crate) resolve: bool,
    /// How the server is asked.
    #[command(flatten)]
    pub(crate) asker: ServerArgs,
}

/// Which records are listed.
#[derive(Debug, clap::Args)]
pub(crate) struct RecordsArgs {
    /// Text to search for in the name, value or owner of a record
    pub(crate) text: Option<String>,
    /// List only records of this type
    #[arg(long = "type", value_name = "TYPE")]
    pub(crate) rtype: Option<String>,
    /// List only records from this host
    #[arg(long, value_name = "HOST")]
    pub(crate) host: Option<String>,
    /// List only records that are not served
    #[arg(long)]
    pub(crate) hidden: bool,
    /// Start listing after this name
    #[arg(long, value_name = "NAME")]
    pub(crate) after: Option<String>,
    /// How the server is asked.
    #[command(flatten)]
    pub(crate) asker: ServerArgs,
}

/// What is asked of publishers.
#[derive(Debug, clap::Args)]
pub(crate) struct PublishArgs {
    /// Synchronize the zones once and exit; needs no running server
    #[arg(long, group = "alone", conflicts_with_all = ["at", "json"])]
    pub(crate) once: bool,
    /// Delete all records that this configuration owns and exit; stop the server first
    #[arg(long, group = "alone", conflicts_with_all = ["at", "json"])]
    pub(crate) withdraw: bool,
    /// With --once or --withdraw: show the changes without making them
    #[arg(long, requires = "alone")]
    pub(crate) dry_run: bool,
    /// Take over the existing records of these names; with --once, needs no running server
    #[arg(long, value_name = "NAME", num_args = 1.., conflicts_with = "withdraw")]
    pub(crate) take_over: Vec<String>,
    /// With --take-over: take the records over only in this publisher
    #[arg(long, value_name = "NAME", requires = "take_over")]
    pub(crate) publisher: Option<String>,
    /// What to do; list the names if nothing is said.
    #[command(subcommand)]
    pub(crate) action: Option<PublishAction>,
    /// How the server is asked.
    #[command(flatten)]
    pub(crate) asker: ServerArgs,
}

/// What to do.
#[derive(Debug, Subcommand)]
pub(crate) enum PublishAction {
    /// Allow deletions that a publisher is holding back because they exceed `max_delete`
    Confirm {
        /// Name of the publisher
        name: String,
        /// How the server is asked.
        #[command(flatten)]
        asker: ServerArgs,
    },
}

/// The server whose flags are read.
#[derive(Debug, Subcommand)]
pub(crate) enum ImportCommand {
    /// Import the flags of a-healthy-dns
    #[command(name = "a-healthy-dns")]
    AHealthyDns(AHealthyDnsArgs),
    /// Import the flags, the Helm values or the Deployment of external-dns
    #[command(name = "external-dns")]
    ExternalDns(ExternalDnsArgs),
}

/// The configuration of external-dns.
#[derive(Debug, clap::Args)]
pub(crate) struct ExternalDnsArgs {
    /// A YAML file with Helm values, a Flux release or a Deployment; `-` reads standard input
    #[arg(short = 'f', long, value_name = "FILE")]
    pub(crate) values: Option<String>,
    /// The YAML file (unless --values is used), followed by any additional external-dns flags
    #[arg(
        value_name = "FILE|FLAGS",
        trailing_var_arg = true,
        allow_hyphen_values = true
    )]
    pub(crate) arguments: Vec<String>,
}

/// The flags of a-healthy-dns.
#[derive(Debug, clap::Args)]
pub(crate) struct AHealthyDnsArgs {
    /// Name of the zone
    #[arg(long, value_name = "ZONE")]
    pub(crate) hosted_zone: String,
    /// Names within the zone, with their addresses and ports
    #[arg(long, value_name = "JSON")]
    pub(crate) zone_resolutions: String,
    /// Name servers of the zone, the primary first
    #[arg(long, value_name = "JSON")]
    pub(crate) ns: String,
    /// Additional zones that contain the same names
    #[arg(long, value_name = "JSON", default_value = "[]")]
    pub(crate) alias_zones: String,
    /// The port to listen on
    #[arg(long = "port", value_name = "PORT", default_value = "53053")]
    pub(crate) listen: u16,
    /// Interval between health checks, in seconds
    #[arg(long, value_name = "SECONDS", default_value = "30")]
    pub(crate) test_min_interval: u16,
    /// Timeout of a health check, in seconds
    #[arg(long, value_name = "SECONDS", default_value = "2")]
    pub(crate) test_timeout: u16,
    /// Log level; only `debug` has an effect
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
    /// Server to connect to: `HOST:PORT` of its health endpoint, or `portolan/DNS-PORT` to choose
    /// among several on this host [default: `PORTOLAN_AT` if set, otherwise the local server]
    #[arg(long, value_name = "SERVER")]
    pub(crate) at: Option<String>,
}

/// How long to wait for a server that is well.
#[derive(Debug, clap::Args)]
pub(crate) struct StatusArgs {
    /// Wait up to this long for the server to run without problems, such as `30s` or `2m`
    #[arg(long, value_name = "DURATION")]
    pub(crate) wait: Option<humantime::Duration>,
    /// How the server is asked.
    #[command(flatten)]
    pub(crate) asker: ServerArgs,
}

/// Form of the log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum LogFormat {
    /// One JSON object per line.
    Json,
    /// Plain text, as in CoreDNS.
    Text,
}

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

/// The commands whose work depends on the configuration, so that their help lists `--conf`.
const CONFIGURED_COMMANDS: [&str; 4] = ["check", "convert", "dnssec", "publish"];

impl Cli {
    /// Returns the definition of the command line. Every command accepts the server options, but
    /// its help lists only those that it needs.
    pub(crate) fn definition() -> clap::Command {
        let root = Self::command();
        let globals = root.get_arguments().filter(|arg| arg.is_global_set());
        let globals: Vec<Arg> = globals.cloned().collect();
        root.mut_subcommands(|command| {
            if command.get_name() == "serve" {
                return command;
            }
            let is_configured = CONFIGURED_COMMANDS.contains(&command.get_name());
            // Clap does not propagate a global argument to a command that has its own copy.
            command.args(globals.iter().map(|arg| {
                let is_file = matches!(arg.get_id().as_str(), "conf" | "config");
                let arg = arg.clone().help_heading("Configuration");
                arg.hide(!(is_configured && is_file))
            }))
        })
    }

    /// Parses the command line.
    ///
    /// # Errors
    ///
    /// Returns clap's usage error, whose exit code is 2, like that of CoreDNS for an unknown flag.
    pub(crate) fn parse_args(
        args: impl IntoIterator<Item = OsString>,
    ) -> Result<Self, clap::Error> {
        let args = args
            .into_iter()
            .map(normalize_dashes)
            .filter_map(normalize_boolean_flag);
        Self::from_arg_matches(&Self::definition().try_get_matches_from(args)?)
    }
}

impl HealthAddressArgs {
    /// Returns the address given with `--at` or as the positional argument.
    pub(crate) fn explicit(&self) -> Option<&str> {
        self.at.as_deref().or(self.address.as_deref())
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(args: &[&str]) -> Result<Cli, clap::Error> {
        Cli::parse_args(
            std::iter::once("portolan")
                .chain(args.iter().copied())
                .map(OsString::from),
        )
    }

    #[test]
    fn long_flags_accept_one_or_two_dashes() {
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
            let options = parse(args).unwrap().options;
            assert_eq!(options.conf.as_deref(), Some("F"), "{args:?}");
            assert_eq!(options.port, Some(5354), "{args:?}");
            assert!(options.quiet, "{args:?}");
            assert_eq!(options.log_format, LogFormat::Text, "{args:?}");
        }
    }

    #[test]
    fn server_options_are_accepted_before_and_after_every_command() {
        let flags = [
            "-conf=F",
            "-p=54",
            "-pidfile=P",
            "-user=U",
            "-quiet",
            "-log-format=text",
        ];
        for command in [
            &["serve"][..],
            &["check"],
            &["status"],
            &["version"],
            &["dnssec", "ds", "example.org"],
            &["publish", "confirm", "name"],
        ] {
            for args in [[command, &flags].concat(), [&flags, command].concat()] {
                let options = parse(&args).unwrap().options;
                assert_eq!(options.conf.as_deref(), Some("F"), "{args:?}");
                assert_eq!(options.port, Some(54), "{args:?}");
                assert_eq!(options.pidfile, Some("P".into()), "{args:?}");
                assert_eq!(options.user.as_deref(), Some("U"), "{args:?}");
                assert!(options.quiet, "{args:?}");
                assert_eq!(options.log_format, LogFormat::Text, "{args:?}");
            }
        }
    }

    #[test]
    fn the_help_of_a_command_lists_only_its_own_options() {
        for (command, has_conf, has_pidfile) in [
            (&["serve"][..], true, true),
            (&["check"], true, false),
            (&["dnssec", "ds"], true, false),
            (&["explain"], false, false),
            (&["import", "a-healthy-dns"], false, false),
        ] {
            for args in [
                [command, &["--help"]].concat(),
                [&["help"], command].concat(),
            ] {
                let help = parse(&args).unwrap_err().to_string();
                assert_eq!(help.contains("--conf"), has_conf, "{help}");
                assert_eq!(help.contains("--pidfile"), has_pidfile, "{help}");
            }
        }
    }

    #[test]
    fn boolean_flags_accept_an_explicit_value() {
        for (args, expected) in [
            (&["-quiet"][..], Some(true)),
            (&["-quiet=true"], Some(true)),
            (&["--quiet=1"], Some(true)),
            (&["-quiet=false"], Some(false)),
            (&["--quiet=F"], Some(false)),
            (&["-quiet=yes"], None),
            (&["-quiet="], None),
        ] {
            let quiet = parse(args).ok().map(|cli| cli.options.quiet);
            assert_eq!(quiet, expected, "{args:?}");
        }
    }

    #[test]
    fn stray_arguments_are_kept_for_the_error() {
        assert_eq!(parse(&["stray", "more"]).unwrap().extra, ["stray", "more"]);
    }

    #[test]
    fn an_unknown_flag_is_a_usage_error() {
        assert_eq!(parse(&["-nope"]).unwrap_err().exit_code(), 2);
        assert_eq!(parse(&["-p", "x"]).unwrap_err().exit_code(), 2);
    }
}
