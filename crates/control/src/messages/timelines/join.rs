//! Joins the parts of a timeline: those that different leads have recorded, and what was derived from stored copies.
//! Parts belong together if they have a record in common.

use api::timeline::{TimelineGap, TimelineGapKind, TimelineRow};

/// Returns the timelines in the order of their first steps.
pub(super) fn join(mut recorded: Vec<TimelineRow>, derived: Vec<TimelineRow>) -> Vec<TimelineRow> {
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
    for part in derived {
        match joined.iter_mut().find(|it| shares_record(it, &part)) {
            Some(known) => add_derived(known, part),
            None => joined.push(part),
        }
    }
    joined.sort_by_key(start);
    joined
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
    }
    add_new(&mut known.stored_in, derived.stored_in);
    known
        .groups
        .retain(|it| derived.groups.iter().all(|new| new.topic != it.topic));
    known.groups.extend(derived.groups);
}

fn add_new<T: PartialEq>(list: &mut Vec<T>, items: impl IntoIterator<Item = T>) {
    for item in items {
        if !list.contains(&item) {
            list.push(item);
        }
    }
}
