//! The clients of a connection: their settings, their heartbeats, and the stream on which the broker asks them.

use std::collections::{BTreeMap, VecDeque};
use std::rc::{Rc, Weak};
use std::time::{Duration, Instant};

use bytes::Bytes;
use h2::RecvStream;
use remoting::body::{HeartbeatData, ProducerData, to_vec};
use remoting::header::client::UnregisterClient;
use remoting::{CommandRef, Opaque, RequestCode, ResponseCode};
use tokio::sync::mpsc::{self, UnboundedSender, WeakUnboundedSender};
use tonic::Status as CallStatus;

use super::GrpcCall;
use crate::brokers::BrokerHandle;
use crate::budget::{HeldBytes, HeldShare};
use crate::framing::{GrpcReply, GrpcRequests, GrpcResponse};
use crate::limits;
use crate::link::{FrontendLink, FrontendRequest};
use crate::proto::{self, Settings, Status, TelemetryCommand, code};
use crate::session::{GrpcSession, now_ms};
use crate::translate::decode::{self, decoded};
use crate::translate::metadata::{ANONYMOUS, CallMetadata};
use crate::translate::{inquiry, lite, settings};

const CLIENTS_MAX: usize = 256;
/// The settings of all clients of a connection, with those that the front end has yet to accept.
const SETTINGS_BYTES_MAX: usize = 8 << 20;
/// A client can answer so many of the last questions.
const QUESTIONS_MAX: usize = 64;
/// A client without a stream and without heartbeats for this time makes room for a new one.
const SILENCE_MAX: Duration = Duration::from_secs(120);

type TelemetrySender = UnboundedSender<Result<GrpcReply, CallStatus>>;

#[derive(Default)]
pub struct TelemetryClients {
    by_id: BTreeMap<String, TelemetryClient>,
    held: HeldBytes,
    last_nonce: u32,
}

/// A request of a broker that a client has not answered.
struct BrokerQuestion {
    nonce: u32,
    opaque: Opaque,
    link: Weak<FrontendLink>,
}

struct TelemetryClient {
    /// Only this user can act as the client.
    user: Option<Rc<str>>,
    /// What the front end gets with each heartbeat.
    registration: HeartbeatData,
    held: HeldShare,
    request_timeout_ms: Option<i64>,
    /// The stream ends with the task that reads it.
    stream: WeakUnboundedSender<Result<GrpcReply, CallStatus>>,
    questions: VecDeque<BrokerQuestion>,
    heard: Instant,
}

impl TelemetryClients {
    fn of(&mut self, caller: &CallMetadata) -> Option<&mut TelemetryClient> {
        let client = self.by_id.get_mut(&caller.client_id);
        client.filter(|client| client.user == caller.user)
    }

    pub fn request_timeout_ms(&mut self, caller: &CallMetadata) -> Option<i64> {
        self.of(caller)?.request_timeout_ms
    }

    /// A producer that has not named the topic of a transaction is checked all the same, from its next heartbeat on.
    /// Returns false if its settings have no room.
    pub fn add_topic(&mut self, caller: &CallMetadata, topic: &str) -> bool {
        let Some(client) = self.of(caller).filter(|it| !it.produces(topic)) else {
            return true;
        };
        let bytes =
            settings::held_bytes(&client.registration) + size_of::<ProducerData>() + topic.len();
        let producers = &mut client.registration.producer_data_set;
        let has_room = producers.len() < settings::TOPICS_MAX
            && client.held.grow_to(bytes, SETTINGS_BYTES_MAX);
        if has_room {
            producers.push(settings::producer_of(topic));
        }
        has_room
    }

    pub fn close(&mut self, text: &str) {
        for client in std::mem::take(&mut self.by_id).into_values() {
            if let Some(stream) = client.stream.upgrade() {
                let _ = stream.send(Err(CallStatus::unavailable(text)));
            }
        }
    }

    /// Whether a caller can have settings.
    fn check_room(&mut self, caller: &CallMetadata) -> Result<(), Status> {
        self.by_id
            .retain(|_, it| it.stream.strong_count() > 0 || it.heard.elapsed() < SILENCE_MAX);
        match self.by_id.get(&caller.client_id) {
            Some(known) if known.user != caller.user => {
                let message = "another user of this connection has this client id";
                Err(Status::new(code::UNAUTHORIZED, message))
            }
            None if self.by_id.len() >= CLIENTS_MAX => {
                let message = format!("a connection has at most {CLIENTS_MAX} clients");
                Err(Status::new(code::TOO_MANY_REQUESTS, message)
                    .at("clients of a gRPC connection"))
            }
            Some(_) | None => Ok(()),
        }
    }

