//! Opens and closes subscriptions.

use std::collections::BTreeMap;
use std::sync::Arc;

use amqp::error::SHORT_STRING_MAX;
use amqp::{AmqpValue, Table, TableRef};
use broker::command_batch::{AckMode, TakeOver};
use broker::filter::{Literal, Predicate};
use broker::limits_met::Limit;
use broker::work::WorkAccount;
use declarations::activemq::names::TOPICS;
use declarations::forbidden::Forbidden;
use declarations::rabbitmq::names;
use formats::openwire::view::SENDER;
use formats::selector::{self, CONVERTING};
use gateway::guard::RightsReview;
use jms::map_forms::StompForm;
use jms::{ClientNotice, STOMP_SUBSCRIPTION, stomp_subscription_queue};
use openwire::{ConsumerInfo, DestinationKind};
use stomp::StompFrame;

use super::declaration::{AbandonedQueue, QueueHeaders, StompDeclaration, durable_queue};
use super::destination::{RabbitmqDestination, TEMP_QUEUE};
use super::error::{AdapterError, AdapterResult};
use super::headers::{durable, flag, kept, number, too_long};
use super::steps::AdapterStep;
use super::subscriptions::{AdapterSubscription, SettledScope, tag_of};
use super::{AT, CHANNEL, StompAdapter};
use crate::connection::{AmqpConnection, AmqpScope};
use crate::consuming::ConsumeRequest;

const OFFSET: &str = "x-stream-offset";
const FILTER: &str = "x-stream-filter";
const MATCH_UNFILTERED: &str = "x-stream-match-unfiltered";

const PREFETCH: Limit = Limit::set_by(
    "prefetch of a STOMP subscription",
    "stomp.max_prefetch_count",
);
/// What bridges are told of a subscription without a window: ActiveMQ's default for queues.
const ADVISED_PREFETCH: u16 = 1_000;

/// What a SUBSCRIBE says about its consumer.
pub(super) struct StompConsumer {
    mode: AckMode,
    /// 0 is no limit.
    prefetch: u16,
    /// An encoded table.
    arguments: Vec<u8>,
    selector: Option<Predicate>,
    single_active: Option<TakeOver>,
}

impl StompConsumer {
    pub fn plain(mode: AckMode) -> StompConsumer {
        StompConsumer {
            mode,
            prefetch: 0,
            arguments: Vec::new(),
            selector: None,
            single_active: None,
        }
    }

    /// ActiveMQ's headers for a consumer of a queue apply, too.
    fn of(
        frame: &StompFrame<'_>,
        scope: SettledScope,
        work: &WorkAccount,
    ) -> AdapterResult<StompConsumer> {
        let mut arguments = Table::new();
        let priority = number::<i32>(frame, "x-priority")?.or(number(frame, "activemq.priority")?);
        if let Some(priority) = priority {
            arguments = arguments.with("x-priority", priority);
        }
        if let Some(text) = frame.header(OFFSET) {
            let offset = stream_offset(text.trim());
            let offset = offset.ok_or_else(|| AdapterError::header(OFFSET, text))?;
            arguments = arguments.with(OFFSET, offset);
        }
        if let Some(text) = frame.header(FILTER) {
            let values = text.split(',').filter(|value| !value.is_empty());
            arguments = arguments.with(FILTER, Vec::from_iter(values.map(AmqpValue::from)));
        }
        if let Some(value) = flag(frame, MATCH_UNFILTERED)? {
            arguments = arguments.with(MATCH_UNFILTERED, value);
        }
        let size = number::<u32>(frame, "activemq.prefetchSize")?;
        let size = size.map(|size| u16::try_from(size).unwrap_or(u16::MAX));
        let is_exclusive = flag(frame, "activemq.exclusive")? == Some(true);
        Ok(StompConsumer {
            mode: match scope {
                SettledScope::Automatic => AckMode::Auto,
                SettledScope::Cumulative | SettledScope::Individual => AckMode::Manual,
                SettledScope::Nothing => AckMode::Browse,
            },
            prefetch: number(frame, "prefetch-count")?.or(size).unwrap_or(0),
            arguments: arguments.to_bytes(),
            selector: selector_of(frame, work)?,
            single_active: is_exclusive.then_some(match priority {
                Some(127) => TakeOver::Always,
                _ => TakeOver::FromLowerPriority,
            }),
        })
    }

