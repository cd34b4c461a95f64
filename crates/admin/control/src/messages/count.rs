//! Counts the messages that a move or a deletion would meet, so that a person can confirm exactly these.

use std::time::{Duration, Instant};

use api::answer::CountedMessages;
use api::message_request::{MessageSelection, SelectedMessages};
use broker::id::QueueId;
use broker::record::Record;
use broker::topology::{Action, Address};
use declarations::resource::Resource;
use server::mailbox::ControlHandle;
use server::mailbox::session::ControlSession;

use super::browse::{MessageBrowser, MessageStore};
use super::selection::MessageFilter;
use super::show::no_store;
use super::store_ends::StoreEnds;
use crate::author::AuthorRights;
use crate::changes::find_emptiable;
use crate::error::ControlError;
use crate::lists;

/// A person waits for the answer.
const COUNT_MAX: Duration = Duration::from_secs(5);

/// All messages of a queue or topic.
struct StoredMessages {
    stores: Vec<MessageStore>,
    count: u64,
    ends: StoreEnds,
}

pub(crate) fn count(
    handle: &ControlHandle,
    messages: &SelectedMessages,
) -> Result<CountedMessages, ControlError> {
    let topology = handle.topology()?;
    let scope = lists::scope(&topology, &messages.vhost)?;
    let (name, rights) = (&*messages.queue, AuthorRights::of(handle, scope));
    ControlSession::open(handle)?.wait_for_dead_letters()?;
    let topic = scope.address(name).filter(|it| lists::is_topic(it));
    let all = if let Some(topic) = topic.filter(|_| scope.queue(name).is_none()) {
        rights.check(Action::Read, Resource::Address(name))?;
        of_topic(handle, topic)?
    } else {
        let queue = find_emptiable(scope, name)?;
        rights.check_reading(queue)?;
        of_queue(handle, queue.id)?.ok_or_else(|| no_store(name))?
    };
    let mut selection = messages.selection.clone();
    let is_whole = selection == MessageSelection::default();
    let as_of = selection.as_of.get_or_insert_with(|| all.ends.to_string());
    let as_of = as_of.clone();
    let (count, complete) = if is_whole {
        (all.count, true)
    } else {
        let filter = MessageFilter::new(handle, &selection)?.within(name);
        filter.check_owner(all.ends.owner)?;
        count_matching(handle, &all.stores, &filter)?
    };
    Ok(CountedMessages {
        messages: count.min(messages.limit.unwrap_or(u64::MAX)),
        complete,
        as_of,
    })
}

fn of_queue(
    handle: &ControlHandle,
    queue: QueueId,
) -> Result<Option<StoredMessages>, ControlError> {
    let found = handle.ask(move |view| view.event_loop.engine.node().queue_ends(queue))?;
    let store = MessageStore::Queue(queue);
    Ok(found.map(|(count, ends)| StoredMessages {
        stores: vec![store],
        count,
        ends: StoreEnds {
            owner: queue.0,
            ends: ends.into_iter().map(|end| store.place(end)).collect(),
        },
    }))
}

fn of_topic(handle: &ControlHandle, topic: &Address) -> Result<StoredMessages, ControlError> {
    let partitions = lists::partitions(topic);
    let reports = lists::partition_reports(handle, &partitions)?;
    let stores = Vec::from_iter(partitions.into_iter().map(MessageStore::Partition));
    let ends = stores.iter().zip(&reports);
    let ends = ends.map(|(store, it)| store.place(it.next)).collect();
    Ok(StoredMessages {
        stores,
        count: reports.iter().map(|it| it.messages).sum(),
        ends: StoreEnds {
            owner: topic.id.0,
            ends,
        },
    })
}

/// Also returns whether it has examined all messages.
fn count_matching(
    handle: &ControlHandle,
    stores: &[MessageStore],
    filter: &MessageFilter,
) -> Result<(u64, bool), ControlError> {
    let (mut count, end) = (0, Instant::now() + COUNT_MAX);
    for store in stores {
        let mut browser = MessageBrowser::open(handle, *store, filter.after())?;
        while let Some(message) = browser.next()?
            && let place = store.place(message.position)
            && !filter.ends_before(place)
        {
            if Instant::now() >= end {
                return Ok((count, false));
            }
            let record = Record::decode(&message.record);
            count += u64::from(record.is_ok_and(|it| filter.matches(Some(place), &it)));
        }
    }
    Ok((count, true))
}
