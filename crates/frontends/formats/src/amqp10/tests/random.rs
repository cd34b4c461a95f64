//! Seeded random messages.

use super::*;

/// Xorshift.
struct SectionDice(u64);

impl SectionDice {
    fn below(&mut self, end: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 % end as u64) as usize
    }

    /// A value that all three protocols have.
    fn value<'a>(&mut self, text: &'a str) -> Value<'a> {
        let number = self.below(usize::MAX) as i64 >> self.below(64);
        match self.below(9) {
            0 => Value::Null,
            1 => Value::Bool(number % 2 == 0),
            2 => Value::Byte(number as i8),
            3 => Value::Short(number as i16),
            4 => Value::Int(number as i32),
            5 => Value::Long(number),
            6 => Value::Float(number as f32),
            7 => Value::Double(number as f64),
            _ => Value::String(&text[..2 * self.below(text.len() / 2)]),
        }
    }
}

#[test]
fn random_messages_come_back_and_damaged_ones_convert_or_are_refused() {
    let (text, mut dice, mut accepted) = ("é".repeat(200), SectionDice(49), 0);
    let names: Vec<String> = (0..12).map(|number| format!("p{number}")).collect();
    for _ in 0..500 {
        let application: Vec<_> = names[..dice.below(12)]
            .iter()
            .map(|name| (&**name, dice.value(&text)))
            .collect();
        let items: Vec<_> = (0..dice.below(6)).map(|_| dice.value(&text)).collect();
        let body = [(descriptor::AMQP_SEQUENCE, Value::List(List::of(&items)))];
        let mut sent = SentSections {
            application: &application,
            body: &body,
            ..sample()
        };
        sent.properties.correlation_id = Value::String(&text[..2 + 2 * dice.below(199)]);
        sent.properties.content_type = None;
        let (mut payload, stored) = (sent.bytes(), sent.stored());
        let bare = Message::scan(&payload).unwrap().bounds.bare();
        assert!(stored.delivered().ends_with(&payload[bare]));
        for back in [
            stored.through_amqp().delivered(),
            stored.through_openwire().delivered(),
        ] {
            let back = Message::scan(&back).unwrap();
            assert_eq!(
                Properties {
                    absolute_expiry_time: None,
                    ..back.properties
                },
                sent.properties
            );
            assert_eq!(named(back.application_properties), application);
            assert_eq!(back.body.sections().collect::<Vec<_>>(), [Ok(body[0].1)]);
        }
        for _ in 0..4 {
            let place = dice.below(payload.len());
            payload[place] = dice.below(256) as u8;
            if ReceivedAmqp10::parse(&payload).is_ok() {
                let stored = StoredSample::received(&payload);
                for stored in [stored.through_amqp(), stored.through_openwire(), stored] {
                    Message::scan(&stored.delivered_to_jms()).unwrap();
                }
                accepted += 1;
            }
        }
    }
    assert!(accepted > 100, "{accepted}");
}
