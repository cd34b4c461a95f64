//! What the local ends of bridges share with AMQP clients: the meaning of properties, of consumer arguments
//! and of declarations. Nothing here checks a permission. Errors are reply codes with RabbitMQ's texts.

use std::sync::Arc;

use amqp::{AmqpValue, Method, PropertiesRef, ReplyCode, TableRef};
use broker::command_batch::{
    AckMode, Command, ConsumerOptions, Credit, DeleteCondition, Exclusivity,
};
use broker::event::Delivery;
use broker::id::{Millis, SessionId, Token};
use broker::record::{Envelope, Record};
use broker::refusal::Refusal;
use broker::topology::{
    Address, BindingTargetName, Queue, QueueType, TopologyChange, TopologyScope, UnusedCondition,
};
use declarations::forbidden::Forbidden;
use declarations::predeclared::{GENERATED_PREFIX, is_reserved_name};
use declarations::rabbitmq::consumer_arguments::ConsumerArguments;
use declarations::rabbitmq::error::{self, AmqpError};
use declarations::rabbitmq::exchange::{BindingEnds, ExchangeDeclaration, visible};
use declarations::rabbitmq::message_properties::{ExtraKeys, expiry};
use declarations::rabbitmq::queue::QueueDeclaration;
use declarations::rabbitmq::requester::{ChangeRequester, QueueRefusal};
use declarations::rabbitmq::{exchange_kind, names, parameter, queue_type};
use formats::amqp::rendering::{self, AddedHeaders};
use formats::language::StoredLanguage;
use gateway::frontend::Context;

/// A refusal, as a client would get it.
#[derive(Debug)]
pub struct BridgedError(AmqpError);

impl BridgedError {
    pub fn code(&self) -> ReplyCode {
        self.0.code
    }

    /// With the name of the code.
    pub fn text(&self, names: TopologyScope<'_>) -> String {
        let vhost = names.topology().namespace_name(names.namespace());
        self.0.code.text(&self.0.text(vhost))
    }
}

impl From<Forbidden> for BridgedError {
    fn from(forbidden: Forbidden) -> BridgedError {
        BridgedError(forbidden.into())
    }
}

impl From<Refusal> for BridgedError {
    fn from(refusal: Refusal) -> BridgedError {
        BridgedError(refusal.into())
    }
}

/// The envelope of a message that is published now, in the default namespace.
pub fn envelope<'a>(
    exchange: &'a str,
    key: &'a str,
    properties: PropertiesRef<'a>,
    body_bytes: usize,
    now: Millis,
) -> Result<Envelope<'a>, BridgedError> {
    let start = properties.as_bytes().len() as u32;
    let properties = properties.to_properties();
    let expires = properties.expiration.map(|text| expiry(text, now));
    let extra = properties.headers.map(ExtraKeys::of).transpose();
    Ok(Envelope {
        persistent: properties.delivery_mode == Some(2),
        priority: properties.priority,
        expires: expires.transpose().map_err(BridgedError)?,
        copy_keys: extra.map_err(BridgedError)?.unwrap_or_default().copies,
        body: start..start + body_bytes as u32,
        ..Envelope::new(StoredLanguage::Amqp.id(), exchange, key, now)
    })
}

/// An exchange to which clients may publish.
pub fn exchange<'t>(names: TopologyScope<'t>, name: &str) -> Result<&'t Address, BridgedError> {
    match visible(names, name) {
        None => Err(BridgedError(AmqpError::no_exchange(name))),
        Some(address) if address.spec.internal => {
            let text = format!("cannot publish to internal {}", error::exchange(name));
            Err(BridgedError(AmqpError::refused(text)))
        }
        Some(address) => Ok(address),
    }
}

