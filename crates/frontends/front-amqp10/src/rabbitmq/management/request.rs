//! Reads the method, the path and the body of a request.

use amqp10::{Map, Message, Value};
use broker::topology::BindingTargetName;
use formats::amqp10::address::percent_decoded;
use gateway::refused_change::{ChangeKind, binding_name};

use super::response::ManagementFailure;
use crate::rabbitmq::arguments;

#[derive(Debug)]
pub(super) enum ManagementRequest {
    ShowQueue(String),
    DeclareQueue(String, RequestedFields),
    PurgeQueue(String),
    DeleteQueue(String),
    DeclareExchange(String, RequestedFields),
    DeleteExchange(String),
    ListBindings(RequestedBinding),
    Bind {
        binding: RequestedBinding,
        arguments: Vec<u8>,
    },
    /// `digest` stands for the arguments.
    Unbind {
        binding: RequestedBinding,
        digest: String,
    },
    RenewToken(RenewedToken),
}

pub(super) struct RenewedToken(pub Box<[u8]>);

impl std::fmt::Debug for RenewedToken {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("RenewedToken(…)")
    }
}

/// The body of a declaration, with the defaults of what it omits.
#[derive(Debug)]
pub(super) struct RequestedFields {
    pub durable: bool,
    pub auto_delete: bool,
    pub exclusive: bool,
    pub internal: bool,
    pub kind: String,
    /// An encoded table of AMQP 0-9-1.
    pub arguments: Vec<u8>,
}

#[derive(Debug)]
pub(super) struct RequestedBinding {
    pub source: String,
    pub target: BindingTargetName,
    pub key: String,
}

const QUEUE_FIELDS: &[&str] = &["durable", "auto_delete", "exclusive", "arguments"];
const EXCHANGE_FIELDS: &[&str] = &["durable", "auto_delete", "internal", "type", "arguments"];
const BINDING_FIELDS: &[&str] = &[
    "source",
    "destination_queue",
    "destination_exchange",
    "binding_key",
    "arguments",
];

impl ManagementRequest {
    pub fn read(message: &Message<'_>) -> Result<ManagementRequest, ManagementFailure> {
        let (Some(method), Some(to)) = (message.properties.subject, message.properties.to) else {
            return Err(ManagementFailure::bad_request(
                "a request needs a method in 'subject' and a path in 'to'",
            ));
        };
        let body = message
            .body
            .value()
            .map_err(|malformed| ManagementFailure::bad_request(malformed.to_string()))?;
        ManagementRequest::route(method, to, body.unwrap_or_default())
    }

    fn route(
        method: &str,
        to: &str,
        body: Value<'_>,
    ) -> Result<ManagementRequest, ManagementFailure> {
        let (path, query) = to.split_once('?').unwrap_or((to, ""));
        let fields = |known| RequestedFields::read(RequestBody::of(body, known)?);
        Ok(
            match (method, &Vec::from_iter(path.splitn(5, '/'))[..], query) {
                ("GET", ["", "queues", name], "") => Self::ShowQueue(decoded(name)?),
                ("PUT", ["", "queues", name], "") => {
                    Self::DeclareQueue(decoded(name)?, fields(QUEUE_FIELDS)?)
                }
                ("DELETE", ["", "queues", name], "") => Self::DeleteQueue(decoded(name)?),
                ("DELETE", ["", "queues", name, "messages"], "") => {
                    Self::PurgeQueue(decoded(name)?)
                }
                ("PUT", ["", "exchanges", name], "") => {
                    Self::DeclareExchange(decoded(name)?, fields(EXCHANGE_FIELDS)?)
                }
                ("DELETE", ["", "exchanges", name], "") => Self::DeleteExchange(decoded(name)?),
                // In a query, a plus is a space.
                ("GET", ["", "bindings"], _) => {
                    Self::ListBindings(RequestedBinding::parse(&query.replace('+', " "), '&')?)
                }
                ("POST", ["", "bindings"], "") => {
                    let body = RequestBody::of(body, BINDING_FIELDS)?;
                    Self::Bind {
                        binding: RequestedBinding::read(body)?,
                        arguments: body.arguments()?,
                    }
                }
                ("DELETE", ["", "bindings", segment], "") => Self::Unbind {
                    binding: RequestedBinding::parse(segment, ';')?,
                    digest: parameter(segment, ';', "args")?.ok_or_else(|| missing("'args'"))?,
                },
                ("PUT", ["", "auth", "tokens"], "") if let Some(token) = body.as_binary() => {
                    Self::RenewToken(RenewedToken(token.into()))
                }
                _ => {
                    return Err(ManagementFailure::bad_request(format!(
                        "unknown request {method:.20} {to:.300}"
                    )));
                }
            },
        )
    }

    /// Whether the client's earlier messages must be in their queues first.
    pub fn counts_messages(&self) -> bool {
        matches!(
            self,
            Self::ShowQueue(_)
                | Self::DeclareQueue(..)
                | Self::PurgeQueue(_)
                | Self::DeleteQueue(_)
        )
    }

