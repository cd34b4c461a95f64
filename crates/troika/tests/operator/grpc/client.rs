//! A gRPC client with one call at a time, which can send anything. It does not read the headers of responses.

use std::io::{self, Read, Write};

use grpc::proto::{HeartbeatResponse, Status};
use prost::Message;

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RESET: u8 = 3;
const SETTINGS: u8 = 4;
const WINDOW: u8 = 8;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;

pub struct GrpcCaller<S> {
    pub stream: S,
    pub headers: Vec<(&'static str, String)>,
    last: u32,
    /// Of the last call.
    unread: Vec<u8>,
    has_ended: bool,
}

/// A message with its prefix.
pub fn framed(message: &impl Message) -> Vec<u8> {
    let bytes = message.encode_to_vec();
    [&[0][..], &(bytes.len() as u32).to_be_bytes(), &bytes].concat()
}

impl<S: Read + Write> GrpcCaller<S> {
    pub fn new(stream: S) -> GrpcCaller<S> {
        let mut caller = GrpcCaller {
            stream,
            headers: vec![("x-mq-client-id", "tester".into())],
            last: 0,
            unread: Vec::new(),
            has_ended: true,
        };
        // A refusal shows at the first read.
        let _ = caller.stream.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
        // The windows are never filled.
        caller.write(SETTINGS, 0, 0, &[0, 4, 0x40, 0, 0, 0]);
        caller.write(WINDOW, 0, 0, &[0x40, 0, 0, 0]);
        caller
    }

    fn write(&mut self, kind: u8, flags: u8, stream: u32, payload: &[u8]) {
        let length = (payload.len() as u32).to_be_bytes();
        let frame = [&length[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat();
        let _ = self.stream.write_all(&frame);
    }

    /// Begins a call. `bytes` must fit the server's window: 64 KB, and 1 MB after the first answer.
    pub fn open(&mut self, method: &str, bytes: &[u8]) {
        self.last = self.last + 1 + self.last % 2;
        (self.unread, self.has_ended) = (Vec::new(), false);
        let path = format!("/apache.rocketmq.v2.MessagingService/{method}");
        let fixed = [
            (":method", "POST"),
            (":scheme", "http"),
            (":authority", "a"),
            (":path", &path),
        ];
        let own = self
            .headers
            .iter()
            .map(|(name, value)| (*name, value.as_str()));
        let mut block = Vec::new();
        for (name, value) in fixed.into_iter().chain(own) {
            block.push(0);
            for text in [name, value] {
                assert!(text.len() < 127);
                block.push(text.len() as u8);
                block.extend(text.bytes());
            }
        }
        self.write(HEADERS, END_HEADERS, self.last, &block);
        self.send(bytes);
    }

    /// Continues the last call.
    pub fn send(&mut self, bytes: &[u8]) {
        for piece in bytes.chunks(16 << 10) {
            self.write(DATA, 0, self.last, piece);
        }
    }

    pub fn end(&mut self) {
        self.write(DATA, END_STREAM, self.last, &[]);
    }

    pub fn cancel(&mut self) {
        self.write(RESET, 0, self.last, &8u32.to_be_bytes());
    }

    pub fn in_one_write(&mut self, act: impl FnOnce(&mut GrpcCaller<io::Cursor<Vec<u8>>>)) {
        let mut batch = GrpcCaller {
            stream: io::Cursor::default(),
            headers: self.headers.clone(),
            last: self.last,
            unread: Vec::new(),
            has_ended: true,
        };
        act(&mut batch);
        self.last = batch.last;
        self.stream.write_all(batch.stream.get_ref()).unwrap();
    }

    /// From now on, the server can send headers but no message.
    pub fn close_windows(&mut self) {
        self.write(SETTINGS, 0, 0, &[0, 4, 0, 0, 0, 0]);
    }

    /// Skips everything up to the headers of the last call's response.
    pub fn await_headers(&mut self) {
        while !matches!(self.frame().unwrap(), (HEADERS, _, stream, _) if stream == self.last) {}
    }

    /// Kind, flags, stream and payload.
    fn frame(&mut self) -> io::Result<(u8, u8, u32, Vec<u8>)> {
        let mut head = [0; 9];
        self.stream.read_exact(&mut head)?;
        let [a, b, c, kind, flags, stream @ ..] = head;
        let mut payload = vec![0; u32::from_be_bytes([0, a, b, c]) as usize];
        self.stream.read_exact(&mut payload)?;
        if kind == SETTINGS && flags == 0 {
            self.write(SETTINGS, 1, 0, &[]);
        }
        Ok((kind, flags, u32::from_be_bytes(stream), payload))
    }

    /// The next message of the last call. `None` at its end.
    pub fn next<R: Message + Default>(&mut self) -> io::Result<Option<R>> {
        loop {
            if let Some((&[_, a, b, c, d], rest)) = self.unread.split_first_chunk()
                && let Some(bytes) = rest.get(..u32::from_be_bytes([a, b, c, d]) as usize)
            {
                let (message, used) = (R::decode(bytes).unwrap(), 5 + bytes.len());
                self.unread.drain(..used);
                return Ok(Some(message));
            }
            if self.has_ended {
                return Ok(None);
            }
            let (kind, flags, stream, payload) = self.frame()?;
            if stream == self.last {
                self.has_ended = kind == RESET || (kind <= HEADERS && flags & END_STREAM != 0);
                if kind == DATA {
                    self.unread.extend(payload);
                }
            }
        }
    }

    pub fn try_call<R: Message + Default>(
        &mut self,
        method: &str,
        bytes: &[u8],
    ) -> io::Result<Option<R>> {
        self.open(method, bytes);
        self.end();
        self.next()
    }

    /// The first message of the response.
    pub fn call<R: Message + Default>(&mut self, method: &str, request: &impl Message) -> R {
        self.try_call(method, &framed(request))
            .unwrap()
            .expect("a message")
    }

    pub fn status(&mut self, method: &str, bytes: &[u8]) -> Status {
        let response: Option<HeartbeatResponse> = self.try_call(method, bytes).unwrap();
        response.expect("a message").status.expect("a status")
    }

    pub fn code(&mut self, method: &str, request: &impl Message) -> i32 {
        self.status(method, &framed(request)).code
    }

    /// Waits for the end of the connection.
    pub fn expect_end(&mut self) {
        let error = self.stream.read_to_end(&mut Vec::new()).err();
        let kind = error.map(|error| error.kind());
        assert!(!matches!(
            kind,
            Some(io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut)
        ));
    }
}
