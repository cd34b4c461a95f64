//! Serves the HTTP APIs on threads of their own.

use std::convert::Infallible;
use std::future::poll_fn;
use std::io;
use std::os::fd::AsFd;
use std::sync::Arc;
use std::task::Poll;
use std::time::{Duration, Instant};

use axum::Router;
use axum::body::{Body, Bytes, HttpBody, to_bytes};
use axum::extract::{RawPathParams, Request};
use axum::http::header::AUTHORIZATION;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, Method, Response, StatusCode};
use axum::routing::any;
use broker::limits_met::Limit;
use config::{HttpConfig, ListenerName};
use control::service::ControlState;
use futures_util::StreamExt;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use server::net::tls::ServerTls;
use server::net::tls::revocation::WatchedCertificate;
use server::parts::ServiceContext;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::task::{spawn_blocking, yield_now};
use tokio::time::{interval, sleep, timeout};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

use super::activemq;
use super::admission::{AdmittedUser, UserCheck, admit};
use super::console::EmbeddedFiles;
use super::forwarding::{self, FORWARDS_MAX, ForwardSlots, ForwardTarget, RequestOrigin};
use super::login::{ApiUser, LoginTurn, Permitted, form_credentials};
use super::memory::RequestMemory;
use super::metrics::{self, SCRAPES_MAX};
use super::node::ApiNode;
use super::open_connections::{ConnectionActivity, PortConnections};
use super::port_site::PortSite;
use super::reply::{ApiError, ApiReply, EncodedReply};
use super::request::{HttpPeer, RequestHead};
use super::requested_change::RequestedChange;
use super::routes::{AnsweredBy, ApiMethod, ApiOperation, ApiRoute, ROUTES};
use super::sessions::sharing::{self, SHARING_THREADS};
use super::sign_on::{self, SIGN_ONS_MAX};
use super::slots::{FairSlots, NetworkSlots};
use super::switched_ports::{ServePort, SwitchedPorts};
use super::{console, disabled, events, guides, members, probes, statistics};

/// Threads of idle operations end after this time.
const THREAD_IDLE_MAX: Duration = Duration::from_secs(10);
/// For the head of a request, and for the pause between two requests of a connection.
const HEAD_TIME_MAX: Duration = Duration::from_secs(75);
const HANDSHAKE_TIME_MAX: Duration = Duration::from_secs(10);
/// A connection ends if its client does not read for this long.
const UNREAD_TIME_MAX: Duration = Duration::from_secs(60);
const HEAD_BYTES_MAX: usize = 64 << 10;
pub(super) const BODY_BYTES_MAX: usize = HttpConfig::BODY_BYTES_MAX;
/// A smaller body is read up to its limit first, or its client could miss the answer while it sends.
pub(super) const REFUSED_AT_ONCE_BYTES: u64 = 2 * BODY_BYTES_MAX as u64;
/// Of a request that needs no credentials: it has a name and a password.
const LOGIN_BYTES_MAX: usize = 4096;
/// Bodies up to this size are read before their request gets a place, so that a slow client holds none.
const SMALL_BODY_BYTES: u64 = 64 << 10;
/// A body is charged twice while its buffer grows, and as much again for the copies of its operation.
const BODY_FACTOR: usize = 2;
pub(super) const BODY_TIME_MAX: Duration = Duration::from_secs(60);
/// Requests other than GET that are read or executed at the same time.
const BODIES_MAX: usize = 8;
/// GET requests that are executed at the same time. They do not wait for those with a body, which
/// can take long while an alarm blocks publishers.
const LOOKUPS_MAX: usize = 12;
/// Requests whose password may need a slow hash, which are checked one after the other. They must not
/// take all threads.
const NEW_LOGINS_MAX: usize = 2;
/// Threads for what is short and must not wait for operations: logins, samples and probes.
const SPARE_THREADS: usize = 4;
const THREADS_MAX: usize = BODIES_MAX
    + LOOKUPS_MAX
    + SCRAPES_MAX
    + NEW_LOGINS_MAX
    + FORWARDS_MAX
    + SHARING_THREADS
    + SPARE_THREADS;