    /// How advisories describe the consumer, without its id and queue.
    fn info(&self, frame: &StompFrame<'_>) -> AdapterResult<ConsumerInfo> {
        let priority = number::<i32>(frame, "x-priority")?.or(number(frame, "activemq.priority")?);
        let prefetch = Some(self.prefetch).filter(|count| *count > 0);
        Ok(ConsumerInfo {
            browser: self.mode == AckMode::Browse,
            prefetch_size: prefetch.unwrap_or(ADVISED_PREFETCH).into(),
            dispatch_async: true,
            selector: selector_text(frame).map(|text| format!("{CONVERTING}{text}").into()),
            no_local: is_no_local(frame)?,
            exclusive: self.single_active.is_some(),
            priority: priority.unwrap_or(0).clamp(-128, 127) as i8,
            ..ConsumerInfo::default()
        })
    }

    /// Leaves out the messages of a connection.
    fn exclude_sender(&mut self, id: &str) {
        let foreign = Predicate::differs(SENDER, Literal::Text(id.into()));
        self.selector = Some(match self.selector.take() {
            Some(selected) => selected.and(foreign),
            None => foreign,
        });
    }
}

/// The consumer checks a text, such as `first`.
fn stream_offset(text: &str) -> Option<AmqpValue> {
    match text.split_once('=') {
        Some(("offset", number)) => number.parse().ok().map(AmqpValue::I64),
        Some(("timestamp", seconds)) => seconds.parse().ok().map(AmqpValue::Timestamp),
        Some(_) => None,
        None => Some(text.into()),
    }
}

fn selector_text<'f>(frame: &'f StompFrame<'_>) -> Option<&'f str> {
    let text = frame
        .header("selector")
        .or(frame.header("activemq.selector"));
    text.filter(|text| !text.trim().is_empty())
}

fn is_no_local(frame: &StompFrame<'_>) -> AdapterResult<bool> {
    Ok(flag(frame, "activemq.noLocal")? == Some(true))
}

fn selector_of(frame: &StompFrame<'_>, work: &WorkAccount) -> AdapterResult<Option<Predicate>> {
    let Some(text) = selector_text(frame) else {
        return Ok(None);
    };
    // All properties of STOMP messages are texts.
    let parsed = selector::parse(&format!("{CONVERTING}{text}"), work);
    parsed.map_err(|why| why.explain(AdapterError::header("selector", text), AdapterError::at))
}

fn settled_scope(frame: &StompFrame<'_>) -> AdapterResult<SettledScope> {
    let scope = match frame.header("ack") {
        Some("client") => SettledScope::Cumulative,
        Some("client-individual") => SettledScope::Individual,
        Some("auto") | None => SettledScope::Automatic,
        Some(other) => return Err(AdapterError::header("ack", other)),
    };
    match flag(frame, "browser")? {
        Some(true) => Ok(SettledScope::Nothing),
        Some(false) | None => Ok(scope),
    }
}

/// Refuses ActiveMQ's headers without which the client would get other messages than it expects.
fn check_obeyed(frame: &StompFrame<'_>, has_own_queue: bool) -> AdapterResult<()> {
    let names = ["activemq.subscriptionName", "activemq.subcriptionName"];
    let is_named = names.iter().any(|name| frame.header(name).is_some());
    let detail = if is_named && has_own_queue && durable(frame)? != Some(true) {
        "A durable subscription needs durable:true and auto-delete:false"
    } else if has_own_queue && (selector_text(frame).is_some() || is_no_local(frame)?) {
        // The other messages would stay in its queue.
        "A subscription to a topic or an exchange cannot select messages"
    } else {
        return Ok(());
    };
    Err(AdapterError::frame("Invalid header", detail))
}

