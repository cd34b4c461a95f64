//! RocketMQ's proxy reads its file with fastjson, which accepts more than JSON: comments, a comma after the last entry,
//! single quotes, and keys without quotes.

use std::iter::Peekable;
use std::str::Chars;

use serde_json::Value;

/// The same document in standard JSON, with the same line numbers. Any other mistake stays in it.
pub(super) fn standard(text: &str) -> String {
    let (mut json, mut rest) = (String::new(), text.chars().peekable());
    // Where the last token is, if it is a comma or a word.
    let (mut comma, mut word) = (None, None);
    while let Some(next) = rest.next() {
        let start = json.len();
        match next {
            '/' if rest.next_if_eq(&'/').is_some() => {
                while rest.next_if(|it| *it != '\n').is_some() {}
            }
            '/' if rest.next_if_eq(&'*').is_some() => skip_comment(&mut rest, &mut json),
            _ if next.is_whitespace() => json.push(next),
            _ if is_of_word(next) => {
                json.push(next);
                json.extend(std::iter::from_fn(|| rest.next_if(|it| is_of_word(*it))));
                (comma, word) = (None, Some((start, json.len())));
            }
            _ => {
                match (next, comma, word.take()) {
                    ('}' | ']', Some(at), _) => drop(json.remove(at)),
                    (':', _, Some((start, end))) => {
                        json.insert(end, '"');
                        json.insert(start, '"');
                    }
                    _ => {}
                }
                comma = (next == ',').then_some(start);
                match next {
                    '"' | '\'' => copy_text(next, &mut rest, &mut json),
                    _ => json.push(next),
                }
            }
        }
    }
    json
}

/// Two fields of an object with credentials. Neither is empty. As with fastjson, a number counts as its text.
pub(super) fn credentials(text: &str, fields: [&str; 2]) -> Result<[String; 2], String> {
    let user: Value = serde_json::from_str(&standard(text)).unwrap_or_default();
    let text_of = |field| match &user[field] {
        Value::String(text) if !text.is_empty() => Some(text.clone()),
        Value::Number(number) if number.is_u64() => Some(number.to_string()),
        _ => None,
    };
    match fields.map(text_of) {
        [Some(name), Some(secret)] => Ok([name, secret]),
        _ => Err(format!(
            "it must be a JSON object with {}",
            fields.join(" and ")
        )),
    }
}

fn is_of_word(sign: char) -> bool {
    sign.is_alphanumeric() || "_-.".contains(sign)
}

/// A comment without an end leaves a sign that is no JSON.
fn skip_comment(rest: &mut Peekable<Chars<'_>>, json: &mut String) {
    while let Some(next) = rest.next() {
        if next == '*' && rest.next_if_eq(&'/').is_some() {
            return json.push(' ');
        }
        json.extend((next == '\n').then_some(next));
    }
    json.push('/');
}

fn copy_text(quote: char, rest: &mut Peekable<Chars<'_>>, json: &mut String) {
    json.push('"');
    while let Some(next) = rest.next() {
        match next {
            _ if next == quote => return json.push('"'),
            '"' => json.push_str("\\\""),
            '\\' if rest.next_if_eq(&'\'').is_some() => json.push('\''),
            '\\' => json.extend([next].into_iter().chain(rest.next())),
            _ => json.push(next),
        }
    }
}

#[test]
fn only_the_additions_of_fastjson_become_json() {
    let read = |text: &str| serde_json::from_str::<serde_json::Value>(&standard(text));
    let expected = serde_json::json!({"a": "x//y/*\"'", "b": [1, true]});
    for text in [
        r#"{"a": "x//y/*\"'", "b": [1, true]}"#,
        "// first\n{a /* key */ : 'x//y/*\"\\'', /* \n */ 'b': [1, true,], // last\n}",
    ] {
        assert_eq!(read(text).unwrap(), expected, "{text}");
    }
    for text in [
        "{} /* open",
        "{a: b}",
        "{'a: 1}",
        "{a: 1/**/2}",
        "{a: 1 / 2}",
    ] {
        assert!(read(text).is_err(), "{text}");
    }
    assert_eq!(read("{/*\n*/\n?}").unwrap_err().line(), 3);
    let found = credentials("{user: 'ann', key: 12345678}", ["user", "key"]);
    assert_eq!(found.unwrap(), ["ann", "12345678"]);
}
