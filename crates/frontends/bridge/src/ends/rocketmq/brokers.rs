//! The route of a topic, and the connections to its masters.
//!
//! Only the first route is essential. Later a name server that fails is replaced by the next one, and the end
//! continues with the route that it has. A route without a usable queue, or with a new master of a connected
//! broker, ends the attempt.

use std::fmt::{self, Display};

use broker::id::SessionId;
use gateway::clock::SteadyTime;
use gateway::dial::Endpoint;
use remoting::body::TopicRouteData;
use remoting::header::Header;
use remoting::header::directory::RouteInfo;
use remoting::header::pull::{PullMessage, pull_flag};
use remoting::header::topic::Topic;
use remoting::outgoing::{AccessKeys, OutgoingCalls};
use remoting::{CommandRef, RequestCode, ResponseCode, json};

use crate::end::{EndResult, LinkFault};
use crate::end_context::EndContext;
use crate::ends::{RemotePeer, lost_at};
use crate::limits;
use crate::transport::Transport;

/// A broker creates a missing topic from this one, if it has it.
pub(super) const TEMPLATE: &str = "TBW102";
/// The queues of such a topic, as for a Java producer.
pub(super) const CREATED_QUEUES: i32 = 4;
const PULL_WAIT_MS: i64 = 15_000;
const REFRESH_MS: u64 = 30_000;
const BROKERS_MAX: usize = 256;
const NAME_BYTES_MAX: usize = 255;
const MASTER: i64 = 0;
const READ: i32 = 4;
const WRITE: i32 = 2;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum TopicUse {
    Read,
    /// The first message may create the topic.
    Write,
}

impl Display for TopicUse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            TopicUse::Read => "reading",
            TopicUse::Write => "writing",
        })
    }
}

/// The brokers in the order of their names, each with its number of usable queues, which is not 0.
pub(super) type BrokerQueues = Vec<(usize, u32)>;

pub(super) enum PeerReply<'a, T> {
    Nothing,
    Route(BrokerQueues),
    Answer(T, CommandRef<'a>),
}

struct RemotingConnection<T> {
    endpoint: Endpoint,
    session: SessionId,
    is_open: bool,
    has_answered: bool,
    calls: OutgoingCalls<T>,
}

struct TopicMaster<T> {
    name: String,
    endpoint: Endpoint,
    connection: Option<RemotingConnection<T>>,
}

/// The caller keeps a `T` with each request.
pub(super) struct TopicBrokers<T> {
    /// Not empty. The login and the TLS options of the first also apply to the brokers.
    name_servers: Vec<RemotePeer>,
    /// Counts the failures, and so selects a name server.
    failures: usize,
    pub topic: String,
    purpose: TopicUse,
    /// A request has whether it asks for the template.
    lookup: Option<RemotingConnection<bool>>,
    refresh_at: Option<SteadyTime>,
    has_route: bool,
    brokers: Vec<TopicMaster<T>>,
}

impl<T> RemotingConnection<T> {
    fn dial(
        endpoint: &Endpoint,
        peer: &RemotePeer,
        cx: &mut EndContext<'_, '_>,
    ) -> RemotingConnection<T> {
        let keys = peer.user.clone().map(|access_key| AccessKeys {
            access_key,
            secret_key: peer
                .password
                .as_ref()
                .map_or("", |it| it.expose())
                .to_owned(),
        });
        RemotingConnection {
            endpoint: endpoint.clone(),
            session: cx.dial(endpoint),
            is_open: false,
            has_answered: false,
            calls: OutgoingCalls::new(keys),
        }
    }
}

impl<T> TopicBrokers<T> {
    pub fn new(name_servers: Vec<RemotePeer>, topic: &str, purpose: TopicUse) -> TopicBrokers<T> {
        assert!(!name_servers.is_empty(), "an end has a URI");
        TopicBrokers {
            name_servers,
            failures: 0,
            topic: topic.to_owned(),
            purpose,
            lookup: None,
            refresh_at: None,
            has_route: false,
            brokers: Vec::new(),
        }
    }

    pub fn name(&self, broker: usize) -> &str {
        &self.brokers[broker].name
    }

    pub fn fault(&self, broker: usize, reason: impl Display) -> LinkFault {
        let TopicMaster { name, endpoint, .. } = &self.brokers[broker];
        LinkFault::new(format!("broker {name:?} at {endpoint}: {reason}"))
    }

