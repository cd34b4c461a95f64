//! What Troika adds to remoting between its translation of gRPC and its front end. No other connection has it.
//!
//! - A signed request carries the date that the gRPC client has signed, and that signature.
//! - One connection serves all broker groups. The low byte of `opaque` is the number of a request's group.
//! - The answer to every pop has the numbers of redeliveries in `orderCountInfo`.

use hmac::{Hmac, Mac};
use sha1::Sha1;

use crate::command::{CommandRef, Opaque};
use crate::header::{HeaderText, headers};
use crate::signature::SIGNATURE;

/// The request for a [`GrpcDescription`](crate::body::GrpcDescription).
pub const DESCRIBE: i32 = 30_001;
/// Ends the wait of a pop, which is then answered without messages.
pub const CANCEL_POP: i32 = 30_002;
/// From the front end, without an answer. Its remark says why the connection is about to be closed.
pub const CLOSING: i32 = 30_003;

/// The field with the signed text. Its `Signature` is `hex(HMAC-SHA1(SecretKey, date))`.
pub const SIGNED_DATE: &str = "grpcDate";

headers! {
    /// [`DESCRIBE`]. A missing group is created, if the broker creates groups.
    GrpcDescribe<'a> {
        "clientId" client_id: HeaderText<'a>,
        "topic" topic: Option<HeaderText<'a>>,
        "group" group: Option<HeaderText<'a>>,
    }

    /// [`CANCEL_POP`].
    GrpcCancelPop {
        "popOpaque" opaque: i32,
    }

    /// The fields of 36. It makes a dead letter of the message that a lease is for.
    GrpcDeadLetter<'a> {
        "group" group: HeaderText<'a>,
        "topic" topic: HeaderText<'a>,
        "queueId" queue_id: i32,
        "queueOffset" queue_offset: i64,
    }

    /// Further fields of 310, from which the front end chooses the queue.
    GrpcPlacement<'a> {
        /// A value of the topic attribute `message.type`.
        "grpcType" message_type: HeaderText<'a>,
        /// Java's hash of the message group.
        "grpcOrder" order_hash: Option<i32>,
        /// Counts the messages without a group.
        "grpcTurn" turn: i32,
    }
}

/// `number` loses its high bits.
pub fn opaque_in(broker_group: u8, number: u32) -> Opaque {
    Opaque((number << 8 | u32::from(broker_group)) as i32)
}

pub fn broker_group_of(opaque: Opaque) -> u8 {
    opaque.0 as u8
}

impl CommandRef<'_> {
    /// Whether the date of the request is signed with this secret. The comparison takes constant time.
    pub fn has_date_signed_with(&self, secret: &str) -> bool {
        let date = self
            .ext
            .get(SIGNED_DATE)
            .filter(|date| looks_like_date(date));
        let signature = self.ext.get(SIGNATURE).and_then(|text| from_hex(&text));
        let mac = Hmac::<Sha1>::new_from_slice(secret.as_bytes());
        let (Some(date), Some(signature), Ok(mac)) = (date, signature, mac) else {
            return false;
        };
        mac.chain_update(&*date).verify_slice(&signature).is_ok()
    }
}

/// Clients differ in format and time zone. Any text would make the signature of one remoting request, which covers
/// its fields with the same key, good for all calls.
fn looks_like_date(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_digit() || b"TZ:+-. ".contains(&byte);
    text.bytes().all(is_allowed)
}

fn from_hex(text: &str) -> Option<[u8; 20]> {
    let mut digits = text.chars().map(|digit| digit.to_digit(16));
    let mut bytes = [0; 20];
    for byte in &mut bytes {
        *byte = (digits.next()?? << 4 | digits.next()??) as u8;
    }
    digits.next().is_none().then_some(bytes)
}
