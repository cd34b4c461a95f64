//! Gives the entries of a Publish to the broker, in runs.
//!
//! A run is all consecutive entries that need no decompressor, or one compressed batch. Rights, flow control and the
//! publisher are looked at once for a run. A frame that must wait is copied, so that it continues without the client.
//! A bad entry is refused with the rest of its frame, so that the ids of the frame have no gap.
//!
//! A publisher with a name is dropped after a refused entry. Otherwise its sequence would pass that entry, and the
//! next attempt would be confirmed as a duplicate.

use broker::limits_met::Limit;
use broker::record::Envelope;
use broker::streams::{AppendedEntry, AppendedMessages, PackedMessages, StreamAppend};
use broker::work::cost;
use formats::language::UNCHECKED_AMQP10;
use gateway::common_limits;
use stream::{
    StreamBody, StreamCode, StreamEntries, StreamEntry, StreamMessages, StreamPublish,
    StreamUnpacker,
};

use crate::confirms::UnconfirmedRun;
use crate::connection::StreamConnection;
use crate::input::StreamWait;
use crate::limits::{FILTER_VALUE_BYTES_MAX, UNPACKER_START_BYTES};
use crate::settings::StreamSettings;
use crate::shared::{StreamScope, shown};
use crate::token::StreamToken;

/// What a message needs in memory besides its bytes, and what a record needs besides its names.
const MESSAGE_OVERHEAD_BYTES: usize = 24;
const RECORD_OVERHEAD_BYTES: usize = 128;

/// The rest of a Publish that waits.
pub(crate) struct UnfinishedFrame {
    publisher: u8,
    bytes: Vec<u8>,
    /// The entries that are left are the last ones of `bytes`.
    bytes_left: usize,
    entries_left: usize,
    has_filters: bool,
    /// That of the first entry.
    unpacker: Option<StreamUnpacker>,
}

impl UnfinishedFrame {
    /// The size of its copy of the frame.
    pub fn held_bytes(&self) -> usize {
        self.bytes.len()
    }
}

