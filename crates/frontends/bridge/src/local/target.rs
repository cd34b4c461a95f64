//! A publisher in this broker. A message keeps its language.

use amqp::PropertiesRef;
use broker::command_batch::{Destination, IfDeleted, MessageCopies, PublishCommand};
use broker::event::Event;
use broker::id::Token;
use broker::record::{Envelope, Record};
use broker::refusal::Refusal;
use broker::topology::{Address, OtherTargets};
use formats::amqp::deaths;
use formats::convert::portable;
use formats::language::StoredLanguage;
use formats::partition::{Order, tag_hash};
use formats::view::with_properties;

use super::methods::{self, BridgedError};
use super::session::LocalSession;
use crate::end::{EndResult, EndState, LinkEnd, LinkFault, MessageNumber, Target};
use crate::end_context::{CALL_TOKEN, EndContext};
use crate::ends::with_topic;
use crate::route::TargetRoute;

/// The token of a message outside a transaction is its number.
pub(super) const COMMIT: Token = Token(CALL_TOKEN.0 - 1);

/// The messages of the transaction that is open or under way.
#[derive(Default)]
struct StagedMessages {
    numbers: Vec<MessageNumber>,
    unroutable: u64,
}

pub struct LocalTarget {
    vhost: String,
    route: TargetRoute,
    /// The exchange of its route is a topic, which must store every message.
    is_topic: bool,
    session: Option<LocalSession>,
    state: EndState<'static>,
    staged: Option<StagedMessages>,
    /// Its queue is gone. It fails when nothing is in flight, and the next target declares the queue.
    has_lost_queue: bool,
    /// The destinations of the current message; kept to reuse their memory.
    destinations: Vec<Destination>,
    /// The route only chooses the queue. A message keeps its exchange and key, and enters no other queue.
    pub(super) keeps_origin: bool,
}

impl LocalTarget {
    pub fn new(vhost: &str, route: TargetRoute) -> LocalTarget {
        LocalTarget {
            vhost: vhost.into(),
            route,
            is_topic: false,
            session: None,
            state: EndState::Starting,
            staged: None,
            has_lost_queue: false,
            destinations: Vec::new(),
            keeps_origin: false,
        }
    }

    pub(crate) fn for_topic(vhost: &str, route: TargetRoute) -> LocalTarget {
        LocalTarget {
            is_topic: true,
            ..LocalTarget::new(vhost, route)
        }
    }

    fn session(&mut self) -> &mut LocalSession {
        self.session.as_mut().expect("opened at the start")
    }

    fn is_free(&self, cx: &EndContext<'_, '_>) -> bool {
        self.session.as_ref().is_some_and(|it| {
            !it.is_busy()
                && !cx.alarms(it.namespace).any()
                && cx.cx.may_publish_as(it.id, it.namespace, None)
        })
    }

