//! Advisories and new queues that wait until an outside backend has decided whether the user may read them.

use std::collections::VecDeque;

use broker::id::QueueId;
use broker::memory::{MemoryCharge, MemoryKind};
use declarations::activemq::error::OpenwireError;
use gateway::access::Action;
use gateway::guard::{NEWS_BATCH, NEWS_MAX, Rehearsal};
use jms::ConsumerKey;

use super::consumers::OpenwireConsumers;
use crate::advisory::OpenwireAdvisory;
use crate::advisory::advising::AdvisoryAudience;
use crate::wire::scope::OpenwireScope;

pub(crate) enum UndecidedNews {
    Advisory(OpenwireAdvisory, AdvisoryAudience),
    Queue(QueueId),
}

/// In the order of their arrival.
pub(crate) type UndecidedLine = VecDeque<(ConsumerKey, UndecidedNews, Option<MemoryCharge>)>;

impl UndecidedNews {
    fn bytes(&self) -> usize {
        let advisory_bytes = match self {
            UndecidedNews::Advisory(advisory, _) => advisory.size(),
            UndecidedNews::Queue(_) => 0,
        };
        2 * size_of::<UndecidedNews>() + advisory_bytes
    }

    fn rehearse(&self, rehearsal: &Rehearsal<'_, '_>) {
        match self {
            UndecidedNews::Advisory(advisory, _) => advisory.rehearse(rehearsal),
            UndecidedNews::Queue(id) => drop(rehearsal.needs_queue(Action::Read, *id)),
        }
    }
}

impl OpenwireConsumers {
    /// Passes news to a consumer whose rights are asked, as soon as they are known.
    ///
    /// # Errors
    /// Too many wait. The client must be told.
    pub fn decide_first(
        &mut self,
        key: ConsumerKey,
        news: UndecidedNews,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<(), OpenwireError> {
        let (line, bytes) = (self.undecided.get_or_insert_default(), news.bytes());
        if line.len() == NEWS_MAX {
            return Err(jms::too_many_undecided());
        }
        if !line.is_empty() {
            scope.cx.admit_memory(scope.session, bytes)?;
        }
        let holder = scope.cx.memory_holder(scope.session);
        let charge = holder.map(|it| it.charge(MemoryKind::Connections, bytes as u64));
        line.push_back((key, news, charge));
        if line.len() == 1 {
            self.continue_undecided(scope);
        }
        Ok(())
    }

    pub fn continue_undecided(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        while let Some(line) = &mut self.undecided {
            let checks = |rehearsal: &Rehearsal<'_, '_>| {
                (line.iter().take(NEWS_BATCH)).for_each(|(_, news, _)| news.rehearse(rehearsal));
            };
            if scope.client.rights().news_must_wait(scope.cx, checks) {
                return;
            }
            let decided = Vec::from_iter(line.drain(..line.len().min(NEWS_BATCH)));
            self.undecided.take_if(|line| line.is_empty());
            for (key, news, _) in decided {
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
