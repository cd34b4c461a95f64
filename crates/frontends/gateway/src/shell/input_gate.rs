//! Stops reading a socket while its frames wait. Otherwise the end of the socket could overtake them.

use broker::id::SessionId;

use crate::frontend::Context;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum InputGate {
    #[default]
    Open,
    Paused,
    /// The frames that have waited are offered again. The socket is not read yet.
    Draining,
}

impl InputGate {
    pub fn pause(&mut self, session: SessionId, cx: &mut Context<'_>) {
        *self = InputGate::Paused;
        cx.connections.pause_reading(session);
    }

    /// Offers the frames that have waited. The connection must then pause or open the gate.
    pub fn drain(&mut self, session: SessionId, cx: &mut Context<'_>) {
        *self = InputGate::Draining;
        cx.connections.resume(session);
    }

    #[inline]
    pub fn open(&mut self, session: SessionId, cx: &mut Context<'_>) {
        if std::mem::take(self) != InputGate::Open {
            cx.connections.resume_reading(session);
        }
    }
}
