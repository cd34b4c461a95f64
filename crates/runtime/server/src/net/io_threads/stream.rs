//! A socket with its TLS, as an I/O thread reads and writes it.

use std::io::{self, ErrorKind, Read, Write};

use mio::event::Event;
use mio::net::TcpStream;
use mio::{Interest, Registry, Token};

use super::{InputChunk, RecalledSocket, SocketBuffers};
use crate::net::connection::{KEPT_BYTES_MAX, SocketRead};
use crate::net::splices::Splices;
use crate::net::tls::details::TlsDetails;
use crate::net::tls::stream::TlsStream;

/// Reads of one connection before the others have their turn. TLS needs several to fill a chunk.
const READS_MAX: usize = 8;
/// A chunk with less room is full.
pub(super) const ROOM_BYTES_MIN: usize = 8 << 10;

pub(super) struct ThreadStream {
    socket: TcpStream,
    tls: Option<Box<TlsStream>>,
    /// Empty, or with bytes behind `sent`.
    writing: Vec<u8>,
    sent: usize,
    is_registered: bool,
    /// Readiness is edge-triggered: it is reported once.
    readable: bool,
    writable: bool,
    /// The peer has closed its side: read until the end, even after a short read.
    peer_closed: bool,
    /// The end of the input was read.
    is_ended: bool,
}

impl ThreadStream {
    pub fn new(socket: TcpStream, tls: Option<Box<TlsStream>>) -> ThreadStream {
        ThreadStream {
            socket,
            tls,
            writing: Vec::new(),
            sent: 0,
            is_registered: false,
            // TLS may have bytes without an event.
            readable: true,
            writable: true,
            peer_closed: false,
            is_ended: false,
        }
    }

    pub fn register(&mut self, registry: &Registry, token: Token) -> io::Result<()> {
        let both = Interest::READABLE | Interest::WRITABLE;
        registry.register(&mut self.socket, token, both)?;
        self.is_registered = true;
        Ok(())
    }

    /// Leaves the thread's poll.
    pub fn release(mut self, registry: &Registry) -> RecalledSocket {
        if self.is_registered {
            // Fails only if it is not registered.
            let _ = registry.deregister(&mut self.socket);
        }
        self.writing.drain(..self.sent);
        RecalledSocket {
            socket: self.socket,
            tls: self.tls,
            unsent: self.writing,
        }
    }

    pub fn tls_details(&self) -> Option<TlsDetails> {
        self.tls.as_ref().map(|tls| tls.details())
    }

    /// A broken socket is readable and writable, so that the next read or write finds the error.
    pub fn note_readiness(&mut self, event: &Event) {
        self.peer_closed |= event.is_read_closed() || event.is_error();
        self.readable |= event.is_readable() || self.peer_closed;
        self.writable |= event.is_writable() || event.is_write_closed() || event.is_error();
    }

    pub fn has_peer_closed(&self) -> bool {
        self.peer_closed || self.is_ended
    }

    pub fn keep_alive(&self) {
        crate::net::keep_alive(&self.socket);
    }

    pub fn presume_writable(&mut self) {
        self.writable = true;
    }

    pub fn is_readable(&self) -> bool {
        self.readable && !self.is_ended
    }

    /// Appends to a large chunk until it has about `bytes_max`. Returns the end of the input, if it has come.
    /// `records` is space for encrypted bytes.
    pub fn read(
        &mut self,
        chunk: &mut InputChunk,
        bytes_max: usize,
        records: &mut [u8],
    ) -> Option<SocketRead> {
        for _ in 0..READS_MAX {
            let room = chunk.room(bytes_max);
            if !self.readable || room.len() < ROOM_BYTES_MIN {
                break;
            }
            match self.read_once(room, records) {
                Ok(count) => chunk.grow(count),
                Err(error) if error.kind() == ErrorKind::WouldBlock => self.readable = false,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => {
                    self.is_ended = true;
                    return Some(match error.kind() {
                        ErrorKind::InvalidData => SocketRead::TlsFailed(error),
                        _ => SocketRead::Closed,
                    });
                }
            }
        }
        None
    }

    /// The end of the input is an error.
    fn read_once(&mut self, room: &mut [u8], records: &mut [u8]) -> io::Result<usize> {
        let (count, has_more, is_end) = match &mut self.tls {
            None => {
                let count = self.socket.read(room)?;
                (count, count == room.len(), count == 0)
            }
            Some(tls) => {
                let read = tls.read(&mut self.socket, room, records)?;
                (read.plaintext, read.has_more, read.is_end())
            }
        };
        self.readable = has_more || self.peer_closed;
        match is_end {
            true => Err(ErrorKind::UnexpectedEof.into()),
            false => Ok(count),
        }
    }

    /// Takes the next output if the last one is written, unless it has splices.
    pub fn refill(&mut self, buffers: &mut SocketBuffers) {
        if self.writing.is_empty() && buffers.splices.is_none() {
            self.writing = std::mem::take(&mut buffers.output);
        }
    }

    /// Takes output with splices: writes what it can at once, and copies the rest. Returns the written bytes.
    pub fn splice(&mut self, frames: &[u8], splices: Splices, may_write: bool) -> usize {
        let is_direct = self.tls.is_none() && self.writable && self.writing.is_empty();
        let written = match may_write && is_direct {
            true => splices.write(frames, &mut self.socket),
            false => 0,
        };
        splices.copy_rest(frames, written, &mut self.writing);
        written
    }

    /// Whether there is something to write, and the socket may take it. TLS has bytes of its own.
    pub fn can_write(&self) -> bool {
        let has_records = self.tls.as_ref().is_some_and(|tls| tls.has_unsent());
        self.writable && (has_records || !self.writing.is_empty())
    }

    /// Writes once. Returns the number of written bytes, and their buffer if it is empty now.
    pub fn write(&mut self) -> io::Result<(usize, Option<Vec<u8>>)> {
        let unsent = &self.writing[self.sent..];
        let written = match &mut self.tls {
            None => self.socket.write(unsent),
            Some(tls) => tls.write(&mut self.socket, unsent),
        };
        let count = match written {
            Ok(0) if !unsent.is_empty() => Err(ErrorKind::WriteZero.into()),
            Err(error) if error.kind() == ErrorKind::Interrupted => return Ok((0, None)),
            other => other,
        };
        // A short write has filled the socket.
        self.writable = count.as_ref().is_ok_and(|count| *count == unsent.len());
        match count {
            Ok(count) if self.writable => {
                self.sent = 0;
                self.writing.clear();
                Ok((count, Some(std::mem::take(&mut self.writing))))
            }
            Ok(count) => {
                self.sent += count;
                // Only unsent bytes are counted, so the space of a large message must not stay behind.
                if self.writing.len() > KEPT_BYTES_MAX && self.sent > self.writing.len() / 2 {
                    self.writing.drain(..std::mem::take(&mut self.sent));
                    self.writing.shrink_to_fit();
                }
                Ok((count, None))
            }
            Err(error) if error.kind() == ErrorKind::WouldBlock => Ok((0, None)),
            Err(error) => Err(error),
        }
    }
}
