//! What an end may use during a call.

use std::collections::BTreeMap;

use amqp::PropertiesRef;
use broker::command_batch::Command;
use broker::id::{NamespaceId, SessionId, Token};
use broker::limits_met::{Limit, LimitedParty};
use broker::map::IdMap;
use broker::record::{Envelope, Record};
use broker::topology::RouteCache;
use declarations::forbidden::Forbidden;
use formats::amqp::rendering::with_native;
use formats::language::StoredLanguage;
use formats::partition::PartitionChooser;
use gateway::bridges::{DisabledBridges, LinkCounters};
use gateway::clock::SteadyTime;
use gateway::dial::{Dialler, Endpoint, local_bridge_session};
use gateway::frontend::{Alarms, CloseMode, Context};
use gateway::guard::{LinkRights, SessionCommand};

use crate::calls::{CallAnswer, Calls, EndCall};
use crate::edit::has_full_path;
use crate::end::{EndResult, MessageNumber, Side, SourceReceipt};
use crate::ends::LinkOrigin;
use crate::local::methods;
use crate::plan::{LinkOptions, LinkPlan, MessageEdit, SourceMessage};
use crate::replies::{Crossing, HeldRequest, StandIns, StandInsKey, with_original_reply_to};
use crate::window::Window;

/// A source stops when its window has this many bytes.
const WINDOW_BYTES_MAX: usize = 16 << 20;
/// Settled messages keep their slots behind one that is not settled.
const WINDOW_SLOTS_MAX: u64 = 1 << 17;
/// Beyond it, or beyond an eighth of the memory limit, only an empty window takes a message.
const ALL_WINDOWS_BYTES_MAX: u64 = 256 << 20;
/// The time that a peer has to read the last bytes.
const CLOSE_MS_MAX: u64 = 2_000;
/// The token of the commands that execute a [`EndCall`].
pub(crate) const CALL_TOKEN: Token = Token(u64::MAX);

/// What all links share.
#[derive(Default)]
pub(crate) struct SharedState {
    /// The link and the end of each session.
    pub owners: IdMap<SessionId, (u64, Side)>,
    pub local_sessions: u64,
    pub window_bytes: usize,
    pub alarms: Alarms,
    pub disabled: DisabledBridges,
    pub message_bytes_max: u64,
    pub routes: RouteCache,
    pub chooser: PartitionChooser,
    pub log_lines: Vec<String>,
    pub stand_ins: BTreeMap<StandInsKey, StandIns>,
    /// The keys of links that another one has released. They are driven in the same batch.
    pub woken: Vec<u64>,
    /// The last message of a local source. A large body is copied from its record in slices.
    pub delivered: Option<broker::id::MessageRef>,
    /// These are kept to reuse their memory.
    pub edited: Vec<u8>,
    pub numbers: Vec<u64>,
    pub receipts: Vec<SourceReceipt>,
}

impl SharedState {
    pub fn new_session(&mut self) -> SessionId {
        self.local_sessions += 1;
        local_bridge_session(self.local_sessions)
    }
}

/// The parts of a link that both ends use.
pub(crate) struct LinkCore {
    pub key: u64,
    pub options: LinkOptions,
    pub plan: Box<dyn LinkPlan>,
    pub rights: LinkRights,
    pub window: Window,
    pub counters: LinkCounters,
    /// Messages that count towards the quota, and have left the window.
    pub finished: u64,
    /// No later message was given to a target.
    pub sent_before: u64,
    /// The link is about to stop.
    pub is_draining: bool,
    /// Its messages have used the share of a turn. The others follow when the log has no backlog.
    pub is_interrupted: bool,
    pub origin: Option<LinkOrigin>,
    pub crossing: Option<Crossing>,
    /// One of its ends exchanges [stored records](formats::peer_record) with another Troika.
    pub carries_records: bool,
}

impl LinkCore {
    /// Counts and logs that this link has met a limit.
    pub fn limit_met(&self, limit: Limit, cx: &Context<'_>) {
        let party = self.plan.creator().map(|id| LimitedParty::user(id));
        let party = party.unwrap_or_default().about(&self.options.label);
        cx.topology.limits_met().note(limit, party);
    }

