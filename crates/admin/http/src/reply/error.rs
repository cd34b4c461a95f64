//! Refusals, with RabbitMQ's status codes and error objects.

use api::json::to_json;
use api::rabbitmq::RabbitError;
use axum::http::StatusCode;
use axum::http::header::{HeaderValue, WWW_AUTHENTICATE};
use broker::limits_met::Limit;
use control::error::ControlError;
use serde_json::Value;
use server::mailbox::LoopEnded;

use super::EncodedReply;

const REALM: HeaderValue = HeaderValue::from_static("Basic realm=\"RabbitMQ Management\"");

/// A refused request.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct ApiError {
    status: StatusCode,
    /// Without it, the body is empty.
    kind: Option<&'static str>,
    reason: Value,
    /// The limit that has caused it. See [`ApiNode::count`](crate::node::ApiNode::count).
    limit: Option<Box<Limit>>,
}

impl ApiError {
    fn new(status: StatusCode, kind: &'static str, reason: impl Into<Value>) -> ApiError {
        ApiError {
            status,
            kind: Some(kind),
            reason: reason.into(),
            limit: None,
        }
    }

    /// The path names an object that does not exist, or no route.
    pub fn no_object() -> ApiError {
        ApiError::new(StatusCode::NOT_FOUND, "Object Not Found", "Not Found")
    }

    /// Something that the request needs does not exist.
    pub fn not_found(reason: impl Into<Value>) -> ApiError {
        ApiError::new(StatusCode::NOT_FOUND, "not_found", reason)
    }

    pub fn bad_request(reason: impl Into<Value>) -> ApiError {
        ApiError::invalid("bad_request", reason)
    }

    /// A wrong request with a type of its own.
    pub fn invalid(kind: &'static str, reason: impl Into<Value>) -> ApiError {
        ApiError::new(StatusCode::BAD_REQUEST, kind, reason)
    }

    pub fn no_credentials() -> ApiError {
        ApiError {
            status: StatusCode::UNAUTHORIZED,
            kind: None,
            reason: Value::Null,
            limit: None,
        }
    }

    /// The console must ask for the password again.
    pub fn session_ended() -> ApiError {
        let reason = "the session has ended";
        ApiError::new(StatusCode::UNAUTHORIZED, "session_ended", reason)
    }

    pub fn wrong_credentials() -> ApiError {
        ApiError::new(StatusCode::UNAUTHORIZED, "not_authorized", "Not_Authorized")
    }

    /// The user may not do this.
    pub fn not_authorised(reason: &str) -> ApiError {
        ApiError::new(StatusCode::UNAUTHORIZED, "not_authorised", reason)
    }

    pub fn other_site() -> ApiError {
        let reason = "a page of another site may not use this API";
        ApiError::new(StatusCode::FORBIDDEN, "forbidden", reason)
    }

    /// The configuration has turned the operation off.
    pub fn disabled(reason: String) -> ApiError {
        ApiError::new(StatusCode::METHOD_NOT_ALLOWED, "method_not_allowed", reason)
    }

    pub fn precondition_failed(reason: String) -> ApiError {
        ApiError::new(
            StatusCode::PRECONDITION_FAILED,
            "precondition_failed",
            reason,
        )
    }

    /// A [condition](crate::conditions) in the headers is not met.
    pub fn unmet(kind: &'static str, reason: &str) -> ApiError {
        ApiError::new(StatusCode::PRECONDITION_FAILED, kind, reason)
    }

    pub fn too_many(reason: &str) -> ApiError {
        ApiError::new(StatusCode::TOO_MANY_REQUESTS, "too_many_requests", reason)
    }

    pub fn unavailable(reason: impl Into<Value>) -> ApiError {
        ApiError::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "service_unavailable",
            reason,
        )
    }

    /// Changes the text of a wrong request.
    pub fn map_reason(mut self, change: impl FnOnce(&str) -> String) -> ApiError {
        if self.status == StatusCode::BAD_REQUEST
            && let Value::String(reason) = &self.reason
        {
            self.reason = change(reason).into();
        }
        self
    }

    /// Adds a sentence to the text.
    pub fn with_remark(mut self, remark: &str) -> ApiError {
        if let Value::String(reason) = &mut self.reason {
            *reason += &format!("; {remark}");
        }
        self
    }

    pub fn internal() -> ApiError {
        let text = "the server failed to answer; its log has more";
        ApiError::new(
            StatusCode::INTERNAL_SERVER_ERROR,
            "internal_server_error",
            text,
        )
    }

    /// Names the limit that has caused it.
    pub fn at(self, limit: Limit) -> ApiError {
        self.at_if(true, limit)
    }

    /// The same for an error that has other causes, too.
    pub fn at_if(self, is_exceeded: bool, limit: Limit) -> ApiError {
        let limit = is_exceeded.then(|| Box::new(limit));
        ApiError { limit, ..self }
    }

    pub fn limit(&self) -> Option<Limit> {
        self.limit.as_deref().copied()
    }

    pub fn status(&self) -> StatusCode {
        self.status
    }

    /// Empty unless it is a text.
    pub fn into_reason(self) -> String {
        self.reason.as_str().unwrap_or_default().to_owned()
    }

    /// Why a client was refused, for the audit log. `None` if the server has failed.
    pub fn refusal(&self) -> Option<String> {
        let status = self.status;
        status.is_client_error().then(|| match &self.reason {
            // Other reasons can quote the body of the request.
            Value::String(reason) if status != StatusCode::BAD_REQUEST => {
                format!("{status}: {reason}")
            }
            _ => status.to_string(),
        })
    }

    pub fn into_reply(self) -> EncodedReply {
        let Some(kind) = self.kind else {
            let mut reply = EncodedReply::empty(self.status);
            reply.headers.push((WWW_AUTHENTICATE, REALM));
            return reply;
        };
        let error = RabbitError {
            error: kind,
            reason: self.reason,
        };
        EncodedReply::json(self.status, &to_json(&error))
    }
}

impl From<LoopEnded> for ApiError {
    fn from(ended: LoopEnded) -> ApiError {
        ApiError::unavailable(ended.to_string())
    }
}

impl From<ControlError> for ApiError {
    fn from(error: ControlError) -> ApiError {
        match error {
            ControlError::Missing(_) => ApiError::no_object(),
            ControlError::Forbidden(reason) => ApiError::not_authorised(&reason),
            ControlError::Unavailable(reason) => ApiError::unavailable(reason),
            ControlError::Refused(reason)
            | ControlError::Exists(reason)
            | ControlError::Protected(reason)
            | ControlError::Invalid(reason) => ApiError::bad_request(reason),
        }
    }
}
