//! Protocol headers, SASL and open.

use super::Amqp10ClientError::{self, Unexpected};
use super::{Amqp10Client, Amqp10ClientEvent, Amqp10Credentials};
use crate::{
    AMQP_HEADER, MIN_MAX_FRAME_SIZE, Map, Open, SASL_HEADER, SaslBody, SaslCode, SaslInit, Symbol,
    Symbols, Value,
};

/// Up to `Opening`, what the client waits for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Amqp10ClientPhase {
    SaslHeader,
    Mechanisms,
    SaslOutcome,
    Header,
    Opening,
    Open,
    Closing,
    Closed,
}

impl Amqp10Client {
    pub(super) fn greet(&mut self, out: &mut Vec<u8>) {
        match self.options.credentials {
            Amqp10Credentials::WithoutSasl => self.open(out),
            _ => out.extend_from_slice(&SASL_HEADER),
        }
    }

    pub(super) fn on_header(&mut self, header: &[u8; 8]) -> Result<(), Amqp10ClientError> {
        self.phase = match (self.phase, *header) {
            (Amqp10ClientPhase::SaslHeader, SASL_HEADER) => Amqp10ClientPhase::Mechanisms,
            (Amqp10ClientPhase::Header, AMQP_HEADER) => Amqp10ClientPhase::Opening,
            (Amqp10ClientPhase::Header, SASL_HEADER) => {
                return Err(Amqp10ClientError::SaslRequired);
            }
            (_, AMQP_HEADER) => return Err(Amqp10ClientError::NoMechanism(self.mechanism().0)),
            _ => return Err(Amqp10ClientError::NotAmqp10),
        };
        Ok(())
    }

    pub(super) fn on_sasl(
        &mut self,
        body: &[u8],
        out: &mut Vec<u8>,
    ) -> Result<(), Amqp10ClientError> {
        match (self.phase, SaslBody::decode(body)?) {
            (Amqp10ClientPhase::Mechanisms, SaslBody::Mechanisms(offer)) => {
                let (name, response) = self.mechanism();
                if !offer.sasl_server_mechanisms.contains(name) {
                    return Err(Amqp10ClientError::NoMechanism(name));
                }
                let init = SaslInit {
                    mechanism: Symbol(name),
                    initial_response: Some(response.as_bytes()),
                    hostname: self.options.hostname.as_deref(),
                };
                SaslBody::Init(init).write_frame(out);
                self.phase = Amqp10ClientPhase::SaslOutcome;
            }
            (Amqp10ClientPhase::SaslOutcome, SaslBody::Outcome(outcome)) => match outcome.code {
                SaslCode::Ok => self.open(out),
                code => return Err(Amqp10ClientError::LoginRefused(code)),
            },
            _ => return Err(Unexpected("SASL frame")),
        }
        Ok(())
    }

    pub(super) fn on_open<'a>(
        &mut self,
        open: Open<'a>,
    ) -> Result<Amqp10ClientEvent<'a>, Amqp10ClientError> {
        if open.max_frame_size < MIN_MAX_FRAME_SIZE {
            return Err(Unexpected("max-frame-size below 512"));
        }
        self.sent_frame_bytes_max = open.max_frame_size.min(self.options.frame_bytes_max);
        self.channel_max = open.channel_max;
        self.peer_idle_timeout_ms = open.idle_time_out;
        self.phase = Amqp10ClientPhase::Open;
        Ok(Amqp10ClientEvent::Opened(open))
    }

    /// The name and the initial response.
    fn mechanism(&self) -> (&'static str, String) {
        match &self.options.credentials {
            Amqp10Credentials::Plain { user, password } => {
                ("PLAIN", format!("\0{user}\0{password}"))
            }
            Amqp10Credentials::External => ("EXTERNAL", String::new()),
            Amqp10Credentials::Anonymous | Amqp10Credentials::WithoutSasl => {
                ("ANONYMOUS", String::new())
            }
        }
    }

    fn open(&mut self, out: &mut Vec<u8>) {
        let options = &self.options;
        let capabilities: Vec<_> = options
            .desired_capabilities
            .iter()
            .map(String::as_str)
            .collect();
        let properties = options.properties.iter();
        let properties: Vec<_> = properties
            .map(|(key, value)| (Value::Symbol(key), Value::String(value)))
            .collect();
        let open = Open {
            container_id: &options.container_id,
            hostname: options.hostname.as_deref(),
            max_frame_size: options.frame_bytes_max,
            idle_time_out: options.idle_timeout_ms,
            desired_capabilities: Symbols::of(&capabilities),
            properties: Map::of(&properties),
            ..Open::default()
        };
        out.extend_from_slice(&AMQP_HEADER);
        open.write_frame(0, out);
        self.phase = Amqp10ClientPhase::Header;
    }
}
