//! RocketMQ in transcripts: `a: GetMaxOffset topic=T queueId=0`, with the fields of the request.
//!
//! Common requests have short forms: `SendMessageV2 topic queue property=value: body`,
//! `PullMessage topic offset tags` and `HeartBeat client group topics`. `a: answer Success: body`
//! answers the last request of the broker. After `a: sign red`, the requests are those of the user `red`.

use broker::id::SessionId;
use remoting::{RequestCode, ResponseCode};

use crate::harness::GatewayHarness;
use crate::harness_access::SIGNING_SECRET;
use crate::rocketmq_client::{
    ReceivedCommand, RocketmqTestClient, heartbeat_body, pull_fields, send_fields,
};
use crate::transcript::TranscriptClient;
use crate::transcript_words::TranscriptLine;

pub struct RocketmqTranscriptClient {
    client: RocketmqTestClient,
    asked: Option<ReceivedCommand>,
}

impl RocketmqTranscriptClient {
    pub fn connect(world: &mut GatewayHarness) -> RocketmqTranscriptClient {
        RocketmqTranscriptClient {
            client: RocketmqTestClient::new(world),
            asked: None,
        }
    }
}

impl TranscriptClient for RocketmqTranscriptClient {
    fn session(&self) -> SessionId {
        self.client.session
    }

    fn perform(&mut self, world: &mut GatewayHarness, command: &str) {
        let line = TranscriptLine::of(command);
        let mut words = line.words();
        let name = words.word();
        let mut body = line.body.to_owned();
        if name == "sign" {
            let (user, secret) = (words.word(), words.next_if_any());
            return (self.client.client).sign_with(user, secret.unwrap_or(SIGNING_SECRET));
        }
        if name == "answer" {
            let code = named(ResponseCode::ALL, words.word());
            words.finish();
            let request = self.asked.as_ref().expect("a request of the broker");
            return self.client.answer(world, request, code, body.as_bytes());
        }
        let code = named(RequestCode::ALL, name);
        let is_oneway = words.has("oneway");
        let mut pairs = words.pairs();
        let properties: String;
        let mut fields = match code {
            RequestCode::SendMessageV2 => {
                let pairs = std::mem::take(&mut pairs).into_iter();
                let texts = pairs.map(|(name, value)| format!("{name}\u{1}{value}\u{2}"));
                properties = texts.collect();
                send_fields(words.word(), words.word(), &properties)
            }
            RequestCode::PullMessage => {
                pull_fields(words.word(), words.word(), words.word(), "4", "0")
            }
            RequestCode::HeartBeat if body.is_empty() => {
                let (client, group) = (words.word(), words.word());
                body = heartbeat_body(client, group, &words.rest());
                Vec::new()
            }
            _ => Vec::new(),
        };
        words.finish();
        fields.retain(|(name, _)| pairs.iter().all(|(other, _)| name != other));
        fields.append(&mut pairs);
        if is_oneway {
            self.client.oneway(world, code, &fields, body.as_bytes());
        } else {
            self.client
                .send_request(world, code, &fields, body.as_bytes());
        }
    }

    fn receive(&mut self, world: &mut GatewayHarness) -> Vec<String> {
        let received = self.client.take(world);
        let lines = received.iter().map(ReceivedCommand::line).collect();
        let asked = received.into_iter().rfind(|command| command.is_request);
        self.asked = asked.or(self.asked.take());
        lines
    }
}

/// The code with this name.
fn named<T: Copy + std::fmt::Debug>(all: &[T], name: &str) -> T {
    let found = all.iter().find(|code| format!("{code:?}") == name);
    *found.unwrap_or_else(|| panic!("unknown word {name:?}"))
}