    fn hold(&self, registration: &HeartbeatData) -> Result<HeldShare, Status> {
        let mut held = self.held.hold(0);
        if !held.grow_to(settings::held_bytes(registration), SETTINGS_BYTES_MAX) {
            let message = format!("the settings of a connection exceed {SETTINGS_BYTES_MAX} bytes");
            return Err(Status::new(code::TOO_MANY_REQUESTS, message).at(limits::SETTINGS));
        }
        Ok(held)
    }
}

impl TelemetryClient {
    fn produces(&self, topic: &str) -> bool {
        let mut producers = self.registration.producer_data_set.iter();
        producers.any(|producer| producer.group_name == topic)
    }

    fn consumes_in(&self, group: &str) -> bool {
        let mut consumers = self.registration.consumer_data_set.iter();
        consumers.any(|consumer| consumer.group_name == group)
    }
}

/// Clients expect gRPC's own status for an error of the stream.
pub fn call_status(refusal: Status) -> CallStatus {
    match refusal.code {
        code::UNAUTHORIZED => CallStatus::unauthenticated(refusal.message),
        code::TOO_MANY_REQUESTS => CallStatus::resource_exhausted(refusal.message),
        code::NOT_IMPLEMENTED => CallStatus::unimplemented(refusal.message),
        code::INTERNAL_SERVER_ERROR => CallStatus::internal(refusal.message),
        _ => CallStatus::invalid_argument(refusal.message),
    }
}

impl GrpcCall {
    pub(super) fn open_telemetry(self, body: RecvStream) -> GrpcResponse {
        let commands = GrpcRequests::new(body, decode::TELEMETRY_BYTES_MAX, &self.session.requests);
        let (stream, replies) = mpsc::unbounded_channel();
        tokio::task::spawn_local(async move {
            if let Err(error) = self.read_telemetry(commands, &stream).await {
                let _ = stream.send(Err(error));
            }
        });
        GrpcResponse::Telemetry(replies)
    }

    async fn read_telemetry(
        &self,
        mut commands: GrpcRequests,
        stream: &TelemetrySender,
    ) -> Result<(), CallStatus> {
        let refused = |refusal| call_status(self.session.counted(refusal));
        let count_large = |error: &CallStatus| {
            if error.code() == tonic::Code::OutOfRange {
                self.session.memory.limit_met(limits::REQUEST_SIZE);
            }
        };
        while let Some(bytes) = commands.message().await.inspect_err(count_large)? {
            let mut command = decode::telemetry(bytes).map_err(refused)?;
            match command.settings.take() {
                Some(wanted) => {
                    let granted = self.apply(wanted, stream).await.map_err(refused)?;
                    let _ = stream.send(Ok(self.reply(&TelemetryCommand {
                        status: Some(Status::ok()),
                        settings: Some(granted),
                        ..TelemetryCommand::default()
                    })));
                }
                None => self.pass_back(command),
            }
        }
        Ok(())
    }

    async fn apply(
        &self,
        mut wanted: Settings,
        stream: &TelemetrySender,
    ) -> Result<Settings, Status> {
        let (session, caller) = (&self.session, &*self.caller);
        let registration = settings::registration(&caller.client_id, &wanted, now_ms())?;
        // The broker decides it, and it can be large.
        wanted.backoff_policy = None;
        session.clients.borrow_mut().check_room(caller)?;
        let held = session.clients.borrow().hold(&registration)?;
        let group = registration.consumer_data_set.first();
        let group = group.map(|consumer| consumer.group_name.as_str());
        let topics = topics_of(&registration);
        let near = topics.first().map(String::as_str);
        let description = match session.describe_near(near, caller, None, group).await {
            // As with Apache, the client starts, and receives once the group exists.
            Err(refusal) if refusal.code == code::CONSUMER_GROUP_NOT_FOUND => Default::default(),
            described => described?,
        };
        lite::check_group(&wanted, &description.group)?;
        self.register(to_vec(&registration), topics).await?;
        let mut clients = session.clients.borrow_mut();
        // Other streams had their turns meanwhile.
        clients.check_room(caller)?;
        let before = clients.by_id.remove(&caller.client_id);
        let client = TelemetryClient {
            user: caller.user.clone(),
            registration,
            held,
            request_timeout_ms: wanted.request_timeout.as_ref().map(proto::Duration::millis),
            stream: stream.downgrade(),
            questions: before.map(|it| it.questions).unwrap_or_default(),
            heard: Instant::now(),
        };
        clients.by_id.insert(caller.client_id.clone(), client);
        Ok(settings::granted(wanted, &description))
    }

