//! Requests as a path or as JSON. Answers repeat them.
//!
//! ```text
//! read/org.apache.activemq:type=Broker,brokerName=localhost/Queues,Topics
//! {"type":"read","mbean":"org.apache.activemq:…","attribute":["Queues","Topics"]}
//! ```
//!
//! In a path, `!` escapes a slash in a name, and itself. Options such as `maxDepth` are parameters of
//! the URL, or fields of a request's `config`, which take precedence.

use serde_json::{Map, Value, json};

use super::read::AttributeRead;
use crate::activemq::mbeans::{JmxFailure, ObjectName};

#[derive(Clone, PartialEq, Debug)]
pub(super) enum JolokiaRequest {
    Version,
    /// Lists the names that match.
    Search(ObjectName),
    Read(AttributeRead),
    /// Describes all MBeans, or the part at this path.
    List {
        path: Vec<String>,
        /// At least 1.
        depth_max: usize,
    },
    Execute {
        mbean: ObjectName,
        /// With the types of its parameters in parentheses if there are several of this name.
        operation: String,
        arguments: Vec<Value>,
    },
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum WantedAttributes {
    All,
    One(String),
    Several(Vec<String>),
}

impl WantedAttributes {
    /// None for all.
    pub fn names(&self) -> &[String] {
        match self {
            WantedAttributes::All => &[],
            WantedAttributes::One(name) => std::slice::from_ref(name),
            WantedAttributes::Several(names) => names,
        }
    }
}

impl JolokiaRequest {
    /// Parses the decoded path of a GET, and its parameters.
    pub fn of_path(path: &str, query: &[(String, String)]) -> Result<JolokiaRequest, JmxFailure> {
        let path = match path {
            "" => parameter(query, "p").unwrap_or_default(),
            path => path,
        };
        let mut parts = split_path(path.trim_start_matches('/')).into_iter();
        let kind = parts.next().unwrap_or_default();
        let mut fields = Map::new();
        let mut add = |name: &str, value: Value| {
            if !value.is_null() {
                fields.insert(name.to_owned(), value);
            }
        };
        add("type", kind.as_str().into());
        let kind = kind.to_lowercase();
        match &*kind {
            "read" => {
                add("mbean", parts.next().into());
                add("attribute", attributes(&parts.next().unwrap_or_default()));
                add("path", joined(parts));
            }
            "exec" => {
                add("mbean", parts.next().into());
                add("operation", parts.next().into());
                add("arguments", parts.map(path_argument).collect());
            }
            "search" => add("mbean", parts.next().into()),
            "list" => add("path", joined(parts)),
            // A bare path asks for the version, too.
            "" => add("type", "version".into()),
            _ => {}
        }
        let required: &[&str] = match &*kind {
            "read" | "search" => &["mbean"],
            "exec" => &["mbean", "operation"],
            _ => &[],
        };
        if required.iter().any(|name| !fields.contains_key(*name)) {
            let command = kind.to_uppercase();
            let text = format!("Invalid arguments in pathinfo /{path} for command {command}");
            return Err(JmxFailure::illegal_argument(text));
        }
        JolokiaRequest::of_json(&fields, query)
    }

    /// Parses one object of a POST.
    pub fn of_json(
        fields: &Map<String, Value>,
        query: &[(String, String)],
    ) -> Result<JolokiaRequest, JmxFailure> {
        let text = |name: &str| fields.get(name).and_then(Value::as_str);
        let path = || split_path(text("path").unwrap_or_default());
        let option = |name: &str| match fields.get("config").map(|config| &config[name]) {
            None | Some(Value::Null) => parameter(query, name).map(str::to_owned),
            Some(Value::String(text)) => Some(text.clone()),
            Some(other) => Some(other.to_string()),
        };
        let kind = text("type").unwrap_or_default();
        match &*kind.to_lowercase() {
            "" => Err(JmxFailure::illegal_argument("No type given")),
            "version" => Ok(JolokiaRequest::Version),
            "search" => Ok(JolokiaRequest::Search(mbean_of(fields)?)),
            "read" => Ok(JolokiaRequest::Read(AttributeRead {
                mbean: mbean_of(fields)?,
                attributes: match fields.get("attribute") {
                    Some(Value::String(name)) => WantedAttributes::One(name.clone()),
                    Some(Value::Array(names)) if names.iter().any(Value::is_string) => {
                        let names = names.iter().filter_map(Value::as_str);
                        WantedAttributes::Several(names.map(str::to_owned).collect())
                    }
                    _ => WantedAttributes::All,
                },
                path: path(),
                ignores_errors: matches!(
                    option("ignoreErrors").as_deref(),
                    Some("true" | "yes" | "on" | "1")
                ),
            })),
            "list" => Ok(JolokiaRequest::List {
                path: path(),
                depth_max: depth(option("maxDepth").as_deref())?,
            }),
            "exec" => Ok(JolokiaRequest::Execute {
                mbean: mbean_of(fields)?,
                operation: text("operation").unwrap_or_default().to_owned(),
                arguments: match fields.get("arguments") {
                    Some(Value::Array(arguments)) => arguments.clone(),
                    _ => Vec::new(),
                },
            }),
            "write" => Err(JmxFailure::unsupported("attributes cannot be written")),
            "notification" => Err(JmxFailure::unsupported("there are no notifications")),
            _ => Err(JmxFailure::illegal_argument(format!(
                "No type with name '{kind}' exists"
            ))),
        }
    }

