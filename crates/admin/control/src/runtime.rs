//! What an operator changes until the next start: alarms, and limits for new connections.

use server::mailbox::{ControlHandle, InAnyRole, LoopQuery, LoopView};
use server::system::alarm::AlarmChange;

use super::queries::TakeOverview;
use crate::error::ControlError;
use crate::frontends;

/// Opens the ports again. Fails if another process has taken one; the others are open then.
pub(super) fn resume_listeners(handle: &ControlHandle) -> Result<(), ControlError> {
    handle.ask(SuspendListeners(false))?;
    let failures = handle.ask(InAnyRole(TakeOverview))?.ports.failures;
    match &Vec::from_iter(failures.into_values())[..] {
        [] => Ok(()),
        failures => Err(ControlError::Refused(format!(
            "{}; the server retries until the port is free",
            failures.join("; ")
        ))),
    }
}

pub(super) struct ChangeAlarm(pub AlarmChange);

impl LoopQuery for ChangeAlarm {
    type Answer = ();
    const NEEDS_LEAD: bool = false;

    fn answer(self, view: &mut LoopView<'_>) {
        view.monitor.change(self.0);
    }
}

/// Closes the ports, or opens them again.
pub(super) struct SuspendListeners(pub bool);

impl LoopQuery for SuspendListeners {
    type Answer = ();
    const NEEDS_LEAD: bool = false;

    fn answer(self, view: &mut LoopView<'_>) {
        view.ports.is_suspended = self.0;
        view.ports.is_stopped &= self.0;
        view.ports.failures.clear();
        view.ports.retry_at = None;
    }
}

/// Closes the clients that have dialled this node, with this reason.
pub(super) struct CloseClients(pub String);

impl LoopQuery for CloseClients {
    type Answer = ();
    const NEEDS_LEAD: bool = false;

    fn answer(self, view: &mut LoopView<'_>) {
        view.ports.closes_clients = Some(self.0);
    }
}

/// The number of channels that a new AMQP connection may open.
pub(super) struct SetChannelMax(pub u16);

impl LoopQuery for SetChannelMax {
    type Answer = ();

    fn answer(self, view: &mut LoopView<'_>) {
        if let Some(frontend) = frontends::rabbitmq(view) {
            frontend.set_channel_max(self.0);
        }
    }
}
