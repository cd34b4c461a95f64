//! Makes a MESSAGE frame of a message.

use std::borrow::Cow;

use broker::id::{MessageRef, Millis};
use broker::record::{Envelope, Record};
use declarations::activemq::dead_letter::add_dead_letter_properties;
use formats::conversions::Conversion;
use formats::convert::from_openwire::{COMPRESSED, INFLATED_BYTES_MAX, plain_body, scalar};
use formats::convert::vouched::VouchedName;
use formats::convert::{PortableBody, json, to_openwire};
use formats::language::StoredLanguage;
use formats::openwire::part_label::address_to_part;
use jms::map_forms::{self, StompForm};
use openwire::primitive::{OpenwireValueRef, PrimitiveLimits, PrimitiveMap};
use openwire::{Destination, Message, MessageKind, Stamp, Unencodable};
use stomp::{StompCommand, StompVersion, StompWriter};

use super::StompOutput;
use super::acknowledge::ACK_SEPARATOR;
use super::destination::{ShownJmsDestination, ShownRoute, has_rabbitmq_prefix};
use super::subscriptions::{StompAckMode, StompDelivery};
use crate::consume::deliver::{address_converted, readdress};
use crate::consume::dispatched::DispatchedId;
use crate::stomp::advisory_forms;

/// The server writes these headers. A property of such a name is left out.
const OWN_HEADERS: [&str; 11] = [
    "ack",
    "browser",
    "content-length",
    "destination",
    "message-id",
    "persistent",
    "priority",
    "receipt-id",
    "redelivered",
    "subscription",
    "timestamp",
];

/// The body of a MESSAGE frame.
pub(crate) struct StompBody<'a> {
    pub bytes: &'a [u8],
    /// ActiveMQ's clients recognise text by the absence of a length.
    is_text: bool,
    /// Set if the bytes have been searched already.
    has_nul: Option<bool>,
}

impl StompBody<'_> {
    pub fn write(self, frame: StompWriter<'_>) {
        if self.is_text {
            frame.body(self.bytes);
        } else {
            frame.sized_body(self.bytes);
        }
    }

    /// See [`StompWriter::around_body`].
    pub fn write_around(self, frame: StompWriter<'_>) -> usize {
        match (self.is_text, self.has_nul) {
            (true, None) => frame.around_body(self.bytes),
            (true, Some(false)) => frame.around_body(&[]),
            (true, Some(true)) | (false, _) => frame.around_sized_body(self.bytes),
        }
    }
}

impl StompOutput {
    /// Whether the client of a subscription acknowledges nothing.
    pub fn is_automatic(&self, number: i64) -> bool {
        let subscription = self.subscriptions.get(number);
        subscription.is_some_and(|it| it.ack_mode == StompAckMode::Auto)
    }

    /// Writes a stored message. `queue` is set if it comes from one. Returns its id and expiration.
    pub fn write_stored(
        &mut self,
        number: i64,
        (record, name, conversion): (&Record<'_>, MessageRef, Conversion<'_>),
        queue: Option<Destination>,
        stamp: &Stamp,
        out: &mut Vec<u8>,
        write_body: impl FnOnce(StompWriter<'_>, StompBody<'_>),
    ) -> Result<(DispatchedId, Option<Millis>), Unencodable> {
        let envelope = &record.envelope;
        let large = conversion.large(record).filter(|it| it.is_flat());
        let mut message = match (StoredLanguage::of(record), large) {
            (StoredLanguage::Openwire, _) => self
                .records
                .decode(record.native)
                .map_err(Unencodable::Record)?,
            (_, Some(large)) => to_openwire::message(&large.heading, envelope, name),
            (_, None) => to_openwire::shared(record, name, conversion),
        };
        if let Some(large) = large {
            // The headers are those of an empty body. If that is compressed, it cannot be inflated either.
            (message.kind, message.content) = to_openwire::content(&large.heading.body);
            message.compressed = large.stays_compressed;
        }
        let write_body = |frame: StompWriter<'_>, body: StompBody<'_>| match large {
            None => write_body(frame, body),
            Some(large) => {
                let body = StompBody {
                    bytes: large.body(record),
                    is_text: body.is_text,
                    has_nul: Some(large.has_nul),
                };
                write_body(frame, body);
            }
        };
        address_to_part(&mut message, envelope);
        let topic = || message.destination.clone().filter(|to| to.kind.is_topic());
        let destination = queue.or_else(topic);
        let destination = destination.unwrap_or_else(|| Destination::topic(envelope.key));
        if StoredLanguage::of(record) == StoredLanguage::Openwire {
            readdress(&mut message, &destination);
        } else {
            address_converted(&mut message, envelope, &destination);
        }
        add_dead_letter_properties(&mut message, envelope);
        stamp.apply(&mut message);
        let sequence = stamp.broker_sequence_id.unwrap_or(0);
        self.write_message(number, sequence, &message, Some(envelope), out, write_body);
        let id = message.message_id.as_ref().map(DispatchedId::from_wire);
        Ok((id.unwrap_or_default(), envelope.expires))
    }

