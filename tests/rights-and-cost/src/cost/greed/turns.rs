//! Measures the turns of the event loop, without a clock and without the account of work.

use std::sync::{Arc, Mutex};

use broker::command_batch::CommandBatch;
use broker::id::NamespaceId;
use broker::memory::MemoryKind;
use gateway::event_loop::Engine;

use super::{GREEDY, MB, Omission};
use crate::cost::allocator;
use crate::tested_server::TestedServer;

/// It gets each message of a burst, like all other queues.
pub const WATCHED_QUEUE: &str = "q0";

/// What one turn may do.
const BUDGETS: [(&str, usize); 3] = [
    ("allocations", 100_000),
    ("allocated bytes", 32 * MB),
    ("destinations", 120_000),
];

/// The most that a turn has done, in the order of [`BUDGETS`].
#[derive(Clone, Debug, Default)]
pub struct LargestTurn(Arc<Mutex<[usize; BUDGETS.len()]>>);

impl LargestTurn {
    /// Replaces an earlier observer.
    pub fn observe(server: &TestedServer, omission: Option<Omission>) -> LargestTurn {
        let largest = LargestTurn::default();
        let shared = largest.clone();
        server.inspect(move |view| {
            let account = view.event_loop.engine.topology().memory().clone();
            let mut refund = account
                .holder(GREEDY, NamespaceId::DEFAULT)
                .charge(MemoryKind::Connections, 0);
            let mut stored_before = 0;
            allocator::take_of_thread();
            *view.turn_observer = Some(Box::new(move |event_loop| {
                let (allocations, bytes) = allocator::take_of_thread();
                let (engine, topology) = (&event_loop.engine, event_loop.engine.topology());
                let watched = topology.scope(NamespaceId::DEFAULT).queue(WATCHED_QUEUE);
                let report = watched.and_then(|queue| engine.queue_report(queue.id));
                let stored = report.map_or(0, |it| it.counters.stored.messages as usize);
                let messages = stored.saturating_sub(std::mem::replace(&mut stored_before, stored));
                let figures = [allocations, bytes, messages * topology.queue_count()];
                for (most, figure) in shared.0.lock().unwrap().iter_mut().zip(figures) {
                    *most = figure.max(*most);
                }
                match omission {
                    Some(Omission::MemoryOfConnections) => {
                        // The sums wrap, so this cancels the charges. The last MB keeps the sums positive.
                        refund.set(0);
                        let charged = account.bytes_of(MemoryKind::Connections);
                        refund.set(charged.saturating_sub(MB as u64).wrapping_neg());
                    }
                    Some(Omission::WorkOfDestinations) if event_loop.commands.is_empty() => {
                        event_loop.commands = CommandBatch::default();
                    }
                    Some(Omission::WorkOfDestinations) | None => {}
                }
            }));
        });
        largest
    }

    pub fn figures(&self) -> [usize; BUDGETS.len()] {
        *self.0.lock().unwrap()
    }

    pub fn check(&self) -> Result<(), String> {
        for (figure, (name, budget)) in self.figures().into_iter().zip(BUDGETS) {
            if figure > budget {
                return Err(format!(
                    "{figure} {name} in one turn; the budget is {budget}"
                ));
            }
        }
        Ok(())
    }
}
