//! Decodes the frames of the stream protocol. Each must be incomplete without its last byte, and survive being written
//! again. A client reads them, too.

use stream::{StreamClient, StreamFrame, StreamLogin};

pub fn run(data: &[u8]) {
    let mut client = StreamClient::connect(&StreamLogin::GUEST);
    client.receive(data);
    while let Ok(Some(_)) = client.poll() {}

    let mut input = data;
    while let Ok(Some((frame, size))) = StreamFrame::decode(input, 0) {
        assert_eq!(StreamFrame::size(input), Some(size));
        assert_eq!(StreamFrame::decode(&input[..size - 1], 0), Ok(None));
        assert!(StreamFrame::decode(input, size as u32 - 5).is_err());
        let mut again = Vec::new();
        frame.encode(&mut again);
        let (decoded, size_again) = StreamFrame::decode(&again, 0).unwrap().unwrap();
        assert_eq!(size_again, again.len());
        match (frame, decoded) {
            // The unused bits of a batch are not written again.
            (StreamFrame::Publish(first), StreamFrame::Publish(second)) => {
                assert_eq!(first.publisher, second.publisher);
                assert_eq!(first.entries.count(), first.entries.len());
                assert!(Iterator::eq(first.entries, second.entries));
            }
            _ => assert_eq!(frame, decoded),
        }
        if let StreamFrame::Deliver { chunk, .. } = frame {
            assert_eq!(chunk.bodies().count(), usize::from(chunk.entries));
        }
        input = &input[size..];
    }
}
