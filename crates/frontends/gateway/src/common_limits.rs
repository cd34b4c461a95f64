//! The [limits](broker::limits_met) that several front ends check. The others are named where they are checked.

use broker::limits_met::Limit;

pub const MESSAGE_BYTES: Limit = Limit::set_by("bytes of a message", "amqp.max_message_size");
pub const AMQP_CONNECTIONS: Limit = Limit::set_by("AMQP connections", "amqp.connection_max");
pub const USER_CHANNELS: Limit = Limit::set_by("channels of a user", "max-channels");
pub const TRANSACTIONS: Limit = Limit::fixed("open transactions of a connection");
pub const TRANSACTION_MESSAGES: Limit =
    Limit::set_by("messages of a transaction", "amqp.channel_tx_message_max");
pub const TRANSACTION_STEPS: Limit = Limit::fixed("operations in transactions");
pub const UNFINISHED_BYTES: Limit = Limit::fixed("bytes of unfinished messages of a connection");
pub const STOMP_FRAME_BYTES: Limit =
    Limit::set_by("bytes of a STOMP frame", "stomp.max_frame_size");
pub const STOMP_HEADERS: Limit = Limit::fixed("size or number of STOMP headers");
pub const OUTPUT: Limit = Limit::set_by("unsent bytes on all connections", "limits.memory_bytes");
