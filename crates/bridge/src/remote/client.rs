//! The client's side of a connection to a peer that is not trusted: the handshake, and all else on channel 0.

use amqp::tune::Tuning;
use amqp::{
    AmqpEvent, AmqpLimits, AmqpMachine, AmqpStep, ChannelNumber, Content, FrameMax,
    MessageTooLarge, Method, ReplyCode, TableRef, encode,
};

use super::{AmqpLogin, CALLS, MESSAGES};
use crate::calls::CallError;
use crate::end::{EndResult, LinkFault};

/// Of the name that a peer gives for its cluster.
const CLUSTER_NAME_BYTES_MAX: usize = 255;

/// What an end has to act on.
#[derive(Debug)]
pub enum PeerEvent<'a> {
    /// The handshake is complete.
    Opened,
    /// On channel 1 or 2.
    Method(ChannelNumber, Method<'a>),
    /// On channel 1.
    Content(Content<'a>),
    TooLarge(MessageTooLarge),
    /// The peer has closed this channel, and has its answer.
    ChannelClosed(ChannelNumber, CallError),
    /// The same for the connection.
    Closed(CallError),
    /// A heartbeat, or a method that the client has handled.
    Handled,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum ClientPhase {
    Greeting,
    LoggingIn,
    Opening,
    Open,
    Closed,
}

pub struct PeerClient {
    machine: AmqpMachine,
    state: ClientState,
}

/// Apart from the machine, from which events borrow.
struct ClientState {
    login: AmqpLogin,
    phase: ClientPhase,
    tuning: Tuning,
    cluster_name: Option<String>,
    blockage: Option<String>,
}

impl PeerClient {
    pub fn new(login: AmqpLogin, message_size_max: u64) -> PeerClient {
        PeerClient {
            machine: AmqpMachine::client(AmqpLimits {
                message_size_max,
                ..AmqpLimits::default()
            }),
            state: ClientState {
                tuning: login.wanted,
                login,
                phase: ClientPhase::Greeting,
                cluster_name: None,
                blockage: None,
            },
        }
    }

    pub fn is_open(&self) -> bool {
        self.state.phase == ClientPhase::Open
    }

    pub fn frame_max(&self) -> FrameMax {
        self.state.tuning.frame_max
    }

    /// 0 for none.
    pub fn heartbeat_ms(&self) -> u64 {
        u64::from(self.state.tuning.heartbeat_s) * 1000
    }

    pub fn cluster_name(&self) -> Option<&str> {
        self.state.cluster_name.as_deref()
    }

    /// Why the peer does not read.
    pub fn blockage(&self) -> Option<&str> {
        self.state.blockage.as_deref()
    }

    /// Reads up to the next event. Returns the consumed bytes, and `None` if more are needed. After an error
    /// the connection is unusable.
    pub fn step<'a>(
        &'a mut self,
        input: &'a [u8],
        out: &mut Vec<u8>,
    ) -> EndResult<(usize, Option<PeerEvent<'a>>)> {
        match self.state.phase {
            ClientPhase::Opening => self.machine.tuned(&self.state.tuning),
            ClientPhase::Open => self.machine.opened(),
            ClientPhase::Greeting | ClientPhase::LoggingIn | ClientPhase::Closed => {}
        }
        match self.machine.step(input) {
            AmqpStep::NeedMore { consumed, .. } => Ok((consumed, None)),
            AmqpStep::Event { consumed, event } => {
                Ok((consumed, Some(self.state.handle(event, out)?)))
            }
        }
    }

    /// The peer executes all earlier methods first.
    pub fn close(&mut self, out: &mut Vec<u8>) {
        if std::mem::replace(&mut self.state.phase, ClientPhase::Closed) == ClientPhase::Open {
            let close = Method::ConnectionClose {
                reply_code: 200,
                reply_text: "the link stops",
                class_id: 0,
                method_id: 0,
            };
            encode::method(out, ChannelNumber::CONNECTION, &close);
        }
    }
}

impl ClientState {
    fn handle<'a>(&mut self, event: AmqpEvent<'a>, out: &mut Vec<u8>) -> EndResult<PeerEvent<'a>> {
        match event {
            AmqpEvent::Method { channel, method } if channel == ChannelNumber::CONNECTION => {
                self.connection_method(&method, out)
            }
            _ if self.phase == ClientPhase::Greeting => {
                Err(LinkFault::new("the peer does not speak AMQP 0-9-1"))
            }
            AmqpEvent::Heartbeat => Ok(PeerEvent::Handled),
            AmqpEvent::Method { channel, method } if [MESSAGES, CALLS].contains(&channel) => {
                Ok(self.channel_method(channel, method, out))
            }
            AmqpEvent::Content(content) if content.channel == MESSAGES => {
                Ok(PeerEvent::Content(content))
            }
            AmqpEvent::MessageTooLarge(large) => Ok(PeerEvent::TooLarge(large)),
            AmqpEvent::Malformed(violation) => Err(LinkFault(format!(
                "the peer has sent a malformed frame ({})",
                violation.code().name()
            ))),
            AmqpEvent::Method { .. }
            | AmqpEvent::Content(_)
            | AmqpEvent::ProtocolHeader(_)
            | AmqpEvent::Suspended(_) => Err(LinkFault::new("the peer has used a wrong channel")),
        }
    }

    fn channel_method<'a>(
        &self,
        channel: ChannelNumber,
        method: Method<'a>,
        out: &mut Vec<u8>,
    ) -> PeerEvent<'a> {
        match method {
            Method::ChannelOpenOk => PeerEvent::Handled,
            Method::ChannelClose {
                reply_code,
                reply_text,
                ..
            } => {
                encode::method(out, channel, &Method::ChannelCloseOk);
                PeerEvent::ChannelClosed(channel, self.error(reply_code, reply_text))
            }
            method => PeerEvent::Method(channel, method),
        }
    }

    fn error(&self, code: u16, text: &str) -> CallError {
        let text = match (text, ReplyCode::from_code(code)) {
            ("", Some(known)) => known.name().into(),
            ("", None) => format!("reply code {code}"),
            _ => self.login.shown(text),
        };
        CallError { code, text }
    }

    fn connection_method(
        &mut self,
        method: &Method<'_>,
        out: &mut Vec<u8>,
    ) -> EndResult<PeerEvent<'static>> {
        match (self.phase, *method) {
            (
                ClientPhase::Greeting,
                Method::ConnectionStart {
                    server_properties,
                    mechanisms,
                    ..
                },
            ) => self.log_in(server_properties, mechanisms, out)?,
            (
                ClientPhase::LoggingIn,
                Method::ConnectionTune {
                    channel_max,
                    frame_max,
                    ..
                },
            ) => self.tune(channel_max, frame_max, out)?,
            (ClientPhase::Opening, Method::ConnectionOpenOk) => {
                self.phase = ClientPhase::Open;
                return Ok(PeerEvent::Opened);
            }
            (ClientPhase::Open, Method::ConnectionBlocked { reason }) => {
                self.blockage = Some(format!("the peer blocks: {}", self.login.shown(reason)));
            }
            (ClientPhase::Open, Method::ConnectionUnblocked) => self.blockage = None,
            (
                _,
                Method::ConnectionClose {
                    reply_code,
                    reply_text,
                    ..
                },
            ) => {
                self.phase = ClientPhase::Closed;
                encode::method(out, ChannelNumber::CONNECTION, &Method::ConnectionCloseOk);
                return Ok(PeerEvent::Closed(self.error(reply_code, reply_text)));
            }
            _ => return Err(unexpected(method)),
        }
        Ok(PeerEvent::Handled)
    }

    fn log_in(&mut self, server: TableRef<'_>, offered: &[u8], out: &mut Vec<u8>) -> EndResult {
        let name = server.find("cluster_name");
        let name = name.and_then(|it| str::from_utf8(it.as_long_string()?).ok());
        let name = name.filter(|name| name.len() <= CLUSTER_NAME_BYTES_MAX);
        self.cluster_name = name.map(str::to_owned);
        let none =
            || LinkFault::new("the peer offers no mechanism that the URI allows for a login");
        let (mechanism, response) = self.login.response(offered).ok_or_else(none)?;
        let properties = self.login.client_properties().to_bytes();
        let start_ok = Method::ConnectionStartOk {
            client_properties: TableRef::parse(&properties).expect("just encoded"),
            mechanism: mechanism.name(),
            response: &response,
            locale: "en_US",
        };
        encode::method(out, ChannelNumber::CONNECTION, &start_ok);
        self.phase = ClientPhase::LoggingIn;
        Ok(())
    }

    /// The heartbeat is ours: a peer that suggests none must still be noticed when it is gone.
    fn tune(&mut self, channel_max: u16, frame_max: u32, out: &mut Vec<u8>) -> EndResult {
        let wanted = self.login.wanted;
        let tuning = Tuning::answer(wanted, channel_max, frame_max, wanted.heartbeat_s);
        let tuning = tuning.filter(|tuning| tuning.channel_max >= CALLS.0);
        let small = || LinkFault::new("the peer's frame_max or channel_max is too small");
        self.tuning = tuning.ok_or_else(small)?;
        let vhost = &self.login.vhost;
        for method in [self.tuning.tune_ok(), Method::ConnectionOpen { vhost }] {
            encode::method(out, ChannelNumber::CONNECTION, &method);
        }
        self.phase = ClientPhase::Opening;
        Ok(())
    }
}

pub(super) fn unexpected(method: &Method<'_>) -> LinkFault {
    LinkFault(format!("the peer has sent {} unexpectedly", method.name()))
}
