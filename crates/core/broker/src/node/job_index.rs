//! Leads from the name of a job to its place in a bucket.
//!
//! A [scan](super::delayed_scans) for one job adds each message that it passes. The next ones look only at
//! the messages with the same hash, and at those that are new in their bucket. So all removals of a lead
//! together read a record once per level of the wheel, and a broker that removes no job has no index.
//!
//! Caveats: a job needs some 14 bytes. The first removal of a lead reads the messages before its job.

use std::collections::{BTreeMap, BTreeSet};

use crate::event::DelayedPlace;
use crate::id::Position;
use crate::message_group::MessageGroupKey;
use crate::shard_state::Bucket;

#[derive(Debug, Default)]
pub(super) struct JobIndex(BTreeMap<Bucket, IndexedBucket>);

#[derive(Debug, Default)]
struct IndexedBucket {
    /// `jobs` has all jobs before this position.
    end: u32,
    /// The hash of each name, and its position.
    jobs: BTreeSet<(u32, u32)>,
}

fn hash(job: &str) -> u32 {
    MessageGroupKey::of(job.as_bytes()).0 as u32
}

impl JobIndex {
    /// The first position at or after `from` that the job may have.
    pub fn next_candidate(&self, from: DelayedPlace, job: &str) -> Position {
        let bucket = self.0.get(&from.bucket);
        let Some(bucket) = bucket.filter(|_| self.covers(from)) else {
            return from.position;
        };
        let (hash, first) = (hash(job), from.position.0 as u32);
        let found = bucket.jobs.range((hash, first)..=(hash, u32::MAX)).next();
        Position(found.map_or(bucket.end, |(_, position)| *position).into())
    }

    pub fn covers(&self, DelayedPlace { bucket, position }: DelayedPlace) -> bool {
        (self.0.get(&bucket)).is_some_and(|bucket| position.0 < bucket.end.into())
    }

    /// Adds the first message at or after `from`, unless there is a gap before `from`.
    pub fn add(&mut self, from: Position, place: DelayedPlace, job: Option<&str>) {
        let bucket = self.0.entry(place.bucket).or_default();
        if (from.0..=place.position.0).contains(&bucket.end.into())
            && let Ok(end) = u32::try_from(place.position.next().0)
        {
            bucket.end = end;
            bucket.jobs.extend(job.map(|job| (hash(job), end - 1)));
        }
    }

    pub fn remove(&mut self, place: DelayedPlace, job: &str) {
        if let Some(bucket) = self.0.get_mut(&place.bucket)
            && let Ok(position) = u32::try_from(place.position.0)
        {
            bucket.jobs.remove(&(hash(job), position));
        }
    }

    /// If the bucket is created again, its positions start at 0.
    pub fn remove_bucket(&mut self, bucket: Bucket) {
        self.0.remove(&bucket);
    }
}
