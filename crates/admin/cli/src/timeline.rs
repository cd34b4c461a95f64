//! Prints the timelines of messages.

use std::time::{Duration, UNIX_EPOCH};

use api::answer::FoundState;
use api::timeline::{
    TimelineClient, TimelineGap, TimelineGapKind, TimelinePlace, TimelineRow, TimelineStepKind,
    TimelineStepRow,
};
use terminal::say::say;

use super::messages::at;
use super::output::{count, shown_text};

pub fn print_timeline(timeline: &TimelineRow) {
    let ids = [
        ("id", &timeline.message_id),
        ("correlation id", &timeline.correlation_id),
        ("trace", &timeline.trace_id),
    ];
    let ids = ids.map(|(name, id)| id.as_ref().map(|id| format!(", {name} {id}")));
    let ids = String::from_iter(ids.into_iter().flatten());
    let size = count(timeline.payload_bytes, "byte");
    let line = |text: &str| say!("{}", shown_text(text));
    line(&format!(
        "timeline of a message in {}{ids}, {size}",
        timeline.vhost
    ));
    for step in &timeline.steps {
        line(&format!("  {}  {}", precisely(step.at_ms), describe(step)));
    }
    for place in &timeline.stored_in {
        let state = match place.state {
            Some(FoundState::Settled) => "in the history of",
            _ => "in",
        };
        line(&format!("  now {state} {}", named(place)));
    }
    for group in &timeline.groups {
        let verb = if group.consumed { "has" } else { "has not" };
        let (name, topic) = (&group.group, &group.topic);
        line(&format!(
            "  group {name} {verb} consumed it from topic {topic}"
        ));
    }
    for gap in &timeline.gaps {
        line(&format!("  incomplete: {}", gap_text(gap)));
    }
}

fn precisely(ms: u64) -> String {
    let time = UNIX_EPOCH + Duration::from_millis(ms);
    humantime::format_rfc3339_millis(time).to_string()
}

fn named(place: &TimelinePlace) -> String {
    match (place.is_topic, place.queue_id, place.queue_offset) {
        (false, ..) => format!("queue {}", place.name),
        (true, Some(id), Some(offset)) => {
            format!("topic {} (queue {id}, offset {offset})", place.name)
        }
        (true, ..) => format!("topic {}", place.name),
    }
}

fn client(client: &TimelineClient) -> String {
    let Some(protocol) = &client.protocol else {
        return format!("bridge {}", client.name.as_deref().unwrap_or("-"));
    };
    let details = [&client.name, &client.connection_name]
        .into_iter()
        .flatten();
    let details = String::from_iter(details.map(|detail| format!(", {detail}")));
    match &client.user {
        Some(user) => format!("{user} ({protocol}{details})"),
        None => format!("a client ({protocol}{details})"),
    }
}

