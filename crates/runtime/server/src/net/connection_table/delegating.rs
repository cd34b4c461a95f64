//! The table's part of [I/O threads](crate::net::io_threads). Without them, these functions do nothing.

use super::{ConnectionSlot, ConnectionTable};
use crate::net::connection::{Connection, SocketRead};
use crate::net::io_threads::{InputChunk, IoReport, IoThreads};

impl ConnectionTable {
    /// Must be called before the first connection.
    pub(crate) fn use_io_threads(&mut self, threads: IoThreads) {
        self.io_threads = Some(threads);
    }

    pub fn has_io_threads(&self) -> bool {
        self.io_threads.is_some()
    }

    /// Notes which connections the threads have read from or written to. Must be called after each poll.
    pub fn note_io_reports(&mut self) {
        let Some(threads) = &self.io_threads else {
            return;
        };
        let mut reports = std::mem::take(&mut self.io_reports);
        threads.take_reports(&mut reports);
        for report in reports.drain(..) {
            match report {
                IoReport::Changed(slot) => self.note_io_change(slot),
                IoReport::Spare(buffer) => self.keep_spare(buffer),
            }
        }
        self.io_reports = reports;
    }

    pub(super) fn note_io_change(&mut self, slot: ConnectionSlot) {
        if self.at(slot).is_some_and(Connection::note_io_report) {
            self.mark_dirty(slot);
        }
        self.queue_read(slot);
    }

    /// Wakes the threads that have something to do.
    pub fn post_io_orders(&mut self) {
        if let Some(threads) = &mut self.io_threads {
            threads.post();
        }
    }

    /// See [`Connection::take_input`].
    pub(crate) fn take_input(&mut self, slot: ConnectionSlot) -> Result<InputChunk, SocketRead> {
        let connection = self.slots[slot.0 as usize].connection.as_mut();
        match connection.zip(self.io_threads.as_mut()) {
            Some((connection, threads)) => connection.take_input(slot, threads),
            None => Err(SocketRead::WouldBlock),
        }
    }

    /// Such a connection ends when its last byte is written, which the reactor must see itself.
    pub fn recall_if_peer_closed(&mut self, slot: ConnectionSlot) {
        let ending = self.at(slot).and_then(|it| it.pending_close);
        if ending.is_some_and(|ending| ending.peer_closed) {
            self.recall_and_flush(slot);
        }
    }

    /// Takes all sockets back from the threads, and offers them their unsent bytes.
    pub fn flush_delegated(&mut self) {
        for slot in self.slots() {
            self.recall_and_flush(slot);
        }
    }

    /// Without threads, the socket would have been offered these bytes already.
    pub(super) fn recall_and_flush(&mut self, slot: ConnectionSlot) {
        if self.recall(slot)
            && !self.has_lost_lease()
            && let Some(connection) = self.at(slot)
        {
            connection.flush();
        }
    }

    /// `false`: the reactor has the socket already.
    pub(super) fn recall(&mut self, slot: ConnectionSlot) -> bool {
        let state = self.slots.get_mut(slot.0 as usize);
        let connection = state.and_then(|state| state.connection.as_mut());
        let delegated = connection.zip(self.io_threads.as_mut());
        delegated.is_some_and(|(connection, threads)| connection.recall(slot, threads))
    }
}

#[cfg(test)]
mod tests {
    use std::io::{ErrorKind, Read};
    use std::net::{TcpListener, TcpStream};
    use std::time::{Duration, Instant};

    use broker::command_batch::CommandBatch;
    use broker::id::SessionId;
    use gateway::frontend::{Connections, Peer, Protocol};
    use mio::{Interest, Poll, Token};

    use super::*;

    /// More than the sockets hold.
    const MANY_BYTES: usize = 24 << 20;
    const DEADLINE: Duration = Duration::from_secs(120);

    /// A table whose only connection is with a thread.
    struct DelegatingTable {
        table: ConnectionTable,
        slot: ConnectionSlot,
        session: SessionId,
        client: TcpStream,
        received: Vec<u8>,
        _poll: Poll,
    }

