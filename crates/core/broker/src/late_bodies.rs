//! Large bodies that are copied into their records later: by the log thread, or in slices.
//!
//! A body needs a copy if its buffer stays in use, as for a dead letter. Its record gets zeros in its place, which the
//! kernel provides without any work. The envelope and the properties can be read at once.
//!
//! Invariant: the owner of the records fills them before it shows, stores or sends a body.

use std::collections::VecDeque;
use std::ops::Range;

use crate::shared_bytes::SharedBytes;

/// Bytes that belong at an offset of other bytes.
#[derive(Debug)]
pub struct BodyGap {
    pub offset: usize,
    pub bytes: SharedBytes,
    /// The part of `bytes` that can be copied later.
    pub body: Range<usize>,
}

/// What is missing in a buffer, with the offset of each part.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LateBodies(VecDeque<(usize, SharedBytes)>);

impl BodyGap {
    /// All of the bytes are a body.
    pub fn of_body(offset: usize, bytes: SharedBytes) -> BodyGap {
        let body = 0..bytes.len();
        BodyGap {
            offset,
            bytes,
            body,
        }
    }
}

impl LateBodies {
    /// The start of a body is copied at once, because in one format it has the size of the section.
    pub const EARLY_BYTES: usize = 64;
    /// What the event loop copies in one go.
    pub const SLICE_BYTES: usize = 1 << 20;

    /// `others` with the gaps inserted, and what is missing in the result. The offsets must ascend.
    pub fn insert(others: &[u8], gaps: Vec<BodyGap>) -> (Vec<u8>, LateBodies) {
        let inserted: usize = gaps.iter().map(|gap| gap.bytes.len()).sum();
        let (mut whole, mut late) = (vec![0; others.len() + inserted], LateBodies::default());
        let (mut read, mut written) = (0, 0);
        for gap in gaps {
            let start = written + gap.offset - read;
            whole[written..start].copy_from_slice(&others[read..gap.offset]);
            (read, written) = (gap.offset, start + gap.bytes.len());
            let hole = (gap.body.start + Self::EARLY_BYTES).min(gap.body.end)..gap.body.end;
            let place = &mut whole[start..written];
            place[..hole.start].copy_from_slice(&gap.bytes[..hole.start]);
            place[hole.end..].copy_from_slice(&gap.bytes[hole.end..]);
            late.0
                .push_back((start + hole.start, gap.bytes.slice(hole)));
        }
        whole[written..].copy_from_slice(&others[read..]);
        (whole, late)
    }

    #[inline]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Copies at most [`LateBodies::SLICE_BYTES`], and returns their number.
    pub fn fill_slice(&mut self, whole: &mut [u8]) -> usize {
        let Some((offset, rest)) = self.0.front_mut() else {
            return 0;
        };
        let slice = rest.take_front(Self::SLICE_BYTES);
        whole[*offset..][..slice.len()].copy_from_slice(&slice);
        *offset += slice.len();
        if rest.is_empty() {
            self.0.pop_front();
        }
        slice.len()
    }

    /// Copies all that is missing.
    pub fn fill(&mut self, whole: &mut [u8]) {
        while !self.is_empty() {
            self.fill_slice(whole);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn only_bodies_are_missing_and_each_slice_is_bounded() {
        let large = [1, 2, 3].repeat(LateBodies::SLICE_BYTES);
        let gap = |offset, body| BodyGap {
            offset,
            bytes: SharedBytes::whole(Arc::new(large.clone())),
            body,
        };
        let gaps = vec![gap(1, 10..large.len() - 10), gap(3, 0..0)];
        let expected = [&b"a"[..], &large, b"bc", &large, b"d"].concat();
        let (mut whole, mut late) = LateBodies::insert(b"abcd", gaps);
        let hole = 11 + LateBodies::EARLY_BYTES..large.len() - 9;
        assert!(whole[..hole.start] == expected[..hole.start]);
        assert!(whole[hole.end..] == expected[hole.end..]);
        assert!(whole[hole].iter().all(|byte| *byte == 0));
        while !late.is_empty() {
            assert!(late.fill_slice(&mut whole) <= LateBodies::SLICE_BYTES);
        }
        assert!(whole == expected);
    }
}
