//! State that the OpenWire and STOMP connections of all virtual hosts share.

use broker::counters::{ClientCounters, ProducerCounters};
use broker::id::Millis;
use gateway::frontend::{DiskUsage, ProcessMemory};
use gateway::routing::Routing;
use openwire::{MessageId, ProducerId, WireFormatOptions};

use crate::connection::cluster_clients::ClusterClients;
use crate::settings::OpenwireSettings;

/// A quarter of what ActiveMQ offers: a client with transactions fills every slot with the id of a finished one.
const CACHE_SLOTS: i32 = 256;

pub(crate) struct OpenwireCoordinator {
    pub settings: OpenwireSettings,
    /// The server's side of the negotiation.
    pub options: WireFormatOptions,
    pub cluster_clients: ClusterClients,
    /// The producer of all advisories, and the number of its messages.
    advisory_producer: ProducerId,
    advisories_sent: i64,
    pub sequence: DispatchSequence,
    pub routing: Routing,
    /// The record of the current message; kept to reuse its memory.
    pub record_buffer: Vec<u8>,
    pub disk: Option<DiskUsage>,
    pub memory: ProcessMemory,
    pub openwire_counters: ProtocolCounters,
    pub stomp_counters: ProtocolCounters,
}

/// The messages of all connections of one protocol, including closed ones.
#[derive(Default)]
pub(crate) struct ProtocolCounters {
    pub clients: ClientCounters,
    pub producers: ProducerCounters,
}

impl OpenwireCoordinator {
    pub fn new(settings: OpenwireSettings) -> OpenwireCoordinator {
        let frame_bytes_max = i64::try_from(settings.frame_bytes_max).unwrap_or(i64::MAX);
        let platform = format!("Troika {}", env!("CARGO_PKG_VERSION"));
        let options = WireFormatOptions {
            cache_size: CACHE_SLOTS,
            ..WireFormatOptions::broker(&settings.provider_version, &platform, frame_bytes_max)
        };
        OpenwireCoordinator {
            cluster_clients: ClusterClients::new(&settings.openwire),
            advisory_producer: ProducerId {
                connection_id: format!("{}:1", settings.broker_id).into(),
                value: 0,
                session_id: 0,
            },
            advisories_sent: 0,
            settings,
            options,
            sequence: DispatchSequence::default(),
            routing: Routing::default(),
            record_buffer: Vec::new(),
            disk: None,
            memory: ProcessMemory::default(),
            openwire_counters: ProtocolCounters::default(),
            stomp_counters: ProtocolCounters::default(),
        }
    }

    /// The id of the next advisory, with its dispatch number.
    pub fn next_advisory_id(&mut self, sequence: i64) -> MessageId {
        self.advisories_sent += 1;
        MessageId {
            text_view: None,
            producer_id: Some(self.advisory_producer.clone()),
            producer_sequence_id: self.advisories_sent,
            broker_sequence_id: sequence,
        }
    }
}

/// Numbers the messages that are dispatched to clients. The numbers always increase, also across
/// restarts, because they start from the current time.
#[derive(Default)]
pub(crate) struct DispatchSequence(i64);

impl DispatchSequence {
    /// Continues from the current time: milliseconds since 1970, with 20 bits for dispatches per
    /// millisecond.
    pub fn restart(&mut self, now: Millis) {
        self.0 = self.0.max((now.0 << 20).cast_signed());
    }

    pub fn last(&self) -> i64 {
        self.0
    }

    pub fn next(&mut self) -> i64 {
        self.0 += 1;
        self.0
    }
}
