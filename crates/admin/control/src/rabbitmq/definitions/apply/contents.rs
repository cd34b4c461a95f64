//! The messages that a plan could lose.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use broker::id::{ConsumerGroupId, NamespaceId, PartitionId, QueueId};
use broker::record::Record;
use broker::topology::{Queue, QueueOptions};
use server::mailbox::ControlHandle;

use super::draft::Draft;
use crate::error::ControlError;
use crate::messages::delayed::DelayedBrowser;
use crate::rabbitmq::definitions::key::DefinedKey;
use crate::{lists, policy_preview, queries};

/// How long a plan reads delayed messages.
const SEARCH_MAX: Duration = Duration::from_secs(20);

/// What is counted for an object.
pub(super) enum Measure {
    Queue(QueueId),
    Partitions(Vec<PartitionId>),
    /// The messages that it has not consumed.
    Group(ConsumerGroupId),
    /// The messages that the queue would drop with these options.
    Options(Arc<Queue>, Box<QueueOptions>),
}

/// The address and the key of a message.
pub(super) type Route = (NamespaceId, String, Option<String>);

#[derive(Default)]
pub(super) struct Contents {
    /// The messages that would be lost with an object.
    pub removed: BTreeMap<DefinedKey, u64>,
    /// Those that would be lost by its change.
    pub dropped: BTreeMap<DefinedKey, u64>,
    /// Of the delayed messages.
    pub delayed: BTreeSet<Route>,
    /// The exchanges that keep messages which are routed already, and so do not need them.
    pub keeping: BTreeSet<(NamespaceId, String)>,
    /// Not all of them were read.
    pub is_partial: bool,
}

impl Contents {
    pub fn read(handle: &ControlHandle, draft: &Draft<'_>) -> Result<Contents, ControlError> {
        let mut lags = BTreeMap::<ConsumerGroupId, u64>::new();
        if draft
            .removed
            .iter()
            .any(|(_, it)| matches!(it, Measure::Group(_)))
        {
            for cursor in lists::cursors(handle)? {
                *lags.entry(cursor.group).or_default() += cursor.lag;
            }
        }
        let count = |(key, measure): &(DefinedKey, Measure)| {
            let messages: u64 = match measure {
                Measure::Queue(id) => {
                    queries::queue_report(handle, *id)?.map_or(0, |it| it.status.lost_with_queue())
                }
                Measure::Partitions(ids) => lists::partition_reports(handle, ids)?
                    .iter()
                    .map(|it| it.messages)
                    .sum(),
                Measure::Group(id) => lags.get(id).copied().unwrap_or(0),
                Measure::Options(queue, options) => {
                    policy_preview::count_lost(handle, &draft.pruned, queue, options)?
                }
            };
            Ok::<_, ControlError>((key.clone(), messages))
        };
        let mut contents = Contents {
            removed: draft.removed.iter().map(count).collect::<Result<_, _>>()?,
            ..Contents::default()
        };
        for counted in draft.dropped.iter().map(count) {
            let (key, messages) = counted?;
            let most = contents.dropped.entry(key).or_default();
            *most = messages.max(*most);
        }
        if draft.removes_routes() {
            contents.read_delayed(handle, draft)?;
        }
        Ok(contents)
    }

    fn read_delayed(
        &mut self,
        handle: &ControlHandle,
        draft: &Draft<'_>,
    ) -> Result<(), ControlError> {
        let (mut browser, end) = (DelayedBrowser::open(handle)?, Instant::now() + SEARCH_MAX);
        browser.lists_purged = true;
        while !self.is_partial
            && let Some((delayed, record)) = browser.next()?
        {
            if let Ok(Record { envelope, .. }) = Record::decode(&record)
                && draft.prunes(envelope.namespace)
            {
                let (address, key) = (envelope.address.to_string(), envelope.key.to_string());
                // The queue counts a message that waits for room in it, or for its delivery time.
                if delayed.awaits_room || envelope.due_queues.is_some() {
                    self.keeping.insert((envelope.namespace, address));
                } else {
                    self.delayed
                        .insert((envelope.namespace, address, Some(key)));
                }
            }
            self.is_partial = Instant::now() > end;
        }
        Ok(())
    }
}
