//! Collects a long answer, and charges it meanwhile. If the memory does not admit more, the answer is streamed: its
//! head is sent at once, and the operation waits for its client before each further part.
//!
//! Caveats: a streamed answer has no `Content-Length` and no `Warning`, and an error can only end its connection. An
//! answer that can be neither kept nor streamed is refused. That holds for all that a follower has forwarded, because
//! the protocol between members needs the length first.

use std::cell::Cell;
use std::io::{self, Write};
use std::time::{Duration, Instant};

use axum::body::{Body, Bytes};
use axum::http::Response;
use futures_util::stream;
use serde::Serialize;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use super::forwarding::RequestOrigin;
use super::login::ApiUser;
use super::memory::{ANSWER_MEMORY, RequestMemory, StreamPlace};
use super::reply::{ApiError, ApiReply, ApiResult};
use super::request::ApiRequest;

/// The steps in which an answer is charged or sent.
const PART_BYTES: usize = 64 << 10;
/// A client must read a streamed answer in this time.
const STREAM_TIME_MAX: Duration = Duration::from_secs(300);

/// Takes the response of an operation that is still running. Empty if its answer cannot be streamed.
pub(super) type EarlyResponse = Cell<Option<oneshot::Sender<Response<Body>>>>;

pub(super) struct AnswerWriter<'r, T> {
    user: &'r ApiUser,
    memory: &'r RequestMemory,
    early: &'r EarlyResponse,
    origin: Option<&'r RequestOrigin>,
    /// What the refusal advises if the answer does not fit.
    advice: &'static str,
    /// The reply without its body.
    head: ApiReply<T>,
    /// What is not sent yet.
    text: Vec<u8>,
    /// The length of `text` from which the next step is due.
    next_step: usize,
    /// What the request had charged for its answer before.
    other_bytes: usize,
    stream: Option<AnswerStream>,
    failure: Option<ApiError>,
}

struct AnswerStream {
    /// `None` follows the last part.
    parts: mpsc::Sender<Option<Bytes>>,
    end: Instant,
    _place: StreamPlace,
}

/// What helps if a list does not fit the memory.
const PAGING_ADVICE: &str = "ask for less, for example with the parameters page and columns";

/// The refusal of a list that does not fit the memory.
pub(super) fn too_large() -> ApiError {
    refusal(PAGING_ADVICE, None)
}

/// `origin` is that of a request that a follower has forwarded, whose answer cannot be streamed.
fn refusal(advice: &str, origin: Option<&RequestOrigin>) -> ApiError {
    let leader = origin.map_or(
        "",
        |_| "send the request to the leader, which can stream it, or ",
    );
    let reason =
        format!("the answer does not fit the free memory (limits.memory_bytes); {leader}{advice}");
    ApiError::unavailable(reason).at(ANSWER_MEMORY)
}

impl<'r, T> AnswerWriter<'r, T> {
    pub fn new(request: &'r ApiRequest, head: ApiReply<T>) -> AnswerWriter<'r, T> {
        AnswerWriter {
            user: &request.user,
            memory: &request.memory,
            early: &request.early,
            origin: request.head.origin.as_ref(),
            advice: PAGING_ADVICE,
            head,
            text: Vec::new(),
            next_step: PART_BYTES,
            other_bytes: request.memory.answer_bytes(),
            stream: None,
            failure: None,
        }
    }

    /// For an answer that has no pages.
    pub fn advising(self, advice: &'static str) -> AnswerWriter<'r, T> {
        AnswerWriter { advice, ..self }
    }

    pub fn put(&mut self, text: &[u8]) -> Result<(), ApiError> {
        self.text.extend_from_slice(text);
        self.step_if_due()
    }

    pub fn put_json(&mut self, value: &impl Serialize) -> Result<(), ApiError> {
        serde_json::to_writer(&mut self.text, value).expect("plain data");
        self.step_if_due()
    }

    pub fn finish(mut self) -> ApiResult<T> {
        if let Some(failure) = self.failure.take() {
            return Err(failure);
        }
        if let Some(stream) = &self.stream {
            self.user.unless_undecided(Ok(()))?;
            stream.send(Some(std::mem::take(&mut self.text).into()))?;
            stream.send(None)?;
        }
        Ok(self.head.with_text(self.text))
    }

    fn step_if_due(&mut self) -> Result<(), ApiError> {
        if self.text.len() < self.next_step {
            return Ok(());
        }
        self.next_step = self.text.len() + PART_BYTES;
        // The buffer may be copied when it grows.
        let bytes = self.other_bytes + 2 * self.next_step;
        if self.stream.is_none() && !self.memory.admits_answer(bytes) {
            let stream = self.begin_stream();
            self.stream = Some(stream.ok_or_else(|| refusal(self.advice, self.origin))?);
        }
        let Some(stream) = &self.stream else {
            return Ok(());
        };
        let part = std::mem::take(&mut self.text).into_boxed_slice();
        self.next_step = PART_BYTES;
        self.memory.shrink_answer(self.other_bytes);
        stream.send(Some(self.memory.unread(part.into())))
    }

    fn begin_stream(&self) -> Option<AnswerStream> {
        let (early, place) = (self.early.take()?, self.memory.take_stream_place()?);
        let (parts, received) = mpsc::channel::<Option<Bytes>>(1);
        let body = stream::unfold(received, async |mut received| {
            // A part of an answer must not count as the whole.
            let part = received.recv().await.ok_or(io::ErrorKind::UnexpectedEof);
            Some((part.map_err(io::Error::from).transpose()?, received))
        });
        // If the client has left, the first part fails.
        let _ = early.send(self.head.response_with(Body::from_stream(body)));
        Some(AnswerStream {
            parts,
            end: Instant::now() + STREAM_TIME_MAX,
            _place: place,
        })
    }
}

impl AnswerStream {
    /// Waits until the client has taken the part before.
    fn send(&self, part: Option<Bytes>) -> Result<(), ApiError> {
        let left = self.end.saturating_duration_since(Instant::now());
        match Handle::current().block_on(async { timeout(left, self.parts.send(part)).await }) {
            Ok(sent) => sent.map_err(|_| ApiError::unavailable("the client has left")),
            Err(_) => Err(too_large()),
        }
    }
}

/// [`AnswerWriter::finish`] returns the cause of an error.
impl<T> Write for AnswerWriter<'_, T> {
    fn write(&mut self, text: &[u8]) -> io::Result<usize> {
        if self.failure.is_none() {
            self.failure = self.put(text).err();
        }
        match self.failure {
            None => Ok(text.len()),
            Some(_) => Err(io::ErrorKind::OutOfMemory.into()),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::forwarding::ForwardTarget;

    #[test]
    fn only_a_forwarded_request_is_sent_to_the_leader() {
        let origin = RequestOrigin {
            member: "follower".to_owned(),
            session: None,
            target: ForwardTarget::Activemq,
        };
        let text = refusal("export it", Some(&origin)).into_reason();
        assert!(text.ends_with("to the leader, which can stream it, or export it"));
        assert!(!too_large().into_reason().contains("leader"));
    }
}
