use broker::id::{ConsumerId, Index, Position, QueueId, SessionId, ShardId};
use broker::message_group::InMessageGroup;
use broker::properties::Properties;
use broker::record::Envelope;

use super::*;
use crate::amqp::rendering::{AddedHeaders, with_shared, with_shared_readable};
use crate::amqp10::delivery::{Amqp10Delivery, write_shared};
use crate::convert::to_rocketmq::{self, RocketmqLocation};
use crate::convert::{PortableBody, PortableMessage, PortableValue, to_openwire};
use crate::mqtt::delivery::MqttDelivery;
use crate::mqtt::topics::TopicMapping;
use crate::samples::RecordSample;

/// Has the large conversion, if there is one.
struct ConvertedRecords(Option<LargeConversion>);

impl Records for ConvertedRecords {
    fn record(&self, _: MessageRef) -> Option<&[u8]> {
        None
    }

    fn with_properties(&self, _: &Record<'_>, _: &mut dyn FnMut(&dyn Properties)) {}

    fn converted(&self, _: MessageRef, _: SessionId) -> Option<&dyn Any> {
        Some(self.0.as_ref()?)
    }
}

const NO_RECORDS: &ConvertedRecords = &ConvertedRecords(None);

fn delivery(subscriber: u64, index: u64, slot: u16) -> Delivery {
    Delivery {
        session: SessionId(subscriber),
        consumer: ConsumerId(subscriber),
        queue: QueueId(subscriber),
        position: Position(0),
        message: MessageRef::new(ShardId::LOG, Index(index), slot),
        packed_at: 0,
        redelivered: false,
        counts: Default::default(),
        in_message_group: InMessageGroup::No,
    }
}

/// The record in one form.
fn written(record: &Record<'_>, form: ConvertedForm, conversion: Conversion<'_>) -> Vec<String> {
    let (mut forms, mut head) = (Vec::new(), Vec::new());
    let mut look = |head: &[u8], body: &[u8]| forms.push(format!("{head:?} {body:?}"));
    let name = delivery(0, 9, 0).message;
    match form {
        ConvertedForm::Amqp => with_shared(record, AddedHeaders::default(), conversion, look),
        ConvertedForm::ReadableAmqp => {
            with_shared_readable(record, AddedHeaders::default(), conversion, look);
        }
        ConvertedForm::Amqp10 => {
            let queue = (openwire::DestinationKind::Queue, "q");
            for (offset, jms_source) in [(None, None), (Some(Position(7)), Some(queue))] {
                let link = Amqp10Delivery {
                    offset,
                    jms_source,
                    ..Amqp10Delivery::default()
                };
                let rest = write_shared(record, &link, conversion, &mut head);
                look(&head, &rest);
            }
        }
        ConvertedForm::Mqtt => {
            let mqtt = MqttDelivery::shared(record, TopicMapping::Swap, "amq.topic", conversion);
            forms.push(format!("{mqtt:?}"));
        }
        ConvertedForm::Openwire => {
            forms.push(format!(
                "{:?}",
                to_openwire::shared(record, name, conversion)
            ));
        }
        ConvertedForm::Rocketmq => {
            let host = ([127, 0, 0, 1], 10911).into();
            let location = RocketmqLocation {
                topic: "t",
                queue_id: 1,
                queue_offset: 2,
                message: name,
                host,
                own_host: host,
            };
            to_rocketmq::write_shared(record, &location, conversion, &mut head);
            look(&head, &[]);
        }
        ConvertedForm::Stomp | ConvertedForm::JmsStomp => unreachable!("front ends write them"),
    }
    forms
}

const FORMS: [ConvertedForm; 6] = [
    ConvertedForm::Amqp,
    ConvertedForm::ReadableAmqp,
    ConvertedForm::Amqp10,
    ConvertedForm::Mqtt,
    ConvertedForm::Openwire,
    ConvertedForm::Rocketmq,
];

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
            let (record, delivery) = (sample.record(), delivery(subscriber, 9, slot));
            for form in FORMS {
                assert_eq!(
                    written(&record, form, all.of(&delivery, NO_RECORDS, &work)),
                    written(&record, form, Conversion::default())
                );
            }
        }
        assert_eq!(work.spent() > spent, subscriber < 2);
    }
    for is_kept in [true, false] {
        all.trim();
        assert_eq!(all.bytes.get() > 0, is_kept);
    }
}

