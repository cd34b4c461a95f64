use broker::filter::Predicate;
use broker::properties::{Properties, Value};
use broker::work::{WorkAccount, cost};

use super::{TOO_LARGE, Unparsable};

fn parse(text: &str) -> Result<Option<Predicate>, Unparsable> {
    super::parse(text, &WorkAccount::default())
}

fn parse_sql92(text: &str) -> Result<Predicate, Unparsable> {
    super::parse_sql92(text, &WorkAccount::default())
}

struct TestProperties(&'static [(&'static str, Value<'static>)]);

impl Properties for TestProperties {
    fn property(&self, name: &str) -> Option<Value<'_>> {
        self.0
            .iter()
            .find(|(key, _)| *key == name)
            .map(|(_, value)| *value)
    }
}

const MESSAGE: TestProperties = TestProperties(&[
    ("i", Value::Int(7)),
    ("l", Value::Long(-9_223_372_036_854_775_808)),
    ("f", Value::Double(1.5)),
    ("single", Value::Float(1.5)),
    ("t", Value::Bool(true)),
    ("s", Value::Text("it's_5%")),
    ("two", Value::Text("2")),
    ("JMSDeliveryMode", Value::Text("PERSISTENT")),
]);

fn check(selector: &str, selected: bool) {
    let predicate = parse(selector).unwrap_or_else(|error| panic!("{selector}: {error}"));
    let found = predicate.is_none_or(|predicate| predicate.matches(&MESSAGE));
    assert_eq!(found, selected, "{selector}");
}

#[test]
fn selectors_select() {
    for (selector, selected) in [
        ("", true),
        ("  ", true),
        ("i = 7", true),
        ("i <> 7", false),
        ("i = 7.0 AND f > 1", true),
        ("i = 0x7 and i = 07 and i = 7L", true),
        ("l = -9223372036854775808", true),
        ("-i = -7", true),
        (
            "i + 1 = 8 AND i * 2 - 4 = 10 AND i / 2 = 3.5 AND i % 2 = 1",
            true,
        ),
        ("s = 'it''s_5%'", true),
        ("s LIKE 'it%'", true),
        ("s LIKE 'it''s!_5!%' ESCAPE '!'", true),
        ("s NOT LIKE 'x%'", true),
        ("i LIKE '7'", false),
        ("i BETWEEN 6 AND 8 AND i NOT BETWEEN 1 AND 2", true),
        ("two IN ('1', '2') AND two NOT IN ('3')", true),
        ("two = 2", false),
        ("missing IS NULL AND i IS NOT NULL", true),
        ("missing = 1", false),
        ("NOT (missing = 1)", false),
        ("i <> missing", true),
        ("t", true),
        ("NOT t", false),
        ("i", false),
        ("TRUE", true),
        ("NULL", false),
        ("NOT t = 1", false),
        ("NOT (i = 8)", true),
        ("t = TRUE AND (i = 1 OR i = 7)", true),
        ("JMSDeliveryMode = 'PERSISTENT'", true),
        ("i = 7 -- so it is\n", true),
        ("i /* the number */ = 7", true),
        ("f = .15E1 AND f >= 1. AND f < 5E10", true),
        ("'a' + i = 'a7'", true),
        ("i = 99999999999999999999999", false),
    ] {
        check(selector, selected);
    }
}

/// Cases found by comparison with ActiveMQ's own classes.
#[test]
fn selectors_select_as_with_activemq() {
    for (selector, selected) in [
        // Values without an order are neither between two values nor outside of them.
        ("two BETWEEN 10 AND 20", false),
        ("two NOT BETWEEN 10 AND 20", false),
        ("t NOT BETWEEN 10 AND 20", false),
        ("NOT (two BETWEEN 10 AND 20)", true),
        ("two <> 5 AND t <> 5 AND i NOT LIKE '7'", true),
        ("i IN ('7')", false),
        ("i NOT IN ('7')", false),
        // A comment ends with its line.
        ("i = 6--1", true),
        ("i = 6--1\n", false),
        ("i = 7 /*/ 5 */", true),
        ("missing = absent", true),
        ("missing <> absent", false),
        ("1 = TRUE", false),
        ("TRUE = -1", false),
        ("f / 0 = f / 0 AND 0 / 0 = 0 / 0", true),
        ("convert_string_expressions:two = 2 AND two < 10", true),
        ("convert_string_expressions:s < 5 OR s > 5", false),
        ("convert_string_expressions:t = 'TRUE'", true),
    ] {
        check(selector, selected);
    }
}

