//! The windows of a session (section 2.5.6). They count transfer frames, in serial arithmetic.

use amqp10::{Begin, Flow};
use gateway::report::AmqpSessionReport;

/// The server limits senders by link credit, so its windows are as large as clients can compute with.
pub(crate) const OWN_WINDOW: u32 = 1 << 30;

pub(crate) struct SessionWindows {
    next_incoming_id: u32,
    /// What is left of the window that the last flow has announced.
    incoming: u32,
    next_outgoing_id: u32,
    remote_incoming: u32,
    remote_outgoing: u32,
}

/// What is left of an allowance that the peer has granted when it had `seen` of the `sent` units.
pub(crate) fn remaining(allowance: u32, seen: u32, sent: u32) -> u32 {
    let in_flight = (sent.wrapping_sub(seen) as i32).max(0);
    allowance.saturating_sub(in_flight as u32)
}

impl SessionWindows {
    pub fn new(begin: &Begin<'_>) -> SessionWindows {
        SessionWindows {
            next_incoming_id: begin.next_outgoing_id,
            incoming: OWN_WINDOW,
            next_outgoing_id: 0,
            remote_incoming: begin.incoming_window,
            remote_outgoing: begin.outgoing_window,
        }
    }

    pub fn update(&mut self, flow: &Flow<'_>) {
        let seen = flow.next_incoming_id.unwrap_or(0);
        self.remote_incoming = remaining(flow.incoming_window, seen, self.next_outgoing_id);
        self.remote_outgoing = flow.outgoing_window;
    }

    /// Returns whether the client needs a flow.
    pub fn count_received(&mut self) -> bool {
        self.next_incoming_id = self.next_incoming_id.wrapping_add(1);
        self.remote_outgoing = self.remote_outgoing.saturating_sub(1);
        self.incoming -= 1;
        self.incoming < OWN_WINDOW / 2
    }

    pub fn can_send(&self) -> bool {
        self.remote_incoming > 0
    }

    pub fn count_sent(&mut self) {
        self.next_outgoing_id = self.next_outgoing_id.wrapping_add(1);
        self.remote_incoming -= 1;
    }

    /// Adds the session's fields to a flow that is sent at once.
    pub fn announce<'a>(&mut self, link: Flow<'a>) -> Flow<'a> {
        self.incoming = OWN_WINDOW;
        Flow {
            next_incoming_id: Some(self.next_incoming_id),
            incoming_window: OWN_WINDOW,
            next_outgoing_id: self.next_outgoing_id,
            outgoing_window: OWN_WINDOW,
            ..link
        }
    }

    pub fn report(&self) -> AmqpSessionReport {
        AmqpSessionReport {
            next_incoming_id: self.next_incoming_id,
            incoming_window: self.incoming,
            next_outgoing_id: self.next_outgoing_id,
            remote_incoming_window: self.remote_incoming,
            remote_outgoing_window: self.remote_outgoing,
            ..AmqpSessionReport::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::remaining;

    #[test]
    fn an_allowance_is_reduced_by_what_is_in_flight_also_across_the_wrap() {
        assert_eq!(remaining(10, 5, 8), 7);
        assert_eq!(remaining(10, u32::MAX - 1, 2), 6);
        assert_eq!(remaining(2, 5, 8), 0);
        assert_eq!(remaining(u32::MAX, 0, 1), u32::MAX - 1);
        assert_eq!(remaining(10, 9, 8), 10);
    }
}
