//! Sends a message to JMS destinations: to all parts of a composite, or to none.
//!
//! A message waits while its queue is created, or its destination is full. Later ones of its link wait behind it, and
//! the sender's credit is not renewed for them.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::rc::{Rc, Weak};

use broker::command_batch::MessageCopies;
use broker::refusal::Refusal;
use declarations::activemq::destination::DestinationName;
use formats::amqp10::received::ReceivedAmqp10;
use jms::{
    JmsRights, JobSender, JobTimes, ScheduledJob, SpaceRequest, is_management, missing_target,
};

use super::destination::JmsPlaces;
use super::held_bytes::{HeldPayload, HeldPayloads};
use super::routes::JmsRoute;
use super::space::SendPause;
use super::{schedule, transactions};
use crate::client::LinkNumber;
use crate::error::Amqp10Error;
use crate::incoming::publish::check_user_id;
use crate::incoming::{ArrivedMessage, TransferReceipt, TransferVerdict};
use crate::scope::Amqp10Scope;
use crate::session::Amqp10Session;

/// Further messages of a connection are rejected.
const WAITING_BYTES_MAX: usize = 64 << 20;
const STATISTICS: &str = "ActiveMQ.Statistics.";

/// The messages of one link, which belong to the work that continues them.
type SendLane = RefCell<VecDeque<WaitingSend>>;

#[derive(Default)]
pub(super) struct WaitingSends {
    lanes: BTreeMap<LinkNumber, Weak<SendLane>>,
    bytes: HeldPayloads,
}

impl WaitingSends {
    /// The memory of their messages.
    pub fn held_bytes(&self) -> usize {
        self.bytes.total()
    }
}

struct WaitingSend {
    places: JmsPlaces,
    receipt: TransferReceipt,
    transaction: Option<Box<[u8]>>,
    payload: HeldPayload,
    progress: SendProgress,
}

/// What earlier attempts of a send have left.
#[derive(Default)]
struct SendProgress {
    space: Option<SpaceRequest>,
    /// The answer to the creation of a queue.
    refusal: Option<Refusal>,
}

enum SendStep {
    Done(TransferVerdict),
    Wait(SendPause),
}

pub(super) fn send(
    places: &JmsPlaces,
    message: &ArrivedMessage<'_>,
    parsed: &ReceivedAmqp10<'_>,
    session: &mut Amqp10Session,
    scope: &mut Amqp10Scope<'_, '_>,
) -> Result<TransferVerdict, Amqp10Error> {
    let (link, mut progress) = (message.receipt.link, SendProgress::default());
    scope.client.jms.has_sent = true;
    // In a transaction the commit waits for space, and must not overtake its messages.
    let keeps_order = message.transaction.is_none();
    if keeps_order
        && let Some(lane) = scope
            .client
            .jms
            .waiting
            .lanes
            .get(&link)
            .and_then(Weak::upgrade)
    {
        lane.borrow_mut()
            .push_back(WaitingSend::of(places, message, progress, scope)?);
        return Ok(TransferVerdict::Pending);
    }
    let pause = match attempt(places, (message, parsed), &mut progress, session, scope)? {
        SendStep::Done(verdict) => return Ok(verdict),
        SendStep::Wait(pause) => pause,
    };
    let lane = Rc::new(RefCell::new(VecDeque::from([WaitingSend::of(
        places, message, progress, scope,
    )?])));
    if keeps_order {
        let lanes = &mut scope.client.jms.waiting.lanes;
        lanes.retain(|_, lane| lane.strong_count() > 0);
        lanes.insert(link, Rc::downgrade(&lane));
    }
    continue_after(pause, lane, session.channel, scope);
    Ok(TransferVerdict::Pending)
}

impl WaitingSend {
    fn of(
        places: &JmsPlaces,
        message: &ArrivedMessage<'_>,
        progress: SendProgress,
        scope: &Amqp10Scope<'_, '_>,
    ) -> Result<WaitingSend, Amqp10Error> {
        let limit = ("messages that wait for space", WAITING_BYTES_MAX);
        Ok(WaitingSend {
            places: Rc::clone(places),
            receipt: message.receipt,
            transaction: message.transaction.map(Box::from),
            payload: scope.client.jms.waiting.bytes.hold(
                &[message.payload],
                size_of_val(&**places),
                limit,
                scope,
            )?,
            progress,
        })
    }

    fn attempt(
        &mut self,
        session: &mut Amqp10Session,
        scope: &mut Amqp10Scope<'_, '_>,
    ) -> Result<SendStep, Amqp10Error> {
        let message = ArrivedMessage {
            receipt: self.receipt,
            transaction: self.transaction.as_deref(),
            payload: self.payload.lend(scope),
        };
        let parsed = ReceivedAmqp10::parse(message.payload)?;
        attempt(
            &self.places,
            (&message, &parsed),
            &mut self.progress,
            session,
            scope,
        )
    }
}

