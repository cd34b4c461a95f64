use amqp::{AmqpValue, BasicProperties, Table, TableRef};
use amqp10::{descriptor, write_section};
use broker::record::{Death, DeathReason, Envelope};
use broker::schedule::{JobCopy, Schedule};
use mqtt::MqttProperty;
use openwire::primitive::{OpenwireValue, encode_map};

use super::*;
use crate::amqp10::received::ReceivedAmqp10;
use crate::convert::{PortableMessage, PortableValue, to_openwire};
use crate::language::UNCHECKED_AMQP10;
use crate::openwire::job_copies::copy_of_job;
use crate::samples::{NOW, RecordSample};

const SAMPLED: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
const UNSAMPLED: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-02";
const STATE: &str = "a=1,ot=th:8";
const BAGS: &str = "user=J%C3%BCrgen;p=1, b=2";

type Texts<'a> = &'a [(&'a str, &'a str)];
type SampleChange = fn(&RecordSample) -> RecordSample;

fn amqp(texts: Texts<'_>, value: fn(&str) -> AmqpValue) -> RecordSample {
    let table = (texts.iter()).fold(Table::new(), |table, (name, text)| {
        let name = amqp::ShortString::new(*name).unwrap();
        Table([table.0, vec![(name, value(text))]].concat())
    });
    let table = table.to_bytes();
    let properties = BasicProperties {
        headers: TableRef::parse(&table).ok(),
        ..BasicProperties::default()
    };
    RecordSample::of_amqp(&properties.to_bytes().unwrap(), b"body")
}

fn openwire(texts: Texts<'_>, value: fn(&str) -> OpenwireValue) -> RecordSample {
    let entries = Vec::from_iter(
        texts
            .iter()
            .map(|(name, text)| ((*name).into(), value(text))),
    );
    let (mut properties, mut native) = (Vec::new(), Vec::new());
    encode_map(&entries, &mut properties);
    let mut envelope = Envelope::new(StoredLanguage::Openwire.id(), "", "q", NOW);
    let name = broker::id::MessageRef::from_u64(1 << 20).unwrap();
    let mut message = to_openwire::message(&PortableMessage::default(), &envelope, name);
    message.marshalled_properties = Some(properties.into());
    let body = openwire::encode_canonical(&message, &mut native).unwrap();
    envelope.body = body.start as u32..body.end as u32;
    RecordSample::new(&envelope, &[&native])
}

fn sections(section: u64, entries: &[(Value<'_>, Value<'_>)]) -> Vec<u8> {
    let mut bytes = Vec::new();
    write_section(section, Value::Map(Map::of(entries)), &mut bytes);
    write_section(descriptor::DATA, Value::Binary(b"body"), &mut bytes);
    bytes
}

fn amqp10(section: u64, entries: &[(Value<'_>, Value<'_>)]) -> RecordSample {
    let bytes = sections(section, entries);
    let received = ReceivedAmqp10::parse(&bytes).unwrap();
    RecordSample::new(&received.envelope("", "q", NOW), &received.native())
}

fn entries<'a>(
    texts: Texts<'a>,
    [key, value]: [fn(&'a str) -> Value<'a>; 2],
) -> Vec<(Value<'a>, Value<'a>)> {
    Vec::from_iter(texts.iter().map(|(name, text)| (key(name), value(text))))
}

fn rocketmq(texts: Texts<'_>, parent_name: &str) -> RecordSample {
    let (empty, mut properties) = (RecordSample::published("t", &[]), String::new());
    for (name, text) in texts {
        let name = if *name == TRACEPARENT {
            parent_name
        } else {
            name
        };
        remoting::message::properties::append(&mut properties, name, text);
    }
    let (empty, mut native) = (empty.through_rocketmq(), Vec::new());
    let (mut stored, _) = RemotingRecord::decode(empty.record().native).unwrap();
    stored.properties = &properties;
    stored.encode(&mut native).unwrap();
    RecordSample::new(&empty.record().envelope, &[&native])
}

