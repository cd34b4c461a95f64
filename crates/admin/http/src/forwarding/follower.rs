//! The follower's side. A thread of the pool has the link, and the task of the connection has the client.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, BodyDataStream, Bytes, HttpBody};
use axum::http::request::Parts;
use axum::http::{Response, StatusCode};
use futures_util::stream::{self, StreamExt};
use server::nodes::forwarding::{
    ExchangeFrame, ForwardError, Forwarding, decode_head, encode_head,
};
use tokio::sync::{mpsc, oneshot};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout_at};

use super::{
    ForwardTarget, ForwardedRequestHead, ForwardedResponseHead, HeaderTexts, RequestOrigin,
    body_in_parts,
};
use crate::login::ForwardedLogin;
use crate::reply::ApiError;
use crate::request::HttpPeer;
use crate::service::{Api, BODY_TIME_MAX, REFUSED_AT_ONCE_BYTES, late_body};
use crate::slots::NetworkSlots;

/// Requests that are forwarded at the same time; further ones wait.
const USUAL_MAX: usize = 24;
/// The same for `/api/message`, whose requests may wait for a message, or for the end of an alarm.
const MESSAGES_MAX: usize = 16;
pub(crate) const FORWARDS_MAX: usize = USUAL_MAX + MESSAGES_MAX;
/// So much of a body is read before its request gets a place. The leader reads less from a client without
/// credentials, so a slow stranger holds none.
const BEGINNING_BYTES: usize = 16 << 10;

/// One network gets three quarters of each kind.
pub(crate) struct ForwardSlots {
    usual: NetworkSlots,
    messages: NetworkSlots,
    /// A usual request also takes one of these if the leader may need a slow hash for it.
    new_logins: NetworkSlots,
}

/// What the thread tells the task.
enum LeaderStep {
    /// The leader wants the next part of the request's body. `None` is its end.
    More(oneshot::Sender<Option<Bytes>>),
    Answer(ForwardedResponseHead, Bytes),
    Part(Bytes),
    Failed(ForwardError),
}

impl Default for ForwardSlots {
    fn default() -> ForwardSlots {
        let slots = |count| NetworkSlots::with_share(count, count / 4 * 3);
        ForwardSlots {
            usual: slots(USUAL_MAX),
            messages: slots(MESSAGES_MAX),
            new_logins: slots(USUAL_MAX / 2),
        }
    }
}

impl Api {
    /// `None` if this node must answer a request itself: it leads, or the request was forwarded to it.
    pub(crate) fn forwarding_of(&self, parts: &Parts) -> Option<&Arc<Forwarding>> {
        let is_forwarded = parts.extensions.get::<RequestOrigin>().is_some();
        let forwarding = self.node.forwarding.as_ref();
        forwarding.filter(|_| !is_forwarded && !self.node.control.handle.role().serves())
    }

    /// Returns the leader's response as soon as it begins. Without `patience`, it waits while that node leads.
    pub(crate) async fn forward(
        &self,
        forwarding: &Arc<Forwarding>,
        target: ForwardTarget,
        parts: &Parts,
        body: Body,
        patience: Option<Duration>,
    ) -> Result<Response<Body>, ApiError> {
        forwarding.leader()?;
        let peer: HttpPeer = *parts.extensions.get().expect("added to every request");
        let length = body.size_hint().exact();
        let mut body = body.into_data_stream();
        let (beginning, is_whole) = match length {
            Some(length) if length > REFUSED_AT_ONCE_BYTES => (Vec::new(), false),
            _ => read_beginning(&mut body).await?,
        };
        let head = ForwardedRequestHead {
            target,
            method: parts.method.to_string(),
            uri: parts.uri.to_string(),
            headers: HeaderTexts::of(&parts.headers),
            peer,
            session: self.node.sessions.find_own(&parts.headers, &peer),
            length,
            is_whole,
        };
        let is_for_messages = parts.uri.path().starts_with("/api/message");
        let logins = &self.node.logins;
        let mut login_slot = None;
        let is_new_login = !is_for_messages
            && match logins.arrive_at_follower(&parts.headers, &peer) {
                ForwardedLogin::Accepted => false,
                ForwardedLogin::Unknown => self.needs_slow_hash(&parts.headers).await,
                ForwardedLogin::Suspect => true,
            };
        if is_new_login {
            login_slot = Some(self.forwards.new_logins.acquire(peer.remote.ip()).await);
        }
        let slots = match is_for_messages {
            true => &self.forwards.messages,
            false => &self.forwards.usual,
        };
        let slot = slots.acquire(peer.remote.ip()).await;
        let (forwarding, payload) = (Arc::clone(forwarding), encode_head(&head, &beginning));
        let (steps, mut received) = mpsc::channel(1);
        spawn_blocking(move || {
            let _slots = (slot, login_slot);
            if let Err(error) = exchange(&forwarding, &payload, patience, &steps) {
                // Fails only if the client has left.
                let _ = steps.blocking_send(LeaderStep::Failed(error));
            }
        });
        loop {
            match received.recv().await {
                Some(LeaderStep::More(reply)) => {
                    let part = next_part(&mut body, Instant::now() + BODY_TIME_MAX).await?;
                    // The thread waits for it.
                    let _ = reply.send(part);
                }
                Some(LeaderStep::Answer(head, first)) => {
                    let response =
                        response(&head, first, received).ok_or_else(ApiError::internal)?;
                    logins.leader_answered(&parts.headers, response.status());
                    return Ok(response);
                }
                Some(LeaderStep::Failed(error)) => return Err(error.into()),
                Some(LeaderStep::Part(_)) | None => return Err(ApiError::internal()),
            }
        }
    }
}

