//! Shares the conversion of a message between its subscribers, and charges the conversions that are made.
//!
//! The first delivery of a message in a form only leaves its key, so a message with one receiver is never copied. The
//! second keeps its result, and all others borrow that.
//!
//! Caveats: a key has one slot, so a message whose slot is taken is converted for each delivery. So is a large one,
//! whose body is borrowed from its record, and one with [parts](broker::record_parts), which differs between queues.

use std::any::Any;
use std::cell::{Cell, OnceCell, RefCell};

use broker::event::Delivery;
use broker::record::Record;
use broker::work::{WorkAccount, cost};

const SLOTS: u64 = 4096;
/// No further result is kept beyond this size.
const KEPT_BYTES_MAX: usize = 4 << 20;
const RECORD_BYTES_MAX: usize = 1 << 20;

/// What a message is converted to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ConvertedForm {
    Amqp,
    /// AMQP 0-9-1 by way of the [common form](crate::convert::PortableMessage).
    ReadableAmqp,
    Amqp10,
    Mqtt,
    Openwire,
    /// What RabbitMQ's dialect of STOMP adds to [`ConvertedForm::ReadableAmqp`].
    Stomp,
}

/// The message, its place in a packed record, and the form.
type Key = (u64, u16, ConvertedForm);

/// The results of one lead. The ids of volatile messages begin again with the next.
#[derive(Default)]
pub struct Conversions {
    slots: OnceCell<Box<[Slot]>>,
    filled: RefCell<Vec<usize>>,
    bytes: Cell<usize>,
    /// Since the last trim: the deliveries that have borrowed a result, less those that found no room for theirs.
    gain: Cell<i64>,
}

#[derive(Default)]
struct Slot {
    seen: Cell<Option<Key>>,
    kept: OnceCell<(Key, Box<dyn Any>)>,
}

/// The access of one delivery to the [`Conversions`]. The default shares and charges nothing.
#[derive(Clone, Copy, Default)]
pub struct Conversion<'a>(Option<(&'a Conversions, &'a WorkAccount, &'a Delivery)>);

impl Conversions {
    #[inline]
    pub fn of<'a>(&'a self, delivery: &'a Delivery, work: &'a WorkAccount) -> Conversion<'a> {
        Conversion(Some((self, work, delivery)))
    }

    /// Frees the results, unless they were useful since the last call. Each turn must call it.
    pub fn trim(&mut self) {
        if self.gain.take() <= 0
            && let Some(slots) = self.slots.get_mut()
        {
            for at in self.filled.get_mut().drain(..) {
                slots[at].kept.take();
            }
            self.bytes.set(0);
        }
    }
}

impl<'a> Conversion<'a> {
    /// The shared result. `convert` makes it, and returns it with its size. `None`: the caller converts for itself.
    #[inline]
    pub fn shared<T: 'static>(
        self,
        form: ConvertedForm,
        record: &Record<'_>,
        convert: impl FnOnce() -> (T, usize),
    ) -> Option<&'a T> {
        let (all, work, delivery) = self.0?;
        let key = (delivery.message.as_u64(), delivery.packed_at, form);
        // The messages of one log entry get neighbouring slots.
        let entry = delivery.message.index().0.wrapping_mul(1567);
        let at = (key
            .0
            .wrapping_add(entry + u64::from(key.1) + form as u64 * 683)
            % SLOTS) as usize;
        let slot = &all
            .slots
            .get_or_init(|| (0..SLOTS).map(|_| Slot::default()).collect())[at];
        if let Some((_, result)) = slot.kept.get().filter(|(kept, _)| *kept == key) {
            all.gain.update(|gain| gain + 1);
            return result.downcast_ref();
        }
        work.charge(cost::CONVERSION + cost::bytes(record.native.len().min(RECORD_BYTES_MAX)));
        if slot.seen.replace(Some(key)) != Some(key)
            || record.native.len() >= RECORD_BYTES_MAX
            || record.envelope.parts.is_some()
        {
            return None;
        }
        if slot.kept.get().is_some() || all.bytes.get() >= KEPT_BYTES_MAX {
            all.gain.update(|gain| gain - 1);
            return None;
        }
        let (result, bytes) = convert();
        all.bytes.update(|sum| sum + bytes + size_of::<T>());
        all.filled.borrow_mut().push(at);
        slot.kept
            .get_or_init(|| (key, Box::new(result)))
            .1
            .downcast_ref()
    }
}

#[cfg(test)]
mod tests {
    use broker::id::{ConsumerId, Index, MessageRef, Position, QueueId, SessionId, ShardId};
    use broker::message_group::InMessageGroup;

    use super::*;
    use crate::amqp::rendering::{AddedHeaders, with_shared, with_shared_readable};
    use crate::amqp10::delivery::{Amqp10Delivery, write_shared};
    use crate::convert::to_openwire;
    use crate::mqtt::delivery::MqttDelivery;
    use crate::mqtt::topics::TopicMapping;
    use crate::samples::RecordSample;

    /// The record in every form.
    fn forms(record: &Record<'_>, name: MessageRef, conversion: Conversion<'_>) -> Vec<String> {
        let (mut forms, mut head) = (Vec::new(), Vec::new());
        let mut look =
            |properties: &[u8], body: &[u8]| forms.push(format!("{properties:?} {body:?}"));
        with_shared(record, AddedHeaders::default(), conversion, &mut look);
        with_shared_readable(record, AddedHeaders::default(), conversion, &mut look);
        for offset in [None, Some(Position(7))] {
            let link = Amqp10Delivery {
                offset,
                ..Amqp10Delivery::default()
            };
            let rest = write_shared(record, &link, conversion, &mut head);
            look(&head, &rest);
        }
        let mqtt = MqttDelivery::shared(record, TopicMapping::Swap, "amq.topic", conversion);
        let openwire = to_openwire::shared(record, name, conversion);
        forms.push(format!("{mqtt:?} {openwire:?}"));
        forms
    }

    #[test]
    fn further_subscribers_get_the_same_message_without_a_conversion() {
        let (mut all, work) = (Conversions::default(), WorkAccount::default());
        let mqtt = RecordSample::published("a/b", &[]);
        let samples = [
            mqtt.through_amqp(),
            mqtt.through_amqp10(),
            mqtt.through_openwire(),
            mqtt.through_rocketmq(),
            mqtt,
        ];
        for subscriber in 0..5 {
            let spent = work.spent();
            for (slot, sample) in (0..).zip(&samples) {
                let (record, message) = (
                    sample.record(),
                    MessageRef::new(ShardId::LOG, Index(9), slot),
                );
                let delivery = Delivery {
                    session: SessionId(subscriber),
                    consumer: ConsumerId(subscriber),
                    queue: QueueId(subscriber),
                    position: Position(0),
                    message,
                    packed_at: 0,
                    redelivered: false,
                    counts: Default::default(),
                    in_message_group: InMessageGroup::No,
                };
                assert_eq!(
                    forms(&record, message, all.of(&delivery, &work)),
                    forms(&record, message, Conversion::default())
                );
            }
            assert_eq!(work.spent() > spent, subscriber < 2);
        }
        for is_kept in [true, false] {
            all.trim();
            assert_eq!(all.bytes.get() > 0, is_kept);
        }
    }
}
