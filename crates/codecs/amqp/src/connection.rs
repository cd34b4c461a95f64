//! Decodes what one peer of a connection sends: octets in, events out.
//!
//! ```text
//!               protocol header            framing lost
//!   Greeting ────────────────────▶ Frames ───────────────▶ Discarding
//!       │ refused                    │ any other violation, or close sent
//!       ▼                            ▼
//!   Discarding                   Closing: reports only connection.close and close-ok
//! ```
//!
//! The caller buffers unread octets and passes all of them to [`AmqpMachine::step`] until it
//! returns [`AmqpStep::NeedMore`]. After each step it drops the consumed octets. Events borrow from
//! the caller's buffer until the next step. Content of several body frames is borrowed from the
//! machine.
//!
//! After the caller has closed a channel ([`AmqpMachine::discard_channel`]), the machine reports
//! only channel.close and close-ok for it. Close-ok makes the channel number usable again. After a
//! violation or [`AmqpMachine::close_sent`], the same rule holds for the whole connection. The
//! caller must continue to read: a peer that is still writing could not read the error otherwise.
//!
//! A server suspends a channel ([`AmqpMachine::suspend_channel`]) that waits for an answer. The
//! machine then reports the channel's frames as octets, for the caller to park, and continues with
//! the other channels. The parked frames are read later with [`AmqpMachine::step_parked`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::content::{ContentAssembly, PendingContent};
use crate::error::{AmqpMalformed, Snippet, Violation};
use crate::event::{AmqpEvent, AmqpLimits, AmqpStep, Content, SuspendedFrame};
use crate::frame::{
    ChannelNumber, FRAME_OVERHEAD, Frame, FrameKind, FrameMax, ProtocolHeader, Split,
};
use crate::method::{Method, leading_ids};
use crate::properties::PropertiesRef;
use crate::tune::Tuning;

/// Class and method ids of connection.close, as encoded in a frame.
const CONNECTION_CLOSE: [u8; 4] = [0, 10, 0, 50];

/// The state of the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AmqpMachineState {
    /// A server waits for the protocol header.
    ServerGreeting,
    /// A client waits for the first frame, or for the header of a server that refuses.
    ClientGreeting,
    Frames,
    Closing,
    /// Frame boundaries are lost or no longer matter: all octets are dropped.
    Discarding,
}

/// The result of reading one frame or one content.
pub(crate) enum Advance<'a> {
    Event {
        consumed: usize,
        event: AmqpEvent<'a>,
    },
    /// Octets were consumed without an event.
    Absorbed {
        consumed: usize,
    },
    /// Content of several pieces is complete and is stored in `AmqpMachine::finished`.
    Assembled {
        consumed: usize,
        channel: ChannelNumber,
    },
    Partial {
        wanted: usize,
    },
}

/// Decodes one direction of a connection, for a server or a client. See the module documentation.
#[derive(Debug)]
pub struct AmqpMachine {
    stage: AmqpMachineState,
    pub(crate) limits: AmqpLimits,
    pub(crate) frame_max: FrameMax,
    pub(crate) channel_max: u16,
    /// Whether connection.open has been seen. Until then only channel 0 is allowed.
    opened: bool,
    pub(crate) pending: BTreeMap<ChannelNumber, PendingContent>,
    /// Octets in `pending`.
    pub(crate) held: usize,
    pub(crate) finished: Option<ContentAssembly<Arc<Vec<u8>>>>,
    suspended: BTreeSet<ChannelNumber>,
    /// The input of this step consists of parked frames.
    pub(crate) reads_parked: bool,
}

impl AmqpMachine {
    /// The machine of a server. It expects a protocol header first.
    #[must_use]
    pub fn server(limits: AmqpLimits) -> AmqpMachine {
        AmqpMachine::new(AmqpMachineState::ServerGreeting, limits)
    }

    /// The machine of a client, which sends the protocol header.
    #[must_use]
    pub fn client(limits: AmqpLimits) -> AmqpMachine {
        AmqpMachine::new(AmqpMachineState::ClientGreeting, limits)
    }

    fn new(stage: AmqpMachineState, limits: AmqpLimits) -> AmqpMachine {
        AmqpMachine {
            stage,
            limits,
            frame_max: FrameMax::BEFORE_TUNE,
            channel_max: 1,
            opened: false,
            pending: BTreeMap::new(),
            held: 0,
            finished: None,
            suspended: BTreeSet::new(),
            reads_parked: false,
        }
    }

