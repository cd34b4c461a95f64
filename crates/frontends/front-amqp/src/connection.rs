//! The state machine of one connection: phase, helpers that all method classes share, and the
//! dispatch of methods. Each class of methods has its own file, and so has each part of the state.

use std::collections::BTreeSet;
use std::sync::Arc;

use amqp::tune::Tuning;
use amqp::{AmqpEvent, ChannelNumber, FrameMax, Method, encode};
use broker::id::{NamespaceId, SessionId, Token};
use broker::limits_met::Limit;
use declarations::rabbitmq::error::AmqpError;
use declarations::resource::Resource;
use gateway::access::Action;
use gateway::common_limits;
use gateway::frontend::{Context, Peer, Protocol};
use gateway::guard::{PermittedCommand, SessionCommand};
use gateway::shell::{Liveness, ShellState};

use crate::channel::AmqpChannels;
use crate::channel::CHANNEL_BYTES;
use crate::channel_end::EndingChannel;
use crate::client::AmqpClientInfo;
use crate::collecting::CollectedWork;
use crate::coordinator::AmqpCoordinator;
use crate::counts::{ChannelLimit, CountedConnection};
use crate::pending::{PendingMethods, UnstoredPublishes};
use crate::settings::AmqpSettings;
use crate::stomp::AdaptedAnswer;

/// What a connection may use during a call.
pub(crate) struct AmqpScope<'a, 'c> {
    pub cx: &'a mut Context<'c>,
    pub shared: &'a mut AmqpCoordinator,
    pub shell: &'a mut ShellState,
}

/// The phase of a connection, from the handshake to the close.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum AmqpConnectionPhase {
    Greeting,
    /// connection.start was sent.
    Starting,
    /// connection.secure was sent.
    Securing,
    /// The client's password is being checked.
    Authenticating,
    /// connection.tune was sent.
    Tuning,
    /// tune-ok was received.
    Opening,
    Running,
    /// connection.close was sent.
    Closing,
    /// Nothing more is read or written.
    Closed,
}

/// A state change that the connection's input must apply after the current frame.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum CodecNotice {
    Tuned(Tuning),
    Opened,
    /// The next frames may belong to a worker.
    MayMove,
    ChannelClosed(ChannelNumber),
    /// A method of the channel waits for an answer.
    ChannelWaits(ChannelNumber),
    ChannelAnswered(ChannelNumber),
    /// A [series](crate::declaring) has executed the first parked frame of the channel, which has this size.
    Executed(ChannelNumber, usize),
    CloseSent,
}

/// The method that an answer or error refers to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct MethodRef {
    pub channel: u16,
    /// Class and method.
    pub ids: (u16, u16),
}

pub(crate) struct AmqpConnection {
    pub session: SessionId,
    /// The namespace of the virtual host; the default one before connection.open.
    pub namespace: NamespaceId,
    /// The name of the virtual host; empty before connection.open.
    pub vhost: Arc<str>,
    pub tuning: Tuning,
    pub client: AmqpClientInfo,
    pub liveness: Liveness,
    pub channels: AmqpChannels,
    /// From connection.open until the session ends.
    pub counted: Option<CountedConnection>,
    pub pending: PendingMethods,
    pub publishes: UnstoredPublishes,
    pub collected: CollectedWork,
    /// The server has closed them and waits for close-ok.
    pub closing_channels: BTreeSet<u16>,
    pub ending_channels: Vec<EndingChannel>,
    phase: AmqpConnectionPhase,
    /// Blocked by an alarm or a rate after an attempt to publish.
    is_blocked: bool,
    /// The client has got `connection.blocked`.
    knows_block: bool,
    /// The client has done more than open and close channels. Otherwise no close waits for the log.
    pub is_used: bool,
    /// `SessionCommand::End` was sent.
    is_ended: bool,
    notices: Vec<CodecNotice>,
    /// Set if the client speaks STOMP: what its adapter must translate. No method is written then.
    answers: Option<Vec<AdaptedAnswer>>,
}

impl AmqpConnection {
    pub fn new(session: SessionId, peer: Peer, settings: &AmqpSettings, cx: &Context<'_>) -> Self {
        AmqpConnection {
            session,
            namespace: NamespaceId::DEFAULT,
            vhost: Arc::default(),
            tuning: Tuning {
                channel_max: 1,
                frame_max: FrameMax::BEFORE_TUNE,
                heartbeat_s: 0,
            },
            client: AmqpClientInfo::new(session, peer),
            liveness: Liveness::new(settings.amqp.handshake_timeout, cx),
            channels: AmqpChannels::default(),
            counted: None,
            pending: PendingMethods::default(),
            publishes: UnstoredPublishes::default(),
            collected: CollectedWork::default(),
            closing_channels: BTreeSet::new(),
            ending_channels: Vec::new(),
            phase: AmqpConnectionPhase::Greeting,
            is_blocked: false,
            knows_block: false,
            is_used: peer.protocol == Protocol::Stomp,
            is_ended: false,
            notices: Vec::new(),
            answers: (peer.protocol == Protocol::Stomp).then(Vec::new),
        }
    }

