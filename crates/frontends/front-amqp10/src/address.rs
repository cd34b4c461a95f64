//! Chooses the dialect: of a link by its terminus, and of a message on the anonymous relay by its `to`.
//!
//! RabbitMQ's addresses begin with `/queues/`, `/exchanges/` or a prefix of its format v1. All others are ActiveMQ's.
//! The server announces the properties of both brokers, so Qpid JMS prefixes every name, and `queue:///queues/a`
//! means `/queues/a`.
//!
//! A bare name is a queue in both brokers. It is RabbitMQ's with `amqp.bare_names_like_rabbitmq`, or if the link asks
//! for an offset in a stream. In both dialects, the queue that it creates is durable.
//!
//! Caveats: a JMS queue whose name begins like one of RabbitMQ's addresses cannot be reached. On the anonymous relay, a
//! bare name is always ActiveMQ's: RabbitMQ accepts none there.

use std::rc::Rc;

use amqp10::{Attach, Role, Source, Target, TargetOrCoordinator, TerminusDurability};
use formats::amqp10::received::ReceivedAmqp10;
use gateway::guard::Rehearsal;
use openwire::DestinationKind;

use crate::activemq::{self, named_kind};
use crate::error::Amqp10Error;
use crate::incoming::{ArrivedMessage, TransferVerdict};
use crate::node::{AttachAnswer, AttachStep, TargetNode};
use crate::rabbitmq::address::RabbitmqAddress;
use crate::rabbitmq::{self, direct_reply, filters, management};
use crate::scope::Amqp10Scope;
use crate::session::Amqp10Session;
use crate::settings::NAME_BYTES_MAX;

/// Qpid JMS puts one of them before every name, because `open` announces them.
pub(crate) const QUEUE_PREFIX: &str = "queue://";
pub(crate) const TOPIC_PREFIX: &str = "topic://";

pub(crate) fn attach(
    attach: &Attach<'_>,
    scope: &mut Amqp10Scope<'_, '_>,
) -> Result<AttachStep, Amqp10Error> {
    match (attach.role, &attach.source, &attach.target) {
        (Role::Receiver, Some(source), _) => attach_source(attach, source, scope),
        (Role::Receiver, None, _) => activemq::attach_without_source(attach, scope),
        (Role::Sender, _, Some(TargetOrCoordinator::Target(target))) => {
            attach_target(attach, target, scope)
        }
        (Role::Sender, _, Some(TargetOrCoordinator::Coordinator(_))) => {
            activemq::transactions::attach(attach, scope)
        }
        (Role::Sender, _, None) => attach_target(attach, &Target::default(), scope),
    }
}

/// Makes the checks of [`attach`].
pub(crate) fn rehearse(
    attach: &Attach<'_>,
    scope: &Amqp10Scope<'_, '_>,
    rehearsal: &Rehearsal<'_, '_>,
) {
    let (address, is_dynamic, capabilities) = match (attach.role, &attach.source, &attach.target) {
        (Role::Receiver, Some(it), _) => (it.address, it.dynamic, it.capabilities),
        (Role::Receiver, None, _) => return activemq::rehearse_source(attach, scope, rehearsal),
        (Role::Sender, _, Some(TargetOrCoordinator::Target(it))) => {
            (it.address, it.dynamic, it.capabilities)
        }
        (Role::Sender, _, Some(TargetOrCoordinator::Coordinator(_)) | None) => return,
    };
    if is_dynamic {
        rehearsal.rights.is_admitted(scope.cx);
        return;
    }
    let is_object =
        |it: &&str| !["", management::ADDRESS].contains(it) && it.len() <= NAME_BYTES_MAX;
    let (Some(text), kind) = (address.filter(is_object), named_kind(capabilities)) else {
        return;
    };
    let address = match bare_queue(attach, text, kind, scope) {
        Some(queue) => Ok(Some(queue)),
        None => in_rabbitmq_dialect(text, || kind),
    };
    match (attach.role, address) {
        (Role::Receiver, Ok(Some(address))) => rabbitmq::source::rehearse(&address, rehearsal),
        (Role::Receiver, Ok(None)) => activemq::rehearse_source(attach, scope, rehearsal),
        (Role::Sender, Ok(Some(address))) => rabbitmq::target::rehearse(&address, scope, rehearsal),
        (Role::Sender, Ok(None)) => activemq::rehearse_target(text, kind, rehearsal),
        (_, Err(_)) => {}
    }
}

fn attach_source(
    attach: &Attach<'_>,
    source: &Source<'_>,
    scope: &mut Amqp10Scope<'_, '_>,
) -> Result<AttachStep, Amqp10Error> {
    if source.dynamic && source.capabilities.contains(direct_reply::CAPABILITY) {
        return direct_reply::attach(attach, source, scope);
    }
    match source.address.filter(|_| !source.dynamic) {
        Some(management::ADDRESS) => management::attach(attach, scope),
        Some(text) => {
            let kind = named_kind(source.capabilities);
            if let Some(queue) = bare_queue(attach, text, kind, scope) {
                let durable = TerminusDurability::Configuration;
                let source = Some(Source { durable, ..*source });
                return rabbitmq::source::attach(&Attach { source, ..*attach }, queue, scope);
            }
            match in_rabbitmq_dialect(text, || kind)? {
                Some(address) => rabbitmq::source::attach(attach, address, scope),
                None => activemq::attach_source(attach, source, scope),
            }
        }
        None if source.dynamic => activemq::attach_source(attach, source, scope),
        None => Err(Amqp10Error::invalid_field("the source has no address")),
    }
}

