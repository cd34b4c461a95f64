//! Reads and writes of a connection whose socket is with a worker. The [trunk](crate::net::trunk) takes the place of
//! the socket, so limits, WebSocket and lingering have one implementation.

use std::collections::VecDeque;
use std::io;

use broker::id::SessionId;
use config::LimitsConfig;
use gateway::frontend::Peer;
use gateway::output_budget::FREE_OUTPUT_BYTES;

use super::{Connection, ConnectionWay, LeftSocket, SocketFlush, SocketRead};
use crate::net::connection_table::ConnectionSlot;
use crate::net::trunk::end::{TrunkBatch, TrunkEnd};
use crate::net::trunk::frame::{
    CarriedId, DamagedTrunkFrame, PART_BYTES, TrunkFrame, UNEXPECTED, shown,
};
use crate::net::trunk::{BASE_CREDIT_BYTES, BORROWED_BYTES_MAX, OUTPUT_WINDOW_BYTES};
use crate::net::workers::WorkerOrder;
use crate::nodes::relay::header::ClientTls;

/// Less credit is not worth a frame. The worker always has the other half.
const CREDIT_BYTES_MIN: usize = BASE_CREDIT_BYTES / 2;
/// A connection with so little output does not wait in line for a link.
const SMALL_OUTPUT_BYTES: usize = 4 << 10;
/// Smaller pieces of input are joined, so that their number is limited.
const PIECE_BYTES_MIN: usize = 512;

/// Dropping it closes the socket.
pub(crate) struct CarriedStream {
    trunk: TrunkEnd,
    id: CarriedId,
    slot: ConnectionSlot,
    /// The worker is in this process.
    is_local: bool,
    /// What a client of this node has negotiated.
    pub tls: Option<Box<ClientTls>>,
    input: VecDeque<Vec<u8>>,
    /// What was read of the first piece.
    offset: usize,
    input_bytes: usize,
    /// Read, and not given back as credit yet.
    uncredited_bytes: usize,
    /// These follow the input.
    tls_failure: Option<Box<str>>,
    is_ended: bool,
    /// The worker has given up a client that had not left.
    is_cut: bool,
    is_broken: bool,
    is_aborted: bool,
    /// The worker goes on with the socket.
    is_exported: bool,
    /// The worker has forgotten the input that it has no credit for.
    has_lent: bool,
    /// With the worker, and not known to be written.
    pub handed_bytes: usize,
    /// The worker will report its next write at once.
    has_asked: bool,
    turn: LineTurn,
}

/// A connection's place in the line of a link.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum LineTurn {
    Outside,
    Waiting,
    Called,
    /// It lingers, so only its window limits it.
    Exempt,
}

impl CarriedStream {
    fn new(trunk: TrunkEnd, id: CarriedId, slot: ConnectionSlot) -> Box<CarriedStream> {
        let mut state = trunk.state();
        state.slots.insert(id, slot);
        let is_local = matches!(state.batch, TrunkBatch::Orders(_));
        drop(state);
        Box::new(CarriedStream {
            trunk,
            id,
            slot,
            is_local,
            tls: None,
            input: VecDeque::new(),
            offset: 0,
            input_bytes: 0,
            uncredited_bytes: 0,
            tls_failure: None,
            is_ended: false,
            is_cut: false,
            is_broken: false,
            is_aborted: false,
            is_exported: false,
            has_lent: false,
            handed_bytes: 0,
            has_asked: false,
            turn: LineTurn::Outside,
        })
    }

    /// Whether its member could continue its input at the byte that the front end has reached.
    pub fn may_move(&self) -> bool {
        !self.is_local && !self.has_lent && !self.is_broken
    }

    pub fn leave_to_member(mut self) -> LeftSocket {
        self.is_exported = true;
        LeftSocket::AtMember(self.id, self.uncredited_bytes)
    }

    fn has_room(&self) -> bool {
        self.handed_bytes < OUTPUT_WINDOW_BYTES
    }

    /// Whether a shared body can reach the worker without a copy.
    pub fn takes_splices(&self) -> bool {
        self.is_local && self.has_room()
    }

    pub fn send(&self, frame: TrunkFrame<'_>) {
        self.trunk.send(self.id, frame);
    }

    fn add_input(&mut self, bytes: Vec<u8>) -> Result<(), DamagedTrunkFrame> {
        self.input_bytes += bytes.len();
        if self.input_bytes + self.uncredited_bytes > BASE_CREDIT_BYTES + BORROWED_BYTES_MAX {
            return Err(DamagedTrunkFrame("it exceeds the credit of its connection"));
        }
        match self.input.back_mut() {
            Some(last) if last.len() < PIECE_BYTES_MIN => last.extend_from_slice(&bytes),
            _ if bytes.is_empty() => {}
            _ => self.input.push_back(bytes),
        }
        Ok(())
    }

