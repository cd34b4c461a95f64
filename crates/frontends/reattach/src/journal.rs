//! The commands of a worker, from the front end until no lead needs them any more.
//!
//! | command | is kept until | at the next lead |
//! |---|---|---|
//! | publish with a copy for the log | it is committed, or its client knows of its refusal | is answered from the notes, or sent again |
//! | publish that is [handed off](broker::hand_off) | its receivers have it | is sent again, first if the notes name it |
//! | other publish | it is answered | counts as stored: its queues have ended |
//! | acknowledgement, rejection, dismissal, dead letter | a barrier behind it is answered | is repeated |
//! | commit, purge, deletion | it is answered | leaves its session in doubt |
//! | other command with an answer | it is answered | is repeated |
//! | requeue, credit, part of a transaction | it is sent | is in the table of sessions, or is over |

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use broker::command_batch::{Command, Destination, PortableCommand, PortableRecord, Positions};
use broker::event::{CommandAnswer, Event};
use broker::id::{Index, MessageRef, QueueId, SessionId, ShardId, Token};
use broker::refusal::Refusal;
use broker::shared_bytes::SharedBytes;
use broker::topology::{QueueSpec, Topology, TopologyChange};
use broker::workers::{PublishNotes, Unstored};

use crate::frame::{ToCore, dead_hand_off, record_bytes};
use crate::sessions::SessionTable;

pub(crate) type OwnedCommand = PortableCommand<'static>;

/// What a command counts without its records.
pub(crate) const COMMAND_BYTES: usize = 128;
/// A frame ends with the command or the transaction that exceeds this.
const FRAME_BYTES: usize = 1 << 20;
/// An empty list keeps space for this many. That of a burst would take megabytes in each worker.
const IDLE_ENTRIES_MAX: usize = 512;

#[derive(Default)]
pub(crate) struct Journal {
    pub unsent: VecDeque<Entry>,
    /// With ascending numbers, up to `numbered`.
    publishes: VecDeque<Entry>,
    /// By number: the hand-offs that the commit of a later publish does not cover.
    handed_off: BTreeMap<u64, Entry>,
    settlements: VecDeque<Entry>,
    /// By session, token and order. Several gets can have one token.
    requests: BTreeMap<(SessionId, Token, u64), Request>,
    /// The acknowledgements of the transaction that is being sent.
    transaction: Option<Vec<(QueueId, Positions)>>,
    /// The number of commands that were sent.
    pub order: u64,
    /// The number before that of the next publish that is sent.
    numbered: u64,
    /// The number of the last publish that was added. A publish keeps its number in all leads.
    last_number: u64,
    is_adding_transaction: bool,
    /// No publish up to this one will be refused any more.
    last_refused: u64,
    /// Of the unsent commands and the kept publishes.
    pub bytes: usize,
}

pub(crate) struct Entry {
    pub session: SessionId,
    pub command: OwnedCommand,
    order: u64,
    /// Of a publish with a copy for the log, outside of a transaction.
    number: Option<u64>,
    is_refused: bool,
    /// It was sent to exclusive queues only.
    may_be_handed_off: bool,
}

pub(crate) struct Request {
    pub command: OwnedCommand,
    /// What a commit settles.
    pub settled: Vec<(QueueId, Positions)>,
}

/// The content of a [`ToCore::Commands`].
pub(crate) struct NextCommands {
    pub numbered: u64,
    pub answered: u64,
    pub commands: Vec<(SessionId, OwnedCommand)>,
}

/// An answer that the worker gives in place of a lead that has ended, with the record that it names.
pub(crate) type OwnAnswer = (Event, Option<(MessageRef, SharedBytes)>);

pub(crate) fn bytes_of(command: &OwnedCommand) -> usize {
    COMMAND_BYTES + record_bytes(command)
}

