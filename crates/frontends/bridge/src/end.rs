//! What a link asks of its source and its target.
//!
//! An end lives for one attempt. After an error the link stops it, waits, and asks its
//! [`LinkPlan`](crate::LinkPlan) for a new one. The other end continues meanwhile. Ends never call
//! each other: a source puts messages into the window, and the link gives them to the target.

use std::fmt;

use broker::event::Event;
use broker::id::SessionId;
use broker::limits_met::Limit;
use broker::record::Record;
use declarations::forbidden::Forbidden;

use crate::end_context::EndContext;
use crate::transport::Transport;

/// One of the two ends of a link.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Side {
    Source,
    Target,
}

impl fmt::Display for Side {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Side::Source => "source",
            Side::Target => "target",
        })
    }
}

/// Why an end cannot continue, for the operator. It contains no password, and no bytes of a peer that
/// speaks another protocol.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LinkFault {
    pub reason: String,
    /// The limit that has caused it, which is counted when the attempt ends.
    pub limit: Option<Box<Limit>>,
}

impl From<Forbidden> for LinkFault {
    fn from(forbidden: Forbidden) -> LinkFault {
        LinkFault::new(forbidden.to_string())
    }
}

impl LinkFault {
    pub fn new(reason: impl Into<String>) -> LinkFault {
        LinkFault {
            reason: reason.into(),
            limit: None,
        }
    }

    /// Names the limit that has caused it.
    pub fn at(self, limit: Limit) -> LinkFault {
        let limit = Some(Box::new(limit));
        LinkFault { limit, ..self }
    }
}

impl fmt::Display for LinkFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.reason)
    }
}

pub type EndResult<T = ()> = Result<T, LinkFault>;

/// What an end can do now.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum EndState<'a> {
    /// The end connects, logs in or declares. The link gives up after [`START_MS_MAX`].
    Starting,
    Ready,
    /// The end is connected, but moves no messages for this reason.
    Blocked(&'a str),
}

impl EndState<'_> {
    /// A `blockage` counts only once the end is ready.
    pub(crate) fn new(is_ready: bool, blockage: Option<&str>) -> EndState<'_> {
        match (is_ready, blockage) {
            (false, _) => EndState::Starting,
            (true, None) => EndState::Ready,
            (true, Some(reason)) => EndState::Blocked(reason),
        }
    }
}

/// The time that an end has to become ready.
pub const START_MS_MAX: u64 = 60_000;

/// How a source knows a message. The link does not interpret it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct SourceReceipt {
    /// For a source that reads several queues or partitions.
    pub lane: u32,
    /// A delivery tag, a position or an offset.
    pub number: u64,
}

/// How a target knows a message. It ascends in the order of the source, but has gaps, and a message
/// that is sent again keeps its number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct MessageNumber(pub u64);

/// What has become of a message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SourceOutcome {
    /// The target has it, or the plan has discarded it.
    Accepted,
    /// The target has it, in one log entry with what [`Source::stage`] has added.
    Committed,
    /// An operator has skipped it.
    Rejected,
}

/// What sources and targets share. An error ends the attempt. No method blocks.
///
/// An end gets the calls for the sessions that it has made with [`EndContext::dial`] and
/// [`EndContext::open_session`].
pub trait LinkEnd {
    /// `None` for an end in this broker, and for one that drives its connection itself.
    fn transport(&mut self) -> Option<&mut dyn Transport> {
        None
    }

    /// The first call.
    fn start(&mut self, cx: &mut EndContext<'_, '_>) -> EndResult {
        if let Some(transport) = self.transport() {
            transport.dial(cx);
        }
        Ok(())
    }

    fn state(&self) -> EndState<'_>;

    /// A dialled connection is established.
    fn opened(&mut self, session: SessionId, cx: &mut EndContext<'_, '_>) -> EndResult {
        self.transport().map_or(Ok(()), |it| it.opened(session, cx))
    }