/// The header `id`, which is optional.
fn subscription_id<'f>(frame: &'f StompFrame<'_>) -> AdapterResult<Option<&'f str>> {
    match kept(frame, "id")? {
        Some(id) if id.starts_with(TEMP_QUEUE) => {
            let detail = format!("An id must not begin with {TEMP_QUEUE}");
            Err(AdapterError::frame("Invalid id", detail))
        }
        id => Ok(id),
    }
}

/// The name of the queue for a subscription to a topic or an exchange, and whether only this client knows it.
fn own_queue(
    frame: &StompFrame<'_>,
    key: &str,
    scope: &mut AmqpScope<'_, '_>,
) -> AdapterResult<(String, bool)> {
    let destination = frame.header("destination").unwrap_or_default();
    match (
        frame.header("x-queue-name"),
        durable(frame)?,
        frame.header("id"),
    ) {
        (Some(name), ..) if name.len() > SHORT_STRING_MAX => {
            Err(too_long("x-queue-name", SHORT_STRING_MAX))
        }
        (Some(name), ..) if !name.is_empty() => Ok((name.into(), false)),
        (_, Some(true), Some(id)) => Ok((durable_queue(destination, key, id, scope.cx), false)),
        (_, Some(true), None) => Ok((stomp_subscription_queue(destination, ""), false)),
        _ => Ok((names::generated(STOMP_SUBSCRIPTION, scope.cx.entropy), true)),
    }
}

/// The queue of the durable subscription to a topic that a frame names by its `destination` and `id`.
fn stored_queue(
    frame: &StompFrame<'_>,
    conn: &AmqpConnection,
    scope: &AmqpScope<'_, '_>,
) -> Option<Arc<str>> {
    let RabbitmqDestination::Topic(key) = RabbitmqDestination::of(frame, conn, scope).ok()? else {
        return None;
    };
    let (destination, id) = (frame.header("destination")?, frame.header("id")?);
    let name = durable_queue(destination, &key, id, scope.cx);
    let is_meant = frame.header("x-queue-name").is_none_or(|it| it == name);
    (is_meant && scope.cx.names.queue(&name).is_some()).then(|| name.into())
}

impl StompAdapter {
    pub(super) fn subscribe(
        &mut self,
        frame: &StompFrame<'_>,
        conn: &mut AmqpConnection,
        scope: &mut AmqpScope<'_, '_>,
    ) -> AdapterResult<()> {
        let destination = RabbitmqDestination::of(frame, conn, scope)?;
        let written = kept(frame, "destination")?.unwrap_or_default();
        let tag = tag_of(subscription_id(frame)?, written);
        if self.subscriptions.tagged(&tag).is_some() {
            let detail = format!("A subscription identified by '{tag}' already exists.");
            let message = "Duplicated subscription identifier";
            return Err(AdapterError::Final(message, detail.into()));
        }
        let settled_scope = settled_scope(frame)?;
        let mut consumer = StompConsumer::of(frame, settled_scope, scope.cx.topology.work())?;
        let (prefetch, max) = (consumer.prefetch, scope.shared.stomp.max_prefetch_count);
        if prefetch > max {
            let detail = format!("prefetch-count must not exceed {max}, got {prefetch}");
            return Err(AdapterError::frame("Invalid header", detail).at(PREFETCH));
        }
        let info = consumer.info(frame)?;
        let form = frame.header("transformation").map(|name| {
            StompForm::of_subscription(name)
                .map_err(|_| AdapterError::header("transformation", name))
        });
        let form = form.transpose()?.flatten();
        let mut subscription = AdapterSubscription {
            tag: tag.into(),
            destination: written.into(),
            is_of_topic: matches!(destination, RabbitmqDestination::Topic(_)),
            settled_scope,
            form,
            ..AdapterSubscription::default()
        };
        let settings = Arc::clone(&scope.shared.stomp);
        let route = destination.route(&settings.default_topic_exchange);
        subscription.source = (!route.0.is_empty()).then(|| (route.0.into(), route.1.into()));
        let watcher = self.watcher(&subscription, route, conn, scope)?;
        let queue = self.prepare_queue(frame, &destination, scope)?;
        if info.no_local {
            self.jms.has_no_local = true;
            consumer.exclude_sender(&self.jms.id);
        }
        let is_of_queue = destination.route(TOPICS).0.is_empty();
        if is_of_queue && !info.browser {
            let policies = &scope.shared.jms.settings.policies;
            if policies.named(DestinationKind::Queue, &queue).is_exclusive {
                (consumer.single_active).get_or_insert(TakeOver::FromLowerPriority);
            }
        }
        (subscription.queue, subscription.is_watcher) = (queue, watcher.is_some());
        let number = self.subscriptions.add(subscription);
        // A browser must see everything that this connection sent before it.
        if settled_scope == SettledScope::Nothing {
            self.steps.push_back(AdapterStep::Barrier);
        }
        self.steps.push_back(AdapterStep::Consume(number, consumer));
        if let Some(watcher) = watcher {
            self.steps.extend([
                // The RECEIPT precedes the advisories of what exists.
                AdapterStep::Finish,
                AdapterStep::Notify(ClientNotice::Watching(conn.session, number, watcher)),
                // The notice is taken when a batch ends.
                AdapterStep::Barrier,
            ]);
            return Ok(());
        }
        if let Some(notice) = self.jms.subscribed((number, route), info, conn) {
            self.steps.push_back(AdapterStep::Notify(notice));
        }
        self.steps.push_back(AdapterStep::Finish);
        Ok(())
    }

