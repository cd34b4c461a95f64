//! Links that receive from JMS destinations, with ActiveMQ's meanings of the outcomes.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;

use amqp10::{Attach, Filter, Map, Modified, Outcome, Source, Symbol};
use broker::command_batch::{
    AckMode, ConsumerOptions, Credit, DeliveryOutcome, Exclusivity, StreamStart,
};
use broker::event::Delivery;
use broker::filter::Predicate;
use broker::id::QueueId;
use broker::record::Record;
use broker::refusal::Refusal;
use broker::topology::QueueType;
use broker::user_shares::ShareClaim;
use broker::work::WorkAccount;
use declarations::activemq::destination::{COMPOSITE_MAX, DestinationName, split_composite};
use declarations::activemq::names::{DEAD_LETTERS, dead_letter};
use formats::amqp10::delivery::Amqp10Delivery;
use gateway::guard::RightsReview;
use gateway::report::LinkFilterReport;
use jms::{
    ClientNotice, ConsumerSources, JmsRights, apply_options, consumer_filter, redelivery_counter,
};
use openwire::{ConsumerId, ConsumerInfo, Destination};

use super::destination::{destination_of, kind_of};
use super::queue_set::LinkQueues;
use super::subscription::{self, SubscriptionKind};
use super::temporary;
use crate::error::Amqp10Error;
use crate::node::{AttachAnswer, AttachStep, LinkEnding, LinkSource, SourceNode};
use crate::outgoing::without_details;
use crate::rabbitmq::filters::{self, FiltersInEffect};
use crate::scope::Amqp10Scope;

const COPY: Symbol<'static> = Symbol("copy");

/// As in ActiveMQ, a delivery that ends without an outcome counts as failed.
fn failed() -> Outcome<'static> {
    Outcome::Modified(Modified {
        delivery_failed: true,
        ..Modified::default()
    })
}

/// What a link asks for, in the terms of OpenWire.
struct SourceRequest {
    number: u64,
    info: ConsumerInfo,
    places: Vec<DestinationName>,
    /// The link has created its destination.
    is_dynamic: bool,
}

/// The server's source.
struct SourceTerminus {
    answer: AttachAnswer,
    reports: Vec<LinkFilterReport>,
    /// For the consumers of queues.
    predicate: Option<Arc<Predicate>>,
}

struct JmsSource {
    request: SourceRequest,
    subscription: Option<(QueueId, SubscriptionKind)>,
    /// For a wildcard or composite that has queues.
    queues: Option<Rc<LinkQueues>>,
    is_announced: Cell<bool>,
    _claim: ShareClaim,
}

pub(crate) fn attach_source(
    attach: &Attach<'_>,
    source: &Source<'_>,
    scope: &mut Amqp10Scope<'_, '_>,
) -> Result<AttachStep, Amqp10Error> {
    let kind = kind_of(source.capabilities);
    if source.dynamic {
        return temporary::create(kind, attach_to_created, scope);
    }
    let request = SourceRequest::of(
        source,
        destination_of(source.address.unwrap_or_default(), kind),
        scope,
    )?;
    proceed(attach, request, None, scope)
}

fn attach_to_created(
    attach: &Attach<'_>,
    place: DestinationName,
    scope: &mut Amqp10Scope<'_, '_>,
) -> Result<AttachStep, Amqp10Error> {
    let request = SourceRequest::of(
        &attach.source.unwrap_or_default(),
        place.destination(),
        scope,
    );
    proceed(
        attach,
        request.inspect_err(|_| temporary::remove(&place, scope))?,
        None,
        scope,
    )
}

/// For an existing durable subscription, which keeps its topics and selector.
pub(super) fn attach_to_subscription(
    queue: QueueId,
    topics: Destination,
    source: &Source<'_>,
    scope: &mut Amqp10Scope<'_, '_>,
) -> Result<AttachStep, Amqp10Error> {
    // A subscription whose creation was interrupted has no topic.
    let topics = if topics.physical_name.is_empty() {
        Destination::topic(">")
    } else {
        topics
    };
    let request = SourceRequest::of(source, topics, scope)?;
    let options = request.options_for_subscription(SubscriptionKind::Durable);
    let terminus = SourceTerminus::of(source, &request, None, scope.cx.topology.work())?;
    let node = JmsSource::new(request, Some((queue, SubscriptionKind::Durable)), scope)?;
    Ok(node.attach_step(terminus, Some((queue, options))))
}

/// Runs again after each change of the topology.
fn proceed(
    attach: &Attach<'_>,
    request: SourceRequest,
    refusal: Option<Refusal>,
    scope: &mut Amqp10Scope<'_, '_>,
) -> Result<AttachStep, Amqp10Error> {
    let created = request.is_dynamic.then(|| request.places[0].clone());
    let step = prepare(attach, request, refusal, scope);
    if let (Err(_), Some(place)) = (&step, created) {
        temporary::remove(&place, scope);
    }
    step
}

