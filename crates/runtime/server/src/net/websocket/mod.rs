//! WebSocket (RFC 6455) below a front end, which sees a plain stream of bytes. This module does no I/O.
//!
//! Input is unmasked in place and passed on as it arrives. No frame or message is collected, so the length that
//! a frame announces costs nothing, and the protocol's limits apply. The libraries for WebSocket collect whole
//! messages. Output is one message for each frame of the protocol: binary, or text if the binding and the bytes
//! allow it.
//!
//! Caveats: there are no extensions, so no compression. Text messages of a client are not checked for UTF-8.

pub mod handshake;

use gateway::frontend::Protocol;

const CONTINUATION: u8 = 0;
const TEXT: u8 = 1;
const BINARY: u8 = 2;
const CLOSE: u8 = 8;
const PING: u8 = 9;
const PONG: u8 = 10;

const FINAL: u8 = 0x80;
const RESERVED_BITS: u8 = 0x70;
const MASKED: u8 = 0x80;
const HEADER_BYTES_MAX: usize = 14;
const CONTROL_BYTES_MAX: u64 = 125;

const NORMAL_CLOSURE: u16 = 1000;
const PROTOCOL_ERROR: u16 = 1002;

/// How a protocol uses WebSocket.
pub struct WebSocketBinding {
    pub protocol: Protocol,
    /// The preferred one is the first.
    pub subprotocols: &'static [&'static str],
    /// A frame that is UTF-8 is sent as a text message. Otherwise a client must send none.
    pub has_text: bool,
    /// The length of the first frame in the output of the front end. `None`: all bytes are one message.
    pub frame_length: fn(&[u8]) -> Option<usize>,
    /// The bytes of a frame behind its body.
    pub frame_end_bytes: usize,
}

/// The state of one connection after its handshake.
#[derive(Default)]
pub struct WebSocketStream {
    /// Without a binding, all output of a flush is one message.
    binding: Option<&'static WebSocketBinding>,
    /// The client is a web page that may not use the rights of the browser's machine or certificate.
    pub is_foreign_page: bool,
    /// The server sends no text messages, even if the binding has them.
    pub sends_binary: bool,
    /// The name and password of the request, unless it is a foreign page's: a browser adds them on its own.
    pub credentials: Option<(String, Vec<u8>)>,
    /// Bytes at the front of the unsent ones that are frames already.
    pub(crate) framed_bytes: usize,
    /// The header of the frame that is being read. Incomplete while `frame` is `None`.
    header: [u8; HEADER_BYTES_MAX],
    header_bytes: usize,
    frame: Option<WebSocketFrame>,
    /// A message is begun, and its last frame is not.
    is_fragmented: bool,
    /// The payload of the control frame that is being read.
    control: Vec<u8>,
    /// Only the latest ping is answered.
    pong: Option<Vec<u8>>,
    /// No more input counts. `Err`: the client has violated the protocol.
    end: Option<Result<(), &'static str>>,
}

/// A message whose body is sent in portions.
pub struct LargeMessage {
    /// It is a text if its body is UTF-8.
    pub may_be_text: bool,
    /// What lies between its [first byte](first_byte) and its body.
    pub start: Vec<u8>,
    /// So many bytes of the front end belong to it behind the body.
    pub end_bytes: usize,
}

struct WebSocketFrame {
    opcode: u8,
    /// Rotated, so that its first byte is for the next one.
    mask: [u8; 4],
    left_bytes: u64,
}

impl WebSocketStream {
    /// `framed_bytes` are unsent bytes of the handshake.
    pub fn new(
        binding: &'static WebSocketBinding,
        is_foreign_page: bool,
        framed_bytes: usize,
    ) -> WebSocketStream {
        WebSocketStream {
            binding: Some(binding),
            is_foreign_page,
            framed_bytes,
            ..WebSocketStream::default()
        }
    }

    /// Whether the client has closed the stream, or violated the protocol.
    pub fn is_ended(&self) -> bool {
        self.end.is_some()
    }

