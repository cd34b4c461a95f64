//! A lasting connection of an [`OpenwireClient`]: login and keep-alives, with limits and typed errors. The caller
//! passes the time, in milliseconds, and sends the output buffer.
//!
//! It asks for loose encoding without cache and stack traces, so a connection keeps nothing of what the broker
//! has sent.
//!
//! Caveat: it does not follow a broker's request to connect elsewhere.

use std::fmt;

use crate::client::{OpenwireClient, OpenwireSender};
use crate::{
    BaseCommand, BrokerInfo, ConnectionInfo, ConsumerInfo, JavaString, KeepAliveInfo,
    MessageDispatch, OpenwireCommand, OpenwireMalformed, Throwable, Unencodable, VERSION_MAX,
    WireFormatOptions,
};

/// The longest silence of the broker. It may ask for less, down to [`SILENCE_MS_MIN`].
pub const SILENCE_MS_MAX: u64 = 30_000;
const SILENCE_MS_MIN: u64 = 300;
/// The characters of an exception that are kept.
const EXCEPTION_CHARS_MAX: usize = 300;
/// In a RemoveInfo: no message counts as delivered.
pub const NOTHING_DELIVERED: i64 = -1;

/// The type has no `Debug`, because of the password.
#[derive(Clone, Default)]
pub struct OutgoingLogin {
    /// Unique among all connections of the broker.
    pub connection_id: String,
    /// The connection id, if there is none.
    pub client_id: Option<String>,
    pub user: Option<String>,
    pub password: Option<String>,
    /// Sent before the login, as by a network bridge. Newer brokers answer it only with the login that follows.
    pub broker_info: Option<BrokerInfo>,
}

/// Class and text of a broker's exception, as one short line.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BrokerException(String);

/// Why the connection cannot continue. No text quotes bytes of a peer that speaks another protocol.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum OutgoingError {
    NotOpenwire,
    Malformed(OpenwireMalformed),
    Unencodable(Unencodable),
    LoginRefused(BrokerException),
    /// A command without a response has failed.
    Failed(BrokerException),
    /// The broker has closed the connection or its consumer.
    Closed,
    Silent {
        ms: u64,
    },
}

/// What a frame means for the caller.
#[derive(PartialEq, Debug)]
pub enum Incoming<'a> {
    Nothing,
    /// The session exists. Commands may be sent from now on.
    LoggedIn,
    Answer {
        command_id: i32,
        result: Result<(), BrokerException>,
    },
    Dispatch(Box<MessageDispatch<'a>>),
    /// The broker's durable subscriptions, which a `BrokerInfo` with `syncDurableSubs` asks for. They precede
    /// [`Incoming::LoggedIn`], and may precede a refusal of the login.
    Subscriptions(Vec<ConsumerInfo>),
}

enum OutgoingPhase {
    Negotiating(Box<OutgoingLogin>),
    /// With the id of the last request.
    LoggingIn(i32),
    Open,
}

/// One connection with one session.
pub struct OutgoingSession {
    client: OpenwireClient,
    phase: OutgoingPhase,
    /// `None` if the broker sends no keep-alives.
    silence_ms_max: Option<u64>,
    heard_ms: u64,
    /// When the next keep-alive is sent, whatever else was.
    keep_alive_ms: u64,
}

impl OutgoingSession {
    /// Sends the first frame. `frame_bytes_max` limits the frames of both directions.
    pub fn open(
        login: OutgoingLogin,
        frame_bytes_max: u32,
        now_ms: u64,
        out: &mut Vec<u8>,
    ) -> OutgoingSession {
        let options = WireFormatOptions {
            version: VERSION_MAX,
            tcp_no_delay_enabled: true,
            max_frame_size: frame_bytes_max.max(1).into(),
            max_frame_size_enabled: true,
            max_inactivity_duration: SILENCE_MS_MAX.cast_signed(),
            max_inactivity_duration_initial_delay: 10_000,
            provider_name: Some("Troika".into()),
            ..WireFormatOptions::default()
        };
        OutgoingSession {
            client: OpenwireClient::connect(login.connection_id.as_str(), options, out),
            phase: OutgoingPhase::Negotiating(Box::new(login)),
            silence_ms_max: Some(SILENCE_MS_MAX),
            heard_ms: now_ms,
            keep_alive_ms: u64::MAX,
        }
    }

