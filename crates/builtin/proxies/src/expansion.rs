//! Limits the time and the memory that includes and imports take as they expand.
//!
//! Files that include each other repeatedly grow exponentially. So the first reading of a file is free, and earns
//! credit in proportion to its size. Snippets and repeated files spend that credit.

use std::cell::{Cell, RefCell};

use portolan_memory::{GrowthBudget, NotEnoughMemory};

use crate::findings::OmissionCause;

/// The remaining budget of the search below one path. Its unit of cost is a short word or statement.
#[derive(Debug)]
pub(crate) struct ExpansionBudget {
    credit: Cell<usize>,
    /// The cost that is left for the whole search, whatever the credit.
    cost_left: Cell<usize>,
    /// The estimate of the memory that the search holds now, and the highest one so far.
    held_bytes: Cell<usize>,
    peak_bytes: Cell<usize>,
    memory: RefCell<GrowthBudget>,
    refusal: Cell<Option<NotEnoughMemory>>,
}

/// The cost of opening a file, beside that of its content.
pub(crate) const FILE_COST: usize = 20;

/// The number of bytes of a text that cost as much as a short word.
pub(crate) const BYTES_PER_COST: usize = 32;

/// The credit of a configuration without any text.
const BASE_CREDIT: usize = 200_000;

/// The credit for each unit of a file. A line of three words may well import a snippet of hundreds.
const CREDIT_PER_COST: usize = 500;

impl ExpansionBudget {
    pub(crate) fn new(max_cost: usize) -> Self {
        Self {
            credit: Cell::new(BASE_CREDIT),
            cost_left: Cell::new(max_cost),
            held_bytes: Cell::default(),
            peak_bytes: Cell::default(),
            memory: RefCell::default(),
            refusal: Cell::default(),
        }
    }

    /// Adds the credit for a file that is read for the first time.
    pub(crate) fn earn(&self, cost: usize) {
        self.credit
            .update(|credit| credit.saturating_add(cost.saturating_mul(CREDIT_PER_COST)));
    }

    /// Counts some work, which `is_repeated` if it belongs to a snippet or to a file that has been read before.
    pub(crate) fn spend(&self, cost: usize, is_repeated: bool) {
        self.cost_left.update(|left| left.saturating_sub(cost));
        if is_repeated {
            self.credit.update(|credit| credit.saturating_sub(cost));
        }
    }

    /// Counts memory that the search is about to take.
    pub(crate) fn hold(&self, bytes: usize) {
        self.held_bytes.update(|held| held + bytes);
        let growth = self.held_bytes.get().saturating_sub(self.peak_bytes.get());
        if growth > 0 && self.refusal.get().is_none() {
            self.peak_bytes.set(self.held_bytes.get());
            self.refusal
                .set(self.memory.borrow_mut().spend(growth).err());
        }
    }

    /// Counts memory that the search has given back.
    pub(crate) fn release(&self, bytes: usize) {
        self.held_bytes.update(|held| held.saturating_sub(bytes));
    }

    /// Returns the reason why no more work of this kind may be done, if there is one.
    pub(crate) fn exhaustion(&self, is_repeated: bool) -> Option<OmissionCause> {
        if let Some(refusal) = self.refusal.get() {
            return Some(OmissionCause::NoMemoryToExpand(refusal.limit_mib));
        }
        let lacks_credit = is_repeated && self.credit.get() == 0;
        (lacks_credit || self.cost_left.get() == 0).then_some(OmissionCause::TooComplex)
    }
}

impl Drop for ExpansionBudget {
    fn drop(&mut self) {
        self.memory.take().give_up();
    }
}
