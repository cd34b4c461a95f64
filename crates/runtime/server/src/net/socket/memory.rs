//! A socket in memory, which behaves like one of TCP on Linux. A simulation is its peer.

use std::collections::VecDeque;
use std::io::{self, ErrorKind, IoSlice, Read};
use std::sync::{Arc, Mutex};

use mio::Token;

use super::Readiness;
use crate::net::trunk::lock;

/// Dropping it closes the socket.
pub struct MemorySocket(Arc<Mutex<SocketState>>);

/// The other end.
#[derive(Clone)]
pub struct SocketPeer(Arc<Mutex<SocketState>>);

#[derive(Default)]
struct SocketState {
    input: VecDeque<u8>,
    output: Vec<u8>,
    /// Of each of these.
    buffer_bytes: usize,
    is_input_ended: bool,
    is_output_ended: bool,
    /// The peer takes no more bytes. What it has sent can still be read.
    is_reset: bool,
    watcher: Option<(Option<usize>, Token)>,
    has_event: bool,
    /// A write has found the buffer full, so room is an event.
    was_full: bool,
}

impl MemorySocket {
    pub fn new(buffer_bytes: usize) -> (MemorySocket, SocketPeer) {
        let state = Arc::new(Mutex::new(SocketState {
            buffer_bytes,
            ..SocketState::default()
        }));
        (MemorySocket(Arc::clone(&state)), SocketPeer(state))
    }

    pub(crate) fn peer(&self) -> SocketPeer {
        SocketPeer(Arc::clone(&self.0))
    }

    pub(super) fn watch(&self, worker: Option<usize>, token: Token) -> io::Result<()> {
        let mut state = lock(&self.0);
        state.has_event = true;
        match state.watcher.replace((worker, token)) {
            None => Ok(()),
            Some(_) => Err(ErrorKind::AlreadyExists.into()),
        }
    }

    pub(super) fn leave_poll(&self) {
        lock(&self.0).watcher = None;
    }

    pub(super) fn shut_down_write(&self) {
        lock(&self.0).is_output_ended = true;
    }

    pub(super) fn read(&self, room: &mut [u8]) -> io::Result<usize> {
        let state = &mut *lock(&self.0);
        match state.input.is_empty() && !state.is_input_ended {
            true => Err(ErrorKind::WouldBlock.into()),
            false => {
                state.input.make_contiguous();
                state.input.read(room)
            }
        }
    }

    pub(super) fn write(&self, parts: &[IoSlice<'_>]) -> io::Result<usize> {
        let state = &mut *lock(&self.0);
        if state.is_reset || state.is_output_ended {
            return Err(ErrorKind::BrokenPipe.into());
        }
        let before = state.output.len();
        for part in parts {
            let count = part.len().min(state.buffer_bytes - state.output.len());
            state.output.extend_from_slice(&part[..count]);
        }
        state.was_full |= state.output.len() == state.buffer_bytes;
        match state.output.len() - before {
            0 if state.was_full => Err(ErrorKind::WouldBlock.into()),
            count => Ok(count),
        }
    }
}

impl Drop for MemorySocket {
    fn drop(&mut self) {
        let mut state = lock(&self.0);
        (state.is_output_ended, state.is_reset, state.watcher) = (true, true, None);
    }
}

impl SocketPeer {
    /// Returns how many bytes the socket has taken.
    pub fn send(&self, bytes: &[u8]) -> usize {
        let mut state = lock(&self.0);
        let count = bytes.len().min(state.buffer_bytes - state.input.len());
        state.input.extend(&bytes[..count]);
        state.has_event |= count > 0;
        count
    }

    pub fn receive(&self, bytes_max: usize) -> Vec<u8> {
        let state = &mut *lock(&self.0);
        let count = bytes_max.min(state.output.len());
        state.has_event |= count > 0 && std::mem::take(&mut state.was_full);
        state.output.drain(..count).collect()
    }

    /// Whether the server has closed its side, and all its bytes are received.
    pub fn is_ended(&self) -> bool {
        let state = lock(&self.0);
        state.is_output_ended && state.output.is_empty()
    }

    /// Closes the peer's side. With `is_reset`, writes fail from now on.
    pub fn close(&self, is_reset: bool) {
        let mut state = lock(&self.0);
        (state.is_input_ended, state.has_event) = (true, true);
        state.is_reset |= is_reset;
    }

    /// Whether the server has dropped the socket.
    pub(crate) fn is_closed(&self) -> bool {
        let state = lock(&self.0);
        state.is_reset && state.is_output_ended && state.watcher.is_none()
    }

    /// What the poll of a worker, or of the reactor, reports now.
    pub(crate) fn take_event(&self, worker: Option<usize>) -> Option<Readiness> {
        let state = &mut *lock(&self.0);
        let (_, token) = state.watcher.filter(|(it, _)| *it == worker)?;
        std::mem::take(&mut state.has_event).then_some(Readiness {
            token,
            is_readable: !state.input.is_empty() || state.is_input_ended,
            is_writable: state.output.len() < state.buffer_bytes,
            is_read_closed: state.is_input_ended,
            is_write_closed: state.is_reset || state.is_input_ended && state.is_output_ended,
            is_error: state.is_reset,
        })
    }
}