    /// Raises the frame limit until [`AmqpMachine::tuned`], for a login with large credentials.
    pub fn widen_handshake(&mut self, octets: u32) {
        let octets = FrameMax::BEFORE_TUNE.octets().saturating_add(octets);
        self.frame_max = FrameMax::new(octets).unwrap_or(FrameMax::BEFORE_TUNE);
    }

    /// Applies the result of tune and tune-ok. A server calls it on tune-ok, a client when sending
    /// it.
    pub fn tuned(&mut self, tuning: &Tuning) {
        self.frame_max = tuning.frame_max;
        self.channel_max = tuning.channel_max;
    }

    /// Allows frames above channel 0. A server calls it on connection.open, a client on open-ok.
    pub fn opened(&mut self) {
        self.opened = true;
    }

    /// Sets the largest accepted body, in octets. Content that has already begun keeps the old
    /// limit.
    pub fn set_message_size_max(&mut self, octets: u64) {
        self.limits.message_size_max = octets;
    }

    /// The current frame limit.
    #[must_use]
    pub const fn frame_max(&self) -> FrameMax {
        self.frame_max
    }

    /// Call it after sending channel.close: drops all frames of the channel until close-ok, except
    /// a crossing channel.close.
    pub fn discard_channel(&mut self, channel: ChannelNumber) {
        self.store_pending(channel, PendingContent::Discarding);
    }

    /// Reports the channel's frames as [`AmqpEvent::Suspended`]. While any channel is suspended,
    /// connection.close is reported in the same way: it must follow everything that the client sent
    /// before.
    pub fn suspend_channel(&mut self, channel: ChannelNumber) {
        self.suspended.insert(channel);
    }

    /// Reads the channel's frames again. Call it when all parked frames of the channel are read.
    pub fn resume_channel(&mut self, channel: ChannelNumber) {
        self.suspended.remove(&channel);
    }

    /// Whether frames of the channel are reported as [`AmqpEvent::Suspended`].
    #[must_use]
    pub fn is_suspended(&self, channel: ChannelNumber) -> bool {
        self.suspended.contains(&channel)
    }

    /// Whether the next frame of the channel is read as a method: no content is incomplete, and nothing is discarded.
    #[must_use]
    pub fn expects_method(&self, channel: ChannelNumber) -> bool {
        !self.pending.contains_key(&channel)
    }

    /// Whether any channel is suspended.
    #[must_use]
    pub fn has_suspended_channels(&self) -> bool {
        !self.suspended.is_empty()
    }

    /// Call it after sending connection.close: drops all frames except connection.close and
    /// close-ok.
    pub fn close_sent(&mut self) {
        self.suspended.clear();
        self.pending.clear();
        self.held = 0;
        if self.stage != AmqpMachineState::Discarding {
            self.stage = AmqpMachineState::Closing;
        }
    }

    /// Octets buffered for incomplete content, for the caller's memory accounting.
    #[must_use]
    pub fn collected_octets(&self) -> usize {
        self.held + self.finished.as_ref().map_or(0, |it| it.octets.capacity())
    }

    /// Drops [`Content::buffer`] of the last event, as the next step would.
    #[inline]
    pub fn release_content(&mut self) {
        self.finished = None;
    }

    /// Reads up to the next event. `input` holds all octets received and not yet consumed.
    pub fn step<'a>(&'a mut self, input: &'a [u8]) -> AmqpStep<'a> {
        self.reads_parked = false;
        self.next_event(input)
    }

    /// Reads up to the next event in frames that were reported as [`AmqpEvent::Suspended`]. All of
    /// them can be consumed: the machine collects content whose end has not arrived.
    pub fn step_parked<'a>(&'a mut self, frames: &'a [u8]) -> AmqpStep<'a> {
        self.reads_parked = true;
        self.next_event(frames)
    }

