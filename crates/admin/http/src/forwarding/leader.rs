//! The leader's side. The thread of the link gives a request to the routes, and waits for their response.

use std::io;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};

use axum::Router;
use axum::body::{Body, Bytes, to_bytes};
use axum::http::{Request, response};
use futures_util::stream::{self, Stream};
use hyper::service::Service;
use hyper_util::service::TowerToHyperService;
use server::nodes::forwarding::{
    CHECK_INTERVAL, ExchangeFailure, ExchangeFrame, Forwarding, IncomingExchange, PART_BYTES,
    decode_head, encode_head,
};
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use super::{
    ForwardTarget, ForwardedRequestHead, ForwardedResponseHead, HeaderTexts, RequestOrigin,
    body_in_parts,
};
use crate::request::HttpPeer;

/// What the task of a request tells the thread.
enum RouteStep {
    /// It wants the next part of the body. `None` is its end.
    More(oneshot::Sender<Option<Bytes>>),
    Answer(Box<response::Parts>, Bytes),
}

/// Must be called within the runtime that serves the requests.
pub(crate) fn serve_members(forwarding: &Forwarding, management: Router, activemq: Router) {
    let runtime = Handle::current();
    forwarding.serve(ExchangeFrame::Http, move |exchange, payload| {
        let (head, beginning) = decode_head::<ForwardedRequestHead>(payload)?;
        exchange.require_lead()?;
        let routes = TowerToHyperService::new(match head.target {
            ForwardTarget::Management | ForwardTarget::Admission => management.clone(),
            ForwardTarget::Activemq => activemq.clone(),
        });
        let (steps, received) = mpsc::channel();
        let request = request(head, beginning, exchange.member(), steps.clone());
        let request =
            request.ok_or_else(|| ExchangeFailure::Refused("it is no HTTP request".into()))?;
        let task = runtime.spawn(async move {
            let response = routes.call(request);
            let Ok(response) = response.await;
            let (parts, body) = response.into_parts();
            if let Ok(body) = to_bytes(body, usize::MAX).await {
                // Fails only if the link has ended.
                let _ = steps.send(RouteStep::Answer(Box::new(parts), body));
            }
        });
        // As when a client of this node leaves.
        answer(exchange, &received).inspect_err(|_| task.abort())
    });
}

fn request(
    head: ForwardedRequestHead,
    beginning: &[u8],
    member: &str,
    steps: Sender<RouteStep>,
) -> Option<Request<Body>> {
    let beginning = Bytes::copy_from_slice(beginning);
    let mut request = Request::new(match head.is_whole {
        true => Body::from(beginning),
        false => body_in_parts(beginning, rest_of_body(steps), head.length),
    });
    *request.method_mut() = head.method.parse().ok()?;
    *request.uri_mut() = head.uri.parse().ok()?;
    *request.headers_mut() = head.headers.parse()?;
    request.extensions_mut().insert(HttpPeer {
        is_forwarded: true,
        ..head.peer
    });
    request.extensions_mut().insert(RequestOrigin {
        member: member.to_owned(),
        session: head.session,
        target: head.target,
    });
    Some(request)
}

/// Fails if the link ends: a part of a body must not count as the whole.
fn rest_of_body(steps: Sender<RouteStep>) -> impl Stream<Item = io::Result<Bytes>> + Send {
    stream::unfold(steps, |steps| async move {
        let (reply, part) = oneshot::channel();
        // If it fails, so does the wait for the part.
        let _ = steps.send(RouteStep::More(reply));
        let part = part.await.map_err(io::Error::other).transpose()?;
        Some((part, steps))
    })
}

fn answer(
    exchange: &mut IncomingExchange<'_>,
    steps: &Receiver<RouteStep>,
) -> Result<(), ExchangeFailure> {
    let (parts, body) = loop {
        match steps.recv_timeout(CHECK_INTERVAL) {
            Ok(RouteStep::Answer(parts, body)) => break (parts, body),
            Ok(RouteStep::More(reply)) => {
                exchange.send(ExchangeFrame::More, &[])?;
                let part = match exchange.receive()? {
                    (ExchangeFrame::Part, part) => Some(part.into()),
                    (ExchangeFrame::End, _) => None,
                    _ => return Err(ExchangeFailure::Broken),
                };
                // Fails if the route has ceased to wait.
                let _ = reply.send(part);
            }
            Err(RecvTimeoutError::Timeout) if exchange.is_awaited() => {}
            Err(_) => return Err(ExchangeFailure::Broken),
        }
    };
    let head = ForwardedResponseHead {
        status: parts.status.as_u16(),
        headers: HeaderTexts::of(&parts.headers),
        length: body.len(),
    };
    let mut body = body.chunks(PART_BYTES);
    let first = encode_head(&head, body.next().unwrap_or_default());
    exchange.send(ExchangeFrame::Answer, &first)?;
    body.try_for_each(|part| exchange.send(ExchangeFrame::Part, part))
}
