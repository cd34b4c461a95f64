//! The connection to the front end. Calls append their requests to one buffer, which the connection's task writes
//! when they have all had their turn.

use std::cell::RefCell;
use std::collections::HashMap;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};

use bytes::Bytes;
use remoting::frame::HEADER_BYTES_MAX;
use remoting::grpc::{CLOSING, opaque_in};
use remoting::header::Header;
use remoting::{
    CommandRef, Flag, FrameWriter, Opaque, Prefix, RemotingDecoder, RequestCode, ResponseCode,
    Serialization, Version,
};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::UnixStream;
use tokio::sync::oneshot;

use crate::budget::{HeldBytes, HeldShare};
use crate::call_slots::CallSlot;
use crate::limits;
use crate::proto::{Status, code};
use crate::socket::{SCRATCH, recycle, reuse};
use crate::translate::metadata::CallMetadata;
use crate::translate::refusal;

/// Requests without an answer. One call can have many.
const WAITING_MAX: usize = 16_384;
/// Bytes that the front end has not read, as while the disk is behind.
const UNSENT_BYTES_MAX: usize = 64 << 20;
/// The release that tools show for gRPC clients.
const VERSION: Version = Version::V5_3_3;

#[derive(Default)]
pub struct FrontendLink(RefCell<FrontendLinkState>);

#[derive(Default)]
struct FrontendLinkState {
    out: Vec<u8>,
    /// Bytes of `out` that are written.
    sent: usize,
    /// The start of an incomplete frame.
    unread: Vec<u8>,
    /// Counts the frames from their first bytes on, so that the event loop never loses sight of them.
    answers: HeldBytes,
    _unread_share: Option<HeldShare>,
    waiting: HashMap<Opaque, (oneshot::Sender<FrontendOutcome>, Option<CallSlot>)>,
    last_number: u32,
    /// Of the connection's task.
    waker: Option<Waker>,
    is_closed: bool,
    /// As the front end has given it.
    close_reason: Option<String>,
}

type FrontendOutcome = Result<FrontendAnswer, Status>;

/// A request, without its fields.
#[derive(Clone, Copy)]
pub struct FrontendRequest<'a> {
    pub code: i32,
    pub caller: &'a CallMetadata,
    pub broker_group: u8,
    pub body: &'a [u8],
}

/// A request that is on its way, or was refused at once.
pub struct AwaitedAnswer(Result<(Opaque, oneshot::Receiver<FrontendOutcome>), Status>);

/// One whole frame.
pub struct FrontendAnswer {
    pub frame: Bytes,
    _held: Option<HeldShare>,
}

