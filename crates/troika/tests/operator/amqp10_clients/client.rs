//! A blocking client of AMQP 1.0, and WebSocket below it.

use std::collections::VecDeque;
use std::io::{self, Read, Write};

use amqp10::client::{
    Amqp10Client, Amqp10ClientEvent, Amqp10ClientOptions, Amqp10Credentials, Amqp10Send,
};

pub const CONTAINER: &str = "till-7";
/// A data section.
const MESSAGE: &[u8] = b"\x00\x53\x75\xa0\x05hello";

pub fn password(user: &str, password: &str) -> Amqp10Credentials {
    Amqp10Credentials::Plain {
        user: user.into(),
        password: password.into(),
    }
}

pub struct BlockingAmqp10<S> {
    stream: S,
    client: Amqp10Client,
    out: Vec<u8>,
    /// Those that no call has waited for yet, as text.
    events: VecDeque<String>,
}

impl<S: Read + Write> BlockingAmqp10<S> {
    pub fn log_in(stream: S, credentials: Amqp10Credentials) -> Result<Self, String> {
        let options = Amqp10ClientOptions {
            credentials,
            container_id: CONTAINER.into(),
            ..Amqp10ClientOptions::default()
        };
        let mut out = Vec::new();
        let mut it = BlockingAmqp10 {
            stream,
            client: Amqp10Client::connect(options, &mut out),
            out,
            events: VecDeque::new(),
        };
        it.wait_for("Opened")?;
        Ok(it)
    }

    /// Skips events until one begins with `start`.
    pub fn wait_for(&mut self, start: &str) -> Result<String, String> {
        let mut bytes = [0; 4096];
        loop {
            while let Some(event) = self.events.pop_front() {
                if event.starts_with(start) {
                    return Ok(event);
                }
                if event.starts_with("Detached") || event.starts_with("Ended") {
                    return Err(event);
                }
            }
            let written = self.stream.write_all(&std::mem::take(&mut self.out));
            let read = written.and_then(|()| self.stream.read(&mut bytes));
            let length = read.map_err(|error| error.to_string())?;
            if length == 0 {
                return Err("the server has closed the socket".into());
            }
            self.client
                .receive(&bytes[..length], &mut self.out, |_, event, _| {
                    self.events.push_back(match event {
                        Amqp10ClientEvent::Delivery { payload, .. } => {
                            format!("Delivery {}", String::from_utf8_lossy(payload))
                        }
                        other => format!("{other:?}"),
                    });
                    Ok::<(), String>(())
                })?;
        }
    }

    /// Sends these sections in a session of their own, and waits until they are accepted.
    pub fn send(&mut self, address: &str, sections: &[&[u8]]) {
        let session = self.client.begin(&mut self.out).unwrap();
        let sender = self
            .client
            .attach_sender(session, "out", address, &mut self.out)
            .unwrap();
        while !self.client.can_send(sender) {
            self.wait_for("Flow").unwrap();
        }
        self.client
            .send(sender, sections, Amqp10Send::default(), &mut self.out)
            .unwrap();
        assert!(self.wait_for("Settled").unwrap().contains("Accepted"));
    }

    /// The sections of one message, as text. It stays unsettled.
    pub fn receive(&mut self, address: &str) -> String {
        let session = self.client.begin(&mut self.out).unwrap();
        let receiver = self
            .client
            .attach_receiver(session, "in", address, &mut self.out)
            .unwrap();
        self.client.set_credit(receiver, 1, &mut self.out).unwrap();
        self.wait_for("Delivery").unwrap()
    }

    /// Attaches a receiver, and waits until the server detaches it.
    pub fn refused_receiver(&mut self, address: &str) {
        let session = self.client.begin(&mut self.out).unwrap();
        self.client
            .attach_receiver(session, "in", address, &mut self.out)
            .unwrap();
        self.wait_for("Detached").unwrap();
    }

    /// Sends a message on the link `out`, and receives it on the link `in`. It stays unsettled.
    pub fn send_and_receive(&mut self, queue: &str) {
        let address = format!("/queue/{queue}");
        let session = self.client.begin(&mut self.out).unwrap();
        let sender = self
            .client
            .attach_sender(session, "out", &address, &mut self.out)
            .unwrap();
        while !self.client.can_send(sender) {
            self.wait_for("Flow").unwrap();
        }
        self.client
            .send(sender, &[MESSAGE], Amqp10Send::default(), &mut self.out)
            .unwrap();
        let outcome = self.wait_for("Settled").unwrap();
        assert!(outcome.contains("Accepted"), "{outcome}");
        let receiver = self
            .client
            .attach_receiver(session, "in", &address, &mut self.out)
            .unwrap();
        self.client.set_credit(receiver, 5, &mut self.out).unwrap();
        assert!(self.wait_for("Delivery").unwrap().ends_with("hello"));
    }
}

/// Sends each byte as a message of its own, and expects binary messages.
pub struct CuttingWebSocket<S> {
    stream: S,
    /// Of the message that is being read.
    left_bytes: usize,
}

impl<S: Read + Write> CuttingWebSocket<S> {
    /// The error is the server's answer.
    pub fn open(mut stream: S, headers: &str) -> Result<Self, String> {
        let request = format!(
            "GET / HTTP/1.1\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\n\
             Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Protocol: binary, amqp\r\n{headers}\r\n"
        );
        stream.write_all(request.as_bytes()).unwrap();
        let mut answer = String::new();
        while !answer.ends_with("\r\n\r\n") {
            let mut byte = [0];
            stream.read_exact(&mut byte).unwrap();
            answer.push(byte[0].into());
        }
        match answer.contains("Sec-WebSocket-Protocol: amqp\r\n") {
            true => Ok(CuttingWebSocket {
                stream,
                left_bytes: 0,
            }),
            false => Err(answer),
        }
    }
}

impl<S: Read> Read for CuttingWebSocket<S> {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        if self.left_bytes == 0 {
            let mut two = [0; 2];
            self.stream.read_exact(&mut two)?;
            match two {
                [0x88, _] => return Ok(0),
                [0x82, 126] => self.stream.read_exact(&mut two)?,
                [0x82, ..126] => two[0] = 0,
                _ => panic!("no short binary message: {two:?}"),
            }
            self.left_bytes = u16::from_be_bytes(two).into();
        }
        let room = self.left_bytes.min(bytes.len());
        let length = self.stream.read(&mut bytes[..room])?;
        self.left_bytes -= length;
        Ok(length)
    }
}

impl<S: Write> Write for CuttingWebSocket<S> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let messages = bytes
            .iter()
            .flat_map(|byte| [0x82, 0x81, 7, 7, 7, 7, byte ^ 7]);
        self.stream.write_all(&Vec::from_iter(messages))?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.stream.flush()
    }
}
