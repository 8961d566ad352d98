//! The definition of the command line, and the dispatch to its commands.

mod backup;
mod check;
mod clients;
pub(crate) mod completions;
mod containers;
mod convert;
mod corefile;
mod dismiss;
mod dnssec;
mod explain;
mod flush;
mod health;
mod import;
mod members;
mod password;
mod pools;
mod record;
mod records;
mod reload;
mod restore;
mod services;
mod status;
mod token;
mod top;
mod upstreams;
mod version;
mod wan;

use std::ffi::OsString;
use std::process::ExitCode;

use clap::{Arg, ArgMatches, Args as _, FromArgMatches as _, Parser, Subcommand};
use portolan_daemon::ServerOptions;

use crate::api::ServerConnectionArgs;
use crate::exit::{fail, finish, report};
use crate::plugin::PluginDefinition;
use crate::terminal::{print, print_error};
use crate::{go_flags, help, spellings};

/// A DNS server for container hosts.
#[derive(Debug, Parser)]
#[command(name = "portolan", disable_version_flag = true, max_term_width = 100)]
#[command(
    after_help = "As in CoreDNS, server options also work with one dash: -conf, -dns.port.\n\
                  Run 'portolan COMMAND --help' for the options of a command."
)]
pub(crate) struct Cli {
    #[command(flatten)]
    options: ServerOptions,
    /// Arguments that are neither a command nor a flag
    #[arg(hide = true, value_name = "ARGUMENT")]
    extra: Vec<String>,
    #[arg(skip)]
    matches: ArgMatches,
}

/// The built-in commands.
#[derive(Debug, Subcommand)]
enum Command {
    /// Run the DNS server (the default)
    Serve,
    /// Validate a configuration and show the order in which its directives run
    Check(check::CheckConfigArgs),
    /// Convert a Corefile to TOML, or TOML to a Corefile
    Convert(convert::ConvertConfigArgs),
    /// Print the built-in configuration, as a start for your own Corefile
    Corefile,
    /// Apply the server's configuration file (exit code 1 if it is rejected)
    Reload(ServerConnectionArgs),
    /// Check that the server is alive (exit code 1 if it is not)
    Health(health::HealthArgs),
    /// List the members of the cluster and their problems
    Members(members::ClusterMembersArgs),
    /// Remove a name from the caches of all members
    Flush(flush::FlushCacheArgs),
    /// Explain how a name is answered (exit code 5 if the client gets no records)
    Explain(explain::ExplainQueryArgs),
    /// List local records and where they come from (exit code 5 if there are none)
    Records(records::RecordsArgs),
    /// Change custom records or those of a zone that has `dynupdate`, or export such a zone
    Record(record::RecordArgs),
    /// List the containers, sites and other services of all members, those that need a look first
    Services(services::ServicesArgs),
    /// List the containers of all members with their names, or say why they have none
    Containers(containers::ContainersArgs),
    /// List the clients that have sent queries, with their names and addresses
    Clients(clients::ClientsArgs),
    /// Set the console's password, which is read from the terminal or from standard input
    Password(ServerConnectionArgs),
    /// Add, list or remove the tokens with which programs use the API
    Token(token::TokenArgs),
    /// Save the settings and the dynamic zones to a file
    Backup(backup::BackupArgs),
    /// Replace the settings and the dynamic zones with those of a backup
    Restore(restore::RestoreArgs),
    /// Dismiss the changes that were lost in a conflict between members, or in a fault
    Dismiss(ServerConnectionArgs),
    /// List or choose the upstream servers (exit code 4 if one is down)
    Upstreams(upstreams::UpstreamsArgs),
    /// List the pool targets and their health (exit code 4 if one is down)
    Pools(ServerConnectionArgs),
    /// Show the public IP address (exit code 4 if it is unknown or unconfirmed)
    Wan(ServerConnectionArgs),
    /// Generate a Corefile from another server's configuration
    #[command(subcommand)]
    Import(import::ImportCommand),
    /// Show the server's status (exit code 3 if it is not running, 4 if it has a problem)
    Status(status::StatusArgs),
    /// Show a live overview of the server; press `q` to quit
    Top(top::TopCommandArgs),
    /// Print a shell completion script
    Completions(completions::CompletionsArgs),
    /// Print the DS records of signed zones; needs no running server
    #[command(subcommand)]
    Dnssec(dnssec::DnssecAction),
    /// Print the version
    Version,
}

/// The commands whose work depends on the configuration, so that their help lists `--conf`.
const CONFIGURED_COMMANDS: [&str; 3] = ["check", "convert", "dnssec"];

