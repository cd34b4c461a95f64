//! STOMP, as a translation in front of an OpenWire connection.
//!
//! Each frame becomes one OpenWire command, or a few, and what the connection sends becomes frames.
//! So messages are stored as OpenWire messages, and logins, permissions, alarms, policies and
//! advisories are those of JMS clients.
//!
//! | frame | command |
//! |---|---|
//! | CONNECT, DISCONNECT | ConnectionInfo, RemoveInfo |
//! | SEND | Message |
//! | SUBSCRIBE, UNSUBSCRIBE | ConsumerInfo, RemoveInfo or RemoveSubscriptionInfo |
//! | ACK, NACK | MessageAck |
//! | BEGIN, COMMIT, ABORT | TransactionInfo |
//! | RECEIPT, ERROR | Response; ExceptionResponse or ConnectionError |
//!
//! Like a command, a frame that must wait for the broker is executed again from the start.
//! Where ActiveMQ and RabbitMQ differ, the listener's [`StompDialect`] decides.
//!
//! # Invariants
//!
//! - A frame with a `receipt` gets a RECEIPT when its effects are durable, or an ERROR.
//! - A message is acknowledged at most once: in a transaction it cannot be named again.
//!
//! # Caveats
//!
//! A RECEIPT can overtake that of an earlier frame, except for DISCONNECT. If the broker refuses to
//! store a SEND without a `receipt`, the client is not told.

mod acknowledge;
mod advisory_forms;
mod answers;
mod connect;
mod declare;
mod destination;
mod headers;
mod input;
mod map_forms;
mod message_frame;
mod send;
mod subscribe;
mod subscriptions;
mod temporaries;
mod transactions;

use gateway::frontend::StompDialect;
use openwire::{CanonicalReader, JavaString};
use stomp::{StompDecoder, StompLimits};
use transactions::StompTransactions;

use crate::connection::OpenwireConnection;
use crate::produce::sessions::DEFAULT_SESSION;
use answers::StompRequests;
use subscriptions::StompSubscriptions;
use temporaries::StompTemporaries;

/// The largest frame before the login.
const CONNECT_BYTES_MAX: usize = 6 << 10;

/// What a STOMP connection has in addition to an OpenWire connection.
pub(super) struct StompConnection {
    decoder: StompDecoder,
    dialect: StompDialect,
    /// The id of the OpenWire connection; empty before CONNECT.
    id: JavaString,
    requests: StompRequests,
    subscriptions: StompSubscriptions,
    transactions: StompTransactions,
    temporaries: StompTemporaries,
    /// The number of the last message that the client sent.
    last_message: i64,
    /// How many changes of the topology the waiting frame has requested.
    changes: u8,
    /// The socket is not read while a frame waits.
    is_read_paused: bool,
    /// Frames after DISCONNECT are discarded.
    is_disconnecting: bool,
    /// Shares the names that repeat in delivered messages.
    records: CanonicalReader,
}

impl StompConnection {
    pub fn new() -> StompConnection {
        StompConnection {
            decoder: StompDecoder::new(StompLimits {
                frame_bytes_max: CONNECT_BYTES_MAX,
                ..StompLimits::default()
            }),
            dialect: StompDialect::default(),
            id: JavaString::default(),
            requests: StompRequests::default(),
            subscriptions: StompSubscriptions::default(),
            transactions: StompTransactions::default(),
            temporaries: StompTemporaries::default(),
            last_message: 0,
            changes: 0,
            is_read_paused: false,
            is_disconnecting: false,
            records: CanonicalReader::default(),
        }
    }

    pub fn is_read_paused(&self) -> bool {
        self.is_read_paused
    }

    fn is_rabbitmq(&self) -> bool {
        self.dialect == StompDialect::Rabbitmq
    }

    fn consumer_id(&self, value: i64) -> openwire::ConsumerId {
        openwire::ConsumerId {
            connection_id: self.id.clone(),
            session_id: DEFAULT_SESSION,
            value,
        }
    }
}

impl OpenwireConnection {
    fn stomp(&mut self) -> &mut StompConnection {
        self.stomp.as_mut().expect("a STOMP connection")
    }
}
