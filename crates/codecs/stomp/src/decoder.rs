//! Finds frames in a stream. The caller keeps the bytes; the decoder remembers how far it has
//! searched them.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;

use memchr::{memchr, memchr2};

use crate::escape::{unescape, version_of};
use crate::frame::CONTENT_LENGTH;
use crate::{StompCommand, StompFrame, StompVersion};

/// Longer than every command with spaces around it.
const COMMAND_BYTES_MAX: usize = 32;
/// With more headers, repeated names are found with a set.
const COMPARED_HEADERS_MAX: usize = 16;

/// Limits for one frame.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct StompLimits {
    /// One header, without its line feed.
    pub line_bytes_max: usize,
    pub headers_max: usize,
    /// From the command to the NUL.
    pub frame_bytes_max: usize,
}

impl StompLimits {
    /// One header may fill the frame, because it may have a token.
    pub fn before_login(frame_bytes_max: usize) -> StompLimits {
        let usual = StompLimits::default();
        StompLimits {
            line_bytes_max: usual.line_bytes_max.max(frame_bytes_max),
            frame_bytes_max,
            ..usual
        }
    }

    pub fn log_in(&mut self, frame_bytes_max: usize) {
        *self = StompLimits {
            frame_bytes_max,
            ..StompLimits::default()
        };
    }
}

impl Default for StompLimits {
    /// Those of ActiveMQ.
    fn default() -> StompLimits {
        StompLimits {
            line_bytes_max: 10_240,
            headers_max: 1_000,
            frame_bytes_max: 104_857_600,
        }
    }
}

/// Why a stream cannot be decoded any further.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum StompMalformed {
    /// With its beginning.
    UnknownCommand(Box<str>),
    LineTooLong {
        max: usize,
    },
    TooManyHeaders {
        max: usize,
    },
    FrameTooLarge {
        max: usize,
    },
    ColonMissing,
    NulInHead,
    ContentLength,
    NulMissing,
}

impl fmt::Display for StompMalformed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::UnknownCommand(name) => write!(f, "Unknown STOMP action: {name}"),
            Self::LineTooLong { max } => write!(f, "A header has more than {max} bytes"),
            Self::TooManyHeaders { max } => write!(f, "The frame has more than {max} headers"),
            Self::FrameTooLarge { max } => write!(f, "The frame has more than {max} bytes"),
            Self::ColonMissing => f.write_str("A header has no colon"),
            Self::NulInHead => {
                f.write_str("The frame ends before the empty line after its headers")
            }
            Self::ContentLength => f.write_str("The content-length is not a number of bytes"),
            Self::NulMissing => f.write_str("No NUL follows the bytes of the content-length"),
        }
    }
}

impl std::error::Error for StompMalformed {}

/// The first thing in the input.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StompInput<'a> {
    /// `None` for heart-beats.
    pub frame: Option<StompFrame<'a>>,
    pub consumed: usize,
}

/// Decodes the frames of one peer.
#[derive(Debug, Default)]
pub struct StompDecoder {
    pub limits: StompLimits,
    pub version: StompVersion,
    scan: StompScan,
}

/// What is known of the first frame. All offsets are from its beginning.
#[derive(Debug, Default)]
struct StompScan {
    /// The bytes before this offset need no further search.
    searched: usize,
    line_start: usize,
    command: Option<StompCommand>,
    headers: usize,
    content_length: Option<usize>,
    body_start: Option<usize>,
}

impl StompDecoder {
    pub fn new(limits: StompLimits) -> StompDecoder {
        StompDecoder {
            limits,
            ..StompDecoder::default()
        }
    }

    /// Decodes the beginning of `bytes`; `None` if it is incomplete. Until [`StompDecoder::advance`],
    /// each call must get the bytes of the call before, and may get more. A complete frame is
    /// returned again, without another search of its body.
    pub fn decode<'a>(
        &mut self,
        bytes: &'a [u8],
    ) -> Result<Option<StompInput<'a>>, StompMalformed> {
        let is_padding = |byte: &&u8| matches!(byte, b'\n' | b'\r' | 0);
        let consumed = bytes.iter().take_while(is_padding).count();
        if consumed > 0 {
            let frame = None;
            return Ok(Some(StompInput { frame, consumed }));
        }
        let Some(end) = self.scan.end(bytes, &self.limits)? else {
            return Ok(None);
        };
        let (Some(command), Some(body_start)) = (self.scan.command, self.scan.body_start) else {
            return Ok(None);
        };
        let head = bytes.get(..body_start).unwrap_or_default();
        let frame = StompFrame {
            command,
            headers: headers(head, self.scan.headers, version_of(command, self.version)),
            body: bytes.get(body_start..end).unwrap_or_default(),
        };
        Ok(Some(StompInput {
            frame: Some(frame),
            consumed: end + 1,
        }))
    }

    /// The caller has removed the consumed bytes.
    pub fn advance(&mut self) {
        self.scan = StompScan::default();
    }
}

/// The length of the heart-beat, or of the frame with its final line feed, at the beginning of what
/// [`StompWriter`](crate::StompWriter)s have written. `None` if it is incomplete or malformed.
pub fn frame_length(bytes: &[u8]) -> Option<usize> {
    if bytes.first() == Some(&b'\n') {
        return Some(1);
    }
    let unlimited = StompLimits {
        line_bytes_max: usize::MAX,
        headers_max: usize::MAX,
        frame_bytes_max: usize::MAX,
    };
    let end = StompScan::default().end(bytes, &unlimited).ok()?? + 1;
    Some(end + usize::from(bytes.get(end) == Some(&b'\n')))
}

