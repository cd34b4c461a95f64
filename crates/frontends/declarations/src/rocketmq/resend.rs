//! Dead letters that an operator gives back to their group.

use broker::command_batch::{CommandBatch, Destination, IfDeleted, PublishCommand};
use broker::id::{Millis, SessionId, Token};
use broker::record::Envelope;
use broker::topology::Address;
use formats::language::StoredLanguage;
use formats::partition::tag_hash;
use formats::rocketmq::body::body_range;
use remoting::message::RemotingRecord as Stored;
use remoting::message::properties::RemotingProperties;

/// A message for the retry topic of a group.
pub struct ResentMessage {
    native: Vec<u8>,
    tag: Box<str>,
}

impl ResentMessage {
    /// `dead` is the record of the dead letter, `retries` the name of the retry topic. The consumer
    /// sees the topic to which the message was sent first, and the message gets all its retries again.
    /// `None` if the record is damaged.
    pub fn new(dead: &[u8], retries: &str, now: Millis) -> Option<ResentMessage> {
        let (dead, _) = Stored::decode(dead).ok()?;
        let resent = Stored {
            topic: retries,
            queue_id: 0,
            store_timestamp: now.0 as i64,
            reconsume_times: 0,
            ..dead
        };
        let mut native = Vec::with_capacity(resent.encoded_bytes());
        resent.encode(&mut native).ok()?;
        let tag = RemotingProperties::new(dead.properties)
            .tags()
            .unwrap_or_default()
            .into();
        Some(ResentMessage { native, tag })
    }

    /// Stores the message in the first queue of the retry topic.
    pub fn publish(
        &self,
        retries: &Address,
        session: SessionId,
        token: Token,
        now: Millis,
        commands: &mut CommandBatch,
    ) {
        let partition = retries.spec.remaining_partition(retries.id, 0);
        let envelope = Envelope {
            persistent: true,
            namespace: retries.spec.namespace,
            partition: Some(partition.number),
            body: body_range(&self.native),
            ..Envelope::new(
                StoredLanguage::Rocketmq.id(),
                &retries.spec.name,
                &self.tag,
                now,
            )
        };
        let publish = PublishCommand {
            token: Some(token),
            envelope: &envelope,
            destinations: &[Destination::Partition(partition)],
            tag_hash: tag_hash(&self.tag),
            producer: None,
            if_deleted: IfDeleted::Notify,
        };
        commands.publish(session, publish, &[&self.native]);
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use remoting::message::body_crc;

    use super::*;

    #[test]
    fn a_dead_letter_gets_all_its_retries_again() {
        let host = SocketAddr::from(([127, 0, 0, 1], 10911));
        let dead = Stored {
            body_crc: body_crc(b"hello"),
            queue_id: 0,
            flag: 0,
            queue_offset: 7,
            physical_offset: 8,
            sys_flag: 0,
            born_timestamp: 5,
            born_host: host,
            store_timestamp: 6,
            store_host: host,
            reconsume_times: 16,
            prepared_transaction_offset: 0,
            body: b"hello",
            topic: "%DLQ%g",
            properties: "RETRY_TOPIC\u{1}orders\u{2}TAGS\u{1}a\u{2}",
        };
        let mut native = Vec::new();
        dead.encode(&mut native).unwrap();
        let resent = ResentMessage::new(&native, "%RETRY%g", Millis(9)).unwrap();
        assert_eq!(&*resent.tag, "a");
        let (seen, _) = Stored::decode(&resent.native).unwrap();
        let expected = Stored {
            topic: "%RETRY%g",
            reconsume_times: 0,
            store_timestamp: 9,
            ..dead
        };
        assert_eq!(seen, expected);
        assert!(ResentMessage::new(b"damaged", "%RETRY%g", Millis(9)).is_none());
    }
}