    /// The request in its answer.
    pub fn json(&self) -> Value {
        let with_path = |mut row: Value, path: &[String]| {
            if !path.is_empty() {
                row["path"] = joined(path.iter().cloned());
            }
            row
        };
        match self {
            JolokiaRequest::Version => json!({ "type": "version" }),
            JolokiaRequest::Search(pattern) => {
                json!({ "type": "search", "mbean": pattern.canonical() })
            }
            JolokiaRequest::Read(AttributeRead {
                mbean,
                attributes,
                path,
                ..
            }) => {
                let mut row = json!({ "type": "read", "mbean": mbean.canonical() });
                match attributes {
                    WantedAttributes::All => {}
                    WantedAttributes::One(name) => row["attribute"] = name.as_str().into(),
                    WantedAttributes::Several(names) => {
                        row["attribute"] = match &**names {
                            [name] => name.as_str().into(),
                            names => names.into(),
                        }
                    }
                }
                with_path(row, path)
            }
            JolokiaRequest::List { path, .. } => with_path(json!({ "type": "list" }), path),
            JolokiaRequest::Execute {
                mbean,
                operation,
                arguments,
            } => {
                let mbean = mbean.canonical();
                let mut row = json!({ "type": "exec", "mbean": mbean, "operation": operation });
                if !arguments.is_empty() {
                    row["arguments"] = arguments.clone().into();
                }
                row
            }
        }
    }
}

fn parameter<'q>(query: &'q [(String, String)], name: &str) -> Option<&'q str> {
    let found = query.iter().find(|(known, _)| known == name);
    found.map(|(_, value)| &**value)
}

/// 0 is no limit.
fn depth(text: Option<&str>) -> Result<usize, JmxFailure> {
    let text = text.unwrap_or("0");
    match text.parse::<isize>() {
        Ok(depth @ 1..) => Ok(depth.unsigned_abs()),
        Ok(_) => Ok(usize::MAX),
        Err(_) => Err(JmxFailure::illegal_argument(format!(
            "maxDepth is no number: {text}"
        ))),
    }
}

fn mbean_of(fields: &Map<String, Value>) -> Result<ObjectName, JmxFailure> {
    match fields.get("mbean").and_then(Value::as_str) {
        Some(name) => ObjectName::parse(name),
        None => Err(JmxFailure::illegal_argument("Objectname can not be null")),
    }
}

/// One name, or several with commas between them.
fn attributes(names: &str) -> Value {
    match names.split_once(',') {
        None if names.is_empty() => Value::Null,
        None => names.into(),
        Some(_) => names.split(',').collect(),
    }
}

/// A path can have neither of both.
fn path_argument(text: String) -> Value {
    match &*text {
        "[null]" => Value::Null,
        "\"\"" => "".into(),
        _ => text.into(),
    }
}

fn split_path(path: &str) -> Vec<String> {
    let mut parts = vec![String::new()];
    let mut chars = path.chars();
    while let Some(c) = chars.next() {
        let c = match c {
            '/' => {
                parts.push(String::new());
                continue;
            }
            '!' => chars.next(),
            other => Some(other),
        };
        parts.last_mut().expect("never empty").extend(c);
    }
    parts.pop_if(|last| last.is_empty());
    parts
}

fn joined(parts: impl Iterator<Item = String>) -> Value {
    let parts = parts.map(|part| part.replace('!', "!!").replace('/', "!/"));
    parts.collect::<Vec<_>>().join("/").into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_means_the_same_as_json() {
        for (path, json) in [
            ("", json!({ "type": "version" })),
            ("version/", json!({ "type": "version" })),
            (
                "read/d:b=1,a=x!/y/Size",
                json!({ "type": "read", "mbean": "d:b=1,a=x/y", "attribute": "Size" }),
            ),
            (
                "read/d:a=1/Used,Max/inner",
                json!({ "type": "read", "mbean": "d:a=1", "attribute": ["Used", "Max"], "path": "inner" }),
            ),
            ("read/d:a=1", json!({ "type": "read", "mbean": "d:a=1" })),
            (
                "READ/d:a=1",
                json!({ "type": "Read", "mbean": "d:a=1", "attribute": [] }),
            ),
            ("search/d:*", json!({ "type": "search", "mbean": "d:*" })),
            ("list/d/a=1", json!({ "type": "list", "path": "d/a=1" })),
            (
                "exec/d:a=1/add(int)/1/[null]",
                json!({ "type": "exec", "mbean": "d:a=1", "operation": "add(int)", "arguments": ["1", null] }),
            ),
        ] {
            let found = JolokiaRequest::of_path(path, &[]).unwrap();
            let Value::Object(fields) = &json else {
                unreachable!("{json} is an object")
            };
            assert_eq!(
                found,
                JolokiaRequest::of_json(fields, &[]).unwrap(),
                "{path}"
            );
        }
    }

    #[test]
    fn an_answer_repeats_its_request() {
        let request = JolokiaRequest::of_path("read/d:b=1,a=x!/y/Size/a!!b", &[]).unwrap();
        let expected = json!({
            "type": "read", "mbean": "d:a=x/y,b=1", "attribute": "Size", "path": "a!!b",
        });
        assert_eq!(request.json(), expected);
        for wrong in ["read", "read/x", "exec", "dance", "write/d:a=1/b/2"] {
            assert!(JolokiaRequest::of_path(wrong, &[]).is_err(), "{wrong}");
        }
    }
}
