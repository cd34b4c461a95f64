//! The connections of one port. When it is full, a new one replaces another, so that idle or slow
//! clients cannot keep out a probe or an administrator.

use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use server::logs::throttle::network;
use server::system::fair_queue::displaced;
use tokio::task::AbortHandle;

pub(super) struct PortConnections {
    count_max: usize,
    connections: Vec<PortConnection>,
}

struct PortConnection {
    network: IpAddr,
    activity: ConnectionActivity,
    task: AbortHandle,
}

/// Whether a request of a connection is being answered, and since when that is so.
#[derive(Clone)]
pub(super) struct ConnectionActivity(Arc<Mutex<(bool, Instant)>>);

impl ConnectionActivity {
    pub fn new() -> ConnectionActivity {
        ConnectionActivity(Arc::new(Mutex::new((false, Instant::now()))))
    }

    pub fn set_busy(&self, is_busy: bool) {
        *self.locked() = (is_busy, Instant::now());
    }

    fn locked(&self) -> MutexGuard<'_, (bool, Instant)> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl PortConnections {
    pub fn new(count_max: usize) -> PortConnections {
        PortConnections {
            count_max,
            connections: Vec::new(),
        }
    }

    /// Returns whether another connection was ended for this one: of the network that has the most,
    /// the one that is idle longest, or else the oldest request.
    pub fn add(&mut self, remote: IpAddr, activity: ConnectionActivity, task: AbortHandle) -> bool {
        self.connections.retain(|one| !one.task.is_finished());
        let is_full = self.connections.len() >= self.count_max;
        if is_full {
            let all = self.connections.iter().enumerate();
            let all = all.map(|(at, one)| (one.network, 1, *one.activity.locked(), at));
            if let Some(at) = displaced(all) {
                self.connections.swap_remove(at).task.abort();
            }
        }
        self.connections.push(PortConnection {
            network: network(remote),
            activity,
            task,
        });
        is_full
    }
}

impl Drop for PortConnections {
    fn drop(&mut self) {
        self.connections.iter().for_each(|one| one.task.abort());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_crowd_replaces_only_its_own_idle_connections() {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .build()
            .unwrap();
        let mut open = PortConnections::new(4);
        let mut add = |host: u8, is_busy| {
            let (activity, task) = (
                ConnectionActivity::new(),
                runtime.spawn(std::future::pending::<()>()),
            );
            activity.set_busy(is_busy);
            open.add([10, 0, 0, host].into(), activity, task.abort_handle());
            task
        };
        let kept = [add(1, false), add(2, true)];
        let crowd: Vec<_> = (0..10).map(|_| add(2, false)).collect();
        runtime.block_on(tokio::task::yield_now());
        assert!(kept.iter().all(|task| !task.is_finished()));
        assert_eq!(crowd.iter().filter(|task| task.is_finished()).count(), 8);
    }
}
