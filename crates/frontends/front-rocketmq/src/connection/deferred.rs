//! Defers requests until the topics and groups that they need exist ([`creation`](crate::coordinator::creation)),
//! and then executes them again.

use declarations::rocketmq::error::RocketmqError;

use super::{ConnectionParts, Responder, RocketmqScope};
use crate::coordinator::creation::{ChangeWaiter, Prerequisite};
use crate::produce::retry;
use crate::produce::retry::SendBack;

/// Limits for the deferred requests of one connection, including its waiting [`surveys`](crate::admin::surveys).
const DEFERRED_MAX: usize = 1024;
const DEFERRED_BYTES_MAX: usize = 32 << 20;

/// A request that waits for a resource.
#[derive(Debug)]
pub struct DeferredRequest {
    pub responder: Responder,
    pub payload: DeferredPayload,
    /// Resources that could not be created; the request does not require them again.
    pub refused: Vec<(Box<str>, RocketmqError)>,
}

#[derive(Debug)]
pub enum DeferredPayload {
    /// The original frame.
    Frame(Vec<u8>),
    SendBack(Box<SendBack>),
}

impl DeferredPayload {
    fn bytes(&self) -> usize {
        match self {
            DeferredPayload::Frame(bytes) => bytes.len(),
            DeferredPayload::SendBack(_) => 0,
        }
    }
}

/// Limits the deferred requests of a connection.
#[derive(Debug, Default)]
pub struct DeferredQuota {
    requests: usize,
    bytes: usize,
}

impl DeferredQuota {
    pub fn reserve(&mut self, payload: &DeferredPayload) -> Result<(), RocketmqError> {
        let bytes = payload.bytes();
        if self.requests >= DEFERRED_MAX || self.bytes + bytes > DEFERRED_BYTES_MAX {
            return Err(RocketmqError::busy("waiting requests of this connection"));
        }
        self.requests += 1;
        self.bytes += bytes;
        Ok(())
    }

    fn release(&mut self, payload: &DeferredPayload) {
        self.requests -= 1;
        self.bytes -= payload.bytes();
    }

    /// The size of the waiting requests.
    pub fn bytes(&self) -> usize {
        self.bytes
    }
}

impl ConnectionParts {
    /// Defers a request until its prerequisite exists.
    pub fn defer(
        &mut self,
        prerequisite: Prerequisite,
        deferred: DeferredRequest,
        scope: &mut RocketmqScope<'_, '_>,
    ) {
        let mut refused = deferred.refused.iter();
        if let Some((_, refused)) = refused.find(|(key, _)| *key == prerequisite.key) {
            deferred.responder.refuse(refused, scope.cx);
            return;
        }
        let admitted = scope
            .cx
            .admit_memory(scope.caller.session, deferred.payload.bytes());
        let admitted = admitted.map_err(|it| RocketmqError::retry_later(&it.to_string()));
        if let Err(refused) = admitted.and_then(|()| self.deferred.reserve(&deferred.payload)) {
            deferred.responder.refuse(&refused, scope.cx);
            return;
        }
        let user = scope.shared.connections.user(scope.caller.session);
        let room = scope
            .shared
            .changes
            .check_room(&prerequisite.key, &user, scope.cx);
        match room.and_then(|()| Ok(prerequisite.for_user(scope.caller.rights(), scope.cx)?)) {
            Ok(permit) => {
                let waiter = ChangeWaiter::Retry(deferred);
                let changes = &mut scope.shared.changes;
                changes.join(prerequisite.with(permit), user, waiter, scope.cx);
            }
            Err(refused) => self.resume(deferred, &prerequisite.key, Some(refused), scope),
        }
    }

    /// Executes a deferred request again when its prerequisite `key` exists or was refused.
    pub fn resume(
        &mut self,
        deferred: DeferredRequest,
        key: &str,
        refusal: Option<RocketmqError>,
        scope: &mut RocketmqScope<'_, '_>,
    ) {
        let DeferredRequest {
            responder,
            payload,
            mut refused,
        } = deferred;
        self.deferred.release(&payload);
        refused.extend(refusal.map(|refusal| (key.into(), refusal)));
        match payload {
            DeferredPayload::Frame(frame) => self.handle_again(responder, &frame, refused, scope),
            DeferredPayload::SendBack(send_back) => {
                retry::send_back_again(responder, *send_back, refused, scope)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deferred_requests_are_limited_by_number_and_size() {
        let mut quota = DeferredQuota::default();
        let large = DeferredPayload::Frame(vec![0; DEFERRED_BYTES_MAX]);
        let small = DeferredPayload::Frame(vec![0]);
        assert_eq!(quota.reserve(&large), Ok(()));
        let full = RocketmqError::busy("waiting requests of this connection");
        assert_eq!(quota.reserve(&small), Err(full.clone()));
        quota.release(&large);
        (0..DEFERRED_MAX).for_each(|_| assert_eq!(quota.reserve(&small), Ok(())));
        assert_eq!(quota.reserve(&small), Err(full));
    }
}
