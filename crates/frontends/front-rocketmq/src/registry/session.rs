//! The conversation with one foreign name server.
//!
//! A session runs [rounds](super::round), one request at a time: after connecting, after each change, and every
//! [`CHECK_INTERVAL_MS`]. An error means that the connection must be closed.

use std::sync::Arc;

use broker::id::SessionId;
use gateway::clock::SteadyTime;
use gateway::frontend::Context;
use gateway::report::NameServerListing;
use remoting::body::{TopicRouteData, from_slice, register_checksum};
use remoting::header::directory::{DeleteTopic, OwnRegistration, RouteInfo};
use remoting::header::{EmptyHeader, Header};
use remoting::json::Json;
use remoting::outgoing::{OutgoingCalls, RequestFailure};
use remoting::{CommandRef, RequestCode, ResponseCode};

use super::found_routes::FoundRoutes;
use super::listing::BrokerTables;
use super::own_address::NameServerPath;
use super::round::{
    RegisteredAddress, RegisteredState, RegistrationRound, RegistrationStep, RoundKind, shown,
};
use crate::broker_groups::MASTER;

/// Between two looks at the name server's brokers.
const CHECK_INTERVAL_MS: u64 = 5_000;
/// Between two registrations, if nothing changes.
const RENEWAL_INTERVAL_MS: u64 = 30_000;
const REJOIN_INTERVAL_MS: u64 = 5;
const ANSWER_TIMEOUT_MS: u64 = 10_000;
/// The limit of unanswered requests for routes.
const LOOKUPS_MAX: usize = 1024;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum NameServerHealth {
    /// No round has ended yet.
    #[default]
    Unknown,
    /// The name server is a node of this broker.
    Itself,
    Registered,
    Withdrawn,
    /// The broker is withdrawn, and the name server has just confirmed that.
    Unregistered,
    Faulty(String),
}

#[derive(Default)]
pub struct NameServerSession {
    pub health: NameServerHealth,
    pub listing: NameServerListing,
    tables: Option<Arc<BrokerTables>>,
    is_withdrawn: bool,
    told: RegisteredState,
    link: Option<NameServerLink>,
}

/// What ends with a connection.
struct NameServerLink {
    session: SessionId,
    path: NameServerPath,
    calls: OutgoingCalls<NameServerCall>,
    round: Option<RegistrationRound>,
    /// Set while a request of the round waits for its answer.
    answer_due: Option<SteadyTime>,
    lookups: usize,
    round_due: Option<SteadyTime>,
    renewal_due: SteadyTime,
}

enum NameServerCall {
    Step(RegistrationStep),
    /// The route of this topic, for request 400.
    Lookup(Box<str>),
}

impl NameServerSession {
    pub fn set_tables(&mut self, tables: Arc<BrokerTables>) {
        self.tables = Some(tables);
        self.hurry();
    }

    /// A withdrawn broker unregisters.
    pub fn set_withdrawn(&mut self, is_withdrawn: bool) {
        if std::mem::replace(&mut self.is_withdrawn, is_withdrawn) != is_withdrawn {
            self.hurry();
        }
    }

    fn hurry(&mut self) {
        if let Some(link) = &mut self.link {
            link.round_due = Some(SteadyTime(0));
        }
    }

    pub fn connected(&mut self, session: SessionId, path: NameServerPath) {
        self.link = Some(NameServerLink {
            session,
            path,
            calls: OutgoingCalls::new(None),
            round: None,
            answer_due: None,
            lookups: 0,
            round_due: Some(SteadyTime(0)),
            renewal_due: SteadyTime(0),
        });
    }

    pub fn disconnected(&mut self) {
        self.link = None;
    }

    /// The name server has gone, and may return with other settings.
    pub fn forget_refusal(&mut self) {
        self.listing = self.listing.max(NameServerListing::Unlisted);
    }