/// Returns the definition of the command line. Every command accepts the server options, but
/// its help lists only those that it needs.
pub fn definition(plugins: &[PluginDefinition]) -> clap::Command {
    let root = help::with_groups(all_commands(plugins), plugins);
    let configured: Vec<_> = plugins
        .iter()
        .flat_map(|plugin| plugin.commands)
        .filter(|command| command.reads_config)
        .map(|command| (command.define)())
        .collect();
    let globals: Vec<Arg> = root
        .get_arguments()
        .filter(|arg| arg.is_global_set())
        .cloned()
        .collect();
    root.mut_subcommands(|command| {
        if command.get_name() == "serve" {
            return command;
        }
        let is_configured = CONFIGURED_COMMANDS.contains(&command.get_name())
            || configured
                .iter()
                .any(|it| it.get_name() == command.get_name());
        // Clap does not propagate a global argument to a command that has its own copy.
        command.args(globals.iter().map(|arg| {
            let is_file = matches!(arg.get_id().as_str(), "conf" | "config");
            let arg = arg.clone().help_heading("Configuration");
            arg.hide(!(is_configured && is_file))
        }))
    })
}

/// Returns the command line with the commands of `plugins`.
fn all_commands(plugins: &[PluginDefinition]) -> clap::Command {
    // The description comes from the type that is added last.
    let mut root = Cli::augment_args(Command::augment_subcommands(clap::Command::new("portolan")));
    for command in plugins.iter().flat_map(|plugin| plugin.commands) {
        let defined = (command.define)();
        root = match command.parent {
            Some(parent) => root.mut_subcommand(parent, |parent| parent.subcommand(defined)),
            None => root.subcommand(defined),
        };
    }
    root
}

impl Cli {
    /// Parses the command line.
    ///
    /// # Errors
    ///
    /// Returns clap's usage error, whose exit code is 2, like that of CoreDNS for an unknown flag.
    pub(crate) fn parse_args(
        args: impl IntoIterator<Item = OsString>,
        plugins: &[PluginDefinition],
    ) -> Result<Self, clap::Error> {
        let root = definition(plugins);
        let mut args: Vec<_> = go_flags::normalize(args).collect();
        spellings::remove_list_word(&mut args, &root, plugins);
        let matches = root.try_get_matches_from(args)?;
        let cli = Self::from_arg_matches(&matches)?;
        Ok(Self { matches, ..cli })
    }

    /// Runs the command, and returns the exit code of the process.
    pub(crate) fn run(&self, plugins: &[PluginDefinition]) -> ExitCode {
        let options = &self.options;
        if let Some(first) = self.extra.first() {
            print_error(&format!(
                "extra command line arguments: [{}]\n{}",
                self.extra.join(" "),
                spellings::unknown_command(first, &all_commands(plugins))
            ));
            return ExitCode::FAILURE;
        }
        if options.version {
            return version::run();
        }
        if options.plugins {
            print(&format!(
                "{}\n",
                portolan_config::directive_names().join("\n")
            ));
            return ExitCode::SUCCESS;
        }
        let mut commands = plugins.iter().flat_map(|plugin| plugin.commands);
        if let Some((command, matches)) =
            commands.find_map(|it| Some((it, it.find_in(&self.matches)?)))
        {
            return finish((command.run)(matches, options));
        }
        let command = match Command::from_arg_matches(&self.matches) {
            Ok(command) => command,
            Err(_) if self.matches.subcommand_name().is_none() => Command::Serve,
            Err(error) => return fail(&error.into()),
        };
        match &command {
            Command::Serve => {
                let factories: Vec<_> = plugins.iter().map(|plugin| plugin.factory).collect();
                portolan_daemon::serve(options, &factories).unwrap_or_else(|error| fail(&error))
            }
            Command::Check(args) => check::run(options, args),
            Command::Convert(args) => convert::run(options, args),
            Command::Corefile => corefile::run(options),
            Command::Reload(args) => finish(reload::run(options, args).map(|()| 0)),
            Command::Health(args) => report(health::run(options, args)),
            Command::Members(args) => report(members::run(options, args)),
            Command::Flush(args) => report(flush::run(options, args)),
            Command::Explain(args) => finish(explain::run(options, args)),
            Command::Records(args) => finish(records::run(options, args)),
            Command::Record(args) => finish(record::run(options, args)),
            Command::Services(args) => report(services::run(options, args)),
            Command::Containers(args) => finish(containers::run(options, args)),
            Command::Clients(args) => report(clients::run(options, args)),
            Command::Password(args) => report(password::run(options, args)),
            Command::Token(args) => finish(token::run(options, args)),
            Command::Backup(args) => finish(backup::run(options, args).map(|()| 0)),
            Command::Restore(args) => finish(restore::run(options, args).map(|()| 0)),
            Command::Dismiss(args) => report(dismiss::run(options, args)),
            Command::Upstreams(args) => finish(upstreams::run(options, args)),
            Command::Pools(args) => finish(pools::run(options, args)),
            Command::Wan(args) => finish(wan::run(options, args)),
            Command::Import(command) => report(import::run(command)),
            Command::Status(args) => finish(status::run(options, args)),
            Command::Top(args) => report(top::run(options, args)),
            Command::Completions(args) => completions::run(args, plugins),
            Command::Dnssec(action) => report(dnssec::run(options, action)),
            Command::Version => version::run(),
        }
    }
}

#[cfg(test)]
mod tests {
    use portolan_daemon::LogFormat;

    use super::*;

    fn parse(args: &[&str]) -> Result<Cli, clap::Error> {
        Cli::parse_args(
            std::iter::once("portolan")
                .chain(args.iter().copied())
                .map(OsString::from),
            &[],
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
