//! Shares the conversion of a message between its subscribers, and charges the conversions that are made.
//!
//! A result is kept only if another receiver is expected, so a message with one receiver is never copied. A consumer
//! whose last message went to another one, too, keeps its result at once. Otherwise the first delivery only leaves its
//! key, and the second keeps its result. All others borrow that.
//!
//! Caveats: a key has one slot, so a message whose slot is taken is converted for each delivery. So are the headers of
//! a large one, whose body is borrowed from its record or from a [`LargeConversion`].

use std::any::Any;
use std::cell::{Cell, OnceCell, RefCell};

use broker::event::{CONVERTED_AHEAD_BYTES_MIN, Delivery, Records};
use broker::id::MessageRef;
use broker::record::Record;
use broker::work::{WorkAccount, cost};

use crate::inflation;
use crate::large_conversion::LargeConversion;

const SLOTS: u64 = 4096;
/// No further result is kept beyond this size.
const KEPT_BYTES_MAX: usize = 4 << 20;
const RECORD_BYTES_MAX: usize = 1 << 20;

/// What a message is converted to.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ConvertedForm {
    Amqp,
    /// AMQP 0-9-1 by way of the [common form](crate::convert::PortableMessage).
    ReadableAmqp,
    Amqp10,
    Mqtt,
    Openwire,
    /// What RabbitMQ's dialect of STOMP adds to [`ConvertedForm::ReadableAmqp`].
    Stomp,
    /// ActiveMQ's dialect of STOMP. Small messages take [`ConvertedForm::Openwire`].
    JmsStomp,
    Rocketmq,
}

impl ConvertedForm {
    /// The least in their order.
    pub const FIRST: ConvertedForm = ConvertedForm::Amqp;
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct Key {
    message: MessageRef,
    /// Its place in a packed record, or that of the [part](broker::record_parts) of its queue.
    place: u32,
    form: ConvertedForm,
}

/// The results of one lead. The ids of volatile messages begin again with the next.
#[derive(Default)]
pub struct Conversions {
    slots: OnceCell<Box<[Slot]>>,
    filled: RefCell<Vec<usize>>,
    bytes: Cell<usize>,
    /// Since the last trim: the results that were kept or borrowed, less those that found no room.
    gain: Cell<i64>,
}

#[derive(Default)]
struct Slot {
    /// The last conversion that was not kept, and its receiver.
    seen: Cell<Option<(Key, u64)>>,
    kept: OnceCell<KeptResult>,
    /// A receiver that shares its messages with others. Its number chooses the slot.
    sharing: Cell<Option<u64>>,
}

struct KeptResult {
    key: Key,
    result: Box<dyn Any>,
    /// The receiver that has expected another one, until that has come.
    expecting: Cell<Option<u64>>,
}

/// The access of one delivery to the [`Conversions`]. The default shares and charges nothing.
#[derive(Clone, Copy, Default)]
pub struct Conversion<'a>(Option<(&'a Conversions, &'a WorkAccount, ConversionSource<'a>)>);

#[derive(Clone, Copy)]
enum ConversionSource<'a> {
    Delivered(&'a Delivery, &'a dyn Records),
    /// The number names the reader.
    Read(MessageRef, u64),
}

impl Conversions {
    #[inline]
    pub fn of<'a>(
        &'a self,
        delivery: &'a Delivery,
        records: &'a dyn Records,
        work: &'a WorkAccount,
    ) -> Conversion<'a> {
        let source = ConversionSource::Delivered(delivery, records);
        Conversion(Some((self, work, source)))
    }

    /// For a message that a group reads from a partition.
    #[inline]
    pub fn of_read<'a>(
        &'a self,
        message: MessageRef,
        group: u64,
        work: &'a WorkAccount,
    ) -> Conversion<'a> {
        // The numbers of consumers count up from 0.
        Conversion(Some((self, work, ConversionSource::Read(message, !group))))
    }

    /// Frees the results, unless they were useful since the last call. Each turn must call it.
    pub fn trim(&mut self) {
        if self.gain.take() <= 0
            && let Some(slots) = self.slots.get_mut()
        {
            for at in self.filled.get_mut().drain(..) {
                if let Some(alone) = slots[at].kept.take().and_then(|it| it.expecting.get()) {
                    sharing(slots, alone).set(None);
                }
            }
            self.bytes.set(0);
        }
    }
}