fn prepare(
    attach: &Attach<'_>,
    request: SourceRequest,
    refusal: Option<Refusal>,
    scope: &mut Amqp10Scope<'_, '_>,
) -> Result<AttachStep, Amqp10Error> {
    let again = |token, request| {
        Ok(AttachStep::after(token, |attach, answer, scope| {
            proceed(attach, request, answer.err(), scope)
        }))
    };
    let (source, session) = (attach.source.unwrap_or_default(), scope.client.session);
    scope.shared.jms.state(scope.cx.names).authorize_consumer(
        &request.places,
        &scope.client.rights,
        scope.cx,
    )?;
    let work = scope.cx.topology.work();
    let filter = consumer_filter(&scope.connection_id(), &request.info, work)?;
    let mut terminus = SourceTerminus::of(&source, &request, filter.clone(), work)?;
    let wanted = ConsumerSources::by_kind(request.places.clone());
    let kind = SubscriptionKind::of(&source);
    if wanted.shares_window() && request.info.browser {
        return Err(Amqp10Error::not_implemented("a browser of several queues"));
    }
    if kind != SubscriptionKind::Own && !wanted.topics.is_empty() && !wanted.queues.is_empty() {
        return Err(Amqp10Error::invalid_field(
            "a durable or shared subscription cannot have queues",
        ));
    }
    for place in &wanted.queues {
        let missing = scope.shared.jms.state(scope.cx.names).queue_to_create(
            place,
            session,
            &scope.client.rights,
            scope.cx,
        )?;
        if let Some(name) = missing {
            return again(scope.create_queue(&name, refusal)?, request);
        }
    }
    let mut subscribed = None;
    if !wanted.topics.is_empty() {
        wanted
            .topics
            .iter()
            .for_each(|topic| scope.register_topic(topic));
        scope.client.jms.has_no_local |= request.info.no_local;
        let consumer = (request.number, &request.info);
        let asked =
            subscription::subscription_of(attach, consumer, &wanted.topics, filter.clone(), scope)?;
        match subscription::prepare(&asked, refusal, scope)? {
            Ok(queue) => subscribed = Some((queue, request.options_for_subscription(kind))),
            Err(token) => return again(token, request),
        }
    }

    let mut node = JmsSource::new(
        request,
        subscribed.as_ref().map(|(queue, _)| (*queue, kind)),
        scope,
    )?;
    let options = node.request.options(terminus.predicate.take());
    if wanted.shares_window() {
        node.queues = Some(LinkQueues::of(&wanted, options, subscribed, scope)?);
        return Ok(node.attach_step(terminus, None));
    }
    let consumer = match subscribed {
        Some(consumer) => consumer,
        None => {
            let place = &wanted.queues[0];
            let missing = || {
                Amqp10Error::new(
                    amqp10::condition::NOT_FOUND,
                    format!("no {}", place.qualified()),
                )
            };
            let queue = scope.cx.names.queue(&place.name).ok_or_else(missing)?;
            (queue.id, with_policy(options, place, scope))
        }
    };
    Ok(node.attach_step(terminus, Some(consumer)))
}

/// A policy can make all consumers of a queue exclusive ones.
pub(super) fn with_policy(
    mut options: ConsumerOptions,
    queue: &DestinationName,
    scope: &Amqp10Scope<'_, '_>,
) -> ConsumerOptions {
    if !options.ack_mode.browses() && scope.shared.jms.settings.policies.of(queue).is_exclusive {
        options.exclusivity = jms::single_active(i8::try_from(options.priority).unwrap_or(0));
    }
    options
}

impl SourceRequest {
    fn of(
        source: &Source<'_>,
        destination: Destination,
        scope: &mut Amqp10Scope<'_, '_>,
    ) -> Result<SourceRequest, Amqp10Error> {
        let (places, options) = split_composite(&destination)?;
        let has_topic = places.iter().any(|place| place.kind.is_topic());
        let mut info = ConsumerInfo {
            // JMS clients also ask for copies of a topic's messages.
            browser: source.distribution_mode == Some(COPY) && !has_topic,
            destination: Some(destination),
            prefetch_size: 1,
            ..ConsumerInfo::default()
        };
        for (_, value) in source.filter {
            match Filter::from_value(value)? {
                Filter::Selector(_) if info.selector.is_some() => {
                    return Err(Amqp10Error::invalid_field(
                        "a source can have only one selector",
                    ));
                }
                Filter::Selector(text) => info.selector = Some(text.into()),
                Filter::NoLocal => info.no_local = true,
                Filter::Sql(_) | Filter::Properties(_) | Filter::ApplicationProperties(_)
                    if has_topic =>
                {
                    return Err(Amqp10Error::not_implemented(
                        "filter expressions on a JMS topic; use a selector, or the address /topic/KEY",
                    ));
                }
                _ => {}
            }
        }
        apply_options(&options, &mut info);
        info.no_local &= has_topic;
        if info.retroactive || places.iter().any(DestinationName::is_advisory) {
            return Err(Amqp10Error::not_implemented(
                "advisory topics and retroactive consumers; use OpenWire or STOMP",
            ));
        }
        Ok(SourceRequest {
            number: scope.client.jms.new_number(),
            info,
            places,
            is_dynamic: source.dynamic,
        })
    }

