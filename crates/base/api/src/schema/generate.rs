//! Generates the schemas, and compares them with the committed files.

use std::path::Path;
use std::{env, fs};

use schemars::generate::SchemaSettings;
use schemars::transform::RecursiveTransform;
use schemars::{Schema, SchemaGenerator};
use serde_json::{Map, Value, json};

use super::{REFERENCE_PREFIX, add_answers, add_bodies, typescript};

/// If it is set, the test writes the files.
const RENEW: &str = "TROIKA_RENEW";
/// Marks a field that can be absent, and can also be `null`.
const OR_NULL: &str = "or_null";

fn generate(settings: SchemaSettings, add: fn(&mut SchemaGenerator)) -> Map<String, Value> {
    let path = REFERENCE_PREFIX
        .trim_start_matches('#')
        .trim_end_matches('/');
    let settings = settings.with(|settings| settings.definitions_path = path.into());
    let settings = settings.with_transform(RecursiveTransform(simplify));
    let mut generator = settings.into_generator();
    add(&mut generator);
    generator.take_definitions(true)
}

fn schemas() -> Map<String, Value> {
    let settings = SchemaSettings::draft2020_12;
    let answers = settings().for_serialize();
    let answers = answers.with_transform(RecursiveTransform(absent_is_not_null));
    let mut schemas = generate(answers, add_answers);
    for (name, schema) in generate(settings().for_deserialize(), add_bodies) {
        let other = schemas.insert(name.clone(), schema.clone());
        assert!(
            other.is_none_or(|other| other == schema),
            "{name} is read and written differently"
        );
    }
    schemas
}

/// Removes what only Rust has: the sizes of numbers, and the line breaks of comments.
fn simplify(schema: &mut Schema) {
    for keyword in ["format", "minimum", "maximum", "readOnly"] {
        schema.remove(keyword);
    }
    if let Some(Value::String(text)) = schema.get_mut("description") {
        *text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    }
}

/// An `Option` that is skipped if it is `None` is never `null`.
fn absent_is_not_null(schema: &mut Schema) {
    let required = schema.get("required").cloned().unwrap_or(json!([]));
    let required = required.as_array().expect("names");
    let Some(Value::Object(fields)) = schema.get_mut("properties") else {
        return;
    };
    for (name, field) in fields {
        let Value::Object(field) = field else {
            continue;
        };
        if field.remove(OR_NULL).is_some() || required.contains(&json!(name)) {
            continue;
        }
        if let Some(Value::Array(types)) = field.get("type")
            && let [single, null] = &types[..]
            && null == "null"
        {
            field.insert("type".to_owned(), single.clone());
        }
        if let Some(Value::Array(choices)) = field.get("anyOf").cloned()
            && let [Value::Object(single), null] = &choices[..]
            && null["type"] == "null"
        {
            field.remove("anyOf");
            field.extend(single.clone());
        }
    }
}

/// `file` is relative to this crate.
fn is_current(file: &str, text: &str) -> bool {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(file);
    let is_same = fs::read_to_string(&path).is_ok_and(|committed| committed == text);
    if !is_same && env::var_os(RENEW).is_some() {
        fs::write(path, text).unwrap();
        return true;
    }
    is_same
}

#[test]
fn the_generated_files_are_those_of_the_types() {
    let schemas = schemas();
    let json = serde_json::to_string_pretty(&schemas).unwrap() + "\n";
    for (file, text) in [
        ("src/schema/schemas.json", json),
        (
            "../../../console/src/lib/answers.ts",
            typescript::module(&schemas),
        ),
    ] {
        assert!(
            is_current(file, &text),
            "{file} is stale: run `{RENEW}=1 cargo test -p api schema`"
        );
    }
}

#[test]
fn a_schema_tells_null_from_absent() {
    let schemas = schemas();
    let queue = &schemas["RabbitQueue"];
    for (field, is_required, types) in [
        ("name", true, json!("string")),
        ("policy", true, json!(["string", "null"])),
        ("leader", false, json!("string")),
        ("owner_pid", false, json!(["string", "null"])),
    ] {
        let required = queue["required"].as_array().unwrap();
        assert_eq!(required.contains(&json!(field)), is_required, "{field}");
        assert_eq!(queue["properties"][field]["type"], types, "{field}");
    }
}
