//! Sends a message for an operator: a described one to try out exchanges and consumers, or the copy of a stored one.

use std::collections::BTreeSet;
use std::sync::Arc;

use api::answer::{HoldingExchange, SentMessage};
use api::message_request::{SendRequest, StoredRow};
use broker::command_batch::{Destination, IfDeleted, PublishCommand, PublishExtras, RetainChange};
use broker::event::Event;
use broker::id::{QueueId, SessionId, Token};
use broker::record::{Envelope, Record};
use broker::topology::{Action, Address, AddressVisit, Hold, RouteCache, Topology};
use declarations::resource::Resource;
use formats::language::StoredLanguage;
use formats::partition::{Order, PartitionChooser, tag_hash};
use formats::replayed::resent_copy;
use server::mailbox::session::ControlSession;
use server::mailbox::{ControlHandle, LoopView};

use super::browse::{MessageBrowser, MessageStore};
use super::described_message::MessageDescription;
use super::explain::{find_known, is_of_mqtt, reached_queues, visits_of};
use super::history;
use super::selection::MessagePlace;
use super::transferred::StayReason;
use crate::author::AuthorRights;
use crate::changes::find;
use crate::error::ControlError;
use crate::lists;
use crate::queries;

/// Refused if the message would reach no queue and is not retained. The answer has the queues, with what they do
/// to the message, the topics, and the exchanges that hold it first.
pub(crate) fn send(
    handle: &ControlHandle,
    request: &SendRequest,
) -> Result<SentMessage, ControlError> {
    let topology = handle.topology()?;
    let scope = lists::scope(&topology, &request.vhost)?;
    let body = request.body.as_bytes();
    let description = MessageDescription {
        destination: &request.destination,
        key: &request.key,
        headers: &request.headers,
        body,
        qos: request.qos,
        retain: request.retain,
    };
    let message = description.message(handle, scope)?;
    let retain = request.retain.then_some(match body.is_empty() {
        true => RetainChange::Clear,
        false => RetainChange::Keep,
    });
    let address = message.find_exchange(scope)?;
    let record = message.record(scope, handle.ask(queries::now)?);
    let session = ControlSession::open(handle)?;
    publish(handle, &session, &topology, address, &record, retain)
}

/// Sends the stored bytes of a message as a new one, which has no deaths and attempts, and the lifetime of the
/// original. The author must be allowed to read the original and to send the copy.
pub(crate) fn send_again(
    handle: &ControlHandle,
    original: &StoredRow,
) -> Result<SentMessage, ControlError> {
    let topology = handle.topology()?;
    let scope = lists::scope(&topology, &original.vhost)?;
    let rights = AuthorRights::of(handle, scope);
    let queue = find(scope, &original.queue)?;
    rights.check_reading(queue)?;
    let bytes = read_row(handle, queue.id, &original.row)?.unwrap_or_default();
    let stored = Record::decode_in(&bytes, queue.id).map_err(|_| {
        let text = "the message is no longer in this queue";
        ControlError::Refused(text.to_owned())
    })?;
    let old = &stored.envelope;
    if let Some(target) = scope.queue(old.key).filter(|_| old.address.is_empty()) {
        rights.check_writing(target)?;
    } else {
        rights.check(Action::Write, Resource::Address(old.address))?;
        rights.check_key(Action::Write, old.address, old.key)?;
    }
    let missing = || format!("no exchange or topic \"{}\"", old.address);
    let address = scope.address(old.address);
    let address = address.ok_or_else(|| ControlError::Missing(missing().into()))?;
    if let Some(alarm) = StayReason::alarm(handle)? {
        return Err(ControlError::Refused(alarm.text));
    }
    let (session, now) = (ControlSession::open(handle)?, handle.ask(queries::now)?);
    let rewritten = resent_copy(&stored, &format!("ID:copy-{}-{}", now.0, session.id().0));
    let (native, body) = match &rewritten {
        Some(rewritten) => (&rewritten.native[..], rewritten.body.clone()),
        None => (stored.native, old.body.clone()),
    };
    let age_ms = now.since(old.received);
    let envelope = Envelope {
        persistent: old.persistent,
        priority: old.priority,
        expires: old.expires.map(|at| at.plus(age_ms)),
        namespace: scope.namespace(),
        message_group: old.message_group,
        parts: old.parts,
        filter_value: old.filter_value,
        body,
        ..Envelope::new(old.language, old.address, old.key, now)
    };
    let copy = Record { envelope, native };
    publish(handle, &session, &topology, address, &copy, None)
}

/// The record of a message in a queue or in its history.
fn read_row(
    handle: &ControlHandle,
    queue: QueueId,
    row: &str,
) -> Result<Option<Vec<u8>>, ControlError> {
    if let Some(position) = history::parse_id(row) {
        return Ok(history::read_one(handle, queue, position)?.map(|(_, record)| record));
    }
    let (store, place) = (MessageStore::Queue(queue), MessagePlace::of_row(row)?);
    let first = MessageBrowser::open(handle, store, place.previous())?.next()?;
    let found = first.filter(|it| store.place(it.position) == place);
    Ok(found.map(|it| it.record))
}

