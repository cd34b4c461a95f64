//! Reads and writes of a connection that uses WebSocket.

use super::{Connection, SocketFlush, SocketRead};

impl Connection {
    /// Like [`Connection::read`]. The new bytes may have no content.
    pub(super) fn read_framed(&mut self, scratch: &mut [u8], bytes_max: usize) -> SocketRead {
        if let Some(stream) = self.websocket.as_ref().filter(|stream| stream.is_ended()) {
            if let Some((client, violation)) = self.client.as_mut().zip(stream.violation()) {
                client.set_end_reason(&format!("WebSocket error: {violation}"));
            }
            self.readable = false;
            return SocketRead::Closed;
        }
        let (is_in_front, before) = (self.unread_is_short(), self.unread.len());
        let read = self.read_stream(scratch, bytes_max);
        let (&SocketRead::Bytes(end), Some(stream)) = (&read, &mut self.websocket) else {
            return read;
        };
        let length = match is_in_front {
            true => before + stream.decode(&mut scratch[before..end]),
            false => {
                let length = stream.decode(&mut self.unread[before..]);
                self.unread.truncate(before + length);
                length
            }
        };
        self.readable |= stream.is_ended();
        SocketRead::Bytes(length)
    }

    /// Like [`Connection::flush`]. A pong waits for an empty buffer, so that pings cannot fill it.
    pub(super) fn flush_framed(&mut self) -> SocketFlush {
        loop {
            if let Some(stream) = &mut self.websocket {
                let start = self.sent + stream.framed_bytes;
                if start < self.out.len() || stream.framed_bytes == 0 {
                    stream.encode(&mut self.out, start);
                }
            }
            let flushed = self.flush_stream();
            let unsent = self.unsent();
            let Some(stream) = &mut self.websocket else {
                return flushed;
            };
            stream.framed_bytes = unsent;
            if flushed != SocketFlush::All || !stream.has_pong() {
                return flushed;
            }
        }
    }

    /// Sends the last frame, once. It cannot overtake unsent bytes.
    pub(super) fn close_framed(&mut self) {
        if let Some(stream) = self.websocket.take()
            && self.unsent() == 0
        {
            self.out.extend(stream.close_frame());
            self.flush_stream();
        }
    }
}
