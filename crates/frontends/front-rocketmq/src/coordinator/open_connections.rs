//! The open connections as seen by other connections and by the broker's own work: each client's
//! view of the broker's address, and requests to clients.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;

use broker::id::{MessageRef, SessionId};
use broker::map::IdMap;
use declarations::rocketmq::error::RocketmqError;
use gateway::access::User;
use gateway::frontend::Context;
use remoting::header::Header;
use remoting::message::OffsetMessageId;
use remoting::{FrameWriter, Opaque, Prefix, RequestCode, ResponseCode, Version};

use crate::settings::RocketmqSettings;

#[derive(Debug)]
pub struct OpenConnections {
    connections: IdMap<SessionId, OpenConnection>,
    users: BTreeSet<(Arc<str>, SessionId)>,
    /// The release that requests of this broker report.
    own_version: Version,
    /// The broker's address for a closed connection.
    own_host: SocketAddr,
}

#[derive(Debug)]
struct OpenConnection {
    /// The broker's address as this client sees it.
    host: SocketAddr,
    /// The last opaque number of the broker's own requests.
    opaque: i32,
    /// The user for whom the connection counts.
    user: Arc<str>,
}

impl OpenConnections {
    pub fn new(settings: &RocketmqSettings) -> OpenConnections {
        OpenConnections {
            connections: IdMap::default(),
            users: BTreeSet::new(),
            own_version: settings.version,
            own_host: settings.own_host(),
        }
    }

    pub fn open(&mut self, session: SessionId, host: SocketAddr) {
        let connection = OpenConnection {
            host,
            opaque: 0,
            user: Arc::default(),
        };
        self.connections.insert(session, connection);
    }

    pub fn set_user(&mut self, session: SessionId, user: &Arc<str>) {
        if let Some(connection) = self.connections.get_mut(&session) {
            connection.user = Arc::clone(user);
        }
    }

    /// The first user of a connection; empty for the broker's own sessions.
    pub fn user(&self, session: SessionId) -> Arc<str> {
        let connection = self.connections.get(&session);
        connection.map_or_else(Arc::default, |connection| Arc::clone(&connection.user))
    }

    /// Notes that a user has made a request on a connection.
    pub fn add_user(&mut self, session: SessionId, user: &Arc<str>) {
        self.users.insert((Arc::clone(user), session));
    }

    /// The connections on which a user has made a request, sorted.
    pub fn used_by(&self, user: &str) -> Vec<SessionId> {
        let all = (Arc::from(user), SessionId(0))..=(Arc::from(user), SessionId(u64::MAX));
        self.users.range(all).map(|(_, session)| *session).collect()
    }

    pub fn is_open(&self, session: SessionId) -> bool {
        self.connections.contains_key(&session)
    }

    pub fn close<'u>(&mut self, session: SessionId, users: impl Iterator<Item = &'u User>) {
        self.connections.remove(&session);
        for user in users {
            self.users.remove(&(Arc::clone(user.id()), session));
        }
    }

    /// The broker's address as the client of this session sees it.
    pub fn host(&self, session: SessionId) -> SocketAddr {
        let connection = self.connections.get(&session);
        connection.map_or(self.own_host, |connection| connection.host)
    }

    /// The id by which the client can look a stored message up.
    pub fn offset_id(&self, session: SessionId, message: MessageRef) -> OffsetMessageId {
        OffsetMessageId {
            host: self.host(session),
            physical_offset: message.as_u64() as i64,
        }
    }

    /// Sends a request; returns the opaque number of the response.
    pub fn send_request<'h>(
        &mut self,
        session: SessionId,
        code: RequestCode,
        header: &impl Header<'h>,
        body: &[u8],
        cx: &mut Context<'_>,
    ) -> Result<Opaque, RocketmqError> {
        let opaque = self
            .next_opaque(session)
            .ok_or_else(|| RocketmqError::retry_later("the client has disconnected"))?;
        let prefix = Prefix::request(code, opaque, self.own_version);
        let written = FrameWriter::begin(cx.connections.out(session), prefix)
            .header(header)
            .finish_with(body);
        match written {
            Ok(_) => Ok(opaque),
            Err(error) => Err(RocketmqError::new(
                ResponseCode::SystemError,
                error.to_string(),
            )),
        }
    }

    /// Sends a request without a response, unless the client has disconnected.
    pub fn send_oneway<'h>(
        &mut self,
        session: SessionId,
        code: RequestCode,
        header: &impl Header<'h>,
        body: &[u8],
        cx: &mut Context<'_>,
    ) {
        let Some(opaque) = self.next_opaque(session) else {
            return;
        };
        let prefix = Prefix::oneway(code, opaque, self.own_version);
        // A request that does not fit a frame is dropped; half messages are checked again later.
        let _ = FrameWriter::begin(cx.connections.out(session), prefix)
            .header(header)
            .finish_with(body);
    }

    fn next_opaque(&mut self, session: SessionId) -> Option<Opaque> {
        let connection = self.connections.get_mut(&session)?;
        connection.opaque = connection.opaque.wrapping_add(1);
        Some(Opaque(connection.opaque))
    }
}