    pub fn phase(&self) -> AmqpConnectionPhase {
        self.phase
    }

    pub fn enter(&mut self, phase: AmqpConnectionPhase) {
        self.phase = phase;
        // Only a running connection is blocked.
        (self.is_blocked, self.knows_block) = (false, false);
    }

    /// Whether no channel may handle input.
    pub fn is_paused(&self) -> bool {
        let is_closing = self.pending.contains(ChannelNumber::CONNECTION.0);
        let waits = matches!(
            self.phase,
            AmqpConnectionPhase::Authenticating | AmqpConnectionPhase::Closed
        );
        is_closing || self.is_blocked || waits
    }

    pub fn is_blocked(&self) -> bool {
        self.is_blocked
    }

    pub fn notify(&mut self, notice: CodecNotice) {
        self.notices.push(notice);
    }

    pub fn has_notices(&self) -> bool {
        !self.notices.is_empty()
    }

    pub fn take_notices(&mut self) -> Vec<CodecNotice> {
        std::mem::take(&mut self.notices)
    }

    pub fn has_answers(&self) -> bool {
        self.answers.as_ref().is_some_and(|it| !it.is_empty())
    }

    pub fn take_answers(&mut self) -> Vec<AdaptedAnswer> {
        self.answers
            .as_mut()
            .map(std::mem::take)
            .unwrap_or_default()
    }

    /// Handles one event of the codec.
    pub fn handle(&mut self, event: AmqpEvent<'_>, scope: &mut AmqpScope<'_, '_>) {
        match event {
            AmqpEvent::ProtocolHeader(header) => self.handle_protocol_header(header, scope),
            AmqpEvent::Heartbeat => {}
            AmqpEvent::Method { channel, method } => self.method(channel, &method, scope),
            AmqpEvent::Content(content) => {
                self.is_used = true;
                let ids = content.method.ids();
                if let Err(error) = self.publish(&content, scope) {
                    self.fail(content.channel.0, ids, error, scope);
                }
            }
            AmqpEvent::MessageTooLarge(refused) => {
                let error = match self.channels.contains(refused.channel.0) {
                    true => AmqpError::precondition(refused.explanation())
                        .at(common_limits::MESSAGE_BYTES),
                    false => AmqpError::channel_error("expected 'channel.open'"),
                };
                let ids = (refused.class_id, refused.method_id);
                self.fail(refused.channel.0, ids, error, scope);
            }
            AmqpEvent::Suspended(_) => unreachable!("the input parks the frame"),
            AmqpEvent::Malformed(violation) => self.handle_violation(&violation, scope),
        }
    }

