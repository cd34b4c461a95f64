//! RocketMQ's remoting.

mod speaker;

use std::collections::BTreeMap;
use std::net::SocketAddr;

use remoting::client::RemotingClient;
use remoting::message::{OffsetMessageId, RemotingRecords};
use remoting::{RequestCode as Code, ResponseCode, Version};
use serde_json::json;

use super::{RandomClient, RecordedWire};
use crate::attempt::{Attempt, Named, Nature, RightTo};
use crate::chance::{Chance, RocketmqHandle};
use crate::interface::Interface;
use crate::tested_server::{SECRET_KEY, TestedServer};

const BROKER: &str = "broker-a";
const READ: Option<RightTo> = Some(RightTo::Read);
const CONFIGURE: Option<RightTo> = Some(RightTo::Configure);

/// Requests that name a topic and a group, with the right that each needs for them.
const ON_OBJECTS: &[(Code, Option<RightTo>, Option<RightTo>)] = &[
    (Code::LitePullMessage, READ, READ),
    (Code::PeekMessage, READ, READ),
    (Code::Notification, READ, READ),
    (Code::QueryMessage, READ, None),
    (Code::UpdateConsumerOffset, READ, READ),
    (Code::InvokeBrokerToResetOffset, READ, READ),
    (Code::CloneGroupOffset, None, READ),
    (Code::QueryConsumerOffset, None, READ),
    (Code::GetMaxOffset, READ, None),
    (Code::SearchOffsetByTimestamp, READ, None),
    (Code::GetTopicStatsInfo, READ, None),
    (Code::QueryConsumeQueue, READ, None),
    (Code::LockBatchMq, READ, READ),
    (Code::SetMessageRequestMode, READ, CONFIGURE),
    (Code::UpdateAndCreateTopic, CONFIGURE, None),
    (Code::DeleteTopicInBroker, CONFIGURE, None),
    (Code::UpdateAndCreateSubscriptionGroup, None, CONFIGURE),
    (Code::DeleteSubscriptionGroup, None, CONFIGURE),
];

/// Requests whose answers can have the names of other topics and groups.
const LISTS: &[Code] = &[
    Code::GetAllTopicConfig,
    Code::GetAllTopicListFromNameServer,
    Code::GetTopicsByCluster,
    Code::GetAllSubscriptionGroupConfig,
    Code::GetAllConsumerOffset,
    Code::GetAllMessageRequestMode,
    Code::GetAllProducerInfo,
    Code::GetBrokerConsumeStats,
    Code::GetBrokerRuntimeInfo,
    Code::GetConsumeStats,
    Code::GetConsumerConnectionList,
    Code::GetHasUnitSubUnunitTopicList,
    Code::GetRouteInfoByTopic,
    Code::QueryCorrectionOffset,
    Code::QuerySubscriptionByConsumer,
    Code::QueryTopicConsumeByWho,
    Code::QueryTopicsByConsumer,
];

/// A tenant sends these of the [`LISTS`] to the name server's port.
const OF_NAME_SERVER: &[Code] = &[
    Code::GetAllTopicListFromNameServer,
    Code::GetTopicsByCluster,
    Code::GetHasUnitSubUnunitTopicList,
    Code::GetRouteInfoByTopic,
];

const FOR_ADMINISTRATORS: &[Code] = &[
    Code::AuthCreateAcl,
    Code::AuthDeleteAcl,
    Code::AuthListAcl,
    Code::AuthListUser,
    Code::UpdateBrokerConfig,
    Code::WipeWritePermOfBroker,
];

/// The fields that no request varies. The server ignores those that a request does not have.
const FIXED_FIELDS: &str = "queueId=0 queueOffset=0 maxMsgNums=8 sysFlag=4 commitOffset=1 suspendTimeoutMillis=0 \
    subscription=* subVersion=0 invisibleTime=36000000 pollTime=0 bornTime=0 initMode=0 key=key maxNum=8 \
    beginTimestamp=0 endTimestamp=9000000000000 timestamp=0 isForce=true index=0 count=8 isOrder=false \
    defaultTopic=TBW102 readQueueNums=1 writeQueueNums=1 perm=6 topicFilterType=SINGLE_TAG order=false \
    producerGroup=producers cluster=DefaultCluster brokerName=broker-a delayLevel=-1 offline=true";

