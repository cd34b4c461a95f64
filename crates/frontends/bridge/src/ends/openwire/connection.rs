//! The connection of an OpenWire end.

use std::fmt::Display;

use broker::id::{Millis, SessionId};
use openwire::outgoing::{Incoming, OutgoingLogin, OutgoingSession};
use openwire::{BrokerInfo, OpenwireCommand};

use crate::end::{EndResult, LinkFault};
use crate::end_context::EndContext;
use crate::ends::{RemotePeer, lost_at};

/// A frame may exceed the largest body by this much.
const FRAME_OVERHEAD_BYTES: u64 = 1 << 20;

pub(super) struct BrokerConnection {
    peer: RemotePeer,
    pub session: SessionId,
    /// `None` until the socket is connected.
    pub wire: Option<OutgoingSession>,
    /// Precedes each login.
    pub broker_info: Option<BrokerInfo>,
}

impl BrokerConnection {
    pub fn new(peer: RemotePeer) -> BrokerConnection {
        BrokerConnection {
            peer,
            session: SessionId(0),
            wire: None,
            broker_info: None,
        }
    }

    pub fn dial(&mut self, cx: &mut EndContext<'_, '_>) {
        self.session = cx.dial(&self.peer.endpoint);
    }

    pub fn opened(&mut self, client_id: Option<&str>, cx: &mut EndContext<'_, '_>) {
        let login = OutgoingLogin {
            connection_id: format!("ID:troika-bridge-{:016x}", (cx.cx.entropy)()),
            client_id: client_id.map(str::to_owned),
            user: self.peer.user.clone(),
            password: self.peer.password.as_ref().map(|it| it.expose().to_owned()),
            broker_info: self.broker_info.clone(),
        };
        let bytes_max = cx.message_bytes_max().saturating_add(FRAME_OVERHEAD_BYTES);
        let bytes_max = u32::try_from(bytes_max).unwrap_or(u32::MAX);
        let (now, out) = (cx.cx.now, cx.cx.connections.out(self.session));
        self.wire = Some(OutgoingSession::open(login, bytes_max, now.0, out));
    }

    /// The first frame and its size; `None` if it is incomplete.
    pub fn read<'a>(
        &mut self,
        bytes: &'a [u8],
        cx: &mut EndContext<'_, '_>,
    ) -> EndResult<Option<(usize, Incoming<'a>)>> {
        let Some(wire) = &mut self.wire else {
            return Ok(None);
        };
        let read = wire.read(bytes, cx.cx.now.0, cx.cx.connections.out(self.session));
        read.map_err(|error| self.fault(error))
    }

    /// The connection after [`Incoming::LoggedIn`].
    pub fn open(&mut self) -> &mut OutgoingSession {
        self.wire.as_mut().expect("it has logged in")
    }

    pub fn request(
        &mut self,
        command: OpenwireCommand<'_>,
        cx: &mut EndContext<'_, '_>,
    ) -> EndResult<i32> {
        let out = cx.cx.connections.out(self.session);
        self.open()
            .request(command, out)
            .map_err(|error| self.fault(error))
    }

    pub fn notify(
        &mut self,
        command: OpenwireCommand<'_>,
        cx: &mut EndContext<'_, '_>,
    ) -> EndResult<i32> {
        let out = cx.cx.connections.out(self.session);
        self.open()
            .notify(command, out)
            .map_err(|error| self.fault(error))
    }

    pub fn deadline(&self) -> Option<Millis> {
        self.wire.as_ref().map(|wire| Millis(wire.deadline_ms()))
    }

    pub fn tick(&mut self, cx: &mut EndContext<'_, '_>) -> EndResult {
        let (now, out) = (cx.cx.now, cx.cx.connections.out(self.session));
        let ticked = self
            .wire
            .as_mut()
            .map_or(Ok(()), |wire| wire.tick(now.0, out));
        ticked.map_err(|error| self.fault(error))
    }

    pub fn time_skipped(&mut self, ms: u64) {
        if let Some(wire) = &mut self.wire {
            wire.skip(ms);
        }
    }

    pub fn stop(&mut self, cx: &mut EndContext<'_, '_>) {
        if let Some(wire) = &mut self.wire {
            // Closing the socket has the same effect, except that it counts deliveries.
            let _ = wire.close(cx.cx.connections.out(self.session));
        }
    }

    pub fn lost(&self, fault: LinkFault) -> LinkFault {
        lost_at(&self.peer.endpoint, fault)
    }

    pub fn fault(&self, reason: impl Display) -> LinkFault {
        LinkFault::new(format!("{}: {reason}", self.peer.endpoint))
    }
}
