//! The client of a connection: its address, its user and what it has registered.

use std::sync::Arc;

use broker::id::SessionId;
use openwire::{ConnectionId, ConnectionInfo, DestinationKind, ExceptionClass, JavaString};

use super::authorization::ClientRights;
use super::destination::{DestinationName, is_wildcard, pattern};
use super::error::OpenwireError;
use super::limits::NAME_SHOWN_MAX;
use super::manage_destination::owner;
use super::names::TOPICS;
use super::network::BridgeOptions;
use crate::access::{Access, Action, Credentials, Denied, Login, PermissionCache, Resource, User};
use crate::frontend::{Context, Peer};

pub(super) struct OpenwireClientInfo {
    peer: Peer,
    user: Option<User>,
    /// The answer for which the ConnectionInfo has waited.
    pub login: Option<Result<User, Denied>>,
    permissions: PermissionCache,
    /// `None` without ActiveMQ's authorization.
    rights: Option<Box<ClientRights>>,
    /// Set if the peer is a broker that this one has dialled. Its lists take the place of permissions.
    connector: Option<Arc<BridgeOptions>>,
    /// Without the password.
    info: ConnectionInfo,
}

impl OpenwireClientInfo {
    pub fn new(peer: Peer) -> OpenwireClientInfo {
        OpenwireClientInfo {
            peer,
            user: None,
            login: None,
            permissions: PermissionCache::default(),
            rights: None,
            connector: None,
            info: ConnectionInfo::default(),
        }
    }

    pub fn peer(&self) -> &Peer {
        &self.peer
    }

    pub fn is_authenticated(&self) -> bool {
        self.user.is_some()
    }

    pub fn user_name(&self) -> Option<&Arc<str>> {
        self.user.as_ref().map(|user| &user.name)
    }

    pub fn info(&self) -> &ConnectionInfo {
        &self.info
    }

    pub fn connection_id(&self) -> ConnectionId {
        self.info.connection_id.clone().unwrap_or_default()
    }

    pub fn client_id(&self) -> Option<&JavaString> {
        self.info.client_id.as_ref()
    }

    /// `verified` is a user who needs no password. `None`: the command must wait until the password
    /// is checked.
    ///
    /// # Errors
    /// ActiveMQ's error for an unknown user or a wrong password.
    pub fn log_in(
        &mut self,
        session: SessionId,
        info: &ConnectionInfo,
        verified: Option<&str>,
        access: &dyn Access,
    ) -> Result<Option<User>, OpenwireError> {
        let text = |text: &Option<JavaString>| {
            text.as_ref()
                .map(|text| text.to_str().into_owned())
                .unwrap_or_default()
        };
        let (name, password) = (text(&info.user_name), text(&info.password));
        let credentials = match verified {
            Some(name) => Credentials::Verified { name },
            None if name.is_empty() && password.is_empty() => Credentials::Missing,
            None => Credentials::Password {
                name: &name,
                password: password.as_bytes(),
            },
        };
        let begin = || access.log_in(session, &self.peer, credentials);
        let result = match self.login.take().map_or_else(begin, Login::Finished) {
            Login::Finished(result) => result,
            Login::Pending => return Ok(None),
        };
        result.map(Some).map_err(|Denied| {
            // An unauthenticated peer can send a name of any length; the error quotes only its
            // beginning.
            let name: String = name.chars().take(NAME_SHOWN_MAX).collect();
            let message = format!("User name [{name}] or password is invalid.");
            OpenwireError::new(ExceptionClass::Security, message)
        })
    }

    /// The client has logged in.
    pub fn register(
        &mut self,
        user: User,
        rights: Option<Box<ClientRights>>,
        info: ConnectionInfo,
    ) {
        self.rights = rights;
        self.user = Some(user);
        self.info = ConnectionInfo {
            password: None,
            ..info
        };
    }

    /// The peer is a dialled broker.
    pub fn register_dialled(&mut self, connector: Arc<BridgeOptions>) {
        let name = format!("network connector {}", connector.name).into();
        self.user = Some(User {
            name,
            tags: Vec::new(),
        });
        self.connector = Some(connector);
    }

    /// `what` describes the action, as in "write to".
    ///
    /// # Errors
    /// ActiveMQ's error for a missing permission.
    pub fn authorize(
        &self,
        action: Action,
        place: &DestinationName,
        what: &str,
        cx: &Context<'_>,
    ) -> Result<(), OpenwireError> {
        if let Some(connector) = &self.connector {
            let is_permanent = place.kind.is_temporary() && owner(place, cx) == Some(None);
            let is_permitted = action == Action::Write && connector.permits(place) && !is_permanent;
            return is_permitted
                .then_some(())
                .ok_or_else(|| self.unauthorized(what, place));
        }
        self.check_rights(action, place, what, cx)?;
        let exchange = place.exchange().filter(|_| action != Action::Configure);
        let resource = match place.kind {
            _ if let Some((name, _)) = &exchange => Resource::Address(name),
            DestinationKind::Queue => Resource::Queue(&place.name),
            DestinationKind::Topic => Resource::Address(TOPICS),
            // Temporary destinations need no permission, only their name.
            DestinationKind::TempQueue | DestinationKind::TempTopic
                if owner(place, cx) != Some(None) =>
            {
                return Ok(());
            }
            // The name is that of a permanent one.
            DestinationKind::TempQueue => Resource::Queue(&place.name),
            DestinationKind::TempTopic => Resource::Address(&place.name),
        };
        let is_permitted = |user: &&User| {
            let mut keys = exchange.iter();
            self.permissions.permits(user, action, resource, cx)
                && keys.all(|(name, key)| self.permissions.permits_key(user, action, name, key, cx))
                && (place.kind != DestinationKind::Topic
                    || self.permits_topic(user, action, &place.name, cx))
        };
        let user = self.user.as_ref();
        if user.as_ref().is_some_and(is_permitted) {
            return Ok(());
        }
        Err(self.unauthorized(what, place))
    }

    pub fn has_rights(&self) -> bool {
        self.rights.is_some()
    }

    /// Like [`OpenwireClientInfo::authorize`], with ActiveMQ's authorization alone.
    #[inline]
    pub fn check_rights(
        &self,
        action: Action,
        place: &DestinationName,
        what: &str,
        cx: &Context<'_>,
    ) -> Result<(), OpenwireError> {
        match (&self.rights, &self.user) {
            (None, _) => Ok(()),
            (Some(rights), Some(user)) if rights.permit(user, action, place, cx) => Ok(()),
            (Some(_), _) => Err(self.unauthorized(what, place)),
        }
    }

    fn unauthorized(&self, what: &str, place: &DestinationName) -> OpenwireError {
        let user = self.user_name().map_or("", |name| name);
        let place = place
            .exchange()
            .map_or_else(|| place.qualified(), |_| place.name.to_string());
        let message = format!("User {user} is not authorized to {what}: {place}");
        OpenwireError::new(ExceptionClass::Security, message)
    }

    /// A topic is a key of the exchange for topics, so topic permissions apply to its name.
    fn permits_topic(&self, user: &User, action: Action, topic: &str, cx: &Context<'_>) -> bool {
        let permissions = &self.permissions;
        match is_wildcard(topic) {
            true => permissions.permits_key(user, action, TOPICS, &pattern(topic), cx),
            false => permissions.permits_key(user, action, TOPICS, topic, cx),
        }
    }

    pub fn is_user(&self, name: &str) -> bool {
        self.user.as_ref().is_some_and(|user| &*user.name == name)
    }
}