/// Cases where ActiveMQ is wrong or throws.
#[test]
fn selectors_select_where_activemq_does_not() {
    for (selector, selected) in [
        ("f = single AND single = f", true),
        ("s * 2 = 4 OR i = 7", true),
        ("NOT (s * 2 = 4)", false),
        ("i + t = 8 OR t - 1 = 0", false),
        ("-4 % 2 = 0", true),
        ("0 * -1.5 = 0", true),
        ("i < 99999999999999999999", true),
        ("i = 18446744073709551623", false),
    ] {
        check(selector, selected);
    }
}

#[test]
fn what_is_no_selector_is_refused() {
    let deep = "(".repeat(500);
    let signs = "-".repeat(500);
    let long = "a OR ".repeat(20_000);
    for selector in [
        "i =",
        "= 7",
        "i = 7 8",
        "i < 'a'",
        "i > TRUE",
        "'a' >= i",
        "i < (a = b)",
        "i = NULL",
        "TRUE = 1",
        "5",
        "'text'",
        "i + 1",
        "3 IN ('a')",
        "i IN (1, 2)",
        "i IN ()",
        "s LIKE 7",
        "s LIKE 'a' ESCAPE 'ab'",
        "s LIKE 'a' ESCAPE ''",
        "s LIKE 'a' ESCAPE '😀'",
        "s = 'open",
        "i BETWEEN 1",
        "i IS 7",
        "i NOT 7",
        "(i = 7",
        "i = 7)",
        "i ! 7",
        "i\u{b}= 7",
        "/* open",
        "REGEX('a', s)",
        "XPATH 'a'",
        "i = 09",
        "i = 07L",
        "i = 0x",
        "i = 0xFFFFFFFFFFFFFFFF",
        ".",
        "NOT",
        "and = 1",
        " convert_string_expressions:i = 7",
        &deep,
        &signs,
        &long,
    ] {
        assert!(parse(selector).is_err(), "{selector}");
    }
}

#[test]
fn filters_of_rocketmq_see_texts() {
    let deep = "(".repeat(500);
    for (filter, matches) in [
        ("i = 7 AND i = '7' AND i > 6.5", Some(true)),
        ("two < 10", Some(true)),
        // Compared as numbers; as texts the order would be reversed.
        ("two < i", Some(true)),
        ("s > 1", Some(false)),
        ("NOT (s > 1)", Some(false)),
        ("s > 1 OR i = 7", Some(false)),
        ("i = 7 OR s > 1", Some(true)),
        ("f > 1", Some(false)),
        ("f > 1.0", Some(true)),
        ("t = TRUE", Some(true)),
        ("t", Some(false)),
        ("two in ('1', '2') and two not in ('3')", Some(true)),
        ("missing IS NULL", Some(true)),
        ("missing <> 'a' OR missing NOT IN ('a')", Some(false)),
        ("two NOT BETWEEN 5 AND 9", Some(true)),
        (
            "s CONTAINS '_5%' AND s startswith 'it' AND s ENDSWITH '%'",
            Some(true),
        ),
        ("s NOT CONTAINS '5%'", Some(false)),
        ("s CONTAINS '' OR s NOT CONTAINS ''", Some(false)),
        ("missing NOT CONTAINS 'a'", Some(false)),
        ("NOT (missing NOT CONTAINS 'a')", Some(true)),
        ("like = 1 OR xpath = 1 OR i = 7", Some(true)),
        // Text after a complete filter is ignored.
        ("i = 7 + 1", Some(true)),
        ("i = 7 LIKE 'x' (", Some(true)),
        ("two = 2 5 99999999999999999999", Some(true)),
        ("i = 7 'x''", Some(true)),
        ("i = 7 'x", None),
        ("i = 7 ! 1", None),
        ("i = 7 * 1", None),
        ("i == 7", None),
        ("i != 7", None),
        ("i NOT LIKE 'x'", None),
        ("i < 'a'", None),
        ("i = NULL", None),
        ("i IN (1)", None),
        ("i BETWEEN 9 AND 5", None),
        ("i BETWEEN 5.5 AND 5", None),
        ("i BETWEEN -5 AND -9", Some(false)),
        ("i = 0.0", None),
        ("i = 1e999", None),
        ("i = 9223372036854775808", None),
        ("", None),
        (" ", None),
        (&deep, None),
    ] {
        let found = parse_sql92(filter).map(|predicate| predicate.matches(&MESSAGE));
        assert_eq!(found.ok(), matches, "{filter}");
    }
}

