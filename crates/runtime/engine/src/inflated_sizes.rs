//! Tells the broker how large a compressed body becomes for a receiver. The subscribers of a message share the answer.

use std::cell::{Cell, OnceCell};

use broker::id::{MessageRef, SessionId};
use broker::record::Record;
use formats::inflation;
use formats::language::StoredLanguage;
use gateway::frontend::Protocol;

const SLOTS: u64 = 1024;

type MeasuredMessage = Cell<Option<(MessageRef, u64)>>;

/// The last measured messages of one lead.
#[derive(Default)]
pub(crate) struct InflatedSizes(OnceCell<Box<[MeasuredMessage]>>);

impl InflatedSizes {
    /// 0 if the receiver gets the body as it is stored.
    #[inline]
    pub fn of(&self, message: MessageRef, record: &[u8], receiver: SessionId) -> u64 {
        let is_possible = match Record::language_of(record).map(StoredLanguage::with_id) {
            Some(StoredLanguage::Openwire) => true,
            Some(StoredLanguage::Rocketmq) => Protocol::of(receiver) != Some(Protocol::Rocketmq),
            Some(
                StoredLanguage::Amqp
                | StoredLanguage::Amqp10
                | StoredLanguage::Mqtt
                | StoredLanguage::Note,
            )
            | None => false,
        };
        if is_possible
            && let Ok(record) = Record::decode(record)
            && inflation::looks_deflated(&record)
        {
            return self.measure(message, &record, receiver);
        }
        0
    }

    #[cold]
    fn measure(&self, message: MessageRef, record: &Record<'_>, receiver: SessionId) -> u64 {
        let is_inflated = Protocol::of(receiver).is_some_and(|protocol| {
            protocol != Protocol::Openwire
                || StoredLanguage::of(record) != StoredLanguage::Openwire
                || inflation::is_openwire_map(record)
        });
        if !is_inflated {
            return 0;
        }
        let slots = (self.0).get_or_init(|| (0..SLOTS).map(|_| Cell::new(None)).collect());
        // The messages of one log entry get neighbouring slots.
        let number = (message.index().0.wrapping_mul(67)).wrapping_add(message.slot().into());
        let slot = &slots[(number % SLOTS) as usize];
        let known = slot.get().filter(|(known, _)| *known == message);
        let bytes = known.map_or_else(|| inflation::inflated_bytes(record), |(_, bytes)| bytes);
        slot.set(Some((message, bytes)));
        bytes
    }
}
