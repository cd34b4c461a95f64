//! The users who are locked out, for `troika user check`. The [throttles](super::login_throttle) decide; this only
//! records it.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use broker::topology::Topology;

use super::login_throttle::GuessedUser;
use crate::logs::throttle::network;

/// The oldest gives way.
const RECORDED_MAX: usize = 1000;

/// Each has a count of its own.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LoginEntrance {
    Clients,
    /// The HTTP APIs and the console.
    Api,
}

#[derive(Clone)]
pub struct Lockout {
    /// With IPv6, that of the /64.
    pub address: IpAddr,
    pub entrance: LoginEntrance,
    pub(super) user: GuessedUser,
    pub(super) end: Instant,
}

#[derive(Default)]
pub struct Lockouts(Mutex<VecDeque<Lockout>>);

impl Lockout {
    pub fn time_left(&self) -> Duration {
        self.end.saturating_duration_since(Instant::now())
    }

    pub fn covers(&self, address: IpAddr, entrance: LoginEntrance) -> bool {
        self.address == network(address) && self.entrance == entrance
    }
}

impl Lockouts {
    pub(super) fn add(&self, lockout: Lockout) {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if all.len() == RECORDED_MAX {
            all.pop_front();
        }
        all.push_back(lockout);
    }

    /// Those that hold now for logins with this name.
    pub fn of(&self, name: &str, topology: &Topology) -> Vec<Lockout> {
        let stored = topology.user(name).map(|user| GuessedUser::stored(user));
        let typed = GuessedUser::typed(name, topology);
        let is_own = |it: &&Lockout| it.user == typed || Some(&it.user) == stored.as_ref();
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let open = all.iter().filter(|it| !it.time_left().is_zero());
        open.filter(is_own).cloned().collect()
    }
}
