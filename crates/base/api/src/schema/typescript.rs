//! JSON schemas as TypeScript types. They are made from the schemas, so that the console and the
//! OpenAPI description cannot disagree. A keyword that has no translation here fails the test.

use serde_json::{Map, Value};

use super::REFERENCE_PREFIX;

const HEAD: &str = "// Generated from the types of crates/base/api: \
                    `TROIKA_RENEW=1 cargo test -p api schema`. Do not edit.\n";
const KEYWORDS: [&str; 14] = [
    "$ref",
    "additionalProperties",
    "anyOf",
    "const",
    "default",
    "description",
    "enum",
    "items",
    "maxItems",
    "minItems",
    "oneOf",
    "properties",
    "required",
    "type",
];

/// Exports a type for each schema.
pub(super) fn module(schemas: &Map<String, Value>) -> String {
    let mut text = HEAD.to_owned();
    for (name, schema) in schemas {
        let (comment, shown) = (comment(schema, ""), expression(schema, ""));
        text += &match schema["properties"].is_object() {
            true => format!("\n{comment}export interface {name} {shown}\n"),
            false => format!("\n{comment}export type {name} = {shown};\n"),
        };
    }
    text
}

fn comment(schema: &Value, indent: &str) -> String {
    let text = schema["description"].as_str();
    text.map_or_else(String::new, |text| {
        format!("{indent}/** {} */\n", text.replace("*/", "* /"))
    })
}

fn expression(schema: &Value, indent: &str) -> String {
    let mut keywords = schema.as_object().into_iter().flat_map(Map::keys);
    let unknown = keywords.find(|keyword| !KEYWORDS.contains(&keyword.as_str()));
    assert_eq!(unknown, None, "in {schema}");
    let union = |choices: &[Value], show: &dyn Fn(&Value) -> String| {
        choices.iter().map(show).collect::<Vec<_>>().join(" | ")
    };
    if let Some(reference) = schema["$ref"].as_str() {
        return reference.trim_start_matches(REFERENCE_PREFIX).to_owned();
    }
    if let Some(choices) = schema["anyOf"].as_array().or(schema["oneOf"].as_array()) {
        return union(choices, &|choice| expression(choice, indent));
    }
    if let Some(values) = schema["enum"].as_array() {
        return union(values, &Value::to_string);
    }
    match (schema.get("const"), &schema["type"]) {
        (Some(value), _) => value.to_string(),
        (None, Value::Array(types)) => union(types, &|name| of_type(name, schema, indent)),
        (None, name) => of_type(name, schema, indent),
    }
}

fn of_type(name: &Value, schema: &Value, indent: &str) -> String {
    match name.as_str() {
        None => "unknown".to_owned(),
        Some("integer") => "number".to_owned(),
        Some("array") if schema["maxItems"] == 0 => "[]".to_owned(),
        Some("array") => match expression(&schema["items"], indent) {
            item if item.contains(" | ") => format!("({item})[]"),
            item => format!("{item}[]"),
        },
        Some("object") => object(schema, indent),
        Some(other) => other.to_owned(),
    }
}

fn object(schema: &Value, indent: &str) -> String {
    let Some(fields) = schema["properties"].as_object() else {
        let value = expression(&schema["additionalProperties"], indent);
        return format!("Record<string, {value}>");
    };
    let (mut text, inner) = ("{\n".to_owned(), format!("{indent}  "));
    for (name, field) in fields {
        let mut required = schema["required"].as_array().into_iter().flatten();
        let mark = if required.any(|one| one == name) {
            ""
        } else {
            "?"
        };
        let key = match name
            .chars()
            .all(|one| one.is_ascii_alphanumeric() || one == '_')
        {
            true => name.clone(),
            false => format!("{name:?}"),
        };
        let (comment, shown) = (comment(field, &inner), expression(field, &inner));
        text += &format!("{comment}{inner}{key}{mark}: {shown};\n");
    }
    text + indent + "}"
}

#[test]
fn each_kind_of_schema_has_a_type() {
    use serde_json::json;

    for (schema, expected) in [
        (json!(true), "unknown"),
        (json!({"type": ["integer", "null"]}), "number | null"),
        (
            json!({"type": "array", "items": {"type": ["string", "null"]}}),
            "(string | null)[]",
        ),
        (json!({"type": "array", "maxItems": 0}), "[]"),
        (
            json!({"oneOf": [{"enum": ["a", "b"]}, {"const": "c"}]}),
            r#""a" | "b" | "c""#,
        ),
        (json!({"$ref": "#/components/schemas/Row"}), "Row"),
        (
            json!({"type": "object", "additionalProperties": true}),
            "Record<string, unknown>",
        ),
        (
            json!({"type": "object", "properties": {"a-b": true, "c": true}, "required": ["c"]}),
            "{\n  \"a-b\"?: unknown;\n  c: unknown;\n}",
        ),
    ] {
        assert_eq!(expression(&schema, ""), expected);
    }
}
