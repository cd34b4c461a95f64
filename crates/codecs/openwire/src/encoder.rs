//! Encodes the commands that a peer receives.

use crate::Unencodable;
use crate::cache::MarshalCache;
use crate::canonical::{CanonicalMessageRef, CanonicalReader, Stamp};
use crate::command::OpenwireCommand;
use crate::commands::{Message, MessageDispatch};
use crate::frame::SIZE_PREFIX_BYTES;
use crate::ids::{ConsumerId, Destination};
use crate::loose::LooseWriter;
use crate::map_text::MapText;
use crate::negotiate::{Negotiated, VERSION_MAX};
use crate::opened_record::OpenedRecord;
use crate::schema::{BaseCommand, Structure};
use crate::tight::{BitWriter, TightWriter};
use crate::writer::{ContentGap, OpenwireWriter, WriteState};

/// Type code of MessageDispatch.
const MESSAGE_DISPATCH: u8 = 21;

/// Since this version the fields of a message are the same as in the canonical version, except in
/// its data structure.
const MESSAGE_LAYOUT_VERSION: i32 = 10;

/// All type codes are smaller.
const CODES: usize = 128;

/// Encodes the commands for one peer.
///
/// Starts with loose encoding and no cache; [`OpenwireEncoder::switch`] applies the negotiated
/// options. All encoded frames must be sent in this order, since the peer's cache depends on it.
#[derive(Debug)]
pub struct OpenwireEncoder {
    state: WriteState,
    tight: Option<Tight>,
    frame_bytes_max: usize,
    map_text: MapText,
    /// Reads stored records that cannot be copied for this peer. Boxed, since few peers need it.
    records: Option<Box<CanonicalReader>>,
}

#[derive(Debug)]
struct Tight {
    bits: BitWriter,
    /// Size in bytes of the last boolean stream, by type code. Each frame leaves a gap of this size
    /// for it, and its content is moved only if the size has changed.
    gaps: [u8; CODES],
}

impl Default for OpenwireEncoder {
    fn default() -> Self {
        Self::new()
    }
}

impl OpenwireEncoder {
    /// An encoder for a new connection.
    pub fn new() -> Self {
        Self {
            state: WriteState::new(VERSION_MAX),
            tight: None,
            frame_bytes_max: usize::MAX,
            map_text: MapText::default(),
            records: None,
        }
    }

    /// Applies the negotiated encoding to all following frames.
    pub fn switch(&mut self, negotiated: &Negotiated) {
        self.state.version = negotiated.version;
        self.state.stack_traces = negotiated.stack_traces;
        self.state.cache = negotiated.cache_slots.map(MarshalCache::new);
        self.frame_bytes_max = negotiated.frame_bytes_max;
        self.map_text = negotiated.map_text;
        self.tight = negotiated.tight_encoding.then(|| Tight {
            bits: BitWriter::default(),
            gaps: [1; CODES],
        });
    }

    /// Keeps the ids of XA transactions out of the negotiated cache. A broker rarely sends one twice, and they
    /// would fill the cache of every consumer.
    pub fn skip_xids_in_cache(&mut self) {
        if let Some(cache) = &mut self.state.cache {
            cache.skips_xids = true;
        }
    }

    /// Appends the frame of `command` to `out`. On an error `out` is unchanged.
    pub fn encode(
        &mut self,
        command: &OpenwireCommand<'_>,
        out: &mut Vec<u8>,
    ) -> Result<(), Unencodable> {
        self.encode_structure(command, out)
    }

    /// Appends the frame of a delivery. The maps of its message are rewritten for this peer if
    /// necessary.
    pub fn encode_dispatch(
        &mut self,
        mut dispatch: MessageDispatch<'_>,
        out: &mut Vec<u8>,
    ) -> Result<(), Unencodable> {
        if let Some(message) = &mut dispatch.message {
            self.rewrite_maps(message);
        }
        self.encode_structure(&dispatch, out)
    }