    fn name_server(&self) -> &RemotePeer {
        &self.name_servers[self.failures % self.name_servers.len()]
    }

    fn lookup_fault(&self, reason: impl Display) -> LinkFault {
        LinkFault::new(format!(
            "name server {}: {reason}",
            self.name_server().endpoint
        ))
    }

    fn is_lookup(&self, session: SessionId) -> bool {
        self.lookup.as_ref().is_some_and(|it| it.session == session)
    }

    fn broker_of(&self, session: SessionId) -> Option<usize> {
        let has = |broker: &TopicMaster<T>| {
            broker
                .connection
                .as_ref()
                .is_some_and(|it| it.session == session)
        };
        self.brokers.iter().position(has)
    }

    fn ask_route(&mut self, is_template: bool, cx: &mut EndContext<'_, '_>) -> EndResult {
        let Some(lookup) = &mut self.lookup else {
            return Ok(());
        };
        let header = RouteInfo {
            topic: if is_template { TEMPLATE } else { &self.topic }.into(),
            accept_standard_json_only: None,
        };
        let request = (RequestCode::GetRouteInfoByTopic, &header, &[][..]);
        let (now, out) = (cx.cx.steady_now(), cx.cx.connections.out(lookup.session));
        let called = lookup.calls.call(request, is_template, now.0, out);
        called.map_err(|error| self.lookup_fault(error))
    }

    fn end_lookup(&mut self, cx: &mut EndContext<'_, '_>) {
        if let Some(lookup) = self.lookup.take() {
            cx.close(lookup.session);
        }
        self.refresh_at = Some(cx.cx.steady_now().plus(REFRESH_MS));
    }

    fn lookup_failed(&mut self, fault: LinkFault, cx: &mut EndContext<'_, '_>) -> EndResult {
        self.end_lookup(cx);
        self.failures += 1;
        if self.has_route { Ok(()) } else { Err(fault) }
    }

    /// Whether requests can be sent to a broker. If not, it connects.
    pub fn connect(&mut self, broker: usize, cx: &mut EndContext<'_, '_>) -> bool {
        let TopicMaster {
            endpoint,
            connection,
            ..
        } = &mut self.brokers[broker];
        let dial = || RemotingConnection::dial(endpoint, &self.name_servers[0], cx);
        connection.get_or_insert_with(dial).is_open
    }

    /// Only after [`TopicBrokers::connect`] has returned true.
    pub fn call<'h>(
        &mut self,
        broker: usize,
        request: (RequestCode, &impl Header<'h>, &[u8]),
        purpose: T,
        cx: &mut EndContext<'_, '_>,
    ) -> EndResult {
        let connection = self.brokers[broker]
            .connection
            .as_mut()
            .expect("it is connected");
        let (now, out) = (
            cx.cx.steady_now(),
            cx.cx.connections.out(connection.session),
        );
        let called = connection.calls.call(request, purpose, now.0, out);
        called.map_err(|error| self.fault(broker, error))
    }

