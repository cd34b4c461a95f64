//! Splits the input into frames, and reads content headers and the protocol header.

use crate::error::{AmqpMalformed, FieldError, Snippet};
use crate::properties::PropertiesRef;
use crate::reader::AmqpReader;

/// Octets around a payload: type, channel and size before it, the end octet after it.
pub const FRAME_OVERHEAD: usize = 8;
/// The last octet of every frame.
pub const FRAME_END: u8 = 0xCE;
/// The frame limit before tune-ok. RabbitMQ 3.13 used 4096.
pub const FRAME_MAX_BEFORE_TUNE: u32 = 8192;
/// The smallest frame limit that the specification allows. Clients from the time of RabbitMQ 3.13
/// may still request it.
pub const FRAME_MAX_FLOOR: u32 = 4096;
/// Octets by which a frame may exceed the limit, since some clients count only the payload.
pub const FRAME_SIZE_TOLERANCE: u32 = 8;

/// A channel of a connection. Number 0 is the connection itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct ChannelNumber(pub u16);

impl ChannelNumber {
    /// Channel 0, which carries the connection class and heartbeats only.
    pub const CONNECTION: ChannelNumber = ChannelNumber(0);
}

/// The negotiated frame limit: octets of a whole frame, at least [`FRAME_MAX_FLOOR`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FrameMax(u32);

impl FrameMax {
    /// The limit until tune-ok.
    pub const BEFORE_TUNE: FrameMax = FrameMax(FRAME_MAX_BEFORE_TUNE);
    /// The default offer of this project's server.
    pub const DEFAULT: FrameMax = FrameMax(131_072);

    /// `None` below the floor. This includes 0 (no limit), which this implementation does not
    /// support.
    #[must_use]
    pub const fn new(octets: u32) -> Option<FrameMax> {
        if octets < FRAME_MAX_FLOOR {
            None
        } else {
            Some(FrameMax(octets))
        }
    }

    /// Octets of a whole frame.
    #[must_use]
    pub const fn octets(self) -> u32 {
        self.0
    }

    /// Octets of the largest payload to send.
    #[must_use]
    pub const fn payload_max(self) -> u32 {
        self.0 - FRAME_OVERHEAD as u32
    }

    /// Octets of the largest payload to accept, with [`FRAME_SIZE_TOLERANCE`].
    #[must_use]
    pub const fn payload_accepted(self) -> u32 {
        self.payload_max().saturating_add(FRAME_SIZE_TOLERANCE)
    }
}

/// The frame types.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameKind {
    Method,
    Header,
    Body,
    Heartbeat,
}

impl FrameKind {
    /// The type octet.
    #[must_use]
    pub const fn octet(self) -> u8 {
        match self {
            FrameKind::Method => 1,
            FrameKind::Header => 2,
            FrameKind::Body => 3,
            FrameKind::Heartbeat => 8,
        }
    }

    /// The kind with this type octet.
    #[must_use]
    pub const fn from_octet(octet: u8) -> Option<FrameKind> {
        match octet {
            1 => Some(FrameKind::Method),
            2 => Some(FrameKind::Header),
            3 => Some(FrameKind::Body),
            8 => Some(FrameKind::Heartbeat),
            _ => None,
        }
    }
}

/// One whole frame, borrowed from the input. Its type has not been checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Frame<'a> {
    pub frame_type: u8,
    pub channel: ChannelNumber,
    pub payload: &'a [u8],
}

/// The result of [`Frame::split`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Split<'a> {
    /// A frame, and the octets it took.
    Whole { frame: Frame<'a>, consumed: usize },
    /// The frame is incomplete. At least `wanted` octets are needed, counted from the start of the
    /// input.
    Partial { wanted: usize },
}

