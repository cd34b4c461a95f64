//! A client's socket as `h2` sees it. It continues the reactor's TLS session, and collects the frames of many calls
//! for one write: its flushes do nothing, and the connection's task sends when `h2` has no more.

use std::cell::{Cell, RefCell};
use std::io::{self, IoSlice, Read, Write};
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use bytes::{Buf, Bytes};
use server::net::grpc_clients::TlsStream;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

/// The most plaintext per read, and the most that waits for the socket.
pub const PIECE_BYTES: usize = 128 << 10;
/// Space for the encrypted bytes of one read.
const RECORDS_BYTES: usize = 64 << 10;
const SPARE_BUFFERS_MAX: usize = 8;

thread_local! {
    /// All sockets read into it, so that an idle one has no buffer.
    pub static SCRATCH: RefCell<Vec<u8>> = RefCell::new(vec![0; PIECE_BYTES + RECORDS_BYTES]);
    /// Empty buffers for writing, which an idle connection does not keep either.
    static SPARE: RefCell<Vec<Vec<u8>>> = const { RefCell::new(Vec::new()) };
}

/// Gives a buffer the memory of a recycled one, if it has none.
pub fn reuse(buffer: &mut Vec<u8>) {
    if buffer.capacity() == 0 {
        *buffer = SPARE.with_borrow_mut(Vec::pop).unwrap_or_default();
    }
}

/// Leaves a buffer empty and without memory.
pub fn recycle(buffer: &mut Vec<u8>) {
    let mut buffer = std::mem::take(buffer);
    if (1..=2 * PIECE_BYTES).contains(&buffer.capacity()) {
        buffer.clear();
        SPARE.with_borrow_mut(|spare| {
            if spare.len() < SPARE_BUFFERS_MAX {
                spare.push(buffer);
            }
        });
    }
}

pub struct GrpcSocket {
    socket: TcpStream,
    tls: Option<Box<TlsStream>>,
    unread: Bytes,
    unsent: Vec<u8>,
    /// Counts the bytes that the socket takes.
    taken: Rc<Cell<u64>>,
    /// `Some`: only one read of this size is allowed. Then it is 0, and `h2` waits without a waker.
    pub ration: Option<usize>,
    /// What `h2` may still read in this poll. At 0 it waits without a waker.
    pub poll_bytes: usize,
}

/// The handle of `h2`.
pub struct SharedGrpcSocket(pub Rc<RefCell<GrpcSocket>>);

