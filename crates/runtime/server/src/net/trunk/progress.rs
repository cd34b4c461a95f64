//! How far the two streams of a trunk between nodes have come, so that it can go on over a new link.
//!
//! TCP doubles its wait with each lost packet, and a firewall may forget a link for good. So a worker does not wait for
//! a silent link.
//!
//! ```text
//! worker                                   leader
//! keep-alive that asks for a name ───────▶
//!                                 ◀─────── name         a release without resuming answers with a keep-alive
//! frames, receipts ◀─────────────────────▶ frames, receipts
//! - - - - - - - - - - - - - - - - a new link - - - - - - - -
//! resume: name, bytes received ──────────▶
//!                                 ◀─────── resume: bytes received
//! the rest of its stream ◀───────────────▶ the rest of its stream
//! ```
//!
//! Only whole frames count as received, and `resume` is no part of a stream.

use std::collections::VecDeque;

use super::frame::{CarriedId, DamagedTrunkFrame, LinkFrame, TrunkFrame};

/// In place of the connection, in the first keep-alive of a worker.
pub(crate) const ASKS_FOR_NAME: CarriedId = 1;
/// A batch takes a receipt for so many bytes along.
const RECEIPT_BYTES: u64 = 4 << 10;
/// A receipt for so many is worth a write of its own.
const URGENT_RECEIPT_BYTES: u64 = 64 << 10;
/// Older bytes are forgotten. If the other end lacks them, the trunk ends with its link.
const KEPT_BYTES_MAX: usize = 16 << 20;
/// Writes share a piece up to this size.
const PIECE_BYTES: usize = 4 << 10;

/// The leader uses each one once.
pub(crate) type TrunkName = u64;

#[derive(Default)]
pub(super) struct TrunkProgress {
    /// The first frame of the other end tells.
    is_resumable: bool,
    written: u64,
    /// The last bytes that were written. In pieces, so that a receipt frees their memory.
    kept: VecDeque<Vec<u8>>,
    kept_bytes: usize,
    received: u64,
    receipted: u64,
}

impl TrunkProgress {
    pub fn received(&self) -> u64 {
        self.received
    }

    pub fn add_received(&mut self, id: CarriedId, frame: &TrunkFrame<'_>, bytes: usize) {
        if self.received == 0 {
            self.is_resumable = matches!(
                (id, frame),
                (ASKS_FOR_NAME, TrunkFrame::KeepAlive) | (_, TrunkFrame::Link(LinkFrame::Name))
            );
            if !self.is_resumable {
                self.keep_last(0);
            }
        }
        self.received += bytes as u64;
    }

    pub fn add_written(&mut self, bytes: &[u8]) {
        self.written += bytes.len() as u64;
        if !bytes.is_empty() && (self.is_resumable || self.received == 0) {
            match self.kept.back_mut() {
                Some(last) if last.len() + bytes.len() <= PIECE_BYTES => last.extend(bytes),
                _ => self.kept.push_back(bytes.to_vec()),
            }
            self.kept_bytes += bytes.len();
            self.keep_last(KEPT_BYTES_MAX);
        }
    }

    pub fn owes_receipt(&self) -> bool {
        self.is_resumable && self.received - self.receipted >= URGENT_RECEIPT_BYTES
    }

    /// Adds one if it is due.
    pub fn add_receipt(&mut self, batch: &mut Vec<u8>) {
        let has_ride = !batch.is_empty() && self.received - self.receipted >= RECEIPT_BYTES;
        if self.is_resumable && has_ride || self.owes_receipt() {
            self.receipted = self.received;
            TrunkFrame::Link(LinkFrame::Receipt(self.received)).encode(0, batch);
        }
    }

    /// Returns how many bytes the other end lacks.
    pub fn take_receipt(&mut self, received: u64) -> Result<usize, DamagedTrunkFrame> {
        let lacking = (self.written.checked_sub(received))
            .ok_or(DamagedTrunkFrame("it confirms more than was sent"))?;
        let lacking = usize::try_from(lacking).unwrap_or(usize::MAX);
        self.keep_last(lacking);
        Ok(lacking)
    }

    /// Adds what the other end lacks.
    pub fn repeat(&mut self, received: u64, out: &mut Vec<u8>) -> Result<(), DamagedTrunkFrame> {
        let lacking = self.take_receipt(received)?;
        let mut known = (self.kept_bytes.checked_sub(lacking))
            .ok_or(DamagedTrunkFrame("it asks for bytes that are forgotten"))?;
        for piece in &self.kept {
            out.extend(&piece[std::mem::take(&mut known)..]);
        }
        Ok(())
    }

    /// Frees the pieces before so many last bytes.
    fn keep_last(&mut self, bytes: usize) {
        while let Some(piece) = (self.kept).pop_front_if(|it| self.kept_bytes - it.len() >= bytes) {
            self.kept_bytes -= piece.len();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(id: CarriedId, first: TrunkFrame<'_>) -> TrunkProgress {
        let mut progress = TrunkProgress::default();
        progress.add_written(b"before");
        progress.add_received(id, &first, 13);
        progress.add_written(b"after");
        progress
    }

    fn repeated(progress: &mut TrunkProgress, received: u64) -> Option<Vec<u8>> {
        let mut out = Vec::new();
        progress.repeat(received, &mut out).ok().map(|()| out)
    }

    #[test]
    fn only_bytes_without_a_receipt_are_repeated() {
        let mut progress = after(7, TrunkFrame::Link(LinkFrame::Name));
        assert_eq!(repeated(&mut progress, 2).unwrap(), b"foreafter");
        assert_eq!(progress.take_receipt(8), Ok(3));
        assert_eq!(repeated(&mut progress, 8).unwrap(), b"ter");
        assert_eq!(repeated(&mut progress, 12), None);
        assert_eq!(repeated(&mut progress, 11).unwrap(), b"");
        assert!(progress.kept.is_empty());
        progress.add_written(b"x");
        progress.add_written(&vec![0; KEPT_BYTES_MAX]);
        assert_eq!(repeated(&mut progress, 11), None);
        assert_eq!(repeated(&mut progress, 12).unwrap().len(), KEPT_BYTES_MAX);
    }

    #[test]
    fn a_release_without_resuming_gets_no_receipt() {
        for (id, is_resumable) in [(0, false), (ASKS_FOR_NAME, true)] {
            let (mut progress, mut batch) = (after(id, TrunkFrame::KeepAlive), Vec::new());
            progress.add_received(3, &TrunkFrame::Close, URGENT_RECEIPT_BYTES as usize);
            progress.add_receipt(&mut batch);
            assert_eq!(!batch.is_empty(), is_resumable);
            assert_eq!(!progress.kept.is_empty(), is_resumable);
        }
    }
}
