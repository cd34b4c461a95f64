//! What all connections share in order of arrival: memory for unconfirmed messages, and the work of a turn.

use std::collections::VecDeque;

use broker::id::SessionId;
use gateway::frontend::ProcessMemory;

use crate::limits::ALL_UNCONFIRMED_BYTES_MAX;

/// The memory for messages from their arrival until they are stored. Its holders wait only for the broker or the
/// unpacker, never for a client, so the line always moves.
pub(crate) struct UnconfirmedRoom {
    bytes_max: usize,
    bytes: usize,
    /// Each with the bytes that it needs.
    line: VecDeque<(SessionId, usize)>,
}

impl UnconfirmedRoom {
    pub fn new() -> UnconfirmedRoom {
        UnconfirmedRoom {
            bytes_max: ALL_UNCONFIRMED_BYTES_MAX,
            bytes: 0,
            line: VecDeque::new(),
        }
    }

    /// It is at most an eighth of the memory limit.
    pub fn follow(&mut self, memory: ProcessMemory) {
        let eighth = memory
            .bytes_max
            .and_then(|bytes| usize::try_from(bytes / 8).ok());
        self.bytes_max = eighth.unwrap_or(usize::MAX).min(ALL_UNCONFIRMED_BYTES_MAX);
    }

    /// Takes the bytes, or else joins the line.
    pub fn reserve(&mut self, session: SessionId, bytes: usize) -> bool {
        let is_admitted = self.line.is_empty() && self.fits(bytes);
        match is_admitted {
            true => self.bytes += bytes,
            false => self.line.push_back((session, bytes)),
        }
        is_admitted
    }

    /// Takes the bytes of the first in line, if they fit.
    pub fn admit_next(&mut self) -> Option<(SessionId, usize)> {
        let (session, bytes) = *self.line.front().filter(|(_, bytes)| self.fits(*bytes))?;
        self.line.pop_front();
        self.bytes += bytes;
        Some((session, bytes))
    }

    pub fn leave_line(&mut self, session: SessionId) {
        self.line.retain(|(other, _)| *other != session);
    }

    /// Takes bytes that are in use already.
    pub fn add(&mut self, bytes: usize) {
        self.bytes += bytes;
    }

    pub fn release(&mut self, bytes: usize) {
        self.bytes -= bytes;
    }

    fn fits(&self, bytes: usize) -> bool {
        self.bytes == 0 || self.bytes + bytes <= self.bytes_max
    }
}

/// An amount of work. Once it is used up, connections wait in line until the next turn refills it.
pub(crate) struct TurnAllowance {
    amount: usize,
    pub left: usize,
    /// Some may be closed by now.
    pub line: VecDeque<SessionId>,
}

impl TurnAllowance {
    pub fn new(amount: usize) -> TurnAllowance {
        TurnAllowance {
            amount,
            left: amount,
            line: VecDeque::new(),
        }
    }

    pub fn is_used_up(&self) -> bool {
        self.left == 0
    }

    pub fn spend(&mut self, work: usize) {
        self.left = self.left.saturating_sub(work);
    }

    pub fn refill(&mut self) {
        self.left = self.amount;
    }

    /// The first in line, while work is left.
    pub fn take_next(&mut self) -> Option<SessionId> {
        (self.left > 0).then(|| self.line.pop_front())?
    }
}
