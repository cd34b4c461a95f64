//! Unpacks a sub-entry batch of the stream protocol: codec, count, unpacked size, data. The result must not depend on
//! the size of the steps, must be what the header says, and must not take more memory than that.

use stream::{StreamBatch, StreamMalformed, StreamUnpacker};

const UNPACKED_BYTES_MAX: u32 = 1 << 20;

pub fn run(data: &[u8]) {
    let [codec, c0, c1, s0, s1, s2, s3, data @ ..] = data else {
        return;
    };
    let batch = StreamBatch {
        codec: codec % 8,
        count: u16::from_be_bytes([*c0, *c1]),
        unpacked_bytes: u32::from_be_bytes([*s0, *s1, *s2, *s3]),
        data,
    };
    let unpacked = unpack(&batch, usize::MAX);
    assert_eq!(unpacked, unpack(&batch, 1));
    if let Some(plain) = batch
        .plain_messages()
        .filter(|_| batch.unpacked_bytes <= UNPACKED_BYTES_MAX)
    {
        let plain = plain.map(|messages| messages.map(<[u8]>::to_vec).collect());
        assert_eq!(plain.ok().as_ref(), unpacked.as_ref().ok());
    }
    if let Ok(messages) = unpacked {
        assert_eq!(messages.len(), usize::from(batch.count));
        let size: usize = messages.iter().map(|message| 4 + message.len()).sum();
        assert_eq!(size, batch.unpacked_bytes as usize);
    }
}

pub fn unpack(batch: &StreamBatch<'_>, step: usize) -> Result<Vec<Vec<u8>>, StreamMalformed> {
    let mut unpacker = StreamUnpacker::new(batch, UNPACKED_BYTES_MAX)?;
    let mut budget = step;
    while !unpacker.step(&mut budget)? {
        assert_eq!((budget, unpacker.messages().next()), (0, None));
        assert!(unpacker.held_bytes() <= batch.unpacked_bytes as usize + 1);
        budget = step;
    }
    let messages: Vec<_> = unpacker.messages().map(<[u8]>::to_vec).collect();
    for message in &messages {
        assert_eq!(unpacker.take_message(), Some(&message[..]));
    }
    assert_eq!((unpacker.left(), unpacker.take_message()), (0, None));
    Ok(messages)
}
