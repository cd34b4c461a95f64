//! Plants a fault in the bytes between two brokers of a network.

use std::collections::HashMap;

use broker::id::SessionId;
use openwire::{
    AnyStructure, OpenwireCommand, OpenwireDecoder, OpenwireEncoder, OpenwireLimits,
    WireFormatOptions, negotiate,
};

/// The subject of the advisories of which a bridge misses some.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MissedAdvisory {
    NewConsumer,
    RemovedConsumer,
}

/// One of so many is missed.
const MISSED_EVERY: u32 = 5;

#[derive(Default)]
pub struct NetworkTap {
    pub planted: Option<MissedAdvisory>,
    seen: u32,
    /// By sender. A changed frame changes the cache of all later ones, so all are encoded anew.
    codecs: HashMap<(usize, SessionId), (OpenwireDecoder, OpenwireEncoder)>,
}

impl NetworkTap {
    /// Must be called for both ends of each new connection.
    pub fn watch(&mut self, sender: (usize, SessionId)) {
        let decoder = OpenwireDecoder::new(OpenwireLimits::default());
        self.codecs
            .insert(sender, (decoder, OpenwireEncoder::new()));
    }

    /// `bytes` are whole frames.
    pub fn pass(&mut self, sender: (usize, SessionId), bytes: Vec<u8>) -> Vec<u8> {
        let Some(planted) = self.planted else {
            return bytes;
        };
        let (decoder, encoder) = self.codecs.get_mut(&sender).expect("it is watched");
        let (mut rest, mut passed) = (&bytes[..], Vec::new());
        while let Some(frame) = decoder.feed(rest).unwrap() {
            rest = &rest[frame.consumed..];
            let mut command = frame.command.expect("no null frame");
            let message = match &mut command {
                OpenwireCommand::Message(message) => Some(message),
                OpenwireCommand::MessageDispatch(dispatch) => dispatch.message.as_mut(),
                _ => None,
            };
            if let Some(message) = message
                && subject(message.data_structure.as_deref()) == Some(planted)
            {
                self.seen += 1;
                if self.seen.is_multiple_of(MISSED_EVERY) {
                    message.data_structure = None;
                }
            }
            encoder.encode(&command, &mut passed).unwrap();
            if let OpenwireCommand::WireFormatInfo(info) = &command {
                // Both brokers offer the same.
                let offered = WireFormatOptions::parse(info).unwrap();
                let agreed = negotiate(&offered, &offered);
                decoder.switch(&agreed);
                decoder.allow_frames_of(agreed.frame_bytes_max);
                encoder.switch(&agreed);
            }
        }
        passed
    }
}

fn subject(structure: Option<&AnyStructure<'_>>) -> Option<MissedAdvisory> {
    match structure? {
        AnyStructure::Command(OpenwireCommand::ConsumerInfo(_)) => {
            Some(MissedAdvisory::NewConsumer)
        }
        AnyStructure::Command(OpenwireCommand::RemoveInfo(_)) => {
            Some(MissedAdvisory::RemovedConsumer)
        }
        _ => None,
    }
}
