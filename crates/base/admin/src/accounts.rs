//! The password, the logins and the named tokens, which are settings that all members share.

mod basic;
pub mod password;
pub mod tokens;

use std::sync::Arc;

use parking_lot::Mutex;
use portolan_state::SharedSettings;

use crate::credentials::AdminCredentials;

/// The stored credentials of people and programs. Clones share their state.
#[derive(Clone)]
pub struct Accounts {
    settings: SharedSettings,
    credentials: AdminCredentials,
    /// The lock that keeps an older snapshot from being applied after a newer one.
    settings_update: Arc<Mutex<()>>,
}

impl Accounts {
    /// Creates the accounts that `settings` contain. They take effect with [`Self::apply_settings`].
    pub fn new(settings: SharedSettings) -> Self {
        Self {
            settings,
            credentials: AdminCredentials::default(),
            settings_update: Arc::default(),
        }
    }

    /// Returns the credentials against which the server checks requests.
    pub fn credentials(&self) -> &AdminCredentials {
        &self.credentials
    }

    /// Makes requests use the current password, logins and tokens of `settings`.
    pub fn apply_settings(&self) {
        let _update = self.settings_update.lock();
        let snapshot = self.settings.snapshot();
        password::apply(&snapshot, &self.credentials);
        tokens::apply(&snapshot, &self.credentials);
    }

    /// Applies the changes that other members make to the settings.
    pub async fn follow(self) {
        let mut snapshots = self.settings.subscribe();
        while snapshots.changed().await.is_ok() {
            self.apply_settings();
        }
    }
}
