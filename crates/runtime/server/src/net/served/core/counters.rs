//! What the workers have last said of their counters. So no sum falls when a worker ends, or does not answer.

use std::collections::BTreeMap;

use broker::counters::AddressCounters;
use broker::id::AddressId;
use broker::map::IdMap;
use gateway::served::{WorkerAnswer, WorkerQuestion};
use reattach::TrunkId;

/// Stands for all workers that have ended. No trunk has this id.
const ENDED: TrunkId = 0;

#[derive(Default)]
pub(super) struct KnownCounters(BTreeMap<TrunkId, WorkerCounters>);

#[derive(Default)]
struct WorkerCounters {
    totals: WorkerAnswer,
    addresses: IdMap<AddressId, AddressCounters>,
}

impl KnownCounters {
    pub fn note(&mut self, trunk: TrunkId, question: &WorkerQuestion, answer: &WorkerAnswer) {
        match question {
            WorkerQuestion::Counters => self.0.entry(trunk).or_default().totals = answer.clone(),
            WorkerQuestion::Addresses(ids) => {
                let all = ids.iter().copied().zip(answer.addresses.iter().copied());
                let used = all.filter(|(_, it)| *it != AddressCounters::default());
                self.0.entry(trunk).or_default().addresses.extend(used);
            }
            _ => {}
        }
    }

    /// The answers that count unless newer ones come.
    pub fn last_answers(&self, question: &WorkerQuestion) -> BTreeMap<TrunkId, WorkerAnswer> {
        let answer = |known: &WorkerCounters| match question {
            WorkerQuestion::Counters => Some(known.totals.clone()),
            WorkerQuestion::Addresses(ids) => {
                let found = ids.iter().map(|id| known.addresses.get(id).copied());
                Some(WorkerAnswer {
                    addresses: found.map(Option::unwrap_or_default).collect(),
                    ..WorkerAnswer::default()
                })
            }
            _ => None,
        };
        let all = self.0.iter();
        all.filter_map(|(id, known)| Some((*id, answer(known)?)))
            .collect()
    }

    pub fn end_worker(&mut self, trunk: TrunkId) {
        let Some(WorkerCounters { totals, addresses }) = self.0.remove(&trunk) else {
            return;
        };
        let sum = self.0.entry(ENDED).or_default();
        sum.totals.counters.add(&totals.counters);
        sum.totals.churn.add(&totals.churn);
        // Its channels have ended with it.
        sum.totals.churn.channels_closed = sum.totals.churn.channels_opened;
        if sum.totals.traffic.deliveries.is_empty() {
            sum.totals.traffic = totals.traffic;
        } else {
            sum.totals.traffic.add(&totals.traffic);
        }
        for (id, counters) in addresses {
            sum.addresses.entry(id).or_default().add(&counters);
        }
    }

    pub fn forget_address(&mut self, id: AddressId) {
        (self.0.values_mut()).for_each(|known| _ = known.addresses.remove(&id));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sums_keep_what_ended_workers_have_counted() {
        let (mut known, address) = (KnownCounters::default(), AddressId(7));
        let questions = [
            WorkerQuestion::Counters,
            WorkerQuestion::Addresses(vec![address]),
        ];
        for trunk in 1..=3 {
            let mut answer = WorkerAnswer::default();
            answer.counters.published = trunk;
            answer.addresses = vec![AddressCounters {
                published: 10 * trunk,
                ..AddressCounters::default()
            }];
            (questions.iter()).for_each(|it| known.note(trunk, it, &answer));
        }
        let sums = |known: &KnownCounters| {
            let [totals, addresses] = questions.each_ref().map(|it| known.last_answers(it));
            let totals: u64 = totals.values().map(|it| it.counters.published).sum();
            (
                totals,
                addresses
                    .values()
                    .map(|it| it.addresses[0].published)
                    .sum::<u64>(),
            )
        };
        known.end_worker(1);
        known.end_worker(3);
        assert_eq!(sums(&known), (6, 60));
        known.forget_address(address);
        assert_eq!(sums(&known), (6, 0));
    }
}
