//! Sent messages, and the decisions about transactions.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use remoting::grpc::GrpcPlacement;
use remoting::header::Header;
use remoting::header::send::{EndTransaction, SendMessageResponse, SendMessageV2};
use remoting::java::java_string_hash;
use remoting::message::properties::{append, name};
use remoting::message::{OffsetMessageId, sys_flag};
use remoting::{CommandRef, FrameWriter, ResponseCode};

use super::message::{BORN_HOST, TRACE_CONTEXT, is_reserved};
use super::names;
use super::refusal::{self, internal};
use crate::limits;
use crate::proto::{self, Status, SystemProperties, code, encoding, message_type};
use crate::proto::{transaction_resolution, transaction_source};

/// The limits of Apache's proxy.
const USER_PROPERTIES_MAX: usize = 128;
const USER_BYTES_MAX: usize = 16 << 10;
const MESSAGE_GROUP_BYTES_MAX: usize = 63;
const RECOVERY_SECONDS_MAX: i64 = 3600;

const TRANSACTION: &str = "TRANSACTION";

/// A valid message, in the terms of request 310.
#[derive(Debug)]
pub struct OutgoingMessage<'a> {
    pub topic: &'a str,
    pub body: &'a [u8],
    pub properties: String,
    id: &'a str,
    /// As the topic attribute `message.type` names it.
    kind: &'static str,
    pub order_hash: Option<i32>,
    sys_flag: i32,
    born_timestamp: i64,
}

pub fn checked(
    request: &proto::SendMessageRequest,
    now_ms: i64,
) -> Result<Vec<OutgoingMessage<'_>>, Status> {
    let Some(first) = request.messages.first() else {
        return Err(Status::new(code::MESSAGE_CORRUPTED, "no message to send"));
    };
    if request
        .messages
        .iter()
        .any(|other| other.topic != first.topic)
    {
        return Err(Status::new(
            code::MESSAGE_CORRUPTED,
            "topic in message is not same",
        ));
    }
    let messages = request.messages.iter();
    messages
        .map(|message| OutgoingMessage::new(message, now_ms))
        .collect()
}