#[inline]
fn sharing(slots: &[Slot], receiver: u64) -> &Cell<Option<u64>> {
    &slots[(receiver % SLOTS) as usize].sharing
}

impl<'a> Conversion<'a> {
    /// What another thread has made of a large body for this receiver.
    #[inline]
    pub fn large(self, record: &Record<'_>) -> Option<&'a LargeConversion> {
        // The limit applies to the record with its envelope.
        if record.native.len() < CONVERTED_AHEAD_BYTES_MIN / 2 && !inflation::looks_deflated(record)
        {
            return None;
        }
        let (_, _, ConversionSource::Delivered(delivery, records)) = self.0? else {
            return None;
        };
        (records.converted(delivery.message, delivery.session)?).downcast_ref()
    }

    /// The shared result. `convert` makes it, and returns it with its size. `None`: the caller converts for itself.
    #[inline]
    pub fn shared<T: 'static>(
        self,
        form: ConvertedForm,
        record: &Record<'_>,
        convert: impl FnOnce() -> (T, usize),
    ) -> Option<&'a T> {
        let (all, work, source) = self.0?;
        let (message, mut place, receiver) = match source {
            ConversionSource::Delivered(it, _) => (it.message, it.packed_at.into(), it.consumer.0),
            ConversionSource::Read(message, reader) => (message, 0, reader),
        };
        if record.envelope.parts.is_some() {
            // Each part has its key at another place in the envelope.
            let (key, native) = (record.envelope.key.as_ptr(), record.native.as_ptr());
            place = native.addr().wrapping_sub(key.addr()) as u32;
        }
        let key = Key {
            message,
            place,
            form,
        };
        // The messages of one log entry get neighbouring slots.
        let entry = message.index().0.wrapping_mul(1567);
        let within = u64::from(place) + form as u64 * 509;
        let at = (message.as_u64().wrapping_add(entry).wrapping_add(within) % SLOTS) as usize;
        let slots = all
            .slots
            .get_or_init(|| (0..SLOTS).map(|_| Slot::default()).collect());
        let (slot, shares) = (&slots[at], sharing(slots, receiver));
        if let Some(kept) = slot.kept.get().filter(|kept| kept.key == key) {
            all.gain.update(|gain| gain + 1);
            if kept.expecting.get() != Some(receiver) {
                kept.expecting.set(None);
                shares.set(Some(receiver));
            }
            return kept.result.downcast_ref();
        }
        work.charge(cost::CONVERSION + cost::bytes(record.native.len().min(RECORD_BYTES_MAX)));
        let first = slot.seen.replace(Some((key, receiver)));
        let first = first.filter(|(seen, first)| *seen == key && *first != receiver);
        if (first.is_none() && shares.get() != Some(receiver))
            || record.native.len() >= RECORD_BYTES_MAX
        {
            return None;
        }
        if let Some((_, first)) = first {
            sharing(slots, first).set(Some(first));
            shares.set(Some(receiver));
        }
        if slot.kept.get().is_some() || all.bytes.get() >= KEPT_BYTES_MAX {
            all.gain.update(|gain| gain - 1);
            return None;
        }
        let (result, bytes) = convert();
        all.bytes.update(|sum| sum + bytes + size_of::<T>());
        all.gain.update(|gain| gain + 1);
        all.filled.borrow_mut().push(at);
        let kept = slot.kept.get_or_init(|| KeptResult {
            key,
            result: Box::new(result),
            expecting: Cell::new(first.is_none().then_some(receiver)),
        });
        kept.result.downcast_ref()
    }
}

#[cfg(test)]
mod tests;
