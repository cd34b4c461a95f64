//! Errors for the peer, and the conditions that stand for the refusals of the broker and the guard.

use amqp::ReplyCode;
use amqp10::{Amqp10Malformed, Error, Map, Symbol, Value, condition};
use broker::command_batch::MessageCopies;
use broker::limits_met::Limit;
use broker::memory::MemoryShortage;
use broker::refusal::Refusal;
use declarations::rabbitmq::error::AmqpError;
use formats::amqp10::received::InvalidAmqp10Message;

/// With these limits, a frame with an error fits the smallest frame size.
const DESCRIPTION_BYTES_MAX: usize = 300;

#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Amqp10Error {
    pub condition: Symbol<'static>,
    /// A text of AMQP 0-9-1 has a placeholder for the virtual host.
    text: ErrorText,
    info: Vec<(&'static str, String)>,
    /// The limit that was met, which is counted when the error is sent. The event loop counts those of the broker.
    pub limit: Option<Box<Limit>>,
}

#[derive(Clone, PartialEq, Debug)]
enum ErrorText {
    Own(String),
    Rabbitmq(Box<AmqpError>),
}

impl From<MemoryShortage> for Amqp10Error {
    fn from(_: MemoryShortage) -> Amqp10Error {
        Amqp10Error::exceeded(MemoryShortage::TEXT)
    }
}

impl Amqp10Error {
    pub fn new(condition: Symbol<'static>, text: impl Into<String>) -> Amqp10Error {
        Amqp10Error {
            condition,
            text: ErrorText::Own(text.into()),
            limit: None,
            info: Vec::new(),
        }
    }

    pub fn invalid_field(text: impl Into<String>) -> Amqp10Error {
        Amqp10Error::new(condition::INVALID_FIELD, text)
    }

    /// Names the limit that has caused it.
    #[cold]
    pub fn at(mut self, limit: Limit) -> Amqp10Error {
        self.limit = Some(Box::new(limit));
        self
    }

    pub fn limit(limit: Limit, text: impl Into<String>) -> Amqp10Error {
        Amqp10Error::exceeded(text).at(limit)
    }

    /// For a time-out, or for a limit that the gateway has counted.
    pub fn exceeded(text: impl Into<String>) -> Amqp10Error {
        Amqp10Error::new(condition::RESOURCE_LIMIT_EXCEEDED, text)
    }

    pub fn not_implemented(feature: &str) -> Amqp10Error {
        Amqp10Error::new(
            condition::NOT_IMPLEMENTED,
            format!("not supported: {feature}"),
        )
    }

    pub fn too_many_copies() -> Amqp10Error {
        Amqp10Error::from(MessageCopies::refusal()).at(Limit::COPIES)
    }

    pub fn queue_deleted() -> Amqp10Error {
        Amqp10Error::new(
            condition::RESOURCE_DELETED,
            "the queue of the link was deleted",
        )
    }

    pub fn with_info(mut self, key: &'static str, value: impl Into<String>) -> Amqp10Error {
        self.info.push((key, value.into()));
        self
    }

    pub fn description(&self, vhost: &str) -> String {
        match &self.text {
            ErrorText::Own(text) => text.clone(),
            ErrorText::Rabbitmq(error) => error.text(vhost),
        }
    }

    /// Passes the error in the form of the codec. It is shortened for a peer with small frames.
    pub fn on_wire<T>(
        &self,
        vhost: &str,
        frame_bytes_max: u32,
        write: impl FnOnce(Error<'_>) -> T,
    ) -> T {
        let description = self.description(vhost);
        let is_small = frame_bytes_max < 4096;
        let bytes_max = if is_small {
            DESCRIPTION_BYTES_MAX
        } else {
            2048
        };
        let end = (0..=bytes_max).rfind(|at| description.is_char_boundary(*at));
        let info = self
            .info
            .iter()
            .filter(|(_, value)| !is_small || value.len() <= 32);
        // Qpid JMS expects the name of an invalid field as a symbol, and RabbitMQ's reason is one.
        let info = Vec::from_iter(info.map(|(key, value)| match *key {
            "invalid-field" | "reason" => (Value::Symbol(key), Value::Symbol(value)),
            _ => (Value::Symbol(key), Value::String(value)),
        }));
        write(Error {
            info: Map::of(&info),
            ..Error::new(self.condition, &description[..end.unwrap_or(0)])
        })
    }
}

impl From<AmqpError> for Amqp10Error {
    fn from(error: AmqpError) -> Amqp10Error {
        let conditions = [
            (ReplyCode::NotFound, condition::NOT_FOUND),
            (ReplyCode::AccessRefused, condition::UNAUTHORIZED_ACCESS),
            (ReplyCode::ResourceLocked, condition::RESOURCE_LOCKED),
            (ReplyCode::NotAllowed, condition::NOT_ALLOWED),
            (ReplyCode::NotImplemented, condition::NOT_IMPLEMENTED),
        ];
        let found = conditions.into_iter().find(|(code, _)| *code == error.code);
        Amqp10Error {
            condition: found.map_or(condition::PRECONDITION_FAILED, |(_, condition)| condition),
            limit: error.limit.clone(),
            text: ErrorText::Rabbitmq(Box::new(error)),
            info: Vec::new(),
        }
    }
}

impl From<declarations::forbidden::Forbidden> for Amqp10Error {
    fn from(forbidden: declarations::forbidden::Forbidden) -> Amqp10Error {
        AmqpError::from(forbidden).into()
    }
}

impl From<Refusal> for Amqp10Error {
    fn from(refusal: Refusal) -> Amqp10Error {
        if let Refusal::QueueFull { name } = &refusal {
            let error = Amqp10Error::exceeded(format!("queue '{name}' exceeded maximum length"));
            return error
                .with_info("queue", &**name)
                .with_info("reason", "maxlen");
        }
        let is_limit = matches!(
            refusal,
            Refusal::LimitReached { .. }
                | Refusal::LowMemory
                | Refusal::NamespaceFull { .. }
                | Refusal::DiskFull
        );
        let mut error = Amqp10Error::from(AmqpError::from(refusal));
        if is_limit {
            error.condition = condition::RESOURCE_LIMIT_EXCEEDED;
        }
        error
    }
}

impl From<Amqp10Malformed> for Amqp10Error {
    fn from(malformed: Amqp10Malformed) -> Amqp10Error {
        Amqp10Error::new(malformed.condition(), malformed.to_string())
    }
}

impl From<InvalidAmqp10Message> for Amqp10Error {
    fn from(invalid: InvalidAmqp10Message) -> Amqp10Error {
        Amqp10Error::new(condition::DECODE_ERROR, invalid.to_string())
    }
}
