//! `cutover --verify`: pulls the copied messages again, and compares their hashes with those of the copies.
//!
//! Queues only grow, so each pass continues where the last one has ended. Messages that the retention of one side has
//! removed are left to the check of the counts.

use std::collections::BTreeMap;

use api::answer::PartitionRow;
use api::message_hash::MessageHash;
use remoting::header::Header;
use remoting::header::pull::{PullMessage, PullMessageResponse, pull_flag};
use remoting::message::RemotingRecords;
use remoting::{CommandRef, RequestCode, ResponseCode};

use super::client::RemotingPeer;
use super::here::OwnTopics;
use super::masters::unsigned;
use crate::failure::CommandFailure;
use crate::output::shown_text;

/// Every broker has this group, so a pull creates none.
const GROUP: &str = "TOOLS_CONSUMER";
const PULL_MESSAGES_MAX: i32 = 32;

#[derive(Default)]
pub(super) struct Verification {
    /// Where the next pass continues, by topic and number of the partition.
    next: BTreeMap<(String, u32), u64>,
    /// The messages that were found equal.
    pub equal: u64,
}

/// The answer to a pull.
#[derive(Default)]
struct PulledHashes {
    /// The source has deleted the messages from the pulled offset up to this one.
    start: u64,
    hashes: BTreeMap<u64, MessageHash>,
}

impl PulledHashes {
    fn read(response: &CommandRef<'_>) -> Result<PulledHashes, String> {
        use ResponseCode::{PullNotFound, PullOffsetMoved, PullRetryImmediately, Success};
        let records = match response.response_code() {
            Some(Success) => response.body,
            Some(PullNotFound | PullRetryImmediately | PullOffsetMoved) => &[],
            _ => return Err(response.refusal()),
        };
        let header = PullMessageResponse::parse(&response.ext).map_err(|it| it.to_string())?;
        let mut hashes = BTreeMap::new();
        for record in RemotingRecords::new(records) {
            let record = record.map_err(|it| it.to_string())?;
            let id = record.properties().unique_key().unwrap_or_default();
            hashes.insert(
                unsigned(record.queue_offset),
                MessageHash::of(id, record.body),
            );
        }
        // Apache's lowest offset can be that of a deleted message.
        let next = unsigned(header.next_begin_offset.min(header.max_offset));
        let start = hashes.keys().next().copied().unwrap_or(next);
        Ok(PulledHashes { start, hashes })
    }

    fn pull(
        peer: &mut RemotingPeer,
        topic: &str,
        queue: u32,
        offset: u64,
    ) -> Result<PulledHashes, String> {
        let header = PullMessage {
            consumer_group: GROUP.into(),
            topic: topic.into(),
            queue_id: queue.cast_signed(),
            queue_offset: offset.cast_signed(),
            max_msg_nums: PULL_MESSAGES_MAX,
            sys_flag: pull_flag::SUBSCRIPTION,
            subscription: Some("*".into()),
            expression_type: Some("TAG".into()),
            ..PullMessage::default()
        };
        peer.call_any(RequestCode::PullMessage, &header, PulledHashes::read)
    }
}

impl Verification {
    pub fn is_behind(&self, topic: &str, partition: &PartitionRow) -> bool {
        self.start(topic, partition) < partition.next_offset
    }

    fn start(&self, topic: &str, partition: &PartitionRow) -> u64 {
        let next = self.next.get(&(topic.to_owned(), partition.number));
        partition.first_offset.max(next.copied().unwrap_or(0))
    }

    /// Compares the next messages of a partition with those at its master. Fails at the first that differs.
    pub fn advance(
        &mut self,
        (topic, partition): (&str, &PartitionRow),
        own: &OwnTopics<'_>,
        master: &mut RemotingPeer,
    ) -> Result<(), CommandFailure> {
        let copies = own.hashes(topic, partition.number, self.start(topic, partition))?;
        let (mut pulled, mut next) = (PulledHashes::default(), partition.next_offset);
        for (offset, copy) in copies {
            if offset >= pulled.start && !pulled.hashes.contains_key(&offset) {
                pulled = PulledHashes::pull(master, topic, partition.queue, offset)?;
            }
            next = offset.saturating_add(1);
            let difference = match (pulled.hashes.get(&offset), copy) {
                _ if offset < pulled.start => continue,
                (Some(original), Some(copy)) if *original == copy => {
                    self.equal += 1;
                    continue;
                }
                (None, _) => "the source does not return this message",
                (Some(_), None) => "the message here is unreadable, or no copy",
                (Some(_), Some(_)) => "the id or the body is not that of the source",
            };
            let PartitionRow { broker, queue, .. } = partition;
            let place =
                format!("topic \"{topic}\", broker \"{broker}\", queue {queue}, offset {offset}");
            return Err(format!(
                "{}: {difference}; the migration goes on",
                shown_text(&place)
            )
            .into());
        }
        self.next.insert((topic.to_owned(), partition.number), next);
        Ok(())
    }
}
