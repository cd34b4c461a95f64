//! Converts large messages for other protocols on threads, once for each format, before they are delivered.
//!
//! ```text
//! a queue asks ──▶ waiting ──▶ running ──▶ done ──▶ the queue delivers, and the front end takes the result
//! ```
//!
//! A conversion keeps its record in memory until the step after its end. Its result stays longer, for further
//! receivers: while one still sends from it, and else for a short time within a limit of bytes.
//!
//! Caveats: without threads, as in a simulation, nothing is converted here. Conversions run in the order of their
//! requests, whoever the users are.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::mpsc::{Receiver, TryRecvError, channel};

use broker::id::{MessageRef, Millis, SessionId};
use broker::record::Record;
use broker::shared_bytes::SharedBytes;
use formats::conversions::ConvertedForm;
use formats::inflation;
use formats::large_conversion::LargeConversion;
use gateway::frontend::{FrontendKind, Protocol};
use store::StoreWaker;

use crate::inflated_sizes::InflatedSizes;

const RUNNING_MAX: usize = 2;
/// The records of unfinished conversions, with their bodies inflated. Beyond it, a queue asks again when one has ended.
const UNFINISHED_BYTES_MAX: usize = 128 << 20;
/// A result is freed if no receiver has asked for it for so long.
const KEPT_MS: u64 = 5000;
const SWEEP_INTERVAL_MS: u64 = 500;
/// The results that no receiver sends from: those that one has asked for, and the others.
const AWAITED_BYTES_MAX: usize = 256 << 20;
const IDLE_BYTES_MAX: usize = 16 << 20;
const IDLE_MAX: usize = 64;
/// With a smaller memory limit, the limits of bytes shrink in proportion. One conversion always fits.
const FULL_MEMORY_BYTES: u64 = 4 << 30;

type ConversionKey = (MessageRef, ConvertedForm);

#[derive(Default)]
pub(crate) struct LargeConversions {
    waker: Option<StoreWaker>,
    /// The requests of this step.
    asked: RefCell<BTreeMap<ConversionKey, (SharedBytes, BTreeSet<SessionId>)>>,
    known: BTreeMap<ConversionKey, KnownConversion>,
    waiting: VecDeque<ConversionKey>,
    running: Vec<(ConversionKey, Receiver<LargeConversion>)>,
    /// The size of the records in `asked`, `waiting` and `running`.
    unfinished_bytes: Cell<usize>,
    /// A result was made or taken since the last sweep.
    has_changed: Cell<bool>,
    /// The time of the last step in which something was known.
    now: Millis,
    /// `None` while nothing is known.
    next_sweep: Option<Millis>,
    /// As of the last step in which something was known.
    memory_limit_bytes: Option<u64>,
    inflated: InflatedSizes,
}

struct KnownConversion {
    /// `None` from the first sweep after the end.
    record: Option<SharedBytes>,
    /// Those that have asked for it, and have not taken it.
    receivers: RefCell<BTreeSet<SessionId>>,
    /// The inner `None`: it has failed, so each front end tries it itself.
    result: Option<Option<LargeConversion>>,
    /// `None` if it was used since the last sweep.
    kept_until: Cell<Option<Millis>>,
}

/// What a record counts until its conversion has ended.
fn unfinished_bytes_of(record: &[u8]) -> usize {
    let inflated = Record::decode(record).map_or(0, |it| inflation::inflated_bytes_max(&it));
    record.len() + inflated as usize
}

/// `None` for the receivers that get no messages from [`LargeConversion`].
fn form_for(receiver: SessionId) -> Option<ConvertedForm> {
    match Protocol::of(receiver)? {
        Protocol::Amqp => Some(ConvertedForm::Amqp),
        Protocol::Amqp10 => Some(ConvertedForm::Amqp10),
        Protocol::Mqtt => Some(ConvertedForm::Mqtt),
        Protocol::Openwire => Some(ConvertedForm::Openwire),
        Protocol::Stomp if FrontendKind::of_session(receiver) == Some(FrontendKind::Amqp) => {
            Some(ConvertedForm::ReadableAmqp)
        }
        Protocol::Stomp => Some(ConvertedForm::JmsStomp),
        Protocol::Rocketmq | Protocol::Stream => None,
    }
}

