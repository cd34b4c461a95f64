//! An OpenWire connection in the name of a user of the HTTP API. The server decides as for every
//! ActiveMQ client.

use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use engine::clock::since_1970;
use gateway::frontend::{Peer, Protocol};
use openwire::client::{OpenwireClient, OpenwireSender};
use openwire::{
    AckType, ConsumerId, ConsumerInfo, Destination, DestinationInfo, JavaString,
    LocalTransactionId, Message, MessageAck, MessageId, MessagePull, OpenwireCommand,
    OpenwireIdentity, ProducerInfo, RemoveInfo, ShutdownInfo, TIGHT_STRING_BYTES_MAX, Throwable,
    TransactionId, TransactionInfo, TransactionStep, WireFormatOptions,
};
use server::mailbox::kept_clients::ClientKey;
use server::mailbox::local_client;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::time::timeout;

use super::ActivemqUser;
use crate::memory::RequestMemory;

/// A send waits as long, for example while an alarm blocks producers.
const ANSWER_WAIT: Duration = Duration::from_secs(30);
/// ActiveMQ's limit for a look at a queue.
const BROWSED_MAX: i32 = 400;
const BROWSED_BYTES_MAX: usize = 16 << 20;
const READ_BYTES: usize = 16 << 10;
/// A received message is in a buffer that doubles, and is copied to its text and to the answer.
const INPUT_FACTOR: usize = 4;
/// Both ends are in this process, so the front end's limit holds.
const FRAME_BYTES_MAX: i64 = i32::MAX as i64;

/// A connection with one session. Closed when it is dropped; unacknowledged messages return to
/// their queues.
pub(super) struct OpenwireSession {
    stream: UnixStream,
    client: OpenwireClient,
    out: Vec<u8>,
    chunk: Box<[u8]>,
    /// The last number of a consumer, a message or a transaction.
    last_number: i64,
    /// The request that pays for the input. A session can outlast it.
    payer: Weak<RequestMemory>,
}

#[derive(Debug)]
pub(super) enum OpenwireFailure {
    Refused {
        /// The Java class of the exception.
        class: String,
        text: String,
    },
    NoAnswer(io::Error),
}

/// The server sent something malformed.
impl From<String> for OpenwireFailure {
    fn from(text: String) -> OpenwireFailure {
        OpenwireFailure::NoAnswer(io::Error::new(io::ErrorKind::InvalidData, text))
    }
}

impl From<io::Error> for OpenwireFailure {
    fn from(error: io::Error) -> OpenwireFailure {
        OpenwireFailure::NoAnswer(error)
    }
}

impl OpenwireFailure {
    fn of(exception: Option<&Throwable>) -> OpenwireFailure {
        let text = |text: Option<&JavaString>| match text {
            Some(text) => text.to_str().into_owned(),
            None => String::new(),
        };
        OpenwireFailure::Refused {
            class: text(exception.and_then(|thrown| thrown.class.as_ref())),
            text: text(exception.and_then(|thrown| thrown.message.as_ref())),
        }
    }
}

/// What may be sent while a message is handled.
pub(super) struct SessionOutput<'a> {
    sender: &'a mut OpenwireSender,
    out: &'a mut Vec<u8>,
}

impl SessionOutput<'_> {
    /// Sends a copy of a received message in a transaction. A refusal makes the commit fail.
    pub fn send(&mut self, message: Message<'_>) {
        self.sender
            .notify(OpenwireCommand::Message(message), self.out);
    }
}

/// Ids of connections, and with them those of messages, must never repeat.
fn connection_id() -> String {
    static OPENED: AtomicU64 = AtomicU64::new(0);
    let millis = since_1970().as_millis();
    let number = OPENED.fetch_add(1, Ordering::Relaxed);
    format!("ID:http-{millis}-{number}")
}

fn peer_of(user: &ActivemqUser) -> Peer {
    Peer {
        protocol: Protocol::Openwire,
        remote: user.peer.remote,
        local: user.peer.local,
    }
}

fn sender_key(user: &ActivemqUser) -> Option<ClientKey> {
    user.terms.map(|terms| ClientKey {
        peer: peer_of(user),
        user: user.login.identity.clone(),
        terms,
        publishes: true,
    })
}

