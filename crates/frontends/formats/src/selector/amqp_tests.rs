use broker::filter::{FilterLimits, Predicate};
use broker::id::Millis;
use broker::properties::{Properties, Value};
use broker::work::WorkAccount;

use super::{TOO_LARGE, Unparsable, application_properties_filter, properties_filter};

fn parse_amqp_sql(text: &str) -> Result<Predicate, Unparsable> {
    super::parse_amqp_sql(text, &WorkAccount::default())
}

struct SectionedMessage;

impl Properties for SectionedMessage {
    fn property(&self, name: &str) -> Option<Value<'_>> {
        Some(match name {
            "@h.priority" => Value::Int(4),
            "@p.subject" => Value::Text("50%_\\off"),
            "@p.message-id" => Value::Bytes(&[0xAB; 16]),
            "@p.content-type" => Value::Text("text/plain"),
            "@p.creation-time" => Value::Long(9000),
            "@a.i" => Value::Int(i32::MAX.into()),
            "@a.f" => Value::Float(1.5),
            "@a.t" => Value::Bool(true),
            "@a.s" => Value::Text("it's"),
            "@a.bytes" => Value::Bytes(b"&raw"),
            "@a.a [b]" => Value::Long(7),
            "@a.nothing" => Value::Null,
            _ => return None,
        })
    }
}

/// `None` is unknown. The predicate also survives its encoding.
fn truth_of(predicate: Predicate) -> Option<bool> {
    let mut bytes = Vec::new();
    predicate.encode(&mut bytes);
    assert_eq!(
        Predicate::decode(&bytes, FilterLimits::STORED).as_ref(),
        Ok(&predicate)
    );
    let holds =
        |it: &Predicate| it.try_matches_at(&SectionedMessage, Some(Millis(10_000))) == Ok(true);
    let is_true = holds(&predicate);
    (is_true || holds(&predicate.negated())).then_some(is_true)
}

#[test]
fn expressions_are_true_false_or_unknown() {
    let true_ones = [
        "t",
        "TRUE",
        "NOT i = 1",
        "NOT i = 1 AND t",
        "t OR t AND FALSE",
        "i != 1",
        "(i > 1) = t",
        "i + 1 = 2147483648",
        "9223372036854775807 + 1 > 0",
        "7 / 2 = 3.5",
        "-7 % 4 = -3",
        "1 + 2 * 3 = 7",
        "f = 15.0E-1",
        "s = 'it''s'",
        "s = \"it's\"",
        "s < 'j'",
        "s <> 1",
        "a.s = application_properties.s",
        "[a [[b]]] = 7",
        "h.priority = 4",
        "properties.content_type = 'text/plain'",
        "bytes = 0x26726177",
        "p.message_id = 0xABABABABABABABABABABABABABABABAB",
        "p.creation_time = UTC() - 1000",
        "p.subject LIKE '50!%!_\\!o%' ESCAPE '!'",
        "bytes LIKE '_raw'",
        "s NOT LIKE 'i_'",
        "f IN (absent, 'x', 1 + 0.5)",
        "f NOT IN (absent, 2)",
        "absent IS NULL",
        "nothing IS NULL",
        "s IS NOT NULL",
    ];
    let false_ones = [
        "FALSE",
        "NOT t",
        "s = 1",
        "s > 1",
        "t > FALSE",
        "s IN ('x')",
        "absent AND FALSE",
    ];
    let unknown_ones = [
        "absent",
        "i",
        "1 + 1",
        "absent = absent",
        "1 <> absent",
        "1 / 0 = 1",
        "1 % 0 = 1",
        "f % 2 = 1.5",
        "s + s = s",
        "+s = s",
        "i LIKE '%'",
        "absent IN (absent, 1)",
        "absent OR FALSE",
    ];
    for (texts, truth) in [
        (&true_ones[..], Some(true)),
        (&false_ones, Some(false)),
        (&unknown_ones, None),
    ] {
        for text in texts {
            assert_eq!(parse_amqp_sql(text).map(truth_of), Ok(truth), "{text}");
        }
    }
}

