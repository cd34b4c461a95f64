//! gRPC's framing on the streams of `h2`, with limits of memory. Messages pass as bytes:
//! [`translate`](crate::translate) checks them before it decodes.
//!
//! Most calls have one small message each way. So a request is copied once, and a reply is encoded once, into the
//! buffer that `h2` sends.

use std::future::poll_fn;

use bytes::{Buf, Bytes};
use h2::server::SendResponse;
use h2::{Reason, RecvStream, SendStream};
use http_types::header::{CONTENT_TYPE, HeaderName, HeaderValue};
use http_types::{HeaderMap, Response};
use tokio::sync::mpsc::UnboundedReceiver;
use tonic::Status as CallStatus;

use crate::budget::{HeldBytes, HeldShare};
use crate::translate::decode::{MessageReader, PREFIX_BYTES, check_length};

/// The requests of one connection that are being read or executed.
const REQUESTS_BYTES_MAX: usize = 64 << 20;
/// Messages share a reply until it has this size.
const JOINED_BYTES: usize = 32 << 10;

/// The messages that a client sends in one call.
pub struct GrpcRequests {
    body: RecvStream,
    unread: Bytes,
    reader: MessageReader,
    bytes_max: usize,
    held: HeldShare,
}

/// Encoded messages of a response. They count until the last byte is written.
pub struct GrpcReply {
    bytes: Vec<u8>,
    written: usize,
    _held: HeldShare,
}

pub enum GrpcResponse {
    /// The function is called when the client has had room for all replies. It is dropped if the client cancels the
    /// call before that.
    Complete(Vec<GrpcReply>, Option<Box<dyn FnOnce()>>),
    Telemetry(UnboundedReceiver<Result<GrpcReply, CallStatus>>),
    Refused(CallStatus),
}

impl GrpcRequests {
    pub fn new(body: RecvStream, bytes_max: usize, held: &HeldBytes) -> GrpcRequests {
        GrpcRequests {
            body,
            unread: Bytes::new(),
            reader: MessageReader::default(),
            bytes_max,
            held: held.hold(0),
        }
    }

    /// Takes the length of the next message from the connection's budget, before it is allocated. Fails with
    /// `OutOfRange` for a message above `bytes_max`, and with `ResourceExhausted` above the budget.
    pub async fn message(&mut self) -> Result<Option<Bytes>, CallStatus> {
        let aborted = |error: h2::Error| CallStatus::aborted(error.to_string());
        loop {
            let admit = |length| admit(length, self.bytes_max, &mut self.held);
            let mut rest = &self.unread[..];
            let message = self.reader.read(&mut rest, admit)?;
            // An empty slice frees the buffer of `h2`.
            self.unread = self.unread.slice_ref(rest);
            if message.is_some() {
                return Ok(message);
            }
            self.unread = match self.body.data().await {
                Some(data) => data.map_err(aborted)?,
                None if self.reader.is_between_messages() => return Ok(None),
                None => return Err(CallStatus::internal("the call ends within a message")),
            };
            let released = self.body.flow_control().release_capacity(self.unread.len());
            released.map_err(aborted)?;
        }
    }
}

fn admit(length: usize, bytes_max: usize, held: &mut HeldShare) -> Result<(), CallStatus> {
    check_length(length, bytes_max)?;
    if !held.grow_to(length, REQUESTS_BYTES_MAX) {
        let message = "this connection has too many bytes in unanswered requests, or memory is low";
        return Err(CallStatus::resource_exhausted(message));
    }
    Ok(())
}

impl GrpcReply {
    pub fn new(message: &impl prost::Message, held: &HeldBytes) -> GrpcReply {
        let bytes = PREFIX_BYTES + message.encoded_len();
        GrpcReply::of(std::slice::from_ref(message), bytes, held)
    }

    /// Small messages share a reply, and so a frame.
    pub fn joined(mut messages: &[impl prost::Message], held: &HeldBytes) -> Vec<GrpcReply> {
        let mut replies = Vec::new();
        while !messages.is_empty() {
            let (mut count, mut bytes) = (0, 0);
            while count < messages.len() && bytes < JOINED_BYTES {
                bytes += PREFIX_BYTES + messages[count].encoded_len();
                count += 1;
            }
            replies.push(GrpcReply::of(&messages[..count], bytes, held));
            messages = &messages[count..];
        }
        replies
    }