    /// Whether the name server can be asked for routes.
    pub fn is_connected(&self) -> bool {
        self.link.is_some() && self.health != NameServerHealth::Itself
    }

    /// Whether a withdrawal has nothing left to do.
    pub fn has_left(&self) -> bool {
        use NameServerHealth::{Unregistered, Withdrawn};
        // During a round, the health is still that of the round before.
        let is_idle = self.link.as_ref().is_none_or(|link| link.round.is_none());
        !self.is_connected() || (is_idle && matches!(self.health, Withdrawn | Unregistered))
    }

    /// When [`NameServerSession::advance`] has something to do.
    pub fn deadline(&self) -> Option<SteadyTime> {
        let link = self.link.as_ref().filter(|_| self.tables.is_some())?;
        link.answer_due.or(link.round_due)
    }

    /// Asks for a route, which [`NameServerSession::receive`] stores.
    pub fn find_route(&mut self, topic: Box<str>, cx: &mut Context<'_>) {
        if let Some(link) = self.link.as_mut().filter(|link| link.lookups < LOOKUPS_MAX) {
            let call = NameServerCall::Lookup(topic.clone());
            link.lookups += usize::from(link.ask_route(&topic, call, cx).is_ok());
        }
    }

    /// Sends the next request if one is due.
    pub fn advance(&mut self, cx: &mut Context<'_>) -> Result<(), String> {
        let (Some(link), Some(tables), now) = (&mut self.link, &self.tables, cx.steady_now())
        else {
            return Ok(());
        };
        if let Some(due) = link.answer_due {
            return match due <= now {
                true => Err(format!("no answer in {} s", ANSWER_TIMEOUT_MS / 1000)),
                false => Ok(()),
            };
        }
        if link.path.leads_to_itself(tables) {
            (self.health, link.round_due) = (NameServerHealth::Itself, None);
            self.listing = NameServerListing::Listed;
            return Ok(());
        }
        if link.round.is_none() && link.round_due.take_if(|due| *due <= now).is_some() {
            let kind = match (self.is_withdrawn, link.renewal_due <= now) {
                (true, _) => RoundKind::Withdrawal,
                (false, true) => RoundKind::Renewal,
                (false, false) => RoundKind::Check,
            };
            link.round = Some(RegistrationRound::new(kind, Arc::clone(tables), &self.told));
        }
        let Some(round) = &mut link.round else {
            return Ok(());
        };
        if let Some(step) = round.next_step(&mut self.told) {
            let tables = Arc::clone(&round.tables);
            link.answer_due = Some(now.plus(ANSWER_TIMEOUT_MS));
            return link.ask(&step, &tables, cx);
        }
        self.health = match (round.kind, round.faults.is_empty()) {
            (RoundKind::Withdrawal, true) if round.was_registered => NameServerHealth::Unregistered,
            (RoundKind::Withdrawal, _) => NameServerHealth::Withdrawn,
            (_, true) => NameServerHealth::Registered,
            (_, false) => NameServerHealth::Faulty(round.faults.join("; ")),
        };
        if !self.told.addresses.is_empty() && !round.is_missing {
            self.listing = NameServerListing::Listed;
        }
        if round.kind == RoundKind::Renewal {
            link.renewal_due = now.plus(RENEWAL_INTERVAL_MS);
        }
        let pause_ms = match self.told.is_rejoining() && !self.is_withdrawn {
            true => REJOIN_INTERVAL_MS,
            false => CHECK_INTERVAL_MS,
        };
        // A change during the round has set an earlier time.
        link.round_due.get_or_insert(now.plus(pause_ms));
        link.round = None;
        Ok(())
    }

