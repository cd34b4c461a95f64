//! Decodes the frames of the stream protocol. Each must be incomplete without its last byte, and survive being written
//! again. A client reads them, too, and a copy reads the stored offsets in their chunks.

use stream::{
    StreamBody, StreamChunkReader, StreamClient, StreamFrame, StreamLogin, TrackedValues,
};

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
            let bodies = chunk.is_intact().then(|| chunk.bodies().collect());
            assert_eq!(read_in_pieces(input), bodies.map(|bodies| (bodies, size)));

            let trailer =
                &input[chunk.data.as_ptr_range().end.addr() - input.as_ptr().addr()..size];
            let mut values = TrackedValues::default();
            let result = values.add(&chunk, trailer);
            // An entry has at least ten bytes, and a chunk that comes again changes nothing.
            assert!(values.offsets.len() + values.sequences.len() <= size / 10);
            let mut again = values.clone();
            assert_eq!((again.add(&chunk, trailer), again), (result, values));
        }
        input = &input[size..];
    }
    assert_eq!(read_in_pieces(input), None);
}

/// The entries and the size of a Deliver frame that arrives in small pieces.
pub fn read_in_pieces(input: &[u8]) -> Option<(Vec<StreamBody<'_>>, usize)> {
    let (mut reader, mut bodies, mut taken) = (None, Vec::new(), 0);
    for end in (0..input.len()).step_by(7).chain([input.len()]) {
        let mut rest = &input[taken..end];
        if reader.is_none() {
            reader = StreamChunkReader::begin(&mut rest).ok()?;
        }
        let keep = |body| {
            bodies.push(body);
            Ok(())
        };
        let is_done = reader
            .as_mut()
            .map_or(Ok(false), |reader| reader.read(&mut rest, keep))
            .ok()?;
        taken = end - rest.len();
        if is_done {
            return Some((bodies, taken));
        }
    }
    None
}
