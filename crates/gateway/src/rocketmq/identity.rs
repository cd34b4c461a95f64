//! The user and the client behind a connection. RocketMQ has no login: each request carries its own
//! signature.

use std::sync::Arc;

use broker::id::SessionId;
use remoting::{CommandRef, RequestCode};

use super::{acl, topic};
use crate::access::{Access, Action, Credentials, Denied, PermissionCache, Resource, User};
use crate::frontend::{Context, Peer};

pub struct ClientIdentity {
    peer: Peer,
    /// The user without credentials; `None` if credentials are required.
    anonymous: Option<User>,
    /// The user who signed the current request.
    signer: Option<User>,
    /// The code of the current request.
    code: i32,
    permissions: PermissionCache,
    /// At least one request was authenticated.
    is_authenticated: bool,
    /// The client's name was logged.
    is_named: bool,
    /// The requests are [translated](super::grpc), and only their date is signed.
    pub is_grpc: bool,
}

impl ClientIdentity {
    pub fn new(peer: Peer, access: &dyn Access) -> ClientIdentity {
        let anonymous = access.anonymous(&peer);
        ClientIdentity {
            peer,
            is_authenticated: anonymous.is_some(),
            anonymous,
            signer: None,
            code: 0,
            permissions: PermissionCache::default(),
            is_named: false,
            is_grpc: false,
        }
    }

    pub fn peer(&self) -> &Peer {
        &self.peer
    }

    /// The user of the current request.
    pub fn user(&self) -> Option<&User> {
        self.signer.as_ref().or(self.anonymous.as_ref())
    }

    /// Goes back to the user of an earlier request: others may have signed requests since.
    pub fn continue_as(&mut self, user: Option<User>) {
        self.signer = user;
    }

    /// The name of the current user; empty if there is none.
    pub fn user_name(&self) -> Arc<str> {
        let name = self.user().map(|user| Arc::clone(&user.name));
        name.unwrap_or_default()
    }

    pub fn is_authenticated(&self) -> bool {
        self.is_authenticated
    }

    /// The connection counts as authenticated, without a user.
    pub fn admit(&mut self) {
        self.is_authenticated = true;
    }

    /// Authenticates a request.
    pub fn authenticate(
        &mut self,
        command: &CommandRef<'_>,
        access: &dyn Access,
    ) -> Result<(), Denied> {
        let credentials = command.access_key();
        self.signer = match &credentials {
            None if self.anonymous.is_some() => None,
            None => Some(access.authenticate(&self.peer, Credentials::Missing)?),
            Some(name) => {
                let is_signed_with = |secret: &str| match self.is_grpc {
                    true => command.has_date_signed_with(secret),
                    false => command.is_signed_with(secret),
                };
                let credentials = Credentials::Signature {
                    name,
                    is_signed_with: &is_signed_with,
                };
                Some(access.authenticate(&self.peer, credentials)?)
            }
        };
        self.code = command.code;
        self.is_authenticated = true;
        Ok(())
    }

    /// Whether the current request is signed by a user who may not enter the namespace. The connection
    /// may have entered before that was changed, or as another user.
    pub fn has_refused_signer(&self, cx: &Context<'_>) -> bool {
        let signer = self.signer.as_ref();
        signer.is_some_and(|user| !self.permissions.admits(user, cx))
    }

    /// Whether the user of the current request has a permission.
    pub fn may(&self, action: Action, resource: Resource<'_>, cx: &Context<'_>) -> bool {
        self.may_in(self.code, action, resource, cx)
    }

    /// Whether that user may see a message of a topic. The request for it may be an earlier one.
    pub fn may_view(&self, topic: &str, cx: &Context<'_>) -> bool {
        let code = RequestCode::ViewMessageById.to_wire();
        self.may_in(code, Action::Read, Resource::Address(topic), cx)
    }

    fn may_in(&self, code: i32, action: Action, resource: Resource<'_>, cx: &Context<'_>) -> bool {
        let Some(user) = self.user() else {
            return false;
        };
        let deciding = |rules| {
            let operations = acl::operations_of(RequestCode::from_wire(code), action);
            let source = Some(self.peer.remote.ip());
            acl::decide(rules, &user.name, operations, resource, source, cx.names)
        };
        // As in Apache 4, every client may send traces, unless an entry names their topic.
        if (action, resource) == (Action::Write, Resource::Address(topic::TRACE)) {
            let rule = deciding(cx.names.access(&user.name).rules());
            return rule.is_none_or(|rule| rule.allows || rule.is_prefix);
        }
        let ruled = || deciding(cx.names.access(&user.name).rules()).map(|rule| rule.allows);
        let (action, resource) = acl::by_patterns(action, resource);
        self.permissions
            .permits_unless(ruled, user, action, resource, cx)
    }

    /// Whether the user of the current request may operate the cluster. So may a client without credentials, unless
    /// a user was created to limit such clients.
    pub fn is_administrator(&self, cx: &Context<'_>) -> bool {
        self.user()
            .is_some_and(|user| match cx.topology.user(&user.name) {
                Some(known) => acl::is_administrator(known),
                None => self.anonymous.as_ref() == Some(user),
            })
    }

    /// Whether the current request comes from another machine, and from no known user.
    pub fn is_remote_stranger(&self, cx: &Context<'_>) -> bool {
        let is_known = |user: &User| cx.topology.user(&user.name).is_some();
        !self.peer.remote.ip().to_canonical().is_loopback()
            && !self.signer.as_ref().is_some_and(is_known)
    }

    /// Logs the client's name once.
    pub fn log_client(&mut self, session: SessionId, client: &str, cx: &mut Context<'_>) {
        if !self.is_named
            && let Some(user) = self.user()
        {
            cx.connections.set_client(session, &user.name, client);
            self.is_named = true;
        }
    }

    /// Logs a client without a name, by the language and release in its first request. A heartbeat
    /// provides a name later.
    pub fn log_unnamed_client(
        &mut self,
        session: SessionId,
        first: &CommandRef<'_>,
        cx: &mut Context<'_>,
    ) {
        if !self.is_named && !self.is_grpc && first.request_code() != Some(RequestCode::HeartBeat) {
            let release = first.version.name().unwrap_or_default();
            let client = format!("{} {release}", first.language.name());
            self.log_client(session, client.trim_end(), cx);
        }
    }
}
