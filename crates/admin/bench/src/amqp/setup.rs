//! Connection setup, and code shared by producers and consumers.

use ::amqp::client::{AmqpClient, AmqpClientOptions, bind, close, exchange};
use ::amqp::tune::Tuning;
use ::amqp::value::Table;
use ::amqp::{AmqpEvent, ChannelNumber, FrameMax, Method, TableRef, encode};

use super::CHANNEL;
use super::workload::DeclaredQueue;
use crate::options::BenchOptions;
use crate::socket::SetupSocket;

const HEARTBEAT_S: u16 = 60;

/// A connection during setup.
pub struct BenchAmqpSetup {
    pub socket: SetupSocket,
    pub client: AmqpClient,
}

impl BenchAmqpSetup {
    /// Logs in and opens the virtual host.
    pub fn log_in(
        options: &BenchOptions,
        mut socket: SetupSocket,
    ) -> Result<BenchAmqpSetup, String> {
        let capabilities = Table::new()
            .with("basic.nack", true)
            .with("connection.blocked", true)
            .with("consumer_cancel_notify", true)
            .with("publisher_confirms", true);
        let properties = Table::new()
            .with("product", "troika bench")
            .with("version", env!("CARGO_PKG_VERSION"))
            .with("capabilities", capabilities);
        let login = AmqpClientOptions {
            user: options.user().into(),
            password: options.password().into(),
            vhost: options.vhost.clone(),
            properties,
            tuning: Tuning {
                channel_max: u16::MAX,
                frame_max: FrameMax::DEFAULT,
                heartbeat_s: HEARTBEAT_S,
            },
            ..AmqpClientOptions::default()
        };
        let client = AmqpClient::connect(login, &mut socket.out);
        let mut opened = BenchAmqpSetup { socket, client };
        opened.wait_for("connection.open", |method| {
            matches!(method, Method::ConnectionOpenOk).then_some(())
        })?;
        Ok(opened)
    }

    /// Sends a method on the channel and waits for its answer.
    pub fn call<T>(
        &mut self,
        method: &Method<'_>,
        pick: impl FnMut(&Method<'_>) -> Option<T>,
    ) -> Result<T, String> {
        encode::method(&mut self.socket.out, CHANNEL, method);
        self.wait_for(method.name(), pick)
    }

    /// Sends a method on the channel and waits for an answer that has no fields.
    pub fn request(&mut self, method: &Method<'_>, answer: Method<'_>) -> Result<(), String> {
        self.call(method, |found| (*found == answer).then_some(()))
    }

    /// Sends the output buffer and waits for a method that `pick` accepts.
    fn wait_for<T>(
        &mut self,
        what: &str,
        mut pick: impl FnMut(&Method<'_>) -> Option<T>,
    ) -> Result<T, String> {
        let client = &mut self.client;
        self.socket.request(what, |input, out| {
            let mut answer = None;
            let consumed = client.read(input, out, |event, _| {
                if let AmqpEvent::Method { method, .. } = event {
                    answer = answer.take().or_else(|| pick(method));
                }
                check_other(event)
            })?;
            Ok((consumed, answer))
        })
    }

    /// Returns how many messages the queue has.
    pub fn declare(&mut self, queue: &DeclaredQueue, durable: bool) -> Result<u32, String> {
        let declare = Method::QueueDeclare {
            queue: &queue.name,
            passive: false,
            durable,
            exclusive: false,
            auto_delete: false,
            nowait: false,
            arguments: TableRef::parse(&queue.arguments).map_err(|error| error.to_string())?,
        };
        self.call(&declare, |method| match method {
            Method::QueueDeclareOk { message_count, .. } => Some(*message_count),
            _ => None,
        })
    }

    pub fn delete(&mut self, queue: &str) -> Result<(), String> {
        let delete = Method::QueueDelete {
            queue,
            if_unused: false,
            if_empty: false,
            nowait: false,
        };
        self.call(&delete, |method| {
            matches!(method, Method::QueueDeleteOk { .. }).then_some(())
        })
    }

    /// Declares a fanout exchange.
    pub fn declare_fanout(&mut self, name: &str) -> Result<(), String> {
        self.request(&exchange(name, "fanout"), Method::ExchangeDeclareOk)
    }

    pub fn bind(&mut self, exchange: &str, queue: &str) -> Result<(), String> {
        self.request(&bind(queue, exchange, ""), Method::QueueBindOk)
    }

    pub fn delete_exchange(&mut self, exchange: &str) -> Result<(), String> {
        let delete = Method::ExchangeDelete {
            exchange,
            if_unused: false,
            nowait: false,
        };
        self.request(&delete, Method::ExchangeDeleteOk)
    }

    pub fn declare_and_delete(&mut self, name: &str) -> Result<(), String> {
        let declare = Method::QueueDeclare {
            queue: name,
            passive: false,
            durable: false,
            exclusive: true,
            auto_delete: true,
            nowait: false,
            arguments: TableRef::default(),
        };
        self.call(&declare, |method| {
            matches!(method, Method::QueueDeclareOk { .. }).then_some(())
        })?;
        self.delete(name)
    }

    /// Closes the connection with a handshake, so that no sent data is lost.
    pub fn close(mut self) {
        encode_close(&mut self.socket.out);
        // A broker may also drop the connection instead of answering.
        let _ = self.wait_for("connection.close", |method| {
            matches!(method, Method::ConnectionCloseOk).then_some(())
        });
    }
}

pub fn encode_close(out: &mut Vec<u8>) {
    encode::method(out, ChannelNumber::CONNECTION, &close("bench is done"));
}

/// Returns the broker's reason if it closes the connection or channel.
fn refuse_close(method: &Method<'_>) -> Result<(), String> {
    if let Method::ConnectionClose {
        reply_code,
        reply_text,
        ..
    }
    | Method::ChannelClose {
        reply_code,
        reply_text,
        ..
    } = method
    {
        return Err(format!("the broker closed: {reply_code} {reply_text}"));
    }
    if let Method::BasicCancel { consumer_tag, .. } = method {
        return Err(format!("the broker cancelled consumer \"{consumer_tag}\""));
    }
    Ok(())
}

/// Handles events that do not belong to messages.
pub fn check_other(event: &AmqpEvent<'_>) -> Result<(), String> {
    match event {
        // connection.blocked needs no answer: the broker stops reading the socket.
        AmqpEvent::Method { method, .. } => refuse_close(method),
        AmqpEvent::Malformed(violation) => Err(violation.to_string()),
        AmqpEvent::MessageTooLarge(large) => Err(large.explanation()),
        AmqpEvent::ProtocolHeader(_) => Err("the broker speaks another AMQP".into()),
        AmqpEvent::Heartbeat | AmqpEvent::Content(_) | AmqpEvent::Suspended(_) => Ok(()),
    }
}