    /// Like a socket's.
    pub fn read(&mut self, room: &mut [u8], may_borrow: bool) -> io::Result<usize> {
        let mut count = 0;
        while count < room.len()
            && let Some(piece) = self.input.front()
        {
            let rest = &piece[self.offset..];
            let taken = rest.len().min(room.len() - count);
            room[count..count + taken].copy_from_slice(&rest[..taken]);
            (count, self.offset) = (count + taken, self.offset + taken);
            if taken == rest.len() {
                self.input.pop_front();
                self.offset = 0;
            }
        }
        if count == 0 && !self.is_ended {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        self.input_bytes -= count;
        self.uncredited_bytes += count;
        if self.uncredited_bytes >= CREDIT_BYTES_MIN {
            let bytes = std::mem::take(&mut self.uncredited_bytes) as u64;
            self.send(TrunkFrame::Credit { bytes, may_borrow });
            self.has_lent |= may_borrow;
        }
        Ok(count)
    }

    fn is_readable(&self) -> bool {
        self.input_bytes > 0 || self.is_ended || self.tls_failure.is_some()
    }

    /// Adds what a link takes now. Returns the number of bytes.
    fn send_parts(&mut self, bytes: &[u8]) -> usize {
        let mut state = self.trunk.state();
        let fitting = (bytes.len()).min(OUTPUT_WINDOW_BYTES.saturating_sub(self.handed_bytes));
        let count = match self.turn {
            _ if self.handed_bytes + bytes.len() <= SMALL_OUTPUT_BYTES => fitting,
            LineTurn::Exempt => fitting,
            LineTurn::Called => fitting.min(PART_BYTES),
            LineTurn::Outside if state.line.is_empty() && state.has_room() => {
                fitting.min(PART_BYTES)
            }
            LineTurn::Outside | LineTurn::Waiting => 0,
        };
        for part in bytes[..count].chunks(PART_BYTES) {
            state.send(self.id, TrunkFrame::Data(part.into()));
        }
        self.handed_bytes += count;
        self.turn = match self.turn {
            LineTurn::Outside | LineTurn::Called if count < fitting => {
                state.line.push_back(self.slot);
                LineTurn::Waiting
            }
            LineTurn::Called => LineTurn::Outside,
            other => other,
        };
        count
    }

    pub fn ask(&mut self) {
        if self.handed_bytes > 0 && !std::mem::replace(&mut self.has_asked, true) {
            self.send(TrunkFrame::Flush);
        }
    }
}

impl Drop for CarriedStream {
    fn drop(&mut self) {
        let mut state = self.trunk.state();
        state.slots.remove(&self.id);
        match self.is_aborted {
            _ if self.is_exported => {}
            true => state.send(self.id, TrunkFrame::Abort),
            false => state.send(self.id, TrunkFrame::Close),
        }
    }
}

impl Connection {
    /// A client whose socket is at another member.
    pub(crate) fn of_trunk(
        (session, slot): (SessionId, ConnectionSlot),
        peer: Peer,
        trunk: TrunkEnd,
        id: CarriedId,
    ) -> Connection {
        let way = ConnectionWay::Carried(CarriedStream::new(trunk, id, slot));
        Connection::with_way(session, peer, way)
    }

    /// `None` unless its socket is at another member.
    pub(crate) fn member_trunk(&self) -> Option<&TrunkEnd> {
        Some(&self.way.carried().filter(|it| !it.is_local)?.trunk)
    }

    pub fn is_carried(&self) -> bool {
        self.way.carried().is_some()
    }

    /// Whether it counts for no file descriptor of this process.
    pub(crate) fn is_remote(&self) -> bool {
        match &self.way {
            ConnectionWay::Direct(_) => false,
            ConnectionWay::Carried(carried) => !carried.is_local,
            ConnectionWay::Served(entry) => !entry.has_descriptor,
        }
    }

    /// Whether the socket or its worker has input, or may still find some, that would be read.
    pub(crate) fn expects_input(&self, limits: &LimitsConfig) -> bool {
        let carried = self.way.carried();
        carried.map_or(self.readable, |it| it.input_bytes > 0 || !it.is_ended)
            && self.may_read(limits)
    }

    /// Asks its worker what the socket has received. `false`: it is not carried.
    pub(crate) fn check_input(&self, question: u64) -> bool {
        let carried = self.way.carried();
        carried
            .inspect(|it| it.send(TrunkFrame::CheckInput(question)))
            .is_some()
    }

