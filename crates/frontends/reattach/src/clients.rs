//! What a worker and the core tell each other about connections.
//!
//! A client logs in at the core, which then [moves](ClientOrder::Serve) it to the worker that has its socket. The core
//! keeps an entry for it, to count and list it, and to pause its deliveries. A new lead gets these entries from the
//! worker.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::bytes::{ByteReader, Undecodable};
use broker::counters::{
    AddressCounters, BodySizes, ClientCounters, DeliveryCounters, DeliveryMethods, ProducerCounters,
};
use broker::id::{NamespaceId, QueueId, SessionId};
use broker::node::{PublisherPace, PublisherPaces};
use broker::topology::QueueType;
use gateway::frontend::Alarms;
use gateway::publish_rates::{PublishAmount, RateGrant, RateRequest};
use gateway::refused_change::{ChangeKind, RefusedChange};
use gateway::report::{
    AmqpConnectionReport, ChannelReport, ChurnCounters, ConnectionReport, ConnectionState,
    ConsumerReport, ContainerReport, SingleActiveMember, TrafficReport, TransactionReport,
};
use gateway::served::{WorkerAnswer, WorkerQuestion};

use crate::wire::{Wire, wire_enums, wire_structs, wire_with};

/// What the core's entry says. The worker only keeps it for the next lead.
#[derive(Clone, PartialEq, Debug)]
pub struct ClientEntry {
    pub session: SessionId,
    /// The addresses and the TLS, in the form of the server.
    pub origin: Box<[u8]>,
    pub user: Arc<str>,
    /// The client's name for itself.
    pub name: Box<str>,
    pub namespace: NamespaceId,
    pub age_ms: u64,
}

#[derive(Clone, PartialEq, Debug)]
pub struct ClientMove {
    pub entry: ClientEntry,
    /// The worker's number for the socket.
    pub socket: u64,
    /// See [`FrontendHooks::export`](gateway::frontend::FrontendHooks::export).
    pub state: Box<[u8]>,
    /// What the core has read, and its front end has not consumed.
    pub unread: Box<[u8]>,
    /// The core has read so much of the input that it has given no credit for. The rest follows `unread`.
    pub uncredited_bytes: usize,
}

/// What front ends need, and the log does not have.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct LeadState {
    pub alarms: Alarms,
    pub is_recording: bool,
    pub full: Vec<NamespaceId>,
    pub blocked_sessions: Vec<SessionId>,
    pub blocked_users: Vec<Arc<str>>,
    pub traced: Vec<NamespaceId>,
    /// The consumers of each queue of a sharded exchange.
    pub shard_consumers: Vec<(QueueId, u32)>,
    /// The lead pauses deliveries by its own limit, so a worker must report its progress by that one.
    pub outbox_bytes: usize,
}

#[derive(Clone, PartialEq, Debug)]
pub enum ClientOrder {
    State(Box<LeadState>),
    Paces(PublisherPaces),
    Serve(Box<ClientMove>),
    /// With the reason for the client.
    Disconnect(SessionId, Box<str>),
    /// The core has removed its entry.
    Cut(SessionId),
    /// The core waits for its progress.
    Flush(SessionId),
    /// With a number for the answer.
    Ask(u64, WorkerQuestion),
    /// A login waits for what the socket has received so far. With a number for the answer, which is a frame of the
    /// worker's trunk.
    CheckInput(SessionId, u64),
    Rate(RateGrant),
}

#[derive(Clone, PartialEq, Debug)]
pub enum ClientReport {
    /// No worker of this process has been registered yet, so those that the log has for its member are gone.
    Restarted,
    /// A connection from an earlier lead, with its unsent bytes.
    Known(Box<ClientEntry>, usize),
    /// The worker takes connections, if the core has the same settings. Their sessions get higher numbers than this.
    Ready {
        settings: u64,
        last_number: u64,
    },
    /// The core has counted `replaced_bytes` as unsent, and must now count `unsent_bytes` instead.
    Progress {
        session: SessionId,
        replaced_bytes: usize,
        unsent_bytes: usize,
    },
    /// Whether the worker holds its input back.
    Held(SessionId, bool),
    PeerClosed(SessionId),
    EndReason(SessionId, Box<str>),
    Refusal(SessionId, String),
    RefusedChange(SessionId, RefusedChange),
    /// With its received and its sent bytes.
    Closed(SessionId, (u64, u64)),
    Answer(u64, Box<WorkerAnswer>),
    /// The last lead has traced its messages.
    Traced(NamespaceId),
    /// Only while a limit is set, which needs machine version 7.
    Rate(RateRequest),
}