    /// The broker of this process decides. Without one, the first of the topics' brokers that answers does.
    async fn register(&self, heartbeat: Vec<u8>, topics: Vec<String>) -> Result<(), Status> {
        let ask = move |broker: &BrokerHandle, caller: &CallMetadata| {
            let request = FrontendRequest::new(RequestCode::HeartBeat, caller);
            broker.ask_with(request.with_body(&heartbeat), &|_| {})
        };
        let (session, caller) = (Rc::clone(&self.session), Rc::clone(&self.caller));
        let has_own = !session.own_names.borrow().is_empty();
        if has_own {
            let own = BrokerHandle::own(&session.link, None, 0);
            ask(&own, &caller).success(&[]).await?;
        }
        let slot = caller.slot.hold();
        let at_others = async move {
            let names = session.other_brokers(&topics).await;
            drop(slot);
            session.ask_all(names, &caller, ask).await
        };
        if !has_own {
            return at_others.await;
        }
        if self.session.proxy.directory.is_some() {
            tokio::task::spawn_local(at_others);
        }
        Ok(())
    }

    /// The settings say more than the request does.
    pub(super) async fn heartbeat(&self, request: Bytes) -> Result<(), Status> {
        decoded::<()>(request)?;
        let (body, topics) = {
            let mut clients = self.session.clients.borrow_mut();
            let client = clients.of(&self.caller).ok_or_else(no_settings)?;
            client.heard = Instant::now();
            (
                to_vec(&client.registration),
                topics_of(&client.registration),
            )
        };
        self.register(body, topics).await
    }

    pub(super) async fn terminate(&self, request: Bytes) -> Result<(), Status> {
        decoded::<()>(request)?;
        let (session, id) = (&self.session, self.caller.client_id.as_str());
        session.describe(&self.caller, None, None).await?;
        session.leases.borrow_mut().release(session, &self.caller);
        let (left, ended): (Vec<UnregisterClient<'static>>, _) = {
            let mut clients = session.clients.borrow_mut();
            clients.of(&self.caller).ok_or_else(no_settings)?;
            let ended = clients
                .by_id
                .remove(id)
                .ok_or_else(no_settings)?
                .registration;
            // The front end knows the connection as the member of a group. That of another user may be in another
            // virtual host; if not, it joins again with its next heartbeat.
            let others = || {
                clients
                    .by_id
                    .values()
                    .filter(|it| it.user == self.caller.user)
            };
            let producers = ended
                .producer_data_set
                .iter()
                .map(|it| it.group_name.as_str());
            let producers = producers.filter(|topic| !others().any(|other| other.produces(topic)));
            let consumers = ended
                .consumer_data_set
                .iter()
                .map(|it| it.group_name.as_str());
            let consumers =
                consumers.filter(|group| !others().any(|other| other.consumes_in(group)));
            let left = producers.map(|topic| (Some(topic), None));
            let left = left.chain(consumers.map(|group| (None, Some(group))));
            let leave = |(producer, consumer): (Option<&str>, Option<&str>)| UnregisterClient {
                client_id: id.to_owned().into(),
                producer_group: producer.map(|it| it.to_owned().into()),
                consumer_group: consumer.map(|it| it.to_owned().into()),
            };
            (Vec::from_iter(left.map(leave)), ended)
        };
        self.end_lite(&ended).await;
        let leave = move |broker: &BrokerHandle, caller: &CallMetadata| {
            let request = FrontendRequest::new(RequestCode::UnregisterClient, caller);
            Vec::from_iter(left.iter().map(|header| broker.ask(request, header)))
        };
        let mut asked = Vec::new();
        if !session.own_names.borrow().is_empty() {
            asked = leave(&BrokerHandle::own(&session.link, None, 0), &self.caller);
        }
        for (_, remote) in session.brokers.open() {
            // Their answers are not awaited, because one of them may hang.
            if remote.greeted().is_some()
                && !remote.is_stalled()
                && let Ok(broker) =
                    BrokerHandle::remote(&remote, &self.caller, &session.proxy).await
            {
                leave(&broker, &self.caller);
            }
        }
        for asked in asked {
            asked.success(&[]).await?;
        }
        Ok(())
    }

    /// Gives a client's answer to the broker that has asked.
    fn pass_back(&self, command: TelemetryCommand) {
        let mut clients = self.session.clients.borrow_mut();
        let Some(client) = clients.of(&self.caller) else {
            return;
        };
        let status = command.status.unwrap_or_default();
        let (nonce, result) = match (command.thread_stack_trace, command.verify_message_result) {
            (Some(trace), _) => {
                let stack = trace.thread_stack_trace.or(Some(status.message.clone()));
                (
                    trace.nonce,
                    Some(inquiry::running_info(&client.registration, stack)),
                )
            }
            (None, Some(verified)) => (verified.nonce, inquiry::consume_result(&status)),
            (None, None) => return,
        };
        let at = client
            .questions
            .iter()
            .position(|it| nonce.parse() == Ok(it.nonce));
        if let Some(question) = at.and_then(|at| client.questions.remove(at))
            && let Some(link) = question.link.upgrade()
        {
            let remark = &status.message[..status.message.floor_char_boundary(1024)];
            let result = result.ok_or((ResponseCode::SystemError, remark));
            link.respond(question.opaque, result);
        }
    }
}

