//! A client's socket, which keeps all bytes for the judge.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::time::Duration;

use crate::tested_server::ServerProbe;

/// An answer that takes longer will never come.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(60);
/// An impatient client gives up after two such waits, if the event loop is idle after both.
const PATIENCE: Duration = Duration::from_millis(25);
const READ_BYTES: usize = 64 << 10;

pub struct RecordedWire {
    socket: TcpStream,
    is_blocking: bool,
    buffer: Vec<u8>,
    /// The client expects no more answers. The socket stays open if it has given up, or withholds bytes.
    pub is_closed: bool,
    /// Set if the client is impatient.
    server: Option<ServerProbe>,
    /// All further bytes are withheld.
    pub sendable_bytes: usize,
    pub withheld: Vec<u8>,
    /// The owner of the client empties this and the following lists.
    pub sent: Vec<u8>,
    pub received: Vec<u8>,
    /// The body of a delivered message, and the user that the server names as its sender.
    pub vouched: Vec<(String, String)>,
}

impl RecordedWire {
    pub fn connect(address: SocketAddr) -> RecordedWire {
        let socket = TcpStream::connect(address).unwrap();
        socket.set_nodelay(true).unwrap();
        socket.set_read_timeout(Some(ANSWER_TIME_MAX)).unwrap();
        RecordedWire {
            socket,
            is_blocking: true,
            buffer: vec![0; READ_BYTES],
            is_closed: false,
            server: None,
            sendable_bytes: usize::MAX,
            withheld: Vec::new(),
            sent: Vec::new(),
            received: Vec::new(),
            vouched: Vec::new(),
        }
    }

    pub fn close(&mut self) {
        // Fails if the server has closed it first.
        let _ = self.socket.shutdown(Shutdown::Both);
        self.is_closed = true;
    }

    pub fn half_close(&mut self) {
        // Fails if the server has reset it.
        let _ = self.socket.shutdown(Shutdown::Write);
    }

    pub fn reset_at_drop(&mut self) {
        // Some systems refuse that if the server has reset it.
        let _ = rustix::net::sockopt::set_socket_linger(&self.socket, Some(Duration::ZERO));
    }

    /// Until [`RecordedWire::end_burst`], all bytes are withheld, and the client waits for no answer.
    pub fn begin_burst(&mut self) {
        self.sendable_bytes = 0;
    }

    /// Sends the withheld bytes in one write.
    pub fn end_burst(&mut self) {
        (self.sendable_bytes, self.is_closed) = (usize::MAX, false);
        let burst = std::mem::take(&mut self.withheld);
        self.sent.truncate(self.sent.len() - burst.len());
        self.send(&burst);
    }

    pub fn send(&mut self, bytes: &[u8]) {
        self.set_blocking(true);
        self.sent.extend_from_slice(bytes);
        let (mut rest, mut idle_waits) = (bytes, 0);
        while let count @ 1.. = rest.len().min(self.sendable_bytes) {
            match self
                .socket
                .write(&rest[..count])
                .map_err(|error| error.kind())
            {
                Ok(count) => {
                    rest = &rest[count..];
                    self.sendable_bytes -= count;
                }
                Err(ErrorKind::WouldBlock) => self.note_wait(&mut idle_waits),
                Err(ErrorKind::Interrupted) => {}
                // The next read finds the end of the connection.
                Err(_) => return,
            }
        }
        self.is_closed |= !rest.is_empty();
        self.withheld.extend_from_slice(rest);
    }

    /// From now on, the client gives up a request that the server leaves waiting.
    pub fn lose_patience(&mut self, server: &ServerProbe) {
        self.server = Some(server.clone());
        self.socket.set_read_timeout(Some(PATIENCE)).unwrap();
        self.socket.set_write_timeout(Some(PATIENCE)).unwrap();
    }

    fn note_wait(&mut self, idle_waits: &mut usize) {
        let last = &self.sent[self.sent.len().saturating_sub(600)..];
        let Some(server) = &self.server else {
            panic!("no answer to {}", last.escape_ascii());
        };
        *idle_waits = if server.is_busy() { 0 } else { *idle_waits + 1 };
        if *idle_waits == 2 {
            (self.is_closed, self.sendable_bytes) = (true, 0);
        }
    }

    /// Sends as many withheld bytes as the socket takes, and discards all that has arrived.
    pub fn release(&mut self) {
        self.set_blocking(false);
        if let Ok(count) = self.socket.write(&self.withheld) {
            self.withheld.drain(..count);
        }
        while let Ok(1..) = self.socket.read(&mut self.buffer) {}
    }

    pub fn vouch(&mut self, body: &[u8], user: &[u8]) {
        let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
        self.vouched.push((text(body), text(user)));
    }

    /// Waits for bytes. Returns none at the end of the connection.
    pub fn read_next(&mut self) -> Vec<u8> {
        self.set_blocking(true);
        let count = self.receive(READ_BYTES);
        self.buffer[..count].to_vec()
    }

    pub fn read_arrived(&mut self) -> Vec<u8> {
        self.set_blocking(false);
        let count = self.receive(READ_BYTES);
        self.buffer[..count].to_vec()
    }

    fn set_blocking(&mut self, is_blocking: bool) {
        if std::mem::replace(&mut self.is_blocking, is_blocking) != is_blocking {
            self.socket.set_nonblocking(!is_blocking).unwrap();
        }
    }

    fn receive(&mut self, bytes_max: usize) -> usize {
        let mut idle_waits = 0;
        while !self.is_closed {
            match self.socket.read(&mut self.buffer[..bytes_max]) {
                Ok(count @ 1..) => {
                    self.received.extend_from_slice(&self.buffer[..count]);
                    return count;
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    if !self.is_blocking {
                        break;
                    }
                    self.note_wait(&mut idle_waits);
                }
                Ok(0) | Err(_) => self.is_closed = true,
            }
        }
        0
    }
}

impl Read for RecordedWire {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        self.set_blocking(true);
        let count = self.receive(bytes.len().min(READ_BYTES));
        bytes[..count].copy_from_slice(&self.buffer[..count]);
        Ok(count)
    }
}

impl Write for RecordedWire {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.send(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
