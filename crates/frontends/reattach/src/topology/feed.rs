//! What the core sends to one worker about the topology.

use std::time::Duration;

use broker::bytes::Undecodable;
use broker::id::Index;
use broker::node::Node;
use broker::topology::TopologyExport;

use super::{GrantedLease, TopologyNews, TopologyRequest, UrgentNews};
use crate::frame::{CoreNews, ToWorker, WorkerFrame};

/// A slice of the whole topology ends with the fact that exceeds this.
const SLICE_BYTES: usize = 128 << 10;

pub(crate) struct TopologyFeed {
    /// The changes up to this log entry are sent, or precede the feed.
    through: Index,
    lease: GrantedLease,
    gap: GapStage,
}

/// About the changes that precede the feed.
enum GapStage {
    Unasked,
    Asked {
        through: Index,
        takes_slices: bool,
    },
    Slicing {
        export: Box<TopologyExport>,
        /// The last applied log entry of its snapshot, and the last change.
        indexes: (Index, Index),
        is_next_wanted: bool,
    },
    Answered,
}

fn send(frames: &mut Vec<WorkerFrame>, changed: Index, news: CoreNews<'_>) {
    frames.push(ToWorker { changed, news }.encode().into());
}

impl TopologyFeed {
    /// Its first frame tells the worker that there is a feed.
    pub fn begin(node: &Node, lease: GrantedLease, frames: &mut Vec<WorkerFrame>) -> TopologyFeed {
        let (through, changes) = (node.applied(), Vec::new());
        let news = TopologyNews::Changes { through, changes };
        send(frames, node.last_change(), CoreNews::Topology(news));
        TopologyFeed {
            through,
            lease,
            gap: GapStage::Unasked,
        }
    }

    pub fn is_leased(&self) -> bool {
        self.lease.is_held()
    }

    pub fn deadline(&self) -> Option<Duration> {
        self.lease.deadline()
    }

    pub fn take_request(&mut self, request: TopologyRequest) -> Result<(), Undecodable> {
        match (request, &mut self.gap) {
            (TopologyRequest::Renew { warning, asked_at }, _) => {
                self.lease.take_request(warning, asked_at);
            }
            (
                TopologyRequest::Missing {
                    through,
                    takes_slices,
                },
                GapStage::Unasked,
            ) => {
                self.gap = GapStage::Asked {
                    through,
                    takes_slices,
                };
            }
            (
                TopologyRequest::NextSlice { is_wanted: true },
                GapStage::Slicing { is_next_wanted, .. },
            ) => *is_next_wanted = true,
            (TopologyRequest::NextSlice { is_wanted: false }, GapStage::Slicing { .. }) => {
                self.gap = GapStage::Answered;
            }
            _ => return Err(Undecodable("order of frames")),
        }
        Ok(())
    }

    /// Must follow each step, before its events are sent.
    pub fn follow_step(&mut self, node: &Node, frames: &mut Vec<WorkerFrame>) {
        if node.last_change() > self.through {
            self.send_changes(node, frames);
        }
    }

    fn send_changes(&mut self, node: &Node, frames: &mut Vec<WorkerFrame>) {
        let through = node.applied();
        let sent = std::mem::replace(&mut self.through, through);
        // Without them, the worker must wait for its own node.
        let (after, changes) = match node.changes_after(sent) {
            Some(changes) => (sent, changes),
            None => (node.last_change(), Vec::new()),
        };
        let news = TopologyNews::Changes { through, changes };
        send(frames, after, CoreNews::Topology(news));
    }

    /// `timeout` is the election timeout.
    pub fn keep(
        &mut self,
        node: &Node,
        may_grant: bool,
        (timeout, now): (Duration, Duration),
        frames: &mut Vec<WorkerFrame>,
    ) {
        let gap = self.fill_gap(node);
        self.lease.advance(node.is_change_held(), now);
        let warning = node.has_pending_change().then(|| self.lease.warn());
        for news in gap.into_iter().chain(warning.flatten()) {
            send(frames, Index(0), CoreNews::Urgent(news));
        }
        if may_grant && !node.has_pending_change() && self.lease.is_due(now) {
            // A later leader may know only the changes since its own start.
            if node.applied() > self.through {
                self.send_changes(node, frames);
            }
            if let Some(lease) = self.lease.grant(timeout, now) {
                send(frames, self.through, CoreNews::Topology(lease));
            }
        }
    }

    fn fill_gap(&mut self, node: &Node) -> Option<UrgentNews<'static>> {
        if let GapStage::Asked {
            through: known,
            takes_slices,
        } = self.gap
        {
            let through = node.applied();
            self.gap = GapStage::Answered;
            if let Some(changes) = node.changes_after(known) {
                return Some(UrgentNews::Missed { through, changes });
            } else if takes_slices {
                self.gap = GapStage::Slicing {
                    export: Box::new(TopologyExport::new(node.topology().clone())),
                    indexes: (through, node.last_change()),
                    is_next_wanted: true,
                };
            }
        }
        let GapStage::Slicing {
            export,
            indexes,
            is_next_wanted: is_next_wanted @ true,
        } = &mut self.gap
        else {
            return None;
        };
        *is_next_wanted = false;
        let ((through, changed), (facts, is_last)) = (*indexes, export.next_slice(SLICE_BYTES));
        if is_last {
            self.gap = GapStage::Answered;
        }
        Some(UrgentNews::Slice {
            through,
            changed,
            facts: facts.into(),
            is_last,
        })
    }
}
