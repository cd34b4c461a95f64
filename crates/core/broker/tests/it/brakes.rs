//! Random pauses, rates and restarts, judged by what a greedy receiver gets in each period.

use support::Rng;

use super::script_world::ScriptWorld;

const BACKLOG: u64 = 2000;
const PERIOD_MS: u64 = 3000;
/// A group asks again after this time.
const ROUND_TRIP_MS: u64 = 30;

#[derive(Clone, Copy, PartialEq, Debug)]
enum Receiver {
    Consumer,
    StreamReader,
    Pull,
    Pop,
}

struct BrakeModel {
    world: ScriptWorld,
    receiver: Receiver,
    received: u64,
    /// A consumer is attached, or a request of the group waits.
    is_waiting: bool,
}

impl BrakeModel {
    fn perform(&mut self, line: &str) {
        self.world.perform(line);
        for line in self.world.take_lines().lines() {
            let names = line.split([' ', ':']);
            let numbers = names.filter_map(|name| name.strip_prefix('f')?.parse::<u64>().ok());
            self.received += numbers.count() as u64;
            self.is_waiting &= !line.starts_with("read") && !line.starts_with("take");
        }
    }

    /// The number of messages that arrive in one period.
    fn receive(&mut self) -> u64 {
        let before = self.received;
        for _ in 0..PERIOD_MS / ROUND_TRIP_MS {
            if !std::mem::replace(&mut self.is_waiting, true) {
                let next = self.received;
                self.perform(&match self.receiver {
                    Receiver::Consumer => "consume x c mode=settled".to_owned(),
                    Receiver::StreamReader => format!("consume x c mode=settled start={next}"),
                    Receiver::Pull => format!("read x/0 group=g offset={next} wait=1h"),
                    Receiver::Pop => "take g x/0 for=1h wait=1h".to_owned(),
                });
            }
            self.perform(&format!("tick {ROUND_TRIP_MS}ms"));
        }
        self.received - before
    }
}

fn run(receiver: Receiver, seed: u64) {
    let mut model = BrakeModel {
        world: ScriptWorld::new(),
        receiver,
        received: 0,
        is_waiting: false,
    };
    let (setup, paused, targets): (&[&str], _, _) = match receiver {
        Receiver::Consumer => (&["queue x"], "x", ""),
        Receiver::StreamReader => (&["queue x stream"], "x", ""),
        Receiver::Pull | Receiver::Pop => {
            (&["topic x partitions=1", "group g"], "g group", "addresses")
        }
    };
    setup.iter().for_each(|line| model.perform(line));
    let partition = if targets.is_empty() { "" } else { "/0" };
    model.perform(&format!("fill x{partition} {BACKLOG}"));
    let (mut rng, mut is_paused, mut rate) = (Rng::mmix(seed), false, 100);
    model.perform(&format!("policy p x {targets} rate={rate}"));
    for period in 0..6 {
        let before = model.received;
        match rng.below(5) {
            0 | 1 => {
                is_paused = !is_paused;
                let verb = if is_paused { "pause" } else { "unpause" };
                model.perform(&format!("{verb} {paused}"));
            }
            2 => {
                rate = [1, 20, 100][rng.below(3) as usize];
                model.perform(&format!("policy p x {targets} rate={rate}"));
            }
            choice => {
                model.perform(if choice == 3 { "crash" } else { "change-lead" });
                model.is_waiting = false;
            }
        }
        let at_once = model.received - before;
        let (got, due) = (at_once + model.receive(), rate * PERIOD_MS / 1000);
        // A bucket holds the messages of a tenth of a second, and lends one more.
        let allowed = if is_paused {
            0..=0
        } else {
            due * 9 / 10 - 1..=due + rate / 10 + 1
        };
        assert!(
            allowed.contains(&got),
            "{receiver:?}, seed {seed}, period {period}: {got} at a rate of {rate}, paused: {is_paused}"
        );
    }
}

#[test]
fn receivers_get_their_rate_and_nothing_in_a_pause() {
    use Receiver::{Consumer, Pop, Pull, StreamReader};
    for receiver in [Consumer, StreamReader, Pull, Pop] {
        (0..10).for_each(|seed| run(receiver, seed));
    }
}
