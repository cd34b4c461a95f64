//! The [rehearsals](Rehearsal) of JMS requests, in any protocol.

use declarations::activemq::destination::DestinationName;
use declarations::activemq::error::OpenwireError;
use gateway::access::Action;
use gateway::guard::Rehearsal;

use crate::selection::queues_matching;

/// For a producer or a message. The right to write is enough to create a queue.
pub fn rehearse_send(places: &[DestinationName], rehearsal: &Rehearsal<'_, '_>) {
    for place in places {
        rehearsal.needs_jms(Action::Write, &place.object());
    }
}

/// For a consumer. The rights for advisories are asked when they are sent.
pub fn rehearse_consumer(places: &[DestinationName], rehearsal: &Rehearsal<'_, '_>) {
    for place in places.iter().filter(|place| !place.is_advisory()) {
        if rehearsal.needs_jms(Action::Read, &place.object()) && !place.kind.is_topic() {
            queues_matching(place, rehearsal.rights, rehearsal.cx).for_each(drop);
            if let Some(queue) = rehearsal.cx.names.queue(&place.name) {
                rehearsal.needs_queue(Action::Read, queue.id);
            }
        }
    }
}

/// For the queue of a durable or shared subscription, which may be resumed, replaced or deleted.
pub fn rehearse_subscription(queue: &str, rehearsal: &Rehearsal<'_, '_>) {
    if let Some(queue) = rehearsal.cx.names.queue(queue) {
        rehearsal.needs_queue(Action::Configure, queue.id);
        rehearsal.needs_queue(Action::Read, queue.id);
    }
}

/// No further advisory or new queue can wait for a backend.
pub fn too_many_undecided() -> OpenwireError {
    OpenwireError::limit("the number of undecided rights", gateway::guard::NEWS_MAX)
}

/// A wildcard would miss queues, because a backend has not said whether the user may read them.
pub fn undecided(queues: &str) -> OpenwireError {
    OpenwireError::jms(format!(
        "The rights for queue://{queues} could not be decided"
    ))
}