impl StompScan {
    /// The offset of the frame's NUL.
    fn end(&mut self, bytes: &[u8], limits: &StompLimits) -> Result<Option<usize>, StompMalformed> {
        let max = limits.frame_bytes_max;
        let bytes = bytes.get(..max).unwrap_or(bytes);
        let end = match self.body_start(bytes, limits)? {
            Some(start) => self.body_end(bytes, start, max)?,
            None => None,
        };
        match end {
            None if bytes.len() == max => Err(StompMalformed::FrameTooLarge { max }),
            _ => Ok(end),
        }
    }

    fn body_start(
        &mut self,
        bytes: &[u8],
        limits: &StompLimits,
    ) -> Result<Option<usize>, StompMalformed> {
        while self.body_start.is_none() {
            let rest = bytes.get(self.searched..).unwrap_or_default();
            let end = memchr2(b'\n', 0, rest).map_or(bytes.len(), |at| self.searched + at);
            let line = bytes.get(self.line_start..end).unwrap_or_default();
            let max = limits.line_bytes_max;
            match self.command {
                None if line.len() > COMMAND_BYTES_MAX => return Err(unknown(line)),
                Some(_) if line.len() > max => return Err(StompMalformed::LineTooLong { max }),
                _ => {}
            }
            match bytes.get(end) {
                None => {
                    self.searched = end;
                    return Ok(None);
                }
                Some(0) => return Err(StompMalformed::NulInHead),
                Some(_) => self.add_line(line, end + 1, limits)?,
            }
        }
        Ok(self.body_start)
    }

    fn add_line(
        &mut self,
        line: &[u8],
        next: usize,
        limits: &StompLimits,
    ) -> Result<(), StompMalformed> {
        if self.command.is_none() {
            let command = StompCommand::from_name(line.trim_ascii());
            self.command = Some(command.ok_or_else(|| unknown(line))?);
        } else if matches!(line, b"" | b"\r") {
            self.body_start = Some(next);
        } else if self.headers == limits.headers_max {
            return Err(StompMalformed::TooManyHeaders { max: self.headers });
        } else {
            let (name, value) = split_header(line).ok_or(StompMalformed::ColonMissing)?;
            // Some clients answer a message with all its headers, such as an ACK with its `content-length`.
            let has_body = matches!(
                self.command,
                Some(StompCommand::Send | StompCommand::Message | StompCommand::Error)
            );
            if has_body
                && self.content_length.is_none()
                && name.trim_ascii() == CONTENT_LENGTH.as_bytes()
            {
                let digits = str::from_utf8(value.trim_ascii()).ok();
                let length = digits.and_then(|digits| digits.parse().ok());
                self.content_length = Some(length.ok_or(StompMalformed::ContentLength)?);
            }
            self.headers += 1;
        }
        (self.searched, self.line_start) = (next, next);
        Ok(())
    }

    fn body_end(
        &mut self,
        bytes: &[u8],
        start: usize,
        max: usize,
    ) -> Result<Option<usize>, StompMalformed> {
        let Some(length) = self.content_length else {
            let rest = bytes.get(self.searched..).unwrap_or_default();
            let end = memchr(0, rest).map(|at| self.searched + at);
            self.searched = end.unwrap_or(bytes.len());
            return Ok(end);
        };
        let end = start.checked_add(length).filter(|end| *end < max);
        let end = end.ok_or(StompMalformed::FrameTooLarge { max })?;
        match bytes.get(end) {
            None => Ok(None),
            Some(0) => Ok(Some(end)),
            Some(_) => Err(StompMalformed::NulMissing),
        }
    }
}

fn unknown(line: &[u8]) -> StompMalformed {
    let shown = line.get(..COMMAND_BYTES_MAX).unwrap_or(line);
    StompMalformed::UnknownCommand(shown.trim_ascii().escape_ascii().to_string().into())
}

fn split_header(line: &[u8]) -> Option<(&[u8], &[u8])> {
    let (name, rest) = line.split_at_checked(memchr(b':', line)?)?;
    Some((name, rest.get(1..)?))
}

/// The headers of a checked head.
fn headers(head: &[u8], count: usize, version: StompVersion) -> Vec<(Cow<'_, str>, Cow<'_, str>)> {
    let mut headers: Vec<(Cow<'_, str>, Cow<'_, str>)> = Vec::with_capacity(count);
    let mut names = BTreeSet::new();
    for line in head.split(|byte| *byte == b'\n').skip(1) {
        // Only in 1.1 a carriage return belongs to the value.
        let ended = line.strip_suffix(b"\r");
        let line = ended
            .filter(|_| version != StompVersion::V1_1)
            .unwrap_or(line);
        let Some((name, value)) = split_header(line) else {
            continue;
        };
        let name = unescape(name, version);
        let is_new = match count > COMPARED_HEADERS_MAX {
            true => names.insert(name.clone()),
            false => headers.iter().all(|(known, _)| *known != name),
        };
        if is_new {
            headers.push((name, unescape(value, version)));
        }
    }
    headers
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The decoder must not notice a change of what it has searched.
    #[test]
    fn no_byte_is_searched_twice() {
        for (known, changed) in [
            (&b"SEND\nname:value"[..], &b"SEND\nname:va\0ue"[..]),
            (b"SEND\nname:value\nn", b"SEND\nname-value\nn"),
            (b"SEND\n\nbody", b"SEND\n\nb\0dy"),
        ] {
            let mut decoder = StompDecoder::default();
            assert_eq!(decoder.decode(known), Ok(None));
            assert_eq!(decoder.decode(changed), Ok(None));
            decoder.advance();
            assert_ne!(decoder.decode(changed), Ok(None));
        }
    }
}
