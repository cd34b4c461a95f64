//! Virtual topics, composite destinations of the settings, and mirrored queues. The broker routes by them, so they
//! hold for all protocols; this is what the front end adds.

use std::sync::Arc;

use broker::properties::Released;
use broker::record::Record;
use broker::topology::{Pattern, Route, RulePlace};
use declarations::activemq::destination::{DestinationName, pattern, split_composite};
use declarations::activemq::names::TOPICS;
use declarations::activemq::wildcard;
use gateway::frontend::Context;
use openwire::{Destination, DestinationKind};

/// A queue that must exist before a message is sent to a composite destination. The broker creates these itself,
/// but a sender must wait for that, and learn of a refusal.
pub fn missing_target(place: &DestinationName, cx: &Context<'_>) -> Option<Arc<str>> {
    if !cx.topology.has_rules() {
        return None;
    }
    let missing = cx.topology.missing_targets().next();
    let (_, missing) = missing.filter(|(namespace, _)| *namespace == cx.names.namespace())?;
    let source = match place.kind {
        DestinationKind::Queue => RulePlace::Queue(Arc::clone(&place.name)),
        DestinationKind::Topic => RulePlace::Topic(Arc::clone(&place.name)),
        DestinationKind::TempQueue | DestinationKind::TempTopic => return None,
    };
    let is_forwarded = cx.names.is_forwarded(&source);
    is_forwarded.then(|| Arc::clone(missing))
}

/// Whether the binding of a subscriber matches a topic. In a binding, the word `#` is a wildcard, too.
fn is_bound_for(subscribed: &str, topic: &str) -> bool {
    wildcard::matches(subscribed, topic)
        || subscribed.contains(Pattern::MANY) && Pattern::new(pattern(subscribed)).matches(topic)
}

/// The topic through which a message has reached a subscriber of `subscribed`, if it was sent elsewhere.
pub fn forwarding_topic(
    subscribed: &Destination,
    record: &Record<'_>,
    cx: &Context<'_>,
) -> Option<Destination> {
    let envelope = &record.envelope;
    let is_direct = |name: &str| envelope.address == TOPICS && is_bound_for(name, envelope.key);
    if subscribed.physical_name.as_str().is_some_and(is_direct) {
        return None;
    }
    let (mut places, _) = split_composite(subscribed).ok()?;
    let is_single = places.len() == 1;
    places.retain(|place| place.kind == DestinationKind::Topic);
    match &*places {
        [] => return None,
        _ if places.iter().any(|place| is_direct(&place.name)) => return None,
        [place] if is_single && !place.is_wildcard() => return Some(place.destination()),
        _ => {}
    }
    let address = cx.names.address(envelope.address)?;
    let mut route = Route::default();
    cx.records.with_properties(record, &mut |properties| {
        let keys = envelope.keys();
        cx.topology
            .route(address, &keys, &Released(properties), &mut route);
    });
    let is_subscribed = |topic: &&str| places.iter().any(|it| is_bound_for(&it.name, topic));
    let topic = route.topics().into_iter().find(is_subscribed)?;
    Some(Destination::topic(topic))
}