/// Delay before accepting again after the system refused a connection.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);
/// While this node does not lead. A new leader's totals are empty until its first sample.
const LEAD_CHECK_INTERVAL: Duration = Duration::from_millis(250);

const BODY: Limit = Limit::set_by("bytes of an HTTP request", "http.max_body_size");
pub(super) const LOGIN_BODY: Limit = Limit::fixed("bytes of an HTTP login");
const HEAD: Limit = Limit::fixed("bytes of the head of an HTTP request");
const PORT_CONNECTIONS: Limit = Limit::fixed("connections of an HTTP port");
const OF_LISTENER: Limit = Limit::set_by("connections of a listener", "listeners.connections_of");

/// What the management port serves to browsers.
pub struct WebPages {
    pub console: EmbeddedFiles,
    /// Compressed with gzip, by their paths below `/docs/`.
    pub guides: EmbeddedFiles,
}

/// Stops when it is dropped.
pub struct HttpService {
    runtime: Option<Runtime>,
    _ports: Arc<SwitchedPorts>,
}

/// What the connections share.
pub(super) struct Api {
    pub node: Arc<ApiNode>,
    /// [`BODIES_MAX`]
    pub bodies: FairSlots,
    /// [`LOOKUPS_MAX`]
    pub lookups: FairSlots,
    /// [`NEW_LOGINS_MAX`]
    new_logins: NetworkSlots,
    pub forwards: ForwardSlots,
    /// [`SIGN_ONS_MAX`]
    pub sign_ons: NetworkSlots,
}