    fn next_event<'a>(&'a mut self, input: &'a [u8]) -> AmqpStep<'a> {
        self.release_content();
        let mut consumed = 0;
        let channel = loop {
            match self.advance(input.get(consumed..).unwrap_or_default()) {
                Advance::Event {
                    consumed: taken,
                    event,
                } => {
                    return AmqpStep::Event {
                        consumed: consumed + taken,
                        event,
                    };
                }
                Advance::Absorbed { consumed: taken } => consumed += taken,
                Advance::Partial { wanted } => return AmqpStep::NeedMore { consumed, wanted },
                Advance::Assembled {
                    consumed: taken,
                    channel,
                } => {
                    consumed += taken;
                    break channel;
                }
            }
        };
        match &self.finished {
            Some(finished) => AmqpStep::Event {
                consumed,
                event: Self::assembled(finished, channel),
            },
            // The content was just stored, so this does not occur.
            None => AmqpStep::NeedMore {
                consumed,
                wanted: 1,
            },
        }
    }

    fn assembled(
        finished: &ContentAssembly<Arc<Vec<u8>>>,
        channel: ChannelNumber,
    ) -> AmqpEvent<'_> {
        let properties = PropertiesRef::trusted(finished.properties());
        // The method was decoded once on arrival, so this cannot fail. If it did, the peer would
        // get an error.
        match finished.decode() {
            Ok(method) => {
                let body = finished.body();
                AmqpEvent::Content(Content {
                    channel,
                    method,
                    properties,
                    body,
                    buffer: Some(&finished.octets),
                })
            }
            Err(cause) => {
                let (class_id, method_id) = finished.ids();
                AmqpEvent::Malformed(Violation {
                    channel,
                    class_id,
                    method_id,
                    cause,
                })
            }
        }
    }

    fn advance<'a>(&mut self, input: &'a [u8]) -> Advance<'a> {
        match self.stage {
            AmqpMachineState::ServerGreeting => self.protocol_header(input),
            AmqpMachineState::ClientGreeting => match input.first() {
                None => Advance::Partial {
                    wanted: FRAME_OVERHEAD,
                },
                // No frame type is `A`, so this is a protocol header.
                Some(b'A') => self.protocol_header(input),
                Some(_) => {
                    self.stage = AmqpMachineState::Frames;
                    self.frame(input)
                }
            },
            AmqpMachineState::Frames => self.frame(input),
            AmqpMachineState::Closing => self.closing_frame(input),
            AmqpMachineState::Discarding => discard_input(input),
        }
    }

    fn protocol_header<'a>(&mut self, input: &'a [u8]) -> Advance<'a> {
        let Some(octets) = input.first_chunk::<{ ProtocolHeader::OCTETS }>() else {
            return Advance::Partial {
                wanted: ProtocolHeader::OCTETS,
            };
        };
        let header = ProtocolHeader::recognise(*octets);
        let accepted = self.stage == AmqpMachineState::ServerGreeting && header.refusal().is_none();
        self.stage = if accepted {
            AmqpMachineState::Frames
        } else {
            AmqpMachineState::Discarding
        };
        Advance::Event {
            consumed: octets.len(),
            event: AmqpEvent::ProtocolHeader(header),
        }
    }

    /// Reports only connection.close and close-ok. Further violations are ignored: the peer has
    /// already been sent an error.
    fn closing_frame<'a>(&mut self, input: &'a [u8]) -> Advance<'a> {
        let (frame, consumed) = match Frame::split(input, self.frame_max) {
            Ok(Split::Whole { frame, consumed }) => (frame, consumed),
            Ok(Split::Partial { wanted }) => return Advance::Partial { wanted },
            Err(_) => {
                self.stage = AmqpMachineState::Discarding;
                return discard_input(input);
            }
        };
        let is_method = frame.frame_type == FrameKind::Method.octet();
        if is_method && frame.channel == ChannelNumber::CONNECTION {
            let close = Method::decode(frame.payload).ok().filter(|method| {
                matches!(
                    method,
                    Method::ConnectionClose { .. } | Method::ConnectionCloseOk
                )
            });
            if let Some(method) = close {
                return method_event(consumed, frame.channel, method);
            }
        }
        Advance::Absorbed { consumed }
    }

    fn frame<'a>(&mut self, input: &'a [u8]) -> Advance<'a> {
        let (frame, consumed) = match Frame::split(input, self.frame_max) {
            Ok(Split::Whole { frame, consumed }) => (frame, consumed),
            Ok(Split::Partial { wanted }) => return Advance::Partial { wanted },
            Err(cause) => return self.framing_error(input, cause),
        };
        let kind = match frame.kind() {
            Ok(kind) => kind,
            Err(cause) => return self.violation(consumed, frame.channel, (0, 0), cause),
        };
        if !self.suspended.is_empty() && !self.reads_parked && self.must_wait(kind, &frame) {
            let event = AmqpEvent::Suspended(SuspendedFrame {
                channel: frame.channel,
                octets: input.get(..consumed).unwrap_or_default(),
            });
            return Advance::Event { consumed, event };
        }
        if frame.channel == ChannelNumber::CONNECTION {
            return self.connection_frame(kind, &frame, consumed);
        }
        if !self.opened || kind == FrameKind::Heartbeat {
            return self.misplaced(&frame, consumed);
        }
        if self.pending.is_empty() || !self.pending.contains_key(&frame.channel) {
            return self.idle_channel(kind, &frame, consumed, input);
        }
        self.busy_channel(kind, &frame, consumed)
    }

    /// Whether a frame must wait for suspended channels.
    fn must_wait(&self, kind: FrameKind, frame: &Frame<'_>) -> bool {
        match kind {
            FrameKind::Method if frame.channel == ChannelNumber::CONNECTION => {
                frame.payload.starts_with(&CONNECTION_CLOSE)
            }
            FrameKind::Method | FrameKind::Header | FrameKind::Body => {
                self.suspended.contains(&frame.channel)
            }
            FrameKind::Heartbeat => false,
        }
    }

    fn connection_frame<'a>(
        &mut self,
        kind: FrameKind,
        frame: &Frame<'a>,
        consumed: usize,
    ) -> Advance<'a> {
        match kind {
            FrameKind::Heartbeat => Advance::Event {
                consumed,
                event: AmqpEvent::Heartbeat,
            },
            FrameKind::Header | FrameKind::Body => self.misplaced(frame, consumed),
            FrameKind::Method => match Method::decode(frame.payload) {
                Ok(method) => method_event(consumed, frame.channel, method),
                Err(cause) => self.bad_method(frame, consumed, cause),
            },
        }
    }

    fn misplaced<'a>(&mut self, frame: &Frame<'a>, consumed: usize) -> Advance<'a> {
        let payload = Snippet::of(frame.payload);
        let cause = AmqpMalformed::MisplacedFrame {
            frame_type: frame.frame_type,
            payload,
        };
        self.violation(consumed, frame.channel, (0, 0), cause)
    }

    pub(crate) fn bad_method<'a>(
        &mut self,
        frame: &Frame<'a>,
        consumed: usize,
        cause: AmqpMalformed,
    ) -> Advance<'a> {
        self.violation(consumed, frame.channel, leading_ids(frame.payload), cause)
    }

    /// The start of the next frame is unknown, so all further input is dropped.
    fn framing_error<'a>(&mut self, input: &'a [u8], cause: AmqpMalformed) -> Advance<'a> {
        let channel = match input {
            [_, high, low, ..] => ChannelNumber(u16::from_be_bytes([*high, *low])),
            [] | [_] | [_, _] => ChannelNumber::CONNECTION,
        };
        self.stage = AmqpMachineState::Discarding;
        self.violation(input.len(), channel, (0, 0), cause)
    }

    pub(crate) fn violation<'a>(
        &mut self,
        consumed: usize,
        channel: ChannelNumber,
        (class_id, method_id): (u16, u16),
        cause: AmqpMalformed,
    ) -> Advance<'a> {
        self.close_sent();
        let violation = Violation {
            channel,
            class_id,
            method_id,
            cause,
        };
        Advance::Event {
            consumed,
            event: AmqpEvent::Malformed(violation),
        }
    }
}

pub(crate) fn method_event<'a>(
    consumed: usize,
    channel: ChannelNumber,
    method: Method<'a>,
) -> Advance<'a> {
    Advance::Event {
        consumed,
        event: AmqpEvent::Method { channel, method },
    }
}

fn discard_input<'a>(input: &[u8]) -> Advance<'a> {
    if input.is_empty() {
        Advance::Partial { wanted: 1 }
    } else {
        Advance::Absorbed {
            consumed: input.len(),
        }
    }
}
