//! Scenarios in which large transient messages are acknowledged before the disk works, so that the log omits their
//! records. The other commands and all faults go on between them, and the judge has the same rules.

use std::collections::BTreeSet;

use broker::command_batch::AckMode;

use super::counters::SimCounters;
use super::failure::SimResult;
use super::message::LARGE_EVERY;
use super::node::{InjectedBug, SimSetup};
use super::queues::SimQueue;
use super::scenario::SimScenario;
use super::{assert_detected, run_all};

const STEPS: u64 = 50;
const TARGETS: [SimQueue; 4] = [
    SimQueue::Plain,
    SimQueue::Strict,
    SimQueue::Expiring,
    SimQueue::Temporary,
];

impl SimScenario {
    fn pass_transients(&mut self) -> SimResult {
        // No entry is applied behind one that waits for its sync.
        self.node.run_until_idle()?;
        self.check_events()?;
        let queue = TARGETS[self.node.rng.below(TARGETS.len() as u64) as usize];
        if let Some(id) = self.ids.id(queue).filter(|_| !self.deleting)
            && !self
                .consumers
                .values()
                .any(|it| it.queue == id && it.credit > 0)
        {
            self.attach_to(id, AckMode::Manual, None, u64::MAX);
            self.node.run_until_idle()?;
            self.check_events()?;
        }
        for _ in 0..1 + self.node.rng.below(3) {
            for _ in 0..1 + self.node.rng.below(3) {
                if !self.node.once_in(4) {
                    self.next_number = self.next_number.next_multiple_of(LARGE_EVERY);
                }
                let mut queues = BTreeSet::from([queue]);
                queues.extend(self.node.once_in(8).then_some(SimQueue::Plain));
                let (session, is_persistent) = (self.random_session(), self.node.once_in(30));
                self.publish_to(session, &queues, is_persistent);
            }
            for _ in 0..3 {
                self.node.turn()?;
                self.check_events()?;
                self.settle_some();
            }
            self.node.turn()?;
            self.check_events()?;
            if self.node.once_in(10) {
                self.node.checkpoint();
            }
        }
        if self.node.once_in(3) {
            let steps = 1 + self.node.rng.below(8);
            self.node.cut_power_in(steps);
        }
        Ok(())
    }
}

fn run(seed: u64, bug: InjectedBug) -> Result<SimCounters, String> {
    let scenario = SimScenario::run_steps(SimSetup::Single, seed, bug, STEPS, |scenario| {
        scenario.pass_transients()?;
        scenario.step()
    });
    let counters = scenario.map(|scenario| scenario.counters);
    counters.map_err(|failure| format!("seed {seed}: {failure}"))
}

#[test]
fn crashes_beside_omitted_records() {
    let expected = ["omitted record replayed", "crash with a compacted segment"];
    run_all(0..24, &expected, "crashes_beside_omitted", |seed| {
        run(seed, InjectedBug::NoBug)
    });
}

#[test]
fn a_log_that_omits_unacknowledged_records_is_detected() {
    assert_detected(InjectedBug::EarlyOmissions, 3, 0..4, run);
}