impl<'a> Frame<'a> {
    /// Reads the first frame. A frame beyond the limit is refused as soon as its size field has
    /// arrived.
    pub fn split(input: &'a [u8], frame_max: FrameMax) -> Result<Split<'a>, AmqpMalformed> {
        let mut reader = AmqpReader::new(input);
        let Ok((frame_type, channel, size)) = read_start(&mut reader) else {
            return Ok(Split::Partial {
                wanted: FRAME_OVERHEAD,
            });
        };
        if size > frame_max.payload_accepted() {
            let payload_max = frame_max.payload_max();
            return Err(AmqpMalformed::FrameTooLarge {
                frame_type,
                size,
                payload_max,
            });
        }
        let consumed = size as usize + FRAME_OVERHEAD;
        let (Ok(payload), Ok(end)) = (reader.take(size as usize), reader.u8()) else {
            return Ok(Split::Partial { wanted: consumed });
        };
        if end != FRAME_END {
            let payload = Snippet::of(payload);
            return Err(AmqpMalformed::FrameEnd {
                frame_type,
                found: end,
                payload,
            });
        }
        Ok(Split::Whole {
            frame: Frame {
                frame_type,
                channel,
                payload,
            },
            consumed,
        })
    }

    /// The frame type, if it is known. A heartbeat must be empty.
    pub fn kind(&self) -> Result<FrameKind, AmqpMalformed> {
        let kind = FrameKind::from_octet(self.frame_type)
            .filter(|kind| *kind != FrameKind::Heartbeat || self.payload.is_empty());
        kind.ok_or_else(|| AmqpMalformed::UnknownFrame {
            frame_type: self.frame_type,
            payload: Snippet::of(self.payload),
        })
    }
}

fn read_start(reader: &mut AmqpReader<'_>) -> Result<(u8, ChannelNumber, u32), FieldError> {
    Ok((reader.u8()?, ChannelNumber(reader.u16()?), reader.u32()?))
}

/// The payload of a content header frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ContentHeader<'a> {
    pub class_id: u16,
    /// Octets of all body frames together.
    pub body_size: u64,
    pub properties: PropertiesRef<'a>,
}

impl<'a> ContentHeader<'a> {
    /// Reads and checks the payload, properties included.
    pub fn decode(payload: &'a [u8]) -> Result<ContentHeader<'a>, FieldError> {
        let mut reader = AmqpReader::new(payload);
        let class_id = reader.u16()?;
        let weight = reader.u16()?;
        if weight != 0 {
            return Err(FieldError::Weight(weight));
        }
        let body_size = reader.u64()?;
        // Another class has other properties. The caller refuses the class id.
        let properties = if class_id == crate::method::CLASS_BASIC {
            PropertiesRef::parse(reader.rest())?
        } else {
            PropertiesRef::EMPTY
        };
        Ok(ContentHeader {
            class_id,
            body_size,
            properties,
        })
    }
}

/// The first eight octets of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProtocolHeader {
    /// `AMQP 0 0 9 1`, or `AMQP 1 1 0 9` from 0-9 clients. Answer with connection.start.
    Amqp091,
    /// `AMQP 3 1 0 0`: AMQP 1.0 with SASL.
    Amqp10,
    /// Anything else: another AMQP version, HTTP, or TLS on a plain port.
    Other([u8; ProtocolHeader::OCTETS]),
}

impl ProtocolHeader {
    /// Octets of a protocol header.
    pub const OCTETS: usize = 8;
    /// The header of 0-9-1 clients.
    pub const AMQP_0_9_1: [u8; ProtocolHeader::OCTETS] = *b"AMQP\x00\x00\x09\x01";
    /// The header of 0-9 clients.
    pub const AMQP_0_9: [u8; ProtocolHeader::OCTETS] = *b"AMQP\x01\x01\x00\x09";
    /// AMQP 1.0 with SASL.
    pub const AMQP_1_0_SASL: [u8; ProtocolHeader::OCTETS] = *b"AMQP\x03\x01\x00\x00";

    /// Identifies the requested protocol.
    #[must_use]
    pub fn recognise(octets: [u8; ProtocolHeader::OCTETS]) -> ProtocolHeader {
        match octets {
            ProtocolHeader::AMQP_0_9_1 | ProtocolHeader::AMQP_0_9 => ProtocolHeader::Amqp091,
            ProtocolHeader::AMQP_1_0_SASL => ProtocolHeader::Amqp10,
            other => ProtocolHeader::Other(other),
        }
    }

    /// The octets to send before closing, or `None` if the header is accepted.
    ///
    /// RabbitMQ answers with the supported protocol nearest to the requested one. An AMQP 1.0
    /// client gets 0-9-1 here: an echo of its header would mean that 1.0 is supported.
    #[must_use]
    pub const fn refusal(&self) -> Option<[u8; ProtocolHeader::OCTETS]> {
        match self {
            ProtocolHeader::Amqp091 => None,
            ProtocolHeader::Amqp10
            | ProtocolHeader::Other([b'A', b'M', b'Q', b'P', 0, 0, 9..=255, _]) => {
                Some(ProtocolHeader::AMQP_0_9_1)
            }
            ProtocolHeader::Other(_) => Some(ProtocolHeader::AMQP_1_0_SASL),
        }
    }
}
