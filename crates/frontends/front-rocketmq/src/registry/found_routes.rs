//! The routes that foreign name servers have told, for request 400.
//!
//! The first request for a topic waits for its route. Later ones are answered from the last route, and renew it. So
//! assignments stay as they are while no name server answers.

use std::collections::BTreeMap;

use declarations::rocketmq::topic;
use gateway::clock::SteadyTime;
use remoting::body::QueueData;

use super::foreign_brokers::GROUPS_MAX;
use crate::connection::Responder;
use crate::coordinator::RocketmqCoordinator;

const ROUTES_MAX: usize = 10_000;
const WAITING_MAX: usize = 1024;
/// A larger request does not wait.
const WAITING_FRAME_BYTES_MAX: usize = 4096;
/// Clients wait for 3 s.
const WAIT_MS: u64 = 2_000;
/// A route is asked for at most this often.
const RENEW_MS: u64 = 5_000;
/// A route that no client has needed for this long is dropped.
const UNUSED_MS: u64 = 120_000;
/// The limit of queues of a topic on all foreign brokers. With more, request 400 assigns nothing.
const QUEUES_MAX: u64 = 65_536;

#[derive(Default)]
pub struct FoundRoutes {
    routes: BTreeMap<Box<str>, FoundRoute>,
    /// For the registrar.
    wanted: Vec<Box<str>>,
    /// The oldest is the first.
    waiting: Vec<WaitingAssignment>,
}

struct FoundRoute {
    /// `None` until a name server has answered.
    queues: Option<Vec<QueueData>>,
    asked: SteadyTime,
}

pub struct WaitingAssignment {
    pub responder: Responder,
    pub frame: Vec<u8>,
    topic: Box<str>,
    until: SteadyTime,
}

impl FoundRoutes {
    /// Asks for the route if that is due. Returns whether the request waits for it.
    pub fn need(
        &mut self,
        topic: &str,
        responder: Responder,
        frame: &[u8],
        now: SteadyTime,
    ) -> bool {
        let is_new = !self.routes.contains_key(topic);
        if !self.has_room_for(topic) {
            return false;
        }
        let route = self.routes.entry(topic.into()).or_insert(FoundRoute {
            queues: None,
            asked: now,
        });
        let pause_ms = route.queues.as_ref().map_or(WAIT_MS, |_| RENEW_MS);
        if is_new || now.since(route.asked) >= pause_ms {
            route.asked = now;
            self.wanted.push(topic.into());
        }
        let waits = route.queues.is_none()
            && self.waiting.len() < WAITING_MAX
            && frame.len() <= WAITING_FRAME_BYTES_MAX;
        self.waiting.extend(waits.then(|| WaitingAssignment {
            responder,
            frame: frame.to_vec(),
            topic: topic.into(),
            until: now.plus(WAIT_MS),
        }));
        waits
    }

    pub fn take_wanted(&mut self) -> Vec<Box<str>> {
        std::mem::take(&mut self.wanted)
    }

    pub fn has_room_for(&self, topic: &str) -> bool {
        self.routes.len() < ROUTES_MAX || self.routes.contains_key(topic)
    }

    pub fn set(&mut self, topic: &str, queues: Vec<QueueData>) {
        let is_sane = queues.len() <= GROUPS_MAX
            && (queues.iter())
                .all(|data| data.broker_name.len() <= super::requests::NAME_BYTES_MAX);
        if let Some(route) = self.routes.get_mut(topic).filter(|_| is_sane) {
            route.queues = Some(queues);
        }
    }

    /// The requests that need not wait any longer.
    pub fn take_ready(&mut self, now: SteadyTime) -> Vec<WaitingAssignment> {
        let all = std::mem::take(&mut self.waiting).into_iter();
        let (ready, waiting) = all.partition(|it: &WaitingAssignment| {
            it.until <= now || self.queues_of(&it.topic).is_some()
        });
        self.waiting = waiting;
        ready
    }

    pub fn deadline(&self) -> Option<SteadyTime> {
        self.waiting.first().map(|oldest| oldest.until)
    }

    pub fn expire(&mut self, now: SteadyTime) {
        let routes = &mut self.routes;
        routes.retain(|_, route| now.since(route.asked) < UNUSED_MS);
    }

    fn queues_of(&self, topic: &str) -> Option<&[QueueData]> {
        self.routes.get(topic)?.queues.as_deref()
    }
}

impl RocketmqCoordinator {
    /// The readable queues of a topic on foreign brokers, as broker name and queue id. `None` if they are unknown.
    pub fn foreign_queues(&self, topic: &str) -> Option<Vec<(&str, u32)>> {
        let told = match self.settings.rocketmq.name_servers.is_empty() {
            true => &[],
            false => self.registry.routes.queues_of(topic)?,
        };
        let told = told.iter();
        let told = told.map(|data| (&*data.broker_name, data.perm, data.read_queue_nums));
        let registered = self.registry.brokers.queues_of(topic).into_iter();
        let registered = registered.map(|(name, it)| (name, it.permissions, it.read));
        let is_foreign = |name: &str| self.settings.broker_names().all(|own| own != name);
        let counts: BTreeMap<&str, u32> = told
            .chain(registered)
            .filter(|(name, perm, _)| is_foreign(name) && *perm as u32 & topic::READ != 0)
            .map(|(name, _, count)| (name, u32::try_from(count).unwrap_or(0)))
            .collect();
        let total: u64 = counts.values().copied().map(u64::from).sum();
        let of_broker = |(name, count)| (0..count).map(move |queue| (name, queue));
        (total <= QUEUES_MAX).then(|| counts.into_iter().flat_map(of_broker).collect())
    }
}