impl OpenwireSession {
    /// A session for [`OpenwireSession::send`]: the [kept](server::mailbox::kept_clients) one, or a new one.
    pub async fn open_sender(user: &ActivemqUser) -> Result<OpenwireSession, OpenwireFailure> {
        let kept = user.node.control.handle.kept_clients();
        match sender_key(user).and_then(|key| kept.take(&key)) {
            Some(session) => Ok(session),
            None => OpenwireSession::open(user).await,
        }
    }

    pub async fn open(user: &ActivemqUser) -> Result<OpenwireSession, OpenwireFailure> {
        let (peer, name) = (peer_of(user), &user.login.name);
        let stream = local_client::connect(&user.node.control.handle, peer, &user.login.identity)?;
        stream.set_nonblocking(true)?;
        let options = WireFormatOptions {
            stack_trace_enabled: false,
            // A kept session is silent between two requests.
            max_inactivity_duration: 0,
            ..WireFormatOptions::broker("", "", FRAME_BYTES_MAX)
        };
        let mut out = Vec::new();
        let client = OpenwireClient::connect(connection_id(), options, &mut out);
        let mut session = OpenwireSession {
            stream: UnixStream::from_std(stream)?,
            client,
            out,
            chunk: vec![0; READ_BYTES].into(),
            last_number: 0,
            payer: Weak::new(),
        };
        session
            .wait_for(ANSWER_WAIT, |command, _| {
                matches!(command, OpenwireCommand::WireFormatInfo(_)).then_some(())
            })
            .await?;
        // Advisories show the name.
        let sender = &mut session.client.sender;
        let last = sender.register(name, "", &mut session.out);
        session.response(last).await?;
        Ok(session)
    }

    /// Until the request ends, all input is charged to it, and waits for its memory.
    pub fn charge_input(&mut self, memory: &Arc<RequestMemory>) {
        self.payer = Arc::downgrade(memory);
    }

