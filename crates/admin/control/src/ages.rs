//! How long the oldest waiting message of a queue or a group has waited.
//!
//! The index has no time for a message, so the event loop names the first message of each priority or partition, and
//! this thread reads its record. [`KnownHeads`] keeps the times until another message is the first one. So a backlog
//! that stands still costs no read, and one that moves costs the read of a message that a consumer needs next.
//!
//! A message *waits* if it is ready. One that a consumer holds, or whose retry is not due, does not. A returned message
//! keeps its time of arrival, and a dead letter gets a new one.
//!
//! Caveat: a message that cannot be read at present is left out.
//!
//! [`KnownHeads`]: server::mailbox::known_heads::KnownHeads

use std::collections::BTreeMap;
use std::time::Instant;

use broker::counters::{CursorReport, QueueHeads};
use broker::id::{AddressId, ConsumerGroupId, Millis, Position, QueueId};
use broker::record::{DeathReason, Record};
use broker::topology::Queue;
use declarations::mqtt_sessions::session_client_id;
use formats::view::{TIMESTAMP, with_properties};
use server::mailbox::known_heads::{HeadMessage, HeadOf};
use server::mailbox::{ControlHandle, LoopEnded};

use crate::messages::browse::{BROWSERS_MAX, read_each};
use crate::queries::{self, SLICE_MAX};
use crate::rocketmq::store_times;

/// Queues that one query tells from retry queues. It searches the bindings of their dead letters.
const JUDGED_MAX: usize = 32;

type HeadPlace = (HeadOf, Position);

/// The oldest waiting message of a queue.
#[derive(Clone, Copy, Debug)]
pub struct QueueAge {
    pub message: HeadMessage,
    pub seconds: u64,
}

/// The ages of the waiting messages of each group in each topic, in seconds.
pub type GroupAges = BTreeMap<(ConsumerGroupId, AddressId), u64>;

/// For each of at most [`SLICE_MAX`] queues; `None` if nothing waits in it.
pub fn of_queues(
    handle: &ControlHandle,
    ids: &[QueueId],
) -> Result<Vec<Option<QueueAge>>, LoopEnded> {
    if ids.is_empty() {
        return Ok(Vec::new());
    }
    let heads = queue_heads(handle, ids)?;
    let rows = ids.iter().zip(&heads);
    let rows = rows.map(|(id, it)| Vec::from_iter(it.ready.iter().map(|at| ready(*id, *at))));
    let messages = messages_of(handle, &Vec::from_iter(rows))?;
    let now = handle.ask(queries::now)?;
    let ages = heads.iter().zip(messages).map(|(heads, mut messages)| {
        messages.extend(heads.handed_off.map(stored_at));
        let message = messages.into_iter().min_by_key(|it| it.received)?;
        let seconds = now.since(message.received) / 1000;
        Some(QueueAge { message, seconds })
    });
    Ok(ages.collect())
}

/// RabbitMQ's `head_message_timestamp` of at most [`SLICE_MAX`] queues, in seconds. It is the earlier one of the
/// times that the senders have given to the first unacknowledged and the first ready message of the highest priority.
pub fn head_timestamps(
    handle: &ControlHandle,
    ids: &[QueueId],
) -> Result<Vec<Option<u64>>, LoopEnded> {
    let rows = ids
        .iter()
        .zip(queue_heads(handle, ids)?)
        .map(|(id, heads)| {
            let waiting = heads.ready.first().copied();
            let held = heads.first.filter(|first| Some(*first) != waiting);
            let waiting = waiting.filter(|it| held.is_none_or(|held| held.band() == it.band()));
            let held = held.map(|at| (HeadOf::Queue(*id), at));
            Vec::from_iter(held.into_iter().chain(waiting.map(|at| ready(*id, at))))
        });
    let messages = messages_of(handle, &Vec::from_iter(rows))?;
    let earliest = |messages: &Vec<HeadMessage>| {
        let times = messages.iter().filter_map(|it| it.timestamp);
        times.min().map(|it| it.0 / 1000)
    };
    Ok(messages.iter().map(earliest).collect())
}

/// When the oldest message of each of at most [`SLICE_MAX`] streams has arrived. Leaves out an empty one.
pub fn stream_starts(
    handle: &ControlHandle,
    ids: &[QueueId],
) -> Result<BTreeMap<QueueId, Millis>, LoopEnded> {
    let rows = ids.iter().zip(queue_heads(handle, ids)?);
    let rows = rows.map(|(id, it)| Vec::from_iter(it.retained.map(|at| (HeadOf::Queue(*id), at))));
    let found = ids.iter().zip(messages_of(handle, &Vec::from_iter(rows))?);
    let times = found.filter_map(|(id, messages)| Some((*id, messages.first()?.received)));
    Ok(times.collect())
}

/// Leaves out a group in a topic in which nothing waits for it.
pub fn of_groups(handle: &ControlHandle, cursors: &[CursorReport]) -> Result<GroupAges, LoopEnded> {
    let behind = cursors.iter().filter(|it| it.lag > it.leased);
    let behind = Vec::from_iter(behind.map(|it| (it.partition, it.group)));
    let mut ages = GroupAges::new();
    for slice in behind.chunks(SLICE_MAX) {
        let asked = slice.to_vec();
        let (now, rows) = handle.ask(move |view| {
            let node = view.event_loop.engine.node();
            let rows = asked.into_iter().map(|(partition, group)| {
                let first = node.first_waiting(partition, group);
                Vec::from_iter(first.map(|at| (HeadOf::Unread(partition, group), at)))
            });
            (view.event_loop.now, Vec::from_iter(rows))
        })?;
        for ((partition, group), messages) in slice.iter().zip(messages_of(handle, &rows)?) {
            if let Some(message) = messages.first() {
                let age = ages.entry((*group, partition.address)).or_default();
                *age = (now.since(message.received) / 1000).max(*age);
            }
        }
    }
    Ok(ages)
}

