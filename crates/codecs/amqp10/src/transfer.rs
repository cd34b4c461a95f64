//! Writes the frames that every message needs.

use crate::spec::{begin_frame, end_frame_before};
use crate::{DeliveryState, Disposition, FrameType, Role, Transfer};

/// How much of a delivery has been written.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TransferProgress {
    Complete,
    /// With the offset for the next call.
    Partial(usize),
}

/// Writes one frame of a delivery, because session windows count frames. The payload is the concatenation of
/// `parts`, from `offset` on. This sets `more`, and omits id, tag and format after the first frame.
///
/// The frame has at most `frame_bytes_max` bytes, unless the performative alone needs that many. It then has one
/// byte of payload.
pub fn write_transfer(
    channel: u16,
    transfer: &Transfer<'_>,
    parts: &[&[u8]],
    offset: usize,
    frame_bytes_max: u32,
    out: &mut Vec<u8>,
) -> TransferProgress {
    begin_transfer(channel, transfer, (parts, 0), offset, frame_bytes_max, out).0
}

/// Like [`write_transfer`], for a payload with `further` bytes behind the parts. Also returns how many of those the
/// caller must append to complete the frame.
pub fn begin_transfer(
    channel: u16,
    transfer: &Transfer<'_>,
    (parts, further): (&[&[u8]], usize),
    offset: usize,
    frame_bytes_max: u32,
    out: &mut Vec<u8>,
) -> (TransferProgress, usize) {
    let mut transfer = Transfer {
        more: false,
        ..*transfer
    };
    if offset > 0 {
        (
            transfer.delivery_id,
            transfer.delivery_tag,
            transfer.message_format,
        ) = (None, None, None);
    }
    let left = parts
        .iter()
        .fold(further, |sum, part| sum + part.len())
        .saturating_sub(offset);
    let start = begin_frame(FrameType::Amqp, channel, out);
    let body_start = out.len();
    let room = |out: &[u8]| {
        (frame_bytes_max as usize)
            .saturating_sub(out.len() - start)
            .max(1)
    };
    transfer.encode(out);
    let (mut length, mut progress) = (left, TransferProgress::Complete);
    if left > room(out) {
        out.truncate(body_start);
        transfer.more = true;
        transfer.encode(out);
        length = room(out);
        progress = TransferProgress::Partial(offset + length);
    }
    out.reserve(length.saturating_sub(further));
    let mut skipped = offset;
    for part in parts {
        let rest = part.get(skipped..).unwrap_or_default();
        let piece = rest.get(..length).unwrap_or(rest);
        out.extend_from_slice(piece);
        skipped = skipped.saturating_sub(part.len());
        length -= piece.len();
    }
    end_frame_before(start, length, out);
    (progress, length)
}

/// Settles the deliveries from `first` to `last`. `role` is that of the writer.
pub fn write_disposition(
    channel: u16,
    role: Role,
    first: u32,
    last: u32,
    state: DeliveryState<'_>,
    out: &mut Vec<u8>,
) {
    let disposition = Disposition {
        role,
        first,
        last: (last != first).then_some(last),
        settled: true,
        state: Some(state),
        batchable: false,
    };
    disposition.write_frame(channel, out);
}
