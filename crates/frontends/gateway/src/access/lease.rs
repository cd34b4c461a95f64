//! Ties logins to the settings that have admitted them.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Shared by all logins of one step of a chain. A reload that changes or removes the step revokes it.
#[derive(Clone, Debug, Default)]
pub struct LoginLease(Arc<LeaseState>);

#[derive(Debug, Default)]
struct LeaseState {
    settings: u64,
    serial: u64,
    is_revoked: AtomicBool,
}

impl LoginLease {
    pub fn new(settings: u64, serial: u64) -> LoginLease {
        LoginLease(Arc::new(LeaseState {
            settings,
            serial,
            is_revoked: AtomicBool::new(false),
        }))
    }

    /// A digest of the step and of the settings of its backends, without their secrets. It is the same on all nodes
    /// that have those.
    pub fn settings(&self) -> u64 {
        self.0.settings
    }

    /// Tells it from the other leases of its node.
    pub fn serial(&self) -> u64 {
        self.0.serial
    }

    /// Open connections end with [`EventLoop::end_revoked_logins`](crate::event_loop::EventLoop::end_revoked_logins).
    pub fn revoke(&self) {
        self.0.is_revoked.store(true, Ordering::Release);
    }

    pub fn is_revoked(&self) -> bool {
        self.0.is_revoked.load(Ordering::Acquire)
    }
}

impl PartialEq for LoginLease {
    fn eq(&self, other: &LoginLease) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}