/// Messages with these properties, in each place and type that is in use.
pub(crate) fn origins(texts: Texts<'_>) -> Vec<(&'static str, RecordSample)> {
    let (properties, annotations) = (
        descriptor::APPLICATION_PROPERTIES,
        descriptor::MESSAGE_ANNOTATIONS,
    );
    let strings = entries(texts, [Value::String, Value::String]);
    let binaries = entries(
        texts,
        [Value::String, |text| Value::Binary(text.as_bytes())],
    );
    let symbols = entries(texts, [Value::Symbol, Value::String]);
    let qpid = [(Value::Symbol(QPID_CONTEXT), Value::Map(Map::of(&strings)))];
    let users = Vec::from_iter(
        texts
            .iter()
            .map(|(name, text)| MqttProperty::User(name, text)),
    );
    vec![
        ("headers", amqp(texts, |text| text.into())),
        (
            "headers of bytes",
            amqp(texts, |text| AmqpValue::Bytes(text.into())),
        ),
        (
            "JMS",
            openwire(texts, |text| OpenwireValue::String(text.into())),
        ),
        (
            "JMS bytes",
            openwire(texts, |text| OpenwireValue::Bytes(text.into())),
        ),
        ("application properties", amqp10(properties, &strings)),
        (
            "binary application properties",
            amqp10(properties, &binaries),
        ),
        ("annotations", amqp10(annotations, &symbols)),
        ("Qpid", amqp10(annotations, &qpid)),
        ("MQTT", RecordSample::published("a/b", &users)),
        ("RocketMQ", rocketmq(texts, TRACEPARENT)),
        ("gRPC", rocketmq(texts, ROCKETMQ_CONTEXT)),
    ]
}

const CONVERSIONS: [(&str, SampleChange); 7] = [
    ("AMQP", RecordSample::through_amqp),
    ("STOMP", RecordSample::through_stomp),
    ("OpenWire", RecordSample::through_openwire),
    ("AMQP 1.0", RecordSample::through_amqp10),
    ("Qpid JMS", RecordSample::through_qpid_jms),
    ("MQTT", RecordSample::through_mqtt),
    ("RocketMQ", RecordSample::through_rocketmq),
];

/// What the broker does with a stored message.
const FATES: [(&str, SampleChange); 3] = [
    ("stored", |sample| RecordSample(sample.0.clone())),
    ("dead-lettered", dead_lettered),
    ("scheduled", scheduled),
];

fn dead_lettered(sample: &RecordSample) -> RecordSample {
    let mut record = sample.record();
    record.envelope.deaths.push(Death {
        queue: "q",
        reason: DeathReason::Rejected,
        count: 1,
        time: NOW,
        address: "",
        keys: vec!["q"],
        last_address: "",
        expires: None,
        cause: None,
    });
    RecordSample(record.to_bytes())
}

fn scheduled(sample: &RecordSample) -> RecordSample {
    let schedule = Schedule {
        job: "job",
        ..Schedule::default()
    };
    let mut record = sample.record();
    let copy = copy_of_job(&record, &schedule, JobCopy::Due(NOW));
    if let Some(copy) = &copy {
        (record.envelope.body, record.native) = (copy.body.clone(), &copy.native);
    }
    RecordSample(record.to_bytes())
}

fn check(sample: &RecordSample, parent: &str, story: &str) {
    let record = sample.record();
    let context = context_of(&record).unwrap_or_else(|| panic!("{story}"));
    let found = (context.parent_text, context.state, context.baggage);
    assert_eq!(found, (parent, Some(STATE), Some(BAGS)), "{story}");
    let expected = Some(context).filter(|_| parent == SAMPLED);
    assert_eq!(sampled(&record), expected, "{story}");
    let may_be = may_be_sampled(&record.to_bytes(), record.body().len() as u32);
    assert!(may_be || expected.is_none(), "{story}");
}

/// An instrumentation finds texts among the application's properties.
fn check_place(sample: &RecordSample, parent: &str, story: &str) {
    let record = sample.record();
    let own = match StoredLanguage::of(&record) {
        StoredLanguage::Amqp => crate::convert::from_amqp::portable(&record).properties,
        StoredLanguage::Openwire => crate::convert::from_openwire::portable(&record).properties,
        StoredLanguage::Rocketmq | StoredLanguage::Mqtt | StoredLanguage::Note => Vec::new(),
        StoredLanguage::Amqp10 => {
            let properties = Message::scan(record.native).unwrap().application_properties;
            assert_eq!(
                properties.get(TRACEPARENT),
                Some(Value::String(parent)),
                "{story}"
            );
            Vec::new()
        }
    };
    let mut parents = own.iter().filter(|(name, _)| name == TRACEPARENT);
    assert!(
        parents.all(|(_, it)| *it == PortableValue::Text(parent.into())),
        "{story}"
    );
    crate::view::with_properties(&record, &mut |view| {
        for (name, text) in [(TRACEPARENT, parent), (TRACESTATE, STATE), (BAGGAGE, BAGS)] {
            let text = broker::properties::Value::Text(text);
            assert_eq!(view.property(name), Some(text), "{story}");
        }
    });
}

