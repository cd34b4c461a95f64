//! The size of the messages of each virtual host, measured as for its limit.

use std::cmp::Reverse;

use api::answer::VhostDisk;
use broker::node::NamespaceWalk;
use server::mailbox::{ControlHandle, InAnyRole, LoopEnded, LoopQuery, LoopView, TakeTopology};

use crate::rabbitmq::limits;

const LISTED_MAX: usize = 10;

/// One share of work on the walks from `next` on.
struct MeasureVhosts {
    walks: Vec<NamespaceWalk>,
    next: usize,
}

impl LoopQuery for MeasureVhosts {
    type Answer = MeasureVhosts;
    const NEEDS_LEAD: bool = false;

    fn answer(mut self, view: &mut LoopView<'_>) -> MeasureVhosts {
        let node = view.event_loop.engine.node();
        let share = node.topology().work().share();
        while let Some(walk) = self.walks.get_mut(self.next)
            && node.measure_namespace(walk, share)
        {
            self.next += 1;
        }
        self
    }
}

/// The ten largest, and those that are full.
pub(super) fn largest(handle: &ControlHandle) -> Result<Vec<VhostDisk>, LoopEnded> {
    let ranked = all(handle)?.into_iter().enumerate();
    Ok(Vec::from_iter(ranked.filter_map(|(rank, it)| {
        (rank < LISTED_MAX || it.is_full).then_some(it)
    })))
}

/// The largest is the first.
pub fn all(handle: &ControlHandle) -> Result<Vec<VhostDisk>, LoopEnded> {
    let topology = handle.ask(InAnyRole(TakeTopology))?;
    let walks = Vec::from_iter(topology.namespaces().map(|it| NamespaceWalk::new(it.id)));
    let mut query = MeasureVhosts { walks, next: 0 };
    while query.next < query.walks.len() {
        query = handle.ask(query)?;
    }
    let mut all = Vec::from_iter(topology.namespaces().zip(query.walks).map(|(vhost, walk)| {
        let limit_bytes = limits::effective(vhost.spec.stored_bytes_max);
        VhostDisk {
            name: vhost.spec.name.to_string(),
            bytes: walk.bytes,
            limit_bytes,
            is_full: limit_bytes.is_some_and(|max| walk.bytes >= max),
        }
    }));
    all.sort_by_key(|it| Reverse(it.bytes));
    Ok(all)
}