    pub fn violation(&self) -> Option<&'static str> {
        self.end?.err()
    }

    pub fn has_pong(&self) -> bool {
        self.pong.is_some()
    }

    /// Consumes all bytes, and moves the content of their messages to the front. Returns its length.
    pub fn decode(&mut self, bytes: &mut [u8]) -> usize {
        let (mut read, mut written) = (0, 0);
        while read < bytes.len() && self.end.is_none() {
            if let Some(frame) = &mut self.frame {
                let count = frame.left_bytes.min((bytes.len() - read) as u64) as usize;
                let piece = read..read + count;
                frame.unmask(&mut bytes[piece.clone()]);
                if frame.opcode < CLOSE {
                    bytes.copy_within(piece, written);
                    written += count;
                } else {
                    self.control.extend_from_slice(&bytes[piece]);
                }
                read += count;
            } else {
                self.header[self.header_bytes] = bytes[read];
                self.header_bytes += 1;
                read += 1;
                self.end = self.begin_frame().err().map(Err);
            }
            if let Some(frame) = self.frame.take_if(|frame| frame.left_bytes == 0) {
                self.finish_frame(frame.opcode);
            }
        }
        written
    }

    /// Does nothing until the header is complete.
    fn begin_frame(&mut self) -> Result<(), &'static str> {
        let [first, second, ref rest @ ..] = self.header[..self.header_bytes] else {
            return Ok(());
        };
        if second & MASKED == 0 {
            return Err("a frame is not masked");
        }
        let (left_bytes, mask) = match (second & !MASKED, rest) {
            (short @ ..126, &[a, b, c, d]) => (u64::from(short), [a, b, c, d]),
            (126, &[high, low, a, b, c, d]) => {
                (u16::from_be_bytes([high, low]).into(), [a, b, c, d])
            }
            (127, &[ref long @ .., a, b, c, d]) if long.len() == 8 => {
                let length = long.iter().fold(0, |sum, byte| sum << 8 | u64::from(*byte));
                (length, [a, b, c, d])
            }
            _ => return Ok(()),
        };
        let (opcode, is_final) = (first & 0x0f, first & FINAL != 0);
        match opcode {
            _ if first & RESERVED_BITS != 0 => return Err("a frame uses an extension"),
            _ if left_bytes > i64::MAX as u64 => return Err("the length of a frame is negative"),
            TEXT if self.binding.is_some_and(|it| !it.has_text) => {
                return Err("the subprotocol has only binary messages");
            }
            CONTINUATION | TEXT | BINARY if (opcode == CONTINUATION) != self.is_fragmented => {
                return Err("the frames of a message are out of order");
            }
            CONTINUATION | TEXT | BINARY => self.is_fragmented = !is_final,
            CLOSE | PING | PONG if is_final && left_bytes <= CONTROL_BYTES_MAX => {}
            CLOSE | PING | PONG => return Err("a control frame is fragmented or too long"),
            _ => return Err("the type of a frame is unknown"),
        }
        self.header_bytes = 0;
        self.frame = Some(WebSocketFrame {
            opcode,
            mask,
            left_bytes,
        });
        Ok(())
    }

    fn finish_frame(&mut self, opcode: u8) {
        let payload = std::mem::take(&mut self.control);
        match opcode {
            PING => self.pong = Some(payload),
            CLOSE => self.end = Some(Ok(())),
            _ => {}
        }
    }

    /// Replaces the protocol's frames from `start` on with messages, and adds the answer to a ping.
    pub fn encode(&mut self, out: &mut Vec<u8>, start: usize) {
        let plain = out.split_off(start);
        if let Some(payload) = self.pong.take() {
            write_frame(PONG, &payload, out);
        }
        let rest = self.write_messages(&plain, out);
        if !rest.is_empty() {
            self.write_message(rest, out);
        }
    }

    /// Like [`WebSocketStream::encode`], but a ping is not answered.
    pub fn encode_without_pong(&mut self, out: &mut Vec<u8>, start: usize) {
        let pong = self.pong.take();
        self.encode(out, start);
        self.pong = pong;
    }

    /// Like [`WebSocketStream::encode_without_pong`], if a large body is to follow. The start of its frame is removed
    /// from `out`, and returned as that of a message.
    pub fn begin_large(&self, out: &mut Vec<u8>, start: usize, body_bytes: usize) -> LargeMessage {
        let plain = out.split_off(start);
        let head = self.write_messages(&plain, out);
        let end_bytes = self.binding.map_or(0, |it| it.frame_end_bytes);
        let mut start = Vec::new();
        write_length(head.len() + body_bytes + end_bytes, &mut start);
        start.extend_from_slice(head);
        LargeMessage {
            may_be_text: self.is_text(head),
            start,
            end_bytes,
        }
    }

    /// Writes a message for each whole frame, and returns the rest.
    fn write_messages<'p>(&self, mut plain: &'p [u8], out: &mut Vec<u8>) -> &'p [u8] {
        while !plain.is_empty()
            && let Some(length) = self.binding.and_then(|it| (it.frame_length)(plain))
        {
            let (frame, later) = plain.split_at(length);
            self.write_message(frame, out);
            plain = later;
        }
        plain
    }

    fn write_message(&self, frame: &[u8], out: &mut Vec<u8>) {
        write_frame(if self.is_text(frame) { TEXT } else { BINARY }, frame, out);
    }

    fn is_text(&self, bytes: &[u8]) -> bool {
        !self.sends_binary
            && self.binding.is_none_or(|it| it.has_text)
            && str::from_utf8(bytes).is_ok()
    }

    /// The last frame of the server.
    pub fn close_frame(&self) -> Vec<u8> {
        let code = self.violation().map_or(NORMAL_CLOSURE, |_| PROTOCOL_ERROR);
        let reason = self.violation().unwrap_or_default().as_bytes();
        let mut out = Vec::new();
        write_frame(CLOSE, &[&code.to_be_bytes()[..], reason].concat(), &mut out);
        out
    }
}

impl WebSocketFrame {
    fn unmask(&mut self, piece: &mut [u8]) {
        let mask = u32::from_ne_bytes(self.mask);
        self.left_bytes -= piece.len() as u64;
        let (words, rest) = piece.as_chunks_mut::<4>();
        for word in words {
            *word = (u32::from_ne_bytes(*word) ^ mask).to_ne_bytes();
        }
        for (byte, mask) in rest.iter_mut().zip(self.mask) {
            *byte ^= mask;
        }
        self.mask.rotate_left(rest.len());
    }
}

fn write_frame(opcode: u8, payload: &[u8], out: &mut Vec<u8>) {
    out.push(FINAL | opcode);
    write_length(payload.len(), out);
    out.extend_from_slice(payload);
}

/// The byte that precedes [`LargeMessage::start`].
pub fn first_byte(is_text: bool) -> u8 {
    FINAL | if is_text { TEXT } else { BINARY }
}

fn write_length(length: usize, out: &mut Vec<u8>) {
    match u16::try_from(length) {
        Ok(short @ ..126) => out.push(short as u8),
        Ok(medium) => {
            out.push(126);
            out.extend(medium.to_be_bytes());
        }
        Err(_) => {
            out.push(127);
            out.extend((length as u64).to_be_bytes());
        }
    }
}

#[cfg(test)]
mod tests;