    /// Like [`OpenwireEncoder::encode_dispatch`] for a message whose content lacks its last `bytes`, which the caller
    /// inserts. Returns the number of written bytes that follow them. The content must not be a map.
    pub fn encode_dispatch_around(
        &mut self,
        dispatch: MessageDispatch<'_>,
        bytes: usize,
        out: &mut Vec<u8>,
    ) -> Result<usize, Unencodable> {
        self.state.gap = Some(ContentGap {
            bytes,
            offset: None,
        });
        let written = self.encode_dispatch(dispatch, out);
        let offset = self.state.gap.take().and_then(|gap| gap.offset);
        written.map(|()| offset.map_or(0, |offset| out.len() - offset))
    }

    /// Appends the frame of a message for another broker. Its maps are rewritten for this peer if necessary.
    pub fn encode_message(
        &mut self,
        mut message: Message<'_>,
        out: &mut Vec<u8>,
    ) -> Result<(), Unencodable> {
        self.rewrite_maps(&mut message);
        self.encode_structure(&message, out)
    }

    pub(crate) fn rewrite_maps(&self, message: &mut Message<'_>) {
        let (properties, content) = (&message.marshalled_properties, &message.content);
        let rewritten = self.map_text.rewrite(
            message.kind,
            properties.as_deref(),
            content.as_deref(),
            message.compressed,
        );
        rewritten.apply(message);
    }

    /// Delivers a stored record to a consumer, with the fields of `stamp` overridden.
    ///
    /// For peers with loose encoding and no cache the record is copied. For all others it is
    /// decoded, without copying its content, and encoded again.
    pub fn encode_record(
        &mut self,
        consumer_id: &ConsumerId,
        destination: &Destination,
        record: &[u8],
        stamp: &Stamp,
        out: &mut Vec<u8>,
    ) -> Result<(), Unencodable> {
        let opened = self.open(record)?;
        self.encode_opened(consumer_id, destination, opened, stamp, out)
    }

