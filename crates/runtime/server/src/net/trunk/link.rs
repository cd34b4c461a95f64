//! The link of a trunk between two nodes, as either of them reads and writes it.

use std::io::{self, ErrorKind, Read, Write};
use std::time::{Duration, Instant};

use engine::clock::instant;
use links::RelayLink;
use mio::Token;

use super::BATCH_BYTES_MAX;
use super::frame::{CarriedId, DamagedTrunkFrame, LinkFrame, TrunkFrame, UNEXPECTED};
use super::progress::{TrunkName, TrunkProgress};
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
    progress: TrunkProgress,
    /// 0 for the first link of its trunk.
    number: u64,
    /// It is written before the next batch: `resume`, and what the last link has lost.
    repeated: Vec<u8>,
    /// The first bytes of the batch that TLS has taken. They count as written, because some may have arrived.
    encrypted: usize,
    /// Those that an earlier link has taken. They are repeated instead.
    outdated: usize,
    /// The worker waits for the leader's `resume`. Until then the leader may use these, and must not see them end.
    earlier_links: Vec<Socket>,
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
            progress: TrunkProgress::default(),
            number: 0,
            repeated: Vec::new(),
            encrypted: 0,
            outdated: 0,
            earlier_links: Vec::new(),
        }
    }

    pub fn watch(&mut self, watcher: Watcher<'_>, token: Token) -> io::Result<()> {
        self.socket.watch(watcher, token)
    }

    /// At the worker: asks the leader to go on over a new link, which must be watched.
    pub fn move_to(&mut self, new: TrunkLink, name: TrunkName, watcher: Watcher<'_>) {
        let mut old = std::mem::replace(self, new);
        old.socket.leave_poll(watcher);
        old.earlier_links.push(old.socket);
        (self.earlier_links, self.heard_at) = (old.earlier_links, old.heard_at);
        self.outdated = old.outdated + old.encrypted;
        self.resume(name, old.number + 1, old.progress);
    }

    /// At the leader: goes on where `old` has ended, as the first frame of this link has asked.
    pub fn succeed(
        &mut self,
        old: TrunkLink,
        (name, number): (TrunkName, u64),
        received: u64,
    ) -> Result<(), DamagedTrunkFrame> {
        self.outdated = old.outdated + old.encrypted;
        self.resume(name, number, old.progress);
        self.progress.repeat(received, &mut self.repeated)
    }

    fn resume(&mut self, name: TrunkName, link: u64, progress: TrunkProgress) {
        let received = progress.received();
        TrunkFrame::Link(LinkFrame::Resume { link, received }).encode(name, &mut self.repeated);
        (self.number, self.progress) = (link, progress);
    }

    pub fn number(&self) -> u64 {
        self.number
    }

    pub fn heard_at(&self) -> Instant {
        self.heard_at
    }

    pub fn has_received(&self) -> bool {
        self.progress.received() > 0
    }

    /// True once for each silence of this length that follows a frame.
    pub fn has_fallen_silent(&mut self, length: Duration) -> bool {
        let is_silent = self.has_received() && instant() >= self.heard_at + length;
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
        self.writable && self.earlier_links.is_empty()
    }

    /// Whether it has something to write even without a batch.
    pub fn has_own_output(&self) -> bool {
        !self.repeated.is_empty() || self.progress.owes_receipt()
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
            while let (before, Some((id, frame))) = (bytes.len(), TrunkFrame::decode(&mut bytes)?) {
                if self.follow(id, &frame, before - bytes.len())? {
                    take(id, frame)?;
                }
            }
            self.unread.clear();
            self.unread.extend_from_slice(bytes);
        }
        match now >= self.heard_at + silence_max {
            true => Err(TrunkLoss::Silent),
            false => Ok(()),
        }
    }

    /// Counts a frame of so many bytes. Returns whether it concerns the owner of the link.
    fn follow(
        &mut self,
        id: CarriedId,
        frame: &TrunkFrame<'_>,
        bytes: usize,
    ) -> Result<bool, DamagedTrunkFrame> {
        match (frame, self.earlier_links.is_empty()) {
            (TrunkFrame::Link(LinkFrame::Resume { received, .. }), false) => {
                self.earlier_links.clear();
                let repeated = self.progress.repeat(*received, &mut self.repeated);
                repeated.map(|()| false)
            }
            (_, false) => Err(UNEXPECTED),
            (TrunkFrame::Link(LinkFrame::Resume { .. }), true) => Ok(true),
            (TrunkFrame::Link(LinkFrame::Receipt(received)), true) => {
                self.progress.add_received(id, frame, bytes);
                self.progress.take_receipt(*received).map(|_| false)
            }
            (_, true) => {
                self.progress.add_received(id, frame, bytes);
                Ok(true)
            }
        }
    }

    /// Removes from `out` what the socket takes. After a failure, a read finds the end behind what has arrived.
    pub fn write(&mut self, out: &mut Vec<u8>) {
        out.drain(..std::mem::take(&mut self.outdated));
        self.progress.add_receipt(out);
        if !self.repeated.is_empty() {
            let mut repeated = std::mem::take(&mut self.repeated);
            repeated.drain(..self.write_some(&repeated));
            if !repeated.is_empty() {
                self.repeated = repeated;
            }
        }
        if self.is_writable() {
            let written = self.write_some(out);
            let taken = written + self.tls.as_ref().map_or(0, TlsStream::in_flight);
            // A write that fails reports nothing.
            let taken = taken.max(self.encrypted);
            self.progress.add_written(&out[self.encrypted..taken]);
            self.encrypted = taken - written;
            out.drain(..written);
        }
        if out.is_empty() {
            out.shrink_to(2 * BATCH_BYTES_MAX);
        }
    }

    /// It stays writable only if the socket has taken everything.
    fn write_some(&mut self, bytes: &[u8]) -> usize {
        let is_idle = bytes.is_empty() && !self.tls.as_ref().is_some_and(TlsStream::has_unsent);
        if !self.writable || is_idle {
            return 0;
        }
        let written = match &mut self.tls {
            Some(tls) => tls.write(&mut self.socket, bytes),
            None => self.socket.write(bytes),
        };
        self.writable = written.as_ref().is_ok_and(|it| *it == bytes.len());
        if (written.as_ref()).is_err_and(|it| it.kind() != ErrorKind::WouldBlock) {
            (self.readable, self.is_ending) = (true, true);
        }
        written.unwrap_or(0)
    }
}
