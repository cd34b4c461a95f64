//! Encodes frames and appends them to an output buffer.
//!
//! No function here fails. Names longer than 255 octets are cut. A method or a content header is
//! always one frame, whatever its size.

use crate::error::Violation;
use crate::escaped::{encode_as_sent, sent_key};
use crate::field::{patch_u32, write_short};
use crate::frame::{ChannelNumber, FRAME_END, FRAME_OVERHEAD, FrameKind, FrameMax, ProtocolHeader};
use crate::method::{CLASS_BASIC, DeliveryTag, Method};
use crate::properties::flags_sent;

/// Octets of the basic.ack frame.
const ACK_OCTETS: usize = 21;
/// Octets of the fixed fields of a content header: class, weight, body size and flags.
const CONTENT_HEADER_FIXED: usize = 14;

/// Appends the protocol header that opens a client's connection.
pub fn protocol_header(out: &mut Vec<u8>) {
    out.extend_from_slice(&ProtocolHeader::AMQP_0_9_1);
}

/// Appends a heartbeat frame.
pub fn heartbeat(out: &mut Vec<u8>) {
    frame(out, FrameKind::Heartbeat, ChannelNumber::CONNECTION, |_| {});
}

/// Appends a method frame. For methods with content use [`content`].
pub fn method(out: &mut Vec<u8>, channel: ChannelNumber, method: &Method<'_>) {
    frame(out, FrameKind::Method, channel, |out| method.encode(out));
}

/// Appends a method with its content. `properties` is the flag word and the values, or empty for
/// none.
pub fn content(
    out: &mut Vec<u8>,
    channel: ChannelNumber,
    method: &Method<'_>,
    properties: &[u8],
    body: &[u8],
    frame_max: FrameMax,
) {
    content_head(out, channel, method, properties, body.len());
    body_frames(out, channel, body, frame_max);
}

/// Like [`content`], but the caller appends the frames of the body.
pub fn content_head(
    out: &mut Vec<u8>,
    channel: ChannelNumber,
    method: &Method<'_>,
    properties: &[u8],
    body_bytes: usize,
) {
    frame(out, FrameKind::Method, channel, |out| {
        encode_as_sent(method, out)
    });
    content_header(out, channel, properties, body_bytes);
}

/// Appends basic.deliver with its content header, from names as they are stored. The body's frames must follow.
///
/// `properties` is as in [`content`]. `consumer_tag`, `exchange` and `routing_key` are UTF-8 of at
/// most 255 octets.
pub fn encode_deliver(
    out: &mut Vec<u8>,
    channel: ChannelNumber,
    consumer_tag: &[u8],
    delivery_tag: DeliveryTag,
    redelivered: bool,
    exchange: &[u8],
    routing_key: &[u8],
    properties: &[u8],
    body_bytes: usize,
) {
    const FIXED: usize = 16;
    let names = consumer_tag.len() + exchange.len() + routing_key.len();
    // Room for two frames and the fixed fields of method and header.
    out.reserve(FIXED * 2 + 2 * FRAME_OVERHEAD + names + properties.len());
    frame(out, FrameKind::Method, channel, |out| {
        out.extend_from_slice(&[0, CLASS_BASIC as u8, 0, 60]);
        write_short(out, consumer_tag);
        out.extend_from_slice(&delivery_tag.0.to_be_bytes());
        out.push(u8::from(redelivered));
        write_short(out, exchange);
        write_short(out, &sent_key(routing_key));
    });
    content_header(out, channel, properties, body_bytes);
}

/// Appends a body in as few frames as the limit allows. An empty body has no frame.
#[inline]
pub fn body_frames(out: &mut Vec<u8>, channel: ChannelNumber, body: &[u8], frame_max: FrameMax) {
    out.reserve(FRAME_OVERHEAD + body.len());
    for piece in body.chunks(frame_max.payload_max() as usize) {
        begin_body_frame(out, channel, piece.len());
        out.extend_from_slice(piece);
        end_body_frame(out);
    }
}

/// For a payload of this size, which the caller adds.
#[inline]
pub fn begin_body_frame(out: &mut Vec<u8>, channel: ChannelNumber, size: usize) {
    out.extend_from_slice(&frame_start(FrameKind::Body, channel, size));
}

#[inline]
pub fn end_body_frame(out: &mut Vec<u8>) {
    out.push(FRAME_END);
}

/// Appends basic.ack for one delivery or publish.
pub fn ack_one(out: &mut Vec<u8>, channel: ChannelNumber, tag: DeliveryTag) {
    out.extend_from_slice(&ack_frame(channel, tag, 0));
}

/// Appends basic.ack for all tags up to and including `tag`.
pub fn ack_up_to(out: &mut Vec<u8>, channel: ChannelNumber, tag: DeliveryTag) {
    out.extend_from_slice(&ack_frame(channel, tag, 1));
}

/// Appends the connection.close that reports a violation.
pub fn close_for(out: &mut Vec<u8>, violation: &Violation) {
    let close = Method::ConnectionClose {
        reply_code: violation.code().code(),
        reply_text: &violation.text(),
        class_id: violation.class_id,
        method_id: violation.method_id,
    };
    method(out, ChannelNumber::CONNECTION, &close);
}

fn ack_frame(channel: ChannelNumber, tag: DeliveryTag, multiple: u8) -> [u8; ACK_OCTETS] {
    let [c0, c1] = channel.0.to_be_bytes();
    let [t0, t1, t2, t3, t4, t5, t6, t7] = tag.0.to_be_bytes();
    [
        1, c0, c1, 0, 0, 0, 13, 0, 60, 0, 80, t0, t1, t2, t3, t4, t5, t6, t7, multiple, FRAME_END,
    ]
}

#[inline(always)]
fn content_header(out: &mut Vec<u8>, channel: ChannelNumber, properties: &[u8], body_bytes: usize) {
    let values = properties.get(2..).unwrap_or_default();
    let size = CONTENT_HEADER_FIXED + values.len();
    out.extend_from_slice(&frame_start(FrameKind::Header, channel, size));
    out.extend_from_slice(&[0, CLASS_BASIC as u8, 0, 0]);
    out.extend_from_slice(&(body_bytes as u64).to_be_bytes());
    out.extend_from_slice(&flags_sent(properties));
    out.extend_from_slice(values);
    out.push(FRAME_END);
}

fn frame(
    out: &mut Vec<u8>,
    kind: FrameKind,
    channel: ChannelNumber,
    payload: impl FnOnce(&mut Vec<u8>),
) {
    out.extend_from_slice(&frame_start(kind, channel, 0));
    let start = out.len();
    payload(out);
    let size = out.len() - start;
    patch_u32(out, start - 4, size);
    out.push(FRAME_END);
}

/// The octets of a frame before its payload of this size.
#[inline]
fn frame_start(kind: FrameKind, channel: ChannelNumber, size: usize) -> [u8; 7] {
    let [c0, c1] = channel.0.to_be_bytes();
    let [s0, s1, s2, s3] = (size as u32).to_be_bytes();
    [kind.octet(), c0, c1, s0, s1, s2, s3]
}
