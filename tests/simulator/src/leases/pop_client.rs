//! The client that pops over the RocketMQ front end. Its requests arrive in pieces.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use broker::id::{Millis, SessionId};
use gateway::frontend::{Peer, Protocol};
use remoting::client::RemotingClient;
use remoting::message::RemotingRecords;
use remoting::{CommandRef, RequestCode, Version};

use super::super::failure::{SimFailure, SimResult};
use super::super::node::SimNode;
use super::{
    GROUPS, STRICT, SimLeaseAnswer, SimLeaseClient, SimLeaseRequest, TAGGED, TOPIC, body_of, tag_of,
};
use crate::frontends::pipes::InPieces;

#[derive(Default)]
pub(super) struct SimPopClient {
    connection: Option<(SessionId, RemotingClient)>,
    connections: u64,
    codes: BTreeMap<i32, RequestCode>,
}

impl SimLeaseClient for SimPopClient {
    fn connect(&mut self, node: &mut SimNode) {
        self.connections += 1;
        let (protocol, end) = (Protocol::Rocketmq, |port| {
            SocketAddr::from(([127, 0, 0, 1], port))
        });
        let session = protocol.session(self.connections);
        let peer = Peer {
            protocol,
            remote: end(50_000),
            local: end(10_911),
        };
        let event_loop = node.event_loop();
        event_loop.connections.open(session);
        event_loop.opened(session, peer);
        self.connection = Some((session, RemotingClient::new(Version::V5_3_3)));
    }

    fn send(&mut self, node: &mut SimNode, group: usize, request: SimLeaseRequest) -> u64 {
        let mut fields = vec![
            ("consumerGroup", GROUPS[group].to_owned()),
            ("topic", TOPIC.to_owned()),
        ];
        let mut add = |name, value: &dyn ToString| fields.push((name, value.to_string()));
        let mut body = String::new();
        let (code, receipt) = match request {
            SimLeaseRequest::Append { partition, number } => {
                for (name, value) in [
                    ("a", "PG"),
                    ("b", TOPIC),
                    ("c", "TBW102"),
                    ("d", "2"),
                    ("f", "0"),
                    ("g", "1"),
                    ("h", "0"),
                ] {
                    add(name, &value);
                }
                add("e", &partition);
                add("i", &format!("TAGS\u{1}{}", tag_of(number)));
                body = body_of(number);
                (RequestCode::SendMessageV2, None)
            }
            SimLeaseRequest::Take {
                partition,
                messages_max,
                lease_ms,
                wait_ms,
            } => {
                add("queueId", &partition.map_or(-1, i64::from));
                add("maxMsgNums", &messages_max);
                add("invisibleTime", &lease_ms);
                add("pollTime", &wait_ms);
                add("bornTime", &0);
                add("initMode", &0);
                add("order", &(group == STRICT));
                add("exp", &if group == TAGGED { tag_of(0) } else { "*" });
                (RequestCode::PopMessage, None)
            }
            SimLeaseRequest::Acknowledge(used) => {
                (RequestCode::AckMessage, Some((used.place, used.stamp)))
            }
            SimLeaseRequest::AcknowledgeStale(place, stamp) => {
                (RequestCode::AckMessage, Some((place, stamp)))
            }
            SimLeaseRequest::Extend(used, lease_ms) => {
                add("invisibleTime", &lease_ms);
                (
                    RequestCode::ChangeMessageInvisibleTime,
                    Some((used.place, used.stamp)),
                )
            }
            SimLeaseRequest::Cursor(partition) => {
                add("queueId", &partition);
                (RequestCode::QueryConsumerOffset, None)
            }
        };
        if let Some(((partition, offset), stamp)) = receipt {
            let revive = if group == STRICT { 999 } else { 0 };
            add("queueId", &partition);
            add("offset", &offset);
            add(
                "extraInfo",
                &format!("0 {stamp} 1 {revive} 0 broker-a {partition} {offset}"),
            );
        }
        let fields: Vec<_> = fields
            .iter()
            .map(|(name, value)| (*name, value.as_str()))
            .collect();
        let (session, client) = self.connection.as_mut().expect("it is connected");
        let mut out = Vec::new();
        let opaque = client
            .request_fields(code, &fields, body.as_bytes(), &mut out)
            .0;
        node.event_loop()
            .connections
            .of(*session)
            .expect("it is connected")
            .send(&out);
        self.codes.insert(opaque, code);
        opaque as u64
    }

    fn receive(&mut self, node: &mut SimNode) -> SimResult<Vec<(u64, SimLeaseAnswer)>> {
        node.events.clear();
        let mut rng = store::Rng(node.rng.next_u64());
        let (session, client) = self.connection.as_mut().expect("it is connected");
        let pipe = node
            .event_loop()
            .connections
            .of(*session)
            .expect("it is connected");
        pipe.transfer(&mut rng);
        let mut answers = Vec::new();
        client.receive(&pipe.receive_all(), |command| {
            let answer = answer_of(self.codes[&command.opaque.0], command);
            let answer = answer.ok_or_else(|| format!("a POP client is told {command:?}"))?;
            answers.push((command.opaque.0 as u64, answer));
            Ok::<_, SimFailure>(())
        })?;
        Ok(answers)
    }
}

fn answer_of(code: RequestCode, answer: &CommandRef<'_>) -> Option<SimLeaseAnswer> {
    let number = |name| answer.ext.get(name)?.parse::<u64>().ok();
    Some(match (code, answer.code) {
        (RequestCode::SendMessageV2, 0) => SimLeaseAnswer::Offset(Some(number("queueOffset")?)),
        (RequestCode::SendMessageV2, 2 | 14) => SimLeaseAnswer::Offset(None),
        (RequestCode::QueryConsumerOffset, 0) => SimLeaseAnswer::Offset(Some(number("offset")?)),
        (RequestCode::PopMessage, 0 | 210) => {
            let mut messages = Vec::new();
            for record in RemotingRecords::new(answer.body) {
                let record = record.ok()?;
                let place = (record.queue_id as u32, record.queue_offset as u64);
                messages.push((place, record.reconsume_times as u32, record.body.to_vec()));
            }
            SimLeaseAnswer::Taken(Millis(number("popTime")?), messages)
        }
        (RequestCode::AckMessage, 0) => SimLeaseAnswer::Acknowledged,
        (RequestCode::ChangeMessageInvisibleTime, 0) => {
            SimLeaseAnswer::Receipt(Some(Millis(number("popTime")?)))
        }
        (RequestCode::ChangeMessageInvisibleTime, 208) => SimLeaseAnswer::Receipt(None),
        _ => return None,
    })
}
