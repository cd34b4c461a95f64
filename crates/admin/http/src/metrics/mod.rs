//! Metrics for Prometheus, on a port of their own. Where clients need a login, only the totals are open,
//! unless the operator has asked for an open exporter.
//!
//! - `/metrics`, `/metrics/per-object`, `/metrics/detailed`, `/metrics/memory-breakdown`: those of
//!   [`rabbitmq`]'s plugin; [`catalog`] lists them by family, a [`selection`] chooses some.
//! - `/metrics/activemq`, `/metrics/rocketmq`: with the names of the usual exporters for
//!   [`activemq`] and [`rocketmq`].
//! - A port of its own has those of Apache's RocketMQ broker, at every path: [`rocketmq_broker`].
//! - `/metrics/bridges`: each link of the [`bridges`]. [`mqtt`] and [`streams`] add their totals to `/metrics`.
//! - [`cluster`] adds those of a member. Only the leader reports queues and clients, so sums over nodes are right.
//! - [`ages`] has the time for which messages have waited.
//! - [`reading`] asks the event loop. [`text`] writes the format while it does.
//!
//! Invariants:
//! - The message path has no part in a scrape but small queries, which are limited per turn.
//! - `/metrics` needs the same memory for any number of queues, exchanges and connections, unless
//!   `http.metrics_per_object` is set. Only the times of first messages stay, about 150 bytes for a backlog.
//!
//! Caveats: a follower checks a login against its own users, which may be stale: a node without a leader must still
//! be scraped. The other pages keep the counters of all objects until they are sent, some 200 bytes for
//! a queue, because the format wants all samples of a metric together.

mod activemq;
mod ages;
mod bridges;
mod catalog;
mod cluster;
mod damage;
mod disk;
mod family;
mod limits;
mod logins;
mod memory;
mod mqtt;
mod pauses;
mod rabbitmq;
mod reading;
mod rocketmq;
mod rocketmq_broker;
mod selection;
mod spans;
mod streams;
mod text;
mod totals;

use std::pin::Pin;
use std::sync::Arc;
use std::task::{self, Poll};
use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody};
use axum::http::header::{AUTHORIZATION, CONTENT_TYPE, WARNING};
use axum::http::{HeaderMap, HeaderValue, Response, StatusCode, Uri};
use axum::routing::get;
use axum::{Extension, Router};
use broker::limits_met::RefusalReason;
use config::{ListenerName, ServerConfig};
use hyper::body::Frame;
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout_at};

use super::login::Permitted;
use super::reply::ApiError;
use super::request::HttpPeer;
use super::service::{Api, failed};
use super::slots::NetworkSlots;
use super::warnings::RequestWarnings;
use reading::Scrape;
use rocketmq::RocketmqRates;
use selection::MetricSelection;
use text::{MetricsText, ScrapeAborted, ScrapeResult};

/// Scrapes at the same time, two of them from one network; others wait.
pub(super) const SCRAPES_MAX: usize = 3;
/// A client that reads more slowly gets a part.
const SCRAPE_TIME_MAX: Duration = Duration::from_secs(30);

enum MetricsPage {
    Aggregated,
    PerObject,
    Detailed(MetricSelection),
    MemoryBreakdown,
    Activemq,
    Rocketmq,
    RocketmqBroker,
    Bridges,
}

/// What scrapes share.
struct Metrics {
    api: Arc<Api>,
    slots: NetworkSlots,
    rates: RocketmqRates,
    /// See [`ServerConfig::is_open_exporter`].
    is_open: bool,
    is_rocketmq_open: bool,
}

/// What a request may read.
#[derive(Clone, Copy, PartialEq, Eq)]
enum MetricsView {
    Totals,
    /// Also the names of queues, topics, groups, virtual hosts and clients.
    Names,
}

/// Pieces of text, or why there are no more.
type MetricsPiece = Result<Bytes, ScrapeAborted>;

/// The routes of the two kinds of ports for metrics. They share the limit of scrapes.
pub(super) struct MetricsRouters {
    pub usual: Router,
    pub rocketmq_broker: Router,
}

type ChoosePage = fn(&Uri) -> Result<Option<MetricsPage>, RefusalReason>;

