//! The frames of a trunk.
//!
//! ```text
//! worker                                   core
//! Hello, Sessions … Sessions ────────────▶ waits for all registered workers
//!                            ◀──────────── Open, or Ended
//! Commands                   ────────────▶
//!                            ◀──────────── Events
//!                            ◀──────────── Drain, before a planned handover
//! Drained                    ────────────▶
//! ```
//!
//! A worker that has received [hand-offs](broker::hand_off) sends `HandOffs` before its sessions. If the notes name
//! hand-offs of a worker, the core answers its hello with `Repeat`, and also waits for `Repeated`.
//!
//! Reports and orders about [connections](crate::clients) may come at any time behind the hello. So may the
//! frames about the [topology](crate::topology), once the core has sent the first.
//!
//! Within one process, the frames with commands and events are not encoded: see [`FrameForm`].

use std::borrow::Cow;

use broker::bytes::{ByteReader, Undecodable};
use broker::command_batch::{Command, ConsumerOptions, PortableCommand};
use broker::event::Event;
use broker::hand_off::{DeadHandOff, HandOffCommand, HandOffTable};
use broker::id::{ConsumerId, Index, MessageRef, QueueId, ReactorId, SessionId};
use broker::workers::{HeldDeliveries, PublishNotes, WorkerCommand};
use gateway::served::ServedEvents;

use crate::clients::{ClientOrder, ClientReport};
use crate::topology::{TopologyNews, TopologyRequest, UrgentNews};
use crate::wire::{Wire, wire_enums, wire_structs};

/// A core ends a worker with another version.
pub const VERSION: u32 = 1;
/// The usual space for a command or an event without its record. A growing frame would be copied several times.
const ITEM_BYTES: usize = 48;

/// How a trunk carries commands and events. The worker chooses, and the core answers in the form of its hello.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum FrameForm {
    #[default]
    Bytes,
    /// Both ends are in one process, and share the records. The rare frames are still bytes.
    Values,
}

/// A frame on its way. Both forms keep their common order.
pub enum Frame<V> {
    Bytes(Vec<u8>),
    Value(Box<V>),
}

pub type CoreFrame = Frame<ToCore<'static>>;
pub type WorkerFrame = Frame<StepEvents>;

/// A [`ToWorker`] with [`CoreNews::Events`], as a value.
pub struct StepEvents {
    pub(crate) changed: Index,
    pub(crate) step: Step,
    pub(crate) question: u64,
    pub(crate) committed: u64,
    pub events: ServedEvents,
}

#[derive(Clone, PartialEq, Debug)]
pub enum ToCore<'a> {
    /// A worker without a registration asks for one, and has no sessions.
    Hello {
        version: u32,
        member: u64,
        registration: Option<Registration>,
    },
    /// A slice of the table of sessions.
    Sessions {
        consumers: Vec<KnownConsumer>,
        held: Vec<(SessionId, HeldDeliveries)>,
        /// The queues of unanswered attachments, which an earlier lead may have executed.
        wanted: Vec<QueueId>,
        is_last: bool,
    },
    /// A transaction is in one frame.
    Commands {
        /// The worker may have seen the topology of this log entry.
        changed: Index,
        /// The last question about the topology.
        question: u64,
        /// The number of the last publish before these commands.
        numbered: u64,
        /// The worker has the answers to the publishes up to this one.
        answered: u64,
        commands: Vec<(SessionId, PortableCommand<'a>)>,
    },
    /// The end of the lead would leave no session in doubt.
    Drained,
    Reports(Vec<ClientReport>),
    /// A slice of the table of hand-offs.
    HandOffs(HandOffTable),
    /// A slice of the answer to [`CoreNews::Repeat`], with the numbers.
    Repeated {
        publishes: Vec<(u64, PortableCommand<'a>)>,
        is_last: bool,
    },
    Topology(TopologyRequest),
}

/// A frame for a worker. It waits until the worker's topology has the changes up to the log entry `changed`.
#[derive(Clone, PartialEq, Debug)]
pub struct ToWorker<'a> {
    pub changed: Index,
    pub news: CoreNews<'a>,
}

#[derive(Clone, PartialEq, Debug)]
pub enum CoreNews<'a> {
    /// The worker may send commands.
    Open {
        registration: Registration,
        notes: PublishNotes,
    },
    Events {
        step: Step,
        /// The last question that `changed` answers.
        question: u64,
        /// The publishes up to this one are committed and answered.
        committed: u64,
        events: Vec<Event>,
        /// Each record that the events name, once.
        records: Vec<(MessageRef, Cow<'a, [u8]>)>,
        /// The output that the core counts for these events.
        output: Vec<(SessionId, usize)>,
    },
    /// The worker must keep its next commands.
    Drain,
    /// The handover has not begun after all.
    Continue,
    /// Its sessions are over.
    Ended,
    Order(ClientOrder),
    /// The numbers of the publishes that the notes name as handed off, ascending.
    Repeat(Vec<u64>),
    Topology(TopologyNews),
    Urgent(UrgentNews<'a>),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Registration {
    pub worker: ReactorId,
    /// See [`RegisteredWorker::since`](broker::workers::RegisteredWorker::since).
    pub since: Index,
}

/// Orders the events of all workers and all leads.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Step {
    /// A log entry at the beginning of the lead.
    pub lead: Index,
    pub number: u64,
}

