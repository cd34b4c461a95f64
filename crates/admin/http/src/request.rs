//! A request whose user may make it, with its parts.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use super::admission::LeaderOutage;
use super::answer_writer::EarlyResponse;
use super::body;
use super::client_refusal::refused_change;
use super::forwarding::RequestOrigin;
use super::login::{ApiUser, ChainedLogin};
use super::memory::RequestMemory;
use super::node::ApiNode;
use super::reply::ApiError;
use super::sessions::SessionProof;
use super::warnings::RequestWarnings;
use api::answer::ChangeOutcome;
use api::ignored::{quoted_key, unknown_keys};
use api::question::{self, Question, TypedAnswer};
use api::request::ChangeRequest;
use axum::body::Bytes;
use axum::http::HeaderMap;
use axum::http::header::HOST;
use broker::limits_met::Limit;
use broker::topology::{Topology, TopologyScope};
use control::amqp_session::LocalUser;
use control::object_change::ObjectChange;
use control::service::ControlState;
use gateway::frontend::{Peer, Protocol};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use server::auth::login_throttle::GuessCount;
use server::mailbox::kept_clients::KeepingTerms;
use server::mailbox::{ControlAuthor, ControlHandle};
use server::nodes::forwarding::Forwarding;

/// Both ends of the HTTP connection.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct HttpPeer {
    pub remote: SocketAddr,
    pub local: SocketAddr,
    /// By TLS.
    pub is_encrypted: bool,
    /// Users that are restricted to loopback may log in.
    pub is_local: bool,
    /// The connection is at another member.
    #[serde(skip)]
    pub is_forwarded: bool,
}

impl HttpPeer {
    pub fn new(remote: SocketAddr, local: SocketAddr, is_encrypted: bool) -> HttpPeer {
        HttpPeer {
            remote,
            local,
            is_encrypted,
            is_local: remote.ip().to_canonical().is_loopback(),
            is_forwarded: false,
        }
    }

    /// The peer as it makes a request with these headers.
    ///
    /// A site can resolve its own name to 127.0.0.1 (DNS rebinding). A browser on this machine then
    /// lets the site's pages use this API, but still sends the name of the site as `Host`.
    pub fn with_headers(self, headers: &HeaderMap) -> HttpPeer {
        let host = headers.get(HOST).map(|host| host.to_str());
        // Browsers always send it.
        let names_loopback = host.is_none_or(|host| host.is_ok_and(is_loopback));
        HttpPeer {
            is_local: self.is_local && names_loopback,
            ..self
        }
    }
}

fn is_loopback(address: &str) -> bool {
    let name = host_name(address).to_ascii_lowercase();
    let ip = name.trim_start_matches('[').trim_end_matches(']');
    match ip.parse::<IpAddr>() {
        Ok(ip) => ip.to_canonical().is_loopback(),
        // No site can have a name that ends so.
        Err(_) => name == "localhost" || name.ends_with(".localhost"),
    }
}

/// The host of an address, without port and path.
pub(super) fn host_name(address: &str) -> &str {
    let host = address.split('/').next().unwrap_or_default();
    match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => name,
        _ => host,
    }
}

/// What can be read before the body.
pub(super) struct RequestHead {
    pub peer: HttpPeer,
    /// Names and values of the variable parts, decoded.
    pub path: Vec<(String, String)>,
    pub query: Vec<(String, String)>,
    pub headers: HeaderMap,
    /// `None` if the client has dialled this node.
    pub origin: Option<RequestOrigin>,
}

pub(super) struct ApiRequest {
    pub node: Arc<ApiNode>,
    /// For the lead in which the user was admitted, unless a follower answers.
    pub handle: ControlHandle,
    /// Only if a follower answers.
    pub forwarding: Option<Arc<Forwarding>>,
    /// `None` if a leader has checked the user.
    pub outage: Option<LeaderOutage>,
    /// As of the beginning of the request. That of a follower may be stale.
    pub topology: Topology,
    pub user: ApiUser,
    pub memory: Arc<RequestMemory>,
    /// What a new session of the user would keep.
    pub proof: SessionProof,
    /// For an operation that anyone may ask for: what a chain says about its session or its form.
    pub chained: Option<ChainedLogin>,
    /// Of the password in a form.
    pub guess: GuessCount,
    pub head: RequestHead,
    pub body: Bytes,
    pub warnings: RequestWarnings,
    pub early: EarlyResponse,
}

/// Tools send the names in the path in the body, too.
const NAMES_IN_PATH: [&str; 7] = [
    "name",
    "vhost",
    "user",
    "component",
    "source",
    "destination",
    "destination_type",
];

