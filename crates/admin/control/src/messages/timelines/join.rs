//! Joins the parts of a timeline: those that different leads have recorded, and what was derived from stored copies.
//! Parts belong together if they have a record in common.

use api::answer::FoundState;
use api::timeline::{
    TimelineGap, TimelineGapKind, TimelinePlace, TimelineRow, TimelineStepKind, TimelineStepRow,
};

/// Returns the timelines in the order of their first steps.
pub(super) fn join(
    mut recorded: Vec<TimelineRow>,
    mut derived: Vec<TimelineRow>,
) -> Vec<TimelineRow> {
    let start = |row: &TimelineRow| row.steps.first().map(|step| step.at_ms);
    // Each node lists the newest first.
    recorded.reverse();
    recorded.sort_by_key(start);
    let mut joined: Vec<TimelineRow> = Vec::new();
    for part in recorded {
        match joined.iter_mut().find(|it| shares_record(it, &part)) {
            Some(earlier) => add_later(earlier, part),
            None => joined.push(part),
        }
    }
    derived.sort_by_key(start);
    for part in derived {
        match joined.iter_mut().find(|it| shares_record(it, &part)) {
            Some(known) => add_derived(known, part),
            None => joined.push(part),
        }
    }
    joined.sort_by_key(start);
    joined.iter_mut().for_each(correct_groups);
    joined
}

/// An offset does not tell whether its group has skipped the message, or has failed.
fn correct_groups(timeline: &mut TimelineRow) {
    for known in &mut timeline.groups {
        let last = timeline.steps.iter().rfind(|step| {
            step.group.as_ref() == Some(&known.group)
                && step.places.iter().any(|place| place.name == known.topic)
        });
        known.consumed &= last.is_none_or(|step| step.step != TimelineStepKind::Passed);
    }
}

fn shares_record(one: &TimelineRow, other: &TimelineRow) -> bool {
    one.records.iter().any(|it| other.records.contains(it))
}

fn add_later(earlier: &mut TimelineRow, later: TimelineRow) {
    earlier
        .gaps
        .retain(|it| it.gap != TimelineGapKind::LeadEnded);
    let gaps = later.gaps.into_iter().map(|gap| match gap.gap {
        TimelineGapKind::LeadBegan => TimelineGapKind::Election.at(gap.at_ms),
        _ => gap,
    });
    add_new(&mut earlier.gaps, gaps);
    earlier.steps.extend(later.steps);
    add_new(&mut earlier.records, later.records);
    // A later lead has the newer offsets.
    if !later.groups.is_empty() {
        earlier.groups = later.groups;
    }
}

fn add_derived(known: &mut TimelineRow, derived: TimelineRow) {
    let is_late = |gap: &TimelineGap| {
        use TimelineGapKind::{BeganLater, Evicted, LeadBegan};
        matches!(gap.gap, LeadBegan | Evicted | BeganLater)
    };
    if let Some(first) = known.steps.first().filter(|step| !step.derived)
        && known.gaps.first().is_some_and(is_late)
    {
        // One at the same time is the first step itself.
        let start = first.at_ms;
        let before = derived.steps.into_iter().filter(|step| step.at_ms < start);
        known.steps.splice(..0, before);
    } else if known.steps.iter().all(|step| step.derived) {
        add_derived_steps(known, derived.steps);
        add_new(&mut known.records, derived.records);
    }
    add_new(&mut known.stored_in, derived.stored_in);
    known
        .groups
        .retain(|it| derived.groups.iter().all(|new| new.topic != it.topic));
    known.groups.extend(derived.groups);
}

/// The steps of another copy of the message. Those of their common past are known already.
fn add_derived_steps(known: &mut TimelineRow, steps: Vec<TimelineStepRow>) {
    for mut step in steps {
        if step.step == TimelineStepKind::Replayed {
            let mut places = known.stored_in.iter();
            let history = places.find(|place| place.state == Some(FoundState::Settled));
            step.places.extend(history.map(|place| TimelinePlace {
                state: None,
                ..place.clone()
            }));
        }
        let is_same = |it: &TimelineStepRow| {
            (it.at_ms, it.step, &it.places) == (step.at_ms, step.step, &step.places)
        };
        if !known.steps.iter().any(is_same) {
            known.steps.push(step);
        }
    }
    known.steps.sort_by_key(|step| step.at_ms);
}

fn add_new<T: PartialEq>(list: &mut Vec<T>, items: impl IntoIterator<Item = T>) {
    for item in items {
        if !list.contains(&item) {
            list.push(item);
        }
    }
}