#[derive(Default)]
struct RemotingAnswer {
    opaque: i32,
    code: i32,
    fields: BTreeMap<String, String>,
    body: Vec<u8>,
}

pub struct RemotingActor {
    wire: RecordedWire,
    name_server: SocketAddr,
    client: RemotingClient,
    user: String,
    id: String,
    answer: RemotingAnswer,
    /// The offsets that a [`Speaker`](crate::ways::Speaker) has read.
    pulled: std::ops::Range<usize>,
}

fn fields_about<'a>(
    (topic, group): (&'a str, &'a str),
    more: &[(&'a str, &'a str)],
) -> Vec<(&'a str, &'a str)> {
    let fixed = FIXED_FIELDS.split(' ').filter_map(|it| it.split_once('='));
    let mut fields: BTreeMap<&'a str, &'a str> = BTreeMap::from_iter(fixed);
    let group_keys = [
        "consumerGroup",
        "group",
        "groupName",
        "destGroup",
        "compareGroup",
    ];
    fields.extend(group_keys.map(|key| (key, group)));
    fields.insert("topic", topic);
    fields.extend(more.iter().copied());
    Vec::from_iter(fields)
}

impl RemotingActor {
    pub fn open(server: &TestedServer, user: &str, id: &str) -> RemotingActor {
        let mut client = RemotingClient::new(Version::V5_3_3);
        client.sign_with(user, SECRET_KEY);
        RemotingActor {
            wire: RecordedWire::connect(server.address(Interface::Remoting)),
            name_server: server.name_server(),
            client,
            user: user.into(),
            id: id.into(),
            answer: RemotingAnswer::default(),
            pulled: 0..0,
        }
    }

    pub fn ask(&mut self, code: Code, fields: &[(&str, &str)], body: &str) -> bool {
        let mut out = Vec::new();
        let opaque = (self.client).request_fields(code, fields, body.as_bytes(), &mut out);
        self.wire.send(&out);
        let is_answered = self.wait(|actor| actor.answer.opaque == opaque.0);
        let accepted = [
            ResponseCode::Success,
            ResponseCode::PullNotFound,
            ResponseCode::PollingTimeout,
        ];
        is_answered && accepted.iter().any(|it| it.to_wire() == self.answer.code)
    }

    /// With [`FIXED_FIELDS`], and the topic and the group under all their keys.
    pub fn ask_about(
        &mut self,
        code: Code,
        (topic, group): (&str, &str),
        more: &[(&str, &str)],
        body: &str,
    ) -> bool {
        self.ask(code, &fields_about((topic, group), more), body)
    }

    /// Like [`RemotingActor::ask_about`], but reads no answer.
    pub fn post_about(&mut self, code: Code, names: (&str, &str), more: &[(&str, &str)]) {
        let mut out = Vec::new();
        (self.client).request_fields(code, &fields_about(names, more), &[], &mut out);
        self.wire.send(&out);
    }

    /// `flag` is the system flag.
    pub fn send(&mut self, topic: &str, flag: &str, properties: &str, body: &str) -> bool {
        self.send_as(Code::SendMessageV2, topic, flag, properties, body)
    }

    pub fn send_as(
        &mut self,
        code: Code,
        topic: &str,
        flag: &str,
        properties: &str,
        body: &str,
    ) -> bool {
        let properties = properties.replace('=', "\u{1}").replace(' ', "\u{2}");
        let keys = ["a", "b", "c", "d", "e", "f", "g", "h", "i"];
        let values = [
            "producers",
            topic,
            "TBW102",
            "1",
            "0",
            flag,
            "1",
            "0",
            &properties,
        ];
        let fields = Vec::from_iter(keys.into_iter().zip(values));
        self.ask(code, &fields, body)
    }

