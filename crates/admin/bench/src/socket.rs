//! Sockets: blocking with requests and answers during setup, non-blocking in the measured part.

use std::io::{self, ErrorKind, Read};
use std::net::{Shutdown, SocketAddr};
use std::time::Duration;

use mio::net::TcpStream;

use crate::options::BenchOptions;
use crate::tls::{BenchTls, BenchTrust};

/// How long a broker may take to accept or answer during setup. RabbitMQ takes seconds for its
/// first queue on a busy machine.
const ANSWER_WAIT: Duration = Duration::from_secs(30);
/// How long the broker may take to close.
const CLOSE_WAIT: Duration = Duration::from_secs(2);
/// The most bytes per read.
const READ_BYTES: usize = 256 << 10;
/// The largest accepted frame.
const INPUT_BYTES_MAX: usize = 64 << 20;

/// A broker's address, with the certificates to trust if the run uses TLS.
#[derive(Clone)]
pub struct Endpoint {
    pub address: SocketAddr,
    trust: Option<BenchTrust>,
}

impl Endpoint {
    pub fn of(options: &BenchOptions) -> Result<Endpoint, String> {
        let address = options.target()?;
        let load = |ca| BenchTrust::load(ca, &options.host);
        let trust = options.tls_ca.as_deref().map(load).transpose()?;
        Ok(Endpoint { address, trust })
    }

    pub fn connect(&self) -> Result<SetupSocket, String> {
        let mut socket = SetupSocket::connect(self.address)?;
        if let Some(trust) = &self.trust {
            let tls = trust.handshake(&mut socket.stream);
            socket.tls = tls.map_err(|e| format!("the TLS handshake failed: {e}"))?;
        }
        Ok(socket)
    }
}

/// A connection during setup.
#[derive(Debug)]
pub struct SetupSocket {
    stream: std::net::TcpStream,
    tls: BenchTls,
    input: Vec<u8>,
    /// Output for the next request.
    pub out: Vec<u8>,
}

impl SetupSocket {
    pub fn connect(target: SocketAddr) -> Result<SetupSocket, String> {
        let open = || -> io::Result<std::net::TcpStream> {
            let stream = std::net::TcpStream::connect_timeout(&target, ANSWER_WAIT)?;
            stream.set_nodelay(true)?;
            stream.set_read_timeout(Some(ANSWER_WAIT))?;
            stream.set_write_timeout(Some(ANSWER_WAIT))?;
            Ok(stream)
        };
        Ok(SetupSocket {
            stream: open().map_err(|e| format!("cannot connect to {target}: {e}"))?,
            tls: BenchTls::default(),
            input: Vec::new(),
            out: Vec::new(),
        })
    }

    /// Sends `out` and reads until `read` finds the answer to `what`. `read` gets the input that it
    /// has not consumed yet, and `out`; it returns the number of consumed bytes.
    pub fn request<T>(
        &mut self,
        what: &str,
        mut read: impl FnMut(&[u8], &mut Vec<u8>) -> Result<(usize, Option<T>), String>,
    ) -> Result<T, String> {
        let mut chunk = [0; 16 << 10];
        loop {
            self.send().map_err(|e| format!("{what}: {e}"))?;
            match self.tls.read(&mut self.stream, &mut chunk) {
                Ok(0) => return Err(format!("{what}: the broker closed the connection")),
                Ok(bytes) => self.input.extend_from_slice(&chunk[..bytes]),
                Err(e) if e.kind() == ErrorKind::Interrupted => continue,
                Err(e) => return Err(format!("{what}: no answer: {e}")),
            }
            let (consumed, answer) =
                read(&self.input, &mut self.out).map_err(|e| format!("{what}: {e}"))?;
            self.input.drain(..consumed);
            if let Some(answer) = answer {
                return Ok(answer);
            }
        }
    }

    pub fn send(&mut self) -> io::Result<()> {
        self.tls.write_all(&mut self.stream, &self.out)?;
        self.out.clear();
        Ok(())
    }

    /// Sends `out`, then waits for the broker to close, up to [`CLOSE_WAIT`].
    pub fn close(mut self) {
        // The broker may have closed already; then nothing can be sent.
        let _ = self.send();
        drain(&mut self.stream);
    }
}

fn drain(stream: &mut std::net::TcpStream) {
    let _ = stream.shutdown(Shutdown::Write);
    let _ = stream.set_read_timeout(Some(CLOSE_WAIT));
    let mut chunk = [0; 16 << 10];
    while matches!(stream.read(&mut chunk), Ok(1..)) {}
}

