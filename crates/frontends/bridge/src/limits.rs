//! The limits that a bridge can meet in more than one kind of end.

use broker::limits_met::Limit;

pub const UNREAD: Limit = Limit::fixed("bytes that the peer of a bridge has not read");
pub const QUEUES: Limit = Limit::fixed("queues of a topic in a bridge");
pub const BROKERS: Limit = Limit::fixed("brokers of a topic in a bridge");