#[test]
fn a_selector_is_refused_before_its_copies_are_made() {
    let doubled = |levels| {
        let wrap = |inner: String, _| format!("({inner} BETWEEN 1 AND 2)+0");
        (0..levels).fold("a".to_owned(), wrap) + "=1"
    };
    assert!(parse(&doubled(8)).is_ok());
    let many = vec![doubled(8); 80].join(" OR ");
    let long_texts = doubled(8).replace('a', &format!("'{}'+1", "x".repeat(10_000)));
    let chain = format!("a{}=1", "+1".repeat(8000));
    for selector in [doubled(30), many, long_texts, chain] {
        let refused = parse(&selector).unwrap_err();
        assert_eq!(refused.reason, TOO_LARGE, "{selector:.80}");
        assert!(refused.at > 0, "it was parsed to its end: {selector:.80}");
    }
    let tripled = format!("a{}", " CONTAINS 'x'".repeat(1000));
    let refused = parse_sql92(&tripled).unwrap_err();
    assert!(refused.reason == TOO_LARGE && refused.at < 200, "{refused}");
}

/// Random nestings of the operators that copy or chain their operand. Without the budget, most would
/// exhaust the memory.
#[test]
fn random_selectors_stay_within_the_limits() {
    const AROUND: [(&str, &str); 10] = [
        ("(", " BETWEEN 1 AND 2)+0"),
        ("(", " NOT BETWEEN i AND 2)*1"),
        ("-(", " BETWEEN 1 AND 2)"),
        ("", " CONTAINS 'x'"),
        ("", " NOT ENDSWITH 'x' STARTSWITH 'y'"),
        ("(", " LIKE '%a_')+s"),
        ("(", " IS NULL)-1"),
        ("(i = 1 OR ", " = 2)/1"),
        ("s + ", " + s"),
        ("", "--1"),
    ];
    let (mut accepted, mut too_large) = (0, 0);
    let mut rng = support::Rng::congruential(1, 1);
    for _ in 0..300 {
        let kinds = [rng.index(AROUND.len()), rng.index(AROUND.len())];
        let mut text = "s".to_owned();
        for _ in 0..rng.index(60) {
            let (before, after) = AROUND[kinds[rng.index(2)]];
            text = format!("{before}{text}{after}");
        }
        text += " = 1";
        for parsed in [parse(&text).map(Option::unwrap), parse_sql92(&text)] {
            match parsed {
                Ok(predicate) => {
                    let mut bytes = Vec::new();
                    predicate.encode(&mut bytes);
                    assert!(bytes.len() <= 64 << 10, "{text}");
                    predicate.matches(&MESSAGE);
                    accepted += 1;
                }
                Err(refused) => too_large += usize::from(refused.reason == TOO_LARGE),
            }
        }
    }
    assert!(accepted > 50 && too_large > 50, "{accepted} {too_large}");
}

#[test]
fn each_dialect_charges_its_text_even_if_that_is_wrong() {
    let work = &WorkAccount::default();
    assert!(super::parse("a = 1", work).is_ok());
    assert!(super::parse_sql92("a = (", work).is_err());
    assert!(super::parse_amqp_sql("a = 1", work).is_ok());
    assert_eq!(work.spent(), 15 * cost::FILTER_BYTE);
}