fn find<'a>(pairs: &'a [(String, String)], name: &str) -> Option<&'a str> {
    let found = pairs.iter().find(|(known, _)| known == name);
    found.map(|(_, value)| &**value)
}

impl RequestHead {
    pub fn path(&self, name: &str) -> Option<&str> {
        find(&self.path, name)
    }

    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }
}

impl ApiRequest {
    /// See [`ApiNode::count`].
    pub fn count(&self, limit: Option<Limit>) {
        let vhost = self.head.path("vhost");
        let namespace = vhost.and_then(|name| Some(self.topology.namespace(name)?.id));
        self.node
            .count_in(namespace, limit, Some(&self.user), &self.head.peer);
    }

    /// A variable part of the path. Its name must be in the route.
    pub fn path(&self, name: &str) -> &str {
        self.head.path(name).expect("a part of the route")
    }

    /// The name of an exchange in the path. The default exchange has a name there only.
    pub fn exchange(&self, name: &str) -> &str {
        match self.path(name) {
            declarations::resource::DEFAULT_EXCHANGE => "",
            other => other,
        }
    }

    /// In a cluster, the reply says that it covers one node.
    pub fn note_one_node(&self, what: &str) {
        if self.handle.role() != server::mailbox::NodeRole::Single {
            let node = self.node.name();
            self.warnings
                .relay(&[format!("this answer has only the {what} of node {node}")]);
        }
    }

    /// The reply warns of the parameters that no operation asks for.
    pub fn query(&self, name: &str) -> Option<&str> {
        self.use_parameter(|given| given == name)
    }

    fn use_parameter(&self, is_wanted: impl Fn(&str) -> bool) -> Option<&str> {
        let at = self
            .head
            .query
            .iter()
            .position(|(name, _)| is_wanted(name))?;
        self.warnings.mark_used(at);
        Some(&self.head.query[at].1)
    }

    pub fn is_set(&self, name: &str) -> bool {
        let value = self.query(name);
        if !matches!(value, None | Some("true" | "false" | "")) {
            let text = format!("parameter \"{name}\" is ignored: it must be true or false");
            self.warnings.add(text);
        }
        value == Some("true")
    }

    /// A condition of a deletion, such as `if-empty`. To ignore one would lose messages, so `if_empty`
    /// and `True` count, too, and other values are refused.
    pub fn has_condition(&self, name: &str) -> Result<bool, ApiError> {
        let letters = |name: &str| name.replace(['-', '_'], "").to_ascii_lowercase();
        let value = self.use_parameter(|given| letters(given) == letters(name));
        match &*value.unwrap_or_default().to_ascii_lowercase() {
            "true" | "1" => Ok(true),
            "false" | "0" | "" => Ok(false),
            other => Err(ApiError::bad_request(format!(
                "{name} must be true or false, not {}",
                quoted_key(other)
            ))),
        }
    }

