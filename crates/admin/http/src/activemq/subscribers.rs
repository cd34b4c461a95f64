//! Subscriptions to topics that outlive a request: a client gets the messages between its requests,
//! too. Queues need none, because each request takes one message.
//!
//! Caveat: ActiveMQ keeps clients with a `clientId` until they unsubscribe, also for queues.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

use broker::limits_met::Limit;
use openwire::{ConsumerId, Destination};
use server::system::fair_queue::displaced;
use tokio::time::interval;

use super::session::OpenwireSession;

/// The subscriptions of a client end when it sends no request for this time.
const IDLE_MAX: Duration = Duration::from_secs(30 * 60);
const EXPIRY_INTERVAL: Duration = Duration::from_secs(60);
/// If there are more, the user with the most loses the one that was idle for longest.
const SUBSCRIBERS_MAX: usize = 1024;
/// Topics of one client.
const TOPICS_MAX: usize = 64;

/// Who a client is. Users do not see each other's clients.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct SubscriberKey {
    pub user: String,
    pub client: ClientName,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) enum ClientName {
    /// The parameter `clientId`.
    Chosen(String),
    /// The cookie that the server has given.
    Cookie(String),
}

/// A connection with a consumer for each topic.
pub(super) struct Subscriber {
    pub session: OpenwireSession,
    topics: HashMap<Destination, ConsumerId>,
}

enum SubscriberState<S = Subscriber> {
    Idle {
        since: Instant,
        subscriber: S,
    },
    /// A request waits for a message.
    Busy,
}

#[derive(Default)]
pub(super) struct Subscribers(Mutex<HashMap<SubscriberKey, SubscriberState>>);

/// The only request of its client at this time. If it is dropped without [`TakenSubscriber::keep`],
/// the client has no subscription any more.
pub(super) struct TakenSubscriber {
    subscribers: Arc<Subscribers>,
    key: SubscriberKey,
    kept: Option<Subscriber>,
}

impl Subscriber {
    pub fn new(session: OpenwireSession) -> Subscriber {
        Subscriber {
            session,
            topics: HashMap::new(),
        }
    }

    pub fn consumer(&self, topic: &Destination) -> Option<ConsumerId> {
        self.topics.get(topic).cloned()
    }

    /// `false`: the client has too many topics.
    pub fn add(&mut self, topic: &Destination, consumer: &ConsumerId) -> bool {
        let has_room = self.topics.len() < TOPICS_MAX;
        if has_room {
            self.topics.insert(topic.clone(), consumer.clone());
        }
        has_room
    }

    pub fn remove(&mut self, topic: &Destination) -> Option<ConsumerId> {
        self.topics.remove(topic)
    }

    pub fn is_empty(&self) -> bool {
        self.topics.is_empty()
    }
}

impl Subscribers {
    fn locked(&self) -> MutexGuard<'_, HashMap<SubscriberKey, SubscriberState>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// `Some` if this client would replace another.
    pub fn limit_met(&self, key: &SubscriberKey) -> Option<Limit> {
        let all = self.locked();
        let is_full = all.len() >= SUBSCRIBERS_MAX && !all.contains_key(key);
        is_full.then_some(Limit::fixed("clients that receive from topics over HTTP"))
    }

    /// Takes the client of a request, if it is known. `None`: another request of it is waiting.
    pub fn take(
        self: &Arc<Subscribers>,
        key: SubscriberKey,
    ) -> Option<(TakenSubscriber, Option<Subscriber>)> {
        let mut all = self.locked();
        if !all.contains_key(&key) {
            make_room(&mut all);
        }
        let subscriber = match all.insert(key.clone(), SubscriberState::Busy) {
            Some(SubscriberState::Busy) => return None,
            Some(SubscriberState::Idle { subscriber, .. }) => Some(subscriber),
            None => None,
        };
        let taken = TakenSubscriber {
            subscribers: Arc::clone(self),
            key,
            kept: None,
        };
        Some((taken, subscriber))
    }

    /// Ends the subscriptions of a client.
    pub fn remove(&self, key: &SubscriberKey) {
        // A waiting request keeps its session to the end.
        self.locked().remove(key);
    }

    /// Ends the subscriptions of clients that have gone, for as long as the server runs.
    pub async fn expire(subscribers: Weak<Subscribers>) {
        let mut ticks = interval(EXPIRY_INTERVAL);
        loop {
            ticks.tick().await;
            let Some(subscribers) = subscribers.upgrade() else {
                return;
            };
            subscribers.locked().retain(|_, state| match state {
                SubscriberState::Idle { since, .. } => since.elapsed() < IDLE_MAX,
                SubscriberState::Busy => true,
            });
        }
    }
}

/// Clients whose request waits stay: the connections limit their number.
fn make_room<S>(all: &mut HashMap<SubscriberKey, SubscriberState<S>>) {
    while all.len() >= SUBSCRIBERS_MAX {
        let clients = all.iter().map(|(key, state)| match state {
            SubscriberState::Idle { since, .. } => (&key.user, 1, (false, Some(*since)), Some(key)),
            SubscriberState::Busy => (&key.user, 1, (true, None), None),
        });
        let Some(key) = displaced(clients).flatten().cloned() else {
            return;
        };
        all.remove(&key);
    }
}

impl TakenSubscriber {
    /// Keeps the subscriptions for the next request.
    pub fn keep(mut self, subscriber: Subscriber) {
        self.kept = Some(subscriber);
    }
}

impl Drop for TakenSubscriber {
    fn drop(&mut self) {
        let mut all = self.subscribers.locked();
        if !matches!(all.get(&self.key), Some(SubscriberState::Busy)) {
            // The client has unsubscribed meanwhile.
            return;
        }
        match self.kept.take() {
            Some(subscriber) => {
                let since = Instant::now();
                all.insert(
                    self.key.clone(),
                    SubscriberState::Idle { since, subscriber },
                );
            }
            None => drop(all.remove(&self.key)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_ends_no_subscription_of_another() {
        let key = |user: &str, number: usize| SubscriberKey {
            user: user.into(),
            client: ClientName::Chosen(number.to_string()),
        };
        let idle = || SubscriberState::Idle {
            since: Instant::now(),
            subscriber: (),
        };
        for is_waiting in [false, true] {
            let mut all = HashMap::from([(key("ann", 0), idle())]);
            for number in 0..SUBSCRIBERS_MAX + 5 {
                make_room(&mut all);
                let state = if is_waiting {
                    SubscriberState::Busy
                } else {
                    idle()
                };
                all.insert(key("bob", number), state);
            }
            assert!(all.contains_key(&key("ann", 0)));
            assert_eq!(all.contains_key(&key("bob", 0)), is_waiting);
        }
    }
}
