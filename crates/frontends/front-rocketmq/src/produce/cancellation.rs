//! Cancels a timed message by a send with the same time and `TIMER_DEL_UNIQKEY`, as applications did before there
//! was a [`recall`]. It sets the same mark, and the cancelling message is not stored.
//!
//! The property has the unique key, or `TOPIC+KEY`: Apache's releases differ in which of the two they take.
//!
//! Caveat: a key alone names a message of the topic that the send goes to. In Apache, it names one of any topic.

use broker::event::CommandAnswer;
use broker::id::{Index, MessageRef, Position, ShardId};
use broker::refusal::Refusal;
use declarations::rocketmq::error::RocketmqError;
use declarations::rocketmq::topic::{self, TopicLookup};
use remoting::ResponseCode;

use super::message::DeliveryTime;
use super::recall;
use super::send::{self, PendingSend};
use super::storing::MessageDraft;
use crate::connection::{Responder, RocketmqScope};
use crate::coordinator::creation::RequestError;
use crate::coordinator::pending::RequestContinuation;

/// `key` is the value of the property.
pub(super) fn cancel(
    draft: &MessageDraft<'_>,
    key: &str,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let (system, now) = (&draft.system_properties, scope.cx.now);
    let illegal = |remark| RocketmqError::new(ResponseCode::MessageIllegal, remark).into();
    let DeliveryTime::Timed(due) = system.due(&scope.shared.settings, now, scope.cx.ahead_ms)?
    else {
        unreachable!("a cancellation without a future time is refused");
    };
    let is_topic = |name: &str| matches!(scope.topic(name), TopicLookup::Topic(..));
    let named = key.split_once('+').filter(|(name, _)| is_topic(name));
    let (name, cancelled) = named.unwrap_or((draft.topic, key));
    if system.is_half {
        return Err(illegal("a transactional message cannot cancel a timer"));
    }
    if name.starts_with(topic::RETRY_PREFIX) {
        return Err(illegal("a retry cannot be cancelled"));
    }
    let unique = scope.shared.unique_of(system, scope.cx);
    let sent = PendingSend::new(draft, system.unique.unwrap_or(&unique), now);
    let continuation = RequestContinuation::Cancellation(sent);
    recall::set_mark((name, cancelled, due), draft.responder, continuation, scope)
}

/// The mark is durable, or was refused.
pub fn answer(
    responder: Responder,
    sent: PendingSend,
    result: Result<CommandAnswer, Refusal>,
    scope: &mut RocketmqScope<'_, '_>,
) {
    let entry = match result {
        Ok(CommandAnswer::Marked(entry)) => entry,
        // A timer fires at the start of its second. Apache also confirms a cancellation later in that second.
        Ok(_) | Err(Refusal::NoMessage) => Index(0),
        Err(refusal) => return responder.refuse(&(&refusal).into(), scope.cx),
    };
    let no_message = MessageRef::new(ShardId::LOG, Index(0), 0);
    send::confirm(responder, sent, (no_message, Position(0)), entry, scope);
}