fn attach_target(
    attach: &Attach<'_>,
    target: &Target<'_>,
    scope: &mut Amqp10Scope<'_, '_>,
) -> Result<AttachStep, Amqp10Error> {
    if target.dynamic {
        return activemq::attach_target(attach, target, scope);
    }
    match target.address {
        None | Some("") => {
            let answer = AttachAnswer::of_target(&plain_target(target).into());
            Ok(AttachStep::Target(Rc::new(AnonymousRelay), answer))
        }
        Some(management::ADDRESS) => management::attach(attach, scope),
        Some(text) => {
            let kind = named_kind(target.capabilities);
            if let Some(queue) = bare_queue(attach, text, kind, scope) {
                let durable = TerminusDurability::Configuration;
                return rabbitmq::target::attach(&Target { durable, ..*target }, queue, scope);
            }
            match in_rabbitmq_dialect(text, || kind)? {
                Some(address) => rabbitmq::target::attach(target, address, scope),
                None => activemq::attach_target(attach, target, scope),
            }
        }
    }
}

/// The queue of a link whose address is a bare name, if that is RabbitMQ's. `jms_kind` is the kind of destination that
/// the client has named.
fn bare_queue<'t>(
    attach: &Attach<'_>,
    text: &'t str,
    jms_kind: Option<DestinationKind>,
    scope: &Amqp10Scope<'_, '_>,
) -> Option<RabbitmqAddress<'t>> {
    let source = attach.source.filter(|_| attach.role == Role::Receiver);
    let has_offset = || source.is_some_and(|it| filters::has_stream_offset(it.filter));
    let is_chosen = scope.shared.settings.amqp.bare_names_like_rabbitmq == Some(true);
    let is_bare = jms_kind.is_none()
        && !text.is_empty()
        && !text.contains("://")
        && matches!(in_rabbitmq_dialect(text, || None), Ok(None));
    (is_bare && (is_chosen || has_offset())).then(|| RabbitmqAddress::DeclaredQueue(text.into()))
}

/// The server's terminus for a target that has no state of its own.
pub(crate) fn plain_target<'a>(asked: &Target<'a>) -> Target<'a> {
    Target {
        address: asked.address,
        ..Target::default()
    }
}

/// `None` for an address of ActiveMQ's dialect. `jms_kind` is the kind of destination that the client has named.
///
/// A plain name with commas is one queue in RabbitMQ, and a composite in ActiveMQ. With a space after a comma it is
/// one queue, unless the client follows the JMS mapping.
fn in_rabbitmq_dialect(
    text: &str,
    jms_kind: impl FnOnce() -> Option<DestinationKind>,
) -> Result<Option<RabbitmqAddress<'_>>, Amqp10Error> {
    let unprefixed = text
        .strip_prefix(QUEUE_PREFIX)
        .or_else(|| text.strip_prefix(TOPIC_PREFIX));
    let phrase = || {
        let is_phrase = unprefixed.is_none()
            && text.contains(", ")
            && !text.contains("://")
            && jms_kind().is_none();
        is_phrase.then(|| RabbitmqAddress::DeclaredQueue(text.into()))
    };
    Ok(RabbitmqAddress::parse(unprefixed.unwrap_or(text))?.or_else(phrase))
}

/// The target of a link without an address. A message that it cannot pass on is rejected, and the link continues.
struct AnonymousRelay;

impl TargetNode for AnonymousRelay {
    fn rehearse(&self, payload: &[u8], scope: &Amqp10Scope<'_, '_>, rehearsal: &Rehearsal<'_, '_>) {
        let Ok(parsed) = ReceivedAmqp10::parse(payload) else {
            return;
        };
        let Some(to) = parsed.to().filter(|to| to.len() <= NAME_BYTES_MAX) else {
            return;
        };
        match in_rabbitmq_dialect(to, || parsed.jms_destination_kind()) {
            Ok(Some(address)) => rabbitmq::target::rehearse_relayed(&address, &parsed, scope),
            Ok(None) => activemq::rehearse_target(to, parsed.jms_destination_kind(), rehearsal),
            Err(_) => {}
        }
    }

    fn receive(
        &self,
        message: &ArrivedMessage<'_>,
        session: &mut Amqp10Session,
        scope: &mut Amqp10Scope<'_, '_>,
    ) -> Result<TransferVerdict, Amqp10Error> {
        Ok(relay(message, session, scope).unwrap_or_else(TransferVerdict::Rejected))
    }
}

fn relay(
    message: &ArrivedMessage<'_>,
    session: &mut Amqp10Session,
    scope: &mut Amqp10Scope<'_, '_>,
) -> Result<TransferVerdict, Amqp10Error> {
    let parsed = ReceivedAmqp10::parse(message.payload)?;
    let Some(to) = parsed.to() else {
        let text = "anonymous terminus requires 'to' address to be set";
        return Err(Amqp10Error::new(
            amqp10::condition::PRECONDITION_FAILED,
            text,
        ));
    };
    match in_rabbitmq_dialect(to, || parsed.jms_destination_kind())? {
        Some(address) => rabbitmq::target::relay(&address, message, &parsed, session, scope),
        None => activemq::relay(to, message, &parsed, session, scope),
    }
}
