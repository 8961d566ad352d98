//! Checks the files of `dynupdate`. Databases are neither opened nor created.

use portolan_config::{ConfigWarning, Located};

use crate::check_seed;
use crate::directive::{DynupdateSettings, StoreSettings};

/// Returns the warnings about the seed file, the database and the certificates of a directive.
pub(super) fn warnings(directive: &Located<DynupdateSettings>) -> Vec<ConfigWarning> {
    let mut warnings = Vec::new();
    if let (Some(seed), Some(apex)) = (&directive.seed, directive.zones.first()) {
        let messages = match check_seed(apex, seed) {
            Ok(found) => found.iter().map(ToString::to_string).collect(),
            Err(error) => vec![format!(
                "the seed file cannot be read, so the zone only loads if its store already \
                     contains it: {error}"
            )],
        };
        warnings.extend(messages.into_iter().map(|message| ConfigWarning {
            position: seed.position.clone(),
            message,
        }));
    }
    let message = match &directive.store {
        StoreSettings::StateDirectory => None,
        StoreSettings::Database(path) => (path.parent())
            .filter(|it| !it.is_empty() && matches!(it.try_exists(), Ok(false)))
            .map(|it| format!("the directory {} does not exist: create it", it.display())),
        StoreSettings::Etcd(etcd) => etcd.connection.check_files().err().map(|it| it.to_string()),
    };
    warnings.extend(message.map(|message| ConfigWarning {
        position: directive.position.clone(),
        message,
    }));
    warnings
}
