//! A recorded timeline in the words of the API.

use api::timeline::{
    TimelineClient, TimelineGap, TimelineGapKind, TimelinePlace, TimelineRow, TimelineStepKind,
    TimelineStepRow,
};
use broker::drops::DropReason;
use broker::id::MessageRef;
use broker::timeline::{
    ClientDescription, GroupOutcome, LateStart, NoRoute, PlaceStore, RepublishCause, StepClient,
    StepKind, StepOutcome, StepPlace, Timeline, TimelineEnd, TimelineStep,
};
use formats::language::StoredLanguage;

use crate::messages::show::protocol;
use crate::rabbitmq::objects::name_of_addresses;

pub(super) fn record_name(record: MessageRef) -> String {
    format!("{:x}", record.as_u64())
}

pub(super) fn parse_record(name: &str) -> Option<MessageRef> {
    MessageRef::from_u64(u64::from_str_radix(name, 16).ok()?)
}

pub(super) fn trace_name(trace_id: [u8; 16]) -> String {
    format!("{:032x}", u128::from_be_bytes(trace_id))
}

pub(super) fn timeline(timeline: &Timeline) -> TimelineRow {
    let (message, identity) = (&timeline.message, &timeline.message.identity);
    let keys = identity.keys.as_deref().unwrap_or_default();
    let protocol = protocol(StoredLanguage::with_id(message.language));
    TimelineRow {
        vhost: message.namespace_name.to_string(),
        protocol: protocol.map(|protocol| protocol.name().to_owned()),
        message_id: identity.id.as_deref().map(str::to_owned),
        correlation_id: identity.correlation_id.as_deref().map(str::to_owned),
        keys: keys.split_whitespace().map(str::to_owned).collect(),
        trace_id: identity.trace.as_ref().map(|it| trace_name(it.trace_id)),
        exchange: message.address.to_string(),
        routing_key: message.key.to_string(),
        payload_bytes: message.body_bytes.into(),
        records: timeline.names().map(record_name).collect(),
        steps: timeline.steps.iter().map(|it| step(timeline, it)).collect(),
        gaps: gaps(timeline),
        stored_in: Vec::new(),
        groups: Vec::new(),
    }
}

pub(super) fn late_gap(late: LateStart) -> TimelineGap {
    match late {
        LateStart::LeadBegan(at) => TimelineGapKind::LeadBegan.at(Some(at.0)),
        LateStart::Evicted => TimelineGapKind::Evicted.at(None),
        LateStart::NotChosen => TimelineGapKind::BeganLater.at(None),
    }
}

fn gaps(timeline: &Timeline) -> Vec<TimelineGap> {
    let counted = |gap: TimelineGap, count: u64| {
        let count = Some(count).filter(|count| *count > 0);
        count.map(|_| TimelineGap { count, ..gap })
    };
    let omitted = TimelineGapKind::StepsOmitted.at(timeline.omitted_at().map(|at| at.0));
    let gaps = [
        timeline.late.map(late_gap),
        counted(omitted, timeline.omitted_steps),
        counted(
            TimelineGapKind::PlacesOmitted.at(None),
            timeline.omitted_places,
        ),
        timeline.end.map(|end| match end {
            TimelineEnd::LeadEnded(at) => TimelineGapKind::LeadEnded.at(Some(at.0)),
            TimelineEnd::Stopped(at) => TimelineGapKind::Stopped.at(Some(at.0)),
        }),
    ];
    gaps.into_iter().flatten().collect()
}

