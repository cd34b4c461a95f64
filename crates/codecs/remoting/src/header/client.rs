//! Headers about clients and groups: heartbeats (34), unregistration (35), members (38, 40),
//! settings of groups.

use super::{HeaderText, headers};

headers! {
    /// The answer to 34.
    HeartbeatResponse {
        "IS_SUPPORT_HEART_BEAT_V2" is_support_heart_beat_v2: Option<bool>,
        "IS_SUB_CHANGE" is_sub_change: Option<bool>,
    }

    /// 35 UNREGISTER_CLIENT.
    UnregisterClient<'a> {
        "clientID" client_id: HeaderText<'a>,
        "producerGroup" producer_group: Option<HeaderText<'a>>,
        "consumerGroup" consumer_group: Option<HeaderText<'a>>,
    }

    /// 38 GET_CONSUMER_LIST_BY_GROUP, 40 NOTIFY_CONSUMER_IDS_CHANGED and
    /// 203 GET_CONSUMER_CONNECTION_LIST.
    ConsumerGroup<'a> {
        "consumerGroup" consumer_group: HeaderText<'a>,
    }

    /// 204 GET_PRODUCER_CONNECTION_LIST.
    ProducerGroup<'a> {
        "producerGroup" producer_group: HeaderText<'a>,
    }

    /// 352 GET_SUBSCRIPTIONGROUP_CONFIG and 343 QUERY_TOPICS_BY_CONSUMER.
    Group<'a> {
        "group" group: HeaderText<'a>,
    }

    /// 345 QUERY_SUBSCRIPTION_BY_CONSUMER.
    GroupAndTopic<'a> {
        "group" group: HeaderText<'a>,
        "topic" topic: Option<HeaderText<'a>>,
    }

    /// 207 DELETE_SUBSCRIPTIONGROUP.
    DeleteSubscriptionGroup<'a> {
        "groupName" group_name: HeaderText<'a>,
        "cleanOffset" clean_offset: Option<bool>,
        "removeOffset" remove_offset: Option<bool>,
    }

    /// 353 UPDATE_AND_GET_GROUP_FORBIDDEN.
    GroupForbidden<'a> {
        "group" group: HeaderText<'a>,
        "topic" topic: HeaderText<'a>,
        "readable" readable: Option<bool>,
    }

    /// 307 GET_CONSUMER_RUNNING_INFO, to the broker, which forwards it to the client.
    ConsumerRunningInfo<'a> {
        "consumerGroup" consumer_group: HeaderText<'a>,
        "clientId" client_id: HeaderText<'a>,
        "jstackEnable" jstack_enable: Option<bool>,
    }

    /// 309 CONSUME_MESSAGE_DIRECTLY, to the broker, which forwards it to the client.
    ConsumeMessageDirectly<'a> {
        "consumerGroup" consumer_group: HeaderText<'a>,
        "clientId" client_id: Option<HeaderText<'a>>,
        "msgId" msg_id: Option<HeaderText<'a>>,
        "topic" topic: Option<HeaderText<'a>>,
        "brokerName" broker_name: Option<HeaderText<'a>>,
        "topicSysFlag" topic_sys_flag: Option<i32>,
        "groupSysFlag" group_sys_flag: Option<i32>,
    }

    /// 201 GET_ALL_SUBSCRIPTIONGROUP_CONFIG. Paged since 5.3.4.
    AllSubscriptionGroups<'a> {
        "groupSeq" group_seq: Option<i32>,
        "dataVersion" data_version: Option<HeaderText<'a>>,
        "maxGroupNum" max_group_num: Option<i32>,
    }

    /// The answer to 201.
    AllSubscriptionGroupsResponse {
        "totalGroupNum" total_group_num: Option<i32>,
    }
}
