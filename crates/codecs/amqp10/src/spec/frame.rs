//! Protocol headers and frames (part 2, sections 2.2 and 2.3).

use crate::Amqp10Malformed;
use crate::encode::wide;

pub const AMQP_HEADER: [u8; 8] = *b"AMQP\x00\x01\x00\x00";
pub const TLS_HEADER: [u8; 8] = *b"AMQP\x02\x01\x00\x00";
pub const SASL_HEADER: [u8; 8] = *b"AMQP\x03\x01\x00\x00";

/// A frame without a body.
pub const HEARTBEAT: [u8; 8] = [0, 0, 0, 8, 2, 0, 0, 0];

/// Every peer must accept frames of this size.
pub const MIN_MAX_FRAME_SIZE: u32 = 512;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FrameType {
    Amqp = 0,
    Sasl = 1,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Frame<'a> {
    pub frame_type: FrameType,
    pub channel: u16,
    /// Empty in a heartbeat.
    pub body: &'a [u8],
    /// The bytes of the whole frame.
    pub size: usize,
}

impl<'a> Frame<'a> {
    /// The frame at the start of `input`, or `None` if it is incomplete. The first eight bytes decide on errors.
    #[inline]
    pub fn split(input: &'a [u8], bytes_max: u32) -> Result<Option<Self>, Amqp10Malformed> {
        let Some(&[a, b, c, d, offset, frame_type, high, low]) = input.first_chunk() else {
            return Ok(None);
        };
        let bytes = u32::from_be_bytes([a, b, c, d]);
        if bytes > bytes_max {
            return Err(Amqp10Malformed::FrameTooLarge { bytes, bytes_max });
        }
        let (start, size) = (4 * usize::from(offset), bytes as usize);
        if !(8..=size).contains(&start) {
            return Err(Amqp10Malformed::FrameHeader);
        }
        let frame_type = match frame_type {
            0 => FrameType::Amqp,
            1 => FrameType::Sasl,
            _ => return Err(Amqp10Malformed::FrameHeader),
        };
        let channel = u16::from_be_bytes([high, low]);
        Ok(input.get(start..size).map(|body| Frame {
            frame_type,
            channel,
            body,
            size,
        }))
    }
}

/// Writes a frame whose body `write` appends.
#[inline]
pub fn write_frame(
    frame_type: FrameType,
    channel: u16,
    out: &mut Vec<u8>,
    write: impl FnOnce(&mut Vec<u8>),
) {
    let start = begin_frame(frame_type, channel, out);
    write(out);
    end_frame(start, out);
}

#[inline]
pub(crate) fn begin_frame(frame_type: FrameType, channel: u16, out: &mut Vec<u8>) -> usize {
    let [high, low] = channel.to_be_bytes();
    out.extend_from_slice(&[0, 0, 0, 0, 2, frame_type as u8, high, low]);
    out.len() - 8
}

#[inline]
pub(crate) fn end_frame(start: usize, out: &mut [u8]) {
    end_frame_before(start, 0, out);
}

/// Like [`end_frame`], before the last `further` bytes of the frame are appended.
pub(crate) fn end_frame_before(start: usize, further: usize, out: &mut [u8]) {
    let size = wide(out.len() - start + further);
    out[start..start + 4].copy_from_slice(&size);
}
