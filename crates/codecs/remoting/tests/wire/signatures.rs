//! Signatures that clients of the reference implementation have created.

use remoting::{CommandRef, FrameWriter, Opaque, Prefix, RemotingDecoder, RequestCode, Version};

use crate::support::{bytes, golden, golden_4};

fn decode(frame: &[u8]) -> CommandRef<'_> {
    let decoded = RemotingDecoder::default().feed(frame).expect("decodes");
    decoded.expect("is complete").1
}

#[test]
fn the_secret_alone_gives_the_signature() {
    for goldens in [golden(), golden_4()] {
        let signed = goldens
            .iter()
            .filter(|(name, _)| name.starts_with("signed"));
        assert_eq!(signed.clone().count(), 6);
        for (name, frame) in signed {
            let frame = bytes(frame);
            let request = decode(&frame);
            assert_eq!(request.access_key().as_deref(), Some("rocketmq2"), "{name}");
            assert!(request.is_signed_with("12345678"), "{name}");
            for wrong in ["", "1234567", "123456789", "rocketmq2"] {
                assert!(!request.is_signed_with(wrong), "{name} with {wrong:?}");
            }
        }
    }
}

#[test]
fn values_and_body_are_signed() {
    let frame = bytes(golden()["signed_JSON"]);
    for (from, to) in [("TopicTest", "TopicTesT"), ("hello", "hellO")] {
        let at = frame
            .windows(from.len())
            .position(|part| part == from.as_bytes());
        let mut forged = frame.clone();
        let at = at.expect("it is in the frame");
        forged[at..at + to.len()].copy_from_slice(to.as_bytes());
        assert!(!decode(&forged).is_signed_with("12345678"), "{to}");
    }
}

/// Clients up to 4.9.3 add the field after signing.
#[test]
fn a_query_of_an_old_client_is_signed_without_its_mark() {
    let signature_of = |version, fields: &[(&str, &str)]| {
        let prefix = Prefix::request(RequestCode::QueryMessage, Opaque(1), version);
        let mut frame = Vec::new();
        let mut writer = FrameWriter::begin(&mut frame, prefix);
        fields
            .iter()
            .for_each(|(key, value)| writer.field(key, value));
        writer.finish().unwrap();
        decode(&frame).signature("12345678")
    };
    let (plain, marked) = (
        [("key", "k"), ("topic", "T")],
        [("_UNIQUE_KEY_QUERY", "true"), ("key", "k"), ("topic", "T")],
    );
    for (version, is_equal) in [(Version::V4_9_3, true), (Version::V4_9_4, false)] {
        let equal = signature_of(version, &plain) == signature_of(version, &marked);
        assert_eq!(equal, is_equal, "{version:?}");
    }
}