#[test]
fn the_context_survives_any_two_conversions() {
    for parent in [SAMPLED, UNSAMPLED] {
        let texts = [
            (BAGGAGE, BAGS),
            ("a", "b"),
            (TRACEPARENT, parent),
            (TRACESTATE, STATE),
        ];
        for (origin, sent) in origins(&texts) {
            for (fate, change) in FATES {
                let stored = change(&sent);
                check(&stored, parent, &format!("{origin}, {fate}"));
                for (first, convert) in CONVERSIONS {
                    let (once, story) = (convert(&stored), format!("{origin}, {fate}, to {first}"));
                    check(&once, parent, &story);
                    if once.record().envelope.language != stored.record().envelope.language {
                        check_place(&once, parent, &story);
                    }
                    for (second, convert) in CONVERSIONS {
                        check(&convert(&once), parent, &format!("{story}, to {second}"));
                    }
                }
            }
        }
    }
}

#[test]
fn other_properties_are_dropped_before_the_context() {
    let names = Vec::from_iter((0..3000).map(|number| format!("p{number:04}")));
    let mut texts = Vec::from_iter(names.iter().map(|name| (&**name, "0123456789abcdef")));
    texts.extend([(TRACEPARENT, SAMPLED), (TRACESTATE, STATE), (BAGGAGE, BAGS)]);
    let strings = entries(&texts, [Value::String, Value::String]);
    let users = Vec::from_iter(
        texts
            .iter()
            .map(|(name, text)| MqttProperty::User(name, text)),
    );
    for sent in [
        amqp10(descriptor::APPLICATION_PROPERTIES, &strings),
        RecordSample::published("a/b", &users),
        openwire(&texts, |text| OpenwireValue::String(text.into())),
    ] {
        for (name, convert) in CONVERSIONS {
            check(&convert(&sent), SAMPLED, name);
        }
    }
}

#[test]
fn a_text_that_only_looks_like_a_context_is_none() {
    let quoted = format!("traceparent: {SAMPLED} TRACE_CONTEXT={SAMPLED}");
    let capitals = SAMPLED.to_uppercase();
    for texts in [
        &[("note", &*quoted)][..],
        &[("old-traceparent", SAMPLED), (TRACEPARENT, UNSAMPLED)],
        &[(TRACEPARENT, &capitals)],
        &[],
    ] {
        for (origin, sent) in origins(texts) {
            assert_eq!(sampled(&sent.record()), None, "{origin}: {texts:?}");
        }
    }
}

#[test]
fn a_packed_record_has_the_context_of_its_first_sampled_message() {
    let mut native = Vec::new();
    for parent in [UNSAMPLED, "none", SAMPLED] {
        let entry = [(Value::String(TRACEPARENT), Value::String(parent))];
        let message = sections(descriptor::APPLICATION_PROPERTIES, &entry);
        native.extend([&(message.len() as u32).to_be_bytes(), &message[..]].concat());
    }
    let envelope = Envelope {
        is_packed: true,
        ..Envelope::new(UNCHECKED_AMQP10, "", "q", NOW)
    };
    let stored = RecordSample::new(&envelope, &[&native]);
    assert_eq!(sampled(&stored.record()).unwrap().parent_text, SAMPLED);
}

#[test]
fn parents_are_read_as_w3c_says() {
    let ids = "4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7";
    for (text, is_valid) in [
        ("00-*-01", true),
        ("00-*-ff", true),
        ("cc-*-01", true),
        ("cc-*-01-more", true),
        ("cc-*-01.more", false),
        ("00-*-01-more", false),
        ("ff-*-01", false),
        ("00-*-0g", false),
        ("00-*-1", false),
        ("00_*-01", false),
        (
            "00-00000000000000000000000000000000-00f067aa0ba902b7-01",
            false,
        ),
        (
            "00-4bf92f3577b34da6a3ce929d0e0e4736-0000000000000000-01",
            false,
        ),
    ] {
        let parsed = TraceParent::parse(text.replace('*', ids).as_bytes());
        assert_eq!(parsed.is_some(), is_valid, "{text}");
    }
}

#[test]
fn random_parents_round_trip_and_no_other_text_has_their_meaning() {
    let mut rng = support::Rng::new(1);
    for _ in 0..5000 {
        let parent = TraceParent {
            trace_id: (u128::from(rng.next_u64()) * u128::from(rng.next_u64())).to_be_bytes(),
            parent_id: rng.next_u64().to_be_bytes(),
            flags: rng.next_u64() as u8,
        };
        let mut text = parent.to_string().into_bytes();
        assert_eq!(TraceParent::parse(&text), Some(parent));
        let [before, after] = [(); 2].map(|()| vec![b'1'; rng.next_u64() as usize % 40]);
        let within = [before, text.clone(), after].concat();
        assert_eq!(TraceParent::seems_sampled_in(&within), parent.is_sampled());
        text[2 + rng.next_u64() as usize % 53] = rng.next_u64() as u8;
        if let Some(changed) = TraceParent::parse(&text) {
            assert_eq!(changed.to_string().as_bytes(), text);
        }
    }
}
