//! Headers for reading messages: pull (11, 361), by key (12), by id (33), consume queue entries
//! (321).

use super::{HeaderText, headers};

headers! {
    /// 11 PULL_MESSAGE and 361 LITE_PULL_MESSAGE.
    PullMessage<'a> {
        "consumerGroup" consumer_group: HeaderText<'a>,
        "topic" topic: HeaderText<'a>,
        "queueId" queue_id: i32,
        "queueOffset" queue_offset: i64,
        "maxMsgNums" max_msg_nums: i32,
        "sysFlag" sys_flag: i32,
        "commitOffset" commit_offset: i64,
        "suspendTimeoutMillis" suspend_timeout_millis: i64,
        "subscription" subscription: Option<HeaderText<'a>>,
        "subVersion" sub_version: i64,
        "expressionType" expression_type: Option<HeaderText<'a>>,
        "maxMsgBytes" max_msg_bytes: Option<i32>,
        "requestSource" request_source: Option<i32>,
        "proxyFrowardClientId" proxy_froward_client_id: Option<HeaderText<'a>>,
    }

    /// The answer, with every response code: clients decode it before they check the code.
    PullMessageResponse {
        "suggestWhichBrokerId" suggest_which_broker_id: i64,
        "nextBeginOffset" next_begin_offset: i64,
        "maxOffset" max_offset: i64,
        "minOffset" min_offset: i64,
        "offsetDelta" offset_delta: Option<i64>,
        "topicSysFlag" topic_sys_flag: Option<i32>,
        "groupSysFlag" group_sys_flag: Option<i32>,
        "forbiddenType" forbidden_type: Option<i32>,
    }

    /// 12 QUERY_MESSAGE. The field `_UNIQUE_KEY_QUERY` means that `key` is a unique key. Since 5.4
    /// there is an index type: see [`index_type`].
    QueryMessage<'a> {
        "topic" topic: HeaderText<'a>,
        "key" key: HeaderText<'a>,
        "maxNum" max_num: i32,
        "beginTimestamp" begin_timestamp: i64,
        "endTimestamp" end_timestamp: i64,
        "_UNIQUE_KEY_QUERY" unique_key_query: Option<bool>,
        "indexType" index_type: Option<HeaderText<'a>>,
    }

    /// The answer to 12.
    QueryMessageResponse {
        "indexLastUpdateTimestamp" index_last_update_timestamp: i64,
        "indexLastUpdatePhyoffset" index_last_update_phyoffset: i64,
    }

    /// 33 VIEW_MESSAGE_BY_ID.
    ViewMessageById<'a> {
        "offset" offset: i64,
        "topic" topic: Option<HeaderText<'a>>,
    }

    /// 321 QUERY_CONSUME_QUEUE.
    QueryConsumeQueue<'a> {
        "topic" topic: Option<HeaderText<'a>>,
        "queueId" queue_id: i32,
        "index" index: i64,
        "count" count: i32,
        "consumerGroup" consumer_group: Option<HeaderText<'a>>,
    }
}

/// The index that 12 searches.
pub mod index_type {
    pub const KEY: &str = "K";
    pub const UNIQUE_KEY: &str = "U";
    pub const TAG: &str = "T";
}

/// The bits of the system flag of a pull.
pub mod pull_flag {
    pub const COMMIT_OFFSET: i32 = 1;
    pub const SUSPEND: i32 = 2;
    pub const SUBSCRIPTION: i32 = 4;
    pub const CLASS_FILTER: i32 = 8;
    pub const LITE: i32 = 16;
}
