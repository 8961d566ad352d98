//! The commands `import pi-hole` and `import adguard-home`.

use std::fs::File;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use portolan_backup::Backup;
use portolan_cli::PluginCommand;
use portolan_cli::terminal::{print_error, print_verbatim};
use portolan_daemon::ServerOptions;
use portolan_state::write_private_file;
use portolan_text::file::read_to_limit;

use super::draft::SetupDraft;
use super::{adguard_home, pi_hole};

/// Import a Teleporter archive of Pi-hole 6
#[derive(Debug, clap::Parser)]
#[command(name = "pi-hole")]
pub(crate) struct ImportPiHoleArgs {
    /// The archive from Settings > Teleporter; `-` reads standard input
    #[arg(value_name = "TELEPORTER.zip")]
    file: PathBuf,
    /// Write the lists, rules, clients, groups and records to FILE, for `portolan restore`
    #[arg(long, value_name = "FILE")]
    settings: Option<PathBuf>,
}

/// Import the configuration of AdGuard Home
#[derive(Debug, clap::Parser)]
#[command(name = "adguard-home")]
pub(crate) struct ImportAdGuardHomeArgs {
    /// The configuration file; `-` reads standard input
    #[arg(value_name = "AdGuardHome.yaml")]
    file: PathBuf,
    /// Write the lists, rules, clients, groups and records to FILE, for `portolan restore`
    #[arg(long, value_name = "FILE")]
    settings: Option<PathBuf>,
}

const MAX_ARCHIVE_BYTES: u64 = 16 << 20;

impl PluginCommand for ImportPiHoleArgs {
    const PARENT: Option<&'static str> = Some("import");

    fn run(&self, _: &ServerOptions) -> anyhow::Result<u8> {
        run(
            &self.file,
            MAX_ARCHIVE_BYTES,
            self.settings.as_deref(),
            pi_hole::import,
        )
    }
}

impl PluginCommand for ImportAdGuardHomeArgs {
    const PARENT: Option<&'static str> = Some("import");

    fn run(&self, _: &ServerOptions) -> anyhow::Result<u8> {
        let limit = adguard_home::MAX_FILE_BYTES as u64;
        run(
            &self.file,
            limit,
            self.settings.as_deref(),
            adguard_home::import,
        )
    }
}

fn run(
    input: &Path,
    limit: u64,
    output: Option<&Path>,
    import: fn(&[u8]) -> anyhow::Result<SetupDraft>,
) -> anyhow::Result<u8> {
    let setup = read(input, limit)
        .and_then(|file| import(&file))
        .and_then(SetupDraft::finish_and_check)
        .with_context(|| format!("cannot import {}", input.display()))?;
    if let Some(output) = output {
        let is_input = |path| input.canonicalize().is_ok_and(|input| input == path);
        ensure!(
            output != "-" && !output.canonicalize().is_ok_and(is_input),
            "the settings need a file of their own: write --settings settings.json"
        );
        write_private_file(output, &Backup::from_settings(&setup.settings).to_json())
            .with_context(|| format!("cannot write {}", output.display()))?;
    }
    print_verbatim(&setup.corefile);
    for note in &setup.notes {
        print_error(note);
    }
    let backup = output.unwrap_or(input);
    let redirection = if backup == "-" { " <FILE" } else { "" };
    print_error(&format!(
        "{}\nTo apply them, start the server with this Corefile and run: portolan restore {}{redirection}",
        setup.summary,
        backup.display()
    ));
    Ok(0)
}

fn read(path: &Path, limit: u64) -> anyhow::Result<Vec<u8>> {
    Ok(if path == "-" {
        read_to_limit(std::io::stdin(), limit)?
    } else {
        read_to_limit(File::open(path)?, limit)?
    })
}
