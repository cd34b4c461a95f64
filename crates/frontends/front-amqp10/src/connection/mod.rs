//! One connection: its phases, its input, and its sessions.

mod closing;
mod events;
mod open;
mod rehearsal;
mod report;
mod revocation;
mod sasl;

use std::collections::BTreeMap;

use amqp10::{AMQP_HEADER, Begin, Frame, FrameType, Performative, SASL_HEADER, condition};
use broker::id::Token;
use gateway::common_limits;
use gateway::frontend::UNAUTHENTICATED_BYTES_MAX;
use gateway::shell::Input;

use crate::client::Amqp10ClientState;
use crate::error::Amqp10Error;
use crate::scope::Amqp10Scope;
use crate::session::{Amqp10Session, SessionPhase};
use crate::settings::{ALARM_BYTES_MAX, BACKLOG_BYTES_MAX};

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
enum Amqp10Phase {
    /// The protocol header of SASL is expected.
    #[default]
    Greeting,
    /// The mechanisms were sent.
    Offered,
    /// A client of PLAIN has sent no initial response, and was asked for it.
    Challenged,
    /// The password is being checked.
    Authenticating,
    /// The protocol header of AMQP is expected.
    Authenticated,
    /// `open` is expected.
    Opening,
    Running,
    /// The client has sent `close`. Its last messages are being stored.
    Flushing(Token),
    /// Then the broker ends the session.
    Ending(Token),
    /// The server has sent `close`, and discards all frames but the answer.
    CloseSent,
    /// Nothing more is read or written.
    Closed,
}

#[derive(Default)]
pub(crate) struct Amqp10Connection {
    phase: Amqp10Phase,
    sessions: BTreeMap<u16, Box<Amqp10Session>>,
    /// The channels of the sessions with something to do when the batch ends.
    unfinished: Vec<u16>,
    /// The backlogs of all sessions together are too large.
    is_congested: bool,
    is_read_paused: bool,
    /// The next frame waits for an outside backend.
    is_undecided: bool,
    /// The next frame begins a message, and waits for the rate of its virtual host or user.
    pub awaits_rate: bool,
    /// The broker's session has ended.
    is_ended: bool,
    /// The client's first header was that of AMQP, and is answered after the login.
    skips_sasl: bool,
    /// For operators.
    mechanism: &'static str,
    /// The properties of the client's `open`, as a table of AMQP 0-9-1.
    properties: Box<[u8]>,
}

impl Amqp10Connection {
    pub fn sessions(&self) -> impl Iterator<Item = &Amqp10Session> {
        self.sessions.values().map(|session| &**session)
    }

    /// Handles input until it must wait. Returns the number of bytes handled.
    pub fn read(&mut self, input: Input<'_>, scope: &mut Amqp10Scope<'_, '_>) -> usize {
        scope.client.liveness.count_input(scope.cx);
        let mut at = 0;
        while at < input.end()
            && self.phase != Amqp10Phase::Closed
            && let Some(rest) = input.next_frame(at, scope.cx)
        {
            if self.waits(scope.client) {
                self.is_read_paused = true;
                scope.cx.connections.pause_reading(scope.client.session);
                break;
            }
            match self.read_one(rest, scope) {
                Some(size) => at += size,
                None => break,
            }
            self.close_if_failed(scope);
        }
        match self.phase == Amqp10Phase::Closed {
            true => input.end(),
            false => at,
        }
    }

    /// Must be called after each piece of work.
    #[inline]
    pub fn update(&mut self, scope: &mut Amqp10Scope<'_, '_>) {
        self.close_if_failed(scope);
        if self.is_read_paused && !self.waits(scope.client) {
            self.is_read_paused = false;
            scope.cx.connections.resume_reading(scope.client.session);
        }
    }

    fn waits(&self, client: &Amqp10ClientState) -> bool {
        use Amqp10Phase::{Authenticating, Ending, Flushing};
        matches!(self.phase, Authenticating | Flushing(_) | Ending(_))
            || client.answers.blocks_input()
            || self.is_undecided
            || self.is_blocked(client)
    }

    /// Whether the input waits for the end of an alarm, or for a rate.
    fn is_blocked(&self, client: &Amqp10ClientState) -> bool {
        (client.bytes_during_alarm > ALARM_BYTES_MAX || self.awaits_rate)
            && self.phase == Amqp10Phase::Running
    }

