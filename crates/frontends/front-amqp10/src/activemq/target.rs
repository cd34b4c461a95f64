//! Links that send to JMS destinations.

use std::rc::Rc;

use amqp10::{Attach, Target, TargetOrCoordinator};
use broker::refusal::Refusal;
use declarations::activemq::destination::{DestinationName, split_composite};
use formats::amqp10::received::ReceivedAmqp10;
use gateway::guard::Rehearsal;
use jms::JmsRights;
use openwire::DestinationKind;

use super::destination::{JmsPlaces, destination_of, kind_of};
use super::{send, temporary};
use crate::error::Amqp10Error;
use crate::incoming::{ArrivedMessage, TransferVerdict};
use crate::node::{AttachAnswer, AttachStep, LinkEnding, TargetNode};
use crate::scope::Amqp10Scope;
use crate::session::Amqp10Session;

struct JmsTarget {
    places: JmsPlaces,
    /// The link has created its destination.
    is_dynamic: bool,
}

impl TargetNode for JmsTarget {
    fn rehearse(&self, _: &[u8], _: &Amqp10Scope<'_, '_>, rehearsal: &Rehearsal<'_, '_>) {
        jms::rehearse_send(&self.places, rehearsal);
    }

    /// As in JMS, a failed send does not end its producer.
    fn receive(
        &self,
        message: &ArrivedMessage<'_>,
        session: &mut Amqp10Session,
        scope: &mut Amqp10Scope<'_, '_>,
    ) -> Result<TransferVerdict, Amqp10Error> {
        let parsed = ReceivedAmqp10::parse(message.payload).map_err(Amqp10Error::from);
        let sent =
            parsed.and_then(|parsed| send::send(&self.places, message, &parsed, session, scope));
        Ok(sent.unwrap_or_else(TransferVerdict::Rejected))
    }

    fn detached(&self, _end: LinkEnding, scope: &mut Amqp10Scope<'_, '_>) {
        match self.is_dynamic {
            true => temporary::remove(&self.places[0], scope),
            false => count_producer(&self.places, -1, scope),
        }
    }
}

pub(crate) fn attach_target(
    _attach: &Attach<'_>,
    target: &Target<'_>,
    scope: &mut Amqp10Scope<'_, '_>,
) -> Result<AttachStep, Amqp10Error> {
    let kind = kind_of(target.capabilities);
    if target.dynamic {
        return temporary::create(kind, attach_to_created, scope);
    }
    let (places, _) = split_composite(&destination_of(target.address.unwrap_or_default(), kind))?;
    attach_to(target, places.into(), None, scope)
}

/// For a link or a message to this address.
pub(crate) fn rehearse_target(
    address: &str,
    kind: Option<DestinationKind>,
    rehearsal: &Rehearsal<'_, '_>,
) {
    let destination = destination_of(address, kind.unwrap_or(DestinationKind::Queue));
    if let Ok((places, _)) = split_composite(&destination) {
        jms::rehearse_send(&places, rehearsal);
    }
}

/// Sends a message of the anonymous relay. An error rejects it.
pub(crate) fn relay(
    to: &str,
    message: &ArrivedMessage<'_>,
    parsed: &ReceivedAmqp10<'_>,
    session: &mut Amqp10Session,
    scope: &mut Amqp10Scope<'_, '_>,
) -> Result<TransferVerdict, Amqp10Error> {
    let kind = parsed
        .jms_destination_kind()
        .unwrap_or(DestinationKind::Queue);
    let places = scope.client.jms.recent.places(to, kind)?;
    send::send(&places, message, parsed, session, scope)
}

/// A producer creates its queues.
fn attach_to(
    target: &Target<'_>,
    places: JmsPlaces,
    refusal: Option<Refusal>,
    scope: &mut Amqp10Scope<'_, '_>,
) -> Result<AttachStep, Amqp10Error> {
    for place in places.iter() {
        JmsRights(&scope.client.rights).check_send(place, scope.cx)?;
        scope.shared.jms.state(scope.cx.names).authorize_first_use(
            place,
            &scope.client.rights,
            scope.cx,
        )?;
    }
    let mut named = places.iter().filter(|place| !place.is_wildcard());
    if let Some(name) = named.find_map(|place| place.missing_queue(scope.cx.names)) {
        return Ok(AttachStep::after(
            scope.create_queue(&name, refusal)?,
            |attach, answer, scope| attach_to(&target_of(attach), places, answer.err(), scope),
        ));
    }
    places.iter().for_each(|place| scope.register_topic(place));
    count_producer(&places, 1, scope);
    Ok(attached(
        target,
        target.address,
        JmsTarget {
            places,
            is_dynamic: false,
        },
    ))
}

fn attach_to_created(
    attach: &Attach<'_>,
    place: DestinationName,
    _scope: &mut Amqp10Scope<'_, '_>,
) -> Result<AttachStep, Amqp10Error> {
    let address = place.qualified();
    Ok(attached(
        &target_of(attach),
        Some(&address),
        JmsTarget {
            places: [place].into(),
            is_dynamic: true,
        },
    ))
}

fn attached(asked: &Target<'_>, address: Option<&str>, node: JmsTarget) -> AttachStep {
    let own = Target {
        address,
        dynamic: asked.dynamic,
        capabilities: asked.capabilities,
        ..Target::default()
    };
    AttachStep::Target(Rc::new(node), AttachAnswer::of_target(&own.into()))
}

fn target_of<'a>(attach: &Attach<'a>) -> Target<'a> {
    match attach.target {
        Some(TargetOrCoordinator::Target(target)) => target,
        Some(TargetOrCoordinator::Coordinator(_)) | None => Target::default(),
    }
}

/// A destination with a producer is not idle.
fn count_producer(places: &[DestinationName], change: i32, scope: &Amqp10Scope<'_, '_>) {
    for place in places {
        scope
            .shared
            .jms
            .state(scope.cx.names)
            .producers
            .count(place, change);
    }
}