    /// Decodes a stored record as far as a delivery to this peer requires.
    pub fn open<'a>(&mut self, record: &'a [u8]) -> Result<OpenedRecord<'a>, Unencodable> {
        let is_plain = self.tight.is_none()
            && self.state.cache.is_none()
            && self.state.version >= MESSAGE_LAYOUT_VERSION;
        if is_plain {
            let message = CanonicalMessageRef::parse(record).map_err(Unencodable::Record)?;
            let is_same_structure = self.state.version == VERSION_MAX && !self.state.stack_traces;
            let rewritten = self.map_text.rewrite(
                message.kind,
                message.marshalled_properties,
                message.content,
                message.compressed,
            );
            let has_same_fields = is_same_structure || !message.has_data_structure();
            if has_same_fields && rewritten.is_nothing() {
                return Ok(OpenedRecord::InPlace(message));
            }
        }
        let records = self.records.get_or_insert_default();
        let message = records.decode(record).map_err(Unencodable::Record)?;
        Ok(OpenedRecord::Whole(message))
    }

    /// Like [`OpenwireEncoder::encode_record`], for a record from [`OpenwireEncoder::open`].
    pub fn encode_opened(
        &mut self,
        consumer_id: &ConsumerId,
        destination: &Destination,
        opened: OpenedRecord<'_>,
        stamp: &Stamp,
        out: &mut Vec<u8>,
    ) -> Result<(), Unencodable> {
        let mut message = match opened {
            OpenedRecord::InPlace(message) => {
                return self.copy_record(consumer_id, destination, &message, stamp, out);
            }
            OpenedRecord::Whole(message) => message,
        };
        stamp.apply(&mut message);
        let dispatch = MessageDispatch {
            base: BaseCommand::default(),
            consumer_id: Some(consumer_id.clone()),
            destination: Some(destination.clone()),
            message: Some(message),
            redelivery_counter: stamp.redelivery_counter,
        };
        self.encode_dispatch(dispatch, out)
    }

    fn copy_record(
        &mut self,
        consumer_id: &ConsumerId,
        destination: &Destination,
        message: &CanonicalMessageRef<'_>,
        stamp: &Stamp,
        out: &mut Vec<u8>,
    ) -> Result<(), Unencodable> {
        let start = out.len();
        out.extend([0; SIZE_PREFIX_BYTES]);
        out.push(MESSAGE_DISPATCH);
        let mut writer = LooseWriter::new(out, &mut self.state);
        let written = writer
            .base(&BaseCommand::default())
            .and_then(|()| writer.nested_ref(Some(consumer_id)))
            .and_then(|()| writer.nested_ref(Some(destination)))
            .and_then(|()| {
                writer.flag(true);
                message.copy_stamped(stamp, writer.out);
                writer.int(&stamp.redelivery_counter)
            });
        self.finish(start, written, out)
    }

    fn encode_structure<'a, T: Structure<'a>>(
        &mut self,
        structure: &T,
        out: &mut Vec<u8>,
    ) -> Result<(), Unencodable> {
        if let Some(cache) = &mut self.state.cache {
            cache.begin_frame();
        }
        let start = out.len();
        let code = structure.code();
        out.extend([0; SIZE_PREFIX_BYTES]);
        out.push(code);
        let written = match &mut self.tight {
            None => structure.write(&mut LooseWriter::new(out, &mut self.state)),
            Some(tight) => tight.write(structure, &mut self.state, out),
        };
        self.finish(start, written, out)
    }

    /// Writes the size prefix, or removes the frame after an error.
    fn finish(
        &mut self,
        start: usize,
        written: Result<(), Unencodable>,
        out: &mut Vec<u8>,
    ) -> Result<(), Unencodable> {
        let gap_bytes = self.state.gap.as_ref().map_or(0, |gap| gap.bytes);
        let size = out.len() - start - SIZE_PREFIX_BYTES + gap_bytes;
        let limit = self.frame_bytes_max.min(i32::MAX as usize);
        let finished = match written {
            Ok(()) if size > limit => Err(Unencodable::FrameTooLarge { size, limit }),
            written => written,
        };
        if let Err(unencodable) = finished {
            out.truncate(start);
            if let Some(cache) = &mut self.state.cache {
                cache.roll_back_frame();
            }
            return Err(unencodable);
        }
        out[start..start + SIZE_PREFIX_BYTES].copy_from_slice(&(size as u32).to_be_bytes());
        Ok(())
    }
}

impl Tight {
    /// Writes the boolean stream and the data after the frame head at the end of `out`.
    fn write<'a, T: Structure<'a>>(
        &mut self,
        structure: &T,
        state: &mut WriteState,
        out: &mut Vec<u8>,
    ) -> Result<(), Unencodable> {
        let code = usize::from(structure.code()) % CODES;
        let gap_at = out.len();
        let data_at = gap_at + usize::from(self.gaps[code]);
        out.resize(data_at, 0);
        self.bits.clear();
        structure.write(&mut TightWriter {
            bits: &mut self.bits,
            out,
            state,
        })?;
        let needed = self.bits.encoded_bytes()?;
        if gap_at + needed != data_at {
            let data_end = out.len();
            let moved_end = data_end - data_at + gap_at + needed;
            out.resize(data_end.max(moved_end), 0);
            out.copy_within(data_at..data_end, gap_at + needed);
            out.truncate(moved_end);
            if let Some(offset) = state.gap.as_mut().and_then(|gap| gap.offset.as_mut()) {
                *offset = *offset + moved_end - data_end;
            }
            self.gaps[code] = u8::try_from(needed).unwrap_or(1);
        }
        self.bits.write_into(&mut out[gap_at..gap_at + needed]);
        Ok(())
    }
}
