//! One client of a worker: its socket, its credit, and how far each direction has come. It exchanges frames, and does
//! not know whether they travel through a queue, a trunk or a link of its own.

use std::collections::VecDeque;
use std::io::Read;
use std::time::Duration;

use gateway::predecessors::SocketInput;
use gateway::resume::Interruption;

use super::ResumeTracking;
use super::memory::POOL_BYTES_MAX;
use crate::net::connection::{Connection, PeerNews, SocketFlush, SocketRead};
use crate::net::socket::Readiness;
use crate::net::splices::Splices;
use crate::net::trunk::frame::{DamagedTrunkFrame, PART_BYTES, TrunkFrame, UNEXPECTED};
use crate::net::trunk::{BASE_CREDIT_BYTES, BORROWED_BYTES_MAX};
use crate::nodes::relay::RelayAccount;

/// A client may have this fraction of what the others have left. So those that are not read slow the others down only
/// when there are dozens, and never stop them.
const SHARE_DIVISOR: usize = 8;

/// Where the frames of a client go.
pub(super) trait FrameSink {
    fn send(&mut self, frame: TrunkFrame<'_>);
    /// The frame may wait for the next batch.
    fn send_later(&mut self, frame: TrunkFrame<'_>);
}

/// The credit that the clients of a worker have borrowed.
pub(super) struct CreditPool {
    borrowed_bytes: usize,
    pub bytes_max: usize,
}

impl Default for CreditPool {
    fn default() -> CreditPool {
        CreditPool {
            borrowed_bytes: 0,
            bytes_max: POOL_BYTES_MAX,
        }
    }
}

pub(super) struct CarriedClient {
    pub connection: Connection,
    /// Input from before the worker had the socket.
    early: VecDeque<u8>,
    /// Input that the reactor has not given credit for.
    unconsumed_bytes: usize,
    /// A copy of it, while the reactor may give the client to this worker to serve.
    unconsumed: Option<Vec<u8>>,
    may_borrow: bool,
    is_input_ended: bool,
    /// Output that was not reported as written.
    unreported_bytes: usize,
    /// The reactor waits for that report.
    is_awaited: bool,
    output: OutputState,
    has_error: bool,
    /// The reactor has forgotten it.
    is_detached: bool,
    /// The reactor has ended it, and it waits for the next lead.
    is_parked: bool,
    tracking: Option<ResumeTracking>,
    /// Set if it is relayed.
    account: Option<RelayAccount>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum OutputState {
    Open,
    /// It is closed when everything is written.
    Closing,
    Closed,
    /// A write has failed, or none is allowed.
    Broken,
}

impl CarriedClient {
    pub fn new(
        mut connection: Connection,
        tracking: Option<ResumeTracking>,
        account: Option<RelayAccount>,
    ) -> CarriedClient {
        let may_borrow = account.is_none();
        // Credit limits a stranger. TLS may have bytes without an event, and the poll tells of an end again.
        (connection.authenticated, connection.readable) = (true, true);
        connection.peer_closed = false;
        connection.became_writable();
        CarriedClient {
            early: connection.take_unread().into_vec().into(),
            connection,
            unconsumed_bytes: 0,
            unconsumed: None,
            may_borrow,
            is_input_ended: false,
            unreported_bytes: 0,
            is_awaited: false,
            output: OutputState::Open,
            has_error: false,
            is_detached: false,
            is_parked: false,
            tracking,
            account,
        }
    }

    pub fn keep_input(&mut self) {
        self.unconsumed = Some(Vec::new());
    }

    /// The socket, and the input behind the bytes that the reactor has read since its last credit. `Err`: that is lost.
    pub fn into_served(
        mut self,
        read_bytes: usize,
    ) -> Result<(Connection, Vec<u8>, RelayAccount), Box<CarriedClient>> {
        let is_open = self.output == OutputState::Open && !self.is_detached;
        let kept = self.unconsumed.as_ref().and_then(|it| it.get(read_bytes..));
        let (Some(mut input), true) = (kept.map(Vec::from), is_open) else {
            return Err(Box::new(self));
        };
        let Some(account) = self.account.take() else {
            return Err(Box::new(self));
        };
        input.extend(&self.early);
        Ok((self.connection, input, account.into_served()))
    }

    pub fn note_readiness(&mut self, event: Readiness, sink: &mut impl FrameSink) {
        self.has_error |= event.is_error;
        match self.connection.note_readiness(event) {
            PeerNews::HungUp => sink.send(TrunkFrame::HungUp),
            PeerNews::Closed => sink.send(TrunkFrame::PeerClosed),
            PeerNews::None => {}
        }
    }

    /// [`CarriedClient::write`] and [`CarriedClient::read`] must follow.
    pub fn receive(
        &mut self,
        frame: TrunkFrame<'_>,
        pool: &mut CreditPool,
    ) -> Result<(), DamagedTrunkFrame> {
        match frame {
            TrunkFrame::Data(bytes) => self.add_data(&bytes),
            TrunkFrame::Credit { bytes, may_borrow } => {
                let left = (self.unconsumed_bytes as u64).checked_sub(bytes);
                let left = left.ok_or(DamagedTrunkFrame("more is read than was sent"))?;
                self.set_unconsumed(left as usize, pool);
                self.may_borrow = may_borrow;
                self.unconsumed.take_if(|_| may_borrow);
                if let Some(kept) = &mut self.unconsumed {
                    kept.drain(..bytes as usize);
                }
            }
            TrunkFrame::Flush => {
                self.connection.became_writable();
                self.is_awaited = true;
            }
            TrunkFrame::Probe => self.connection.keep_alive(),
            TrunkFrame::HalfClose if self.can_resume() => self.is_parked = true,
            TrunkFrame::HalfClose if self.output == OutputState::Open => {
                self.output = OutputState::Closing;
            }
            TrunkFrame::HalfClose => {}
            TrunkFrame::Close => (self.is_detached, self.is_parked) = (true, self.can_resume()),
            TrunkFrame::Abort if self.can_resume() => {
                (self.is_detached, self.is_parked) = (true, true);
            }
            TrunkFrame::Abort => (self.is_detached, self.output) = (true, OutputState::Broken),
            TrunkFrame::KeepAlive
            | TrunkFrame::Link(_)
            | TrunkFrame::Open(_)
            | TrunkFrame::Written(_)
            | TrunkFrame::CheckInput(_)
            | TrunkFrame::InputChecked { .. }
            | TrunkFrame::PeerClosed
            | TrunkFrame::HungUp
            | TrunkFrame::Broken
            | TrunkFrame::TlsFailed(_)
            | TrunkFrame::Accepted
            | TrunkFrame::Part(_)
            | TrunkFrame::LastPart(_)
            | TrunkFrame::Refused(_) => return Err(UNEXPECTED),
        }
        Ok(())
    }

    /// From another node, which has checked its lease. So the socket gets it without a copy.
    fn add_data(&mut self, bytes: &[u8]) {
        self.unreported_bytes += bytes.len();
        self.count(bytes.len());
        if self.output != OutputState::Open {
            return;
        }
        let connection = &mut self.connection;
        let mut write = |bytes: &[u8]| match connection.unsent() {
            0 => connection.write_through(bytes),
            _ => connection.out_mut().extend_from_slice(bytes),
        };
        match &mut self.tracking {
            Some(tracking) => tracking.tracker.sent_by_leader(bytes, &mut write),
            None => write(bytes),
        }
        self.check_tracking();
    }

    /// From this node's reactor.
    pub fn add_output(&mut self, frames: Vec<u8>, splices: Option<Box<Splices>>) {
        self.unreported_bytes += frames.len() + splices.as_ref().map_or(0, |it| it.bytes());
        if self.output == OutputState::Open {
            self.connection.add_output(frames, splices);
        }
    }

    /// Writes what the socket takes. What a tracker withholds counts as written, because its frame may be larger than
    /// the window. Returns whether the next write must follow without an event.
    pub fn write(&mut self, sink: &mut impl FrameSink) -> bool {
        let mut has_portion = false;
        if matches!(self.output, OutputState::Open | OutputState::Closing) {
            match self.connection.flush() {
                SocketFlush::Broken => {
                    self.output = OutputState::Broken;
                    sink.send(TrunkFrame::Broken);
                }
                SocketFlush::All if self.output == OutputState::Closing => {
                    self.connection.shut_down_write();
                    self.output = OutputState::Closed;
                }
                SocketFlush::Portion => has_portion = true,
                SocketFlush::All | SocketFlush::Partial => {}
            }
        }
        let written = (self.unreported_bytes).saturating_sub(self.connection.unsent());
        self.unreported_bytes -= written;
        match written as u64 {
            0 => {}
            written if self.is_awaited => sink.send(TrunkFrame::Written(written)),
            written => sink.send_later(TrunkFrame::Written(written)),
        }
        self.is_awaited &= self.unreported_bytes > 0;
        has_portion
    }

    /// Whether a write has something to do, if the socket allows it.
    pub fn has_output(&self) -> bool {
        self.connection.has_output() || self.output == OutputState::Closing
    }

    /// Whether the socket may have bytes that the reactor has not been sent.
    fn has_unread(&self) -> bool {
        !self.early.is_empty() || self.connection.readable
    }

    pub fn socket_input(&self) -> SocketInput {
        if self.connection.peer_closed {
            SocketInput::Closed
        } else if self.has_unread() {
            SocketInput::Unread
        } else {
            SocketInput::Idle
        }
    }

    /// How much may be read now.
    pub fn credit_bytes(&self, pool: &CreditPool) -> usize {
        if !self.has_unread() || self.is_input_ended || self.is_parked || self.is_detached {
            return 0;
        }
        let of_others = pool.borrowed_bytes - borrowed(self.unconsumed_bytes);
        let share = match self.may_borrow {
            true => {
                (pool.bytes_max.saturating_sub(of_others) / SHARE_DIVISOR).min(BORROWED_BYTES_MAX)
            }
            false => 0,
        };
        (BASE_CREDIT_BYTES + share).saturating_sub(self.unconsumed_bytes)
    }

    /// Reads once, as far as its credit allows.
    pub fn read(
        &mut self,
        scratch: &mut [u8],
        bytes_max: usize,
        pool: &mut CreditPool,
        sink: &mut impl FrameSink,
    ) {
        let room = self.credit_bytes(pool).min(bytes_max);
        let count = match self.early.len().min(room) {
            _ if room == 0 => return,
            0 => match self.connection.read(scratch, room) {
                SocketRead::Bytes(count) => count,
                SocketRead::WouldBlock => return,
                SocketRead::Closed => {
                    self.is_input_ended = true;
                    return sink.send(TrunkFrame::HalfClose);
                }
                SocketRead::TlsFailed(error) => {
                    // The rest is discarded up to the end, so that the client gets the alert.
                    (self.connection.readable, self.tracking) = (true, None);
                    return sink.send(TrunkFrame::TlsFailed(error.to_string().into_bytes().into()));
                }
            },
            count => {
                (self.early.read_exact(&mut scratch[..count])).expect("it has as many");
                if self.early.is_empty() {
                    self.early = VecDeque::new();
                }
                count
            }
        };
        self.set_unconsumed(self.unconsumed_bytes + count, pool);
        self.count(count);
        if let Some(kept) = &mut self.unconsumed {
            kept.extend_from_slice(&scratch[..count]);
        }
        for part in scratch[..count].chunks(PART_BYTES) {
            sink.send(TrunkFrame::Data(part.into()));
        }
        if let Some(tracking) = &mut self.tracking {
            tracking.tracker.sent_by_client(&scratch[..count]);
            self.check_tracking();
        }
    }

    /// With 0, the client leaves the pool.
    pub fn set_unconsumed(&mut self, bytes: usize, pool: &mut CreditPool) {
        pool.borrowed_bytes -= borrowed(self.unconsumed_bytes);
        pool.borrowed_bytes += borrowed(bytes);
        self.unconsumed_bytes = bytes;
    }

    fn count(&self, bytes: usize) {
        if let Some(account) = &self.account {
            account.count(bytes);
        }
    }

    /// Ends a tracking that cannot go on. The connection then ends with the lead.
    fn check_tracking(&mut self) {
        if let Some(ended) = self.tracking.take_if(|it| !it.recount())
            && self.output == OutputState::Open
        {
            (self.connection.out_mut()).extend_from_slice(ended.tracker.withheld());
        }
    }

    fn can_resume(&self) -> bool {
        let is_open = !self.connection.peer_closed
            && !self.is_input_ended
            && self.output == OutputState::Open;
        // The tracker has not seen the early input, which may be a replay.
        let is_worth =
            |it: &ResumeTracking| !self.early.is_empty() || it.tracker.is_worth_resuming();
        is_open && self.tracking.as_ref().is_some_and(is_worth)
    }

    /// This node closes the client, whatever becomes of the lead.
    pub fn forgo_resuming(&mut self) {
        if let Some(tracking) = &mut self.tracking {
            tracking.patience = Duration::ZERO;
        }
    }

    /// How long a parked client waits for the end of the lead.
    pub fn patience(&self) -> Option<Duration> {
        let tracking = self.tracking.as_ref().filter(|_| self.is_parked);
        tracking.map(|it| it.patience)
    }

    /// Whether nothing keeps it any longer.
    pub fn is_over(&self) -> bool {
        match self.is_parked {
            true => !self.can_resume(),
            false => self.is_detached,
        }
    }

    pub fn is_detached(&self) -> bool {
        self.is_detached
    }

    /// Whether it takes no more bytes.
    pub fn is_gone(&self) -> bool {
        self.has_error || self.output == OutputState::Broken
    }

    /// Whether its socket has taken all that the reactor had to say.
    pub fn is_output_closed(&self) -> bool {
        self.output == OutputState::Closed
    }

    /// The lead has ended. Returns the connection if it can go on with the next one.
    pub fn resume_or_close(mut self, scratch: &mut [u8]) -> Option<Connection> {
        let can_resume = self.can_resume();
        let tracking = self.tracking.as_mut();
        let Some(tracking) = tracking.filter(|it| can_resume && !it.patience.is_zero()) else {
            self.close(scratch, true);
            return None;
        };
        let answers = self.connection.out_mut();
        let mut replay = tracking.tracker.interrupt(Interruption::NextLead, answers);
        replay.extend(&self.early);
        self.connection.put_before_unread(replay);
        Some(self.connection)
    }

    /// With `may_write`, the socket first gets what it takes at once.
    pub fn close(mut self, scratch: &mut [u8], may_write: bool) {
        if self.can_resume()
            && let Some(tracking) = &mut self.tracking
        {
            let answers = self.connection.out_mut();
            tracking.tracker.interrupt(Interruption::Closing, answers);
        }
        if may_write && matches!(self.output, OutputState::Open | OutputState::Closing) {
            self.connection.flush();
        }
        self.connection.finish_close(scratch);
    }
}

fn borrowed(unconsumed_bytes: usize) -> usize {
    unconsumed_bytes.saturating_sub(BASE_CREDIT_BYTES)
}
