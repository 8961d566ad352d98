//! How much work a template may make.

use crate::MAX_OUTPUT;
use crate::TemplateErrorKind;

/// Work that is left to do, in octets read, written or moved.
#[derive(Debug)]
pub(crate) struct RenderBudget(usize);

// === impl Budget ===

impl RenderBudget {
    /// Takes work off before it is done.
    pub(crate) fn spend(&mut self, octets: usize) -> Result<(), TemplateErrorKind> {
        self.0 = self
            .0
            .checked_sub(octets)
            .ok_or(TemplateErrorKind::LimitExceeded)?;
        Ok(())
    }
}

impl Default for RenderBudget {
    /// That of one template: enough for the longest text and what it takes.
    fn default() -> Self {
        Self(8 * MAX_OUTPUT)
    }
}

/// Work of a step, or of an item of a list.
pub(crate) const STEP_COST: usize = 64;