#[test]
fn invalid_expressions_are_refused() {
    for text in [
        "",
        "t and t",
        "true",
        "date = 1",
        "i BETWEEN 1 AND 2",
        "1 < 2 < 3",
        "i = NULL",
        "1 IS NULL",
        "i NOT = 1",
        "p.colour = 1",
        "p.message-id = 1",
        "h.ttl = 1",
        "m.x = 1",
        "a. = 1",
        "_i = 1",
        "[a[b] = 1",
        "[a\tb] = 1",
        "s = 'open",
        "f = .5",
        "f = 1.",
        "f = 1E3",
        "f = 1.0E999",
        "bytes = 0xA",
        "bytes = 0xab",
        "- -1 = 1",
        "s LIKE s",
        "s LIKE 'a!' ESCAPE '!'",
        "s LIKE 'a' ESCAPE '!!'",
        "s LIKE '\n'",
        "i IN ()",
        "UTC = 1",
        "(t",
        "é",
    ] {
        assert!(parse_amqp_sql(text).is_err(), "{text}");
    }
    for (text, reason) in [
        ("(".repeat(8000), "selector is nested too deep"),
        ("NOT ".repeat(4000), "selector is nested too deep"),
        ("1+".repeat(8000), TOO_LARGE),
        ("(".repeat(40) + "i" + &" IN (1, 2))".repeat(40), TOO_LARGE),
        ("t".repeat(20_000), "selector is too long"),
    ] {
        assert_eq!(parse_amqp_sql(&text).unwrap_err().reason, reason);
    }
}

#[test]
fn random_expressions_obey_the_laws_of_logic() {
    const OPERANDS: [&str; 9] = ["i", "f", "t", "s", "absent", "0", "'é'", "UTC()", "0xFF"];
    const OPERATORS: [&str; 10] = ["+", "*", "/", "%", "=", "<", "AND", "OR", "IN", "NOT IN"];
    let mut rng = support::Rng::new(1);
    let truth = |text: &str| truth_of(parse_amqp_sql(text).unwrap());
    for _ in 0..300 {
        let [a, b] = [(); 2].map(|()| {
            (0..rng.index(4)).fold(OPERANDS[rng.index(9)].to_owned(), |left, _| {
                format!(
                    "({left} {} ({}))",
                    OPERATORS[rng.index(10)],
                    OPERANDS[rng.index(9)]
                )
            })
        });
        let both = format!("NOT ({a} AND {b})");
        assert_eq!(
            truth(&both),
            truth(&format!("NOT {a} OR NOT {b}")),
            "{both}"
        );
        let cut = &both[..both.floor_char_boundary(rng.index(both.len()))];
        assert!(
            parse_amqp_sql(cut).is_err_and(|refused| refused.at <= cut.len()) || cut.len() <= 2,
            "{cut}"
        );
    }
}

#[test]
fn all_entries_of_a_property_filter_must_match() {
    let matches = |predicate| truth_of(predicate) == Some(true);
    for (name, value, expected) in [
        ("subject", Value::Text("&p:50%_\\"), Some(true)),
        ("subject", Value::Text("&p:5%"), Some(false)),
        ("subject", Value::Text("&s:off"), Some(true)),
        ("subject", Value::Text("off"), Some(false)),
        ("to", Value::Text("&p:"), Some(false)),
        ("message-id", Value::Bytes(&[0xAB; 16]), Some(true)),
        ("content-type", Value::Bytes(b"text/plain"), Some(true)),
        ("creation-time", Value::Long(9000), Some(true)),
        ("subject", Value::Text("&é"), None),
        ("subject", Value::Long(1), None),
        ("colour", Value::Text("red"), None),
    ] {
        assert_eq!(
            properties_filter(&[(name, value)]).ok().map(matches),
            expected,
            "{name} {value:?}"
        );
    }
    let long = "x".repeat(20_000);
    for (name, value, expected) in [
        ("f", Value::Double(1.5), Some(true)),
        ("i", Value::Double(i32::MAX.into()), Some(true)),
        ("bytes", Value::Text("&&raw"), Some(true)),
        ("s", Value::Bytes(b"&p:it"), Some(false)),
        ("nothing", Value::Null, Some(true)),
        ("absent", Value::Null, Some(false)),
        ("s", Value::Other, None),
        ("s", Value::Text(&long), None),
    ] {
        let filter = application_properties_filter(&[("t", Value::Bool(true)), (name, value)]);
        assert_eq!(filter.ok().map(matches), expected, "{name}");
    }
    assert!(application_properties_filter(&[]).is_err());
}
