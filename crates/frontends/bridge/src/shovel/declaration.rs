//! What a static shovel declares at an end, each time that it connects.

use amqp::{Method, TableRef};
use serde_json::Value;

use super::keys::Keys;

/// Of one end.
const DECLARATIONS_MAX: usize = 1000;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum DeclarationKind {
    Exchange,
    ExchangeBinding,
    Queue,
    QueueBinding,
}

/// A method of AMQP 0-9-1. Its keys are the names of its fields.
#[derive(Debug)]
pub(super) struct EndDeclaration {
    kind: DeclarationKind,
    /// The exchange or queue that is declared, or to which a binding leads.
    name: String,
    /// The exchange from which a binding leads.
    source: String,
    /// The type of an exchange, or the key of a binding.
    detail: String,
    passive: bool,
    durable: bool,
    auto_delete: bool,
    /// An exchange is internal, or a queue exclusive.
    is_private: bool,
    /// An encoded table.
    arguments: Vec<u8>,
}

impl EndDeclaration {
    /// Reads the list under `key`, which may be absent.
    pub fn list(key: &str, keys: &mut Keys<'_>) -> Result<Vec<EndDeclaration>, String> {
        let expected = format!("a list of at most {DECLARATIONS_MAX} methods");
        let listed = keys.typed(key, &expected, |value| {
            value.as_array().filter(|it| it.len() <= DECLARATIONS_MAX)
        })?;
        let parsed = listed.into_iter().flatten().map(EndDeclaration::parse);
        let parsed = parsed.collect::<Result<_, _>>();
        parsed.map_err(|error| format!("{error} in {key}"))
    }

    fn parse(value: &Value) -> Result<EndDeclaration, String> {
        use DeclarationKind::{Exchange, ExchangeBinding, Queue, QueueBinding};
        let mut keys = Keys::of("a declaration", value)?;
        let kinds = [
            ("exchange.declare", Exchange),
            ("exchange.bind", ExchangeBinding),
            ("queue.declare", Queue),
            ("queue.bind", QueueBinding),
        ];
        let kind = keys
            .choice("method", &kinds)?
            .ok_or("Key \"method\" not found")?;
        let (name, source, detail) = match kind {
            Exchange => (
                keys.name("exchange")?,
                None,
                keys.name("type")?.or(Some("direct".into())),
            ),
            ExchangeBinding => (
                keys.name("destination")?,
                keys.name("source")?,
                keys.name("routing_key")?,
            ),
            Queue => (keys.name("queue")?, None, None),
            QueueBinding => (
                keys.name("queue")?,
                keys.name("exchange")?,
                keys.name("routing_key")?,
            ),
        };
        let has_flags = matches!(kind, Exchange | Queue);
        let mut flag = |key| Ok::<_, String>(has_flags && keys.flag(key)?);
        let declaration = EndDeclaration {
            kind,
            name: name.unwrap_or_default(),
            source: source.unwrap_or_default(),
            detail: detail.unwrap_or_default(),
            passive: flag("passive")?,
            durable: flag("durable")?,
            auto_delete: flag("auto_delete")?,
            is_private: flag(if kind == Queue {
                "exclusive"
            } else {
                "internal"
            })?,
            arguments: keys.table("arguments")?,
        };
        keys.finish().map(|()| declaration)
    }

    pub fn declares_queue(&self) -> bool {
        self.kind == DeclarationKind::Queue
    }

    /// As on a channel, a binding without the name of a queue means `last_queue`, and then has that as its usual key.
    pub fn method<'a>(&'a self, last_queue: &'a str) -> Method<'a> {
        let EndDeclaration {
            name,
            source,
            detail,
            ..
        } = self;
        let EndDeclaration {
            passive,
            durable,
            auto_delete,
            ..
        } = *self;
        let arguments = TableRef::parse(&self.arguments).unwrap_or_default();
        let or_last = |text: &'a str| {
            if name.is_empty() && text.is_empty() {
                last_queue
            } else {
                text
            }
        };
        match self.kind {
            DeclarationKind::Exchange => Method::ExchangeDeclare {
                exchange: name,
                kind: detail,
                passive,
                durable,
                auto_delete,
                internal: self.is_private,
                nowait: false,
                arguments,
            },
            DeclarationKind::ExchangeBinding => Method::ExchangeBind {
                destination: name,
                source,
                routing_key: detail,
                nowait: false,
                arguments,
            },
            DeclarationKind::Queue => Method::QueueDeclare {
                queue: name,
                passive,
                durable,
                exclusive: self.is_private,
                auto_delete,
                nowait: false,
                arguments,
            },
            DeclarationKind::QueueBinding => Method::QueueBind {
                queue: or_last(name),
                exchange: source,
                routing_key: or_last(detail),
                nowait: false,
                arguments,
            },
        }
    }
}
