//! Seeded properties of `amqp10` against `fe2o3-amqp-types`.

#[path = "../../../crates/codecs/amqp10/tests/wire/random.rs"]
mod random;

use amqp10::{Amqp10Encoder, Performative, Value};
use fe2o3_amqp_types::performatives::Performative as Theirs;
use random::Amqp10Random;

const SEEDS: u64 = 20_000;

/// Writes each item anew, so that our reading of it counts.
fn rebuild(value: Value<'_>, encoder: &mut Amqp10Encoder<'_>) {
    match value {
        Value::List(list) => {
            encoder.list(|inner| list.iter().for_each(|item| rebuild(item, inner)))
        }
        Value::Map(map) => encoder.map(|inner| {
            let items = map.iter().flat_map(|(key, value)| [key, value]);
            items.for_each(|item| rebuild(item, inner));
        }),
        _ => encoder.value(value),
    };
}

#[test]
fn both_read_the_same_values() {
    let mut compared = 0;
    for seed in 0..SEEDS {
        let bytes = Amqp10Random::new(seed).value(2);
        let ours = Value::decode(&bytes).unwrap();
        // The oracle refuses some valid arrays, and panics on others.
        let read = std::panic::catch_unwind(|| serde_amqp::from_slice::<serde_amqp::Value>(&bytes));
        let Ok(Ok(theirs)) = read else {
            continue;
        };
        let mut again = Vec::new();
        rebuild(ours, &mut Amqp10Encoder::new(&mut again));
        assert_eq!(
            serde_amqp::from_slice(&again).ok(),
            Some(theirs),
            "{bytes:02x?}"
        );
        compared += 1;
    }
    println!("{compared} values compared");
    assert!(compared > SEEDS * 9 / 10);
}

#[test]
fn performatives_survive_the_oracle() {
    for seed in 0..SEEDS {
        let (ours, mut bytes) = (Amqp10Random::new(seed).performative(), Vec::new());
        ours.encode(&mut bytes);
        let theirs: Theirs =
            serde_amqp::from_slice(&bytes).unwrap_or_else(|error| panic!("{error}: {ours:?}"));
        let again = serde_amqp::to_vec(&theirs).unwrap();
        assert_eq!(Performative::decode(&again), Ok((ours, &[][..])));
    }
}
