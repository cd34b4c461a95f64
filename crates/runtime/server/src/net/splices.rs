//! Large bodies that are sent from the memory of the log, between the frames of an output buffer.
//!
//! A splice keeps a whole log entry in memory. So it lasts for one attempt to write: what the socket does not take
//! is copied.

use std::io::{IoSlice, Write};

use broker::shared_bytes::SharedBytes;

#[derive(Default)]
pub(crate) struct Splices {
    /// Each with its offset in the frames, ascending.
    parts: Vec<(usize, SharedBytes)>,
    bytes: usize,
}

impl Splices {
    pub fn push(&mut self, offset: usize, part: SharedBytes) {
        self.bytes += part.len();
        self.parts.push((offset, part));
    }

    /// Adds those of frames that are appended at this offset.
    pub fn append(&mut self, offset: usize, later: Splices) {
        for (own, part) in later.parts {
            self.push(offset + own, part);
        }
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// All output in order.
    fn pieces<'a>(&'a self, frames: &'a [u8]) -> impl Iterator<Item = &'a [u8]> {
        let mut start = 0;
        let pairs = self.parts.iter().flat_map(move |(offset, part)| {
            let before = &frames[std::mem::replace(&mut start, *offset)..*offset];
            [before, &**part]
        });
        let last = self.parts.last().map_or(0, |(offset, _)| *offset);
        pairs.chain([&frames[last..]])
    }

    /// Writes once, and returns the number of bytes. The next ordinary write finds an error again.
    pub fn write(&self, frames: &[u8], mut socket: impl Write) -> usize {
        let slices = Vec::from_iter(self.pieces(frames).map(IoSlice::new));
        socket.write_vectored(&slices).unwrap_or(0)
    }

    /// Appends the output behind the written bytes to `unsent`.
    pub fn copy_rest(self, frames: &[u8], mut written: usize, unsent: &mut Vec<u8>) {
        unsent.reserve(frames.len() + self.bytes - written);
        for piece in self.pieces(frames) {
            let skipped = written.min(piece.len());
            unsent.extend_from_slice(&piece[skipped..]);
            written -= skipped;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    fn splices(parts: &[(usize, &str)]) -> Splices {
        let mut splices = Splices::default();
        for (offset, text) in parts {
            let part = SharedBytes::whole(Arc::new(text.as_bytes().to_vec()));
            splices.push(*offset, part);
        }
        splices
    }

    #[test]
    fn what_the_socket_does_not_take_is_copied_in_order() {
        let expected = b"ABab12CDEcF";
        for room in 0..=expected.len() {
            let mut all = splices(&[(0, "AB"), (2, "")]);
            all.append(4, splices(&[(0, "CD"), (0, "E"), (1, "F")]));
            let mut sent = vec![0; room];
            let written = all.write(b"ab12c", &mut sent[..]);
            assert_eq!(written, room);
            all.copy_rest(b"ab12c", written, &mut sent);
            assert_eq!(sent, expected);
        }
    }
}
