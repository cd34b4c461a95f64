//! Reads JSON within a limit of memory: a number of two bytes needs 32 as a [`Value`].

use std::marker::PhantomData;

use broker::limits_met::Limit;
use config::text_file::Charset;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

use super::reply::ApiError;
use super::request::ApiRequest;

/// Of most requests. They have few values, of which one can be long.
pub(super) const VALUES_MAX: usize = 100_000;
/// Of an administrator's definitions. 100,000 queues with their bindings have 1.5
/// million.
pub(super) const DEFINITION_VALUES_MAX: usize = 2_000_000;

/// The body of a request whose fields are those of `T`. The operation reads it after it has checked the
/// path and the rights.
pub(super) struct JsonBody<T>(pub PhantomData<T>);

impl<T: DeserializeOwned> JsonBody<T> {
    pub fn read(self, request: &ApiRequest) -> Result<T, ApiError> {
        self.read_with_path(request, &[])
    }

    /// `parts` are fields that the path gives, each with the name of its part.
    pub fn read_with_path(
        self,
        request: &ApiRequest,
        parts: &[(&str, &str)],
    ) -> Result<T, ApiError> {
        let mut fields = request.object()?;
        for (field, part) in parts {
            fields.insert((*field).to_owned(), request.path(part).into());
        }
        read(fields)
    }
}

pub(super) fn read<T: DeserializeOwned>(fields: Map<String, Value>) -> Result<T, ApiError> {
    let read = serde_json::from_value(Value::Object(fields));
    read.map_err(|error| ApiError::bad_request(error.to_string()))
}

/// A field that is a text, or is left out.
pub(super) fn text<'f>(
    fields: &'f Map<String, Value>,
    name: &str,
) -> Result<Option<&'f str>, ApiError> {
    match fields.get(name) {
        None | Some(Value::Null) => Ok(None),
        Some(Value::String(text)) => Ok(Some(text)),
        Some(_) => Err(ApiError::bad_request(json!(["not_string", name]))),
    }
}

/// A field that is an object, or is left out. PHP and RabbitMQ write an empty one as `[]`.
pub(super) fn table<'f>(
    fields: &'f Map<String, Value>,
    name: &str,
) -> Result<Option<&'f Map<String, Value>>, ApiError> {
    match fields.get(name) {
        None | Some(Value::Null) => Ok(None),
        Some(Value::Array(items)) if items.is_empty() => Ok(None),
        Some(Value::String(text)) if text.is_empty() => Ok(None),
        Some(Value::Object(table)) => Ok(Some(table)),
        Some(_) => Err(ApiError::bad_request(format!("{name} must be an object"))),
    }
}

/// A field that is true or false, also as a text, or is missing.
pub(super) fn flag(fields: &Map<String, Value>, name: &str) -> Result<Option<bool>, ApiError> {
    match fields.get(name) {
        None => Ok(None),
        Some(Value::Bool(value)) => Ok(Some(*value)),
        Some(Value::String(text)) if text == "true" => Ok(Some(true)),
        Some(Value::String(text)) if text == "false" => Ok(Some(false)),
        Some(other) => Err(ApiError::bad_request(json!(["not_boolean", other]))),
    }
}

/// `None` if the text is no JSON. Fails if it has more values.
pub(super) fn parse(text: &[u8], values_max: usize) -> Result<Option<Value>, ApiError> {
    // Scripts send files as they are.
    let Ok(text) = Charset::Utf8.decode(text) else {
        return Ok(None);
    };
    if count_values(text.as_bytes()) > values_max {
        let reason = format!("the request body has more than {values_max} values");
        return Err(
            ApiError::bad_request(reason).at(Limit::fixed("JSON values of an HTTP request"))
        );
    }
    Ok(serde_json::from_str(&text).ok())
}

/// At least the number of values. Each begins at the start, or after a separator outside of texts.
fn count_values(json: &[u8]) -> usize {
    let (mut count, mut is_text, mut is_escaped) = (1, false, false);
    for byte in json {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = is_text,
            b'"' => is_text = !is_text,
            b',' | b'[' | b'{' if !is_text => count += 1,
            _ => {}
        }
    }
    count
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn separators_in_texts_are_no_values() {
        for (json, count) in [
            ("1", 1),
            ("[1,2,[3]]", 5),
            (r#"{"a,[":"x\",{","b":"\\"}"#, 3),
            (r#"["\\",1,2]"#, 4),
        ] {
            assert_eq!(count_values(json.as_bytes()), count, "{json}");
        }
    }

    #[test]
    fn a_body_with_too_many_values_is_refused() {
        let json = format!("[{}1]", "1,".repeat(99));
        assert!(parse(json.as_bytes(), 101).unwrap().is_some());
        assert!(parse(json.as_bytes(), 100).is_err());
        assert_eq!(parse(b"[1", 100), Ok(None));
        assert_eq!(parse(b"\xff\xfe7\0", 100), Ok(Some(7.into())));
    }
}
