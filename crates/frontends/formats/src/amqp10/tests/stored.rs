//! What is stored of a message, and what a delivery adds.

use super::*;

#[test]
fn the_envelope_is_filled_and_the_senders_notes_are_dropped() {
    let payload = SentSections {
        notes: &[("x-sender", Value::String("other"))],
        ..sample()
    }
    .bytes();
    let stored = StoredSample::received(&payload);
    let Envelope {
        persistent,
        priority,
        expires,
        copy_keys,
        ..
    } = stored.record().envelope;
    assert_eq!(
        (persistent, priority, expires, copy_keys.cc),
        (true, Some(7), Some(Millis(1_500)), vec!["k2"])
    );
    assert_eq!(stored.record().body(), b"hello");
    stored.check_view(&[("@connection", None)]);

    let (mut buffer, mut received) = (Vec::new(), ReceivedAmqp10::parse(&payload).unwrap());
    received.name_sender("mine", &mut buffer);
    let noted = StoredSample::new(&received.envelope("ex", "key", NOW), &received.native());
    assert_eq!(noted.record().body(), b"hello");
    noted.check_view(&[("@connection", Some(Seen::Text("mine")))]);
    assert_eq!(noted.delivered(), stored.delivered());
}

#[test]
fn only_a_jms_message_expires_at_its_absolute_time() {
    let properties = Properties {
        absolute_expiry_time: Some(Timestamp(7)),
        ..Properties::default()
    };
    for (annotations, expires) in [
        (&[][..], None),
        (&[(JMS_TYPE, Value::Byte(0))], Some(Millis(7))),
    ] {
        let stored = SentSections {
            annotations,
            properties,
            ..SentSections::default()
        }
        .stored();
        assert_eq!(stored.record().envelope.expires, expires);
    }
}

#[test]
fn bad_copy_keys_and_outcome_annotations_are_refused() {
    let many = [Value::String("k"); 1025];
    for keys in [
        Value::String("k"),
        Value::List(List::of(&[Value::Int(1)])),
        Value::List(List::of(&many)),
    ] {
        let payload = SentSections {
            annotations: &[("x-cc", keys)],
            ..sample()
        }
        .bytes();
        assert!(ReceivedAmqp10::parse(&payload).is_err_and(|error| error.0.contains("x-cc")));
    }
    let large = |name| encoded_map(&[(name, Value::Binary(&[0; 3000]))], Value::Symbol);
    assert!(merge_annotations(&large("x-a"), &large("x-a")).is_ok());
    assert!(merge_annotations(&large("x-a"), &large("x-b")).is_err());
    assert!(merge_annotations(&[], &large("plain")).is_err());
    assert!(merge_annotations(&[], &[0x40]).is_err());
}

#[test]
fn a_dead_letter_has_its_history_and_the_annotations_of_its_consumers() {
    let first = encoded_map(
        &[("x-own", Value::Int(2)), ("x-why", Value::Int(0))],
        Value::Symbol,
    );
    let second = encoded_map(
        &[("x-why", Value::Int(3)), ("x-exchange", Value::Int(4))],
        Value::Symbol,
    );
    let (stored, merged) = (
        sample().stored(),
        merge_annotations(&first, &second).unwrap(),
    );
    let mut record = stored.record();
    (record.envelope.expires, record.envelope.annotations) = (None, Some(&merged[..]));
    record.envelope.deaths = vec![Death {
        queue: "work",
        reason: DeathReason::Rejected,
        count: 2,
        time: Millis(9),
        address: "x",
        keys: vec!["k"],
        last_address: "x",
        expires: None,
        cause: None,
    }];
    let delivery = Amqp10Delivery {
        delivery_count: 1,
        offset: Some(Position(8)),
        ..Amqp10Delivery::default()
    };
    let bytes = deliver(&record, delivery);
    let message = Message::scan(&bytes).unwrap();
    assert_eq!(
        message.header,
        Header {
            durable: true,
            priority: Some(7),
            delivery_count: 1,
            ..Header::default()
        }
    );
    for (name, value) in [
        ("x-own", Value::Int(2)),
        ("x-why", Value::Int(3)),
        ("x-exchange", Value::String("ex")),
        ("x-stream-offset", Value::Long(8)),
        ("x-first-death-queue", Value::String("work")),
    ] {
        let found = named(message.message_annotations)
            .into_iter()
            .filter(|it| it.0 == name);
        assert_eq!(found.collect::<Vec<_>>(), [(name, value)]);
    }
    let Some(Value::Array(deaths)) = message.message_annotations.get("x-opt-deaths") else {
        panic!("{message:?}");
    };
    let death = deaths.iter().next().unwrap().as_map().unwrap();
    let expected = [
        ("ttl", Value::Uint(500)),
        ("queue", Value::String("work")),
        ("reason", Value::Symbol("rejected")),
        ("count", Value::Ulong(2)),
    ];
    assert_eq!(named(death)[..4], expected);
    with_native(&record, |raw, _| {
        let headers = PropertiesRef::parse(raw).unwrap().headers().unwrap();
        let numbers = ["x-own", "x-why", "x-exchange"].map(|name| headers.find(name)?.as_int());
        assert_eq!(numbers, [Some(2), Some(3), None]);
        assert!(headers.find("x-death").is_some());
    });
}