    /// `length` is that of all messages with their prefixes.
    fn of(messages: &[impl prost::Message], length: usize, held: &HeldBytes) -> GrpcReply {
        let mut bytes = Vec::with_capacity(length);
        for message in messages {
            bytes.extend_from_slice(&[0; PREFIX_BYTES]);
            let start = bytes.len();
            message.encode(&mut bytes).expect("a vector grows");
            let length = ((bytes.len() - start) as u32).to_be_bytes();
            bytes[start - length.len()..start].copy_from_slice(&length);
        }
        GrpcReply {
            bytes,
            written: 0,
            _held: held.hold(length + size_of::<Result<GrpcReply, CallStatus>>()),
        }
    }
}

impl Buf for GrpcReply {
    fn remaining(&self) -> usize {
        self.bytes.len() - self.written
    }

    fn chunk(&self) -> &[u8] {
        &self.bytes[self.written..]
    }

    fn advance(&mut self, count: usize) {
        self.written += count;
    }
}

impl GrpcResponse {
    /// Fails if the client cancels the call, or the connection ends.
    pub async fn send(self, responder: &mut SendResponse<GrpcReply>) -> Result<(), h2::Error> {
        match self {
            GrpcResponse::Complete(replies, on_end) => {
                let mut stream = begin(responder)?;
                for reply in replies {
                    send_reply(&mut stream, reply).await?;
                }
                if let Some(on_end) = on_end {
                    on_end();
                }
                stream.send_trailers(trailers(None))
            }
            GrpcResponse::Telemetry(mut commands) => {
                let mut stream = begin(responder)?;
                loop {
                    let command = tokio::select! {
                        biased;
                        reason = poll_fn(|cx| stream.poll_reset(cx)) => return Err(reason?.into()),
                        command = commands.recv() => command,
                    };
                    match command.transpose() {
                        Ok(Some(reply)) => send_reply(&mut stream, reply).await?,
                        end => return stream.send_trailers(trailers(end.err())),
                    }
                }
            }
            GrpcResponse::Refused(status) => {
                responder.send_response(status.into_http(), true).map(drop)
            }
        }
    }
}

fn begin(responder: &mut SendResponse<GrpcReply>) -> Result<SendStream<GrpcReply>, h2::Error> {
    let mut response = Response::new(());
    let grpc = const { HeaderValue::from_static("application/grpc") };
    response.headers_mut().insert(CONTENT_TYPE, grpc);
    responder.send_response(response, false)
}

/// Waits until the client has room for the earlier replies, and for the start of this one.
async fn send_reply(stream: &mut SendStream<GrpcReply>, reply: GrpcReply) -> Result<(), h2::Error> {
    stream.reserve_capacity(1);
    while stream.capacity() == 0 {
        let grown = poll_fn(|cx| stream.poll_capacity(cx)).await;
        grown.ok_or(Reason::CANCEL)??;
    }
    stream.send_data(reply, false)
}

fn trailers(error: Option<CallStatus>) -> HeaderMap {
    let mut trailers = HeaderMap::with_capacity(2);
    match error {
        Some(error) => (error.add_header(&mut trailers)).expect("its text is encoded for a header"),
        None => {
            let name = const { HeaderName::from_static("grpc-status") };
            trailers.insert(name, const { HeaderValue::from_static("0") });
        }
    }
    trailers
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_messages_share_a_reply_and_count_until_it_is_dropped() {
        let held = HeldBytes::default();
        let texts = [0, 1, JOINED_BYTES, 7, 300].map(|bytes| "x".repeat(bytes));
        let replies = GrpcReply::joined(&texts, &held);
        assert_eq!(replies.len(), 2);
        let sent = Vec::from_iter(replies.iter().flat_map(Buf::chunk).copied());
        assert!(held.total() >= sent.len());
        drop(replies);
        assert_eq!(held.total(), 0);

        let (mut reader, mut rest) = (MessageReader::default(), &sent[..]);
        for text in texts {
            let message = reader.read(&mut rest, |_| Ok(())).unwrap().unwrap();
            assert_eq!(<String as prost::Message>::decode(message), Ok(text));
        }
        assert!(rest.is_empty());
    }
}