impl LargeConversions {
    /// A thread calls `waker` when [`LargeConversions::collect`] has something to do.
    pub fn new(waker: StoreWaker) -> LargeConversions {
        LargeConversions {
            waker: Some(waker),
            ..LargeConversions::default()
        }
    }

    /// Forgets all conversions. The ids of volatile messages begin again with the next lead.
    pub fn clear(&mut self) {
        *self = LargeConversions {
            waker: self.waker.take(),
            ..LargeConversions::default()
        };
    }

    /// For [`Records::awaits_conversion`](broker::event::Records::awaits_conversion). `share` returns `record`.
    pub fn awaits(
        &self,
        (message, receiver): (MessageRef, SessionId),
        record: &[u8],
        share: impl FnOnce() -> Option<SharedBytes>,
    ) -> bool {
        let Some(form) = self.waker.as_ref().and(form_for(receiver)) else {
            return false;
        };
        if let Some(known) = self.known.get(&(message, form)) {
            known.receivers.borrow_mut().insert(receiver);
            known.kept_until.set(None);
            return known.result.is_none();
        }
        let is_needed =
            Record::decode(record).is_ok_and(|it| LargeConversion::is_needed(&it, form));
        let Some(record) = is_needed.then(share).flatten() else {
            return false;
        };
        if self.unfinished_bytes.get() < self.scaled(UNFINISHED_BYTES_MAX) {
            let (key, mut asked) = ((message, form), self.asked.borrow_mut());
            let (_, receivers) = asked.entry(key).or_insert_with(|| {
                self.unfinished_bytes
                    .update(|sum| sum + unfinished_bytes_of(&record));
                (record, BTreeSet::new())
            });
            receivers.insert(receiver);
        }
        true
    }

    /// For [`Records::inflated_bytes`](broker::event::Records::inflated_bytes). It is exact once the conversion is
    /// done.
    #[inline]
    pub fn inflated_bytes(&self, message: MessageRef, record: &[u8], receiver: SessionId) -> u64 {
        match self.inflated.of(message, record, receiver) {
            0 => 0,
            estimate => self
                .changed_bytes(message, receiver)
                .map_or(estimate, |it| it as u64),
        }
    }

    fn changed_bytes(&self, message: MessageRef, receiver: SessionId) -> Option<usize> {
        let known = self.known.get(&(message, form_for(receiver)?))?;
        known.result.as_ref()?.as_ref()?.changed_bytes()
    }

    /// The result for a receiver that gets its message now.
    pub fn take(&self, message: MessageRef, receiver: SessionId) -> Option<&LargeConversion> {
        let known = self.known.get(&(message, form_for(receiver)?))?;
        known.receivers.borrow_mut().remove(&receiver);
        self.has_changed.set(true);
        known.result.as_ref()?.as_ref()
    }

    fn of_message(&self, message: MessageRef) -> impl Iterator<Item = &KnownConversion> {
        let later = self.known.range((message, ConvertedForm::FIRST)..);
        later.map_while(move |(key, known)| (key.0 == message).then_some(known))
    }

    /// A record that a cache may have evicted during its conversion.
    #[cold]
    pub fn record(&self, message: MessageRef) -> Option<&[u8]> {
        self.of_message(message).find_map(|it| it.record.as_deref())
    }

    /// A part of such a record, or of a converted body.
    #[cold]
    pub fn share(&self, message: MessageRef, part: &[u8]) -> Option<SharedBytes> {
        self.of_message(message).find_map(|known| {
            let converted = || known.result.as_ref()?.as_ref()?.share(part);
            (known.record.as_ref().and_then(|it| it.share(part))).or_else(converted)
        })
    }

