//! The body of a request that declares a queue, an exchange or a binding.

use control::rabbitmq::arguments;
use serde_json::{Map, Value};

use super::body;
use super::members;
use super::reply::ApiError;
use super::request::ApiRequest;

pub(super) struct Declaration {
    pub fields: Map<String, Value>,
    /// Encoded.
    pub arguments: Vec<u8>,
}

impl Declaration {
    /// `own` are the fields besides `arguments` and `node`. `warnings_of` names the arguments without
    /// effect.
    pub fn read(
        request: &ApiRequest,
        own: &[&str],
        warnings_of: fn(&Map<String, Value>) -> Vec<String>,
    ) -> Result<Declaration, ApiError> {
        if request.scope().is_none() {
            return Err(ApiError::not_found("vhost_not_found"));
        }
        let fields = request.fields(&[], &[own, &["arguments", "node"]].concat())?;
        if let Some(node) = fields.get("node").and_then(Value::as_str)
            && !members::is_member(request, node)?
        {
            let text = format!("Node {node} is not a cluster member");
            return Err(ApiError::bad_request(text));
        }
        let empty = Map::new();
        let arguments = body::table(&fields, "arguments")?.unwrap_or(&empty);
        for warning in warnings_of(arguments) {
            request.warnings.add(warning);
        }
        let table = arguments::to_table(arguments);
        Ok(Declaration {
            arguments: table.map_err(ApiError::bad_request)?.to_bytes(),
            fields,
        })
    }

    /// `false` if it is missing.
    pub fn flag(&self, name: &str) -> Result<bool, ApiError> {
        Ok(body::flag(&self.fields, name)?.unwrap_or(false))
    }

    pub fn text(&self, name: &str) -> Result<Option<&str>, ApiError> {
        body::text(&self.fields, name)
    }
}