/// Also returns whether that is the whole body.
async fn read_beginning(body: &mut BodyDataStream) -> Result<(Vec<u8>, bool), ApiError> {
    let (mut beginning, deadline) = (Vec::new(), Instant::now() + BODY_TIME_MAX);
    while beginning.len() < BEGINNING_BYTES {
        match next_part(body, deadline).await? {
            Some(part) => beginning.extend_from_slice(&part),
            None => return Ok((beginning, true)),
        }
    }
    Ok((beginning, false))
}

async fn next_part(
    body: &mut BodyDataStream,
    deadline: Instant,
) -> Result<Option<Bytes>, ApiError> {
    let part = timeout_at(deadline, body.next()).await;
    let part = part.map_err(|_| late_body())?.transpose();
    part.map_err(|_| ApiError::bad_request("the request body is incomplete"))
}

/// Closes the link if the client leaves, so that the leader ends the request.
fn exchange(
    forwarding: &Forwarding,
    payload: &[u8],
    patience: Option<Duration>,
    steps: &mpsc::Sender<LeaderStep>,
) -> Result<(), ForwardError> {
    let is_wanted = || !steps.is_closed();
    let mut exchange = match patience {
        Some(time) => {
            forwarding.ask_member(&forwarding.leader()?, ExchangeFrame::Http, payload, time)
        }
        None => forwarding.ask_leader(ExchangeFrame::Http, payload),
    }?;
    let answer = loop {
        let (reply, part) = oneshot::channel();
        match exchange.receive(&is_wanted)? {
            (ExchangeFrame::Answer, answer) => break answer,
            (ExchangeFrame::More, _) => drop(steps.blocking_send(LeaderStep::More(reply))),
            _ => return Err(exchange.unreadable()),
        }
        match part.blocking_recv() {
            Ok(Some(part)) => exchange.send(ExchangeFrame::Part, &part)?,
            Ok(None) => exchange.send(ExchangeFrame::End, &[])?,
            Err(_) => return Ok(()),
        }
    };
    let (head, first) =
        decode_head::<ForwardedResponseHead>(&answer).map_err(|_| exchange.unreadable())?;
    let mut left = head.length.saturating_sub(first.len());
    let mut step = LeaderStep::Answer(head, Bytes::copy_from_slice(first));
    while left > 0 {
        if steps.blocking_send(step).is_err() {
            return Ok(());
        }
        let (ExchangeFrame::Part, part) = exchange.receive(&is_wanted)? else {
            return Err(exchange.unreadable());
        };
        left = left.saturating_sub(part.len());
        step = LeaderStep::Part(part.into());
    }
    // Before the client has its answer, so that its next request finds the link.
    exchange.finish();
    drop(steps.blocking_send(step));
    Ok(())
}

/// If the rest of the body does not arrive, the client's connection ends before the stated length.
fn response(
    head: &ForwardedResponseHead,
    first: Bytes,
    rest: mpsc::Receiver<LeaderStep>,
) -> Option<Response<Body>> {
    let rest = stream::unfold(rest, async |mut rest| {
        let part = match rest.recv().await? {
            LeaderStep::Part(part) => Ok(part),
            LeaderStep::Failed(error) => Err(io::Error::other(error)),
            LeaderStep::More(_) | LeaderStep::Answer(..) => Err(io::ErrorKind::InvalidData.into()),
        };
        Some((part, rest))
    });
    let mut response = Response::new(match first.len() >= head.length {
        true => Body::from(first),
        false => body_in_parts(first, rest, Some(head.length as u64)),
    });
    *response.status_mut() = StatusCode::from_u16(head.status).ok()?;
    *response.headers_mut() = head.headers.parse()?;
    Some(response)
}

impl From<ForwardError> for ApiError {
    fn from(error: ForwardError) -> ApiError {
        ApiError::unavailable(error.to_string())
    }
}
