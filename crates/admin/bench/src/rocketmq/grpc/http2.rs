//! The client's side of gRPC calls on one HTTP/2 connection (RFC 9113), without a socket.
//!
//! Each request header is sent once and then by its index, as gRPC libraries do. Response headers
//! are skipped: RocketMQ reports errors in its messages, and a call without a message has failed.

use std::collections::{HashMap, VecDeque};

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const FRAME_HEADER_BYTES: usize = 9;

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;

const END_STREAM: u8 = 1;
const ACK: u8 = 1;
const END_HEADERS: u8 = 4;
const PADDED: u8 = 8;

const HEADER_TABLE_SIZE: u16 = 1;
const MAX_CONCURRENT_STREAMS: u16 = 3;
const INITIAL_WINDOW_SIZE: u16 = 4;

/// The defaults of the protocol.
const FIRST_WINDOW: i64 = 65_535;
const FRAME_BYTES_MAX: usize = 16_384;
/// Our window for the connection and for each stream.
const RECEIVE_WINDOW: u32 = 1 << 30;
/// Enough for all our headers, so none is ever evicted.
const TABLE_BYTES_MIN: u32 = 2048;
/// The index of the newest entry of the dynamic table (RFC 7541 §2.3.3).
const NEWEST_INDEX: usize = 62;
/// `:method: POST` and `:scheme: http` in the static table.
const POST_HTTP: [u8; 2] = [0x83, 0x86];

/// A name and a value of less than 127 bytes each.
pub type BenchHeader = (&'static str, &'static str);

/// The rest of a request that waits for a window.
struct BlockedRequest {
    stream: u32,
    data: Vec<u8>,
    window: i64,
    flags: u8,
}

/// `T` is what the caller wants back with the response to a call.
pub struct BenchHttp2<T> {
    /// The headers of every call after its path: first `:authority`, then the others.
    common: Vec<(&'static str, String)>,
    /// The server's dynamic table, oldest first: the own headers of calls, and `None` for a common one.
    table: Vec<Option<BenchHeader>>,
    /// Where the common headers are in it.
    common_places: Vec<usize>,
    /// The open streams, with their responses so far.
    calls: HashMap<u32, (T, Vec<u8>)>,
    blocked: VecDeque<BlockedRequest>,
    next_stream: u32,
    streams_max: usize,
    window: i64,
    stream_window: i64,
    /// Received bytes that no window update has covered.
    received: u32,
    scratch: Vec<u8>,
}

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8], out: &mut Vec<u8>) {
    out.extend_from_slice(&(payload.len() as u32).to_be_bytes()[1..]);
    out.extend_from_slice(&[kind, flags]);
    out.extend_from_slice(&stream.to_be_bytes());
    out.extend_from_slice(payload);
}

/// The messages in the body of a response, up to an incomplete one.
pub fn messages(mut body: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let ([_, length @ ..], rest) = body.split_first_chunk::<5>()?;
        let (message, rest) = rest.split_at_checked(u32::from_be_bytes(*length) as usize)?;
        body = rest;
        Some(message)
    })
}

