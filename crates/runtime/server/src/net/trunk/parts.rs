//! Cuts the frames of [`reattach`] into parts for a link, so that a large message delays no carried client for long.

use std::collections::VecDeque;

use super::BATCH_BYTES_MAX;
use super::frame::{DamagedTrunkFrame, PART_BYTES, TrunkFrame, UNEXPECTED};

/// Room for the largest message with a copy for each shard, behind a full frame.
const FRAME_BYTES_MAX: usize = 3 << 30;

/// A worker numbers its attempts to reach a lead, and both ends ignore the frames of earlier ones.
pub(crate) type Attempt = u64;

#[derive(Default)]
pub(crate) struct PartsInput {
    attempt: Attempt,
    begun: Vec<u8>,
}

#[derive(Default)]
pub(crate) struct PartsOutput {
    frames: VecDeque<Vec<u8>>,
    /// What is sent of the first.
    offset: usize,
}

impl PartsInput {
    /// Returns a frame when it is whole.
    pub fn add(
        &mut self,
        attempt: Attempt,
        part: TrunkFrame<'_>,
    ) -> Result<Option<Vec<u8>>, DamagedTrunkFrame> {
        if std::mem::replace(&mut self.attempt, attempt) != attempt {
            self.begun = Vec::new();
        }
        match part {
            _ if self.begun.len() > FRAME_BYTES_MAX => Err(DamagedTrunkFrame("it is too long")),
            TrunkFrame::LastPart(bytes) if self.begun.is_empty() => Ok(Some(bytes.into_owned())),
            TrunkFrame::LastPart(bytes) if bytes.is_empty() => Ok(Some(Vec::new())),
            TrunkFrame::LastPart(bytes) => {
                self.begun.extend_from_slice(&bytes);
                Ok(Some(std::mem::take(&mut self.begun)))
            }
            TrunkFrame::Part(bytes) => {
                self.begun.extend_from_slice(&bytes);
                Ok(None)
            }
            _ => Err(UNEXPECTED),
        }
    }
}

impl PartsOutput {
    pub fn is_empty(&self) -> bool {
        self.frames.is_empty()
    }

    pub fn extend(&mut self, frames: impl IntoIterator<Item = Vec<u8>>) {
        self.frames.extend(frames);
    }

    /// For a queue within the process.
    pub fn take_whole(&mut self) -> impl Iterator<Item = Vec<u8>> {
        self.frames.drain(..)
    }

    /// Leaves half of a batch to the carried clients.
    pub fn write(&mut self, attempt: Attempt, batch: &mut Vec<u8>) {
        while batch.len() < BATCH_BYTES_MAX / 2
            && let Some(frame) = self.frames.front()
        {
            let rest = &frame[self.offset..];
            if rest.len() > PART_BYTES {
                TrunkFrame::Part(rest[..PART_BYTES].into()).encode(attempt, batch);
                self.offset += PART_BYTES;
            } else {
                TrunkFrame::LastPart(rest.into()).encode(attempt, batch);
                self.frames.pop_front();
                self.offset = 0;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_arrive_whole_and_an_earlier_attempt_leaves_nothing() {
        let sizes = [1, PART_BYTES, PART_BYTES + 1, 3 * BATCH_BYTES_MAX, 0];
        let sent = Vec::from(sizes.map(|size| Vec::from_iter((0..size).map(|it| it as u8))));
        let (mut output, mut input) = (PartsOutput::default(), PartsInput::default());
        assert_eq!(input.add(1, TrunkFrame::Part(b"old".into())), Ok(None));
        output.extend(sent.clone());
        let mut arrived = Vec::new();
        while !output.is_empty() {
            let mut batch = Vec::new();
            output.write(2, &mut batch);
            assert!(batch.len() < BATCH_BYTES_MAX);
            let mut rest = &batch[..];
            while let Some((attempt, part)) = TrunkFrame::decode(&mut rest).unwrap() {
                arrived.extend(input.add(attempt, part).unwrap());
            }
        }
        assert!(arrived == sent);
    }
}