    /// Handles a protocol header or a frame, and returns its size. `None` if it is incomplete or has no valid size.
    fn read_one(&mut self, input: &[u8], scope: &mut Amqp10Scope<'_, '_>) -> Option<usize> {
        if let Amqp10Phase::Greeting | Amqp10Phase::Authenticated = self.phase {
            let header = input.first_chunk()?;
            self.protocol_header(*header, scope);
            return Some(header.len());
        }
        let bytes_max = match scope.client.rights.user() {
            Some(_) => scope.shared.settings.amqp.frame_max,
            None => (UNAUTHENTICATED_BYTES_MAX + scope.cx.access.token_bytes_max()) as u32,
        };
        let frame = Frame::split(input, bytes_max).unwrap_or_else(|malformed| {
            self.lose_framing(&malformed.into(), scope);
            None
        })?;
        if let Err(error) = self.frame(&frame, scope) {
            scope.client.fail(error);
        }
        let is_slowed = self.awaits_rate && self.phase == Amqp10Phase::Running;
        Some(if self.is_undecided || is_slowed {
            0
        } else {
            frame.size
        })
    }

    fn protocol_header(&mut self, header: [u8; 8], scope: &mut Amqp10Scope<'_, '_>) {
        let is_first = self.phase == Amqp10Phase::Greeting;
        if is_first && header == AMQP_HEADER && scope.shared.settings.amqp.sasl_optional {
            return self.log_in_without_sasl(scope);
        }
        let expected = if is_first { SASL_HEADER } else { AMQP_HEADER };
        // The answer to a wrong header names the right one (section 2.2).
        scope.out().extend_from_slice(&expected);
        if header != expected {
            self.hang_up(
                "the protocol header is wrong: AMQP 1.0 needs SASL, then AMQP",
                scope,
            );
        } else if is_first {
            self.offer_mechanisms(scope);
        } else {
            self.phase = Amqp10Phase::Opening;
        }
    }

    fn frame(
        &mut self,
        frame: &Frame<'_>,
        scope: &mut Amqp10Scope<'_, '_>,
    ) -> Result<(), Amqp10Error> {
        let is_login = matches!(self.phase, Amqp10Phase::Offered | Amqp10Phase::Challenged);
        if is_login != (frame.frame_type == FrameType::Sasl) {
            return Err(Amqp10Error::new(
                condition::FRAMING_ERROR,
                "unexpected type of frame",
            ));
        }
        if is_login {
            return self.sasl_frame(frame.body, scope);
        }
        if frame.body.is_empty() {
            return Ok(());
        }
        // It is borrowed from the result, because a move would copy the largest performative's size.
        let decoded = Performative::decode(frame.body);
        let (performative, payload) = decoded.as_ref().map_err(|malformed| *malformed)?;
        if scope.client.rights.is_asked()
            && self.frame_must_wait(frame.channel, (performative, payload), scope)
        {
            self.is_undecided = true;
            return Ok(());
        }
        if scope.cx.lacks_allowance(scope.client.session)
            && let (Amqp10Phase::Running, Performative::Transfer(transfer)) =
                (self.phase, performative)
            && (self.sessions.get(&frame.channel))
                .is_some_and(|it| it.begins_publish(transfer.handle))
            && !scope.cx.may_publish(scope.client.session)
        {
            self.awaits_rate = true;
            return Ok(());
        }
        match (self.phase, performative) {
            (Amqp10Phase::CloseSent, Performative::Close(_)) => self.close_answered(scope),
            (Amqp10Phase::CloseSent, _) => {}
            (Amqp10Phase::Opening, Performative::Open(open)) => {
                self.is_undecided = rehearsal::open_must_wait(open, scope);
                if !self.is_undecided {
                    self.open(open, scope)?;
                }
            }
            (Amqp10Phase::Opening, _) | (_, Performative::Open(_)) => {
                let text = format!("unexpected {}", performative.name());
                return Err(Amqp10Error::new(condition::ILLEGAL_STATE, text));
            }
            (_, Performative::Close(close)) => self.begin_close(close, scope),
            (_, Performative::Begin(begin)) => self.begin(frame.channel, begin, scope)?,
            _ => {
                let handled = self.with_session(frame.channel, scope, |session, scope| {
                    session.frame(performative, payload, scope);
                });
                handled.ok_or_else(|| {
                    let text = format!("channel {} has no session", frame.channel);
                    Amqp10Error::new(condition::ILLEGAL_STATE, text)
                })?;
            }
        }
        Ok(())
    }