    /// For the audit log. `None` if the request only asks.
    pub fn change(&self) -> Option<(ChangeKind, String)> {
        let named = |it: &RequestedBinding| binding_name(&it.source, it.target_name(), &it.key);
        Some(match self {
            Self::DeclareQueue(name, _) => (ChangeKind::DeclareQueue, name.clone()),
            Self::PurgeQueue(name) => (ChangeKind::PurgeQueue, name.clone()),
            Self::DeleteQueue(name) => (ChangeKind::DeleteQueue, name.clone()),
            Self::DeclareExchange(name, _) => (ChangeKind::DeclareExchange, name.clone()),
            Self::DeleteExchange(name) => (ChangeKind::DeleteAddress, name.clone()),
            Self::Bind { binding, .. } => (ChangeKind::Bind, named(binding)),
            Self::Unbind { binding, .. } => (ChangeKind::Unbind, named(binding)),
            Self::ShowQueue(_) | Self::ListBindings(_) | Self::RenewToken(_) => return None,
        })
    }
}

impl RequestedFields {
    fn read(body: RequestBody<'_>) -> Result<RequestedFields, ManagementFailure> {
        Ok(RequestedFields {
            durable: body.field("durable", Value::as_bool)?.unwrap_or(true),
            auto_delete: body.field("auto_delete", Value::as_bool)?.unwrap_or(false),
            exclusive: body.field("exclusive", Value::as_bool)?.unwrap_or(false),
            internal: body.field("internal", Value::as_bool)?.unwrap_or(false),
            kind: body
                .field("type", Value::as_str)?
                .unwrap_or("direct")
                .to_owned(),
            arguments: body.arguments()?,
        })
    }
}

impl RequestedBinding {
    fn read(body: RequestBody<'_>) -> Result<RequestedBinding, ManagementFailure> {
        let names = [
            "source",
            "destination_queue",
            "destination_exchange",
            "binding_key",
        ];
        RequestedBinding::of(names, |name| {
            Ok(body.field(name, Value::as_str)?.map(str::to_owned))
        })
    }

    fn parse(text: &str, separator: char) -> Result<RequestedBinding, ManagementFailure> {
        RequestedBinding::of(["src", "dstq", "dste", "key"], |name| {
            parameter(text, separator, name)
        })
    }

    fn of(
        [source, queue, exchange, key]: [&str; 4],
        find: impl Fn(&str) -> Result<Option<String>, ManagementFailure>,
    ) -> Result<RequestedBinding, ManagementFailure> {
        let required = |name| find(name)?.ok_or_else(|| missing(&format!("'{name}'")));
        let target = match (find(queue)?, find(exchange)?) {
            (Some(name), None) => BindingTargetName::Queue(name.into()),
            (None, Some(name)) => BindingTargetName::Address(name.into()),
            _ => return Err(missing(&format!("either '{queue}' or '{exchange}'"))),
        };
        Ok(RequestedBinding {
            source: required(source)?,
            target,
            key: required(key)?,
        })
    }

    pub fn target_name(&self) -> &str {
        let (BindingTargetName::Queue(name) | BindingTargetName::Address(name)) = &self.target;
        name
    }
}

/// A map without unknown keys.
#[derive(Clone, Copy)]
struct RequestBody<'a>(Map<'a>);

impl<'a> RequestBody<'a> {
    fn of(body: Value<'a>, known: &[&str]) -> Result<RequestBody<'a>, ManagementFailure> {
        let map = body.as_map().ok_or_else(|| missing("a map as its body"))?;
        let mut keys = map.iter().map(|(key, _)| key.as_str().unwrap_or_default());
        match keys.find(|key| !known.contains(key)) {
            Some(key) => Err(ManagementFailure::bad_request(format!(
                "unknown field '{key:.100}'"
            ))),
            None => Ok(RequestBody(map)),
        }
    }

    /// A null counts as absent.
    fn field<T>(
        self,
        name: &str,
        read: fn(Value<'a>) -> Option<T>,
    ) -> Result<Option<T>, ManagementFailure> {
        let invalid =
            || ManagementFailure::bad_request(format!("the field '{name}' has the wrong type"));
        let value = self.0.get(name).filter(|value| !value.is_null());
        value
            .map(|value| read(value).ok_or_else(invalid))
            .transpose()
    }

    fn arguments(self) -> Result<Vec<u8>, ManagementFailure> {
        Ok(arguments::to_table(
            self.field("arguments", Value::as_map)?.unwrap_or_default(),
        )?)
    }
}

/// Finds a value in a text like `a=1;b=2`.
fn parameter(text: &str, separator: char, name: &str) -> Result<Option<String>, ManagementFailure> {
    let value = text
        .split(separator)
        .find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='));
    value.map(decoded).transpose()
}

fn decoded(text: &str) -> Result<String, ManagementFailure> {
    let invalid =
        || ManagementFailure::bad_request(format!("invalid percent-encoding in '{text:.300}'"));
    percent_decoded(text).map(String::from).ok_or_else(invalid)
}

fn missing(what: &str) -> ManagementFailure {
    ManagementFailure::bad_request(format!("the request needs {what}"))
}

/// AMQP 0-9-1 removes line ends from names, so its clients could not use such an object.
pub(super) fn check_name(name: &str) -> Result<(), ManagementFailure> {
    if !name.contains(['\r', '\n']) {
        return Ok(());
    }
    let text = format!("Bad name '{name}': line feed and carriage return characters not allowed");
    Err(ManagementFailure::bad_request(text))
}
