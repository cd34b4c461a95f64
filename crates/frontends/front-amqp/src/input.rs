//! Passes the frames of a connection to its channels.
//!
//! A channel that waits for an answer of the broker is suspended: its next frames are parked, and
//! the other channels continue. When the answer has arrived, the parked frames are handled first.
//! The input of the whole connection waits only
//!
//! - for space, if [`ParkedFrames`] is full
//! - for the end of an alarm, if the next frame belongs to a message
//! - for the rate of its virtual host or user, if the next frame begins a message
//! - for all channels, if the client closes the connection: its earlier messages must be stored
//! - for an outside backend to decide the rights for a method
//!
//! Meanwhile the server does not read the socket, so that TCP backpressure stops the client.

use std::collections::VecDeque;

use amqp::frame::{Frame, FrameKind, Split};
use amqp::method::leading_ids;
use amqp::{AmqpEvent, AmqpLimits, AmqpMachine, AmqpStep, ChannelNumber};
use declarations::rabbitmq::error::AmqpError;
use gateway::shell::Input;

use crate::connection::{AmqpConnection, AmqpConnectionPhase, AmqpScope, CodecNotice};
use crate::parked::{ParkedFrames, ParkedFull};
use crate::rehearsal::UndecidedEvent;

/// Class and method ids of basic.publish, as encoded in a frame.
const BASIC_PUBLISH: [u8; 4] = [0, 60, 0, 40];
/// The same of channel.close.
const CHANNEL_CLOSE: [u8; 4] = [0, 20, 0, 40];

pub(crate) struct AmqpInput {
    machine: AmqpMachine,
    parked: ParkedFrames,
    /// Suspended channels that were answered, in the order of their answers.
    answered: VecDeque<ChannelNumber>,
    /// Why the next frame of the socket was left unread.
    hold: Option<InputHold>,
    /// All other frames wait behind it.
    undecided: Option<Box<UndecidedEvent>>,
    /// The server does not read the socket.
    is_read_paused: bool,
    /// Parked frames have used the share of a turn. The next read continues them.
    is_interrupted: bool,
}

/// What the next frame of the socket waits for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum InputHold {
    /// Space for parked frames.
    Space,
    /// The frames of all suspended channels.
    Channels,
    /// The decision whether the connection moves to a worker.
    Move,
}

/// The next frame during an alarm.
struct NextFrame<'a> {
    channel: ChannelNumber,
    octets: &'a [u8],
    /// The frame belongs to a message that would be stored.
    is_message: bool,
}

impl AmqpInput {
    pub fn new(limits: AmqpLimits, token_bytes_max: usize) -> AmqpInput {
        let mut machine = AmqpMachine::server(limits);
        machine.widen_handshake(token_bytes_max as u32);
        AmqpInput {
            machine,
            parked: ParkedFrames::default(),
            answered: VecDeque::new(),
            hold: None,
            undecided: None,
            is_read_paused: false,
            is_interrupted: false,
        }
    }

    /// The first instance has read it.
    pub fn skip_protocol_header(&mut self) {
        let _ = self.machine.step(b"AMQP\0\0\x09\x01");
    }

    /// Whether the server does not read the socket.
    pub fn is_read_paused(&self) -> bool {
        self.is_read_paused
    }

