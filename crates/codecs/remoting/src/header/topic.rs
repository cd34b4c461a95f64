//! Headers about topics on a broker: 17, 21, 202, 215, 300, 351, 513.

use super::{HeaderText, headers};

headers! {
    /// 17 UPDATE_AND_CREATE_TOPIC and 513.
    CreateTopic<'a> {
        "topic" topic: HeaderText<'a>,
        "defaultTopic" default_topic: HeaderText<'a>,
        "readQueueNums" read_queue_nums: i32,
        "writeQueueNums" write_queue_nums: i32,
        "perm" perm: i32,
        "topicFilterType" topic_filter_type: HeaderText<'a>,
        "topicSysFlag" topic_sys_flag: Option<i32>,
        "order" order: bool,
        "attributes" attributes: Option<HeaderText<'a>>,
        "force" force: Option<bool>,
    }

    /// 105, 202, 215, 217, 300 and all other requests whose only field is a topic.
    Topic<'a> {
        "topic" topic: HeaderText<'a>,
    }

    /// 351 GET_TOPIC_CONFIG.
    TopicConfigOf<'a> {
        "topic" topic: HeaderText<'a>,
        "lo" lo: Option<bool>,
    }

    /// 21 GET_ALL_TOPIC_CONFIG. Paged since 5.3.4.
    AllTopicConfig<'a> {
        "topicSeq" topic_seq: Option<i32>,
        "dataVersion" data_version: Option<HeaderText<'a>>,
        "maxTopicNum" max_topic_num: Option<i32>,
    }

    /// The answer to 21.
    AllTopicConfigResponse {
        "totalTopicNum" total_topic_num: Option<i32>,
    }
}