    fn options(&self, filter: Option<Arc<Predicate>>) -> ConsumerOptions {
        let info = &self.info;
        ConsumerOptions {
            ack_mode: if info.browser {
                AckMode::Browse
            } else {
                AckMode::Manual
            },
            exclusivity: if info.exclusive {
                jms::single_active(info.priority)
            } else {
                Exclusivity::Shared
            },
            priority: info.priority.into(),
            filter,
            credit: Credit::None,
            ack_timeout_ms: None,
            start: StreamStart::Next,
        }
    }

    /// The bindings of a subscription filter its messages.
    fn options_for_subscription(&self, kind: SubscriptionKind) -> ConsumerOptions {
        let mut options = self.options(None);
        if kind == SubscriptionKind::Durable {
            options.exclusivity = Exclusivity::Exclusive;
        }
        options
    }

    /// Watchers know each part of a composite by a number of its own.
    fn numbered_places(&self) -> impl Iterator<Item = (u64, &DestinationName)> {
        (self.number * COMPOSITE_MAX as u64..).zip(&self.places)
    }
}

impl JmsSource {
    fn new(
        request: SourceRequest,
        subscription: Option<(QueueId, SubscriptionKind)>,
        scope: &Amqp10Scope<'_, '_>,
    ) -> Result<JmsSource, Amqp10Error> {
        let claim = scope
            .shared
            .jms
            .state(scope.cx.names)
            .consumer_shares
            .claim_consumer(&scope.client.user_id())?;
        Ok(JmsSource {
            request,
            subscription,
            queues: None,
            is_announced: Cell::new(false),
            _claim: claim,
        })
    }

    fn attach_step(
        self,
        terminus: SourceTerminus,
        consumer: Option<(QueueId, ConsumerOptions)>,
    ) -> AttachStep {
        let selector = self
            .request
            .info
            .selector
            .as_ref()
            .map(|text| text.to_str().into());
        let source = LinkSource {
            node: Rc::new(self),
            consumer,
            filters: terminus.reports,
            selector,
        };
        AttachStep::Source(Box::new(source), terminus.answer)
    }
}

impl SourceTerminus {
    /// The answer has the filters in effect. Filter expressions are for queues: they may read the time, which the
    /// binding of a subscription cannot.
    fn of(
        asked: &Source<'_>,
        request: &SourceRequest,
        selected: Option<Arc<Predicate>>,
        work: &WorkAccount,
    ) -> Result<SourceTerminus, Amqp10Error> {
        let has_topic = request.places.iter().any(|place| place.kind.is_topic());
        let (mut no_local, mut others) = (None, Vec::new());
        for (key, value) in asked.filter {
            match Filter::from_value(value)? {
                Filter::NoLocal => no_local = Some((key, value)).filter(|_| request.info.no_local),
                Filter::Selector(_) => others.push((key, value)),
                _ => others.extend((!has_topic).then_some((key, value))),
            }
        }
        let mut in_effect = FiltersInEffect::read(Map::of(&others), QueueType::Classic, work)?;
        if in_effect.arguments != amqp::Table::new() {
            return Err(Amqp10Error::invalid_field(
                "the filters of streams need the address /queues/NAME",
            ));
        }
        // Otherwise the selector is an option of the address.
        let is_included = in_effect.selector.as_deref()
            == request.info.selector.as_ref().and_then(|it| it.as_str());
        let selected = selected.filter(|_| !is_included).map(Arc::unwrap_or_clone);
        let predicate = in_effect.take_predicate(selected)?.map(Arc::new);
        in_effect.echoed.extend(no_local);
        let created = request.is_dynamic.then(|| request.places[0].qualified());
        let answer = AttachAnswer {
            offered_capabilities: if has_topic {
                &[]
            } else {
                filters::CAPABILITIES
            },
            ..AttachAnswer::of_source(&Source {
                address: created.as_deref().or(asked.address),
                filter: Map::of(&in_effect.echoed),
                default_outcome: Some(
                    asked
                        .default_outcome
                        .map_or_else(failed, |it| without_details(&it)),
                ),
                dynamic_node_properties: Map::default(),
                ..*asked
            })
        };
        Ok(SourceTerminus {
            answer,
            reports: in_effect.reports,
            predicate,
        })
    }
}

