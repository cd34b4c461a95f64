//! A budget of steps, for work whose amount a peer controls. A step takes a few nanoseconds.

use std::fmt;

/// The steps that a matcher may take. It pays before it works.
#[derive(Clone, Debug)]
pub struct StepBudget {
    spent: u64,
    max: u64,
}

/// The work needs more steps or memory than its budget has.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct OutOfSteps;

impl fmt::Display for OutOfSteps {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("matching takes too many steps")
    }
}

impl StepBudget {
    pub fn new(max: u64) -> StepBudget {
        StepBudget { spent: 0, max }
    }

    pub fn spent(&self) -> u64 {
        self.spent
    }

    pub fn left(&self) -> u64 {
        self.max - self.spent
    }

    /// Raises the maximum to `max`, unless it is higher.
    pub fn raise(&mut self, max: u64) {
        self.max = self.max.max(max);
    }

    /// A failure uses up the budget.
    #[inline]
    pub fn spend(&mut self, steps: usize) -> Result<(), OutOfSteps> {
        self.spent = self.spent.saturating_add(steps as u64);
        if self.spent > self.max {
            self.spent = self.max;
            return Err(OutOfSteps);
        }
        Ok(())
    }
}