/// A queue that is not exclusive to another session.
pub fn queue<'t>(
    names: TopologyScope<'t>,
    name: &str,
    session: SessionId,
) -> Result<&'t Arc<Queue>, BridgedError> {
    let queue = ChangeRequester::Client(session).queue(names, name);
    queue.map_err(|refusal| BridgedError(refusal.to_error(name)))
}

/// A consumer without credit that settles its deliveries, however late.
pub fn consumer_options(
    queue: &Queue,
    arguments: TableRef<'_>,
    now: Millis,
) -> Result<ConsumerOptions, BridgedError> {
    let read = ConsumerArguments::read(&queue.spec.name, queue.spec.queue_type, arguments, now);
    let read = read.map_err(BridgedError)?;
    Ok(ConsumerOptions {
        ack_mode: AckMode::Manual,
        exclusivity: Exclusivity::Shared,
        priority: read.priority,
        filter: read.filter,
        credit: Credit::Set(0),
        ack_timeout_ms: None,
        start: read.start,
    })
}

/// Calls `look` with the properties and the body that a consumer would get.
pub fn with_delivered(
    record: &Record<'_>,
    delivery: &Delivery,
    queue_type: QueueType,
    look: impl FnOnce(&[u8], &[u8]),
) {
    rendering::with_added(record, AddedHeaders::of(delivery, queue_type), look);
}

/// An encoded table with the members of a JSON object. `None` if it is none, or fits no table.
pub fn table_of_json(json: &str) -> Option<Vec<u8>> {
    match parameter::field(json) {
        AmqpValue::Table(table) => Some(table.to_bytes()),
        _ => None,
    }
}

/// How a method is executed.
pub struct LocalMethod {
    /// `None` if there is nothing to do.
    pub command: Option<Command>,
    pub answer: LocalAnswer,
}

