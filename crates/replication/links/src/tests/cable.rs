//! A relay in front of a node's port, which can lose or damage bytes.

use std::io::{ErrorKind, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::time::Duration;

use socket2::{Domain, SockRef, Socket, Type};

pub struct TestCable {
    listener: Option<TcpListener>,
    /// Keeps the port from other tests when the listener is closed.
    _reserved: Socket,
    address: SocketAddr,
    pub target: Option<SocketAddr>,
    /// Toward the node, and back. A connection that was cut stays silent for ever.
    pub is_cut: [bool; 2],
    /// Damages the next bytes toward the node.
    pub flips_bit: bool,
    strands: Vec<CableStrand>,
}

/// One direction of one connection.
struct CableStrand {
    from: TcpStream,
    to: TcpStream,
    direction: usize,
    is_cut: bool,
    unsent: Vec<u8>,
}

impl TestCable {
    pub fn new() -> TestCable {
        let reserved = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
        reserved.set_reuse_address(true).unwrap();
        let any_port = SocketAddr::from(([127, 0, 0, 1], 0));
        reserved.bind(&any_port.into()).unwrap();
        let address = reserved.local_addr().unwrap().as_socket().unwrap();
        let listener = TcpListener::bind(address).unwrap();
        listener.set_nonblocking(true).unwrap();
        TestCable {
            address,
            listener: Some(listener),
            _reserved: reserved,
            target: None,
            is_cut: [false; 2],
            flips_bit: false,
            strands: Vec::new(),
        }
    }

    pub fn address(&self) -> SocketAddr {
        self.address
    }

    pub fn close_all(&mut self) {
        self.strands.clear();
    }

    pub fn reset_all(&mut self) {
        for strand in &self.strands {
            let socket = SockRef::from(&strand.from);
            socket.set_linger(Some(Duration::ZERO)).unwrap();
        }
        self.close_all();
    }

    /// Further dials are refused.
    pub fn stop_listening(&mut self) {
        self.listener = None;
    }

    /// Returns whether anything moved.
    pub fn carry(&mut self) -> bool {
        let mut has_moved = false;
        while let Some(Ok((near, _))) = self.listener.as_ref().map(TcpListener::accept) {
            let far = TcpStream::connect(self.target.unwrap()).unwrap();
            for (direction, (from, to)) in [(&near, &far), (&far, &near)].into_iter().enumerate() {
                from.set_nonblocking(true).unwrap();
                from.set_nodelay(true).unwrap();
                self.strands.push(CableStrand {
                    from: from.try_clone().unwrap(),
                    to: to.try_clone().unwrap(),
                    direction,
                    is_cut: false,
                    unsent: Vec::new(),
                });
            }
            has_moved = true;
        }
        let mut buffer = [0; 64 << 10];
        self.strands.retain_mut(|strand| {
            strand.is_cut |= self.is_cut[strand.direction];
            if strand.is_cut {
                return true;
            }
            if strand.unsent.is_empty() {
                match strand.from.read(&mut buffer) {
                    Err(error) if error.kind() == ErrorKind::WouldBlock => return true,
                    Ok(0) | Err(_) => {
                        let _ = strand.to.shutdown(Shutdown::Write);
                        has_moved = true;
                        return false;
                    }
                    Ok(bytes) => {
                        if strand.direction == 0 && std::mem::take(&mut self.flips_bit) {
                            buffer[bytes - 1] ^= 1;
                        }
                        strand.unsent.extend_from_slice(&buffer[..bytes]);
                    }
                }
            }
            match strand.to.write(&strand.unsent) {
                Ok(bytes) => {
                    strand.unsent.drain(..bytes);
                    has_moved = true;
                    true
                }
                Err(error) => error.kind() == ErrorKind::WouldBlock,
            }
        });
        has_moved
    }
}
