//! RabbitMQ's dialect of STOMP, as an adapter in front of an AMQP connection with one channel.
//!
//! Each frame becomes a few methods, as in RabbitMQ. So virtual hosts, permissions, queue types, exchanges and
//! limits are those of AMQP clients. The connection writes nothing itself: it leaves [`AdaptedAnswer`]s.
//!
//! | frame | methods |
//! |---|---|
//! | CONNECT, DISCONNECT | the login and channel.open; connection.close |
//! | SEND | queue.declare, basic.publish |
//! | SUBSCRIBE | queue.declare, queue.bind, basic.consume |
//! | UNSUBSCRIBE | basic.cancel, basic.nack, queue.delete |
//! | ACK, NACK | basic.ack, basic.nack |
//! | COMMIT | the settlements of the transaction, tx.commit |
//!
//! ActiveMQ's features that these clients have are in `advisories`, `jms_client`, `jms_deliveries`, `jms_message` and
//! `statistics`.
//!
//! A method that waits for the broker is a step of its frame ([`steps`]). The next frame waits for the last step.
//!
//! # Invariants
//!
//! - A frame with a `receipt` gets a RECEIPT when its effects are durable, or an ERROR.
//! - The RECEIPT of a SUBSCRIBE precedes its messages.
//! - A subscription that the server ends gets an ERROR.
//! - The client can settle each delivery that its connection holds, or an open transaction names its subscription.
//!
//! # Caveats
//!
//! A RECEIPT can overtake that of an earlier frame, except for DISCONNECT. If the broker refuses to store a SEND
//! without a `receipt`, the client is not told.

mod acknowledge;
mod advisories;
mod declaration;
mod destination;
mod error;
mod headers;
mod jms_client;
mod jms_deliveries;
mod jms_message;
mod liveness;
mod login;
mod message_frame;
mod receipts;
mod rehearsal;
mod send;
mod statistics;
mod steps;
mod subscribe;
mod subscriptions;
mod transactions;

use std::collections::VecDeque;

use amqp::{AmqpEvent, ChannelNumber, Method};
use gateway::common_limits;
use gateway::frontend::{CloseMode, Context};
use gateway::shell::{Input, Liveness};
use settings::StompConfig;
use stomp::{StompCommand, StompDecoder, StompFrame, StompLimits, StompMalformed, StompWriter};

use crate::connection::{AmqpConnection, AmqpConnectionPhase, AmqpScope, MethodRef};
use declaration::{AbandonedQueue, RecentDeclarations};
use error::{AdapterError, AdapterResult};
use jms_client::JmsIdentity;
use login::StompLogin;
use receipts::AwaitedReceipts;
use steps::AdapterStep;
use subscriptions::AdapterSubscriptions;
use transactions::AdapterTransactions;

pub(crate) use steps::AdaptedAnswer;

const CHANNEL: u16 = 1;
/// The channel for requests of the broker. No frame shows the ids of a method.
const AT: MethodRef = MethodRef {
    channel: CHANNEL,
    ids: (0, 0),
};
/// The largest frame before the login.
const CONNECT_BYTES_MAX: usize = 6 << 10;

/// Translates the frames of a client, and what its connection answers.
pub(crate) struct StompAdapter {
    decoder: StompDecoder,
    /// A part of each `message-id`; empty before the login.
    session_name: String,
    jms: JmsIdentity,
    pub liveness: Liveness,
    /// How long the client may be silent; 0 for no limit.
    silence_ms_max: u64,
    /// Set while the password is checked.
    login: Option<Box<StompLogin>>,
    /// What is left to do for the current frame.
    steps: VecDeque<AdapterStep>,
    /// The `receipt` of the current frame.
    receipt: Option<Box<str>>,
    receipts: AwaitedReceipts,
    subscriptions: AdapterSubscriptions,
    transactions: AdapterTransactions,
    declarations: RecentDeclarations,
    abandoned: Option<AbandonedQueue>,
    /// The next frame is a SEND whose steps are done.
    is_prepared: bool,
    /// The socket is not read, because its next frame waits.
    is_held: bool,
    /// The next frame waits for an outside backend.
    is_undecided: bool,
    /// Frames after DISCONNECT are discarded.
    is_disconnecting: bool,
}

