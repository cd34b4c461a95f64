//! Connections to a NameServer or broker during setup, and code shared with the measured part.

use std::net::SocketAddr;

use ::remoting::body::{
    ConsumeFromWhere, ConsumeType, ConsumerData, HeartbeatData, MessageModel, ProducerData,
    SubscriptionData, to_vec,
};
use ::remoting::client::RemotingClient;
pub use ::remoting::header::EmptyHeader;
use ::remoting::header::Header;
use ::remoting::header::client::UnregisterClient;
use ::remoting::header::offset::OffsetResponse;
use ::remoting::{CommandRef, FrameWriter, Prefix, RequestCode, ResponseCode, Version};

use super::{CONSUMERS, PRODUCERS};
use crate::socket::SetupSocket;

/// Opaques from this number on are tickets of messages; smaller ones belong to other requests.
pub const FIRST_MESSAGE_OPAQUE: u64 = 1 << 20;
/// The client version that the generator reports.
pub const VERSION: Version = Version::V5_3_3;

pub struct BenchRocketmqSetup {
    socket: SetupSocket,
    client: RemotingClient,
}

pub struct BenchRocketmqResponse {
    pub code: i32,
    remark: String,
    offset: Result<i64, String>,
    pub body: Vec<u8>,
}

impl BenchRocketmqResponse {
    fn new(command: &CommandRef<'_>) -> BenchRocketmqResponse {
        let offset = OffsetResponse::parse(&command.ext);
        BenchRocketmqResponse {
            code: command.code,
            remark: command.remark.as_deref().unwrap_or_default().to_owned(),
            offset: offset
                .map(|answer| answer.offset)
                .map_err(|e| e.to_string()),
            body: command.body.to_vec(),
        }
    }

    pub fn is_success(&self) -> bool {
        self.code == ResponseCode::Success.to_wire()
    }

    pub fn or_refused(self, what: &str) -> Result<BenchRocketmqResponse, String> {
        if self.is_success() {
            Ok(self)
        } else {
            Err(format!("{what}: {}", refusal(self.code, &self.remark)))
        }
    }

    /// The requested offset.
    pub fn offset(self) -> Result<i64, String> {
        self.offset
    }
}

/// Describes an answer with an error code.
pub fn refusal(code: i32, remark: &str) -> String {
    let name = ResponseCode::from_wire(code).map_or("unknown", ResponseCode::name);
    format!("the broker refused: {code} {name} {remark}")
}

impl BenchRocketmqSetup {
    pub fn connect(target: SocketAddr) -> Result<BenchRocketmqSetup, String> {
        Ok(BenchRocketmqSetup {
            socket: SetupSocket::connect(target)?,
            client: RemotingClient::new(VERSION),
        })
    }

    /// Sends a request and waits for its answer, with any code.
    pub fn request<'h>(
        &mut self,
        code: RequestCode,
        header: &impl Header<'h>,
        body: &[u8],
    ) -> Result<BenchRocketmqResponse, String> {
        let opaque = (self.client).request(code, header, body, &mut self.socket.out);
        self.socket.request(code.name(), |input, _| {
            let mut answer = None;
            let consumed = RemotingClient::read(input, |command| {
                if command.is_response() && command.opaque == opaque {
                    answer = Some(BenchRocketmqResponse::new(command));
                }
                Ok::<_, String>(())
            })?;
            Ok((consumed, answer))
        })
    }

    pub fn heartbeat_as_producer(&mut self, id: &str) -> Result<(), String> {
        self.heartbeat(&producer_heartbeat(id))
    }

    pub fn heartbeat_as_consumer(&mut self, id: &str, topics: &[String]) -> Result<(), String> {
        self.heartbeat(&consumer_heartbeat(id, topics))
    }

    fn heartbeat(&mut self, beat: &HeartbeatData) -> Result<(), String> {
        let answer = self.request(RequestCode::HeartBeat, &EmptyHeader, &to_vec(beat))?;
        answer.or_refused("a heartbeat").map(drop)
    }

    pub fn unregister(&mut self, id: &str) -> Result<(), String> {
        let header = UnregisterClient {
            client_id: id.into(),
            producer_group: Some(PRODUCERS.into()),
            consumer_group: None,
        };
        let answer = self.request(RequestCode::UnregisterClient, &header, &[])?;
        answer.or_refused("leaving").map(drop)
    }

    pub fn into_socket(self) -> SetupSocket {
        self.socket
    }

    pub fn close(self) {
        self.socket.close();
    }
}

pub fn producer_heartbeat(id: &str) -> HeartbeatData {
    HeartbeatData {
        client_id: id.to_owned(),
        producer_data_set: vec![ProducerData {
            group_name: PRODUCERS.to_owned(),
        }],
        ..HeartbeatData::default()
    }
}

pub fn consumer_heartbeat(id: &str, topics: &[String]) -> HeartbeatData {
    let subscription = |topic: &String| SubscriptionData {
        sub_string: "*".to_owned(),
        topic: topic.clone(),
        ..SubscriptionData::default()
    };
    HeartbeatData {
        client_id: id.to_owned(),
        consumer_data_set: vec![ConsumerData {
            consume_from_where: Some(ConsumeFromWhere::LastOffset),
            consume_type: Some(ConsumeType::Passively),
            group_name: CONSUMERS.to_owned(),
            message_model: Some(MessageModel::Clustering),
            subscription_data_set: topics.iter().map(subscription).collect(),
            unit_mode: false,
        }],
        ..HeartbeatData::default()
    }
}

/// Appends a request whose answer, if any, is ignored.
pub fn append<'h>(
    prefix: Prefix<'_>,
    header: &impl Header<'h>,
    body: &[u8],
    out: &mut Vec<u8>,
) -> Result<(), String> {
    let writer = FrameWriter::begin(out, prefix).header(header);
    let written = writer.finish_with(body);
    written.map(drop).map_err(|e| e.to_string())
}

/// Decodes all complete frames; returns the number of consumed bytes.
pub fn decode_all(
    input: &[u8],
    mut handle: impl FnMut(&CommandRef<'_>) -> Result<(), String>,
) -> Result<usize, String> {
    RemotingClient::read(input, |command| match command.is_response() {
        true => handle(command),
        // Brokers also send requests, for instance when the members of a group change. None needs
        // an answer.
        false => Ok(()),
    })
}
