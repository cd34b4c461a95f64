//! Properties of random input. A seed defines a case.

use amqp10::*;

use crate::amqp10_frames;
use crate::random::Amqp10Random;

fn seeds(count: u64) -> impl Iterator<Item = Amqp10Random> {
    (0..count).map(Amqp10Random::new)
}

#[test]
fn every_encoding_is_read_and_no_prefix_is() {
    for mut random in seeds(2000) {
        let bytes = random.value(3);
        assert!(Value::decode(&bytes).is_ok(), "{bytes:02x?}");
        amqp10_frames::value(&bytes);
        for end in 0..bytes.len() {
            assert_eq!(
                Value::decode(&bytes[..end]),
                Err(Amqp10Malformed::Truncated)
            );
        }
    }
}

#[test]
fn performatives_survive_encoding() {
    for mut random in seeds(2000) {
        let (performative, mut out) = (random.performative(), Vec::new());
        performative.write_frame(258, &mut out);
        let frame = Frame::split(&out, u32::MAX).unwrap().unwrap();
        assert_eq!((frame.channel, frame.size), (258, out.len()));
        assert_eq!(
            Performative::decode(frame.body),
            Ok((performative, &[][..]))
        );
        assert_eq!(
            Frame::split(&out[..random.rng.index(out.len())], u32::MAX),
            Ok(None)
        );
    }
}

#[test]
fn transfers_fill_their_frames_and_carry_every_byte() {
    for length in (0..1600).step_by(97).chain(480..510) {
        let payload: Vec<_> = (0..length).map(|at| at as u8).collect();
        let (head, tail) = payload.split_at(length / 3);
        let transfer = Transfer {
            delivery_id: Some(7),
            delivery_tag: Some(b"t"),
            ..Transfer::default()
        };
        let (mut joined, mut progress) = (Vec::new(), TransferProgress::Partial(0));
        while let TransferProgress::Partial(offset) = progress {
            let mut out = Vec::new();
            progress = write_transfer(0, &transfer, &[head, &[], tail], offset, 512, &mut out);
            let frame = Frame::split(&out, 512).unwrap().unwrap();
            let Ok((Performative::Transfer(read), piece)) = Performative::decode(frame.body) else {
                panic!()
            };
            assert_eq!(read.more, progress != TransferProgress::Complete);
            assert_eq!(read.delivery_id.is_some(), offset == 0);
            assert!(!read.more || frame.size == 512);
            joined.extend_from_slice(piece);
        }
        assert_eq!(joined, payload);
    }
}

#[test]
fn damaged_input_keeps_the_rules_of_the_fuzz_target() {
    for mut random in seeds(3000) {
        let mut bytes = Vec::new();
        match random.rng.index(3) {
            0 => bytes = random.value(3),
            1 => (0..4).for_each(|_| random.performative().write_frame(0, &mut bytes)),
            _ => {
                Header::default().encode(&mut bytes);
                bytes.extend([0, 0x53, 0x77]);
                bytes.extend(random.value(2));
            }
        }
        for _ in 0..random.rng.index(3) {
            let at = random.rng.index(bytes.len());
            bytes[at] = random
                .rng
                .choose(&[0, 1, 0x40, 0x45, 0xc0, 0xe0, 0xf0, 0xff]);
        }
        amqp10_frames::run(&bytes);
    }
}
