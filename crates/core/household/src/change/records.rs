//! Replaces and deletes custom records.

use super::Draft;
use crate::record::CustomRrset;
use crate::{ChangeError, Setting, Stored};

impl Draft {
    /// Replaces the custom records of a name and type. An RRset without values deletes them.
    ///
    /// # Errors
    ///
    /// Fails if the RRset is invalid.
    pub fn set_records(&mut self, records: CustomRrset) -> Result<(), ChangeError> {
        self.household
            .records
            .retain(|other| other.rtype != records.rtype || other.name != records.name);
        if records.values.is_empty() {
            self.delete(records.key());
            return Ok(());
        }
        records
            .check()
            .map_err(|error| ChangeError::invalid("values", error))?;
        self.store(&Setting::Records(records.clone()), None);
        self.household.records.push(Stored::latest(records, None));
        Ok(())
    }
}
