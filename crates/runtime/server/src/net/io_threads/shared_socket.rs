//! What the reactor and an I/O thread share of one connection.

use std::sync::{Mutex, MutexGuard};

use super::stream::ThreadStream;
use super::{InputChunk, lock};
use crate::net::connection::SocketRead;
use crate::net::splices::Splices;
use crate::net::tls::details::TlsDetails;

pub(crate) struct SharedSocket {
    /// The number of its thread.
    pub(super) thread: usize,
    /// Locked during system calls. `None` after the recall.
    stream: Mutex<Option<ThreadStream>>,
    /// Never locked during a system call. The thread locks it after `stream`.
    buffers: Mutex<SocketBuffers>,
}

/// What one side has left for the other.
#[derive(Default)]
pub(crate) struct SocketBuffers {
    /// Never empty. The thread takes it back to append more. If it is full, the thread waits for an order.
    pub input: Option<InputChunk>,
    /// What follows the last input: [`SocketRead::Closed`] or [`SocketRead::TlsFailed`].
    pub end: Option<SocketRead>,
    /// Both directions are closed, or the socket has an error.
    pub is_hung_up: bool,
    /// The next bytes to write. The reactor fills it only if it is empty, or to add splices.
    pub output: Vec<u8>,
    /// Belong between those bytes. The thread takes both at its next visit.
    pub splices: Option<Splices>,
    /// Bytes that were written since the reactor last looked.
    pub written_bytes: usize,
    /// The reactor must be woken when bytes were written.
    pub awaits_progress: bool,
    /// The thread has output and no lease, and waits for an order.
    pub lacks_lease: bool,
    /// The thread must write, even if the socket has not become writable.
    pub must_try_write: bool,
    /// A write has failed.
    pub is_broken: bool,
}

impl SharedSocket {
    pub(super) fn new(thread: usize, stream: ThreadStream) -> SharedSocket {
        SharedSocket {
            thread,
            stream: Mutex::new(Some(stream)),
            buffers: Mutex::default(),
        }
    }

    pub(super) fn stream(&self) -> MutexGuard<'_, Option<ThreadStream>> {
        lock(&self.stream)
    }

    pub fn buffers(&self) -> MutexGuard<'_, SocketBuffers> {
        lock(&self.buffers)
    }

    /// May wait for a system call of the thread.
    pub fn has_peer_closed(&self) -> bool {
        (self.stream().as_ref()).is_some_and(ThreadStream::has_peer_closed)
    }

    /// May wait for a system call of the thread.
    pub fn keep_alive(&self) {
        if let Some(stream) = self.stream().as_ref() {
            stream.keep_alive();
        }
    }

    /// May wait for a system call of the thread.
    pub fn tls_details(&self) -> Option<TlsDetails> {
        self.stream().as_ref()?.tls_details()
    }
}