/// The read buffer that all connections of a worker share.
#[derive(Debug)]
pub struct ReadBuffer {
    bytes: Vec<u8>,
}

impl ReadBuffer {
    pub fn new() -> ReadBuffer {
        ReadBuffer {
            bytes: vec![0; READ_BYTES],
        }
    }
}

/// A connection in the measured part.
#[derive(Debug)]
pub struct BenchSocket {
    pub stream: TcpStream,
    tls: BenchTls,
    /// The start of an incomplete frame.
    incomplete: Vec<u8>,
    /// The output buffer; its first `sent` bytes are sent.
    pub out: Vec<u8>,
    sent: usize,
    /// Whether a read may return data. The poll is edge-triggered.
    pub readable: bool,
    pub writable: bool,
}

impl BenchSocket {
    pub fn new(dialogue: SetupSocket) -> Result<BenchSocket, String> {
        let ready = dialogue.stream.set_nonblocking(true);
        ready.map_err(|e| format!("cannot unblock a socket: {e}"))?;
        Ok(BenchSocket {
            stream: TcpStream::from_std(dialogue.stream),
            tls: dialogue.tls,
            incomplete: dialogue.input,
            out: dialogue.out,
            sent: 0,
            readable: true,
            writable: true,
        })
    }

    /// The number of unsent bytes.
    pub fn unsent(&self) -> usize {
        self.out.len() - self.sent
    }

    /// Sends as much as the socket accepts.
    pub fn flush(&mut self) -> Result<(), String> {
        while self.writable && self.sent < self.out.len() {
            match self.tls.write(&mut self.stream, &self.out[self.sent..]) {
                Ok(0) => return Err("the broker closed the connection".into()),
                Ok(bytes) => self.sent += bytes,
                Err(e) if e.kind() == ErrorKind::WouldBlock => self.writable = false,
                Err(e) if e.kind() == ErrorKind::Interrupted => {}
                Err(e) => return Err(format!("cannot send: {e}")),
            }
        }
        if self.sent == self.out.len() {
            self.out.clear();
            self.sent = 0;
        }
        Ok(())
    }

    /// Reads what has arrived and passes the input to `handle`, which returns the number of consumed bytes.
    /// Returns the bytes read.
    pub fn read(
        &mut self,
        scratch: &mut ReadBuffer,
        handle: impl FnOnce(&[u8], &mut Vec<u8>) -> Result<usize, String>,
    ) -> Result<usize, String> {
        let kept = self.incomplete.len();
        if scratch.bytes.len() < kept + READ_BYTES / 2 {
            if kept > INPUT_BYTES_MAX {
                return Err(format!("a frame of more than {INPUT_BYTES_MAX} bytes"));
            }
            scratch.bytes.resize(kept * 2 + READ_BYTES, 0);
        }
        let bytes = &mut scratch.bytes[..];
        bytes[..kept].copy_from_slice(&self.incomplete);
        // Input from the setup may not be parsed yet, so it is passed on without new bytes, too.
        let mut read = 0;
        while self.readable && kept + read < bytes.len() {
            let room = &mut bytes[kept + read..];
            match self.tls.read(&mut self.stream, room) {
                Ok(count @ 1..) => {
                    read += count;
                    // A short read has emptied a plain socket; more data triggers a new event.
                    self.readable = count == room.len() || self.tls.is_used();
                }
                Err(e) if e.kind() == ErrorKind::WouldBlock => self.readable = false,
                Err(e) if e.kind() == ErrorKind::Interrupted => {}
                // The broker's last words come first. The next read finds the end again.
                Ok(0) | Err(_) if read > 0 => break,
                Ok(0) => return Err("the broker closed the connection".into()),
                Err(e) => return Err(format!("cannot read: {e}")),
            }
        }
        let all = &bytes[..kept + read];
        let consumed = handle(all, &mut self.out)?;
        self.incomplete.clear();
        self.incomplete.extend_from_slice(&all[consumed..]);
        Ok(read)
    }

    /// Sends the output buffer, then waits for the broker to close, up to [`CLOSE_WAIT`].
    pub fn close(mut self) {
        let mut stream = std::net::TcpStream::from(self.stream);
        let _ = stream.set_nonblocking(false);
        let _ = stream.set_write_timeout(Some(CLOSE_WAIT));
        let _ = self.tls.write_all(&mut stream, &self.out[self.sent..]);
        drain(&mut stream);
    }
}
