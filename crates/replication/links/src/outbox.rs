//! The frames that wait for a lane's socket. Entries are shared with the log, and not copied.

use std::collections::VecDeque;
use std::io::IoSlice;

use store::LogEntry;

use crate::channel::LinkChannel;
use crate::error::{LinkError, LinkErrorKind};
use crate::identity::LinkLane;
use crate::wire::{self, LinkFrameKind, PREFIX_BYTES};

/// Encrypted at once, and written with one system call. The copies of a larger one would not fit into a core's cache.
pub(crate) const BATCH_BYTES_MAX: usize = 128 << 10;
const BATCH_PARTS_MAX: usize = 1024;

#[derive(Default)]
pub(crate) struct LinkOutbox {
    frames: VecDeque<UnsentFrame>,
    /// How much of the first frame is encrypted.
    done_bytes: usize,
    /// The sum of the frames' charges.
    charged_bytes: usize,
    has_exempt: bool,
}

struct UnsentFrame {
    prefix: [u8; PREFIX_BYTES],
    head: Vec<u8>,
    entry: Option<([u8; store::WIRE_HEADER_BYTES], LogEntry)>,
    /// With the prefix.
    bytes: usize,
    /// What counts toward the lane's limit. One large frame at a time is exempt, since an entry can be
    /// larger than that limit.
    charge: Option<usize>,
}

impl UnsentFrame {
    fn parts(&self) -> [&[u8]; 6] {
        let Some((header, entry)) = &self.entry else {
            return [&self.prefix, &self.head, &[], &[], &[], &[]];
        };
        let [heads, facts, records] = entry.sections();
        [&self.prefix, &self.head, header, heads, facts, records]
    }
}

impl LinkOutbox {
    pub fn push(
        &mut self,
        lane: LinkLane,
        head: Vec<u8>,
        entry: Option<LogEntry>,
    ) -> Result<(), LinkError> {
        let payload_bytes = head.len() + entry.as_ref().map_or(0, LogEntry::wire_bytes);
        wire::check_size(payload_bytes, lane.frame_bytes_max())?;
        let bytes_max = lane.unsent_bytes_max();
        let is_exempt = payload_bytes > bytes_max / 4 && !self.has_exempt;
        let charge = (!is_exempt).then_some(payload_bytes + size_of::<UnsentFrame>());
        if self.charged_bytes + charge.unwrap_or(0) > bytes_max {
            return Err(LinkErrorKind::Busy.because(format_args!(
                "the link is too slow: more than {bytes_max} bytes wait to be sent"
            )));
        }
        self.has_exempt |= is_exempt;
        self.charged_bytes += charge.unwrap_or(0);
        self.frames.push_back(UnsentFrame {
            prefix: LinkFrameKind::Data.prefix(payload_bytes),
            head,
            entry: entry.map(|entry| (entry.wire_header(), entry)),
            bytes: PREFIX_BYTES + payload_bytes,
            charge,
        });
        Ok(())
    }

    pub fn is_empty(&self) -> bool {
        self.frames.is_empty()
    }

    pub fn is_within_frame(&self) -> bool {
        self.done_bytes > 0
    }

    pub fn encrypt_batch(&mut self, channel: &mut LinkChannel) -> Result<(), LinkError> {
        let mut batch = Vec::with_capacity(BATCH_PARTS_MAX.min(6 * self.frames.len()));
        let mut skip = self.done_bytes;
        let mut room = BATCH_BYTES_MAX;
        for part in self.frames.iter().flat_map(UnsentFrame::parts) {
            let rest = part.get(skip..).unwrap_or_default();
            skip = skip.saturating_sub(part.len());
            let taken = &rest[..rest.len().min(room)];
            if !taken.is_empty() {
                batch.push(IoSlice::new(taken));
                room -= taken.len();
            }
            if room == 0 || batch.len() == BATCH_PARTS_MAX {
                break;
            }
        }
        channel.encrypt(&batch)?;
        self.done_bytes += BATCH_BYTES_MAX - room;
        while let Some(frame) = self
            .frames
            .pop_front_if(|frame| frame.bytes <= self.done_bytes)
        {
            self.done_bytes -= frame.bytes;
            match frame.charge {
                Some(charge) => self.charged_bytes -= charge,
                None => self.has_exempt = false,
            }
        }
        Ok(())
    }
}
