//! What is sent inside TLS. Integers are little-endian.
//!
//! ```text
//! frame    length of the payload: u32 | kind: u8 | payload
//! hello    oldest version: u16 | newest version: u16 | purpose: u8 | id of the addressee: u128 |
//!          has a cluster: u8 | cluster: u128 | id: u128 | number: u64 | incarnation: u64 |
//!          length of the name: u16 | name | [1: u8 | port: u16] | fields of later versions
//! refusal  reason: u8 | text
//! ```
//!
//! Frames, proofs, refusals and the first four bytes of a hello are the same in all versions. Frames
//! have no checksum, because TLS detects damage.

use std::borrow::Cow;
use std::ops::RangeInclusive;

use crate::error::{LinkError, LinkErrorKind};
use crate::identity::{LinkIdentity, LinkLane};

/// The versions that this build speaks.
pub(crate) const VERSIONS: RangeInclusive<u16> = 3..=3;
/// The frame of `Data` that follows the dialler's hello of a relay.
pub const RELAY_HEADER_BYTES_MAX: usize = 10 << 10;
pub const PREFIX_BYTES: usize = 5;
/// The largest payload of all kinds but `Data`.
const SIGNAL_BYTES_MAX: usize = 2048;
/// The longest DNS name, and a port.
pub(crate) const NAME_BYTES_MAX: usize = 260;
/// Precedes that field of a hello.
const SEEN_PORT: u8 = 1;
/// A decoder gives a larger frame away with its buffer, which saves a follower the copy into its log entry.
const KEPT_BYTES_MAX: usize = 16 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkFrameKind {
    Proof = 1,
    Hello = 2,
    /// The last frame of a connection.
    Refusal = 3,
    KeepAlive = 4,
    /// Bytes of `Data` have arrived since the last receipt.
    Receipt = 5,
    Data = 6,
}

impl LinkFrameKind {
    /// What precedes a payload. The caller has checked its size.
    pub fn prefix(self, payload_bytes: usize) -> [u8; PREFIX_BYTES] {
        let length = u32::try_from(payload_bytes).expect("a frame is smaller than 4 GB");
        let [a, b, c, d] = length.to_le_bytes();
        [a, b, c, d, self as u8]
    }

    pub(crate) fn unexpected(self) -> LinkError {
        damaged(format_args!("{self:?} is not expected here"))
    }
}

pub(crate) fn damaged(detail: impl std::fmt::Display) -> LinkError {
    LinkErrorKind::Damaged.because(format_args!("a frame is damaged: {detail}"))
}

pub(crate) fn check_size(bytes: usize, bytes_max: usize) -> Result<(), LinkError> {
    if bytes > bytes_max {
        return Err(LinkErrorKind::Oversized.because(format_args!(
            "a frame has {bytes} bytes, and the limit is {bytes_max}"
        )));
    }
    Ok(())
}

/// Cuts a stream into frames. It copies only those that arrive in pieces.
#[derive(Debug, Default)]
pub struct LinkDecoder {
    prefix: [u8; PREFIX_BYTES],
    prefix_bytes: usize,
    payload: Vec<u8>,
}

/// The kind of a frame, and its payload.
pub type DecodedFrame<'a> = (LinkFrameKind, Cow<'a, [u8]>);

