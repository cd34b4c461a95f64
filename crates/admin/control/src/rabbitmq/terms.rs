//! JSON values as Erlang terms, which RabbitMQ's error texts contain.

use std::fmt;

use serde_json::Value;

/// Displays a value as an Erlang term: text is `<<"a">>`, an object a list of pairs.
pub struct JsonTerm<'a>(pub &'a Value);

impl fmt::Display for JsonTerm<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Value::Null => f.write_str("null"),
            Value::Bool(value) => value.fmt(f),
            Value::Number(value) => value.fmt(f),
            Value::String(text) => write!(f, "<<{text:?}>>"),
            Value::Array(items) => {
                f.write_str("[")?;
                for (number, item) in items.iter().enumerate() {
                    let comma = if number > 0 { "," } else { "" };
                    write!(f, "{comma}{}", JsonTerm(item))?;
                }
                f.write_str("]")
            }
            Value::Object(fields) => write!(f, "{}", Pairs(fields.iter())),
        }
    }
}

/// Displays fields as a list of pairs: `[{<<"a">>,1}]`.
pub(crate) struct Pairs<I>(pub I);

impl<'a, I: Iterator<Item = (&'a String, &'a Value)> + Clone> fmt::Display for Pairs<I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[")?;
        for (number, (name, value)) in self.0.clone().enumerate() {
            let comma = if number > 0 { "," } else { "" };
            write!(f, "{comma}{{<<{name:?}>>,{}}}", JsonTerm(value))?;
        }
        f.write_str("]")
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn values_look_like_terms() {
        let value = json!({"a": 1, "b": ["x", true, null], "c": {"d": -1.5}});
        let text = r#"[{<<"a">>,1},{<<"b">>,[<<"x">>,true,null]},{<<"c">>,[{<<"d">>,-1.5}]}]"#;
        assert_eq!(JsonTerm(&value).to_string(), text);
    }
}
