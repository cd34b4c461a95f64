//! The conversation with one foreign name server, without I/O. Times are those of any steady clock.
//!
//! It runs [rounds](super::round), one request at a time: after connecting, after each change, and every
//! [`CHECK_INTERVAL`]. An error means that the connection must be closed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use remoting::body::{TopicRouteData, from_slice, register_checksum};
use remoting::client::RemotingClient;
use remoting::json::Json;
use remoting::{CommandRef, Opaque, RequestCode, ResponseCode};

use super::listing::{BrokerTables, REGISTRAR_VERSION};
use super::own_address::NameServerPath;
use super::round::{
    RegisteredAddress, RegisteredState, RegistrationRound, RegistrationStep, RoundKind, shown,
};
use super::{ALL_TOPICS_FIELD, RegistrarReport};
use crate::broker_groups::MASTER;

/// Between two looks at the name server's brokers.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Between two registrations, if nothing changes.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(30);
const REJOIN_INTERVAL: Duration = Duration::from_millis(5);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// Of unanswered requests for routes.
const LOOKUPS_MAX: usize = 1024;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum NameServerHealth {
    /// No round has ended yet.
    #[default]
    Unknown,
    /// It is a node of this broker.
    Itself,
    Registered,
    Withdrawn,
    Faulty(String),
}

#[derive(Default)]
pub struct NameServerSession {
    health: NameServerHealth,
    tables: Option<Arc<BrokerTables>>,
    is_withdrawn: bool,
    told: RegisteredState,
    link: Option<NameServerLink>,
}

/// What ends with a connection.
struct NameServerLink {
    path: NameServerPath,
    client: RemotingClient,
    round: Option<RegistrationRound>,
    /// The request of the round that waits for its answer, and until when.
    asked: Option<(Opaque, RegistrationStep, Duration)>,
    lookups: BTreeMap<Opaque, Box<str>>,
    round_due: Option<Duration>,
    renewal_due: Duration,
}

impl NameServerSession {
    pub fn health(&self) -> &NameServerHealth {
        &self.health
    }

    pub fn set_tables(&mut self, tables: Arc<BrokerTables>) {
        self.tables = Some(tables);
        self.hurry();
    }

    /// Unregisters, until [`NameServerSession::resume`].
    pub fn withdraw(&mut self) {
        self.is_withdrawn = true;
        self.hurry();
    }

    pub fn resume(&mut self) {
        self.is_withdrawn = false;
        self.hurry();
    }

    fn hurry(&mut self) {
        if let Some(link) = &mut self.link {
            link.round_due = Some(Duration::ZERO);
        }
    }

    pub fn connected(&mut self, path: NameServerPath) {
        self.link = Some(NameServerLink {
            path,
            client: RemotingClient::new(REGISTRAR_VERSION),
            round: None,
            asked: None,
            lookups: BTreeMap::new(),
            round_due: Some(Duration::ZERO),
            renewal_due: Duration::ZERO,
        });
    }

    /// There is no connection, for this reason.
    pub fn disconnected(&mut self, reason: String) {
        self.link = None;
        // A node of this broker that is down has its own finding.
        if self.health != NameServerHealth::Itself {
            self.health = NameServerHealth::Faulty(reason);
        }
    }

    /// Whether it can be asked for routes.
    pub fn is_connected(&self) -> bool {
        self.link.is_some() && self.health != NameServerHealth::Itself
    }

    /// When [`NameServerSession::advance`] has something to do.
    pub fn deadline(&self) -> Option<Duration> {
        let link = self.link.as_ref().filter(|_| self.tables.is_some())?;
        match &link.asked {
            Some((_, _, until)) => Some(*until),
            None => link.round_due,
        }
    }

    /// Asks for a route, which [`NameServerSession::receive`] reports.
    pub fn find_route(&mut self, topic: Box<str>, out: &mut Vec<u8>) {
        if let Some(link) = &mut self.link
            && link.lookups.len() < LOOKUPS_MAX
        {
            let (code, fields) = (RequestCode::GetRouteInfoByTopic, [("topic", &*topic)]);
            let opaque = link.client.request_fields(code, &fields, &[], out);
            link.lookups.insert(opaque, topic);
        }
    }

