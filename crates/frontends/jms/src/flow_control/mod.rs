//! Decides whether a send or a commit may go on, must wait for space, or fails. The front end keeps those that wait.

pub(crate) mod memory_usage;
pub(crate) mod system_usage;

use broker::id::{Millis, SessionId};
use broker::limits_met::Limit;
use declarations::activemq::destination::DestinationName;
use declarations::activemq::error::OpenwireError;
use gateway::frontend::{Alarms, Context};
use openwire::ExceptionClass;

use crate::advisory::Advisory;
use crate::state::JmsState;
use memory_usage::DestinationRoom;
use system_usage::SystemStore;

/// What policies say about a command that adds messages.
#[derive(Default)]
pub struct SpaceRequest {
    /// Only those whose policy controls sends.
    places: Vec<DestinationName>,
    /// By [`SystemStore`]: whether it needs room there.
    needs_store: [bool; 2],
    /// The store that had no room when the request was last judged.
    full_store: Option<SystemStore>,

    is_advised: bool,
    fails_at_once: bool,
    pub fails_at: Option<Millis>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum SpaceVerdict {
    Go,
    /// The request must be judged again at this time. Without one, when the alarm ends or the session is woken.
    Wait(Option<Millis>),
    Fail,
}

impl SpaceRequest {
    /// Clients know the beginning of this text from ActiveMQ.
    pub fn error(&self) -> OpenwireError {
        let places: Vec<String> = self.places.iter().map(DestinationName::qualified).collect();
        let usual = "Usage Manager Memory Limit reached";
        let cause = self.full_store.map_or(usual, SystemStore::full_text);
        let message = format!("{cause} on {}", places.join(","));
        OpenwireError::new(ExceptionClass::ResourceAllocation, message)
    }

    fn refused(&self, until: Option<Millis>) -> SpaceVerdict {
        match self.fails_at_once {
            true => SpaceVerdict::Fail,
            false => SpaceVerdict::Wait(until),
        }
    }
}

impl JmsState {
    /// Whether anything but an alarm can hold a send back.
    pub fn has_limits(&self) -> bool {
        self.policy_steps.admitting || self.system_usage.is_on
    }

    /// Whether the next send must be judged.
    #[inline]
    pub fn may_be_full(&self) -> bool {
        self.policy_steps.admitting || self.system_usage.may_be_full
    }

    /// Each place comes with whether its message is persistent.
    pub fn request_space(
        &self,
        places: impl IntoIterator<Item = (DestinationName, bool)>,
        now: Millis,
    ) -> SpaceRequest {
        let mut request = SpaceRequest::default();
        for (place, is_persistent) in places {
            if let Some(store) = SystemStore::of(place.kind, is_persistent) {
                request.needs_store[store as usize] = true;
            }
            let policy = self.settings.policies.of(&place);
            match policy.space_timeout_ms {
                Some(0) => request.fails_at_once = true,
                Some(ms) => {
                    let at = now.plus(ms);
                    request.fails_at = Some(request.fails_at.map_or(at, |known| known.min(at)));
                }
                None => {}
            }
            if policy.controls_sends() && request.places.last() != Some(&place) {
                request.places.push(place);
            }
        }
        request
    }

    /// The verdict while an alarm is raised, and the advisories to send.
    pub fn judge_alarm(
        &self,
        request: &mut SpaceRequest,
        alarms: Alarms,
    ) -> (SpaceVerdict, Vec<Advisory>) {
        let usage = match alarms.disk {
            true => "Main:store",
            false => "Main:memory",
        };
        request.is_advised = true;
        let places = request.places.iter();
        let advisories = places.flat_map(|place| self.advisories_of_full(place, usage, 0));
        (request.refused(None), advisories.collect())
    }

    /// The verdict of stores and destinations, and the advisories to send.
    pub fn judge_limits(
        &mut self,
        request: &mut SpaceRequest,
        session: SessionId,
        cx: &mut Context<'_>,
    ) -> (SpaceVerdict, Vec<Advisory>) {
        let needed = SystemStore::ALL.into_iter().zip(request.needs_store);
        for (store, _) in needed.filter(|(_, is_needed)| *is_needed) {
            match (self.system_usage).room(store, request.fails_at_once, session, cx) {
                DestinationRoom::Free => {}
                DestinationRoom::Unknown => return (SpaceVerdict::Wait(None), Vec::new()),
                DestinationRoom::Full { until, .. } => {
                    if request.full_store.replace(store).is_none() {
                        let key = "activemq.store_usage or activemq.temp_usage";
                        cx.topology
                            .limit_met(session, Limit::set_by("bytes in ActiveMQ's stores", key));
                    }
                    return (request.refused(Some(until)), Vec::new());
                }
            }
        }
        request.full_store = None;
        for place in &request.places {
            let Some(bytes_max) = self.settings.policies.of(place).memory_limit(place.kind) else {
                continue;
            };
            match self.memory_usage.room(place, bytes_max, session, cx) {
                DestinationRoom::Free => {}
                DestinationRoom::Unknown => return (SpaceVerdict::Wait(None), Vec::new()),
                DestinationRoom::Full { bytes, until } => {
                    let mut advisories = Vec::new();
                    if !std::mem::replace(&mut request.is_advised, true) {
                        let limit =
                            Limit::set_by("bytes of a destination", "memory_limit of its policy");
                        cx.topology
                            .limits_met()
                            .note(limit, cx.topology.party_of(session).about(&place.name));
                        let usage = format!("Main:memory:{}:memory", place.qualified());
                        advisories = self.advisories_of_full(place, &usage, bytes);
                    }
                    return (request.refused(Some(until)), advisories);
                }
            }
        }
        (SpaceVerdict::Go, Vec::new())
    }
}
