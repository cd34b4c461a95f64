//! What a message to an exclusive queue or a direct reply-to costs, if it is [handed off](broker::hand_off).

use std::time::Duration;

use broker::id::Index;

use super::super::{ALL_DATA, MEMBERS, T};
use super::ServedScenario;
use super::client::{ClientRole, Subscription};
use super::judge::FANOUT;
use crate::failure::SimResult;

const REQUESTS: usize = 50;

impl ServedScenario {
    /// The last log entry that each machine has applied.
    fn applied_entries(&self) -> Vec<Option<Index>> {
        let engines = self.cluster.machines.iter().map(|it| it.engine());
        Vec::from_iter(engines.map(|it| Some(it?.node().applied())))
    }

    fn stall_disks(&mut self, until: Duration) {
        (self.cluster.machines.iter_mut()).for_each(|it| it.disk_stalled_until = until);
    }

    /// Returns when the message is confirmed, delivered and acknowledged.
    fn send_one(&mut self, publisher: usize, queue: usize) -> SimResult {
        self.clients[publisher].publish_confirmed(queue, &mut self.judge, &mut self.rng);
        self.run_until("a message", |it| {
            let unfinished = it.clients.iter().find_map(|it| it.unfinished());
            let missing = unfinished.or_else(|| it.judge.missing());
            missing.or_else(|| it.leftover())
        })
    }
}

#[test]
fn requests_replies_and_fan_outs_take_no_log_entry_and_no_sync() {
    let mut scenario = ServedScenario::new(ALL_DATA, 0, None).unwrap();
    // A request for digests is a log entry, too.
    for machine in &mut scenario.cluster.machines {
        machine.settings.cluster.as_mut().unwrap().digest_interval = Duration::MAX;
    }
    let played = scenario.play_steadily(|it, _, _| {
        let (mut publishers, mut queues) = (Vec::new(), vec![FANOUT]);
        for at in 0..MEMBERS {
            publishers.push(it.connect_at(at, ClientRole::Publisher { has_confirms: true })?);
            let exclusive = [Subscription::Exclusive; 3];
            for kind in exclusive.into_iter().chain([Subscription::DirectReplies]) {
                it.connect_at(at, ClientRole::Subscriber(kind))?;
                queues.push(it.judge.queues.len() - 1);
            }
        }
        it.run_for(2 * T)?;
        let before = it.applied_entries();
        // No sync of the log ends meanwhile, so a message that waits for one never arrives.
        it.stall_disks(Duration::MAX);
        for number in 0..REQUESTS {
            it.send_one(publishers[number % MEMBERS], queues[number % queues.len()])?;
        }
        it.stall_disks(Duration::ZERO);
        it.run_for(2 * T)?;
        assert_eq!(it.applied_entries(), before);
        Ok(())
    });
    played.unwrap_or_else(|failure| panic!("{failure}"));
}