    /// Processes input until it must wait; returns the number of bytes processed.
    pub fn read(
        &mut self,
        input: Input<'_>,
        connection: &mut AmqpConnection,
        scope: &mut AmqpScope<'_, '_>,
    ) -> usize {
        let mut consumed = 0;
        (self.hold, self.is_interrupted) = (None, false);
        while !connection.is_paused()
            && self.undecided.is_none()
            && self.hold.is_none()
            && let Some(rest) = input.next_frame(consumed, scope.cx)
        {
            let admitted = match self.frame_during_alarm(rest, connection, scope) {
                None => rest,
                Some(next) if next.is_message && !self.machine.is_suspended(next.channel) => {
                    connection.block_publisher(scope);
                    break;
                }
                Some(next) => next.octets,
            };
            match self.machine.step(admitted) {
                AmqpStep::Event {
                    consumed: taken,
                    event: AmqpEvent::Suspended(frame),
                } => {
                    consumed += taken;
                    let (channel, length) = (frame.channel, frame.octets.len());
                    self.hold = match channel {
                        ChannelNumber::CONNECTION => Some(InputHold::Channels),
                        _ => match self.parked.push(channel, frame.octets) {
                            Ok(()) => None,
                            Err(ParkedFull) => Some(InputHold::Space),
                        },
                    };
                    if self.hold.is_some() {
                        consumed -= length;
                        break;
                    }
                    self.refuse_behind_commit(channel, connection, scope);
                }
                AmqpStep::Event {
                    consumed: taken,
                    event,
                } => {
                    consumed += taken;
                    if let Some(undecided) = connection.handle_if_decided(event, scope) {
                        self.undecided = Some(undecided);
                    }
                }
                AmqpStep::NeedMore {
                    consumed: taken, ..
                } => {
                    consumed += taken;
                    if taken == 0 || admitted.len() == rest.len() {
                        break;
                    }
                }
            }
            self.apply_notices(connection);
        }
        self.machine.release_content();
        match connection.phase() {
            AmqpConnectionPhase::Closed => input.end(),
            _ => consumed,
        }
    }

