//! What all connections of the stream protocol share, and what they may use during a call.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use broker::counters::{ClientCounters, ProducerCounters};
use broker::id::{Millis, QueueId, SessionId};
use broker::map::IdMap;
use broker::topology::RouteCache;
use formats::partition::PartitionChooser;
use gateway::frontend::{Alarms, Context};
use gateway::stream_report::StreamCounters;
use gateway::timers::SessionTimers;

use crate::allowances::{TurnAllowance, UnconfirmedRoom};
use crate::chunks::BuiltChunk;
use crate::group::{ActiveGroup, GroupStep};
use crate::limits::{LOOKUPS_PER_TURN, NAME_SHOWN_MAX, UNPACKED_BYTES_PER_TURN};
use crate::settings::StreamSettings;

/// The log gets one warning in this time.
const LOG_PAUSE_MS: u64 = 10_000;

/// A connection, and the id of one of its subscriptions.
pub(crate) type SubscriptionAddress = (SessionId, u8);

pub(crate) struct StreamShared {
    pub settings: StreamSettings,
    /// The streams that have publishers or subscriptions.
    pub streams: IdMap<QueueId, StreamClients>,
    /// The connections that have logged in.
    pub users: BTreeMap<Arc<str>, BTreeSet<SessionId>>,
    /// They are taken when the current call has ended.
    pub group_steps: VecDeque<(SubscriptionAddress, GroupStep)>,
    /// The members that have joined any group.
    pub arrivals: u64,
    pub timers: SessionTimers,
    pub room: UnconfirmedRoom,
    /// Only the first in its line has an unpacker between two turns.
    pub unpacking: TurnAllowance,
    pub lookups: TurnAllowance,
    pub last_chunk: BuiltChunk,
    /// Connections that get confirms or continue a frame when the batch ends.
    pub unfinished: VecDeque<SessionId>,
    /// Connections whose user has other rights.
    pub unreviewed: BTreeSet<SessionId>,
    /// Connections whose Publish waits for the end of the alarms.
    pub blocked: BTreeSet<SessionId>,
    pub alarms: Alarms,
    /// Messages of all clients, including closed ones.
    pub traffic: ClientCounters,
    pub producers: ProducerCounters,
    pub counters: StreamCounters,
    /// For events.
    pub routing: (RouteCache, PartitionChooser),
    /// The ids of one confirm; kept to reuse its memory.
    pub confirmed_ids: Vec<u64>,
    pub log_lines: Vec<String>,
    /// When the next warning is allowed, and how many were left out.
    log_pause: (Millis, u64),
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
            users: BTreeMap::new(),
            group_steps: VecDeque::new(),
            arrivals: 0,
            timers: SessionTimers::default(),
            room: UnconfirmedRoom::new(),
            unpacking: TurnAllowance::new(UNPACKED_BYTES_PER_TURN),
            lookups: TurnAllowance::new(LOOKUPS_PER_TURN),
            last_chunk: BuiltChunk::default(),
            unfinished: VecDeque::new(),
            unreviewed: BTreeSet::new(),
            blocked: BTreeSet::new(),
            alarms: Alarms::NONE,
            traffic: ClientCounters::default(),
            producers: ProducerCounters::default(),
            counters: StreamCounters::default(),
            routing: Default::default(),
            confirmed_ids: Vec::new(),
            log_lines: Vec::new(),
            log_pause: Default::default(),
        }
    }

    pub fn sessions_of(&self, user: &str) -> Vec<SessionId> {
        self.users
            .get(user)
            .into_iter()
            .flatten()
            .copied()
            .collect()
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
}

impl StreamScope<'_, '_> {
    /// The time of all timers.
    pub fn clock(&self) -> Millis {
        self.shared.timers.clock(self.cx.now)
    }

    /// For what the protocol cannot explain to the client.
    pub fn warn(&mut self, line: impl FnOnce() -> String) {
        let (next, left_out) = &mut self.shared.log_pause;
        if self.cx.now < *next {
            *left_out += 1;
            return;
        }
        *next = self.cx.now.plus(LOG_PAUSE_MS);
        self.shared.log_lines.push(match std::mem::take(left_out) {
            0 => line(),
            count => format!(
                "{} ({count} warnings about stream clients were left out)",
                line()
            ),
        });
    }
}

/// A client's text, as far as a log shows it.
pub(crate) fn shown(text: &str) -> String {
    text.chars().take(NAME_SHOWN_MAX).collect()
}
