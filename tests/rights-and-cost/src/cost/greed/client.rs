//! The same few requests in every interface.

use amqp::client::{self, PERSISTENT};
use amqp::{Table, TableRef};
use amqp10::client::{Amqp10LinkId, Amqp10Send};
use grpc::proto::message_type;
use mqtt::{MqttConnect, MqttSubscriptionOptions, MqttVersion, Qos};
use openwire::{ConsumerInfo, Message, TransactionId, TransactionStep};
use remoting::RequestCode;
use serde_json::json;
use stream::{StreamBody, StreamEntry, StreamRequest};

use crate::attempt::{MAIN_VHOST, Named, TOPICS};
use crate::clients::activemq_api::ActivemqApiActor;
use crate::clients::amqp::{AmqpActor, REQUESTS, TRANSACTIONS};
use crate::clients::amqp10::{Amqp10Actor, AttemptedSections, LinkAddress};
use crate::clients::grpc::GrpcActor;
use crate::clients::management::{ManagementActor, publication};
use crate::clients::mqtt::MqttActor;
use crate::clients::openwire::{OpenwireActor, destination};
use crate::clients::remoting::RemotingActor;
use crate::clients::stomp::{StompActor, path};
use crate::clients::stream::StreamActor;
use crate::clients::{RandomClient, RecordedWire};
use crate::interface::Interface;
use crate::tested_server::TestedServer;

/// Each has what its sends need: a channel, a link or a transaction.
enum Actor {
    Amqp(Box<AmqpActor>, u16),
    Amqp10(Box<Amqp10Actor>, Option<Amqp10LinkId>, Option<Vec<u8>>),
    Openwire(Box<OpenwireActor>, Option<TransactionId>),
    Stomp(Box<StompActor>, Option<(&'static str, &'static str)>),
    Mqtt(Box<MqttActor>),
    Stream(Box<StreamActor>),
    Remoting(Box<RemotingActor>),
    Grpc(Box<GrpcActor>),
    Management(Box<ManagementActor>),
    ActivemqApi(Box<ActivemqApiActor>),
}

/// A client of one topic. That is a key of `amq.topic`, a topic of RocketMQ or a stream. Each method returns whether
/// the request was accepted.
pub struct TopicClient {
    actor: Actor,
    id: String,
    topic: String,
    requests: usize,
}

impl TopicClient {
    pub fn open(
        server: &TestedServer,
        interface: Interface,
        user: &str,
        id: &str,
        topic: &str,
    ) -> TopicClient {
        let actor = match interface {
            Interface::Amqp => {
                Actor::Amqp(AmqpActor::open(server, user, MAIN_VHOST).into(), REQUESTS)
            }
            Interface::Amqp10 => Actor::Amqp10(
                Amqp10Actor::open(server, user, MAIN_VHOST, id).into(),
                None,
                None,
            ),
            Interface::Openwire => Actor::Openwire(
                OpenwireActor::open(server, user, &format!("ID:{id}"), id).into(),
                None,
            ),
            Interface::Stomp | Interface::WebStomp => {
                Actor::Stomp(StompActor::open(server, interface, user, id).into(), None)
            }
            Interface::Mqtt => {
                let connect = MqttConnect::new(MqttVersion::V5, id);
                Actor::Mqtt(MqttActor::open(server, user, MAIN_VHOST, connect).into())
            }
            Interface::Stream => Actor::Stream(StreamActor::open(server, user, MAIN_VHOST).into()),
            Interface::Remoting => Actor::Remoting(RemotingActor::open(server, user, id).into()),
            Interface::Grpc => Actor::Grpc(GrpcActor::open(server, user, id).into()),
            Interface::Management => Actor::Management(ManagementActor::open(server, user).into()),
            Interface::ActivemqApi => {
                Actor::ActivemqApi(ActivemqApiActor::open(server, user).into())
            }
        };
        TopicClient {
            actor,
            id: id.into(),
            topic: topic.into(),
            requests: 0,
        }
    }

    pub fn actor(&mut self) -> &mut dyn RandomClient {
        match &mut self.actor {
            Actor::Amqp(it, _) => &mut **it,
            Actor::Amqp10(it, ..) => &mut **it,
            Actor::Openwire(it, _) => &mut **it,
            Actor::Stomp(it, _) => &mut **it,
            Actor::Mqtt(it) => &mut **it,
            Actor::Stream(it) => &mut **it,
            Actor::Remoting(it) => &mut **it,
            Actor::Grpc(it) => &mut **it,
            Actor::Management(it) => &mut **it,
            Actor::ActivemqApi(it) => &mut **it,
        }
    }

    pub fn wire(&mut self) -> &mut RecordedWire {
        self.actor().wire()
    }

    pub fn new_name(&mut self) -> String {
        self.requests += 1;
        format!("{}-{}", self.id, self.requests)
    }

    fn parts(&self) -> [Named; 1] {
        [Named::Topic(self.topic.clone())]
    }

