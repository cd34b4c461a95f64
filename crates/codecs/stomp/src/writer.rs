//! Writes frames.

use std::fmt::{self, Display, Write};

use crate::escape::{StompHeaderPart, escape, version_of};
use crate::frame::CONTENT_LENGTH;
use crate::{StompCommand, StompVersion};

/// Sent between frames.
pub const HEART_BEAT: &[u8] = b"\n";

/// Follows the body of each written frame.
pub const FRAME_END: &[u8] = b"\0\n";

/// Appends one frame to a buffer. The frame is complete when it has its body.
#[must_use = "the frame needs a body"]
pub struct StompWriter<'o> {
    out: &'o mut Vec<u8>,
    version: StompVersion,
}

/// Escapes formatted text.
struct StompValueWriter<'o>(&'o mut Vec<u8>, StompVersion);

impl Write for StompValueWriter<'_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        escape(text, StompHeaderPart::Value, self.1, self.0);
        Ok(())
    }
}

impl<'o> StompWriter<'o> {
    pub fn new(command: StompCommand, version: StompVersion, out: &'o mut Vec<u8>) -> Self {
        out.extend_from_slice(command.name().as_bytes());
        out.push(b'\n');
        let version = version_of(command, version);
        StompWriter { out, version }
    }

    /// The name must not be `content-length`: the body writes that.
    pub fn header(&mut self, name: &str, value: impl Display) {
        escape(name, StompHeaderPart::Name, self.version, self.out);
        self.out.push(b':');
        // Writing to memory cannot fail.
        let _ = write!(StompValueWriter(self.out, self.version), "{value}");
        self.out.push(b'\n');
    }

    /// Writes the header if there is a value.
    pub fn optional(&mut self, name: &str, value: Option<impl Display>) {
        if let Some(value) = value {
            self.header(name, value);
        }
    }

    /// Ends the frame. It has a `content-length` only if the body contains a NUL.
    pub fn body(self, body: &[u8]) {
        match memchr::memchr(0, body) {
            Some(_) => self.sized_body(body),
            None => self.end(body),
        }
    }

    /// Ends the frame, with a `content-length`.
    pub fn sized_body(mut self, body: &[u8]) {
        self.header(CONTENT_LENGTH, body.len());
        self.end(body);
    }

    /// Like [`StompWriter::body`], but the caller inserts the body. Returns the number of written bytes that follow it.
    pub fn around_body(self, body: &[u8]) -> usize {
        if memchr::memchr(0, body).is_some() {
            return self.around_sized_body(body);
        }
        self.end(&[]);
        FRAME_END.len()
    }

    /// Like [`StompWriter::around_body`], with a `content-length`.
    pub fn around_sized_body(mut self, body: &[u8]) -> usize {
        self.header(CONTENT_LENGTH, body.len());
        self.around_body(&[])
    }

    /// A line feed follows the NUL, as in ActiveMQ and RabbitMQ: some clients read lines.
    fn end(self, body: &[u8]) {
        self.out.reserve(body.len() + 3);
        self.out.push(b'\n');
        self.out.extend_from_slice(body);
        self.out.extend_from_slice(FRAME_END);
    }
}