/// Whether the bytes of a frame are still needed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FrameProgress {
    Consumed,
    /// The frame is executed again after its steps, an alarm, or the decisions of a backend.
    Repeat,
}

impl StompAdapter {
    pub fn new(settings: &StompConfig, token_bytes_max: usize, cx: &Context<'_>) -> StompAdapter {
        StompAdapter {
            decoder: StompDecoder::new(StompLimits::before_login(
                CONNECT_BYTES_MAX + token_bytes_max,
            )),
            session_name: String::new(),
            jms: JmsIdentity::default(),
            liveness: Liveness::new(settings.login_timeout, cx),
            silence_ms_max: 0,
            login: None,
            steps: VecDeque::new(),
            receipt: None,
            receipts: AwaitedReceipts::default(),
            subscriptions: AdapterSubscriptions::default(),
            transactions: AdapterTransactions::default(),
            declarations: RecentDeclarations::default(),
            abandoned: None,
            is_prepared: false,
            is_held: false,
            is_undecided: false,
            is_disconnecting: false,
        }
    }

    /// Executes frames from the front of `bytes`. Returns how many bytes are completed.
    pub fn read(
        &mut self,
        input: Input<'_>,
        conn: &mut AmqpConnection,
        scope: &mut AmqpScope<'_, '_>,
    ) -> usize {
        self.liveness.count_input(scope.cx);
        let mut at = 0;
        loop {
            self.advance(conn, scope);
            if self.is_over(conn) {
                return input.end();
            }
            if self.waits(conn) {
                // Many clients close the socket right after a SEND. The server must not see that yet.
                if at < input.end() {
                    self.is_held = true;
                    scope.cx.connections.pause_reading(conn.session);
                }
                return at;
            }
            let Some(rest) = input.next_frame(at, scope.cx) else {
                return at;
            };
            if self.connects_implicitly(rest, conn, scope) {
                continue;
            }
            let decoded = match self.decoder.decode(rest) {
                Ok(Some(decoded)) => decoded,
                Ok(None) => return at,
                Err(malformed) => {
                    if let StompMalformed::FrameTooLarge { .. } = malformed {
                        scope
                            .cx
                            .topology
                            .limit_met(conn.session, common_limits::STOMP_FRAME_BYTES);
                    } else if let StompMalformed::LineTooLong { .. }
                    | StompMalformed::TooManyHeaders { .. } = malformed
                    {
                        scope
                            .cx
                            .topology
                            .limit_met(conn.session, common_limits::STOMP_HEADERS);
                    }
                    self.abort("Bad frame", &malformed.to_string(), conn, scope);
                    continue;
                }
            };
            let progress = match &decoded.frame {
                Some(frame) => self.handle_frame(frame, conn, scope),
                None => FrameProgress::Consumed,
            };
            if progress == FrameProgress::Consumed {
                at += decoded.consumed;
                self.decoder.advance();
                self.is_prepared = false;
            }
        }
    }

    /// Must follow every call of the connection.
    pub fn update(&mut self, conn: &mut AmqpConnection, scope: &mut AmqpScope<'_, '_>) {
        self.advance(conn, scope);
        if self.is_held && (self.is_over(conn) || !self.waits(conn)) {
            self.is_held = false;
            scope.cx.connections.resume_reading(conn.session);
        }
    }

    /// The socket is closed. Must precede the end of the session.
    pub fn closed(&mut self, conn: &mut AmqpConnection, scope: &mut AmqpScope<'_, '_>) {
        self.delete_abandoned(conn, scope);
        self.jms.close(conn, scope);
        self.steps.clear();
        self.liveness.stop();
        conn.pending.clear();
        conn.enter(AmqpConnectionPhase::Closed);
    }

    fn is_over(&self, conn: &AmqpConnection) -> bool {
        self.is_disconnecting || conn.phase() == AmqpConnectionPhase::Closed
    }