    /// Takes the results of the threads. `true`: there was one.
    #[inline]
    pub fn collect(&mut self) -> bool {
        let before = self.running.len();
        self.running.retain(|(key, running)| {
            let result = match running.try_recv() {
                Err(TryRecvError::Empty) => return true,
                received => received.ok(),
            };
            let known = self.known.get_mut(key).expect("a running one is kept");
            known.result = Some(result);
            let bytes = known.record.as_deref().map_or(0, unfinished_bytes_of);
            self.unfinished_bytes.update(|sum| sum - bytes);
            self.has_changed.set(true);
            known.kept_until.set(None);
            false
        });
        self.running.len() < before
    }

    /// Starts conversions. Must be called at the end of each step.
    #[inline]
    pub fn advance(&mut self, now: Millis, memory_limit_bytes: Option<u64>) {
        if self.next_sweep.is_some() || !self.asked.get_mut().is_empty() {
            self.memory_limit_bytes = memory_limit_bytes;
            self.advance_known(now);
        }
    }

    /// Frees records and results. Must be called when the events of a step are delivered.
    #[inline]
    pub fn trim(&mut self) {
        if (self.next_sweep).is_some_and(|at| self.has_changed.take() || at <= self.now) {
            self.sweep();
        }
    }

    /// When the next step is due.
    pub fn deadline(&self) -> Option<Millis> {
        self.next_sweep
    }

    fn scaled(&self, bytes_max: usize) -> usize {
        let limit = self.memory_limit_bytes.unwrap_or(FULL_MEMORY_BYTES);
        let scaled = bytes_max as u64 * limit.min(FULL_MEMORY_BYTES) / FULL_MEMORY_BYTES;
        (scaled as usize).max(1)
    }

    #[cold]
    fn advance_known(&mut self, now: Millis) {
        self.now = now;
        self.next_sweep.get_or_insert(now.plus(SWEEP_INTERVAL_MS));
        for (key, (record, receivers)) in self.asked.take() {
            let known = KnownConversion {
                record: Some(record),
                receivers: receivers.into(),
                result: None,
                kept_until: Cell::new(None),
            };
            self.known.insert(key, known);
            self.waiting.push_back(key);
        }
        while self.running.len() < RUNNING_MAX
            && let Some(key) = self.waiting.pop_front()
        {
            self.start(key);
        }
    }

    fn start(&mut self, key: ConversionKey) {
        let record = self.known[&key].record.clone();
        let record = record.expect("it is kept until it is converted");
        let (sender, result) = channel();
        self.running.push((key, result));
        let waking = WakeAtDrop(self.waker.clone());
        let convert = move || {
            // After a panic, too, the sender is dropped before the event loop is woken.
            let _waking = waking;
            let sender = sender;
            if let Ok(record) = Record::decode(&record) {
                let _ = sender.send(LargeConversion::new(&record, key.1));
            }
        };
        let thread = std::thread::Builder::new().name("conversion".into());
        if let Err(error) = thread.spawn(convert) {
            tracing::warn!("a large message is converted without a thread: {error}");
        }
    }

    #[cold]
    fn sweep(&mut self) {
        let (now, mut idle, mut awaited) = (self.now, 0, 0);
        let mut awaited_room = self.scaled(AWAITED_BYTES_MAX);
        let mut idle_room = self.scaled(IDLE_BYTES_MAX);
        self.known.retain(|_, known| {
            let Some(result) = &known.result else {
                return true;
            };
            known.record = None;
            let until = known.kept_until.get().unwrap_or(now.plus(KEPT_MS));
            known.kept_until.set(Some(until));
            if result.as_ref().is_some_and(LargeConversion::is_shared) {
                return true;
            }
            let is_idle = known.receivers.get_mut().is_empty();
            let room = if is_idle {
                &mut idle_room
            } else {
                &mut awaited_room
            };
            let bytes = result.as_ref().map_or(0, LargeConversion::memory_bytes);
            let fits = bytes <= *room || !is_idle && awaited == 0;
            let is_kept = now < until && fits && (!is_idle || idle < IDLE_MAX);
            if is_kept {
                *room = room.saturating_sub(bytes);
                idle += usize::from(is_idle);
                awaited += usize::from(!is_idle);
            }
            is_kept
        });
        self.next_sweep = (!self.known.is_empty()).then(|| now.plus(SWEEP_INTERVAL_MS));
    }
}

