//! Limits the work of one HTTP request, which can ask a thousand times about all MBeans.

use std::cell::Cell;

use broker::limits_met::Limit;

use super::failure::JmxFailure;

/// About so long takes a step.
pub(super) const STEP_NANOSECONDS: usize = 10;
pub(super) const STEPS_MAX: usize = 1 << 29;
/// To look at one destination or subscription.
pub(super) const LOOK_STEPS: usize = 8;
/// To make the name of one MBean.
pub(super) const NAME_STEPS: usize = 128;

/// The steps that are left.
pub(in crate::activemq) struct JmxBudget(Cell<usize>);

impl Default for JmxBudget {
    fn default() -> JmxBudget {
        JmxBudget(Cell::new(STEPS_MAX))
    }
}

impl JmxBudget {
    /// Must be called before the work.
    pub(super) fn spend(&self, steps: usize) -> Result<(), JmxFailure> {
        if steps >= self.0.get() {
            let failure = JmxFailure::unsupported(
                "this HTTP request looks at too many MBeans; send fewer requests at once, or simpler patterns",
            );
            return Err(failure.at(Limit::fixed("work of a Jolokia request")));
        }
        self.note(steps);
        Ok(())
    }

    /// For one pass over the objects that cannot be refused. The next work is.
    pub(super) fn note(&self, steps: usize) {
        self.0.set(self.0.get().saturating_sub(steps));
    }
}
