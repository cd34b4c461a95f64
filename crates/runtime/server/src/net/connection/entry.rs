//! What the core keeps of a [served](crate::net::served) connection in place of its socket.

use broker::id::SessionId;
use gateway::frontend::Peer;
use gateway::served::WorkerQuestion;
use reattach::TrunkId;

use super::{Connection, ConnectionStage, ConnectionWay};
use crate::net::trunk::frame::CarriedId;
use crate::nodes::relay::header::ClientTls;

pub struct ServedEntry {
    pub host: TrunkId,
    /// Its socket counts for this entry. One that can outlast the lead counts for itself.
    pub(super) has_descriptor: bool,
    pub(super) tls: Option<ClientTls>,
    /// On their way to the host, or not known to be written.
    pub(super) unsent_bytes: usize,
    /// The host will report its progress at once.
    has_asked: bool,
}

impl ServedEntry {
    pub(crate) fn new(host: TrunkId, has_descriptor: bool, tls: Option<ClientTls>) -> Box<Self> {
        Box::new(ServedEntry {
            host,
            has_descriptor,
            tls,
            unsent_bytes: 0,
            has_asked: false,
        })
    }

    /// Counts the output that the host will make of an event. Returns all that is unsent.
    pub(crate) fn expect_output(&mut self, bytes: usize) -> usize {
        self.unsent_bytes += bytes;
        self.unsent_bytes
    }

    /// `unsent_bytes` take the place of `replaced_bytes`. Returns the larger of its unsent bytes before and after.
    pub(crate) fn note_progress(&mut self, replaced_bytes: usize, unsent_bytes: usize) -> usize {
        let before = self.unsent_bytes;
        let left = before.saturating_sub(replaced_bytes);
        (self.unsent_bytes, self.has_asked) = (left.saturating_add(unsent_bytes), false);
        before.max(self.unsent_bytes)
    }

    /// Returns whether the host must be asked for its progress. With `again`, an earlier question does not count.
    pub(crate) fn ask(&mut self, again: bool) -> bool {
        self.unsent_bytes > 0 && (!std::mem::replace(&mut self.has_asked, true) || again)
    }
}

impl Connection {
    /// The entry of a client that an earlier lead has admitted.
    pub(crate) fn of_host(session: SessionId, peer: Peer, entry: Box<ServedEntry>) -> Connection {
        Connection {
            stage: ConnectionStage::Open {
                may_begin_tls: false,
            },
            authenticated: true,
            ..Connection::with_way(session, peer, ConnectionWay::Served(entry))
        }
    }

    #[inline]
    pub fn entry(&self) -> Option<&ServedEntry> {
        match &self.way {
            ConnectionWay::Served(entry) => Some(entry),
            ConnectionWay::Direct(_) | ConnectionWay::Carried(_) => None,
        }
    }

    #[inline]
    pub(crate) fn entry_mut(&mut self) -> Option<&mut ServedEntry> {
        match &mut self.way {
            ConnectionWay::Served(entry) => Some(entry),
            ConnectionWay::Direct(_) | ConnectionWay::Carried(_) => None,
        }
    }

    /// Whether its front end runs on a worker.
    pub fn is_served(&self) -> bool {
        self.entry().is_some()
    }

    /// Whether it may still move to a host. Until that is decided, no worker carries it or lends it credit.
    pub(crate) fn awaits_move(&self) -> bool {
        self.is_moving || self.peer.protocol == WorkerQuestion::PROTOCOL && self.user.is_none()
    }

    /// Whether the node that has its socket could continue its input at the byte that the front end has reached.
    pub(crate) fn may_move(&self) -> bool {
        let is_passable = match &self.way {
            ConnectionWay::Direct(_) => self.is_ready_for_worker(),
            ConnectionWay::Carried(carried) => carried.may_move(),
            ConnectionWay::Served(_) => false,
        };
        is_passable && self.websocket.is_none() && self.pending_close.is_none()
    }

    /// Makes an entry of it, and returns what its host needs to go on. The unread bytes must be taken before.
    pub(crate) fn become_entry(&mut self, entry: Box<ServedEntry>) -> LeftSocket {
        (self.is_moving, self.readable, self.backpressured) = (false, false, false);
        match std::mem::replace(&mut self.way, ConnectionWay::Served(entry)) {
            ConnectionWay::Direct(socket) => {
                let mut left = Connection::new(self.session, self.peer, socket);
                left.continue_stream(self.take_stream());
                (left.authenticated, left.peer_closed) = (true, self.peer_closed);
                (left.received_bytes, left.sent_bytes) = (self.received_bytes, self.sent_bytes);
                if !self.is_remote() {
                    self.listener_place = left.listener_place.take();
                }
                LeftSocket::Own(Box::new(left))
            }
            ConnectionWay::Carried(carried) => carried.leave_to_member(),
            ConnectionWay::Served(_) => unreachable!("it has moved already"),
        }
    }
}

pub(crate) enum LeftSocket {
    /// It is still in the reactor's poll.
    Own(Box<Connection>),
    /// Its number at the member that has it, and the bytes that were read since the last credit.
    AtMember(CarriedId, usize),
}
