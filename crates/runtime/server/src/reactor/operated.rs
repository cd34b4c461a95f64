//! What an operator changes until the next start. It outlasts an opening of the data directory.

use super::Reactor;
use crate::system::alarm::AlarmChange;

#[derive(Default)]
pub(crate) struct OperatedState {
    is_suspended: bool,
    is_stopped: bool,
    alarms: Vec<AlarmChange>,
}

impl Reactor {
    pub fn operated_state(&self) -> OperatedState {
        OperatedState {
            is_suspended: self.closures.is_suspended,
            is_stopped: self.closures.is_stopped,
            alarms: self.monitor.changes(&self.lead.config),
        }
    }

    /// Before the first turn.
    pub fn restore(&mut self, state: OperatedState) {
        self.closures.is_suspended = state.is_suspended;
        self.closures.is_stopped = state.is_stopped;
        for change in state.alarms {
            self.monitor.change(change);
        }
    }
}
