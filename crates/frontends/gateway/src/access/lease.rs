//! Ties logins to the settings that have admitted them.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Shared by all logins of one step of a chain. A reload that changes or removes the step revokes it.
#[derive(Clone, Debug, Default)]
pub struct LoginLease(Arc<AtomicBool>);

impl LoginLease {
    /// Open connections end with [`EventLoop::end_revoked_logins`](crate::event_loop::EventLoop::end_revoked_logins).
    pub fn revoke(&self) {
        self.0.store(true, Ordering::Release);
    }

    pub fn is_revoked(&self) -> bool {
        self.0.load(Ordering::Acquire)
    }
}

impl PartialEq for LoginLease {
    fn eq(&self, other: &LoginLease) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}