    /// Returns whether the message has a destination.
    fn publish(
        &mut self,
        number: MessageNumber,
        record: &Record<'_>,
        cx: &mut EndContext<'_, '_>,
    ) -> Result<bool, BridgedError> {
        let session = self.session().id;
        cx.cx.count_publish(session, 1, record.native.len());
        let (exchange, key) = self.route.of(record);
        let address = methods::exchange(cx.cx.names, exchange)?;
        let mut envelope = new_envelope(exchange, key, record, cx)?;
        envelope.namespace = cx.cx.names.namespace();
        let moved = (address.spec.partitions.as_ref()).and_then(|_| with_topic(record, exchange));
        let (native, partition) = (
            moved.as_deref().unwrap_or(record.native),
            record.envelope.partition,
        );
        if cx.link.carries_records && self.keeps_origin {
            envelope = Envelope {
                namespace: envelope.namespace,
                address: exchange,
                key,
                received: envelope.received,
                ..record.envelope.clone()
            };
        }
        if let Some(queue) = self.route.queue().filter(|_| self.keeps_origin)
            && envelope.deaths.is_empty()
            && StoredLanguage::of(record) == StoredLanguage::Amqp
        {
            let properties = &record.native[..record.envelope.body.start as usize];
            envelope.deaths = deaths::inherited(PropertiesRef::trusted(properties), queue);
        }
        let origin = self.keeps_origin.then(|| Envelope {
            address: record.envelope.address,
            key: record.envelope.key,
            copy_keys: std::mem::take(&mut envelope.copy_keys),
            ..envelope.clone()
        });
        let permit = match self.keeps_origin {
            true => cx.link.rights.permit_migrated(address, &envelope, cx.cx)?,
            false => cx.link.rights.permit_publish(address, &envelope, cx.cx)?,
        };
        let record = Record { envelope, native };
        let others = match self.route.queue().filter(|_| self.keeps_origin) {
            // The source has applied its virtual destinations, which may be those of this broker.
            Some(name) => {
                let queue = cx.cx.names.queue(name);
                self.destinations.clear();
                (self.destinations).extend(queue.map(|queue| Destination::Queue(queue.id)));
                OtherTargets::default()
            }
            None => find_destinations(&record, (address, partition), &mut self.destinations, cx),
        };
        let is_routed = self.destinations.len() > others.histories().len();
        let is_routed = is_routed || !others.holds().is_empty();
        // A missing queue or topic refuses the message.
        if !is_routed && self.route.queue().is_none() && !self.is_topic {
            gateway::unroutable::note_dropped(session, &record.envelope, cx.cx);
        }
        if self.destinations.is_empty() && !is_routed {
            (cx.cx.commands).note_unrouted(session, &record.envelope, &[native]);
            return Ok(false);
        }
        let is_staged = self.staged.is_some();
        let has_partition = matches!(self.destinations.first(), Some(Destination::Partition(_)));
        let publish = PublishCommand {
            token: (is_routed && !is_staged).then_some(Token(number.0)),
            envelope: origin.as_ref().unwrap_or(&record.envelope),
            destinations: &self.destinations,
            tag_hash: if has_partition { tag_hash(key) } else { 0 },
            producer: None,
            // The transaction settles the source even if the queue is deleted just before.
            if_deleted: match is_staged && self.route.queue().is_some() {
                true => IfDeleted::CreateQueue,
                false => IfDeleted::Notify,
            },
        };
        (cx.cx.commands).publish_and_hold(session, permit, publish, others.holds(), &[native]);
        Ok(is_routed)
    }

    fn unroutable(&mut self, number: MessageNumber, cx: &mut EndContext<'_, '_>) {
        if let Some(queue) = self.route.queue() {
            self.has_lost_queue = true;
            cx.refuse(number, &format!("no queue '{queue}'"));
        } else if self.is_topic {
            cx.refuse(number, "the topic has no queue for writing");
        } else if let Some(staged) = &mut self.staged {
            staged.numbers.push(number);
            staged.unroutable += 1;
        } else {
            cx.counters().unroutable += 1;
            cx.confirm(number);
        }
    }

    fn committed(&mut self, refusal: Option<Refusal>, cx: &mut EndContext<'_, '_>) {
        let StagedMessages {
            numbers,
            unroutable,
        } = self.staged.take().unwrap_or_default();
        if let Some(reason) = refusal.map(|refusal| refusal.to_string()) {
            numbers.into_iter().for_each(|it| cx.refuse(it, &reason));
        } else {
            cx.counters().unroutable += unroutable;
            numbers.into_iter().for_each(|it| cx.confirm(it));
        }
    }
}

/// The envelope of a new message. As in RabbitMQ, the time to live of an AMQP message begins anew.
fn new_envelope<'a>(
    exchange: &'a str,
    key: &'a str,
    record: &Record<'a>,
    cx: &EndContext<'_, '_>,
) -> Result<Envelope<'a>, BridgedError> {
    let (old, now) = (&record.envelope, cx.cx.now);
    if StoredLanguage::of(record) == StoredLanguage::Amqp {
        let properties = PropertiesRef::trusted(&record.native[..old.body.start as usize]);
        return methods::envelope(exchange, key, properties, old.body.len(), now);
    }
    Ok(Envelope {
        persistent: old.persistent,
        priority: old.priority,
        expires: old.expires,
        message_group: old.message_group,
        parts: old.parts,
        filter_value: old.filter_value,
        body: old.body.clone(),
        ..Envelope::new(old.language, exchange, key, now)
    })
}

