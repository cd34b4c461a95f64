//! ActiveMQ's HTTP API, at port 8161.
//!
//! - [`jolokia`]: attributes and operations of the [`mbeans`], for monitoring and scripts. [`policy`] restricts it.
//! - [`query`]: the same attributes for ActiveMQ's script, at the control socket.
//! - [`messages`]: sends and receives messages. [`subscribers`] are clients that come back.
//! - [`console_lists`]: queues, topics and subscribers as XML.
//! - [`console_pages`]: leads browsers to Troika's console, which this port serves at all other paths.
//! - [`text_message`]: makes messages for both.
//! - [`session`]: an OpenWire connection of the user, for all that changes something.
//!
//! Every user of the node may use it, unless `http.activemq_only_users` or `http.activemq_default_guest` is off.
//! Jolokia also needs a tag, as the management API does.

mod console_lists;
mod console_pages;
mod jolokia;
mod mbeans;
mod messages;
mod policy;
pub(super) mod query;
mod servlet_body;
mod session;
mod subscribers;
mod text_message;

use std::net::SocketAddr;
use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{RawPathParams, Request, State};
use axum::http::header::{
    AUTHORIZATION, HOST, HeaderName, HeaderValue, ORIGIN, REFERER, USER_AGENT, WWW_AUTHENTICATE,
};
use axum::http::{Extensions, HeaderMap, Method, Response, StatusCode, Uri};
use axum::middleware::{Next, from_fn_with_state};
use axum::routing::any;
use broker::id::NamespaceId;
use broker::limits_met::Limit;
use broker::topology::Topology;
use config::activemq::{ACTIVEMQ_ONLY_TAG, HTTP_ONLY_TAG};
use config::networks::Network;
use control::queries;
use gateway::access::ADMINISTRATOR;
use gateway::frontend::Protocol;
use server::mailbox::LoopEnded;
use server::mailbox::kept_clients::KeepingTerms;
use server::setup::users::is_built_in;
use tokio::task::spawn_blocking;

use super::forwarding::ForwardTarget;
use super::login::ApiUser;
use super::memory::RequestMemory;
use super::messages::lasting_block;
use super::node::ApiNode;
use super::reply::ApiError;
use super::request::{HttpPeer, host_name};
use super::service::{Api, failed};
use super::slots::FairSlots;
use subscribers::Subscribers;

pub(super) use console_pages::ConsolePort;
pub(super) use policy::JolokiaPolicy;

/// `user:user`, the second login of the realm that comes with ActiveMQ.
const SHIPPED_USER: &str = "Basic dXNlcjp1c2Vy";

const REALM: HeaderValue = HeaderValue::from_static("basic realm=\"ActiveMQRealm\"");