pub(super) fn routers(api: &Arc<Api>, config: &ServerConfig) -> MetricsRouters {
    let metrics = Arc::new(Metrics {
        api: Arc::clone(api),
        slots: NetworkSlots::new(SCRAPES_MAX),
        rates: RocketmqRates::default(),
        is_open: config.is_open_exporter(ListenerName::Metrics),
        is_rocketmq_open: config.is_open_exporter(ListenerName::RocketmqMetrics),
    });
    let route = |choose: ChoosePage, port: ListenerName| {
        let metrics = Arc::clone(&metrics);
        get(
            move |Extension(peer): Extension<HttpPeer>, uri: Uri, headers: HeaderMap| async move {
                // Nobody compiles the pattern of a query before the login.
                match metrics.admit(port, &uri, headers, peer).await {
                    Ok(view) => metrics.answer(peer, choose(&uri), view).await,
                    Err(error) => error.into_reply().into_response(),
                }
            },
        )
    };
    let unknown = async || text_response(StatusCode::NOT_FOUND, "Unknown Registry");
    MetricsRouters {
        usual: Router::new()
            .route("/metrics", route(MetricsPage::of, ListenerName::Metrics))
            .route(
                "/metrics/{page}",
                route(MetricsPage::of, ListenerName::Metrics),
            )
            .fallback(unknown),
        rocketmq_broker: Router::new()
            .route("/-/healthy", get("The exporter is healthy.\n"))
            .fallback(route(
                |_| Ok(Some(MetricsPage::RocketmqBroker)),
                ListenerName::RocketmqMetrics,
            )),
    }
}

fn text_response(status: StatusCode, text: impl Into<Body>) -> Response<Body> {
    let mut response = Response::new(text.into());
    *response.status_mut() = status;
    let kind = HeaderValue::from_static(text::CONTENT_TYPE);
    response.headers_mut().insert(CONTENT_TYPE, kind);
    response
}

impl MetricsPage {
    /// `None` if there is no such page.
    ///
    /// # Errors
    /// The reason why the query is wrong.
    fn of(uri: &Uri) -> Result<Option<MetricsPage>, RefusalReason> {
        let page = uri.path().strip_prefix("/metrics");
        Ok(Some(match page.unwrap_or_default() {
            "" => MetricsPage::Aggregated,
            "/per-object" => MetricsPage::PerObject,
            "/detailed" => {
                let query = uri.query().unwrap_or_default();
                let query = form_urlencoded::parse(query.as_bytes()).into_owned();
                MetricsPage::Detailed(MetricSelection::parse(&query.collect::<Vec<_>>())?)
            }
            "/memory-breakdown" => MetricsPage::MemoryBreakdown,
            "/activemq" => MetricsPage::Activemq,
            "/rocketmq" => MetricsPage::Rocketmq,
            "/bridges" => MetricsPage::Bridges,
            _ => return Ok(None),
        }))
    }
}

impl Metrics {
    async fn admit(
        &self,
        port: ListenerName,
        uri: &Uri,
        headers: HeaderMap,
        peer: HttpPeer,
    ) -> Result<MetricsView, ApiError> {
        let (http, is_usual) = (&self.api.node.http, port == ListenerName::Metrics);
        let is_open = if is_usual {
            self.is_open
        } else {
            self.is_rocketmq_open
        };
        if is_open {
            return Ok(MetricsView::Names);
        }
        if http.metrics_login == Some(true) {
            return self.log_in(headers, peer).await;
        }
        let node = Arc::clone(&self.api.node);
        if spawn_blocking(move || node.is_open_to(&peer))
            .await
            .map_err(failed)??
        {
            return Ok(MetricsView::Names);
        }
        let has_totals =
            is_usual && ["/metrics", "/metrics/memory-breakdown"].contains(&uri.path());
        if has_totals && !headers.contains_key(AUTHORIZATION) {
            return Ok(MetricsView::Totals);
        }
        match self.log_in(headers, peer).await {
            Err(_) if has_totals && !http.metrics_per_object => Ok(MetricsView::Totals),
            admitted => admitted,
        }
    }

    async fn log_in(&self, headers: HeaderMap, peer: HttpPeer) -> Result<MetricsView, ApiError> {
        let login = self.api.new_login(&headers, &peer).await;
        let node = Arc::clone(&self.api.node);
        let admit = move || {
            let topology = node.control.handle.topology_in_any_role()?;
            let user = node
                .logins
                .authenticate(&login, &headers, &topology, &peer)?;
            let permitted = user.check(Permitted::Monitoring, &topology, None);
            permitted.map(|()| MetricsView::Names)
        };
        spawn_blocking(admit).await.map_err(failed)?
    }

