//! The user and the client behind a connection. RocketMQ has no login: each request carries its own
//! signature.

use std::sync::Arc;

use broker::id::{NamespaceId, SessionId};
use gateway::access::{ANONYMOUS, Access, Credentials, Denied, User, UserKind};
use gateway::frontend::{Context, Peer};
use gateway::guard::Rights;
use remoting::{CommandRef, RequestCode};
use settings::RocketmqConfig;

use super::proxied::ProxiedLogin;
use crate::acl::exemption::{ClientRoute, Exemptions, RequestCheck, Requester, has_own_place};
use crate::settings::RocketmqSettings;

/// Users that may sign requests on one connection.
const SIGNERS_MAX: usize = 1024;

/// The user, the code and the virtual host of a request. Others may be signed before it continues.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct RequestIdentity {
    /// The place of its user among the signers of the connection, counted from 1. 0 without a signature.
    pub(super) signer: u16,
    code: i16,
    pub namespace: NamespaceId,
}

impl RequestIdentity {
    /// For the broker's own work.
    pub fn without_user(namespace: NamespaceId) -> RequestIdentity {
        RequestIdentity {
            namespace,
            ..RequestIdentity::default()
        }
    }
}

pub struct ClientIdentity {
    peer: Peer,
    /// The user without credentials; `None` if credentials are required.
    anonymous: Option<User>,
    /// A request has had the rights of a client without credentials.
    was_anonymous: bool,
    /// The users who have signed requests.
    signers: Vec<User>,
    exemptions: Exemptions,
    current: RequestIdentity,
    rights: Rights,
    /// At least one request was authenticated.
    is_authenticated: bool,
    /// The client's name was logged.
    is_named: bool,
    /// A request was refused for its number of signers, and that is not counted yet.
    pub has_met_limit: bool,
    /// The requests are [translated](super::grpc), and only their date is signed.
    pub is_grpc: bool,
    /// A proxy has introduced the client.
    proxied: Option<Box<ProxiedLogin>>,
    route: ClientRoute,
}

impl ClientIdentity {
    pub fn new(session: SessionId, peer: Peer, access: &dyn Access) -> ClientIdentity {
        let anonymous = access.anonymous(&peer);
        ClientIdentity {
            peer,
            is_authenticated: anonymous.is_some(),
            rights: Rights::rocketmq(anonymous.clone(), session, peer.remote.ip()),
            anonymous,
            was_anonymous: false,
            signers: Vec::new(),
            exemptions: Exemptions::default(),
            current: RequestIdentity::default(),
            is_named: false,
            has_met_limit: false,
            is_grpc: false,
            proxied: None,
            route: ClientRoute::Direct,
        }
    }

    /// The connection is one of gRPC.
    pub fn use_grpc(
        &mut self,
        session: SessionId,
        settings: &RocketmqSettings,
        access: &dyn Access,
    ) {
        self.is_grpc = true;
        self.route = ClientRoute::of_proxy(
            access.grpc_needs_credentials(),
            settings.proxy_needs_permissions,
        );
        if access.grpc_needs_credentials() {
            (self.anonymous, self.is_authenticated) = (None, false);
            self.rights = Rights::rocketmq(None, session, self.peer.remote.ip());
        }
    }

    /// The connection is a proxy's, for the client `peer`.
    pub fn use_proxy(
        &mut self,
        session: SessionId,
        peer: Peer,
        login: ProxiedLogin,
        access: &dyn Access,
    ) {
        (self.anonymous, self.route) = (login.anonymous(access), login.route);
        self.rights = Rights::rocketmq(self.anonymous.clone(), session, peer.remote.ip());
        (self.peer, self.proxied) = (peer, Some(Box::new(login)));
    }

