//! The task of one gRPC connection. It alone has the client's socket and the front end's.
//! Each call has a task of its own.

use std::cell::{Cell, RefCell};
use std::future::{Future, poll_fn};
use std::io;
use std::pin::pin;
use std::rc::Rc;
use std::task::{Poll, ready};
use std::time::Duration;

use server::net::grpc_clients::GrpcClient;
use tokio::net::{TcpStream, UnixStream};
use tokio::time::timeout;

use crate::call_slots::CALLS_MAX;
use crate::calls;
use crate::framing::GrpcReply;
use crate::limits;
use crate::proxy::Proxy;
use crate::session::{CloseOnPanic, GrpcSession};
use crate::socket::{GrpcSocket, SharedGrpcSocket};

/// What `h2` gets in one poll. It reads all that it can before it accepts a call, and closes the connection if too
/// many of the waiting calls are cancelled.
const POLL_BYTES_MAX: usize = 64 << 10;
/// Never reached: a cancelled call has at least 25 bytes, and `h2` buffers less than one more poll's bytes.
const CANCELLED_UNSEEN_MAX: usize = 2 * POLL_BYTES_MAX / 25;
const HEADER_BYTES_MAX: u32 = 8 << 10;
/// What a client may send before its calls have read it: in each call, and in all together.
const WINDOW_BYTES: u32 = 1 << 20;
/// A connection with more answers that the client does not read is closed.
const UNREAD_ANSWERS_BYTES_MAX: usize = 256 << 20;
/// What an unauthenticated client may send before the calls in it are answered.
const UNAUTHENTICATED_READ_BYTES: usize = 4 << 10;
/// For the last answers, and for the last requests to the front end.
const CLOSING_LIMIT: Duration = Duration::from_secs(1);

pub async fn serve(client: GrpcClient, proxy: Rc<Proxy>) {
    let remote = client.peer.remote;
    let session = GrpcSession::new(&client, proxy);
    let _closer = CloseOnPanic(Rc::clone(&session));
    let ended = tokio::select! {
        biased;
        ended = run(client, &session) => ended,
        error = session.brokers.answers.stalled() => Err(error),
    };
    if let Err(error) = ended {
        tracing::debug!(%remote, "gRPC connection failed: {error}");
    }
    session.close();
}

async fn run(client: GrpcClient, session: &Rc<GrpcSession>) -> io::Result<()> {
    let mut frontend = UnixStream::from_std(client.frontend)?;
    let socket = GrpcSocket::new(
        TcpStream::from_std(client.socket)?,
        client.tls,
        client.unread,
        &session.brokers.answers.taken,
    );
    let socket = Rc::new(RefCell::new(socket));
    let must_shut_down = Cell::new(false);
    let shared = SharedGrpcSocket(Rc::clone(&socket));
    let mut http = pin!(accept_calls(shared, session, &must_shut_down));
    let link = &session.link;

    // `None`: our side ends the connection.
    let ended = poll_fn(|cx| {
        let on_request =
            |_: &[u8], request: &remoting::CommandRef<'_>| calls::pass_on(session, link, request);
        if link
            .poll_receive(&mut frontend, cx, || true, on_request)
            .is_ready()
            || matches!(link.poll_send(&mut frontend, cx), Poll::Ready(Err(_)))
            || link.is_closed()
        {
            return Poll::Ready(None);
        }
        if session.answers.total() > UNREAD_ANSWERS_BYTES_MAX {
            session.memory.limit_met(limits::UNREAD_ANSWERS);
            return Poll::Ready(Some(Err(io::Error::other("the client reads no answers"))));
        }
        let ration = session.unauthenticated_reads();
        let ration = ration.map(|reads| reads * UNAUTHENTICATED_READ_BYTES);
        socket.borrow_mut().ration = ration;
        socket.borrow_mut().poll_bytes = POLL_BYTES_MAX;
        let served = http.as_mut().poll(cx);
        let socket = &mut *socket.borrow_mut();
        if socket.ration != ration || socket.poll_bytes == 0 {
            // The new calls run first.
            cx.waker().wake_by_ref();
        }
        match socket.poll_send(cx) {
            Poll::Ready(Err(error)) => Poll::Ready(Some(Err(error))),
            Poll::Ready(Ok(())) | Poll::Pending => {
                served.map(|result| Some(result.map_err(io::Error::other)))
            }
        }
    })
    .await;

    session.close();
    let mut is_served = ended.is_some();
    if !is_served {
        must_shut_down.set(true);
    }
    let finish = poll_fn(|cx| {
        socket.borrow_mut().poll_bytes = POLL_BYTES_MAX;
        is_served = is_served || http.as_mut().poll(cx).is_ready();
        let requests = link.poll_send(&mut frontend, cx);
        let socket = &mut *socket.borrow_mut();
        if socket.poll_send(cx).is_pending() || requests.is_pending() || !is_served {
            return Poll::Pending;
        }
        socket.close(cx);
        Poll::Ready(())
    });
    let _ = timeout(CLOSING_LIMIT, finish).await;
    ended.unwrap_or(Ok(()))
}

/// Speaks HTTP/2 until the connection ends. With `must_shut_down`, the next poll tells the client to begin no call.
async fn accept_calls(
    socket: SharedGrpcSocket,
    session: &Rc<GrpcSession>,
    must_shut_down: &Cell<bool>,
) -> Result<(), h2::Error> {
    let handshake = h2::server::Builder::new()
        .initial_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES)
        .max_concurrent_streams(CALLS_MAX)
        .max_pending_accept_reset_streams(CANCELLED_UNSEEN_MAX)
        .max_header_list_size(HEADER_BYTES_MAX)
        .handshake::<_, GrpcReply>(socket);
    let mut connection = handshake.await?;
    poll_fn(|cx| {
        if must_shut_down.take() {
            connection.graceful_shutdown();
        }
        while let Some((request, responder)) = ready!(connection.poll_accept(cx)).transpose()? {
            calls::start((Rc::clone(session), request, responder));
        }
        Poll::Ready(Ok(()))
    })
    .await
}
