//! Composition root: the command line, wiring, signals, reload and drain.
//!
//! [`main`] is the program. What it is made of is in the other crates; here
//! the configuration is turned into what they want to be told
//! ([`generation`]), and the whole is kept running ([`run`]).

#![forbid(unsafe_code)]

mod addresses;
mod ask;
mod at_work;
mod bindings;
mod builder;
mod check;
mod clash;
mod cli;
mod clusters;
mod completions;
mod console;
mod convert;
mod dnssec;
mod dnstap;
mod external_dns;
mod external_dns_docker;
mod failures;
mod flush;
mod generation;
mod hooks;
mod import;
mod load;
mod members;
mod memory;
mod network;
mod once;
mod parts;
mod pipeline;
mod place;
mod pools;
mod privileges;
mod process;
mod publish;
mod readers;
mod readiness;
mod run;
mod signals;
mod source;
mod startup;
mod tell;
mod terminal;
mod tls;
mod top;
mod translate;
mod turnover;
mod url;
mod version;
mod wan;
mod yielding;
mod zones_at_work;

use std::process::ExitCode;

use portolan_telemetry::admin::Method;

use crate::ask::{ask, ask_or_socket};
use crate::cli::{Cli, Command, DnssecAction, Import};
use crate::terminal::{complain, print};

/// Runs the program with the arguments of the process. A server calls `settled` once, when its
/// start is over.
pub fn main(settled: fn()) -> ExitCode {
    if let Some(advice) = external_dns_docker::advice(std::env::args_os()) {
        complain(&advice);
        return ExitCode::from(2);
    }
    let cli = match Cli::read(std::env::args_os()) {
        Ok(cli) => cli,
        Err(error) => {
            // Without a reader there is nobody to tell.
            drop(error.print());
            return ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(2));
        }
    };
    if !cli.extra.is_empty() {
        complain(&format!(
            "extra command line arguments: [{}]",
            cli.extra.join(" ")
        ));
        return ExitCode::FAILURE;
    }
    if cli.options.version {
        print(&version::lines().join("\n"));
        return ExitCode::SUCCESS;
    }
    if cli.options.plugins {
        print(&format!(
            "{}\n",
            portolan_config::directive_names().join("\n")
        ));
        return ExitCode::SUCCESS;
    }
    match &cli.command {
        None | Some(Command::Serve) => run::serve(&cli.options, settled),
        Some(Command::Check { file, json }) => check::check(&cli.options, file.as_deref(), *json),
        Some(Command::Convert { file }) => convert::convert(&cli.options, file.as_deref()),
        Some(Command::Health { address }) => {
            report(ask(&cli.options, address.given(), Method::Get, "/health").map(drop))
        }
        Some(Command::Flush {
            name,
            address,
            qtype,
            below,
            json,
        }) => report(
            flush::path(name, qtype.as_deref(), *below)
                .and_then(|path| ask_or_socket(&cli.options, address.given(), Method::Post, &path))
                .and_then(|text| flush::show(text, *json))
                .map(|text| print(&text)),
        ),
        Some(Command::Members { address, json }) => report(
            ask_or_socket(&cli.options, address.given(), Method::Get, members::PATH)
                .and_then(|text| members::show(text, *json))
                .map(|text| print(&text)),
        ),
        Some(Command::Explain(args)) => tell::explain(&cli.options, args),
        Some(Command::Records(args)) => tell::records(&cli.options, args),
        Some(Command::Status(args)) => tell::status(&cli.options, args),
        Some(Command::Upstreams { asker }) => tell::upstreams(&cli.options, asker),
        Some(Command::Pools(asker)) => pools::command(&cli.options, asker),
        Some(Command::Wan(asker)) => wan::command(&cli.options, asker),
        Some(Command::Import(from)) => {
            let corefile = match from {
                Import::AHealthyDns(flags) => import::corefile(flags),
                Import::ExternalDns(args) => external_dns::import(args),
            };
            report(corefile.map(|text| terminal::print_verbatim(&text)))
        }
        Some(Command::Top(args)) => top::top(&cli.options, args),
        Some(Command::Completions { shell }) => {
            print(completions::script(*shell).trim_end());
            ExitCode::SUCCESS
        }
        Some(Command::Publish(args)) if args.once || args.withdraw => {
            once::publish(&cli.options, args)
        }
        Some(Command::Publish(args)) => publish::publish(&cli.options, args),
        Some(Command::Dnssec(DnssecAction::Ds { zone })) => {
            report(dnssec::ds(&cli.options, zone).map(|text| print(&text)))
        }
        Some(Command::Version) => {
            print(&version::lines().join("\n"));
            ExitCode::SUCCESS
        }
    }
}

/// Tells the operator what went wrong, and the shell whether it did.
fn report(result: anyhow::Result<()>) -> ExitCode {
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            complain(&format!("{error:#}"));
            ExitCode::FAILURE
        }
    }
}