    fn waits(&self, conn: &AmqpConnection) -> bool {
        !self.steps.is_empty() || self.is_undecided || conn.is_paused() || self.receipts.is_full()
    }

    fn handle_frame(
        &mut self,
        frame: &StompFrame<'_>,
        conn: &mut AmqpConnection,
        scope: &mut AmqpScope<'_, '_>,
    ) -> FrameProgress {
        let progress = self.try_frame(frame, conn, scope);
        let progress = progress.unwrap_or_else(|error| {
            // The rest of a transaction must not be committed without this frame.
            let is_final = conn.phase() != AmqpConnectionPhase::Running
                || self.transactions.is_named_by(frame);
            self.refuse(error, is_final, conn, scope);
            FrameProgress::Consumed
        });
        if self.steps.is_empty() && !conn.has_answers() {
            self.receipt = None;
        }
        progress
    }

    fn try_frame(
        &mut self,
        frame: &StompFrame<'_>,
        conn: &mut AmqpConnection,
        scope: &mut AmqpScope<'_, '_>,
    ) -> AdapterResult<FrameProgress> {
        self.receipt = headers::kept(frame, "receipt")?.map(Box::from);
        match frame.command {
            StompCommand::Connect | StompCommand::Stomp => self.connect(frame, conn, scope)?,
            _ if conn.phase() != AmqpConnectionPhase::Running => {
                let detail = "You must log in using CONNECT first";
                return Err(AdapterError::frame("Illegal command", detail));
            }
            _ if self.frame_must_wait(frame, conn, scope) => {
                self.is_undecided = true;
                return Ok(FrameProgress::Repeat);
            }
            StompCommand::Send => return self.send(frame, conn, scope),
            StompCommand::Ack | StompCommand::Nack => self.acknowledge(frame, conn, scope)?,
            StompCommand::Subscribe => self.subscribe(frame, conn, scope)?,
            StompCommand::Unsubscribe => self.unsubscribe(frame, conn, scope)?,
            StompCommand::Begin => self.begin(frame)?,
            StompCommand::Commit | StompCommand::Abort => {
                self.end_transaction(frame, conn, scope)?;
            }
            StompCommand::Disconnect => {
                self.is_disconnecting = true;
                // The answer to the first step completes the frame.
                (self.steps).extend([AdapterStep::Disconnect, AdapterStep::Finish]);
            }
            StompCommand::Message
            | StompCommand::Receipt
            | StompCommand::Connected
            | StompCommand::Error => {
                let detail = format!("Only a server sends {}", frame.command.name());
                return Err(AdapterError::frame("Bad command", detail));
            }
        }
        Ok(FrameProgress::Consumed)
    }

    fn start_frame<'s>(
        &mut self,
        command: StompCommand,
        conn: &AmqpConnection,
        scope: &'s mut AmqpScope<'_, '_>,
    ) -> StompWriter<'s> {
        self.liveness.count_output(scope.cx);
        let out = scope.cx.connections.out(conn.session);
        StompWriter::new(command, self.decoder.version, out)
    }

    /// Ends the session, and closes the socket.
    fn close(&mut self, how: CloseMode, conn: &mut AmqpConnection, scope: &mut AmqpScope<'_, '_>) {
        self.closed(conn, scope);
        conn.end(None, scope);
        scope.cx.connections.close(conn.session, how);
    }

    /// An estimate for the account of memory.
    pub fn state_bytes(&self) -> usize {
        size_of_val(self)
            + self.subscriptions.state_bytes()
            + self.transactions.state_bytes()
            + self.declarations.state_bytes()
    }

    /// The memory of the receipts that wait for the broker.
    pub fn receipt_bytes(&self) -> usize {
        self.receipts.bytes()
    }
}

/// Executes a method on the channel. An error becomes an answer.
fn call(method: Method<'_>, conn: &mut AmqpConnection, scope: &mut AmqpScope<'_, '_>) {
    let channel = ChannelNumber(CHANNEL);
    conn.handle(AmqpEvent::Method { channel, method }, scope);
}
