//! Responses, their statuses, and the steps that lead to them.

use amqp::ReplyCode;
use amqp10::{Amqp10Encoder, Map, Properties, Value, descriptor, write_section};
use broker::id::Token;
use broker::refusal::{Refusal, ResourceKind};
use declarations::forbidden::Forbidden;
use declarations::rabbitmq::error::AmqpError;

use crate::answers::BrokerAnswer;
use crate::error::Amqp10Error;
use crate::scope::Amqp10Scope;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ManagementStatus {
    Ok = 200,
    Created = 201,
    NoContent = 204,
    BadRequest = 400,
    Forbidden = 403,
    NotFound = 404,
    Conflict = 409,
}

pub(super) struct ManagementResponse {
    pub status: ManagementStatus,
    /// An encoded value.
    pub body: Vec<u8>,
}

impl ManagementResponse {
    pub fn of(status: ManagementStatus, value: Value<'_>) -> ManagementResponse {
        let mut body = Vec::new();
        value.encode(&mut body);
        ManagementResponse { status, body }
    }

    pub fn to_message(&self, request_id: Value<'_>) -> Vec<u8> {
        let (mut message, status) = (Vec::new(), (self.status as u16).to_string());
        Properties {
            subject: Some(&status),
            correlation_id: request_id,
            ..Properties::default()
        }
        .encode(&mut message);
        let version = [(Value::String("http:response"), Value::String("1.1"))];
        write_section(
            descriptor::APPLICATION_PROPERTIES,
            Value::Map(Map::of(&version)),
            &mut message,
        );
        Amqp10Encoder::new(&mut message)
            .descriptor(descriptor::AMQP_VALUE)
            .with(|out| out.extend_from_slice(&self.body));
        message
    }
}

pub(super) type ManagementResult = Result<ManagementStep, ManagementFailure>;
type ManagementContinuation =
    Box<dyn FnOnce(BrokerAnswer, &mut Amqp10Scope<'_, '_>) -> ManagementResult>;

pub(super) enum ManagementStep {
    Done(ManagementResponse),
    Wait(Token, ManagementContinuation),
}

impl ManagementStep {
    pub fn no_content() -> ManagementStep {
        ManagementStep::Done(ManagementResponse::of(
            ManagementStatus::NoContent,
            Value::Null,
        ))
    }

    /// Continues when the command with this token is answered.
    pub fn after(
        token: Token,
        then: impl FnOnce(BrokerAnswer, &mut Amqp10Scope<'_, '_>) -> ManagementResult + 'static,
    ) -> ManagementStep {
        ManagementStep::Wait(token, Box::new(then))
    }

    /// Ends without content when the command with this token has succeeded.
    pub fn confirmed(token: Token) -> ManagementStep {
        ManagementStep::after(token, |answer, _| {
            answer.map_err(AmqpError::from)?;
            Ok(ManagementStep::no_content())
        })
    }
}

#[derive(Debug)]
pub(super) enum ManagementFailure {
    /// The text is the body of the response.
    Answered(ManagementStatus, AmqpError),
    /// Ends the session. RabbitMQ's Java client makes a security exception only of that.
    Unauthorized(Amqp10Error),
}

impl ManagementFailure {
    pub fn bad_request(text: impl Into<String>) -> ManagementFailure {
        AmqpError::precondition(text.into()).into()
    }

    pub fn not_found(error: AmqpError) -> ManagementFailure {
        ManagementFailure::Answered(ManagementStatus::NotFound, error)
    }

    /// A declaration has invalid arguments, or differs from the existing object.
    pub fn conflict(error: AmqpError) -> ManagementFailure {
        match error.code == ReplyCode::PreconditionFailed {
            true => ManagementFailure::Answered(ManagementStatus::Conflict, error),
            false => error.into(),
        }
    }

    /// The broker has refused a new object.
    pub fn not_declared(kind: ResourceKind, name: &str, refusal: Refusal) -> ManagementFailure {
        let status = match matches!(
            refusal,
            Refusal::LimitReached { .. } | Refusal::LowMemory | Refusal::NamespaceFull { .. }
        ) {
            true => ManagementStatus::Forbidden,
            false => ManagementStatus::BadRequest,
        };
        ManagementFailure::Answered(status, AmqpError::not_declared(kind, name, refusal))
    }

    pub fn text(&self, vhost: &str) -> String {
        match self {
            ManagementFailure::Answered(_, error) => error.text(vhost),
            ManagementFailure::Unauthorized(error) => error.description(vhost),
        }
    }
}

impl From<AmqpError> for ManagementFailure {
    fn from(error: AmqpError) -> ManagementFailure {
        match error.code == ReplyCode::AccessRefused {
            true => ManagementFailure::Answered(ManagementStatus::Forbidden, error),
            false => ManagementFailure::Answered(ManagementStatus::BadRequest, error),
        }
    }
}

impl From<Forbidden> for ManagementFailure {
    fn from(forbidden: Forbidden) -> ManagementFailure {
        ManagementFailure::Unauthorized(forbidden.into())
    }
}

/// [`Amqp10Scope::request`] fails only for a missing right.
impl From<Amqp10Error> for ManagementFailure {
    fn from(error: Amqp10Error) -> ManagementFailure {
        ManagementFailure::Unauthorized(error)
    }
}
