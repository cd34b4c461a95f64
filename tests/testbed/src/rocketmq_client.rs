//! A RocketMQ client for tests.

use std::collections::BTreeMap;

use broker::id::SessionId;
use front_rocketmq::{RocketmqFrontend, RocketmqSettings};
use gateway::frontend::{Frontend, Protocol};
use remoting::client::RemotingClient;
use remoting::message::{RemotingRecord, RemotingRecords};
use remoting::{Opaque, RequestCode, ResponseCode, Version};

use crate::harness::GatewayHarness;

pub struct RocketmqTestClient {
    pub session: SessionId,
    pub client: RemotingClient,
}

/// A received command, owned.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ReceivedCommand {
    pub code: i32,
    pub opaque: i32,
    pub is_request: bool,
    pub remark: String,
    pub fields: BTreeMap<String, String>,
    pub body: Vec<u8>,
}

impl ReceivedCommand {
    pub fn field(&self, key: &str) -> &str {
        self.fields.get(key).map_or("", String::as_str)
    }

    pub fn text(&self) -> &str {
        std::str::from_utf8(&self.body).unwrap()
    }

    pub fn records(&self) -> Vec<RemotingRecord<'_>> {
        RemotingRecords::new(&self.body)
            .collect::<Result<_, _>>()
            .unwrap()
    }

    /// Formats the command: its name, the remark, the fields, and the records or the body. Ids of
    /// sent messages and what every answer to a send contains are left out.
    pub fn line(&self) -> String {
        let name = if self.is_request {
            RequestCode::from_wire(self.code).map(|code| format!("{code:?}"))
        } else {
            ResponseCode::from_wire(self.code).map(|code| format!("{code:?}"))
        };
        let mut line = name.unwrap_or_else(|| self.code.to_string());
        let remark = Some(&self.remark).filter(|remark| !remark.is_empty());
        line.extend(remark.map(|remark| format!(" {remark:?}")));
        let hidden = ["MSG_REGION", "TRACE_ON", "msgId", "transactionId"];
        let fields = self.fields.iter();
        for (name, value) in fields.filter(|(name, _)| !hidden.contains(&name.as_str())) {
            let value = value.replace('\u{1}', "=").replace('\u{2}', ",");
            line.push_str(&format!(" {name}={value}"));
        }
        match RemotingRecords::new(&self.body).collect::<Result<Vec<_>, _>>() {
            _ if self.body.is_empty() => {}
            Ok(records) => line.extend(records.iter().map(|record| {
                let text = String::from_utf8_lossy(record.body);
                format!(" [{}: {text}]", record.queue_offset)
            })),
            Err(_) => line.push_str(&format!(": {}", String::from_utf8_lossy(&self.body))),
        }
        line
    }

    /// The bodies of the records, as texts.
    pub fn bodies(&self) -> Vec<&str> {
        let bodies = self.records().into_iter().map(|record| record.body);
        bodies
            .map(|body| std::str::from_utf8(body).unwrap())
            .collect()
    }
}

pub fn frontends() -> Vec<(Protocol, Box<dyn Frontend>)> {
    vec![(
        Protocol::Rocketmq,
        Box::new(RocketmqFrontend::new(RocketmqSettings::default())),
    )]
}

/// A harness in which the front end has completed its startup.
pub fn harness() -> GatewayHarness {
    let mut world = GatewayHarness::new(frontends());
    world.advance_time(1);
    world
}

impl RocketmqTestClient {
    pub fn new(world: &mut GatewayHarness) -> RocketmqTestClient {
        RocketmqTestClient::of(world, Version::V5_3_3)
    }

    pub fn of(world: &mut GatewayHarness, version: Version) -> RocketmqTestClient {
        let session = world.connect(Protocol::Rocketmq);
        RocketmqTestClient::on(session, version)
    }

