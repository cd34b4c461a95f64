//! Bookmarks of a queue: names with numbers, which a front end keeps with a durable queue. They change in the log entry
//! of a publish or a settlement, so after a crash they describe exactly the stored messages.
//!
//! They end with their queue. Only the offsets and sequences of a stream are ever evicted.

use std::sync::Arc;

use crate::bytes::{ByteReader, ByteWriter, Undecodable};
use crate::id::QueueId;

/// The names of one queue. In a stream, a user's share of the offsets, and of the sequences.
pub const NAMES_MAX: usize = 65_536;
pub const NAME_BYTES_MAX: usize = 8192;
/// The memory for the bookmarks of one queue, and of all. Offsets and sequences do not count.
pub const QUEUE_BYTES_MAX: usize = 32 << 20;
pub const TOTAL_BYTES_MAX: usize = 256 << 20;
/// The values of one change, and the positions that are accepted with it.
pub const CHANGED_MAX: usize = 4096;
/// An answer with fewer is the last one of a list.
pub const LISTED_MAX: usize = 4096;
/// The value of a name that begins with this is a position. Its message does not expire while the bookmark exists.
pub const PIN_PREFIX: &str = "@";
/// The broker's own, in a quorum queue: it gets no message with a delivery time from this log entry or an earlier one.
pub const PURGED_UNTIL: &str = "purged";
/// The broker's own, in a quorum queue: the number of messages that wait for their delivery time, if there are any.
pub const DELAYED_MESSAGES: &str = "delayed";
/// The total size of the bodies that [`DELAYED_MESSAGES`] counts.
pub const DELAYED_BYTES: &str = "delayed-bytes";

/// It takes effect as a whole, or is refused. Only new names can exceed a limit.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct QueueBookmarkChange {
    pub queue: QueueId,
    /// `None` removes a name. They are applied in order.
    pub values: Vec<(Arc<str>, Option<u64>)>,
}

/// When a change is answered.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BookmarkReply {
    WhenDurable,
    /// The change forces no sync.
    OnlyRefusal,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum BookmarkQuery {
    One(Arc<str>),
    /// The next [`LISTED_MAX`] names, sorted.
    After(Option<Arc<str>>),
}

/// What a name counts towards the limits of memory.
pub(crate) fn counted_bytes(name: &str) -> usize {
    name.len() + 64
}

impl QueueBookmarkChange {
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        out.put_number(self.queue.0);
        out.put_number(self.values.len() as u64);
        for (name, value) in &self.values {
            out.put_str(name);
            out.put_option(*value, |out, value| out.put_number(value));
        }
    }

    pub(crate) fn decode(reader: &mut ByteReader<'_>) -> Result<QueueBookmarkChange, Undecodable> {
        let queue = QueueId::decode(reader)?;
        let mut values = Vec::new();
        for _ in 0..reader.count()? {
            values.push((reader.str()?.into(), reader.option(ByteReader::number)?));
        }
        Ok(QueueBookmarkChange { queue, values })
    }
}
