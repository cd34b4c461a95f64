//! Output from the first large body on. The body stays in its record, and each flush moves one portion to the send
//! buffer. TLS and I/O threads see only these portions.

use std::collections::VecDeque;
use std::sync::Arc;

use broker::shared_bytes::SharedBytes;

use super::{Connection, READ_BYTES, SocketFlush};

/// A connection sends as much in one flush as it reads in one turn.
const PORTION_BYTES: usize = READ_BYTES;

#[derive(Default)]
pub(super) struct QueuedOutput {
    /// Pieces of bodies, and the frames between them. Never empty.
    parts: VecDeque<SharedBytes>,
    parts_bytes: usize,
    /// The front end appends to this.
    pub end: Vec<u8>,
}

impl QueuedOutput {
    pub fn bytes(&self) -> usize {
        self.parts_bytes + self.end.len()
    }

    pub fn push(&mut self, body: SharedBytes) {
        self.parts_bytes += self.end.len() + body.len();
        if !self.end.is_empty() {
            let frames = Arc::new(std::mem::take(&mut self.end));
            self.parts.push_back(SharedBytes::whole(frames));
        }
        self.parts.push_back(body);
    }

    fn pop(&mut self, bytes_max: usize) -> Option<SharedBytes> {
        let part = match self.parts.pop_front_if(|part| part.len() <= bytes_max) {
            Some(part) => part,
            None => self.parts.front_mut()?.take_front(bytes_max),
        };
        self.parts_bytes -= part.len();
        Some(part)
    }
}

impl Connection {
    /// The memory that the output keeps. The sent part of a large body counts with seven eighths, so that the number
    /// still falls while the client reads.
    pub fn held_output(&self) -> usize {
        let sent = self.queued_output.as_ref().map_or(0, |queued| {
            let body = queued.parts.iter().find(|part| part.is_large());
            body.map_or(0, SharedBytes::offset)
                .saturating_sub(self.buffered_output())
        });
        self.unsent() + sent - sent / 8
    }

    /// An I/O thread gets the next portion while it writes the last one.
    fn takes_portion(&self) -> bool {
        let bytes_max = if self.is_delegated() {
            PORTION_BYTES
        } else {
            0
        };
        self.queued_output.is_some() && self.buffered_output() <= bytes_max
    }

    /// Calls `flush` with the next portion in the send buffer, if that has room.
    #[inline]
    pub(super) fn with_portion(
        &mut self,
        flush: impl FnOnce(&mut Self) -> SocketFlush,
    ) -> SocketFlush {
        if self.queued_output.is_none() {
            return flush(self);
        }
        if self.takes_portion() {
            self.move_portion();
        }
        match flush(self) {
            SocketFlush::All if self.takes_portion() => SocketFlush::Portion,
            SocketFlush::All if self.queued_output.is_some() => SocketFlush::Partial,
            flushed => flushed,
        }
    }

    fn move_portion(&mut self) {
        let Some(mut queued) = self.queued_output.take() else {
            return;
        };
        let mut room = PORTION_BYTES;
        while room > 0
            && let Some(part) = queued.pop(room)
        {
            room -= part.len();
            self.splice(part);
        }
        if queued.parts.is_empty() {
            self.out.append(&mut queued.end);
        } else {
            self.queued_output = Some(queued);
        }
    }
}
