//! Bodies for queue assignment by the broker (400 to 402), batches of acks (200151), direct
//! consumption (309) and subscriptions (345).

use std::collections::BTreeMap;

use super::client::{MessageModel, SubscriptionData};
use super::topic::MessageQueue;
use crate::json::{body, names};

names! {
    /// How a client gets the messages of a queue.
    pub enum AssignmentMode {
        Pull "PULL",
        Pop "POP",
    }
}

body! {
    /// 400 QUERY_ASSIGNMENT.
    pub struct QueryAssignmentBody {
        "clientId" client_id: String,
        "consumerGroup" consumer_group: String,
        "messageModel" message_model: Option<MessageModel>,
        "strategyName" strategy_name: String,
        "topic" topic: String,
    }
}

body! {
    /// One assigned queue.
    pub struct MessageQueueAssignment {
        "attachments" attachments: Option<BTreeMap<String, String>>,
        "messageQueue" message_queue: MessageQueue,
        "mode" mode: Option<AssignmentMode> = Some(AssignmentMode::Pull),
    }
}

body! {
    /// The answer to 400. Without a list the client keeps its assignment.
    pub struct QueryAssignmentResponse {
        "messageQueueAssignments" message_queue_assignments: Option<Vec<MessageQueueAssignment>>,
    }
}

body! {
    /// 401 SET_MESSAGE_REQUEST_MODE.
    pub struct SetMessageRequestModeBody {
        "consumerGroup" consumer_group: String,
        "mode" mode: Option<AssignmentMode> = Some(AssignmentMode::Pull),
        "popShareQueueNum" pop_share_queue_num: i32,
        "topic" topic: String,
    }
}

body! {
    /// The answer to 402: the settings by topic and group.
    pub struct MessageRequestModes {
        "messageRequestModeMap" message_request_mode_map: BTreeMap<String, BTreeMap<String, SetMessageRequestModeBody>>,
    }
}

body! {
    /// 200151 BATCH_ACK_MESSAGE.
    pub struct BatchAckBody {
        "acks" acks: Vec<BatchAck>,
        "brokerName" broker_name: Option<String>,
    }
}

body! {
    /// Messages of one queue with the same pop time.
    pub struct BatchAck {
        /// The bytes of a Java `BitSet` in base64. Bit 0 stands for the start offset.
        "b" bit_set: String,
        "c" consumer_group: String,
        "it" invisible_time: i64,
        "pt" pop_time: i64,
        "q" queue_id: i32,
        "r" retry: String,
        "rq" revive_queue_id: i32,
        "so" start_offset: i64,
        "t" topic: String,
    }
}

names! {
    /// The result of consuming a message at the broker's request.
    pub enum ConsumeResult {
        Success "CR_SUCCESS",
        Later "CR_LATER",
        Rollback "CR_ROLLBACK",
        Commit "CR_COMMIT",
        ThrowException "CR_THROW_EXCEPTION",
        ReturnNull "CR_RETURN_NULL",
    }
}

body! {
    /// The client's answer to 309.
    pub struct ConsumeMessageDirectlyResult {
        "autoCommit" auto_commit: bool = true,
        "consumeResult" consume_result: Option<ConsumeResult>,
        "order" order: bool,
        "remark" remark: Option<String>,
        "spentTimeMills" spent_time_mills: i64,
    }
}

body! {
    /// The answer to 345.
    pub struct QuerySubscriptionResponse {
        "group" group: String,
        "subscriptionData" subscription_data: Option<SubscriptionData>,
        "topic" topic: String,
    }
}