    impl DelegatingTable {
        fn new() -> DelegatingTable {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
            let (ours, remote) = listener.accept().unwrap();
            client.set_nonblocking(true).unwrap();
            ours.set_nonblocking(true).unwrap();
            let peer = Peer {
                protocol: Protocol::Amqp,
                remote,
                local: ours.local_addr().unwrap(),
            };
            let (poll, mut table) = (Poll::new().unwrap(), ConnectionTable::default());
            let (registry, waker) = (poll.registry(), crate::reactor::waker(&poll).unwrap());
            table.use_io_threads(IoThreads::start(1, registry, waker).unwrap());
            let mut ours = mio::net::TcpStream::from_std(ours);
            registry
                .register(&mut ours, Token(0), Interest::READABLE)
                .unwrap();
            let (slot, session) = table.insert(peer, crate::net::admission::Entrance::Inside, ours);
            table.at(slot).unwrap().stage = crate::net::connection::ConnectionStage::Open {
                may_begin_tls: false,
            };
            for is_authenticated in [false, true] {
                table.at(slot).unwrap().authenticated = is_authenticated;
                table.mark_dirty(slot);
                table.flush(&mut CommandBatch::default());
                assert_eq!(table.at(slot).unwrap().is_delegated(), is_authenticated);
            }
            DelegatingTable {
                table,
                slot,
                session,
                client,
                received: Vec::new(),
                _poll: poll,
            }
        }

        fn send(&mut self, bytes: &[u8]) {
            self.table.out(self.session).extend_from_slice(bytes);
            self.table.flush(&mut CommandBatch::default());
        }

        fn receive(&mut self) {
            let ended = self.client.read_to_end(&mut self.received);
            assert_eq!(ended.unwrap_err().kind(), ErrorKind::WouldBlock);
        }

        /// Runs turns while the client reads.
        fn turn_until(&mut self, holds: impl Fn(&DelegatingTable) -> bool) {
            let limit = Instant::now() + DEADLINE;
            while !holds(self) {
                assert!(Instant::now() < limit, "{} bytes", self.received.len());
                self.table.note_io_reports();
                self.table.flush(&mut CommandBatch::default());
                self.receive();
                std::thread::yield_now();
            }
        }
    }

    #[test]
    fn a_thread_writes_only_with_the_lease() {
        let mut it = DelegatingTable::new();
        it.send(&vec![7; MANY_BYTES]);
        it.table.set_lease_end(Some(Duration::ZERO));
        let end = Instant::now() + Duration::from_millis(100);
        it.turn_until(|_| Instant::now() > end);
        assert!(it.received.len() < MANY_BYTES);
        let later = engine::clock::since_boot() + DEADLINE;
        it.table.set_lease_end(Some(later));
        it.turn_until(|it| it.received.len() == MANY_BYTES && it.table.unsent(it.session) == 0);
        let sent_bytes = it.table.at(it.slot).unwrap().sent_bytes;
        assert_eq!(sent_bytes, MANY_BYTES as u64);
    }

    /// The client reads too little to make the socket writable.
    #[test]
    fn an_offer_shows_that_a_slow_client_has_taken_bytes() {
        use gateway::event_loop::ConnectionBuffers;

        for is_delegated in [true, false] {
            let mut it = DelegatingTable::new();
            if !is_delegated {
                it.table.recall(it.slot);
            }
            it.send(&vec![7; MANY_BYTES]);
            let limit = Instant::now() + DEADLINE;
            let mut unsent = MANY_BYTES;
            for _ in 0..4 {
                let before = unsent;
                while unsent == before {
                    assert!(Instant::now() < limit, "{unsent} bytes");
                    if it.received.len() < 1 << 20 {
                        let _ = (&it.client).take(4_096).read_to_end(&mut it.received);
                    }
                    it.table.offer_output(it.session);
                    it.table.flush(&mut CommandBatch::default());
                    std::thread::sleep(Duration::from_millis(1));
                    unsent = it.table.measure_unsent(it.session).unwrap();
                }
            }
        }
    }

    #[test]
    fn a_recall_keeps_the_order_of_all_buffers() {
        let mut it = DelegatingTable::new();
        let mut expected = vec![0; MANY_BYTES];
        it.send(&expected);
        it.turn_until(|it| !it.received.is_empty());
        // One waits for the thread, the others with the reactor.
        for part in [b"first", b"other", b"third"] {
            it.send(part);
            expected.extend(part);
        }
        let mut connection = it.table.remove(it.slot).unwrap();
        while connection.unsent() > 0 {
            it.receive();
            connection.became_writable();
            connection.flush();
        }
        assert_eq!(connection.sent_bytes, expected.len() as u64);
        drop(connection);
        it.client.set_nonblocking(false).unwrap();
        it.client.read_to_end(&mut it.received).unwrap();
        assert!(it.received == expected);
    }
}