    /// Must precede the first send.
    pub fn prepare(&mut self) -> bool {
        let (parts, topic) = (self.parts(), &*self.topic);
        match &mut self.actor {
            Actor::Amqp10(it, link, _) => {
                *link = it.attach_to(&LinkAddress::of(&parts));
                link.is_some() && it.probe()
            }
            Actor::Stream(it) => {
                // It may exist.
                it.create(topic);
                it.declare(0, "", topic)
            }
            // The first signed request is the login.
            Actor::Remoting(it) => it.ask_about(RequestCode::GetMaxOffset, (topic, topic), &[], ""),
            _ => true,
        }
    }

    /// All further sends belong to a transaction.
    pub fn begin(&mut self) -> bool {
        match &mut self.actor {
            Actor::Amqp(_, channel) => {
                *channel = TRANSACTIONS;
                true
            }
            Actor::Amqp10(it, _, id) => {
                *id = it.begin();
                id.is_some()
            }
            Actor::Openwire(it, id) => {
                *id = Some(it.local_transaction());
                it.transact(TransactionStep::Begin, id.as_ref())
            }
            Actor::Stomp(it, header) => {
                it.ask("BEGIN", &[*header.insert(("transaction", "t"))], "")
            }
            _ => unreachable!("it has no transactions"),
        }
    }

    pub fn send(&mut self, body: &str) -> bool {
        let (parts, topic) = (self.parts(), &*self.topic);
        match &mut self.actor {
            Actor::Amqp(it, channel) => {
                it.publish(*channel, (TOPICS, topic), &PERSISTENT, body.as_bytes())
            }
            Actor::Amqp10(it, link, id) => {
                let message = AttemptedSections {
                    body,
                    ..AttemptedSections::default()
                };
                let how = Amqp10Send {
                    txn_id: id.as_deref(),
                    ..Amqp10Send::default()
                };
                link.is_some_and(|link| it.transfer(link, &message.encode(), how).is_some())
            }
            Actor::Openwire(it, id) => {
                let message = Message {
                    transaction_id: id.clone(),
                    ..it.message(&parts, body, &[])
                };
                it.send(message)
            }
            Actor::Stomp(it, transaction) => {
                let (to, length) = (path(&parts), body.len().to_string());
                let mut headers = vec![
                    ("destination", &*to),
                    ("persistent", "true"),
                    ("content-length", &length),
                ];
                headers.extend(*transaction);
                it.ask("SEND", &headers, body)
            }
            Actor::Mqtt(it) => it.publish(topic, body, Qos::AtLeastOnce, false),
            Actor::Stream(it) => {
                let (id, filter, body) = (1, None, StreamBody::Message(body.as_bytes()));
                it.write_entry(0, &StreamEntry { id, filter, body });
                it.await_answer()
            }
            Actor::Remoting(it) => it.send(topic, "0", "", body),
            Actor::Grpc(it) => it
                .send(&[topic.into()], message_type::NORMAL, body)
                .is_some(),
            Actor::Management(it) => {
                let path = format!("/exchanges/%2F/{TOPICS}/publish");
                it.call(
                    "POST",
                    &path,
                    &publication(topic, body, json!({"delivery_mode": 2})),
                )
            }
            Actor::ActivemqApi(it) => {
                it.message("POST", &parts, "JMSDeliveryMode=persistent", body)
            }
        }
    }

    /// Sends empty messages, each with a new de-duplication key.
    pub fn send_keys(&mut self, count: usize) -> bool {
        let name = self.new_name();
        let Actor::Amqp(it, channel) = &mut self.actor else {
            unreachable!("only AMQP sends keys");
        };
        let keys = (0..count).map(|number| format!("{name}-{number}"));
        it.publish_keys(*channel, (TOPICS, &self.topic), keys)
    }

    /// Sends messages of one byte in one request.
    pub fn send_batch(&mut self, count: usize, properties: &str) -> bool {
        let Actor::Remoting(it) = &mut self.actor else {
            unreachable!("only RocketMQ has such batches");
        };
        // Its size, three numbers that are zero, the body, and no properties.
        let item = format!("\0\0\0\x17{}\0\0\0\x01x\0\0", "\0".repeat(12));
        it.send_as(
            RequestCode::SendBatchMessage,
            &self.topic,
            "0",
            properties,
            &item.repeat(count),
        )
    }

    /// Sends one heartbeat with a selector for each of many topics.
    pub fn select_topics(&mut self, count: usize, selector: &str) -> bool {
        let Actor::Remoting(it) = &mut self.actor else {
            unreachable!("only RocketMQ has such heartbeats");
        };
        let topics = Vec::from_iter((0..count).map(|number| format!("t{number}")));
        it.select(&self.topic, &topics, Some(selector))
    }

    /// Stores offsets under new names, in one write.
    pub fn store_offsets(&mut self, count: u64) -> bool {
        let (Actor::Stream(it), stream) = (&mut self.actor, &*self.topic) else {
            unreachable!("only streams have offsets");
        };
        (0..count).for_each(|offset| it.write_offset(&offset.to_string(), stream, offset));
        it.ask(StreamRequest::QueryOffset { name: "0", stream })
    }