    /// The output by which a front end judges how fast the client reads. What is on its way to another member says no
    /// more about that than the buffer of a socket does.
    pub(crate) fn unsent_for_frontend(&self) -> usize {
        match self.is_remote() {
            true => self.own_output(),
            false => self.unsent(),
        }
    }

    /// Whether the node that relays it has failed, and the client has not left.
    pub(crate) fn is_cut(&self) -> bool {
        match self.way.carried() {
            Some(carried) => carried.is_cut,
            None => self.relayed.is_some() && self.tls.as_ref().is_some_and(|link| link.is_cut),
        }
    }

    /// Whether only the bytes of a logged-in client are left to pass. These stay with the reactor:
    /// - gRPC and local clients, whose socket leads to another thread already;
    /// - clients of a member that has no trunk;
    /// - dialled connections, whose bridges send by what the socket has taken.
    pub(crate) fn is_ready_for_worker(&self) -> bool {
        matches!(self.way, ConnectionWay::Direct(_))
            && self.stage.is_open()
            && self.authenticated
            && self.pending_close.is_none()
            && !self.is_expensive_to_read()
            && self.grpc.is_none()
            && self.local_user.is_none()
            && self.relayed.is_none()
            && self.dialled.is_none()
    }

    /// Puts a trunk in the place of the socket and its TLS, and returns these. Nothing may be unsent.
    pub(crate) fn part_with_socket(
        &mut self,
        slot: ConnectionSlot,
        trunk: TrunkEnd,
        id: CarriedId,
    ) -> Connection {
        let mut carried = CarriedStream::new(trunk, id, slot);
        carried.tls = self.client_tls().map(Box::new);
        let ConnectionWay::Direct(socket) =
            std::mem::replace(&mut self.way, ConnectionWay::Carried(carried))
        else {
            unreachable!("it is ready for a worker");
        };
        let mut socket = Connection::new(self.session, self.peer, socket);
        socket.tls = self.tls.take();
        socket
    }

    /// Asks a worker of this process for the socket. Returns the number under which it will come.
    pub(crate) fn ask_for_socket(&mut self) -> Option<CarriedId> {
        let carried = self.way.carried().filter(|it| it.is_local)?;
        let mut state = carried.trunk.state();
        state.slots.remove(&carried.id);
        state.order(WorkerOrder::Release(carried.id));
        Some(carried.id)
    }

    /// Takes the socket back, with what was on its way in either direction.
    pub(crate) fn regain_socket(&mut self, mut socket: Connection) {
        socket.end_splices(0);
        if let ConnectionWay::Carried(mut carried) = std::mem::replace(&mut self.way, socket.way) {
            for piece in std::mem::take(&mut carried.input) {
                let start = std::mem::take(&mut carried.offset);
                self.unread.extend_from_slice(&piece[start..]);
            }
        }
        self.end_splices(0);
        socket.out.extend_from_slice(&self.out[self.sent..]);
        (self.out, self.sent) = (socket.out, socket.sent);
        self.tls = socket.tls;
    }

    /// Returns whether a flush must follow.
    pub(crate) fn receive(&mut self, frame: TrunkFrame<'_>) -> Result<bool, DamagedTrunkFrame> {
        let Some(carried) = self.way.carried_mut() else {
            return Ok(false);
        };
        let mut must_flush = false;
        match frame {
            TrunkFrame::Data(bytes) => carried.add_input(bytes.into_owned())?,
            TrunkFrame::Written(bytes) => {
                let before = carried.handed_bytes;
                let left = (before as u64).checked_sub(bytes);
                let left = left.ok_or(DamagedTrunkFrame("more is written than was sent"))?;
                carried.handed_bytes = left as usize;
                let has_asked = std::mem::take(&mut carried.has_asked);
                return Ok(has_asked || before > FREE_OUTPUT_BYTES || self.backpressured);
            }
            TrunkFrame::TlsFailed(text) => carried.tls_failure = Some(shown(&text).into()),
            TrunkFrame::HalfClose => (carried.is_ended, self.peer_closed) = (true, true),
            TrunkFrame::PeerClosed => self.peer_closed = true,
            // The table has taken it.
            TrunkFrame::InputChecked { .. } => {}
            // Reading must continue even if it was paused, to find the end.
            TrunkFrame::HungUp => {
                (self.peer_closed, self.is_reset, self.read_paused) = (true, true, false);
            }
            TrunkFrame::Broken => (carried.is_broken, must_flush) = (true, true),
            TrunkFrame::Close => {
                carried.is_cut |= !carried.is_ended && !self.peer_closed;
                (carried.is_ended, carried.is_broken, must_flush) = (true, true, true);
                (self.peer_closed, self.is_reset, self.read_paused) = (true, true, false);
            }
            TrunkFrame::KeepAlive
            | TrunkFrame::Link(_)
            | TrunkFrame::Open(_)
            | TrunkFrame::Accepted
            | TrunkFrame::Refused(_)
            | TrunkFrame::Credit { .. }
            | TrunkFrame::Flush
            | TrunkFrame::Probe
            | TrunkFrame::CheckInput(_)
            | TrunkFrame::Part(_)
            | TrunkFrame::LastPart(_)
            | TrunkFrame::Abort => return Err(UNEXPECTED),
        }
        self.readable = carried.is_readable();
        Ok(must_flush)
    }

