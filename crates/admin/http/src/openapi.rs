//! The OpenAPI description of all routes. The schemas are those of [`api::schema`].
//!
//! Caveat: the bodies of RabbitMQ's routes are described only as objects. They have no types, because
//! RabbitMQ ignores some wrong fields, and has a text of its own for each of the others.

use api::rabbitmq::{HealthCheck, RabbitError, RabbitPage};
use api::schema::{BodyShape, Described, REFERENCE_PREFIX, SCHEMAS};
use serde::Serialize;
use serde_json::{Map, Value, json};

use super::login::Permitted;
use super::reply::{ApiResult, ConstantAnswer, JSON};
use super::request::ApiRequest;
use super::routes::{ApiMethod, ApiOperation, ApiRoute, ROUTES};

/// The parameters of all lists: name, type and description.
const LIST_PARAMETERS: [(&str, &str, &str); 7] = [
    (
        "columns",
        "string",
        "Only these fields, separated by commas; required ones can then be absent",
    ),
    ("sort", "string", "The field to sort by"),
    ("sort_reverse", "boolean", "In descending order"),
    (
        "page",
        "integer",
        "From 1. With it, the answer is a page instead of an array",
    ),
    ("page_size", "integer", "Rows of a page"),
    (
        "name",
        "string",
        "With a page: only rows whose name contains this text",
    ),
    ("use_regex", "boolean", "The name is a regular expression"),
];

#[derive(Serialize)]
pub(super) struct OpenapiDocument(Value);

impl Described for OpenapiDocument {
    const SHAPE: BodyShape = BodyShape::Object;
}

/// Anyone may ask for it, so it is encoded once, and all replies share the text.
pub(super) fn document(request: &ApiRequest) -> ApiResult<OpenapiDocument> {
    static AT_ROOT: ConstantAnswer<OpenapiDocument> =
        ConstantAnswer::new(|| whole_document("/api"));
    static BELOW_PREFIX: ConstantAnswer<OpenapiDocument> =
        ConstantAnswer::new(|| whole_document("../api"));
    Ok(match request.node.http.path_prefix.as_str() {
        "" => AT_ROOT.reply(),
        _ => BELOW_PREFIX.reply(),
    })
}

/// `url` is that of the API, relative to the document's.
fn whole_document(url: &str) -> OpenapiDocument {
    let paths = ROUTES
        .iter()
        .map(|route| (route.path.to_owned(), path_item(route)));
    let parameters = LIST_PARAMETERS.iter().map(|(name, kind, text)| {
        let schema = json!({ "type": kind });
        let described =
            json!({ "name": name, "in": "query", "description": text, "schema": schema });
        ((*name).to_owned(), described)
    });
    let schemas: Value = serde_json::from_slice(SCHEMAS.as_bytes()).expect("generated");
    OpenapiDocument(json!({
        "openapi": "3.1.0",
        "info": {
            "title": "RabbitMQ's management API, served by Troika",
            "version": env!("CARGO_PKG_VERSION"),
        },
        "servers": [{ "url": url }],
        "components": {
            "securitySchemes": {
                "basic": { "type": "http", "scheme": "basic" },
                "bearer": { "type": "http", "scheme": "bearer", "bearerFormat": "JWT" },
            },
            "parameters": parameters.collect::<Map<_, _>>(),
            "schemas": schemas,
        },
        "paths": paths.collect::<Map<_, _>>(),
    }))
}

fn path_item(route: &ApiRoute) -> Value {
    let parts = route.path.split('/');
    let names = parts.filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'));
    let parameters = names.map(|name| {
        json!({
            "name": name,
            "in": "path",
            "required": true,
            "schema": { "type": "string" },
        })
    });
    let mut item = json!({ "parameters": parameters.collect::<Vec<_>>() });
    for operation in route.operations {
        item[operation.method.name().to_lowercase()] = describe(operation);
    }
    item
}

fn describe(operation: &ApiOperation) -> Value {
    let (status, text) = match (operation.method, operation.run.answer) {
        (ApiMethod::Put, _) => ("2XX", "201: created, 204: changed"),
        (ApiMethod::Delete, _) => ("204", "Done"),
        (_, BodyShape::Optional(_)) => ("2XX", "200: done with notes, 204: done"),
        (ApiMethod::Get | ApiMethod::Post, _) => ("2XX", "Done"),
    };
    let mut done = json!({ "description": text });
    if let Some(content) = content(operation.run.answer) {
        done["content"] = content;
    }
    let failure = json!({ "anyOf": [schema(RabbitError::SHAPE), schema(HealthCheck::SHAPE)] });
    let mut described = json!({
        "summary": operation.summary,
        "x-role": operation.permitted.name(),
        "security": match operation.permitted {
            Permitted::Anyone => json!([]),
            _ => json!([{ "basic": [] }, { "bearer": [] }]),
        },
        "responses": {
            status: done,
            "4XX": { "description": "Refused", "content": content(RabbitError::SHAPE) },
            "5XX": {
                "description": "The server or a check has failed",
                "content": { JSON: { "schema": failure } },
            },
        },
    });
    if matches!(operation.method, ApiMethod::Put | ApiMethod::Post) {
        described["requestBody"] = json!({ "content": content(operation.run.body) });
    }
    if let BodyShape::Rows(_) = operation.run.answer {
        let reference = |name| json!({ "$ref": format!("#/components/parameters/{name}") });
        let names = LIST_PARAMETERS.iter().map(|(name, ..)| name);
        described["parameters"] = names.map(reference).collect();
    }
    described
}

/// The schema of a body by its media type.
fn content(shape: BodyShape) -> Option<Value> {
    let media_type = match shape {
        BodyShape::Empty => return None,
        BodyShape::Media(name) => name,
        _ => JSON,
    };
    Some(json!({ media_type: { "schema": schema(shape) } }))
}

fn schema(shape: BodyShape) -> Value {
    match shape {
        BodyShape::Empty => json!({ "type": "null" }),
        BodyShape::Named(name) => json!({ "$ref": format!("{REFERENCE_PREFIX}{name}") }),
        BodyShape::List(item) => json!({ "type": "array", "items": schema(*item) }),
        BodyShape::EmptyList => json!({ "type": "array", "maxItems": 0 }),
        BodyShape::Rows(row) => {
            let rows = schema(BodyShape::List(row));
            let mut page = schema(RabbitPage::SHAPE);
            page["properties"] = json!({ "items": rows });
            page["required"] = json!(["items"]);
            json!({ "oneOf": [rows, page] })
        }
        BodyShape::Optional(shape) => schema(*shape),
        BodyShape::Text | BodyShape::Media(_) => json!({ "type": "string" }),
        BodyShape::Object => json!({ "type": "object" }),
    }
}