    /// Adds the steps that declare and bind the queue of a subscription. Returns its name.
    fn prepare_queue(
        &mut self,
        frame: &StompFrame<'_>,
        destination: &RabbitmqDestination<'_>,
        scope: &mut AmqpScope<'_, '_>,
    ) -> AdapterResult<Arc<str>> {
        let headers = QueueHeaders::of(frame, durable(frame)?)?;
        let settings = Arc::clone(&scope.shared.stomp);
        let (exchange, key) = destination.route(&settings.default_topic_exchange);
        check_obeyed(frame, !exchange.is_empty())?;
        let (name, is_private) = match exchange {
            "" => (key.to_owned(), false),
            _ => own_queue(frame, key, scope)?,
        };
        let is_durable = headers.durable == Some(true);
        let declaration = match destination {
            RabbitmqDestination::ExistingQueue(_) => None,
            RabbitmqDestination::Queue(_) => headers.of_shared_queue(&name, scope.cx),
            RabbitmqDestination::Topic(_) => {
                // Nobody could come back for the queue.
                let is_exclusive = is_private && headers.auto_delete == Some(false);
                headers.declaration(&name, (is_durable, true, is_exclusive), scope.cx)
            }
            RabbitmqDestination::Exchange { .. } => {
                headers.declaration(&name, (is_durable, true, !is_durable), scope.cx)
            }
        };
        let queue = Arc::<str>::from(name);
        let is_left_over =
            |it: &StompDeclaration| !it.exclusive && (it.auto_delete || !exchange.is_empty());
        if declaration.as_ref().is_some_and(is_left_over) && scope.cx.names.queue(&queue).is_none()
        {
            self.abandoned = Some(AbandonedQueue {
                name: Arc::clone(&queue),
                is_private,
                is_declared: false,
            });
        }
        self.steps.extend(declaration.map(AdapterStep::Declare));
        if !exchange.is_empty() {
            self.steps.push_back(AdapterStep::Bind {
                queue: Arc::clone(&queue),
                exchange: exchange.into(),
                key: key.into(),
            });
        }
        Ok(queue)
    }

