//! What all MQTT connections of a node share, and what they may use during a call.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use broker::counters::ClientCounters;
use broker::id::{AddressId, NamespaceId, QueueId, SessionId};
use broker::map::IdMap;
use formats::mqtt::topics::TopicMapping;
use gateway::frontend::{Context, Protocol};
use gateway::mqtt_report::MqttCounters;
use gateway::shell::ShellState;
use jms::SharedJms;

use crate::absent_sessions::OutdatedSessions;
use crate::bindings::WatchedBindings;
use crate::census::Census;
use crate::declined::DeclinedMessage;
use crate::directory::ClientDirectory;
use crate::fault::MqttFault;
use crate::groups::SharedGroups;
use crate::login::MqttLogins;
use crate::outgoing::ReservedId;
use crate::payloads::SharedPayloads;
use crate::retained::UnfinishedCopies;
use crate::router::MqttRouter;
use crate::settings::MqttSettings;
use crate::wills::WaitingWills;

/// Gives the commands that belong to no connection.
pub(crate) const UPKEEP_SESSION: SessionId = Protocol::Mqtt.session(0);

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
    pub copies: UnfinishedCopies,
    pub payloads: SharedPayloads,
    /// The unacknowledged deliveries with QoS 1 of durable sessions without a connection.
    pub parked: IdMap<QueueId, Box<[ReservedId]>>,
    /// The exchanges that clients have used.
    pub exchanges: BTreeMap<AddressId, NamespaceId>,
    pub orders: VecDeque<(SessionId, MqttOrder)>,
    /// Messages of all clients, including closed ones.
    pub traffic: ClientCounters,
    pub counters: MqttCounters,
    pub census: Census,
    pub outdated: OutdatedSessions,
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

impl MqttShared {
    pub fn new(settings: MqttSettings, jms: SharedJms) -> MqttShared {
        let mapping = settings.mapping();
        MqttShared {
            exchange: settings.mqtt.exchange.as_str().into(),
            mapping,
            jms,
            logins: MqttLogins::new(&settings),
            router: MqttRouter::new(&settings),
            settings,
            directory: ClientDirectory::default(),
            bindings: WatchedBindings::default(),
            groups: SharedGroups::new(mapping),
            share_consumers: BTreeSet::new(),
            wills: WaitingWills::default(),
            copies: UnfinishedCopies::default(),
            payloads: SharedPayloads::default(),
            parked: IdMap::default(),
            exchanges: BTreeMap::new(),
            orders: VecDeque::new(),
            traffic: ClientCounters::default(),
            counters: MqttCounters::default(),
            census: Census::default(),
            outdated: OutdatedSessions::default(),
            key: String::new(),
            subscription_ids: Vec::new(),
        }
    }
}

pub(crate) struct MqttScope<'a, 'c> {
    pub cx: &'a mut Context<'c>,
    pub shared: &'a mut MqttShared,
    pub shell: &'a mut ShellState,
}