    /// Returns how many bytes it has consumed, like
    /// [`Frontend::received`](gateway::frontend::Frontend::received).
    fn received(
        &mut self,
        _session: SessionId,
        bytes: &[u8],
        _cx: &mut EndContext<'_, '_>,
    ) -> EndResult<usize> {
        Ok(bytes.len())
    }

    /// A connection was not established, or the peer has closed it.
    fn lost(
        &mut self,
        session: SessionId,
        fault: LinkFault,
        cx: &mut EndContext<'_, '_>,
    ) -> EndResult {
        match self.transport() {
            Some(transport) => transport.lost(session, fault, cx),
            None => Err(fault),
        }
    }

    /// An event of the broker.
    fn event(&mut self, _event: Event, _cx: &mut EndContext<'_, '_>) -> EndResult {
        Ok(())
    }

    /// The [timer](EndContext::start_timer) of the end has expired.
    fn tick(&mut self, _cx: &mut EndContext<'_, '_>) -> EndResult {
        Ok(())
    }

    /// Ends a batch in which anything has happened to the link, also to its other end or to the alarms.
    /// The end writes what it has collected. A source looks at [`EndContext::room`], and asks for more.
    fn finish(&mut self, cx: &mut EndContext<'_, '_>) -> EndResult;

    /// The last call, also after an error. The end may write its last settlements. The link then closes its
    /// connections and ends its sessions, which returns unsettled messages to the source.
    fn stop(&mut self, _cx: &mut EndContext<'_, '_>) {}
}

/// Puts messages into the window with [`EndContext::take_record`] or [`EndContext::take_amqp`].
pub trait Source: LinkEnd {
    /// Called once for each message, in any order. [`LinkEnd::finish`] follows.
    fn settle(
        &mut self,
        receipt: SourceReceipt,
        outcome: SourceOutcome,
        cx: &mut EndContext<'_, '_>,
    );

    /// Called once for each message, in the order in which they were taken: this one and all before it
    /// are settled. For cumulative acknowledgements and offsets.
    fn advance(&mut self, _receipt: SourceReceipt) {}

    /// Whether [`Source::stage`] settles messages. With a local target they then arrive exactly once.
    fn can_stage(&self) -> bool {
        false
    }

    /// Adds commands to the open transaction that stores these messages. The broker may refuse it as a
    /// whole; then the messages are staged again later. Only one transaction is under way at a time, and
    /// it has the oldest messages that are not settled.
    fn stage(&mut self, _receipts: &[SourceReceipt], _cx: &mut EndContext<'_, '_>) {}

    /// Whether the peer has yet to get or to answer a settlement. A link that stops in order waits for it.
    fn is_settling(&self) -> bool {
        false
    }

    /// The messages that wait at the source and are not taken, if that is known.
    fn backlog(&self) -> Option<u64> {
        None
    }
}

/// Answers each message with [`EndContext::confirm`] or [`EndContext::refuse`], in any order, at once or
/// later. After an error, the next target gets all that were not confirmed.
pub trait Target: LinkEnd {
    /// Whether it takes this message now. Asked only while it is [`EndState::Ready`].
    fn has_room(&self, _record: &Record<'_>, _cx: &EndContext<'_, '_>) -> bool {
        true
    }

    /// [`LinkEnd::finish`] follows the last message of a batch. The record has the source's language.
    fn send(
        &mut self,
        number: MessageNumber,
        record: &Record<'_>,
        cx: &mut EndContext<'_, '_>,
    ) -> EndResult;

    /// Whether it stores messages in this broker, and has [`Target::begin`] and [`Target::commit`].
    fn is_local(&self) -> bool {
        false
    }

    /// `false` while the last transaction is under way: a later one could succeed where it is refused.
    fn can_begin(&self, _cx: &EndContext<'_, '_>) -> bool {
        false
    }

    /// The messages until [`Target::commit`] are one transaction.
    fn begin(&mut self, _cx: &mut EndContext<'_, '_>) {}

    fn commit(&mut self, _cx: &mut EndContext<'_, '_>) {}
}