    /// Returns the number of bytes consumed. [`NameServerSession::advance`] must follow.
    pub fn receive(&mut self, bytes: &[u8], routes: &mut FoundRoutes) -> Result<usize, String> {
        let Some(link) = &mut self.link else {
            return Ok(bytes.len());
        };
        let mut consumed = 0;
        while let Some(frame) = link.calls.read(&bytes[consumed..]).map_err(unreadable)? {
            consumed += frame.consumed;
            match (frame.response, &mut link.round) {
                (Some((NameServerCall::Lookup(topic), answer)), _) => {
                    link.lookups -= 1;
                    if let Ok(route) = route_in(&answer) {
                        routes.set(&topic, route.queue_datas);
                    }
                }
                (Some((NameServerCall::Step(step), answer)), Some(round)) => {
                    link.answer_due = None;
                    self.listing = listing_after(self.listing, &step, &answer);
                    take_answer(step, &answer, round, &link.path, &mut self.told)?;
                }
                // A name server may notify brokers of others, which does not matter here.
                (None, _) | (_, None) => {}
            }
        }
        Ok(consumed)
    }
}

impl NameServerLink {
    fn ask(
        &mut self,
        step: &RegistrationStep,
        tables: &BrokerTables,
        cx: &mut Context<'_>,
    ) -> Result<(), String> {
        let (call, cluster) = (
            NameServerCall::Step(step.clone()),
            &*tables.settings.cluster,
        );
        match step {
            RegistrationStep::Register(entry) => {
                let topics = &tables.topics[&entry.name];
                let own_id = tables.groups.own_id();
                let slave_body = (entry.id != own_id).then(|| topics.slave_body());
                let role = tables.groups.serving.role.as_ref();
                let port = role.and_then(|role| role.replication_port);
                let host = entry.address.rsplit_once(':').map(|(host, _)| host);
                let replication = host.zip(port).map(|(host, port)| format!("{host}:{port}"));
                let header = OwnRegistration {
                    ha_server_addr: Some(replication.unwrap_or_default().into()),
                    // With this field, a name server that has no master takes the topics from a slave.
                    enables_acting_master: (own_id != MASTER).then_some(false),
                    compressed: Some(topics.is_compressed && slave_body.is_none()),
                    body_crc32: Some(
                        slave_body
                            .as_deref()
                            .map_or(topics.checksum, register_checksum),
                    ),
                    has_all_topics: Some(true),
                    ..header_of(entry, cluster)
                };
                let body = slave_body.as_ref().unwrap_or(&topics.body);
                self.call((RequestCode::RegisterBroker, &header, body), call, cx)
            }
            RegistrationStep::Unregister(entry) => {
                let header = header_of(entry, cluster);
                self.call((RequestCode::UnregisterBroker, &header, &[]), call, cx)
            }
            RegistrationStep::List | RegistrationStep::Verify => self.call(
                (RequestCode::GetBrokerClusterInfo, &EmptyHeader, &[]),
                call,
                cx,
            ),
            RegistrationStep::Probe(topic) => self.ask_route(topic, call, cx),
            RegistrationStep::Delete(topic) => {
                let header = DeleteTopic {
                    topic: topic.into(),
                    cluster_name: Some(cluster.into()),
                };
                self.call(
                    (RequestCode::DeleteTopicInNameServer, &header, &[]),
                    call,
                    cx,
                )
            }
        }
    }

    fn ask_route(
        &mut self,
        topic: &str,
        call: NameServerCall,
        cx: &mut Context<'_>,
    ) -> Result<(), String> {
        let header = RouteInfo {
            topic: topic.into(),
            accept_standard_json_only: None,
        };
        self.call((RequestCode::GetRouteInfoByTopic, &header, &[]), call, cx)
    }

    fn call<'h>(
        &mut self,
        request: (RequestCode, &impl Header<'h>, &[u8]),
        call: NameServerCall,
        cx: &mut Context<'_>,
    ) -> Result<(), String> {
        let (now, out) = (cx.steady_now(), cx.connections.out(self.session));
        let sent = self.calls.call(request, call, now.0, out);
        sent.map_err(|failure| failure.to_string())
    }
}

