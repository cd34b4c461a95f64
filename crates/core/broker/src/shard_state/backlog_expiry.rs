//! The time to live that a queue gives to the messages of an intake. It begins when the intake ends, so their index
//! entries do not have it: [`QueueState::entry`] adds it.

use super::{QueueState, ShardState};
use crate::bytes::{ByteReader, ByteWriter, Undecodable};
use crate::id::{Millis, Position, QueueId};
use crate::index_entry::IndexEntry;

pub(super) struct BacklogExpiry {
    began: Millis,
    expires: Millis,
    /// The end of the backlog in each band.
    ends: Vec<Position>,
}

impl BacklogExpiry {
    fn covers(&self, position: Position) -> bool {
        (self.ends.iter()).any(|end| end.band() == position.band() && position < *end)
    }

    #[cold]
    pub fn applied_to(&self, position: Position, entry: IndexEntry) -> IndexEntry {
        match self.covers(position) {
            true => entry.expiring_by(self.expires, self.began),
            false => entry,
        }
    }

    pub fn has_expired(&self, position: Position, now: Millis) -> bool {
        self.expires <= now && self.covers(position)
    }

    pub fn encode(&self, out: &mut Vec<u8>) {
        out.put_number(self.began.0);
        out.put_number(self.expires.0);
        out.put_number(self.ends.len() as u64);
        self.ends.iter().for_each(|end| out.put_number(end.0));
    }

    fn decode(reader: &mut ByteReader<'_>) -> Result<BacklogExpiry, Undecodable> {
        let (began, expires) = (Millis(reader.number()?), Millis(reader.number()?));
        let ends = (0..reader.count()?).map(|_| reader.number().map(Position));
        Ok(BacklogExpiry {
            began,
            expires,
            ends: ends.collect::<Result<_, _>>()?,
        })
    }
}

impl QueueState {
    /// Returns whether the queue has messages and a time to live for them.
    pub(super) fn begin_backlog_expiry(&mut self, now: Millis) -> bool {
        let ttl_ms = self.message_ttl_ms().filter(|_| self.message_count() > 0);
        self.backlog_expiry = ttl_ms.map(|ttl_ms| {
            Box::new(BacklogExpiry {
                began: now,
                expires: now.plus(ttl_ms),
                ends: self.next_positions().collect(),
            })
        });
        self.backlog_expiry.is_some()
    }
}

impl ShardState {
    pub(super) fn backlog_expiries(&self) -> Vec<(QueueId, &BacklogExpiry)> {
        let queues = self.queues_with_extras();
        let expiries =
            queues.filter_map(|(id, queue)| Some((id, queue.backlog_expiry.as_deref()?)));
        expiries
            .filter(|(id, _)| self.expiring.contains(id))
            .collect()
    }

    pub(super) fn decode_backlog_expiries(
        &mut self,
        reader: &mut ByteReader<'_>,
    ) -> Result<(), Undecodable> {
        for _ in 0..reader.count()? {
            let queue = self.queues.get_mut(&QueueId::decode(reader)?);
            let queue = queue.ok_or(Undecodable("expiry of a backlog"))?;
            queue.backlog_expiry = Some(Box::new(BacklogExpiry::decode(reader)?));
        }
        Ok(())
    }
}