    /// A client that connects from one address to another.
    pub fn between(world: &mut GatewayHarness, from: &str, to: &str) -> RocketmqTestClient {
        let (from, to) = (from.parse().unwrap(), to.parse().unwrap());
        let session = world.connect_between(Protocol::Rocketmq, from, to);
        RocketmqTestClient::on(session, Version::V5_3_3)
    }

    /// A local client that dials this address and port.
    pub fn at(world: &mut GatewayHarness, to: &str) -> RocketmqTestClient {
        let from = [127, 0, 0, 1].into();
        let session = world.connect_at(Protocol::Rocketmq, from, to.parse().unwrap());
        RocketmqTestClient::on(session, Version::V5_3_3)
    }

    fn on(session: SessionId, version: Version) -> RocketmqTestClient {
        let client = RemotingClient::new(version);
        RocketmqTestClient { session, client }
    }

    /// Signs every request from now on.
    pub fn signing(mut self, access_key: &'static str, secret: &'static str) -> RocketmqTestClient {
        self.client.sign_with(access_key, secret);
        self
    }

    /// Sends a request without reading the answer.
    pub fn send_request(
        &mut self,
        world: &mut GatewayHarness,
        code: RequestCode,
        fields: &[(&str, &str)],
        body: &[u8],
    ) -> i32 {
        let mut out = Vec::new();
        let opaque = self.client.request_fields(code, fields, body, &mut out);
        world.send(self.session, &out);
        opaque.0
    }

    /// Sends the same request several times in one batch without reading the answers.
    pub fn send_requests(
        &mut self,
        world: &mut GatewayHarness,
        times: usize,
        code: RequestCode,
        fields: &[(&str, &str)],
    ) {
        let out = self.encode_requests(times, code, fields);
        world.send(self.session, &out);
    }

    pub fn encode_requests(
        &mut self,
        times: usize,
        code: RequestCode,
        fields: &[(&str, &str)],
    ) -> Vec<u8> {
        let mut out = Vec::new();
        for _ in 0..times {
            self.client.request_fields(code, fields, &[], &mut out);
        }
        out
    }

    pub fn oneway(
        &mut self,
        world: &mut GatewayHarness,
        code: RequestCode,
        fields: &[(&str, &str)],
        body: &[u8],
    ) {
        let mut out = Vec::new();
        self.client.oneway(code, fields, body, &mut out);
        world.send(self.session, &out);
    }

    /// Answers a request of the broker.
    pub fn answer(
        &mut self,
        world: &mut GatewayHarness,
        request: &ReceivedCommand,
        code: ResponseCode,
        body: &[u8],
    ) {
        let mut out = Vec::new();
        self.client
            .respond(Opaque(request.opaque), code, body, &mut out);
        world.send(self.session, &out);
    }

    /// Everything received since the last call.
    pub fn take(&mut self, world: &mut GatewayHarness) -> Vec<ReceivedCommand> {
        let mut answers = Vec::new();
        let bytes = world.take(self.session);
        let read = self.client.receive(&bytes, |command| {
            answers.push(ReceivedCommand {
                code: command.code,
                opaque: command.opaque.0,
                is_request: !command.is_response(),
                remark: command.remark.as_deref().unwrap_or_default().to_owned(),
                fields: command
                    .ext
                    .iter()
                    .map(|(k, v)| (k.into_owned(), v.into_owned()))
                    .collect(),
                body: command.body.to_vec(),
            });
            Ok::<_, String>(())
        });
        read.expect("well-formed");
        answers
    }

    /// Sends a request and returns its answer; requests of the broker received meanwhile are
    /// dropped.
    pub fn request(
        &mut self,
        world: &mut GatewayHarness,
        code: RequestCode,
        fields: &[(&str, &str)],
        body: &[u8],
    ) -> ReceivedCommand {
        let opaque = self.send_request(world, code, fields, body);
        let answers = self.take(world);
        let mut mine = answers
            .into_iter()
            .filter(|a| !a.is_request && a.opaque == opaque);
        let answer = mine
            .next()
            .unwrap_or_else(|| panic!("{} is not answered", code.name()));
        assert_eq!(mine.next(), None, "one answer");
        answer
    }