/// Those that a client consumes or produces. The producers of a topic form a group with its name.
fn topics_of(registration: &HeartbeatData) -> Vec<String> {
    let consumers = registration.consumer_data_set.iter();
    let consumed = consumers
        .flat_map(|it| &it.subscription_data_set)
        .map(|it| &it.topic);
    let produced = registration
        .producer_data_set
        .iter()
        .map(|it| &it.group_name);
    consumed.chain(produced).cloned().collect()
}

fn no_settings() -> Status {
    let message =
        "cannot find client settings for this client: it has sent none on this connection";
    Status::new(code::UNRECOGNIZED_CLIENT_TYPE, message)
}

/// Passes a request of a broker to the client that it concerns.
pub fn pass_on(session: &GrpcSession, from: &Rc<FrontendLink>, request: &CommandRef<'_>) {
    let result = ask_client(session, from, request);
    if let Some(result) = result.transpose().filter(|_| !request.is_oneway()) {
        from.respond(request.opaque, result);
    }
}

/// Returns the answer, unless the client gives it later.
fn ask_client(
    session: &GrpcSession,
    from: &Rc<FrontendLink>,
    request: &CommandRef<'_>,
) -> Result<Option<Vec<u8>>, (ResponseCode, &'static str)> {
    const OFFLINE: (ResponseCode, &str) = (
        ResponseCode::SystemError,
        "the gRPC client cannot be asked now",
    );
    let all = &mut *session.clients.borrow_mut();
    all.last_nonce = all.last_nonce.wrapping_add(1);
    let (clients, number) = (&mut all.by_id, all.last_nonce);
    let id = request.ext.get("clientId").unwrap_or_default();
    let nonce = number.to_string();
    let mut command = TelemetryCommand::default();
    let client = match request.request_code() {
        Some(RequestCode::CheckTransactionState) => {
            let own = || {
                session
                    .proxy
                    .directory
                    .as_ref()
                    .and(session.own_names.borrow().first().cloned())
            };
            let broker = from.broker_name().or_else(own);
            let (topic, check) = inquiry::check_back(request, broker.as_deref()).ok_or(OFFLINE)?;
            command.recover_orphaned_transaction_command = Some(check);
            // Troika has checked the permission of this user. Another broker may know the client under no name.
            let user = request.ext.get("grpcUser");
            let is_for_any =
                from.broker_name().is_some() && user.as_deref().is_none_or(|it| it == ANONYMOUS);
            clients.values_mut().find(|it| {
                (is_for_any || it.user.as_deref() == user.as_deref())
                    && it.stream.strong_count() > 0
                    && it.produces(topic)
            })
        }
        Some(RequestCode::GetConsumerRunningInfo) => {
            if request.ext.get("jstackEnable").as_deref() != Some("true") {
                let client = clients.get(&*id).ok_or(OFFLINE)?;
                return Ok(Some(inquiry::running_info(&client.registration, None)));
            }
            command.print_thread_stack_trace_command =
                Some(proto::PrintThreadStackTraceCommand { nonce });
            clients.get_mut(&*id)
        }
        Some(RequestCode::NotifyUnsubscribeLite) => {
            let lite_topic = request.ext.get("liteTopic").ok_or(OFFLINE)?.into_owned();
            command.notify_unsubscribe_lite_command =
                Some(proto::NotifyUnsubscribeLiteCommand { lite_topic });
            clients.get_mut(&*id)
        }
        Some(RequestCode::ConsumeMessageDirectly) => {
            let message = Some(inquiry::message_in(request).ok_or(OFFLINE)?);
            command.verify_message_command = Some(proto::VerifyMessageCommand { nonce, message });
            clients.get_mut(&*id)
        }
        _ => {
            let remark = "a gRPC client does not answer this request";
            return Err((ResponseCode::RequestCodeNotSupported, remark));
        }
    };
    let client = client.filter(|_| !session.has_backlog()).ok_or(OFFLINE)?;
    let stream = client.stream.upgrade().ok_or(OFFLINE)?;
    if !request.is_oneway() {
        client.questions.truncate(QUESTIONS_MAX - 1);
        client.questions.push_front(BrokerQuestion {
            nonce: number,
            opaque: request.opaque,
            link: Rc::downgrade(from),
        });
    }
    let sent = stream.send(Ok(GrpcReply::new(&command, &session.answers)));
    sent.map(|()| None).map_err(|_| OFFLINE)
}