/// Whether a path belongs to [`router`] even if the port has the console.
pub(super) fn has_path(path: &str) -> bool {
    let roots = ["/admin", "/api/jolokia", "/api/message", "/index.html"];
    let mut rests = roots.iter().filter_map(|root| path.strip_prefix(root));
    rests.any(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Why the port does not serve a peer, if `http.activemq_networks` has these networks.
pub(super) fn refuse_unlisted(networks: &[Network], remote: SocketAddr) -> Option<String> {
    let address = remote.ip().to_canonical();
    let is_listed = address.is_loopback() || networks.iter().any(|it| it.contains(address));
    (!is_listed).then(|| format!("{address} is not in http.activemq_networks"))
}

/// What all requests share.
struct ActivemqSite {
    api: Arc<Api>,
    subscribers: Arc<Subscribers>,
    /// [`messages::SENDS_MAX`]
    sends: FairSlots,
}

/// The user of a request.
struct ActivemqUser {
    node: Arc<ApiNode>,
    login: ApiUser,
    peer: HttpPeer,
    memory: Arc<RequestMemory>,
    /// The virtual host of the user, if it is full.
    full_vhost: Option<NamespaceId>,
    /// Why the user cannot send now: see [`lasting_block`].
    block: Option<(Limit, String)>,
    /// It belongs to a web console, and the broker's clients need a login.
    is_only_of_console: bool,
    /// `None` if the session of a send must end with the request.
    terms: Option<KeepingTerms>,
}

/// Must be called within the runtime that serves the requests.
pub(super) fn router(api: &Arc<Api>, console: Option<ConsolePort>) -> Router {
    let site = Arc::new(ActivemqSite {
        api: Arc::clone(api),
        subscribers: Arc::default(),
        sends: FairSlots::new(messages::SENDS_MAX),
    });
    api.node.control.tables.add(site.sends.table("http-sends"));
    tokio::spawn(Subscribers::expire(Arc::downgrade(&site.subscribers)));
    let other = async move |method: Method, uri: Uri, headers: HeaderMap| match console {
        Some(console) => console.answer(&method, &uri, &headers),
        None => response(StatusCode::NOT_FOUND, ""),
    };
    Router::new()
        .route("/api/jolokia", any(jolokia::answer))
        .route("/api/jolokia/{*path}", any(jolokia::answer))
        .route("/api/message", any(messages::answer))
        .route("/api/message/{*path}", any(messages::answer))
        .route("/admin/xml/{page}", any(console_lists::answer))
        .route_layer(from_fn_with_state(Arc::clone(api), at_leader))
        .fallback(other)
        .with_state(site)
}

/// A follower passes the request on.
async fn at_leader(State(api): State<Arc<Api>>, request: Request, here: Next) -> Response<Body> {
    let (parts, body) = request.into_parts();
    let Some(forwarding) = api.forwarding_of(&parts) else {
        return here.run(Request::from_parts(parts, body)).await;
    };
    let forwarded = api.forward(forwarding, ForwardTarget::Activemq, &parts, body, None);
    let refusal = |error: ApiError| response(error.status(), error.into_reason() + "\n");
    forwarded.await.unwrap_or_else(refusal)
}

impl ActivemqUser {
    /// As in ActiveMQ, a user of Jetty's realm sends and receives as the broker's user of its name: its role gives it
    /// no right there. `None` if the broker has no such user.
    fn into_client(mut self) -> Option<ActivemqUser> {
        let identity = &mut self.login.identity;
        if !identity.has_tag(HTTP_ONLY_TAG) {
            return (!self.is_only_of_console).then_some(self);
        }
        let tags = identity.tags.iter().filter(|tag| ***tag != *ADMINISTRATOR);
        identity.tags = tags.cloned().collect();
        identity.has_tag(ACTIVEMQ_ONLY_TAG).then_some(self)
    }

    /// See [`ApiNode::count`].
    fn count(&self, limit: Option<Limit>) {
        self.node
            .count_in(self.full_vhost, limit, Some(&self.login), &self.peer);
    }
}

impl ActivemqSite {
    /// Finds out who asks. The error is the response.
    async fn admit(
        &self,
        headers: &HeaderMap,
        extensions: &Extensions,
    ) -> Result<ActivemqUser, Response<Body>> {
        let peer = extensions.get::<HttpPeer>().copied();
        let peer = peer.expect("added to every request");
        if is_from_other_site(headers) {
            let text = "a page of another site may not use this API\n";
            return Err(response(StatusCode::FORBIDDEN, text));
        }
        let (node, authorization) = (Arc::clone(&self.api.node), headers.get(AUTHORIZATION));
        let headers = authorization.map(|value| (AUTHORIZATION, value.clone()));
        let headers: HeaderMap = headers.into_iter().collect();
        let mut turn = self.api.new_login(&headers, &peer).await;
        let admit = move || -> Result<ActivemqUser, ApiError> {
            let topology = turn.topology.take().map_or_else(|| node.topology(), Ok)?;
            let stands_for_admin = match headers.get(AUTHORIZATION) {
                None => node.http.activemq_login_optional,
                Some(login) => {
                    node.http.activemq_shipped_user
                        && login == SHIPPED_USER
                        && topology.user("user").is_none()
                }
            };
            let login = match topology
                .user("admin")
                .filter(|it| stands_for_admin && is_built_in(it))
            {
                Some(admin) => {
                    node.logins
                        .log_in(&admin.name, &admin.name, turn.guess, &topology, &peer)?
                }
                None => node
                    .logins
                    .authenticate(&turn, &headers, &topology, &peer)?,
            };
            let has = |tag| login.identity.has_tag(tag);
            let is_of_broker =
                has(ACTIVEMQ_ONLY_TAG) && !has(HTTP_ONLY_TAG) && !login.is_management();
            let is_default_guest = || {
                login.name == "guest" && topology.user("guest").is_some_and(|it| is_built_in(it))
            };
            if (is_of_broker && !node.http.activemq_only_users)
                || (!node.http.activemq_default_guest && is_default_guest())
            {
                return Err(ApiError::wrong_credentials());
            }
            let memory = node.memory.of_request(login.identity.id(), &topology);
            let own = namespace_of(&login, &node, &topology)?;
            let block = lasting_block(&topology, own, &login);
            let is_only_of_console =
                node.is_of_console(&login.identity)? && !node.is_open_to(&peer)?;
            Ok(ActivemqUser {
                is_only_of_console,
                terms: own.and_then(|id| KeepingTerms::of(&topology, &login.identity, id)),
                node,
                login,
                peer,
                memory,
                full_vhost: own.filter(|id| topology.is_full(*id)),
                block,
            })
        };
        let admitted = spawn_blocking(admit).await.map_err(failed);
        admitted.flatten().map_err(|error| {
            let status = error.status();
            let reason = error.into_reason() + "\n";
            let text = match status {
                StatusCode::SERVICE_UNAVAILABLE => reason,
                _ if reason.starts_with(crate::login::LOCALHOST_ONLY) => reason,
                _ => String::new(),
            };
            let mut refusal = response(status, text);
            if status == StatusCode::UNAUTHORIZED {
                refusal.headers_mut().insert(WWW_AUTHENTICATE, REALM);
            }
            refusal
        })
    }
}

/// The virtual host in which a user works. `None` if its home does not exist.
fn namespace_of(
    login: &ApiUser,
    node: &ApiNode,
    topology: &Topology,
) -> Result<Option<NamespaceId>, LoopEnded> {
    let default = queries::namespace_of(&node.control.handle, Protocol::Openwire)?;
    let name = login
        .identity
        .choose_api_vhost(topology, topology.namespace_name(default));
    Ok(topology.namespace(name).map(|it| it.id))
}

/// The decoded path after that of the service.
fn rest(path: &RawPathParams) -> String {
    let mut parts = path.iter();
    parts.next().map_or(String::new(), |(_, rest)| rest.into())
}

fn response(status: StatusCode, text: impl Into<Body>) -> Response<Body> {
    let mut response = Response::new(text.into());
    *response.status_mut() = status;
    response
}

/// Browsers add stored credentials to requests that another site's page makes, also to a GET, which
/// can purge a queue here. Scripts send any `Origin`, because Jolokia requires one.
fn is_from_other_site(headers: &HeaderMap) -> bool {
    let text = |name: HeaderName| headers.get(name)?.to_str().ok();
    let relation = text(HeaderName::from_static("sec-fetch-site"));
    if relation.is_some_and(|relation| !["same-origin", "none"].contains(&relation)) {
        return true;
    }
    let source = text(ORIGIN).or_else(|| text(REFERER));
    let source = source.map(|url| url.split_once("://").map_or(url, |(_, rest)| rest));
    let host = text(HOST).map(host_name);
    is_browser(headers) && source.is_some_and(|source| Some(host_name(source)) != host)
}

fn is_browser(headers: &HeaderMap) -> bool {
    let agent = headers.get(USER_AGENT).map(HeaderValue::as_bytes);
    agent.is_some_and(|agent| agent.starts_with(b"Mozilla/"))
}

/// Whether a browser does not say which page makes it ask. Every page can demand that, and without
/// TLS there may be no `Sec-Fetch-Site`.
fn hides_page(headers: &HeaderMap) -> bool {
    let source = [HeaderName::from_static("sec-fetch-site"), ORIGIN, REFERER];
    is_browser(headers) && !source.iter().any(|name| headers.contains_key(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_of_networks_admits_these_and_this_machine() {
        let networks = ["172.16.0.0/12".parse().unwrap()];
        let peers = [
            "172.18.0.2:1",
            "[::ffff:172.18.0.2]:1",
            "[::1]:1",
            "10.0.0.2:1",
        ];
        let refused = peers.map(|it| refuse_unlisted(&networks, it.parse().unwrap()).is_some());
        assert_eq!(refused, [false, false, false, true]);
    }

    #[test]
    fn a_browser_may_not_ask_for_another_site() {
        const BROWSER: &str = "Mozilla/5.0 (X11)";
        for (agent, name, value, is_other) in [
            ("curl/8", "origin", "http://localhost", false),
            ("Go-http-client/1.1", "origin", "http://broker:8161", false),
            (BROWSER, "origin", "http://broker", false),
            (BROWSER, "referer", "http://broker:8161/admin", false),
            (BROWSER, "accept", "*/*", false),
            (BROWSER, "origin", "http://other.example", true),
            (BROWSER, "origin", "null", true),
            (BROWSER, "referer", "http://other.example/broker:8161", true),
            ("", "sec-fetch-site", "cross-site", true),
            ("", "sec-fetch-site", "same-origin", false),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert(HOST, HeaderValue::from_static("broker:8161"));
            headers.insert(USER_AGENT, HeaderValue::from_static(agent));
            headers.insert(name, HeaderValue::from_static(value));
            assert_eq!(
                is_from_other_site(&headers),
                is_other,
                "{agent} {name} {value}"
            );
            let is_hidden = agent == BROWSER && name == "accept";
            assert_eq!(hides_page(&headers), is_hidden, "{agent} {name} {value}");
        }
    }
}
