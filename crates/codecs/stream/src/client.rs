//! The client's side of a connection: the handshake, correlation ids, and the answer to Close.
//!
//! Caveat: the caller sends heartbeats, grants credit, and answers ConsumerUpdate.

use crate::batch::StreamBody;
use crate::code::{StreamCode, StreamKey, StreamMalformed};
use crate::frame::{FRAME_BYTES_DEFAULT, StreamFrame, StreamRequest, StreamResponse};
use crate::list::StreamList;
use crate::publish::{StreamEntry, StreamPublishWriter};

/// The login uses PLAIN. For both limits, 0 accepts the server's proposal.
#[derive(Clone, Copy, Debug)]
pub struct StreamLogin<'a> {
    pub user: &'a str,
    pub password: &'a str,
    pub vhost: &'a str,
    pub properties: &'a [(&'a str, &'a str)],
    pub frame_bytes_max: u32,
    pub heartbeat_seconds: u32,
}

impl StreamLogin<'_> {
    pub const GUEST: StreamLogin<'static> = StreamLogin {
        user: "guest",
        password: "guest",
        vhost: "/",
        properties: &[],
        frame_bytes_max: FRAME_BYTES_DEFAULT,
        heartbeat_seconds: 0,
    };
}

/// A client without I/O. What it is given before Open has succeeded waits until then.
pub struct StreamClient {
    input: Vec<u8>,
    /// The bytes of `input` that [`Self::poll`] has returned.
    consumed: usize,
    session: StreamClientSession,
}

struct StreamClientSession {
    output: Vec<u8>,
    /// Frames that wait for the end of the handshake.
    held: Vec<u8>,
    credentials: String,
    vhost: String,
    frame_bytes_max: u32,
    heartbeat_seconds: u32,
    last_id: u32,
    is_open: bool,
    refusal: Option<StreamCode>,
}

/// The handshake has one request at a time. Those of the caller count from 1.
const HANDSHAKE_ID: u32 = 0;

impl StreamClient {
    /// The output begins with PeerProperties.
    pub fn connect(login: &StreamLogin<'_>) -> StreamClient {
        let mut session = StreamClientSession {
            output: Vec::new(),
            held: Vec::new(),
            credentials: format!("\0{}\0{}", login.user, login.password),
            vhost: login.vhost.to_owned(),
            frame_bytes_max: login.frame_bytes_max,
            heartbeat_seconds: login.heartbeat_seconds,
            last_id: HANDSHAKE_ID,
            is_open: false,
            refusal: None,
        };
        let properties = StreamList::of(login.properties);
        StreamFrame::Request(HANDSHAKE_ID, StreamRequest::PeerProperties { properties })
            .encode(&mut session.output);
        StreamClient {
            input: Vec::new(),
            consumed: 0,
            session,
        }
    }

    /// The bytes to send. The caller removes what it has sent.
    pub fn output(&mut self) -> &mut Vec<u8> {
        &mut self.session.output
    }

    /// Whether Open has succeeded, and the server has not sent Close.
    pub fn is_open(&self) -> bool {
        self.session.is_open
    }

    /// The code with which the server refused the login or closed the connection.
    pub fn refusal(&self) -> Option<StreamCode> {
        self.session.refusal
    }

    /// As negotiated, once the connection is open. 0 is no limit.
    pub fn frame_bytes_max(&self) -> u32 {
        self.session.frame_bytes_max
    }

    /// As negotiated, once the connection is open.
    pub fn heartbeat_seconds(&self) -> u32 {
        self.session.heartbeat_seconds
    }

    pub fn send(&mut self, frame: &StreamFrame<'_>) {
        frame.encode(self.session.queue());
    }

    /// Returns the correlation id.
    pub fn request(&mut self, request: StreamRequest<'_>) -> u32 {
        let id = self.session.last_id.checked_add(1).unwrap_or(1);
        self.session.last_id = id;
        self.send(&StreamFrame::Request(id, request));
        id
    }

    /// Sends one frame of version 1, with consecutive publishing ids.
    pub fn publish<'m>(
        &mut self,
        publisher: u8,
        first_id: u64,
        messages: impl IntoIterator<Item = &'m [u8]>,
    ) {
        let out = self.session.queue();
        let mut writer = StreamPublishWriter::begin(out, publisher, false);
        for (index, message) in (0..).zip(messages) {
            let entry = StreamEntry {
                id: first_id.wrapping_add(index),
                filter: None,
                body: StreamBody::Message(message),
            };
            writer.push(out, &entry);
        }
        writer.finish(out);
    }

    pub fn receive(&mut self, bytes: &[u8]) {
        self.input.drain(..std::mem::take(&mut self.consumed));
        self.input.extend_from_slice(bytes);
    }

    /// The next frame, also one of the handshake. Its size has no limit: servers send a large message whole.
    pub fn poll(&mut self) -> Result<Option<StreamFrame<'_>>, StreamMalformed> {
        let Some((frame, size)) = StreamFrame::decode(self.input.split_at(self.consumed).1, 0)?
        else {
            return Ok(None);
        };
        self.consumed += size;
        self.session.handle(&frame);
        Ok(Some(frame))
    }

    /// For a caller that decodes frames in a buffer of its own, in place of [`Self::receive`] and [`Self::poll`].
    pub fn handle(&mut self, frame: &StreamFrame<'_>) {
        self.session.handle(frame);
    }
}

impl StreamClientSession {
    fn queue(&mut self) -> &mut Vec<u8> {
        if self.is_open {
            &mut self.output
        } else {
            &mut self.held
        }
    }

    fn handle(&mut self, frame: &StreamFrame<'_>) {
        match *frame {
            StreamFrame::Response(HANDSHAKE_ID, response) if !self.is_open => {
                self.continue_handshake(response)
            }
            StreamFrame::Tune {
                frame_bytes_max,
                heartbeat_seconds,
            } => {
                self.frame_bytes_max = negotiated(self.frame_bytes_max, frame_bytes_max);
                self.heartbeat_seconds = negotiated(self.heartbeat_seconds, heartbeat_seconds);
                let tune = StreamFrame::Tune {
                    frame_bytes_max: self.frame_bytes_max,
                    heartbeat_seconds: self.heartbeat_seconds,
                };
                tune.encode(&mut self.output);
                let open = StreamRequest::Open { vhost: &self.vhost };
                StreamFrame::Request(HANDSHAKE_ID, open).encode(&mut self.output);
            }
            StreamFrame::Request(id, close @ StreamRequest::Close { code, .. }) => {
                (self.is_open, self.refusal) = (false, Some(code));
                let response = StreamResponse::Code(close.key(), StreamCode::OK);
                StreamFrame::Response(id, response).encode(&mut self.output);
            }
            _ => {}
        }
    }

    fn continue_handshake(&mut self, response: StreamResponse<'_>) {
        if !response.code().is_ok() {
            self.refusal = Some(response.code());
            return;
        }
        let next = match response.key() {
            StreamKey::PeerProperties => StreamRequest::SaslHandshake,
            StreamKey::SaslHandshake => StreamRequest::SaslAuthenticate {
                mechanism: "PLAIN",
                data: self.credentials.as_bytes(),
            },
            StreamKey::Open => {
                self.is_open = true;
                return self.output.append(&mut self.held);
            }
            // Tune follows the answer to SaslAuthenticate.
            _ => return,
        };
        StreamFrame::Request(HANDSHAKE_ID, next).encode(&mut self.output);
    }
}

fn negotiated(own: u32, proposed: u32) -> u32 {
    if own == 0 || proposed == 0 {
        own.max(proposed)
    } else {
        own.min(proposed)
    }
}