fn step(timeline: &Timeline, step: &TimelineStep) -> TimelineStepRow {
    let mut row = TimelineStepRow {
        places: step.kind.places().iter().map(place).collect(),
        client: step.client.as_deref().and_then(client),
        ..TimelineStepRow::new(step.at.0, kind(&step.kind))
    };
    let took_ms = Some(step.at.since(step.since));
    let more = |places: &[StepPlace], total: u32| {
        Some(total - places.len() as u32).filter(|more| *more > 0)
    };
    match &step.kind {
        StepKind::Published { .. } => {
            row.exchange = Some(timeline.message.address.to_string());
            row.routing_key = Some(timeline.message.key.to_string());
        }
        StepKind::Republished { address, key, .. } => {
            (row.exchange, row.routing_key) = (Some(address.to_string()), Some(key.to_string()));
        }
        StepKind::Routed { places, total } => row.more_places = more(places, *total),
        StepKind::Stored { places, total, .. } => {
            // The step before has named the publisher.
            (row.more_places, row.took_ms, row.client) = (more(places, *total), took_ms, None);
        }
        StepKind::Unroutable(why) => row.reason = Some(no_route(*why).to_owned()),
        StepKind::Refused { reason, .. } => row.reason = Some(reason.to_string()),
        StepKind::Delayed { until } => row.until_ms = Some(until.0),
        StepKind::Delivered { .. } | StepKind::Settled { .. } => row.took_ms = took_ms,
        StepKind::Consumed { group, outcome, .. } => {
            row.group = Some(group.to_string());
            row.reason = (*outcome != GroupOutcome::Consumed).then(|| outcome.name().to_owned());
        }
        StepKind::Removed { reason, .. } => {
            row.reason = Some(DropReason::from(*reason).name().to_owned());
        }
        StepKind::Dropped { reason, .. } => row.reason = Some(reason.name().to_owned()),
        StepKind::Due
        | StepKind::AwaitsRoom { .. }
        | StepKind::Prepared
        | StepKind::RolledBack
        | StepKind::DeadLetterWaits { .. } => {}
    }
    row
}

fn kind(step: &StepKind) -> TimelineStepKind {
    use TimelineStepKind::*;
    match *step {
        StepKind::Published { in_transaction } => match in_transaction {
            true => PublishedInTransaction,
            false => Published,
        },
        StepKind::Republished { cause, .. } => match cause {
            RepublishCause::DeadLettered => DeadLettered,
            RepublishCause::Moved => Moved,
            RepublishCause::Retried => Retried,
            RepublishCause::Committed => Committed,
            RepublishCause::Replayed => Replayed,
            RepublishCause::Copied => Copied,
        },
        StepKind::Routed { .. } => Routed,
        StepKind::Unroutable(_) => Unroutable,
        StepKind::Refused { .. } => Refused,
        StepKind::Delayed { .. } => Delayed,
        StepKind::Due => Due,
        StepKind::AwaitsRoom { .. } => AwaitsRoom,
        StepKind::Prepared => Prepared,
        StepKind::RolledBack => RolledBack,
        StepKind::Stored { .. } => Stored,
        StepKind::Delivered { redelivered, .. } => match redelivered {
            true => Redelivered,
            false => Delivered,
        },
        StepKind::Settled { outcome, .. } => match outcome {
            StepOutcome::Acknowledged => Acknowledged,
            StepOutcome::Rejected => Rejected,
            StepOutcome::Returned => Returned,
            StepOutcome::TimedOut => TimedOut,
            StepOutcome::ConnectionLost => ConnectionLost,
            StepOutcome::Expired => Expired,
            StepOutcome::Deleted => Deleted,
            StepOutcome::Moved => Taken,
        },
        StepKind::Consumed { outcome, .. } => match outcome {
            GroupOutcome::Consumed => Consumed,
            GroupOutcome::Skipped | GroupOutcome::SentBack => Passed,
        },
        StepKind::Removed { .. } => Removed,
        StepKind::DeadLetterWaits { .. } => DeadLetterWaits,
        StepKind::Dropped { .. } => Dropped,
    }
}

fn no_route(why: NoRoute) -> &'static str {
    match why {
        NoRoute::NoAddress => "no_exchange",
        NoRoute::NoQueue => "no_queue",
        NoRoute::NoBindings => "no_bindings",
        NoRoute::NoMatch => "no_match",
    }
}

fn place(place: &StepPlace) -> TimelinePlace {
    let queue_id = match place.store {
        PlaceStore::Queue(_) => None,
        PlaceStore::Partition(partition) => Some(partition.within_group()),
    };
    TimelinePlace {
        name: place.name.to_string(),
        is_topic: queue_id.is_some(),
        is_exclusive: place.is_temporary,
        queue_id,
        queue_offset: queue_id.and(place.position).map(|position| position.0),
        state: None,
    }
}

fn client(client: &StepClient) -> Option<TimelineClient> {
    let described = client.description()?;
    let text = |text: &str| (!text.is_empty()).then(|| text.to_owned());
    let protocol = Some(described.protocol).filter(|it| *it != ClientDescription::BRIDGE);
    Some(TimelineClient {
        protocol: protocol.map(str::to_owned),
        user: text(&crate::tables::label(&described.user)),
        name: text(&described.name),
        connection: described.peer.map(|_| format!("{:x}", client.session.0)),
        connection_name: (described.peer).map(|(remote, local)| name_of_addresses(remote, local)),
    })
}
