//! Imports the configuration of Pi-hole or AdGuard Home.
//!
//! ```text
//! pi_hole, adguard_home --> draft --+--> rules, records --> a backup --+
//!            |                      +--> corefile ---------------------+--> check
//!            +--> keys -------------+--> notes <------------------------------+
//! ```
//!
//! A file that cannot be read is an error. An entry that cannot be taken over is only a note.

#![forbid(unsafe_code)]

mod adguard_home;
mod check;
mod command;
mod corefile;
mod draft;
#[cfg(any(test, fuzzing))]
mod fuzz;
mod keys;
mod node;
mod notes;
mod pi_hole;
mod precedence;
mod records;
mod rules;
mod safe_search;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use portolan_backup::{Backup, BackupConverter, ConvertedBackup};
use portolan_cli::{CommandDefinition, PluginDefinition};
use portolan_console::{ConsolePlugin, PluginRegistry};
use portolan_household::Setting;

use self::draft::SetupDraft;
#[cfg(any(test, fuzzing))]
pub use self::fuzz::{fuzz_adguard_home, fuzz_pi_hole};

/// The entry for the list of plugins.
pub const DEFINITION: PluginDefinition = PluginDefinition::without_directive::<Importer>(&[
    CommandDefinition::of::<command::ImportPiHoleArgs>(),
    CommandDefinition::of::<command::ImportAdGuardHomeArgs>(),
]);

/// The part of the plugin that lets a restore read the files of other servers.
#[derive(Default)]
struct Importer;

/// The result of an import.
#[derive(Debug, PartialEq, Eq)]
struct ImportedSetup {
    corefile: String,
    settings: Vec<Setting>,
    /// One line for each entry or feature that is missing or behaves differently.
    notes: Vec<String>,
    /// The numbers of the settings, as a sentence.
    summary: String,
}

impl ConsolePlugin for Importer {
    fn register(self: Arc<Self>, plugins: &mut PluginRegistry) {
        plugins.converters.push(self);
    }
}

impl BackupConverter for Importer {
    fn convert_backup(&self, file: &[u8]) -> Option<Result<ConvertedBackup, String>> {
        let (command, imported) = if pi_hole::recognizes(file) {
            ("pi-hole", pi_hole::import(file))
        } else if adguard_home::recognizes(file) {
            ("adguard-home", adguard_home::import(file))
        } else {
            return None;
        };
        let first_note = format!(
            "A restore does not change the Corefile. To take over the upstreams and the settings for access, \
             the cache and the query log too, use the one that portolan import {command} prints. That command \
             also names the entries that have no effect."
        );
        let converted = imported
            .map(SetupDraft::finish)
            .map(|setup| ConvertedBackup {
                backup: Backup::from_settings(&setup.settings),
                notes: [first_note].into_iter().chain(setup.notes).collect(),
            });
        Some(converted.map_err(|error| format!("{error:#}")))
    }
}
