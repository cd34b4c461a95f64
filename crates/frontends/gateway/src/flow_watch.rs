//! Counts who publishes where, while an operator looks at the topology. Otherwise it costs one branch per round.

use broker::command_batch::{CommandBatch, PublishTally};
use broker::id::{Millis, SessionId};
use declarations::activemq::names::TOPICS;

use crate::frontend::Protocol;

/// The counting ends if nobody takes the tally for this long.
const UNTAKEN_MS_MAX: u64 = 30_000;

#[derive(Default)]
pub struct FlowWatch(Option<Box<PublishTally>>);

/// A topic of JMS is a key. Those of MQTT are too many to tell apart.
fn names_topic(session: SessionId, address: &str) -> bool {
    address == TOPICS && Protocol::of(session) != Some(Protocol::Mqtt)
}

impl FlowWatch {
    /// Returns the tally since the last call, unless that was long ago, and begins another one.
    pub fn take(&mut self, now: Millis) -> Option<Box<PublishTally>> {
        self.end_if_untaken(now);
        (self.0).replace(Box::new(PublishTally::new(now, names_topic)))
    }

    #[inline]
    pub(crate) fn count(&mut self, batch: &CommandBatch, now: Millis) {
        if let Some(tally) = &mut self.0 {
            tally.count(batch);
            self.end_if_untaken(now);
        }
    }

    fn end_if_untaken(&mut self, now: Millis) {
        (self.0).take_if(|tally| now.since(tally.began) > UNTAKEN_MS_MAX);
    }
}

#[cfg(test)]
mod tests {
    use broker::command_batch::{Destination, IfDeleted, PublishCommand};
    use broker::id::QueueId;
    use broker::record::{Envelope, Language};

    use super::*;

    /// Two publishers take turns. The second one sends to two queues.
    fn batch(pairs: usize) -> CommandBatch {
        let mut batch = CommandBatch::default();
        let queues = [1, 2].map(|id| Destination::Queue(QueueId(id)));
        for (number, address) in [(1, "shop"), (2, TOPICS)].repeat(pairs) {
            let envelope = Envelope::new(Language(1), address, "prices", Millis(0));
            let publish = PublishCommand {
                token: None,
                envelope: &envelope,
                destinations: &queues[..number],
                tag_hash: 0,
                producer: None,
                if_deleted: IfDeleted::Notify,
            };
            batch.publish(Protocol::Amqp.session(number as u64), publish, &[b"body"]);
        }
        batch
    }

    #[test]
    fn few_messages_are_counted_and_many_are_estimated() {
        for (rounds, error_max, is_estimate) in [(1, 0, false), (200, 10_000, true)] {
            let (mut watch, batch) = (FlowWatch::default(), batch(500));
            assert!(watch.take(Millis(1000)).is_none());
            (0..rounds).for_each(|_| watch.count(&batch, Millis(1001)));
            let tally = watch.take(Millis(2000)).unwrap();
            assert_eq!(tally.is_estimate(), is_estimate);
            let found = tally.sends.iter();
            let found = found.map(|(to, it)| (&*to.address, to.key.as_deref(), it.by_queue.len()));
            let expected = [("shop", None, 1), (TOPICS, Some("prices"), 2)];
            assert_eq!(Vec::from_iter(found), expected);
            for counted in tally.sends.values() {
                let error = counted.messages.abs_diff(rounds * 500);
                assert!(error <= error_max, "{counted:?}");
            }
        }
    }

    #[test]
    fn the_counting_ends_when_nobody_looks() {
        let mut watch = FlowWatch::default();
        watch.take(Millis(0));
        watch.count(&batch(1), Millis(UNTAKEN_MS_MAX + 1));
        assert!(watch.0.is_none());
    }
}