impl<'a> OutgoingMessage<'a> {
    fn new(message: &'a proto::Message, now_ms: i64) -> Result<OutgoingMessage<'a>, Status> {
        let topic = names::topic(&message.topic)?;
        let no_id = || {
            Status::new(
                code::ILLEGAL_MESSAGE_ID,
                "message id cannot be empty, nor have control characters",
            )
        };
        let system = message.system_properties.as_ref().ok_or_else(no_id)?;
        if !is_word(&system.message_id) {
            return Err(no_id());
        }
        if message.body.is_empty() {
            return Err(Status::new(
                code::MESSAGE_BODY_EMPTY,
                "message body cannot be empty",
            ));
        }
        if system.message_type > message_type::PRIORITY {
            let message = "Troika does not know this type of message";
            return Err(Status::new(code::NOT_IMPLEMENTED, message));
        }
        let mut properties = String::with_capacity(256);
        append_users(message, system, &mut properties)?;
        append(&mut properties, name::UNIQ_KEY, &system.message_id);
        append(&mut properties, BORN_HOST, &system.born_host);
        append(
            &mut properties,
            TRACE_CONTEXT,
            system.trace_context.as_deref().unwrap_or_default(),
        );
        let mut outgoing = OutgoingMessage {
            topic,
            body: &message.body,
            properties,
            id: &system.message_id,
            kind: "NORMAL",
            order_hash: None,
            sys_flag: match system.body_encoding {
                encoding::GZIP => sys_flag::COMPRESSED,
                _ => 0,
            },
            born_timestamp: system
                .born_timestamp
                .as_ref()
                .map_or(now_ms, proto::Timestamp::millis),
        };
        outgoing.add_kind(message_group(message, system), system)?;
        if outgoing.properties.len() > remoting::message::PROPERTIES_BYTES_MAX {
            return Err(too_large_properties());
        }
        Ok(outgoing)
    }

    /// The properties decide the type. Of several, the last one here counts.
    fn add_kind(&mut self, group: Option<&str>, system: &SystemProperties) -> Result<(), Status> {
        let properties = &mut self.properties;
        if let Some(name) = system.lite_topic.as_ref().filter(|it| !it.is_empty()) {
            super::lite::check_name(name)?;
            append(properties, name::LITE_TOPIC, name);
            (self.kind, self.order_hash) = ("LITE", Some(java_string_hash(name)));
        }
        if let Some(priority) = system.priority {
            if priority < 0 {
                let message = "The priority must be greater than or equal to 0";
                return Err(Status::new(code::BAD_REQUEST, message));
            }
            append(properties, name::PRIORITY, &priority.to_string());
            self.kind = "PRIORITY";
        }
        if let Some(group) = group {
            check_word("message group", group, code::ILLEGAL_MESSAGE_GROUP)?;
            if group.len() > MESSAGE_GROUP_BYTES_MAX {
                let message =
                    format!("message group exceed the max size {MESSAGE_GROUP_BYTES_MAX}");
                return Err(Status::new(code::ILLEGAL_MESSAGE_GROUP, message)
                    .at("bytes of a message group"));
            }
            append(properties, name::SHARDING_KEY, group);
            (self.kind, self.order_hash) = ("FIFO", Some(java_string_hash(group)));
        }
        if let Some(time) = &system.delivery_timestamp {
            append(
                properties,
                name::TIMER_DELIVER_MS,
                &time.millis().max(0).to_string(),
            );
            self.kind = "DELAY";
        }
        if system.message_type == message_type::TRANSACTION {
            if system.delivery_timestamp.is_some() {
                let message = "transaction message cannot set delivery timestamp";
                return Err(Status::new(code::BAD_REQUEST, message));
            }
            if let Some(recovery) = &system.orphaned_transaction_recovery_duration {
                if !(0..=RECOVERY_SECONDS_MAX).contains(&recovery.seconds) {
                    let message = format!(
                        "the max transaction recovery time of message is too large, max is {RECOVERY_SECONDS_MAX} s"
                    );
                    let refusal = Status::new(code::BAD_REQUEST, message);
                    return Err(
                        refusal.at_if(recovery.seconds > 0, "recovery time of a transaction")
                    );
                }
                append(
                    properties,
                    name::CHECK_IMMUNITY_TIME,
                    &recovery.seconds.to_string(),
                );
            }
            append(properties, name::TRAN_MSG, "true");
            // The producers of a topic form a group with its name.
            append(properties, name::PRODUCER_GROUP, self.topic);
            self.sys_flag |= sys_flag::PREPARED;
            self.kind = TRANSACTION;
        }
        Ok(())
    }

    pub fn is_transactional(&self) -> bool {
        self.kind == TRANSACTION
    }

    /// For a broker that does not check the type. `wanted` is that of the topic.
    pub fn check_type(&self, wanted: Option<&str>) -> Result<(), Status> {
        let (sent, topic) = (self.kind, self.topic);
        wanted.filter(|it| *it != sent).map_or(Ok(()), |wanted| {
            let message = format!(
                "TopicMessageType validate failed, the expected type is {wanted}, but actual type is {sent}: \
                 topic[{topic}]"
            );
            Err(Status::new(code::MESSAGE_PROPERTY_CONFLICT_WITH_TYPE, message))
        })
    }

    /// Without a `queue`, the broker chooses one, and `turn` spreads the messages that have no group.
    pub fn write_fields(&self, turn: u16, queue: Option<i32>, writer: &mut FrameWriter<'_, '_>) {
        let header = SendMessageV2 {
            producer_group: self.topic.into(),
            topic: self.topic.into(),
            default_topic: self.topic.into(),
            queue_id: queue.unwrap_or_default(),
            sys_flag: self.sys_flag,
            born_timestamp: self.born_timestamp,
            properties: Some(self.properties.as_str().into()),
            ..SendMessageV2::default()
        };
        header.emit(writer);
        let placement = GrpcPlacement {
            message_type: self.kind.into(),
            order_hash: self.order_hash,
            turn: turn.into(),
            queue,
        };
        placement.emit(writer);
    }

    pub fn result(
        &self,
        answer: &CommandRef<'_>,
        broker: Option<&str>,
    ) -> Result<proto::SendResultEntry, Status> {
        let illegal = match answer
            .remark
            .as_deref()
            .is_some_and(|remark| remark.contains("timer"))
        {
            true => code::ILLEGAL_DELIVERY_TIME,
            false => code::MESSAGE_BODY_TOO_LARGE,
        };
        let special = [
            (ResponseCode::MessageIllegal, illegal),
            (
                ResponseCode::IllegalOperation,
                code::MESSAGE_PROPERTY_CONFLICT_WITH_TYPE,
            ),
            (ResponseCode::InvalidParameter, code::ILLEGAL_TOPIC),
            (
                ResponseCode::LmqQuotaExceeded,
                code::LITE_TOPIC_QUOTA_EXCEEDED,
            ),
        ];
        refusal::check(answer, &special)?;
        let sent = SendMessageResponse::parse(&answer.ext).map_err(internal)?;
        let transaction_id = match self.is_transactional() {
            true => {
                let id: OffsetMessageId = sent.msg_id.parse().map_err(internal)?;
                transaction_id(sent.queue_offset, id.physical_offset, broker)
            }
            false => self.id.to_owned(),
        };
        Ok(proto::SendResultEntry {
            status: Some(Status::ok()),
            message_id: self.id.to_owned(),
            transaction_id,
            offset: sent.queue_offset,
            recall_handle: sent.recall_handle.unwrap_or_default().into_owned(),
        })
    }
}

/// Without one, the property of remoting makes a FIFO message, as with Apache.
fn message_group<'m>(message: &'m proto::Message, system: &'m SystemProperties) -> Option<&'m str> {
    let mut pairs = message.user_properties.iter();
    let property = pairs.rfind(|pair| pair.key == name::SHARDING_KEY);
    let groups = [system.message_group.as_ref(), property.map(|it| &it.value)];
    let mut groups = groups.into_iter().flatten().map(String::as_str);
    groups.find(|group| !group.is_empty())
}

/// Appends the properties, the tag and the keys.
fn append_users(
    message: &proto::Message,
    system: &SystemProperties,
    text: &mut String,
) -> Result<(), Status> {
    let tag = system.tag.as_deref().unwrap_or_default();
    let pairs = message.user_properties.iter();
    let bytes = tag.len()
        + pairs
            .map(|pair| pair.key.len() + pair.value.len())
            .sum::<usize>()
        + system.keys.iter().map(String::len).sum::<usize>();
    if message.user_properties.len() > USER_PROPERTIES_MAX {
        let message = format!("too many user properties, max is {USER_PROPERTIES_MAX}");
        return Err(Status::new(code::MESSAGE_PROPERTIES_TOO_LARGE, message).at(limits::PROPERTIES));
    }
    if bytes > USER_BYTES_MAX {
        return Err(too_large_properties());
    }
    for proto::UserPropertiesEntry { key, value } in &message.user_properties {
        check_property(key, value)?;
        // Apache does not reserve these, and consumers get them as properties. The system's value wins.
        let is_replaced = match key.as_str() {
            name::SHARDING_KEY => true,
            TRACE_CONTEXT => system
                .trace_context
                .as_ref()
                .is_some_and(|it| !it.is_empty()),
            name::CHECK_IMMUNITY_TIME => {
                system.message_type == message_type::TRANSACTION
                    && system.orphaned_transaction_recovery_duration.is_some()
            }
            _ => false,
        };
        if !is_replaced {
            append(text, key, value);
        }
    }
    if tag.contains('|') {
        return Err(Status::new(
            code::ILLEGAL_MESSAGE_TAG,
            "tag cannot contain '|'",
        ));
    }
    check_word("tag", tag, code::ILLEGAL_MESSAGE_TAG)?;
    append(text, name::TAGS, tag);
    for key in &system.keys {
        check_word("key", key, code::ILLEGAL_MESSAGE_KEY)?;
    }
    append(text, name::KEYS, &system.keys.join(" "));
    Ok(())
}

fn is_word(text: &str) -> bool {
    !text.trim().is_empty() && !text.contains(char::is_control)
}

/// An empty text stands for none.
fn check_word(what: &str, text: &str, code: i32) -> Result<(), Status> {
    let fault = match text.trim() {
        _ if text.is_empty() || is_word(text) => return Ok(()),
        "" => "be the char sequence of whitespace",
        _ => "contain control character",
    };
    Err(Status::new(code, format!("{what} cannot {fault}")))
}

fn check_property(key: &str, value: &str) -> Result<(), Status> {
    let message = if is_reserved(key) {
        format!("property is used by system: {key}")
    } else if key.contains(char::is_control) {
        format!("the key of property cannot contain control character: {key:?}")
    } else if value.contains(char::is_control) {
        format!("the value of property cannot contain control character: {key:?}")
    } else {
        return Ok(());
    };
    Err(Status::new(code::ILLEGAL_MESSAGE_PROPERTY_KEY, message))
}

fn too_large_properties() -> Status {
    let message = format!("the total size of user property is too large, max is {USER_BYTES_MAX}");
    Status::new(code::MESSAGE_PROPERTIES_TOO_LARGE, message).at(limits::PROPERTIES)
}

/// It says where the half message is, so that any connection can decide about it.
pub fn transaction_id(position: i64, physical_offset: i64, broker: Option<&str>) -> String {
    match broker {
        Some(name) => format!("{position}-{physical_offset}-{name}"),
        None => format!("{position}-{physical_offset}"),
    }
}

/// The name of the broker in a transaction id, if it has one.
pub fn broker_of_transaction(id: &str) -> Option<&str> {
    id.splitn(3, '-').nth(2)
}

pub fn decision(request: &proto::EndTransactionRequest) -> Result<EndTransaction<'_>, Status> {
    let topic = names::topic(&request.topic)?;
    let mut numbers = request.transaction_id.split('-').map(|it| it.parse().ok());
    let place = numbers.next().flatten().zip(numbers.next().flatten());
    let (position, physical_offset) = place.ok_or_else(|| {
        Status::new(
            code::INVALID_TRANSACTION_ID,
            "transaction id cannot be empty, and must be one that the broker has given",
        )
    })?;
    Ok(EndTransaction {
        producer_group: topic.into(),
        tran_state_table_offset: position,
        commit_log_offset: physical_offset,
        commit_or_rollback: match request.resolution {
            transaction_resolution::COMMIT => sys_flag::COMMIT,
            transaction_resolution::ROLLBACK => sys_flag::ROLLBACK,
            _ => 0,
        },
        // The field is required, and has no effect.
        msg_id: request.transaction_id.as_str().into(),
        transaction_id: None,
        from_transaction_check: Some(request.source == transaction_source::SOURCE_SERVER_CHECK),
        topic: Some(topic.into()),
    })
}

/// The broker group that has given a recall handle, which is `base64(v1 topic broker time id)`.
pub fn broker_in(recall_handle: &str) -> Result<String, Status> {
    let bytes = URL_SAFE_NO_PAD
        .decode(recall_handle.trim_end_matches('='))
        .ok();
    let text = bytes.and_then(|bytes| String::from_utf8(bytes).ok());
    let broker = text.and_then(|text| Some(text.split(' ').nth(2)?.to_owned()));
    broker.ok_or_else(|| {
        Status::new(
            code::BAD_REQUEST,
            "the broker has not given this recall handle",
        )
    })
}