    /// Waits for the first command that `pick` accepts. Fails if the server refuses one.
    async fn wait_for<T>(
        &mut self,
        limit: Duration,
        mut pick: impl FnMut(&OpenwireCommand<'_>, &mut SessionOutput<'_>) -> Option<T>,
    ) -> Result<T, OpenwireFailure> {
        let mut answer = None;
        loop {
            // The server may also stop to read.
            let turn = async {
                self.stream.write_all(&self.out).await?;
                self.out.clear();
                self.stream.read(&mut self.chunk).await
            };
            let read = timeout(limit, turn).await;
            let count = read.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))??;
            if count == 0 {
                return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
            }
            if let Some(memory) = self.payer.upgrade() {
                memory.grow(INPUT_FACTOR * count).await;
            }
            let received = &self.chunk[..count];
            self.client
                .receive(received, &mut self.out, |command, sender, out| {
                    check_refused(&command)?;
                    let found = pick(&command, &mut SessionOutput { sender, out });
                    answer = answer.take().or(found);
                    Ok::<(), OpenwireFailure>(())
                })?;
            if let Some(answer) = answer {
                return Ok(answer);
            }
        }
    }

    async fn response(&mut self, request: i32) -> Result<(), OpenwireFailure> {
        self.wait_for(ANSWER_WAIT, |command, _| match command {
            OpenwireCommand::Response(response) if response.correlation_id == request => Some(()),
            _ => None,
        })
        .await
    }

    /// Executes a command and waits until its effects are durable.
    async fn request(&mut self, command: OpenwireCommand<'_>) -> Result<(), OpenwireFailure> {
        let request = self.client.sender.request(command, &mut self.out);
        self.response(request).await
    }

    fn next_number(&mut self) -> i64 {
        self.last_number += 1;
        self.last_number
    }

    /// Sends a message and returns its id. The session then waits for the user's next send.
    pub async fn send(
        mut self,
        user: &ActivemqUser,
        message: Message<'_>,
    ) -> Result<String, OpenwireFailure> {
        let places = [&message.destination, &message.reply_to];
        let names = places.map(|place| place.as_ref().map(|place| &place.physical_name));
        let headers = [
            &message.correlation_id,
            &message.message_type,
            &message.group_id,
        ];
        check_texts(names.into_iter().chain(headers.map(Option::as_ref)))?;
        let producer = self.client.sender.producer_id(1);
        let id = MessageId {
            producer_id: Some(producer.clone()),
            producer_sequence_id: self.next_number(),
            ..MessageId::default()
        };
        let text = id.to_string();
        let message = Message {
            producer_id: Some(producer),
            message_id: Some(id),
            ..message
        };
        self.request(OpenwireCommand::Message(message)).await?;
        if let Some(key) = sender_key(user) {
            self.out = Vec::new();
            user.node.control.handle.kept_clients().keep(key, self);
        }
        Ok(text)
    }

    /// Opens a producer, which creates its queue if it does not exist.
    pub async fn produce(&mut self, target: &Destination) -> Result<(), OpenwireFailure> {
        check_texts([Some(&target.physical_name)])?;
        let number = self.next_number();
        self.request(OpenwireCommand::ProducerInfo(ProducerInfo {
            producer_id: Some(self.client.sender.producer_id(number)),
            destination: Some(target.clone()),
            ..ProducerInfo::default()
        }))
        .await
    }

    /// Opens a consumer that gets only the messages that it pulls.
    pub async fn consume(
        &mut self,
        source: &Destination,
        selector: Option<&str>,
    ) -> Result<ConsumerId, OpenwireFailure> {
        let number = self.next_number();
        let id = self.client.sender.consumer_id(number);
        let info = ConsumerInfo {
            consumer_id: Some(id.clone()),
            destination: Some(source.clone()),
            selector: selector.map(Into::into),
            prefetch_size: 0,
            ..ConsumerInfo::default()
        };
        check_texts([Some(&source.physical_name), info.selector.as_ref()])?;
        self.request(OpenwireCommand::ConsumerInfo(info)).await?;
        Ok(id)
    }

    /// Looks at messages without taking them, the oldest first.
    pub async fn browse<T>(
        &mut self,
        source: &Destination,
        selector: Option<&str>,
        mut read: impl FnMut(&Message<'_>) -> T,
    ) -> Result<Vec<T>, OpenwireFailure> {
        let number = self.next_number();
        let info = ConsumerInfo {
            consumer_id: Some(self.client.sender.consumer_id(number)),
            destination: Some(source.clone()),
            selector: selector.map(Into::into),
            prefetch_size: BROWSED_MAX,
            browser: true,
            ..ConsumerInfo::default()
        };
        check_texts([Some(&source.physical_name), info.selector.as_ref()])?;
        let sender = &mut self.client.sender;
        sender.request(OpenwireCommand::ConsumerInfo(info), &mut self.out);
        let (mut found, mut bytes) = (Vec::new(), 0);
        // Messages can come together with the response.
        self.wait_for(ANSWER_WAIT, |command, _| {
            let OpenwireCommand::MessageDispatch(dispatch) = command else {
                return None;
            };
            if let Some(message) = &dispatch.message {
                bytes += message.window_bytes();
                found.push(read(message));
            }
            let is_full = found.len() >= BROWSED_MAX as usize || bytes >= BROWSED_BYTES_MAX;
            (is_full || dispatch.message.is_none()).then_some(())
        })
        .await?;
        Ok(found)
    }

    pub async fn close_consumer(&mut self, id: ConsumerId) -> Result<(), OpenwireFailure> {
        self.request(OpenwireCommand::RemoveInfo(RemoveInfo {
            object_id: Some(OpenwireIdentity::Consumer(id)),
            ..RemoveInfo::default()
        }))
        .await
    }

    /// Waits for the next message. Returns what `handle` makes of it, with its id; `None` if there
    /// is none in time.
    pub async fn pull<T>(
        &mut self,
        consumer: &ConsumerId,
        source: &Destination,
        wait: Duration,
        mut handle: impl FnMut(&Message<'_>, &mut SessionOutput<'_>) -> T,
    ) -> Result<Option<(MessageId, T)>, OpenwireFailure> {
        let pull = MessagePull {
            consumer_id: Some(consumer.clone()),
            destination: Some(source.clone()),
            timeout: match wait.as_millis() {
                // 0 would wait forever.
                0 => -1,
                millis => i64::try_from(millis).unwrap_or(i64::MAX),
            },
            ..MessagePull::default()
        };
        let sender = &mut self.client.sender;
        sender.notify(OpenwireCommand::MessagePull(pull), &mut self.out);
        self.wait_for(wait + ANSWER_WAIT, |command, outgoing| match command {
            OpenwireCommand::MessageDispatch(dispatch) => {
                Some(dispatch.message.as_ref().map(|message| {
                    let id = message.message_id.clone().unwrap_or_default();
                    (id, handle(message, outgoing))
                }))
            }
            _ => None,
        })
        .await
    }

    /// Acknowledges a message, and waits until that is durable.
    pub async fn acknowledge(
        &mut self,
        consumer: &ConsumerId,
        source: &Destination,
        message: MessageId,
    ) -> Result<(), OpenwireFailure> {
        let ack = acknowledgement(consumer, source, message);
        self.request(OpenwireCommand::MessageAck(ack)).await
    }

    /// Acknowledges a message when the transaction is committed.
    pub fn acknowledge_in(
        &mut self,
        transaction: &TransactionId,
        consumer: &ConsumerId,
        source: &Destination,
        message: MessageId,
    ) {
        let ack = MessageAck {
            transaction_id: Some(transaction.clone()),
            ..acknowledgement(consumer, source, message)
        };
        let sender = &mut self.client.sender;
        sender.notify(OpenwireCommand::MessageAck(ack), &mut self.out);
    }

    pub async fn begin(&mut self) -> Result<TransactionId, OpenwireFailure> {
        let id = TransactionId::Local(LocalTransactionId {
            value: self.next_number(),
            connection_id: Some(self.client.sender.connection_id()),
        });
        self.transact(&id, TransactionStep::Begin).await?;
        Ok(id)
    }

    pub async fn commit(&mut self, transaction: &TransactionId) -> Result<(), OpenwireFailure> {
        self.transact(transaction, TransactionStep::CommitOnePhase)
            .await
    }

    async fn transact(
        &mut self,
        transaction: &TransactionId,
        step: TransactionStep,
    ) -> Result<(), OpenwireFailure> {
        self.request(OpenwireCommand::TransactionInfo(TransactionInfo {
            connection_id: Some(self.client.sender.connection_id()),
            transaction_id: Some(transaction.clone()),
            step: step.to_wire(),
            ..TransactionInfo::default()
        }))
        .await
    }

    /// Creates or removes a destination: [`DestinationInfo::ADD`] or [`DestinationInfo::REMOVE`].
    pub async fn manage(
        &mut self,
        destination: Destination,
        operation: i8,
    ) -> Result<(), OpenwireFailure> {
        check_texts([Some(&destination.physical_name)])?;
        self.request(OpenwireCommand::DestinationInfo(DestinationInfo {
            connection_id: Some(self.client.sender.connection_id()),
            destination: Some(destination),
            operation_type: operation,
            ..DestinationInfo::default()
        }))
        .await
    }
}