impl LinkDecoder {
    /// Consumes `input` up to the end of the next frame. After an error, the stream is useless.
    pub fn next<'a, 'input: 'a>(
        &'a mut self,
        input: &mut &'input [u8],
        data_bytes_max: usize,
    ) -> Result<Option<DecodedFrame<'a>>, LinkError> {
        if self.prefix_bytes < PREFIX_BYTES {
            self.release();
            let piece = take_up_to(input, PREFIX_BYTES - self.prefix_bytes);
            self.prefix[self.prefix_bytes..][..piece.len()].copy_from_slice(piece);
            self.prefix_bytes += piece.len();
            if self.prefix_bytes < PREFIX_BYTES {
                return Ok(None);
            }
        }
        let (kind, length) = parse_prefix(self.prefix, data_bytes_max)?;
        let missing = length - self.payload.len();
        let piece = take_up_to(input, missing);
        if piece.len() == length {
            self.prefix_bytes = 0;
            return Ok(Some((kind, piece.into())));
        }
        // Reserved at once, so that a large frame is never moved. Untouched pages cost nothing.
        self.payload.try_reserve_exact(missing).map_err(|_| {
            LinkErrorKind::Busy.because(format_args!("no memory for a frame of {length} bytes"))
        })?;
        self.payload.extend_from_slice(piece);
        if piece.len() < missing {
            return Ok(None);
        }
        self.prefix_bytes = 0;
        if length > KEPT_BYTES_MAX {
            return Ok(Some((kind, std::mem::take(&mut self.payload).into())));
        }
        Ok(Some((kind, Cow::Borrowed(&self.payload))))
    }

    /// Whether a frame of `Data` has begun, and has not ended.
    pub(crate) fn is_within_data(&self) -> bool {
        self.prefix_bytes == PREFIX_BYTES && self.prefix[4] == LinkFrameKind::Data as u8
    }

    /// Forgets the frame that was returned last.
    pub(crate) fn release(&mut self) {
        if self.prefix_bytes == 0 {
            self.payload.clear();
        }
    }
}

fn take_up_to<'a>(input: &mut &'a [u8], bytes: usize) -> &'a [u8] {
    let (taken, rest) = input.split_at(bytes.min(input.len()));
    *input = rest;
    taken
}

fn parse_prefix(
    [a, b, c, d, kind]: [u8; PREFIX_BYTES],
    data_bytes_max: usize,
) -> Result<(LinkFrameKind, usize), LinkError> {
    let (kind, bytes_max) = match kind {
        1 => (LinkFrameKind::Proof, SIGNAL_BYTES_MAX),
        2 => (LinkFrameKind::Hello, SIGNAL_BYTES_MAX),
        3 => (LinkFrameKind::Refusal, SIGNAL_BYTES_MAX),
        4 => (LinkFrameKind::KeepAlive, SIGNAL_BYTES_MAX),
        5 => (LinkFrameKind::Receipt, SIGNAL_BYTES_MAX),
        6 => (LinkFrameKind::Data, data_bytes_max),
        _ => return Err(damaged(format_args!("its kind is {kind}"))),
    };
    let length = u32::from_le_bytes([a, b, c, d]) as usize;
    check_size(length, bytes_max)?;
    Ok((kind, length))
}

/// What a connection is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkPurpose {
    /// `to` is the id of the member that the hello is meant for.
    Lane {
        lane: LinkLane,
        to: u128,
    },
    Request,
    /// The bytes of a member's clients.
    Relay,
    /// Like `Request`, for the operators of a member.
    Forward,
    /// The dialler never writes. It is asked only of a member that has told a `seen_port`.
    Lifeline,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LinkHello {
    pub versions: RangeInclusive<u16>,
    pub purpose: LinkPurpose,
    pub from: LinkIdentity,
    /// In the answer to a lane's hello: the port from which its connection came.
    pub seen_port: Option<u16>,
}

impl LinkHello {
    pub fn new(from: &LinkIdentity, purpose: LinkPurpose) -> LinkHello {
        LinkHello {
            versions: VERSIONS,
            purpose,
            from: from.clone(),
            seen_port: None,
        }
    }

