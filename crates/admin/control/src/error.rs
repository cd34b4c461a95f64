//! Why a request of an operator failed.

use api::client::ControlClientError;
use api::missing::{MissingObject, ObjectKind};
use api::request::AnswerLine;
use broker::refusal::{Refusal, ResourceKind};
use declarations::forbidden::Forbidden;
use serde::{Deserialize, Serialize};
use server::mailbox::LoopEnded;
use server::mailbox::session::WORDS;

/// Why a request failed. The leader sends it to the member that has forwarded the request.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ControlError {
    Refused(String),
    /// An object that the request names does not exist.
    Missing(MissingObject),
    /// The name is taken.
    Exists(String),
    /// The object is protected from deletion.
    Protected(String),
    Invalid(String),
    /// The user of the HTTP API lacks a right. No request of such a user is forwarded.
    Forbidden(String),
    /// The server is stopping, or does not lead.
    Unavailable(String),
}

impl ControlError {
    /// `noun` is what the text calls the object.
    pub(crate) fn missing(kind: ObjectKind, noun: &str, name: &str) -> ControlError {
        ControlError::Missing(MissingObject::named(kind, noun, name))
    }

    pub fn into_text(self) -> String {
        let (ControlError::Refused(text)
        | ControlError::Missing(MissingObject { text, .. })
        | ControlError::Exists(text)
        | ControlError::Protected(text)
        | ControlError::Invalid(text)
        | ControlError::Forbidden(text)
        | ControlError::Unavailable(text)) = self;
        text
    }
}

impl From<ControlError> for AnswerLine {
    fn from(error: ControlError) -> AnswerLine {
        match error {
            ControlError::Refused(text)
            | ControlError::Forbidden(text)
            | ControlError::Unavailable(text) => AnswerLine::Refused(text),
            ControlError::Missing(missing) => AnswerLine::NotFound(missing),
            ControlError::Exists(text) => AnswerLine::Exists(text),
            ControlError::Protected(text) => AnswerLine::Protected(text),
            ControlError::Invalid(text) => AnswerLine::Invalid(text),
        }
    }
}

/// An answer cannot be read as the type of its question.
impl From<ControlClientError> for ControlError {
    fn from(error: ControlClientError) -> ControlError {
        ControlError::Refused(error.to_string())
    }
}

impl From<Forbidden> for ControlError {
    fn from(forbidden: Forbidden) -> ControlError {
        ControlError::Forbidden(forbidden.to_string())
    }
}

impl From<LoopEnded> for ControlError {
    fn from(ended: LoopEnded) -> ControlError {
        ControlError::Unavailable(ended.to_string())
    }
}

impl From<Refusal> for ControlError {
    fn from(refusal: Refusal) -> ControlError {
        let text = refusal.text(&WORDS);
        match refusal {
            Refusal::NotFound { kind, .. } => {
                let kind = match kind {
                    // An exchange or a topic.
                    ResourceKind::Address => ObjectKind::Other,
                    ResourceKind::Queue => ObjectKind::Queue,
                    ResourceKind::ConsumerGroup => ObjectKind::Group,
                    ResourceKind::Namespace => ObjectKind::Vhost,
                    ResourceKind::User => ObjectKind::User,
                };
                ControlError::Missing(MissingObject { kind, text })
            }
            Refusal::Protected { .. } => ControlError::Protected(text),
            _ => ControlError::Refused(text),
        }
    }
}
