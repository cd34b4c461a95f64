//! gRPC's framing, which is tonic's, with limits of memory. Messages pass as bytes: [`translate`](crate::translate)
//! checks them before it decodes.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, BufMut, Bytes};
use futures_util::Stream;
use hyper::Response;
use hyper::body::{Body, Frame, Incoming};
use hyper::header::{CONTENT_TYPE, HeaderValue};
use tokio::sync::mpsc::UnboundedReceiver;
use tonic::codec::{BufferSettings, DecodeBuf, Decoder, EncodeBody, EncodeBuf, Encoder};
use tonic::{Status as CallStatus, Streaming};

use crate::budget::{HeldBytes, HeldShare};
use crate::translate::decode::MessageLengths;

/// The requests of one connection that are being read or executed.
const REQUESTS_BYTES_MAX: usize = 64 << 20;
/// Most messages are small, and each call has its own buffers.
const BUFFER_BYTES: usize = 512;
/// Smaller answers are bounded by the number of calls.
const COUNTED_BYTES_MIN: usize = 1024;

/// An encoded message of a response.
pub struct GrpcReply {
    bytes: Vec<u8>,
    _held: HeldShare,
}

pub enum ReplyStream {
    Complete(std::vec::IntoIter<GrpcReply>),
    Telemetry(UnboundedReceiver<Result<GrpcReply, CallStatus>>),
}

type EncodedReplies = Pin<Box<EncodeBody<BytesCodec, ReplyStream>>>;

/// Counts its large frames until they are written. Empty by default.
#[derive(Default)]
pub struct ResponseBody {
    encoded: Option<(EncodedReplies, HeldBytes)>,
    /// Called when hyper has taken all messages. Dropped if the client cancels the call before that.
    pub on_end: Option<Box<dyn FnOnce()>>,
}

/// Takes the announced length of each message from the connection's budget, before tonic allocates it.
struct MeteredBody {
    body: Incoming,
    lengths: MessageLengths,
    bytes_max: usize,
    held: HeldShare,
}

struct HeldFrame {
    bytes: Bytes,
    _held: HeldShare,
}

pub struct BytesCodec;

/// Fails with `OutOfRange` for a message above `bytes_max`, and with `ResourceExhausted` above the budget.
pub fn requests(body: Incoming, bytes_max: usize, held: &HeldBytes) -> Streaming<Bytes> {
    let body = MeteredBody {
        body,
        lengths: MessageLengths::default(),
        bytes_max,
        held: held.hold(0),
    };
    Streaming::new_request(BytesCodec, body, None, Some(bytes_max))
}

pub fn response(replies: ReplyStream, held: &HeldBytes) -> Response<ResponseBody> {
    let body = EncodeBody::new_server(BytesCodec, replies, None, Default::default(), None);
    let mut response = Response::new(ResponseBody {
        encoded: Some((Box::pin(body), held.clone())),
        on_end: None,
    });
    let grpc = HeaderValue::from_static("application/grpc");
    response.headers_mut().insert(CONTENT_TYPE, grpc);
    response
}

impl GrpcReply {
    pub fn new(message: &impl prost::Message, held: &HeldBytes) -> GrpcReply {
        let bytes = message.encode_to_vec();
        let _held = held.hold(bytes.len() + size_of::<Result<GrpcReply, CallStatus>>());
        GrpcReply { bytes, _held }
    }
}

impl Stream for ReplyStream {
    type Item = Result<GrpcReply, CallStatus>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        match self.get_mut() {
            ReplyStream::Complete(replies) => Poll::Ready(replies.next().map(Ok)),
            ReplyStream::Telemetry(commands) => commands.poll_recv(cx),
        }
    }
}

impl Body for ResponseBody {
    type Data = Bytes;
    type Error = CallStatus;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, CallStatus>>> {
        let ResponseBody { encoded, on_end } = self.get_mut();
        let Some((body, held)) = encoded else {
            return Poll::Ready(None);
        };
        let counted = |bytes: Bytes| match bytes.len() {
            ..COUNTED_BYTES_MIN => bytes,
            length => Bytes::from_owner(HeldFrame {
                bytes,
                _held: held.hold(length),
            }),
        };
        let frame = body.as_mut().poll_frame(cx);
        if matches!(&frame, Poll::Ready(Some(Ok(frame))) if frame.is_trailers())
            && let Some(on_end) = on_end.take()
        {
            on_end();
        }
        frame.map_ok(|frame| frame.map_data(counted))
    }

    fn is_end_stream(&self) -> bool {
        self.encoded
            .as_ref()
            .is_none_or(|(body, _)| body.is_end_stream())
    }
}

impl AsRef<[u8]> for HeldFrame {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Body for MeteredBody {
    type Data = Bytes;
    type Error = CallStatus;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, CallStatus>>> {
        let metered = self.get_mut();
        let frame = match ready!(Pin::new(&mut metered.body).poll_frame(cx)) {
            Some(Ok(frame)) => frame,
            Some(Err(error)) => {
                return Poll::Ready(Some(Err(CallStatus::aborted(error.to_string()))));
            }
            None => return Poll::Ready(None),
        };
        let longest = frame
            .data_ref()
            .map_or(0, |data| metered.lengths.longest_in(data));
        // tonic refuses a longer one.
        if longest <= metered.bytes_max && !metered.held.grow_to(longest, REQUESTS_BYTES_MAX) {
            let message =
                "this connection has too many bytes in unanswered requests, or memory is low";
            return Poll::Ready(Some(Err(CallStatus::resource_exhausted(message))));
        }
        Poll::Ready(Some(Ok(frame)))
    }
}

impl Decoder for BytesCodec {
    type Item = Bytes;
    type Error = CallStatus;

    fn decode(&mut self, message: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, CallStatus> {
        Ok(Some(message.copy_to_bytes(message.remaining())))
    }

    fn buffer_settings(&self) -> BufferSettings {
        BufferSettings::new(BUFFER_BYTES, 32 << 10)
    }
}

impl Encoder for BytesCodec {
    type Item = GrpcReply;
    type Error = CallStatus;

    fn encode(&mut self, reply: GrpcReply, out: &mut EncodeBuf<'_>) -> Result<(), CallStatus> {
        out.put_slice(&reply.bytes);
        Ok(())
    }

    fn buffer_settings(&self) -> BufferSettings {
        Decoder::buffer_settings(self)
    }
}