/// Lets TLS use a socket of the runtime. `WouldBlock` means that the task will be woken.
struct PolledSocket<'a, 'c>(Pin<&'a mut TcpStream>, &'a mut Context<'c>);

impl GrpcSocket {
    pub fn new(
        socket: TcpStream,
        tls: Option<Box<TlsStream>>,
        unread: Vec<u8>,
        taken: &Rc<Cell<u64>>,
    ) -> GrpcSocket {
        GrpcSocket {
            socket,
            tls,
            unread: unread.into(),
            unsent: Vec::new(),
            taken: Rc::clone(taken),
            ration: None,
            poll_bytes: 0,
        }
    }

    /// Ready when the socket has taken everything.
    pub fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut unsent = std::mem::take(&mut self.unsent);
        let mut rest = unsent.as_slice();
        let result = self.poll_write_all(cx, &mut rest);
        unsent.drain(..unsent.len() - rest.len());
        if unsent.is_empty() {
            recycle(&mut unsent);
        }
        self.unsent = unsent;
        result
    }

    /// Removes from `bytes` what the socket takes. The next call must begin with the rest.
    pub fn poll_write_all(
        &mut self,
        cx: &mut Context<'_>,
        bytes: &mut &[u8],
    ) -> Poll<io::Result<()>> {
        let mut socket = PolledSocket(Pin::new(&mut self.socket), cx);
        while !bytes.is_empty() || self.tls.as_ref().is_some_and(|tls| tls.has_unsent()) {
            let written = ready!(polled(match &mut self.tls {
                Some(tls) => tls.write(&mut socket, bytes),
                None => socket.write(bytes),
            }))?;
            if written == 0 && !bytes.is_empty() {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            *bytes = &bytes[written..];
            self.taken.update(|taken| taken + written as u64);
        }
        Poll::Ready(Ok(()))
    }

    /// Appends one read to a buffer, and returns its length: 0 at the end of the stream.
    pub fn poll_append(
        &mut self,
        cx: &mut Context<'_>,
        buffer: &mut Vec<u8>,
    ) -> Poll<io::Result<usize>> {
        SCRATCH.with_borrow_mut(|scratch| {
            let length = ready!(polled(self.read(cx, scratch)))?;
            reuse(buffer);
            buffer.extend_from_slice(&scratch[..length]);
            Poll::Ready(Ok(length))
        })
    }

    /// Ends TLS in order, if the socket takes that at once.
    pub fn close(&mut self, cx: &mut Context<'_>) {
        if let Some(tls) = &mut self.tls {
            tls.close(&mut PolledSocket(Pin::new(&mut self.socket), cx));
        }
    }

    /// Returns 0 at the end of the stream.
    fn read(&mut self, cx: &mut Context<'_>, scratch: &mut [u8]) -> io::Result<usize> {
        let mut socket = PolledSocket(Pin::new(&mut self.socket), cx);
        let (plaintext, records) = scratch.split_at_mut(PIECE_BYTES);
        let plaintext = &mut plaintext[..self.ration.unwrap_or(PIECE_BYTES)];
        let Some(tls) = &mut self.tls else {
            return socket.read(plaintext);
        };
        loop {
            let read = tls.read(&mut socket, plaintext, records)?;
            if read.plaintext > 0 || read.is_end() {
                return Ok(read.plaintext);
            }
        }
    }
}

impl AsyncRead for SharedGrpcSocket {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let socket = &mut *self.0.borrow_mut();
        if socket.poll_bytes == 0 {
            return Poll::Pending;
        }
        let wanted = buffer.remaining().min(socket.poll_bytes);
        if !socket.unread.is_empty() {
            let length = socket.unread.len().min(wanted);
            socket.poll_bytes -= length;
            buffer.put_slice(&socket.unread[..length]);
            socket.unread.advance(length);
            if socket.unread.is_empty() {
                socket.unread = Bytes::new();
            }
            return Poll::Ready(Ok(()));
        }
        if socket.ration == Some(0) {
            return Poll::Pending;
        }
        SCRATCH.with_borrow_mut(|scratch| {
            let length = ready!(polled(socket.read(cx, scratch)))?;
            let (now, later) = scratch[..length].split_at(length.min(wanted));
            socket.poll_bytes -= now.len();
            buffer.put_slice(now);
            socket.unread = Bytes::copy_from_slice(later);
            socket.ration = socket.ration.map(|_| 0);
            Poll::Ready(Ok(()))
        })
    }
}

impl AsyncWrite for SharedGrpcSocket {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let socket = &mut *self.0.borrow_mut();
        if socket.unsent.len() >= PIECE_BYTES {
            ready!(socket.poll_send(cx))?;
        }
        let length = bytes.len().min(PIECE_BYTES - socket.unsent.len());
        reuse(&mut socket.unsent);
        socket.unsent.extend_from_slice(&bytes[..length]);
        Poll::Ready(Ok(length))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

fn polled<T>(result: io::Result<T>) -> Poll<io::Result<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Poll::Pending,
        result => Poll::Ready(result),
    }
}

fn unpolled<T>(poll: Poll<io::Result<T>>) -> io::Result<T> {
    match poll {
        Poll::Ready(result) => result,
        Poll::Pending => Err(io::ErrorKind::WouldBlock.into()),
    }
}

impl Read for PolledSocket<'_, '_> {
    fn read(&mut self, space: &mut [u8]) -> io::Result<usize> {
        let mut buffer = ReadBuf::new(space);
        unpolled(self.0.as_mut().poll_read(self.1, &mut buffer))?;
        Ok(buffer.filled().len())
    }
}

impl Write for PolledSocket<'_, '_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        unpolled(self.0.as_mut().poll_write(self.1, bytes))
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        unpolled(self.0.as_mut().poll_write_vectored(self.1, slices))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
