//! The sections of a message (part 3, section 3.2).

use std::ops::Range;

use crate::Amqp10Malformed::{self, Expected};
use crate::{Amqp10Decoder, Amqp10Encoder, List, Map, Symbol, Timestamp, Value, descriptor};

composite! {
    Header(HEADER, "header") {
        durable: bool = false,
        /// The specification's default is 4. Conversions need to know whether it was set.
        priority: Option<u8>,
        /// In milliseconds.
        ttl: Option<u32>,
        first_acquirer: bool = false,
        delivery_count: u32 = 0,
    }
}

composite! {
    Properties<'a>(PROPERTIES, "properties") {
        /// Null, or by specification a ulong, UUID, binary or string. The type is not checked.
        message_id: Value<'a>,
        user_id: Option<&'a [u8]>,
        to: Option<&'a str>,
        subject: Option<&'a str>,
        reply_to: Option<&'a str>,
        /// Like `message_id`.
        correlation_id: Value<'a>,
        content_type: Option<Symbol<'a>>,
        content_encoding: Option<Symbol<'a>>,
        absolute_expiry_time: Option<Timestamp>,
        creation_time: Option<Timestamp>,
        group_id: Option<&'a str>,
        group_sequence: Option<u32>,
        reply_to_group_id: Option<&'a str>,
    }
}

/// A scanned message. An absent section has its default.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Message<'a> {
    pub header: Header,
    pub delivery_annotations: Map<'a>,
    pub message_annotations: Map<'a>,
    pub properties: Properties<'a>,
    pub application_properties: Map<'a>,
    pub body: Body<'a>,
    pub footer: Map<'a>,
    pub bounds: SectionBounds,
}

/// Where the sections are, with their descriptors. The ranges are adjacent and cover the message: that of an absent
/// section is empty, at the place where it would be.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SectionBounds {
    pub header: Range<usize>,
    pub delivery_annotations: Range<usize>,
    pub message_annotations: Range<usize>,
    pub properties: Range<usize>,
    pub application_properties: Range<usize>,
    pub body: Range<usize>,
    pub footer: Range<usize>,
}

impl SectionBounds {
    /// The bare message, which no intermediary may change.
    #[must_use]
    pub fn bare(&self) -> Range<usize> {
        self.properties.start..self.body.end
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum BodyKind {
    /// The specification requires a body, but Proton omits a null one.
    #[default]
    Absent,
    Data,
    Sequence,
    Value,
}

/// The body sections. Their sizes are checked, their contents are not.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Body<'a> {
    pub kind: BodyKind,
    pub section_count: usize,
    /// All sections, with their descriptors.
    pub encoded: &'a [u8],
}

impl<'a> Message<'a> {
    /// Finds the sections in one pass, and checks all but the contents of the body.
    pub fn scan(bytes: &'a [u8]) -> Result<Self, Amqp10Malformed> {
        const BODY: usize = 5;
        let mut message = Message::default();
        let mut decoder = Amqp10Decoder::new(bytes);
        // The end of each section, in the order of `SectionBounds`.
        let mut ends = [0; 7];
        let mut next_place = 0;
        while !decoder.rest().is_empty() {
            let code = decoder.descriptor()?.code().unwrap_or_default();
            let place = match code {
                descriptor::HEADER..=descriptor::APPLICATION_PROPERTIES => {
                    (code - descriptor::HEADER) as usize
                }
                descriptor::DATA..=descriptor::AMQP_VALUE => BODY,
                descriptor::FOOTER => BODY + 1,
                _ => return Err(Expected("a message section")),
            };
            if place < next_place {
                return Err(Amqp10Malformed::SectionOrder);
            }
            message.read_section(code, &mut decoder)?;
            next_place = if place == BODY { BODY } else { place + 1 };
            ends[place] = bytes.len() - decoder.rest().len();
        }
        for place in 1..ends.len() {
            ends[place] = ends[place].max(ends[place - 1]);
        }
        let [a, b, c, d, e, f, g] = ends;
        message.body.encoded = bytes.get(e..f).unwrap_or_default();
        message.bounds = SectionBounds {
            header: 0..a,
            delivery_annotations: a..b,
            message_annotations: b..c,
            properties: c..d,
            application_properties: d..e,
            body: e..f,
            footer: f..g,
        };
        Ok(message)
    }

    /// Like [`Message::scan`], for a request that is not passed on. Its sections may have any order, and the last of
    /// each kind counts. The result has no bounds.
    pub fn scan_in_any_order(bytes: &'a [u8]) -> Result<Self, Amqp10Malformed> {
        let (mut message, mut decoder) = (Message::default(), Amqp10Decoder::new(bytes));
        while !decoder.rest().is_empty() {
            let section = decoder.rest();
            let code = decoder.descriptor()?.code().unwrap_or_default();
            match code {
                descriptor::DATA..=descriptor::AMQP_VALUE => {
                    message.body = Body::default();
                    message.read_section(code, &mut decoder)?;
                    let length = section.len() - decoder.rest().len();
                    message.body.encoded = section.get(..length).unwrap_or_default();
                }
                descriptor::HEADER..=descriptor::APPLICATION_PROPERTIES | descriptor::FOOTER => {
                    message.read_section(code, &mut decoder)?;
                }
                _ => return Err(Expected("a message section")),
            }
        }
        Ok(message)
    }