    /// Ends the access without credentials, if a new connection would lack it. Returns whether the connection may
    /// stay, because it has only used signatures or white lists.
    pub fn keeps_login(&mut self, access: &dyn Access) -> bool {
        let is_admitted = || match &self.proxied {
            Some(login) => login.anonymous(access).is_some(),
            None => access.anonymous(&self.peer).is_some(),
        };
        if (self.anonymous.is_none() && !self.was_anonymous) || is_admitted() {
            return true;
        }
        if self.was_anonymous || self.signers.is_empty() {
            return false;
        }
        self.anonymous = None;
        self.rights.set_user(self.user_of(self.current).cloned());
        true
    }

    /// The login of an introduced client that has signed nothing yet.
    pub fn unused_proxy_login(&mut self) -> Option<&mut ProxiedLogin> {
        let login = self.proxied.as_deref_mut();
        login.filter(|_| self.signers.is_empty())
    }

    /// The proxy has proved that its client is `peer`.
    pub fn believe_proxy(&mut self, session: SessionId, peer: Peer) {
        self.rights = Rights::rocketmq(self.anonymous.clone(), session, peer.remote.ip());
        self.peer = peer;
    }

    pub fn can_be_introduced(&self) -> bool {
        self.signers.is_empty() && !self.is_grpc && !self.is_proxied()
    }

    pub fn is_proxied(&self) -> bool {
        self.proxied.is_some()
    }

    /// Whether the proxy of this process writes the requests.
    #[inline]
    pub fn is_within_process(&self) -> bool {
        self.is_grpc && !self.is_proxied()
    }

    pub fn peer(&self) -> &Peer {
        &self.peer
    }

    /// The rights of the current request.
    #[inline]
    pub fn rights(&self) -> &Rights {
        &self.rights
    }

    /// The user of the current request.
    pub fn user(&self) -> Option<&User> {
        self.rights.user()
    }

    pub fn user_of(&self, request: RequestIdentity) -> Option<&User> {
        let signer = usize::from(request.signer).checked_sub(1);
        signer.map_or(self.anonymous.as_ref(), |at| self.signers.get(at))
    }

    /// All users that a request of this connection can have had.
    pub fn users(&self) -> impl Iterator<Item = &User> {
        self.signers.iter().chain(&self.anonymous)
    }

    pub fn current(&self) -> RequestIdentity {
        self.current
    }

    /// The current request, which works in the virtual host of `cx`.
    pub fn current_in(&self, cx: &Context<'_>) -> RequestIdentity {
        RequestIdentity {
            namespace: cx.names.namespace(),
            ..self.current
        }
    }

    /// Makes a request the current one.
    #[inline]
    pub fn continue_as(&mut self, request: RequestIdentity) {
        if request.signer != self.current.signer {
            self.rights.set_user(self.user_of(request).cloned());
        }
        self.rights.set_request(request.code.into());
        self.current = request;
    }

    /// The name of the current user; empty if there is none.
    pub fn user_name(&self) -> Arc<str> {
        let name = self.user().map(|user| Arc::clone(user.id()));
        name.unwrap_or_default()
    }

    pub fn is_authenticated(&self) -> bool {
        self.is_authenticated
    }

    /// The connection counts as authenticated, without a user.
    pub fn admit(&mut self) {
        self.is_authenticated = true;
    }

    /// Whether the global white list has the client's address.
    pub fn is_white(&mut self, cx: &Context<'_>) -> bool {
        self.exemptions.is_white(self.peer.remote.ip(), cx.topology)
    }

