//! What a client sends before its protocol, and the frames of WebSocket.

use gateway::first_bytes::{DETECTION_BYTES_MAX, DetectedProtocol, detect};
use gateway::frontend::Protocol;
use server::net::websocket::handshake::{REQUEST_BYTES_MAX, UpgradeOutcome, upgrade};
use server::net::websocket::{WebSocketBinding, WebSocketStream};

const BINDING: WebSocketBinding = WebSocketBinding {
    protocol: Protocol::Stomp,
    subprotocols: &["v12.stomp", "stomp"],
    has_text: true,
    frame_length: |_| None,
    frame_end_bytes: 0,
};

pub fn run(data: &[u8]) {
    assert!(detect(data) != DetectedProtocol::Incomplete || data.len() < DETECTION_BYTES_MAX);
    let frames = match upgrade(data, &[BINDING], &[]) {
        UpgradeOutcome::Accepted { request_bytes, .. } => &data[request_bytes..],
        UpgradeOutcome::Refused { .. } => data,
        UpgradeOutcome::Incomplete => return assert!(data.len() < REQUEST_BYTES_MAX),
    };
    assert_eq!(decode(frames, 3), decode(frames, usize::MAX));
}

/// The content, and what the server would send back.
fn decode(frames: &[u8], piece_bytes: usize) -> [Vec<u8>; 3] {
    let (mut stream, mut content) = (WebSocketStream::default(), Vec::new());
    for piece in frames.to_vec().chunks_mut(piece_bytes) {
        let length = stream.decode(piece);
        content.extend_from_slice(&piece[..length]);
    }
    let mut pong = Vec::new();
    stream.encode(&mut pong, 0);
    assert!(pong.len() <= 127);
    [content, pong, stream.close_frame()]
}