    /// The content of a single data section, or else all body sections.
    #[must_use]
    pub fn content_range(&self) -> Range<usize> {
        let body = &self.bounds.body;
        self.body
            .single_data()
            .map_or(body.clone(), |data| body.end - data.len()..body.end)
    }

    fn read_section(
        &mut self,
        code: u64,
        decoder: &mut Amqp10Decoder<'a>,
    ) -> Result<(), Amqp10Malformed> {
        match code {
            descriptor::HEADER => self.header = Header::from_fields(list(decoder)?)?,
            descriptor::DELIVERY_ANNOTATIONS => self.delivery_annotations = map(decoder.value()?)?,
            descriptor::MESSAGE_ANNOTATIONS => self.message_annotations = map(decoder.value()?)?,
            descriptor::PROPERTIES => self.properties = Properties::from_fields(list(decoder)?)?,
            descriptor::APPLICATION_PROPERTIES => {
                self.application_properties = map(decoder.value()?)?
            }
            descriptor::FOOTER => self.footer = map(decoder.value()?)?,
            _ => self.body.add_section(code, decoder.skip()?)?,
        }
        Ok(())
    }
}

/// The sections that an intermediary may change.
#[derive(Clone, Copy, PartialEq, Debug, Default)]
pub struct Amqp10MessageHead<'a> {
    pub header: Header,
    pub message_annotations: Map<'a>,
    /// The bare message and the footer.
    pub rest: &'a [u8],
}

impl<'a> Amqp10MessageHead<'a> {
    /// For a message that [`Message::scan`] has accepted. The rest is not read.
    pub fn scan(bytes: &'a [u8]) -> Result<Self, Amqp10Malformed> {
        let mut head = Amqp10MessageHead::default();
        let mut decoder = Amqp10Decoder::new(bytes);
        while !decoder.rest().is_empty() {
            let section = decoder.rest();
            match decoder.descriptor()?.code() {
                Some(descriptor::HEADER) => head.header = Header::from_fields(list(&mut decoder)?)?,
                Some(descriptor::DELIVERY_ANNOTATIONS) => _ = decoder.skip()?,
                Some(descriptor::MESSAGE_ANNOTATIONS) => {
                    head.message_annotations = map(decoder.value()?)?
                }
                _ => {
                    head.rest = section;
                    break;
                }
            }
        }
        Ok(head)
    }
}

#[inline]
fn list<'a>(decoder: &mut Amqp10Decoder<'a>) -> Result<List<'a>, Amqp10Malformed> {
    decoder
        .list()?
        .ok_or(Expected("a list in this message section"))
}

/// Proton-J writes null for a section without a map.
fn map(value: Value<'_>) -> Result<Map<'_>, Amqp10Malformed> {
    match value {
        Value::Map(map) => Ok(map),
        Value::Null => Ok(Map::default()),
        _ => Err(Expected("a map in this message section")),
    }
}

impl<'a> Body<'a> {
    /// Decodes each section: a binary, a list or any value. Proton-J writes null for the first two if they are unset.
    pub fn sections(&self) -> impl Iterator<Item = Result<Value<'a>, Amqp10Malformed>> + use<'a> {
        let mut decoder = Amqp10Decoder::new(self.encoded);
        std::iter::from_fn(move || {
            if decoder.rest().is_empty() {
                return None;
            }
            let section = decoder.descriptor().and_then(|_| decoder.value());
            if section.is_err() {
                decoder = Amqp10Decoder::new(&[]);
            }
            Some(section)
        })
    }

    /// The content, if the body is exactly one data section.
    #[must_use]
    pub fn single_data(&self) -> Option<&'a [u8]> {
        if self.kind != BodyKind::Data || self.section_count != 1 {
            return None;
        }
        // The size has been checked.
        if let [0, 0x53, _, 0xa0, _, data @ ..] | [0, 0x53, _, 0xb0, _, _, _, _, data @ ..] =
            self.encoded
        {
            return Some(data);
        }
        Some(
            self.sections()
                .next()?
                .ok()?
                .as_binary()
                .unwrap_or_default(),
        )
    }

    /// Decodes the body, if it is a value.
    pub fn value(&self) -> Result<Option<Value<'a>>, Amqp10Malformed> {
        match self.kind {
            BodyKind::Value => self.sections().next().transpose(),
            BodyKind::Absent | BodyKind::Data | BodyKind::Sequence => Ok(None),
        }
    }

    fn add_section(&mut self, code: u64, format_code: u8) -> Result<(), Amqp10Malformed> {
        let kind = match (code, format_code) {
            (descriptor::DATA, 0x40 | 0xa0 | 0xb0) => BodyKind::Data,
            (descriptor::AMQP_SEQUENCE, 0x40 | 0x45 | 0xc0 | 0xd0) => BodyKind::Sequence,
            (descriptor::AMQP_VALUE, _) => BodyKind::Value,
            _ => {
                return Err(Expected(
                    "a binary in a data section, and a list in a sequence",
                ));
            }
        };
        if self.section_count > 0 && (kind != self.kind || kind == BodyKind::Value) {
            return Err(Amqp10Malformed::SectionOrder);
        }
        self.kind = kind;
        self.section_count += 1;
        Ok(())
    }
}

/// Appends a section other than the header and the properties, which have `encode`.
pub fn write_section(code: u64, value: Value<'_>, out: &mut Vec<u8>) {
    Amqp10Encoder::new(out).descriptor(code).value(value);
}
