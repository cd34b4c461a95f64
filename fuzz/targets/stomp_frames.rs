//! Decodes a STOMP stream at once and in pieces: the frames and the error must be the same. Each
//! frame must survive being written again.

use stomp::{StompDecoder, StompFrame, StompLimits, StompMalformed, StompVersion, StompWriter};

const SMALL: StompLimits = StompLimits {
    line_bytes_max: 24,
    headers_max: 20,
    frame_bytes_max: 300,
};

pub fn run(data: &[u8]) {
    let Some(([plan, piece], bytes)) = data.split_first_chunk::<2>() else {
        return;
    };
    let decoder = || {
        let mut decoder = StompDecoder::new([StompLimits::default(), SMALL][usize::from(plan % 2)]);
        decoder.version = StompVersion::ALL[usize::from(plan % 3)];
        decoder
    };
    let whole = decode(decoder(), bytes, bytes.len());
    assert_eq!(whole, decode(decoder(), bytes, usize::from(*piece) + 1));
    for frame in &whole.0 {
        write_again(frame);
    }
}

fn decode(
    mut decoder: StompDecoder,
    bytes: &[u8],
    piece: usize,
) -> (Vec<StompFrame<'_>>, Option<StompMalformed>) {
    let (mut frames, mut start, mut end) = (Vec::new(), 0, 0);
    loop {
        match decoder.decode(&bytes[start..end]) {
            Ok(Some(input)) => {
                start += input.consumed;
                decoder.advance();
                frames.extend(input.frame);
            }
            Ok(None) if end == bytes.len() => return (frames, None),
            Ok(None) => end = bytes.len().min(end + piece),
            Err(malformed) => return (frames, Some(malformed)),
        }
    }
}

fn write_again(frame: &StompFrame<'_>) {
    let mut out = Vec::new();
    let mut writer = StompWriter::new(frame.command, StompVersion::V1_2, &mut out);
    for (name, value) in &frame.headers {
        if name.trim_ascii() != "content-length" {
            writer.header(name, value);
        }
    }
    writer.body(frame.body);
    assert_eq!(stomp::frame_length(&out), Some(out.len()));
}