impl<'a> FrontendRequest<'a> {
    pub fn new(code: RequestCode, caller: &'a CallMetadata) -> FrontendRequest<'a> {
        FrontendRequest::private(code.to_wire(), caller)
    }

    pub fn private(code: i32, caller: &'a CallMetadata) -> FrontendRequest<'a> {
        FrontendRequest {
            code,
            caller,
            broker_group: 0,
            body: &[],
        }
    }

    pub fn with_body(self, body: &'a [u8]) -> FrontendRequest<'a> {
        FrontendRequest { body, ..self }
    }

    pub fn in_group(self, broker_group: u8) -> FrontendRequest<'a> {
        FrontendRequest {
            broker_group,
            ..self
        }
    }
}

impl FrontendLink {
    pub fn new(answers: HeldBytes) -> FrontendLink {
        FrontendLink(RefCell::new(FrontendLinkState {
            answers,
            ..FrontendLinkState::default()
        }))
    }

    pub fn ask<'h>(&self, request: FrontendRequest<'_>, header: &impl Header<'h>) -> AwaitedAnswer {
        self.ask_with(request, &|writer| header.emit(writer))
    }

    /// Requests reach the front end in the order of these calls, whether or not their answers are awaited.
    pub fn ask_with(
        &self,
        request: FrontendRequest<'_>,
        fields: &dyn Fn(&mut FrameWriter<'_, '_>),
    ) -> AwaitedAnswer {
        AwaitedAnswer(self.0.borrow_mut().append(request, fields))
    }

    /// Answers a request of the front end.
    pub fn respond(&self, to: Opaque, result: Result<Vec<u8>, (ResponseCode, &str)>) {
        let state = &mut *self.0.borrow_mut();
        let prefix = |code| Prefix::response_to(code, to, Serialization::Binary, VERSION);
        let (prefix, body) = match result {
            Ok(body) => (prefix(ResponseCode::Success), body),
            Err((code, remark)) => (prefix(code).remark(remark), Vec::new()),
        };
        if state.check_room().is_ok() {
            // Without an answer, the front end's request times out.
            let _ = FrameWriter::begin(&mut state.out, prefix).finish_with(&body);
            state.wake();
        }
    }

    /// Gives the connection's task a turn.
    pub fn wake(&self) {
        self.0.borrow_mut().wake();
    }

    /// Fails all requests, present and future.
    pub fn close(&self) {
        let state = &mut *self.0.borrow_mut();
        state.is_closed = true;
        for (call, _slot) in std::mem::take(&mut state.waiting).into_values() {
            // Fails if nobody awaits the answer.
            let _ = call.send(Err(state.closed()));
        }
        state.wake();
    }

    /// What the calls of a closed connection are told.
    pub fn close_text(&self) -> String {
        self.0.borrow().closed().message
    }

    pub fn is_closed(&self) -> bool {
        self.0.borrow().is_closed
    }

    /// Ready when the socket has taken everything.
    pub fn poll_send(&self, socket: &mut UnixStream, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let state = &mut *self.0.borrow_mut();
        state.waker.get_or_insert_with(|| cx.waker().clone());
        while state.sent < state.out.len() {
            if state.sent > state.out.len() / 2 {
                state.out.drain(..std::mem::take(&mut state.sent));
            }
            state.sent += ready!(Pin::new(&mut *socket).poll_write(cx, &state.out[state.sent..]))?;
        }
        recycle(&mut state.out);
        state.sent = 0;
        Poll::Ready(Ok(()))
    }

    /// Passes answers to their calls, and the front end's own requests to `on_request`. Ready at the end of the
    /// stream.
    pub fn poll_receive(
        &self,
        socket: &mut UnixStream,
        cx: &mut Context<'_>,
        mut on_request: impl FnMut(&CommandRef<'_>),
    ) -> Poll<()> {
        let answers = self.0.borrow().answers.clone();
        let mut dispatch = |bytes: &[u8]| {
            let mut used = 0;
            while let Some((size, command)) =
                RemotingDecoder::default().feed(&bytes[used..]).ok()?
            {
                if !command.is_response() && command.code == CLOSING {
                    self.0.borrow_mut().close_reason = command.remark.as_deref().map(str::to_owned);
                } else if !command.is_response() {
                    on_request(&command);
                } else if let Some((call, _slot)) =
                    self.0.borrow_mut().waiting.remove(&command.opaque)
                {
                    // Fails if nobody awaits the answer.
                    let _ = call.send(Ok(FrontendAnswer {
                        frame: Bytes::copy_from_slice(&bytes[used..][..size]),
                        _held: answers.hold_large(size),
                    }));
                }
                used += size;
            }
            Some(used)
        };
        SCRATCH.with_borrow_mut(|scratch| {
            loop {
                let mut buffer = ReadBuf::new(scratch);
                let read = ready!(Pin::new(&mut *socket).poll_read(cx, &mut buffer));
                if read.is_err() || buffer.filled().is_empty() {
                    return Poll::Ready(());
                }
                let mut unread = std::mem::take(&mut self.0.borrow_mut().unread);
                let bytes = match unread.is_empty() {
                    true => buffer.filled(),
                    false => {
                        unread.extend_from_slice(buffer.filled());
                        &unread
                    }
                };
                let rest = match dispatch(bytes) {
                    Some(0) if !unread.is_empty() => unread,
                    Some(used) => bytes[used..].to_vec(),
                    None => return Poll::Ready(()),
                };
                let state = &mut *self.0.borrow_mut();
                state._unread_share = answers.hold_large(rest.len());
                state.unread = rest;
            }
        })
    }
}

impl FrontendLinkState {
    fn closed(&self) -> Status {
        closed(self.close_reason.as_deref())
    }

    fn check_room(&self) -> Result<(), Status> {
        if self.is_closed {
            return Err(self.closed());
        }
        if self.waiting.len() >= WAITING_MAX || self.out.len() - self.sent >= UNSENT_BYTES_MAX {
            let message = "too many requests of this connection wait for the broker";
            return Err(Status::new(code::TOO_MANY_REQUESTS, message)
                .at("waiting gRPC requests of a connection"));
        }
        Ok(())
    }

    fn append(
        &mut self,
        request: FrontendRequest<'_>,
        fields: &dyn Fn(&mut FrameWriter<'_, '_>),
    ) -> Result<(Opaque, oneshot::Receiver<FrontendOutcome>), Status> {
        self.check_room()?;
        let opaque = loop {
            self.last_number = self.last_number.wrapping_add(1);
            let opaque = opaque_in(request.broker_group, self.last_number);
            if !self.waiting.contains_key(&opaque) {
                break opaque;
            }
        };
        let prefix = Prefix {
            code: request.code,
            language: request.caller.language,
            version: VERSION,
            opaque,
            flag: Flag::REQUEST,
            remark: None,
            serialization: Serialization::Binary,
        };
        let start = self.out.len();
        reuse(&mut self.out);
        self.out.reserve(512 + request.body.len());
        let mut writer = FrameWriter::begin(&mut self.out, prefix);
        fields(&mut writer);
        request.caller.sign(&mut writer);
        // The front end would close the connection for a header above its limit.
        let written = writer.finish_with(request.body);
        let frame = &self.out[start..];
        if let Err(error) = written.and_then(|_| match frame.len() > HEADER_BYTES_MAX {
            true => RemotingDecoder::default().feed(frame).map(drop),
            false => Ok(()),
        }) {
            self.out.truncate(start);
            return Err(
                Status::new(code::PAYLOAD_TOO_LARGE, error.to_string()).at(limits::REQUEST_SIZE)
            );
        }
        let (sender, receiver) = oneshot::channel();
        self.waiting
            .insert(opaque, (sender, request.caller.slot.hold()));
        self.wake();
        Ok((opaque, receiver))
    }

    fn wake(&self) {
        if let Some(waker) = &self.waker {
            waker.wake_by_ref();
        }
    }
}

impl AwaitedAnswer {
    /// The number of the request, unless it was refused.
    pub fn opaque(&self) -> Result<Opaque, Status> {
        self.0.as_ref().map(|it| it.0).map_err(Status::clone)
    }

    /// The answer, whatever its code.
    pub async fn any(self) -> Result<FrontendAnswer, Status> {
        self.0?.1.await.map_err(|_| closed(None))?
    }

    /// `special` has the gRPC codes that this request gives to some of the front end's.
    pub async fn success(self, special: &[(ResponseCode, i32)]) -> Result<FrontendAnswer, Status> {
        let answer = self.any().await?;
        refusal::check(&answer.command(), special)?;
        Ok(answer)
    }
}

impl FrontendAnswer {
    pub fn command(&self) -> CommandRef<'_> {
        let decoded = RemotingDecoder::default().feed(&self.frame).ok().flatten();
        decoded.expect("it was decoded before").1
    }
}

fn closed(reason: Option<&str>) -> Status {
    const CLOSED: &str = "the broker has closed this connection";
    let message = reason.map_or_else(|| CLOSED.to_owned(), |why| format!("{CLOSED}: {why}"));
    Status::new(code::INTERNAL_SERVER_ERROR, message)
}