    pub fn encode(&self) -> Vec<u8> {
        let (purpose, to) = match self.purpose {
            LinkPurpose::Request => (0, 0),
            LinkPurpose::Relay => (3, 0),
            LinkPurpose::Forward => (4, 0),
            LinkPurpose::Lifeline => (5, 0),
            LinkPurpose::Lane { lane, to } => match lane {
                LinkLane::Entries => (1, to),
                LinkLane::Control => (2, to),
            },
        };
        let from = &self.from;
        // One byte too many stays, so that the other side refuses the name.
        let name = take_up_to(&mut from.name.as_bytes(), NAME_BYTES_MAX + 1);
        let port = self.seen_port.map(u16::to_le_bytes);
        let port = port.map_or_else(Vec::new, |[low, high]| vec![SEEN_PORT, low, high]);
        [
            &self.versions.start().to_le_bytes()[..],
            &self.versions.end().to_le_bytes(),
            &[purpose],
            &to.to_le_bytes(),
            &[u8::from(from.cluster.is_some())],
            &from.cluster.unwrap_or(0).to_le_bytes(),
            &from.id.to_le_bytes(),
            &from.number.to_le_bytes(),
            &from.incarnation.to_le_bytes(),
            &(name.len() as u16).to_le_bytes(),
            name,
            &port,
        ]
        .concat()
    }

    /// Also refuses a hello that has no version in common with this build.
    pub fn decode(mut payload: &[u8]) -> Result<LinkHello, LinkError> {
        let input = &mut payload;
        let oldest = u16::from_le_bytes(field(input)?);
        let newest = u16::from_le_bytes(field(input)?);
        if oldest.max(*VERSIONS.start()) > newest.min(*VERSIONS.end()) {
            return Err(LinkErrorKind::Version.because(format_args!(
                "one node speaks link versions {oldest} to {newest}, the other {} to {}: upgrade \
                 the older one",
                VERSIONS.start(),
                VERSIONS.end()
            )));
        }
        let [purpose] = field(input)?;
        let to = u128::from_le_bytes(field(input)?);
        let lane = |lane| LinkPurpose::Lane { lane, to };
        let purpose = match purpose {
            0 => LinkPurpose::Request,
            1 => lane(LinkLane::Entries),
            2 => lane(LinkLane::Control),
            3 => LinkPurpose::Relay,
            4 => LinkPurpose::Forward,
            5 => LinkPurpose::Lifeline,
            _ => return Err(damaged(format_args!("a hello has the purpose {purpose}"))),
        };
        let [has_cluster] = field(input)?;
        let cluster = u128::from_le_bytes(field(input)?);
        Ok(LinkHello {
            versions: oldest..=newest,
            purpose,
            from: LinkIdentity {
                cluster: (has_cluster != 0).then_some(cluster),
                id: u128::from_le_bytes(field(input)?),
                number: u64::from_le_bytes(field(input)?),
                incarnation: u64::from_le_bytes(field(input)?),
                name: name(input)?,
            },
            seen_port: match **input {
                [SEEN_PORT, low, high, ..] => Some(u16::from_le_bytes([low, high])),
                _ => None,
            },
        })
    }
}

fn field<const N: usize>(input: &mut &[u8]) -> Result<[u8; N], LinkError> {
    let bytes = take_up_to(input, N).try_into();
    bytes.map_err(|_| damaged("a hello is too short"))
}

fn name(input: &mut &[u8]) -> Result<String, LinkError> {
    let length = usize::from(u16::from_le_bytes(field(input)?));
    let bytes = take_up_to(input, length);
    let is_valid = bytes.len() == length && length <= NAME_BYTES_MAX;
    match str::from_utf8(bytes) {
        Ok(name) if is_valid && !name.contains(char::is_control) => Ok(name.into()),
        _ => Err(damaged("a hello has no valid name")),
    }
}

/// The payload of a refusal.
pub fn encode_refusal(error: &LinkError) -> Vec<u8> {
    let text = take_up_to(&mut error.text.as_bytes(), SIGNAL_BYTES_MAX - 1);
    [&[error.kind as u8], text].concat()
}

pub fn decode_refusal(payload: &[u8]) -> LinkError {
    let Some((&code, text)) = payload.split_first() else {
        return damaged("a refusal is empty");
    };
    LinkError {
        kind: LinkErrorKind::from_code(code),
        text: String::from_utf8_lossy(text).replace(char::is_control, " "),
        is_from_peer: true,
        sign: None,
    }
}