    /// How many more messages the quota allows to take.
    pub fn allowance(&self) -> Option<u64> {
        let taken = self.finished + self.window.open() as u64;
        Some(self.plan.quota()?.saturating_sub(taken))
    }
}

/// What the link keeps for one attempt of an end.
#[derive(Default)]
pub(crate) struct AttemptState {
    pub calls: Calls,
    /// Whether the plan knows that the end is connected.
    pub is_connected: bool,
    /// Each with whether it is dialled.
    pub sessions: Vec<(SessionId, bool)>,
    /// The connection that is not read.
    paused: Option<SessionId>,
    pub timer: Option<SteadyTime>,
    pub held: Option<HeldRequest>,
    /// A command was not permitted, so the attempt ends.
    pub forbidden: Option<Forbidden>,
}

pub struct EndContext<'a, 'c> {
    pub cx: &'a mut Context<'c>,
    pub(crate) side: Side,
    pub(crate) shared: &'a mut SharedState,
    pub(crate) link: &'a mut LinkCore,
    pub(crate) attempt: &'a mut AttemptState,
}

/// For all ends.
impl EndContext<'_, '_> {
    pub fn options(&self) -> &LinkOptions {
        &self.link.options
    }

    pub fn alarms(&self, target: NamespaceId) -> Alarms {
        let topology = self.cx.topology;
        let mut alarms = (self.shared.alarms).in_namespace(target, topology.full_namespaces());
        let (blocked, mut own) = (topology.blocked_publishers(), self.attempt.sessions.iter());
        alarms.memory |= own.any(|(session, _)| blocked.sessions.contains(session));
        alarms
    }

    /// Why this broker takes no messages for a namespace now.
    pub fn alarm(&self, target: NamespaceId) -> Option<&'static str> {
        let Alarms { memory, disk } = self.alarms(target);
        (memory.then_some("low on memory")).or(disk.then_some("low on disk"))
    }

    /// The largest body that this broker accepts.
    pub fn message_bytes_max(&self) -> u64 {
        self.shared.message_bytes_max
    }

    /// For a limit that does not end the attempt. Others belong to their [`LinkFault`](crate::LinkFault).
    pub fn limit_met(&self, limit: Limit) {
        self.link.limit_met(limit, self.cx);
    }

    pub fn counters(&mut self) -> &mut LinkCounters {
        &mut self.link.counters
    }

    /// Ends in [`LinkEnd::opened`](crate::LinkEnd::opened) or [`LinkEnd::lost`](crate::LinkEnd::lost).
    pub fn dial(&mut self, endpoint: &Endpoint) -> SessionId {
        let session = self
            .cx
            .connections
            .core_mut()
            .dial(Dialler::Bridges, endpoint);
        self.own(session, true)
    }

    /// Stops or resumes reading the connection of an end that has only one.
    pub fn set_paused(&mut self, session: SessionId, is_paused: bool) {
        match (self.is_paused(), is_paused) {
            (false, true) => self.cx.connections.pause_reading(session),
            (true, false) => self.cx.connections.resume_reading(session),
            (false, false) | (true, true) => {}
        }
        self.attempt.paused = is_paused.then_some(session);
    }

    /// Whether the connection is not read, so that the peer's silence means nothing.
    pub fn is_paused(&self) -> bool {
        self.attempt.paused.is_some()
    }

    /// Asks for one call of [`LinkEnd::tick`](crate::LinkEnd::tick). A timer that is running keeps its time.
    pub fn start_timer(&mut self, delay_ms: u64) {
        let due = self.cx.steady_now().plus(delay_ms);
        self.attempt.timer.get_or_insert(due);
    }

    pub fn cancel_timer(&mut self) {
        self.attempt.timer = None;
    }

    /// A session for commands to this broker.
    pub fn open_session(&mut self) -> SessionId {
        let session = self.shared.new_session();
        self.own(session, false)
    }

    /// Gives a command with the rights of the link. If they do not suffice, the attempt ends after this call, and
    /// gives no further command.
    pub fn command(&mut self, session: SessionId, command: Command) {
        if self.attempt.forbidden.is_none() {
            match self.link.rights.permit(session, command, self.cx) {
                Ok(command) => self.cx.commands.push(session, command),
                Err(forbidden) => self.attempt.forbidden = Some(forbidden),
            }
        }
    }

    fn own(&mut self, session: SessionId, is_dialled: bool) -> SessionId {
        (self.shared.owners).insert(session, (self.link.key, self.side));
        self.attempt.sessions.push((session, is_dialled));
        session
    }

    /// Ends a session, and closes its connection once its output is sent. No call for it follows.
    pub fn close(&mut self, session: SessionId) {
        let sessions = &mut self.attempt.sessions;
        let Some(at) = sessions.iter().position(|(known, _)| *known == session) else {
            return;
        };
        self.shared.owners.remove(&session);
        self.attempt.paused.take_if(|paused| *paused == session);
        let (_, is_dialled) = sessions.swap_remove(at);
        if is_dialled {
            let limit_ms = CLOSE_MS_MAX;
            self.cx.connections.resume_reading(session);
            (self.cx.connections).close(session, CloseMode::Grace { limit_ms });
        } else {
            self.cx.end_publisher(session);
            self.cx
                .commands
                .push(session, SessionCommand::End { token: None });
        }
    }
}

