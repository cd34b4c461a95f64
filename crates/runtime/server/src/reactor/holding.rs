//! The reactor's part of the [hold](broker::hold): no front end reaches another machine, whatever it asks for.

use super::Reactor;

/// For the log and the diagnosis.
pub const HELD: &str = "this server is held since a restore (docs/operate/hold.md): bridges, registrations, \
    timers and expiry wait for `troika hold release`";

impl Reactor {
    /// When a lead begins to serve.
    pub(super) fn note_hold(&mut self) {
        self.is_held = self.topology().hold().is_on();
        if self.is_held {
            tracing::warn!("{HELD}");
        }
    }

    /// Once per turn.
    #[inline]
    pub(super) fn notice_release(&mut self) {
        if self.is_held && !self.topology().hold().is_on() {
            self.is_held = false;
            tracing::info!("the hold is released: bridges, registrations, timers and expiry run");
            self.join_multicast_groups();
        }
    }
}
