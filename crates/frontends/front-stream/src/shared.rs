//! What all connections of the stream protocol share, and what they may use during a call.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use broker::counters::{ClientCounters, ProducerCounters};
use broker::id::{QueueId, SessionId};
use broker::map::IdMap;
use gateway::frontend::Context;
use gateway::routing::Routing;
use gateway::shell::ShellState;
use gateway::stream_report::StreamCounters;

use crate::allowances::{TurnAllowance, UnconfirmedRoom};
use crate::chunks::BuiltChunk;
use crate::group::{ActiveGroup, GroupStep};
use crate::limits::{NAME_SHOWN_MAX, UNPACKED_BYTES_PER_TURN};
use crate::settings::StreamSettings;

/// A connection, and the id of one of its subscriptions.
pub(crate) type SubscriptionAddress = (SessionId, u8);

pub(crate) struct StreamShared {
    pub settings: StreamSettings,
    /// The streams that have publishers or subscriptions.
    pub streams: IdMap<QueueId, StreamClients>,
    /// They are taken when the current call has ended.
    pub group_steps: VecDeque<(SubscriptionAddress, GroupStep)>,
    /// The members that have joined any group.
    pub arrivals: u64,
    pub room: UnconfirmedRoom,
    /// Only the first in its line has an unpacker between two turns.
    pub unpacking: TurnAllowance,
    pub last_chunk: BuiltChunk,
    /// Messages of all clients, including closed ones.
    pub traffic: ClientCounters,
    pub producers: ProducerCounters,
    pub counters: StreamCounters,
    /// For events.
    pub routing: Routing,
    /// The ids of one confirm; kept to reuse its memory.
    pub confirmed_ids: Vec<u64>,
}

/// Who uses one stream.
#[derive(Default)]
pub(crate) struct StreamClients {
    /// The number of each connection's publishers and subscriptions.
    pub uses: BTreeMap<SessionId, usize>,
    pub subscriptions: usize,
    pub groups: BTreeMap<Arc<str>, ActiveGroup<SubscriptionAddress>>,
}

impl StreamShared {
    pub fn new(settings: StreamSettings) -> StreamShared {
        StreamShared {
            settings,
            streams: IdMap::default(),
            group_steps: VecDeque::new(),
            arrivals: 0,
            room: UnconfirmedRoom::new(),
            unpacking: TurnAllowance::new(UNPACKED_BYTES_PER_TURN),
            last_chunk: BuiltChunk::default(),
            traffic: ClientCounters::default(),
            producers: ProducerCounters::default(),
            counters: StreamCounters::default(),
            routing: Default::default(),
            confirmed_ids: Vec::new(),
        }
    }

    pub fn add_use(&mut self, stream: QueueId, session: SessionId) -> &mut StreamClients {
        let clients = self.streams.entry(stream).or_default();
        *clients.uses.entry(session).or_default() += 1;
        clients
    }

    /// Does nothing for a deleted stream.
    pub fn remove_use(&mut self, stream: QueueId, session: SessionId) {
        let Some(clients) = self.streams.get_mut(&stream) else {
            return;
        };
        match clients.uses.get_mut(&session) {
            Some(count) if *count > 1 => *count -= 1,
            Some(_) | None => drop(clients.uses.remove(&session)),
        }
        if clients.uses.is_empty() {
            self.streams.remove(&stream);
        }
    }
}

pub(crate) struct StreamScope<'a, 'c> {
    pub cx: &'a mut Context<'c>,
    pub shared: &'a mut StreamShared,
    pub shell: &'a mut ShellState,
}

impl StreamScope<'_, '_> {
    /// For what the protocol cannot explain to the client.
    pub fn warn(&mut self, line: impl FnOnce() -> String) {
        self.shell.warn("stream clients", self.cx, line);
    }
}

/// A client's text, as far as a log shows it.
pub(crate) fn shown(text: &str) -> String {
    text.chars().take(NAME_SHOWN_MAX).collect()
}
