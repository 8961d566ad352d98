//! The composition root: the command line, wiring, signals, reload and drain.
//!
//! [`main`] is the program's entry point. The components are in the other crates. This crate builds
//! them from the configuration ([`generation`]) and keeps them running ([`run`]).

#![forbid(unsafe_code)]

mod access;
mod active_config;
mod active_zones;
mod addresses;
mod admin_client;
mod bindings;
mod check;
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
mod inspect;
mod load;
mod location;
mod members;
mod memory;
mod network;
mod pipeline;
mod pools;
mod port_conflict;
mod priority;
mod privileges;
mod process;
mod publish;
mod publish_once;
mod run;
mod services;
mod signals;
mod source;
mod startup;
mod terminal;
mod tls;
mod top;
mod translate;
mod url;
mod version;
mod wan;

use std::process::ExitCode;

use portolan_telemetry::admin::RouteMethod;

use crate::admin_client::send_request;
use crate::admin_client::send_request_with_fallback;
use crate::cli::Cli;
use crate::cli::Command;
use crate::cli::DnssecAction;
use crate::cli::ImportCommand;
use crate::terminal::print;
use crate::terminal::print_error;

/// Runs the program with the process's arguments. When running as a server, calls `on_started` once
/// after startup has finished.
pub fn main(on_started: fn()) -> ExitCode {
    if let Some(advice) = external_dns_docker::advice(std::env::args_os()) {
        print_error(&advice);
        return ExitCode::from(2);
    }
    let cli = match Cli::parse_args(std::env::args_os()) {
        Ok(cli) => cli,
        Err(error) => {
            // If printing fails, there is no other way to report the error.
            drop(error.print());
            return ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(2));
        }
    };
    if !cli.extra.is_empty() {
        print_error(&format!(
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
        None | Some(Command::Serve) => run::serve(&cli.options, on_started),
        Some(Command::Check { file, json }) => check::check(&cli.options, file.as_deref(), *json),
        Some(Command::Convert { file }) => convert::convert(&cli.options, file.as_deref()),
        Some(Command::Health { address }) => report(
            send_request(
                &cli.options,
                address.explicit(),
                RouteMethod::Get,
                "/health",
            )
            .map(drop),
        ),
        Some(Command::Flush {
            name,
            address,
            qtype,
            below,
            json,
        }) => report(
            flush::request_path(name, qtype.as_deref(), *below)
                .and_then(|path| {
                    send_request_with_fallback(
                        &cli.options,
                        address.explicit(),
                        RouteMethod::Post,
                        &path,
                    )
                })
                .and_then(|text| flush::format_report(text, *json))
                .map(|text| print(&text)),
        ),
        Some(Command::Members { address, json }) => report(
            send_request_with_fallback(
                &cli.options,
                address.explicit(),
                RouteMethod::Get,
                members::PATH,
            )
            .and_then(|text| members::format_members(text, *json))
            .map(|text| print(&text)),
        ),
        Some(Command::Explain(args)) => inspect::explain(&cli.options, args),
        Some(Command::Records(args)) => inspect::records(&cli.options, args),
        Some(Command::Status(args)) => inspect::status(&cli.options, args),
        Some(Command::Upstreams { asker: server }) => inspect::upstreams(&cli.options, server),
        Some(Command::Pools(server)) => pools::command(&cli.options, server),
        Some(Command::Wan(server)) => wan::command(&cli.options, server),
        Some(Command::Import(from)) => {
            let corefile = match from {
                ImportCommand::AHealthyDns(flags) => import::corefile(flags),
                ImportCommand::ExternalDns(args) => external_dns::import(args),
            };
            report(corefile.map(|text| terminal::print_verbatim(&text)))
        }
        Some(Command::Top(args)) => top::top(&cli.options, args),
        Some(Command::Completions { shell }) => {
            print(completions::script(*shell).trim_end());
            ExitCode::SUCCESS
        }
        Some(Command::Publish(args)) if args.once || args.withdraw => {
            publish_once::publish(&cli.options, args)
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

/// Prints the error, if any, and converts the result to an exit code.
fn report(result: anyhow::Result<()>) -> ExitCode {
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            print_error(&format!("{error:#}"));
            ExitCode::FAILURE
        }
    }
}
