//! Tells the audit log which changes the HTTP APIs refuse, and whose. The broker reports only what
//! reaches it.
//!
//! Failed logins are no changes: they are in the server's log.

use std::time::Instant;

use control::operations;
use server::logs::audit::AuditedAction;

use super::login::ApiUser;
use super::node::ApiNode;
use super::reply::ApiError;
use super::request::HttpPeer;

/// A request that would change something.
#[derive(Clone)]
pub(super) struct RequestedChange {
    /// The method or operation.
    pub action: &'static str,
    /// What it was about, as the request names it.
    pub object: String,
    /// Of the object, if it belongs to one.
    pub vhost: Option<String>,
    pub begun: Instant,
}

impl RequestedChange {
    pub fn refused_by_api(&self, node: &ApiNode, user: &ApiUser, peer: HttpPeer, error: &ApiError) {
        if let Some(reason) = error.refusal() {
            self.refused(node, user, peer, reason);
        }
    }

    /// Must not run on a thread that serves connections. `reason` must not quote the request's body,
    /// which can have a password.
    pub fn refused(&self, node: &ApiNode, user: &ApiUser, peer: HttpPeer, reason: String) {
        let refused = AuditedAction {
            action: self.action,
            name: self.object.clone(),
            vhost: self.vhost.clone(),
            refused: Some(reason),
            ..AuditedAction::default()
        };
        let handle = node.control_of(&user.identity, peer).handle;
        operations::record_refused(&handle, refused, self.begun);
    }
}