    fn begin(
        &mut self,
        channel: u16,
        begin: &Begin<'_>,
        scope: &mut Amqp10Scope<'_, '_>,
    ) -> Result<(), Amqp10Error> {
        let highest = scope.shared.settings.highest_channel();
        if channel > highest {
            let text =
                format!("channel number ({channel}) exceeds maximum channel number ({highest})");
            return Err(Amqp10Error::new(condition::FRAMING_ERROR, text));
        }
        if begin.remote_channel.is_some() || self.sessions.contains_key(&channel) {
            let text = format!("unexpected begin on channel {channel}");
            return Err(Amqp10Error::new(condition::ILLEGAL_STATE, text));
        }
        let mut session = Amqp10Session::begin(channel, begin, self.is_congested, scope);
        if let Err(error) = count_session(scope) {
            session.fail(&error, scope);
        }
        self.sessions.insert(channel, Box::new(session));
        Ok(())
    }

    /// Runs `work` on one session, and updates `sessions` and `unfinished`.
    #[inline]
    fn with_session<T>(
        &mut self,
        channel: u16,
        scope: &mut Amqp10Scope<'_, '_>,
        work: impl FnOnce(&mut Amqp10Session, &mut Amqp10Scope<'_, '_>) -> T,
    ) -> Option<T> {
        let session = self.sessions.get_mut(&channel)?;
        let done = work(session, scope);
        if session.phase == SessionPhase::Ended {
            self.sessions.remove(&channel);
            scope.shared.user_sessions.leave(&scope.client.user_id());
        } else if !session.is_listed {
            session.is_listed = true;
            self.unfinished.push(channel);
        }
        Some(done)
    }

    fn with_each_session(
        &mut self,
        scope: &mut Amqp10Scope<'_, '_>,
        work: impl Fn(&mut Amqp10Session, &mut Amqp10Scope<'_, '_>),
    ) {
        for channel in Vec::from_iter(self.sessions.keys().copied()) {
            self.with_session(channel, scope, &work);
        }
    }

    /// Senders that got no credit may get it now.
    pub fn review_credit(&mut self, scope: &mut Amqp10Scope<'_, '_>) {
        self.with_each_session(scope, |session, _| session.review_credit());
    }

    pub fn has_work(&self, client: &Amqp10ClientState) -> bool {
        !self.unfinished.is_empty() || !client.accepted.is_empty() || client.needs_review
    }

    /// Ends a batch: sends settlements, dispositions and credit.
    pub fn finish(&mut self, scope: &mut Amqp10Scope<'_, '_>) {
        if std::mem::take(&mut scope.client.needs_review) {
            self.review_rights(scope);
        }
        scope.flush_accepted();
        (scope.cx).set_held_output(scope.client.session, scope.client.backlog_bytes);
        let is_congested = scope.client.backlog_bytes > BACKLOG_BYTES_MAX;
        if std::mem::replace(&mut self.is_congested, is_congested) != is_congested {
            self.with_each_session(scope, |session, _| session.is_congested = is_congested);
        }
        for channel in self.unfinished.drain(..) {
            if let Some(session) = self.sessions.get_mut(&channel) {
                session.is_listed = false;
                session.finish(scope);
            }
        }
    }

    /// An estimate for the account of memory.
    pub fn state_bytes(&self) -> usize {
        self.properties.len()
            + self
                .sessions
                .values()
                .map(|it| it.state_bytes())
                .sum::<usize>()
    }
}

/// A user's limit of channels holds for sessions, too. A refused session counts until the client has ended it.
fn count_session(scope: &mut Amqp10Scope<'_, '_>) -> Result<(), Amqp10Error> {
    let (sessions, user) = (&mut scope.shared.user_sessions, scope.client.user_id());
    sessions.enter(&user, u64::MAX);
    scope
        .cx
        .admit_memory(scope.client.session, size_of::<Amqp10Session>())?;
    match scope
        .cx
        .topology
        .user(&user)
        .and_then(|known| known.channels_max)
    {
        Some(max) if sessions.count(&user) > max => Err(Amqp10Error::limit(
            common_limits::USER_CHANNELS,
            format!(
                "reached maximum ({max}) of sessions for user '{}'",
                scope.client.user_name()
            ),
        )),
        Some(_) | None => Ok(()),
    }
}