/// For sources.
impl EndContext<'_, '_> {
    /// The size of the window in messages.
    pub fn prefetch(&self) -> u16 {
        match self.link.options.prefetch {
            0 => u16::MAX,
            prefetch => prefetch,
        }
    }

    /// How many more messages the source may ask for.
    pub fn room(&self) -> usize {
        if self.link.is_draining || self.is_overfull() {
            return 0;
        }
        let room = usize::from(self.prefetch()).saturating_sub(self.link.window.open());
        (self.link.allowance()).map_or(room, |allowance| allowance.min(room as u64) as usize)
    }

    /// Whether the source must stop reading messages that it has asked for.
    pub fn is_overfull(&self) -> bool {
        let window = &self.link.window;
        window.bytes() >= WINDOW_BYTES_MAX
            || window.open() > usize::from(self.prefetch())
            || window.end() - window.first() >= WINDOW_SLOTS_MAX
            || (window.bytes() > 0
                && self.shared.window_bytes as u64 >= self.all_windows_bytes_max())
    }

    fn all_windows_bytes_max(&self) -> u64 {
        let limit = self.cx.topology.memory().limit_bytes();
        ALL_WINDOWS_BYTES_MAX.min(limit.unwrap_or(u64::MAX) / 8)
    }

    /// Whether the link will forward no further message of this source.
    pub fn is_exhausted(&self) -> bool {
        self.link.is_draining || self.link.allowance() == Some(0)
    }

    /// Takes a message of any protocol. One beyond the quota is ignored, and never settled.
    pub fn take_record(&mut self, receipt: SourceReceipt, record: &Record<'_>, redelivered: bool) {
        if self.link.plan.edits() {
            return with_native(record, |properties, body| {
                let message = SourceMessage {
                    exchange: record.envelope.address,
                    key: record.envelope.key,
                    redelivered,
                    properties: PropertiesRef::trusted(properties),
                    body,
                };
                self.take_amqp(receipt, &message);
            });
        }
        if self.link.allowance() != Some(0) {
            self.push(receipt, &record.envelope, &[record.native]);
        }
    }

    /// Takes the record in a [carrier](formats::peer_record). No plan edits it.
    pub(crate) fn take_carried(&mut self, receipt: SourceReceipt, bytes: &[u8]) -> EndResult {
        let record = formats::peer_record::read_queued(bytes).map_err(|reason| {
            crate::LinkFault::new(format!("a record of the peer is refused: {reason}"))
        })?;
        if self.link.allowance() != Some(0) {
            self.push(receipt, &record.envelope, &[record.native]);
        }
        Ok(())
    }