    /// The first frame of the input, if an alarm is raised. Then a frame that belongs to a message
    /// stays unread, because the buffered messages of many connections could otherwise fill the
    /// memory that consumers need to drain queues. The same holds for the first frame of a message beyond a rate.
    #[inline(always)]
    fn frame_during_alarm<'b>(
        &self,
        input: &'b [u8],
        connection: &AmqpConnection,
        scope: &AmqpScope<'_, '_>,
    ) -> Option<NextFrame<'b>> {
        let has_alarm = scope.shell.alarms(scope.cx).any();
        if !(has_alarm || scope.cx.lacks_allowance(connection.session))
            || connection.phase() != AmqpConnectionPhase::Running
        {
            return None;
        }
        self.first_frame(input, has_alarm, connection, scope)
    }

    #[inline(never)]
    fn first_frame<'b>(
        &self,
        input: &'b [u8],
        has_alarm: bool,
        connection: &AmqpConnection,
        scope: &AmqpScope<'_, '_>,
    ) -> Option<NextFrame<'b>> {
        let Ok(Split::Whole { frame, consumed }) = Frame::split(input, self.machine.frame_max())
        else {
            // The codec waits for the rest, or reports the error.
            return None;
        };
        let has_content = match frame.kind() {
            Ok(FrameKind::Method) => frame.payload.starts_with(&BASIC_PUBLISH),
            Ok(FrameKind::Header | FrameKind::Body) => has_alarm,
            Ok(FrameKind::Heartbeat) | Err(_) => false,
        };
        // Content for a closed channel is discarded; the channel's close-ok may follow it.
        let is_message = has_content && connection.channels.contains(frame.channel.0);
        if is_message && !has_alarm && scope.cx.may_publish(connection.session) {
            // The codec needs the frames of a small message together.
            return None;
        }
        Some(NextFrame {
            channel: frame.channel,
            octets: input.get(..consumed)?,
            is_message,
        })
    }

    /// Applies state changes to the codec, continues with the channels that were answered, and
    /// pauses or resumes the socket. Called after every event.
    #[inline(always)]
    pub fn update(&mut self, connection: &mut AmqpConnection, scope: &mut AmqpScope<'_, '_>) {
        self.apply_notices(connection);
        while !self.answered.is_empty()
            && !self.is_interrupted
            && !connection.is_paused()
            && self.undecided.is_none()
            && let Some(channel) = self.answered.pop_front()
        {
            self.read_parked(channel, connection, scope);
        }
        let is_held = match self.hold {
            None | Some(InputHold::Move) => false,
            Some(InputHold::Space) => !self.parked.has_space(),
            Some(InputHold::Channels) => self.machine.has_suspended_channels(),
        };
        let pauses = is_held || connection.is_blocked() || self.undecided.is_some();
        if pauses != self.is_read_paused {
            self.is_read_paused = pauses;
            match pauses {
                true => scope.cx.connections.pause_reading(connection.session),
                false => scope.cx.connections.resume_reading(connection.session),
            }
        }
    }

    /// Handles the method that has waited for an outside backend, unless it needs further decisions.
    pub fn rights_decided(
        &mut self,
        connection: &mut AmqpConnection,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        let Some(undecided) = self.undecided.take() else {
            return;
        };
        let event = undecided.event(self.machine.frame_max());
        if connection.event_must_wait(&event, scope) {
            self.undecided = Some(undecided);
        } else if !matches!(
            connection.phase(),
            AmqpConnectionPhase::Closing | AmqpConnectionPhase::Closed
        ) {
            connection.handle(event, scope);
        }
    }

    /// Processes the parked frames of a channel until it waits again.
    fn read_parked(
        &mut self,
        channel: ChannelNumber,
        connection: &mut AmqpConnection,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        while !connection.pending.contains(channel.0) {
            let frames = self.parked.of(channel);
            if frames.is_empty() {
                self.machine.resume_channel(channel);
                return;
            }
            if scope.cx.is_turn_over() {
                self.is_interrupted = true;
                scope
                    .cx
                    .continue_later(connection.session, connection.client.user());
                return self.answered.push_front(channel);
            }
            if self.machine.expects_method(channel)
                && connection.begin_series(channel.0, frames, self.machine.frame_max(), scope)
            {
                break;
            }
            let admitted = match self.frame_during_alarm(frames, connection, scope) {
                None => frames,
                Some(next) if next.is_message => {
                    connection.block_publisher(scope);
                    self.answered.push_front(channel);
                    return;
                }
                Some(next) => next.octets,
            };
            let consumed = match self.machine.step_parked(admitted) {
                AmqpStep::Event { consumed, event } => {
                    self.undecided = connection.handle_if_decided(event, scope);
                    consumed
                }
                AmqpStep::NeedMore { consumed, .. } => consumed,
            };
            self.parked.consume(channel, consumed);
            self.apply_notices(connection);
            if self.undecided.is_some() {
                return self.answered.push_front(channel);
            }
        }
        self.refuse_behind_commit(channel, connection, scope);
        self.apply_notices(connection);
    }

    /// Between a tx.commit with messages and its answer, RabbitMQ accepts only channel.close.
    fn refuse_behind_commit(
        &mut self,
        channel: ChannelNumber,
        connection: &mut AmqpConnection,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        if !connection.pending.is_committing_messages(channel.0) {
            return;
        }
        let frames = self.parked.of(channel);
        if let Ok(Split::Whole { frame, .. }) = Frame::split(frames, self.machine.frame_max())
            && !frame.payload.starts_with(&CHANNEL_CLOSE)
        {
            let text = "unexpected command while processing 'tx.commit'";
            let ids = leading_ids(frame.payload);
            connection.fail(channel.0, ids, AmqpError::channel_error(text), scope);
        }
    }

    #[inline(always)]
    fn apply_notices(&mut self, connection: &mut AmqpConnection) {
        // Nearly always, because this is called for each message.
        if !connection.has_notices() {
            return;
        }
        for notice in connection.take_notices() {
            match notice {
                CodecNotice::Tuned(tuning) => self.machine.tuned(&tuning),
                CodecNotice::Opened => self.machine.opened(),
                CodecNotice::MayMove => self.hold = Some(InputHold::Move),
                CodecNotice::ChannelClosed(number) => {
                    self.machine.discard_channel(number);
                    self.undecided.take_if(|it| it.channel == number);
                }
                CodecNotice::ChannelWaits(number) => self.machine.suspend_channel(number),
                CodecNotice::ChannelAnswered(number) => self.answered.push_back(number),
                CodecNotice::Executed(number, bytes) => self.parked.consume(number, bytes),
                CodecNotice::CloseSent => {
                    self.machine.close_sent();
                    self.undecided = None;
                    self.parked.clear();
                    self.answered.clear();
                }
            }
        }
    }

    /// The parts of messages, and the frames that wait for their channel.
    pub fn unfinished_bytes(&self) -> usize {
        self.machine.collected_octets() + self.parked.bytes()
    }
}