impl HttpService {
    pub fn start(
        context: ServiceContext<'_>,
        control: ControlState,
        pages: &WebPages,
    ) -> io::Result<HttpService> {
        let ports = context.http_ports;
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .max_blocking_threads(THREADS_MAX)
            .thread_keep_alive(THREAD_IDLE_MAX)
            .thread_name("http")
            .enable_all()
            .build()?;
        let api = Arc::new(Api {
            node: Arc::new(ApiNode::new(control, context.passwords, context.config)),
            bodies: FairSlots::new(BODIES_MAX),
            lookups: FairSlots::new(LOOKUPS_MAX),
            new_logins: NetworkSlots::new(NEW_LOGINS_MAX),
            forwards: ForwardSlots::default(),
            sign_ons: NetworkSlots::new(SIGN_ONS_MAX),
        });
        activemq::query::offer(&api.node);
        let tables = &api.node.control.tables;
        tables.add(api.bodies.table("http-changes"));
        tables.add(api.lookups.table("http-lookups"));
        tables.add(api.node.events.table());
        let mut served = Vec::new();
        {
            let _inside = runtime.enter();
            let management = probes::add(router(&api, pages), &api.node);
            let routers = metrics::routers(&api, context.config);
            let metrics = probes::add(routers.usual, &api.node);
            let console = activemq::ConsolePort::find(context.config, &ports);
            let activemq = activemq::router(&api, console);
            if let Some(links) = &api.node.forwarding {
                forwarding::serve_members(links, management.clone(), activemq.clone());
                members::serve_members(links, Arc::clone(&api.node));
                sharing::serve_members(links, Arc::clone(&api.node));
                runtime.spawn(sharing::follow_members(Arc::clone(&api.node)));
            }
            for port in ports {
                let config = &context.config.http;
                let site = match port.name {
                    ListenerName::ActivemqApi => {
                        let here = console.filter(|it| *it == activemq::ConsolePort::Same);
                        let here = here.map(|_| PortSite::management(management.clone(), config));
                        PortSite::activemq(activemq.clone(), here)
                    }
                    ListenerName::Metrics | ListenerName::MetricsTls => {
                        PortSite::metrics(metrics.clone(), config)
                    }
                    ListenerName::RocketmqMetrics => {
                        PortSite::plain(routers.rocketmq_broker.clone())
                    }
                    _ => PortSite::management(management.clone(), config),
                };
                let own_max = context.config.listeners.connections_max(port.name);
                let count_max = own_max
                    .unwrap_or(usize::MAX)
                    .min(context.http_connections_max);
                let is_for_trusted = [
                    ListenerName::Metrics,
                    ListenerName::MetricsTls,
                    ListenerName::RocketmqMetrics,
                ]
                .contains(&port.name)
                    && context.config.listeners.is_opened_by_trust(port.name);
                let node = is_for_trusted.then(|| Arc::clone(&api.node));
                let site = Arc::new(site);
                let networks = config.activemq_networks.clone();
                let networks = networks.filter(|_| port.name == ListenerName::ActivemqApi);
                let site_for = move |remote| match node
                    .as_ref()
                    .and_then(|it| it.logins.refuse_untrusted(remote))
                    .or_else(|| activemq::refuse_unlisted(networks.as_deref()?, remote))
                {
                    Some(reason) => Arc::new(PortSite::plain(
                        Router::new().fallback((StatusCode::FORBIDDEN, reason)),
                    )),
                    None => Arc::clone(&site),
                };
                let is_own_max = own_max.is_some_and(|it| it <= context.http_connections_max);
                let limit = if is_own_max {
                    OF_LISTENER
                } else {
                    PORT_CONNECTIONS
                };
                let (node, tls) = (Arc::clone(&api.node), port.tls.clone());
                let serve: ServePort = Box::new(move |listener| {
                    let open = (PortConnections::new(count_max), limit);
                    tokio::spawn(accept(
                        listener,
                        tls.clone(),
                        site_for.clone(),
                        open,
                        Arc::clone(&node),
                    ))
                });
                served.push((port, serve));
            }
        }
        let ports = Arc::new(SwitchedPorts::new(runtime.handle().clone(), served));
        ports
            .close_only(context.disabled_listeners)
            .map_err(io::Error::other)?;
        // The ports own the node, which must not own them.
        let weak = Arc::downgrade(&ports);
        let close =
            move |names: &[ListenerName]| weak.upgrade().map_or(Ok(()), |it| it.close_only(names));
        api.node
            .control
            .close_http_ports
            .get_or_init(|| Box::new(close));
        runtime.spawn(sample(Arc::clone(&api.node)));
        runtime.spawn(events::watch_topology(Arc::clone(&api.node)));
        Ok(HttpService {
            runtime: Some(runtime),
            _ports: ports,
        })
    }
}

impl Drop for HttpService {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            // An operation may wait for the event loop, which has ended.
            runtime.shutdown_background();
        }
    }
}

/// Takes statistics, and closes the idle local clients, for as long as the server runs.
async fn sample(node: Arc<ApiNode>) {
    let mut ticks = interval(statistics::INTERVAL);
    loop {
        ticks.tick().await;
        node.control.handle.kept_clients().close_all();
        let node = Arc::clone(&node);
        let sample = move || {
            let sampled = node.statistics.sample(&node).map(|()| node.events.notify());
            sampled.inspect_err(|_| node.statistics.follow(&node))
        };
        if let Ok(Err(_)) = spawn_blocking(sample).await {
            ticks.reset_after(LEAD_CHECK_INTERVAL);
        }
    }
}

