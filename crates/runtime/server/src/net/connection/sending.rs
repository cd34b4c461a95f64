//! The output of a connection: how it is collected, counted and written.

use std::io::{self, Write};

use broker::shared_bytes::SharedBytes;

use super::{Connection, ConnectionWay, SocketFlush};
use crate::net::splices::Splices;

/// A larger send buffer shrinks when most of it is sent.
const KEPT_BYTES_MAX: usize = 2 << 20;

impl Connection {
    pub fn out_mut(&mut self) -> &mut Vec<u8> {
        match &mut self.queued_output {
            None => &mut self.out,
            Some(queued) => &mut queued.end,
        }
    }

    pub fn append_shared(&mut self, body: SharedBytes) {
        if body.is_large() && !body.is_empty() {
            self.begin_large_message(&body);
            self.queued_output.get_or_insert_default().push(body);
        } else if let Some(queued) = &mut self.queued_output {
            queued.end.extend_from_slice(&body);
        } else {
            self.splice(body);
        }
    }

    /// TLS and WebSocket copy the bytes in any case, and a full socket cannot take them.
    fn takes_splices(&self) -> bool {
        let is_open = match self.way.carried() {
            Some(carried) => carried.takes_splices(),
            None => self.tls.is_none() && self.writable,
        };
        is_open && self.websocket.is_none() && self.sent == 0
    }

    /// Appends the output of another connection, if possible without a copy.
    pub(crate) fn add_output(&mut self, frames: Vec<u8>, splices: Option<Box<Splices>>) {
        let is_empty = self.buffered_output() == 0 && self.sent == 0;
        match splices {
            None if is_empty => self.out = frames,
            None => self.out.extend_from_slice(&frames),
            Some(splices) if is_empty && self.takes_splices() => {
                (self.out, self.splices) = (frames, Some(splices));
            }
            Some(splices) if self.takes_splices() => {
                (self.splices.get_or_insert_default()).append(self.out.len(), *splices);
                self.out.extend_from_slice(&frames);
            }
            Some(splices) => splices.copy_rest(&frames, 0, &mut self.out),
        }
    }

    pub(super) fn splice(&mut self, bytes: SharedBytes) {
        if bytes.len() >= SharedBytes::WORTHWHILE_BYTES && self.takes_splices() {
            (self.splices.get_or_insert_default()).push(self.out.len(), bytes);
        } else {
            self.out.extend_from_slice(&bytes);
        }
    }

    /// Leaves all output behind the written bytes in `out`.
    pub(crate) fn end_splices(&mut self, written: usize) {
        let Some(splices) = self.splices.take() else {
            return;
        };
        let mut rest = Vec::new();
        splices.copy_rest(&self.out, written, &mut rest);
        match rest.is_empty() {
            true => self.out.clear(),
            false => self.out = rest,
        }
    }

    pub fn unsent(&self) -> usize {
        self.own_output() + self.handed_output()
    }

    /// The unsent bytes that no worker has.
    pub(super) fn own_output(&self) -> usize {
        self.buffered_output() + self.queued_output.as_ref().map_or(0, |it| it.bytes())
    }

    pub(super) fn handed_output(&self) -> usize {
        match &self.way {
            ConnectionWay::Direct(_) => 0,
            ConnectionWay::Carried(carried) => carried.handed_bytes,
            ConnectionWay::Served(entry) => entry.unsent_bytes,
        }
    }

    /// Its own unsent bytes before the queued ones.
    pub(super) fn buffered_output(&self) -> usize {
        let spliced = self.splices.as_ref().map_or(0, |it| it.bytes());
        self.out.len() - self.sent + spliced
    }

    pub fn became_writable(&mut self) {
        self.writable = true;
    }

    /// Whether the socket has something to send. TLS has bytes of its own.
    pub fn has_output(&self) -> bool {
        self.queued_output.is_some() || self.has_buffered_output()
    }

    fn has_buffered_output(&self) -> bool {
        self.buffered_output() > 0 || self.tls.as_ref().is_some_and(|tls| tls.has_unsent())
    }

    /// Writes without a copy, and keeps what the socket does not take. Nothing may be unsent, and
    /// [`Connection::flush`] must follow: it also finds an error again.
    pub fn write_through(&mut self, bytes: &[u8]) {
        debug_assert_eq!(self.unsent(), 0);
        let written = match &mut self.tls {
            None => self.way.socket().write(bytes),
            Some(tls) => tls.write(self.way.socket(), bytes),
        };
        self.out.extend_from_slice(&bytes[written.unwrap_or(0)..]);
    }

    /// Writes unsent bytes until the socket is full, but only one portion of a large body.
    pub fn flush(&mut self) -> SocketFlush {
        match self.websocket {
            None => self.with_portion(Self::flush_stream),
            Some(_) => self.flush_framed(),
        }
    }

    pub(super) fn flush_stream(&mut self) -> SocketFlush {
        if !matches!(self.way, ConnectionWay::Direct(_)) {
            return self.flush_carried();
        }
        if let Some(splices) = &self.splices {
            let written = splices.write(&self.out, self.way.socket());
            self.sent_bytes += written as u64;
            self.end_splices(written);
        }
        while self.has_buffered_output() {
            if !self.writable {
                self.compact();
                return SocketFlush::Partial;
            }
            let unsent = &self.out[self.sent..];
            let written = match &mut self.tls {
                None => self.way.socket().write(unsent),
                Some(tls) => tls.write(self.way.socket(), unsent),
            };
            match written {
                Ok(0) if self.buffered_output() > 0 => return SocketFlush::Broken,
                Ok(n) => {
                    self.sent += n;
                    self.sent_bytes += n as u64;
                    // A short write has filled the socket.
                    self.writable = self.sent == self.out.len();
                }
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => self.writable = false,
                Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
                Err(_) => return SocketFlush::Broken,
            }
        }
        self.out.clear();
        self.sent = 0;
        SocketFlush::All
    }

    /// Removes sent bytes if they are more than half of the buffer, so that each byte is moved at
    /// most once.
    pub(super) fn compact(&mut self) {
        if self.sent > self.out.len() / 2 {
            self.out.drain(..self.sent);
            self.sent = 0;
            // Only unsent bytes are counted, so the space of a large message must not stay behind.
            if self.out.capacity() > KEPT_BYTES_MAX.max(4 * self.out.len()) {
                self.out.shrink_to(2 * self.out.len());
            }
        }
    }

    /// Frees the space of sent bytes while memory is short. This moves each byte up to eight times.
    pub fn release_sent(&mut self) {
        if self.sent > self.out.len() / 8 {
            self.out.drain(..std::mem::take(&mut self.sent));
            self.out.shrink_to_fit();
        }
    }

    /// Forgets what a broken socket will never take.
    pub(crate) fn drop_output(&mut self) {
        (self.out, self.sent) = (Vec::new(), 0);
        (self.splices, self.queued_output) = (None, None);
    }

    /// Takes the empty buffer for another connection: idle connections have none.
    pub fn take_drained(&mut self) -> Option<Vec<u8>> {
        (self.out.is_empty() && self.out.capacity() > 0).then(|| std::mem::take(&mut self.out))
    }

    pub fn give_buffer(&mut self, buffer: Vec<u8>) {
        self.out = buffer;
    }

    pub fn has_buffer(&self) -> bool {
        self.out.capacity() > 0
    }
}
