//! Output from the first large body on. The body stays in its record, and each flush moves one portion to the send
//! buffer. TLS and workers see only these portions. They are smaller while memory is short and many share the body.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use broker::shared_bytes::SharedBytes;
use gateway::output_budget::{FREE_OUTPUT_BYTES, OutputBudget};
use gateway::output_sum::HeldBody;

use super::{Connection, READ_BYTES, SocketFlush};
use crate::net::trunk::OUTPUT_WINDOW_BYTES;
use crate::net::websocket::{LargeMessage, first_byte};

/// A connection sends as much in one flush as it reads in one turn.
const PORTION_BYTES: usize = READ_BYTES;
const _: () = assert!(2 * PORTION_BYTES <= OUTPUT_WINDOW_BYTES);

#[derive(Default)]
pub(super) struct QueuedOutput {
    /// Never empty.
    parts: VecDeque<QueuedPart>,
    parts_bytes: usize,
    /// The large ones among the parts. Pieces of one body share an entry.
    bodies: VecDeque<HeldBody>,
    /// See [`OutputBudget::portion_bytes`].
    portion_bytes: Option<usize>,
    /// The front end appends to this.
    pub end: Vec<u8>,
    /// With WebSocket: the bytes at the start of `end` that belong to messages already.
    pub framed_bytes: usize,
}

enum QueuedPart {
    /// A piece of a body, or the frames between two.
    Bytes(SharedBytes),
    /// The first byte of a WebSocket message, which is a text if this rest of its body is UTF-8.
    Undecided(SharedBytes),
}

impl QueuedOutput {
    pub fn bytes(&self) -> usize {
        self.parts_bytes + self.end.len()
    }

    pub fn push(&mut self, body: SharedBytes) {
        self.close_end();
        self.push_part(body);
    }

    fn push_part(&mut self, part: SharedBytes) {
        let (buffer, bytes) = (part.as_ptr().addr() - part.offset(), part.len());
        match self.bodies.back_mut() {
            _ if !part.is_large() => {}
            Some(last) if last.buffer == buffer => last.bytes += bytes,
            _ => self.bodies.push_back(HeldBody { buffer, bytes }),
        }
        self.parts_bytes += bytes;
        self.parts.push_back(QueuedPart::Bytes(part));
    }

    fn portion_bytes(&self) -> usize {
        let bytes = self.portion_bytes.unwrap_or(PORTION_BYTES);
        bytes.clamp(FREE_OUTPUT_BYTES, PORTION_BYTES)
    }

    /// [`QueuedOutput::push`] must follow with the same body.
    pub fn begin_message(&mut self, message: LargeMessage, body: &SharedBytes) {
        if message.may_be_text {
            self.close_end();
            self.parts_bytes += 1;
            self.parts.push_back(QueuedPart::Undecided(body.clone()));
        } else {
            self.end.push(first_byte(false));
        }
        self.end.extend_from_slice(&message.start);
        self.framed_bytes = message.end_bytes;
    }

    fn close_end(&mut self) {
        if !self.end.is_empty() {
            let frames = SharedBytes::whole(Arc::new(std::mem::take(&mut self.end)));
            self.push_part(frames);
        }
    }

    /// `None` if nothing is left, or if it has used the portion to check a text.
    fn pop(&mut self, bytes_max: usize) -> Option<SharedBytes> {
        let (part, is_last) = match self.parts.front_mut()? {
            QueuedPart::Bytes(rest) => (rest.take_front(bytes_max), rest.is_empty()),
            QueuedPart::Undecided(rest) => {
                let byte = vec![first_byte(check_portion(rest)?)];
                (SharedBytes::whole(Arc::new(byte)), true)
            }
        };
        if is_last {
            self.parts.pop_front();
        }
        self.parts_bytes -= part.len();
        if let Some(first) = self.bodies.front_mut().filter(|_| part.is_large()) {
            first.bytes -= part.len();
            if first.bytes == 0 {
                self.bodies.pop_front();
            }
        }
        Some(part)
    }

    fn first_large(&self) -> Option<&SharedBytes> {
        self.parts.iter().find_map(|part| match part {
            QueuedPart::Bytes(bytes) => Some(bytes).filter(|it| it.is_large()),
            QueuedPart::Undecided(_) => None,
        })
    }
}

/// Removes a portion from the front. Returns whether all bytes are UTF-8, once that is known.
fn check_portion(rest: &mut SharedBytes) -> Option<bool> {
    let length = rest.len().min(PORTION_BYTES);
    let valid = match str::from_utf8(&rest[..length]) {
        Ok(_) => length,
        // The portion ends within a character.
        Err(error) if error.error_len().is_none() && length < rest.len() => error.valid_up_to(),
        Err(_) => return Some(false),
    };
    rest.take_front(valid);
    rest.is_empty().then_some(true)
}

impl Connection {
    /// The memory that the output keeps.
    pub fn held_output(&self) -> usize {
        self.unsent() + self.kept_sent_bytes()
    }

    /// The parts of [`Connection::held_output`] that other connections may have, too.
    pub fn held_bodies(&self) -> Vec<HeldBody> {
        let queued = self.queued_output.iter();
        let mut bodies = Vec::from_iter(queued.flat_map(|it| &it.bodies).copied());
        if let Some(first) = bodies.first_mut() {
            first.bytes += self.kept_sent_bytes();
        }
        bodies
    }

    /// The sent part of a large body counts with seven eighths, so that the output still falls while the client reads.
    fn kept_sent_bytes(&self) -> usize {
        let sent = self.queued_output.as_ref().map_or(0, |queued| {
            (queued.first_large())
                .map_or(0, SharedBytes::offset)
                .saturating_sub(self.buffered_output() + self.handed_output())
        });
        sent - sent / 8
    }

    /// Sets the size of the next portions. Returns whether the output has a large body.
    #[inline]
    pub fn fit_portions(&mut self, budget: &OutputBudget) -> bool {
        let Some(queued) = &mut self.queued_output else {
            return false;
        };
        let first = queued.bodies.front();
        queued.portion_bytes = first.and_then(|it| budget.portion_bytes(it.buffer));
        true
    }

    /// What counts for the bound of all output. That includes the answers in the translation of gRPC, twice: it also
    /// has their frames, or their encoded form.
    pub fn counted_output(&self) -> usize {
        let translated =
            (self.grpc.as_ref()).map_or(0, |it| it.output_bytes.load(Ordering::Relaxed));
        self.held_output() + 2 * translated
    }

    /// A worker gets the next portion while it writes the last one.
    fn takes_portion(&self) -> bool {
        let queued = self.queued_output.as_ref();
        queued.is_some_and(|it| self.handed_output() < 2 * it.portion_bytes())
            && self.buffered_output() == 0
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
            SocketFlush::All if self.queued_output.is_some() => {
                if let Some(carried) = self.way.carried_mut() {
                    carried.ask();
                }
                SocketFlush::Partial
            }
            flushed => flushed,
        }
    }

    fn move_portion(&mut self) {
        let Some(mut queued) = self.queued_output.take() else {
            return;
        };
        let mut room = queued.portion_bytes();
        if room < PORTION_BYTES {
            // The space of a larger portion is not counted.
            self.out.shrink_to(2 * room);
        }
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