pub enum LocalAnswer {
    Fixed(Method<'static>),
    /// `queue.declare-ok`, with the counts of this queue.
    Queue(Arc<str>),
}

/// Translates `declare`, `delete`, `bind` or `unbind` of a queue or an exchange, in the namespace of
/// `cx.names`. Unlike a client's, a declaration accepts an existing object with other arguments.
pub fn local_method(
    method: &Method<'_>,
    (session, token): (SessionId, Token),
    cx: &mut Context<'_>,
) -> Result<LocalMethod, BridgedError> {
    let translated = match *method {
        Method::QueueDeclare { .. } => declare_queue(method, (session, token), cx),
        Method::QueueDelete {
            queue,
            if_unused,
            if_empty,
            ..
        } => {
            let condition = DeleteCondition {
                if_unused,
                if_empty,
            };
            let command =
                match ChangeRequester::Client(session).deletion(cx.names, queue, condition) {
                    Ok(command) => Ok(Some(command(token))),
                    Err(QueueRefusal::Missing) => Ok(None),
                    Err(refusal) => Err(refusal.to_error(queue)),
                };
            let answer = LocalAnswer::Fixed(Method::QueueDeleteOk { message_count: 0 });
            command.map(|command| LocalMethod { command, answer })
        }
        _ => change_of(method, cx.names).map(|(change, answer)| LocalMethod {
            command: change.map(|change| cx.change(change)(token)),
            answer: LocalAnswer::Fixed(answer),
        }),
    };
    translated.map_err(BridgedError)
}

fn declare_queue(
    method: &Method<'_>,
    (session, token): (SessionId, Token),
    cx: &mut Context<'_>,
) -> Result<LocalMethod, AmqpError> {
    let Method::QueueDeclare {
        queue: name,
        passive,
        durable,
        exclusive,
        auto_delete,
        arguments,
        ..
    } = *method
    else {
        unreachable!("the caller has matched the method");
    };
    if passive || cx.names.queue(name).is_some() {
        queue(cx.names, name, session).map_err(|error| error.0)?;
        let (command, answer) = (None, LocalAnswer::Queue(name.into()));
        return Ok(LocalMethod { command, answer });
    }
    if !name.is_empty() && is_reserved_name(name) {
        return Err(AmqpError::reserved_prefix("queue", name));
    }
    let declaration = QueueDeclaration {
        name: match name {
            "" => names::generated(GENERATED_PREFIX, cx.entropy).into(),
            given => given.into(),
        },
        durable,
        exclusive,
        auto_delete,
        arguments: arguments.as_bytes().into(),
        default_type: queue_type::default_of(cx.names, durable && !exclusive && !auto_delete),
    };
    let mut spec = declaration.spec()?;
    spec.owner = exclusive.then_some(session);
    Ok(LocalMethod {
        command: Some(cx.change(TopologyChange::DeclareQueue(spec))(token)),
        answer: LocalAnswer::Queue(declaration.name),
    })
}

/// The change that a method of exchanges or bindings makes, and its answer.
fn change_of(
    method: &Method<'_>,
    names: TopologyScope<'_>,
) -> Result<(Option<TopologyChange>, Method<'static>), AmqpError> {
    let ends = |source: &str, target| match source {
        "" => Err(AmqpError::default_exchange()),
        _ => Ok(BindingEnds {
            source: source.into(),
            target,
        }),
    };
    let to_queue = |name: &str| BindingTargetName::Queue(name.into());
    let to_exchange = |name: &str| BindingTargetName::Address(name.into());
    Ok(match *method {
        Method::ExchangeDeclare { exchange, .. } if visible(names, exchange).is_some() => {
            (None, Method::ExchangeDeclareOk)
        }
        Method::ExchangeDeclare {
            exchange,
            passive: true,
            ..
        } => return Err(AmqpError::no_exchange(exchange)),
        Method::ExchangeDeclare { exchange, .. } | Method::ExchangeDelete { exchange, .. }
            if is_reserved_name(exchange) =>
        {
            return Err(AmqpError::reserved_prefix("exchange", exchange));
        }
        Method::ExchangeDeclare {
            exchange,
            kind,
            durable,
            auto_delete,
            internal,
            arguments,
            ..
        } => {
            let declaration = ExchangeDeclaration {
                name: exchange.into(),
                kind: exchange_kind::known(kind)?,
                durable,
                auto_delete,
                internal,
                arguments: arguments.as_bytes().to_vec(),
            };
            let change = TopologyChange::DeclareAddress(declaration.spec()?);
            (Some(change), Method::ExchangeDeclareOk)
        }
        Method::ExchangeDelete {
            exchange,
            if_unused,
            ..
        } => {
            let change = visible(names, exchange).map(|_| TopologyChange::DeleteAddress {
                name: exchange.into(),
                condition: UnusedCondition::from_flag(if_unused),
            });
            (change, Method::ExchangeDeleteOk)
        }
        Method::QueueBind {
            queue,
            exchange,
            routing_key,
            arguments,
            ..
        } => {
            let change = ends(exchange, to_queue(queue))?.bind(routing_key, arguments, names)?;
            (Some(change), Method::QueueBindOk)
        }
        Method::QueueUnbind {
            queue,
            exchange,
            routing_key,
            arguments,
        } => {
            let change = ends(exchange, to_queue(queue))?.unbind(routing_key, arguments);
            (Some(change), Method::QueueUnbindOk)
        }
        Method::ExchangeBind {
            destination,
            source,
            routing_key,
            arguments,
            ..
        } => {
            let ends = ends(source, to_exchange(destination))?;
            let change = ends.bind(routing_key, arguments, names)?;
            (Some(change), Method::ExchangeBindOk)
        }
        Method::ExchangeUnbind {
            destination,
            source,
            routing_key,
            arguments,
            ..
        } => {
            let change = ends(source, to_exchange(destination))?.unbind(routing_key, arguments);
            (Some(change), Method::ExchangeUnbindOk)
        }
        _ => {
            let text = format!("{} on a local end", method.name());
            return Err(AmqpError::not_implemented(text));
        }
    })
}