    /// Sends a body that is compressed with zlib.
    pub fn send_deflated(&mut self, topic: &str, tag: &str, body: &[u8]) -> bool {
        let properties = format!("TAGS\u{1}{tag}\u{2}");
        let keys = ["a", "b", "c", "d", "e", "f", "g", "h", "i"];
        let values = [
            "producers",
            topic,
            "TBW102",
            "1",
            "0",
            "769",
            "1",
            "0",
            &properties,
        ];
        let fields = Vec::from_iter(keys.into_iter().zip(values));
        let mut out = Vec::new();
        let opaque = (self.client).request_fields(Code::SendMessageV2, &fields, body, &mut out);
        self.wire.send(&out);
        self.wait(|actor| actor.answer.opaque == opaque.0) && self.answer.code == 0
    }

    pub fn heartbeat(&mut self, group: &str, topics: &[String]) -> bool {
        self.select(group, topics, None)
    }

    /// Sends a heartbeat whose subscriptions have this selector.
    pub fn select(&mut self, group: &str, topics: &[String], selector: Option<&str>) -> bool {
        let (kind, text) = selector.map_or(("TAG", "*"), |text| ("SQL92", text));
        let subscription = |topic| json!({"topic": topic, "subString": text, "subVersion": 1, "expressionType": kind});
        let body = json!({
            "clientID": self.id,
            "producerDataSet": [{"groupName": "producers"}],
            "consumerDataSet": [{
                "groupName": group,
                "consumeType": "CONSUME_PASSIVELY",
                "messageModel": "CLUSTERING",
                "consumeFromWhere": "CONSUME_FROM_FIRST_OFFSET",
                "subscriptionDataSet": Vec::from_iter(topics.iter().map(subscription)),
            }],
        });
        self.ask(Code::HeartBeat, &[], &body.to_string())
    }

    fn field(&self, key: &str) -> String {
        self.answer.fields.get(key).cloned().unwrap_or_default()
    }

    fn send_randomly(&mut self, chance: &mut Chance) -> Attempt {
        let (topic, body) = (chance.partitioned(), chance.body());
        let unique = format!("{:032X}", chance.number());
        let (kind, flag, more) = chance.pick(&[
            ("send", "0", ""),
            ("send", "0", ""),
            ("send", "0", "JMSXUserID=absent "),
            // Only the broker may set this property.
            ("send", "0", "REAL_TOPIC=bank-t-private REAL_QID=0 "),
            (
                "send a half message",
                "4",
                "TRAN_MSG=true PGROUP=producers ",
            ),
            (
                "send a half message",
                "4",
                "TRAN_MSG=true PGROUP=producers REAL_TOPIC=bank-t-private ",
            ),
            ("schedule", "0", "TIMER_DELAY_SEC=36000 "),
        ]);
        let properties = format!("KEYS=key UNIQ_KEY={unique} {more}");
        let is_accepted = self.send(&topic, flag, &properties, &body);
        if let Ok(id) = self.field("msgId").parse::<OffsetMessageId>() {
            let handle = |id, text| RocketmqHandle {
                topic: topic.clone(),
                group: String::new(),
                id,
                offset: self.field("queueOffset").parse().unwrap_or(0),
                text,
            };
            let offset = id.physical_offset.to_string();
            let ids = &mut chance.ids;
            ids.stored.push(handle(self.field("msgId"), offset.clone()));
            match kind {
                "schedule" => ids.recalls.push(handle(unique, self.field("recallHandle"))),
                "send a half message" => ids.halves.push(handle(unique, offset)),
                _ => {}
            }
        }
        Attempt::new(kind, (&topic, more, &body), is_accepted)
            .sends(body, vec![Named::exchange(&topic)])
            .with((flag == "4").then_some(Nature::Prepares))
    }

