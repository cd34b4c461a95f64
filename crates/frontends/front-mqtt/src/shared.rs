//! What all MQTT connections of a node share, and what they may use during a call.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use broker::counters::ClientCounters;
use broker::id::{AddressId, Millis, NamespaceId, QueueId, SessionId};
use broker::map::IdMap;
use formats::mqtt::topics::TopicMapping;
use gateway::frontend::{Alarms, Context, Protocol};
use gateway::mqtt_report::MqttCounters;
use gateway::timers::SessionTimers;
use jms::SharedJms;

use crate::bindings::WatchedBindings;
use crate::declined::DeclinedMessage;
use crate::directory::ClientDirectory;
use crate::fault::MqttFault;
use crate::groups::SharedGroups;
use crate::login::MqttLogins;
use crate::outgoing::ReservedId;
use crate::router::MqttRouter;
use crate::settings::MqttSettings;
use crate::wills::WaitingWills;

/// Gives the commands that belong to no connection.
pub(crate) const UPKEEP_SESSION: SessionId = Protocol::Mqtt.session(0);

/// The log gets one line of each kind in this time.
const LOG_PAUSE_MS: u64 = 10_000;

pub(crate) struct MqttShared {
    pub settings: MqttSettings,
    pub exchange: Arc<str>,
    pub mapping: TopicMapping,
    pub jms: SharedJms,
    pub logins: MqttLogins,
    pub router: MqttRouter,
    pub directory: ClientDirectory,
    pub bindings: WatchedBindings,
    pub groups: SharedGroups,
    /// The connections that consume each shared queue.
    pub share_consumers: BTreeSet<(QueueId, SessionId)>,
    pub wills: WaitingWills,
    pub timers: SessionTimers,
    /// The unacknowledged deliveries with QoS 1 of durable sessions without a connection.
    pub parked: IdMap<QueueId, Box<[ReservedId]>>,
    /// The exchanges that clients have used.
    pub exchanges: BTreeMap<AddressId, NamespaceId>,
    pub orders: VecDeque<(SessionId, MqttOrder)>,
    /// Connections with something to do when the batch ends.
    pub unfinished: Vec<SessionId>,
    /// Connections whose user has other rights.
    pub unreviewed: BTreeSet<SessionId>,
    /// Connections whose PUBLISH waits for the end of the alarms.
    pub blocked: BTreeSet<SessionId>,
    /// The namespaces whose messages are copied to the firehose.
    pub traced: BTreeSet<NamespaceId>,
    pub alarms: Alarms,
    pub is_stopping: bool,
    /// Messages of all clients, including closed ones.
    pub traffic: ClientCounters,
    pub counters: MqttCounters,
    pub log_lines: Vec<String>,
    /// For each [`MqttWarning`]: when the next line is allowed, and how many were left out.
    log_pauses: [(Millis, u64); 2],
    /// The key of the current message and the identifiers of the current delivery; kept to reuse their memory.
    pub key: String,
    pub subscription_ids: Vec<u32>,
}

/// Work that involves another connection. It runs when the current call has ended.
pub(crate) enum MqttOrder {
    /// Nothing holds the session of its client id any more.
    Open,
    Close(MqttFault),
    /// What happens to the message depends on the rights of the other members.
    Decline(DeclinedMessage),
}

#[derive(Clone, Copy)]
pub(crate) enum MqttWarning {
    Takeover,
    Dropped,
}

impl MqttShared {
    pub fn new(settings: MqttSettings, jms: SharedJms) -> MqttShared {
        let mapping = match settings.dots_separate {
            true => TopicMapping::DotsSeparate,
            false => TopicMapping::Swap,
        };
        MqttShared {
            exchange: settings.exchange.as_str().into(),
            mapping,
            jms,
            logins: MqttLogins::new(&settings),
            settings,
            router: MqttRouter::default(),
            directory: ClientDirectory::default(),
            bindings: WatchedBindings::default(),
            groups: SharedGroups::new(mapping),
            share_consumers: BTreeSet::new(),
            wills: WaitingWills::default(),
            timers: SessionTimers::default(),
            parked: IdMap::default(),
            exchanges: BTreeMap::new(),
            orders: VecDeque::new(),
            unfinished: Vec::new(),
            unreviewed: BTreeSet::new(),
            blocked: BTreeSet::new(),
            traced: BTreeSet::new(),
            alarms: Alarms::NONE,
            is_stopping: false,
            traffic: ClientCounters::default(),
            counters: MqttCounters::default(),
            log_lines: Vec::new(),
            log_pauses: Default::default(),
            key: String::new(),
            subscription_ids: Vec::new(),
        }
    }
}

pub(crate) struct MqttScope<'a, 'c> {
    pub cx: &'a mut Context<'c>,
    pub shared: &'a mut MqttShared,
}

impl MqttScope<'_, '_> {
    /// The time of all timers.
    #[inline]
    pub fn clock(&self) -> Millis {
        self.shared.timers.clock(self.cx.now)
    }

    pub fn warn(&mut self, kind: MqttWarning, line: impl FnOnce() -> String) {
        let (next, left_out) = &mut self.shared.log_pauses[kind as usize];
        if self.cx.now < *next {
            *left_out += 1;
            return;
        }
        *next = self.cx.now.plus(LOG_PAUSE_MS);
        self.shared.log_lines.push(match std::mem::take(left_out) {
            0 => line(),
            count => format!("{} ({count} such lines were left out)", line()),
        });
    }
}
