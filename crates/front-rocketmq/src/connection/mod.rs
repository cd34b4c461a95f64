//! The state of one connection, which belongs to one client. Requests are handled by methods of
//! [`RocketmqConnection`] in the file of their subject; [`dispatch`] lists them.

mod answers;
pub(crate) mod deferred;
pub(crate) mod dispatch;
mod grpc;
pub(crate) mod identity;
pub(crate) mod input;
mod refused_change;
pub(crate) mod responder;

use std::collections::BTreeMap;
use std::net::SocketAddr;

use broker::command_batch::{Command, KeySearch, LeaseSource};
use broker::counters::ClientCounters;
use broker::id::{BrokerGroup, MessageRef, SessionId, Token};
use declarations::resource::Resource;
use declarations::rocketmq::error::RocketmqError;
use declarations::rocketmq::topic;
use gateway::access::Access;
use gateway::frontend::{Context, Peer};
use gateway::guard::{PermitSource, PermittedCommand, Rights};
use remoting::message::OffsetMessageId;

use crate::coordinator::RocketmqCoordinator;
use crate::coordinator::pending::RequestContinuation;
use deferred::DeferredQuota;
use identity::ClientIdentity;
use input::RocketmqInput;
use responder::Responder;

/// With more unsent bytes, responses with messages are delayed.
pub const UNSENT_BYTES_MAX: usize = 32 << 20;

/// A user's share of the waiting searches by key or by id.
pub(crate) const LOOKUPS_MAX: usize = KeySearch::WAITING_MAX / 2;

/// What a connection may use during a call.
pub(crate) struct RocketmqScope<'a, 'c> {
    pub cx: &'a mut Context<'c>,
    pub shared: &'a mut RocketmqCoordinator,
}

impl RocketmqScope<'_, '_> {
    /// Sends a command to the broker. The request continues when it is answered.
    pub fn ask_broker<'r>(
        &mut self,
        source: impl Into<PermitSource<'r>>,
        responder: Responder,
        continuation: RequestContinuation,
        command: impl FnOnce(Token) -> Command,
    ) -> Result<(), RocketmqError> {
        let (_, command) = self.permit(source.into(), responder, continuation, command)?;
        self.cx.commands.push(responder.session, command);
        Ok(())
    }

    /// Like [`RocketmqScope::ask_broker`], for a request with several commands. It gives all of them or none.
    pub fn ask_broker_all<C: IntoIterator<Item = Command>>(
        &mut self,
        rights: &Rights,
        responder: Responder,
        continuation: RequestContinuation,
        commands: impl FnOnce(Token) -> C,
    ) -> Result<(), RocketmqError> {
        let token = self.shared.pending.add(responder, continuation)?;
        let commands = commands(token)
            .into_iter()
            .map(|it| rights.permit(it, self.cx));
        let commands = commands.collect::<Result<Vec<_>, _>>();
        for command in commands.inspect_err(|_| drop(self.shared.pending.take(token)))? {
            self.cx.commands.push(responder.session, command);
        }
        Ok(())
    }

    /// Like [`RocketmqScope::ask_broker`], for a command that searches the log.
    pub fn search_log<'r>(
        &mut self,
        source: impl Into<PermitSource<'r>>,
        responder: Responder,
        continuation: RequestContinuation,
        command: impl FnOnce(Token) -> Command,
    ) -> Result<(), RocketmqError> {
        let user = self.shared.connections.user(responder.session);
        if !self.shared.lookups.has_room(&user, LOOKUPS_MAX) {
            return Err(RocketmqError::busy("searches"));
        }
        let (token, command) = self.permit(source.into(), responder, continuation, command)?;
        self.shared.lookups.take(token, responder.session, user);
        self.cx.commands.push(responder.session, command);
        Ok(())
    }

    /// Registers a request, unless its command is forbidden. The caller must give that command.
    pub fn permit(
        &mut self,
        source: PermitSource<'_>,
        responder: Responder,
        continuation: RequestContinuation,
        command: impl FnOnce(Token) -> Command,
    ) -> Result<(Token, PermittedCommand), RocketmqError> {
        let token = self.shared.pending.add(responder, continuation)?;
        let command = source.permit(command(token), self.cx);
        Ok((
            token,
            command.inspect_err(|_| drop(self.shared.pending.take(token)))?,
        ))
    }
}

pub(crate) struct RocketmqConnection {
    pub session: SessionId,
    /// The group whose port the client has dialled.
    pub broker_group: BrokerGroup,
    /// The broker's address as this client sees it.
    pub host: SocketAddr,
    pub identity: ClientIdentity,
    /// It is counted in the namespace of the front end.
    pub has_entered: bool,
    pub input: RocketmqInput,
    pub deferred: DeferredQuota,
    pub counters: ClientCounters,
    /// The unanswered pops of a gRPC client, by their opaque numbers.
    pub cancellable_pops: BTreeMap<i32, (Token, LeaseSource)>,
}

impl RocketmqConnection {
    pub fn new(
        session: SessionId,
        peer: Peer,
        broker_group: BrokerGroup,
        host: SocketAddr,
        cx: &Context<'_>,
    ) -> RocketmqConnection {
        let access: &dyn Access = cx.access;
        let mut identity = ClientIdentity::new(session, peer, access);
        identity.is_grpc = cx.connections.listener(session).is_grpc;
        // The first request of a producer may be a message of any size, with a signature over all
        // of it. If no user can sign requests, unauthenticated peers need only small frames.
        let takes_large_frames = identity.is_authenticated() || access.has_signing_users();
        RocketmqConnection {
            session,
            broker_group,
            host,
            identity,
            has_entered: false,
            input: match takes_large_frames {
                true => RocketmqInput::new(cx.now),
                false => RocketmqInput::with_small_frames(cx.now),
            },
            deferred: DeferredQuota::default(),
            counters: ClientCounters::default(),
            cancellable_pops: BTreeMap::new(),
        }
    }

    /// Those of the current request.
    #[inline]
    pub fn rights(&self) -> &Rights {
        self.identity.rights()
    }

    /// Whether lists show a topic to the user of the current request. All clients need the broker's own topics.
    pub fn sees_topic(&self, name: &str, cx: &Context<'_>) -> bool {
        self.rights().may_list(Resource::Address(name), cx) || topic::is_system(cx.names, name)
    }

    /// Must be called before a request continues that may give further commands.
    pub fn continue_request(&mut self, responder: Responder) {
        self.select_broker_group(responder);
        self.identity.continue_as(responder.identity);
    }

    /// The id by which this client can look a stored message up.
    pub fn offset_id(&self, message: MessageRef) -> OffsetMessageId {
        OffsetMessageId {
            host: self.host,
            physical_offset: message.as_u64() as i64,
        }
    }
}
