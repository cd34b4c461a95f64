//! The event loop of the relay thread.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender};
use std::time::{Duration, Instant};

use mio::{Events, Poll, Token, Waker};

use super::RelayOrder;
use super::pair::RelayedPair;
use crate::net::connection::{Connection, READ_BYTES};

pub(super) const ORDERS: Token = Token(usize::MAX);
const EVENTS_MAX: usize = 1024;
/// Clients that have everything, and have not closed their side. The leader's limits no longer count them.
const LINGERING_MAX: usize = 256;

pub(super) struct RelayPump {
    poll: Poll,
    reactor: Arc<Waker>,
    returns: Sender<Connection>,
    slots: Vec<Option<PumpedPair>>,
    free: Vec<usize>,
    /// The slots that need a step.
    ready: Vec<usize>,
    deadlines: BTreeSet<(Instant, usize)>,
    /// Oldest first.
    lingering: BTreeSet<(Instant, usize)>,
    scratch: Vec<u8>,
}

struct PumpedPair {
    pair: Box<RelayedPair>,
    is_ready: bool,
    deadline: Option<Instant>,
    lingers_since: Option<Instant>,
}

impl RelayPump {
    pub fn new(poll: Poll, reactor: Arc<Waker>, returns: Sender<Connection>) -> RelayPump {
        RelayPump {
            poll,
            reactor,
            returns,
            slots: Vec::new(),
            free: Vec::new(),
            ready: Vec::new(),
            deadlines: BTreeSet::new(),
            lingering: BTreeSet::new(),
            scratch: vec![0; READ_BYTES],
        }
    }

    pub fn run(mut self, orders: &Receiver<RelayOrder>) -> io::Result<()> {
        let mut events = Events::with_capacity(EVENTS_MAX);
        let mut stepping = Vec::new();
        loop {
            match self.poll.poll(&mut events, self.timeout()) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                outcome => outcome?,
            }
            // No slot changes its owner between the poll and this loop.
            for event in &events {
                let slot = RelayedPair::slot_of(event.token());
                if let Some(Some(pumped)) = self.slots.get_mut(slot) {
                    pumped.pair.note_readiness(event);
                    self.mark_ready(slot);
                }
            }
            for order in orders.try_iter() {
                match order {
                    RelayOrder::Add(pair) => self.add(pair),
                    RelayOrder::EndAt(time) => {
                        (0..self.slots.len()).for_each(|slot| self.end_at(slot, time));
                    }
                    RelayOrder::LeadEnded => {
                        (0..self.slots.len()).for_each(|slot| self.resume_or_close(slot));
                    }
                    RelayOrder::Stop => {
                        (0..self.slots.len()).for_each(|slot| self.close(slot));
                        return Ok(());
                    }
                }
            }
            std::mem::swap(&mut stepping, &mut self.ready);
            for slot in stepping.drain(..) {
                self.step(slot);
            }
            self.close_overdue();
        }
    }

    fn timeout(&self) -> Option<Duration> {
        if !self.ready.is_empty() {
            return Some(Duration::ZERO);
        }
        let (deadline, _) = self.deadlines.first()?;
        Some(deadline.saturating_duration_since(Instant::now()))
    }

    fn add(&mut self, mut pair: Box<RelayedPair>) {
        let slot = self.free.pop().unwrap_or_else(|| {
            self.slots.push(None);
            self.slots.len() - 1
        });
        let registered = pair.register(self.poll.registry(), slot);
        self.slots[slot] = Some(PumpedPair {
            pair,
            is_ready: false,
            deadline: None,
            lingers_since: None,
        });
        match registered {
            Ok(()) => self.mark_ready(slot),
            Err(error) => {
                tracing::error!("connection closed: the system cannot watch it: {error}");
                self.close(slot);
            }
        }
    }

    fn mark_ready(&mut self, slot: usize) {
        if let Some(pumped) = &mut self.slots[slot]
            && !std::mem::replace(&mut pumped.is_ready, true)
        {
            self.ready.push(slot);
        }
    }

    fn step(&mut self, slot: usize) {
        let Some(pumped) = &mut self.slots[slot] else {
            return;
        };
        pumped.is_ready = false;
        let has_more = pumped.pair.step(&mut self.scratch);
        if pumped.pair.is_over() {
            return self.close(slot);
        }
        if pumped.pair.is_ending() {
            let now = Instant::now();
            if pumped.pair.is_lingering() {
                let since = *pumped.lingers_since.get_or_insert(now);
                self.lingering.insert((since, slot));
            }
            let deadline = now + pumped.pair.time_to_end();
            self.limit(slot, deadline);
        }
        if has_more {
            self.mark_ready(slot);
        }
    }

    fn end_at(&mut self, slot: usize, time: Instant) {
        if let Some(pumped) = &mut self.slots[slot] {
            pumped.pair.forgo_resuming();
        }
        self.limit(slot, time);
        self.mark_ready(slot);
    }

    /// Never extends a deadline.
    fn limit(&mut self, slot: usize, deadline: Instant) {
        if let Some(pumped) = &mut self.slots[slot]
            && pumped.deadline.is_none_or(|earlier| deadline < earlier)
        {
            if let Some(later) = pumped.deadline.replace(deadline) {
                self.deadlines.remove(&(later, slot));
            }
            self.deadlines.insert((deadline, slot));
        }
    }

    fn close_overdue(&mut self) {
        while let Some(&(deadline, slot)) = self.deadlines.first()
            && deadline <= Instant::now()
        {
            self.close(slot);
        }
        while self.lingering.len() > LINGERING_MAX
            && let Some(&(_, oldest)) = self.lingering.first()
        {
            self.close(oldest);
        }
    }

    /// A closed socket leaves the poll by itself.
    fn close(&mut self, slot: usize) {
        if let Some(pair) = self.take(slot) {
            pair.close(&mut self.scratch);
            self.wake_after_last();
        }
    }

    fn resume_or_close(&mut self, slot: usize) {
        let Some(pair) = self.take(slot) else {
            return;
        };
        if let Some(mut client) = pair.resume_or_close(&mut self.scratch)
            && self.poll.registry().deregister(client.socket_mut()).is_ok()
        {
            // Fails only if the reactor has ended.
            let _ = self.returns.send(client);
        }
        self.wake_after_last();
    }

    fn take(&mut self, slot: usize) -> Option<Box<RelayedPair>> {
        let pumped = self.slots[slot].take()?;
        if let Some(deadline) = pumped.deadline {
            self.deadlines.remove(&(deadline, slot));
        }
        if let Some(since) = pumped.lingers_since {
            self.lingering.remove(&(since, slot));
        }
        self.free.push(slot);
        Some(pumped.pair)
    }

    fn wake_after_last(&self) {
        if self.free.len() == self.slots.len() {
            // Fails only if the reactor has ended.
            let _ = self.reactor.wake();
        }
    }
}