async fn accept(
    listener: tokio::net::TcpListener,
    tls: Option<Arc<ServerTls>>,
    site_for: impl Fn(std::net::SocketAddr) -> Arc<PortSite>,
    (mut open, limit): (PortConnections, Limit),
    node: Arc<ApiNode>,
) {
    loop {
        match listener.accept().await {
            Ok((socket, remote)) => {
                let Ok(local) = socket.local_addr() else {
                    continue;
                };
                let _ = socket.set_nodelay(true);
                platform::current().limit_unread_time(socket.as_fd(), UNREAD_TIME_MAX);
                let (site, tls) = (site_for(remote), tls.clone());
                let activity = ConnectionActivity::new();
                let (own, own_node) = (activity.clone(), Arc::clone(&node));
                let peer = HttpPeer::new(remote, local, tls.is_some());
                let task = tokio::spawn(async move {
                    match tls {
                        None => serve(socket, peer, site, own, &own_node).await,
                        Some(tls) => {
                            if let Some(stream) = encrypted(socket, &tls).await {
                                let chain = stream.get_ref().1.peer_certificates();
                                let watched = tls.watch(chain, remote);
                                let served = serve(stream, peer, site, own, &own_node);
                                until_revoked(watched, served).await;
                            }
                        }
                    }
                });
                if open.add(remote.ip(), activity, task.abort_handle()) {
                    node.count(Some(limit), None, &peer);
                    // Lets the replaced connection close its socket.
                    yield_now().await;
                }
            }
            // Most likely there are no more file descriptors.
            Err(_) => sleep(ACCEPT_RETRY).await,
        }
    }
}

/// `None` if the handshake failed, or took too long.
async fn encrypted(socket: TcpStream, tls: &ServerTls) -> Option<TlsStream<TcpStream>> {
    let acceptor = TlsAcceptor::from(tls.settings().ok()?);
    let handshake = timeout(HANDSHAKE_TIME_MAX, acceptor.accept(socket));
    handshake.await.ok()?.ok()
}

/// Drops a connection, also in the middle of an answer, when its client's certificate is revoked.
async fn until_revoked(watched: Option<Arc<WatchedCertificate>>, served: impl Future<Output = ()>) {
    let revoked = poll_fn(|cx| {
        watched
            .as_ref()
            .map_or(Poll::Pending, |it| it.poll_revoked(cx))
    });
    tokio::select! {
        biased;
        () = revoked => {}
        () = served => {}
    }
}