/// The token of a command that is answered once.
fn token_of(command: &Command) -> Option<Token> {
    match *command {
        Command::Barrier { token }
        | Command::Commit { token }
        | Command::Change { token, .. }
        | Command::DeclareSeries { token, .. }
        | Command::DeleteQueue { token, .. }
        | Command::Purge { token, .. }
        | Command::Status { token, .. }
        | Command::Attach { token, .. }
        | Command::Detach { token, .. }
        | Command::Get { token, .. } => Some(token),
        Command::PublishTooLarge { token } | Command::End { token } => token,
        _ => None,
    }
}

/// Whether a repetition could have another effect or answer. A get has none: a delivery that has not arrived returns to
/// its queue, even with an automatic ack.
fn is_in_doubt(command: &OwnedCommand) -> bool {
    match command {
        PortableCommand::Other(Command::Change { change, .. }) => {
            matches!(**change, TopologyChange::DeleteAddress { .. })
        }
        PortableCommand::Other(command) => matches!(
            command,
            Command::Commit { .. } | Command::Purge { .. } | Command::DeleteQueue { .. }
        ),
        PortableCommand::Publish { .. } => false,
    }
}

/// Whether a transaction is open behind the command.
fn is_in_transaction(command: &OwnedCommand, was_open: bool) -> bool {
    match command {
        PortableCommand::Other(Command::Begin | Command::BeginTooLarge) => true,
        PortableCommand::Other(Command::Commit { .. }) => false,
        _ => was_open,
    }
}

/// Whether a publish logs its message only for queues that pass the test. A deleted queue is `None`.
fn all_queues(
    command: &OwnedCommand,
    topology: &Topology,
    test: fn(Option<&QueueSpec>) -> bool,
) -> bool {
    let PortableCommand::Publish {
        logged: Some(copy), ..
    } = command
    else {
        return false;
    };
    copy.head.destinations.as_slice().iter().all(|destination| {
        matches!(*destination, Destination::Queue(id) if test(topology.queue_by_id(id).map(|it| &it.spec)))
    })
}

impl Request {
    /// The time-out of a get.
    pub fn ack_timeout_ms(&self) -> Option<u64> {
        match self.command {
            PortableCommand::Other(Command::Get { ack_timeout_ms, .. }) => ack_timeout_ms,
            _ => None,
        }
    }
}

impl Entry {
    fn new(session: SessionId, command: OwnedCommand, order: u64) -> Entry {
        Entry {
            session,
            command,
            order,
            number: None,
            is_refused: false,
            may_be_handed_off: false,
        }
    }

    fn has_token(&self, session: SessionId, wanted: Token) -> bool {
        self.session == session
            && matches!(self.command, PortableCommand::Publish { token, .. } if token == Some(wanted))
    }
}

impl Journal {
    pub fn add(&mut self, session: SessionId, command: OwnedCommand) {
        self.bytes += bytes_of(&command);
        self.is_adding_transaction = is_in_transaction(&command, self.is_adding_transaction);
        let is_numbered = !self.is_adding_transaction
            && matches!(&command, PortableCommand::Publish { logged, .. } if logged.is_some());
        self.last_number += u64::from(is_numbered);
        self.unsent.push_back(Entry {
            number: is_numbered.then_some(self.last_number),
            ..Entry::new(session, command, 0)
        });
    }

    pub fn is_adding_transaction(&self) -> bool {
        self.is_adding_transaction
    }

    /// Takes the unsent commands for one frame. Its publishes have consecutive numbers, so it ends before a gap that
    /// answered ones have left. Each command must then be [sent](Journal::sent).
    pub fn next_commands(&mut self) -> NextCommands {
        if let Some(first) = self.unsent.iter().find_map(|it| it.number) {
            self.numbered = first - 1;
        }
        let expected = self.unsent.len().min(FRAME_BYTES / COMMAND_BYTES);
        let (mut commands, mut bytes) = (Vec::with_capacity(expected), 0);
        let (mut is_open, mut next) = (false, self.numbered + 1);
        while (is_open || bytes < FRAME_BYTES)
            && let Some(entry) =
                (self.unsent).pop_front_if(|it| it.number.is_none_or(|it| it == next))
        {
            next += u64::from(entry.number.is_some());
            is_open = is_in_transaction(&entry.command, is_open);
            bytes += bytes_of(&entry.command);
            commands.push((entry.session, entry.command));
        }
        let kept = self
            .handed_off
            .values()
            .take(1)
            .chain(self.publishes.front());
        let oldest = kept.filter_map(|it| it.number).min();
        NextCommands {
            numbered: self.numbered,
            answered: oldest.map_or(self.numbered, |it| it - 1),
            commands,
        }
    }