    /// Makes the ids of consumers and producers.
    pub fn ids(&self) -> &OpenwireSender {
        &self.client.sender
    }

    pub fn is_open(&self) -> bool {
        matches!(self.phase, OutgoingPhase::Open)
    }

    /// Reads the first frame of `input`, and returns its size. `None` if it is incomplete.
    pub fn read<'a>(
        &mut self,
        input: &'a [u8],
        now_ms: u64,
        out: &mut Vec<u8>,
    ) -> Result<Option<(usize, Incoming<'a>)>, OutgoingError> {
        self.excuse_silence(now_ms);
        let Some(received) = self
            .client
            .receiver
            .decode(input, &mut self.client.sender)?
        else {
            return Ok(None);
        };
        let incoming = match received.command {
            Some(command) => self.interpret(command, out)?,
            None => Incoming::Nothing,
        };
        Ok(Some((received.consumed, incoming)))
    }

    fn interpret<'a>(
        &mut self,
        command: OpenwireCommand<'a>,
        out: &mut Vec<u8>,
    ) -> Result<Incoming<'a>, OutgoingError> {
        match command {
            OpenwireCommand::WireFormatInfo(_) => self.log_in(out)?,
            OpenwireCommand::KeepAliveInfo(alive) if alive.base.response_required => {
                // One answer for any number of requests, so that they cannot fill the output.
                self.keep_alive_ms = self.keep_alive_ms.min(self.heard_ms);
            }
            OpenwireCommand::Response(response) => {
                return self.answered(response.correlation_id, Ok(()));
            }
            OpenwireCommand::ExceptionResponse(response) => {
                let exception = BrokerException::of(response.exception.as_deref());
                return self.answered(response.correlation_id, Err(exception));
            }
            OpenwireCommand::MessageDispatch(dispatch) if self.is_open() => {
                return Ok(Incoming::Dispatch(Box::new(dispatch)));
            }
            OpenwireCommand::BrokerSubscriptionInfo(info)
                if !matches!(self.phase, OutgoingPhase::Negotiating(_)) =>
            {
                return Ok(Incoming::Subscriptions(
                    info.subscription_infos.unwrap_or_default(),
                ));
            }
            OpenwireCommand::ConnectionError(error) => {
                let exception = BrokerException::of(error.exception.as_deref());
                return Err(OutgoingError::Failed(exception));
            }
            OpenwireCommand::ShutdownInfo(_) => return Err(OutgoingError::Closed),
            OpenwireCommand::ConsumerControl(control) if control.close => {
                return Err(OutgoingError::Closed);
            }
            _ => {}
        }
        Ok(Incoming::Nothing)
    }

    fn log_in(&mut self, out: &mut Vec<u8>) -> Result<(), Unencodable> {
        let phase = std::mem::replace(&mut self.phase, OutgoingPhase::LoggingIn(0));
        let (OutgoingPhase::Negotiating(login), Some(agreed)) =
            (phase, &self.client.receiver.agreed)
        else {
            unreachable!("the client negotiates once");
        };
        let silence_ms = agreed.inactivity_millis_max.unsigned_abs();
        self.silence_ms_max = (silence_ms > 0).then(|| silence_ms.max(SILENCE_MS_MIN));
        self.plan_keep_alive(self.heard_ms);
        if let Some(info) = login.broker_info {
            self.notify(OpenwireCommand::BrokerInfo(info), out)?;
        }
        let text = |text: Option<String>| text.map(JavaString::from);
        let mut info = ConnectionInfo {
            user_name: text(login.user),
            password: text(login.password),
            ..self.client.sender.connection_info()
        };
        info.client_id = text(login.client_id).or(info.client_id);
        self.phase = OutgoingPhase::LoggingIn(self.client.sender.register_as(info, out)?);
        Ok(())
    }

    fn answered(
        &mut self,
        command_id: i32,
        result: Result<(), BrokerException>,
    ) -> Result<Incoming<'static>, OutgoingError> {
        let OutgoingPhase::LoggingIn(last) = self.phase else {
            return Ok(Incoming::Answer { command_id, result });
        };
        result.map_err(OutgoingError::LoginRefused)?;
        if command_id != last {
            return Ok(Incoming::Nothing);
        }
        self.phase = OutgoingPhase::Open;
        Ok(Incoming::LoggedIn)
    }

    /// Sends a command that is answered, and returns its id. After an error the connection is still usable.
    pub fn request(
        &mut self,
        command: OpenwireCommand<'_>,
        out: &mut Vec<u8>,
    ) -> Result<i32, Unencodable> {
        self.send(command, BaseCommand::request, out)
    }

    /// Sends a command without a response.
    pub fn notify(
        &mut self,
        command: OpenwireCommand<'_>,
        out: &mut Vec<u8>,
    ) -> Result<i32, Unencodable> {
        self.send(command, BaseCommand::one_way, out)
    }

    fn send(
        &mut self,
        mut command: OpenwireCommand<'_>,
        base: fn(i32) -> BaseCommand,
        out: &mut Vec<u8>,
    ) -> Result<i32, Unencodable> {
        if let OpenwireCommand::Message(message) = &mut command {
            self.client.sender.encoder.rewrite_maps(message);
        }
        self.client.sender.send(command, base, out)
    }

    /// Closes the connection. Unacknowledged messages return to their queue without a counted delivery.
    pub fn close(&mut self, out: &mut Vec<u8>) -> Result<(), Unencodable> {
        if self.is_open() {
            self.client.sender.close(NOTHING_DELIVERED, out)?;
        }
        Ok(())
    }

    /// The broker's silence counts from this time, for example because the caller did not read.
    pub fn excuse_silence(&mut self, now_ms: u64) {
        self.heard_ms = self.heard_ms.max(now_ms);
    }

    /// When [`OutgoingSession::tick`] is due.
    pub fn deadline_ms(&self) -> u64 {
        self.keep_alive_ms.min(self.silent_ms())
    }

    fn silent_ms(&self) -> u64 {
        (self.silence_ms_max).map_or(u64::MAX, |max| self.heard_ms.saturating_add(max))
    }

    pub fn tick(&mut self, now_ms: u64, out: &mut Vec<u8>) -> Result<(), OutgoingError> {
        if now_ms >= self.silent_ms() {
            let ms = now_ms - self.heard_ms;
            return Err(OutgoingError::Silent { ms });
        }
        if now_ms >= self.keep_alive_ms {
            self.plan_keep_alive(now_ms);
            self.notify(
                OpenwireCommand::KeepAliveInfo(KeepAliveInfo::default()),
                out,
            )?;
        }
        Ok(())
    }

    fn plan_keep_alive(&mut self, now_ms: u64) {
        let interval_ms = self.silence_ms_max.unwrap_or(SILENCE_MS_MAX) / 3;
        self.keep_alive_ms = now_ms.saturating_add(interval_ms);
    }
}

