//! The client of a connection: its address, its user and what it has registered.

use std::borrow::Cow;
use std::sync::Arc;

use broker::id::{NamespaceId, SessionId};
use declarations::activemq::destination::DestinationName;
use declarations::activemq::error::OpenwireError;
use gateway::access::{BACKEND_SILENT, Credentials, Denied, Login, User};
use gateway::frontend::{Context, Peer, TlsIdentity};
use gateway::guard::Rights;
use gateway::sender::MessageSender;
use jms::JmsRights;
use openwire::{ConnectionId, ConnectionInfo, ExceptionClass, JavaString};
use settings::OpenwireConfig;

use crate::limits::NAME_SHOWN_MAX;
use crate::network::BridgeOptions;

pub(crate) struct OpenwireClientInfo {
    pub session: SessionId,
    /// The protocol's default, until the login has chosen the virtual host.
    pub namespace: NamespaceId,
    /// The default, with which a later login on the same connection is judged.
    pub default_namespace: NamespaceId,
    /// An existing virtual host that a STOMP client has named.
    pub expected_vhost: Option<Box<str>>,
    peer: Peer,
    rights: Rights,
    /// The answer for which the ConnectionInfo has waited.
    pub login: Option<Result<User, Denied>>,
    /// The client waits for that answer, so no time limit applies to it.
    pub awaits_login: bool,
    /// It has consumed a durable subscription that a migration relays from its source.
    pub has_held_subscription: bool,
    /// Without the password.
    info: ConnectionInfo,
}

impl OpenwireClientInfo {
    pub fn new(session: SessionId, peer: Peer, namespace: NamespaceId) -> OpenwireClientInfo {
        OpenwireClientInfo {
            session,
            namespace,
            default_namespace: namespace,
            expected_vhost: None,
            peer,
            rights: Rights::none(session),
            login: None,
            awaits_login: false,
            has_held_subscription: false,
            info: ConnectionInfo::default(),
        }
    }

    pub fn peer(&self) -> &Peer {
        &self.peer
    }

    pub fn is_authenticated(&self) -> bool {
        self.rights.user().is_some()
    }

    pub fn user_id(&self) -> Option<&Arc<str>> {
        self.rights.user().map(User::id)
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

    /// `None`: the command must wait until the password is checked.
    ///
    /// # Errors
    /// ActiveMQ's error for an unknown user or a wrong password.
    pub fn log_in(
        &mut self,
        info: &ConnectionInfo,
        config: &OpenwireConfig,
        cx: &Context<'_>,
    ) -> Result<Option<User>, OpenwireError> {
        let text = |text: &Option<JavaString>| {
            text.as_ref()
                .map(|text| text.to_str().into_owned())
                .unwrap_or_default()
        };
        let (name, password) = (text(&info.user_name), text(&info.password));
        let verified = self.verified_user(info, config, cx);
        let credentials = match verified.as_deref() {
            Some(name) => Credentials::Verified { name },
            None if name.is_empty() && password.is_empty() => Credentials::Missing,
            None => Credentials::Password {
                name: &name,
                password: password.as_bytes(),
            },
        };
        let begin = || cx.access.log_in(self.session, &self.peer, credentials);
        let known = (self.login.take()).or_else(|| cx.local_login(self.session, &self.peer));
        let result = match known.map_or_else(begin, Login::Finished) {
            Login::Finished(result) => result,
            Login::Pending => {
                self.awaits_login = true;
                return Ok(None);
            }
        };
        result.map(Some).map_err(|denied| {
            if denied.is_unavailable {
                return OpenwireError::jms(format!("The login is not decided: {BACKEND_SILENT}"));
            }
            // An unauthenticated peer can send a name of any length; the error quotes only its
            // beginning.
            let name: String = name.chars().take(NAME_SHOWN_MAX).collect();
            let message = format!("User name [{name}] or password is invalid.");
            OpenwireError::new(ExceptionClass::Security, denied.explain(&message))
        })
    }

    /// The client has logged in.
    pub fn register(&mut self, rights: Rights, info: ConnectionInfo) {
        // A token names its user, whatever name the client has sent with it.
        let proven = rights.user().filter(|user| user.backend().is_some());
        let user_name = proven.map(|user| user.name().into()).or(info.user_name);
        self.rights = rights;
        self.info = ConnectionInfo {
            user_name,
            password: None,
            ..info
        };
    }

    /// The peer is a dialled broker.
    pub fn register_dialled(&mut self, connector: &Arc<BridgeOptions>) {
        let lists = Arc::clone(connector);
        self.rights = Rights::connector(
            &connector.name,
            self.session,
            Arc::new(move |object| lists.permits(&DestinationName::of_object(object))),
        );
    }

    #[inline]
    pub fn rights(&self) -> &Rights {
        &self.rights
    }

    #[inline]
    pub fn jms_rights(&self) -> JmsRights<'_> {
        JmsRights(&self.rights)
    }

    pub fn as_sender(&self) -> MessageSender<'_> {
        MessageSender(self.rights.user().expect("it has logged in to send"))
    }

    pub fn is_user(&self, id: &str) -> bool {
        self.user_id().is_some_and(|user| **user == *id)
    }

    /// The id of the user; empty before the login.
    pub fn user(&self) -> Arc<str> {
        self.user_id().cloned().unwrap_or_default()
    }

    /// The user of a client that needs no password. A TLS certificate counts if the client sends no
    /// credentials and its user exists, or always with `openwire.certificate_only`.
    fn verified_user(
        &self,
        info: &ConnectionInfo,
        config: &OpenwireConfig,
        cx: &Context<'_>,
    ) -> Option<Arc<str>> {
        let mut credentials = [&info.user_name, &info.password].into_iter().flatten();
        let has_credentials = credentials.any(|text| !text.is_empty());
        match cx.connections.tls_identity(self.session) {
            TlsIdentity::User(name) if config.certificate_only => Some(name),
            // No user has this name.
            TlsIdentity::Unknown if config.certificate_only => Some("".into()),
            TlsIdentity::User(name) if !has_credentials => cx.may_know_user(&name).then_some(name),
            TlsIdentity::User(_) | TlsIdentity::Plain | TlsIdentity::Unknown => None,
        }
    }

    /// Empty before the login.
    pub fn client_id_text(&self) -> Cow<'_, str> {
        self.client_id().map(|id| id.to_str()).unwrap_or_default()
    }

    /// An estimate for the account of memory.
    pub fn state_bytes(&self) -> usize {
        super::memory::connection_bytes(&self.info)
    }
}