fn header_of<'h>(entry: &'h RegisteredAddress, cluster: &'h str) -> OwnRegistration<'h> {
    OwnRegistration {
        cluster_name: cluster.into(),
        broker_name: entry.name.as_str().into(),
        broker_addr: entry.address.as_str().into(),
        broker_id: entry.id,
        ..OwnRegistration::default()
    }
}

fn unreadable(failure: RequestFailure) -> String {
    let text = "it does not speak RocketMQ's protocol";
    match failure {
        RequestFailure::Malformed(error) => format!("{text}: {error}"),
        _ => text.to_owned(),
    }
}

/// A name server may tell its brokers to a peer whom it does not let register.
fn listing_after(
    known: NameServerListing,
    step: &RegistrationStep,
    answer: &CommandRef<'_>,
) -> NameServerListing {
    let is_denied = answer.response_code() == Some(ResponseCode::NoPermission);
    match step {
        _ if known == NameServerListing::Listed => known,
        RegistrationStep::List | RegistrationStep::Register(_) if is_denied => {
            NameServerListing::Refused
        }
        RegistrationStep::Register(_) => NameServerListing::Unlisted,
        _ => known,
    }
}

fn take_answer(
    step: RegistrationStep,
    answer: &CommandRef<'_>,
    round: &mut RegistrationRound,
    path: &NameServerPath,
    told: &mut RegisteredState,
) -> Result<(), String> {
    match (step, refusal_in(answer)) {
        (RegistrationStep::List | RegistrationStep::Verify, Some(reason)) => {
            let advice = match answer.response_code() {
                Some(ResponseCode::NoPermission) if !reason.contains("allowed_brokers") => {
                    "; see its rocketmq.allowed_brokers"
                }
                Some(_) | None => "",
            };
            return Err(format!("it refuses to list its brokers: {reason}{advice}"));
        }
        (RegistrationStep::List, None) => round.plan(&body_of(answer)?, path, told),
        (RegistrationStep::Verify, None) => round.verify(&body_of(answer)?),
        (RegistrationStep::Register(entry), None) => told.add(entry, &round.tables),
        (RegistrationStep::Register(entry), Some(reason)) => round.refused(&entry, &reason),
        (RegistrationStep::Unregister(entry), refusal) => {
            let RegisteredAddress { name, address, .. } = entry;
            let registered = &mut told.addresses;
            registered.retain(|it| it.name != name || it.address != address);
            let fault = refusal.map(|why| format!("it refuses to unregister {address}: {why}"));
            round.faults.extend(fault);
        }
        (RegistrationStep::Probe(topic), _) => {
            told.forget_deleted(&topic);
            round.remove_deleted(&topic, &route_in(answer)?, told);
        }
        (RegistrationStep::Delete(_), None) => {}
        (RegistrationStep::Delete(topic), Some(reason)) => {
            return Err(format!(
                "it refuses to delete the topic {topic:?}: {reason}"
            ));
        }
    }
    Ok(())
}

fn refusal_in(answer: &CommandRef<'_>) -> Option<String> {
    let remark = answer.remark.as_deref().unwrap_or_default();
    let is_refused = answer.response_code() != Some(ResponseCode::Success);
    is_refused.then(|| format!("{} (code {})", shown(remark), answer.code))
}

/// An empty route for an unknown topic.
fn route_in(answer: &CommandRef<'_>) -> Result<TopicRouteData, String> {
    match (answer.response_code(), refusal_in(answer)) {
        (Some(ResponseCode::TopicNotExist), _) => Ok(TopicRouteData::default()),
        (_, Some(reason)) => Err(format!("it refuses to tell a route: {reason}")),
        (_, None) => body_of(answer),
    }
}

fn body_of<T: Json>(answer: &CommandRef<'_>) -> Result<T, String> {
    from_slice(answer.body).map_err(|error| format!("its answer is unreadable: {error}"))
}
