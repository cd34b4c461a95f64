//! AMQP methods in the name of a user of the HTTP API: declare, bind, publish, get. The server
//! decides as for every AMQP client.
//!
//! A session that has done its work is [kept](server::mailbox::kept_clients) for the next request. One that is dropped
//! closes its connection.

use std::io::{self, Read, Write};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use amqp::client::{AmqpClient, AmqpClientOptions, close};
use amqp::{AmqpEvent, BasicProperties, ChannelNumber, Method, ReplyCode, Table, encode};
use gateway::frontend::Peer;
use server::mailbox::ControlHandle;
use server::mailbox::kept_clients::{ClientKey, KeepingTerms};
use server::mailbox::local_client;

const CHANNEL: ChannelNumber = ChannelNumber(1);
/// A publish waits as long for its confirm, for example while an alarm blocks publishers.
const ANSWER_WAIT: Duration = Duration::from_secs(30);
const READ_BYTES: usize = 16 << 10;
/// A session that has received more is not kept, because its buffers may have grown.
const KEPT_INPUT_BYTES_MAX: usize = 64 << 10;
/// The longest name in a method.
pub const NAME_BYTES_MAX: usize = 255;

/// An authenticated user for whom this process acts.
pub struct LocalUser<'a> {
    pub handle: &'a ControlHandle,
    pub identity: &'a gateway::access::User,
    pub vhost: &'a str,
    /// The user's connection to this process.
    pub peer: Peer,
    /// `None` if the session must end with the request.
    pub terms: Option<KeepingTerms>,
}

/// A connection with one channel.
pub struct AmqpSession {
    stream: UnixStream,
    client: AmqpClient,
    out: Vec<u8>,
    /// Where it may be kept, and for which requests.
    keeper: Option<(ControlHandle, ClientKey)>,
    /// In this request.
    input_bytes: usize,
}

/// Why a method has no answer.
pub enum AmqpFailure {
    /// The server closed the channel or the connection, or sent more than this client accepts.
    Refused {
        code: u16,
        /// Begins with the name of the code.
        text: String,
    },
    NoAnswer(io::Error),
}

impl AmqpSession {
    /// A session in the user's virtual host, for a request that does not publish.
    pub fn open(user: &LocalUser<'_>) -> Result<AmqpSession, AmqpFailure> {
        AmqpSession::kept_or_new(user, false)
    }

    /// A session for a request that only publishes. Its channel may be in confirm mode already.
    pub fn open_publisher(user: &LocalUser<'_>) -> Result<AmqpSession, AmqpFailure> {
        AmqpSession::kept_or_new(user, true)
    }

    fn kept_or_new(user: &LocalUser<'_>, publishes: bool) -> Result<AmqpSession, AmqpFailure> {
        let key = user.terms.map(|terms| ClientKey {
            peer: user.peer,
            user: user.identity.clone(),
            terms,
            publishes,
        });
        let kept = key
            .as_ref()
            .and_then(|key| user.handle.kept_clients().take(key));
        let mut session = kept.map_or_else(|| AmqpSession::connect(user), Ok)?;
        session.keeper = key.map(|key| (user.handle.clone(), key));
        Ok(session)
    }

    fn connect(user: &LocalUser<'_>) -> Result<AmqpSession, AmqpFailure> {
        // The login of a stored user refuses that itself.
        let identity = user.identity;
        if identity.backend().is_some() && identity.has_tag(config::activemq::ACTIVEMQ_ONLY_TAG) {
            let text = "ACCESS_REFUSED - the user has the tag activemq-only".to_owned();
            return Err(AmqpFailure::Refused { code: 403, text });
        }
        let stream = local_client::connect(user.handle, user.peer, user.identity);
        let stream = stream.and_then(|stream| {
            stream.set_read_timeout(Some(ANSWER_WAIT))?;
            stream.set_write_timeout(Some(ANSWER_WAIT))?;
            Ok(stream)
        });
        let capabilities = Table::new().with("authentication_failure_close", true);
        let options = AmqpClientOptions {
            user: user.identity.name().to_owned(),
            password: String::new(),
            vhost: user.vhost.to_owned(),
            properties: Table::new()
                .with("product", "Troika HTTP API")
                .with("capabilities", capabilities),
            ..AmqpClientOptions::default()
        };
        let mut out = Vec::new();
        let client = AmqpClient::connect(options, &mut out);
        let mut session = AmqpSession {
            stream: stream.map_err(AmqpFailure::NoAnswer)?,
            client,
            out,
            keeper: None,
            input_bytes: 0,
        };
        session.wait_for_method(|method| matches!(method, Method::ConnectionOpenOk))?;
        session.open_channel()?;
        Ok(session)
    }