    /// Sends to a queue; a negative number lets the broker choose.
    pub fn send(
        &mut self,
        world: &mut GatewayHarness,
        topic: &str,
        queue: i32,
        properties: &str,
        body: &str,
    ) -> ReceivedCommand {
        let queue = queue.to_string();
        let fields = send_fields(topic, &queue, properties);
        self.request(world, RequestCode::SendMessageV2, &fields, body.as_bytes())
    }

    /// Pulls with a tag expression, without waiting.
    pub fn pull(
        &mut self,
        world: &mut GatewayHarness,
        topic: &str,
        offset: u64,
        tags: &str,
    ) -> ReceivedCommand {
        let offset = offset.to_string();
        let fields = pull_fields(topic, &offset, tags, "4", "0");
        self.request(world, RequestCode::PullMessage, &fields, &[])
    }

    /// Registers the client as a consumer and a producer.
    pub fn heartbeat(
        &mut self,
        world: &mut GatewayHarness,
        id: &str,
        group: &str,
        topics: &[&str],
    ) -> ReceivedCommand {
        let body = heartbeat_body(id, group, topics);
        self.request(world, RequestCode::HeartBeat, &[], body.as_bytes())
    }
}

/// A heartbeat of a producer and of a consumer that subscribes to all tags.
pub fn heartbeat_body(id: &str, group: &str, topics: &[&str]) -> String {
    let wants = |topic: &&str| {
        format!(r#"{{"topic":"{topic}","subString":"*","subVersion":1,"expressionType":"TAG"}}"#)
    };
    let subscriptions: Vec<_> = topics.iter().map(wants).collect();
    format!(
        r#"{{"clientID":"{id}","producerDataSet":[{{"groupName":"PG"}}],"consumerDataSet":[{{
            "groupName":"{group}","consumeType":"CONSUME_PASSIVELY",
            "messageModel":"CLUSTERING","consumeFromWhere":"CONSUME_FROM_FIRST_OFFSET",
            "subscriptionDataSet":[{}]}}]}}"#,
        subscriptions.join(",")
    )
}

pub fn send_fields<'a>(
    topic: &'a str,
    queue: &'a str,
    properties: &'a str,
) -> Vec<(&'a str, &'a str)> {
    vec![
        ("a", "PG"),
        ("b", topic),
        ("c", "TBW102"),
        ("d", "4"),
        ("e", queue),
        ("f", "0"),
        ("g", "1600000000000"),
        ("h", "7"),
        ("i", properties),
    ]
}

pub fn pull_fields<'a>(
    topic: &'a str,
    offset: &'a str,
    tags: &'a str,
    flag: &'a str,
    suspend_ms: &'a str,
) -> Vec<(&'a str, &'a str)> {
    vec![
        ("consumerGroup", "CG"),
        ("topic", topic),
        ("queueId", "0"),
        ("queueOffset", offset),
        ("maxMsgNums", "32"),
        ("sysFlag", flag),
        ("commitOffset", "0"),
        ("suspendTimeoutMillis", suspend_ms),
        ("subscription", tags),
        ("subVersion", "0"),
    ]
}

pub type PopFields<'a> = &'a [(&'a str, &'a str)];

/// Has the fields of all requests, so that each test names only what differs.
pub fn pop_fields<'a>(changed: PopFields<'a>) -> Vec<(&'a str, &'a str)> {
    let mut fields = vec![
        ("consumerGroup", "CG"),
        ("topic", "T"),
        ("queueId", "0"),
        ("maxMsgNums", "32"),
        ("invisibleTime", "10000"),
        ("pollTime", "0"),
        ("bornTime", "0"),
        ("initMode", "0"),
        ("offset", "0"),
        ("extraInfo", "0 1 10000 0 0 broker-a 0 0"),
    ];
    fields.retain(|(name, _)| changed.iter().all(|(other, _)| name != other));
    fields.extend(changed);
    fields
}