    /// A pull of any message of the topic. The caller adds the queue, the offset and the number of messages.
    pub fn pull_header<'h>(&self, group: &'h str, flags: i32) -> PullMessage<'h> {
        PullMessage {
            consumer_group: group.into(),
            topic: self.topic.clone().into(),
            sys_flag: pull_flag::SUBSCRIPTION | flags,
            suspend_timeout_millis: PULL_WAIT_MS,
            subscription: Some("*".into()),
            expression_type: Some("TAG".into()),
            ..PullMessage::default()
        }
    }

    /// Asks a connected broker for the statistics of the topic.
    pub fn ask_statistics(
        &mut self,
        broker: usize,
        purpose: T,
        cx: &mut EndContext<'_, '_>,
    ) -> EndResult {
        let topic = self.topic.clone().into();
        let request = (RequestCode::GetTopicStatsInfo, &Topic { topic }, &[][..]);
        self.call(broker, request, purpose, cx)
    }

    pub fn is_master(&self, session: SessionId) -> bool {
        self.broker_of(session).is_some()
    }

    pub fn is_connected(&self, broker: usize) -> bool {
        self.brokers[broker]
            .connection
            .as_ref()
            .is_some_and(|it| it.is_open)
    }

    /// The first frame and its size; `None` if it is incomplete.
    pub fn read<'a>(
        &mut self,
        session: SessionId,
        bytes: &'a [u8],
        cx: &mut EndContext<'_, '_>,
    ) -> EndResult<Option<(usize, PeerReply<'a, T>)>> {
        if self.is_lookup(session) {
            return match self.read_route(bytes, cx) {
                Ok(Some((size, PeerReply::Route(route)))) => {
                    self.check_route(&route)?;
                    Ok(Some((size, PeerReply::Route(route))))
                }
                Ok(read) => Ok(read),
                Err(fault) => self
                    .lookup_failed(fault, cx)
                    .map(|()| Some((bytes.len(), PeerReply::Nothing))),
            };
        }
        let Some(broker) = self.broker_of(session) else {
            return Ok(None);
        };
        let connection = self.brokers[broker]
            .connection
            .as_mut()
            .expect("it was found");
        let frame = connection.calls.read(bytes);
        connection.has_answered |= matches!(&frame, Ok(Some(frame)) if frame.response.is_some());
        let frame = frame.map_err(|error| self.fault(broker, error))?;
        Ok(frame.map(|frame| {
            let answer = |(purpose, response)| PeerReply::Answer(purpose, response);
            (
                frame.consumed,
                frame.response.map_or(PeerReply::Nothing, answer),
            )
        }))
    }

    fn check_route(&self, route: &BrokerQueues) -> EndResult {
        if route.is_empty() {
            let (topic, purpose) = (&self.topic, self.purpose);
            let reason = format!("no master offers a queue of the topic {topic:?} for {purpose}");
            return Err(self.lookup_fault(reason));
        }
        // A former master may stay connected, and answer only that it is busy.
        let has_moved = |broker: &TopicMaster<T>| {
            (broker.connection.as_ref()).is_some_and(|it| it.endpoint != broker.endpoint)
        };
        match self.brokers.iter().position(has_moved) {
            Some(broker) => Err(self.fault(broker, "this is its new master")),
            None => Ok(()),
        }
    }

    fn read_route<'a>(
        &mut self,
        bytes: &'a [u8],
        cx: &mut EndContext<'_, '_>,
    ) -> EndResult<Option<(usize, PeerReply<'a, T>)>> {
        let frame = self
            .lookup
            .as_mut()
            .map_or(Ok(None), |it| it.calls.read(bytes));
        let Some(frame) = frame.map_err(|error| self.lookup_fault(error))? else {
            return Ok(None);
        };
        let Some((is_template, response)) = frame.response else {
            return Ok(Some((frame.consumed, PeerReply::Nothing)));
        };
        match response.response_code() {
            Some(ResponseCode::Success) => {}
            Some(ResponseCode::TopicNotExist)
                if self.purpose == TopicUse::Write && !is_template && !self.has_route =>
            {
                self.ask_route(true, cx)?;
                return Ok(Some((frame.consumed, PeerReply::Nothing)));
            }
            Some(ResponseCode::TopicNotExist) => {
                return Err(self.lookup_fault(format!("no broker has the topic {:?}", self.topic)));
            }
            _ => return Err(self.lookup_fault(response.refusal())),
        }
        let data = json::from_slice(response.body);
        let data = data.map_err(|_| self.lookup_fault("the route is malformed"))?;
        let queues_max = if is_template {
            CREATED_QUEUES
        } else {
            i32::MAX
        };
        let route = self.apply(data, queues_max)?;
        self.end_lookup(cx);
        self.has_route = true;
        Ok(Some((bytes.len(), PeerReply::Route(route))))
    }

    fn apply(&mut self, mut data: TopicRouteData, queues_max: i32) -> EndResult<BrokerQueues> {
        if data.queue_datas.len().max(data.broker_datas.len()) > BROKERS_MAX {
            return Err(self
                .lookup_fault(format!("the topic has more than {BROKERS_MAX} brokers"))
                .at(limits::BROKERS));
        }
        (data.queue_datas).sort_by(|one, other| one.broker_name.cmp(&other.broker_name));
        data.queue_datas
            .dedup_by(|one, other| one.broker_name == other.broker_name);
        let mut route = BrokerQueues::new();
        for queues in data.queue_datas {
            let (permission, count) = match self.purpose {
                TopicUse::Read => (READ, queues.read_queue_nums),
                TopicUse::Write => (WRITE, queues.write_queue_nums),
            };
            let broker = data
                .broker_datas
                .iter()
                .find(|it| it.broker_name == queues.broker_name);
            let master = broker.and_then(|it| it.broker_addrs.get(&MASTER));
            if let Some(master) = master.filter(|_| queues.perm & permission != 0 && count > 0) {
                let broker = self.broker_at(queues.broker_name, master)?;
                route.push((broker, count.min(queues_max).unsigned_abs()));
            }
        }
        Ok(route)
    }

    fn broker_at(&mut self, name: String, address: &str) -> EndResult<usize> {
        let parts = address
            .rsplit_once(':')
            .and_then(|(host, port)| Some((host, port.parse().ok()?)));
        let parts = parts.filter(|_| name.len().max(address.len()) <= NAME_BYTES_MAX);
        let (host, port) =
            parts.ok_or_else(|| self.lookup_fault("the route has a malformed broker"))?;
        let own = &self.name_servers[0].endpoint;
        let endpoint = Endpoint {
            tls: own.tls.clone(),
            needs_allow_list: own.needs_allow_list,
            chosen_login: own.chosen_login,
            ..Endpoint::new(own.protocol, host, port)
        };
        if let Some(known) = self.brokers.iter().position(|it| it.name == name) {
            self.brokers[known].endpoint = endpoint;
            return Ok(known);
        }
        if self.brokers.len() >= BROKERS_MAX {
            return Err(self
                .lookup_fault(format!("the topic has had more than {BROKERS_MAX} brokers"))
                .at(limits::BROKERS));
        }
        self.brokers.push(TopicMaster {
            name,
            endpoint,
            connection: None,
        });
        Ok(self.brokers.len() - 1)
    }
}

