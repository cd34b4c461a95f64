//! Advisories and new queues that wait until an outside backend has decided whether the user may read them.

use std::collections::VecDeque;

use broker::id::QueueId;
use gateway::access::Action;
use gateway::guard::Rehearsal;
use jms::ConsumerKey;

use super::consumers::OpenwireConsumers;
use crate::advisory::OpenwireAdvisory;
use crate::advisory::advising::AdvisoryAudience;
use crate::wire::scope::OpenwireScope;

/// With more, a connection misses advisories, as one does that reads too slowly, and is told of missed queues.
pub(crate) const UNDECIDED_MAX: usize = 8_192;
/// So many are asked about together.
const BATCH: usize = 16;

pub(crate) enum UndecidedNews {
    Advisory(OpenwireAdvisory, AdvisoryAudience),
    Queue(QueueId),
}

/// In the order of their arrival.
pub(super) type UndecidedLine = VecDeque<(ConsumerKey, UndecidedNews)>;

impl UndecidedNews {
    fn rehearse(&self, rehearsal: &Rehearsal<'_, '_>) {
        match self {
            UndecidedNews::Advisory(advisory, _) => advisory.rehearse(rehearsal),
            UndecidedNews::Queue(id) => drop(rehearsal.needs_queue(Action::Read, *id)),
        }
    }
}

impl OpenwireConsumers {
    /// Passes news to a consumer whose rights are asked, as soon as they are known. `false`: too many wait.
    pub fn decide_first(
        &mut self,
        key: ConsumerKey,
        news: UndecidedNews,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> bool {
        let line = self.undecided.get_or_insert_default();
        if line.len() == UNDECIDED_MAX {
            return false;
        }
        line.push_back((key, news));
        if line.len() == 1 {
            self.continue_undecided(scope);
        }
        true
    }

    pub fn continue_undecided(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        while let Some(line) = &mut self.undecided {
            let checks = |rehearsal: &Rehearsal<'_, '_>| {
                rehearsal.mark_as_news();
                (line.iter().take(BATCH)).for_each(|(_, news)| news.rehearse(rehearsal));
            };
            if scope.client.rights().must_wait(scope.cx, checks) {
                return;
            }
            let decided = Vec::from_iter(line.drain(..line.len().min(BATCH)));
            self.undecided.take_if(|line| line.is_empty());
            for (key, news) in decided {
                match news {
                    UndecidedNews::Advisory(advisory, audience) => {
                        self.send_decided_advisory(key, &advisory, audience, scope);
                    }
                    UndecidedNews::Queue(id) => {
                        if let Some(queue) = scope.cx.topology.queue_by_id(id) {
                            self.follow_decided(key, id, &queue.spec.name, scope);
                        }
                    }
                }
            }
        }
    }
}