    pub(super) fn write_browse_end(&self, number: i64, out: &mut Vec<u8>) {
        if let Some(subscription) = self.subscriptions.get(number) {
            let mut frame = StompWriter::new(StompCommand::Message, self.version, out);
            frame.header("destination", &subscription.destination);
            frame.header("message-id", 0);
            frame.optional("subscription", subscription.id.as_ref());
            frame.header("browser", "end");
            frame.body(b"");
        }
    }

    /// Writes the frame, and notes what the client can acknowledge.
    pub fn write_message(
        &mut self,
        number: i64,
        sequence: i64,
        message: &Message<'_>,
        envelope: Option<&Envelope<'_>>,
        out: &mut Vec<u8>,
        write_body: impl FnOnce(StompWriter<'_>, StompBody<'_>),
    ) {
        let Some(subscription) = self.subscriptions.get(number) else {
            return;
        };
        let (version, is_automatic) = (self.version, subscription.ack_mode == StompAckMode::Auto);
        let mut frame = StompWriter::new(StompCommand::Message, version, out);
        let shown = |to| ShownJmsDestination(to, &self.temporaries);
        match envelope.filter(|_| subscription.shows_exchange) {
            Some(sent) => frame.header("destination", ShownRoute(sent.address, sent.key)),
            None => {
                frame.optional("destination", message.destination.as_ref().map(shown));
                let original = message.original_destination.as_ref();
                frame.optional("original-destination", original.map(shown));
            }
        }
        frame.optional("subscription", subscription.id.as_ref());
        let ack_id = format_args!("{number}{ACK_SEPARATOR}{sequence}");
        if version == StompVersion::V1_2 && !is_automatic {
            frame.header("ack", ack_id);
        }
        let id = message.message_id.as_ref().map(ToString::to_string);
        let id = id.unwrap_or_default();
        let hash = (version < StompVersion::V1_2 && !is_automatic).then(|| {
            let named = subscription.id.as_deref();
            (self.subscriptions).hash(named.filter(|_| version == StompVersion::V1_1), &id)
        });
        frame.header("message-id", id);
        jms_headers(message, &mut frame);
        if let Some(to) = &message.reply_to {
            match (to.physical_name.to_str(), to.kind.is_topic()) {
                (text, false) if has_rabbitmq_prefix(&text) => frame.header("reply-to", text),
                _ => frame.header("reply-to", shown(to)),
            }
        }
        frame.optional("persistent", message.persistent.then_some(true));
        frame.optional("correlation-id", message.correlation_id.as_ref());
        frame.optional("type", message.message_type.as_ref());
        if let Some(group) = &message.group_id {
            frame.header("JMSXGroupID", group);
            frame.header("JMSXGroupSeq", message.group_sequence);
        }
        write_content(message, subscription.form, frame, write_body);
        if is_automatic {
            self.subscriptions.automatic.insert(number);
            return;
        }
        let delivery = StompDelivery {
            sequence,
            hash,
            was_acknowledged: false,
        };
        self.subscriptions.add_delivery(number, delivery);
    }
}

