//! Frames of channels that wait for an answer.

use std::collections::BTreeMap;

use amqp::ChannelNumber;

/// With this many bytes, over all channels of a connection, no further frame is parked. One frame
/// can exceed it.
const PARKED_BYTES_MAX: usize = 256 * 1024;

/// The unread frames of a connection's waiting channels, in the order of their arrival.
#[derive(Default)]
pub(crate) struct ParkedFrames {
    channels: BTreeMap<ChannelNumber, ParkedChannel>,
    /// Unread bytes of all channels.
    bytes: usize,
}

#[derive(Default)]
struct ParkedChannel {
    frames: Vec<u8>,
    /// Bytes at the front of `frames` that were read.
    read: usize,
}

/// [`PARKED_BYTES_MAX`] is reached.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct ParkedFull;

impl ParkedFrames {
    /// Adds a frame behind those of the same channel.
    pub fn push(&mut self, channel: ChannelNumber, frame: &[u8]) -> Result<(), ParkedFull> {
        if self.bytes >= PARKED_BYTES_MAX {
            return Err(ParkedFull);
        }
        self.bytes += frame.len();
        let parked = self.channels.entry(channel).or_default();
        // Moves the unread bytes only if they are fewer than the others, so that each byte is moved
        // at most once on average.
        if parked.read > parked.frames.len() / 2 {
            parked.frames.drain(..parked.read);
            parked.read = 0;
        }
        parked.frames.extend_from_slice(frame);
        Ok(())
    }

    /// Whether the connection is read again after [`ParkedFull`]. Only when half of the space is
    /// free, because each change costs a turn of the server.
    pub fn has_space(&self) -> bool {
        self.bytes <= PARKED_BYTES_MAX / 2
    }

    /// The unread frames of a channel.
    pub fn of(&self, channel: ChannelNumber) -> &[u8] {
        let parked = self.channels.get(&channel);
        parked.map_or(&[], |parked| &parked.frames[parked.read..])
    }

    /// Removes bytes from the front of a channel's frames.
    pub fn consume(&mut self, channel: ChannelNumber, bytes: usize) {
        let Some(parked) = self.channels.get_mut(&channel) else {
            return;
        };
        parked.read += bytes;
        self.bytes -= bytes;
        if parked.read == parked.frames.len() {
            self.channels.remove(&channel);
        }
    }

    pub fn clear(&mut self) {
        *self = ParkedFrames::default();
    }

    /// The size of the frames of all channels.
    pub fn bytes(&self) -> usize {
        self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: ChannelNumber = ChannelNumber(1);
    const TWO: ChannelNumber = ChannelNumber(2);

    #[test]
    fn all_channels_share_the_limit() {
        let mut parked = ParkedFrames::default();
        let frame = [7; 1024];
        for number in 0..PARKED_BYTES_MAX / frame.len() {
            let channel = ChannelNumber(number as u16 % 2 + 1);
            assert_eq!(parked.push(channel, &frame), Ok(()));
        }
        assert_eq!(parked.push(TWO, b"x"), Err(ParkedFull));
        parked.consume(ONE, 1);
        assert_eq!(parked.push(TWO, &frame), Ok(()));
        assert_eq!(parked.push(ONE, b"x"), Err(ParkedFull));
        assert!(!parked.has_space());
        parked.consume(ONE, parked.of(ONE).len());
        parked.consume(TWO, frame.len());
        assert!(parked.has_space() && parked.of(ONE).is_empty());
        parked.consume(TWO, parked.of(TWO).len());
        assert!(parked.channels.is_empty() && parked.bytes == 0);
    }

    #[test]
    fn frames_leave_in_the_order_of_their_arrival() {
        let mut parked = ParkedFrames::default();
        let mut read = Vec::new();
        for number in 0..200_u8 {
            parked.push(ONE, &[number; 100]).unwrap();
            let taken = parked.of(ONE).len() / 2;
            read.extend_from_slice(&parked.of(ONE)[..taken]);
            parked.consume(ONE, taken);
            let allocated = parked
                .channels
                .get(&ONE)
                .map_or(0, |parked| parked.frames.len());
            assert!(allocated <= 400, "{allocated}");
        }
        read.extend_from_slice(parked.of(ONE));
        let expected: Vec<u8> = (0..200).flat_map(|number| [number; 100]).collect();
        assert_eq!(read, expected);
    }
}
