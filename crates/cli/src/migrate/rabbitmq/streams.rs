//! Streams are copied, so their length at the source does not fall.
//!
//! That length also counts the offsets that clients of the stream protocol have stored, which are never delivered.
//! So a copy that makes no progress counts as complete, and the check of the counts reports the difference.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use api::answer::{QueueRow, VhostRow};
use api::question;
use api::request::{ListRequest, ListedObjects};

use super::management::SampledQueues;
use crate::failure::CommandFailure;
use crate::migrate::check::CountCheck;
use crate::migrate::moves::{MoveBaseline, QueueMove};
use crate::migrate::source::{MoveName, SourceGauge, SurveyRequest};

/// The count of each copy at the previous measure.
#[derive(Default)]
pub(super) struct StreamCopies(RefCell<BTreeMap<MoveName, u64>>);

impl StreamCopies {
    pub fn backlog(&self, name: &MoveName, it: &QueueMove, length: u64) -> u64 {
        match self.0.borrow_mut().insert(name.clone(), it.moved) {
            Some(before) if before == it.moved => 0,
            Some(_) | None => length.saturating_sub(it.moved),
        }
    }
}

/// A stream's length takes the place of its counters. A cutover does not insist on it, since a start may leave it.
pub(super) fn gauge(sampled: SourceGauge) -> SourceGauge {
    SourceGauge {
        published: sampled.backlog.unwrap_or(0),
        acknowledged: 0,
        is_movable: false,
        ..sampled
    }
}

pub(super) fn check(it: &QueueMove, gauge: Option<&SourceGauge>) -> CountCheck {
    let whole = MoveBaseline {
        backlog: it.record.baseline.backlog,
        ..MoveBaseline::default()
    };
    CountCheck::of(it.moved, whole, gauge)
}

/// The streams that have messages here, though this migration has not copied them. A copy could repeat those.
pub(super) fn used_here(
    queues: &SampledQueues,
    request: &SurveyRequest<'_>,
) -> Result<BTreeSet<MoveName>, CommandFailure> {
    let is_known = |name| {
        request
            .earlier
            .is_some_and(|it| it.moves.contains_key(name))
    };
    let streams = queues
        .iter()
        .filter(|(name, it)| it.is_stream() && !is_known(*name));
    let streams = BTreeSet::from_iter(streams.map(|(name, _)| name));
    let vhosts = request.server.ask(&question::all::<VhostRow>())?.rows;
    let mut used = BTreeSet::new();
    for vhost in vhosts.into_iter().map(|it| it.name) {
        if !streams.iter().any(|it| it.vhost == vhost) {
            continue;
        }
        let list = question::list::<QueueRow>(ListRequest {
            vhost: Some(vhost.clone()),
            ..ListRequest::all(ListedObjects::Queues)
        });
        let filled = request
            .server
            .ask(&list)?
            .rows
            .into_iter()
            .filter(|it| it.ready > 0);
        let names = filled.map(|it| MoveName {
            vhost: vhost.clone(),
            name: it.name,
        });
        used.extend(names.filter(|name| streams.contains(name)));
    }
    Ok(used)
}