    fn method(
        &mut self,
        channel: ChannelNumber,
        method: &Method<'_>,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        let done = if channel == ChannelNumber::CONNECTION {
            self.connection_method(method, scope)
        } else {
            self.channel_method(channel.0, method, scope)
        };
        if let Err(error) = done {
            self.report_refused(method, &error, scope);
            self.fail(channel.0, method.ids(), error, scope);
        }
    }

    fn channel_method(
        &mut self,
        number: u16,
        method: &Method<'_>,
        scope: &mut AmqpScope<'_, '_>,
    ) -> Result<(), AmqpError> {
        match method {
            Method::ChannelOpen => return self.open_channel(number, scope),
            Method::ChannelCloseOk if self.closing_channels.remove(&number) => return Ok(()),
            // Both sides closed the channel at once.
            Method::ChannelClose { .. } if self.closing_channels.contains(&number) => {
                self.send(number, &Method::ChannelCloseOk, scope);
                return Ok(());
            }
            _ if !self.channels.contains(number) => {
                return Err(AmqpError::channel_error("expected 'channel.open'"));
            }
            _ => {}
        }
        let at = MethodRef {
            channel: number,
            ids: method.ids(),
        };
        self.is_used |= !matches!(method, Method::ChannelClose { .. });
        match method {
            Method::ChannelClose { .. } => {
                self.end_channel(at, None, scope);
                Ok(())
            }
            Method::ChannelFlow { active: true } => {
                self.send(number, &Method::ChannelFlowOk { active: true }, scope);
                Ok(())
            }
            Method::ChannelFlow { active: false } => {
                Err(AmqpError::not_implemented("active=false"))
            }
            Method::ChannelFlowOk { .. } => Ok(()),
            Method::AccessRequest { .. } => {
                self.send(number, &Method::AccessRequestOk { ticket: 1 }, scope);
                Ok(())
            }
            Method::ExchangeDeclare { .. }
            | Method::ExchangeDelete { .. }
            | Method::ExchangeBind { .. }
            | Method::ExchangeUnbind { .. } => self.exchange_method(at, method, scope),
            Method::QueueDeclare { .. }
            | Method::QueueBind { .. }
            | Method::QueueUnbind { .. }
            | Method::QueuePurge { .. }
            | Method::QueueDelete { .. } => self.queue_method(at, method, scope),
            Method::BasicQos { .. }
            | Method::BasicConsume { .. }
            | Method::BasicCancel { .. }
            | Method::BasicGet { .. } => self.consuming_method(at, method, scope),
            Method::BasicCancelOk { .. } => Ok(()),
            Method::BasicAck { .. } | Method::BasicReject { .. } | Method::BasicNack { .. }
                if self.channels.get(number)?.transaction.is_some() =>
            {
                self.hold_settlement(number, method)
            }
            Method::BasicAck { .. }
            | Method::BasicReject { .. }
            | Method::BasicNack { .. }
            | Method::BasicRecover { .. }
            | Method::BasicRecoverAsync { .. } => self.settling_method(number, method, scope),
            Method::ConfirmSelect { nowait } => {
                let channel = self.channels.get(number)?;
                if channel.transaction.is_some() {
                    let text = "cannot switch from tx to confirm mode";
                    return Err(AmqpError::precondition(text));
                }
                channel.confirms.get_or_insert_default();
                self.send_unless(*nowait, number, &Method::ConfirmSelectOk, scope);
                Ok(())
            }
            Method::TxSelect | Method::TxCommit | Method::TxRollback => {
                self.transaction_method(at, method, scope)
            }
            Method::ConnectionStart { .. }
            | Method::ConnectionStartOk { .. }
            | Method::ConnectionSecure { .. }
            | Method::ConnectionSecureOk { .. }
            | Method::ConnectionTune { .. }
            | Method::ConnectionTuneOk { .. }
            | Method::ConnectionOpen { .. }
            | Method::ConnectionOpenOk
            | Method::ConnectionClose { .. }
            | Method::ConnectionCloseOk
            | Method::ConnectionBlocked { .. }
            | Method::ConnectionUnblocked
            | Method::ConnectionUpdateSecret { .. }
            | Method::ConnectionUpdateSecretOk
            | Method::ChannelOpen
            | Method::ChannelOpenOk
            | Method::ChannelCloseOk
            | Method::AccessRequestOk { .. }
            | Method::ExchangeDeclareOk
            | Method::ExchangeDeleteOk
            | Method::ExchangeBindOk
            | Method::ExchangeUnbindOk
            | Method::QueueDeclareOk { .. }
            | Method::QueueBindOk
            | Method::QueueUnbindOk
            | Method::QueuePurgeOk { .. }
            | Method::QueueDeleteOk { .. }
            | Method::BasicQosOk
            | Method::BasicConsumeOk { .. }
            | Method::BasicPublish { .. }
            | Method::BasicReturn { .. }
            | Method::BasicDeliver { .. }
            | Method::BasicGetOk { .. }
            | Method::BasicGetEmpty
            | Method::BasicRecoverOk
            | Method::ConfirmSelectOk
            | Method::TxSelectOk
            | Method::TxCommitOk
            | Method::TxRollbackOk => Err(AmqpError::new(
                amqp::ReplyCode::CommandInvalid,
                "unimplemented method",
            )),
        }
    }

    fn open_channel(
        &mut self,
        number: u16,
        scope: &mut AmqpScope<'_, '_>,
    ) -> Result<(), AmqpError> {
        if self.channels.contains(number) {
            return Err(AmqpError::channel_error("second 'channel.open' seen"));
        }
        let (open, most) = (self.channels.len(), self.tuning.channel_max);
        if open >= usize::from(most) {
            return Err(AmqpError::not_allowed(format!(
                "number of channels opened ({open}) has reached the negotiated channel_max ({most})"
            ))
            .at(Limit::set_by(
                "channels of a connection",
                "amqp.channel_max",
            )));
        }
        let admitted = scope.cx.admit_memory(self.session, CHANNEL_BYTES);
        admitted.map_err(|it| AmqpError::not_allowed(it.to_string()))?;
        self.count_channel(scope)?;
        let prefetch = scope.shared.settings.amqp.default_consumer_prefetch;
        self.channels.open(number, prefetch);
        self.send(number, &Method::ChannelOpenOk, scope);
        let mut observer = scope.observer(self.session);
        observer.event("channel.created", || self.channel_headers(number));
        Ok(())
    }

    /// Counts a new channel for the server and the user, who may have limits.
    fn count_channel(&mut self, scope: &AmqpScope<'_, '_>) -> Result<(), AmqpError> {
        let (Some(counted), Some(user)) = (&mut self.counted, self.client.user()) else {
            return Ok(());
        };
        let (settings, known) = (&scope.shared.settings, scope.cx.topology.user(user.id()));
        let (node, node_max) = (&settings.node_name, settings.amqp.channel_limit());
        let user_max = known.and_then(|it| it.channels_max).unwrap_or(u64::MAX);
        let refusal = |limit| match limit {
            ChannelLimit::Server => AmqpError::not_allowed(format!(
                "number of channels opened on node '{node}' has reached the maximum allowed limit \
                 of {node_max}"
            ))
            .at(Limit::set_by(
                "channels of the server",
                "amqp.channel_max_per_node",
            )),
            ChannelLimit::User => AmqpError::not_allowed(format!(
                "number of channels opened for user '{}' has reached the maximum allowed user \
                 limit of {user_max}",
                user.name()
            ))
            .at(common_limits::USER_CHANNELS),
        };
        counted.add_channel(node_max, user_max).map_err(refusal)
    }

    /// The output buffer; the caller appends whole frames.
    pub fn out<'s>(&mut self, scope: &'s mut AmqpScope<'_, '_>) -> &'s mut Vec<u8> {
        self.liveness.count_output(scope.cx);
        scope.cx.connections.out(self.session)
    }

    pub fn send(&mut self, channel: u16, method: &Method<'_>, scope: &mut AmqpScope<'_, '_>) {
        match &mut self.answers {
            None => encode::method(self.out(scope), ChannelNumber(channel), method),
            Some(answers) => AdaptedAnswer::add(method, answers),
        }
    }

    /// Sends a reply unless the client set `nowait`.
    pub fn send_unless(
        &mut self,
        nowait: bool,
        channel: u16,
        method: &Method<'_>,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        if !nowait {
            self.send(channel, method, scope);
        }
    }

    /// # Errors
    /// 403 with RabbitMQ's text.
    pub fn authorize(
        &self,
        action: Action,
        resource: Resource<'_>,
        scope: &AmqpScope<'_, '_>,
    ) -> Result<(), AmqpError> {
        Ok(self.client.rights().check(action, resource, scope.cx)?)
    }

    /// Sends a command, after the settlements collected before it.
    pub fn command(&mut self, command: impl Into<PermittedCommand>, scope: &mut AmqpScope<'_, '_>) {
        self.flush_accepted(scope);
        scope.cx.commands.push(self.session, command);
    }

    /// Blocks a connection that tries to publish during an alarm, or beyond its rate; the message stays unread.
    pub fn block_publisher(&mut self, scope: &mut AmqpScope<'_, '_>) {
        let alarms = scope.shell.alarms(scope.cx);
        // In RabbitMQ's words.
        let reason = match (alarms.memory, alarms.disk) {
            // Clients take `connection.blocked` for an outage, so a rate does not send it.
            (false, false) => {
                let is_running = self.phase == AmqpConnectionPhase::Running;
                self.is_blocked |= is_running && !scope.cx.may_publish(self.session);
                return;
            }
            (true, false) => "low on memory",
            (false, true) => "low on disk",
            (true, true) => "low on memory & disk",
        };
        if self.is_blocked || self.phase != AmqpConnectionPhase::Running {
            return;
        }
        self.is_blocked = true;
        self.knows_block = self.client.capabilities().connection_blocked;
        if self.knows_block {
            self.send(0, &Method::ConnectionBlocked { reason }, scope);
        }
    }

    /// The alarm has ended, or the rate allows more.
    pub fn unblock(&mut self, scope: &mut AmqpScope<'_, '_>) {
        self.is_blocked = false;
        if std::mem::take(&mut self.knows_block) {
            self.send(0, &Method::ConnectionUnblocked, scope);
        }
    }

    pub fn is_ended(&self) -> bool {
        self.is_ended
    }

    /// Ends the session at the broker, which releases its deliveries and deletes its exclusive
    /// resources. Only the first call has an effect.
    pub fn end(&mut self, token: Option<Token>, scope: &mut AmqpScope<'_, '_>) {
        if std::mem::replace(&mut self.is_ended, true) {
            return;
        }
        self.counted = None;
        self.announce_end(scope);
        for mut channel in self.channels.close_all() {
            self.release_all(&mut channel, scope);
        }
        self.release_ending_channels(scope);
        self.command(SessionCommand::End { token }, scope);
    }
}
