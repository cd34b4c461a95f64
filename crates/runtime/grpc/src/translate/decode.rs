//! Limits the size of requests, also that of their decoded form: two bytes can decode to a struct of hundreds.

use bytes::Bytes;
use tonic::Status as CallStatus;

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

/// A flag for compression and a length precede each message of a call.
pub const PREFIX_BYTES: usize = 5;

/// Finds the messages in the bytes of a call, and copies each into a buffer of its size.
#[derive(Default)]
pub struct MessageReader {
    prefix: [u8; PREFIX_BYTES],
    filled: usize,
    message: Vec<u8>,
}

impl MessageReader {
    /// Consumes `input` up to the end of the next message. `admit` gets its length before it is allocated.
    /// After an error, the reader must not be used.
    pub fn read(
        &mut self,
        input: &mut &[u8],
        admit: impl FnOnce(usize) -> Result<(), CallStatus>,
    ) -> Result<Option<Bytes>, CallStatus> {
        let prefix = take_up_to(input, PREFIX_BYTES - self.filled);
        self.prefix[self.filled..][..prefix.len()].copy_from_slice(prefix);
        self.filled += prefix.len();
        if self.filled < PREFIX_BYTES {
            return Ok(None);
        }
        let [flag, length @ ..] = self.prefix;
        let length = u32::from_be_bytes(length) as usize;
        if !prefix.is_empty() {
            if flag != 0 {
                return Err(CallStatus::internal("Troika takes no compressed messages"));
            }
            admit(length)?;
            self.message = Vec::with_capacity(length);
        }
        let missing = length - self.message.len();
        self.message.extend_from_slice(take_up_to(input, missing));
        Ok((self.message.len() == length).then(|| std::mem::take(self).message.into()))
    }

    pub fn is_between_messages(&self) -> bool {
        self.filled == 0
    }
}

/// Fails with `OutOfRange`.
pub fn check_length(length: usize, bytes_max: usize) -> Result<(), CallStatus> {
    if length > bytes_max {
        let message = format!("a message has {length} bytes, and the limit is {bytes_max}");
        return Err(CallStatus::out_of_range(message));
    }
    Ok(())
}

fn take_up_to<'a>(input: &mut &'a [u8], count: usize) -> &'a [u8] {
    let (taken, rest) = input.split_at(count.min(input.len()));
    *input = rest;
    taken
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
