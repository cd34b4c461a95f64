//! Tells the front ends which namespaces have reached their limit of stored bytes.

use std::sync::Arc;

use super::{AccessControl, ConnectionBuffers, Engine, EventLoop};

impl<E: Engine, C: ConnectionBuffers, A: AccessControl> EventLoop<E, C, A> {
    /// Must follow the events of each step.
    #[inline]
    pub(super) fn follow_full_namespaces(&mut self) {
        let full = self.engine.topology().full_namespaces();
        if !Arc::ptr_eq(&self.full, full)
            && std::mem::replace(&mut self.full, Arc::clone(full)) != *full
        {
            let alarms = self.alarms;
            self.must_advance = true;
            self.for_each_frontend(|frontend, cx| frontend.alarms_changed(alarms, cx));
        }
    }
}
