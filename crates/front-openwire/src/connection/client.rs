//! The client of a connection: its address, its user and what it has registered.

use std::sync::Arc;

use broker::id::SessionId;
use declarations::activemq::destination::DestinationName;
use declarations::activemq::error::OpenwireError;
use formats::openwire::temporary::is_temporary_destination;
use gateway::access::{Access, Action, Credentials, Denied, Login, User, UserKind};
use gateway::frontend::{Context, Peer};
use gateway::guard::{Rights, SendPermit};
use gateway::sender::MessageSender;
use jms::temporary_owner;
use openwire::{ConnectionId, ConnectionInfo, ExceptionClass, JavaString};

use crate::limits::NAME_SHOWN_MAX;
use crate::network::BridgeOptions;

pub(crate) struct OpenwireClientInfo {
    peer: Peer,
    rights: Rights,
    /// The answer for which the ConnectionInfo has waited.
    pub login: Option<Result<User, Denied>>,
    /// Without the password.
    info: ConnectionInfo,
}

impl OpenwireClientInfo {
    pub fn new(session: SessionId, peer: Peer) -> OpenwireClientInfo {
        OpenwireClientInfo {
            peer,
            rights: Rights::none(session),
            login: None,
            info: ConnectionInfo::default(),
        }
    }

    pub fn peer(&self) -> &Peer {
        &self.peer
    }

    pub fn is_authenticated(&self) -> bool {
        self.rights.user().is_some()
    }

    pub fn user_name(&self) -> Option<&Arc<str>> {
        self.rights.user().map(|user| &user.name)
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
    pub fn register(&mut self, rights: Rights, info: ConnectionInfo) {
        self.rights = rights;
        self.info = ConnectionInfo {
            password: None,
            ..info
        };
    }

    /// The peer is a dialled broker.
    pub fn register_dialled(&mut self, session: SessionId, connector: &Arc<BridgeOptions>) {
        let lists = Arc::clone(connector);
        self.rights = Rights::connector(
            &connector.name,
            session,
            Arc::new(move |object| lists.permits(&DestinationName::of_object(object))),
        );
    }

    #[inline]
    pub fn rights(&self) -> &Rights {
        &self.rights
    }

    /// Gives ActiveMQ's error before a command is made. `what` describes the action, as in "write to".
    pub fn authorize(
        &self,
        action: Action,
        place: &DestinationName,
        what: &str,
        cx: &Context<'_>,
    ) -> Result<(), OpenwireError> {
        let is_permitted = match self.rights.user().map(|user| user.kind) {
            // Such a peer gets messages only through its demand.
            Some(UserKind::Connector) if action != Action::Write => false,
            // Another connection's has an error of its own.
            _ if action != Action::Write
                && is_temporary_destination(place.kind, &place.name)
                && temporary_owner(place, cx).flatten().is_some() =>
            {
                self.rights.entries_permit(action, &place.object())
            }
            _ => self.rights.permits_jms(action, &place.object(), cx),
        };
        match is_permitted {
            true => Ok(()),
            false => Err(self.unauthorized(what, place)),
        }
    }

    #[inline]
    pub fn permit_send(
        &self,
        place: &DestinationName,
        cx: &Context<'_>,
    ) -> Result<SendPermit, OpenwireError> {
        let permit = self.rights.permit_jms_send(&place.object(), cx);
        permit.map_err(|_| self.unauthorized("write to", place))
    }

    /// Like [`OpenwireClientInfo::authorize`], with ActiveMQ's authorization alone.
    pub fn check_entries(
        &self,
        action: Action,
        place: &DestinationName,
        what: &str,
    ) -> Result<(), OpenwireError> {
        match self.rights.entries_permit(action, &place.object()) {
            true => Ok(()),
            false => Err(self.unauthorized(what, place)),
        }
    }

    pub fn unauthorized(&self, what: &str, place: &DestinationName) -> OpenwireError {
        let user = self.user_name().map_or("", |name| name);
        let place = place
            .exchange()
            .map_or_else(|| place.qualified(), |_| place.name.to_string());
        OpenwireError::unauthorized(user, what, &place)
    }

    pub fn as_sender(&self) -> MessageSender<'_> {
        MessageSender(self.rights.user().expect("it has logged in to send"))
    }

    pub fn is_user(&self, name: &str) -> bool {
        self.user_name().is_some_and(|user| **user == *name)
    }

    /// The name of the user; empty before the login.
    pub fn user(&self) -> Arc<str> {
        self.user_name().cloned().unwrap_or_default()
    }
}
