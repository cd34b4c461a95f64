//! The life of a connection, from the handshake to the close. Its resources are released once, but a
//! client can remove its registration and register again on the same socket.

/// The phase of a connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum OpenwirePhase {
    /// Waits for the peer's WireFormatInfo.
    #[default]
    Negotiating,
    /// Waits for the peer's ConnectionInfo.
    Connecting,
    Open,
    /// Login was refused; every further command gets an error until the connection is closed.
    Refused,
    /// The client removed the connection and its resources. It can register again on the same
    /// socket, as connection pools do.
    Removed,
}

#[derive(Default)]
pub(crate) struct OpenwireLifecycle {
    phase: OpenwirePhase,
    /// All deliveries were returned, and the broker's session has ended or is about to end.
    is_released: bool,
    /// The client registers again as soon as the broker has ended the old session.
    registers_again: bool,
    /// The server was asked to close the connection. Further input is discarded.
    is_closing: bool,
}

impl OpenwireLifecycle {
    pub fn phase(&self) -> OpenwirePhase {
        self.phase
    }

    pub fn enter(&mut self, phase: OpenwirePhase) {
        self.phase = phase;
    }

    pub fn is_closing(&self) -> bool {
        self.is_closing
    }

    pub fn close(&mut self) {
        self.is_closing = true;
    }

    pub fn is_released(&self) -> bool {
        self.is_released
    }

    /// Returns whether the resources must be released now: false if they already are.
    pub fn release(&mut self) -> bool {
        !std::mem::replace(&mut self.is_released, true)
    }

    /// Prepares a removed connection for its next registration. Returns false if the client must
    /// wait until the broker has ended the old session.
    pub fn register_again(&mut self) -> bool {
        if self.phase == OpenwirePhase::Removed {
            if self.is_released {
                self.registers_again = true;
                return false;
            }
            self.phase = OpenwirePhase::Connecting;
        }
        true
    }

    /// The broker has ended the session. Returns whether the client waits for it.
    pub fn session_ended(&mut self) -> bool {
        self.is_released = false;
        std::mem::take(&mut self.registers_again)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_removed_connection_registers_again_after_the_end_of_its_session() {
        let mut lifecycle = OpenwireLifecycle::default();
        lifecycle.enter(OpenwirePhase::Open);
        assert!(lifecycle.register_again(), "nothing to wait for");
        lifecycle.enter(OpenwirePhase::Removed);
        assert!(lifecycle.release());
        assert!(!lifecycle.release(), "only once");
        assert!(!lifecycle.register_again());
        assert!(lifecycle.session_ended());
        assert!(lifecycle.register_again());
        assert_eq!(lifecycle.phase(), OpenwirePhase::Connecting);
        assert!(lifecycle.release(), "the new resources");
    }
}