impl BrokerException {
    fn of(exception: Option<&Throwable>) -> BrokerException {
        let parts = exception
            .into_iter()
            .flat_map(|it| [&it.class, &it.message]);
        let parts: Vec<_> = parts.flatten().map(JavaString::to_str).collect();
        let text = parts.join(": ");
        let line = text
            .chars()
            .map(|it| if it.is_control() { ' ' } else { it });
        BrokerException(line.take(EXCEPTION_CHARS_MAX).collect())
    }
}

impl fmt::Display for BrokerException {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl From<Unencodable> for OutgoingError {
    fn from(error: Unencodable) -> OutgoingError {
        OutgoingError::Unencodable(error)
    }
}

impl fmt::Display for OutgoingError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotOpenwire => write!(f, "the peer does not speak OpenWire"),
            Self::Malformed(error) => write!(f, "the broker sent a malformed frame: {error}"),
            Self::Unencodable(error) => write!(f, "a command cannot be sent: {error}"),
            Self::LoginRefused(exception) => write!(f, "the login was refused: {exception}"),
            Self::Failed(exception) => write!(f, "the broker reported an error: {exception}"),
            Self::Closed => write!(f, "the broker closed the connection or its consumer"),
            Self::Silent { ms } => write!(f, "the broker sent nothing for {ms} ms"),
        }
    }
}

impl std::error::Error for OutgoingError {}
