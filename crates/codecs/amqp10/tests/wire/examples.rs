//! Unusual encodings, limits and message sections.

use amqp10::Amqp10Malformed::*;
use amqp10::*;

#[test]
fn descriptors_may_be_symbols_and_one_symbol_may_stand_for_an_array() {
    let body = b"\x00\xa3\x0eamqp:open:list\xc0\x0e\x08\xa1\x01c\x40\x40\x40\x40\x40\x40\xa3\x02ab";
    let open = Open {
        container_id: "c",
        offered_capabilities: Symbols::of(&["ab"]),
        ..Open::default()
    };
    assert_eq!(
        Performative::decode(body),
        Ok((Performative::Open(open), &[][..]))
    );
}

#[test]
fn errors_name_the_field() {
    let error = |body| Performative::decode(body).unwrap_err().to_string();
    assert_eq!(
        error(b"\x00\x53\x10\x45"),
        "open lacks the field container-id"
    );
    assert_eq!(
        error(b"\x00\x53\x16\xc0\x02\x01\x41"),
        "invalid field handle in detach"
    );
}

#[test]
fn small_input_cannot_cost_much() {
    assert_eq!(
        Value::decode(b"\xf0\0\0\0\x05\xff\xff\xff\xff\x40"),
        Err(TooManyEmptyElements)
    );
    assert_eq!(
        Value::decode(b"\xd0\0\0\0\x05\xff\xff\xff\xff\x40"),
        Err(Truncated)
    );
    let arrays = [&b"\xe0\x14\x06\xe0"[..], &b"\x02\xff\x40".repeat(6)].concat();
    assert_eq!(Value::decode(&arrays), Err(TooManyEmptyElements));
    let long_descriptor = [&b"\xe0\xcd\x01\x00\xa3\xc8"[..], &[b'a'; 200], b"\x40"].concat();
    assert_eq!(
        Value::decode(&long_descriptor),
        Err(ArrayConstructorTooLong)
    );
    assert_eq!(Value::decode(&[0; 100_000]), Err(TooDeep));
    let mut nested = vec![0x40];
    for depth in 1..=NESTING_MAX + 1 {
        let inner = std::mem::take(&mut nested);
        Amqp10Encoder::new(&mut nested).list(|list| {
            list.with(|out| out.extend(inner));
        });
        assert_eq!(
            Value::decode(&nested).err(),
            (depth > NESTING_MAX).then_some(TooDeep)
        );
    }
    let too_large = FrameTooLarge {
        bytes: 513,
        bytes_max: 512,
    };
    assert_eq!(Frame::split(&[0, 0, 2, 1, 2, 0, 0, 0], 512), Err(too_large));
    assert_eq!(
        Frame::split(&[0, 0, 0, 0, 2, 0, 0, 0], 512),
        Err(FrameHeader)
    );
}

#[test]
fn the_descriptor_of_an_array_applies_to_each_element() {
    let Ok(Value::Array(array)) = Value::decode(b"\xe0\x07\x02\x00\x53\x09\x50\x01\x02") else {
        panic!()
    };
    let mut out = Vec::new();
    array.iter().for_each(|element| element.encode(&mut out));
    assert_eq!(out, b"\x00\x53\x09\x50\x01\x00\x53\x09\x50\x02");
}

#[test]
fn a_scan_finds_the_sections() {
    let (header, properties, data) = (
        &b"\x00\x53\x70\xc0\x02\x01\x41"[..],
        &b"\x00\x53\x73\x45"[..],
        &b"\x00\x53\x75\xa0\x02hi"[..],
    );
    let (value, footer) = (
        &b"\x00\x53\x77\xa1\x01\xff"[..],
        &b"\x00\x53\x78\xc1\x01\x00"[..],
    );
    let bytes = [header, properties, data, footer].concat();
    let message = Message::scan(&bytes).unwrap();
    assert!(message.header.durable);
    assert_eq!(
        (
            message.bounds.bare(),
            message.bounds.message_annotations.clone()
        ),
        (7..18, 7..7)
    );
    assert_eq!(&bytes[message.content_range()], b"hi");
    assert_eq!(
        Message::scan(&[data, data].concat())
            .unwrap()
            .content_range(),
        0..14
    );
    assert_eq!(
        Message::scan(value).unwrap().body.value(),
        Err(InvalidValue("string"))
    );
    for wrong in [
        [header, header],
        [properties, header],
        [data, value],
        [value, value],
        [footer, data],
    ] {
        assert_eq!(Message::scan(&wrong.concat()), Err(SectionOrder));
    }
}

#[test]
fn filters_are_found_by_code_or_name() {
    let filter =
        |descriptor, value| Filter::from_value(Value::Described(Described::new(descriptor, value)));
    for descriptor in [
        Descriptor::Code(0x0000_468c_0000_0004),
        Descriptor::Name("apache.org:selector-filter:string"),
    ] {
        assert_eq!(
            filter(descriptor, &Value::String("a")),
            Ok(Filter::Selector("a"))
        );
        assert_eq!(
            filter(descriptor, &Value::Null),
            Err(InvalidField("source", "filter"))
        );
    }
    assert_eq!(
        filter(Descriptor::Code(1), &Value::Null),
        Ok(Filter::Unknown)
    );
}
