//! Joins a content method with its header and body.
//!
//! Content that is complete in the input is reported without a copy. Pieces are collected per
//! channel only if the content is too large for that, or if frames of other channels come between.

use std::borrow::Borrow;
use std::sync::Arc;

use crate::connection::{Advance, AmqpMachine, method_event};
use crate::error::AmqpMalformed;
use crate::escaped::EscapedMethod;
use crate::event::{
    AmqpEvent, BODY_RESERVE_MAX, BODY_SIZE_MAX, COLLECTED_OCTETS_MAX, Content, MessageTooLarge,
};
use crate::frame::{ChannelNumber, ContentHeader, FRAME_OVERHEAD, Frame, FrameKind, Split};
use crate::method::{CLASS_BASIC, Method, leading_ids};
use crate::properties::PropertiesRef;

/// Unused octets before a large body. A caller that keeps the buffer can put its own header there.
const PADDING_OCTETS: usize = 16 << 10;
/// A smaller body gets no padding.
const PADDED_BODY_MIN: u64 = 1024 * 1024;

/// Unfinished content of a channel. Channels between two methods have no entry.
#[derive(Debug)]
pub(crate) enum PendingContent {
    /// The method has arrived, its header has not.
    Header(ContentAssembly),
    /// The header has arrived, the body is incomplete.
    Body(ContentAssembly),
    /// The body exceeds the limit and is dropped.
    Skipping {
        class_id: u16,
        method_id: u16,
        remaining: u64,
    },
    /// The caller has closed the channel. Frames are dropped until close-ok.
    Discarding,
}

impl PendingContent {
    /// Octets received. The allocation is at most twice as large, or the size a header announced.
    pub(crate) fn held(&self) -> usize {
        match self {
            PendingContent::Header(assembly) | PendingContent::Body(assembly) => {
                assembly.octets.len()
            }
            PendingContent::Skipping { .. } | PendingContent::Discarding => 0,
        }
    }
}

/// Content in pieces: method payload, properties and body in one buffer.
#[derive(Debug, Default)]
pub(crate) struct ContentAssembly<O = Vec<u8>> {
    pub(crate) octets: O,
    method_end: usize,
    properties_end: usize,
    body_start: usize,
    body_size: u64,
    /// Only finished content has it.
    escaped: Option<Box<EscapedMethod>>,
}

impl ContentAssembly {
    fn begin(method: &[u8]) -> ContentAssembly {
        let method_end = method.len();
        ContentAssembly {
            octets: method.to_vec(),
            method_end,
            properties_end: method_end,
            body_start: method_end,
            body_size: 0,
            escaped: None,
        }
    }

    fn header(&mut self, header: &ContentHeader<'_>) {
        let properties = header.properties.as_bytes();
        let reserved = header.body_size.min(BODY_RESERVE_MAX) as usize;
        let padding = if header.body_size < PADDED_BODY_MIN {
            0
        } else {
            PADDING_OCTETS
        };
        self.octets.reserve(properties.len() + padding + reserved);
        self.octets.extend_from_slice(properties);
        self.properties_end = self.octets.len();
        self.body_start = self.properties_end + padding;
        self.octets.resize(self.body_start, 0);
        self.body_size = header.body_size;
    }

    fn finish(self) -> ContentAssembly<Arc<Vec<u8>>> {
        ContentAssembly {
            escaped: EscapedMethod::of(self.method()),
            octets: Arc::new(self.octets),
            method_end: self.method_end,
            properties_end: self.properties_end,
            body_start: self.body_start,
            body_size: self.body_size,
        }
    }
}

impl<O: Borrow<Vec<u8>>> ContentAssembly<O> {
    pub(crate) fn ids(&self) -> (u16, u16) {
        leading_ids(self.method())
    }