    /// Like [`Connection::read`], into the `room` behind the first `front` bytes.
    pub(super) fn read_carried(&mut self, room: &mut [u8], front: usize) -> SocketRead {
        let may_borrow = self.authenticated && !self.awaits_move() || self.expects_large_frame();
        let Some(carried) = self.way.carried_mut() else {
            return SocketRead::WouldBlock;
        };
        if carried.input_bytes == 0
            && let Some(reason) = carried.tls_failure.take()
        {
            let error = io::Error::new(io::ErrorKind::InvalidData, String::from(reason));
            return SocketRead::TlsFailed(error);
        }
        let read = carried.read(room, may_borrow);
        self.readable = matches!(read, Ok(1..)) && carried.is_readable();
        match read {
            Ok(0) => SocketRead::Closed,
            Ok(count) => {
                self.received_bytes += count as u64;
                if !self.unread_is_short() {
                    self.unread.extend_from_slice(&room[..count]);
                }
                SocketRead::Bytes(front + count)
            }
            Err(_) => SocketRead::WouldBlock,
        }
    }

    /// Gives the worker the bytes of `out`, as far as the window allows.
    pub(super) fn flush_carried(&mut self) -> SocketFlush {
        // An entry has no bytes of its own.
        let Some(carried) = self.way.carried_mut() else {
            return SocketFlush::All;
        };
        if carried.is_broken {
            return SocketFlush::Broken;
        }
        let before = carried.handed_bytes;
        if !carried.is_local {
            self.sent += carried.send_parts(&self.out[self.sent..]);
        } else if self.splices.is_some() || carried.has_room() && !self.out.is_empty() {
            let (frames, splices) = (std::mem::take(&mut self.out), self.splices.take());
            let bytes = frames.len() + splices.as_ref().map_or(0, |it| it.bytes());
            carried.handed_bytes += bytes;
            let mut state = carried.trunk.state();
            state.weight += bytes;
            state.order(WorkerOrder::Output(carried.id, frames, splices));
        }
        self.sent_bytes += (carried.handed_bytes - before) as u64;
        // Otherwise nothing waits for the report, which can come with the next batch.
        if carried.handed_bytes > OUTPUT_WINDOW_BYTES / 4
            || !self.authenticated
            || carried.turn == LineTurn::Exempt
        {
            carried.ask();
        }
        if self.sent < self.out.len() {
            self.compact();
            return SocketFlush::Partial;
        }
        self.out.clear();
        self.sent = 0;
        SocketFlush::All
    }

    /// Asks the worker to report its next write at once, if deliveries, reads or the close wait for it.
    pub(crate) fn await_written(&mut self, limits: &LimitsConfig) {
        if self.is_carried()
            && (self.pending_close.is_some() || self.unsent() > self.backpressure_bytes(limits))
            && let Some(carried) = self.way.carried_mut()
        {
            carried.ask();
        }
    }

    /// The next flush tries a write, even if the socket was full.
    pub(crate) fn presume_writable(&mut self) {
        self.became_writable();
        if let Some(carried) = self.way.carried_mut() {
            carried.has_asked = false;
            carried.ask();
        }
    }

    /// The next flush adds a part to its link.
    pub(crate) fn call_from_line(&mut self) {
        if let Some(carried) = self.way.carried_mut()
            && carried.turn == LineTurn::Waiting
        {
            carried.turn = LineTurn::Called;
        }
    }

    /// No line calls a connection that has left the table.
    pub(crate) fn leave_line(&mut self) {
        if let Some(carried) = self.way.carried_mut() {
            carried.turn = LineTurn::Exempt;
        }
    }

    /// The worker must not write what it still has.
    pub(crate) fn abort(&mut self) {
        if let Some(carried) = self.way.carried_mut() {
            carried.is_aborted = true;
        }
    }

    /// The memory of the input that the worker has read, and that the front end has not seen.
    pub(crate) fn read_ahead_bytes(&self) -> usize {
        (self.way.carried()).map_or(0, |it| it.input_bytes + it.offset)
    }
}