fn publish(
    handle: &ControlHandle,
    session: &ControlSession,
    topology: &Topology,
    address: &Arc<Address>,
    record: &Record<'_>,
    retain: Option<RetainChange>,
) -> Result<SentMessage, ControlError> {
    let (exchange, key) = (record.envelope.address, record.envelope.key);
    if address.spec.internal {
        let text = format!("exchange \"{exchange}\" accepts no messages of clients");
        return Err(ControlError::Refused(text));
    }
    let (mut destinations, mut holds) = (Vec::new(), Vec::new());
    formats::view::with_properties(record, &mut |properties| {
        let mut cache = RouteCache::new();
        let route = cache.route(topology, address, key, properties);
        PartitionChooser::new().add_destinations(
            route,
            topology,
            None,
            Order::Free,
            &mut destinations,
        );
        holds = route.others.holds().to_vec();
        if key.starts_with('$') {
            let visits = visits_of(topology, address, key, properties);
            let matched = BTreeSet::from_iter(visits.iter().flat_map(AddressVisit::queues));
            destinations.retain(|it| match it {
                Destination::Queue(id) => matched.contains(id) || !is_of_mqtt(topology, *id),
                Destination::Partition(_) | Destination::Timer(_) => true,
            });
        }
    });
    let unroutable = || {
        let text = "the message reaches no queue; `troika explain` says why";
        ControlError::Refused(text.to_owned())
    };
    if destinations.is_empty() && holds.is_empty() && retain.is_none() {
        return Err(unroutable());
    }
    let reached = reached(handle, topology, record, &destinations, &holds)?;
    let mut bytes = Vec::new();
    record.envelope.encode(&mut bytes);
    bytes.extend_from_slice(record.native);
    let effects = destinations.len() + holds.len() + usize::from(retain.is_some());
    let publish = Publish {
        is_transaction: record.envelope.language == StoredLanguage::Mqtt.id() && effects > 1,
        session: session.id(),
        record: bytes,
        destinations,
        holds,
        retain,
    };
    handle.tell(|view| publish.run(view))?;
    match session.next_event()?.event {
        Event::Done { result, .. } => drop(result?),
        Event::Unroutable { .. } => return Err(unroutable()),
        _ => {}
    }
    Ok(SentMessage {
        retained: retain.map(|it| it == RetainChange::Keep),
        ..reached
    })
}

fn reached(
    handle: &ControlHandle,
    topology: &Topology,
    record: &Record<'_>,
    destinations: &[Destination],
    holds: &[Hold],
) -> Result<SentMessage, ControlError> {
    let (mut queues, mut topics) = (BTreeSet::new(), BTreeSet::new());
    for destination in destinations {
        match destination {
            Destination::Queue(queue) => drop(queues.insert(*queue)),
            Destination::Partition(partition) => drop(topics.insert(partition.address)),
            Destination::Timer(_) => {}
        }
    }
    let known = find_known(handle, queues.iter().copied(), record)?;
    let body_bytes = record.body().len() as u64;
    let topics = topics.into_iter();
    let topics = topics.filter_map(|id| Some(topology.address_by_id(id)?.spec.name.to_string()));
    let holds = holds.iter();
    let holds = holds.map(|hold| HoldingExchange {
        exchange: hold.address.to_string(),
        ms: hold.ms,
    });
    Ok(SentMessage {
        queues: reached_queues(handle, topology, &queues, &known, record, body_bytes)?,
        queue_count: queues.len(),
        topics: topics.collect(),
        held_by: holds.collect(),
        retained: None,
    })
}

struct Publish {
    /// A refused message of MQTT reaches nobody.
    is_transaction: bool,
    session: SessionId,
    record: Vec<u8>,
    destinations: Vec<Destination>,
    holds: Vec<Hold>,
    retain: Option<RetainChange>,
}

impl Publish {
    fn run(self, view: &mut LoopView<'_>) {
        let record = Record::decode(&self.record).expect("just encoded");
        let publish = PublishCommand {
            token: (!self.is_transaction).then_some(Token(0)),
            envelope: &record.envelope,
            destinations: &self.destinations,
            tag_hash: tag_hash(record.envelope.key),
            producer: None,
            if_deleted: IfDeleted::Notify,
        };
        let commands = &mut view.event_loop.commands;
        let (session, holds, native) = (self.session, &self.holds, &[record.native]);
        if self.is_transaction {
            commands.begin(session);
        }
        let extras = PublishExtras {
            retain: self.retain,
            ..PublishExtras::default()
        };
        match self.retain {
            Some(_) => commands.publish_with_extras(session, publish, holds, extras, native),
            None => commands.publish_and_hold(session, publish, holds, native),
        }
        if self.is_transaction {
            commands.commit(session, Token(0));
        }
    }
}