    /// Authenticates a request, and makes it the current one.
    pub fn authenticate(
        &mut self,
        command: &CommandRef<'_>,
        settings: &RocketmqConfig,
        usual: NamespaceId,
        cx: &Context<'_>,
    ) -> Result<(), Denied> {
        let (access_key, access) = (command.access_key(), cx.access);
        let (address, proxied) = (self.peer.remote.ip(), self.proxied.as_ref());
        let requester = Requester {
            is_local: address.to_canonical().is_loopback(),
            address: proxied.map_or(address, |login| login.white_address),
            route: self.route,
            access_key: access_key.as_deref(),
            usual,
        };
        let check = self
            .exemptions
            .check_of(command, requester, settings, cx.topology);
        let is_unlimited = || self.anonymous.is_some() && cx.topology.user(ANONYMOUS).is_none();
        let signer = match (check, requester.access_key) {
            (RequestCheck::Nothing, _) => self.number_of(User::anonymous(Vec::new()).exempt())?,
            (RequestCheck::Admission, _) if is_unlimited() => 0,
            (_, None) if self.anonymous.is_some() => 0,
            (_, None) => self.signer(Credentials::Missing, check, access)?,
            (_, Some(name)) => {
                let is_grpc = self.is_grpc;
                let is_signed_with = |secret: &str| match check {
                    RequestCheck::Rights | RequestCheck::Name => true,
                    _ if is_grpc => command.has_date_signed_with(secret),
                    _ => command.is_signed_with(secret),
                };
                let credentials = Credentials::Signature {
                    name,
                    is_signed_with: &is_signed_with,
                };
                let signer = self.signer(credentials, check, access)?;
                // A trusted network admits wrong keys, but a team's client would then work in another virtual host.
                let user = self.signers.get(usize::from(signer) - 1);
                if user.is_some_and(|it| it.kind == UserKind::Anonymous)
                    && has_own_place(requester, cx.topology)
                {
                    return Err(Denied::default());
                }
                signer
            }
        };
        // No request that needs a right has a larger code.
        let code = i16::try_from(command.code).unwrap_or(0);
        self.continue_as(RequestIdentity {
            signer,
            code,
            ..self.current
        });
        self.was_anonymous |= signer == 0;
        self.is_authenticated = true;
        Ok(())
    }

    fn signer(
        &mut self,
        credentials: Credentials<'_>,
        check: RequestCheck,
        access: &dyn Access,
    ) -> Result<u16, Denied> {
        let user = match &self.proxied {
            Some(login) => login.authenticate(credentials, access)?,
            None => access.authenticate(&self.peer, credentials)?,
        };
        if user.kind == UserKind::Anonymous
            && self.is_within_process()
            && access.grpc_needs_credentials()
        {
            return Err(Denied::default());
        }
        self.was_anonymous |= user.kind == UserKind::Anonymous;
        let needs_rights = matches!(check, RequestCheck::Full | RequestCheck::Rights);
        if needs_rights || user.kind == UserKind::Anonymous {
            return self.number_of(user);
        }
        self.number_of(user.exempt())
    }

    fn number_of(&mut self, user: User) -> Result<u16, Denied> {
        if self.current.signer > 0 && self.user() == Some(&user) {
            return Ok(self.current.signer);
        }
        let known = self.signers.iter().position(|known| *known == user);
        let at = known.unwrap_or(self.signers.len());
        match known {
            Some(_) => {}
            None if at < SIGNERS_MAX => self.signers.push(user),
            None => {
                self.has_met_limit = true;
                return Err(Denied::default());
            }
        }
        Ok(at as u16 + 1)
    }

    /// Whether the current request is signed by a user who may not enter the namespace. The connection
    /// may have entered before that was changed, or as another user.
    pub fn has_refused_signer(&self, cx: &Context<'_>) -> bool {
        self.current.signer > 0 && !self.rights.is_admitted(cx)
    }

    /// Whether the current request comes from another machine, and from no known user.
    pub fn is_remote_stranger(&self, cx: &Context<'_>) -> bool {
        let signer = self.user().filter(|_| self.current.signer > 0);
        let is_known =
            |user: &User| user.kind == UserKind::Stored && cx.topology.user(user.id()).is_some();
        !self.peer.is_loopback() && !signer.is_some_and(is_known)
    }

    /// Logs the client's name once.
    pub fn log_client(&mut self, session: SessionId, client: &str, cx: &mut Context<'_>) {
        if !self.is_named
            && let Some(user) = self.user()
        {
            cx.connections.core_mut().set_client(session, user, client);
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