/// Writes the properties and the body. `form` is the one that the subscription asks for.
pub(crate) fn write_content(
    message: &Message<'_>,
    form: Option<StompForm>,
    mut frame: StompWriter<'_>,
    write_body: impl FnOnce(StompWriter<'_>, StompBody<'_>),
) {
    let limits = PrimitiveLimits::default();
    let properties = message.marshalled_properties.as_deref();
    let properties = properties.and_then(|bytes| PrimitiveMap::parse(bytes, limits).ok());
    let own_form = || match properties?.lookup("transformation").ok()?? {
        OpenwireValueRef::String(name) => StompForm::of_subscription(&name.to_str()).ok()?,
        _ => None,
    };
    // The replies of the statistics plugin have this type.
    let advisory_form = || {
        let kind = message.message_type.as_ref()?;
        (*kind == "Advisory").then_some(StompForm::Xml)
    };
    let plain = message.plain_content(INFLATED_BYTES_MAX);
    let body = match &plain {
        Ok(Some(plain)) => plain_body(message.kind, plain),
        Ok(None) if message.kind == MessageKind::Map => PortableBody::Map(Vec::new()),
        Ok(None) if message.kind == MessageKind::Bytes => PortableBody::Bytes(Cow::Borrowed(&[])),
        Ok(None) => PortableBody::None,
        Err(_) => {
            frame.header(COMPRESSED, true);
            PortableBody::Bytes(message.content.as_deref().unwrap_or_default().into())
        }
    };
    // A header that describes the body, in place of a property of its name.
    let (text, described) = match (&body, &message.data_structure) {
        (_, Some(subject)) => {
            let form = form.unwrap_or(StompForm::Json);
            let described = ("transformation", form.advisory_name());
            (advisory_forms::write(subject, form), Some(described))
        }
        (PortableBody::Map(entries), _) => match form.or_else(own_form).or_else(advisory_form) {
            Some(form) => (
                map_forms::write(entries, form),
                Some(("transformation", form.map_name())),
            ),
            None => (
                json::of_map(entries),
                Some(("content-type", "application/json")),
            ),
        },
        (PortableBody::List(items), _) => (
            json::of_list(items),
            Some(("content-type", "application/json")),
        ),
        (PortableBody::Object(_), _) if form.is_some() => (
            String::new(),
            Some(("transformation-error", "Java objects are not transformed")),
        ),
        _ => (String::new(), None),
    };
    if let Some((name, value)) = described {
        frame.header(name, value);
    }
    for (name, value) in properties.into_iter().flatten().map_while(Result::ok) {
        let name = name.to_str();
        let name = match &*name {
            to_openwire::CONTENT_TYPE => "content-type",
            to_openwire::CONTENT_ENCODING => "content-encoding",
            other if VouchedName::of(other.trim()).is_some() => continue,
            other => other,
        };
        if !OWN_HEADERS.contains(&name.trim()) && described.is_none_or(|(own, _)| own != name) {
            frame.header(name, map_forms::text_of(&scalar(value)));
        }
    }
    let (bytes, is_text) = match &body {
        PortableBody::Text(own) => (own.as_bytes(), true),
        PortableBody::Bytes(bytes) | PortableBody::Object(bytes) => (&**bytes, false),
        PortableBody::None | PortableBody::Map(_) | PortableBody::List(_) => {
            (text.as_bytes(), true)
        }
    };
    write_body(
        frame,
        StompBody {
            bytes,
            is_text,
            has_nul: None,
        },
    );
}

fn jms_headers(message: &Message<'_>, frame: &mut StompWriter<'_>) {
    frame.header("expires", message.expiration);
    frame.header("priority", message.priority);
    frame.header("timestamp", message.timestamp);
    frame.optional(
        "redelivered",
        (message.redelivery_counter > 0).then_some(true),
    );
    frame.optional("JMSXUserID", message.user_id.as_ref());
}
