//! A client's socket, which keeps all bytes for the judge.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::time::Duration;

/// An answer that takes longer will never come.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(60);
const READ_BYTES: usize = 64 << 10;

pub struct RecordedWire {
    socket: TcpStream,
    is_blocking: bool,
    buffer: Vec<u8>,
    pub is_closed: bool,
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

    pub fn send(&mut self, bytes: &[u8]) {
        self.set_blocking(true);
        self.sent.extend_from_slice(bytes);
        // The next read finds the end of the connection.
        let _ = self.socket.write_all(bytes);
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
        while !self.is_closed {
            match self.socket.read(&mut self.buffer[..bytes_max]) {
                Ok(count @ 1..) => {
                    self.received.extend_from_slice(&self.buffer[..count]);
                    return count;
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    let last = &self.sent[self.sent.len().saturating_sub(600)..];
                    assert!(!self.is_blocking, "no answer to {}", last.escape_ascii());
                    break;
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
