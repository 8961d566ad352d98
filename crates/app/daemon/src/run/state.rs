//! Releases the stored state that a new configuration no longer uses.

use portolan_config::ValidatedConfig;

use super::Supervisor;

impl Supervisor {
    /// Closes the rules and pauses, and clears the problems of the state directory, unless the
    /// active `config` needs them.
    pub(super) async fn release_unused_state(&self, config: &ValidatedConfig) {
        if !config.any_plugin(|effects| effects.uses_shared_settings) {
            self.services.settings.close().await;
        }
        if !config.any_plugin(|effects| effects.uses_state_directory) {
            self.services.state_directory.clear_problems();
        }
    }
}