/// How often a message is converted for these subscribers, and how often the result is kept.
fn count(all: &Conversions, record: &Record<'_>, index: u64, subscribers: &[u64]) -> (u32, u32) {
    let (work, mut converted, mut kept) = (WorkAccount::default(), 0, 0);
    for subscriber in subscribers {
        let delivery = delivery(*subscriber, index, 0);
        let conversion = all.of(&delivery, NO_RECORDS, &work);
        let shared = conversion.shared(ConvertedForm::Amqp, record, || (kept += 1, 1));
        converted += u32::from(shared.is_none());
    }
    (converted + kept, kept)
}

#[test]
fn subscribers_that_have_shared_a_message_convert_the_next_ones_once() {
    let (mut all, sample) = (Conversions::default(), RecordSample::published("a", &[]));
    let record = sample.record();
    assert_eq!(count(&all, &record, 1, &[1, 2, 3]), (2, 1));
    for (index, subscribers) in [(2, [1, 2, 3]), (3, [3, 1, 2]), (4, [2, 3, 1])] {
        assert_eq!(count(&all, &record, index, &subscribers), (1, 1));
        assert_eq!(count(&all, &record, 100 + index, &[9]), (1, 0));
    }
    // The others have left.
    assert_eq!(count(&all, &record, 5, &[1]), (1, 1));
    all.trim();
    all.trim();
    assert_eq!(count(&all, &record, 6, &[1]), (1, 0));
}

#[test]
fn each_part_of_a_composite_is_converted_once() {
    let (all, sample) = (Conversions::default(), RecordSample::published("a", &[]));
    let (bytes, whole) = ("ab", sample.record());
    let part = |key| Record {
        envelope: Envelope {
            parts: Some(b"label"),
            key,
            ..whole.envelope.clone()
        },
        native: whole.native,
    };
    assert_eq!(count(&all, &part(&bytes[..1]), 1, &[1, 2, 3]), (2, 1));
    assert_eq!(count(&all, &part(&bytes[1..]), 1, &[1, 2, 3]), (1, 1));
}

#[test]
fn a_small_record_takes_the_body_that_another_thread_has_inflated() {
    let (all, work) = (Conversions::default(), WorkAccount::default());
    let sample = RecordSample::deflated(openwire::MessageKind::Bytes, &[7; 20_000]);
    let (record, delivery) = (sample.record(), delivery(1, 9, 0));
    for form in &FORMS[..4] {
        let records = ConvertedRecords(Some(LargeConversion::new(&record, *form)));
        let conversion = all.of(&delivery, &records, &work);
        let expected = written(&record, *form, Conversion::default());
        assert!(written(&record, *form, conversion) == expected, "{form:?}");
    }
    assert_eq!(work.spent(), 0);
}

#[test]
fn a_conversion_on_another_thread_gives_the_same_message() {
    let (all, work) = (Conversions::default(), WorkAccount::default());
    let text = |unit: &str| unit.repeat(CONVERTED_AHEAD_BYTES_MIN);
    let value = || PortableValue::Text(text("é").into());
    for body in [
        PortableBody::Text(text("a").into()),
        PortableBody::Text(text("😀\0").into()),
        PortableBody::Bytes(text("b").into_bytes().into()),
        PortableBody::Object(text("o").into_bytes().into()),
        PortableBody::Map(vec![("key".into(), value())]),
        PortableBody::List(vec![value()]),
    ] {
        let jms = RecordSample::of_openwire(&PortableMessage {
            body,
            correlation_id: Some("c".into()),
            properties: vec![("colour".into(), PortableValue::Int(1))],
            ..PortableMessage::default()
        });
        let samples = [
            jms.through_amqp(),
            jms.through_amqp10(),
            jms.through_rocketmq(),
            jms,
        ];
        for record in samples.iter().map(RecordSample::record) {
            for form in &FORMS[..4] {
                let records = ConvertedRecords(Some(LargeConversion::new(&record, *form)));
                let delivery = delivery(1, 9, 0);
                let conversion = all.of(&delivery, &records, &work);
                let expected = written(&record, *form, Conversion::default());
                assert!(written(&record, *form, conversion) == expected, "{form:?}");
            }
        }
    }
    assert_eq!(work.spent(), 0);
}
