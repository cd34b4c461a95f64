//! Passes HTTP requests from a follower to the leader, which gives them to its own routes.
//!
//! ```text
//! → Http     head, and the beginning of the body
//! ← More     whenever the route reads on, so only for a user who may make the request
//! → Part     or End
//! ← Answer   status, headers, and the beginning of the body
//! ← Part     the rest of the body
//! ```
//!
//! The follower has a few parts of a body in memory at a time. A route that it answers itself needs a user, too: for
//! that it sends only the head, and the leader answers with an [`AdmittedUser`](crate::admission::AdmittedUser).

mod follower;
mod leader;

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use axum::body::{Body, Bytes, HttpBody};
use axum::http::{HeaderMap, HeaderName, HeaderValue};
use futures_util::stream::{self, Stream, StreamExt};
use hyper::body::{Frame, SizeHint};
use serde::{Deserialize, Serialize};

use super::request::HttpPeer;
use super::sessions::SessionLogin;
pub(super) use follower::{FORWARDS_MAX, ForwardSlots};
pub(super) use leader::serve_members;

/// The routes that a request is meant for.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum ForwardTarget {
    Management,
    /// Only the user of a request for the management API is checked.
    Admission,
    Activemq,
}

/// An extension of a request that another member has forwarded.
#[derive(Clone)]
pub(super) struct RequestOrigin {
    /// The name of the node that the client has dialled.
    pub member: String,
    /// The console's session that the request has on that node.
    pub session: Option<SessionLogin>,
    pub target: ForwardTarget,
}

#[derive(Serialize, Deserialize)]
struct ForwardedRequestHead {
    target: ForwardTarget,
    method: String,
    uri: String,
    headers: HeaderTexts,
    peer: HttpPeer,
    session: Option<SessionLogin>,
    /// Of the body, if the client has stated it.
    length: Option<u64>,
    /// The whole body follows this head.
    is_whole: bool,
}

#[derive(Serialize, Deserialize)]
struct ForwardedResponseHead {
    status: u16,
    headers: HeaderTexts,
    /// Of the body.
    length: usize,
}

/// Each byte of a value is one character, because a value need not be UTF-8.
#[derive(Serialize, Deserialize)]
struct HeaderTexts(Vec<(String, String)>);

impl HeaderTexts {
    fn of(headers: &HeaderMap) -> HeaderTexts {
        let texts = headers.iter().map(|(name, value)| {
            let value = value.as_bytes().iter().copied().map(char::from);
            (name.to_string(), value.collect())
        });
        HeaderTexts(texts.collect())
    }

    /// `None` if HTTP has no such header.
    fn parse(&self) -> Option<HeaderMap> {
        let mut headers = HeaderMap::new();
        for (name, value) in &self.0 {
            let value: Result<Vec<u8>, _> = value.chars().map(u8::try_from).collect();
            let value = HeaderValue::from_bytes(&value.ok()?).ok()?;
            let name: HeaderName = name.parse().ok()?;
            headers.try_append(name, value).ok()?;
        }
        Some(headers)
    }
}

/// A body that arrives in parts. Routes and clients see its length in advance, as they do without forwarding.
struct BodyInParts {
    parts: Pin<Box<dyn Stream<Item = io::Result<Bytes>> + Send>>,
    length: Option<u64>,
}

fn body_in_parts(
    first: Bytes,
    rest: impl Stream<Item = io::Result<Bytes>> + Send + 'static,
    length: Option<u64>,
) -> Body {
    let parts = Box::pin(stream::iter([Ok(first)]).chain(rest));
    Body::new(BodyInParts { parts, length })
}

impl HttpBody for BodyInParts {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        self.parts.as_mut().poll_next(context).map_ok(Frame::data)
    }

    fn size_hint(&self) -> SizeHint {
        self.length.map_or_else(SizeHint::new, SizeHint::with_exact)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headers_arrive_byte_for_byte() {
        let mut headers = HeaderMap::new();
        for value in [&b"caf\xe9"[..], "café".as_bytes(), b"", b"a\t\"b\\"] {
            headers.append("x-reason", HeaderValue::from_bytes(value).unwrap());
        }
        let text = serde_json::to_vec(&HeaderTexts::of(&headers)).unwrap();
        let read: HeaderTexts = serde_json::from_slice(&text).unwrap();
        assert_eq!(read.parse(), Some(headers));
        for (name, value) in [("a b", "c"), ("a", "line\nend"), ("a", "€")] {
            assert_eq!(HeaderTexts(vec![(name.into(), value.into())]).parse(), None);
        }
    }
}
