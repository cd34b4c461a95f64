//! A blocking connection for requests and their answers, such as the copy of a data directory.

use std::fmt;
use std::io::{self, BufReader, ErrorKind, IoSlice, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::channel::LinkChannel;
use crate::dialler::resolve;
use crate::error::{LinkError, LinkErrorKind};
use crate::greeting::LinkGreeting;
use crate::identity::{LinkIdentity, LinkLane};
use crate::outbox::BATCH_BYTES_MAX;
use crate::secret::LinkSecret;
use crate::wire::{self, LinkFrameKind, LinkHello, LinkPurpose};

/// The first frame of an operator's tool. No request of a node begins like it.
pub const TOOL_OPENING: &[u8] = b"tool";
const READ_BYTES: usize = 64 << 10;
/// The system takes a time-out of zero for none at all.
const TIMEOUT_MIN: Duration = Duration::from_millis(1);

/// Both sides have proven the secret. After an error, all calls return that error.
pub struct LinkStream {
    socket: BufReader<SharedSocket>,
    channel: Box<LinkChannel>,
    peer: LinkIdentity,
    timeout: Duration,
    failure: Option<LinkError>,
    /// The port counts its open streams by the clones of this.
    _permit: Option<Arc<()>>,
}

struct SharedSocket(Arc<TcpStream>);

impl Read for SharedSocket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        (&*self.0).read(buffer)
    }
}