fn describe(step: &TimelineStepRow) -> String {
    use TimelineStepKind::*;
    let mut places = Vec::from_iter(step.places.iter().map(named));
    places.extend(step.more_places.map(|more| format!("{more} more")));
    let places = places.join(", ");
    let at_places = |word: &str| match places.is_empty() {
        true => String::new(),
        false => format!(" {word} {places}"),
    };
    let (from, within) = (at_places("from"), at_places("in"));
    let who = step.client.as_ref().map(client);
    let by = who
        .as_ref()
        .map_or(String::new(), |who| format!(" by {who}"));
    let to_whom = who.map_or(String::new(), |who| format!(" to {who}"));
    let to = match (step.exchange.as_deref(), step.routing_key.as_deref()) {
        (None, _) => String::new(),
        (Some(""), key) => format!(" to queue {}", key.unwrap_or_default()),
        (Some(exchange), None | Some("")) => format!(" to {exchange}"),
        (Some(exchange), Some(key)) => format!(" to {exchange} with key {key}"),
    };
    let why = step.reason.as_deref().map(reason);
    let why = why.map_or(String::new(), |why| format!(": {why}"));
    let group = step.group.as_deref().unwrap_or("-");
    let text = match step.step {
        Published => format!("published{to}{by}"),
        PublishedInTransaction => format!("published in a transaction{to}{by}"),
        DeadLettered => format!("dead-lettered{from}{to}{why}"),
        Moved => format!("moved{from}{to}"),
        Retried => format!("sent back{to}{by}"),
        Committed => format!("committed{to}"),
        Replayed => format!("replayed{from}"),
        Copied => format!("copied for a new subscriber{by}"),
        Routed => format!("routed to {places}"),
        Unroutable => format!("routed nowhere{why}"),
        Refused => format!("refused{why}"),
        Delayed => format!("delayed until {}", at(step.until_ms)),
        Due => "due".to_owned(),
        AwaitsRoom => format!("waits for room{within}"),
        Prepared => "its transaction is prepared".to_owned(),
        RolledBack => "its transaction is rolled back".to_owned(),
        Stored => format!("stored{within}"),
        Delivered => format!("delivered{from}{to_whom}"),
        Redelivered => format!("delivered again{from}{to_whom}"),
        Acknowledged => format!("acknowledged{within}{by}"),
        Rejected => format!("rejected{within}{by}"),
        Returned => format!("returned to {places}{by}"),
        TimedOut => format!("returned to {places}: not acknowledged in time{by}"),
        ConnectionLost => format!("returned to {places}: its consumer's connection has ended"),
        Expired => format!("found expired{within}{by}"),
        Deleted => format!("deleted{from}"),
        Taken => format!("taken{from}{by}"),
        Consumed => format!("consumed{from} by group {group}"),
        Passed => format!("passed{within} by group {group}{why}"),
        Removed => format!("removed{from}{why}"),
        DeadLetterWaits => format!("stays{within} until its dead-letter target accepts it"),
        Dropped => format!("dropped{from}{why}"),
    };
    match step.took_ms.filter(|ms| *ms > 0) {
        Some(ms) => {
            let took = humantime::format_duration(Duration::from_millis(ms));
            format!("{text}, after {took}")
        }
        None => text,
    }
}

/// The text of a refusal stays as it is.
fn reason(code: &str) -> &str {
    match code {
        "no_exchange" => "there is no such exchange",
        "no_queue" => "there is no such queue",
        "no_bindings" => "the exchange has no bindings",
        "no_match" => "no binding matches",
        "delivery_limit" => "too many deliveries have failed",
        "length_limit" => "the queue is full",
        "duplicate" => "it is a duplicate",
        "deleted" => "the queue or topic was deleted",
        "retention" => "its retention has ended",
        "dead_letter_unroutable" => "its dead letter reaches no queue",
        "dead_letter_refused" => "a full queue has refused its dead letter",
        "dead_letter_cycle" => "its dead letter would go in a cycle",
        "delayed_unroutable" => "it reaches no queue when it is due",
        "job_forbidden" => "its sender has lost the right",
        "skipped" => {
            "no consumer got it; the group's filter leaves it out, or its offset was moved"
        }
        "sent_back" => "its consumer has failed",
        other => other,
    }
}

pub fn gap_text(gap: &TimelineGap) -> String {
    let (time, number) = (at(gap.at_ms), gap.count.unwrap_or(0));
    match gap.gap {
        TimelineGapKind::NotRecorded => {
            "not recorded; a policy with timeline=true for its queue or exchange does that".into()
        }
        TimelineGapKind::BeganLater => "the recording began after it was published".into(),
        TimelineGapKind::Evicted if gap.at_ms.is_some() => {
            format!("timelines that began until {time} were evicted; timeline.bytes keeps more")
        }
        TimelineGapKind::Evicted => "earlier steps were evicted; timeline.bytes keeps more".into(),
        TimelineGapKind::LeadBegan => {
            format!("steps before the restart or election at {time} may be lost")
        }
        TimelineGapKind::LeadEnded => format!("no steps are known since the election at {time}"),
        TimelineGapKind::Election => format!("steps around the election at {time} may be lost"),
        TimelineGapKind::Stopped => format!("the recording ended with its policy at {time}"),
        TimelineGapKind::StepsOmitted => {
            format!("{} left out before {time}", count(number, "step"))
        }
        TimelineGapKind::PlacesOmitted => format!("{} not followed", count(number, "queue")),
        TimelineGapKind::Hidden => "you may not read some of its queues".into(),
        TimelineGapKind::NodeSilent => {
            let node = gap.node.as_deref().unwrap_or("-");
            format!("node {node} does not answer; it may have recorded steps as the leader")
        }
    }
}
