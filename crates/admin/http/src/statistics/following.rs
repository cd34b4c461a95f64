//! A follower copies each sample of its leader, so that it has the charts when it is elected.
//!
//! It asks once per interval, and gets the objects that have changed. A node that starts gets the totals of the last
//! day, but the charts of single objects only from then on.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use engine::clock::now_ms;
use serde::{Deserialize, Serialize};

use super::series::SeriesRow;
use super::totals::TotalsExcerpt;
use super::{INTERVAL, Statistics, locked};
use crate::members;
use crate::node::ApiNode;

/// A follower asks this long after the leader's next sample is due.
const SAMPLING_TIME: Duration = Duration::from_millis(500);
/// After so many copies, a follower asks for all objects, and so learns which are deleted.
const COPIES_PER_WHOLE: u32 = 60;

/// How far a follower has copied. It means nothing to another lead.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct SampleCursor {
    /// When the lead began, in milliseconds since 1970.
    lead_ms: u64,
    /// Of the end of the last sample, since then.
    elapsed_ms: u64,
    /// The time of the last sample of the totals.
    totals_ms: u64,
}

/// The samples of a leader after a cursor.
#[derive(Serialize, Deserialize)]
pub(crate) struct SampleCopy {
    cursor: SampleCursor,
    /// Since the last sample.
    age_ms: u64,
    /// It has all objects.
    is_whole: bool,
    reset_ms: u64,
    totals: TotalsExcerpt,
    series: BTreeMap<String, Vec<SeriesRow>>,
}

/// The samples of this node as a source for its followers.
pub(super) struct SampledLead {
    pub number: u64,
    began: Instant,
    began_ms: u64,
    /// When the last sample ended.
    pub sampled_at: Option<Instant>,
}

impl SampledLead {
    pub fn new(number: u64) -> SampledLead {
        SampledLead {
            number,
            began: Instant::now(),
            began_ms: now_ms(),
            sampled_at: None,
        }
    }
}

#[derive(Default)]
pub(super) struct Following {
    cursor: Option<SampleCursor>,
    copies: u32,
    due: Option<Instant>,
}

impl Statistics {
    /// `None` unless this node leads, and has taken a sample.
    pub fn copy_after(&self, cursor: Option<SampleCursor>) -> Option<SampleCopy> {
        let (began, lead_ms, sampled_at) = {
            let lead = locked(&self.lead);
            let lead = lead.as_ref()?;
            (lead.began, lead.began_ms, lead.sampled_at?)
        };
        let cursor = cursor.filter(|cursor| cursor.lead_ms == lead_ms);
        let since = cursor.and_then(|it| began.checked_add(Duration::from_millis(it.elapsed_ms)));
        let totals = locked(&self.totals).after(cursor.map_or(0, |it| it.totals_ms));
        let series = self.series().into_iter();
        let series = series.map(|(name, series, _)| (name.to_owned(), series.changes(since)));
        Some(SampleCopy {
            cursor: SampleCursor {
                lead_ms,
                elapsed_ms: sampled_at.duration_since(began).as_millis() as u64,
                totals_ms: totals.last_ms,
            },
            age_ms: sampled_at.elapsed().as_millis() as u64,
            is_whole: since.is_none(),
            reset_ms: *locked(&self.reset_ms),
            totals,
            series: series.collect(),
        })
    }

    /// Copies the leader's samples if another one is due. Blocks until it has answered.
    pub fn follow(&self, node: &ApiNode) {
        let (now, mut following) = (Instant::now(), locked(&self.following));
        let Some(forwarding) = &node.forwarding else {
            return;
        };
        let (Ok(leader), true) = (forwarding.leader(), following.due <= Some(now)) else {
            return;
        };
        following.due = Some(now + INTERVAL);
        let cluster = node.control.handle.cluster_status().ok().flatten();
        if cluster.is_none_or(|cluster| cluster.is_witness) {
            return;
        }
        let cursor = (following.cursor).filter(|_| following.copies < COPIES_PER_WHOLE);
        let Some(copy) = members::ask_samples(forwarding, &leader, cursor) else {
            return;
        };
        let age = Duration::from_millis(copy.age_ms).min(INTERVAL);
        *following = Following {
            cursor: Some(copy.cursor),
            copies: if copy.is_whole {
                0
            } else {
                following.copies + 1
            },
            due: Some(Instant::now() + (INTERVAL - age) + SAMPLING_TIME),
        };
        self.adopt(copy, now.checked_sub(age).unwrap_or(now));
    }

    fn adopt(&self, copy: SampleCopy, at: Instant) {
        if copy.reset_ms > *locked(&self.reset_ms) {
            self.reset_at(copy.reset_ms);
        }
        for (name, series, _) in self.series() {
            series.adopt(copy.series.get(name).map_or(&[], Vec::as_slice), at);
            if copy.is_whole {
                series.forget_before(at);
            }
        }
        locked(&self.totals).adopt(copy.totals);
    }
}