    /// `detail` is a text that the subscription keeps: its selector, else an argument or a property. In MQTT it has
    /// further levels of the filter.
    pub fn subscribe(&mut self, detail: Option<&str>) -> bool {
        let (name, parts, topic) = (&*self.new_name(), self.parts(), &*self.topic);
        let text = detail.unwrap_or_default();
        match &mut self.actor {
            Actor::Amqp(it, _) => {
                let arguments = Table::new().with("note", text).to_bytes();
                let declare = client::declare_with(name, TableRef::parse(&arguments).unwrap());
                [
                    declare,
                    client::bind(name, TOPICS, topic),
                    client::consume(name, name),
                ]
                .into_iter()
                .all(|method| it.ask(REQUESTS, method))
            }
            Actor::Amqp10(it, ..) => it.select(&LinkAddress::of(&parts), detail),
            Actor::Openwire(it, _) => {
                let options = ConsumerInfo {
                    selector: detail.map(Into::into),
                    ..ConsumerInfo::default()
                };
                it.consume(destination(&parts), options)
            }
            Actor::Stomp(it, _) => {
                let from = path(&parts);
                let mut headers = vec![("id", name), ("destination", &from)];
                headers.extend(detail.map(|text| ("selector", text)));
                it.ask("SUBSCRIBE", &headers, "")
            }
            Actor::Mqtt(it) => {
                let filter = detail.map_or(topic.into(), |levels| format!("{name}/{levels}"));
                it.subscribe(&[filter], MqttSubscriptionOptions::new(Qos::AtLeastOnce))
            }
            Actor::Stream(it) => {
                it.write_subscribe(self.requests as u8, topic, &[("note", text)]);
                it.await_answer()
            }
            Actor::Remoting(it) => it.select(name, &[topic.into()], detail),
            Actor::Grpc(it) => it.receive(topic, topic).is_some(),
            Actor::Management(it) => {
                let queue = json!({"durable": true, "arguments": {"note": text}});
                let binding = format!("/bindings/%2F/e/{TOPICS}/q/{name}");
                it.call("PUT", &format!("/queues/%2F/{name}"), &queue)
                    && it.call("POST", &binding, &json!({"routing_key": topic}))
            }
            Actor::ActivemqApi(it) => {
                it.message("GET", &parts, &format!("readTimeout=0&clientId={name}"), "")
            }
        }
    }

    /// Asks several times for the first messages, waits for them, and reads no answer.
    pub fn await_unread(&mut self, group: &str) {
        let names = (&*self.topic, group);
        match &mut self.actor {
            Actor::Remoting(it) => {
                let waiting = [
                    ("sysFlag", "6"),
                    ("suspendTimeoutMillis", "100000"),
                    ("pollTime", "100000"),
                ];
                it.post_about(RequestCode::PopMessage, names, &waiting);
                for _ in 0..3 {
                    it.post_about(RequestCode::PullMessage, names, &waiting);
                }
            }
            Actor::Grpc(it) => (0..2).for_each(|_| it.post_receive(names.0, group)),
            _ => unreachable!("only RocketMQ has groups"),
        }
    }

    /// Leaves a pull and a pop waiting with this selector.
    pub fn await_selected(&mut self, selector: &str) -> bool {
        let Actor::Remoting(it) = &mut self.actor else {
            unreachable!("only these requests have selectors");
        };
        let fields = [
            ("sysFlag", "6"),
            ("suspendTimeoutMillis", "100000"),
            ("pollTime", "100000"),
            ("expressionType", "SQL92"),
            ("expType", "SQL92"),
        ];
        let names = (&*self.topic, &*self.topic);
        for (code, key) in [
            (RequestCode::PullMessage, "subscription"),
            (RequestCode::PopMessage, "exp"),
        ] {
            it.post_about(code, names, &[&fields[..], &[(key, selector)]].concat());
        }
        let is_open = self.prepare();
        is_open && !String::from_utf8_lossy(&self.wire().received).contains("system busy")
    }

    /// Reads what has arrived for the last subscription, or asks for it.
    pub fn fetch(&mut self) -> bool {
        let (name, parts, topic) = (
            format!("{}-{}", self.id, self.requests),
            self.parts(),
            &*self.topic,
        );
        match &mut self.actor {
            Actor::Remoting(it) => it.ask_about(RequestCode::PullMessage, (topic, &name), &[], ""),
            Actor::Grpc(it) => it.receive(topic, topic).is_some(),
            Actor::Management(it) => {
                let get = json!({"count": 1, "ackmode": "ack_requeue_false", "encoding": "auto"});
                it.call("POST", &format!("/queues/%2F/{name}/get"), &get)
            }
            Actor::ActivemqApi(it) => {
                it.message("GET", &parts, &format!("readTimeout=0&clientId={name}"), "")
            }
            _ => self.actor().poll(),
        }
    }
}