/// Serves one connection.
async fn serve(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    peer: HttpPeer,
    site: Arc<PortSite>,
    activity: ConnectionActivity,
    node: &ApiNode,
) {
    let answer = service_fn(move |request: hyper::Request<hyper::body::Incoming>| {
        let mut request = request.map(Body::new);
        let peer = peer.with_headers(request.headers());
        request.extensions_mut().insert(peer);
        let (site, activity) = (Arc::clone(&site), activity.clone());
        async move {
            activity.set_busy(true);
            let response = site.answer(request).await;
            activity.set_busy(false);
            Ok::<_, Infallible>(response)
        }
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEAD_TIME_MAX)
        .max_buf_size(HEAD_BYTES_MAX)
        .max_header_size(HEAD_BYTES_MAX)
        .serve_connection(TokioIo::new(stream), answer);
    // After other errors the client has gone, was too slow, or has sent something else than HTTP.
    if connection.await.is_err_and(|it| it.is_parse_too_large()) {
        node.count(Some(HEAD), None, &peer);
    }
    node.control.handle.kept_clients().close_of(peer.remote);
}

fn router(api: &Arc<Api>, pages: &WebPages) -> Router {
    let mut router = Router::new();
    for route in ROUTES {
        let api = Arc::clone(api);
        let answer = move |path: RawPathParams, request: Request| {
            let api = Arc::clone(&api);
            async move { api.answer(route, &path, request).await }
        };
        router = router.route(&format!("/api{}", route.path), any(answer));
    }
    router
        .merge(sign_on::router(api))
        .merge(console::router(pages.console))
        .merge(guides::router(pages.guides))
        .fallback(async || ApiError::no_object().into_reply().into_response())
}

impl Api {
    async fn answer(
        &self,
        route: &'static ApiRoute,
        path: &RawPathParams,
        request: Request,
    ) -> Response<Body> {
        let (parts, mut body) = request.into_parts();
        let operation = route.find(parts.method.as_str());
        let is_other_site = is_from_other_site(&parts.method, &parts.headers);
        if let Some(Err(error)) =
            operation.map(|it| disabled::check_route(&self.node.http, route, it))
        {
            let reason = error.refusal().expect("not the server's fault");
            self.record_refused(route, &parts, reason).await;
            return error.into_reply().into_response();
        }
        if operation.is_some_and(|it| it.answered_by == AnsweredBy::NodeForAdministrator)
            && parts.method == Method::POST
            && self.forwarding_of(&parts).is_some()
        {
            self.await_own_lead().await;
        }
        sharing::catch_up_for(&self.node, &parts).await;
        self.renew_sign_on(&parts).await;
        let mut check = UserCheck::Here;
        if parts.method != Method::OPTIONS
            && let Some(forwarding) = self.forwarding_of(&parts)
        {
            let operation = operation.filter(|_| !is_other_site);
            match self
                .ask_leader(forwarding, operation, &parts, &mut body)
                .await
            {
                Ok(found) => check = found,
                Err(response) => return response,
            }
        }
        let reply = match (parts.method.as_str(), operation) {
            ("OPTIONS", _) => EncodedReply::options(&route.allowed()),
            (_, None) => {
                let reason = StatusCode::METHOD_NOT_ALLOWED.to_string();
                self.record_refused(route, &parts, reason).await;
                EncodedReply::method_not_allowed(&route.allowed())
            }
            _ if is_other_site => {
                let error = ApiError::other_site();
                let reason = error.refusal().expect("not the server's fault");
                self.record_refused(route, &parts, reason).await;
                error.into_reply()
            }
            (_, Some(operation)) => {
                let response = self.run(route, operation, path, parts, body, check).await;
                return response.unwrap_or_else(|error| error.into_reply().into_response());
            }
        };
        reply.into_response()
    }

    /// Records a change that is refused whoever asks, if a user does.
    async fn record_refused(&self, route: &'static ApiRoute, parts: &Parts, reason: String) {
        if parts.method.is_safe() || !parts.headers.contains_key(AUTHORIZATION) {
            return;
        }
        let change = RequestedChange {
            action: match parts.method {
                Method::PUT => "PUT",
                Method::POST => "POST",
                Method::DELETE => "DELETE",
                Method::PATCH => "PATCH",
                _ => "unknown method",
            },
            // A path that has no such operation could have a password in it.
            object: format!("/api{}", route.path),
            vhost: None,
            begun: Instant::now(),
        };
        let peer: HttpPeer = *parts.extensions.get().expect("added to every request");
        let login = self.new_login(&parts.headers, &peer).await;
        let (node, headers) = (Arc::clone(&self.node), parts.headers.clone());
        let record = move || {
            let topology = node.topology().ok()?;
            let user = node.logins.authenticate(&login, &headers, &topology, &peer);
            change.refused(&node, &user.ok()?, peer, reason);
            Some(())
        };
        // Fails only if it panics, which is in the log.
        let _ = spawn_blocking(record).await;
    }

    /// Finds out who asks before it reads the body.
    async fn run(
        &self,
        route: &'static ApiRoute,
        operation: &'static ApiOperation,
        path: &RawPathParams,
        parts: Parts,
        body: Body,
        check: UserCheck,
    ) -> Result<Response<Body>, ApiError> {
        let path = path.iter();
        let head = RequestHead {
            peer: *parts.extensions.get().expect("added to every request"),
            path: path
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .collect(),
            query: form_urlencoded::parse(parts.uri.query().unwrap_or_default().as_bytes())
                .into_owned()
                .collect(),
            headers: parts.headers,
            origin: parts.extensions.get::<RequestOrigin>().cloned(),
        };
        let is_by_user = operation.permitted != Permitted::Anyone;
        let change = (operation.is_change && is_by_user).then(|| RequestedChange {
            action: operation.method.name(),
            object: parts.uri.path().to_owned(),
            vhost: head.path("vhost").map(str::to_owned),
            begun: Instant::now(),
        });
        let node = Arc::clone(&self.node);
        let login = match (&check, head.headers.contains_key(AUTHORIZATION)) {
            (UserCheck::ByLeader(_), _) => LoginTurn::default(),
            (_, true) if is_by_user => self.new_login(&head.headers, &head.peer).await,
            _ => self.session_login(&head).await,
        };
        let requested = change.clone();
        // The refusal of a change waits for the audit log.
        let is_immediate =
            login.topology.is_some() && change.is_none() && matches!(check, UserCheck::Here);
        let admit = move || admit(node, operation, head, requested.as_ref(), check, login);
        let mut request = if is_immediate {
            admit()?
        } else {
            spawn_blocking(admit).await.map_err(failed)??
        };
        let origin = request.head.origin.as_ref();
        if origin.is_some_and(|origin| origin.target == ForwardTarget::Admission) {
            let user = AdmittedUser::of(&request);
            return Ok(ApiReply::json(&user).encoded().into_response());
        }
        let memory = Arc::clone(&request.memory);
        let slot = match (operation.method, operation.permitted) {
            // They are short. A body would have no meaning.
            (ApiMethod::Get, Permitted::Anyone) => Vec::new(),
            (ApiMethod::Get, _) => self.lookups.begin(&request.user, &memory).await,
            // Must not keep others from sending theirs.
            (_, Permitted::Anyone) => {
                let form = read(body, (LOGIN_BODY, LOGIN_BYTES_MAX)).await;
                let peer = &request.head.peer;
                request.body = form.inspect_err(|it| self.node.count(it.limit(), None, peer))?;
                request.chained = self.form_login(&request.body, &request.head.peer).await;
                let mut is_slow = request.chained.is_none();
                if is_slow && let Some(credentials) = form_credentials(&request.body) {
                    let (logins, peer) = (&self.node.logins, &request.head.peer);
                    (request.guess, is_slow) = logins.arrive(&credentials, &request.topology, peer);
                }
                if is_slow {
                    self.login_turn(&request.head.peer).await.into()
                } else {
                    Vec::new()
                }
            }
            (ApiMethod::Put | ApiMethod::Post | ApiMethod::Delete, _) => {
                let slot;
                let max = (BODY, self.node.http.max_body_size);
                let read = self.bodies.read(&request.user, &memory, body, max).await;
                (request.body, slot) = read.inspect_err(|error| request.count(error.limit()))?;
                slot
            }
        };
        let (early, streamed) = oneshot::channel();
        request
            .early
            .set(request.head.origin.is_none().then_some(early));
        let run = move || {
            let _slot = slot;
            let node = Arc::clone(&request.node);
            let result = node.conditional_changes.run(route, operation, &mut request);
            let result = request.user.unless_undecided(result);
            match &result {
                Ok(_) => request.warnings.add_unused(&request.head.query),
                Err(error) => request.count(error.limit()),
            }
            match (change, &result) {
                (Some(change), Ok(_)) => request.warnings.log(change.action, &change.object),
                (Some(change), Err(error)) => {
                    change.refused_by_api(&request.node, &request.user, request.head.peer, error);
                }
                (None, _) => {}
            }
            let reply = result.unwrap_or_else(ApiError::into_reply);
            // Dropping the sender here would wake the connection's thread once more.
            (reply.with_warnings(request.warnings), request.early)
        };
        let running = spawn_blocking(run);
        let (reply, _) = tokio::select! {
            biased;
            Ok(response) = streamed => return Ok(response),
            done = running => done.map_err(failed)?,
        };
        Ok(memory.charge_answer(reply.into_response()).await)
    }

    /// Waits for a place to compute a slow hash.
    pub async fn login_turn(&self, peer: &HttpPeer) -> [OwnedSemaphorePermit; 2] {
        self.new_logins.acquire(peer.remote.ip()).await
    }
}

/// Waits until another operation may run. Its thread must hold the result, because it goes on when
/// the client leaves.
pub(super) async fn acquire(slots: &Arc<Semaphore>) -> OwnedSemaphorePermit {
    let slot = Arc::clone(slots).acquire_owned().await;
    slot.expect("the semaphore is never closed")
}

/// A browser sends the credentials that it has stored even if another site's page makes it change
/// something. It says where the page is from. Tools do not.
pub(super) fn is_from_other_site(method: &Method, headers: &HeaderMap) -> bool {
    if method.is_safe() {
        return false;
    }
    let text = |name: &str| headers.get(name).map(HeaderValue::as_bytes);
    if let Some(relation) = text("sec-fetch-site") {
        return ![&b"same-origin"[..], b"none"].contains(&relation);
    }
    let Some(origin) = text("origin") else {
        return false;
    };
    let scheme = [&b"http://"[..], b"https://"];
    let host = scheme
        .iter()
        .find_map(|scheme| origin.strip_prefix(*scheme));
    host.is_none() || host != text("host")
}

/// The thread of an operation has panicked, and the panic is in the log.
pub(super) fn failed(_: tokio::task::JoinError) -> ApiError {
    ApiError::internal()
}

impl FairSlots {
    /// Waits for a place, and for memory for the answer. It holds no place while it waits for memory.
    pub async fn begin(&self, user: &ApiUser, memory: &RequestMemory) -> Vec<OwnedSemaphorePermit> {
        loop {
            memory.await_read_answers().await;
            let slot = self.acquire(user).await;
            if !memory.has_unread_answers() {
                return slot;
            }
        }
    }

    /// Reads a body, and waits for a place for its operation.
    pub async fn read(
        &self,
        user: &ApiUser,
        memory: &RequestMemory,
        body: Body,
        max: (Limit, usize),
    ) -> Result<(Bytes, Vec<OwnedSemaphorePermit>), ApiError> {
        let size = body.size_hint();
        if size.lower() > REFUSED_AT_ONCE_BYTES {
            return Err(large_body(max.0));
        }
        let small = size.upper().filter(|bytes| *bytes <= SMALL_BODY_BYTES);
        if small
            .is_some_and(|bytes| bytes <= LOGIN_BYTES_MAX as u64 || memory.try_grow(bytes as usize))
        {
            let bytes = read(body, max).await?;
            return Ok((bytes, self.begin(user, memory).await));
        }
        let slot = self.begin(user, memory).await;
        Ok((read_charged(body, max, memory).await?, slot))
    }
}

/// The time in which it waits for memory does not count against the client.
async fn read_charged(
    body: Body,
    (limit, bytes_max): (Limit, usize),
    memory: &RequestMemory,
) -> Result<Bytes, ApiError> {
    let (mut parts, mut bytes, mut left) = (body.into_data_stream(), Vec::new(), BODY_TIME_MAX);
    loop {
        let start = Instant::now();
        let Some(part) = timeout(left, parts.next()).await.map_err(|_| late_body())? else {
            memory.grow(BODY_FACTOR * bytes.len()).await;
            return Ok(bytes.into());
        };
        left = left.saturating_sub(start.elapsed());
        let part = part.ok().filter(|it| bytes.len() + it.len() <= bytes_max);
        let part = part.ok_or_else(|| large_body(limit))?;
        memory.grow(BODY_FACTOR * part.len()).await;
        bytes.extend_from_slice(&part);
    }
}

pub(super) async fn read(
    body: Body,
    (limit, bytes_max): (Limit, usize),
) -> Result<Bytes, ApiError> {
    if body.size_hint().lower() > REFUSED_AT_ONCE_BYTES {
        return Err(large_body(limit));
    }
    match timeout(BODY_TIME_MAX, to_bytes(body, bytes_max)).await {
        Ok(read) => read.map_err(|_| large_body(limit)),
        Err(_) => Err(late_body()),
    }
}

fn large_body(limit: Limit) -> ApiError {
    ApiError::bad_request("Exceeded HTTP request body size limit").at(limit)
}

pub(super) fn late_body() -> ApiError {
    ApiError::bad_request("the request body did not arrive in time")
        .at(Limit::fixed("time for the body of an HTTP request"))
}
