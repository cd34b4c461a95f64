//! Reads and writes of a connection whose socket is with an [I/O thread](crate::net::io_threads).

use std::sync::Arc;

use config::LimitsConfig;

use super::{Connection, SocketFlush, SocketRead};
use crate::net::connection_table::ConnectionSlot;
use crate::net::io_threads::{InputChunk, IoThreads, SharedSocket, SocketBuffers};
use crate::net::keep_alive;
use crate::nodes::relay::header::ClientTls;

/// The reactor's end of a delegated socket.
pub(super) struct Delegation {
    shared: Arc<SharedSocket>,
    /// Handed over, and not known to be written. It does not change while a front end works.
    pub unsent_bytes: usize,
    /// The rest of a chunk of which only a part could be processed.
    input: Option<InputChunk>,
    /// The user that the client's certificate names. `None` without TLS.
    pub tls_user: Option<Option<Arc<str>>>,
}

impl Delegation {
    pub fn client_tls(&self) -> Option<ClientTls> {
        Some(ClientTls {
            user: self.tls_user.clone()?,
            details: self.shared.tls_details()?,
        })
    }
}

/// Returns the bytes that the thread has written since the last call, and counts them as sent.
fn count_written(buffers: &mut SocketBuffers, unsent: &mut usize, sent: &mut u64) -> usize {
    let written = std::mem::take(&mut buffers.written_bytes);
    *unsent -= written;
    *sent += written as u64;
    written
}

impl Connection {
    pub fn is_delegated(&self) -> bool {
        self.delegation.is_some()
    }

    /// Whether the peer has closed its side. Bytes may be unread before that end.
    pub(crate) fn has_peer_closed(&self) -> bool {
        self.peer_closed || (self.delegation.as_ref()).is_some_and(|it| it.shared.has_peer_closed())
    }

    /// Lets the system probe the peer whenever it is silent.
    pub(crate) fn keep_alive(&self) {
        if let Some(delegation) = &self.delegation {
            delegation.shared.keep_alive();
        } else if let Some(socket) = &self.socket {
            keep_alive(socket);
        }
    }

    /// The memory of the input that its thread has read, and that the front end has not seen.
    pub(crate) fn read_ahead_bytes(&self) -> usize {
        self.delegation.as_ref().map_or(0, |delegation| {
            let buffers = delegation.shared.buffers();
            let chunks = delegation.input.iter().chain(&buffers.input);
            chunks.map(InputChunk::memory_bytes).sum()
        })
    }

    /// Whether only the bytes of a logged-in client are left to pass. Other kinds stay with the reactor:
    /// - WebSocket, whose frames are made in the buffer of unsent bytes;
    /// - gRPC and local clients, whose socket leads to another thread already;
    /// - dialled connections, whose bridges send by what the socket has taken.
    fn is_established(&self) -> bool {
        let is_other_kind = self.websocket.is_some()
            || self.grpc.is_some()
            || self.local_user.is_some()
            || self.dialled.is_some();
        self.stage.is_open()
            && self.authenticated
            && self.pending_close.is_none()
            && !self.is_expensive_to_read()
            && !is_other_kind
    }

    /// Like [`Connection::flush`], with I/O threads. Delegates a connection that is established.
    pub(crate) fn flush_or_hand_over(
        &mut self,
        slot: ConnectionSlot,
        threads: &mut IoThreads,
        limits: &LimitsConfig,
    ) -> SocketFlush {
        if self.is_delegated() {
            return self.with_portion(|it| it.hand_over(slot, threads, limits));
        }
        let flushed = self.flush();
        if flushed == SocketFlush::All
            && self.is_established()
            && let Some(socket) = self.socket.take()
        {
            let tls_user = self.tls.as_ref().map(|tls| tls.client_name.clone());
            self.delegation = Some(Box::new(Delegation {
                shared: threads.delegate(slot, socket, self.tls.take()),
                unsent_bytes: 0,
                input: None,
                tls_user,
            }));
        }
        flushed
    }

