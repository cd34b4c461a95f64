//! ERROR frames. Their header `message` has RabbitMQ's words, which clients match.

use std::borrow::Cow;

use broker::limits_met::Limit;
use declarations::activemq::error::OpenwireError;
use declarations::forbidden::Forbidden;
use declarations::rabbitmq::error::AmqpError;
use gateway::frontend::CloseMode;
use stomp::StompCommand;

use super::StompAdapter;
use crate::connection::{AmqpConnection, AmqpScope};

/// A body can quote the client's headers.
const DETAIL_BYTES_MAX: usize = 400;

pub(super) type AdapterResult<T> = Result<T, AdapterError>;

pub(super) enum AdapterError {
    /// The frame has no effect, and the connection stays open.
    Frame(&'static str, Cow<'static, str>),
    /// The connection is closed.
    Final(&'static str, Cow<'static, str>),
    /// A method was refused, which closes the connection.
    Method(AmqpError),
    /// A limit has caused the error.
    Limited(Box<(Limit, AdapterError)>),
}

impl AdapterError {
    pub fn frame(message: &'static str, detail: impl Into<Cow<'static, str>>) -> AdapterError {
        AdapterError::Frame(message, detail.into())
    }

    pub fn at(self, limit: Limit) -> AdapterError {
        AdapterError::Limited(Box::new((limit, self)))
    }

    pub fn header(name: &str, value: &str) -> AdapterError {
        AdapterError::frame("Invalid header", format!("Invalid {name} header: {value}"))
    }
}

impl From<AmqpError> for AdapterError {
    fn from(error: AmqpError) -> AdapterError {
        AdapterError::Method(error)
    }
}

impl From<OpenwireError> for AdapterError {
    fn from(error: OpenwireError) -> AdapterError {
        let refusal = AdapterError::frame("Invalid header", error.message);
        (error.limit.into_iter()).fold(refusal, |refusal, limit| refusal.at(*limit))
    }
}

impl From<Forbidden> for AdapterError {
    fn from(forbidden: Forbidden) -> AdapterError {
        AdapterError::Method(forbidden.into())
    }
}

impl StompAdapter {
    /// Answers the current frame with an ERROR. With `is_final`, every error closes the connection.
    pub(super) fn refuse(
        &mut self,
        error: AdapterError,
        is_final: bool,
        conn: &mut AmqpConnection,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        match error {
            AdapterError::Frame(message, detail) if !is_final => {
                let connections = &mut scope.cx.connections;
                connections.log_refusal(conn.session, format_args!("{message}: {detail}"));
                let receipt = self.receipt.take();
                let named = receipt.as_deref().map(|id| ("receipt-id", id));
                self.write_error(message, &detail, named, conn, scope);
            }
            AdapterError::Frame(message, detail) | AdapterError::Final(message, detail) => {
                self.abort(message, &detail, conn, scope);
            }
            AdapterError::Limited(limited) => {
                scope.cx.topology.limit_met(conn.session, limited.0);
                self.refuse(limited.1, is_final, conn, scope);
            }
            AdapterError::Method(error) => {
                scope.cx.count_error(conn.session, error.limit.as_deref());
                let text = error.code.text(&error.text(&conn.vhost));
                self.abort_with_reply(&text, conn, scope);
            }
        }
    }

    /// `text` is that of a channel.close, such as `NOT_FOUND - no queue`.
    pub(super) fn abort_with_reply(
        &mut self,
        text: &str,
        conn: &mut AmqpConnection,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        let code = text.split(' ').next().unwrap_or_default();
        self.abort(&code.to_ascii_lowercase(), text, conn, scope);
    }

    /// Sends an ERROR, and closes the connection.
    pub(super) fn abort(
        &mut self,
        message: &str,
        detail: &str,
        conn: &mut AmqpConnection,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        let receipt = self.receipt.take();
        let named = receipt.as_deref().map(|id| ("receipt-id", id));
        self.write_error(message, detail, named, conn, scope);
        (scope.cx.connections).set_end_reason(conn.session, shortened(detail));
        self.close(CloseMode::AfterFlush, conn, scope);
    }

    /// `named` is the header that says what has failed.
    pub(super) fn write_error(
        &mut self,
        message: &str,
        detail: &str,
        named: Option<(&str, &str)>,
        conn: &AmqpConnection,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        let mut frame = self.start_frame(StompCommand::Error, conn, scope);
        frame.header("message", message);
        frame.header("content-type", "text/plain");
        frame.header("version", "1.0,1.1,1.2");
        if let Some((name, value)) = named {
            frame.header(name, value);
        }
        frame.sized_body(shortened(detail).as_bytes());
    }
}

fn shortened(detail: &str) -> &str {
    &detail[..detail.floor_char_boundary(DETAIL_BYTES_MAX)]
}
