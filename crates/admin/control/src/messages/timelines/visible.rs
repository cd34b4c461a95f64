//! Leaves out of a timeline what its reader may not know.
//!
//! A user sees a timeline if it may read one of its queues or topics, and of these only. One without any place, such
//! as that of an unroutable message, needs the right to read what the message was sent to.

use api::timeline::{
    TimelineGapKind, TimelinePlace, TimelineRequest, TimelineRow, TimelineStepKind, TimelineStepRow,
};
use broker::topology::Action;
use declarations::resource::Resource;
use gateway::guard::StoredRights;

use crate::author::{SearchRights, reads_destination};

/// `None` if the author may see nothing of it.
pub(super) fn restrict(rights: &mut SearchRights<'_>, row: TimelineRow) -> Option<TimelineRow> {
    let Some(namespace) = rights.topology.namespace(&row.vhost).map(|it| it.id) else {
        // Its permissions were deleted with it.
        return (!rights.is_restricted).then_some(row);
    };
    match rights.restricted(namespace) {
        None => Some(row),
        Some(rights) => restrict_to(rights, row),
    }
}

/// The same for a recorded timeline that a request has matched. A hidden queue is no match.
pub(super) fn restrict_match(
    rights: &mut SearchRights<'_>,
    request: &TimelineRequest,
    row: TimelineRow,
) -> Option<TimelineRow> {
    let row = restrict(rights, row)?;
    let is_in = |queue: &String| {
        let mut places = row.steps.iter().flat_map(|step| &step.places);
        places.any(|place| place.name == *queue)
            || [&row.exchange, &row.routing_key].contains(&queue)
    };
    request.queue.as_ref().is_none_or(is_in).then_some(row)
}

fn restrict_to(rights: &StoredRights<'_>, mut row: TimelineRow) -> Option<TimelineRow> {
    let is_readable = |place: &TimelinePlace| match place.is_topic {
        true => rights
            .check(Action::Read, Resource::Address(&place.name))
            .is_ok(),
        false => {
            !place.is_exclusive
                && rights
                    .check(Action::Read, Resource::Queue(&place.name))
                    .is_ok()
        }
    };
    // A queue that a message has left says nothing about the message that it is now.
    let reached = row.steps.iter().filter(|step| !step.derived);
    let mut places = reached.flat_map(|step| &step.places).chain(&row.stored_in);
    let is_visible = match places.clone().next() {
        Some(_) => places.any(is_readable),
        None => reads_destination(rights, &row.exchange, &row.routing_key),
    };
    if !is_visible {
        return None;
    }
    let mut has_hidden = false;
    row.steps.retain_mut(|step: &mut TimelineStepRow| {
        let count = step.places.len();
        step.places.retain(is_readable);
        has_hidden |= step.places.len() < count || step.more_places.take().is_some();
        // The refusal of a transaction can name any of its queues.
        if step.step == TimelineStepKind::Refused && count == 0 {
            step.reason = None;
        }
        step.more_places = None;
        count == 0 || !step.places.is_empty()
    });
    row.stored_in.retain(is_readable);
    row.groups.retain(|it| {
        let reads = |resource| rights.check(Action::Read, resource).is_ok();
        reads(Resource::Address(&it.topic)) && reads(Resource::Group(&it.group))
    });
    row.steps.retain(|step| {
        let mut groups = step.group.iter();
        groups.all(|group| rights.check(Action::Read, Resource::Group(group)).is_ok())
    });
    row.gaps
        .extend(has_hidden.then(|| TimelineGapKind::Hidden.at(None)));
    Some(row)
}
