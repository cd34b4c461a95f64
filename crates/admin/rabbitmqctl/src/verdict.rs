//! The object with which most commands answer programs. Commands with other fields have their own
//! types.

use api::json::to_json;
use serde::Serialize;

use super::call::Call;

/// The `result` of a command that has succeeded.
pub(super) const OK: &str = "ok";

#[derive(Clone, Copy, Serialize)]
pub(super) struct CtlVerdict<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    result: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    node: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Option<&'a str>,
}

impl<'a> CtlVerdict<'a> {
    const EMPTY: CtlVerdict<'a> = CtlVerdict {
        result: None,
        node: None,
        value: None,
        message: None,
    };
    pub const OK: CtlVerdict<'a> = CtlVerdict {
        result: Some(OK),
        ..CtlVerdict::EMPTY
    };
    pub const ERROR: CtlVerdict<'a> = CtlVerdict {
        result: Some("error"),
        ..CtlVerdict::EMPTY
    };

    /// A text without a result.
    pub fn message(message: &'a str) -> CtlVerdict<'a> {
        CtlVerdict::EMPTY.with_message(message)
    }

    pub fn of_node(self, call: &'a Call) -> CtlVerdict<'a> {
        let node = Some(call.node());
        CtlVerdict { node, ..self }
    }

    pub fn with_value(self, value: &'a str) -> CtlVerdict<'a> {
        let value = Some(value);
        CtlVerdict { value, ..self }
    }

    pub fn with_message(self, message: &'a str) -> CtlVerdict<'a> {
        let message = Some(message);
        CtlVerdict { message, ..self }
    }

    /// As one line of JSON.
    pub fn line(self) -> String {
        to_json(&self).to_string()
    }
}
