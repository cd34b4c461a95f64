//! The connections of RocketMQ's proxy. Each belongs to one client, which the proxy
//! [introduces](remoting::grpc::INTRODUCE) first.
//!
//! Invariants:
//! - The client has no right that the proxy's address has, unless the proxy trusts the client, and the broker has no
//!   users or has that address on a white list.
//! - Anybody can send an introduction, so it adds no right, unless the sender is in `listeners.proxies`.
//! - A sender that [proves](PROVE_PROXY) an administrator's secret is believed about the address that ACL entries see.
//!   The proof gives the connection no user, and changes neither logins nor white lists.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use declarations::rocketmq::error::RocketmqError;
use gateway::access::{Access, Credentials, Denied, User, UserKind};
use gateway::frontend::Peer;
use remoting::grpc::{
    ADMITTED, INTRODUCE, PROVE_PROXY, ProxyIntroduction, ProxyIntroductionResponse, loopback_for,
    proof_secret,
};
use remoting::header::Header;
use remoting::{CommandRef, ResponseCode};

use super::{Responder, RocketmqScope};
use crate::acl::exemption::ClientRoute;

/// The addresses at which the credentials of an introduced client are checked.
pub struct ProxiedLogin {
    first: Peer,
    /// The address that a sender outside `listeners.proxies` has named. It must admit the client, too.
    claimed: Option<Peer>,
    /// The client, if it was introduced while the broker had no users. Its address counts once there are some.
    trusted: Option<Peer>,
    /// For one [`PROVE_PROXY`], with the client as the sender has named it.
    challenge: Option<(i64, SocketAddr)>,
    pub route: ClientRoute,
    /// The address that white lists are compared with.
    pub white_address: IpAddr,
}

impl ProxiedLogin {
    /// The address that must admit the client beside the first one.
    fn second(&self, access: &dyn Access) -> Option<Peer> {
        let trusted = self.trusted.filter(|_| access.has_signing_users());
        self.claimed.or(trusted)
    }

    /// The user of requests without credentials.
    pub fn anonymous(&self, access: &dyn Access) -> Option<User> {
        let is_admitted = self
            .second(access)
            .is_none_or(|it| access.anonymous(&it).is_some());
        let user = access.anonymous(&self.first);
        user.filter(|_| is_admitted && self.route == ClientRoute::Proxy)
    }

    pub fn authenticate(
        &self,
        credentials: Credentials<'_>,
        access: &dyn Access,
    ) -> Result<User, Denied> {
        // Wrong guesses count for the sender's address, whichever it names.
        let mut user = access.authenticate(&self.first, credentials)?;
        if let Some(claimed) = &self.second(access) {
            let there = access.authenticate(claimed, credentials)?;
            if user.kind == UserKind::Anonymous {
                user = there;
            }
        }
        if self.route != ClientRoute::Proxy && user.kind == UserKind::Anonymous {
            return Err(Denied::default());
        }
        Ok(user)
    }
}