impl SourceNode for JmsSource {
    fn describe(&self, delivery: &Delivery, record: &Record<'_>) -> Amqp10Delivery<'_> {
        let places = &self.request.places;
        let is_of_topic = self
            .subscription
            .is_some_and(|(queue, _)| queue == delivery.queue);
        let place = places
            .iter()
            .find(|it| it.kind.is_topic() == is_of_topic)
            .unwrap_or(&places[0]);
        Amqp10Delivery {
            // Qpid JMS derives `JMSRedelivered` from the count alone.
            delivery_count: redelivery_counter(delivery, &record.envelope),
            redelivered: delivery.redelivered,
            jms_source: Some((place.kind, place.shown_name())),
            name: Some(delivery.name()),
            ..Amqp10Delivery::default()
        }
    }

    fn outcome(
        &self,
        outcome: &Outcome<'_>,
        queue: QueueId,
        scope: &Amqp10Scope<'_, '_>,
    ) -> DeliveryOutcome {
        // A message that is rejected in the dead-letter queue itself is discarded.
        let reject = || {
            let is_dead = scope
                .cx
                .names
                .queue(DEAD_LETTERS)
                .is_some_and(|it| it.id == queue);
            DeliveryOutcome::Reject {
                fallback: (!is_dead).then(dead_letter),
                cause: None,
            }
        };
        match outcome {
            Outcome::Accepted => DeliveryOutcome::Accept,
            Outcome::Rejected(_) => reject(),
            Outcome::Modified(modified) if modified.undeliverable_here => reject(),
            Outcome::Modified(modified) if modified.delivery_failed => {
                DeliveryOutcome::ReleaseCounted
            }
            Outcome::Modified(_) | Outcome::Released | Outcome::Declared(_) => {
                DeliveryOutcome::ReleaseUntouched
            }
        }
    }

    fn default_outcome(&self) -> Outcome<'static> {
        failed()
    }

    fn instead_of_rejection(
        &self,
        queue: QueueId,
        redeliveries: u32,
        scope: &mut Amqp10Scope<'_, '_>,
    ) -> Option<DeliveryOutcome> {
        let jms = scope.shared.jms.state(scope.cx.names);
        let topic = self
            .request
            .places
            .iter()
            .find(|place| place.kind.is_topic());
        let spec = &scope.cx.topology.queue_by_id(queue)?.spec;
        jms.settings
            .plugins
            .redelivery
            .as_ref()?
            .outcome(spec, topic, redeliveries, scope.cx)
    }

    fn hides(&self, delivery: &Delivery, record: &Record<'_>, scope: &Amqp10Scope<'_, '_>) -> bool {
        let rights = &scope.client.rights;
        let subscribed = self.request.info.destination.as_ref();
        self.subscription
            .is_some_and(|(queue, _)| queue == delivery.queue)
            && rights.filters_topics(scope.cx)
            && subscribed.is_some_and(|it| JmsRights(rights).is_hidden(it, record, scope.cx))
    }

    fn check_again(&self, review: &RightsReview<'_, '_>) -> Result<(), Amqp10Error> {
        Ok(JmsRights(review.rights).authorize_reading(&self.request.places, review.cx)?)
    }

    fn queues(&self) -> Option<&Rc<LinkQueues>> {
        self.queues.as_ref()
    }

    fn attached(&self, scope: &mut Amqp10Scope<'_, '_>) {
        scope.client.jms.keep_client_id();
        scope.announce_connection();
        self.is_announced.set(true);
        for (number, place) in self.request.numbered_places() {
            let connection_id = (&*scope.connection_id()).into();
            let info = Box::new(ConsumerInfo {
                consumer_id: Some(ConsumerId {
                    connection_id,
                    session_id: 1,
                    value: number.cast_signed(),
                }),
                destination: Some(place.destination()),
                ..self.request.info.clone()
            });
            scope.notify_host(ClientNotice::Subscribed(
                scope.client.session,
                number,
                place.clone(),
                info,
            ));
        }
    }

    fn detached(&self, end: LinkEnding, scope: &mut Amqp10Scope<'_, '_>) {
        if let Some(queues) = &self.queues {
            queues.detach(scope);
        }
        for (number, _) in self
            .request
            .numbered_places()
            .filter(|_| self.is_announced.get())
        {
            scope.notify_host(ClientNotice::Unsubscribed(scope.client.session, number));
        }
        // The queue of an own subscription goes with its consumer, but may never have had one.
        if let Some((queue, kind)) = self.subscription
            && ((kind.is_durable() && end == LinkEnding::Closed)
                || (kind == SubscriptionKind::Own && !self.is_announced.get()))
        {
            subscription::unsubscribe(queue, scope);
        }
        if self.request.is_dynamic {
            temporary::remove(&self.request.places[0], scope);
        }
    }
}
