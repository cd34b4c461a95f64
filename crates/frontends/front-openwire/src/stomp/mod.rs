//! ActiveMQ's dialect of STOMP, as a translation in front of an OpenWire connection. RabbitMQ's is in `front-amqp`.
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
//!
//! # Invariants
//!
//! - A frame with a `receipt` gets a RECEIPT when its effects are durable, or an ERROR.
//! - The RECEIPT of a SUBSCRIBE precedes its messages.
//! - A message is acknowledged at most once. Its transaction can name it again, without effect.
//! - A subscription that can get no more messages is ended with an ERROR.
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
mod large_text;
mod message_frame;
mod output;
mod send;
mod subscribe;
mod subscriptions;
mod temporaries;
mod transactions;

pub(crate) use message_frame::{StompBody, write_content};

use openwire::{CanonicalReader, JavaString};
use stomp::{StompDecoder, StompLimits, StompVersion};
use transactions::StompTransactions;

use crate::produce::sessions::DEFAULT_SESSION;
use answers::StompRequests;
use large_text::LargeText;
use subscriptions::StompSubscriptions;
use temporaries::StompTemporaries;

/// The largest frame before the login.
const CONNECT_BYTES_MAX: usize = 6 << 10;

/// Translates the frames of a client, and executes their commands on its connection.
pub(super) struct StompConnection {
    decoder: StompDecoder,
    /// The id of the OpenWire connection; empty before CONNECT.
    id: JavaString,
    transactions: StompTransactions,
    /// The number of the last message that the client sent.
    last_message: i64,
    /// The last change of the topology that the waiting frame has requested.
    requested: Option<StompChange>,
    /// Of the first frame, until that is executed.
    large_text: Option<Box<LargeText>>,
    /// The socket is not read while a frame waits.
    is_read_paused: bool,
    /// Frames after DISCONNECT are discarded.
    is_disconnecting: bool,
}

/// A frame is executed again after each change, and must not request it twice.
#[derive(Clone, Copy, PartialEq, Eq)]
enum StompChange {
    Declaration,
    /// Follows the declaration of its queue.
    Binding,
    Deletion,
}

/// What turns the output of a connection into frames. Output is also written while no frame is executed.
#[derive(Default)]
pub(super) struct StompOutput {
    version: StompVersion,
    requests: StompRequests,
    subscriptions: StompSubscriptions,
    temporaries: StompTemporaries,
    /// Transactions whose COMMIT is answered, and whether it has succeeded.
    ended_commits: Vec<(i64, bool)>,
    /// Shares the names that repeat in delivered messages.
    pub records: CanonicalReader,
}

impl StompOutput {
    pub fn has_ended_commits(&self) -> bool {
        !self.ended_commits.is_empty()
    }

    /// Whether a subscription with `ack:auto` has got messages that are not settled yet.
    pub fn settles_itself(&self, number: i64) -> bool {
        self.subscriptions.automatic.contains(&number)
    }

    /// The server has closed the consumer with this number.
    pub fn forget_subscription(&mut self, number: i64) {
        self.subscriptions.remove(number);
    }

    /// An estimate for the account of memory.
    pub fn state_bytes(&self) -> usize {
        size_of_val(self) + self.subscriptions.state_bytes() + self.temporaries.state_bytes()
    }

    /// The memory of the receipts that wait for the broker.
    pub fn receipt_bytes(&self) -> usize {
        self.requests.bytes()
    }
}

impl StompConnection {
    pub fn new(token_bytes_max: usize) -> StompConnection {
        StompConnection {
            decoder: StompDecoder::new(StompLimits::before_login(
                CONNECT_BYTES_MAX + token_bytes_max,
            )),

            id: JavaString::default(),

            transactions: StompTransactions::default(),

            last_message: 0,
            requested: None,
            large_text: None,
            is_read_paused: false,
            is_disconnecting: false,
        }
    }

    pub fn is_read_paused(&self) -> bool {
        self.is_read_paused
    }

    fn consumer_id(&self, value: i64) -> openwire::ConsumerId {
        openwire::ConsumerId {
            connection_id: self.id.clone(),
            session_id: DEFAULT_SESSION,
            value,
        }
    }

    /// An estimate for the account of memory.
    pub fn state_bytes(&self) -> usize {
        size_of_val(self) + self.transactions.state_bytes()
    }
}
