//! Limits how many operations run at the same time, so that no user and no network can take all
//! places.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use broker::shared_table::{HolderKind, SharedTable, TableHolder, TableRelease, TableUsage};
use control::tables::ServiceTable;
use server::logs::throttle::network;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::login::ApiUser;
use super::service::acquire;

/// Places that one administrator leaves free, and all other users together.
const KEPT_FREE: usize = 2;
/// Operators see the places of a user who has had operations without a pause for this time. A page of the console
/// uses its whole share for a moment.
const BUSY_MIN: Duration = Duration::from_secs(10);

pub(super) struct FairSlots {
    count: usize,
    all: Arc<Semaphore>,
    /// For all users but administrators.
    ordinary: Arc<Semaphore>,
    /// By name, and whether the user is an administrator.
    users: Arc<Mutex<HashMap<(String, bool), UserSlots>>>,
}

struct UserSlots {
    free: Arc<Semaphore>,
    share: usize,
    since: Instant,
}

impl FairSlots {
    pub fn new(count: usize) -> FairSlots {
        FairSlots {
            count,
            all: Arc::new(Semaphore::new(count)),
            ordinary: Arc::new(Semaphore::new(count - KEPT_FREE)),
            users: Arc::default(),
        }
    }

    /// Waits for a place. An ordinary user gets half of those that ordinary users share. The thread of
    /// the operation must hold the result, because it goes on when the client leaves.
    pub async fn acquire(&self, user: &ApiUser) -> Vec<OwnedSemaphorePermit> {
        let is_administrator = user.is_administrator();
        let own = {
            let mut users = self.users.lock().unwrap_or_else(PoisonError::into_inner);
            // Each waiting or running operation has a reference.
            users.retain(|_, own| Arc::strong_count(&own.free) > 1);
            let share = match is_administrator {
                true => self.count - KEPT_FREE,
                false => (self.count - KEPT_FREE) / 2,
            };
            let own = users.entry((user.identity.id().to_string(), is_administrator));
            let own = own.or_insert_with(|| UserSlots {
                free: Arc::new(Semaphore::new(share)),
                share,
                since: Instant::now(),
            });
            Arc::clone(&own.free)
        };
        let mut permits = vec![acquire(&own).await];
        if !is_administrator {
            permits.push(acquire(&self.ordinary).await);
        }
        permits.push(acquire(&self.all).await);
        permits
    }

    /// These places as operators see them.
    pub fn table(&self, name: &'static str) -> ServiceTable {
        let (users, limit) = (Arc::clone(&self.users), self.count);
        let usage = move || {
            busy_users(
                &users.lock().unwrap_or_else(PoisonError::into_inner),
                limit,
                Instant::now(),
            )
        };
        SharedTable {
            name,
            unit: "places for requests",
            usage: Box::new(usage),
            release: TableRelease::Advice(
                "a place is free again when its request is done, or its body has not arrived in 60 s",
            ),
        }
    }
}

fn busy_users(
    users: &HashMap<(String, bool), UserSlots>,
    limit: usize,
    now: Instant,
) -> TableUsage {
    let busy = users.iter().filter(|(_, own)| now >= own.since + BUSY_MIN);
    let holders = busy.map(|((name, _), own)| {
        let room = own.free.available_permits();
        TableHolder {
            name: name.as_str().into(),
            held: own.share - room,
            room,
        }
    });
    let holders = Vec::from_iter(holders.filter(|holder| holder.held > 0));
    let held: usize = holders.iter().map(|holder| holder.held).sum();
    TableUsage {
        // An operation that waits for a common place has one of its user.
        used: held.min(limit),
        limit,
        kind: HolderKind::User,
        holders,
    }
}

/// Places for requests without a user. Only a few of each network wait for one, so a stranger hardly
/// delays other networks.
pub(super) struct NetworkSlots {
    all: Arc<Semaphore>,
    share: usize,
    networks: Mutex<HashMap<IpAddr, Arc<Semaphore>>>,
}

impl NetworkSlots {
    /// A network gets all places but one.
    pub fn new(count: usize) -> NetworkSlots {
        NetworkSlots::with_share(count, count - 1)
    }

    pub fn with_share(count: usize, share: usize) -> NetworkSlots {
        NetworkSlots {
            all: Arc::new(Semaphore::new(count)),
            share,
            networks: Mutex::default(),
        }
    }

    /// Waits for a place. The thread of the operation must hold the result.
    pub async fn acquire(&self, remote: IpAddr) -> [OwnedSemaphorePermit; 2] {
        let own = {
            let mut networks = self.networks.lock().unwrap_or_else(PoisonError::into_inner);
            // Each waiting or running operation has a reference.
            networks.retain(|_, own| Arc::strong_count(own) > 1);
            let own = networks.entry(network(remote));
            Arc::clone(own.or_insert_with(|| Arc::new(Semaphore::new(self.share))))
        };
        [acquire(&own).await, acquire(&self.all).await]
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn users_leave_places_to_others_and_to_administrators() {
        let slots = FairSlots::new(8);
        let take_all = |name: &str, tag: &str| {
            let user = ApiUser {
                identity: gateway::access::User::with_id(name),
                name: name.into(),
                tags: vec![tag.into()],
            };
            std::iter::from_fn(|| slots.acquire(&user).now_or_never()).collect::<Vec<_>>()
        };
        let taken = ["a", "b", "c"].map(|name| take_all(name, "management"));
        assert_eq!(taken.each_ref().map(Vec::len), [3, 3, 0]);
        assert_eq!(take_all("ops", "administrator").len(), 2);
        let usage = |after| busy_users(&slots.users.lock().unwrap(), 8, Instant::now() + after);
        assert_eq!((usage(BUSY_MIN).used, usage(BUSY_MIN).held_by("a")), (6, 3));
        drop(taken);
        assert_eq!(take_all("ops", "administrator").len(), 6);
    }

    #[test]
    fn a_network_leaves_a_place_to_others() {
        let slots = NetworkSlots::new(3);
        let take_all = |host: u8| {
            let take = || slots.acquire([10, 0, 0, host].into()).now_or_never();
            std::iter::from_fn(take).collect::<Vec<_>>()
        };
        assert_eq!([1, 2].map(take_all).each_ref().map(Vec::len), [2, 1]);
    }
}