    /// Appends the next request if one is due.
    pub fn advance(&mut self, now: Duration, out: &mut Vec<u8>) -> Result<(), String> {
        let (Some(link), Some(tables)) = (&mut self.link, &self.tables) else {
            return Ok(());
        };
        if let Some((_, _, until)) = &link.asked {
            return match *until <= now {
                true => Err(format!("no answer in {} s", ANSWER_TIMEOUT.as_secs())),
                false => Ok(()),
            };
        }
        if link.path.leads_to_itself(tables) {
            (self.health, link.round_due) = (NameServerHealth::Itself, None);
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
            let opaque = write_request(&step, &round.tables, &mut link.client, out);
            link.asked = Some((opaque, step, now + ANSWER_TIMEOUT));
            return Ok(());
        }
        self.health = match (round.kind, round.faults.is_empty()) {
            (RoundKind::Withdrawal, _) => NameServerHealth::Withdrawn,
            (_, true) => NameServerHealth::Registered,
            (_, false) => NameServerHealth::Faulty(round.faults.join("; ")),
        };
        if round.kind == RoundKind::Renewal {
            link.renewal_due = now + RENEWAL_INTERVAL;
        }
        let pause = match self.told.is_rejoining() && !self.is_withdrawn {
            true => REJOIN_INTERVAL,
            false => CHECK_INTERVAL,
        };
        // A change during the round has set an earlier time.
        link.round_due.get_or_insert(now + pause);
        link.round = None;
        Ok(())
    }

    /// Takes bytes of the name server. [`NameServerSession::advance`] must follow.
    pub fn receive(&mut self, bytes: &[u8]) -> Result<Vec<RegistrarReport>, String> {
        let Some(link) = &mut self.link else {
            return Ok(Vec::new());
        };
        let mut reports = Vec::new();
        let mut failure = None;
        let read = link.client.receive(bytes, |answer| {
            // A name server may notify brokers of others, which does not matter here.
            if !answer.is_response() {
                return Ok::<(), String>(());
            }
            if let Some(topic) = link.lookups.remove(&answer.opaque) {
                let queues = route_in(answer).map(|route| route.queue_datas).ok();
                reports.extend(queues.map(|queues| RegistrarReport::Route { topic, queues }));
            } else if let Some((_, step, _)) = link.asked.take_if(|it| it.0 == answer.opaque)
                && let Some(round) = &mut link.round
            {
                failure = take_answer(step, answer, round, &link.path, &mut self.told).err();
            }
            Ok(())
        });
        read.map_err(|error| format!("it does not speak RocketMQ's protocol: {error}"))?;
        failure.map_or(Ok(reports), Err)
    }
}

fn write_request(
    step: &RegistrationStep,
    tables: &BrokerTables,
    client: &mut RemotingClient,
    out: &mut Vec<u8>,
) -> Opaque {
    let cluster = ("clusterName", &*tables.settings.cluster);
    let mut about = |code, it: &RegisteredAddress, more: &[(&str, &str)], body: &[u8]| {
        let id = it.id.to_string();
        let (name, address) = (("brokerName", &*it.name), ("brokerAddr", &*it.address));
        let fields = [&[cluster, name, address, ("brokerId", &*id)], more].concat();
        client.request_fields(code, &fields, body, out)
    };
    match step {
        RegistrationStep::Register(entry) => {
            let topics = &tables.topics[&entry.name];
            let slave_body = (entry.id != MASTER).then(|| topics.slave_body());
            let body = slave_body.as_ref().unwrap_or(&topics.body);
            let is_compressed = (topics.is_compressed && slave_body.is_none()).to_string();
            let checksum = register_checksum(body).to_string();
            let more = [
                // No foreign slave can copy this broker.
                ("haServerAddr", ""),
                ("compressed", &*is_compressed),
                ("bodyCrc32", &*checksum),
                (ALL_TOPICS_FIELD, "true"),
            ];
            about(RequestCode::RegisterBroker, entry, &more, body)
        }
        RegistrationStep::Unregister(entry) => {
            about(RequestCode::UnregisterBroker, entry, &[], &[])
        }
        RegistrationStep::List | RegistrationStep::Verify => {
            client.request_fields(RequestCode::GetBrokerClusterInfo, &[], &[], out)
        }
        RegistrationStep::Probe(topic) => {
            let fields = [("topic", &**topic)];
            client.request_fields(RequestCode::GetRouteInfoByTopic, &fields, &[], out)
        }
        RegistrationStep::Delete(topic) => {
            let fields = [("topic", &**topic), cluster];
            client.request_fields(RequestCode::DeleteTopicInNameServer, &fields, &[], out)
        }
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
                Some(ResponseCode::NoPermission) => "; see its rocketmq.allowed_brokers",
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