impl<T> Transport for TopicBrokers<T> {
    /// Begins to ask for the route.
    fn dial(&mut self, cx: &mut EndContext<'_, '_>) {
        let peer = self.name_server();
        self.lookup = Some(RemotingConnection::dial(&peer.endpoint, peer, cx));
        self.refresh_at = None;
    }

    fn opened(&mut self, session: SessionId, cx: &mut EndContext<'_, '_>) -> EndResult {
        if self.is_lookup(session) {
            return self.ask_route(false, cx);
        }
        let connections = self
            .brokers
            .iter_mut()
            .filter_map(|it| it.connection.as_mut());
        connections.for_each(|it| it.is_open |= it.session == session);
        Ok(())
    }

    fn lost(
        &mut self,
        session: SessionId,
        fault: LinkFault,
        cx: &mut EndContext<'_, '_>,
    ) -> EndResult {
        if self.is_lookup(session) {
            return self.lookup_failed(lost_at(&self.name_server().endpoint, fault), cx);
        }
        let Some(broker) = self.broker_of(session).map(|at| &mut self.brokers[at]) else {
            return Ok(());
        };
        // A broker closes idle connections.
        match (broker.connection.take()).is_some_and(|it| it.has_answered && it.calls.is_idle()) {
            true => Ok(()),
            false => Err(lost_at(&broker.endpoint, fault)),
        }
    }

    fn deadline(&self) -> Option<SteadyTime> {
        let brokers = self
            .brokers
            .iter()
            .filter_map(|it| it.connection.as_ref()?.calls.deadline_ms());
        let lookup = self.lookup.as_ref().and_then(|it| it.calls.deadline_ms());
        brokers
            .chain(lookup)
            .map(SteadyTime)
            .chain(self.refresh_at)
            .min()
    }

    fn tick(&mut self, cx: &mut EndContext<'_, '_>) -> EndResult {
        let now = cx.cx.steady_now();
        for (number, broker) in self.brokers.iter().enumerate() {
            let checked =
                (broker.connection.as_ref()).map_or(Ok(()), |it| it.calls.check_deadline(now.0));
            checked.map_err(|error| self.fault(number, error))?;
        }
        if let Some(Err(error)) = self
            .lookup
            .as_ref()
            .map(|it| it.calls.check_deadline(now.0))
        {
            self.lookup_failed(self.lookup_fault(error), cx)?;
        }
        if self.refresh_at.is_some_and(|at| at <= now) {
            self.dial(cx);
        }
        Ok(())
    }
}