struct WakeAtDrop(Option<StoreWaker>);

impl Drop for WakeAtDrop {
    fn drop(&mut self) {
        if let Some(wake) = &self.0 {
            wake();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use broker::id::{Index, ShardId};
    use broker::record::Envelope;
    use formats::language::StoredLanguage;

    use super::*;

    /// An AMQP message with a text that Java encodes differently.
    fn text_record(characters: usize) -> SharedBytes {
        let (properties, body) = (b"\x80\0\x0atext/plain", "😀".repeat(characters));
        let envelope = Envelope {
            body: properties.len() as u32..(properties.len() + body.len()) as u32,
            ..Envelope::new(StoredLanguage::Amqp.id(), "", "q", Millis(1))
        };
        let mut record = Vec::new();
        envelope.encode(&mut record);
        record.extend_from_slice(properties);
        record.extend_from_slice(body.as_bytes());
        SharedBytes::whole(Arc::new(record))
    }

    #[test]
    fn all_receivers_share_one_conversion_which_is_freed_after_them() {
        let (wake, woken) = channel();
        let mut all = LargeConversions::new(Arc::new(move || wake.send(()).unwrap()));
        let (message, record) = (
            MessageRef::new(ShardId::LOG, Index(9), 0),
            text_record(1 << 18),
        );
        let awaits = |all: &LargeConversions, receiver| {
            all.awaits((message, receiver), &record, || Some(record.clone()))
        };
        let receivers = Vec::from_iter((0..100).map(|number| Protocol::Openwire.session(number)));
        assert!(!awaits(&all, Protocol::Amqp.session(1)));
        assert!(receivers.iter().all(|it| awaits(&all, *it)));
        all.advance(Millis(0), None);
        assert_eq!((all.running.len(), all.waiting.len()), (1, 0));
        woken.recv().unwrap();
        assert!(all.collect() && all.record(message).is_some());

        let decoded = Record::decode(&record).unwrap();
        let mut bodies = Vec::new();
        for receiver in receivers {
            assert!(!awaits(&all, receiver));
            let body = all.take(message, receiver).unwrap().body(&decoded);
            bodies.push(all.share(message, body).unwrap());
            all.advance(Millis(1), None);
            all.trim();
        }
        assert!(all.record(message).is_none());
        assert!(bodies.iter().all(|it| it.as_ptr() == bodies[0].as_ptr()));
        assert_eq!(bodies[0].len(), 6 << 18);

        all.advance(Millis(2 * KEPT_MS), None);
        all.trim();
        assert!(all.deadline().is_some(), "it is still being sent");
        drop(bodies);
        all.advance(all.deadline().unwrap(), None);
        all.trim();
        assert!(all.known.is_empty() && all.deadline().is_none());
    }

    #[test]
    fn a_small_memory_limit_keeps_one_result_for_waiting_receivers() {
        for (limit, kept) in [(None, 3), (Some(16 << 20), 1)] {
            let (wake, woken) = channel();
            let mut all = LargeConversions::new(Arc::new(move || wake.send(()).unwrap()));
            let (record, receiver) = (text_record(1 << 18), Protocol::Openwire.session(1));
            for slot in 0..3 {
                let message = MessageRef::new(ShardId::LOG, Index(9), slot);
                assert!(all.awaits((message, receiver), &record, || Some(record.clone())));
                all.advance(Millis(0), limit);
                woken.recv().unwrap();
                assert!(all.collect());
                all.trim();
            }
            assert_eq!(all.known.len(), kept);
        }
    }
}
