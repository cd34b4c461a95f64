use std::io::{ErrorKind, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::time::Instant;

use gateway::event_loop::ConnectionBuffers;
use gateway::frontend::{Connections, Logins, Protocol};
use mio::{Interest, Poll, Token};

use super::*;
use crate::net::connection::{ConnectionStage, READ_BYTES, SocketRead};
use crate::net::trunk::end::TrunkBatch;
use crate::net::trunk::frame::PART_BYTES;
use crate::net::trunk::{BASE_CREDIT_BYTES, BORROWED_BYTES_MAX, OUTPUT_WINDOW_BYTES};
use crate::net::workers::{WorkerReport, Workers};

/// More than the sockets hold.
const MANY_BYTES: usize = 24 << 20;
const DEADLINE: Duration = Duration::from_secs(120);

impl ConnectionTable {
    /// Passes on the frames of the only worker, if there is one. Returns its other reports.
    pub(crate) fn take_reports(&mut self) -> Vec<WorkerReport> {
        let (mut reports, mut others) = (Vec::new(), Vec::new());
        for number in self.workers.numbers() {
            let end = self.workers.take_reports(number, &mut reports);
            for report in reports.drain(..) {
                match report {
                    WorkerReport::Frame(id, frame) if end.slot_of(id).is_some() => {
                        self.receive(end.slot_of(id).unwrap(), frame).unwrap();
                    }
                    other => others.push(other),
                }
            }
        }
        others
    }
}

/// A table with one worker.
struct CarryingTable {
    table: ConnectionTable,
    poll: Poll,
    reports: Vec<WorkerReport>,
}

struct TestClient {
    slot: ConnectionSlot,
    session: SessionId,
    socket: TcpStream,
    received: Vec<u8>,
}

impl TestClient {
    fn receive(&mut self) {
        let ended = self.socket.read_to_end(&mut self.received);
        assert_eq!(ended.unwrap_err().kind(), ErrorKind::WouldBlock);
    }
}

impl CarryingTable {
    fn new() -> CarryingTable {
        let (poll, mut table) = (Poll::new().unwrap(), ConnectionTable::default());
        let waker = crate::reactor::waker(&poll).unwrap();
        table.workers = Workers::start(1, false, poll.registry(), &waker).unwrap();
        CarryingTable {
            table,
            poll,
            reports: Vec::new(),
        }
    }

    fn connect(&mut self, logs_in: bool) -> TestClient {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let socket = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (ours, remote) = listener.accept().unwrap();
        socket.set_nonblocking(true).unwrap();
        ours.set_nonblocking(true).unwrap();
        let peer = Peer {
            protocol: Protocol::Mqtt,
            remote,
            local: ours.local_addr().unwrap(),
        };
        let mut ours = mio::net::TcpStream::from_std(ours);
        (self
            .poll
            .registry()
            .register(&mut ours, Token(0), Interest::READABLE))
        .unwrap();
        let (slot, session) = self.table.insert(peer, Entrance::Inside, ours);
        let connection = self.table.at(slot).unwrap();
        let may_begin_tls = false;
        connection.stage = ConnectionStage::Open { may_begin_tls };
        connection.authenticated = logs_in;
        self.send(session, b"");
        assert_eq!(self.table.at(slot).unwrap().is_carried(), logs_in);
        TestClient {
            slot,
            session,
            socket,
            received: Vec::new(),
        }
    }

    fn send(&mut self, session: SessionId, bytes: &[u8]) {
        self.table.out(session).extend_from_slice(bytes);
        self.table.flush(&mut CommandBatch::default());
    }

    fn turn_until(&mut self, mut holds: impl FnMut(&mut CarryingTable) -> bool) {
        let limit = Instant::now() + DEADLINE;
        while !holds(self) {
            assert!(Instant::now() < limit);
            self.reports.append(&mut self.table.take_reports());
            self.table.flush(&mut CommandBatch::default());
            std::thread::yield_now();
        }
    }
}

#[test]
fn a_worker_writes_only_with_the_lease() {
    let mut it = CarryingTable::new();
    let mut client = it.connect(true);
    it.send(client.session, &vec![7; MANY_BYTES]);
    it.table.set_lease_end(Some(Duration::ZERO));
    let end = Instant::now() + Duration::from_millis(100);
    it.turn_until(|_| {
        client.receive();
        Instant::now() > end
    });
    assert!(client.received.len() < MANY_BYTES);
    let later = engine::clock::since_boot() + DEADLINE;
    it.table.set_lease_end(Some(later));
    it.turn_until(|it| {
        client.receive();
        client.received.len() == MANY_BYTES && it.table.unsent(client.session) == 0
    });
    let sent_bytes = it.table.at(client.slot).unwrap().sent_bytes;
    assert_eq!(sent_bytes, MANY_BYTES as u64);
}

#[test]
fn what_a_lost_lead_has_left_with_a_worker_is_never_written() {
    let mut it = CarryingTable::new();
    let mut client = it.connect(true);
    // The lease ends between the reactor's check and the worker's.
    it.table.workers.set_lease_end(Some(Duration::ZERO));
    it.send(client.session, b"late");
    it.table.remove(client.slot).unwrap().abort();
    it.table.post_batches();
    it.table.set_lease_end(None);
    client.socket.set_nonblocking(false).unwrap();
    client.socket.read_to_end(&mut client.received).unwrap();
    assert_eq!(client.received, b"");
}

/// The client reads too little to make the socket writable.
#[test]
fn an_offer_shows_that_a_slow_client_has_taken_bytes() {
    for is_carried in [true, false] {
        let mut it = CarryingTable::new();
        let mut client = it.connect(is_carried);
        it.send(client.session, &vec![7; MANY_BYTES]);
        let mut unsent = MANY_BYTES;
        for _ in 0..4 {
            let before = unsent;
            it.turn_until(|it| {
                if client.received.len() < 1 << 20 {
                    let _ = (&client.socket)
                        .take(4_096)
                        .read_to_end(&mut client.received);
                }
                it.table.offer_output(client.session);
                std::thread::sleep(Duration::from_millis(1));
                unsent = it.table.measure_unsent(client.session).unwrap();
                unsent != before
            });
        }
    }
}

#[test]
fn a_released_socket_keeps_the_order_of_all_buffers() {
    let mut it = CarryingTable::new();
    let mut client = it.connect(true);
    let mut expected = vec![0; MANY_BYTES];
    it.send(client.session, &expected);
    client.socket.write_all(b"request").unwrap();
    it.turn_until(|it| it.table.read_ahead_bytes(client.session) > 0);
    for part in [b"first", b"other"] {
        it.send(client.session, part);
        expected.extend(part);
    }
    let mut connection = it.table.remove(client.slot).unwrap();
    connection.ask_for_socket().unwrap();
    it.turn_until(|it| matches!(it.reports.last(), Some(WorkerReport::Released(..))));
    if let Some(WorkerReport::Released(_, Some(socket))) = it.reports.pop() {
        connection.regain_socket(*socket);
    }
    assert_eq!(&*connection.take_unread(), b"request");
    while connection.unsent() > 0 {
        client.receive();
        connection.became_writable();
        connection.flush();
    }
    drop(connection);
    client.socket.set_nonblocking(false).unwrap();
    client.socket.read_to_end(&mut client.received).unwrap();
    assert!(client.received == expected);
}

#[test]
fn clients_that_are_not_read_share_a_bound_and_stop_no_other() {
    let mut it = CarryingTable::new();
    let mut blocked = Vec::from_iter((0..64).map(|_| it.connect(true)));
    let burst = vec![1; 1 << 20];
    for client in &mut blocked {
        assert!(client.socket.write(&burst).unwrap() > BASE_CREDIT_BYTES);
        it.turn_until(|it| it.table.read_ahead_bytes(client.session) >= BASE_CREDIT_BYTES);
    }
    let mut other = it.connect(true);
    let (mut scratch, mut sent) = (vec![0; 2 * READ_BYTES], 0);
    it.turn_until(|it| {
        sent += other.socket.write(&burst[sent..]).unwrap_or(0);
        let connection = it.table.at(other.slot).unwrap();
        assert!(!matches!(
            connection.read(&mut scratch, usize::MAX),
            SocketRead::Closed
        ));
        connection.received_bytes == burst.len() as u64
    });
    let held = blocked
        .iter()
        .map(|client| it.table.read_ahead_bytes(client.session));
    assert!(held.clone().max().unwrap() <= BASE_CREDIT_BYTES + BORROWED_BYTES_MAX);
    assert!(held.sum::<usize>() <= (8 << 20) + 64 * BASE_CREDIT_BYTES);
}

/// The connections of another member's trunk, which has no link.
fn remote_sessions<const N: usize>(table: &mut ConnectionTable, end: &TrunkEnd) -> [SessionId; N] {
    let anywhere = ([127, 0, 0, 1], 1).into();
    let peer = Peer {
        protocol: Protocol::Amqp,
        remote: anywhere,
        local: anywhere,
    };
    std::array::from_fn(|id| {
        let session = table.insert_carried(peer, end.clone(), id as CarriedId);
        table.set_authenticated(session);
        session
    })
}

/// Empties the batch. Returns the connection and the length of each piece of data.
fn take_data(end: &TrunkEnd) -> Vec<(CarriedId, usize)> {
    let TrunkBatch::Bytes(out) = &mut end.state().batch else {
        unreachable!();
    };
    let batch = std::mem::take(out);
    let mut rest = &batch[..];
    let frames = std::iter::from_fn(|| TrunkFrame::decode(&mut rest).unwrap());
    Vec::from_iter(frames.filter_map(|(id, frame)| match frame {
        TrunkFrame::Data(bytes) => Some((id, bytes.len())),
        _ => None,
    }))
}

#[test]
fn large_outputs_take_turns_up_to_their_windows_and_a_small_one_waits_for_none() {
    let (mut table, end) = (
        ConnectionTable::default(),
        TrunkEnd::new(TrunkBatch::Bytes(Vec::new())),
    );
    let sessions: [_; 3] = remote_sessions(&mut table, &end);
    assert_eq!((table.count(), table.descriptors()), (3, 0));
    for (session, bytes) in sessions.into_iter().zip([1 << 20, 1 << 20, 100]) {
        table.out(session).resize(bytes, 0);
    }
    let commands = &mut CommandBatch::default();
    table.flush(commands);
    assert_eq!(take_data(&end), [(0, PART_BYTES), (2, 100)]);
    let called = || end.state().line.pop_front();
    while let Some(slot) = called() {
        table.at(slot).unwrap().call_from_line();
        table.send(slot, commands);
    }
    let parts = OUTPUT_WINDOW_BYTES / PART_BYTES;
    let mut expected = [(0, PART_BYTES), (1, PART_BYTES)].repeat(parts - 1);
    expected.push((1, PART_BYTES));
    assert_eq!(take_data(&end), expected);
    assert_eq!(table.measure_unsent(sessions[1]), Some(1 << 20));
    assert_eq!(table.unsent(sessions[2]), 0, "the client is not to blame");
    let slot = table.find(sessions[1]).unwrap();
    table.receive(slot, TrunkFrame::Written(1000)).unwrap();
    table.flush(commands);
    assert_eq!(take_data(&end), [(1, 1000)]);
    assert_eq!(table.measure_unsent(sessions[1]), Some((1 << 20) - 1000));
}

#[test]
fn a_member_that_breaks_the_rules_is_found_out() {
    let (mut table, end) = (
        ConnectionTable::default(),
        TrunkEnd::new(TrunkBatch::Bytes(Vec::new())),
    );
    let [session] = remote_sessions(&mut table, &end);
    let slot = table.find(session).unwrap();
    for frame in [TrunkFrame::Written(1), TrunkFrame::Accepted] {
        table.receive(slot, frame).unwrap_err();
    }
    let allowed = vec![0; BASE_CREDIT_BYTES + BORROWED_BYTES_MAX];
    table
        .receive(slot, TrunkFrame::Data(allowed.into()))
        .unwrap();
    (table.receive(slot, TrunkFrame::Data(vec![0].into()))).unwrap_err();
}

#[test]
fn a_burst_is_awaited_to_its_end_after_a_write_has_failed() {
    let (mut table, end) = (
        ConnectionTable::default(),
        TrunkEnd::new(TrunkBatch::Bytes(Vec::new())),
    );
    let [session] = remote_sessions(&mut table, &end);
    let (slot, limits) = (table.find(session).unwrap(), table.limits.clone());
    table.receive(slot, TrunkFrame::Broken).unwrap();
    let before = Instant::now();
    table.flush(&mut CommandBatch::default());
    assert!(table.closing_deadline().unwrap() > before + Duration::from_secs(1));
    for frame in [TrunkFrame::Data(b"rest"[..].into()), TrunkFrame::HalfClose] {
        table.receive(slot, frame).unwrap();
        assert!(table.at(slot).unwrap().expects_input(&limits));
    }
    let connection = table.at(slot).unwrap();
    let read = connection.read(&mut vec![0; 2 * READ_BYTES], usize::MAX);
    assert!(matches!(read, SocketRead::Bytes(4)) && !connection.expects_input(&limits));
}