    pub(super) fn consume(
        &mut self,
        number: u64,
        consumer: StompConsumer,
        conn: &mut AmqpConnection,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        let (Some(subscription), Some(channel)) = (
            self.subscriptions.get_mut(number),
            conn.channels.find(CHANNEL),
        ) else {
            return;
        };
        channel.prefetch = consumer.prefetch;
        let asked = ConsumeRequest {
            queue: &subscription.queue,
            tag: &subscription.tag,
            mode: consumer.mode,
            exclusive: false,
            nowait: true,
            arguments: TableRef::parse(&consumer.arguments).unwrap_or_default(),
            selector: consumer.selector,
            single_active: consumer.single_active,
        };
        if let Err(error) = conn.consume(AT, &asked, scope) {
            self.refuse(error.into(), true, conn, scope);
        }
    }

    pub(super) fn unsubscribe(
        &mut self,
        frame: &StompFrame<'_>,
        conn: &AmqpConnection,
        scope: &AmqpScope<'_, '_>,
    ) -> AdapterResult<()> {
        let is_durable = durable(frame)? == Some(true);
        let (name, found) = match (subscription_id(frame)?, frame.header("destination")) {
            (Some(id), _) => (id, self.subscriptions.tagged(&tag_of(Some(id), ""))),
            (None, Some(to)) if !to.starts_with(TEMP_QUEUE) => {
                (to, self.subscriptions.of_destination(to))
            }
            (None, _) => {
                let detail = "UNSUBSCRIBE needs the header id or destination";
                return Err(AdapterError::frame("Missing destination or id", detail));
            }
        };
        if found.is_none()
            && is_durable
            && let Some(queue) = stored_queue(frame, conn, scope)
        {
            (self.steps).extend([AdapterStep::DeleteUnused(queue), AdapterStep::Finish]);
            return Ok(());
        }
        let (number, subscription) = found.ok_or_else(|| {
            AdapterError::frame(
                "No subscription found",
                format!("There is no subscription '{name}'"),
            )
        })?;
        // Only the subscription's own queue is ever deleted.
        let deleted = (is_durable && subscription.is_of_topic).then_some(&subscription.queue);
        if let (Some(queue), Some(named)) = (deleted, frame.header("x-queue-name"))
            && !named.is_empty()
            && **queue != *named
        {
            return Err(AdapterError::header("x-queue-name", named));
        }
        (self.steps).extend([
            AdapterStep::Cancel(number),
            AdapterStep::EndSubscription(number),
        ]);
        self.steps.extend(deleted.cloned().map(AdapterStep::Delete));
        if self.receipt.is_some() {
            self.steps.push_back(AdapterStep::Barrier);
        }
        self.steps.push_back(AdapterStep::Finish);
        Ok(())
    }

    /// The tags of the subscriptions whose topic or exchange the user may no longer read.
    pub fn revoked_topics(&self, review: &RightsReview<'_, '_>) -> BTreeMap<&str, Forbidden> {
        let revoked = self.subscriptions.open().filter_map(|subscription| {
            let (exchange, key) = subscription.source.as_ref()?;
            Some((
                &*subscription.tag,
                review.check_source(exchange, key).err()?,
            ))
        });
        revoked.collect()
    }

    /// The queue of a consumer was deleted, its deliveries are overdue, or its right is revoked.
    pub(super) fn cancelled(
        &mut self,
        tag: &str,
        conn: &mut AmqpConnection,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        let Some((number, subscription)) = self.subscriptions.tagged(tag) else {
            return;
        };
        let name = subscription
            .id()
            .unwrap_or(&subscription.destination)
            .to_owned();
        let detail = format!(
            "No more messages arrive from '{}'",
            subscription.destination
        );
        let named = Some(("subscription", &*name));
        self.write_error("Server cancelled subscription", &detail, named, conn, scope);
        self.end_subscription(number, conn, scope);
    }

    /// The subscription has no consumer any more.
    pub(super) fn end_subscription(
        &mut self,
        number: u64,
        conn: &mut AmqpConnection,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        self.subscriptions.end(number);
        self.jms.unsubscribed(number, conn, scope);
        self.release_if_ended(number, conn, scope);
    }
}
