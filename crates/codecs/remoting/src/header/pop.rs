//! Headers of POP consumers: 200050 to 200056, 200073, 200151.

use super::{HeaderText, headers};

headers! {
    /// 200050 POP_MESSAGE. Queue -1 means any queue.
    PopMessage<'a> {
        "consumerGroup" consumer_group: HeaderText<'a>,
        "topic" topic: HeaderText<'a>,
        "queueId" queue_id: i32,
        "maxMsgNums" max_msg_nums: i32,
        "invisibleTime" invisible_time: i64,
        "pollTime" poll_time: i64,
        "bornTime" born_time: i64,
        "initMode" init_mode: i32,
        "expType" exp_type: Option<HeaderText<'a>>,
        "exp" exp: Option<HeaderText<'a>>,
        "order" order: Option<bool>,
        "attemptId" attempt_id: Option<HeaderText<'a>>,
    }

    /// Troika's own field of 200050. With it, the pop takes from the lite topics of this client.
    LitePop<'a> {
        "liteClientId" client_id: Option<HeaderText<'a>>,
    }

    /// 200073 NOTIFY_UNSUBSCRIBE_LITE: another consumer of an exclusive group has taken a lite topic over.
    NotifyUnsubscribeLite<'a> {
        "liteTopic" lite_topic: HeaderText<'a>,
        "consumerGroup" consumer_group: HeaderText<'a>,
        "clientId" client_id: HeaderText<'a>,
    }

    /// A further field of 200053. With `true`, the next delivery of an ordered message is no new attempt.
    Suspension {
        "suspend" suspend: Option<bool>,
    }

    /// The answer to 200050 and 200052, with every response code.
    PopMessageResponse<'a> {
        "popTime" pop_time: i64,
        "invisibleTime" invisible_time: i64,
        "reviveQid" revive_qid: i32,
        "restNum" rest_num: i64,
        "startOffsetInfo" start_offset_info: Option<HeaderText<'a>>,
        "msgOffsetInfo" msg_offset_info: Option<HeaderText<'a>>,
        "orderCountInfo" order_count_info: Option<HeaderText<'a>>,
    }

    /// 200052 PEEK_MESSAGE.
    PeekMessage<'a> {
        "topic" topic: HeaderText<'a>,
        "queueId" queue_id: i32,
        "maxMsgNums" max_msg_nums: i32,
        "consumerGroup" consumer_group: HeaderText<'a>,
    }

    /// 200051 ACK_MESSAGE. `extra_info` is the receipt handle.
    AckMessage<'a> {
        "consumerGroup" consumer_group: HeaderText<'a>,
        "topic" topic: HeaderText<'a>,
        "queueId" queue_id: i32,
        "extraInfo" extra_info: HeaderText<'a>,
        "offset" offset: i64,
    }

    /// 200053 CHANGE_MESSAGE_INVISIBLETIME.
    ChangeInvisibleTime<'a> {
        "consumerGroup" consumer_group: HeaderText<'a>,
        "topic" topic: HeaderText<'a>,
        "queueId" queue_id: i32,
        "extraInfo" extra_info: HeaderText<'a>,
        "offset" offset: i64,
        "invisibleTime" invisible_time: i64,
        /// Troika's own: the pop time stays, and with it the handle.
        "keepHandle" keep_handle: Option<bool>,
    }

    /// The answer to 200053. The new pop time invalidates the old handle.
    ChangeInvisibleTimeResponse {
        "popTime" pop_time: i64,
        "invisibleTime" invisible_time: i64,
        "reviveQid" revive_qid: i32,
    }

    /// 200054 NOTIFICATION.
    Notification<'a> {
        "consumerGroup" consumer_group: HeaderText<'a>,
        "topic" topic: HeaderText<'a>,
        "queueId" queue_id: i32,
        "pollTime" poll_time: i64,
        "bornTime" born_time: i64,
        "order" order: Option<bool>,
        "attemptId" attempt_id: Option<HeaderText<'a>>,
    }

    /// The field of 200054 that asks about the lite topics of a client, since 5.5.1.
    LiteNotification {
        "isLiteConsumer" is_lite: Option<bool>,
    }

    /// The answer to 200054.
    NotificationResponse {
        "hasMsg" has_msg: bool,
        "pollingFull" polling_full: Option<bool>,
    }

    /// 200055 POLLING_INFO.
    PollingInfo<'a> {
        "consumerGroup" consumer_group: HeaderText<'a>,
        "topic" topic: HeaderText<'a>,
        "queueId" queue_id: i32,
    }

    /// The answer to 200055.
    PollingInfoResponse {
        "pollingNum" polling_num: i32,
    }
}