fn find_destinations(
    record: &Record<'_>,
    (address, source_partition): (&Address, Option<u32>),
    destinations: &mut Vec<Destination>,
    cx: &mut EndContext<'_, '_>,
) -> OtherTargets {
    let (envelope, topology, shared) = (&record.envelope, cx.cx.topology, &mut *cx.shared);
    let mut others = OtherTargets::default();
    destinations.clear();
    with_properties(record, &mut |view| {
        let route = match envelope.copy_keys.is_empty() {
            true => shared.routes.route(topology, address, envelope.key, view),
            false => (shared.routes).route_keys(topology, address, &envelope.keys(), view),
        };
        let group = (!route.partitioned.is_empty()).then(|| portable(record).group);
        let group = group.flatten();
        let order = group.as_deref().map_or(Order::Free, Order::Key);
        let order = source_partition.map_or(order, Order::Partition);
        (shared.chooser).add_destinations(route, topology, None, order, destinations);
        others = route.others.clone();
    });
    others
}

impl LinkEnd for LocalTarget {
    fn start(&mut self, cx: &mut EndContext<'_, '_>) -> EndResult {
        self.session = Some(LocalSession::open(&self.vhost, cx)?);
        Ok(())
    }

    fn state(&self) -> EndState<'_> {
        self.state
    }

    fn event(&mut self, event: Event, cx: &mut EndContext<'_, '_>) -> EndResult {
        match event {
            Event::Stored { token, .. } => cx.confirm(MessageNumber(token.0)),
            Event::Unroutable { token, .. } => self.unroutable(MessageNumber(token.0), cx),
            Event::Done { token, result, .. } => match (token, result) {
                (CALL_TOKEN, result) => return self.session().executed(result, cx),
                (COMMIT, result) => self.committed(result.err(), cx),
                (Token(number), Ok(_)) => cx.confirm(MessageNumber(number)),
                (Token(number), Err(refusal)) => {
                    cx.refuse(MessageNumber(number), &refusal.to_string());
                }
            },
            Event::Deliver(_)
            | Event::Got { .. }
            | Event::Ready { .. }
            | Event::BrowseEnded { .. }
            | Event::Annotated { .. }
            | Event::Chunk { .. }
            | Event::Drained { .. }
            | Event::ActiveChanged { .. }
            | Event::Cancelled { .. }
            | Event::TimedOut { .. }
            | Event::Read { .. }
            | Event::Removed { .. }
            | Event::Changed(_) => {}
        }
        Ok(())
    }

    fn finish(&mut self, cx: &mut EndContext<'_, '_>) -> EndResult {
        if self.has_lost_queue && cx.link.window.in_flight() == 0 {
            let queue = self.route.queue().unwrap_or_default();
            return Err(LinkFault::new(format!("queue '{queue}' was deleted")));
        }
        if cx.link.window.is_held() && self.session().is_orphaned(cx) {
            return Err(LinkFault::new(format!(
                "vhost '{}' was deleted",
                self.vhost
            )));
        }
        self.session().execute_calls(cx)?;
        self.state = EndState::new(
            cx.attempt.calls.is_ready,
            cx.alarm(self.session().namespace),
        );
        Ok(())
    }
}

impl Target for LocalTarget {
    fn has_room(&self, record: &Record<'_>, cx: &EndContext<'_, '_>) -> bool {
        // Messages with copies go in small groups, which the limit does not refuse.
        let copied = (self.session.as_ref()).map_or(0, |it| cx.cx.commands.copied_bytes(it.id));
        let most = || MessageCopies::bytes(MessageCopies::COUNT_MAX, record.native.len());
        self.is_free(cx) && (copied == 0 || copied + most() <= MessageCopies::BYTES_MAX / 2)
    }

    fn send(
        &mut self,
        number: MessageNumber,
        record: &Record<'_>,
        cx: &mut EndContext<'_, '_>,
    ) -> EndResult {
        self.session().enter(cx);
        match (self.publish(number, record, cx), &mut self.staged) {
            (Ok(true), Some(staged)) => staged.numbers.push(number),
            (Ok(true), None) => {}
            (Ok(false), _) => self.unroutable(number, cx),
            (Err(error), _) => cx.refuse(number, &error.text(cx.cx.names)),
        }
        Ok(())
    }

    fn is_local(&self) -> bool {
        true
    }

    fn can_begin(&self, cx: &EndContext<'_, '_>) -> bool {
        self.staged.is_none() && self.is_free(cx)
    }

    fn begin(&mut self, cx: &mut EndContext<'_, '_>) {
        self.staged = Some(StagedMessages::default());
        cx.cx.commands.begin(self.session().id);
    }

    fn commit(&mut self, cx: &mut EndContext<'_, '_>) {
        cx.cx.commands.commit(self.session().id, COMMIT);
    }
}