    /// Gives the whole buffer to the thread, unless that has not taken the last one yet. Splices do not wait for that.
    fn hand_over(
        &mut self,
        slot: ConnectionSlot,
        threads: &mut IoThreads,
        limits: &LimitsConfig,
    ) -> SocketFlush {
        let relieved_bytes = self.backpressure_bytes(limits);
        let Delegation {
            shared,
            unsent_bytes,
            ..
        } = self.delegation.as_deref_mut().expect("it is delegated");
        let mut buffers = shared.buffers();
        count_written(&mut buffers, unsent_bytes, &mut self.sent_bytes);
        if buffers.is_broken {
            return SocketFlush::Broken;
        }
        let hands_over =
            self.splices.is_some() || buffers.output.is_empty() && !self.out.is_empty();
        if let Some(splices) = self.splices.take() {
            *unsent_bytes += splices.bytes();
            let offset = buffers.output.len();
            (buffers.splices.get_or_insert_default()).append(offset, *splices);
        }
        if hands_over {
            *unsent_bytes += self.out.len();
            match buffers.output.is_empty() {
                true => buffers.output = std::mem::take(&mut self.out),
                false => buffers.output.append(&mut self.out),
            }
        }
        // Below this number, no delivery and no read waits for the socket.
        buffers.awaits_progress =
            !self.out.is_empty() || *unsent_bytes > relieved_bytes || self.queued_output.is_some();
        if std::mem::take(&mut buffers.lacks_lease) || hands_over {
            threads.continue_with(slot, shared);
        }
        match self.out.is_empty() {
            true => SocketFlush::All,
            false => SocketFlush::Partial,
        }
    }

    /// If a thread has the socket, it tries a write, even if the socket was full.
    pub(crate) fn order_write(&self, slot: ConnectionSlot, threads: &mut IoThreads) {
        if let Some(delegation) = &self.delegation {
            delegation.shared.buffers().must_try_write = true;
            threads.continue_with(slot, &delegation.shared);
        }
    }

    /// Notes what the thread has done. `true`: a flush must follow.
    pub(crate) fn note_io_report(&mut self) -> bool {
        let Some(delegation) = self.delegation.as_deref_mut() else {
            return false;
        };
        let mut buffers = delegation.shared.buffers();
        let unsent = &mut delegation.unsent_bytes;
        let written = count_written(&mut buffers, unsent, &mut self.sent_bytes);
        self.readable |= buffers.input.is_some() || buffers.end.is_some();
        // Reading from a closed connection must continue even if it was paused, to find its end.
        self.read_paused &= !std::mem::take(&mut buffers.is_hung_up);
        written > 0 && buffers.awaits_progress || buffers.lacks_lease || buffers.is_broken
    }

    /// The next input, or why there is none. [`Connection::keep_input`] must follow.
    pub(crate) fn take_input(
        &mut self,
        slot: ConnectionSlot,
        threads: &mut IoThreads,
    ) -> Result<InputChunk, SocketRead> {
        let delegation = self.delegation.as_deref_mut().expect("it is delegated");
        let mut buffers = delegation.shared.buffers();
        let chunk = delegation.input.take().or_else(|| {
            let chunk = buffers.input.take()?;
            if chunk.has_more {
                threads.continue_with(slot, &delegation.shared);
            }
            Some(chunk)
        });
        let input = chunk.ok_or_else(|| buffers.end.take().unwrap_or(SocketRead::WouldBlock));
        self.readable = buffers.input.is_some() || buffers.end.is_some();
        input
    }

    /// The unread bytes, followed by the first `count` of a chunk. `None`: they do not fit in front, so
    /// the new bytes were appended to the unread ones.
    pub(crate) fn join_input<'a>(
        &mut self,
        chunk: &'a mut InputChunk,
        count: usize,
    ) -> Option<&'a [u8]> {
        self.received_bytes += count as u64;
        if self.unread_is_short() && chunk.has_space_for(&self.unread) {
            return Some(chunk.behind(&self.unread, count));
        }
        self.unread.extend_from_slice(&chunk.bytes()[..count]);
        None
    }

    /// Keeps what is left of a chunk for the next turn.
    pub(crate) fn keep_input(&mut self, chunk: InputChunk) {
        if let Some(delegation) = &mut self.delegation
            && !chunk.bytes().is_empty()
        {
            delegation.input = Some(chunk);
            self.readable = true;
        }
    }

    /// Takes the socket back, with the bytes that the thread has not written, and those that it has read. Nothing more
    /// may be read for this lead's front end. `false`: it was not delegated.
    pub(crate) fn recall(&mut self, slot: ConnectionSlot, threads: &mut IoThreads) -> bool {
        let Some(delegation) = self.delegation.take() else {
            return false;
        };
        let mut recalled = threads.recall(slot, &delegation.shared);
        let last_input = delegation.shared.buffers().input.take();
        for chunk in delegation.input.iter().chain(&last_input) {
            self.unread.extend_from_slice(chunk.bytes());
        }
        self.sent_bytes += (delegation.unsent_bytes - recalled.unsent.len()) as u64;
        self.end_splices(0);
        recalled.unsent.append(&mut self.out);
        (self.socket, self.tls, self.out) = (Some(recalled.socket), recalled.tls, recalled.unsent);
        self.became_writable();
        true
    }
}