/// The messages of a link that has ended are dropped. They have no outcome.
fn continue_after(
    pause: SendPause,
    lane: Rc<SendLane>,
    channel: u16,
    scope: &mut Amqp10Scope<'_, '_>,
) {
    pause.then(channel, scope, move |session, answer, scope| {
        let mut refusal = answer.err();
        let take_next = || lane.borrow_mut().pop_front();
        while let Some(mut next) =
            take_next().filter(|it| scope.client.links.find(it.receipt.link).is_some())
        {
            next.progress.refusal = refusal.take();
            match next.attempt(session, scope) {
                Ok(SendStep::Done(verdict)) => session.conclude(next.receipt, verdict, scope),
                Ok(SendStep::Wait(pause)) => {
                    lane.borrow_mut().push_front(next);
                    return continue_after(pause, Rc::clone(&lane), channel, scope);
                }
                Err(error) => {
                    transactions::send_failed(next.transaction.as_deref(), &error, scope);
                    session.conclude(next.receipt, TransferVerdict::Rejected(error), scope);
                }
            }
        }
    });
}

fn attempt(
    places: &[DestinationName],
    (message, parsed): (&ArrivedMessage<'_>, &ReceivedAmqp10<'_>),
    progress: &mut SendProgress,
    session: &mut Amqp10Session,
    scope: &mut Amqp10Scope<'_, '_>,
) -> Result<SendStep, Amqp10Error> {
    if let Some(claimed) = parsed.user_id() {
        check_user_id(claimed, scope)?;
    }
    let times = schedule::times_of(parsed, scope)?;
    let first = route_to(&places[0], times.as_ref(), scope)?;
    let others = places[1..]
        .iter()
        .map(|place| route_to(place, times.as_ref(), scope));
    let mut others = others.collect::<Result<Vec<_>, _>>()?;
    // Each part has a job of its own.
    if times.is_some()
        && MessageCopies::bytes(others.len(), message.payload.len()) > MessageCopies::BYTES_MAX
    {
        return Err(Amqp10Error::too_many_copies());
    }
    if let Some(name) = places.iter().find_map(|it| {
        it.missing_queue(scope.cx.names)
            .or_else(|| missing_target(it, scope.cx))
    }) {
        return Ok(SendStep::Wait(SendPause::Short(
            scope.create_queue(&name, progress.refusal.take())?,
        )));
    }
    if let Some(id) = message.transaction {
        others.insert(0, first);
        return transactions::send_to_places(id, (message, parsed), others, session, scope)
            .map(SendStep::Done);
    }
    if scope.may_be_full() {
        let is_persistent = JmsRoute::is_persistent(parsed, scope);
        let request = progress.space.get_or_insert_with(|| {
            let places = places.iter().map(|place| (place.clone(), is_persistent));
            scope
                .shared
                .jms
                .state(scope.cx.names)
                .request_space(places, scope.cx.now)
        });
        if let Some(pause) = scope.await_space(request)? {
            return Ok(SendStep::Wait(pause));
        }
    }
    if others.is_empty() {
        return first
            .publish((parsed, message.payload), message.receipt, scope)
            .map(SendStep::Done);
    }
    others.insert(0, first);
    let receipt = message.receipt;
    let token = transactions::atomically(scope, |scope| {
        let part = TransferReceipt {
            is_settled: true,
            ..receipt
        };
        JmsRoute::publish_all(&others, (parsed, message.payload), part, scope)
    });
    token.then(session.channel, scope, move |session, answer, scope| {
        let verdict = answer.map_or_else(
            |it| TransferVerdict::Rejected(it.into()),
            |_| TransferVerdict::Accepted,
        );
        session.conclude(receipt, verdict, scope);
    });
    Ok(SendStep::Done(TransferVerdict::Pending))
}

/// Checks the rights for one destination.
#[inline]
fn route_to(
    place: &DestinationName,
    times: Option<&JobTimes>,
    scope: &mut Amqp10Scope<'_, '_>,
) -> Result<JmsRoute, Amqp10Error> {
    let (rights, jms) = (&scope.client.rights, scope.shared.jms.state(scope.cx.names));
    let is_statistics = jms.settings.plugins.statistics && place.name.starts_with(STATISTICS);
    if is_statistics || (is_management(place) && jms.settings.scheduler.is_on) {
        return Err(Amqp10Error::not_implemented(&format!(
            "requests to {}; use OpenWire or STOMP",
            place.name
        )));
    }
    let permit = JmsRights(rights).check_send(place, scope.cx)?;
    jms.authorize_first_use(place, rights, scope.cx)?;
    let mut sender = JobSender {
        rights,
        settings: &jms.settings.scheduler,
        cx: scope.cx,
    };
    let job = times
        .map(|times| ScheduledJob::at(times, None, place, 0, &mut sender))
        .transpose()?;
    drop(jms);
    scope.register_topic(place);
    Ok(JmsRoute {
        place: place.clone(),
        permit,
        job,
        sent: scope.cx.now,
    })
}
