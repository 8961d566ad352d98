//! Opens the stored state that a configuration uses, and releases the rest.

use portolan_admin::accounts::{password, tokens};
use portolan_admin::is_server_running;
use portolan_config::ValidatedConfig;
use portolan_runtime::clock::now;
use portolan_state::directories_of_other_ports;

use super::{Supervisor, problems};
use crate::crashes;

impl Supervisor {
    /// Makes the server do without stored settings until someone makes the first, if `config` allows that.
    pub(super) fn put_settings_on_standby(&self, config: &ValidatedConfig) {
        if self.waits_for_first_setting(config) {
            self.services.settings.put_on_standby();
            // The first setting may be a timed one, which needs the clock to be watched.
            let mut opened = self.services.settings.opened();
            let clock = self.services.clock.clone();
            self.services.tasks.spawn(async move {
                if opened.wait_for(|is_open| *is_open).await.is_ok() {
                    clock.set_needed(true);
                }
            });
        }
    }

    /// Returns whether `config` is the built-in one, or would use the state directory only for its upstreams.
    fn waits_for_first_setting(&self, config: &ValidatedConfig) -> bool {
        self.input.is_built_in
            || (config.takes_upstream_settings() && !stores_more_than_upstreams(config))
    }

    /// Raises a problem if the last runs have crashed. Only a server that stores anything can tell.
    pub(super) async fn report_crashes(&self, config: &ValidatedConfig) {
        if !uses_directory(config) || self.services.settings.is_on_standby() {
            return;
        }
        let directory = self.services.state_directory.clone();
        if let Ok(Some(problem)) =
            tokio::task::spawn_blocking(move || crashes::note_start(&directory)).await
        {
            self.problems.raise(problem);
        }
    }

    /// Names the directory of a stopped server on another port, if this one starts without settings. It is not
    /// taken over, because that server may start again. This blocks.
    pub(super) fn report_settings_elsewhere(&self) {
        let settings = &self.services.settings;
        let starts_empty =
            settings.accept_changes() && settings.snapshot().active(now()).next().is_none();
        if !starts_empty {
            return;
        }
        let Some(own) = settings.directory().path() else {
            return;
        };
        let stopped = directories_of_other_ports(own).find(|(port, _)| !is_server_running(*port));
        if let Some((port, other)) = stopped {
            self.problems
                .raise(problems::settings_elsewhere(port, &other, own));
        }
    }

    /// Opens the settings if the active `config` needs them or they contain the console's password
    /// or tokens, and closes them otherwise. Clears the problems of a state directory that is not needed.
    pub(super) async fn update_state(&self, config: &ValidatedConfig) {
        let services = &self.services;
        let settings = &self.services.settings;
        if self.waits_for_first_setting(config) && settings.is_on_standby() {
            return;
        }

        settings.end_standby();
        let is_needed = needs_settings(config);
        // Stored settings may hold a password or tokens, which only opening them shows.
        if is_needed || settings.are_stored() {
            settings.open().await;
        }
        if !is_needed && !password::is_set(settings) && !tokens::are_in_use(settings) {
            settings.close().await;
        }

        services.access.accounts.apply_settings();
        let is_open = *settings.opened().borrow();
        if is_open && self.admin_plan.has_console() {
            services.access.log_setup_code(settings).await;
        }

        let active = services.active_config.load().clone();
        for source in active.custom_records() {
            source.catch_up().await;
        }

        services.clock.set_needed(uses_directory(config));
        if !needs_directory(config) {
            services.state_directory.clear_problems();
        }
    }
}

/// Returns whether the configuration keeps anything in the state directory, if there is one.
pub(super) fn uses_directory(config: &ValidatedConfig) -> bool {
    config.takes_upstream_settings() || stores_more_than_upstreams(config)
}

fn stores_more_than_upstreams(config: &ValidatedConfig) -> bool {
    let has_transfers = config
        .blocks
        .iter()
        .any(|block| !block.transfer.is_empty() || !block.secondary.is_empty());
    has_transfers || has_plugin_with_files(config) || needs_household(config)
}

fn needs_directory(config: &ValidatedConfig) -> bool {
    needs_settings(config) || has_plugin_with_files(config)
}

fn has_plugin_with_files(config: &ValidatedConfig) -> bool {
    config.any_plugin(|effects| effects.uses_state_directory)
}

fn needs_settings(config: &ValidatedConfig) -> bool {
    config.takes_upstream_settings() || needs_household(config)
}

/// Returns whether a directive other than `forward` uses the settings.
fn needs_household(config: &ValidatedConfig) -> bool {
    config.any_plugin(|effects| effects.uses_shared_settings)
        || config
            .blocks
            .iter()
            .any(|block| block.any_source(|effects| effects.uses_shared_settings))
}