    pub fn kept_settlements(&self) -> usize {
        self.settlements.len()
    }

    pub fn has_doubts(&self) -> bool {
        self.requests.values().any(|it| is_in_doubt(&it.command))
    }

    /// Keeps a command that was taken from the unsent ones, if it may be needed again.
    pub fn sent(&mut self, session: SessionId, mut command: OwnedCommand, topology: &Topology) {
        self.order += 1;
        self.bytes -= bytes_of(&command);
        let mut settled = Vec::new();
        let token = match (&mut command, &mut self.transaction) {
            (PortableCommand::Publish { .. }, Some(_)) => return,
            (
                PortableCommand::Publish {
                    token,
                    logged,
                    volatile,
                },
                None,
            ) => {
                *volatile = None;
                if logged.is_some() {
                    return self.keep_publish(session, command, topology);
                }
                *token
            }
            (PortableCommand::Other(other), _) => token_of(other),
        };
        match (&command, &mut self.transaction) {
            (PortableCommand::Other(Command::Begin | Command::BeginTooLarge), open) => {
                *open = Some(Vec::new());
            }
            (PortableCommand::Other(Command::Commit { .. }), open) => {
                settled = open.take().unwrap_or_default();
            }
            (PortableCommand::Other(Command::Settle { outcome, .. }), _) if outcome.requeues() => {}
            (
                PortableCommand::Other(Command::Settle {
                    queue, positions, ..
                }),
                Some(open),
            ) => open.push((*queue, positions.clone())),
            // No lead learns of these hand-offs again.
            (PortableCommand::Other(Command::Settle { positions, .. }), None)
                if positions.as_slice().iter().all(|it| it.is_handed_off()) => {}
            (PortableCommand::Other(other), None)
                if matches!(other, Command::Settle { .. } | Command::Dismiss)
                    || dead_hand_off(other).is_some() =>
            {
                let entry = Entry::new(session, command, self.order);
                return self.settlements.push_back(entry);
            }
            _ => {}
        }
        if let Some(token) = token {
            let request = Request { command, settled };
            self.requests.insert((session, token, self.order), request);
        }
    }

    fn keep_publish(&mut self, session: SessionId, command: OwnedCommand, topology: &Topology) {
        self.numbered += 1;
        self.bytes += bytes_of(&command);
        self.publishes.push_back(Entry {
            number: Some(self.numbered),
            may_be_handed_off: all_queues(&command, topology, |it| {
                it.is_some_and(|it| it.owner.is_some())
            }),
            ..Entry::new(session, command, self.order)
        });
    }

    /// The oldest request with this token.
    pub fn answered(&mut self, session: SessionId, token: Token) -> Option<Request> {
        let mut found = (self.requests).range((session, token, 0)..=(session, token, u64::MAX));
        let key = *found.next()?.0;
        self.requests.remove(&key)
    }

    /// The core answers no get of a session that has ended.
    pub fn ended(&mut self, session: SessionId) {
        let own = (session, Token(0), 0)..=(session, Token(u64::MAX), u64::MAX);
        self.requests.extract_if(own, |_, _| true).for_each(drop);
    }

    /// A publish is refused before its note is committed, and its client is told so. Refusals come in order.
    pub fn refused(&mut self, session: SessionId, token: Token) {
        let first = (self.publishes).partition_point(|it| it.number <= Some(self.last_refused));
        let mut candidates = self.publishes.range_mut(first..);
        if let Some(publish) = candidates.find(|it| it.has_token(session, token)) {
            publish.is_refused = true;
            self.last_refused = publish.number.unwrap_or_default();
        }
    }

