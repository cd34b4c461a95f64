//! The link of a trunk between two nodes, as either of them reads and writes it.

use std::io::{self, ErrorKind, Read, Write};
use std::time::{Duration, Instant};

use engine::clock::instant;
use links::RelayLink;
use mio::Token;

use super::BATCH_BYTES_MAX;
use super::frame::{CarriedId, DamagedTrunkFrame, TrunkFrame};
use crate::net::connection::READ_BYTES;
use crate::net::socket::{Readiness, Socket, Watcher};
use crate::net::tls::stream::{TlsRead, TlsStream};

/// With each call of [`TrunkLink::read`].
const READS_MAX: usize = 4;
/// The clients of a silent trunk count as alive at this interval.
const EXCUSE_INTERVAL: Duration = Duration::from_millis(250);

pub(crate) struct TrunkLink {
    socket: Socket,
    tls: Option<TlsStream>,
    /// The start of a frame.
    unread: Vec<u8>,
    /// Readiness is edge-triggered: it is reported once.
    readable: bool,
    writable: bool,
    /// The end may follow the last bytes without another event.
    is_ending: bool,
    heard_at: Instant,
    is_silent: bool,
    next_excuse: Instant,
}

/// Why a trunk ends.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TrunkLoss {
    #[error("the trunk is closed")]
    Closed,
    #[error("the trunk is silent")]
    Silent,
    #[error(transparent)]
    Damaged(#[from] DamagedTrunkFrame),
}

impl From<RelayLink> for TrunkLink {
    fn from(link: RelayLink) -> TrunkLink {
        TrunkLink::new(link.socket.into(), Some(TlsStream::of_link(link.session)))
    }
}

impl TrunkLink {
    /// Only a simulation has no TLS.
    pub fn new(socket: Socket, tls: Option<TlsStream>) -> TrunkLink {
        TrunkLink {
            socket,
            tls,
            unread: Vec::new(),
            // TLS may have bytes without an event.
            readable: true,
            writable: true,
            is_ending: false,
            heard_at: instant(),
            is_silent: false,
            next_excuse: instant(),
        }
    }

    pub fn watch(&mut self, watcher: Watcher<'_>, token: Token) -> io::Result<()> {
        self.socket.watch(watcher, token)
    }

    /// True once for each silence of this length.
    pub fn has_fallen_silent(&mut self, length: Duration) -> bool {
        let is_silent = instant() >= self.heard_at + length;
        !std::mem::replace(&mut self.is_silent, is_silent) && is_silent
    }

    /// True at intervals, while a silence has more than this length.
    pub fn must_excuse_clients(&mut self, length: Duration) -> bool {
        let now = instant();
        let is_due = now >= self.next_excuse.max(self.heard_at + length);
        if is_due {
            self.next_excuse = now + EXCUSE_INTERVAL;
        }
        is_due
    }

    pub fn note_readiness(&mut self, event: Readiness) {
        self.is_ending |= event.is_read_closed || event.is_error;
        self.readable |= event.is_readable || self.is_ending;
        self.writable |= event.is_writable;
    }

    pub fn is_readable(&self) -> bool {
        self.readable
    }

    pub fn is_writable(&self) -> bool {
        self.writable
    }

    /// The next read looks for bytes whose event has not been seen yet.
    pub fn presume_readable(&mut self) {
        self.readable = true;
    }

    /// Passes on the frames of a few reads. `scratch` has twice [`READ_BYTES`].
    pub fn read(
        &mut self,
        scratch: &mut [u8],
        silence_max: Duration,
        mut take: impl FnMut(CarriedId, TrunkFrame<'_>) -> Result<(), DamagedTrunkFrame>,
    ) -> Result<(), TrunkLoss> {
        let now = instant();
        // A stall of this node is no silence of the other.
        self.readable |= now >= self.heard_at + silence_max;
        for _ in 0..READS_MAX {
            if !self.readable {
                break;
            }
            let front = self.unread.len();
            scratch[..front].copy_from_slice(&self.unread);
            let (plaintext, records) = scratch[front..].split_at_mut(READ_BYTES);
            let read = match &mut self.tls {
                Some(tls) => tls.read(&mut self.socket, plaintext, records),
                None => self.socket.read(plaintext).map(|count| TlsRead {
                    received: count,
                    plaintext: count,
                    has_more: count == READ_BYTES,
                }),
            };
            let read = match read {
                Ok(read) if read.is_end() => return Err(TrunkLoss::Closed),
                Ok(read) => read,
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    self.readable = false;
                    break;
                }
                Err(_) => return Err(TrunkLoss::Closed),
            };
            (self.readable, self.heard_at) = (read.has_more || self.is_ending, now);
            let mut bytes = &scratch[..front + read.plaintext];
            while let Some((id, frame)) = TrunkFrame::decode(&mut bytes)? {
                take(id, frame)?;
            }
            self.unread.clear();
            self.unread.extend_from_slice(bytes);
        }
        match now >= self.heard_at + silence_max {
            true => Err(TrunkLoss::Silent),
            false => Ok(()),
        }
    }

    /// Removes from `out` what the socket takes. After a failure, a read finds the end behind what has arrived.
    pub fn write(&mut self, out: &mut Vec<u8>) {
        if !self.writable || out.is_empty() && !self.tls.as_ref().is_some_and(TlsStream::has_unsent)
        {
            return;
        }
        let written = match &mut self.tls {
            Some(tls) => tls.write(&mut self.socket, out),
            None => self.socket.write(out),
        };
        match written {
            Ok(written) => {
                out.drain(..written);
                self.writable = out.is_empty();
            }
            Err(error) if error.kind() == ErrorKind::WouldBlock => self.writable = false,
            Err(_) => (self.writable, self.readable, self.is_ending) = (false, true, true),
        }
        if out.is_empty() {
            out.shrink_to(2 * BATCH_BYTES_MAX);
        }
    }
}
