//! Dials of connections without sockets, for simulations and tests.

use broker::id::SessionId;

use super::{Dialler, Endpoint};

/// The numbers of dialled sessions begin above those that a simulation gives to its clients.
const FIRST_NUMBER: u64 = 1 << 40;

/// The owner ends each dial with the event loop's `opened` or `dial_failed`.
#[derive(Default)]
pub struct RecordedDials {
    count: u64,
    begun: Vec<(SessionId, Endpoint)>,
}

impl RecordedDials {
    pub fn dial(&mut self, dialler: Dialler, endpoint: &Endpoint) -> SessionId {
        self.count += 1;
        let session = dialler.session(FIRST_NUMBER + self.count);
        self.begun.push((session, endpoint.clone()));
        session
    }

    /// The dials since the last call.
    pub fn take(&mut self) -> Vec<(SessionId, Endpoint)> {
        std::mem::take(&mut self.begun)
    }
}
