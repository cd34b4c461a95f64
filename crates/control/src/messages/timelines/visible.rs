//! Leaves out of a timeline what its reader may not know.
//!
//! A user sees a timeline if it may read one of its queues or topics, and of these only. One without any place, such
//! as that of an unroutable message, needs the right to read what the message was sent to.

use api::timeline::{
    TimelineGapKind, TimelinePlace, TimelineRow, TimelineStepKind, TimelineStepRow,
};
use broker::topology::{Action, Topology};
use declarations::resource::Resource;
use gateway::guard::StoredRights;
use server::mailbox::ControlHandle;

use crate::author::AuthorRights;
use crate::lists;

/// `None` if the author may see nothing of it.
pub(super) fn restrict(
    handle: &ControlHandle,
    topology: &Topology,
    row: TimelineRow,
) -> Option<TimelineRow> {
    let Ok(scope) = lists::scope(topology, &row.vhost) else {
        // Its permissions were deleted with it.
        let scope = topology.scope(Default::default());
        let is_unrestricted = AuthorRights::of(handle, scope).restricted().is_none();
        return is_unrestricted.then_some(row);
    };
    match AuthorRights::of(handle, scope).restricted() {
        None => Some(row),
        Some(rights) => restrict_to(rights, row),
    }
}

fn restrict_to(rights: &StoredRights<'_>, mut row: TimelineRow) -> Option<TimelineRow> {
    let reads = |resource| rights.check(Action::Read, resource).is_ok();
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
        None if row.exchange.is_empty() => reads(Resource::Queue(&row.routing_key)),
        None => {
            reads(Resource::Address(&row.exchange))
                && (rights.check_key(Action::Read, &row.exchange, &row.routing_key)).is_ok()
        }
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
