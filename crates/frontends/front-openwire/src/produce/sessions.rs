//! The client's sessions and producers. Each producer belongs to an open session.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use broker::command_batch::ProducerSequence;
use declarations::activemq::destination::RecentDestination;
use declarations::activemq::error::OpenwireError;
use gateway::client_memory::ENTRY_BYTES;
use openwire::{ProducerId, ProducerInfo, SessionId};

use crate::connection::memory::producer_bytes;
use crate::limits::PRODUCERS_MAX;

/// The session that exists without being opened; the Java client's own advisory consumer uses it.
pub(crate) const DEFAULT_SESSION: i64 = -1;

/// Session and producer number, both assigned by the client.
type ProducerKey = (i64, i64);

fn key(id: &ProducerId) -> ProducerKey {
    (id.session_id, id.value)
}

/// A registered producer.
pub(crate) struct OpenwireProducer {
    pub info: ProducerInfo,
    /// The user and the producer id, the key for duplicate detection.
    pub name: Arc<str>,
}

#[derive(Default)]
pub(crate) struct OpenwireSessions {
    sessions: BTreeSet<i64>,
    producers: HashMap<ProducerKey, OpenwireProducer>,
    pub recent: RecentDestination,
}

impl OpenwireSessions {
    /// The client has logged in.
    pub fn open_default(&mut self) {
        self.sessions.insert(DEFAULT_SESSION);
    }

    pub fn open(&mut self, id: &SessionId) {
        self.sessions.insert(id.value);
    }

    pub fn is_open(&self, id: &SessionId) -> bool {
        self.sessions.contains(&id.value)
    }

    /// `what` is added to the session.
    ///
    /// # Errors
    /// The session is not open.
    pub fn check_open(&self, id: &SessionId, what: &str) -> Result<(), OpenwireError> {
        if self.is_open(id) {
            return Ok(());
        }
        Err(OpenwireError::illegal_state(format!(
            "Cannot add a {what} to a session that had not been registered: {id}"
        )))
    }

    /// Closes a session and returns its producers; `None` if it is not open.
    pub fn close(&mut self, id: &SessionId) -> Option<Vec<OpenwireProducer>> {
        if !self.sessions.remove(&id.value) {
            return None;
        }
        let keys = self.producers.keys().copied();
        let keys: Vec<_> = keys.filter(|(session, _)| *session == id.value).collect();
        let closed = keys.iter().filter_map(|key| self.producers.remove(key));
        Some(closed.collect())
    }

    /// Closes all sessions and returns all producers.
    pub fn close_all(&mut self) -> impl Iterator<Item = OpenwireProducer> + use<> {
        let closed = std::mem::take(self);
        closed.producers.into_values()
    }

    /// # Errors
    /// The client has [`PRODUCERS_MAX`] producers.
    pub fn check_producer_room(&self) -> Result<(), OpenwireError> {
        OpenwireError::check_room("openwire-producers", self.producers.len(), PRODUCERS_MAX)
    }

    /// Adds a producer to an open session.
    pub fn add_producer(&mut self, id: &ProducerId, info: ProducerInfo, user: &str) {
        debug_assert!(self.sessions.contains(&id.session_id));
        let name = ProducerSequence::name_of(user, id).into();
        let producer = OpenwireProducer { info, name };
        self.producers.insert(key(id), producer);
    }

    pub fn remove_producer(&mut self, id: &ProducerId) -> Option<OpenwireProducer> {
        self.producers.remove(&key(id))
    }

    pub fn producer(&self, id: &ProducerId) -> Option<&OpenwireProducer> {
        self.producers.get(&key(id))
    }

    pub fn producers(&self) -> impl Iterator<Item = &OpenwireProducer> {
        self.producers.values()
    }

    /// An estimate for the account of memory.
    pub fn state_bytes(&self) -> usize {
        let producers = self.producers.values().map(|it| producer_bytes(&it.info));
        self.sessions.len() * ENTRY_BYTES + producers.sum::<usize>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_takes_its_producers_with_it() {
        let mut sessions = OpenwireSessions::default();
        sessions.open_default();
        let producer = |session_id, value| ProducerId {
            connection_id: "ID:1".into(),
            value,
            session_id,
        };
        let session = producer(1, 1).session();
        assert!(sessions.check_open(&session, "producer").is_err());
        sessions.open(&session);
        sessions.check_open(&session, "producer").unwrap();
        for id in [producer(1, 1), producer(1, 2), producer(DEFAULT_SESSION, 1)] {
            sessions.add_producer(&id, ProducerInfo::default(), "ann");
        }
        assert_eq!(sessions.close(&session).map(|closed| closed.len()), Some(2));
        assert!(sessions.close(&session).is_none());
        assert!(sessions.producer(&producer(1, 1)).is_none());
        assert!(sessions.producer(&producer(DEFAULT_SESSION, 1)).is_some());
        assert_eq!(sessions.close_all().count(), 1);
        assert_eq!(sessions.producers().count(), 0);
    }
}
