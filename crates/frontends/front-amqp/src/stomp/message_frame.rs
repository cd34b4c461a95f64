//! Makes a MESSAGE frame of a delivery.

use std::borrow::Cow;

use amqp::error::SHORT_STRING_MAX;
use amqp::{BasicProperties, PropertiesRef};
use broker::event::Delivery;
use broker::id::ConsumerId;
use broker::record::Record;
use declarations::activemq::names::TOPICS;
use formats::amqp::rendering::{self, AddedHeaders};
use formats::conversions::{Conversion, ConvertedForm};
use formats::convert::from_openwire::STOMP_CONNECTION;
use formats::convert::vouched::VouchedName;
use formats::convert::{
    self, PortableBody, PortableMessage, PortableValue, ReplyDestination, from_amqp,
};
use formats::language::StoredLanguage;
use formats::large_conversion::LargeConversion;
use jms::map_forms::{self, StompForm};
use stomp::{StompCommand, StompVersion, StompWriter};

use super::StompAdapter;
use super::acknowledge::DeliveryName;
use super::destination::{REPLY_QUEUE, RouteAsDestination, has_prefix};
use super::send::TEXT_FIELDS;
use super::subscriptions::SettledScope;
use crate::connection::{AmqpConnection, AmqpScope};

/// The server writes these headers. An AMQP header of such a name is left out.
const OWN_HEADERS: [&str; 12] = [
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
    "user-id",
];

/// Where a message of another protocol looks different over STOMP than over AMQP.
#[derive(Default)]
struct ForeignParts {
    /// AMQP clients get defaults for a text.
    hides_type: bool,
    hides_encoding: bool,
    /// The server has made the id for a STOMP client.
    hides_id: bool,
    reply_to: Option<String>,
    /// A map, in the form that its subscription or its sender asks for.
    map: Option<(String, StompForm)>,
}

impl ForeignParts {
    fn of(record: &Record<'_>, form: Option<StompForm>) -> ForeignParts {
        ForeignParts::of_portable(&convert::portable(record), form)
    }

    /// `None` for a map that has a form: the heading lacks its entries.
    fn of_large(large: &LargeConversion, form: Option<StompForm>) -> Option<ForeignParts> {
        Some(ForeignParts::of_portable(&large.heading, form)).filter(|it| it.map.is_none())
    }

    fn of_portable(message: &PortableMessage<'_>, form: Option<StompForm>) -> ForeignParts {
        let own_form = || {
            let mut properties = message.properties.iter();
            match properties.find(|(name, _)| name == "transformation")? {
                (_, PortableValue::Text(name)) => StompForm::of_subscription(name).ok()?,
                _ => None,
            }
        };
        let map = match &message.body {
            PortableBody::Map(entries) => {
                (form.or_else(own_form)).map(|form| (map_forms::write(entries, form), form))
            }
            _ => None,
        };
        let is_text = matches!(message.body, PortableBody::Text(_));
        ForeignParts {
            hides_type: message.content_type.is_none() && (is_text || map.is_some()),
            hides_encoding: message.content_encoding.is_none(),
            hides_id: (message.message_id.as_ref())
                .is_some_and(|id| id.starts_with(STOMP_CONNECTION)),
            reply_to: match &message.reply_to {
                Some(ReplyDestination::Topic(key)) => {
                    Some(RouteAsDestination(TOPICS, key).to_string())
                }
                Some(ReplyDestination::Address { address, key }) => {
                    Some(RouteAsDestination(address, key).to_string())
                }
                Some(ReplyDestination::Queue(_)) | None => None,
            },
            map,
        }
    }
}

impl StompAdapter {
    pub fn deliver(
        &mut self,
        delivery: &Delivery,
        conn: &mut AmqpConnection,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        self.liveness.count_output(scope.cx);
        let conversion = scope.cx.conversion(delivery);
        let (records, mut large, sent_time) = (scope.cx.records, None, scope.sent_time());
        let mut numbers = None;
        conn.deliver_as(delivery, scope, |consumer, delivery_tag, record, out| {
            let Some((number, subscription)) = self.subscriptions.tagged(&consumer.tag) else {
                return;
            };
            numbers = Some((number, delivery_tag));
            if consumer.is_manual() {
                subscription.unsettled.insert(delivery_tag);
            }
            let (version, sent) = (self.decoder.version, &record.envelope);
            let name = DeliveryName {
                consumer_tag: &consumer.tag,
                session: &self.session_name,
                delivery_tag,
            };
            let mut frame = StompWriter::new(StompCommand::Message, version, out);
            frame.header("destination", RouteAsDestination(sent.address, sent.key));
            frame.optional("subscription", subscription.id());
            frame.header("message-id", &name);
            frame.header("redelivered", delivery.redelivered);
            if version == StompVersion::V1_2
                && subscription.settled_scope != SettledScope::Automatic
            {
                frame.header("ack", &name);
            }
            let added = AddedHeaders::of(delivery, consumer.queue_type).sent_at(sent_time);
            write_content(
                (record, conversion),
                added,
                subscription.form,
                frame,
                |frame, body| match records.large_body(delivery.message, body) {
                    Some(shared) => large = Some((shared, frame.around_sized_body(body))),
                    None => frame.sized_body(body),
                },
            );
        });
        if let Some((body, behind)) = large {
            scope
                .cx
                .connections
                .insert_shared(conn.session, body, behind);
        }
        if let Some(numbers) = numbers.filter(|_| self.jms.reports_deliveries) {
            self.report_delivery(delivery, numbers, scope);
        }
    }

