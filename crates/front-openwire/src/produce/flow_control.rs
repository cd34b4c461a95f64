//! Decides whether a send or a commit may go on, must wait for space, or fails. [`super::blocked_sends`] keeps those
//! that wait.

use std::collections::BTreeSet;

use broker::id::Millis;
use broker::message_group::MessageGroupKey;
use declarations::activemq::destination::{DestinationName, split_composite};
use declarations::activemq::error::OpenwireError;
use openwire::{ExceptionClass, Message, ProducerId, TransactionInfo};

use crate::connection::{OpenwireConnection, OpenwireScope};
use crate::policy::memory_usage::DestinationRoom;
use crate::policy::system_usage::SystemStore;

/// What policies say about a command that adds messages.
#[derive(Default)]
pub(crate) struct SpaceRequest {
    /// The sends of one session of a client keep their order, as do those of a bridge to one destination. A commit has
    /// none: its session waits for it.
    pub lane: Option<i64>,
    /// Only those whose policy controls sends.
    places: Vec<DestinationName>,
    /// By [`SystemStore`]: whether it needs room there.
    needs_store: [bool; 2],
    /// The store that had no room when the request was last judged.
    full_store: Option<SystemStore>,
    producer: Option<ProducerId>,
    is_advised: bool,
    fails_at_once: bool,
    pub fails_at: Option<Millis>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum SpaceVerdict {
    Go,
    Wait,
    Fail,
}

impl SpaceRequest {
    /// Each place comes with whether its message is persistent.
    fn of(
        places: impl IntoIterator<Item = (DestinationName, bool)>,
        scope: &OpenwireScope<'_, '_>,
    ) -> SpaceRequest {
        let mut request = SpaceRequest::default();
        for (place, is_persistent) in places {
            if let Some(store) = SystemStore::of(place.kind, is_persistent) {
                request.needs_store[store as usize] = true;
            }
            let policy = scope.shared.settings.activemq.policies.of(&place);
            match policy.space_timeout_ms {
                Some(0) => request.fails_at_once = true,
                Some(ms) => {
                    request.fails_at = request
                        .fails_at
                        .into_iter()
                        .chain([scope.cx.now.plus(ms)])
                        .min()
                }
                None => {}
            }
            if policy.controls_sends() && request.places.last() != Some(&place) {
                request.places.push(place);
            }
        }
        request
    }

    /// Clients know the beginning of this text from ActiveMQ.
    pub fn error(&self) -> OpenwireError {
        let places: Vec<String> = self.places.iter().map(DestinationName::qualified).collect();
        let usual = "Usage Manager Memory Limit reached";
        let cause = self.full_store.map_or(usual, SystemStore::full_text);
        let message = format!("{cause} on {}", places.join(","));
        OpenwireError::new(ExceptionClass::ResourceAllocation, message)
    }
}

/// Whether anything but an alarm can hold a send back.
fn has_limits(scope: &OpenwireScope<'_, '_>) -> bool {
    scope.shared.policy_steps.admitting || scope.shared.system_usage.is_on
}

impl OpenwireConnection {
    pub fn space_for_message(
        &self,
        message: &Message<'_>,
        scope: &OpenwireScope<'_, '_>,
    ) -> SpaceRequest {
        let destination = message.destination.as_ref();
        let Some(destination) = destination.filter(|_| has_limits(scope)) else {
            return SpaceRequest::default();
        };
        let mut places = match self.recent.find(destination) {
            Some(place) => vec![place.clone()],
            None => split_composite(destination)
                .map(|(places, _)| places)
                .unwrap_or_default(),
        };
        // The send fails anyway.
        places.retain(|place| self.check_send(place, scope.cx).is_ok());
        let places = places.into_iter().map(|place| (place, message.persistent));
        let producer = message.producer_id.as_ref();
        // Sessions that do not exist share a lane, which limits the number of lanes.
        let known = producer.filter(|id| self.sessions.producer(id).is_some());
        let lane = match self.network {
            // A bridge has one session for all destinations. A full one must not hold back the others.
            Some(_) => MessageGroupKey::of(destination.physical_name.as_bytes())
                .0
                .cast_signed(),
            None => known.map_or(i64::MIN, |id| id.session_id),
        };
        SpaceRequest {
            lane: Some(lane),
            producer: known.cloned(),
            ..SpaceRequest::of(places, scope)
        }
    }

    pub fn space_for_commit(
        &self,
        info: &TransactionInfo,
        scope: &OpenwireScope<'_, '_>,
    ) -> SpaceRequest {
        let id = info.transaction_id.as_ref();
        let id = id.filter(|_| has_limits(scope));
        let transaction = id.and_then(|id| self.transactions.get(id).ok());
        let sends = transaction.into_iter().flat_map(|it| it.sends());
        let places = BTreeSet::from_iter(
            sends.flat_map(|send| send.destinations().map(|place| (place, send.persistent))),
        );
        let places = places.into_iter();
        SpaceRequest::of(places.map(|(place, it)| (place.clone(), it)), scope)
    }

    /// The verdict while an alarm is raised.
    pub fn judge_alarm(
        &mut self,
        request: &mut SpaceRequest,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> SpaceVerdict {
        let usage = match scope.shared.alarms.disk {
            true => "Main:store",
            false => "Main:memory",
        };
        for place in &request.places {
            self.advise_full(place, (usage, 0), request.producer.as_ref(), scope);
        }
        request.is_advised = true;
        match request.fails_at_once {
            true => SpaceVerdict::Fail,
            false => SpaceVerdict::Wait,
        }
    }

    /// The verdict of stores and destinations. After `Wait`, the connection is woken when it may have changed.
    pub fn judge_limits(
        &mut self,
        request: &mut SpaceRequest,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> SpaceVerdict {
        let needed = SystemStore::ALL.into_iter().zip(request.needs_store);
        for (store, _) in needed.filter(|(_, is_needed)| *is_needed) {
            let usage = &mut scope.shared.system_usage;
            match usage.room(store, request.fails_at_once, self.session, scope.cx) {
                DestinationRoom::Free => {}
                DestinationRoom::Unknown => return SpaceVerdict::Wait,
                DestinationRoom::Full { until, .. } => {
                    request.full_store = Some(store);
                    if request.fails_at_once {
                        return SpaceVerdict::Fail;
                    }
                    self.keep_alive.check_at(until);
                    return SpaceVerdict::Wait;
                }
            }
        }
        request.full_store = None;
        for place in &request.places {
            let policy = scope.shared.settings.activemq.policies.of(place);
            let Some(bytes_max) = policy.memory_limit(place.kind) else {
                continue;
            };
            match scope
                .shared
                .memory_usage
                .room(place, bytes_max, self.session, scope.cx)
            {
                DestinationRoom::Free => {}
                DestinationRoom::Unknown => return SpaceVerdict::Wait,
                DestinationRoom::Full { bytes, until } => {
                    if !std::mem::replace(&mut request.is_advised, true) {
                        let usage = format!("Main:memory:{}:memory", place.qualified());
                        self.advise_full(place, (&usage, bytes), request.producer.as_ref(), scope);
                    }
                    if request.fails_at_once {
                        return SpaceVerdict::Fail;
                    }
                    self.keep_alive.check_at(until);
                    return SpaceVerdict::Wait;
                }
            }
        }
        SpaceVerdict::Go
    }
}