impl Write for SharedSocket {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        (&*self.0).write(bytes)
    }

    fn write_vectored(&mut self, parts: &[IoSlice<'_>]) -> io::Result<usize> {
        (&*self.0).write_vectored(parts)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl LinkStream {
    /// Connects to `name`, which is `host:port`. Each of its addresses gets `timeout` to connect and
    /// greet; the system's resolver has its own time-outs.
    pub fn dial(
        name: &str,
        secret: &LinkSecret,
        identity: &LinkIdentity,
        timeout: Duration,
    ) -> Result<LinkStream, LinkError> {
        LinkStream::dial_for(LinkPurpose::Request, name, secret, identity, timeout)
    }

    /// Like [`LinkStream::dial`], from one member to another, which gets [`LinkEvent::Forward`].
    ///
    /// [`LinkEvent::Forward`]: crate::LinkEvent::Forward
    pub fn dial_forward(
        name: &str,
        secret: &LinkSecret,
        identity: &LinkIdentity,
        timeout: Duration,
    ) -> Result<LinkStream, LinkError> {
        LinkStream::dial_for(LinkPurpose::Forward, name, secret, identity, timeout)
    }

    fn dial_for(
        purpose: LinkPurpose,
        name: &str,
        secret: &LinkSecret,
        identity: &LinkIdentity,
        timeout: Duration,
    ) -> Result<LinkStream, LinkError> {
        let timeout = timeout.max(TIMEOUT_MIN);
        let mut failure = LinkError::unreachable(ErrorKind::AddrNotAvailable.into());
        for address in resolve(name)? {
            if let Err(untrusted) = secret.check_address(address.ip()) {
                failure = untrusted;
                continue;
            }
            match LinkStream::dial_address(purpose, address, secret, identity, timeout) {
                Err(error) if error.kind == LinkErrorKind::Unreachable => failure = error,
                outcome => return outcome,
            }
        }
        Err(failure)
    }

    fn dial_address(
        purpose: LinkPurpose,
        address: SocketAddr,
        secret: &LinkSecret,
        identity: &LinkIdentity,
        timeout: Duration,
    ) -> Result<LinkStream, LinkError> {
        let began = Instant::now();
        let socket = TcpStream::connect_timeout(&address, timeout);
        let socket = socket.map_err(LinkError::unreachable)?;
        socket.set_nodelay(true).map_err(LinkError::lost)?;
        let mut limited = TimeLimitedSocket {
            socket,
            began,
            timeout,
        };
        let mut channel = LinkChannel::dial()?;
        let greeted = LinkGreeting::of_dialler(LinkHello::new(identity, purpose))
            .advance(&mut channel, &mut limited, secret)
            .and_then(|hello| hello.ok_or_else(|| silence(timeout)))
            .and_then(|hello| identity.check(&hello).map(|()| hello.from));
        let peer = greeted.inspect_err(|why| channel.refuse(&mut limited, why))?;
        LinkStream::new(limited.socket, channel, peer, timeout, None)
    }

    pub(crate) fn new(
        socket: TcpStream,
        channel: LinkChannel,
        peer: LinkIdentity,
        timeout: Duration,
        permit: Option<Arc<()>>,
    ) -> Result<LinkStream, LinkError> {
        socket.set_nonblocking(false).map_err(LinkError::lost)?;
        let mut stream = LinkStream {
            socket: BufReader::with_capacity(READ_BYTES, SharedSocket(Arc::new(socket))),
            channel: Box::new(channel),
            peer,
            timeout,
            failure: None,
            _permit: permit,
        };
        stream.set_timeout(timeout);
        Ok(stream)
    }

    /// What the other side said about itself.
    pub fn peer(&self) -> &LinkIdentity {
        &self.peer
    }

    /// `None` if the connection has ended.
    pub fn peer_address(&self) -> Option<SocketAddr> {
        self.socket.get_ref().0.peer_addr().ok()
    }

    /// Shutting it down ends a wait for a frame.
    pub fn socket(&self) -> Arc<TcpStream> {
        Arc::clone(&self.socket.get_ref().0)
    }

    /// The longest wait for one read or write. An accepted stream begins with 2T.
    pub fn set_timeout(&mut self, timeout: Duration) {
        self.timeout = timeout.max(TIMEOUT_MIN);
        let socket = &self.socket.get_ref().0;
        let reading = socket.set_read_timeout(Some(self.timeout));
        if let Err(error) = reading.and(socket.set_write_timeout(Some(self.timeout))) {
            self.failure.get_or_insert(LinkError::lost(error));
        }
    }

    /// Sends one frame, of at most the size that the lane of entries allows.
    pub fn send(&mut self, bytes: &[u8]) -> Result<(), LinkError> {
        self.failure.clone().map_or(Ok(()), Err)?;
        wire::check_size(bytes.len(), LinkLane::Entries.frame_bytes_max())?;
        self.write_frame(bytes).map_err(|error| {
            // A refusal may have arrived before the connection broke.
            self.set_timeout(TIMEOUT_MIN);
            let refusal = self.read_frame(0).err().filter(|why| why.is_from_peer);
            self.failure.insert(refusal.unwrap_or(error)).clone()
        })
    }

    /// Waits for one frame. A larger one than `bytes_max` is refused before it is read.
    pub fn receive(&mut self, bytes_max: usize) -> Result<Vec<u8>, LinkError> {
        self.failure.clone().map_or(Ok(()), Err)?;
        let frame = self.flush().and_then(|()| self.read_frame(bytes_max));
        frame.inspect_err(|why| self.fail(why))
    }

    /// Like [`LinkStream::receive`], but silence for `time` is no error: it returns `None`.
    pub fn receive_within(
        &mut self,
        bytes_max: usize,
        time: Duration,
    ) -> Result<Option<Vec<u8>>, LinkError> {
        self.failure.clone().map_or(Ok(()), Err)?;
        let usual = self.timeout;
        self.set_timeout(time);
        let frame = self.read_frame_or_silence(bytes_max);
        self.set_timeout(usual);
        frame.inspect_err(|why| self.fail(why))
    }

    /// Whether the connection is open, and nothing has arrived since the last frame. It does not wait.
    pub fn is_idle(&self) -> bool {
        let socket = &self.socket.get_ref().0;
        let peeked = socket.set_nonblocking(true).map(|()| socket.peek(&mut [0]));
        let is_silent = matches!(peeked, Ok(Err(error)) if error.kind() == ErrorKind::WouldBlock);
        let is_blocking = socket.set_nonblocking(false).is_ok();
        is_silent && is_blocking && self.failure.is_none() && self.socket.buffer().is_empty()
    }

    fn fail(&mut self, why: &LinkError) {
        self.channel.refuse(self.socket.get_mut(), why);
        self.failure = Some(why.clone());
    }

    fn write_frame(&mut self, bytes: &[u8]) -> Result<(), LinkError> {
        let prefix = LinkFrameKind::Data.prefix(bytes.len());
        let mut batches = bytes.chunks(BATCH_BYTES_MAX);
        let first = batches.next().unwrap_or_default();
        self.channel
            .encrypt(&[IoSlice::new(&prefix), IoSlice::new(first)])?;
        for batch in batches {
            self.flush()?;
            self.channel.encrypt(&[IoSlice::new(batch)])?;
        }
        self.flush()
    }

    fn flush(&mut self) -> Result<(), LinkError> {
        let is_written = self.channel.write_to(self.socket.get_mut())?;
        is_written
            .then_some(())
            .ok_or_else(|| silence(self.timeout))
    }

    fn read_frame(&mut self, bytes_max: usize) -> Result<Vec<u8>, LinkError> {
        let frame = self.read_frame_or_silence(bytes_max)?;
        frame.ok_or_else(|| silence(self.timeout))
    }

    fn read_frame_or_silence(&mut self, bytes_max: usize) -> Result<Option<Vec<u8>>, LinkError> {
        loop {
            let frame = self
                .channel
                .next_frame(bytes_max, |kind, payload| match kind {
                    LinkFrameKind::Data => Ok(payload.into_owned()),
                    LinkFrameKind::Refusal => Err(wire::decode_refusal(&payload)),
                    other => Err(other.unexpected()),
                })?;
            if frame.is_some() || self.channel.read_from(&mut self.socket)?.is_none() {
                return Ok(frame);
            }
        }
    }
}

impl fmt::Debug for LinkStream {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "LinkStream({:?})", self.peer.name)
    }
}

pub(crate) fn silence(timeout: Duration) -> LinkError {
    let ms = timeout.as_millis();
    LinkErrorKind::Lost.because(format_args!("no answer within the time-out of {ms} ms"))
}

/// All reads share one time-out, so a stranger cannot prolong a greeting byte by byte. The writes of
/// a greeting fit into the socket's buffer.
struct TimeLimitedSocket {
    socket: TcpStream,
    began: Instant,
    timeout: Duration,
}

impl Read for TimeLimitedSocket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let left = self.timeout.saturating_sub(self.began.elapsed());
        if left.is_zero() {
            return Err(ErrorKind::WouldBlock.into());
        }
        self.socket.set_read_timeout(Some(left))?;
        self.socket.read(buffer)
    }
}

impl Write for TimeLimitedSocket {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.socket.write(bytes)
    }

    fn write_vectored(&mut self, parts: &[IoSlice<'_>]) -> io::Result<usize> {
        self.socket.write_vectored(parts)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