wire_with! {
    BTreeMap<SessionId, PublisherPace>: |it, out| Vec::from_iter(it.clone()).put(out),
        |reader| Vec::<(SessionId, PublisherPace)>::read(reader).map(BTreeMap::from_iter);
    [u64; BodySizes::LIMITS.len() + 1]: |it, out| it.to_vec().put(out),
        |reader| Vec::<u64>::read(reader)?.try_into().map_err(|_| Undecodable("sizes"));
}

wire_structs! {
    ClientEntry { session, origin, user, name, namespace, age_ms }
    ClientMove { entry, socket, state, unread, uncredited_bytes }
    LeadState { alarms, is_recording, full, blocked_sessions, blocked_users, traced, shard_consumers, outbox_bytes }
    Alarms { memory, disk }
    PublisherPaces { is_shared, slowed }
    RefusedChange { kind, name, reason }
    PublishAmount { messages, bytes }
    RateGrant { session, amount }
    RateRequest { session, namespace, user, granted, used, wanted, message_bytes }

    WorkerAnswer { connections, left_out, transferred, consumers, counters, traffic, churn, addresses }
    AddressCounters { published, unroutable, held }
    AmqpConnectionReport { channel_max, frame_max, heartbeat_s, mechanism, client_properties }
    BodySizes { counts, bytes }
    ChannelReport { number, prefetch, confirms, consumers, unsettled, unconfirmed, transaction, counters }
    ChurnCounters { channels_opened, channels_closed, queues_declared, queues_deleted }
    ClientCounters { published, published_bytes, confirmed, returned, dropped, deliveries, methods }
    ConnectionReport { state, counters, channels, consumers, amqp, container }
    ConsumerReport {
        name, channel, queues, acknowledges, exclusive, prefetch, unsettled, arguments, selector, is_network,
        membership, counters
    }
    ContainerReport { id, sessions, incoming_links, outgoing_links }
    DeliveryCounters { delivered, redelivered, acknowledged }
    DeliveryMethods { settled, fetched, fetched_settled, fetched_nothing }
    ProducerCounters { awaiting_confirm, destinations, body_sizes }
    SingleActiveMember { group, is_active }
    TrafficReport { producers, deliveries }
    TransactionReport { messages, settlements }
}

wire_enums! {
    ClientOrder {
        1 => State(state),
        2 => Paces(paces),
        3 => Serve(moved),
        4 => Disconnect(session, reason),
        5 => Cut(session),
        6 => Flush(session),
        7 => Ask(number, question),
        50 => CheckInput(session, number),
        170 => Rate(grant),
    }
    ClientReport {
        1 => Restarted,
        2 => Known(entry, unsent_bytes),
        3 => Ready { settings, last_number },
        4 => Progress { session, replaced_bytes, unsent_bytes },
        5 => Held(session, is_held),
        6 => PeerClosed(session),
        7 => EndReason(session, reason),
        8 => Refusal(session, text),
        9 => RefusedChange(session, change),
        10 => Closed(session, bytes),
        11 => Answer(number, answer),
        12 => Traced(namespace),
        170 => Rate(request),
    }
    PublisherPace {
        1 => Free,
        2 => Shared,
        3 => Ahead { is_shared },
        4 => Held,
    }
    ChangeKind {
        1 => DeclareQueue,
        2 => DeleteQueue,
        3 => PurgeQueue,
        4 => DeclareExchange,
        5 => DeleteAddress,
        6 => Bind,
        7 => Unbind,
    }
    WorkerQuestion {
        1 => Connections { sessions, size_max },
        2 => Consumers { sessions, count_max },
        3 => Counters,
        4 => Addresses(ids),
        5 => FreeTable { table, user },
    }
    ConnectionState {
        1 => Opening,
        2 => Running,
        3 => Blocked,
        4 => Closing,
    }
    QueueType {
        1 => Classic,
        2 => Quorum,
        3 => Stream,
    }
}
