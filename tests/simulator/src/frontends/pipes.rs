//! Pipes between clients and front ends. Bytes arrive in pieces, and connections can break.

use std::collections::BTreeMap;

use broker::id::SessionId;
use gateway::dial::{Dialler, Endpoint, RecordedDials};
use gateway::event_loop::ConnectionBuffers;
use gateway::frontend::{CloseMode, Connections};
use store::Rng;

/// One connection.
#[derive(Default)]
pub(crate) struct SimPipe {
    /// Sent by the client, but not received.
    in_transit: Vec<u8>,
    /// Received, but not consumed by the front end.
    inbox: Vec<u8>,
    /// Written by the front end, but not read by the client.
    out: Vec<u8>,
    /// New bytes were received, or the front end wants its unread bytes again.
    has_input: bool,
    /// The front end has paused reading.
    read_paused: bool,
    closing: Option<CloseMode>,
}

impl SimPipe {
    pub fn send(&mut self, bytes: &[u8]) {
        self.in_transit.extend_from_slice(bytes);
    }

    /// Transfers a random part of the sent bytes.
    pub fn transfer(&mut self, rng: &mut Rng) {
        let piece = piece(self.in_transit.len(), rng);
        self.arrive(piece);
    }

    /// Transfers all sent bytes.
    pub fn transfer_all(&mut self) {
        self.arrive(self.in_transit.len());
    }

    fn arrive(&mut self, count: usize) {
        if self.read_paused || count == 0 {
            return;
        }
        self.inbox.extend(self.in_transit.drain(..count));
        self.has_input = true;
    }

    /// Reads a random part of the front end's output.
    pub fn receive(&mut self, rng: &mut Rng) -> Vec<u8> {
        let piece = piece(self.out.len(), rng);
        self.out.drain(..piece).collect()
    }

    pub fn receive_all(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.out)
    }

    /// The front end has closed the connection, and the client has read everything.
    pub fn is_over(&self) -> bool {
        match self.closing {
            None => false,
            Some(CloseMode::Now) => true,
            Some(CloseMode::AfterFlush | CloseMode::AwaitPeer | CloseMode::Grace { .. }) => {
                self.out.is_empty()
            }
        }
    }

    /// The sender is gone. Transfers a random part of its last bytes, and returns whether the front end has
    /// seen all that it reads.
    pub fn drain(&mut self, rng: &mut Rng) -> bool {
        self.transfer(rng);
        !self.has_input && (self.in_transit.is_empty() || self.read_paused)
    }

    /// Whether no bytes can be transferred or read.
    pub fn is_quiet(&self) -> bool {
        self.out.is_empty() && (self.in_transit.is_empty() || self.read_paused)
    }
}

/// A random part of this number of bytes: mostly all, often some, sometimes none.
fn piece(bytes: usize, rng: &mut Rng) -> usize {
    if bytes == 0 {
        return 0;
    }
    let most = match rng.below(12) {
        0 => 0,
        1 => 1 + rng.below(7),
        2 | 3 => 1 + rng.below(100),
        4 => 1 + rng.below(2_000),
        _ => bytes as u64,
    };
    bytes.min(most as usize)
}

/// All connections, a buffer for the output to closed ones, and new dials. A dial has its pipe at once.
#[derive(Default)]
pub(crate) struct SimPipes(BTreeMap<SessionId, SimPipe>, Vec<u8>, pub RecordedDials);

impl SimPipes {
    pub fn open(&mut self, session: SessionId) {
        self.0.insert(session, SimPipe::default());
    }

    pub fn of(&mut self, session: SessionId) -> Option<&mut SimPipe> {
        self.0.get_mut(&session)
    }

    pub fn remove(&mut self, session: SessionId) {
        self.0.remove(&session);
    }

    pub fn each(&mut self) -> impl Iterator<Item = &mut SimPipe> {
        self.0.values_mut()
    }

    pub fn has_input(&self) -> bool {
        self.0.values().any(|pipe| pipe.has_input)
    }

    pub fn is_quiet(&self) -> bool {
        self.0.values().all(SimPipe::is_quiet)
    }

    /// Closes all connections. Returns a random part of the unread output of each.
    pub fn take_final_output(&mut self, rng: &mut Rng) -> BTreeMap<SessionId, Vec<u8>> {
        let pipes = std::mem::take(&mut self.0);
        pipes
            .into_iter()
            .map(|(session, mut pipe)| (session, pipe.receive(rng)))
            .collect()
    }
}

impl Connections for SimPipes {
    fn out(&mut self, session: SessionId) -> &mut Vec<u8> {
        match self.0.get_mut(&session) {
            Some(pipe) => &mut pipe.out,
            None => {
                self.1.clear();
                &mut self.1
            }
        }
    }

    fn dial(&mut self, dialler: Dialler, endpoint: &Endpoint) -> SessionId {
        let session = self.2.dial(dialler, endpoint);
        self.open(session);
        session
    }

    fn unsent(&self, session: SessionId) -> usize {
        self.0.get(&session).map_or(0, |pipe| pipe.out.len())
    }

    fn close(&mut self, session: SessionId, closing: CloseMode) {
        if let Some(pipe) = self.0.get_mut(&session) {
            pipe.closing.get_or_insert(closing);
        }
    }

    fn resume(&mut self, session: SessionId) {
        if let Some(pipe) = self.0.get_mut(&session) {
            pipe.has_input = true;
        }
    }

    fn pause_reading(&mut self, session: SessionId) {
        if let Some(pipe) = self.0.get_mut(&session) {
            pipe.read_paused = true;
        }
    }

    fn resume_reading(&mut self, session: SessionId) {
        if let Some(pipe) = self.0.get_mut(&session) {
            pipe.read_paused = false;
            pipe.has_input = true;
        }
    }
}

impl ConnectionBuffers for SimPipes {
    fn take_resumed(&mut self) -> Vec<SessionId> {
        let pipes = self.0.iter_mut();
        pipes
            .filter_map(|(session, pipe)| std::mem::take(&mut pipe.has_input).then_some(*session))
            .collect()
    }

    fn take_unread(&mut self, session: SessionId) -> Vec<u8> {
        let pipe = self.0.get_mut(&session);
        pipe.map_or_else(Vec::new, |pipe| std::mem::take(&mut pipe.inbox))
    }

    fn keep_unread(&mut self, session: SessionId, mut bytes: Vec<u8>, consumed: usize) {
        if let Some(pipe) = self.0.get_mut(&session) {
            bytes.drain(..consumed);
            pipe.inbox = bytes;
        }
    }
}