/// Why an entry is refused. The text is for the operator's log.
type EntryFault = (StreamCode, &'static str);

fn limit_of(why: &str) -> Option<Limit> {
    match why {
        LARGE_MESSAGE => Some(common_limits::MESSAGE_BYTES),
        LARGE_BATCH => Some(Limit::set_by(
            "bytes of a sub-entry batch",
            "stream.max_uncompressed_sub_entry_batch_size",
        )),
        LONG_FILTER => Some(Limit::NAME),
        _ => None,
    }
}

const LONG_FILTER: &str = "a filter value is too long";
const LARGE_BATCH: &str = "a batch is too large";
const LARGE_MESSAGE: &str = "a message is larger than amqp.max_message_size";

impl StreamConnection {
    pub fn publish(&mut self, publish: StreamPublish<'_>, scope: &mut StreamScope<'_, '_>) {
        let StreamPublish {
            publisher,
            mut entries,
        } = publish;
        let mut unpacker = None;
        self.take_entries(publisher, &mut entries, &mut unpacker, scope);
        if entries.len() > 0 {
            self.unfinished = Some(Box::new(UnfinishedFrame {
                publisher,
                bytes: entries.bytes().to_vec(),
                bytes_left: entries.bytes().len(),
                entries_left: entries.len(),
                has_filters: entries.has_filters(),
                unpacker,
            }));
        }
    }

    /// Must not be called for an event: the refusal of an earlier run may be among those that follow.
    pub fn continue_frame(&mut self, scope: &mut StreamScope<'_, '_>) {
        let Some(mut frame) = self.unfinished.take() else {
            return;
        };
        let rest = &frame.bytes[frame.bytes.len() - frame.bytes_left..];
        let mut entries = StreamEntries::resume(rest, frame.entries_left, frame.has_filters);
        self.take_entries(frame.publisher, &mut entries, &mut frame.unpacker, scope);
        (frame.bytes_left, frame.entries_left) = (entries.bytes().len(), entries.len());
        self.unfinished = Some(frame).filter(|it| it.entries_left > 0);
    }

    /// The shared room has reserved the bytes for which the connection has waited.
    pub fn admitted(&mut self, bytes: usize) {
        (self.reserved_bytes, self.wait) = (bytes, None);
    }

    /// It was the first in the unpacker's line.
    pub fn called_to_unpack(&mut self, scope: &mut StreamScope<'_, '_>) {
        self.is_next_to_unpack = true;
        self.end_wait(&StreamWait::Unpacker);
        self.continue_frame(scope);
    }

    /// Takes entries until none is left, or the connection waits.
    fn take_entries(
        &mut self,
        publisher: u8,
        entries: &mut StreamEntries<'_>,
        unpacker: &mut Option<StreamUnpacker>,
        scope: &mut StreamScope<'_, '_>,
    ) {
        while self.wait.is_none()
            && let Some(first) = { *entries }.next()
        {
            if let Err((code, why)) = self.take_run(publisher, first, entries, unpacker, scope) {
                *unpacker = None;
                self.refuse_entries(publisher, entries, (code, why), scope);
            }
        }
    }

    fn take_run(
        &mut self,
        publisher: u8,
        first: StreamEntry<'_>,
        entries: &mut StreamEntries<'_>,
        unpacker: &mut Option<StreamUnpacker>,
        scope: &mut StreamScope<'_, '_>,
    ) -> Result<(), EntryFault> {
        let compressed = match first.body {
            StreamBody::Batch(batch) if batch.codec != 0 => Some(batch),
            StreamBody::Batch(_) | StreamBody::Message(_) => None,
        };
        let bytes_max = scope
            .shared
            .settings
            .stream
            .max_uncompressed_sub_entry_batch_size;
        let bytes = compressed.map_or(entries.bytes().len(), |it| {
            it.unpacked_bytes.min(bytes_max) as usize
        });
        self.wait = self.reserve(bytes.max(1), scope);
        if self.wait.is_some() {
            self.probe_later(scope);
            return Ok(());
        }
        match self.publishers.get(&publisher) {
            None => return Err((StreamCode::PUBLISHER_DOES_NOT_EXIST, "no such publisher")),
            Some(known) if known.has_gap => {
                return Err((
                    StreamCode::STREAM_NOT_AVAILABLE,
                    "an earlier message was refused",
                ));
            }
            Some(_) => {}
        }
        let Some(batch) = compressed else {
            return self.append(publisher, entries, None, scope);
        };

        let allowance = &mut scope.shared.unpacking;
        // Connections take turns with their batches.
        if allowance.is_used_up()
            || !std::mem::take(&mut self.is_next_to_unpack) && !allowance.line.is_empty()
        {
            allowance.line.push_back(self.session);
            self.wait = Some(StreamWait::Unpacker);
            return Ok(());
        }
        let mut current = match unpacker.take() {
            Some(begun) => begun,
            None => {
                allowance.spend(UNPACKER_START_BYTES);
                StreamUnpacker::new(&batch, bytes_max).map_err(|bad| (bad.code, bad.text))?
            }
        };
        if current
            .step(&mut allowance.left)
            .map_err(|bad| (bad.code, bad.text))?
        {
            return self.append(publisher, entries, Some(current.messages()), scope);
        }
        // No other batch begins before this one has ended.
        allowance.left = 0;
        allowance.line.push_front(self.session);
        (*unpacker, self.wait) = (Some(current), Some(StreamWait::Unpacker));
        Ok(())
    }

    /// Reserves the memory for the next run, or says what that waits for.
    fn reserve(&mut self, bytes: usize, scope: &mut StreamScope<'_, '_>) -> Option<StreamWait> {
        let shared = &mut *scope.shared;
        if self.reserved_bytes > 0 {
            None
        } else if scope.shell.alarms(scope.cx).any() {
            let topology = scope.cx.topology;
            if topology.is_full(scope.cx.names.namespace()) {
                topology.limit_met(self.session, Limit::STORED_BYTES);
            }
            Some(StreamWait::Alarm)
        } else if !scope.cx.may_publish(self.session) {
            Some(StreamWait::Alarm)
        } else if self.unconfirmed.is_full(&shared.settings) {
            Some(StreamWait::FewerConfirms)
        } else if shared.room.reserve(self.session, bytes) {
            self.reserved_bytes = bytes;
            None
        } else {
            Some(StreamWait::Room)
        }
    }

    /// `unpacked` has the messages of the first entry, if that is compressed. Only a bad first entry is an error.
    fn append<'e: 'm, 'm>(
        &mut self,
        id: u8,
        entries: &mut StreamEntries<'e>,
        unpacked: Option<StreamMessages<'m>>,
        scope: &mut StreamScope<'_, '_>,
    ) -> Result<(), EntryFault> {
        let (publisher, cx, shared) = (&self.publishers[&id], &mut *scope.cx, &mut *scope.shared);
        let permit = self
            .rights
            .permit_stream_publish(&publisher.stream_name, cx);
        let permit = permit.map_err(|_| {
            (
                StreamCode::ACCESS_REFUSED,
                "the user may not write to the stream",
            )
        })?;
        let envelope = Envelope {
            namespace: self.namespace,
            persistent: true,
            ..Envelope::new(UNCHECKED_AMQP10, "", &publisher.stream_name, cx.now)
        };
        let append = StreamAppend {
            token: StreamToken::Run(self.unconfirmed.next_number()).into(),
            stream: publisher.stream,
            envelope: &envelope,
            publisher: publisher.sequence.as_ref(),
        };

        let (settings, sizes, ids) = (
            &shared.settings,
            &mut shared.producers,
            &mut self.unconfirmed.ids,
        );
        let (ids_before, mut messages, mut bytes, mut records, mut filter) =
            (ids.len(), 0, 0, 1, None);
        let mut take = |unpacked: Option<StreamMessages<'m>>| {
            let mut rest = *entries;
            let Some(entry) = rest.next() else {
                return Ok(None);
            };
            let Some((appended, batch)) = checked(entry, unpacked, settings)? else {
                return Ok(None);
            };
            let mut count = |message: &[u8]| {
                (messages, bytes) = (messages + 1, bytes + message.len());
                sizes.publish(message.len(), true);
            };
            match entry.body {
                StreamBody::Message(message) => count(message),
                StreamBody::Batch(_) => batch.into_iter().flatten().for_each(count),
            }
            records += usize::from(std::mem::replace(&mut filter, entry.filter) != entry.filter);
            ids.push_back(entry.id);
            *entries = rest;
            Ok::<_, EntryFault>(Some(appended))
        };
        let first = take(unpacked)?;
        let others = std::iter::from_fn(|| unpacked.is_none().then(|| take(None).ok()?)?);
        let allowed = usize::try_from(cx.publishable_messages(self.session)).unwrap_or(usize::MAX);
        cx.commands.append(
            self.session,
            permit,
            append,
            first
                .into_iter()
                .chain(others.take(allowed.saturating_sub(1))),
        );

        cx.count_publish(self.session, messages, bytes);
        let price = messages as u64 * cost::PACKED + records as u64 * cost::COMMAND;
        cx.topology.work().charge(price);
        for counters in [&mut self.counters, &mut shared.traffic] {
            counters.published += messages as u64;
            counters.published_bytes += bytes as u64;
        }
        shared.producers.destinations += messages as u64;
        let record_bytes =
            RECORD_OVERHEAD_BYTES + publisher.stream_name.len() + filter.map_or(0, <[u8]>::len);
        let run = UnconfirmedRun {
            publisher: id,
            entries: self.unconfirmed.ids.len() - ids_before,
            messages: messages as u64,
            bytes: bytes + messages * MESSAGE_OVERHEAD_BYTES + records * record_bytes,
            code: None,
        };
        self.add_run(run, scope);
        Ok(())
    }

    fn refuse_entries(
        &mut self,
        publisher: u8,
        entries: &mut StreamEntries<'_>,
        (code, why): EntryFault,
        scope: &mut StreamScope<'_, '_>,
    ) {
        scope.cx.count_error(self.session, limit_of(why).as_ref());
        let price = entries.len() as u64 * cost::PACKED;
        scope.cx.topology.work().charge(price);
        if let Some(known) = self.publishers.get(&publisher) {
            let (client, stream) = (self.peer.remote, &known.stream_name);
            scope.warn(|| {
                format!(
                    "messages of stream client {client} to {:?} are refused: {why}",
                    shown(stream)
                )
            });
        }
        let run = UnconfirmedRun {
            publisher,
            entries: entries.len(),
            messages: 0,
            bytes: entries.len() * MESSAGE_OVERHEAD_BYTES,
            code: Some(code),
        };
        self.unconfirmed.ids.extend(entries.map(|entry| entry.id));
        self.add_run(run, scope);
    }
}