    /// The same for a message that is no record yet.
    pub fn take_amqp(&mut self, receipt: SourceReceipt, message: &SourceMessage<'_>) {
        if self.link.allowance() == Some(0) {
            return;
        }
        let (now, mut edited) = (self.cx.now, std::mem::take(&mut self.shared.edited));
        edited.clear();
        let edit = match self.link.plan.edits() {
            true => self.link.plan.edit(message, &mut edited, now),
            false => MessageEdit::Unchanged,
        };
        if matches!(edit, MessageEdit::Properties) && has_full_path(message.properties) {
            self.limit_met(Limit::fixed("entries in x-shovelled or x-received-from"));
        }
        let properties = match edit {
            MessageEdit::Unchanged => Some(message.properties),
            MessageEdit::Properties => Some(PropertiesRef::trusted(&edited)),
            MessageEdit::Discard => None,
        };
        let is_inward = self.link.crossing == Some(Crossing::Inward);
        let restored = properties
            .filter(|_| is_inward)
            .and_then(with_original_reply_to);
        if let Some(properties) = restored
            .as_deref()
            .map(PropertiesRef::trusted)
            .or(properties)
        {
            let (exchange, body) = (self.link.plan.exchange_of(message), message.body);
            let key = self.link.plan.key_of(message);
            let start = properties.as_bytes().len() as u32;
            // The target refuses properties that make no envelope.
            let envelope = methods::envelope(exchange, key, properties, body.len(), now);
            let envelope = envelope.unwrap_or_else(|_| Envelope {
                persistent: properties.delivery_mode() == Some(2),
                body: start..start + body.len() as u32,
                ..Envelope::new(StoredLanguage::Amqp.id(), exchange, key, now)
            });
            self.push(receipt, &envelope, &[properties.as_bytes(), body]);
        } else {
            self.link.window.push_discarded(receipt, now);
        }
        self.shared.edited = edited;
    }

    fn push(&mut self, receipt: SourceReceipt, envelope: &Envelope<'_>, native: &[&[u8]]) {
        let large = native.last().and_then(|last| {
            let delivered = || self.cx.records.large_body(self.shared.delivered?, last);
            self.cx
                .commands
                .uploaded(last)
                .map(|it| it.share())
                .or_else(delivered)
        });
        let window = &mut self.link.window;
        let before = window.bytes();
        window.push(receipt, envelope, (native, large), self.cx.now);
        self.shared.window_bytes += window.bytes() - before;
    }
}

/// For targets.
impl EndContext<'_, '_> {
    pub(crate) fn origin(&mut self) -> LinkOrigin {
        *(self.link.origin).get_or_insert_with(|| LinkOrigin((self.cx.entropy)()))
    }

    pub fn confirm(&mut self, number: MessageNumber) {
        self.link.window.confirm(number);
    }

    /// The link keeps the message, and sends it again after a pause.
    pub fn refuse(&mut self, number: MessageNumber, reason: &str) {
        self.link.window.refuse(number, reason);
    }

    /// The target has refused one of these messages. If they are several, the link sends each again, alone.
    pub fn refuse_one_of(&mut self, numbers: impl Iterator<Item = MessageNumber>, reason: &str) {
        match Vec::from_iter(numbers)[..] {
            [only] => self.refuse(only, reason),
            ref several => several.iter().for_each(|it| self.link.window.repeat(*it)),
        }
    }
}

/// For ends that execute [`Calls`].
impl EndContext<'_, '_> {
    pub(crate) fn connected(&mut self, cluster_name: Option<String>) -> EndResult {
        self.attempt.calls.cluster_name = cluster_name;
        self.attempt.is_connected = true;
        (self.link.plan).connected(self.side, &mut self.attempt.calls, self.cx)
    }

    /// Answers the oldest call.
    pub(crate) fn answer_call(&mut self, answer: CallAnswer<'_>) -> EndResult {
        self.attempt.calls.waiting.pop_front();
        (self.link.plan).answered(self.side, answer, &mut self.attempt.calls, self.cx)
    }

    /// The command of the oldest call, if that changes the topology.
    pub(crate) fn called_change(&self) -> Option<Command> {
        match self.attempt.calls.waiting.front()? {
            EndCall::Change(namespace, change) => {
                Some(Command::change(CALL_TOKEN, *namespace, (**change).clone()))
            }
            EndCall::Method(_) => None,
        }
    }
}
