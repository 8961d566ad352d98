//! Marks the hosts that are often off.

use super::Draft;
use crate::host::OftenOffHost;
use crate::{ChangeError, Setting};

impl Draft {
    /// Sets whether the host called `name` is often off.
    ///
    /// # Errors
    ///
    /// Fails if no member can have that name.
    pub fn set_often_off(&mut self, name: &str, is_often_off: bool) -> Result<(), ChangeError> {
        let host = OftenOffHost::parse(name, OftenOffHost::VALUE)
            .map_err(|cause| ChangeError::invalid("name", cause))?;
        let setting = Setting::OftenOff(host);
        if is_often_off {
            self.store(&setting, None);
        } else {
            self.delete(setting.key());
        }
        Ok(())
    }
}
