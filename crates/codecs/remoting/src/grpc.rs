//! What Troika adds to remoting between its proxy, which translates gRPC, and its front end. A connection has it if it
//! begins within the process, or with [`INTRODUCE`].
//!
//! - A signed request carries the date that the gRPC client has signed, and that signature.
//! - Within the process, one connection serves all broker groups. The low byte of `opaque` is the number of a
//!   request's group.
//! - The answer to every pop has the numbers of redeliveries in `orderCountInfo`.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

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
/// The first request of a proxy's connection, which names its client. Other brokers refuse it.
pub const INTRODUCE: i32 = 30_004;
/// Within the process, and without an answer: the client is active, and another broker or its address admits it.
pub const ADMITTED: i32 = 30_005;
/// No broker has this request, so each answers "not supported" if it accepts the credentials.
pub const CHECK_CREDENTIALS: i32 = 30_006;
/// Follows an [`INTRODUCE`] whose answer has a challenge. An administrator signs it with [`proof_secret`].
pub const PROVE_PROXY: i32 = 30_007;

/// The field with the signed text. Its `Signature` is `hex(HMAC-SHA1(SecretKey, date))`.
pub const SIGNED_DATE: &str = "grpcDate";

headers! {
    /// [`DESCRIBE`]. A missing group is created, if the broker creates groups.
    GrpcDescribe<'a> {
        "clientId" client_id: HeaderText<'a>,
        "topic" topic: Option<HeaderText<'a>>,
        "group" group: Option<HeaderText<'a>>,
    }

    /// [`INTRODUCE`].
    ProxyIntroduction<'a> {
        /// Its address and port.
        "client" client: HeaderText<'a>,
        /// The requests are translated from gRPC.
        "grpc" is_grpc: bool,
        /// The client must be a user, also where the broker would admit it without one.
        "needsCredentials" needs_credentials: bool,
        /// That user's rights count, also where the broker would check none.
        "needsPermissions" needs_permissions: bool,
    }

    /// The answer to [`INTRODUCE`].
    ProxyIntroductionResponse {
        "slave" is_slave: bool,
        /// The gRPC port of a broker with `--enable-proxy`.
        "proxyPort" proxy_port: Option<i32>,
        /// The proxy seems to be on the broker's machine, and is believed only if it dials from [`loopback_for`].
        "wantsLoopback" wants_loopback: bool,
        /// The client's address is believed only after [`PROVE_PROXY`].
        "challenge" challenge: Option<i64>,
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
        /// The proxy has chosen among several brokers: this queue, in the group of the request.
        "grpcQueue" queue: Option<i32>,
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
        let signed = self.ext.get(SIGNED_DATE).zip(self.ext.get(SIGNATURE));
        signed.is_some_and(|(date, hex)| is_date_signed_with(&date, &hex, secret))
    }
}

/// Whether the hexadecimal `digits` are the signature of a date with this secret. The comparison takes constant time.
pub fn is_date_signed_with(date: &str, digits: &str, secret: &str) -> bool {
    let signed = date_mac(date, secret).filter(|_| looks_like_date(date));
    signed
        .zip(hex::decode(digits).ok())
        .is_some_and(|(mac, signature)| mac.verify_slice(&signature).is_ok())
}

/// The signature that a gRPC client sends with a date.
pub fn date_signature(date: &str, secret: &str) -> String {
    let bytes = date_mac(date, secret).map(|mac| mac.finalize().into_bytes());
    bytes.map(hex::encode_upper).unwrap_or_default()
}

/// HMAC accepts a key of any length.
fn date_mac(date: &str, secret: &str) -> Option<Hmac<Sha1>> {
    let mac = Hmac::<Sha1>::new_from_slice(secret.as_bytes()).ok()?;
    Some(mac.chain_update(date))
}

/// Clients differ in format and time zone. Any text would make the signature of one remoting request, which covers
/// its fields with the same key, good for all calls.
fn looks_like_date(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_digit() || b"TZ:+-. ".contains(&byte);
    text.bytes().all(is_allowed)
}

/// Lamping and Veach's jump hash, with the arithmetic that Apache's proxy uses: a message group has the same queue
/// with both brokers.
pub fn consistent_hash(hash: i32, buckets: u32) -> u32 {
    let (mut state, mut bucket) = (i64::from(hash) as u64, 0);
    loop {
        state = state
            .wrapping_mul(2_862_933_555_777_941_757)
            .wrapping_add(1);
        let fraction = f64::from(((state >> 33) as i32).wrapping_add(1)) / 2_147_483_648.0;
        match u32::try_from((f64::from(bucket + 1) / fraction) as i32) {
            Ok(next) if next < buckets => bucket = next,
            Ok(_) | Err(_) => return bucket,
        }
    }
}

/// What signs [`PROVE_PROXY`]. So a proof is good for one introduction, and is no signature of any other request, nor
/// the other way round.
pub fn proof_secret(challenge: i64, client: SocketAddr, secret: &str) -> String {
    format!("proxy {challenge} {client} {secret}")
}

/// The loopback address from which this address of the same machine can be reached.
pub fn loopback_for(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V4(_) => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(_) => Ipv6Addr::LOCALHOST.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_group_has_the_queue_that_guava_computes() {
        let buckets = (0..10).map(|hash| consistent_hash(hash, 100));
        assert_eq!(
            Vec::from_iter(buckets),
            [0, 55, 62, 8, 45, 59, 86, 97, 82, 59]
        );
        assert_eq!([0, 1].map(|count| consistent_hash(-7, count)), [0, 0]);
    }
}
