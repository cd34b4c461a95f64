//! STOMP in transcripts: `a: SEND destination=/queue/q receipt=1: body`.
//!
//! A client connects with STOMP 1.2 in ActiveMQ's dialect. `connect` takes `rabbitmq`, `version=1.1`,
//! further headers, or `raw` to send nothing. Frames separated by `; ` are sent together, and
//! `send "bytes"` sends anything. `ACK x` names the message with the body `x` as its version requires.
//! Received frames are shown without the headers that differ between runs, or have their default.

use std::collections::BTreeMap;

use broker::id::SessionId;
use formats::convert::from_openwire::STOMP_CONNECTION;
use gateway::frontend::StompDialect;
use stomp::{StompCommand, StompDecoder, StompFrame, StompVersion, StompWriter};

use crate::harness::GatewayHarness;
use crate::transcript::TranscriptClient;
use crate::transcript_words::{TranscriptLine, TranscriptWords};

const HIDDEN: [&str; 3] = ["ack", "message-id", "timestamp"];
const DEFAULTS: [(&str, &str); 3] = [
    ("expires", "0"),
    ("priority", "4"),
    ("redelivered", "false"),
];
/// Names with a random part: their prefix, its length, and what is shown.
const GENERATED: [(&str, usize, &str); 3] = [
    (STOMP_CONNECTION, 16, "ID:stomp"),
    ("=session-", 22, "=session"),
    ("amq.gen-", 22, "amq.gen"),
];

pub struct StompTranscriptClient {
    session: SessionId,
    decoder: StompDecoder,
    /// The headers of an ACK, by the body of the latest message.
    acks: BTreeMap<String, Vec<(&'static str, String)>>,
}

impl StompTranscriptClient {
    pub fn connect(
        world: &mut GatewayHarness,
        words: &mut TranscriptWords<'_>,
    ) -> StompTranscriptClient {
        let dialect = match words.has("rabbitmq") {
            true => StompDialect::Rabbitmq,
            false => StompDialect::Activemq,
        };
        let mut client = StompTranscriptClient {
            session: world.connect_stomp(dialect),
            decoder: StompDecoder::default(),
            acks: BTreeMap::new(),
        };
        if !words.has("raw") {
            let version = words.value("version").unwrap_or("1.2");
            let headers = String::from_iter(words.rest().iter().map(|pair| format!(" {pair}")));
            let login = "login=guest passcode=guest";
            client.perform(
                world,
                &format!("CONNECT accept-version={version}{headers} {login}"),
            );
            let answer = client.receive(world);
            assert!(
                answer.len() == 1 && answer[0].starts_with("CONNECTED"),
                "{answer:?}"
            );
        }
        client
    }

    fn write(&self, line: &str, out: &mut Vec<u8>) {
        let line = TranscriptLine::of(line);
        let mut words = line.words();
        let name = words.word();
        if name == "send" {
            return out.extend(words.word().chars().map(|byte| byte as u8));
        }
        let command = StompCommand::from_name(name.as_bytes()).expect("a command");
        let mut frame = StompWriter::new(command, self.decoder.version, out);
        let is_sized = words.has("sized");
        for (name, value) in words.pairs() {
            frame.header(name, value);
        }
        for (name, value) in words.next_if_any().map_or(&[][..], |body| &self.acks[body]) {
            frame.header(name, value);
        }
        words.finish();
        match is_sized {
            true => frame.sized_body(line.body.as_bytes()),
            false => frame.body(line.body.as_bytes()),
        }
    }

    fn show(&mut self, frame: &StompFrame<'_>) -> String {
        if frame.command == StompCommand::Connected {
            self.decoder.version =
                StompVersion::highest(frame.header("version")).expect("a version");
        }
        let mut body = frame.body.escape_ascii().to_string().replace("\\\"", "\"");
        let names: &[_] = match self.decoder.version {
            StompVersion::V1_0 => &[("message-id", "message-id")],
            StompVersion::V1_1 => &[
                ("message-id", "message-id"),
                ("subscription", "subscription"),
            ],
            StompVersion::V1_2 => &[("id", "ack")],
        };
        let header =
            |(name, from): &(&'static str, &str)| Some((*name, frame.header(from)?.to_owned()));
        self.acks
            .insert(body.clone(), names.iter().filter_map(header).collect());
        let mut line = frame.command.name().to_owned();
        for (name, value) in &frame.headers {
            let is_hidden = HIDDEN.contains(&&**name) || DEFAULTS.contains(&(name, value));
            if frame.command == StompCommand::Error && name == "message" {
                // RabbitMQ's dialect has the details in the body.
                let details = String::from_utf8_lossy(frame.body);
                let text = match details == *value {
                    true => value.to_string(),
                    false => format!("{value}: {details}"),
                };
                body = text.escape_debug().to_string().replace("\\'", "'");
            } else if !is_hidden
                && (frame.command != StompCommand::Error
                    || ["receipt-id", "subscription"].contains(&&**name))
            {
                line += &format!(" {name}={}", value.escape_debug());
            }
        }
        if !body.is_empty() {
            line += &format!(": {body}");
        }
        for (prefix, random_bytes, shown) in GENERATED {
            let mut parts = line.split(prefix);
            let first = parts.next().unwrap_or_default().to_owned();
            line = parts.fold(first, |line, part| line + shown + &part[random_bytes..]);
        }
        line
    }
}

impl TranscriptClient for StompTranscriptClient {
    fn session(&self) -> SessionId {
        self.session
    }

    fn perform(&mut self, world: &mut GatewayHarness, command: &str) {
        let mut bytes = Vec::new();
        for line in command.split("; ") {
            self.write(line, &mut bytes);
        }
        world.send(self.session, &bytes);
    }

    fn receive(&mut self, world: &mut GatewayHarness) -> Vec<String> {
        let (bytes, mut lines) = (world.take(self.session), Vec::new());
        let mut rest = &bytes[..];
        while !rest.is_empty() {
            let (first, later) = rest.split_at(stomp::frame_length(rest).expect("whole frames"));
            let input = self
                .decoder
                .decode(first)
                .expect("a valid frame")
                .expect("a whole frame");
            lines.push(
                input
                    .frame
                    .map_or("(heart-beat)".into(), |frame| self.show(&frame)),
            );
            self.decoder.advance();
            rest = later;
        }
        lines
    }
}
