//! Routes and assignments. A proxy serves every queue, so all have the same endpoints: those with which the client has
//! asked. Only these are known to work from there, through any proxy or mapped port. A slave names its master instead.

use std::net::{IpAddr, SocketAddr};

use prost::Message;
use remoting::body::{GrpcDescription, QueueData};

use crate::proto::{self, Endpoints, MessageQueue, Resource, Status};
use crate::proto::{address_scheme, code, message_type, permission};

/// Each queue of an answer repeats the endpoints and the topic.
const ENDPOINTS_BYTES_MAX: usize = 1024;
const ANSWER_BYTES_MAX: usize = 16 << 20;

/// The permission bits of remoting.
const READ: i32 = 4;
const WRITE: i32 = 2;

pub fn endpoints(asked: Option<Endpoints>, dialled: SocketAddr) -> Result<Endpoints, Status> {
    match asked.filter(|asked| !asked.addresses.is_empty()) {
        Some(asked)
            if asked.addresses.len() <= 32 && asked.encoded_len() <= ENDPOINTS_BYTES_MAX =>
        {
            Ok(asked)
        }
        Some(_) => {
            let message =
                format!("the endpoints exceed 32 addresses or {ENDPOINTS_BYTES_MAX} bytes");
            Err(Status::new(code::ILLEGAL_ACCESS_POINT, message).at("endpoints in a gRPC request"))
        }
        None => {
            let host = dialled.ip().to_canonical().to_string();
            Ok(endpoint(&host, dialled.port().into()))
        }
    }
}

/// `host` is a name, or an address without brackets.
pub fn endpoint(host: &str, port: i32) -> Endpoints {
    Endpoints {
        scheme: match host.parse() {
            Ok(IpAddr::V4(_)) => address_scheme::IPV4,
            Ok(IpAddr::V6(_)) => address_scheme::IPV6,
            Err(_) => address_scheme::DOMAIN_NAME,
        },
        addresses: vec![proto::Address {
            host: host.to_owned(),
            port,
        }],
    }
}

pub fn route(
    topic: &Option<Resource>,
    endpoints: &Endpoints,
    description: &GrpcDescription,
) -> Result<proto::QueryRouteResponse, Status> {
    use message_type::{DELAY, FIFO, LITE, NORMAL, PRIORITY, TRANSACTION};
    let types = match description.message_type.as_deref() {
        Some("NORMAL") => vec![NORMAL],
        Some("FIFO") => vec![FIFO],
        Some("DELAY") => vec![DELAY],
        Some("TRANSACTION") => vec![TRANSACTION],
        Some("PRIORITY") => vec![PRIORITY],
        Some("LITE") => vec![LITE],
        Some(_) => Vec::new(),
        None => vec![NORMAL, FIFO, DELAY, TRANSACTION],
    };
    check_size(topic, endpoints, description)?;
    let mut message_queues = Vec::new();
    for data in &description.queues {
        let (read, write) = open_queues(data);
        let ids = 0..read.max(write).max(1);
        message_queues.extend(ids.map(|id| MessageQueue {
            accept_message_types: types.clone(),
            ..queue(topic, endpoints, data, id)
        }));
    }
    Ok(proto::QueryRouteResponse {
        status: Some(Status::ok()),
        message_queues,
    })
}

/// Every member gets all queues. An ordered consumer receives once per queue at a time, others once per broker.
pub fn assignment(
    topic: &Option<Resource>,
    endpoints: &Endpoints,
    description: &GrpcDescription,
) -> Result<proto::QueryAssignmentResponse, Status> {
    check_size(topic, endpoints, description)?;
    let mut assignments = Vec::new();
    for data in &description.queues {
        let ids = match open_queues(data) {
            (0, _) => continue,
            _ if description.group.lite_bind_topic().is_some() => -1..0,
            (read, _) if description.group.consume_message_orderly => 0..read,
            _ => -1..0,
        };
        assignments.extend(ids.map(|id| proto::Assignment {
            message_queue: Some(queue(topic, endpoints, data, id)),
        }));
    }
    if assignments.is_empty() {
        return Err(Status::new(
            code::FORBIDDEN,
            "the topic has no readable queue",
        ));
    }
    Ok(proto::QueryAssignmentResponse {
        status: Some(Status::ok()),
        assignments,
    })
}

fn check_size(
    topic: &Option<Resource>,
    endpoints: &Endpoints,
    description: &GrpcDescription,
) -> Result<(), Status> {
    let counts = description.queues.iter().map(open_queues);
    let count: usize = counts
        .map(|(read, write)| read.max(write).max(1) as usize)
        .sum();
    let each = topic.as_ref().map_or(0, Message::encoded_len) + endpoints.encoded_len();
    if count.saturating_mul(each) > ANSWER_BYTES_MAX {
        let message = format!("the route of {count} queues would exceed {ANSWER_BYTES_MAX} bytes");
        return Err(Status::new(code::PAYLOAD_TOO_LARGE, message).at("bytes of a gRPC route"));
    }
    Ok(())
}

/// How many queues can be read, and how many written.
pub fn open_queues(data: &QueueData) -> (i32, i32) {
    let open = |bit: i32, count: i32| if data.perm & bit == 0 { 0 } else { count };
    (
        open(READ, data.read_queue_nums),
        open(WRITE, data.write_queue_nums),
    )
}

fn queue(
    topic: &Option<Resource>,
    endpoints: &Endpoints,
    data: &QueueData,
    id: i32,
) -> MessageQueue {
    let (read, write) = open_queues(data);
    MessageQueue {
        topic: topic.clone(),
        id,
        permission: match (id.max(0) < read, id.max(0) < write) {
            (true, true) => permission::READ_WRITE,
            (true, false) => permission::READ,
            (false, true) => permission::WRITE,
            (false, false) => permission::NONE,
        },
        broker: Some(proto::Broker {
            name: data.broker_name.clone(),
            id: 0,
            endpoints: Some(endpoints.clone()),
        }),
        accept_message_types: Vec::new(),
    }
}