    /// A browser has got all messages of its queue.
    pub fn browse_ended(
        &mut self,
        consumer: ConsumerId,
        conn: &AmqpConnection,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        let consumer = conn.channels.consumer_by_id(consumer);
        let Some((_, subscription)) = consumer.and_then(|it| self.subscriptions.tagged(&it.tag))
        else {
            return;
        };
        let out = scope.cx.connections.out(conn.session);
        let mut frame = StompWriter::new(StompCommand::Message, self.decoder.version, out);
        frame.header("destination", &subscription.destination);
        frame.header("message-id", 0);
        frame.optional("subscription", subscription.id());
        frame.header("browser", "end");
        frame.body(b"");
    }
}

fn write_content(
    (record, conversion): (&Record<'_>, Conversion<'_>),
    added: AddedHeaders,
    form: Option<StompForm>,
    mut frame: StompWriter<'_>,
    write_body: impl FnOnce(StompWriter<'_>, &[u8]),
) {
    let is_foreign = StoredLanguage::of(record) != StoredLanguage::Amqp;
    let convert = || {
        let parts = ForeignParts::of(record, form);
        let bytes = parts.map.as_ref().map_or(0, |(text, _)| text.len());
        ((form, parts), bytes)
    };
    let large = conversion
        .large(record)
        .and_then(|it| ForeignParts::of_large(it, form));
    let is_converted = is_foreign && large.is_none();
    let foreign =
        match is_converted.then(|| conversion.shared(ConvertedForm::Stomp, record, convert)) {
            None => &large.unwrap_or_default(),
            Some(Some((asked, parts))) if *asked == form => parts,
            Some(_) => &ForeignParts::of(record, form),
        };
    rendering::with_shared_readable(record, added, conversion, |properties, body| {
        let mut properties = PropertiesRef::trusted(properties).to_properties();
        properties.content_type.take_if(|_| foreign.hides_type);
        properties
            .content_encoding
            .take_if(|_| foreign.hides_encoding);
        properties.message_id.take_if(|_| foreign.hides_id);
        properties
            .priority
            .take_if(|priority| is_foreign && *priority == 0);
        if let Some(destination) = &foreign.reply_to {
            properties.reply_to = Some(destination.as_bytes());
        }
        // As in release e13c1b2e. RabbitMQ has none then.
        (properties.timestamp).get_or_insert(record.envelope.received.0 / 1000);
        write_fields(&properties, &mut frame);
        let has_deaths = !record.envelope.deaths.is_empty();
        for (name, value) in properties.headers.unwrap_or_default().entries() {
            let name = text(name);
            let is_replaced = foreign.map.is_some() && name == "transformation";
            let is_long = value
                .as_long_string()
                .is_some_and(|it| it.len() > SHORT_STRING_MAX);
            let field = TEXT_FIELDS
                .iter()
                .find(|(_, long_name)| is_long && *long_name == name);
            let value = from_amqp::scalar(value);
            let is_nested = matches!(value, PortableValue::Map(_) | PortableValue::List(_));
            if let Some((field, _)) = field {
                write_text_field(field, &map_forms::text_of(&value), &mut frame);
            } else if !is_replaced && !is_nested && is_shown(name.trim(), added, has_deaths) {
                frame.header(&name, map_forms::text_of(&value));
            }
        }
        match &foreign.map {
            Some((map, form)) => {
                frame.header("transformation", form.map_name());
                frame.sized_body(map.as_bytes());
            }
            None => write_body(frame, body),
        }
    });
}

fn text(octets: &[u8]) -> Cow<'_, str> {
    String::from_utf8_lossy(octets)
}

fn write_fields(properties: &BasicProperties<'_>, frame: &mut StompWriter<'_>) {
    frame.optional(
        "persistent",
        (properties.delivery_mode == Some(2)).then_some(true),
    );
    frame.optional("priority", properties.priority);
    frame.optional("timestamp", properties.timestamp);
    frame.optional("expiration", properties.expiration.map(text));
    frame.optional("user-id", properties.user_id.map(text));
    // In the order of `TEXT_FIELDS`.
    let values = [
        properties.content_type,
        properties.content_encoding,
        properties.correlation_id,
        properties.reply_to,
        properties.message_id,
        properties.kind,
        properties.app_id,
    ];
    for ((name, _), value) in TEXT_FIELDS.iter().zip(values) {
        if let Some(value) = value {
            write_text_field(name, &text(value), frame);
        }
    }
}

fn write_text_field(name: &str, value: &str, frame: &mut StompWriter<'_>) {
    match name == "reply-to" && !has_prefix(value) {
        true => frame.header(name, format_args!("{REPLY_QUEUE}{value}")),
        false => frame.header(name, value),
    }
}

/// A header that the broker vouches for is shown only if the broker has set it.
fn is_shown(name: &str, added: AddedHeaders, has_deaths: bool) -> bool {
    match (VouchedName::of(name), name) {
        (None, _) => !OWN_HEADERS.contains(&name),
        (Some(_), "x-stream-offset") => added.offset.is_some(),
        (Some(_), "x-delivery-count" | "x-acquired-count") => added.is_counted,
        (Some(_), _) => has_deaths && name.contains("-death-"),
    }
}