    async fn answer(
        self: &Arc<Metrics>,
        peer: HttpPeer,
        page: Result<Option<MetricsPage>, RefusalReason>,
        view: MetricsView,
    ) -> Response<Body> {
        let has_objects = self.api.node.http.metrics_per_object && view == MetricsView::Names;
        let page = match page {
            Ok(Some(MetricsPage::Aggregated)) if has_objects => MetricsPage::PerObject,
            Ok(Some(page)) => page,
            Ok(None) => return text_response(StatusCode::NOT_FOUND, "Unknown Registry"),
            Err(reason) => {
                self.api.node.count(reason.limit, None, &peer);
                return text_response(StatusCode::BAD_REQUEST, reason.text);
            }
        };
        let warnings = RequestWarnings::default();
        if let MetricsPage::Detailed(selection) = &page
            && let Some(warning) = selection.unknown_families(&rabbitmq::detailed_families())
        {
            warnings.add(warning);
        }
        let slot = self.slots.acquire(peer.remote.ip()).await;
        let (sender, mut pieces) = mpsc::channel(1);
        let metrics = Arc::clone(self);
        spawn_blocking(move || metrics.scrape(&page, view, &sender, slot));
        match pieces.recv().await {
            Some(Ok(first)) => {
                let first = Some(first);
                let mut response =
                    text_response(StatusCode::OK, Body::new(MetricsBody { first, pieces }));
                for value in warnings.into_headers().flat_map(HeaderValue::try_from) {
                    response.headers_mut().append(WARNING, value);
                }
                response
            }
            // Nothing was sent yet, so the status can say it.
            Some(Err(ScrapeAborted)) | None => {
                let error = ApiError::unavailable("the server is stopping, or no longer leads");
                error.into_reply().into_response()
            }
        }
    }

    /// Writes a page, on a thread that may block.
    fn scrape(
        &self,
        page: &MetricsPage,
        view: MetricsView,
        pieces: &mpsc::Sender<MetricsPiece>,
        _: [OwnedSemaphorePermit; 2],
    ) {
        let runtime = Handle::current();
        let deadline = Instant::now() + SCRAPE_TIME_MAX;
        let send = |piece: MetricsPiece| {
            let sent = runtime.block_on(timeout_at(deadline, pieces.send(piece)));
            match sent {
                Ok(Ok(())) => Ok(()),
                Ok(Err(_)) | Err(_) => Err(ScrapeAborted),
            }
        };
        let send_text = &mut |text: String| send(Ok(text.into()));
        if self
            .write(page, view, &mut MetricsText::new(send_text))
            .is_err()
        {
            // Without it, a part would look like the whole. Fails if the client has gone.
            let _ = send(Err(ScrapeAborted));
        }
    }

    fn write(
        &self,
        page: &MetricsPage,
        view: MetricsView,
        out: &mut MetricsText<'_>,
    ) -> ScrapeResult {
        let scrape = &Scrape::begin(&self.api.node, view)?;
        if !scrape.serves {
            out.comment("This node does not lead. Only the leader reports queues, topics, clients and bridges.");
        }
        match page {
            MetricsPage::Aggregated if !scrape.serves => {
                rabbitmq::of_node("aggregated", scrape, out)
            }
            MetricsPage::PerObject if !scrape.serves => {
                rabbitmq::of_node("per-object", scrape, out)
            }
            MetricsPage::Activemq | MetricsPage::Rocketmq | MetricsPage::Bridges
                if !scrape.serves =>
            {
                Ok(())
            }
            MetricsPage::Aggregated => {
                rabbitmq::aggregated(scrape, out).and_then(|()| pauses::write_totals(scrape, out))
            }
            MetricsPage::PerObject => rabbitmq::per_object(scrape, out)
                .and_then(|()| pauses::write_objects(scrape, out))
                .and_then(|()| disk::write_owners(scrape, out))
                .and_then(|()| limits::write_vhosts(scrape, out)),
            MetricsPage::Detailed(selection) => rabbitmq::detailed(selection, scrape, out),
            MetricsPage::MemoryBreakdown => rabbitmq::memory_breakdown(scrape, out),
            MetricsPage::Activemq => activemq::write(scrape, out),
            MetricsPage::Rocketmq => rocketmq::write(scrape, &self.rates, out),
            MetricsPage::RocketmqBroker => rocketmq_broker::write(scrape, out),
            MetricsPage::Bridges => bridges::write_links(scrape, out),
        }?;
        out.flush()
    }
}

/// The body of a response that another thread is writing.
struct MetricsBody {
    first: Option<Bytes>,
    pieces: mpsc::Receiver<MetricsPiece>,
}

impl HttpBody for MetricsBody {
    type Data = Bytes;
    type Error = ScrapeAborted;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut task::Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, ScrapeAborted>>> {
        if let Some(first) = self.first.take() {
            return Poll::Ready(Some(Ok(Frame::data(first))));
        }
        let next = self.pieces.poll_recv(cx);
        next.map(|piece| piece.map(|piece| piece.map(Frame::data)))
    }
}