    pub(crate) fn decode(&self) -> Result<Method<'_>, AmqpMalformed> {
        match &self.escaped {
            Some(escaped) => escaped.decode(),
            None => Method::decode(self.method()),
        }
    }

    fn method(&self) -> &[u8] {
        self.octets
            .borrow()
            .get(..self.method_end)
            .unwrap_or_default()
    }

    pub(crate) fn properties(&self) -> &[u8] {
        self.octets
            .borrow()
            .get(self.method_end..self.properties_end)
            .unwrap_or_default()
    }

    pub(crate) fn body(&self) -> &[u8] {
        self.octets
            .borrow()
            .get(self.body_start..)
            .unwrap_or_default()
    }

    fn remaining(&self) -> u64 {
        self.body_size.saturating_sub(self.body().len() as u64)
    }
}

/// The input after a content method.
enum ContentLookahead<'a> {
    /// The content is complete.
    Whole {
        consumed: usize,
        properties: PropertiesRef<'a>,
        body: &'a [u8],
    },
    /// The content may be complete once the input has this many octets.
    Partial { wanted: usize },
    /// The content must be collected, or the next frame is something else. Frames are checked one
    /// by one.
    Pieces,
}

impl AmqpMachine {
    pub(crate) fn idle_channel<'a>(
        &mut self,
        kind: FrameKind,
        frame: &Frame<'a>,
        consumed: usize,
        input: &'a [u8],
    ) -> Advance<'a> {
        match kind {
            FrameKind::Method => {}
            FrameKind::Header | FrameKind::Body | FrameKind::Heartbeat => {
                let cause = AmqpMalformed::MethodExpected;
                return self.violation(consumed, frame.channel, (0, 0), cause);
            }
        }
        let channel = frame.channel;
        let method = match Method::decode(frame.payload) {
            Ok(method) => method,
            Err(_) if EscapedMethod::of(frame.payload).is_some_and(|it| it.decode().is_ok()) => {
                return self.begin_assembly(frame, consumed);
            }
            Err(cause) => return self.bad_method(frame, consumed, cause),
        };
        if !method.carries_content() {
            return method_event(consumed, channel, method);
        }
        match self.look_ahead(channel, consumed, input) {
            ContentLookahead::Whole {
                consumed,
                properties,
                body,
            } => {
                let content = Content {
                    channel,
                    method,
                    properties,
                    body,
                    buffer: None,
                };
                Advance::Event {
                    consumed,
                    event: AmqpEvent::Content(content),
                }
            }
            ContentLookahead::Partial { wanted } => Advance::Partial { wanted },
            ContentLookahead::Pieces => self.begin_assembly(frame, consumed),
        }
    }

    /// Checks whether the input holds all content of the method that ends at `at`. All other cases,
    /// errors included, are left to the check frame by frame.
    fn look_ahead<'a>(
        &self,
        channel: ChannelNumber,
        at: usize,
        input: &'a [u8],
    ) -> ContentLookahead<'a> {
        let (frame, at) = match self.frame_ahead(channel, FrameKind::Header, at, input) {
            Ok(found) => found,
            Err(Some(wanted)) => return self.wait_or_collect(wanted),
            Err(None) => return ContentLookahead::Pieces,
        };
        let Ok(header) = ContentHeader::decode(frame.payload) else {
            return ContentLookahead::Pieces;
        };
        let properties = header.properties;
        let size_max = self
            .limits
            .message_size_max
            .min(self.frame_max.payload_accepted().into());
        if header.class_id != CLASS_BASIC || header.body_size > size_max {
            return ContentLookahead::Pieces;
        }
        if header.body_size == 0 {
            return ContentLookahead::Whole {
                consumed: at,
                properties,
                body: &[],
            };
        }
        let body_size = header.body_size as usize;
        match self.frame_ahead(channel, FrameKind::Body, at, input) {
            Ok((body, consumed)) if body.payload.len() == body_size => ContentLookahead::Whole {
                consumed,
                properties,
                body: body.payload,
            },
            // The body takes at least this many octets even in several frames, so waiting for them
            // cannot stall.
            Err(Some(wanted)) => self.wait_or_collect(wanted.max(at + body_size + FRAME_OVERHEAD)),
            Ok(_) | Err(None) => ContentLookahead::Pieces,
        }
    }

    /// The frame at `at`, if it has this kind and channel. `Err` holds the octets needed if the
    /// frame is incomplete, or `None` if it is another frame.
    fn frame_ahead<'a>(
        &self,
        channel: ChannelNumber,
        kind: FrameKind,
        at: usize,
        input: &'a [u8],
    ) -> Result<(Frame<'a>, usize), Option<usize>> {
        let rest = input.get(at..).unwrap_or_default();
        match Frame::split(rest, self.frame_max) {
            Ok(Split::Partial { wanted }) => Err(Some(at + wanted)),
            Ok(Split::Whole { frame, consumed })
                if frame.channel == channel && frame.frame_type == kind.octet() =>
            {
                Ok((frame, at + consumed))
            }
            Ok(Split::Whole { .. }) | Err(_) => Err(None),
        }
    }

    fn wait_or_collect<'a>(&self, wanted: usize) -> ContentLookahead<'a> {
        if wanted <= self.limits.lookahead_max && !self.reads_parked {
            ContentLookahead::Partial { wanted }
        } else {
            ContentLookahead::Pieces
        }
    }

    fn begin_assembly<'a>(&mut self, frame: &Frame<'a>, consumed: usize) -> Advance<'a> {
        if self.pending.len() >= usize::from(self.channel_max) {
            let ids = leading_ids(frame.payload);
            return self.violation(consumed, frame.channel, ids, AmqpMalformed::ChannelNotOpen);
        }
        let assembly = ContentAssembly::begin(frame.payload);
        if let Err(cause) = self.room_for(&assembly) {
            return self.violation(consumed, frame.channel, assembly.ids(), cause);
        }
        self.store_pending(frame.channel, PendingContent::Header(assembly));
        Advance::Absorbed { consumed }
    }

    /// Refuses content that would exceed the limit for unfinished content of all channels.
    fn room_for(&self, assembly: &ContentAssembly) -> Result<(), AmqpMalformed> {
        let message_size_max = usize::try_from(self.limits.message_size_max).unwrap_or(usize::MAX);
        let octets_max = COLLECTED_OCTETS_MAX.max(message_size_max.saturating_mul(2));
        if self.held.saturating_add(assembly.octets.len()) > octets_max {
            return Err(AmqpMalformed::TooMuchUnfinished { octets_max });
        }
        Ok(())
    }

    /// Stores the pending content of a channel and counts its octets.
    pub(crate) fn store_pending(&mut self, channel: ChannelNumber, pending: PendingContent) {
        self.held += pending.held();
        if let Some(before) = self.pending.insert(channel, pending) {
            self.held -= before.held();
        }
    }

    /// Removes the pending content of a channel.
    fn take_pending(&mut self, channel: ChannelNumber) -> Option<PendingContent> {
        let pending = self.pending.remove(&channel)?;
        self.held -= pending.held();
        Some(pending)
    }

    /// Handles a frame on a channel with pending content.
    pub(crate) fn busy_channel<'a>(
        &mut self,
        kind: FrameKind,
        frame: &Frame<'a>,
        consumed: usize,
    ) -> Advance<'a> {
        let channel = frame.channel;
        match self.take_pending(channel) {
            Some(PendingContent::Header(assembly)) => self.header(assembly, kind, frame, consumed),
            Some(PendingContent::Body(assembly)) => self.body(assembly, kind, frame, consumed),
            Some(PendingContent::Skipping {
                class_id,
                method_id,
                remaining,
            }) => {
                let ids = (class_id, method_id);
                let remaining = match body_remaining(remaining, kind, frame) {
                    Ok(remaining) => remaining,
                    Err(cause) => return self.violation(consumed, channel, ids, cause),
                };
                if remaining > 0 {
                    let skipping = PendingContent::Skipping {
                        class_id,
                        method_id,
                        remaining,
                    };
                    self.store_pending(channel, skipping);
                }
                Advance::Absorbed { consumed }
            }
            Some(PendingContent::Discarding) => self.discard(kind, frame, consumed),
            None => Advance::Absorbed { consumed },
        }
    }

    fn header<'a>(
        &mut self,
        mut assembly: ContentAssembly,
        kind: FrameKind,
        frame: &Frame<'a>,
        consumed: usize,
    ) -> Advance<'a> {
        let channel = frame.channel;
        let ids @ (class_id, method_id) = assembly.ids();
        let header = match check_header(class_id, kind, frame) {
            Ok(header) => header,
            Err(cause) => return self.violation(consumed, channel, ids, cause),
        };
        let ContentHeader { body_size, .. } = header;
        let message_size_max = self.limits.message_size_max;
        if body_size > message_size_max {
            let skipping = PendingContent::Skipping {
                class_id,
                method_id,
                remaining: body_size,
            };
            self.store_pending(channel, skipping);
            let refused = MessageTooLarge {
                channel,
                class_id,
                method_id,
                body_size,
                message_size_max,
            };
            return Advance::Event {
                consumed,
                event: AmqpEvent::MessageTooLarge(refused),
            };
        }
        assembly.header(&header);
        self.collected(assembly, channel, consumed)
    }

    fn body<'a>(
        &mut self,
        mut assembly: ContentAssembly,
        kind: FrameKind,
        frame: &Frame<'a>,
        consumed: usize,
    ) -> Advance<'a> {
        if let Err(cause) = body_remaining(assembly.remaining(), kind, frame) {
            return self.violation(consumed, frame.channel, assembly.ids(), cause);
        }
        assembly.octets.extend_from_slice(frame.payload);
        self.collected(assembly, frame.channel, consumed)
    }

    fn collected<'a>(
        &mut self,
        assembly: ContentAssembly,
        channel: ChannelNumber,
        consumed: usize,
    ) -> Advance<'a> {
        if assembly.remaining() == 0 {
            self.finished = Some(assembly.finish());
            return Advance::Assembled { consumed, channel };
        }
        if let Err(cause) = self.room_for(&assembly) {
            return self.violation(consumed, channel, assembly.ids(), cause);
        }
        self.store_pending(channel, PendingContent::Body(assembly));
        Advance::Absorbed { consumed }
    }

    /// A crossing channel.close is reported, but frames are still dropped until close-ok.
    fn discard<'a>(&mut self, kind: FrameKind, frame: &Frame<'a>, consumed: usize) -> Advance<'a> {
        let method = match kind {
            FrameKind::Method => Method::decode(frame.payload).ok(),
            FrameKind::Header | FrameKind::Body | FrameKind::Heartbeat => None,
        };
        if let Some(method @ Method::ChannelCloseOk) = method {
            return method_event(consumed, frame.channel, method);
        }
        self.store_pending(frame.channel, PendingContent::Discarding);
        match method {
            Some(method @ Method::ChannelClose { .. }) => {
                method_event(consumed, frame.channel, method)
            }
            Some(_) | None => Advance::Absorbed { consumed },
        }
    }
}

fn check_header<'a>(
    class_id: u16,
    kind: FrameKind,
    frame: &Frame<'a>,
) -> Result<ContentHeader<'a>, AmqpMalformed> {
    if kind != FrameKind::Header {
        return Err(AmqpMalformed::HeaderExpected { class_id });
    }
    let header = ContentHeader::decode(frame.payload).map_err(AmqpMalformed::HeaderFields)?;
    if header.class_id != class_id {
        return Err(AmqpMalformed::HeaderClass {
            expected: class_id,
            found: header.class_id,
        });
    }
    if header.body_size > BODY_SIZE_MAX {
        return Err(AmqpMalformed::BodySize {
            declared: header.body_size,
        });
    }
    Ok(header)
}

/// Octets of the body that remain after this frame.
fn body_remaining(
    remaining: u64,
    kind: FrameKind,
    frame: &Frame<'_>,
) -> Result<u64, AmqpMalformed> {
    if kind != FrameKind::Body {
        return Err(AmqpMalformed::BodyExpected);
    }
    remaining
        .checked_sub(frame.payload.len() as u64)
        .ok_or(AmqpMalformed::BodyTooLong)
}