    pub fn committed(&mut self, through: u64) {
        while let Some(publish) = self.publishes.pop_front_if(|it| it.number <= Some(through)) {
            self.bytes -= bytes_of(&publish.command);
        }
        for list in [&mut self.unsent, &mut self.publishes, &mut self.settlements] {
            if list.is_empty() {
                list.shrink_to(IDLE_ENTRIES_MAX);
            }
        }
    }

    fn take_publish(&mut self, number: u64) -> Option<Entry> {
        let at = (self.publishes).binary_search_by_key(&Some(number), |it| it.number);
        self.publishes.remove(at.ok()?)
    }

    /// The publish must stay until it is received, even if later ones are committed.
    pub fn handed_off(&mut self, number: u64) {
        if let Some(mut publish) = self.take_publish(number) {
            if let PortableCommand::Publish {
                logged: Some(copy), ..
            } = &mut publish.command
            {
                copy.record = PortableRecord::Shared(copy.record.detached());
            }
            self.handed_off.insert(number, publish);
        }
    }

    /// The receivers have a hand-off. Returns its answer, if it needs one.
    pub fn received(&mut self, number: u64) -> Option<Event> {
        let publish = (self.handed_off.remove(&number)).or_else(|| self.take_publish(number))?;
        self.bytes -= bytes_of(&publish.command);
        let PortableCommand::Publish { token, .. } = publish.command else {
            unreachable!("only publishes are numbered");
        };
        Some(Event::Stored {
            session: publish.session,
            token: token?,
            // It names no stored message.
            message: MessageRef::new(ShardId::VOLATILE, Index(0), 0),
            at: None,
        })
    }

    /// The frames with those of these hand-offs that are not received. `numbers` ascend.
    pub fn repeat_hand_offs(&mut self, numbers: &[u64]) -> Vec<Vec<u8>> {
        let (mut frames, mut publishes, mut bytes) = (Vec::new(), Vec::new(), 0);
        for entry in std::mem::take(&mut self.unsent) {
            let Some(number) = entry.number.filter(|it| numbers.binary_search(it).is_ok()) else {
                self.unsent.push_back(entry);
                continue;
            };
            if bytes >= FRAME_BYTES {
                let (publishes, is_last) = (std::mem::take(&mut publishes), false);
                frames.push(ToCore::Repeated { publishes, is_last }.encode());
                bytes = 0;
            }
            bytes += bytes_of(&entry.command);
            publishes.push((number, entry.command.clone()));
            self.handed_off.insert(number, entry);
        }
        let is_last = true;
        frames.push(ToCore::Repeated { publishes, is_last }.encode());
        frames
    }

    /// The barrier behind the command `order` is answered.
    pub fn settled(&mut self, order: u64, sessions: &mut SessionTable) {
        while let Some(entry) = self.settlements.pop_front_if(|it| it.order <= order) {
            if let PortableCommand::Other(Command::Settle {
                queue, positions, ..
            }) = entry.command
            {
                sessions.forget(entry.session, queue, positions.as_slice());
            }
        }
    }

    /// The lead has ended, so the kept commands are unsent again. Returns the sessions that are in doubt.
    pub fn lose_lead(&mut self, sessions: &mut SessionTable) -> BTreeSet<SessionId> {
        (self.publishes).extend(std::mem::take(&mut self.handed_off).into_values());
        self.bytes -= (self.publishes.iter().map(|it| bytes_of(&it.command))).sum::<usize>();
        let mut again = Vec::from_iter(self.publishes.drain(..).filter(|it| !it.is_refused));
        again.extend(self.settlements.drain(..));
        let mut doubted = BTreeSet::new();
        for ((session, _, order), Request { mut command, .. }) in std::mem::take(&mut self.requests)
        {
            if is_in_doubt(&command) {
                doubted.insert(session);
                continue;
            }
            if let PortableCommand::Other(Command::Attach {
                consumer, options, ..
            }) = &mut command
                && let Some(current) = sessions.remove_consumer(session, *consumer)
            {
                *options = current;
            }
            again.push(Entry::new(session, command, order));
        }
        again.sort_unstable_by_key(|it| it.order);
        for entry in again.into_iter().rev() {
            self.bytes += bytes_of(&entry.command);
            self.unsent.push_front(entry);
        }
        let mut settled = BTreeSet::new();
        for command in self.unsent_commands() {
            if let Command::Settle {
                queue,
                positions,
                outcome,
            } = command
                && !outcome.requeues()
            {
                settled.extend(positions.as_slice().iter().map(|it| (*queue, *it)));
            }
        }
        sessions.lose_lead(&mut doubted, &settled);
        doubted
    }

