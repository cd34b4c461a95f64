//! The input of one client that waits for answers about the topology. Its socket is read meanwhile.

use std::collections::VecDeque;

/// With this much input waiting at a host, no socket is read. A small [transit](super::transit) stops sooner.
pub(super) const UNCHECKED_BYTES_MAX: usize = 4 << 20;
/// One client leaves room for the others.
const CLIENT_BYTES_MAX: usize = UNCHECKED_BYTES_MAX / 4 * 3;

#[derive(Default)]
pub(crate) struct UncheckedInput {
    /// One for each read, oldest first.
    reads: VecDeque<Vec<u8>>,
    bytes: usize,
    /// The end of the stream follows them. It is read again when they are parsed.
    is_last: bool,
}

impl UncheckedInput {
    pub fn is_empty(&self) -> bool {
        self.reads.is_empty()
    }

    /// Whether the socket may be read.
    pub fn has_room(&self) -> bool {
        !self.is_last && self.bytes < CLIENT_BYTES_MAX
    }

    pub fn push(&mut self, read: Vec<u8>) {
        self.bytes += read.len();
        self.reads.push_back(read);
    }

    pub fn pop(&mut self) -> Option<Vec<u8>> {
        let read = self.reads.pop_front()?;
        self.bytes -= read.len();
        if self.reads.is_empty() {
            *self = UncheckedInput::default();
        }
        Some(read)
    }

    pub fn note_end(&mut self) {
        self.is_last = true;
    }
}