    fn open_channel(&mut self) -> Result<(), AmqpFailure> {
        self.call(&Method::ChannelOpen, |method| {
            matches!(method, Method::ChannelOpenOk)
        })
    }

    /// Executes a method without content.
    pub(crate) fn call(
        &mut self,
        method: &Method<'_>,
        is_answer: fn(&Method<'_>) -> bool,
    ) -> Result<(), AmqpFailure> {
        self.send(method);
        self.wait_for_method(is_answer)
    }

    /// Sends a method with the next one that has an answer.
    pub fn send(&mut self, method: &Method<'_>) {
        encode::method(&mut self.out, CHANNEL, method);
    }

    pub fn send_content(
        &mut self,
        method: &Method<'_>,
        properties: &BasicProperties<'_>,
        body: &[u8],
    ) {
        self.keeper.take_if(|(_, key)| !key.publishes);
        let out = &mut self.out;
        self.client.content(CHANNEL, method, properties, body, out);
    }

    fn wait_for_method(&mut self, is_answer: fn(&Method<'_>) -> bool) -> Result<(), AmqpFailure> {
        self.wait_for(|event| match event {
            AmqpEvent::Method { method, .. } => is_answer(method).then_some(()),
            _ => None,
        })
    }

    /// Waits for the first event that `pick` accepts.
    pub fn wait_for<T>(
        &mut self,
        mut pick: impl FnMut(&AmqpEvent<'_>) -> Option<T>,
    ) -> Result<T, AmqpFailure> {
        let mut chunk = [0; READ_BYTES];
        let mut answer = None;
        loop {
            let written = self.stream.write_all(&self.out);
            self.out.clear();
            let read = written.and_then(|()| self.stream.read(&mut chunk));
            let count = match read {
                Ok(0) => Err(io::ErrorKind::UnexpectedEof.into()),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                other => other,
            };
            let count = count.map_err(AmqpFailure::NoAnswer)?;
            self.input_bytes += count;
            let client = &mut self.client;
            client.receive(&chunk[..count], &mut self.out, |event, _| {
                check_closed(event)?;
                answer = answer.take().or_else(|| pick(event));
                Ok::<(), AmqpFailure>(())
            })?;
            if let Some(answer) = answer {
                return Ok(answer);
            }
        }
    }

    /// Closes the channel, which returns its unsettled messages, and waits until everything before has taken effect.
    pub fn finish(mut self) -> Result<(), AmqpFailure> {
        let close = Method::ChannelClose {
            reply_code: ReplyCode::ReplySuccess.code(),
            reply_text: "done",
            class_id: 0,
            method_id: 0,
        };
        self.call(&close, |method| matches!(method, Method::ChannelCloseOk))?;
        if self.keeper.is_some() && self.open_channel().is_ok() {
            self.keep();
        }
        Ok(())
    }

    /// Ends the request. It must have all its answers, and no unsettled message.
    pub fn keep(mut self) {
        if let Some((handle, key)) = self.keeper.take()
            && self.input_bytes <= KEPT_INPUT_BYTES_MAX
        {
            (self.out, self.input_bytes) = (Vec::new(), 0);
            handle.kept_clients().keep(key, self);
        }
    }
}

impl AsFd for AmqpSession {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.stream.as_fd()
    }
}

const CLOSE: Method<'static> = close("done");

/// The handshake has failed.
impl From<String> for AmqpFailure {
    fn from(text: String) -> AmqpFailure {
        AmqpFailure::NoAnswer(io::Error::new(io::ErrorKind::InvalidData, text))
    }
}

fn check_closed(event: &AmqpEvent<'_>) -> Result<(), AmqpFailure> {
    match event {
        AmqpEvent::Method {
            method:
                Method::ChannelClose {
                    reply_code,
                    reply_text,
                    ..
                }
                | Method::ConnectionClose {
                    reply_code,
                    reply_text,
                    ..
                },
            ..
        } => Err(AmqpFailure::Refused {
            code: *reply_code,
            text: (*reply_text).to_owned(),
        }),
        AmqpEvent::MessageTooLarge(message) => Err(AmqpFailure::Refused {
            code: ReplyCode::PreconditionFailed.code(),
            text: format!("PRECONDITION_FAILED - {}", message.explanation()),
        }),
        _ => Ok(()),
    }
}

impl Drop for AmqpSession {
    /// The server then logs no lost connection.
    fn drop(&mut self) {
        let mut out = Vec::new();
        encode::method(&mut out, ChannelNumber::CONNECTION, &CLOSE);
        let _ = self.stream.write_all(&out);
    }
}