/// Executes a request that only a proxy sends, and that needs no credentials. Returns whether it was one.
#[inline]
pub fn take_request(
    responder: Responder,
    command: &CommandRef<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> bool {
    match command.code {
        INTRODUCE => match introduce(command, scope) {
            Ok(answer) => responder.fields(&answer, scope.cx),
            Err(refused) => responder.refuse(&refused, scope.cx),
        },
        PROVE_PROXY => match prove(command, scope) {
            Some(()) => responder.done(scope.cx),
            None => {
                let remark = "these are not the keys of an administrator, or no proof is due";
                let refused = RocketmqError::new(ResponseCode::NoPermission, remark);
                responder.refuse(&refused, scope.cx);
            }
        },
        ADMITTED if scope.caller.identity.is_within_process() => admit(scope),
        _ => return false,
    }
    true
}

#[cold]
fn introduce(
    command: &CommandRef<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<ProxyIntroductionResponse, RocketmqError> {
    let header = ProxyIntroduction::parse(&command.ext)?;
    let (caller, access) = (&mut *scope.caller, scope.cx.access);
    let is_first = caller.entered_as.is_none() && caller.identity.can_be_introduced();
    let client = header.client.parse::<SocketAddr>().ok();
    let Some(mut remote) = client.filter(|_| is_first) else {
        let remark = "a proxy names its client once, in its first request, by address and port";
        return Err(RocketmqError::new(ResponseCode::SystemError, remark));
    };
    let sender = *caller.identity.peer();
    // A loopback address that another machine reports is not this machine.
    if remote.ip().to_canonical().is_loopback() && !sender.is_loopback() {
        remote.set_ip(sender.remote.ip());
    }
    let claimed = Peer { remote, ..sender };
    let proxies = &scope.shared.settings.proxies;
    let is_proxy = |address| proxies.iter().any(|network| network.contains(address));
    let is_listed = is_proxy(sender.remote.ip());
    // The machine's own address proves nothing: a forwarder of ports gives it to every client.
    let is_own = sender.remote.ip().to_canonical() == sender.reached_ip();
    let wants_loopback = !is_listed && is_own && is_proxy(loopback_for(sender.reached_ip()));
    let is_open = !header.needs_credentials && !access.has_signing_users();
    let peer = if is_listed {
        claimed
    } else if is_open && !sender.is_loopback() {
        sender
    } else {
        // No rule allows this address, and each rule that denies some address applies to it.
        let remote = (Ipv4Addr::UNSPECIFIED, sender.remote.port()).into();
        Peer { remote, ..sender }
    };
    let believed = if is_listed { claimed } else { sender };
    let challenge = (!is_listed && access.has_signing_users()).then(|| (scope.cx.entropy)() as i64);
    let login = ProxiedLogin {
        challenge: challenge.zip(client),
        first: if is_listed && !is_open {
            claimed
        } else {
            sender
        },
        claimed: (!is_listed && !is_open).then_some(claimed),
        trusted: is_open.then_some(claimed),
        route: ClientRoute::of_proxy(header.needs_credentials, header.needs_permissions),
        white_address: believed.remote.ip(),
    };
    caller.is_trusted_broker = false;
    caller.identity.is_grpc = header.is_grpc;
    caller
        .identity
        .use_proxy(caller.session, peer, login, access);
    Ok(ProxyIntroductionResponse {
        is_slave: scope.shared.is_slave(),
        proxy_port: scope.shared.settings.proxy_port.map(i32::from),
        wants_loopback,
        challenge,
    })
}

#[cold]
fn prove(command: &CommandRef<'_>, scope: &mut RocketmqScope<'_, '_>) -> Option<()> {
    let (caller, cx) = (&mut *scope.caller, &*scope.cx);
    let login = caller.identity.unused_proxy_login()?;
    let (challenge, client) = login.challenge.take()?;
    let claimed = login.claimed.filter(|_| caller.entered_as.is_none())?;
    let credentials = Credentials::Signature {
        name: &command.access_key()?,
        is_signed_with: &|secret| command.is_signed_with(&proof_secret(challenge, client, secret)),
    };
    let user = cx.access.authenticate(&login.first, credentials).ok()?;
    let is_proven = user.kind == UserKind::Stored && user.is_administrator(cx.topology);
    is_proven.then(|| caller.identity.believe_proxy(caller.session, claimed))
}

/// Keeps the client's connection open. Each request is still checked.
#[cold]
fn admit(scope: &mut RocketmqScope<'_, '_>) {
    let (session, caller) = (scope.caller.session, &mut *scope.caller);
    caller.identity.admit();
    scope.cx.connections.core_mut().set_authenticated(session);
    // `mqproxy` has no users. The account of memory needs one for the buffers of the connection.
    if scope.shared.settings.rocketmq.name_server_only && caller.entered_as.is_none() {
        let user = User::anonymous(Default::default());
        if scope.cx.enter_own_namespace(session, &user).is_ok() {
            caller.entered_as = Some(user.id().clone());
        }
    }
}