    /// The worker has a new registration, to which no acknowledgement or hand-off of the former may be repeated. Adds
    /// the publishers of hand-offs to `doubted`. Those sessions and the worker's `own` keep only their ends, and
    /// their publishes for the log.
    pub fn give_up(&mut self, doubted: &mut BTreeSet<SessionId>, own: Option<SessionId>) {
        let handing = self.unsent.iter().filter(|it| it.may_be_handed_off);
        doubted.extend(handing.map(|it| it.session));
        self.unsent.retain(|it| {
            let is_kept = !doubted.contains(&it.session) && Some(it.session) != own
                || it.number.is_some() && !it.may_be_handed_off
                || matches!(it.command, PortableCommand::Other(Command::End { .. }));
            if !is_kept {
                self.bytes -= bytes_of(&it.command);
            }
            is_kept
        });
    }

    /// Without the publishes.
    fn unsent_commands(&self) -> impl Iterator<Item = &Command> {
        self.unsent.iter().filter_map(|entry| match &entry.command {
            PortableCommand::Other(command) => Some(command),
            PortableCommand::Publish { .. } => None,
        })
    }

    /// The queues to which consumers are about to be attached.
    pub fn wanted_queues(&self) -> Vec<QueueId> {
        Vec::from_iter(self.unsent_commands().filter_map(|command| match command {
            Command::Attach { queue, .. } => Some(*queue),
            _ => None,
        }))
    }

    /// A lead has opened the trunk. Takes out the publishes that need not be sent again, and returns their answers.
    pub fn resolve(&mut self, notes: &PublishNotes, topology: &Topology) -> Vec<OwnAnswer> {
        (self.numbered, self.last_refused) = (notes.through, notes.through);
        let mut answers = Vec::new();
        for entry in std::mem::take(&mut self.unsent) {
            let number = entry.number.filter(|it| *it <= notes.through);
            // Its receivers may have had it before they ended, so it must not be returned.
            let is_over =
                entry.may_be_handed_off && all_queues(&entry.command, topology, |it| it.is_none());
            let bytes = bytes_of(&entry.command);
            let (session, token, logged) = match entry.command {
                PortableCommand::Publish {
                    token,
                    logged,
                    volatile: None,
                } if number.is_some() || is_over || logged.is_none() => {
                    (entry.session, token, logged)
                }
                _ => {
                    self.unsent.push_back(entry);
                    continue;
                }
            };
            self.bytes -= bytes;
            let Some(token) = token else { continue };
            let noted = notes
                .unstored
                .binary_search_by_key(&number, |it| Some(it.0));
            // It names no stored message, and only tells the records of these answers apart.
            let message = MessageRef::new(ShardId::VOLATILE, Index(answers.len() as u64), 0);
            answers.push(match noted.ok().map(|at| notes.unstored[at].1) {
                // The lead has asked for each hand-off that is not received.
                None | Some(Unstored::HandedOff) => {
                    let stored = Event::Stored {
                        session,
                        token,
                        message,
                        at: None,
                    };
                    (stored, None)
                }
                Some(Unstored::Unroutable) => {
                    let returned = Event::Unroutable {
                        session,
                        token,
                        message,
                    };
                    (returned, logged.map(|it| (message, it.record.detached())))
                }
                Some(Unstored::Refused) => {
                    // The notes have no reason, and a negative confirm tells none.
                    let result: Result<CommandAnswer, _> = Err(Refusal::NoMessage);
                    let refused = Event::Done {
                        session,
                        token,
                        result,
                    };
                    (refused, None)
                }
            });
        }
        answers
    }
}