impl<T> BenchHttp2<T> {
    pub fn open(common: Vec<(&'static str, String)>, out: &mut Vec<u8>) -> BenchHttp2<T> {
        out.extend_from_slice(PREFACE);
        let window = [
            &INITIAL_WINDOW_SIZE.to_be_bytes()[..],
            &RECEIVE_WINDOW.to_be_bytes(),
        ]
        .concat();
        frame(SETTINGS, 0, 0, &window, out);
        frame(WINDOW_UPDATE, 0, 0, &RECEIVE_WINDOW.to_be_bytes(), out);
        BenchHttp2 {
            common,
            table: Vec::new(),
            common_places: Vec::new(),
            calls: HashMap::new(),
            blocked: VecDeque::new(),
            next_stream: 1,
            streams_max: usize::MAX,
            window: FIRST_WINDOW,
            stream_window: FIRST_WINDOW,
            received: 0,
            scratch: Vec::new(),
        }
    }

    /// Whether the server accepts another call now.
    pub fn has_room(&self) -> bool {
        self.calls.len() < self.streams_max && self.blocked.is_empty()
    }

    /// Starts a call with one message, which consists of `parts`.
    pub fn call(&mut self, path: &'static str, tag: T, parts: &[&[u8]], out: &mut Vec<u8>) {
        self.write_headers(path, Some(("grpc-timeout", "60S")), out);
        self.write_message(tag, parts, END_STREAM, out);
    }

    /// Starts a call that stays open after its first message, and returns its stream.
    pub fn stream(&mut self, path: &'static str, tag: T, message: &[u8], out: &mut Vec<u8>) -> u32 {
        self.write_headers(path, None, out);
        self.write_message(tag, &[message], 0, out)
    }

    /// The response of an open call so far.
    pub fn partial(&self, stream: u32) -> &[u8] {
        self.calls.get(&stream).map_or(&[], |(_, body)| body)
    }

    fn write_headers(&mut self, path: &'static str, last: Option<BenchHeader>, out: &mut Vec<u8>) {
        self.scratch.clear();
        self.scratch.extend_from_slice(&POST_HTTP);
        self.write_own_header((":path", path));
        for number in 0..self.common.len() {
            match self.common_places.get(number) {
                Some(&place) => self.write_index(place),
                None => {
                    let (name, value) = &self.common[number];
                    write_literal(name, value, &mut self.scratch);
                    self.common_places.push(self.table.len());
                    self.table.push(None);
                }
            }
        }
        if let Some(header) = last {
            self.write_own_header(header);
        }
        frame(HEADERS, END_HEADERS, self.next_stream, &self.scratch, out);
    }

    fn write_own_header(&mut self, header: BenchHeader) {
        match self.table.iter().position(|entry| *entry == Some(header)) {
            Some(place) => self.write_index(place),
            None => {
                write_literal(header.0, header.1, &mut self.scratch);
                self.table.push(Some(header));
            }
        }
    }

    fn write_index(&mut self, place: usize) {
        let index = NEWEST_INDEX + self.table.len() - 1 - place;
        self.scratch.push(0x80 | index as u8);
    }

    fn write_message(&mut self, tag: T, parts: &[&[u8]], flags: u8, out: &mut Vec<u8>) -> u32 {
        let stream = self.next_stream;
        self.next_stream += 2;
        self.calls.insert(stream, (tag, Vec::new()));
        let length: usize = parts.iter().map(|part| part.len()).sum();
        self.scratch.clear();
        self.scratch.push(0);
        self.scratch.extend((length as u32).to_be_bytes());
        (parts.iter()).for_each(|part| self.scratch.extend_from_slice(part));
        let room = self.window.min(self.stream_window);
        if self.scratch.len() as i64 <= room.min(FRAME_BYTES_MAX as i64) {
            frame(DATA, flags, stream, &self.scratch, out);
            self.window -= self.scratch.len() as i64;
        } else {
            self.blocked.push_back(BlockedRequest {
                stream,
                data: std::mem::take(&mut self.scratch),
                window: self.stream_window,
                flags,
            });
            self.write_blocked(out);
        }
        stream
    }

    fn write_blocked(&mut self, out: &mut Vec<u8>) {
        while let Some(request) = self.blocked.front_mut() {
            let room = self.window.min(request.window).max(0) as usize;
            let bytes = request.data.len().min(room);
            let is_whole = bytes == request.data.len();
            let mut chunks = request.data[..bytes].chunks(FRAME_BYTES_MAX).peekable();
            while let Some(chunk) = chunks.next() {
                let is_last = is_whole && chunks.peek().is_none();
                let flags = if is_last { request.flags } else { 0 };
                frame(DATA, flags, request.stream, chunk, out);
            }
            self.window -= bytes as i64;
            if !is_whole {
                request.window -= bytes as i64;
                request.data.drain(..bytes);
                return;
            }
            self.blocked.pop_front();
        }
    }

    /// Reads all complete frames, and passes the body of each finished call to `finished`. Returns
    /// the number of consumed bytes.
    pub fn receive(
        &mut self,
        input: &[u8],
        out: &mut Vec<u8>,
        mut finished: impl FnMut(T, &[u8]) -> Result<(), String>,
    ) -> Result<usize, String> {
        let mut rest = input;
        while let Some((head, after)) = rest.split_first_chunk::<FRAME_HEADER_BYTES>() {
            let [l0, l1, l2, kind, flags, stream @ ..] = *head;
            let length = u32::from_be_bytes([0, l0, l1, l2]) as usize;
            if length > FRAME_BYTES_MAX {
                return Err("the broker does not speak HTTP/2 without TLS".into());
            }
            let Some((payload, after)) = after.split_at_checked(length) else {
                break;
            };
            rest = after;
            let stream = u32::from_be_bytes(stream);
            self.handle(kind, flags, stream, payload, out)?;
            let has_ended = matches!(kind, DATA | HEADERS) && flags & END_STREAM != 0;
            if (has_ended || kind == RST_STREAM)
                && let Some((tag, body)) = self.calls.remove(&stream)
            {
                self.blocked.retain(|request| request.stream != stream);
                finished(tag, &body)?;
            }
        }
        self.write_blocked(out);
        Ok(input.len() - rest.len())
    }

    fn handle(
        &mut self,
        kind: u8,
        flags: u8,
        stream: u32,
        payload: &[u8],
        out: &mut Vec<u8>,
    ) -> Result<(), String> {
        let word = |at: usize| {
            let bytes = payload.get(at..).and_then(<[u8]>::first_chunk);
            bytes.map_or(0, |bytes| u32::from_be_bytes(*bytes))
        };
        match kind {
            DATA if flags & PADDED != 0 => return Err("the broker pads its frames".into()),
            DATA => {
                if let Some((_, body)) = self.calls.get_mut(&stream) {
                    body.extend_from_slice(payload);
                }
                self.received += payload.len() as u32;
                if self.received > RECEIVE_WINDOW / 2 {
                    let update = std::mem::take(&mut self.received).to_be_bytes();
                    frame(WINDOW_UPDATE, 0, 0, &update, out);
                }
            }
            SETTINGS if flags & ACK == 0 => {
                for (number, setting) in payload.chunks_exact(6).enumerate() {
                    let id = u16::from_be_bytes([setting[0], setting[1]]);
                    self.apply(id, word(6 * number + 2))?;
                }
                frame(SETTINGS, ACK, 0, &[], out);
            }
            PING if flags & ACK == 0 => frame(PING, ACK, 0, payload, out),
            WINDOW_UPDATE if stream == 0 => self.window += i64::from(word(0)),
            WINDOW_UPDATE => {
                if let Some(request) = self.blocked.iter_mut().find(|it| it.stream == stream) {
                    request.window += i64::from(word(0));
                }
            }
            GOAWAY => return Err(format!("the broker ends HTTP/2 with code {}", word(4))),
            _ => {}
        }
        Ok(())
    }

    fn apply(&mut self, setting: u16, value: u32) -> Result<(), String> {
        match setting {
            HEADER_TABLE_SIZE if value < TABLE_BYTES_MIN => {
                return Err(format!("the broker's header table has only {value} bytes"));
            }
            MAX_CONCURRENT_STREAMS => self.streams_max = value as usize,
            INITIAL_WINDOW_SIZE => {
                let change = i64::from(value) - self.stream_window;
                self.stream_window += change;
                (self.blocked.iter_mut()).for_each(|request| request.window += change);
            }
            _ => {}
        }
        Ok(())
    }
}

/// A header that the server adds to its table.
fn write_literal(name: &str, value: &str, block: &mut Vec<u8>) {
    block.push(0x40);
    for text in [name, value] {
        assert!(text.len() < 127, "{text}");
        block.push(text.len() as u8);
        block.extend_from_slice(text.as_bytes());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn from_server(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
        let mut bytes = Vec::new();
        frame(kind, flags, stream, payload, &mut bytes);
        bytes
    }

    #[test]
    fn a_second_call_sends_only_indexes() {
        let mut out = Vec::new();
        let mut http = BenchHttp2::open(vec![(":authority", "a".into())], &mut out);
        http.call("/p", (), &[], &mut out);
        out.clear();
        http.call("/p", (), &[b"x", b"y"], &mut out);
        let headers = from_server(HEADERS, END_HEADERS, 3, &[0x83, 0x86, 0xC0, 0xBF, 0xBE]);
        let data = from_server(DATA, END_STREAM, 3, b"\0\0\0\0\x02xy");
        assert_eq!(out, [headers, data].concat());
    }

    #[test]
    fn a_large_call_waits_for_both_windows_and_is_answered_in_pieces() {
        let mut out = Vec::new();
        let mut http = BenchHttp2::open(Vec::new(), &mut out);
        http.call("/p", 7, &[&vec![0; 70_000]], &mut out);
        for stream in [0, 1] {
            assert!(!http.has_room());
            let update = from_server(WINDOW_UPDATE, 0, stream, &10_000_u32.to_be_bytes());
            http.receive(&update, &mut out, |_, _| Ok(())).unwrap();
        }
        assert!(http.has_room() && out.len() > 70_000);
        let input = [
            from_server(DATA, 0, 1, b"\0\0\0\0\x02o"),
            from_server(DATA, 0, 1, b"k"),
            from_server(HEADERS, END_STREAM | END_HEADERS, 1, &[0x88]),
        ]
        .concat();
        let (mut consumed, mut answers) = (0, Vec::new());
        for end in 0..=input.len() {
            let keep = |tag, body: &[u8]| {
                answers.extend(messages(body).map(|message| (tag, message.to_vec())));
                Ok(())
            };
            consumed += http.receive(&input[consumed..end], &mut out, keep).unwrap();
        }
        assert_eq!(answers, [(7, b"ok".to_vec())]);
    }
}
