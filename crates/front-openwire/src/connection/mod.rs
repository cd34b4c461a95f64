//! The state machine of one connection. Each part of the state has its own file, and so has each
//! kind of commands.

pub(crate) mod client;
pub(crate) mod cluster_clients;
mod commands;
mod connect;
pub(crate) mod connections;
pub(crate) mod input;
mod removal;
mod report;

use std::sync::Arc;

use broker::command_batch::{Command as Ask, DeleteCondition};
use broker::counters::ClientCounters;
use broker::id::{Millis, SessionId, Token};
use declarations::activemq::destination::RecentDestination;
use declarations::activemq::error::OpenwireError;
use declarations::forbidden::Forbidden;
use gateway::frontend::{Context, Peer, Protocol};
use jms::JmsState;
use openwire::{BaseCommand, ConnectionError, ExceptionResponse, OpenwireCommand, Response};

use crate::consume::consumers::OpenwireConsumers;
use crate::consume::requeue::PendingRequeues;
use crate::consume::subscription_recovery::SubscriptionRecovery;
use crate::coordinator::OpenwireCoordinator;
use crate::network::{Forwarder, NetworkPeer};
use crate::produce::blocked_sends::BlockedSends;
use crate::produce::sessions::OpenwireSessions;
use crate::stomp::StompConnection;
use crate::transaction::transactions::OpenwireTransactions;
use crate::transaction::xa::XaRequests;
use crate::transaction::xa_replay::FailoverReplay;
use crate::wire::codec::OpenwireCodec;
use crate::wire::keep_alive::KeepAlive;
use crate::wire::lifecycle::OpenwireLifecycle;
use crate::wire::token::OpenwireToken;
use crate::wire::waiting::WaitingCommand;
use client::OpenwireClientInfo;
use connections::OpenwireConnections;

/// What a connection may use during a call.
pub(crate) struct OpenwireScope<'a, 'c> {
    pub cx: &'a mut Context<'c>,
    pub shared: &'a mut OpenwireCoordinator,
    pub jms: &'a mut JmsState,
    /// All connections but the current one.
    pub others: &'a mut OpenwireConnections,
}

pub(crate) struct OpenwireConnection {
    pub session: SessionId,
    pub client: OpenwireClientInfo,
    pub lifecycle: OpenwireLifecycle,
    pub codec: OpenwireCodec,
    /// Set if the client speaks STOMP.
    pub stomp: Option<Box<StompConnection>>,
    /// Set if the peer is a broker.
    pub network: Option<Box<NetworkPeer>>,
    /// Set if messages are forwarded to that broker.
    pub forwarder: Option<Box<Forwarder>>,
    pub keep_alive: KeepAlive,
    pub waiting: WaitingCommand,
    pub sessions: OpenwireSessions,
    pub consumers: OpenwireConsumers,
    pub transactions: OpenwireTransactions,
    pub xa: XaRequests,
    pub replay: Option<FailoverReplay>,
    /// Unseen deliveries of closed consumers, returned after the seen ones.
    pub requeues: PendingRequeues,
    /// Set while a retroactive subscription is created.
    pub recovering: Option<Box<SubscriptionRecovery>>,
    /// Sends blocked by an alarm.
    pub blocked_sends: BlockedSends,
    pub recent: RecentDestination,
    pub counters: ClientCounters,
}

impl OpenwireConnection {
    pub fn new(session: SessionId, peer: Peer, now: Millis) -> OpenwireConnection {
        OpenwireConnection {
            session,
            client: OpenwireClientInfo::new(session, peer),
            lifecycle: OpenwireLifecycle::new(),
            codec: OpenwireCodec::new(),
            stomp: (peer.protocol == Protocol::Stomp).then(|| Box::new(StompConnection::new())),
            network: None,
            forwarder: None,
            keep_alive: KeepAlive::new(now),
            waiting: WaitingCommand::default(),
            sessions: OpenwireSessions::default(),
            consumers: OpenwireConsumers::default(),
            transactions: OpenwireTransactions::default(),
            xa: XaRequests::default(),
            replay: None,
            requeues: PendingRequeues::default(),
            recovering: None,
            blocked_sends: BlockedSends::default(),
            recent: RecentDestination::default(),
            counters: ClientCounters::default(),
        }
    }

    pub fn send(&mut self, command: &OpenwireCommand<'_>, scope: &mut OpenwireScope<'_, '_>) {
        if self.stomp.is_some() {
            return self.send_stomp(command, scope);
        }
        self.keep_alive.count_output(scope.cx.now);
        // Cannot fail: all names are bounded, and exception texts are truncated.
        let _ = self
            .codec
            .encoder
            .encode(command, scope.cx.connections.out(self.session));
    }

    pub fn respond(&mut self, base: BaseCommand, scope: &mut OpenwireScope<'_, '_>) {
        if base.response_required {
            self.answer(base.command_id, scope);
        }
    }

    pub fn answer(&mut self, command_id: i32, scope: &mut OpenwireScope<'_, '_>) {
        if self.network.is_some() {
            self.remember_stored(command_id, scope);
        }
        self.send(&OpenwireCommand::Response(Response::to(command_id)), scope);
    }

    /// Sends an exception as the response, or as a ConnectionError if no response was requested.
    pub fn fail(
        &mut self,
        base: BaseCommand,
        failure: &OpenwireError,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        self.forget_unanswered(base.command_id);
        let throwable = failure.throwable();
        let command = if base.response_required {
            OpenwireCommand::ExceptionResponse(ExceptionResponse::to(base.command_id, throwable))
        } else {
            OpenwireCommand::ConnectionError(ConnectionError::on(
                self.client.connection_id(),
                throwable,
            ))
        };
        self.send(&command, scope);
    }

    /// A token whose answer blocks the next command.
    pub fn barrier(&mut self, awaited: OpenwireToken, number: u64) -> Token {
        self.waiting.add_barrier();
        awaited.token(number)
    }

    /// Gives a command that the user must be allowed. Its answer blocks the next command.
    pub fn ask_and_wait(
        &mut self,
        (awaited, number): (OpenwireToken, u64),
        command: impl FnOnce(Token) -> Ask,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<(), Forbidden> {
        let command = command(awaited.token(number));
        let command = self.client.rights().permit(command, scope.cx)?;
        self.waiting.add_barrier();
        scope.cx.commands.push(self.session, command);
        Ok(())
    }

    /// Deletes an unused queue, then retries the current command.
    pub fn delete_queue(
        &mut self,
        name: Arc<str>,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<(), Forbidden> {
        let deletion = unused_deletion(name, scope.cx);
        self.ask_and_wait((OpenwireToken::Retry, 0), deletion, scope)
    }
}

/// The command that deletes a queue unless it has consumers.
pub(crate) fn unused_deletion(
    name: Arc<str>,
    cx: &Context<'_>,
) -> impl FnOnce(Token) -> Ask + use<> {
    let namespace = cx.names.namespace();
    let condition = DeleteCondition {
        if_unused: true,
        if_empty: false,
    };
    move |token| Ask::DeleteQueue {
        token,
        namespace,
        name,
        condition,
    }
}
