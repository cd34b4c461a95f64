//! Limits the size of requests, also that of their decoded form: two bytes can decode to a struct of hundreds.

use bytes::Bytes;

use crate::limits;
use crate::proto::{SendMessageRequest, Status, TelemetryCommand, code};

/// The largest frame of remoting, which has room for the largest body.
pub const SEND_BYTES_MAX: usize = remoting::frame::FRAME_BYTES_MAX;
/// A command can contain the stacks of all threads.
pub const TELEMETRY_BYTES_MAX: usize = 4 << 20;
/// All other requests, and settings.
pub const REQUEST_BYTES_MAX: usize = 256 << 10;

const MESSAGES_MAX: usize = 1024;
/// All of a send but the bodies.
const PROPERTIES_BYTES_MAX: usize = 1 << 20;

/// Finds the lengths that precede the messages of a call.
#[derive(Default)]
pub struct MessageLengths {
    /// A flag, and the length.
    prefix: [u8; 5],
    filled: usize,
    /// Of the current message.
    missing: usize,
}

impl MessageLengths {
    /// The greatest length that the next bytes announce; 0 if they announce none.
    pub fn longest_in(&mut self, mut bytes: &[u8]) -> usize {
        let mut longest = 0;
        loop {
            let skipped = self.missing.min(bytes.len());
            self.missing -= skipped;
            let Some((byte, rest)) = bytes[skipped..].split_first() else {
                return longest;
            };
            (self.prefix[self.filled], bytes) = (*byte, rest);
            self.filled = (self.filled + 1) % self.prefix.len();
            if self.filled == 0 {
                let [_, length @ ..] = self.prefix;
                self.missing = u32::from_be_bytes(length) as usize;
                longest = longest.max(self.missing);
            }
        }
    }
}

/// For at most [`REQUEST_BYTES_MAX`].
pub fn decoded<M: prost::Message + Default>(bytes: Bytes) -> Result<M, Status> {
    M::decode(bytes).map_err(|error| Status::new(code::BAD_REQUEST, error.to_string()))
}

pub fn send(bytes: Bytes) -> Result<SendMessageRequest, Status> {
    let (mut count, mut bodies) = (0, 0);
    each_value(&bytes, 1, &mut |message| {
        count += 1;
        each_value(message, 4, &mut |body| {
            bodies += body.len();
            Ok(())
        })
    })?;
    if count > MESSAGES_MAX {
        let message = format!("a request has at most {MESSAGES_MAX} messages");
        return Err(Status::new(code::PAYLOAD_TOO_LARGE, message).at(limits::REQUEST_SIZE));
    }
    if bytes.len() - bodies > PROPERTIES_BYTES_MAX {
        let message = format!("the properties of a request exceed {PROPERTIES_BYTES_MAX} bytes");
        return Err(Status::new(code::MESSAGE_PROPERTIES_TOO_LARGE, message).at(limits::PROPERTIES));
    }
    decoded(bytes)
}

pub fn telemetry(bytes: Bytes) -> Result<TelemetryCommand, Status> {
    let mut stacks = 0;
    each_value(&bytes, 3, &mut |trace| {
        stacks += trace.len();
        Ok(())
    })?;
    if bytes.len() - stacks > REQUEST_BYTES_MAX {
        let message = format!("the command exceeds {REQUEST_BYTES_MAX} bytes");
        return Err(Status::new(code::PAYLOAD_TOO_LARGE, message).at(limits::REQUEST_SIZE));
    }
    decoded(bytes)
}

/// Visits the values of one field that has a length, without decoding anything.
fn each_value(
    mut bytes: &[u8],
    field: u64,
    visit: &mut dyn FnMut(&[u8]) -> Result<(), Status>,
) -> Result<(), Status> {
    let malformed = || Status::new(code::BAD_REQUEST, "the request is no Protobuf message");
    let number = |bytes: &mut &[u8]| prost::encoding::decode_varint(bytes).map_err(|_| malformed());
    while !bytes.is_empty() {
        let key = number(&mut bytes)?;
        let length = match key & 7 {
            0 => number(&mut bytes).map(|_| 0)?,
            1 => 8,
            2 => usize::try_from(number(&mut bytes)?).map_err(|_| malformed())?,
            5 => 4,
            _ => return Err(malformed()),
        };
        let value = bytes.split_off(..length).ok_or_else(malformed)?;
        if key == field << 3 | 2 {
            visit(value)?;
        }
    }
    Ok(())
}