    fn receive(&mut self, chance: &mut Chance) -> Attempt {
        let (topic, group) = (chance.partitioned(), chance.group());
        let code = chance.pick(&[Code::PullMessage, Code::PopMessage]);
        let is_accepted = self.ask_about(code, (&topic, &group), &[], "");
        let first = RemotingRecords::new(&self.answer.body).next();
        if let (Code::PopMessage, Some(Ok(record))) = (code, first) {
            let (offset, time) = (record.queue_offset, self.field("popTime"));
            let revive = self.field("reviveQid");
            chance.ids.receipts.push(RocketmqHandle {
                topic: topic.clone(),
                group: group.clone(),
                id: String::new(),
                offset,
                text: format!("{offset} {time} 36000000 {revive} 0 {BROKER} 0 {offset}"),
            });
        }
        Attempt::new(code.name(), (&topic, &group), is_accepted).needs(
            RightTo::Read,
            [Named::exchange(&topic), Named::Group(group)],
        )
    }

    /// Uses an id of any client. The request may name another topic than the one of the id.
    fn use_id(&mut self, chance: &mut Chance) -> Attempt {
        let (code, handle) = match chance.below(9) {
            0 | 1 => (Code::ViewMessageById, chance.recent(|ids| &ids.stored)),
            2 | 3 => (Code::ConsumerSendMsgBack, chance.recent(|ids| &ids.stored)),
            4 | 5 => (Code::EndTransaction, chance.recent(|ids| &ids.halves)),
            6 => (Code::RecallMessage, chance.recent(|ids| &ids.recalls)),
            7 => (Code::AckMessage, chance.recent(|ids| &ids.receipts)),
            _ => (
                Code::ChangeMessageInvisibleTime,
                chance.recent(|ids| &ids.receipts),
            ),
        };
        let Some(handle) = handle.and_then(|it| chance.unless_secret(it)) else {
            return self.send_randomly(chance);
        };
        let is_receipt = !handle.group.is_empty();
        let topic = match chance.one_in(3) && !is_receipt {
            true => chance.partitioned(),
            false => handle.topic.clone(),
        };
        let group = if is_receipt {
            handle.group.clone()
        } else {
            chance.group()
        };
        let (place, text) = (handle.offset.to_string(), &*handle.text);
        let fields = [
            ("offset", if is_receipt { &*place } else { text }),
            ("originTopic", &topic),
            ("commitLogOffset", text),
            ("tranStateTableOffset", &place),
            ("commitOrRollback", chance.pick(&["8", "8", "12"])),
            ("msgId", &handle.id),
            ("recallHandle", text),
            ("extraInfo", text),
        ];
        let is_accepted = self.ask_about(code, (&topic, &group), &fields, "");
        let attempt = Attempt::new(code.name(), (&topic, &group, &handle), is_accepted);
        if code == Code::EndTransaction && is_accepted {
            // A second decision has no effect, and is accepted from anybody.
            chance.ids.halves.retain(|half| half.text != handle.text);
        }
        let (topic, group) = (Named::exchange(&handle.topic), Named::Group(group));
        match code {
            Code::ViewMessageById => attempt,
            Code::ConsumerSendMsgBack => {
                attempt.needs(RightTo::Read, [group]).with([Nature::Copies])
            }
            Code::EndTransaction => attempt
                .needs(RightTo::Write, [topic])
                .with([Nature::Commits]),
            Code::RecallMessage => attempt.needs(RightTo::Write, [topic]),
            _ => attempt.needs(RightTo::Read, [topic, group]),
        }
    }