#[test]
fn filters_see_jms_names_and_the_sections_of_every_format() {
    let stored = SentSections {
        application: &[("region", Value::String("eu")), ("id", UUID)],
        ..sample()
    }
    .stored();
    stored.check_view(&[
        ("JMSCorrelationID", Some(Seen::Text("ID:AMQP_BINARY:6964"))),
        ("JMSXGroupID", Some(Seen::Text("group"))),
        ("JMSTimestamp", Some(Seen::Long(5_000))),
        ("x-own", Some(Seen::Int(1))),
        ("@a.id", Some(Seen::Bytes(b"0123456789abcdef"))),
        ("@a.x-own", None),
    ]);
    for stored in [stored.through_amqp(), stored.through_openwire(), stored] {
        stored.check_view(&[
            ("region", Some(Seen::Text("eu"))),
            ("JMSXUserID", Some(Seen::Text("ann"))),
            ("@a.region", Some(Seen::Text("eu"))),
            ("@p.message-id", Some(Seen::Bytes(b"0123456789abcdef"))),
            ("@p.group-id", Some(Seen::Text("group"))),
            ("@p.subject", None),
            ("@h.priority", Some(Seen::Int(7))),
        ]);
    }
}

#[test]
fn a_sender_cannot_forge_what_the_broker_vouches_for() {
    let names = [
        "x-opt-deaths",
        "x-death",
        "x-first-death-queue",
        "x-stream-offset",
        "x-delivery-count",
        "x-user-id",
    ];
    let forged = names.map(|name| (name, Value::String("forged")));
    let stored = SentSections {
        header: Header {
            delivery_count: 9,
            ..Header::default()
        },
        annotations: &forged,
        application: &forged[1..],
        ..SentSections::default()
    }
    .stored();
    stored.check_view(&names.map(|name| (name, None)));
    assert_eq!(stored.through_amqp().basic().headers, None);
    let headers = names
        .into_iter()
        .fold(Table::new(), |table, name| table.with(name, "forged"))
        .to_bytes();
    let properties = BasicProperties {
        headers: TableRef::parse(&headers).ok(),
        kind: Some(b"amqp-1.0"),
        ..BasicProperties::default()
    };
    // The body claims to be sections, and names a user.
    let published = StoredSample::published(&properties.to_bytes().unwrap(), &sample().bytes());
    for bytes in [stored.delivered(), published.delivered()] {
        let message = Message::scan(&bytes).unwrap();
        assert_eq!(
            (message.header.delivery_count, message.properties.user_id),
            (0, None)
        );
        assert_eq!(
            names.map(|name| message.message_annotations.get(name)),
            [None; 6]
        );
    }
}

#[test]
fn the_copy_of_a_job_starts_no_other() {
    let stored = SentSections {
        annotations: &[("x-opt-delivery-delay", Value::Long(5))],
        application: &[("AMQ_SCHEDULED_DELAY", Value::Long(5))],
        ..sample()
    }
    .stored();
    let schedule = Schedule {
        job: "job",
        ..Schedule::default()
    };
    let copy = crate::amqp10::job_copies::copy_of_job(&stored.record(), &schedule).unwrap();
    let copy = StoredSample::new(
        &Envelope {
            body: copy.body,
            ..stored.record().envelope
        },
        &[&copy.native],
    );
    assert_eq!(copy.record().body(), b"hello");
    assert_eq!(
        Message::scan(&copy.delivered())
            .unwrap()
            .message_annotations
            .get("x-opt-delivery-delay"),
        None
    );
    assert_eq!(
        portable(&copy.record()).properties,
        [("scheduledJobId".into(), PortableValue::Text("job".into()))]
    );
}
