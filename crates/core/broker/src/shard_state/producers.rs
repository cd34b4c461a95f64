//! The last sequence number of each producer that numbers its messages.
//!
//! The number of producers is bounded. A user who exceeds the share, or who has the most in a full
//! table, loses the least recently active one. The user is a part of the producer's name: see
//! [`ProducerSequence::name_of`].

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::forgotten::{ForgottenEntry, REPEAT_MS};
use crate::bytes::{ByteReader, ByteWriter, Undecodable};
use crate::command_batch::ProducerSequence;
use crate::id::Millis;
use crate::state_slice::{SliceFlow, SliceKey, SliceWriter};

/// The producers of one user. All users together have twice as many.
const PRODUCERS_MAX: usize = 8192;

/// The least recently active producer is the first.
type ProducersByAge = BTreeSet<(Millis, Arc<str>)>;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ProducerSequences {
    /// Each value repeats its key, for `by_user`.
    last: BTreeMap<Arc<str>, (u64, Millis, Arc<str>)>,
    by_user: BTreeMap<Box<str>, ProducersByAge>,
}

impl ProducerSequences {
    pub fn last(&self, name: &str) -> Option<u64> {
        // Older versions stored the id alone.
        let older = || self.last.get(ProducerSequence::user_and_id(name).1);
        let last = self.last.get(name).or_else(older);
        last.map(|(sequence, ..)| *sequence)
    }

    pub fn stored(&mut self, name: &str, sequence: u64, time: Millis) -> Option<ForgottenEntry> {
        let (user, _) = ProducerSequence::user_and_id(name);
        if let Some((last, then, name)) = self.last.get_mut(name) {
            *last = sequence;
            if *then != time {
                let own = self.by_user.get_mut(user).expect("it has this producer");
                own.remove(&(std::mem::replace(then, time), Arc::clone(name)));
                own.insert((time, Arc::clone(name)));
            }
            return None;
        }
        let name = Arc::<str>::from(name);
        let own = self.by_user.entry(user.into()).or_default();
        own.insert((time, Arc::clone(&name)));
        let exceeds_share = own.len() > PRODUCERS_MAX;
        self.last.insert(Arc::clone(&name), (sequence, time, name));
        if exceeds_share || self.last.len() > 2 * PRODUCERS_MAX {
            return self.evict(time);
        }
        None
    }

    /// Removes the least recently active producer of the user who has the most.
    fn evict(&mut self, now: Millis) -> Option<ForgottenEntry> {
        let rank = |own: &ProducersByAge| (own.len(), Reverse(own.first().map(|(at, _)| *at)));
        let most = self.by_user.values_mut().max_by_key(|own| rank(own));
        let (active, oldest) = most.and_then(BTreeSet::pop_first)?;
        self.last.remove(&oldest);
        self.by_user.retain(|_, own| !own.is_empty());
        let (user, _) = ProducerSequence::user_and_id(&oldest);
        (now.since(active) < REPEAT_MS).then(|| ForgottenEntry::Producer(user.into()))
    }

    pub fn encode(&self, out: &mut Vec<u8>) {
        out.put_number(self.last.len() as u64);
        for (name, (sequence, time, _)) in &self.last {
            out.put_str(name);
            out.put_number(*sequence);
            out.put_number(time.0);
        }
    }

    pub(super) fn slice(&self, from: SliceKey, out: &mut SliceWriter) -> SliceFlow {
        out.counted(from, self.last.values(), |(sequence, time, name), out| {
            out.put_str(name);
            out.put_number(*sequence);
            out.put_number(time.0);
        })
    }

    pub fn decode(reader: &mut ByteReader<'_>) -> Result<ProducerSequences, Undecodable> {
        let mut producers = ProducerSequences::default();
        for _ in 0..reader.count()? {
            let name = reader.str()?;
            let sequence = reader.number()?;
            producers.stored(name, sequence, Millis(reader.number()?));
        }
        Ok(producers)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_least_recently_active_producer_is_evicted() {
        let mut producers = ProducerSequences::default();
        for number in 0..=PRODUCERS_MAX as u64 {
            producers.stored(&format!("p{number}"), number, Millis(number));
            producers.stored("p0", number, Millis(number));
        }
        assert_eq!(producers.last("p1"), None);
        assert_eq!(producers.last("p0"), Some(PRODUCERS_MAX as u64));
        assert_eq!(producers.last.len(), PRODUCERS_MAX);
        let mut bytes = Vec::new();
        producers.encode(&mut bytes);
        assert_eq!(
            ProducerSequences::decode(&mut ByteReader::new(&bytes)),
            Ok(producers)
        );
    }

    #[test]
    fn only_the_loss_of_an_active_producer_is_reported() {
        let mut producers = ProducerSequences::default();
        let mut add =
            |id: usize, at| producers.stored(&ProducerSequence::name_of("ann", &id), 0, at);
        assert!((0..PRODUCERS_MAX).all(|id| add(id, Millis(0)).is_none()));
        let forgotten = Some(ForgottenEntry::Producer("ann".into()));
        assert_eq!(add(PRODUCERS_MAX, Millis(REPEAT_MS - 1)), forgotten);
        assert_eq!(add(PRODUCERS_MAX + 1, Millis(REPEAT_MS)), None);
    }

    #[test]
    fn a_user_evicts_no_producer_of_a_user_who_has_fewer() {
        let mut producers = ProducerSequences::default();
        let name = |user: &str, id: usize| ProducerSequence::name_of(user, &id);
        producers.stored(&name("ann", 0), 7, Millis(0));
        for user in ["bob", "cid", "dan"] {
            for id in 0..PRODUCERS_MAX + 10 {
                producers.stored(&name(user, id), 99, Millis(1 + id as u64));
            }
            assert_eq!(producers.last(&name(user, 9)), None);
            let has_share = producers.last(&name(user, 10)).is_some();
            assert!(has_share || user != "bob");
        }
        assert_eq!(producers.last(&name("ann", 0)), Some(7));
        assert_eq!(producers.last.len(), 2 * PRODUCERS_MAX);
        let mut bytes = Vec::new();
        producers.encode(&mut bytes);
        let decoded = ProducerSequences::decode(&mut ByteReader::new(&bytes));
        assert!(decoded == Ok(producers));
    }

    #[test]
    fn a_producer_that_was_stored_without_its_user_is_recognized() {
        let mut producers = ProducerSequences::default();
        let name = ProducerSequence::name_of("ann", &"ID:1");
        producers.stored("ID:1", 7, Millis(0));
        assert_eq!(producers.last(&name), Some(7));
        producers.stored(&name, 8, Millis(1));
        assert_eq!(producers.last(&name), Some(8));
    }
}
