//! The limit on the work of rendering a template.

use crate::{MAX_OUTPUT, TemplateErrorKind};

/// The work that rendering one template may still do, in octets read, written or moved.
#[derive(Debug)]
pub(crate) struct RenderBudget(usize);

impl RenderBudget {
    /// Deducts work before it is done. Fails if the budget is exhausted.
    pub(crate) fn spend(&mut self, octets: usize) -> Result<(), TemplateErrorKind> {
        self.0 = self
            .0
            .checked_sub(octets)
            .ok_or(TemplateErrorKind::LimitExceeded)?;
        Ok(())
    }
}

impl Default for RenderBudget {
    /// Returns the budget for one render, which is enough to produce the maximum output.
    fn default() -> Self {
        Self(8 * MAX_OUTPUT)
    }
}

/// The amount charged to the render budget for one evaluation step or list item, in octets.
pub(crate) const STEP_COST: usize = 64;