/// The highest age in those of these queues that do not hold messages by design. Each has its number of consumers.
///
/// Without a consumer, these hold messages by design: the session of an MQTT client, a queue of dead letters, and a
/// retry queue in which the message will expire.
pub fn longest_wait(
    handle: &ControlHandle,
    queues: &[(&Queue, u32, QueueAge)],
) -> Result<u64, LoopEnded> {
    let (mut longest, mut expiring) = (0, Vec::new());
    for (queue, consumers, age) in queues {
        let has_ttl = queue.spec.effective_options().message_ttl_ms.is_some();
        if *consumers > 0 {
            longest = age.seconds.max(longest);
        } else if session_client_id(&queue.spec).is_some() || age.message.has_failed {
            continue;
        } else if has_ttl || age.message.expires {
            expiring.push((queue.id, age.seconds));
        } else {
            longest = age.seconds.max(longest);
        }
    }
    for slice in expiring.chunks(JUDGED_MAX).map(<[_]>::to_vec) {
        longest = handle.ask(move |view| {
            let node = view.event_loop.engine.node();
            let older = slice
                .into_iter()
                .filter(|(id, age)| *age > longest && !node.is_retry_queue(*id));
            older.map(|(_, age)| age).max().unwrap_or(longest)
        })?;
    }
    Ok(longest)
}

fn ready(queue: QueueId, at: Position) -> HeadPlace {
    (HeadOf::Ready(queue, at.band()), at)
}

fn queue_heads(handle: &ControlHandle, ids: &[QueueId]) -> Result<Vec<QueueHeads>, LoopEnded> {
    if ids.is_empty() {
        return Ok(Vec::new());
    }
    let ids = ids.to_vec();
    handle.ask(move |view| {
        let node = view.event_loop.engine.node();
        let heads = ids.iter().map(|id| node.queue_heads(*id));
        heads.map(Option::unwrap_or_default).collect()
    })
}

/// The messages of each row of places. Reads those that are not known.
fn messages_of(
    handle: &ControlHandle,
    rows: &[Vec<HeadPlace>],
) -> Result<Vec<Vec<HeadMessage>>, LoopEnded> {
    let (mut messages, mut unknown) = (vec![Vec::new(); rows.len()], Vec::new());
    let (mut known, now) = (handle.known_heads()?, Instant::now());
    for (row, places) in rows.iter().enumerate() {
        for &(of, at) in places {
            messages[row].extend(known.message(of, at, now));
            if known.must_read(of, at, now) {
                unknown.push((row, (of, at)));
            }
        }
    }
    drop(known);
    for slice in unknown.chunks(BROWSERS_MAX) {
        let (found, is_answered) = read(handle, &Vec::from_iter(slice.iter().map(|it| it.1)))?;
        let (mut known, now) = (handle.known_heads()?, Instant::now());
        for (&(row, (of, at)), message) in slice.iter().zip(found) {
            known.insert(of, at, message, now);
            messages[row].extend(message);
        }
        if !is_answered {
            known.pause_reads(now);
            break;
        }
    }
    Ok(messages)
}

/// Returns the message of each place, and whether all reads were answered in time.
fn read(
    handle: &ControlHandle,
    places: &[HeadPlace],
) -> Result<(Vec<Option<HeadMessage>>, bool), LoopEnded> {
    let (mut in_queues, mut in_partitions) = (Vec::new(), Vec::new());
    for (number, &(of, at)) in places.iter().enumerate() {
        match of {
            HeadOf::Queue(queue) | HeadOf::Ready(queue, _) => in_queues.push((number, (queue, at))),
            HeadOf::Unread(partition, _) => in_partitions.push((number, (partition, at))),
        }
    }
    let (mut found, mut is_answered) = (vec![None; places.len()], true);
    if !in_queues.is_empty() {
        let topology = handle.topology()?;
        let starts = in_queues.iter().map(|it| it.1).collect();
        is_answered = read_each(handle, starts, &mut |at, message| {
            let (number, (queue, _)) = in_queues[at];
            let queue = topology.queue_by_id(queue).map_or("", |it| &*it.spec.name);
            found[number] = Record::decode(&message.record)
                .ok()
                .map(|it| times_of(&it, queue));
        })?;
    }
    if !in_partitions.is_empty() {
        let times = store_times(handle, &in_partitions.iter().map(|it| it.1).collect())?;
        is_answered &= !times.is_empty();
        for (number, place) in in_partitions {
            found[number] = times.get(&place).copied().map(stored_at);
        }
    }
    Ok((found, is_answered))
}

fn stored_at(received: Millis) -> HeadMessage {
    HeadMessage {
        received,
        timestamp: None,
        expires: false,
        has_failed: false,
    }
}

/// `queue` has the message. One that was sent back to its queue is no dead letter any more.
fn times_of(record: &Record<'_>, queue: &str) -> HeadMessage {
    let (envelope, mut timestamp) = (&record.envelope, None);
    with_properties(record, &mut |properties| {
        // JMS has 0 for a message without a timestamp.
        if let Some(broker::properties::Value::Long(ms @ 1..)) = properties.property(TIMESTAMP) {
            timestamp = Some(Millis(ms.unsigned_abs()));
        }
    });
    let death = envelope.deaths.first();
    HeadMessage {
        received: envelope.received,
        timestamp,
        expires: envelope.expires.is_some(),
        has_failed: death.is_some_and(|it| it.reason != DeathReason::Expired && it.queue != queue),
    }
}