#[derive(Clone, PartialEq, Debug)]
pub struct KnownConsumer {
    pub session: SessionId,
    pub consumer: ConsumerId,
    pub queue: QueueId,
    /// With the credit that is left, and the next offset of a stream.
    pub options: ConsumerOptions,
    pub attached: Step,
    /// When it became the single active one.
    pub activated: Option<Step>,
    /// Its end is unanswered. It is attached again only so that an auto-delete queue loses its last consumer.
    pub is_leaving: bool,
}

wire_structs! {
    Registration { worker, since }
    Step { lead, number }
    KnownConsumer { session, consumer, queue, options, attached, activated, is_leaving }
}

wire_enums! {
    ToCore<'a> {
        1 => Hello { version, member, registration },
        2 => Sessions { consumers, held, wanted, is_last },
        3 => Commands { changed, question, numbered, answered, commands },
        4 => Drained,
        5 => Reports(reports),
        20 => Topology(request),
        30 => HandOffs(table),
        31 => Repeated { publishes, is_last },
    }
    CoreNews<'a> {
        1 => Open { registration, notes },
        2 => Events { step, question, committed, events, records, output },
        3 => Drain,
        4 => Continue,
        5 => Ended,
        6 => Order(order),
        20 => Topology(news),
        21 => Urgent(news),
        30 => Repeat(numbers),
    }
}

impl<V> Frame<V> {
    /// # Panics
    /// If it is a value, which only a trunk with [`FrameForm::Values`] has.
    pub fn into_bytes(self) -> Vec<u8> {
        match self {
            Frame::Bytes(bytes) => bytes,
            Frame::Value(_) => panic!("a value cannot leave its process"),
        }
    }
}

impl<V> From<Vec<u8>> for Frame<V> {
    fn from(bytes: Vec<u8>) -> Frame<V> {
        Frame::Bytes(bytes)
    }
}

impl CoreFrame {
    /// The log entry that the core must have applied before it takes this frame.
    pub(crate) fn changed(&self) -> Index {
        match self {
            Frame::Bytes(bytes) => match &bytes[..] {
                [3, rest @ ..] => leading_index(rest),
                _ => Index(0),
            },
            Frame::Value(value) => match **value {
                ToCore::Commands { changed, .. } => changed,
                _ => Index(0),
            },
        }
    }
}

impl WorkerFrame {
    /// See [`ToWorker`].
    pub(crate) fn changed(&self) -> Index {
        match self {
            Frame::Bytes(bytes) => leading_index(bytes),
            Frame::Value(value) => value.changed,
        }
    }
}

/// A damaged frame does not wait.
fn leading_index(bytes: &[u8]) -> Index {
    Index::read(&mut ByteReader::new(bytes)).unwrap_or_default()
}

impl<'a> ToCore<'a> {
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(match self {
            ToCore::Commands { commands, .. } => {
                let records = commands.iter().map(|(_, it)| record_bytes(it));
                (commands.len() + 1) * ITEM_BYTES + records.sum::<usize>()
            }
            _ => 0,
        });
        self.put(&mut out);
        out
    }

    pub fn decode(bytes: &'a [u8]) -> Result<ToCore<'a>, Undecodable> {
        read_whole(bytes)
    }

    /// Whether it is a [`ToCore::Topology`].
    pub(crate) fn is_urgent(bytes: &[u8]) -> bool {
        bytes.first() == Some(&20)
    }
}

impl<'a> ToWorker<'a> {
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(match &self.news {
            CoreNews::Events {
                events, records, ..
            } => {
                let records = records.iter().map(|(_, it)| ITEM_BYTES + it.len());
                (events.len() + 1) * ITEM_BYTES + records.sum::<usize>()
            }
            _ => 0,
        });
        self.changed.put(&mut out);
        self.news.put(&mut out);
        out
    }

    pub fn decode(bytes: &'a [u8]) -> Result<ToWorker<'a>, Undecodable> {
        read_whole(bytes).map(|(changed, news)| ToWorker { changed, news })
    }

    /// Whether it has a [`CoreNews::Urgent`].
    pub(crate) fn is_urgent(bytes: &[u8]) -> bool {
        bytes.starts_with(&[0, 21])
    }

    /// Whether it has a [`CoreNews::Topology`].
    pub(crate) fn is_of_feed(bytes: &[u8]) -> bool {
        let mut reader = ByteReader::new(bytes);
        Index::read(&mut reader).is_ok() && reader.u8() == Ok(20)
    }
}

pub(crate) fn dead_hand_off(command: &Command) -> Option<&DeadHandOff> {
    match command {
        Command::Worker(command) => match &**command {
            WorkerCommand::HandOff(HandOffCommand::DeadLetter(dead)) => Some(dead),
            _ => None,
        },
        _ => None,
    }
}

pub(crate) fn record_bytes(command: &PortableCommand<'_>) -> usize {
    match command {
        PortableCommand::Publish {
            logged, volatile, ..
        } => (logged
            .iter()
            .chain(volatile)
            .map(|it| it.head.size as usize))
        .sum(),
        PortableCommand::Other(command) => dead_hand_off(command).map_or(0, |it| it.record.len()),
    }
}

fn read_whole<'a, T: Wire<'a>>(bytes: &'a [u8]) -> Result<T, Undecodable> {
    let mut reader = ByteReader::new(bytes);
    let value = T::read(&mut reader)?;
    match reader.is_empty() {
        true => Ok(value),
        false => Err(Undecodable("end of a frame")),
    }
}