/// Refuses texts of a request that do not fit into a command.
pub(super) fn check_texts<'t>(
    texts: impl IntoIterator<Item = Option<&'t JavaString>>,
) -> Result<(), OpenwireFailure> {
    let mut texts = texts.into_iter().flatten();
    match texts.any(|text| text.as_bytes().len() > TIGHT_STRING_BYTES_MAX) {
        false => Ok(()),
        true => Err(OpenwireFailure::Refused {
            class: "javax.jms.JMSException".to_owned(),
            text: format!(
                "a name, a selector or a header is longer than {TIGHT_STRING_BYTES_MAX} bytes"
            ),
        }),
    }
}

fn acknowledgement(consumer: &ConsumerId, source: &Destination, message: MessageId) -> MessageAck {
    MessageAck {
        consumer_id: Some(consumer.clone()),
        destination: Some(source.clone()),
        ack_type: AckType::Individual.to_wire(),
        first_message_id: Some(message.clone()),
        last_message_id: Some(message),
        message_count: 1,
        ..MessageAck::default()
    }
}

fn check_refused(command: &OpenwireCommand<'_>) -> Result<(), OpenwireFailure> {
    match command {
        OpenwireCommand::ExceptionResponse(refusal) => {
            Err(OpenwireFailure::of(refusal.exception.as_deref()))
        }
        OpenwireCommand::ConnectionError(refusal) => {
            Err(OpenwireFailure::of(refusal.exception.as_deref()))
        }
        _ => Ok(()),
    }
}

impl AsFd for OpenwireSession {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.stream.as_fd()
    }
}

impl Drop for OpenwireSession {
    /// The server then logs no lost connection.
    fn drop(&mut self) {
        let shutdown = OpenwireCommand::ShutdownInfo(ShutdownInfo::default());
        let mut end = Vec::new();
        self.client.sender.encode(&shutdown, &mut end);
        let _ = self.stream.try_write(&end);
    }
}
