//! Whether the server lives, and whether clients should use it, for whatever starts and restarts it.
//! Probes need no credentials. Only the leader of a cluster serves clients, so `ready` and `leader` agree.
//!
//! Caveat: while the server reads its log at a start, its ports are closed.

use std::sync::Arc;
use std::time::Duration;

use api::rabbitmq::HealthCheck;
use axum::Router;
use axum::body::Body;
use axum::http::Response;
use axum::routing::get;
use control::queries::{TakeOverview, TakeTime};
use server::mailbox::InAnyRole;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::node::ApiNode;
use super::reply::ApiReply;

/// A server that does not answer for this long has failed.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(5);

/// Returns why it fails.
type Probe = fn(&ApiNode) -> Result<(), String>;

/// Adds the probes to the routes of a port.
pub(super) fn add(router: Router, node: &Arc<ApiNode>) -> Router {
    let answer = |probe: Probe| {
        let node = Arc::clone(node);
        get(move || respond(Arc::clone(&node), probe))
    };
    router
        .route("/health/live", answer(is_alive))
        .route("/health/ready", answer(is_ready))
        .route("/health/leader", answer(is_serving))
}

/// The event loop answers, whatever the cluster does.
fn is_alive(node: &ApiNode) -> Result<(), String> {
    // A server that stops in order has not failed.
    let _ = node.control.handle.ask(InAnyRole(TakeTime));
    Ok(())
}

/// The server serves or relays clients. An alarm does not count: it blocks publishers only.
fn is_ready(node: &ApiNode) -> Result<(), String> {
    let overview = node.control.handle.ask(InAnyRole(TakeOverview));
    let ports = overview.map_err(|ended| ended.to_string())?.ports;
    ports.reason().map_or(Ok(()), |why| Err(why.into()))
}

/// The server leads and its ports are open.
fn is_serving(node: &ApiNode) -> Result<(), String> {
    match node.control.handle.ask(TakeOverview) {
        Ok(overview) => overview
            .ports
            .reason()
            .map_or(Ok(()), |why| Err(why.into())),
        Err(ended) => Err(ended.to_string()),
    }
}

async fn respond(node: Arc<ApiNode>, probe: Probe) -> Response<Body> {
    let answer = timeout(ANSWER_TIME_MAX, spawn_blocking(move || probe(&node)));
    let found = match answer.await {
        Ok(Ok(found)) => found,
        Ok(Err(_)) | Err(_) => Err("the server does not answer".into()),
    };
    let check = found.map_or_else(HealthCheck::failed, |()| HealthCheck::default());
    ApiReply::health(&check).encoded().into_response()
}
