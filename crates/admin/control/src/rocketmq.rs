//! Reads what the metrics of Apache's RocketMQ broker and the list of brokers need, in small queries.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api::answer::BrokerList;
use broker::command_batch::{Command, PartitionRead};
use broker::counters::CursorReport;
use broker::event::{CommandAnswer, Event};
use broker::id::{Millis, PartitionId, Position, Token};
use broker::record::Record;
use gateway::operated::OperatedRocketmq;
use gateway::report::GroupReport;
use gateway::rocketmq_report::{BrokerGauges, Meter, MeterKey};
use server::mailbox::session::ControlSession;
use server::mailbox::{ControlHandle, LoopEnded};

use crate::frontends;
use crate::lists::collect;
use crate::messages::browse::open_reader;
use crate::queries::SLICE_MAX;

/// [`store_times`] reads at most this many messages, [`READS_AT_ONCE`] at a time.
const READS_MAX: usize = 10_000;
const READS_AT_ONCE: usize = 16;
/// After this time without a message, the disk hangs or the message is damaged.
const READ_WAIT: Duration = Duration::from_secs(2);

/// Asks these name servers for their brokers, and those for their figures, with this access key and secret key. It
/// blocks for a few seconds if one is silent.
pub type ListBrokers = fn(&[String], Option<(&str, &str)>) -> BrokerList;

/// Calls the front end. Without one, the answer is the default.
fn ask<T: Default + Send + 'static>(
    handle: &ControlHandle,
    question: impl FnOnce(&dyn OperatedRocketmq) -> T + Send + 'static,
) -> Result<T, LoopEnded> {
    handle.ask(|view| frontends::rocketmq(view).map_or_else(T::default, |it| question(it)))
}

/// The foreign name servers with which the broker registers.
pub fn name_servers(handle: &ControlHandle) -> Result<Vec<String>, LoopEnded> {
    ask(handle, |it| it.name_servers())
}

pub fn gauges(handle: &ControlHandle) -> Result<BrokerGauges, LoopEnded> {
    ask(handle, |it| it.gauges())
}

pub fn meters(handle: &ControlHandle) -> Result<Vec<(MeterKey, Meter)>, LoopEnded> {
    collect(|last: Option<&(MeterKey, Meter)>| {
        let last = last.map(|(key, _)| *key);
        ask(handle, move |it| it.meters(last, SLICE_MAX))
    })
}

pub fn producer_groups(handle: &ControlHandle) -> Result<Vec<GroupReport>, LoopEnded> {
    collect(|last: Option<&GroupReport>| {
        let last = last.map(|group| (group.namespace, group.name.clone()));
        ask(handle, move |it| {
            it.producer_reports(last.as_ref(), SLICE_MAX)
        })
    })
}

/// For each cursor, the offset after the messages that a connected member has pulled.
pub fn pulled_until(
    handle: &ControlHandle,
    cursors: &[CursorReport],
) -> Result<Vec<Option<Position>>, LoopEnded> {
    let mut offsets = Vec::with_capacity(cursors.len());
    for slice in cursors.chunks(SLICE_MAX).map(<[_]>::to_vec) {
        offsets.extend(ask(handle, move |it| {
            Vec::from_iter(
                slice
                    .iter()
                    .map(|of| it.pulled_until(of.group, of.partition)),
            )
        })?);
    }
    Ok(offsets)
}

/// When the oldest message of all topics was stored.
pub fn oldest_time(handle: &ControlHandle) -> Result<Option<Millis>, LoopEnded> {
    let question = Command::Figures { token: Token(0) };
    Ok(
        match ControlSession::open(handle)?.run(vec![question])?.pop() {
            Some(Event::Done {
                result: Ok(CommandAnswer::Figures(figures)),
                ..
            }) => figures.oldest_time,
            _ => None,
        },
    )
}

/// When these messages were stored. One that cannot be read now is left out, and so are all beyond [`READS_MAX`].
pub fn store_times(
    handle: &ControlHandle,
    messages: &BTreeSet<(PartitionId, Position)>,
) -> Result<BTreeMap<(PartitionId, Position), Millis>, LoopEnded> {
    let (session, mut times) = (open_reader(handle)?, BTreeMap::new());
    for slice in Vec::from_iter(messages.iter().copied().take(READS_MAX)).chunks(READS_AT_ONCE) {
        let reads = (0..)
            .zip(slice)
            .map(|(number, (partition, offset))| Command::Read {
                token: Token(number),
                read: PartitionRead {
                    group: None,
                    partition: *partition,
                    offset: *offset,
                    messages_max: 1,
                    bytes_max: 1,
                    tags: None,
                    filter: None,
                    wait_until: None,
                },
            });
        session.submit(reads.collect())?;
        for _ in slice {
            let Some(answer) = session.next_event_within(READ_WAIT)? else {
                return Ok(times);
            };
            if let Event::Read { token, .. } = answer.event
                && let Some(Ok(record)) = answer.records.first().map(|it| Record::decode(it))
            {
                times.insert(slice[token.0 as usize], record.envelope.received);
            }
        }
    }
    Ok(times)
}
