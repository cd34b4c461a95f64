//! Limits the calls that a connection works on. HTTP/2 counts a call only until the client cancels it, but its
//! requests to the front end go on. So a call keeps its slot until all of them are answered.

use std::rc::{Rc, Weak};
use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Calls at once. A client queues further ones.
pub const CALLS_MAX: u32 = 1024;

pub struct CallSlots(Arc<Semaphore>);

/// The slot is free when all clones are dropped.
#[derive(Clone)]
pub struct CallSlot(Rc<OwnedSemaphorePermit>);

/// The slot of a call, as long as something holds it.
#[derive(Clone, Debug, Default)]
pub struct WeakCallSlot(Weak<OwnedSemaphorePermit>);

impl Default for CallSlots {
    fn default() -> CallSlots {
        CallSlots(Arc::new(Semaphore::new(CALLS_MAX as usize)))
    }
}

impl CallSlots {
    /// Waits only while cancelled calls hold slots.
    pub async fn take(&self) -> CallSlot {
        let permit = Arc::clone(&self.0).acquire_owned().await;
        CallSlot(Rc::new(permit.expect("it is never closed")))
    }
}

impl CallSlot {
    pub fn weak(&self) -> WeakCallSlot {
        WeakCallSlot(Rc::downgrade(&self.0))
    }
}

impl WeakCallSlot {
    pub fn hold(&self) -> Option<CallSlot> {
        self.0.upgrade().map(CallSlot)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use http_types::HeaderMap;
    use remoting::RequestCode;

    use super::*;
    use crate::link::{FrontendLink, FrontendRequest};
    use crate::translate::metadata::CallMetadata;

    #[test]
    fn a_cancelled_call_counts_while_its_request_waits() {
        let (slots, link) = (CallSlots::default(), FrontendLink::default());
        let mut headers = HeaderMap::new();
        headers.insert("x-mq-client-id", "a".parse().unwrap());
        let mut caller = CallMetadata::of(&headers).unwrap();
        for _ in 0..CALLS_MAX {
            let slot = slots.take().now_or_never().unwrap();
            caller.slot = slot.weak();
            let request = FrontendRequest::new(RequestCode::SendMessageV2, &caller);
            link.ask_with(request, &|_| {});
        }
        assert!(slots.take().now_or_never().is_none());
        link.close();
        assert!(slots.take().now_or_never().is_some());
    }
}
