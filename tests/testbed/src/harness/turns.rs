//! How the harness runs its event loop and its workers.

use broker::id::SessionId;

use super::GatewayHarness;
use crate::harness_workers::HarnessWorkers;

/// More turns than this mean an endless loop.
const TURNS_MAX: usize = 100_000;
/// What the server reads from a socket at once.
const READ_BYTES: usize = 256 << 10;

impl GatewayHarness {
    /// From now on, [`GatewayHarness::run`] moves connections to workers, as a server with I/O threads does.
    pub fn use_workers(&mut self) {
        self.event_loop.connections.workers.are_used = true;
        self.workers
            .get_or_insert_with(|| HarnessWorkers::new(self.entropy.clone()));
    }

    /// Lets a worker parse bytes of a client, before the core has executed its earlier commands.
    pub fn send_ahead(&mut self, session: SessionId, bytes: &[u8]) {
        self.send_later(session, bytes);
        let workers = self.workers.as_mut().expect("workers are used");
        workers.run_alone(&mut self.event_loop);
    }

    /// How many connections have moved to a worker since the last crash.
    pub fn moved(&self) -> usize {
        self.event_loop.connections.workers.moved()
    }

    /// From now on, input is read and the log is synced only by [`GatewayHarness::read_turn`] and
    /// [`GatewayHarness::sync`].
    pub fn use_sockets(&mut self) {
        self.has_sockets = true;
        self.stop_log();
    }

    /// The bytes that a peer has sent and the server has not read.
    pub fn socket(&mut self, session: SessionId) -> &mut Vec<u8> {
        let connection = self.event_loop.connections.of(session);
        &mut connection.expect("connected").at_peer
    }

    /// One turn after `ms` that reads each socket once, as the server does.
    pub fn read_turn(&mut self, ms: u64) {
        let event_loop = &mut self.event_loop;
        event_loop.now = event_loop.now.plus(ms);
        let Ok(()) = event_loop.begin_turn(|_| self.alarms);
        let mut sessions = event_loop.connections.sessions().into_iter();
        while let Some(session) = sessions.next().or_else(|| event_loop.next_to_read()) {
            let bytes_max = event_loop.read_bytes_max(session).unwrap_or(0);
            let connection = event_loop.connections.of(session).expect("connected");
            let count = connection.at_peer.len().min(bytes_max).min(READ_BYTES);
            connection.inbox.extend(connection.at_peer.drain(..count));
            let has_more = !connection.at_peer.is_empty();
            if count > 0 {
                if has_more {
                    event_loop.left_input(session);
                }
                event_loop.offer_unread(session);
            }
        }
        let Ok(_) = event_loop.submit();
        let Ok(_) = event_loop.commit();
        event_loop.take_released();
    }

    /// The peer ends its socket after `ms`, in a turn that also runs the timers. As the server does, this reads the end
    /// as soon as it may, which closes the connection.
    pub fn end_socket(&mut self, session: SessionId, ms: u64, is_reset: bool) {
        self.event_loop.now = self.event_loop.now.plus(ms);
        let connection = self.event_loop.connections.of(session).expect("connected");
        connection.is_reset = is_reset;
        for _ in 0..TURNS_MAX {
            let Ok(()) = self.event_loop.begin_turn(|_| self.alarms);
            let may_read = is_reset || !self.is_read_paused(session);
            if may_read && self.event_loop.read_bytes_max(session).is_some() {
                return self.disconnect(session);
            }
            self.run();
            self.event_loop.now = self.event_loop.now.plus(ms);
        }
        panic!("the socket is never read");
    }

    /// Makes all log entries durable.
    pub fn sync(&mut self) {
        let engine = &mut self.event_loop.engine;
        if let Some(index) = engine.unsynced.take() {
            engine.node.synced(index);
            self.event_loop.must_advance = true;
        }
    }

    /// Also runs the turns that are due at once. Returns their number.
    pub fn run_due(&mut self) -> usize {
        let is_due = |it: &GatewayHarness| {
            it.event_loop
                .frontends
                .deadline(it.event_loop.clocks)
                .is_some_and(|at| at <= it.now())
        };
        let mut turns = 0;
        while is_due(self) {
            let Ok(_) = self.event_loop.turn(|_| self.alarms);
            turns += 1;
            assert!(turns < TURNS_MAX, "a front end is always due");
        }
        self.run();
        turns
    }

    /// Runs one turn of the event loop.
    pub fn turn(&mut self) {
        let Ok(_) = self.event_loop.turn(|_| self.alarms);
    }

    /// Runs until nothing is left to do.
    pub fn run(&mut self) {
        for _ in 0..TURNS_MAX {
            let Ok(mut worked) = self.event_loop.turn(|_| self.alarms);
            if let Some(workers) = &mut self.workers {
                let Ok(have_worked) = workers.turn(&mut self.event_loop, || false);
                worked |= have_worked;
            }
            if !worked && !self.event_loop.connections.has_input() && !self.pass_decisions() {
                return;
            }
        }
        panic!("the event loop never becomes idle");
    }
}
