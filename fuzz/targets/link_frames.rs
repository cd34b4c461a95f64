//! The frames between the nodes of a cluster, at once and in pieces, with their hellos and refusals.

use links::LinkError;
use links::wire::{self, LinkDecoder, LinkFrameKind, LinkHello};

const DATA_BYTES_MAX: usize = 1 << 16;

pub fn run(data: &[u8]) {
    let Some((piece, bytes)) = data.split_first() else {
        return;
    };
    let whole = decode(bytes, usize::MAX);
    let cut = decode(bytes, usize::from(*piece) + 1);
    assert_eq!(whole, cut, "what is read must not depend on how it was cut");
    let mut written = Vec::new();
    for (kind, payload) in whole.0 {
        assert!(payload.len() <= DATA_BYTES_MAX);
        written.extend(kind.prefix(payload.len()));
        written.extend(&payload);
        if let Ok(hello) = LinkHello::decode(&payload) {
            assert!(!hello.from.name.contains(char::is_control));
            assert_eq!(LinkHello::decode(&hello.encode()), Ok(hello));
        }
        let refusal = wire::decode_refusal(&payload);
        assert!(!refusal.text.contains(char::is_control));
        let again = wire::decode_refusal(&wire::encode_refusal(&refusal));
        assert_eq!(again.kind, refusal.kind);
    }
    assert!(bytes.starts_with(&written));
}

/// The frames up to the first error.
pub fn decode(bytes: &[u8], piece: usize) -> (Vec<(LinkFrameKind, Vec<u8>)>, Option<LinkError>) {
    let mut decoder = LinkDecoder::default();
    let mut frames = Vec::new();
    for mut input in bytes.chunks(piece) {
        while !input.is_empty() {
            match decoder.next(&mut input, DATA_BYTES_MAX) {
                Ok(frame) => frames.extend(frame.map(|(kind, payload)| (kind, payload.to_vec()))),
                Err(error) => return (frames, Some(error)),
            }
        }
    }
    (frames, None)
}