    /// The virtual host in the path. `None`: it does not exist.
    pub fn scope(&self) -> Option<TopologyScope<'_>> {
        let namespace = self.topology.namespace(self.path("vhost"))?;
        Some(self.topology.scope(namespace.id))
    }

    pub fn vhost_name(&self, scope: TopologyScope<'_>) -> &str {
        self.topology.namespace_name(scope.namespace())
    }

    /// The virtual hosts of a list: the one in the path, or those that the user may enter.
    /// Administrators see all.
    pub fn scopes(&self) -> Result<Vec<TopologyScope<'_>>, ApiError> {
        if self.head.path("vhost").is_some() {
            return Ok(vec![self.scope().ok_or_else(ApiError::no_object)?]);
        }
        Ok(self.scopes_of(self.user.is_administrator()))
    }

    /// All virtual hosts, or those that the user may enter.
    pub fn scopes_of(&self, sees_all: bool) -> Vec<TopologyScope<'_>> {
        let namespaces = self.topology.namespaces();
        let scopes = namespaces.map(|namespace| self.topology.scope(namespace.id));
        let is_visible =
            |scope: &TopologyScope<'_>| sees_all || self.user.rights(*scope).is_admitted();
        scopes.filter(is_visible).collect()
    }

    /// The object in the body, with any fields. No body is an empty object.
    pub fn object(&self) -> Result<Map<String, Value>, ApiError> {
        const NOT_AN_OBJECT: &str = "invalid payload: the request body JSON-decoded to a string. \
                                     Is the input doubly-JSON-encoded?";
        if matches!(&self.body[..], b"" | b"null" | b"undefined") {
            return Ok(Map::new());
        }
        match body::parse(&self.body, body::VALUES_MAX)? {
            Some(Value::Object(fields)) => Ok(fields),
            Some(Value::String(_)) => Err(ApiError::bad_request(NOT_AN_OBJECT)),
            Some(_) | None => Err(ApiError::bad_request("not_json")),
        }
    }

    /// The same, with fields that must be there, and those that may. The reply warns of others.
    pub fn fields(
        &self,
        required: &[&str],
        optional: &[&str],
    ) -> Result<Map<String, Value>, ApiError> {
        let fields = self.object()?;
        self.warn_of_unknown(&fields, &[required, optional, &NAMES_IN_PATH].concat());
        let missing = required.iter().filter(|name| !fields.contains_key(**name));
        let missing: Vec<_> = missing
            .map(|name| format!("{{key_missing,{name}}}"))
            .collect();
        match missing.is_empty() {
            true => Ok(fields),
            false => Err(ApiError::bad_request(format!("[{}]", missing.join(",")))),
        }
    }

    /// Typed clients send `null` for what they leave out.
    pub fn warn_of_unknown(&self, fields: &Map<String, Value>, known: &[&str]) {
        let given = fields.iter().filter(|(_, value)| !value.is_null());
        if let Some(text) = unknown_keys(given.map(|(name, _)| name), known) {
            self.warnings.add(text);
        }
    }

    /// Makes a change as an operator does at the control socket. The route has checked the rights.
    pub fn change(&self, change: ChangeRequest) -> Result<ChangeOutcome, ApiError> {
        let outcome = self.ask(&question::change(change))?.result;
        self.warnings.relay(&outcome.warnings);
        Ok(outcome)
    }

    pub fn ask<Row, Done>(
        &self,
        question: &Question<Row, Done>,
    ) -> Result<TypedAnswer<Row, Done>, ApiError> {
        Ok(self.control().ask(question)?)
    }

    /// Answers requests in the name of the user.
    pub fn control(&self) -> ControlState {
        let author = ControlAuthor {
            user: self.user.identity.clone(),
            address: self.head.peer.remote,
        };
        let control = ControlState {
            handle: self.handle.by(author),
            forwarding: self.forwarding.clone(),
            ..self.node.control.clone()
        };
        match self.outage {
            Some(_) => control.without_members(),
            None => control,
        }
    }

    /// Makes a change in the virtual host of the path, with the rights of the user's clients.
    pub fn change_as_user(&self, change: &ObjectChange<'_>) -> Result<(), ApiError> {
        change.by_user(&self.local_user()).map_err(refused_change)
    }

    /// The user as an AMQP client in the virtual host of the path.
    pub fn local_user(&self) -> LocalUser<'_> {
        let terms = |scope: TopologyScope<'_>| {
            KeepingTerms::of(&self.topology, &self.user.identity, scope.namespace())
        };
        LocalUser {
            terms: self.scope().and_then(terms),
            handle: &self.handle,
            identity: &self.user.identity,
            vhost: self.path("vhost"),
            peer: Peer {
                protocol: Protocol::Amqp,
                remote: self.head.peer.remote,
                local: self.head.peer.local,
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderValue;

    use super::*;

    #[test]
    fn a_local_request_names_a_loopback_host() {
        let here = SocketAddr::from(([127, 0, 0, 1], 40_000));
        let elsewhere = SocketAddr::from(([10, 0, 0, 1], 40_000));
        let is_local = |remote, host| {
            let host = HeaderValue::from_static(host);
            let headers = HeaderMap::from_iter([(HOST, host)]);
            let peer = HttpPeer::new(remote, here, false);
            peer.with_headers(&headers).is_local
        };
        for (host, is_loopback) in [
            ("localhost", true),
            ("LocalHost:15672", true),
            ("troika.localhost:15672", true),
            ("127.0.0.1:15672", true),
            ("127.1.2.3", true),
            ("[::1]", true),
            ("[::1]:15672", true),
            ("[::ffff:127.0.0.1]:15672", true),
            ("other.example:15672", false),
            ("localhost.other.example", false),
            ("127.0.0.1.other.example", false),
            ("notlocalhost", false),
            ("10.0.0.1:15672", false),
            ("", false),
        ] {
            assert_eq!(is_local(here, host), is_loopback, "{host:?}");
            assert!(!is_local(elsewhere, host), "{host:?}");
        }
        let peer = HttpPeer::new(here, here, false);
        assert!(peer.with_headers(&HeaderMap::new()).is_local);
    }
}
