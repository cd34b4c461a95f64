//! Errors as Java exceptions, with the status that Jolokia gives them.

use broker::limits_met::Limit;
use control::error::ControlError;
use gateway::access::BACKEND_SILENT;
use serde_json::{Value, json};
use server::mailbox::LoopEnded;

use crate::activemq::session::OpenwireFailure;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(in crate::activemq) struct JmxFailure {
    status: u16,
    class: String,
    text: String,
    /// The limit that has caused it.
    pub limit: Option<Limit>,
}

impl JmxFailure {
    fn new(status: u16, class: &str, text: impl Into<String>) -> JmxFailure {
        JmxFailure {
            status,
            class: class.to_owned(),
            text: text.into(),
            limit: None,
        }
    }

    pub fn at(self, limit: Limit) -> JmxFailure {
        let limit = Some(limit);
        JmxFailure { limit, ..self }
    }

    /// The request is wrong.
    pub fn illegal_argument(text: impl Into<String>) -> JmxFailure {
        JmxFailure::new(400, "java.lang.IllegalArgumentException", text)
    }

    pub fn malformed_name(text: &str) -> JmxFailure {
        JmxFailure::illegal_argument(format!("Invalid object name. {text}"))
    }

    pub fn no_mbean(text: impl Into<String>) -> JmxFailure {
        let class = "javax.management.InstanceNotFoundException";
        JmxFailure::new(404, class, text)
    }

    pub fn no_attribute(name: &str) -> JmxFailure {
        let class = "javax.management.AttributeNotFoundException";
        JmxFailure::new(404, class, format!("No such attribute: {name}"))
    }

    pub fn forbidden(text: impl Into<String>) -> JmxFailure {
        JmxFailure::new(403, "java.lang.Exception", text)
    }

    /// A login backend has not decided a right.
    pub fn undecided() -> JmxFailure {
        JmxFailure::new(503, "java.io.IOException", BACKEND_SILENT)
    }

    pub fn unsupported(text: impl Into<String>) -> JmxFailure {
        JmxFailure::new(500, "java.lang.UnsupportedOperationException", text)
    }

    /// An operation has failed.
    pub fn in_operation(text: impl Into<String>) -> JmxFailure {
        JmxFailure::new(500, "javax.management.MBeanException", text)
    }

    pub fn status(&self) -> u16 {
        self.status
    }

    pub fn text(&self) -> &str {
        &self.text
    }

    /// What Jolokia gives instead of a value if errors are ignored.
    pub fn replacement(&self) -> Value {
        format!("ERROR: {} (class {})", self.text, self.class).into()
    }

    pub fn json(&self) -> Value {
        json!({
            "error_type": self.class,
            "error": format!("{} : {}", self.class, self.text),
            "status": self.status,
        })
    }
}

impl From<LoopEnded> for JmxFailure {
    fn from(ended: LoopEnded) -> JmxFailure {
        JmxFailure::in_operation(ended.to_string())
    }
}

impl From<ControlError> for JmxFailure {
    fn from(error: ControlError) -> JmxFailure {
        match matches!(error, ControlError::Forbidden(_)) {
            true => JmxFailure::forbidden(error.into_text()),
            false => JmxFailure::in_operation(error.into_text()),
        }
    }
}

impl From<OpenwireFailure> for JmxFailure {
    fn from(failure: OpenwireFailure) -> JmxFailure {
        match failure {
            OpenwireFailure::Refused { class, text } => JmxFailure::new(500, &class, text),
            OpenwireFailure::NoAnswer(error) => {
                JmxFailure::new(500, "java.io.IOException", error.to_string())
            }
        }
    }
}