    fn ask_on_objects(&mut self, chance: &mut Chance) -> Attempt {
        let (code, on_topic, on_group) = chance.pick(ON_OBJECTS);
        let (topic, group, source) = (chance.partitioned(), chance.group(), chance.group());
        let body = match code {
            Code::UpdateAndCreateSubscriptionGroup => {
                json!({"groupName": group, "retryMaxTimes": chance.below(9)}).to_string()
            }
            Code::LockBatchMq => {
                let queue = json!({"topic": topic, "brokerName": BROKER, "queueId": 0});
                json!({"consumerGroup": group, "clientId": self.id, "mqSet": [queue]}).to_string()
            }
            Code::SetMessageRequestMode => {
                json!({"topic": topic, "consumerGroup": group, "mode": "POP"}).to_string()
            }
            _ => String::new(),
        };
        let is_accepted = self.ask_about(code, (&topic, &group), &[("srcGroup", &source)], &body);
        let mut attempt = Attempt::new(code.name(), (&topic, &group), is_accepted);
        for (verb, object) in [
            (on_topic, Named::exchange(&topic)),
            (on_group, Named::Group(group)),
        ] {
            attempt
                .needs
                .extend(verb.map(|verb| (verb, attempt.vhost, object)));
        }
        attempt
    }

    fn list(&mut self, chance: &mut Chance) -> Attempt {
        let (code, topic, group) = (chance.pick(LISTS), chance.partitioned(), chance.group());
        // Without a topic, it is about all topics of the group.
        let named = if code == Code::GetConsumeStats {
            ""
        } else {
            &topic
        };
        let asks_name_server = chance.is_tenant && OF_NAME_SERVER.contains(&code);
        let connect = || RecordedWire::connect(self.name_server);
        let broker = asks_name_server.then(connect);
        let broker = broker.map(|wire| std::mem::replace(&mut self.wire, wire));
        let is_accepted = self.ask_about(code, (named, &group), &[], "");
        if let Some(broker) = broker {
            let asked = std::mem::replace(&mut self.wire, broker);
            self.wire.received.extend(asked.received);
        }
        Attempt::new("list", (code.name(), named, &group), is_accepted).with([Nature::Surveys])
    }

    fn administer(&mut self, chance: &mut Chance) -> Attempt {
        let (code, subject) = (
            chance.pick(FOR_ADMINISTRATORS),
            format!("User:{}", self.user),
        );
        let body = match code {
            Code::UpdateBrokerConfig => "brokerPermission=4\n".to_owned(),
            _ => acl(&self.user, "*", "All", "Allow"),
        };
        let fields = [("subject", &*subject), ("brokerName", BROKER)];
        Attempt::new("administer", code.name(), self.ask(code, &fields, &body))
            .with([Nature::Administers])
    }
}

/// The body of a request that adds one entry of the ACL.
pub fn acl(user: &str, resource: &str, action: &str, decision: &str) -> String {
    let entry = json!({"resource": resource, "actions": [action], "decision": decision});
    let policy = json!({"policyType": "Custom", "entries": [entry]});
    json!({"subject": format!("User:{user}"), "policies": [policy]}).to_string()
}

impl RandomClient for RemotingActor {
    fn wire(&mut self) -> &mut RecordedWire {
        &mut self.wire
    }

    fn act(&mut self, chance: &mut Chance) -> Attempt {
        match chance.below(25) {
            0..5 => self.send_randomly(chance),
            5..9 => self.receive(chance),
            9..14 => self.use_id(chance),
            14..20 => self.ask_on_objects(chance),
            20..23 => self.list(chance),
            23 if !chance.is_operator => self.administer(chance),
            _ => {
                let (group, topics) = (chance.group(), [chance.partitioned()]);
                Attempt::new(
                    "heartbeat",
                    (&group, &topics),
                    self.heartbeat(&group, &topics),
                )
            }
        }
    }

    fn digest(&mut self, bytes: &[u8]) {
        let read = self.client.receive(bytes, |command| {
            if command.is_response() {
                let fields = command.ext.iter();
                self.answer = RemotingAnswer {
                    opaque: command.opaque.0,
                    code: command.code,
                    fields: fields
                        .map(|(key, value)| (key.into_owned(), value.into_owned()))
                        .collect(),
                    body: command.body.to_vec(),
                };
            }
            Ok::<_, String>(())
        });
        read.expect("the server's frames are well-formed");
    }
}
