//! Which checks a request is exempt from: by the white lists of ACL 1.0, or by the switches of ACL 2.0.
//!
//! Invariants:
//! - Users count for all protocols. So a request that manages them is exempt only on this machine, and only by the
//!   global white list.
//! - A request that names a user with a place of its own is never exempt: it would work in the wrong virtual host, or
//!   as an administrator.
//! - The switches and their lists are those of the broker. They spare no client of a proxy its signature.
//! - No white list spares a client the credentials that its proxy demands.

use std::net::IpAddr;
use std::sync::Arc;

use broker::id::NamespaceId;
use broker::topology::Topology;
use declarations::rocketmq::acl_account::{WHITE_LIST, white_list};
use gateway::access::User;
use remoting::CommandRef;
use settings::RocketmqConfig;
use settings::rocketmq::WhiteAddress;

use super::requests::is_access_control;

/// What a request must prove.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RequestCheck {
    /// The signature of a user, and that user's rights.
    Full,
    /// Only the signature.
    Signature,
    /// The rights of the user that it names.
    Rights,
    /// Only that it names a user.
    Name,
    /// Nothing if its client needs no credentials, and else the signature.
    Admission,
    Nothing,
}

/// How a client has reached the broker.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ClientRoute {
    Direct,
    Proxy,
    /// The proxy demands a user's signature. The broker's switch decides about rights.
    AuthenticatingProxy,
    /// The proxy demands that user's rights, too.
    AuthorizingProxy,
}

impl ClientRoute {
    /// The route of a proxy with these demands.
    pub fn of_proxy(needs_credentials: bool, needs_permissions: bool) -> ClientRoute {
        match (needs_credentials, needs_permissions) {
            (false, _) => ClientRoute::Proxy,
            (true, false) => ClientRoute::AuthenticatingProxy,
            (true, true) => ClientRoute::AuthorizingProxy,
        }
    }
}

/// Who makes a request.
#[derive(Clone, Copy)]
pub struct Requester<'a> {
    /// Whether the client is on this machine.
    pub is_local: bool,
    /// The address that white lists are compared with.
    pub address: IpAddr,
    pub route: ClientRoute,
    pub access_key: Option<&'a str>,
    /// The virtual host of the listener.
    pub usual: NamespaceId,
}

/// The exemptions of one connection. It remembers whether the global white list has its address.
#[derive(Default)]
pub struct Exemptions {
    /// The version of the topology in which `list` was looked up.
    version: u64,
    list: Option<Arc<str>>,
    /// The address that was compared with `list`, with the result.
    compared: Option<(IpAddr, bool)>,
}

impl Exemptions {
    #[inline]
    pub fn check_of(
        &mut self,
        command: &CommandRef<'_>,
        requester: Requester<'_>,
        settings: &RocketmqConfig,
        topology: &Topology,
    ) -> RequestCheck {
        let has_lists = matches!(requester.route, ClientRoute::Direct | ClientRoute::Proxy);
        let is_white = has_lists && self.is_white(requester.address, topology);
        let check = if is_white {
            RequestCheck::Nothing
        } else if has_lists && has_white_account(requester, topology) {
            RequestCheck::Name
        } else {
            by_switches(command.code, requester.route, settings)
        };
        if check == RequestCheck::Full || has_own_place(requester, topology) {
            return RequestCheck::Full;
        }
        if !command.request_code().is_some_and(is_access_control) {
            return check;
        }
        if requester.is_local && is_white {
            RequestCheck::Nothing
        } else {
            RequestCheck::Full
        }
    }

    /// Whether the global white list has this address.
    #[inline]
    pub fn is_white(&mut self, address: IpAddr, topology: &Topology) -> bool {
        if self.version != topology.version() {
            self.follow(topology);
        }
        match self.compared {
            _ if self.list.is_none() => false,
            Some((known, is_white)) if known == address => is_white,
            Some(_) | None => self.compare(address, topology),
        }
    }

    #[cold]
    fn follow(&mut self, topology: &Topology) {
        let list = topology.parameter(WHITE_LIST);
        if list.map(Arc::as_ptr) != self.list.as_ref().map(Arc::as_ptr) {
            (self.list, self.compared) = (list.cloned(), None);
        }
        self.version = topology.version();
    }

    #[cold]
    fn compare(&mut self, address: IpAddr, topology: &Topology) -> bool {
        let mut entries = white_list(topology).filter_map(|it| it.parse::<WhiteAddress>().ok());
        let is_white = entries.any(|entry| entry.contains(address));
        self.compared = Some((address, is_white));
        is_white
    }
}

/// Whether the request names a user who has a home, or whose only permission leads away from the listener's virtual
/// host.
#[inline]
pub fn has_own_place(requester: Requester<'_>, topology: &Topology) -> bool {
    let user = requester.access_key.and_then(|name| topology.user(name));
    user.is_some_and(|user| {
        let usual = topology.namespace_name(requester.usual);
        user.home.is_some()
            || User::with_id(Arc::clone(&user.name)).choose_vhost(topology, usual) != usual
    })
}

/// Only an account with a white address costs an allocation.
#[inline]
fn has_white_account(requester: Requester<'_>, topology: &Topology) -> bool {
    let user = requester.access_key.and_then(|name| topology.user(name));
    let white = user.and_then(|user| WhiteAddress::of_tags(&user.tags));
    white.is_some_and(|white| white.contains(requester.address))
}

#[inline]
fn by_switches(code: i32, route: ClientRoute, settings: &RocketmqConfig) -> RequestCheck {
    let is_in = |codes: &[u16]| {
        route == ClientRoute::Direct && codes.iter().any(|it| i32::from(*it) == code)
    };
    let signature = settings.check_signatures && !is_in(&settings.signature_exempt_requests);
    let rights = settings.check_rights && !is_in(&settings.rights_exempt_requests);
    match (signature, rights) {
        _ if route == ClientRoute::AuthorizingProxy => RequestCheck::Full,
        (_, true) if route == ClientRoute::AuthenticatingProxy => RequestCheck::Full,
        (_, false) if route == ClientRoute::AuthenticatingProxy => RequestCheck::Signature,
        (true, true) => RequestCheck::Full,
        (true, false) => RequestCheck::Signature,
        (false, true) => RequestCheck::Rights,
        (false, false) if settings.check_signatures || settings.check_rights => {
            RequestCheck::Nothing
        }
        (false, false) => RequestCheck::Admission,
    }
}
