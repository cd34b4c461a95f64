//! Applies the facts about delayed messages after a gap in the log.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::id::{Index, Millis, Position};
use crate::shard_state::{Bucket, EntryLookup, Fact, IndexPages, ShardState};

#[derive(Default)]
pub(super) struct ShiftedTimers {
    /// The next position of each bucket at the first gap. Those below it are right.
    exact_below: BTreeMap<Bucket, Position>,
    /// Buckets that the last entry may have removed.
    touched: Vec<Bucket>,
    /// The finest bucket that was fired last, and what was fired in it. The log may end before all of it is.
    firing: Option<(Bucket, Vec<Fact>)>,
}

impl ShiftedTimers {
    pub fn new(state: &ShardState) -> ShiftedTimers {
        let buckets = state.timers.all();
        ShiftedTimers {
            exact_below: buckets.map(|(it, pages)| (it, pages.next())).collect(),
            ..ShiftedTimers::default()
        }
    }

    /// Passes facts to `usable` that remove no message by mistake.
    pub fn sort_fact(
        &mut self,
        state: &ShardState,
        fact: Fact,
        (time, surplus_max): (Millis, u64),
        usable: &mut Vec<Fact>,
    ) {
        if let Fact::Fired {
            bucket,
            range,
            holder,
        } = fact
        {
            let fired = |range: Range<Position>| Fact::Fired {
                bucket,
                range,
                holder,
            };
            let split = self.split(bucket).max(range.start).min(range.end);
            usable.push(fired(range.start..split));
            if bucket.is_finest() && bucket.start() <= time {
                let earlier = self.firing.take_if(|(last, _)| *last != bucket);
                let complete = earlier.filter(|(last, _)| *last < bucket);
                usable.extend(complete.into_iter().flat_map(|(_, facts)| facts));
                let (_, facts) = self.firing.get_or_insert((bucket, Vec::new()));
                facts.push(fired(split..range.end));
            }
        } else if let Fact::Rescheduled {
            bucket,
            first,
            entries,
        } = fact
            && let Some(pages) = state.timers.bucket(bucket)
        {
            let exact = self.split(bucket);
            let front = front_of(pages, exact, entries.len() + surplus_max as usize);
            for (entry, number) in entries.iter().zip(first.0..) {
                let logged = Some(Position(number)).filter(|it| *it < exact);
                let position = logged.or_else(|| front.get(&entry.place()).copied());
                usable.extend(position.map(|first| Fact::Rescheduled {
                    bucket,
                    first,
                    entries: [*entry].into(),
                }));
            }
        }
    }

    fn split(&mut self, bucket: Bucket) -> Position {
        self.touched.push(bucket);
        self.exact_below.get(&bucket).copied().unwrap_or_default()
    }

    /// Call it after each entry. The positions of a bucket begin again when it is created again.
    pub fn forget_removed(&mut self, state: &ShardState) {
        for bucket in self.touched.drain(..) {
            if state.timers.bucket(bucket).is_none() {
                self.exact_below.remove(&bucket);
            }
        }
    }
}

type EntryPlace = (Index, u16, u16);

/// The positions of the first live messages from `from` on. A bucket is moved from its front.
fn front_of(pages: &IndexPages, from: Position, count: usize) -> BTreeMap<EntryPlace, Position> {
    let live = std::iter::successors(pages.next_live(from), |last| pages.next_live(last.next()));
    let entry_at = |position| match pages.get(position) {
        EntryLookup::Entry(entry) => Some((entry.place(), position)),
        EntryLookup::Absent | EntryLookup::Spilled(_) => None,
    };
    live.take(count).filter_map(entry_at).collect()
}