/// An entry as the broker takes it, with the messages of a batch. `None`: it must be unpacked first.
#[inline]
fn checked<'m>(
    entry: StreamEntry<'m>,
    unpacked: Option<StreamMessages<'m>>,
    settings: &StreamSettings,
) -> Result<Option<(AppendedEntry<'m>, Option<StreamMessages<'m>>)>, EntryFault> {
    let bad = |why| (StreamCode::PRECONDITION_FAILED, why);
    let check_size = |message: &[u8]| match message.len() as u64 <= settings.amqp.max_message_size {
        true => Ok(()),
        false => Err(bad(LARGE_MESSAGE)),
    };
    // As in RabbitMQ, an empty value counts as none.
    let filter_value = match entry.filter {
        None | Some([]) => None,
        Some(value) if value.len() > FILTER_VALUE_BYTES_MAX => {
            return Err(bad(LONG_FILTER));
        }
        Some(value) => Some(str::from_utf8(value).map_err(|_| bad("a filter value is not UTF-8"))?),
    };
    let (messages, batch) = match entry.body {
        StreamBody::Message(message) => {
            check_size(message)?;
            (AppendedMessages::One(message), None)
        }
        StreamBody::Batch(batch) => {
            let Some(all) = unpacked.map(Ok).or_else(|| batch.plain_messages()) else {
                return Ok(None);
            };
            let all = all.map_err(|it| (it.code, it.text))?;
            { all }.try_for_each(check_size)?;
            let packed = PackedMessages::parse(batch.count, all.bytes());
            let packed = packed.filter(|_| {
                batch.unpacked_bytes <= settings.stream.max_uncompressed_sub_entry_batch_size
            });
            (
                AppendedMessages::Packed(packed.ok_or(bad(LARGE_BATCH))?),
                Some(all),
            )
        }
    };
    let publishing_id = entry.id;
    Ok(Some((
        AppendedEntry {
            publishing_id,
            filter_value,
            messages,
        },
        batch,
    )))
}
